"""Producers, subscribers and administrators of the lite topics of one parent."""

import json
import os

from tests.harness import remoting
from tests.harness.pop_client import Consumer, numbers, put_group, send
from tests.harness.remoting import done
from tests.harness.servers import merged, topic_fields, verdict, wait_for

PARENT = "Chats"
NO_PLACE, NO_QUOTA = 2017, 2018
NAME = "__LITE_TOPIC"


def with_lite(config=None, **options):
    return merged(config or {}, {"storage": {"options": {"multi_dispatch": True, **options}}})


def put_parent(broker, minutes=-1, parent=PARENT):
    done(
        verdict(
            broker,
            remoting.UPDATE_TOPIC,
            dict(topic_fields(parent, 2), attributes=f"+message.type=LITE,+lite.topic.expiration={minutes}"),
        )
    )
    return broker


def put_lite_group(broker, group, **attributes):
    """The keys are those behind lite.sub., with underscores for dots."""
    put_group(
        broker, group, attributes={"+lite.sub." + key.replace("_", "."): value for key, value in attributes.items()}
    )


def put(broker, name, *bodies, queue=0):
    send(broker, bodies, PARENT, queue, **{NAME: name})
    broker.wait_dispatched()


def put_each(client, names, body=b"0"):
    """One message for each, all at once."""
    for opaque in [client.start(remoting.SEND, client.send_header(PARENT, 0, {NAME: name}), body) for name in names]:
        done(client.wait(opaque))


def ask(broker, code, **fields):
    return json.loads(done(broker.call(code, {"topic": PARENT, **fields})).body)


def delete(broker, *names):
    return ask(broker, remoting.DELETE_LITE, liteTopics=",".join(names))["deleted"]


def on_disk(broker):
    prefix = f"%LMQ%${PARENT}$"
    return {
        name.removeprefix(prefix)
        for name in os.listdir(os.path.join(broker.store, "consumequeue"))
        if name.startswith(prefix)
    }


def with_offsets(broker):
    table = remoting.java_json(done(broker.call(remoting.ALL_OFFSETS)).body.decode())["offsetTable"]
    return {key.split("@")[0].split("$")[2] for key in table if key.startswith("%LMQ%$")} - {""}


def stored(broker, name):
    """The bodies in its LMQ, by offset."""
    with broker.client() as c:
        return numbers(c.read_queue(f"%LMQ%${PARENT}${name}", 0))


class Subscriber(Consumer):
    def __init__(self, broker, names=(), group="G", client="c", parent=PARENT):
        super().__init__(broker, group, parent, clientId=client)
        done(self.subscribe(names, "COMPLETE_ADD"))

    def subscribe(self, names, action="PARTIAL_ADD", **more):
        change = {
            "action": action,
            "clientId": self.fields["clientId"],
            "group": self.names["consumerGroup"],
            "topic": self.names["topic"],
            "liteTopicSet": list(names),
            **more,
        }
        return self.client.call(remoting.LITE_SUBSCRIPTIONS, body=json.dumps({"subscriptionSet": [change]}).encode())

    def start(self, *args, **fields):
        return super().start(*args, code=remoting.POP_LITE, **fields)

    def by_handle(self, code, message, **fields):
        return super().by_handle(code, message, liteTopic=message.props[NAME], **fields)

    def gets(self, *expected):
        """Exactly these, which it acknowledges."""
        got = []

        def complete():
            batch = self.pop(poll=1000 if expected else 0)
            self.ack(*batch)
            got.extend(numbers(batch))
            return len(got) >= len(expected)

        wait_for(f"the messages {expected}", complete, every=0)
        assert sorted(got) == sorted(expected) and self.pop() == [], got
