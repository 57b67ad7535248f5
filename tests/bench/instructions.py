"""Counts the instructions that a message costs the broker and the SDK, and a record a recovery, under callgrind.

Fails if a count is more than 15 % above instructions.json. Only Tenon's own instructions are held
to that: the system's libraries choose their code by the processor. Another compiler or
architecture gives other counts, and they are only printed.
"""

import argparse
import contextlib
import json
import platform
import re
import shutil
import subprocess
import tempfile
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from tests.bench.common import BIN, HERE, Failure, clusters, row, run, say, table
from tests.harness import alarms, remoting

RECORDED = HERE / "instructions.json"
TOLERANCE = 1.15
ROUNDS = 5  # their median leaves out work that the clock starts now and then
RECOVERY = "recovery after SIGKILL: broker"
UNSTEADY = {"single send, 1 KiB: SDK"}  # timing decides which thread reads the response
# Under callgrind everything is late, and none of that is overload. The scrubber works by the clock, and so do
# the manifests, which shorten a recovery. How many messages share a sync depends on the disk.
SETTINGS = """
[threads]
fast_failure = false
[send]
page_cache_busy_ms = 60000
[storage.options]
flush = "async"
scrub_rate = "0B"
queue_flush_thorough = "1h"
"""


@dataclass(frozen=True)
class Case:
    name: str
    kind: str  # of instructions_load
    topic: str
    messages: int  # of each round


# What is read lies in the last 16 MiB of the log. Further back a read costs half as much again if Linux has dropped a
# page.
CASES = (
    Case("single send, 1 KiB", "single", "Single", 600),
    Case("batched send to BatchCQ, 128 B", "batched", "Inner", 10_000),
    Case("batched send, 128 B", "batched", "Batched", 10_000),
    Case("pull of 32, 128 B", "pull", "Batched", 8_000),
    Case("POP of 32 and acknowledgement, 128 B", "pop", "Batched", 3_000),
)


def under_callgrind(directory: Path, *argv: str) -> list[str]:
    return [
        "valgrind",
        "-q",
        "--tool=callgrind",
        "--fair-sched=yes",
        "--compress-strings=no",
        f"--callgrind-out-file={directory}/%p",
        *argv,
    ]


def dump(directory: Path, pid: int) -> Path:
    """The profile since the previous one."""
    run("vgdb", f"--pid={pid}", "dump")
    return max(directory.glob(f"{pid}.*"), key=lambda path: int(path.suffix[1:]))


def instructions(profile: Path) -> Counter[str]:
    counts: Counter[str] = Counter()
    own = True
    lines = iter(profile.read_text().splitlines())
    for line in lines:
        if line.startswith("ob="):
            own = not line.startswith(("ob=/usr/lib", "ob=/lib"))
        elif line.startswith("calls="):
            next(lines)  # what the call costs, which the callee has too
        elif cost := re.fullmatch(r"[-+*\d]+ (\d+)", line):
            counts["all"] += int(cost[1])
            counts["own"] += int(cost[1]) if own else 0
    if counts["own"] == 0:
        raise Failure(f"callgrind has counted nothing of Tenon in {profile}")
    return counts


def handle(client: "subprocess.Popen[str]", messages: int) -> int:
    assert client.stdin and client.stdout
    print(messages, file=client.stdin, flush=True)
    if not (line := client.stdout.readline()):
        raise Failure(f"instructions_load ended with {client.wait()}")
    return int(line)


