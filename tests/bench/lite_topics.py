"""Lite topics that come and go: the broker's memory and files, and the cost of a message among idle subscriptions. Exit
code 1 if the memory or the number of files grows by half after the first turnover, or if a message takes three times as
long among them as alone.

    python3 -m tests.bench.lite_topics [--total 1000000] [--alive 100000] [--bin DIR]

Each is subscribed, gets a message that is popped and acknowledged, and is deleted once so many younger ones are alive.
TMPDIR names the disk.
"""

import argparse
import collections
import os
import statistics
import subprocess
import sys
import tempfile
import time

from tests.bench import flush
from tests.bench.common import cpu
from tests.harness import alarms, cluster, done, remoting
from tests.harness.lite_client import NAME, Subscriber, delete, on_disk, put_each, put_parent
from tests.harness.pop_client import POLL

PER_CLIENT = 500


class Server(cluster.Tenon):
    def client(self, timeout: int = 600) -> remoting.Client:
        return remoting.Client(self.broker, timeout)

    def call(self, code: int, fields: dict[str, object], body: bytes = b"") -> remoting.Answer:
        with self.client() as c:
            return c.call(code, fields, body)


def message_ms(server: Server) -> float:
    """The median from a send until the waiting pop has it."""
    probe, times = Subscriber(server, ["probe"], client="probe"), []
    with server.client() as producer:
        for _ in range(300):
            waiting, began = probe.start(poll=POLL), time.perf_counter()
            put_each(producer, ["probe"])
            got = probe.finish(waiting)
            times.append((time.perf_counter() - began) * 1000)
            probe.ack(*got)
    return statistics.median(times)


def converse(server: Server, first: int) -> tuple[Subscriber, list[str]]:
    names = [f"chat-{i}" for i in range(first, first + PER_CLIENT)]
    c = Subscriber(server, names, client=names[0])
    put_each(c.client, names, b"x" * 128)
    acks = [
        {**c.names, "queueId": 0, "offset": 0, "extraInfo": m.props["POP_CK"], "liteTopic": m.props[NAME]}
        for m in c.take(len(names))
    ]
    for opaque in [c.client.start(remoting.ACK, fields) for fields in acks]:
        done(c.client.wait(opaque))
    return c, names


def in_trash(server: Server) -> int:
    folder = os.path.join(server.store, "trash")
    return len(os.listdir(folder)) if os.path.isdir(folder) else 0


def report(server: Server, what: str, began: float) -> tuple[float, int]:
    du = subprocess.run(
        ["du", "-sk", "--exclude=commitlog", "--exclude=index", "--exclude=checksums", server.store],
        capture_output=True,
        text=True,
        check=False,
    )
    memory, files = cluster.memory_kb(server.pid) / 1024, len(on_disk(server))
    print(
        f"{what}: {time.monotonic() - began:.0f} s, {cpu(server.pid):.0f} s of CPU, RssAnon {memory:.0f} MiB, "
        f"{files} queue files, {in_trash(server)} entries in the trash, "
        f"{int(du.stdout.split()[0]) / 1024:.0f} MiB of queues and tables",
        flush=True,
    )
    return memory, files


def measure(server: Server, total: int, alive: int) -> bool:
    clients: collections.deque[tuple[Subscriber, list[str]]] = collections.deque()
    alone, began, sizes = message_ms(server), time.monotonic(), []

    def end_oldest() -> None:
        c, names = clients.popleft()
        done(c.subscribe([], "COMPLETE_REMOVE"))
        c.close()
        assert delete(server, *names) == len(names)

    for first in range(0, total, PER_CLIENT):
        clients.append(converse(server, first))
        if first >= alive:
            end_oldest()
        if (first + PER_CLIENT) % alive == 0:
            sizes.append(report(server, f"{first + PER_CLIENT} lite topics so far", began))
    for c, names in clients:
        done(c.subscribe(names, "COMPLETE_ADD"))
        c.start(poll=POLL)
    among = message_ms(server)
    print(f"a message: {alone:.2f} ms alone, {among:.2f} ms among {alive} idle subscriptions", flush=True)
    while clients:
        end_oldest()
    while in_trash(server):
        time.sleep(1)
    time.sleep(12)  # the tables are written, and free memory is returned
    report(server, "all deleted", began)
    return among < 3 * alone and all(last < 1.5 * early for early, last in zip(sizes[1], sizes[-1]))


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--total", type=int, default=1_000_000)
    p.add_argument("--alive", type=int, default=100_000)
    p.add_argument("--bin", default=cluster.BIN, help="directory of tenon")
    a = p.parse_args()
    if a.alive <= 0 or a.alive % PER_CLIENT or a.total < 2 * a.alive:
        p.error(f"--alive is a multiple of {PER_CLIENT}, and at most half of --total")
    print(flush.write_and_describe())
    cluster.BIN = os.path.abspath(a.bin)
    with tempfile.TemporaryDirectory(prefix="tenon-lite-topics-") as folder:
        config = (
            "[threads]\nfast_failure = false\n[storage.options]\nmulti_dispatch = true\nlight_queues_max = "
            f"{a.alive + PER_CLIENT + 1}\n"
        )
        server = Server(folder, config=config).start()
        try:
            return 0 if measure(put_parent(server), a.total, a.alive) else 1
        finally:
            server.kill()


if __name__ == "__main__":
    sys.exit(alarms.in_program(main))
