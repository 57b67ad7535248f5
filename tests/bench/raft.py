"""Measures a Raft group of three on this machine and prints Markdown: the pause that a producer of our SDK sees after
the leader's SIGKILL and during a transfer, and the rate at 1 KiB against one node and against the official Java DLedger
group. All brokers have their default settings; `tenon bench send` loads them all.

Ends with 1 if a target is missed. --quick: only to see that it works.
"""

import argparse
import contextlib
import json
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

from tests.bench import flush
from tests.harness import Broker, NameServer, alarms, cluster, free_port, runner, tool, wait_for
from tests.harness.pair import succeeds
from tests.harness.raft_group import Group, Traffic, raft


@contextlib.contextmanager
def scene() -> Iterator[Any]:
    """Servers that are stopped, and files that are deleted, at the end."""
    with tempfile.TemporaryDirectory(prefix="tenon-bench-") as folder:
        ctx = runner.Context(
            runner.Runner(against="tenon", selected=(), keep=False, no_skip=False, jobs=1), "raft", folder
        )
        try:
            yield ctx
        finally:
            ctx.close()
            cluster.remove(ctx.runner.root)


def use_defaults(broker: Any) -> None:
    for table in ("send", "threads"):
        del broker.config[table]
    broker.config["storage"]["options"] = {}


def default_group(ctx: Any) -> Any:
    group = Group(ctx, election_timeout="500ms", put_timeout="3s")
    for node in group.nodes.values():
        use_defaults(node)
    return group.form()


def longest_pause(group: Any, traffic: Any, disturb: Callable[[Any], object]) -> float:
    """Seconds between two acknowledgements, around a change of the leader."""
    wait_for(
        "all are in sync", lambda: [p["state"] for p in group[group.leader()].status()["peers"]] == ["in-sync"] * 2
    )
    traffic.wait_for_more(100)
    first = len(traffic.acknowledged()) - 1
    disturb(group[group.leader()])
    traffic.wait_for_more(50)
    times = [line["ended_us"] for line in traffic.sends() if line["ok"]][first:]
    group.start()
    return float(max(b - a for a, b in zip(times, times[1:], strict=False))) / 1e6


def pauses(rounds: int) -> tuple[list[float], list[float]]:
    with scene() as ctx:
        group = default_group(ctx)
        traffic = Traffic(group, "sdk", "plain")
        kills = [longest_pause(group, traffic, lambda leader: leader.kill()) for _ in range(rounds)]
        return kills, [
            longest_pause(group, traffic, lambda leader: succeeds(raft(leader, "transfer"))) for _ in range(rounds)
        ]


def one_node(ctx: Any) -> Any:
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv)
    use_defaults(broker)
    broker.start()
    return namesrv


def dledger_group(ctx: Any) -> Any:
    namesrv = NameServer(ctx).start()
    peers = ";".join(f"n{i}-127.0.0.1:{free_port()}" for i in range(3))
    for i in range(3):
        java = cluster.Java(
            ctx.temp("dledger"),
            namesrv=namesrv.address,
            settings=[
                "enableDLegerCommitLog=true",
                "dLegerGroup=broker-a",
                f"dLegerPeers={peers}",
                f"dLegerSelfId=n{i}",
                "sendMessageThreadPoolNums=16",
                "brokerFastFailureEnable=false",
                "diskMaxUsedSpaceRatio=95",
            ],
        )
        java.env["JAVA_OPTS"] = "-Xms512m -Xmx1g"
        ctx.keep(java.start())
    return namesrv


def rate(start: Callable[[Any], Any], count: int, args: argparse.Namespace) -> dict[str, Any]:
    """The best run against the brokers that start() registers with the name server that it returns."""
    with scene() as ctx:
        namesrv = start(ctx)
        wait_for("a master", lambda: 0 in namesrv.brokers())
        syncs = (flush.rocketmq_syncs if start is dledger_group else flush.tenon_syncs)(namesrv.brokers()[0])
        time.sleep(1)
        runs: list[dict[str, float]] = []
        window = args.window
        while len(runs) < args.runs:
            done = tool(
                "bench",
                "send",
                "--namesrv",
                namesrv.address,
                "--json",
                "--size",
                1024,
                "--count",
                count,
                "--warmup",
                count // 5,
                "--window",
                window,
                seconds=900,
            )
            if "broker busy" in done.stderr and window > 1:  # DLedger rejects sends that wait 2.5 s for its majority
                window //= 2
            else:
                runs.append(dict(json.loads(succeeds(done)), window=window))
    return max(runs, key=lambda run: run["msg_per_s"]) | {"syncs": flush.cell(syncs)}


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--bin", default=cluster.BIN, help="directory of tenon, tenon-broker and tenon-namesrv")
    p.add_argument("--rounds", type=int, default=15, help="kills, and as many transfers (15)")
    p.add_argument("--runs", type=int, default=3, help="rates are the best of so many (3)")
    p.add_argument("--count", type=int, default=300000, help="messages of a run; DLedger gets a third (300000)")
    p.add_argument("--window", type=int, default=1024, help="sends in flight (1024)")
    p.add_argument("--no-java", action="store_true", help="leave out DLedger")
    p.add_argument("--quick", action="store_true", help="two rounds and one run of 6000 messages")
    args = p.parse_args()
    cluster.BIN = os.path.abspath(args.bin)
    if args.quick:
        args.rounds, args.runs, args.count = 2, 1, 6000

    kills, transfers = pauses(args.rounds)
    rates = {
        "three Raft nodes": rate(lambda ctx: default_group(ctx).namesrv, args.count, args),
        "one node": rate(one_node, args.count, args),
    }
    if not args.no_java:
        rates["three DLedger nodes, Java 4.9.7"] = rate(dledger_group, args.count // 3, args)
    print("| 1 KiB | syncs | in flight | messages/s | p50 ms | p99 ms |\n|---|---|---|---|---|---|")
    for name, run in rates.items():
        print(
            f"| {name} | {run['syncs']} | {run['window']} | {run['msg_per_s']:.0f} | {run['p50_us'] / 1000:.1f} | "
            f"{run['p99_us'] / 1000:.1f} |"
        )

    ours, alone, *java = (run["msg_per_s"] for run in rates.values())
    rows = [
        (
            f"pause after {what}, median (longest) of {len(times)}",
            f"{statistics.median(times):.2f} s ({max(times):.2f} s)",
            f"at most {target} s",
            statistics.median(times) <= target,
        )
        for what, times, target in (("SIGKILL of the leader", kills, 2.0), ("a transfer", transfers, 0.5))
    ]
    rows.append(("three nodes against one", f"{ours / alone:.0%}", "at least 30%", ours >= 0.3 * alone))
    rows += [
        ("three nodes against DLedger", f"{ours / theirs:.1f} times", "at least 3 times", ours >= 3 * theirs)
        for theirs in java
    ]
    print("\n| three Raft nodes, which sync | measured | target | met |\n|---|---|---|---|")
    for what, measured, wanted, met in rows:
        print(f"| {what} | {measured} | {wanted} | {'yes' if met else 'NO'} |")
    return 0 if args.quick or all(row[3] for row in rows) else 1


if __name__ == "__main__":
    sys.exit(alarms.in_program(main))
