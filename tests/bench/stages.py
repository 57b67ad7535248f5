"""The time that a message takes in each serial stage of a broker. Its inverse bounds a node on any number of cores.

Eight clients saturate a broker that has eight I/O threads, with single messages of 1 KiB in 16 queues. For a stage with
threads of its own, the time is the CPU time of the busiest. For the append lock it is the store's time in appends,
which the broker samples by the wall clock. Prints Markdown; exit code 1 if a thread has too much of gRPC's work.
"""

import argparse
import base64
import concurrent.futures
import contextlib
import functools
import json
import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.bench import flush
from tests.bench.common import BIN, Failure, clusters, row, run_json, say, table
from tests.bench.compare import machine
from tests.bench.compare.report import digits
from tests.bench.steady import sites
from tests.bench.steady.lines import BYTES, QUEUES
from tests.harness import alarms, done, remoting
from tests.interop.lib.grpc_driver import FOR_GOOD, Driver

CLIENTS = 8
CALLERS, WINDOW = 16, 128  # requests that a client has in flight, over gRPC and remoting
SHARE_TARGET, SHARE_SHOWN = 0.25, 0.02
STAGES = {  # by how a thread's name begins
    "gRPC": "grpc",
    "POP": "pop",
    "Raft": "raft",
    "dispatch": "store-follow",
    "pages for the log": "store-ahead",
    "flush": "store-flush",
}


class Broker(sites.Tenon):
    def settings(self, index: int) -> str:
        return super().settings(index).replace("[threads]\n", f"[threads]\nio_threads = {CLIENTS}\n")

    def thread_seconds(self) -> dict[tuple[str, str], float]:
        """The master's, by id and name."""
        pid = self.pids[self.brokers.index(self.master())]
        return {
            (thread, name): int(Path(f"/proc/{pid}/task/{thread}/schedstat").read_text().split()[0]) / 1e9
            for thread, name, _ in clusters.threads(pid)
        }

    def append_seconds(self) -> float:
        with remoting.Client(self.master()) as master:
            plugins = json.loads(done(master.call(remoting.PLUGIN_STATUS)).body)["plugins"]
        return next(float(plugin["time_us"]) for plugin in plugins if plugin["slot"] == "storage") / 1e6


@dataclass(frozen=True)
class Cost:
    """Times are in microseconds for a message."""

    syncs: bool
    rate: float
    threads: list[tuple[float, str]]  # the busiest first
    append: float

    @property
    def total(self) -> float:
        return sum(us for us, _ in self.threads)

    def stages(self) -> dict[str, float]:
        """Without those that have next to nothing to do."""
        times = {
            stage: max((us for us, name in self.threads if name.startswith(prefix)), default=0)
            for stage, prefix in STAGES.items()
        }
        return {stage: us for stage, us in (times | {"append lock": self.append}).items() if us > self.total / 200}


def measure(broker: Broker, load: Callable[[], int]) -> Cost:
    """The load returns the number of its messages."""
    os.sync()
    before, appended, began = broker.thread_seconds(), broker.append_seconds(), time.monotonic()
    count = load()
    rate = count / (time.monotonic() - began)
    machine.wait_until_quiet(broker.pids)
    threads = [((used - before.get(key, 0)) / count * 1e6, key[1]) for key, used in broker.thread_seconds().items()]
    append = (broker.append_seconds() - appended) / count * 1e6
    return Cost(flush.tenon_syncs(broker.master()), rate, sorted(threads, reverse=True), append)


def remoting_loads(broker: Broker, count: int) -> Iterator[tuple[str, Callable[[], int]]]:
    broker.create("T0", QUEUES, "")
    options = {"port": broker.master().split(":")[1], "queues": QUEUES, "size": BYTES, "count": count}
    options |= {"connections": CLIENTS, "window": CLIENTS * WINDOW}

    def send() -> int:
        if rejected := run_json(f"{BIN}/production_load", "send", *(f"{k}={v}" for k, v in options.items()))[
            "rejected"
        ]:
            raise Failure(f"{rejected} sends were rejected")
        return count

    yield "remoting sends" + (" under Raft" if broker.setup == "raft" else ""), send


