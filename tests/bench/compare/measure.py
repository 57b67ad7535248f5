"""One line for several entrants: warm-up, short runs in turns, and what each run costs the servers."""

import concurrent.futures
import contextlib
import dataclasses
import itertools
import os
import shutil
import statistics
import threading
import time
from collections.abc import Iterator

from tests.bench.common import Failure, say

from . import machine
from .entrants import Entrant
from .lines import Line
from .ratio import FEWEST_PAIRS
from .stage import Stage
from .system import Figures, Job, System

RECORD_EXTRA = 240  # bytes that a system stores with a message, at most
RUN_BYTES = 1_500_000_000  # that a short run stores at most, so that it stays in the page cache
CONSUMED = 400_000  # messages of a consumer's run
SPARE_BYTES = 3 * 10**9  # of the disk, which a long run leaves free
NO_LIMIT = 3600  # seconds
HEATS, HEAT_SECONDS = 2, 0.5  # runs of each client in a round of the warm-up, and their length
COLD_SPAN, SPAN = 4, 2  # the fewest rounds that are compared with earlier ones, on a JVM's first line and later
SETTLED = 0.95  # JVMs are warm when the CPU time of a message is at least so much of what it was
HELD, TRIES = 0.85, 3  # if that of the runs falls further, they count as warm-up, and are repeated
COLD_SECONDS = 15  # of warm-up for each server at least, on its first line

topics = (f"bench{number}" for number in itertools.count())


