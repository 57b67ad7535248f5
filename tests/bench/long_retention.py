"""How fast tenon.archive uploads a backlog to a directory and replays it, and the broker's memory meanwhile.

Then, against a mock whose requests take 50 ms: a round of uploads of many topics, a retry among them, compaction beside
another topic's uploads, and what a replay of many queues downloads.

Messages are of 1 KiB in 8 queues; half of each body is random. Prints Markdown; exit code 1 if a target is missed.
"""

import argparse
import json
import os
import sys
import tempfile
import threading
import time
from typing import Any

from tests.bench import flush
from tests.bench.common import clusters, cpu, row, table, tenon_bench
from tests.harness import Broker, NameServer, alarms, done, runner, wait_for
from tests.harness.archive_site import COMPACT, LONG, Bucket, report, set_topic
from tests.harness.pair import log_min
from tests.harness.pop_client import put_group
from tests.harness.remoting import DELETE_EXPIRED, GET_RETENTION
from tests.harness.slow_bucket import SlowBucket, batch_of, send_batch
from tests.harness.web import give_up

TOPIC, QUEUES, BATCH = "Archived", 8, 100
CACHE_MIB, REQUEST_MS = 64, 50
MESSAGE_BYTES_MAX = 1300  # in the log

Figure = tuple[str, float, str, bool]  # what, measured, target, met


def start(ctx: Any, segment: int, slow: bool, upload_every: str = "10m") -> tuple[Any, Any]:
    """A broker, whose `mock` counts the requests if it is slow, and its bucket."""
    bucket = Bucket(ctx)
    broker: Any = Broker(ctx, NameServer(ctx).start(), config=bucket.config(upload_every=upload_every))
    del broker.config["send"], broker.config["threads"]
    broker.config["storage"]["options"] = {"commitlog_file": f"{segment}B", "scrub_rate": "0B"}
    if slow:
        broker.config["retention"]["round_ms"] = 10_000
        broker.mock = SlowBucket(broker, REQUEST_MS)
    return broker.start(), bucket


def segment_for(count: int) -> int:
    return (count * MESSAGE_BYTES_MAX >> 20) + 8 << 20


def fill(broker: Any, topics: list[str], queues: int, count: int, keys: int, batch: int = BATCH) -> list[Any]:
    """Sends batches to the queues of all topics in turn, and returns the responses."""
    with broker.client() as c:
        return [
            send_batch(
                c,
                topics[turn % len(topics)],
                turn // len(topics) % queues,
                batch_of(f"order-{n % keys}" for n in range(first, first + batch)),
            )
            for turn, first in enumerate(range(0, count, batch))
        ]


def end_segment(broker: Any, segment: int) -> int:
    """Returns where the log ended before."""
    end = int(broker.end())
    os.sync()
    with broker.client() as c:
        while broker.end() // segment == end // segment:
            done(c.send("Filler", bytes(1 << 20), 0))
    return end


def wait_expired(broker: Any, end: int) -> None:
    wait_for("the upload", lambda: broker.call(DELETE_EXPIRED).code == 0 and log_min(broker) >= end, 3600, every=0.1)


def consume(broker: Any, count: int) -> None:
    tenon_bench(broker.config["broker"]["namesrv"][0], "consume", "--topic", TOPIC, "--count", count)


def one_topic(ctx: Any, count: int, segment: int) -> list[Figure]:
    broker, _ = start(ctx, segment, slow=False)
    broker.create_topic(TOPIC, QUEUES)
    fill(broker, [TOPIC], QUEUES, count, count)
    end = end_segment(broker, segment)
    os.sync()
    memory, over = [clusters.memory_kb(broker.pid)], threading.Event()

    def watch() -> None:
        while not over.wait(0.02):
            memory.append(clusters.memory_kb(broker.pid))

    threading.Thread(target=watch, daemon=True).start()
    began, used = time.monotonic(), cpu(broker.pid)
    done(set_topic(broker, LONG, TOPIC, QUEUES))
    wait_expired(broker, end)
    upload, upload_cpu = time.monotonic() - began, cpu(broker.pid) - used
    began, used = time.monotonic(), cpu(broker.pid)
    consume(broker, count)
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
    return rows