def grpc_loads(broker: Broker, count: int) -> Iterator[tuple[str, Callable[[], int]]]:
    """Each client is a process with the official Go client, so that it has a connection of its own."""
    drivers = []
    for _ in range(CLIENTS):
        drivers.append(Driver("go", tempfile.mkdtemp(dir=broker.folder)))
        broker.cleanup.callback(drivers[-1].stop)
    each, body = count // CLIENTS, base64.b64encode(os.urandom(BYTES)).decode()

    def together(clients: list, call: str, **fields: object) -> int:
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(lambda client: client.call(call, count=each, callers=CALLERS, **fields), clients))
        return each * CLIENTS

    def drain(groups: list[str]) -> Callable[[], int]:
        for group in set(groups):
            sites.add_group(broker, "Stages", group)
        pairs = zip(drivers, groups, strict=True)
        consumers = [driver.open("simple", broker.endpoint, "Stages", group) for driver, group in pairs]
        return functools.partial(together, consumers, "drain", seconds=FOR_GOOD)

    broker.create("Stages", QUEUES, "normal")
    producers = [driver.open("producer", broker.endpoint, "Stages") for driver in drivers]
    yield "gRPC sends", functools.partial(together, producers, "flood", topic="Stages", body=body)
    yield "gRPC receives, eight groups", drain([f"own{number}" for number in range(CLIENTS)])
    yield "gRPC receives, one group", drain(["shared"] * CLIENTS)


def report(costs: dict[str, Cost]) -> None:
    print(machine.conditions())
    table("Load", "Syncs", "Stage", "µs a message", "Bound, messages a second")
    for title, cost in costs.items():
        for stage, us in sorted(cost.stages().items(), key=lambda item: -item[1]):
            row(title, flush.cell(cost.syncs), stage, digits(float(f"{us:.2g}")), digits(float(f"{1e6 / us:.2g}")))
    table("Load", "Syncs", "Messages a second", "Broker CPU, µs", "Shares of its threads, %")
    for title, cost in costs.items():
        shares = (f"{name} {us / cost.total * 100:.0f}" for us, name in cost.threads if us >= SHARE_SHOWN * cost.total)
        row(title, flush.cell(cost.syncs), digits(cost.rate), digits(cost.total), ", ".join(shares))


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--bin", type=Path, default=Path(BIN), metavar="DIR", help="has the tenon-broker to measure")
    p.add_argument("--messages", type=int, default=80_000, help="of a run over gRPC; remoting has five times as many")
    p.add_argument("--runs", type=int, default=3, help="of each load; that with the median CPU time counts (3)")
    p.add_argument("--protocols", nargs="+", choices=("remoting", "grpc"), default=("remoting", "grpc"))
    args = p.parse_args()
    if args.runs < 1 or args.messages < CLIENTS:
        p.error(f"--runs must be positive, and --messages at least {CLIENTS}")
    plan = [("alone", remoting_loads, 5), ("raft", remoting_loads, 5)] if "remoting" in args.protocols else []
    plan += [("alone", grpc_loads, 1)] if "grpc" in args.protocols else []
    flush.write_async()
    costs = {}
    for setup, loads, factor in plan:
        with contextlib.ExitStack() as cleanup:
            broker = Broker(setup, Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="tenon-"))), cleanup)
            broker.broker_binaries = str(args.bin.resolve())
            broker.start()
            for title, load in loads(broker, factor * args.messages):
                say(title)
                runs = sorted((measure(broker, load) for _ in range(args.runs)), key=lambda cost: cost.total)
                costs[title] = runs[len(runs) // 2]
    report(costs)
    over_grpc = [cost for title, cost in costs.items() if title.startswith("gRPC")]
    return int(any(cost.threads[0][0] > SHARE_TARGET * cost.total for cost in over_grpc))


if __name__ == "__main__":
    sys.exit(alarms.in_program(main))
