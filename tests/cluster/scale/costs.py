"""Counts what a broker reads from the disk. A test compares the counts of a small store and a large one."""

import os
import subprocess
from pathlib import Path

from tests.harness import clients


def evict(folder):
    """Drops the files below `folder` from the page cache. Pages that a running process has mapped stay."""
    if subprocess.check_output(["stat", "--file-system", "--format=%T", folder], text=True).strip() == "tmpfs":
        raise clients.Missing("a cold store needs a disk, and TMPDIR is in memory like /dev/shm")
    for path in Path(folder).rglob("*"):
        try:
            if path.is_file():
                with open(path, "rb") as file:
                    os.fdatasync(file.fileno())
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        except FileNotFoundError:
            continue  # a running broker replaces some files


def bytes_read(server):
    """Returns how many bytes the server's process has fetched from the disk, by system calls or page faults."""
    lines = Path(f"/proc/{server.process.pid}/io").read_text().splitlines()
    return int(dict(line.split(": ") for line in lines)["read_bytes"])
