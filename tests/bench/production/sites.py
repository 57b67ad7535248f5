"""The servers of each system, with every setting that is not a default, and the generator that loads them."""

import abc
import argparse
import collections
import concurrent.futures
import contextlib
import itertools
import json
import os
import signal
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

from tests.bench import flush
from tests.bench.common import Failure, clusters, run, say
from tests.bench.compare import kafka
from tests.harness import done, remoting, web
from tests.harness.remoting import MAX_OFFSET, UPDATE_GROUPS, UPDATE_TOPICS

from . import costs

QUEUES = 8  # of a topic
JAVA_VERSION = "5.5.0"
HEAP = ["-Xms1g", "-Xmx2g"]
PATIENCE = 600  # seconds
PROBES = "DefaultCluster"  # Every broker has this topic.
NODES = {"alone": 1, "pair": 2, "raft": 3}


@dataclass(frozen=True, eq=False)
class Stage:
    """What a line needs of its broker group."""

    setup: str = "alone"
    build: Callable[..., None] = lambda site: None
    wide: bool = False  # whether it gets tens of thousands of queues
    segment_mib: int = 1024  # A short log needs small ones, since the open segment is read without read-ahead.
    scrub: bool = False  # It would add to the bytes read, and hit one short run but not the next.
    warm: bool = True  # whether a JVM is warmed up


def keep(folder: Path) -> None:
    run("sync", "--file-system", folder)  # Otherwise the next line would pay for these writes.
    print(f"kept: {folder}", flush=True)


def delete(folder: Path) -> None:
    """Many threads help where each deleted file waits for the disk to discard its blocks."""
    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        pool.map(clusters.remove, [*folder.glob("*/store/consumequeue/*"), *folder.glob("kafka*/*")])
    clusters.remove(folder)


class Site(abc.ABC):
    """One broker group in a temporary directory. `cleanup` ends its servers and deletes their files."""

    is_jvm = True

    def __init__(self, args: argparse.Namespace, cleanup: contextlib.ExitStack, stage: Stage) -> None:
        self.args, self.cleanup, self.stage, self.setup = args, cleanup, stage, stage.setup
        self.folder = Path(tempfile.mkdtemp(prefix="tenon-production-")).resolve()
        cleanup.callback(keep if args.keep else delete, self.folder)
        self.nodes = range(NODES[self.setup])
        self.master = 0
        self.addresses: list[str] = []
        self.pids: dict[int, int] = {}  # of the nodes that run
        self.topics = collections.Counter[str]()  # by prefix
        self.rejected = collections.Counter[str]()  # sends, by prefix

    @abc.abstractmethod
    def start(self) -> None:
        """Returns when the broker group serves."""

    @abc.abstractmethod
    def start_node(self, node: int) -> None: ...

    @abc.abstractmethod
    def add_topics(self, names: list[str], queues: int) -> None: ...

    @abc.abstractmethod
    def syncs(self) -> bool:
        """Asks the master whether it has a message on disk before it acknowledges it."""

    def store(self, node: int = 0) -> Path:
        return self.folder / str(node) / "store"

    @property
    def pid(self) -> int:
        return self.pids[self.master]

    def scaled(self, full: float, least: int = 1) -> int:
        return max(least, round(full * self.args.scale))

    def spawn(self, name: str, argv: list, address: str) -> int:
        log = str(self.folder / f"{name}.log")
        process = clusters.Process(list(map(str, argv)), log, lambda: clusters.listening(address), PATIENCE)
        self.cleanup.callback(process.kill)
        return process.pid

    def end_master(self, how: signal.Signals) -> float:
        """Returns the MB that it read from the signal on. A child stays a zombie, which still shows its counts."""
        pid = self.pids.pop(self.master)
        counts = [costs.read_mb(pid)]
        os.kill(pid, how)

        def has_ended() -> bool:
            ended = all(state == "Z" for *_, state in clusters.threads(pid))
            with contextlib.suppress(OSError):
                counts.append(costs.read_mb(pid))
            return ended

        clusters.wait_for("the broker ends", has_ended, PATIENCE, 0.01)
        return counts[-1] - counts[0]

    def restart(self) -> None:
        self.end_master(signal.SIGTERM)
        self.start_node(self.master)

    @abc.abstractmethod
    def wait_until_readable(self) -> None:
        """Returns when consumers can read all that was acknowledged."""

    def settle(self) -> None:
        self.wait_until_readable()
        costs.settle(list(self.pids.values()))

    def create(self, prefix: str, topics: int = 1, queues: int = QUEUES) -> None:
        """Adds topics until there are so many with the prefix."""
        if topics > self.topics[prefix]:
            self.add_topics([f"{prefix}{i}" for i in range(self.topics[prefix], topics)], queues)
            self.topics[prefix] = topics

    def grow(self, topics: int, messages: int = 1) -> None:
        """Adds topics with the prefix T up to that number, and sends so many messages to each new queue."""
        if (more := topics - self.topics["T"]) > 0:
            self.create("T", topics)
            self.send("T", first=topics - more, topics=more, count=more * QUEUES * messages, sweep=1, window=256)
            self.settle()

    def load(self, mode: str, prefix: str, **options: object) -> dict[str, int]:
        """Runs load/production_load.cpp, which explains the options."""
        port, ledger = self.addresses[self.master].split(":")[1], self.folder / f"{prefix}.ledger"
        options = {"port": port, "prefix": prefix, "topics": self.topics[prefix], "ledger": ledger, **options}
        return json.loads(run(self.args.load, mode, *(f"{k}={v}" for k, v in options.items()), seconds=3 * PATIENCE))

    def send(self, prefix: str, may_reject: bool = False, **options: object) -> dict[str, int]:
        sent = self.load("send", prefix, **options)
        self.rejected[prefix] += sent["rejected"]
        if sent["rejected"] and not may_reject:
            raise Failure(f"{sent['rejected']} sends were rejected")
        return sent

    def audit(self, prefix: str, not_due: int = 0, may_repeat: bool = False, **options: object) -> dict[str, int]:
        """Reads the topics. Each acknowledged message must be there once, but for so many that are scheduled."""
        end = time.monotonic() + 30
        while (read := self.load("read", prefix, **options))["missing"] > not_due and time.monotonic() < end:
            time.sleep(0.5)
        repeats = read["duplicates"] and not may_repeat
        if read["missing"] != not_due or repeats or read["unacknowledged"] > self.rejected[prefix]:
            raise Failure(f"the audit of the topics {prefix} found {read}")
        return read

    def warm_up(self) -> None:
        if self.is_jvm:
            self.create("Warm")
            self.send("Warm", may_reject=True, ms=self.scaled(1000 * self.args.warm_up, 100))
            self.audit("Warm")
            self.settle()


