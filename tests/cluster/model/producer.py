"""Creates topics and sends messages, and enters in the model what is acknowledged."""

import struct
import time

from tests.cluster.model.findings import accepted, require
from tests.cluster.model.model import ARCHIVED, ATTRIBUTES, COMPACTED, PROBE, QUEUES, Topic
from tests.harness import packed, remoting, topic_fields
from tests.harness.lite_client import NAME
from tests.harness.pair import SEGMENT
from tests.harness.workload import HALF

STORED = (0, 10, 11, 12)  # the last three on the master alone
KEY = "key"
KEYS_OF_QUEUE = ("bdf", "ace")  # in the compacted topic; the last is for messages that wait
DISTANT_SECONDS = 1800  # a message of the kind `distant` is due after the test, except by a clock that is ahead
WAITING = {
    "delayed": {"DELAY": "1"},
    "scheduled": {"TIMER_DELAY_MS": "1000"},
    "half": {"TRAN_MSG": "true", "PGROUP": "raw-producer"},
}


def body_of(message):
    return f"{message.name} ".encode().ljust(SEGMENT // 3 if message.name.endswith("large") else 0, b"x")


def properties_of(message, more):
    """Some clients put a blank behind a key."""
    keys = message.key + " " * message.name.startswith("1") if message.key else KEY
    return {"UNIQ_KEY": f"id-{message.name}", "KEYS": keys, **more}


def batch_entry(message):
    body, text = body_of(message), remoting.properties(properties_of(message, {})).encode()
    head = struct.pack(">iiiii", 22 + len(body) + len(text), 0, 0, 0, len(body))
    return head + body + struct.pack(">h", len(text)) + text


class Producer:
    def __init__(self, site, model):
        self.site, self.model = site, model
        self.has_timed = False  # whether it has sent a delayed or scheduled message
        self.outcomes = []  # (message, outcome, a mark of the log after it)

    def put_topic(self, topic, width=QUEUES):
        def put():
            master = self.site.master()
            attributes = "" if topic in master.topics() else ATTRIBUTES[topic]
            fields = dict(topic_fields(topic, width), attributes=attributes)
            accepted(master.call(remoting.UPDATE_TOPIC, fields), f"the creation of {topic}")
            if topic == "Batches":  # refused while a node is away
                master.call(remoting.UPDATE_TOPIC, dict(fields, attributes=packed.ATTRIBUTES))

        self.site.persist(put)
        new = Topic(retention="long" if topic in (ARCHIVED, COMPACTED) else "broker")
        self.model.lost_topics.pop(topic, None)
        life = self.model.topics.setdefault(topic, new)
        life.width, life.before_width = width, life.names()

    def send(self, topic, queue, kind="plain", count=1, lite=None):
        """Returns the messages. An attempt that fails is not repeated with the same ones."""
        self.has_timed |= kind in ("delayed", "scheduled")
        sizes = [count] if kind == "batch" else [1] * count
        return [m for size in sizes for m in self.site.persist(lambda: self._attempt(topic, queue, kind, size, lite))]

    def _attempt(self, topic, queue_id, kind, size, lite):
        life = self.model.topics[topic]
        queue = life.queues[queue_id]
        master = self.site.master()
        packs = topic == "Batches" and "attributesInForce" in master.topics().get(topic, {})
        with master.client() as c:
            messages = [self.model.new_message(kind, topic, queue_id) for _ in range(size)]
            first, names = messages[0], [m.name for m in messages]
            for number, message in enumerate(messages if topic == COMPACTED else (), len(self.model.messages) - size):
                message.key = KEYS_OF_QUEUE[queue_id][-1 if message.waits else number % 2]
            named = 1 - queue_id if topic == COMPACTED else queue_id  # there the key decides
            queue.possible.update(names if kind != "half" else ())
            if lite:
                life.lite.setdefault(lite, []).append(first.name)
                first.lite = lite
            if kind == "batch":
                header = c.send_header(topic, named, batch=True)
                codec = packed.CODECS[len(self.model.messages) % 2] if packs else None
                response = packed.send(c, header, b"".join(map(batch_entry, messages)), codec)
            else:
                properties = properties_of(first, {NAME: lite} if lite else WAITING.get(kind, {}))
                if kind == "distant":
                    first.due_at = time.time() + DISTANT_SECONDS
                    properties["TIMER_DELIVER_MS"] = int(first.due_at * 1000)
                elif kind in ("delayed", "scheduled") and master.clock == "right":
                    first.due_at = time.time() + 0.99
                response = c.send(topic, body_of(first), named, properties, sys_flag=HALF * (kind == "half"))
        accepted(response, f"a send to {topic}", STORED)
        self._enter(messages, kind, master, response)
        return messages

    def _enter(self, messages, kind, master, response):
        first, ids = messages[0], response.ext["msgId"].split(",")
        topic, queue_id, queue = first.topic, first.queue, self.model.queue_of(first)
        offset, chosen = int(response.ext["queueOffset"]), int(response.ext["queueId"])
        require(chosen == queue_id, "misplaced", f"{first.name} is acknowledged in {topic}/{chosen}, not in {queue_id}")
        for i, message in enumerate(messages):
            message.position = int(ids[0][-16:], 16)
            message.mark = master.mark_record(message.position if topic == "Batches" else int(ids[i][-16:], 16))
            message.is_replicated = response.code == 0 and self.site.shape.startswith(("sync", "raft"))
            if kind == "distant":
                continue
            queue.possible.discard(message.name)
            if kind == "half":
                message.half_offset, message.fate = offset, "is not committed"
                self.model.topics[topic].halves.append(message.name)
            elif kind in WAITING:
                queue.due.add(message.name)
            else:
                self.model.stored(message, offset + i)

    def end_transaction(self, message, outcome):
        """Also of a message whose topic has been deleted since, where any response will do."""
        life = self.model.topics.get(message.topic)
        is_open = life and message.name in life.halves
        fields = {
            "producerGroup": "raw-producer",
            "tranStateTableOffset": message.half_offset,
            "commitLogOffset": message.position,
            "commitOrRollback": {"commit": 8, "rollback": 12}[outcome],
            "fromTransactionCheck": "false",
            "msgId": f"id-{message.name}",
        }

        def end():
            response = self.site.master().call(remoting.END_TRANSACTION, fields)
            if is_open and message.position >= self.site.log_start():
                accepted(response, f"the {outcome} of {message.name}", (0, 10, 12))
            return self.site.master().mark_end()

        mark = self.site.persist(end)
        if is_open or (life and message.name in life.names()):
            self.outcomes.append((message, outcome, mark))
        if is_open:
            life.halves.remove(message.name)
            message.fate, message.outcome = "was rolled back", outcome
            if outcome == "commit":
                self.model.queue_of(message).due.add(message.name)

    def probe(self, kind="plain", count=1):
        """Sends to a topic that no operation names."""
        if PROBE not in self.model.topics:
            self.put_topic(PROBE)
        return self.send(PROBE, 0, kind, count)
