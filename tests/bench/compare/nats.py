"""NATS JetStream under `nats bench`, and under nats_latency for sends at a fixed rate. A topic is a stream for each
queue."""

import concurrent.futures
import csv
import functools
import json
import os
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.bench.common import CACHE, cached, clusters, run, run_json
from tests.interop.lib import go_toolchain

from .lines import Line
from .system import FETCH_BYTES, Figures, Job, System

QUEUES, BATCH_BYTES = 8, 256 * 1024
SERVER_VERSION, CLI_VERSION = "2.15.2", "0.5.1"
SERVER, CLI = CACHE / f"nats-server-{SERVER_VERSION}" / "nats-server", CACHE / f"natscli-{CLI_VERSION}" / "nats"
LATENCY = Path(clusters.ROOT, "build", "bench", "nats_latency")


def go(*arguments: object, folder: Path) -> None:
    run(
        *go_toolchain.command(),
        *arguments,
        cwd=folder,
        env=dict(os.environ, GOBIN=str(folder), CGO_ENABLED="0"),
        seconds=1800,
    )


def on_streams(topic: str, work: Callable[[str], Any]) -> list[Any]:
    """Calls work for all streams at once."""
    with concurrent.futures.ThreadPoolExecutor(QUEUES) as pool:
        return list(pool.map(work, [f"{topic}{i}" for i in range(QUEUES)]))


class Nats(System):
    kinds = ("send", "consume")
    shortest_run = 1.5  # or the clients of the streams would run one after another

    @classmethod
    def install(cls, lines: list[Line]) -> None:
        cached(
            SERVER.parent.name,
            lambda folder: go("install", f"github.com/nats-io/nats-server/v2@v{SERVER_VERSION}", folder=folder),
        )
        cached(
            CLI.parent.name,
            lambda folder: go("install", f"github.com/nats-io/natscli/nats@v{CLI_VERSION}", folder=folder),
        )
        go("build", "-buildvcs=false", "-o", LATENCY, ".", folder=Path(__file__).with_name("nats_latency"))

    def start(self) -> None:
        clients, routes, monitors = ([clusters.free_port() for _ in range(self.copies)] for _ in range(3))
        self.addresses = {f"nats{i}": f"127.0.0.1:{port}" for i, port in enumerate(clients)}
        self.monitor_port = monitors[0]
        self.leaders: dict[str, str] = {}
        self.rate = 10_000.0  # of the last sends
        for i, name in enumerate(self.addresses):
            argv = [
                SERVER,
                "--name",
                name,
                "--addr",
                "127.0.0.1",
                "--port",
                clients[i],
                "--http_port",
                monitors[i],
                "--jetstream",
                "--store_dir",
                self.folder / name,
            ]
            if self.copies > 1:
                argv += [
                    "--cluster_name",
                    "bench",
                    "--cluster",
                    f"nats://127.0.0.1:{routes[i]}",
                    "--routes",
                    ",".join(f"nats://127.0.0.1:{port}" for port in routes),
                ]
            self.pids.append(self.spawn(name, argv))
        for port in monitors:
            self.wait_for("JetStream is ready", functools.partial(healthy, port))

    def address_for(self, stream: str) -> str:
        """That of its leader, which saves the messages a hop."""
        return self.addresses[self.leaders.get(stream, "nats0")]

    def cli(self, stream: str, *arguments: object) -> str:
        return run(CLI, "--server", self.address_for(stream), "--no-context", "--timeout", "30s", *arguments)

    def cluster_of(self, stream: str) -> dict[str, Any]:
        return dict(json.loads(self.cli(stream, "stream", "info", stream, "--json"))["cluster"])

    def create(self, topic: str, queues: int, variant: str) -> None:
        def add(stream: str) -> None:
            self.cli(
                stream,
                "stream",
                "add",
                stream,
                "--subjects",
                stream,
                "--storage",
                "file",
                "--replicas",
                self.copies,
                "--allow-fast",
                "--defaults",
            )
            if self.copies > 1:
                self.leaders[stream] = self.cluster_of(stream)["leader"]

        on_streams(topic, add)

    def bench(self, topic: str, size: int, count: int, arguments: Callable[[str], list[object]]) -> Figures:
        """`nats bench` serves one stream, so each has a process. The time is that of the slowest, without its start."""

        def seconds(stream: str) -> float:
            results = self.folder / f"{stream}.csv"
            self.cli(
                stream,
                "bench",
                "js",
                *arguments(stream),
                "--stream",
                stream,
                "--size",
                size,
                "--msgs",
                count // QUEUES,
                "--no-progress",
                "--csv",
                results,
            )
            (client,) = csv.DictReader(results.read_text().splitlines())
            results.unlink()
            return float(client["DurationSecs"])

        return {"count": count, "seconds": max(on_streams(topic, seconds))}

    def run(self, job: Job, variant: str) -> Figures:
        topic, size = job.topic, job.line.size
        if job.line.rate:  # to one stream, whose acknowledgements come in order
            figures = run_json(LATENCY, self.address_for(f"{topic}0"), f"{topic}0", size, job.count, job.line.rate)
            return figures | {"count": job.count, "seconds": job.count / figures["msg_per_s"]}
        if job.line.kind == "consume":
            return self.bench(topic, size, job.count, lambda _: ["ordered", "--batch", FETCH_BYTES // size])
        count = min(job.count, int(self.rate * job.seconds))  # `nats bench` has no time limit
        figures = self.bench(
            topic,
            size,
            count,
            lambda stream: ["pub", "fast", stream, "--batch", BATCH_BYTES // size, "--max-outstanding-acks", 2],
        )
        self.rate = count / figures["seconds"]
        return figures

    def syncs(self, topic: str) -> bool:
        return bool(json.loads(monitor(self.monitor_port, "jsz"))["config"].get("sync_always"))

    def check_copies(self, topic: str) -> None:
        def current(stream: str) -> bool:
            return (
                sum(replica["current"] and not replica.get("lag") for replica in self.cluster_of(stream)["replicas"])
                == self.copies - 1
            )

        self.wait_for("all replicas are current", lambda: all(on_streams(topic, current)))


def monitor(port: int, page: str) -> bytes:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}/{page}", timeout=5) as response:
        return bytes(response.read())


def healthy(port: int) -> bool:
    try:
        monitor(port, "healthz")
        return True
    except OSError:
        return False
