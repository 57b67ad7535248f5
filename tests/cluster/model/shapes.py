"""Three nodes, of which one is a lone broker, two are a pair, or all are a Raft group."""

import contextlib
import os
import shutil
import subprocess
import time
from pathlib import Path

from tests.cluster.model.findings import Finding, NotYet, accepted, expect, require
from tests.harness import COMMAND, GONE, HANG, Broker, NameServer, Server, cluster, free_port, merged, remoting
from tests.harness.archive_site import Bucket
from tests.harness.pair import inject_faults, states
from tests.harness.proxy import Proxy
from tests.harness.raft_group import PLUGIN, details

SIZES = {"lone": 1, "async": 2, "sync": 2, "raft": 3}
KEPT_HOURS = 1000
INDEX = {"index_slots": 16, "index_items": 64}
CONFIG = {
    "topics": {"auto_create_topic": False, "auto_create_group": False},
    "send": {"message_delay_level": "1s"},
    "pull": {"slave_read": True},
    "retention": {"file_reserved_hours": KEPT_HOURS},
    "storage": {"options": {"queue_file_bytes": 200, "multi_dispatch": True, **INDEX}},
}
DERIVED = ("consumequeue", "consumequeue_ext", "batchconsumequeue", "index", "manifest", "checkpoint", "queue_origins")
TABLES = {"topics": (21, "topicConfigTable"), "groups": (201, "subscriptionGroupTable"), "offsets": (43, "offsetTable")}
spare_ports = []  # a program keeps each port that it has drawn, so its sequences use them again


def table(node, name):
    code, key = TABLES[name]
    return remoting.java_json(accepted(node.call(code), f"the request for {name}").body.decode())[key]


class Names(NameServer):
    def __init__(self, ctx, port):
        Server.__init__(self, ctx, "namesrv", port)


class Node(Broker):
    def __init__(self, ctx, number, namesrv, port, config):
        super().__init__(ctx, namesrv, number, config=config, port=port)
        self.number, self.programs, self.clock, self.switch = number, cluster.BIN, "right", None

    def __str__(self):
        return f"node {self.number}"

    @property
    def options(self):
        return self.config["storage"]["options"]

    def argv(self):
        return [os.path.join(self.programs, "tenon-broker"), *super().argv()[1:]]

    def start(self):
        try:
            return self if self.process else super().start()
        except AssertionError as e:
            raise Finding("no-start", f"{self}: {str(e)[-600:]}") from e

    def set_clock(self, clock):
        for fault, on in ((self.clock, False), (clock, True)):
            if fault != "right":
                self.switch(f"hour-{fault}", on)
        self.clock = clock

    def remove(self, *names):
        for path in (Path(self.store, name) for name in names):
            shutil.rmtree(path) if path.is_dir() else path.unlink(missing_ok=True)

    def has_log(self):
        return any(Path(self.store).glob("commitlog/*"))

    def wipe(self):
        self.kill()
        self.remove(".")

    def repair(self):
        sizes = [f"--{key.replace('_', '-')}={value}" for key, value in INDEX.items()]
        argv = [f"{self.programs}/tenon", "store", "repair", "--apply", "--all", "--delay-levels=1s", *sizes]
        done = subprocess.run([*argv, self.store], capture_output=True, text=True, timeout=HANG, check=False)
        require(done.returncode == 0, "no-repair", f"{self}: {done.stdout[-400:]}{done.stderr}")


