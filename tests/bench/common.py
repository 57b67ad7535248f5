"""What several benchmark scripts share: running load programs, CPU time, the Java client, Markdown tables."""

import functools
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.harness import cluster as clusters

HERE = Path(__file__).resolve().parent
BIN: str = clusters.BIN
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "tenon" / "bench"
JAVA_CLIENT_VERSION = "4.9.8"


class Failure(SystemExit):
    """Ends the script with this message and exit code 1."""


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def cpu(pid: int | str) -> float:
    """Seconds that the process, or the thread "PID/task/ID", has run, in user mode and in the kernel."""
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def run(*argv: object, seconds: float = 300, **options: Any) -> str:
    """The standard output of a program that must succeed."""
    words = [str(word) for word in argv]
    try:
        done = subprocess.run(
            words,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=seconds,
            **options,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Failure(str(error))
    if done.returncode != 0:
        raise Failure(f"{' '.join(words)} ended with {done.returncode}: {(done.stdout + done.stderr)[-2000:]}")
    return str(done.stdout)


def run_json(*argv: object) -> dict[str, Any]:
    return dict(json.loads(run(*argv).splitlines()[-1]))


def tenon_bench(namesrv: str, what: str, *options: object, binaries: str = BIN) -> dict[str, Any]:
    return run_json(Path(binaries, "tenon"), "bench", what, "--namesrv", namesrv, "--json", *options)


def cached(name: str, fill: Callable[[Path], object]) -> Path:
    """A folder of the cache, which fill() makes unless an earlier call has completed it."""
    folder = CACHE / name
    if not (folder / ".complete").exists():
        say(f"installing {name} into {CACHE}")
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        fill(folder)
        (folder / ".complete").touch()
    return folder


def java_class_path(source: Path, product: str, version: str) -> str:
    """Compiles a Java file. Its jars are those of the pom.xml beside it, which has the property PRODUCT.version."""
    jars = cached(
        f"{product}-{version}",
        lambda folder: run(
            "mvn",
            "-q",
            "-B",
            "-f",
            source.with_name("pom.xml"),
            "dependency:copy-dependencies",
            f"-D{product}.version={version}",
            f"-DoutputDirectory={folder}",
            seconds=1800,
        ),
    )
    classes = Path(clusters.ROOT, "build", "bench", "classes")
    compiled = classes / f"{source.stem}.class"
    if not compiled.exists() or compiled.stat().st_mtime < source.stat().st_mtime:
        run("javac", "-proc:none", "-cp", f"{jars}/*", "-d", classes, source)
    return f"{classes}:{jars}/*"


@functools.cache
def java_client_class_path() -> str:
    return java_class_path(HERE / "java" / "Bench.java", "rocketmq", JAVA_CLIENT_VERSION)


def java_client(home: object) -> list[str]:
    """The command line of Bench.java. The client writes its logs below home."""
    return ["java", "-Xms256m", "-Xmx1g", f"-Duser.home={home}", "-cp", java_client_class_path(), "Bench"]


def row(*cells: object) -> None:
    print("| " + " | ".join(map(str, cells)) + " |")


def table(*head: object) -> None:
    print()
    row(*head)
    print("|---" * len(head) + "|")
