"""Two clusters, of which one copies the other, and a source that the test plays itself."""

import contextlib
import json
import socket
import struct
import threading
import zlib
from pathlib import Path

from tests.harness import guarded, remoting
from tests.harness.pair import succeeds
from tests.harness.raft_group import Group
from tests.harness.remoting import done
from tests.harness.servers import GONE, Broker, NameServer, free_port, merged, tool, topic_fields, wait_for

# Beside the names that it copies, the manual gives the mirror's account these rights.
SYSTEM_TOPICS = (
    "SCHEDULE_TOPIC_XXXX",
    "rmq_sys_wheel_timer",
    "RMQ_SYS_TRANS_HALF_TOPIC",
    "RMQ_SYS_TRANS_OP_HALF_TOPIC",
)
ACCOUNT = {"access_key": "mirror", "secret_key": "the-secret"}


def mirror_of(namesrv, **options):
    """The configuration of a broker that copies from there."""
    options = {"namesrv": [getattr(namesrv, "address", namesrv)], "interval": "300ms", **options}
    return {"feature": [{"plugin": "tenon.feature.mirror", "options": options}]}


def identity(record):
    """All that a copy shares with its original."""
    hosts = 0x30  # the flags for IPv6
    return (
        *(record.topic, record.queue, record.offset, record.flag, record.sys_flag & ~hosts, record.born),
        *(record.reconsume, record.stored_body, record.props),
    )


