"""How fast an empty slave catches up with its master, against a plain copy, and its memory meanwhile.

The copy reads the master's segments, sends them over loopback and writes them to a file. Messages are of 1 KiB; the
rates are the best of --runs. Prints Markdown; exit code 1 if a target is missed.
"""

import argparse
import os
import socket
import sys
import tempfile
import threading
import time
from dataclasses import dataclass
from typing import Any

from tests.bench import flush
from tests.bench.common import clusters, row, table, tenon_bench
from tests.harness import Broker, NameServer, alarms, runner, wait_for
from tests.harness.audit import segment_path, segments


@dataclass
class Figures:
    catch_up: float = 0  # bytes a second
    copy: float = 0
    slave_bytes: int = 0  # anonymous memory and copies of plug-ins, the most that was seen


def broker(ctx: Any, namesrv: Any, broker_id: int) -> Any:
    """With the product's own sizes and threads, not the small ones of the tests."""
    made = Broker(ctx, namesrv, broker_id, "tenon.replication.async")
    for section in ("send", "threads", "storage"):
        del made.config[section]
    return made


def copy_rate(store: str, end: int, folder: str) -> float:
    def serve(listener: socket.socket) -> None:
        with listener.accept()[0] as connection:
            for start in (s for s in segments(store) if s < end):
                with open(segment_path(store, start), "rb") as f:
                    connection.sendfile(f, 0, min(end - start, os.fstat(f.fileno()).st_size))

    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        open(os.path.join(folder, "copy"), "wb", buffering=0) as out,
    ):
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
        buffer, began = memoryview(bytearray(1 << 20)), time.monotonic()
        with socket.create_connection(listener.getsockname()) as connection:
            while count := connection.recv_into(buffer):
                out.write(buffer[:count])
        return end / (time.monotonic() - began)


def measure(ctx: Any, count: int, best: Figures) -> None:
    namesrv = NameServer(ctx).start()
    master, slave = broker(ctx, namesrv, 0).start(), broker(ctx, namesrv, 1)
    wait_for("the master registers", lambda: namesrv.brokers().get(0) == master.address)
    tenon_bench(namesrv.address, "send", "--size", 1024, "--window", 64, "--count", count)
    memory = [0]
    os.sync()

    end, began = master.end(), time.monotonic()  # the slave's start counts, too
    slave.start()
    while slave.end() < end:
        memory.append(clusters.memory_kb(slave.pid) + clusters.copies_kb(slave.pid))
        time.sleep(0.01)
    best.catch_up = max(best.catch_up, end / (time.monotonic() - began))
    best.slave_bytes = max(best.slave_bytes, 1024 * max(memory))
    slave.stop()
    best.copy = max(best.copy, copy_rate(master.store, end, ctx.temp("copy")))


def report(best: Figures) -> bool:
    fast, small = best.catch_up / best.copy >= 0.5, best.slave_bytes < 64e6
    table("", "measured", "against", "ratio", "target", "")
    row(
        "catch-up : plain copy, MB/s",
        f"{best.catch_up / 1e6:,.0f}",
        f"{best.copy / 1e6:,.0f}",
        f"{best.catch_up / best.copy:.2f}",
        ">= 0.5",
        "met" if fast else "**missed**",
    )
    row("memory of the slave, MB", f"{best.slave_bytes / 1e6:.1f}", "", "", "< 64", "met" if small else "**missed**")
    return fast and small


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--runs", type=int, default=3, help="the best of so many (3)")
    p.add_argument("--count", type=int, default=1_000_000, help="messages of a run (1000000)")
    p.add_argument("--quick", action="store_true", help="one short run, to see that it works")
    a = p.parse_args()
    print(flush.write_and_describe())
    if a.quick:
        a.runs, a.count = 1, 5000
    best = Figures()
    for _ in range(a.runs):
        with tempfile.TemporaryDirectory(prefix="tenon-catch-up-") as folder:
            ctx = runner.Context(None, "catch-up", folder)
            try:
                measure(ctx, a.count, best)
            finally:
                ctx.close()
    return 0 if report(best) or a.quick else 1


if __name__ == "__main__":
    sys.exit(alarms.in_program(main))
