"""How fast tenon.archive uploads a backlog to a directory and replays it, and the broker's memory meanwhile.

Messages are of 1 KiB in 8 queues; half of each body is random. Prints Markdown; exit code 1 if a target is missed.
"""

import argparse
import os
import struct
import sys
import tempfile
import threading
import time
from typing import Any

from tests.bench.common import clusters, cpu, row, table, tenon_bench
from tests.harness import Broker, NameServer, remoting, runner, wait_for
from tests.harness.archive_site import CLEAN_LOG, LONG, Bucket, log_min, set_topic
from tests.harness.web import done

TOPIC, QUEUES, BATCH = "Archived", 8, 100
CACHE_MIB = 64


def entry(number: int) -> bytes:
    text = remoting.properties({"UNIQ_KEY": f"{number:032X}", "KEYS": f"order-{number}"}).encode()
    return (
        struct.pack(">iiiii", 1046 + len(text), 0, 0, 0, 1024)
        + os.urandom(512)
        + bytes(512)
        + struct.pack(">h", len(text))
        + text
    )


def fill(broker: Any, count: int, segment: int) -> int:
    """Returns the bytes of the messages, none of which is in the last segment."""
    broker.create_topic(TOPIC, QUEUES)
    with broker.client() as c:
        for first in range(0, count, BATCH):
            body = b"".join(map(entry, range(first, first + BATCH)))
            done(c.call(remoting.SEND_BATCH, c.send_header(TOPIC, first // BATCH % QUEUES, batch=True), body))
        end = int(broker.end())
        while broker.end() // segment == end // segment:
            done(c.send("Filler", bytes(1 << 20), 0))
    os.sync()
    return end


def measure(ctx: Any, count: int, segment: int) -> bool:
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv, config=Bucket(ctx).config(upload_every="10m"))
    del broker.config["send"], broker.config["threads"]
    broker.config["storage"]["options"] = {"commitlog_file": f"{segment}B", "scrub_rate": "0B"}
    end = fill(broker.start(), count, segment)
    memory, over = [clusters.memory_kb(broker.pid)], threading.Event()

    def watch() -> None:
        while not over.wait(0.02):
            memory.append(clusters.memory_kb(broker.pid))

    threading.Thread(target=watch, daemon=True).start()
    began, used = time.monotonic(), cpu(broker.pid)
    done(set_topic(broker, LONG, TOPIC, QUEUES))
    wait_for("the upload", lambda: broker.call(CLEAN_LOG).code == 0 and log_min(broker) >= end, 3600, every=0.1)
    upload, upload_cpu = time.monotonic() - began, cpu(broker.pid) - used
    began, used = time.monotonic(), cpu(broker.pid)
    tenon_bench(namesrv.address, "consume", "--topic", TOPIC, "--count", count)
    replay, replay_cpu = time.monotonic() - began, cpu(broker.pid) - used
    over.set()

    megabytes, grown = end / 1e6, (max(memory) - memory[0]) / 1024
    rows = [
        (f"{what}, MB/s", megabytes / seconds, f">= {target}", megabytes / seconds >= target)
        for what, seconds, target in (
            ("upload", upload, 100),
            ("upload on half a core", 2 * upload_cpu + 1e-3, 100),
            ("replay", replay, 200),
            ("replay on one core of the broker", replay_cpu + 1e-3, 200),
        )
    ]
    rows.append(("growth of memory, MiB", grown, f"<= {CACHE_MIB + 48}", grown <= CACHE_MIB + 48))
    table("", "measured", "target", "")
    for what, value, goal, met in rows:
        row(what, f"{value:,.0f}", goal, "met" if met else "**missed**")
    return all(met for *_, met in rows)


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--count", type=int, default=1_000_000, help="messages (1000000)")
    p.add_argument("--quick", action="store_true", help="a short run, to see that it works")
    a = p.parse_args()
    with tempfile.TemporaryDirectory(prefix="tenon-retention-") as folder:
        ctx = runner.Context(None, "retention", folder)
        try:
            met = measure(ctx, 5000, 8 << 20) if a.quick else measure(ctx, a.count, 128 << 20)
        finally:
            ctx.close()
    return 0 if met or a.quick else 1


if __name__ == "__main__":
    sys.exit(main())
