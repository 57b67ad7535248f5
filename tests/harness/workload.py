"""Messages of every kind, consumers that keep up with them, and the audit of all that either was told."""

import contextlib
import dataclasses
import itertools
import struct

from tests.harness import packed, remoting
from tests.harness.pop_client import NOTHING, Consumer, put_group
from tests.harness.remoting import ACK, DELETE_TOPIC, END_TRANSACTION, SEND, SEND_BACK, UPDATE_TOPIC, done
from tests.harness.servers import topic_fields, wait_for

HALF, COMMIT, ROLLBACK = 4, 8, 12
BUSY, QUIET, BATCHES, AGAIN, LIGHT, RETRIES = "Busy", "Quiet", "Batches", "Again", "%LMQ%light", "%RETRY%Rejecting"
COMPRESSED = "Compressed"
ATTRIBUTES = {BATCHES: "+queue.type=BatchCQ", COMPRESSED: packed.ATTRIBUTES}
QUEUES = {BUSY: 2, QUIET: 1, BATCHES: 1, COMPRESSED: 1, AGAIN: 1, RETRIES: 1}
TRANSACTIONS = {"committed": COMMIT, "rolled-back": ROLLBACK, "committed-late": COMMIT, "rolled-back-late": ROLLBACK}
KINDS = {  # with their properties
    "plain": {},
    "large": {},
    "batch": {},
    "inner-batch": {},
    "compressed-batch": {},
    "rejected": {},
    "annotated": {"note": "n" * 5000},
    "light": {"INNER_MULTI_DISPATCH": LIGHT},
    "delayed": {"DELAY": "1"},
    "scheduled": {"TIMER_DELAY_MS": "1000"},
    "scheduled-far": {"TIMER_DELAY_MS": "1800000"},
    **dict.fromkeys(TRANSACTIONS, {"TRAN_MSG": "true", "PGROUP": "raw-producer"}),
}
WAITING = {"delayed", "scheduled", "scheduled-far", *TRANSACTIONS}
TAGS = ("red", "blue")


class Lacks(AssertionError):
    """What a node may still make up for, by catching up or by a repair. Any other finding is final."""


def expect(condition, complaint):
    if not condition:
        raise Lacks(complaint)


def eventually(what, check, every=0.3):
    last = None

    def passes():
        nonlocal last
        last = None
        try:
            check()
        except Lacks as e:
            last = e
        return not last

    try:
        wait_for(what, passes, every=every)
    except AssertionError as e:
        raise AssertionError(f"{what}: {last or e}") from e


@dataclasses.dataclass
class Message:
    name: str
    kind: str
    topic: str
    queue: int
    size: int
    tag: str
    position: int = None  # these two once it is acknowledged
    offset: int = None
    promised: bool = False
    ended: bool = False  # its commit, rollback or rejection was acknowledged

    @property
    def body(self):
        return f"{self.name} ".encode().ljust(self.size, b"x")

    @property
    def properties(self):
        return {**KINDS[self.kind], "UNIQ_KEY": f"id-{self.name}", "TAGS": self.tag, "KEYS": self.name}

    def batch_entry(self):
        body, text = self.body, remoting.properties(self.properties).encode()
        return (
            struct.pack(">iiiii", 22 + len(body) + len(text), 0, 0, 0, len(body))
            + body
            + struct.pack(">h", len(text))
            + text
        )


def name_of(record):
    return record.body.split(b" ", 1)[0].decode(errors="replace")


def read(client, topic, queue, tag="*"):
    """The queue from offset 0, since nothing expires."""
    records, at = [], 0
    while (a := client.pull(topic, queue, at, 1024, tag)).code != 19:
        expect(
            a.code in (0, 20) and int(a.ext["nextBeginOffset"]) > at,
            f"a pull of {topic}/{queue} at {at} gets {a.code} {a.remark} {a.ext}",
        )
        records += remoting.records(a.body)
        at = int(a.ext["nextBeginOffset"])
    return records


