"""What ten times the topics, groups or SQL92 subscriptions cost a broker. Exit code 1 above 15 times the CPU.

    python3 -m tests.bench.growth [--bin DIR] [--size 2000] [KIND...]

Each kind runs on a fresh broker with SIZE and with ten times SIZE requests, one at a time. The broker's CPU time and
written bytes are counted from its start until it has exited, less those of a broker that got no request.
"""

import argparse
import json
import os
import sys
import tempfile
from collections.abc import Callable
from typing import Any

from tests.bench import flush
from tests.harness import alarms, cluster, remoting

RATIO_MAX = 15


def create_topic(client: Any, i: int) -> Any:
    return client.call(
        remoting.UPDATE_TOPIC,
        {"topic": f"T{i}", "readQueueNums": 4, "writeQueueNums": 4, "perm": 6, "topicFilterType": "SINGLE_TAG"},
    )


def subscribe(client: Any, group: str, subscription: dict[str, str]) -> Any:
    beat = {"clientID": "bench", "consumerDataSet": [{"groupName": group, "subscriptionDataSet": [subscription]}]}
    return client.call(remoting.HEARTBEAT, body=json.dumps(beat).encode())


KINDS: dict[str, Callable[[Any, int], Any]] = {
    "topics": create_topic,
    "groups": lambda client, i: subscribe(client, f"G{i}", {"topic": "T", "subString": "*"}),
    "sql92": lambda client, i: subscribe(
        client, f"G{i}", {"topic": f"T{i % 3}", "subString": f"a > {i}", "expressionType": "SQL92"}
    ),
}


def measure(kind: str, count: int) -> tuple[float, int]:
    """CPU seconds and bytes handed to write calls, the log's included."""
    with tempfile.TemporaryDirectory(prefix="tenon-growth-") as folder:
        namesrv_port, port = cluster.free_port(), cluster.free_port()
        namesrv_address, address = f"127.0.0.1:{namesrv_port}", f"127.0.0.1:{port}"
        namesrv = cluster.Program(cluster.namesrv_argv(folder, namesrv_port), folder, namesrv_address)
        try:
            broker = cluster.Program(cluster.broker_argv(folder, port, namesrv_address), folder, address, patience=600)
            try:
                with remoting.Client(address, timeout=120) as client:
                    for i in range(count):
                        answer = KINDS[kind](client, i)
                        assert answer.code == 0, answer.remark
                with open(f"/proc/{broker.pid}/io") as f:
                    written = int(dict(line.split(": ") for line in f)["wchar"])
            finally:
                before = os.times()
                broker.stop()
                after = os.times()
        finally:
            namesrv.stop()
    return after.children_user + after.children_system - before.children_user - before.children_system, written


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("kinds", nargs="*", metavar="KIND", help=", ".join(KINDS))
    p.add_argument("--bin", default=cluster.BIN, help="directory of tenon-broker and tenon-namesrv")
    p.add_argument("--size", type=int, default=2000, help="requests of the smaller run")
    a = p.parse_args()
    if unknown := set(a.kinds) - set(KINDS):
        p.error(f"unknown kinds: {', '.join(sorted(unknown))}")
    print(flush.write_and_describe())
    cluster.BIN = os.path.abspath(a.bin)
    idle, _ = measure("topics", 0)
    worst = 0.0
    for kind in a.kinds or KINDS:
        (small, _), (large, written) = measure(kind, a.size), measure(kind, 10 * a.size)
        ratio = (large - idle) / max(small - idle, 0.01)
        worst = max(worst, ratio)
        print(
            f"{kind}: {a.size} cost {small - idle:.2f} s of CPU, {10 * a.size} cost {large - idle:.2f} s ({ratio:.1f} "
            f"times) and write {written / 1e6:.1f} MB",
            flush=True,
        )
    return 0 if worst <= RATIO_MAX else 1


if __name__ == "__main__":
    sys.exit(alarms.in_program(main))
