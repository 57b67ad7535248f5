"""A Go that is newer than Debian's. Go's releases are modules too, so an old one can download it."""

import json
import os
import re
import subprocess
import tempfile
import zipfile
from pathlib import Path

VERSION = "1.26.8"
ROOT = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "tenon", f"go-{VERSION}")


def _ask(*arguments):
    return subprocess.run(["go", *arguments], cwd="/", stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def _numbers(version):
    return [int(number) for number in re.findall(r"\d+", version)]


def _unpack():
    module = f"golang.org/toolchain@v0.0.1-go{VERSION}.linux-{_ask('env', 'GOHOSTARCH')}"
    ROOT.parent.mkdir(parents=True, exist_ok=True)
    with (
        tempfile.TemporaryDirectory(dir=ROOT.parent) as folder,
        zipfile.ZipFile(json.loads(_ask("mod", "download", "-json", module))["Zip"]) as archive,
    ):
        archive.extractall(folder)
        root = Path(folder, module)
        for program in [*root.glob("bin/*"), *root.glob("pkg/tool/*/*")]:
            program.chmod(0o755)
        for renamed in list(root.rglob("_go.mod")):  # a module cannot contain other modules
            renamed.rename(renamed.with_name("go.mod"))
        root.rename(ROOT)


def command(at_least=VERSION):
    """The words that start such a Go: the installed one if it will do."""
    if _numbers(_ask("env", "GOVERSION")) >= _numbers(at_least):
        return ["go"]
    if not ROOT.exists():
        _unpack()
    return ["env", f"GOROOT={ROOT}", f"{ROOT}/bin/go"]