def has_settled(costs: list[float], fewest: int) -> bool:
    """Compares the last third with the one before, since a long warm-up gains less in each round."""
    span = max(fewest, len(costs) // 3)
    return len(costs) >= 2 * span and sum(costs[-span:]) >= SETTLED * sum(costs[-2 * span : -span])


def was_warm(runs: list[Figures]) -> bool:
    """Whether the servers' CPU time for a message has held from the first half of the runs to the second."""
    if len(runs) < FEWEST_PAIRS:
        return True
    first, second = (
        sum(run["cpu_us"] for run in half) / sum(run["all"] for run in half)
        for half in (runs[: len(runs) // 2], runs[len(runs) // 2 :])
    )
    return second >= HELD * first


class Runner:
    """An entrant on a line."""

    def __init__(self, system: System, entrant: Entrant, line: Line, quick: bool) -> None:
        self.system, self.entrant, self.line, self.quick = system, entrant, line, quick
        self.variant = entrant.variant  # or the client, once that is chosen
        self.message_bytes = float((line.size + RECORD_EXTRA) * system.copies)  # of all copies; later as measured
        self.rate = 0.0  # of the last run
        self.create_topic()
        self.warm_up()

    def job(self, seconds: float) -> Job:
        if self.line.rate:
            count = self.line.rate * seconds
        elif self.line.kind == "consume":
            count = CONSUMED / (20 if self.quick else 1)
        elif seconds > 10:
            count = (shutil.disk_usage(self.system.folder).free - SPARE_BYTES) / self.message_bytes
        else:
            count = RUN_BYTES / self.message_bytes
        return Job(self.line, self.topic, int(count), seconds)

    def create_topic(self) -> None:
        system, line = self.system, self.line
        self.topic = next(topics)
        system.topics.append(self.topic)
        system.create(self.topic, line.queues, self.entrant.variant)
        client = system.clients[0] if system.clients else self.variant
        if line.kind == "consume":
            system.run(dataclasses.replace(self.job(NO_LIMIT), line=dataclasses.replace(line, kind="send")), client)
        elif line.kind == "keyed":  # the first message of a queue makes its files
            system.run(Job(line, self.topic, 10 * line.queues, NO_LIMIT), client)

    def load(self, job: Job, variant: str) -> Figures:
        before = self.system.log_bytes(self.topic)
        figures = self.system.run(job, variant)
        figures.setdefault("all", figures["count"])
        figures["ended"] = time.monotonic()
        if self.system.copies > 1:
            self.system.check_copies(self.topic)
        if before is not None and self.line.kind != "consume":
            figures["log_bytes"] = (self.system.log_bytes(self.topic) or 0) - before
            self.message_bytes = figures["log_bytes"] / figures["all"] * self.system.copies
        self.rate = figures["count"] / figures["seconds"]
        return figures

    def warm_up(self) -> None:
        """Loads JVMs until the CPU time of a message has stopped falling, and chooses the fastest client."""
        system, began = self.system, time.monotonic()
        rates: dict[str, list[float]] = {variant: [] for variant in system.clients or [self.variant]}
        costs: list[float] = []  # of a message in each round, JIT compilers included
        span, end = (SPAN, began) if system.warm else (COLD_SPAN, began + COLD_SECONDS * system.copies)
        while True:
            before, messages = machine.cpu_seconds(system.jvms), 0
            for _, variant in itertools.product(range(1 if self.quick else HEATS), rates):
                messages += self.load(self.job(HEAT_SECONDS / (5 if self.quick else 1)), variant)["all"]
                rates[variant].append(self.rate)
            costs.append((machine.cpu_seconds(system.jvms) - before) / messages)
            if self.quick or not system.jvms or (time.monotonic() > end and has_settled(costs, span)):
                break
            stored = (system.log_bytes(self.topic) or 0) * system.copies
            if stored > RUN_BYTES and self.line.kind in ("send", "relay") and system.delete(self.topic):
                system.topics.remove(self.topic)
                self.create_topic()
        system.warm = True
        self.variant = max(rates, key=lambda variant: statistics.median(rates[variant][-HEATS * span :]))
        if system.jvms:
            client = f"; {self.variant} is its faster client" if system.clients else ""
            say(f"  {self.entrant.title} warmed up for {time.monotonic() - began:.0f} s{client}")
        os.sync()
        machine.wait_until_quiet(system.pids + system.jvms)

    def run(self) -> Figures:
        """The CPU time includes what the servers put off until the run's pages are written."""
        system, done = self.system, threading.Event()
        job = self.job(min(self.line.seconds, 0.25) if self.quick else max(self.line.seconds, system.shortest_run))
        if self.line.kind != "consume":
            machine.warm_free_pages(int(2 * min(self.rate * job.seconds * self.message_bytes, RUN_BYTES)))
        before = machine.cpu_seconds(system.pids)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            peak_kb = pool.submit(machine.peak_memory_kb, system.pids, done)
            try:
                figures = self.load(job, self.variant)
            finally:
                done.set()
        os.sync()
        ended = figures.pop("ended")
        if self.line.runs == 1:
            figures["seconds"] += time.monotonic() - ended
        machine.wait_until_quiet(system.pids + system.jvms)
        return figures | {
            "msg_per_s": figures["count"] / figures["seconds"],
            "cpu_us": (machine.cpu_seconds(system.pids) - before) * 1e6,
            "memory_mb": peak_kb.result() * 1024 / 1e6,
            "syncs": system.syncs(self.topic),
            "client": self.variant if system.clients else "",
        }


@contextlib.contextmanager
def attempt(stage: Stage, entrant: Entrant, failures: list[str]) -> Iterator[None]:
    """A failure ends the line for this system alone."""
    try:
        yield
    except (Failure, AssertionError, OSError) as error:  # the library of the tests fails by assertions
        cause: BaseException = error
        if system := stage.systems.get(entrant.servers):
            system.failed = True
            try:
                system.check_running()
            except Failure as ended:  # a server that has ended says more than its client
                cause = ended
        failures.append(entrant.title)
        say(f"  {entrant.title} failed: {cause}")


def in_turns(
    stage: Stage, entrants: list[Entrant], line: Line, runs: int, quick: bool, failures: list[str]
) -> dict[str, list[Figures]]:
    """The runs of each entrant that has completed them. The servers of the others are idle during a run."""
    runners: dict[Entrant, Runner] = {}
    stage.clear()
    order = [entrant for entrant in entrants if entrant.name != "kafka"]
    order[len(order) // 2 : len(order) // 2] = [entrant for entrant in entrants if entrant.name == "kafka"]
    for entrant in order:  # Kafka is in the middle, next to those that are compared with it
        with attempt(stage, entrant, failures):
            runners[entrant] = Runner(stage.system(entrant), entrant, line, quick)
    for _ in range(TRIES):
        figures: dict[Entrant, list[Figures]] = {entrant: [] for entrant in runners}
        for turn in range(runs):
            # Back and forth, so that a drift of the machine favours nobody.
            for entrant, runner in list(runners.items())[:: -1 if turn % 2 else 1]:
                if not runner.system.failed:
                    with attempt(stage, entrant, failures):
                        figures[entrant].append(runner.run())
        runners = {entrant: runner for entrant, runner in runners.items() if not runner.system.failed}
        cold = [entrant for entrant, runner in runners.items() if runner.system.jvms and not was_warm(figures[entrant])]
        if not cold:
            break
        say(f"  {' and '.join(entrant.title for entrant in cold)} still got faster during these runs")
    failures += [f"{entrant.title} does not get warm" for entrant in cold]
    return {entrant.name: figures[entrant] for entrant in runners if entrant not in cold}


def measure(
    stage: Stage, entrants: list[Entrant], line: Line, runs: int | None, quick: bool, failures: list[str]
) -> dict[str, list[Figures]]:
    if line.runs > 1:
        return in_turns(stage, entrants, line, runs or (1 if quick else line.runs), quick, failures)
    measured: dict[str, list[Figures]] = {}
    for entrant in entrants:  # a long run needs the disk to itself
        measured |= in_turns(stage, [entrant], line, 1, quick, failures)
    return measured
