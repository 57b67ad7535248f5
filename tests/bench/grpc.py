"""What a message over gRPC costs Tenon, and RocketMQ 5.5.0 with its proxy in local mode, the cheaper of its two.

The official Go client, with its default of TLS, sends --messages from --callers goroutines that each wait for the
response. Then it receives them, up to 32 in a call, and acknowledges each by itself. The servers run one after the
other. Rounds of warming up, for Java's compilers, are not counted; every figure is the median of --runs further rounds.
CPU is that of the whole broker process, and memory its RssAnon and its copies of plug-ins. Prints Markdown; exit code 1
if a target is missed.
"""

import argparse
import base64
import os
import statistics
import sys
import tempfile
import time

from tests.bench import flush
from tests.bench.common import Failure, cpu, row, say, table
from tests.harness import alarms, clients, cluster, runner
from tests.interop.lib import grpc_sites
from tests.interop.lib.grpc_driver import FOR_GOOD, Driver

CPU_TARGET, MEMORY_TARGET_MB = 0.1, 32


def measure(ctx: runner.Context, site: grpc_sites.Site, pid: int, a: argparse.Namespace) -> dict[str, float]:
    copies = cluster.copies_kb(pid)
    at_start = cluster.memory_kb(pid) + copies
    driver, topic = ctx.keep(Driver("go", ctx.temp("go"))), site.create_topic("Bench")
    producer, consumer = (
        driver.open("producer", site.endpoints, topic),
        driver.open("simple", site.endpoints, topic, site.create_group("bench")),
    )
    producer.send("first")  # gives the new group its position
    consumer.take(1, ack=True)
    load = {"count": a.messages, "callers": a.callers, "patience": 1800}
    phases = {
        "send": lambda: producer.call("flood", topic=topic, body=base64.b64encode(os.urandom(a.size)).decode(), **load),
        "receive": lambda: consumer.call("drain", seconds=FOR_GOOD, **load),
    }
    rounds = []
    for _ in range(a.warm_up + a.runs):
        figures: dict[str, float] = {}
        for name, phase in phases.items():
            began, used = time.monotonic(), cpu(pid)
            phase()
            figures |= {
                name: (cpu(pid) - used) / a.messages * 1e6,
                name + " rate": a.messages / (time.monotonic() - began),
            }
        say(", ".join(f"{name} {value:.0f}" for name, value in figures.items()))
        rounds.append(figures)
    medians = {name: statistics.median(one[name] for one in rounds[a.warm_up :]) for name in rounds[0]}
    return medians | {"start": at_start * 1024 / 1e6, "end": (cluster.memory_kb(pid) + copies) * 1024 / 1e6}


def tenon(ctx: runner.Context) -> tuple[grpc_sites.Site, int]:
    """With the product's own sizes and threads, not the small ones of the tests."""
    namesrv, port = grpc_sites.NameServer(ctx).start(), cluster.free_port()
    broker = grpc_sites.Broker(ctx, namesrv)
    broker.config = {
        "broker": broker.config["broker"],
        "retention": broker.config["retention"],
        "service": grpc_sites.broker_config(port)["service"],
    }
    return grpc_sites.Site(f"127.0.0.1:{port}", namesrv.address, [broker.address]), broker.start().pid


def java(ctx: runner.Context) -> tuple[grpc_sites.Site, int]:
    site = grpc_sites.java_local(ctx, jvm=("-Xms256m", "-Xmx1g"))
    return site, site.proxy.process.pid


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default, meaning in (
        ("messages", 40000, "in a round"),
        ("size", 128, "bytes of a body"),
        ("callers", 32, "calls in flight"),
        ("warm-up", 2, "rounds that do not count"),
        ("runs", 3, "rounds that count"),
    ):
        p.add_argument("--" + name, type=int, default=default, help=f"{meaning} ({default})")
    a = p.parse_args()
    if not os.environ.get(grpc_sites.ISOLATED):
        try:
            return grpc_sites.without_network(sys.orig_argv).returncode
        except clients.Missing as error:
            raise Failure(str(error))
    print(flush.write_and_describe("RocketMQ"))
    results = []
    for start in (tenon, java):
        with tempfile.TemporaryDirectory(prefix="tenon-grpc-") as folder:
            ctx = runner.Context(None, start.__name__, folder)
            try:
                results.append(measure(ctx, *start(ctx), a))
            finally:
                ctx.close()
    ours, theirs = results
    met = {
        "send": ours["send"] <= CPU_TARGET * theirs["send"],
        "receive": ours["receive"] <= CPU_TARGET * theirs["receive"],
        "end": ours["end"] < MEMORY_TARGET_MB,
    }
    table(f"{a.size} B, {a.callers} callers", "Tenon", f"RocketMQ {grpc_sites.VERSION}", "ratio", "target")
    for name, label, target in (
        ("send", "send, CPU µs per message", CPU_TARGET),
        ("receive", "receive and acknowledge, CPU µs per message", CPU_TARGET),
        ("send rate", "send, msg/s", None),
        ("receive rate", "receive and acknowledge, msg/s", None),
        ("start", "memory after the start, MB", None),
        ("end", "memory at the end, MB", f"under {MEMORY_TARGET_MB}"),
    ):
        row(
            label,
            f"{ours[name]:,.0f}",
            f"{theirs[name]:,.0f}",
            f"{ours[name] / theirs[name]:.2f}",
            f"{target}, {'met' if met[name] else 'missed'}" if target else "",
        )
    return int(not all(met.values()))


if __name__ == "__main__":
    sys.exit(alarms.in_program(main))