def many_topics(ctx: Any, count: int, topics: int) -> list[Figure]:
    """Each segment starts a round, so the topics keep up with a log that grows no faster than this."""
    broker, _ = start(ctx, segment := segment_for(count), slow=True, upload_every="1d")
    put_group(broker)
    broker.create_topic("Filler")
    names = [f"T{n}" for n in range(topics)]
    for name in names:
        done(set_topic(broker, LONG, name, 1))

    def objects() -> list[int]:
        return [
            one.get("archivedObjects", 0) for one in json.loads(done(broker.call(GET_RETENTION, {})).body)["topics"]
        ]

    wait_for("a catalog of all topics", lambda: "archivedObjects" in report(broker, names[-1]), every=0.5)
    time.sleep(3)  # the round that the last topic has started
    sent = fill(broker, names, 1, count, count, min(BATCH, count // topics // 3))
    end = end_segment(broker, segment)
    began = time.monotonic()
    wait_for("the round", lambda: all(objects()), 3600, every=0.2)
    rate = end / 1e6 / (time.monotonic() - began)
    wait_expired(broker, end)
    broker.mock.forget()
    middle = sent[len(sent) // 2]
    with broker.client() as c:
        give_up(c, "G", middle._replace(ext={"msgId": middle.ext["msgId"].split(",")[0]}))
    requests = len(broker.mock.requests("GET", "/topics/") + broker.mock.requests("GET", "/positions/"))
    return [
        (f"upload of {topics:,} topics, MB/s of log", rate, ">= 100", rate >= 100),
        (f"a retry among {topics:,} topics, requests", requests, "<= 10", requests <= 10),
    ]


def compaction(ctx: Any, count: int) -> list[Figure]:
    """Each key has ten messages. Another topic is due every 2 s."""
    broker, bucket = start(ctx, segment_for(count), slow=True, upload_every="2s")
    with bucket.outage():
        done(set_topic(broker, COMPACT + ",+queue.choice=PRODUCER", TOPIC, QUEUES))
        done(set_topic(broker, LONG, "Other", 1))
        fill(broker, [TOPIC], QUEUES, count, min(count // 10, 100_000))
        end = broker.end()
        broker.stop()
    os.sync()
    uploads: dict[int, float] = {}  # when the other topic first had so many objects
    sizes: dict[int, float] = {}  # when the compacted one first had so many bytes
    with broker.start().client() as c:

        def compacted() -> bool:
            done(c.send("Other", b"x", 0))
            uploads.setdefault(report(broker, "Other").get("archivedObjects", 0), time.monotonic())
            sizes.setdefault(size := report(broker, TOPIC).get("archivedBytes", 0), time.monotonic())
            return size < max(sizes) and max(uploads.values()) > sizes[size]

        wait_for("the compaction, and an upload after it", compacted, 3600, every=0.05)
    rate = end / 1e6 / (max(sizes.values()) - sizes[max(sizes)])
    times = sorted(uploads.values())
    pause = max(later - earlier for earlier, later in zip(times, times[1:], strict=False))
    return [
        ("compaction, MB/s", rate, ">= 30", rate >= 30),
        ("meanwhile, longest pause between uploads that are due every 2 s, s", pause, "<= 4", pause <= 4),
    ]


def many_queues(ctx: Any, count: int, queues: int) -> list[Figure]:
    broker, bucket = start(ctx, segment := segment_for(count), slow=True)
    done(set_topic(broker, LONG, TOPIC, queues))
    fill(broker, [TOPIC], queues, count, count)
    wait_expired(broker, end_segment(broker, segment))
    broker.mock.forget()
    consume(broker, count)
    share = sum(r.bytes for r in broker.mock.requests("GET")) / sum(p.stat().st_size for p in bucket.objects(TOPIC))
    return [(f"replay of {queues:,} queues, bytes read for each archived byte", share, "<= 1.5", share <= 1.5)]


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument(
        "--count", type=int, default=1_000_000, help="messages (1000000); a replay of many queues has a third"
    )
    p.add_argument("--only", default="", help="one_topic, many_topics, compaction or many_queues")
    p.add_argument("--quick", action="store_true", help="a short run, to see that it works")
    a = p.parse_args()
    print(flush.write_and_describe())
    count = 5000 if a.quick else a.count
    third = count // 3 // BATCH * BATCH
    parts: list[tuple[Any, ...]] = [
        (one_topic, count, 8 << 20 if a.quick else 128 << 20),
        (many_topics, count, 10 if a.quick else 1000),
        (compaction, count),
        *((many_queues, third, queues) for queues in ((8,) if a.quick else (96, 1000))),
    ]
    table("", "measured", "target", "")
    all_met = True
    for measure, *sizes in (part for part in parts if a.only in part[0].__name__):
        with tempfile.TemporaryDirectory(prefix="tenon-retention-") as folder:
            ctx = runner.Context(None, "retention", folder)
            try:
                for what, value, goal, met in measure(ctx, *sizes):
                    row(
                        what, f"{value:,.{2 if value < 10 and value % 1 else 0}f}", goal, "met" if met else "**missed**"
                    )
                    all_met = all_met and met
            finally:
                ctx.close()
    return 0 if all_met or a.quick else 1


if __name__ == "__main__":
    sys.exit(alarms.in_program(main, asked=["archiving fails"]))  # outages hold the uploads back
