"""What the kernel knows of a server's costs, and how the files of a running server are made cold."""

import contextlib
import ctypes
import errno
import mmap
import os
import re
import struct
import time
from pathlib import Path

from tests.bench.common import Failure, clusters, run
from tests.bench.compare.machine import cpu_seconds

PROCESS_MADVISE, MADV_PAGEOUT = 440, 21
STAYS_CACHED_MAX = 32 * 2**20  # A server touches the end of its log again at once.
LIBC = ctypes.CDLL(None, use_errno=True)


class Unable(Exception):
    """The line cannot be measured with this system or on this machine. That is no failure."""


def read_mb(pid: int) -> float:
    """Returns what the process has fetched from the disk, by system calls or page faults."""
    return int(re.findall(r"read_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text())[0]) / 1e6


def memory_mb(pid: int) -> float:
    return (clusters.memory_kb(pid) + clusters.copies_kb(pid)) * 1024 / 1e6


def received_bytes(pid: int) -> dict[str, int]:
    """Returns a count for each open TCP connection of the process, by its two addresses."""
    pattern = rf"(\S+ +\S+) +users:\S*pid={pid},.*bytes_received:(\d+)"
    return {" ".join(ends.split()): int(count) for ends, count in re.findall(pattern, run("ss", "-tinpO"))}


def core_percent(pids: list[int], seconds: float) -> float:
    before, begin = cpu_seconds(pids), time.monotonic()
    time.sleep(seconds)
    return 100 * (cpu_seconds(pids) - before) / (time.monotonic() - begin)


def settle(pids: list[int]) -> None:
    """Gives the servers up to five seconds for work that they have put off."""
    for _ in range(20):
        if core_percent(pids, 0.25) < 10 * len(pids):
            return


def read_mb_when_done(pid: int) -> float:
    """Waits until the process has read next to nothing for a second."""
    before = -1.0
    while (now := read_mb(pid)) > before + 0.1:
        before = now
        time.sleep(1)
    return now


def page_out(pid: int, store: Path) -> None:
    """Takes the store's pages out of the process's mappings, where posix_fadvise() would leave them."""
    with open(os.pidfd_open(pid), "rb", buffering=0) as process:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            if f"{store}/" in line:
                begin, end = (int(word, 16) for word in line.split()[0].split("-"))
                span, one = struct.pack("PN", begin, end - begin), ctypes.c_size_t(1)
                failed = LIBC.syscall(PROCESS_MADVISE, process.fileno(), span, one, MADV_PAGEOUT, 0) < 0
                if failed and ctypes.get_errno() in (errno.EPERM, errno.ENOSYS):
                    raise Unable("needs CAP_SYS_NICE")


def drop(path: Path) -> int:
    """Drops the file from the page cache, and returns how many of its bytes stay there."""
    with contextlib.suppress(FileNotFoundError, IsADirectoryError), path.open("rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        if size := os.fstat(file.fileno()).st_size:
            pages = ctypes.create_string_buffer(size // mmap.PAGESIZE + 1)
            with mmap.mmap(file.fileno(), size, access=mmap.ACCESS_COPY) as mapped:
                if LIBC.mincore(ctypes.byref(ctypes.c_char.from_buffer(mapped)), ctypes.c_size_t(size), pages) != 0:
                    raise Failure(f"mincore: {os.strerror(ctypes.get_errno())}")
            return pages.raw.count(1) * mmap.PAGESIZE
    return 0


def evict(store: Path, pid: int | None = None) -> None:
    """Makes the store cold or fails. The server keeps running, so that a JVM stays warm."""
    for _ in range(5):
        run("sync", "--file-system", store)
        if pid:
            page_out(pid, store)
        cached = sum(drop(Path(folder, name)) for folder, _, names in os.walk(store) for name in names)
        if cached <= STAYS_CACHED_MAX:
            return
    raise Failure(f"{cached / 1e6:.0f} MB of the store stay in the page cache; TMPDIR must be on a disk")