class Site:
    """Nodes start when they are needed. The keywords provide for wrong clocks, the archive, and cutting a pair."""

    def __init__(self, ctx, patience, clocks=False, archive=False, cuts=False):
        self.ctx, self.patience, self.expires = ctx, patience, archive
        try:
            self.ports = spare_ports.pop()
        except IndexError:
            self.ports = [free_port() for _ in range(4)]
        self.namesrv = Names(ctx, self.ports[0])
        self.bucket, self.outage = Bucket(ctx) if archive else None, contextlib.ExitStack()
        self.archive_is_down = False
        config = merged(self.bucket.config(merge_every="500ms") if archive else {}, CONFIG)
        self.nodes = {i: Node(ctx, i, self.namesrv, self.ports[i], config) for i in (1, 2, 3)}
        for node in self.nodes.values():
            node.config["storage"]["options"] = dict(node.options)
            node.switch = inject_faults(node) if clocks else None
        self.proxies = {node: Proxy(ctx, node.address) for node in self.nodes.values() if cuts}
        for node, proxy in self.proxies.items():
            node.config["addresses"] = {"advertised_port": proxy.port}
        self.shape, self.head, self.members = "lone", self.nodes[1], [self.nodes[1]]
        self.is_cut, self.is_fresh = False, True
        self._configure()

    def close(self):
        for server in (*self.nodes.values(), self.namesrv):
            server.kill()
        spare_ports.append(self.ports)

    def eventually(self, attempt, seconds=None):
        """The result of the first attempt that meets neither a NotYet nor an unreachable broker."""
        end, pause = time.monotonic() + (seconds or self.patience), 0.005
        while True:
            try:
                return attempt()
            except (NotYet, *GONE) as e:
                self.require_no_crash()
                if time.monotonic() > end:
                    kind, _, text = str(e).partition(": ") if isinstance(e, NotYet) else ("unreachable", "", repr(e))
                    raise Finding(kind, text) from e
            time.sleep(pause := min(2 * pause, 0.15))

    def persist(self, attempt):
        """For what an operator does. It may take elections, so it gets more time than a check."""
        return self.eventually(attempt, max(self.patience, 30))

    def require_no_crash(self):
        for node in self.running():
            if (code := node.process.process.poll()) is not None:
                raise Finding("crash", f"{node} has ended with {code}: {node.output()[-600:]}")

    @property
    def is_pair(self):
        return SIZES[self.shape] == 2

    @property
    def replica(self):
        """Of a pair."""
        return next(node for node in self.members if node is not self.head)

    def running(self):
        return [node for node in self.members if node.process]

    def master(self):
        """Starts as many nodes as it takes to have one."""
        self.is_fresh = False
        if not self.namesrv.process:
            self.namesrv.start()
        if self.shape != "raft":
            return self.head.start()
        for node in self.members:
            if len(self.running()) < 2:
                node.start()

        def leader():
            for node in sorted(self.running(), key=lambda node: node is not self.head):
                status = node.status()
                if status["role"] == "master" and status["details"].get("state") == "leader":
                    return node
            raise NotYet("no-master", f"{[details(node) for node in self.running()]}")

        self.head = self.persist(leader)
        return self.head

    def call(self, code, fields=None, body=b"", codes=(0,)):
        """A request that may be repeated."""
        return self.persist(lambda: accepted(self.master().call(code, fields, body), f"request {code}", codes))

    def gather(self):
        """All members run and have all that the master has."""
        self.master()
        self.heal()
        for node in self.members:
            node.start()
        self.level()

    def level(self, tables=True):
        def is_level():
            master = self.master()
            end = master.end()
            for node in self.running():
                if node is master:
                    continue
                status = node.status()
                follows = states(node) == ["in-sync"] if self.is_pair else status["master"]
                expect(follows and status["log"]["end"] >= end, "behind", f"{node} does not reach {end}: {status}")
                if self.shape == "raft":
                    voters = details(master)["voters"].split(",")
                    expect(status["details"]["node"] in voters, "behind", f"{node} is no voter: {status}")
                elif tables:
                    expect(status.get("metadata_age_ms", -1) != -1, "behind", f"{node} has no tables")
                    self._expect_same_tables(master, node)

        self.persist(is_level)

    @staticmethod
    def _expect_same_tables(master, replica):
        for name in TABLES:
            ours, theirs = table(master, name), table(replica, name)
            if name == "offsets":
                differ = [key for key in ours if "@CID_" not in key and ours[key] not in ({}, theirs.get(key))]
            else:
                differ = [key for key in ours if key not in theirs]
            expect(not differ, "behind", f"the {name} of {replica} differ in {differ}")

    def cut(self):
        """The replica of a pair goes on copying the log, but no longer reaches its master's client port."""
        self.gather()
        self.proxies[self.head].partition()
        self.is_cut = True

    def heal(self):
        if self.is_cut:
            for proxy in self.proxies.values():
                proxy.disconnect()
                proxy.heal()
        self.is_cut = False

    def _configure(self):
        for node in self.members:
            node.config["broker"]["id"] = 0 if node is self.head else node.number
            node.config.pop("replication", None)
            if self.shape == "raft":
                peers = [f"{peer.number}@{peer.peer_address}" for peer in self.members]
                options = {"node": node.number, "peers": peers, "election_timeout": "1s", "auto_rejoin": True}
                node.config["replication"] = {"plugin": PLUGIN, "options": {"put_timeout": "20s", **options}}
            elif self.is_pair:
                options = {"on_divergence": "truncate"}
                node.config["replication"] = {"plugin": f"tenon.replication.{self.shape}", "options": options}

    def become(self, shape):
        """The master keeps its store, and the other members begin empty."""
        if not self.is_fresh:
            self.heal()
            self.master().stop()
            if self.shape == "raft":  # nobody has sent since it handed over
                self.head.remove("config/strategy")
        others = [node for node in self.nodes.values() if node is not self.head]
        for node in others:
            node.wipe()
        self.namesrv.kill()  # it knows the epoch of the former broker group
        self.shape, self.members = shape, sorted([self.head, *others][: SIZES[shape]], key=str)
        self._configure()
        if shape == "raft":
            self.head.remove(f"plugins/{PLUGIN}")
            self.namesrv.start()
            for node in self.members:
                node.start()
            self.persist(lambda: accepted(self._init(), "raft init"))
        self.gather()

    def _init(self):
        response = self.head.call(COMMAND, {"verb": "init"})
        return response._replace(code=0) if "already belongs" in (response.remark or "") else response

    def _tool(self, node, *args):
        def succeeds():
            done = node.tool(*args)
            expect(done.returncode == 0, "refused", f"{args} on {node}: {done.stderr}")

        self.persist(succeeds)

    def lead(self, node):
        """A planned change of master."""
        self.gather()

        def leads():
            if self.master() is not node:
                response = self.head.call(COMMAND, {"verb": "transfer", "to": details(node)["node"]})
                expect(self.master() is node, "no-master", f"{node} does not take over: {response.remark}")

        if self.shape == "raft":
            self.persist(leads)
        elif node is not self.head:
            self._tool(self.head, "demote")
            self._tool(node, "promote")
            self.head = node

    def fail_over(self, how):
        """A pair's master dies. Its replica is promoted, or gets id 0 if the master's disk is lost too."""
        former, self.head = self.head, self.replica
        former.kill()
        self.heal()
        if how == "promote":
            self._tool(self.head.start(), "promote", "--force")
            return
        former.wipe()
        self.head.stop()
        self.head.remove("config/role.json", "config/role.json.bak")
        self.namesrv.kill()
        self._configure()

    def set_archive(self, down):
        self.outage.close()
        if down:
            self.outage.enter_context(self.bucket.outage())
        self.archive_is_down = down

    def keep_log(self, hours):
        for node in self.members:
            node.config["retention"].update(file_reserved_hours=hours, waiting_reserved_hours=hours)
            node.argv()  # writes the file
            self._tool(node, "reload")

    def log_start(self):
        starts = [0]
        for node in self.running() if self.expires else ():
            with contextlib.suppress(*GONE):
                starts.append(node.status()["log"]["min"])
        return max(starts)