class RemotingSite(Site):
    namesrv: str
    metrics_port: int  # of the first node

    def client(self) -> remoting.Client:
        return remoting.Client(self.addresses[self.master], clusters.PATIENCE)

    def call_all(self, code: int, requests: Iterable[dict]) -> list[remoting.Answer]:
        responses, rest = [], iter(requests)
        with self.client() as c:
            while calls := [c.start(code, fields) for fields in itertools.islice(rest, 200)]:
                responses += [done(c.wait(call)) for call in calls]
        return responses

    def add_topics(self, names: list[str], queues: int) -> None:
        configs = [{"topicName": name, "readQueueNums": queues, "writeQueueNums": queues, "perm": 6} for name in names]
        with self.client() as c:
            done(c.call(UPDATE_TOPICS, {}, json.dumps({"topicConfigList": configs}).encode()))

    def add_groups(self, names: list[str]) -> None:
        with self.client() as c:
            done(c.call(UPDATE_GROUPS, {}, json.dumps({"groupConfigList": [{"groupName": n} for n in names]}).encode()))

    def find_master(self) -> None:
        def takes_sends() -> bool:
            with remoting.Client(self.namesrv) as c:
                route = c.route("TBW102")
            address = route and route["brokerDatas"][0]["brokerAddrs"].get("0")
            if not address or self.addresses.index(address) not in self.pids:
                return False
            self.master = self.addresses.index(address)
            with self.client() as c:
                return c.send(PROBES, b"probe", 0).code == 0

        clusters.wait_for("a master takes sends", takes_sends)

    def restart(self) -> None:
        super().restart()
        self.find_master()

    def wait_until_readable(self) -> None:
        with self.client() as c:
            last = int(done(c.send(PROBES, b"probe", 0)).ext["queueOffset"])
            clusters.wait_for("the dispatch", lambda: c.offset(MAX_OFFSET, PROBES, 0) > last, PATIENCE, 0.005)

    def scrape(self) -> bytes:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{self.metrics_port}/metrics", timeout=clusters.PATIENCE) as response:
            return response.read()


