"""How long a scrape of /metrics takes with many topics, and what it does to sends. Exit code 1 above a second.

    python3 -m tests.bench.scrape [--bin DIR] [--topics 5000] [--queues 4] [--rate 20000]

Every queue holds a message that a group has not consumed, so each is read for the age of its lag. Sends run for ten
seconds at a fixed rate, first alone and then with a scrape every two seconds.
"""

import argparse
import concurrent.futures
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from typing import Any

from tests.harness import cluster, remoting

SECONDS_MAX = 1.0
CREATE_TOPICS = 18


def fill(broker: str, topics: int, queues: int) -> None:
    with remoting.Client(broker, timeout=600, binary=True) as client:
        configs = [
            {"topicName": f"topic-{i}", "readQueueNums": queues, "writeQueueNums": queues} for i in range(topics)
        ]
        assert client.call(CREATE_TOPICS, body=json.dumps({"topicConfigList": configs}).encode()).code == 0
        for i in range(topics):
            topic, group = f"topic-{i}", f"group-{i % 100}"
            calls = [
                client.start(remoting.SEND, client.send_header(topic, queue), b"message") for queue in range(queues)
            ]
            assert all(client.wait(call).code == 0 for call in calls)
            assert client.pull(topic, 0, 0, group=group).code in (0, 19)
            assert (
                client.call(
                    remoting.UPDATE_OFFSET, {"consumerGroup": group, "topic": topic, "queueId": 0, "commitOffset": 0}
                ).code
                == 0
            )


def scrape(url: str) -> tuple[float, bytes]:
    begin = time.monotonic()
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url) as response:
        text: bytes = response.read()
    return time.monotonic() - begin, text


def send(tool: str, namesrv: str, rate: int) -> str:
    argv = [tool, "bench", "send", "--json", "--namesrv", namesrv, "--rate", str(rate), "--count", str(10 * rate)]
    result: dict[str, Any] = json.loads(subprocess.run(argv, stdout=subprocess.PIPE, check=True).stdout)
    return ", ".join(f"{key} {result[key]:.0f}" for key in ("msg_per_s", "p50_us", "p99_us", "max_us", "errors"))


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--bin", default=cluster.BIN, help="directory of tenon")
    p.add_argument("--topics", type=int, default=5000)
    p.add_argument("--queues", type=int, default=4, help="of each topic")
    p.add_argument("--rate", type=int, default=20000, help="sends per second")
    a = p.parse_args()
    tool = os.path.join(a.bin, "tenon")
    with tempfile.TemporaryDirectory(prefix="tenon-scrape-") as store:
        argv = [
            tool,
            "dev",
            "--json",
            "--store",
            store,
            "--namesrv-port",
            "0",
            "--broker-port",
            "0",
            "--console-port",
            "0",
        ]
        with subprocess.Popen(argv, stdout=subprocess.PIPE) as dev:
            try:
                assert dev.stdout
                told = json.loads(dev.stdout.readline())
                fill(told["broker"], a.topics, a.queues)
                text = scrape(told["metrics"])[1]
                times = [scrape(told["metrics"])[0] for _ in range(5)]
                print(
                    f"{len(text.splitlines())} lines, {len(text) / 1e6:.1f} MB: median {statistics.median(times):.2f} "
                    f"s, longest {max(times):.2f} s"
                )
                print("sends alone:", send(tool, told["namesrv"], a.rate), flush=True)
                with concurrent.futures.ThreadPoolExecutor(1) as pool:
                    sending = pool.submit(send, tool, told["namesrv"], a.rate)
                    while not concurrent.futures.wait([sending], timeout=2).done:
                        scrape(told["metrics"])
                    print("sends with scrapes:", sending.result())
            finally:
                dev.terminate()
    return 0 if statistics.median(times) <= SECONDS_MAX else 1


if __name__ == "__main__":
    sys.exit(main())
