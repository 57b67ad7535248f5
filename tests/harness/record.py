"""Remembers the programs and cases that have passed, so that tests/run.sh can resume a step.

TENON_RECORD names the step's directory. This run appends to the file `passed` there. The file `kept` is the copy that
the script has made of it before the step began.
"""

import os
from pathlib import Path

DIRECTORY = os.environ.get("TENON_RECORD")


def kept() -> set[str]:
    return set(Path(DIRECTORY, "kept").read_text("utf-8").splitlines()) if DIRECTORY else set()


def add(name: str) -> None:
    if DIRECTORY:
        with open(Path(DIRECTORY, "passed"), "a", encoding="utf-8") as passed:
            passed.write(name + "\n")
