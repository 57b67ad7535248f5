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


def note_failure() -> None:
    """The step counts as failed from now on, even if it is stopped before its end."""
    if DIRECTORY:
        Path(DIRECTORY, "result").write_text("0 1 0\n", "utf-8")


def keep_only(names: set[str]) -> None:
    if DIRECTORY:
        passed = Path(DIRECTORY, "passed")
        left = names.intersection(passed.read_text("utf-8").splitlines())
        passed.write_text("".join(f"{name}\n" for name in left), "utf-8")