class Site:
    """A name server with a lone broker, or with a Raft group."""

    def __init__(self, ctx, config=None, raft=False, namesrv=None, **raft_options):
        self.namesrv = namesrv or NameServer(ctx).start()
        self.group = Group(ctx, config=config, namesrv=self.namesrv, **raft_options) if raft else None
        self.nodes = list(self.group.nodes.values()) if raft else [Broker(ctx, self.namesrv, config=config)]

    def configure(self, config):
        for node in self.nodes:
            node.config = merged(node.config, config)
        return self

    def guard(self):
        """Starts a lone broker with access control and the user ACCOUNT. The test is its administrator."""
        [node] = self.nodes
        file = Path(node.folder, "plain_acl.yml")
        file.write_text(guarded.ACCOUNTS)
        node.client = lambda *_, **__: guarded.Caller(node.port, guarded.ADMIN)
        self.configure({"interceptor": [{"plugin": "tenon.auth.acl", "options": {"file": str(file)}}]}).start()
        self.call(*guarded.user_request(remoting.CREATE_USER, "mirror", password=ACCOUNT["secret_key"]))
        self.grant("Group:tenon_mirror")
        return self

    def grant(self, *resources, actions="Sub", decision="Allow"):
        entries = [guarded.entry(resource, actions, decision) for resource in resources]
        self.call(*guarded.acl_request(remoting.CREATE_ACL, "mirror", *entries))

    def grant_system_topics(self):
        self.grant(*(f"Topic:{name}" for name in SYSTEM_TOPICS))
        self.grant("Cluster:*", actions="Get")

    def start(self):
        if self.group and not self.group.created:
            self.group.form()
        for node in self.nodes:
            if not node.process:
                node.start()
        name = self.nodes[0].config["broker"]["name"]
        wait_for("the master has a route", lambda: self.namesrv.brokers(name).get(0) == self.master.address)
        return self

    def kill(self):
        for node in self.nodes:
            node.kill()

    @property
    def master(self):
        return self.group[self.group.leader()] if self.group else self.nodes[0]

    def call(self, code, fields=None, body=b""):
        def accepted():
            response = self.master.call(code, fields, body)
            assert response.code in (0, 1, 2, 14), response
            return response.code == 0 and response

        return wait_for(f"request {code} is accepted", accepted)

    def create(self, topic, queues=1, **fields):
        self.call(remoting.UPDATE_TOPIC, {**topic_fields(topic, queues), **fields})

    def send(self, topic, *bodies, queue=0, **properties):
        """The body is the message id too. Returns the last response."""
        with self.master.client() as c:
            for body in map(str, bodies):
                response = c.send(topic, body.encode(), queue, {"UNIQ_KEY": body[:40], **properties})
                assert response.code == 0, response
        self.master.wait_dispatched()
        return response

    def send_half(self, topic, body, queue=0):
        """Returns what commits it."""
        with self.master.client() as c:
            properties = {"UNIQ_KEY": body, "TRAN_MSG": "true", "PGROUP": "raw-producer"}
            half = c.send(topic, body.encode(), queue, properties, sys_flag=4)
        fields = {"commitLogOffset": guarded.position(half), "tranStateTableOffset": half.ext["queueOffset"]}
        self.master.wait_dispatched()
        return lambda: self.call(
            remoting.END_TRANSACTION, {**fields, "producerGroup": "raw-producer", "msgId": body, "commitOrRollback": 8}
        )

    def recall(self, topic, sent):
        return self.master.call(remoting.RECALL, {"topic": topic, "recallHandle": sent.ext["recallHandle"]})

    def consume(self, group, topic, queue=0, count=1000):
        """As a pull consumer that begins at the end if it is told no offset. Returns the records."""
        fields, got = {"consumerGroup": group, "topic": topic, "queueId": queue}, []
        with self.master.client() as c:
            told = c.call(remoting.QUERY_OFFSET, fields).ext.get("offset")
            at = c.offset(remoting.MAX_OFFSET, topic, queue) if told is None else int(told)
            while len(got) < count and (response := c.pull(topic, queue, at, count=1, group=group)).code != 19:
                assert response.code in (0, 20, 21), response
                got += remoting.records(response.body)
                at = int(response.ext["nextBeginOffset"])
            done(c.call(remoting.UPDATE_OFFSET, {**fields, "commitOffset": at}))
        return got

    def fill(self, segments):
        """The log, with a topic that is not mirrored."""
        self.create("Filler")
        self.send("Filler", *["f" * 100_000] * 2 * segments)

    def read(self, topic, queue=0):
        with self.master.client() as c:
            return c.read_queue(topic, queue) if topic in self.master.topics() else []

    def texts(self, topic, queue=0):
        return [record.body.decode() for record in self.read(topic, queue)]

    def wait_texts(self, topic, expected, queue=0):
        with contextlib.suppress(AssertionError):
            wait_for("", lambda: len(self.texts(topic, queue)) >= len(expected))
        assert self.texts(topic, queue) == list(map(str, expected)), (self.texts(topic, queue)[:50], self.status())

    def commit(self, group, topic, offset, queue=0):
        self.call(
            remoting.UPDATE_OFFSET, {"consumerGroup": group, "topic": topic, "queueId": queue, "commitOffset": offset}
        )

    def committed(self, group, topic, queue=0):
        fields = {"consumerGroup": group, "topic": topic, "queueId": queue, "setZeroIfNotFound": "false"}
        return int(self.master.call(remoting.QUERY_OFFSET, fields).ext.get("offset", -1))

    def tool(self, *args):
        return tool("--namesrv", self.namesrv.address, *args, seconds=180)

    def mirror(self, *args):
        return succeeds(self.tool("mirror", *args))

    def status(self):
        return json.loads(self.call(remoting.MIRROR_STATUS).body)

    def row(self, name, kind="topics"):
        return next((row for row in self.status()[kind] if row["name"] == name), {})

    def wait_row(self, name, state, *words, kind="topics", **figures):
        def reached():
            row = self.row(name, kind)
            return (
                row.get("state") == state
                and all(word in row["reason"] for word in words)
                and all(row[key] == value for key, value in figures.items())
                and row
            )

        try:
            return wait_for(f"{name} is {state} {words} {figures}", reached)
        except AssertionError as e:
            raise AssertionError(f"{e}: {self.status()}") from None

    def wait_equal(self, source, topic, queues=1, identity=identity):
        for queue in range(queues):
            theirs = list(map(identity, source.read(topic, queue)))
            with contextlib.suppress(AssertionError):
                wait_for("", lambda q=queue, wanted=theirs: len(self.read(topic, q)) >= len(wanted), every=0.2)
            ours = list(map(identity, self.read(topic, queue)))
            wrong = next((pair for pair in zip(ours, theirs) if pair[0] != pair[1]), None)
            assert ours == theirs, (topic, queue, len(ours), len(theirs), wrong, self.status())