class Workload:
    """Each message has a name of its own and is sent once. Threads may send and consume at once, but not during an
    audit."""

    def __init__(self):
        self.messages = {}
        self.pulled = [[] for _ in range(QUEUES[BUSY])]  # the names that a consumer at the end has seen, by offset
        self.popped, self.settled = set(), set()  # by the group Popping
        self.audits = 0

    def prepare(self, master):
        """The topic AGAIN has had an earlier life, whose messages must stay away."""
        master.create_topic(AGAIN, 1)
        with master.client() as c:
            for _ in range(5):
                wait_for("a message is acknowledged", lambda: c.send(AGAIN, b"deleted", 0).code == 0)
        done(master.call(DELETE_TOPIC, {"topic": AGAIN}))
        for topic, queues in QUEUES.items():
            fields = dict(topic_fields(topic, queues), attributes=ATTRIBUTES.get(topic, ""))
            wait_for(f"the creation of {topic}", lambda fields=fields: master.call(UPDATE_TOPIC, fields).code == 0)
        for group in ("Rejecting", "Popping"):
            put_group(master, group, retryMaxTimes=1000)

    def send(self, client, rng, kind, topic=BUSY):
        """Whether it was acknowledged."""
        topic = {"inner-batch": BATCHES, "compressed-batch": COMPRESSED}.get(kind, topic)
        queue, size = (
            rng.randrange(QUEUES[topic]),
            rng.randrange(17_000, 60_000) if kind == "large" else rng.randrange(40, 1500),
        )
        batch = [
            Message(f"{kind}-{rng.getrandbits(48):x}", kind, topic, queue, size, rng.choice(TAGS))
            for _ in range(3 if "batch" in kind else 1)
        ]
        self.messages.update({m.name: m for m in batch})
        first = batch[0]
        if len(batch) > 1:
            entries = b"".join(m.batch_entry() for m in batch)
            codec = rng.choice(packed.CODECS) if topic == COMPRESSED else None
            a = packed.send(client, client.send_header(topic, queue, batch=True), entries, codec)
        else:
            header = client.send_header(topic, queue, first.properties, sys_flag=HALF * (kind in TRANSACTIONS))
            a = client.call(SEND, header, first.body)
        if a.code != 0:
            return False
        for m, offset, position in zip(
            batch, itertools.count(int(a.ext["queueOffset"])), packed.positions(a, len(batch))
        ):
            m.position, m.offset, m.promised = position, offset, True
        if kind in ("committed", "rolled-back"):
            self._end(client, first)
        elif kind == "rejected":
            first.ended = (
                client.call(
                    SEND_BACK,
                    {
                        "offset": first.position,
                        "group": "Rejecting",
                        "delayLevel": 1,
                        "originTopic": topic,
                        "originMsgId": f"id-{first.name}",
                    },
                ).code
                == 0
            )
        return True

    def send_each_kind(self, master, rng, quiet_too=True):
        with master.client() as c:
            for kind, topic in [(kind, BUSY) for kind in KINDS] + [("plain", QUIET), ("plain", AGAIN)] * quiet_too:
                wait_for(f"a message of the kind {kind} is acknowledged", lambda: self.send(c, rng, kind, topic))

    def _end(self, client, m):
        a = client.call(
            END_TRANSACTION,
            {
                "producerGroup": "raw-producer",
                "tranStateTableOffset": m.offset,
                "commitLogOffset": m.position,
                "commitOrRollback": TRANSACTIONS[m.kind],
                "fromTransactionCheck": "false",
                "msgId": f"id-{m.name}",
            },
        )
        m.ended = a.code == 0
        return a

    def end_transactions(self, master):
        """Also those whose half message is lost, as their producers would."""
        with master.client() as c:
            for m in self.messages.values():
                if m.kind in TRANSACTIONS and m.position is not None and not m.ended:
                    a = self._end(c, m)
                    expect(m.ended or not m.promised, f"the end of {m} gets {a.code} {a.remark}")

    def pull_on(self, client, queue):
        a = client.pull(BUSY, queue, len(self.pulled[queue]), suspend_ms=100)
        self.pulled[queue] += map(self._verified, remoting.records(a.body))

    def pop_on(self, consumer, poll=100):
        """Whether it got anything."""
        records = remoting.records(consumer.ask(invisible=1000, poll=poll).body)
        for r in records:
            name = self._verified(r)
            assert name not in self.settled, f"{name} is popped again after its acknowledgement"
            self.popped.add(name)
            if consumer.by_handle(ACK, r).code == 0:
                self.settled.add(name)
        return bool(records)

    def allow_lost_tail(self, broker):
        """After a cut without synchronous flush, what the log still has is promised, and no more."""
        with broker.client() as c:
            for m in self.messages.values():
                m.promised, m.ended = m.promised and list(map(name_of, c.view(m.position)[1])) == [m.name], False
        self.pulled = [[] for _ in self.pulled]
        self.settled.clear()

    def _verified(self, record):
        """The name of a record that is as it was sent."""
        m, where = self.messages.get(name_of(record)), f"{record.topic}/{record.queue} offset {record.offset}"
        assert m and record.body == m.body, f"{where} was never sent, or is deleted: {record.body[:40]}"
        assert all(record.props.get(key) == m.properties.get(key) for key in ("UNIQ_KEY", "TAGS", "KEYS", "note")), (
            f"{where} has other properties"
        )
        assert TRANSACTIONS.get(m.kind) != ROLLBACK, f"{where} is {m}"
        return m.name

    def _places(self, client, topic):
        """{name: (queue, offset, position)}, which tag filters confirm."""
        places = {}
        for queue in range(QUEUES[topic]):
            records = read(client, topic, queue)
            for offset, r in enumerate(records):
                assert r.offset == offset, f"a consumer of {topic}/{queue} gets offset {r.offset} in place of {offset}"
                assert self._verified(r) not in places, (
                    f"{name_of(r)} is in {topic} twice: {places[name_of(r)]} and {queue, offset, r.physical}"
                )
                places[name_of(r)] = (queue, offset, r.physical)
            for tag in TAGS:
                missed = {r.offset for r in records if r.props["TAGS"] == tag} - {
                    r.offset for r in read(client, topic, queue, tag)
                }
                expect(not missed, f"a tag filter misses the offsets {missed} of {topic}/{queue}")
        return places

    def audit(self, node, all_due=False):
        """By pull and by key. With all_due, nothing may wait any more. Returns the places of each topic."""
        with node.client() as c:
            places = {topic: self._places(c, topic) for topic in QUEUES}
            light = list(map(self._verified, read(c, LIGHT, 0)))
            assert len(light) == len(set(light)), f"a message is in {LIGHT} twice"
            for m in (m for m in self.messages.values() if m.promised):
                place = places[m.topic].get(m.name)
                if m.kind not in WAITING:
                    expect(place == (m.queue, m.offset, m.position), f"{m} is at {place}")
                elif TRANSACTIONS.get(m.kind) != ROLLBACK and (all_due or m.ended):
                    expect(place, f"{m} is not delivered")
                expect(m.kind != "light" or m.name in light, f"{m} is not in {LIGHT}")
                expect(
                    m.kind != "rejected" or not (all_due and m.ended) or m.name in places[RETRIES],
                    f"{m} is not retried",
                )
            for queue, names in enumerate(self.pulled):
                for offset, name in enumerate(names):
                    place = places[BUSY].get(name, ())
                    expect(
                        place[:2] == (queue, offset),
                        f"a consumer got {name} from {BUSY}/{queue} offset {offset}, and it is at {place}",
                    )
            for topic in QUEUES:
                for name, place in places[topic].items():
                    expect(
                        place[2] in [r.physical for r in c.query(topic, name)[1]],
                        f"a key query misses {name} of {topic} at {place}",
                    )
        return places

    def audit_pop(self, master, places):
        """A new group gets each of these messages once, and the group Popping those that it has not had."""
        self.audits += 1
        for topic in (BUSY, QUIET, BATCHES, COMPRESSED, AGAIN):
            with contextlib.closing(Consumer(master, f"Audit{self.audits}", topic)) as consumer:
                got = []

                def has_all():
                    while (a := consumer.ask()).code == 0:
                        got.extend(map(self._verified, remoting.records(a.body)))
                    missed = set(places[topic]) - set(got)
                    expect(
                        a.code == NOTHING and not missed,
                        f"it gets {a.code} {a.remark}, and misses {sorted(missed)[:5]}",
                    )

                eventually(f"a new group pops {topic}", has_all)
                assert len(got) == len(set(got)), f"a message of {topic} is popped twice"
        with contextlib.closing(Consumer(master, "Popping", BUSY)) as consumer:

            def has_had_all():
                while self.pop_on(consumer, 0):
                    pass
                missed = [(name, place) for name, place in places[BUSY].items() if name not in self.popped]
                expect(not missed, f"it misses {len(missed)}, such as {missed[:3]}")

            eventually("the group that has popped all along", has_had_all)
