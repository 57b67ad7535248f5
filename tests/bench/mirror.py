"""How fast a second cluster catches up on 8 queues, and how far it lags behind 20,000 messages a second.

Messages are of 1 KiB, and both brokers run on this machine. The lag of a message is the difference of its two store
times, taken from a sample of each queue. Prints Markdown; exit code 1 if a target is missed.
"""

import argparse
import os
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from tests.bench import flush
from tests.bench.common import row, table, tenon_bench
from tests.harness import alarms, remoting, runner, wait_for
from tests.harness.mirrored import Site, mirror_of

QUEUES, SIZE, RATE, SAMPLES = 8, 1024, 20_000, 200


def site(ctx: Any, config: Any = None) -> Any:
    """With the product's own sizes and threads, not the small ones of the tests."""
    made = Site(ctx, config)
    for section in ("send", "threads", "storage"):
        del made.master.config[section]
    return made.start()


def cpu_seconds(pid: int) -> float:
    user, system = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def ends(of: Any, topic: str) -> list[int]:
    with of.master.client() as c:
        return [c.offset(remoting.MAX_OFFSET, topic, queue) for queue in range(QUEUES)]


def fill(source: Any, topic: str, count: int, *options: object) -> None:
    tenon_bench(source.namesrv.address, "send", "--topic", topic, "--size", SIZE, "--count", count, *options)


def catch_up(source: Any, copy: Any, count: int) -> tuple[float, float]:
    """Bytes of bodies for each second, and for each second of the copying broker's CPU time."""
    source.create("Old", QUEUES)
    fill(source, "Old", count, "--window", 64)
    wanted, began, cpu = ends(source, "Old"), time.monotonic(), cpu_seconds(copy.master.pid)
    copy.mirror("start", "--topics", "Old")
    wait_for("it catches up", lambda: ends(copy, "Old") == wanted, 3600, every=0.01)
    copied = sum(wanted) * SIZE
    return copied / (time.monotonic() - began), copied / max(cpu_seconds(copy.master.pid) - cpu, 0.01)


def lags_ms(source: Any, copy: Any, count: int) -> list[int]:
    source.create("Live", QUEUES)
    copy.mirror("start", "--topics", "Live")
    copy.wait_row("Live", "following", lag=0)
    fill(source, "Live", count, "--window", 64, "--rate", RATE, "--warmup", 0)
    wanted, lags = ends(source, "Live"), []
    wait_for("it catches up", lambda: ends(copy, "Live") == wanted, 3600)
    with source.master.client() as theirs, copy.master.client() as ours:
        for queue, end in enumerate(wanted):
            for offset in range(0, end, max(end // SAMPLES, 1)):
                first, second = (remoting.records(c.pull("Live", queue, offset, 1).body)[0] for c in (theirs, ours))
                lags.append(second.stored - first.stored)
    return sorted(lags)


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--count", type=int, default=1_000_000, help="messages of each part (1000000)")
    p.add_argument("--quick", action="store_true", help="a short run, to see that it works")
    a = p.parse_args()
    print(flush.write_and_describe())
    count = 5000 if a.quick else a.count
    with tempfile.TemporaryDirectory(prefix="tenon-mirror-") as folder:
        ctx = runner.Context(None, "mirror", folder)
        try:
            source = site(ctx)
            copy = site(ctx, mirror_of(source.namesrv, interval="5s"))
            rate, rate_of_a_core = catch_up(source, copy, count)
            lags = lags_ms(source, copy, count)
        finally:
            ctx.close()
    p99 = lags[len(lags) * 99 // 100]
    lines = [
        ("catching up, MB/s", f"{rate / 1e6:,.0f}", ">= 100", rate >= 100e6),
        ("the same for each core", f"{rate_of_a_core / 1e6:,.0f}", ">= 100", rate_of_a_core >= 100e6),
        (f"p99 of the lag at {RATE:,} a second, ms", p99, "< 100", p99 < 100),
    ]
    table("", "measured", "target", "")
    for *cells, met in lines:
        row(*cells, "met" if met else "**missed**")
    return 0 if a.quick or all(line[-1] for line in lines) else 1


if __name__ == "__main__":
    sys.exit(alarms.in_program(main))
