"""POP over a raw connection (remoting.Client), as RocketMQ 5's client speaks it."""

import base64
import collections
import json
import threading
import time

from tests.harness import remoting
from tests.harness.cluster import PATIENCE, wait_for

NOTHING = (19, 208, 210)

Popped = collections.namedtuple("Popped", "body group topic queue offset handle reconsume")


class Rejected(AssertionError):
    """The response has another code than success."""


def _check(answer):
    if answer.code != 0 or int(answer.ext.get("staleCount", 0)):
        raise Rejected(answer.code, answer.remark, answer.ext)


def pop(client, group, topic, invisible_ms, count=32, wait_ms=0, **more):
    """What one request delivers; a new group starts at the first message."""
    a = client.call(
        remoting.POP,
        {
            "consumerGroup": group,
            "topic": topic,
            "queueId": -1,
            "maxMsgNums": count,
            "invisibleTime": invisible_ms,
            "pollTime": wait_ms,
            "bornTime": int(time.time() * 1000) + 60000,
            "initMode": 0,
            "expType": "TAG",
            "exp": "*",
            **more,
        },
    )
    if a.code in NOTHING:
        return []
    _check(a)
    starts = {
        tuple(entry.split()[:2]): entry.split()[2] for entry in a.ext.get("startOffsetInfo", "").split(";") if entry
    }
    out = []
    for r in remoting.records(a.body):
        handle = r.props.get("POP_CK") or (
            f"{starts['0', str(r.queue)]} {a.ext['popTime']} {a.ext['invisibleTime']} {a.ext['reviveQid']} 0 "
            f"broker-a {r.queue} {r.offset}"
        )
        stored_in = {"0": topic, "1": f"%RETRY%{group}_{topic}", "2": f"%RETRY%{group}+{topic}"}[handle.split()[4]]
        out.append(Popped(r.body.decode("latin-1"), group, stored_in, r.queue, r.offset, handle, r.reconsume))
    return out


def _naming(m):
    return {"consumerGroup": m.group, "topic": m.topic, "queueId": m.queue, "offset": m.offset, "extraInfo": m.handle}


def ack(client, m):
    a = client.call(remoting.ACK, _naming(m))
    _check(a)


def ack_batch(client, messages):
    """Of messages that are not in a retry topic."""
    bits = collections.defaultdict(int)
    for m in messages:
        start, popped, invisible, revive = (int(word) for word in m.handle.split()[:4])
        bits[m.group, m.topic, m.queue, start, popped, invisible, revive] |= 1 << (m.offset - start)
    acks = [
        dict(
            zip(("c", "t", "q", "so", "pt", "it", "rq"), key),
            r="0",
            b=base64.b64encode(value.to_bytes(8, "little")).decode(),
        )
        for key, value in bits.items()
    ]
    a = client.call(remoting.BATCH_ACK, None, json.dumps({"brokerName": "broker-a", "acks": acks}).encode())
    _check(a)


def change(client, m, invisible_ms):
    """The message with its new handle."""
    a = client.call(remoting.CHANGE_INVISIBLE, dict(_naming(m), invisibleTime=invisible_ms))
    _check(a)
    return m._replace(
        handle=" ".join(
            [str(m.offset), a.ext["popTime"], a.ext["invisibleTime"], a.ext["reviveQid"], *m.handle.split()[4:]]
        )
    )


def set_mode(client, group, topic, mode="POP", share=-1):
    return client.call(
        remoting.SET_MODE,
        None,
        json.dumps({"consumerGroup": group, "topic": topic, "mode": mode, "popShareQueueNum": share}).encode(),
    )


def modes(client):
    """{(group, topic): (mode, share)}"""
    a = client.call(remoting.ALL_MODES)
    _check(a)
    return {
        (group, topic): (m["mode"], m["popShareQueueNum"])
        for topic, groups in json.loads(a.body)["messageRequestModeMap"].items()
        for group, m in groups.items()
    }


def assignment(client, group, topic, member, strategy="AVG", model="CLUSTERING"):
    """Sorted (broker, queue, mode); None if the broker tells none."""
    a = client.call(
        remoting.ASSIGNMENT,
        None,
        json.dumps(
            {
                "consumerGroup": group,
                "topic": topic,
                "clientId": member,
                "strategyName": strategy,
                "messageModel": model,
            }
        ).encode(),
    )
    _check(a)
    told = json.loads(a.body).get("messageQueueAssignments")
    return told and sorted((t["messageQueue"]["brokerName"], t["messageQueue"]["queueId"], t["mode"]) for t in told)


def join(client, group, member):
    """The connection becomes a member."""
    consumer = {
        "groupName": group,
        "consumeType": "CONSUME_POP",
        "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
        "subscriptionDataSet": [],
    }
    a = client.call(
        remoting.HEARTBEAT,
        None,
        json.dumps({"clientID": member, "consumerDataSet": [consumer], "producerDataSet": []}).encode(),
    )
    _check(a)


def take(client, group, topic, count, invisible_ms=900_000):
    """At least so many messages."""
    got = []
    wait_for(
        f"{count} messages of {topic}",
        lambda: got.extend(pop(client, group, topic, invisible_ms, wait_ms=500)) or len(got) >= count,
    )
    return got


def _identity(message, body):
    """The offset of a message that a fail-over has lost is used again."""
    return message.queue, message.offset, hash(body)


class Popper:
    """A thread that pops from whichever address target() names, through all failures. It leaves the first delivery of
    every fifth offset unacknowledged."""

    def __init__(self, ctx, topic, target, timeout=PATIENCE):
        self.topic, self.target, self.timeout = topic, target, timeout
        self.handled, self.confirmed, self.wrong = set(), set(), []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        ctx.keep(self)

    def _round(self, client):
        batch = pop(client, self.topic + "Poppers", self.topic, 1500, wait_ms=200, maxAttempts=0)
        self.wrong += [
            f"{m.queue}/{m.offset} came again after its acknowledgement"
            for m in batch
            if _identity(m, m.body) in self.confirmed
        ]
        done = [m for m in batch if m.offset % 5 or m.reconsume]
        self.handled.update(_identity(m, m.body) for m in done)
        for acknowledge, messages in ((lambda c, one: ack(c, one[0]), done[:1]), (ack_batch, done[1:])):
            if messages:
                acknowledge(client, messages)
                self.confirmed.update(_identity(m, m.body) for m in messages)

    def _run(self):
        while not self._stop.wait(0.05):
            try:
                if address := self.target():
                    with remoting.Client(address, self.timeout) as client:
                        while not self._stop.is_set():
                            self._round(client)
            except (OSError, remoting.Closed, Rejected):
                pass

    def stop(self):
        self._stop.set()
        self._thread.join(self.timeout + PATIENCE)

    def audit(self, stored):
        """Each of these records is delivered until it is acknowledged, and never after. Returns their number."""
        wanted = {_identity(r, r.body.decode("latin-1")) for r in stored}
        wait_for(f"a POP consumer gets all {len(wanted)} messages", lambda: wanted <= self.handled, every=0.2)
        self.stop()
        assert not self.wrong, self.wrong[:5]
        return len(wanted)