class Tenon(RemotingSite):
    is_jvm = False

    def start(self) -> None:
        self.storage_options = "" if self.stage.scrub else 'scrub_rate = "0B"'
        port, self.metrics_port = clusters.free_port(), clusters.free_port()
        self.namesrv = f"127.0.0.1:{port}"
        argv = [self.args.bin / "tenon-namesrv", *clusters.namesrv_argv(self.folder, port)[1:]]
        self.spawn("namesrv", argv, self.namesrv)
        self.addresses = [f"127.0.0.1:{clusters.free_port()}" for _ in self.nodes]
        self.peers = [f"{node + 1}@127.0.0.1:{clusters.free_port()}" for node in self.nodes]
        for node in self.nodes:
            self.start_node(node)
        if self.setup == "raft":
            try:
                run(self.args.bin / "tenon", "raft", "init", "--broker", self.addresses[0])
            except Failure as error:
                say(f"waiting for the group all the same: {error}")  # On a slow disk it forms after the timeout.
        self.find_master()

    def start_node(self, node: int) -> None:
        replication = {
            "alone": "",
            "pair": f'id = {node}\n[replication]\nplugin = "tenon.replication.sync"',
            "raft": '[replication]\nplugin = "tenon.replication.raft"\n'
            f"[replication.options]\nnode = {node + 1}\npeers = {json.dumps(self.peers)}",
        }[self.setup]
        config = self.folder / f"broker{node}.toml"
        config.write_text(f"""
            [broker]
            name = "broker-a"
            listen_host = "127.0.0.1"
            port = {self.addresses[node].split(":")[1]}
            namesrv = ["{self.namesrv}"]
            store_root = "{self.store(node)}"
            {replication}
            [threads]
            fast_failure = false
            [send]
            page_cache_busy_ms = 60000
            [storage]
            plugin = "tenon.store.file"
            [storage.options]
            commitlog_file = "{self.stage.segment_mib}MiB"
            {self.storage_options}
            [[service]]
            plugin = "tenon.service.http"
            options = {{ listen = "127.0.0.1:{clusters.free_port() if node else self.metrics_port}" }}
            {clusters.KEEP_ALL}""")
        argv = [self.args.bin / "tenon-broker", "--config", config]
        self.pids[node] = self.spawn(config.stem, argv, self.addresses[node])

    def syncs(self) -> bool:
        return flush.tenon_syncs(self.addresses[self.master])

    def restart(self) -> None:
        """A broker takes sends a moment before it serves its metrics."""
        super().restart()
        address = f"127.0.0.1:{self.metrics_port}"
        clusters.wait_for("the broker is ready", lambda: web.fetch(address, "/readyz").status == 200)


class Java(RemotingSite):
    """Its Raft is DLedger. With many queues it uses RocksDB, since each queue file would take a descriptor."""

    def start(self) -> None:
        namesrv = clusters.JavaNameServer(str(self.folder / "namesrv"), JAVA_VERSION, "512m")
        self.cleanup.callback(namesrv.stop)
        self.namesrv, self.metrics_port, self.brokers = namesrv.namesrv, clusters.free_port(), []
        peers = ";".join(f"n{node}-127.0.0.1:{clusters.free_port()}" for node in self.nodes)
        for node in self.nodes:
            settings = {
                "alone": "metricsExporterType=PROM metricsPromExporterHost=127.0.0.1 "
                f"metricsPromExporterPort={self.metrics_port}",
                "raft": f"enableDLegerCommitLog=true dLegerGroup=broker-a dLegerPeers={peers} dLegerSelfId=n{node}",
            }[self.setup].split()
            settings += [
                "diskMaxUsedSpaceRatio=95",
                f"mappedFileSizeCommitLog={self.stage.segment_mib << 20}",
                f"storeType={'defaultRocksDB' if self.stage.wide else 'default'}",
            ]
            broker = clusters.Java(str(self.store(node).parent), JAVA_VERSION, self.namesrv, settings)
            homes = [f"-Duser.home={broker.folder}", f"-Djava.io.tmpdir={broker.folder}"]
            broker.env["JAVA_OPTS"] = " ".join([*HEAP, "-XX:+UseG1GC", clusters.JAVA_CONNECT, *homes])
            self.cleanup.callback(broker.kill)
            self.brokers.append(broker)
            self.addresses.append(broker.broker)
            self.start_node(node)
        self.find_master()

    def syncs(self) -> bool:
        return flush.rocketmq_syncs(self.addresses[self.master])

    def end_master(self, how: signal.Signals) -> float:
        read = super().end_master(how)
        Path(self.brokers[self.master].folder, "broker.pid").unlink()
        return read

    def start_node(self, node: int) -> None:
        self.pids[node] = int(Path(self.brokers[node].start().folder, "broker.pid").read_text())


class Kafka(Site):
    def start(self) -> None:
        self.system = kafka.Kafka(self.setup, self.folder, self.cleanup)
        self.system.jvm_options = [*kafka.JVM_OPTIONS, *HEAP]
        self.system.start()
        self.addresses, self.pids = [self.system.servers], {0: self.system.pids[0]}

    def start_node(self, node: int) -> None:
        self.pids[node] = self.spawn("kafka0", self.system.processes[node].process.args, self.addresses[node])

        def serves() -> object:
            with contextlib.suppress(Failure):
                return self.send("Warm", count=1)
            return None

        clusters.wait_for("Kafka leads its partitions", serves, PATIENCE, 0.1)

    def syncs(self) -> bool:
        self.create("Warm")  # All topics have the same settings.
        return self.system.syncs("Warm0")

    def store(self, node: int = 0) -> Path:
        return self.folder / f"kafka{node}"

    def wait_until_readable(self) -> None:
        """Kafka acknowledges only what can be read."""

    def add_topics(self, names: list[str], queues: int) -> None:
        for at in range(0, len(names), 500):
            self.system.client.ask("create", ",".join(names[at : at + 500]), queues, 1)

    def load(self, mode: str, prefix: str, **options: object) -> dict[str, int]:
        """Kafka works on one request of a connection at a time, so each request in flight gets its own."""
        return super().load(mode, prefix, kafka=1, connections=options.get("window", 64), **options)


SYSTEMS: dict[str, type[Site]] = {"tenon": Tenon, "java": Java, "kafka": Kafka}
