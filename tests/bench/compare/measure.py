"""One line for several entrants: warm-up, runs in turns, and what each run costs the servers."""

import concurrent.futures
import contextlib
import dataclasses
import mmap
import os
import shutil
import tempfile
import threading
import time
from collections.abc import Iterator

from tests.bench.common import Failure, clusters, cpu, say

from .entrants import Entrant
from .lines import LINES, Line
from .stage import Stage
from .system import Figures, Job, System

RECORD_EXTRA = 220  # bytes that a system stores with a message, at most
RUN_BYTES = 1_500_000_000  # that a short run stores at most, so that it stays in the page cache
SPARE_BYTES = 3 * 10**9  # of the disk, which a long run leaves free
NO_LIMIT = 3600  # seconds
WARM_UP, JVM_WARM_UP, COLD_JVM_WARM_UP = 0.5, 3, 10  # seconds; the last is for the first line of a JVM


@dataclasses.dataclass
class Plan:
    runs: int
    seconds: float  # of a short run
    quick: bool


def peak_memory_kb(pids: list[int], done: threading.Event) -> int:
    """The most that one of the processes has until done is set."""
    copies = {pid: clusters.copies_kb(pid) for pid in pids}
    peak = 0
    while True:
        last = done.wait(0.1)
        peak = max(peak, *(clusters.memory_kb(pid) + copies[pid] for pid in pids))
        if last:
            return peak


class Runner:
    """An entrant on a line."""

    def __init__(self, system: System, entrant: Entrant, line: Line, plan: Plan) -> None:
        self.system, self.variant = system, entrant.variant
        self.stored_bytes = (line.size + RECORD_EXTRA) * system.copies  # of a message
        count = int(line.rate * plan.seconds) or RUN_BYTES // self.stored_bytes // (20 if plan.quick else 1)
        self.job = Job(line, f"bench{list(LINES.values()).index(line)}", count, plan.seconds)
        if system.topic is None:  # Kafka's clients share it
            system.topic = self.job.topic
            system.create(system.topic, line.queues, self.variant)
            if line.kind == "consume":
                system.run(Job(dataclasses.replace(line, kind="send"), system.topic, count, NO_LIMIT), self.variant)
            elif line.kind == "keyed":  # the first message of a queue makes its files
                system.run(Job(line, system.topic, 10 * line.queues, NO_LIMIT), self.variant)
        self.warm_up(plan)
        if line.seconds and not plan.quick:
            self.job = Job(
                line,
                self.job.topic,
                (shutil.disk_usage(system.folder).free - SPARE_BYTES) // self.stored_bytes,
                line.seconds,
            )

    def warm_up(self, plan: Plan) -> None:
        on_jvm = self.system.on_jvm or self.job.line.kind == "blocking"
        seconds = WARM_UP if not on_jvm else JVM_WARM_UP if self.variant in self.system.warmed else COLD_JVM_WARM_UP
        self.system.warmed.add(self.variant)
        end = time.monotonic() + (0 if plan.quick else seconds)
        while True:
            figures = self.system.run(
                dataclasses.replace(self.job, seconds=min(1, seconds, plan.seconds)), self.variant
            )
            self.expected = min(self.job.count, figures["count"] / figures["seconds"] * plan.seconds)
            if time.monotonic() > end:
                return

    def prepare(self) -> None:
        """Leaves the page cache as a broker that has run for long finds it."""
        os.sync()
        if self.job.line.kind == "consume":  # an idle machine may have dropped the topic from it
            self.system.run(self.job, self.variant)
        else:  # free pages that a hypervisor need not supply first
            mmap.mmap(-1, int(self.expected * self.stored_bytes), mmap.MAP_PRIVATE | mmap.MAP_POPULATE).close()

    def run(self) -> Figures:
        """The CPU time includes what the servers put off until the run's pages are written."""
        self.prepare()
        pids, done = self.system.pids, threading.Event()
        before = sum(map(cpu, pids))
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            peak_kb = pool.submit(peak_memory_kb, pids, done)
            try:
                figures = self.system.run(self.job, self.variant)
            finally:
                done.set()
        acknowledged = time.monotonic()
        if self.system.copies > 1:
            self.system.check_copies(self.job.topic)
        os.sync()
        if self.job.line.seconds:
            figures["seconds"] += time.monotonic() - acknowledged
        return figures | {
            "msg_per_s": figures["count"] / figures["seconds"],
            "cpu_us": (sum(map(cpu, pids)) - before) / figures["count"] * 1e6,
            "memory_mb": peak_kb.result() * 1024 / 1e6,
        }


@contextlib.contextmanager
def attempt(stage: Stage, entrant: Entrant, failures: list[str]) -> Iterator[None]:
    """A failure ends the line for this system alone."""
    try:
        yield
    except (Failure, AssertionError, OSError) as error:  # the library of the tests fails by assertions
        cause: BaseException = error
        if system := stage.systems.get(stage.key(entrant)):
            system.failed = True
            try:
                system.check_running()
            except Failure as ended:  # a server that has ended says more than its client
                cause = ended
        failures.append(entrant.title)
        say(f"  {entrant.title} failed: {cause}")


def measure(
    stage: Stage, entrants: list[Entrant], line: Line, plan: Plan, failures: list[str]
) -> dict[str, list[Figures]]:
    """The runs of each entrant that has completed them. The servers of the others are idle during a run."""
    runners: dict[Entrant, Runner] = {}
    runs: dict[str, list[Figures]] = {}
    stage.clear()
    for entrant in entrants:
        with attempt(stage, entrant, failures):
            runners[entrant] = Runner(stage.system(entrant), entrant, line, plan)
    for _ in range(1 if line.seconds else plan.runs):
        for entrant, runner in runners.items():
            if not runner.system.failed:
                with attempt(stage, entrant, failures):
                    runs.setdefault(entrant.name, []).append(runner.run())
    return {entrant.name: runs[entrant.name] for entrant, runner in runners.items() if not runner.system.failed}


def disk_bytes_per_s(seconds: float) -> float:
    """Of large sequential writes past the page cache, the cheapest way to write."""
    os.sync()
    with (
        tempfile.NamedTemporaryFile() as file,
        open(os.open(file.name, os.O_WRONLY | os.O_DIRECT), "wb", buffering=0) as direct,
        mmap.mmap(-1, 4 * 2**20) as block,
    ):
        block.write(os.urandom(len(block)))
        begin = time.monotonic()
        while time.monotonic() < begin + seconds:
            direct.write(block)
        os.fsync(direct)
        return direct.tell() / (time.monotonic() - begin)
