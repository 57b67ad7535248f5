"""Kafka in KRaft mode, each node both broker and controller, under its Java client or librdkafka."""

import functools
from pathlib import Path

from tests.bench.common import clusters, java_class_path, run, run_json

from .lines import Line
from .resident import Resident
from .system import JVM, Figures, Job, System

VERSION = "4.1.1"
SOURCES, RDKAFKA_LOAD = Path(__file__).with_name("load"), Path(clusters.ROOT, "build", "bench", "rdkafka_load")
CLUSTER_ID = "dGVub24tY29tcGFyaXNvbg"
SYNCING = "syncing"  # a kind of topic: each node syncs a batch before it acknowledges it, as under Raft
QUIET = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
# Those of kafka-run-class.sh.
JVM_OPTIONS = [
    *JVM,
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
]


@functools.cache
def class_path() -> str:
    return java_class_path(SOURCES / "KafkaLoad.java", "kafka", VERSION)


def java() -> list[str]:
    return ["java", QUIET, "-cp", class_path()]


def tuning(line: Line) -> tuple[int, int, int]:
    """Messages in flight, bytes of a batch, and linger.ms."""
    if line.rate:
        return 10_000, 256 * 1024, 0
    if line.queues > 1000:  # the Java client allocates a whole batch for each partition
        return 100_000, 4 * 1024, 100
    return 16 * 2**20 // (line.size + 128), 1_000_000, 5 if line.kind == "send" else 20


class Kafka(System):
    clients = ("librdkafka", "Java client")
    jvm_options = JVM_OPTIONS

    @classmethod
    def install(cls, lines: list[Line]) -> None:
        java()
        if not RDKAFKA_LOAD.exists() or any(
            source.stat().st_mtime > RDKAFKA_LOAD.stat().st_mtime for source in SOURCES.iterdir()
        ):
            run("c++", "-std=c++20", "-O2", "-o", RDKAFKA_LOAD, SOURCES / "rdkafka_load.cpp", "-lrdkafka")

    def start(self) -> None:
        brokers, controllers = ([f"127.0.0.1:{clusters.free_port()}" for _ in range(self.copies)] for _ in range(2))
        for i in range(self.copies):
            settings = {
                "process.roles": "broker,controller",
                "node.id": i,
                "controller.quorum.voters": ",".join(f"{node}@{address}" for node, address in enumerate(controllers)),
                "controller.listener.names": "CONTROLLER",
                "listeners": f"PLAINTEXT://{brokers[i]},CONTROLLER://{controllers[i]}",
                "log.dirs": self.folder / f"kafka{i}",
                "min.insync.replicas": self.copies // 2 + 1,
                "log.segment.delete.delay.ms": 0,
                "log.initial.task.delay.ms": 0,
                "offsets.topic.replication.factor": self.copies,
                # The kernel sizes the buffers, as it does for the other systems.
                **{
                    f"{socket}.buffer.bytes": -1
                    for socket in ("socket.send", "socket.receive", "replica.socket.receive")
                },
            }
            config = self.folder / f"kafka{i}.properties"
            config.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
            run(
                *java(),
                "-XX:TieredStopAtLevel=1",
                "kafka.tools.StorageTool",
                "format",
                "--cluster-id",
                CLUSTER_ID,
                "--config",
                config,
            )
            self.pids.append(self.spawn(config.stem, [*java(), *self.jvm_options, "kafka.Kafka", config]))
        self.jvms += self.pids
        self.wait_for("the brokers listen", lambda: all(map(clusters.listening, brokers)))
        self.servers = ",".join(brokers)
        self.client = Resident(self, "client", [*java(), *JVM, "KafkaLoad", self.servers])
        self.wait_for("the brokers register", lambda: self.client.ask("brokers")["brokers"] == self.copies)

    def create(self, topic: str, queues: int, variant: str) -> None:
        self.client.ask("create", topic, queues, self.copies, *(["flush.messages=1"] if variant == SYNCING else []))

    def run(self, job: Job, variant: str) -> Figures:
        words = job.words(*tuning(job.line))
        return run_json(RDKAFKA_LOAD, self.servers, *words) if variant == "librdkafka" else self.client.ask(*words)

    def syncs(self, topic: str) -> bool:
        return bool(self.client.ask("setting", topic, "flush.messages")["value"] == "1")

    def log_bytes(self, topic: str) -> int:
        return sum(segment.stat().st_size for segment in self.folder.glob(f"kafka0/{topic}-*/*.log"))

    def delete(self, topic: str) -> bool:
        self.client.ask("delete", topic)
        self.wait_for("the logs are deleted", lambda: not any(self.folder.glob(f"kafka*/{topic}-*")))
        return True

    def check_copies(self, topic: str) -> None:
        self.wait_for("all replicas are in sync", lambda: self.client.ask("in-sync", topic)["fewest"] == self.copies)
