"""Consumers that outlive brokers, topics and masters, and keep what they hold as a client library does."""

import contextlib
import json

from tests.cluster.model.findings import NotYet, accepted, expect, require
from tests.cluster.model.model import COMPACTED, PARENT
from tests.harness import pop_client, remoting
from tests.harness.guarded import heartbeat
from tests.harness.lite_client import NAME
from tests.harness.workload import name_of

NO_MESSAGE, PASSED_OVER, MOVED, NO_OFFSET = 19, 20, 21, 22
ALL = 1000
LITE_TOPICS = ("x", "y")


def read(client, topic, queue):
    """{offset by which it is pulled: record}"""
    records, at = {}, client.offset(remoting.MIN_OFFSET, topic, queue)
    while (response := client.pull(topic, queue, at)).code != NO_MESSAGE:
        accepted(response, f"a pull of {topic}/{queue} at {at}", (0, PASSED_OVER, MOVED))
        batch, following = remoting.records(response.body), int(response.ext["nextBeginOffset"])
        if following <= at:
            expect(response.code == MOVED, "stuck", f"a pull of {topic}/{queue} at {at} gets {response.ext}")
            break
        if topic == COMPACTED:
            records.update((record.offset, record) for record in batch)
        else:
            records.update(enumerate(batch, following - len(batch)))
        at = following
    return records


def committed_offset(client, group, topic, queue):
    """Where a consumer begins that is told to begin at the first message."""
    names = {"consumerGroup": group, "topic": topic, "queueId": queue}
    response = accepted(client.call(remoting.QUERY_OFFSET, names), "an offset query", (0, NO_OFFSET))
    return int(response.ext["offset"]) if response.code == 0 else client.offset(remoting.MIN_OFFSET, topic, queue)


class Puller:
    """Asks for the committed offset of a queue once, and then goes on from its own position."""

    def __init__(self, site, model, group):
        self.site, self.model, self.group = site, model, group
        self.positions = {}  # (topic, queue): offset
        self.last = None  # the record that it got last
        self.client = self.process = None

    def forget(self, topic=None):
        self.positions = {key: at for key, at in self.positions.items() if topic not in (None, key[0])}
        self.close()

    def close(self):
        if self.client:
            self.client.close()
        self.client = self.process = None

    def _connect(self, topic):
        master = self.site.master()
        if self.process is not master.process:
            self.close()
            self.client, self.process = master.client(), master.process
        self.client.call(remoting.HEARTBEAT, body=heartbeat({self.group: topic}))

    def _commit(self, topic, queue):
        """The broker may reject it."""
        names = {"consumerGroup": self.group, "topic": topic, "queueId": queue}
        self.client.call(remoting.UPDATE_OFFSET, {**names, "commitOffset": self.positions[topic, queue]})

    def take(self, topic, count):
        """Up to so many of each queue."""
        self._connect(topic)
        for queue in range(self.model.topics[topic].width):
            self._take(topic, queue, count)

    def _take(self, topic, queue, left):
        for _ in range(ALL):
            if (topic, queue) not in self.positions:
                self.positions[topic, queue] = committed_offset(self.client, self.group, topic, queue)
            at = self.positions[topic, queue]
            response = self.client.pull(topic, queue, at, min(left, 32), group=self.group)
            accepted(response, f"a pull of {topic}/{queue}", (0, NO_MESSAGE, PASSED_OVER, MOVED))
            for record in remoting.records(response.body):
                self.model.served(topic, queue, record.offset, name_of(record))
                self._require_none_skipped(topic, queue, record.offset)
                self.model.finish(self.group, [name_of(record)])
                self.last, left = record, left - 1
            self.positions[topic, queue] = int(response.ext["nextBeginOffset"])
            if response.code == MOVED:
                moved_on = topic == COMPACTED and self.positions[topic, queue] > at and response.ext["minOffset"] != "0"
                require(not moved_on, "illegal", f"compaction has made offset {at} of {topic}/{queue} illegal")
                self._commit(topic, queue)
            if response.code == NO_MESSAGE:
                self._require_none_skipped(topic, queue, at)
            if response.code == NO_MESSAGE or left <= 0:
                return
        raise NotYet("stuck", f"pulls of {topic}/{queue} get code {response.code} at {at} without end")

    def _require_none_skipped(self, topic, queue, offset):
        self.model.log_start = max(self.model.log_start, self.site.log_start())
        skipped = self.model.owed(self.group, topic, queue, offset)
        require(not skipped, "skipped", f"{self.group} pulls {topic}/{queue} at {offset}, and never got {skipped}")

    def settle(self):
        for topic, queue in self.positions:
            self._connect(topic)
            self._commit(topic, queue)

    def send_back(self):
        """It asks to get its last message again."""
        fields = {"offset": self.last.physical, "group": self.group, "delayLevel": 1, "maxReconsumeTimes": 100}
        self.site.call(remoting.SEND_BACK, fields)
        self.model.groups[self.group].retries[name_of(self.last)] = self.site.master().mark_end()

    def owed(self, topic):
        queues = range(self.model.topics[topic].width)
        return [name for queue in queues for name in self.model.owed(self.group, topic, queue)]

    def drain(self, topic):
        self.take(topic, ALL)
        self.settle()
        expect(not self.owed(topic), "skipped", f"{self.group} does not get {self.owed(topic)} of {topic}")


class Popper(Puller):
    """What it holds comes again after 300 ms. It still acknowledges it with the old handle."""

    def __init__(self, site, model, group):
        super().__init__(site, model, group)
        self.held = []  # (topic, record)

    def forget(self, topic=None):
        """A reset reaches no POP consumer."""
        self.held = self.held if topic else []

    def _consumer(self, topic):
        return contextlib.closing(pop_client.Consumer(self.site.master(), self.group, topic))

    def _pop(self, consumer, count):
        return consumer.ask(count, invisible=300)

    def _verify(self, topic, record):
        self.model.served(topic, record.queue, record.offset, name_of(record))

    def take(self, topic, count):
        with self._consumer(topic) as consumer:
            response = accepted(self._pop(consumer, min(count, 32)), f"a pop of {topic}", (0, pop_client.NOTHING))
        for record in remoting.records(response.body):
            self._verify(topic, record)
            self.held.append((topic, record))

    def settle(self):
        while self.held:
            topic, record = self.held.pop()
            self.model.finish(self.group, [name_of(record)])
            with self._consumer(topic) as consumer:
                lite = {"liteTopic": record.props[NAME]} if topic == PARENT else {}
                consumer.by_handle(remoting.ACK, record, **lite)


class Subscriber(Popper):
    """Of all lite topics."""

    def _pop(self, consumer, count):
        names = {"clientId": "c", "group": self.group, "topic": PARENT}
        change = {"subscriptionSet": [{"action": "COMPLETE_ADD", "liteTopicSet": LITE_TOPICS, **names}]}
        accepted(consumer.client.call(remoting.LITE_SUBSCRIPTIONS, body=json.dumps(change).encode()), "subscribing")
        return consumer.ask(count, invisible=300, code=remoting.POP_LITE, clientId="c")

    def _verify(self, topic, record):
        lite = record.props[NAME]
        if name_of(record) not in self.model.topics[PARENT].lite.get(lite, ()):
            raise self.model.ghost(name_of(record), f"the lite topic {lite}")

    def owed(self, topic):
        return self.model.not_done(self.group, [n for names in self.model.topics[PARENT].lite.values() for n in names])


KINDS = {"pull": Puller, "pull2": Puller, "pop": Popper, "lite": Subscriber}  # by the name of the consumer group
