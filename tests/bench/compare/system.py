"""What the comparison asks of a message broker, and the settings that all of them share."""

import abc
import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar

from tests.bench.common import Failure, clusters

from . import bodies
from .lines import Line

FETCH_BYTES = 1024 * 1024  # of what a consumer asks one queue for
JVM = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC"]

Figures = dict[str, Any]  # of one run: what load/load.h prints, and what measure.py adds


@dataclass(frozen=True)
class Job:
    """A run, which ends after so many messages or seconds."""

    line: Line
    topic: str
    count: int
    seconds: float

    def words(self, window: int, batch_bytes: int, linger_ms: int) -> list[object]:
        """The arguments of load/load.h."""
        return [
            self.line.kind,
            self.topic,
            bodies.file_of(self.line.bodies, self.line.size),
            self.line.size,
            self.line.codec,
            self.count,
            self.seconds,
            self.line.rate,
            window,
            batch_bytes,
            linger_ms,
        ]


class System(abc.ABC):
    """The servers of one set-up and their clients. Whatever start() starts, `cleanup` ends."""

    kinds: ClassVar[tuple[str, ...]] = ("send", "keyed", "relay", "consume")  # of the lines that it has
    clients: ClassVar[tuple[str, ...]] = ()  # if it has several: variants, of which the fastest is measured
    shortest_run: ClassVar[float] = 0  # seconds

    def __init__(self, setup: str, folder: Path, cleanup: contextlib.ExitStack) -> None:
        self.setup, self.folder, self.cleanup = setup, folder, cleanup
        self.copies = 1 if setup == "alone" else 3
        self.pids: list[int] = []  # of the servers that hold messages
        self.jvms: list[int] = []  # servers and clients
        self.processes: list[Any] = []
        self.topics: list[str] = []  # of the current line
        self.warm = False  # whether its JVMs have been warmed up on a line
        self.failed = False

    @classmethod
    @abc.abstractmethod
    def install(cls, lines: list[Line]) -> None:
        """Fetches and compiles what is missing. Nothing else may use the network."""

    @abc.abstractmethod
    def start(self) -> None:
        """Returns when the servers serve."""

    @abc.abstractmethod
    def create(self, topic: str, queues: int, variant: str) -> None:
        """A variant is a kind of topic or a client."""

    @abc.abstractmethod
    def run(self, job: Job, variant: str) -> Figures: ...

    @abc.abstractmethod
    def syncs(self, topic: str) -> bool:
        """Asks the servers whether they have a message of this topic on disk before they acknowledge it."""

    def log_bytes(self, topic: str) -> int | None:
        """The length of one server's log, which holds the topic, without indexes. None if it is not known."""
        return None

    def delete(self, topic: str) -> bool:
        """Frees the topic's disk space, if the servers can."""
        return False

    @abc.abstractmethod
    def check_copies(self, topic: str) -> None:
        """Fails unless every replica has the whole topic, or gets it soon."""

    def spawn(self, name: str, argv: list[Any], ready: Callable[[], bool] | None = None) -> int:
        process = clusters.Process([str(word) for word in argv], str(self.folder / f"{name}.log"), ready, seconds=90)
        self.cleanup.callback(process.kill)
        self.processes.append(process)
        return int(process.pid)

    def wait_for(self, what: str, condition: Callable[[], object]) -> None:
        def holds() -> object:
            self.check_running()
            return condition()

        clusters.wait_for(what, holds, 90, 0.02)

    def check_running(self) -> None:
        for server in self.processes:
            if server.process.poll() is not None:
                raise Failure(
                    f"{Path(server.log).stem} ended with {server.process.returncode}: {server.text()[-2000:]}"
                )
