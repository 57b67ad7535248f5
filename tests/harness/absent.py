"""Consumers that come and go, by pull, POP and gRPC, for tests of what the log keeps meanwhile."""

import contextlib
import json
import threading

from tests.harness import grpc_wire, pop_client, remoting
from tests.harness.remoting import done
from tests.harness.servers import GONE, wait_for

BODY_BYTES = 16_000  # 16 fit into a segment


def produce(site, topic, count, props=None):
    """Returns their positions in the log. A body begins with the word `topic`."""
    with site.master().client() as c:
        sent = [done(c.send(topic, f"{topic} ".encode().ljust(BODY_BYTES, b"x"), 0, props)) for _ in range(count)]
        last = int(sent[-1].ext["queueOffset"])
        wait_for("they are readable", lambda: props or c.offset(remoting.MAX_OFFSET, topic, 0) > last)
    return [int(response.ext["msgId"][-16:], 16) for response in sent]


class Reader:
    """A consumer group that is connected only while it reads. The topic has one queue."""

    def __init__(self, site, group, topic):
        self.site, self.group, self.topic = site, group, topic
        self.names = {"consumerGroup": group, "topic": topic, "queueId": 0}

    def committed(self):
        table = remoting.java_json(done(self.site.master().call(remoting.ALL_OFFSETS)).body.decode())["offsetTable"]
        return next(iter(table.get(f"{self.topic}@{self.group}", {}).values()), -1)

    def consume(self, count):
        """Returns the queue offsets of the next so many messages, once the master has the commit."""
        offsets = self._take(count)
        wait_for("the commit", lambda: self.committed() > max(offsets))
        return offsets


class Puller(Reader):
    def commit(self, offset):
        with self.site.master().client() as c:
            c.call(remoting.QUERY_OFFSET, self.names)  # a new master takes no commit without it
            done(c.call(remoting.UPDATE_OFFSET, {**self.names, "commitOffset": offset}))

    def poll(self):
        """Asks once, at the end of what it can get."""
        with self.site.master().client() as c:
            self.commit(int(c.pull(self.topic, 0, self.committed(), group=self.group).ext["nextBeginOffset"]))

    def _take(self, count):
        offsets = []
        with self.site.master().client() as c:
            at = int(c.call(remoting.QUERY_OFFSET, self.names).ext.get("offset", 0))

            def has_all():
                nonlocal at
                response = c.pull(self.topic, 0, at, count - len(offsets), group=self.group)
                offsets.extend(record.offset for record in remoting.records(response.body))
                at = int(response.ext.get("nextBeginOffset", at))
                return len(offsets) == count

            wait_for(f"{count} messages of {self.topic}", has_all, every=0)
        self.commit(at)
        return offsets


class Popper(Reader):
    def poll(self):
        with contextlib.closing(pop_client.Consumer(self.site.master(), self.group, self.topic)) as consumer:
            assert consumer.pop() == []

    def _take(self, count):
        with contextlib.closing(pop_client.Consumer(self.site.master(), self.group, self.topic)) as consumer:
            records = consumer.take(count)
            consumer.ack(*records)
        return [record.offset for record in records]


class Receiver(Reader):
    """Its brokers need grpc_site.with_grpc."""

    QUEUE_OFFSET = 14  # of the system properties

    def _take(self, count):
        with grpc_wire.Client(self.site.master().grpc) as c:
            wait_for("the route", lambda: c.route(self.topic).code == grpc_wire.OK)
            messages = c.receive_all(self.topic, self.group, count)
            grpc_wire.expect(c.ack(self.group, *messages))
        return [message.number(3, self.QUEUE_OFFSET) for message in messages]


class Member:
    """Sends heartbeats to whichever node is up, and consumes nothing."""

    def __init__(self, ctx, site, group, topics, model="CLUSTERING", tag=None):
        wanted = (
            {"subString": tag, "tagsSet": [tag], "codeSet": [remoting.java_hash(tag)]} if tag else {"subString": "*"}
        )
        subscriptions = [{"topic": topic, "subVersion": 1, **wanted} for topic in topics]
        consumer = {"groupName": group, "messageModel": model, "subscriptionDataSet": subscriptions}
        self.beat = json.dumps({"clientID": f"member@{group}", "consumerDataSet": [consumer]}).encode()
        self.stopped, self.clients = threading.Event(), {}
        self._beat(site.master())
        self.thread = threading.Thread(target=self._run, args=(site.nodes,), daemon=True)
        self.thread.start()
        ctx.keep(self)

    def _beat(self, node):
        if node not in self.clients:
            self.clients[node] = node.client()
        self.clients[node].call(remoting.HEARTBEAT, body=self.beat)

    def _run(self, nodes):
        while not self.stopped.wait(0.2):
            for node in nodes:
                try:
                    self._beat(node)
                except GONE:
                    if client := self.clients.pop(node, None):
                        client.close()

    def stop(self):
        self.stopped.set()
        self.thread.join()
        for client in self.clients.values():
            client.close()