def two_sites(ctx, source_config=None, config=None, raft=False, **options):
    """Both run, and the second can copy the first."""
    source = Site(ctx, source_config, raft).start()
    return source, Site(ctx, merged(mirror_of(source.namesrv, **options), config or {}), raft).start()


def record_at(offset, body, crc=None, sys_flag=0, **properties):
    """Of queue 0 of the topic T."""
    crc = zlib.crc32(body) & 0x7FFFFFFF if crc is None else crc
    host = socket.inet_aton("127.0.0.1") + struct.pack(">i", 1)
    rest = struct.pack(">IiiiqqiQ", 0xDAA320A7, crc, 0, 0, offset, 0, sys_flag, remoting.BORN) + host
    rest += struct.pack(">q", remoting.BORN) + host + struct.pack(">iqi", 0, 0, len(body)) + body + b"\x01T"
    text = remoting.properties(properties).encode()
    rest += struct.pack(">h", len(text)) + text
    return struct.pack(">i", len(rest) + 4) + rest


class PlayedSource:
    """Name server and broker at one port, with one queue whose offsets the test chooses."""

    def __init__(self, ctx):
        self.address, self.records, self.pulls_to_drop = f"127.0.0.1:{free_port()}", {}, 0
        self.end, self.batches = None, {}  # {offset within a batch: that of its record}
        self.topic = {"topicName": "T", "readQueueNums": 1, "writeQueueNums": 1}
        self.tables, self.gate = {}, threading.Lock()  # more bodies by request code; held, it stops all responses
        self.listener = socket.create_server(("127.0.0.1", int(self.address.split(":")[1])))
        threading.Thread(target=self._accept, daemon=True).start()
        ctx.keep(self)

    def stop(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def has(self, *offsets):
        self.records = {offset: record_at(offset, b"%d" % offset) for offset in offsets}

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=self.listener.accept()[:1], daemon=True).start()

    def _serve(self, connection):
        peer = object.__new__(remoting.Client)
        peer.socket, peer.buffer = connection, b""
        with connection, contextlib.suppress(*GONE):
            while request := peer.read():
                with self.gate:
                    code, fields, body = self._respond(request)
                if body and request.code == remoting.PULL and self.pulls_to_drop:
                    self.pulls_to_drop -= 1
                else:
                    connection.sendall(remoting.frame(code, fields, body, request.opaque, flag=1))

    def _respond(self, request):
        group = {"cluster": "C", "brokerName": "broker-a", "brokerAddrs": {"0": self.address}}
        tables = {
            remoting.CLUSTER_INFO: {"brokerAddrTable": {"broker-a": group}},
            21: {"topicConfigTable": {"T": self.topic}},
            **self.tables,
        }
        if request.code != remoting.PULL:
            return (0, {}, json.dumps(tables[request.code]).encode()) if request.code in tables else (3, {}, b"")
        records, at = self.records, int(request.ext["queueOffset"])
        first, end = min(records), self.end or max(records) + 1
        at = self.batches.get(at, at)
        found = [offset for offset in sorted(records) if offset >= at >= first][: int(request.ext["maxMsgNums"])]
        following = found[-1] + 1 if found else min(max(at, first), end)
        fields = {"minOffset": first, "maxOffset": end, "nextBeginOffset": following}
        return 0 if found else 19 if at == end else 21, fields, b"".join(records[offset] for offset in found)