def measure(case: Case, directory: Path, namesrv: str, broker_pid: int, keep: Path | None) -> dict[str, dict[str, int]]:
    argv = under_callgrind(directory, f"{BIN}/instructions_load", namesrv, case.topic, case.kind)
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        pids = {"broker": broker_pid, "SDK": client.pid}
        handle(client, case.messages // 4)  # routes, connections and buffers
        for pid in pids.values():
            dump(directory, pid)
        rounds: dict[str, list[dict[str, int]]] = {side: [] for side in pids}
        for _ in range(ROUNDS):
            messages = handle(client, case.messages)
            profiles = {side: dump(directory, pid) for side, pid in pids.items()}
            for side, profile in profiles.items():
                rounds[side].append({part: n // messages for part, n in instructions(profile).items()})
                if keep:
                    shutil.copy(profile, keep / f"{case.kind}-{case.topic}-{side}".lower())
    return {
        f"{case.name}: {side}": sorted(counts, key=lambda n: n["own"])[ROUNDS // 2] for side, counts in rounds.items()
    }


def recovery(broker: clusters.Process, directory: Path, keep: Path | None) -> dict[str, int]:
    """For each record that a broker has read at its start."""
    profile = dump(directory, broker.pid)
    if keep:
        shutil.copy(profile, keep / "recovery")
    if not (scanned := re.search(r"after=crash .* scanned_records=([1-9]\d*)", broker.text())):
        raise Failure(f"the broker has recovered nothing: {broker.text()}")
    return {part: n // int(scanned[1]) for part, n in instructions(profile).items()}


def has_checksums(broker: str) -> bool:
    """Until then readers verify nothing, and cost less."""
    with remoting.Client(broker) as client:
        runtime = remoting.java_json(client.call(remoting.RUNTIME_INFO).body.decode())["table"]
    return int(runtime["commitLogMaxOffset"]) - int(runtime["storeChecksumOffset"]) < 2**16


def measure_all(keep: Path | None) -> dict[str, dict[str, int]]:
    with contextlib.ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="tenon-instructions-")))

        def start(name: str, argv: list[str], port: int) -> clusters.Process:
            process = clusters.Process(
                argv, str(directory / f"{name}.log"), lambda: clusters.listening(f"127.0.0.1:{port}"), seconds=300
            )
            cleanup.callback(process.kill)
            return process

        namesrv_port, port = clusters.free_port(), clusters.free_port()
        namesrv = f"127.0.0.1:{namesrv_port}"
        start("namesrv", clusters.namesrv_argv(directory, namesrv_port), namesrv_port)
        argv = clusters.broker_argv(directory, port, namesrv)
        with open(argv[-1], "a") as config:
            config.write(SETTINGS)
        broker = start("broker", under_callgrind(directory, *argv), port)
        for topic in (["Batched"], ["Single"], ["Inner", "--keep-batches", "--attribute", "batch.compression=true"]):
            create = [f"{BIN}/tenon", "topic", "create", *topic, "--queues", "1", "--namesrv", namesrv]
            clusters.wait_for(
                "the topic is created",
                lambda create=create: subprocess.run(create, capture_output=True).returncode == 0,
                every=0.5,
            )
        counts: dict[str, dict[str, int]] = {}
        for case in CASES:
            clusters.wait_for("the log's checksums", lambda: has_checksums(f"127.0.0.1:{port}"), every=0.5)
            counts |= measure(case, directory, namesrv, broker.pid, keep)

        clusters.wait_for("the log's checksums", lambda: has_checksums(f"127.0.0.1:{port}"), every=0.5)
        broker.kill()
        only_recovery = under_callgrind(directory, "--toggle-collect=tenon::store_file::Recovery::run(*", *argv)
        counts[RECOVERY] = recovery(start("recovered", only_recovery, port), directory, keep)
        return counts


def toolchain() -> str:
    compilers = re.findall(r"(GCC|clang).*? (\d+)\.\d+\.\d+", run("readelf", "-p", ".comment", f"{BIN}/tenon-broker"))
    return ", ".join([platform.machine(), *sorted({" ".join(compiler) for compiler in compilers})])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--record", action="store_true", help="write the counts to instructions.json")
    parser.add_argument(
        "--keep", type=Path, metavar="DIR", help="copy the last round's profiles there, for callgrind_annotate"
    )
    args = parser.parse_args()
    counts = measure_all(args.keep)
    if args.record:
        RECORDED.write_text(
            json.dumps({"toolchain": toolchain(), "own": {name: n["own"] for name, n in counts.items()}}, indent=2)
            + "\n"
        )
    recorded = json.loads(RECORDED.read_text())
    table("instructions a message", "with libraries", "Tenon's own", "recorded")
    for name, n in counts.items():
        row(name, n["all"], n["own"], recorded["own"][name])
    if recorded["toolchain"] != toolchain():
        say(f"not compared: recorded with {recorded['toolchain']}, built with {toolchain()}")
    elif above := [
        name for name, n in counts.items() if name not in UNSTEADY and n["own"] > recorded["own"][name] * TOLERANCE
    ]:
        raise Failure(f"more than 15 % above the recorded count: {'; '.join(above)}")


if __name__ == "__main__":
    alarms.in_program(main)
