"""tenon.quota with real processes. A send overdraws a small limit for many minutes, so no case depends on the machine's
speed."""

import sys
import time

from tests import harness
from tests.harness import Broker, case, done, grpc_site, guarded, remoting, wait_for
from tests.harness.guarded import ADMIN, APP, OTHER
from tests.harness.pair import TOPIC, fails, succeeds
from tests.harness.raft_group import STEADY, Group
from tests.harness.remoting import SEND, SEND_BATCH, SEND_V1

BUSY, ONE_WAY = 2, 2
LARGE, BATCH = b"x" * 10_000, guarded.batch(*[{}] * 600)
LONG_NAMES = dict(
    zip(
        "abcdefghijkm",
        "producerGroup topic defaultTopic defaultTopicQueueNums queueId sysFlag bornTimestamp flag properties "
        "reconsumeTimes unitMode batch".split(),
    )
)
REJECTED = "tenon_quota_rejected_messages_total"


def limits(*tables):
    return {"interceptor": [{"plugin": "tenon.quota", "options": {"limits": list(tables)}}]}


def over(answer, words):
    assert answer.code == BUSY and words in answer.remark, (answer.code, answer.remark)


@case("topics")
def topics(ctx):
    """A batch counts its messages under every request code; * gives each other topic a limit of its own; retries and
    pulls pass."""
    broker = grpc_site.lone(ctx, limits({"topic": "*", "messages": 1}, {"topic": "Wide", "messages": 100_000}))
    with broker.client() as c:
        for code in (SEND_BATCH, SEND, SEND_V1):
            topic = grpc_site.topic(broker, f"T{code}")
            header = c.send_header(topic, 0, batch=True)
            header = {LONG_NAMES[k]: v for k, v in header.items()} if code == SEND_V1 else header
            done(c.call(code, header, BATCH))
            over(c.call(code, header, BATCH), f"the topic {topic} is over its limit of 1 messages a second")
            c.start(SEND, c.send_header(topic, 0), b"dropped", flag=ONE_WAY)
            over(c.send(topic, b"x"), topic)
            wait_for("the batch is readable", lambda topic=topic: len(c.read_queue(topic, 0)) == 600)
        for _ in range(5):
            done(c.send("Wide", b"x"))
            done(c.send("%RETRY%billing", b"x", 0))
    assert grpc_site.metric(broker, REJECTED, scope="topic", limit="*") == 3 * 602
    assert grpc_site.metric(broker, REJECTED, limit="Wide") == 0


@case("rate")
def rate(ctx):
    """The bucket fills again, and no faster than its limit."""
    broker = Broker(ctx, None, config=limits({"topic": TOPIC, "messages": 100})).start()
    began = time.monotonic()
    with broker.client() as c:
        for _ in range(6):
            wait_for(
                "a batch passes",
                lambda: c.call(SEND_BATCH, c.send_header(TOPIC, 0, batch=True), guarded.batch(*[{}] * 50)).code == 0,
            )
    assert time.monotonic() - began >= 1.5


@case("accounts")
def accounts(ctx):
    """An account's limit spans topics, connections and gRPC, and a wrong signature costs it nothing."""
    namesrv = harness.NameServer(ctx).start()
    config = {"broker": {"namesrv": [namesrv.address]}, "peer": {"access_key": ADMIN[0], "secret_key": ADMIN[1]}}
    broker = grpc_site.with_grpc(guarded.Broker(ctx, config=config))
    broker.interceptors += limits({"account": "*", "bytes": "10B"})["interceptor"]
    grpc_site.create(namesrv, [broker.with_topics()], "Orders", account=ADMIN)

    def send(account, topic):
        return broker.ask(account, SEND, remoting.Client.send_header(topic, 0), LARGE)

    guarded.refused(send((OTHER[0], "wrong"), "Other"))
    done(send(OTHER, "Other"))
    done(send(ADMIN, "Other"))
    over(send(ADMIN, "Orders"), "the account admin-key is over its limit of 10 bytes a second")
    client = grpc_site.connect(ctx, broker, account=APP)
    assert client.send("Orders", LARGE)(1, 1) == 20000
    second = client.send("Orders")
    assert second(1, 1) == 42900 and b"the account app-key" in second(1, 2), second
    over(send(APP, "Orders"), "app-key")


@case("reload")
def reload(ctx):
    """It adds, changes and removes limits; a wrong one is named and leaves the old ones in force."""
    broker = Broker(ctx, None).start()

    def load(*tables):
        broker.config |= limits(*tables)
        broker.argv()
        return broker.tool("reload")

    tight = {"topic": TOPIC, "bytes": "10B"}
    with broker.client() as c:
        succeeds(load(tight))
        done(c.send(TOPIC, LARGE))
        for wrong, words in (
            ({"topic": "A"}, "or bytes is required"),
            ({"messages": 1}, "or account"),
            (tight | {"account": "a"}, "not both"),
            ({"topic": "A", "messages": 0}, "at least 1"),
            ({"topic": "A*", "messages": 1}, "whole name"),
            (tight, "has a limit already"),
            ({"topic": "%RETRY%a", "messages": 1}, "never limited"),
            ({"topic": "A", "messages": 1, "byte": 1}, "byte"),
        ):
            fails(load(tight, wrong), words)
            over(c.send(TOPIC, b"x"), "10 bytes")
        succeeds(load(tight | {"bytes": "11B"}))
        done(c.send(TOPIC, LARGE))
        over(c.send(TOPIC, b"x"), "11 bytes")
        succeeds(load())
        done(c.send(TOPIC, b"x"))


@case("followers")
def followers(ctx):
    """A forwarded send counts once, and three nodes do not make three limits."""
    group = Group(ctx, config=limits({"topic": TOPIC, "bytes": "10B"}), **STEADY).form()
    first, second = (group[i] for i in group.followers())
    with first.client() as a, second.client() as b, group[group.leader()].client() as c:
        wait_for("both forward", lambda: a.send("Free", b"x").code == b.send("Free", b"x").code == 0)
        done(a.send(TOPIC, LARGE))
        for client in (a, b, c):
            over(client.send(TOPIC, b"x"), f"the topic {TOPIC}")


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
