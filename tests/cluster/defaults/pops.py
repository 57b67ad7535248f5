"""By default POP skips nothing: not in a rolling release, not behind a failing message of a FIFO consumer group, and
not when a consumer group changes between pulls and POP."""

import json
import sys

from tests import harness
from tests.harness import case, done, remoting, wait_for
from tests.harness.findings import findings
from tests.harness.pair import EXPIRING, TOPIC, expire_all_but_the_last_segment
from tests.harness.pop_client import (
    POLL,
    Consumer,
    lone_broker,
    numbers,
    put_group,
    send,
    texts,
    typed_topic,
    with_options,
)
from tests.harness.raft_group import CALM, Group
from tests.harness.web import Web, commit, fail, join
from tests.tool.support import Site

BRIEF = with_options({"topics": {"property_filter": True}}, lease="1s")
LAG_FACTS = 9048
FILTERS = {"TAG": ("a", "a || b"), "SQL92": ("TAGS = 'a'", "TAGS IN ('a', 'b')")}


def member(broker, name, expression, kind="TAG", group="G", topic="T"):
    """A connected member, which has not popped yet."""
    consumer = Consumer(broker, group, topic, exp=expression, expType=kind)
    join(consumer.client, name, group, topic, expression, kind=kind)
    return consumer


def send_tagged(broker, words, topic="T"):
    """The first letter of each body is its tag."""
    for word in words.split():
        send(broker, [word], topic, TAGS=word[0])


def consume(consumer, count):
    """The bodies, each with a + for each attempt that it had used."""
    got = consumer.take(count)
    consumer.ack(*got)
    return " ".join(r.body.decode() + "+" * r.reconsume for r in got)


def dead_letters(broker):
    with broker.client() as c:
        return texts(c.read_queue("%DLQ%G", 0)) if "%DLQ%G" in broker.topics() else []


def is_fifo(broker, group):
    return json.loads(done(broker.call(remoting.GET_GROUP, {"group": group})).body).get("consumeMessageOrderly", False)


@case("release")
def release(ctx):
    """What only the new member wants waits for it, and the rest flows. A failed message goes only to a member that
    subscribes it."""
    broker = lone_broker(ctx, {"topics": {"property_filter": True}})
    members = [
        (member(broker, "old", narrow, kind, kind), member(broker, "new", wide, kind, kind))
        for kind, (narrow, wide) in FILTERS.items()
    ]
    send_tagged(broker, "a0 b1 c2 b3 a4")
    for old, new in members:
        assert consume(old, 2) == "a0 a4" and old.pop() == [] and old.committed() == 1
        b1, b3 = new.pop()
        assert (texts([b1, b3]), b1.reconsume) == (["b1", "b3"], 0)
        new.ack(b3)
        new.change(b1)
        assert old.pop() == [] and consume(new, 1) == "b1+"
        wait_for("the commit", lambda old=old: old.committed() == 5)
    old, new = members[0]
    polls = [old.start(poll=POLL), new.start(poll=POLL)]
    old.wait_parked(2)
    send_tagged(broker, "b5")
    assert texts(new.finish(polls[1])) == ["b5"]


@case("rollback")
def rollback(ctx):
    """What was set aside holds up neither a full queue nor the committed offset, is no dead letter, and comes when a
    member with any filter that matches it returns, also after SIGKILL."""
    broker = lone_broker(ctx, with_options({"topics": {"property_filter": True}}, lease="1s", queue_unsettled_max=3))
    put_group(broker, retryMaxTimes=0)
    old, new = member(broker, "old", "a"), member(broker, "new", "a || b")
    send_tagged(broker, "b0 a1 b2")
    assert consume(old, 1) == "a1"
    send_tagged(broker, "b3 b4 a5")
    assert old.ask().code == 209
    new.close()
    wait_for("the others flow", lambda: old.ask(1, invisible=1, maxAttempts=0, poll=200).code == 0)
    old.ack(*old.take(1, maxAttempts=0))
    wait_for("the commit", lambda: old.pop() == [] and old.committed() == 6)
    broker.kill()
    web = Web(broker)
    old = member(broker.start(), "old", "a")
    assert old.pop() == [] and web.scrape().one("tenon_pop_unwanted_messages") == 4
    assert consume(member(broker, "mended", "TAGS = 'b'", "SQL92"), 4) == "b0 b2 b3 b4" and dead_letters(broker) == []


@case("rollback-and-retention")
def rollback_and_retention(ctx):
    """What nobody wants any more is reported. It expires, and is counted, while the consumer group runs."""
    broker = lone_broker(ctx, BRIEF)
    broker.create_topic("Filler", 1)
    old, new = member(broker, "old", "a"), member(broker, "new", "a || b")
    send_tagged(broker, "b0 c1 b2 a3")
    assert consume(old, 1) == "a3"
    new.close()
    wait_for("the commit", lambda: old.pop(poll=200) == [] and old.committed() == 4)
    assert json.loads(done(broker.call(LAG_FACTS, {"consumerGroup": "G"})).body)["set_aside"] == 2
    send(broker, ["x" * 100_000] * 6, "Filler")
    broker.stop()
    broker.config["retention"].update(EXPIRING["retention"])
    old = member(broker.start(), "old", "a")
    expire_all_but_the_last_segment(broker)
    wait_for("the count", lambda: "2 messages of topic T were deleted before consumer group G" in str(findings(broker)))


@case("release-over-a-failover")
def release_over_a_failover(ctx):
    """The next leader knows the new member's filter, though the old member reaches it first."""
    group = Group(ctx, **CALM).form()
    leader = group[group.leader()]
    old, _new = member(leader, "old", "a", topic=TOPIC), member(leader, "new", "a || b", topic=TOPIC)
    send_tagged(leader, "b0 a1", TOPIC)
    assert consume(old, 1) == "a1"
    send_tagged(leader, "b2 a3", TOPIC)
    group.settle()
    leader.kill()
    leader = group[group.leader()]
    assert consume(member(leader, "old", "a", topic=TOPIC), 1) == "a3"
    assert consume(member(leader, "new", "a || b", topic=TOPIC), 2) == "b0 b2"


@case("release-in-order")
def release_in_order(ctx):
    """A FIFO queue waits for the member that wants its next message. After a rollback it goes on, and keeps what has
    waited."""
    broker = lone_broker(ctx, BRIEF)
    put_group(broker, consumeMessageOrderly=True)
    old, new = member(broker, "old", "a"), member(broker, "new", "a || b")
    send_tagged(broker, "a0 c1 b2 a3")
    assert consume(old, 1) == "a0" and old.pop(poll=200) == []
    new.change(*new.pop(1))
    assert old.pop(poll=200) == [] and consume(new, 1) == "b2+" and consume(old, 1) == "a3"
    send_tagged(broker, "b4 a5 b6 a7")
    assert texts(new.pop(2, invisible=1)) == ["b4", "a5"] and old.pop() == []
    new.close()
    assert consume(old, 2) == "a5 a7"
    new = member(broker, "new", "a || b")
    send_tagged(broker, "b8")
    assert consume(new, 3) == "b4+ b6 b8"


@case("fifo-attempts")
def fifo_attempts(ctx):
    """Only the failing message becomes a dead letter, whether its consumer stops at it or fails the whole batch."""
    for retries, whole_batch in ((0, False), (2, False), (2, True)):
        broker = lone_broker(ctx)
        put_group(broker, consumeMessageOrderly=True, retryMaxTimes=retries)
        send(broker, range(10))
        c, consumed = Consumer(broker), []

        def step(c=c, consumed=consumed, whole_batch=whole_batch):
            batch = c.pop(invisible=1)
            good = len(batch) if 3 not in numbers(batch) else 0 if whole_batch else numbers(batch).index(3)
            c.ack(*batch[:good])
            consumed += numbers(batch[:good])
            return c.committed() == 10

        wait_for("the end of the queue", step, every=0.01)
        assert consumed == [0, 1, 2, 4, 5, 6, 7, 8, 9], consumed
        wait_for("the dead letter", lambda broker=broker: dead_letters(broker) == ["3"])


@case("first-consumer-of-a-fifo-topic")
def first_consumer(ctx):
    """It creates a FIFO consumer group, by a pop or by a heartbeat. The verdict tells of a group that is none."""
    site = Site(ctx)
    broker = site.broker
    typed_topic(broker, "F", "FIFO")
    broker.create_topic("T", 1)
    put_group(broker, "Old")
    send(broker, range(2), "F")
    member(broker, "m", "*", group="Beats", topic="F")
    member(broker, "m", "*", group="Plain")
    pops, old = Consumer(broker, "Pops", "F"), Consumer(broker, "Old", "F")
    assert numbers(pops.pop(1) + pops.pop(1)) == [0] and numbers(old.pop(1) + old.pop(1)) == [0, 1]
    assert [is_fifo(broker, group) for group in ("Pops", "Beats", "Plain", "Old")] == [True, True, False, False]
    shown = site("group", "show", "Old", code=None).out
    assert "messages of the FIFO topic F out of order" in shown and "group set Old --fifo" in shown, shown
    assert "out of order" not in site("group", "show", "Pops", code=None).out


def join_as_puller(client):
    """As a push consumer does, which also subscribes its retry topic."""
    subscriptions = [{"topic": topic, "subString": "*", "subVersion": 1} for topic in ("T", "%RETRY%G")]
    data = {"groupName": "G", "messageModel": "CLUSTERING", "subscriptionDataSet": subscriptions}
    done(client.call(remoting.HEARTBEAT, body=json.dumps({"clientID": "pulls", "consumerDataSet": [data]}).encode()))


@case("retries-follow-the-group")
def retries_follow(ctx):
    """The retries of a pull consumer reach POP in their own topics, also one that is still in its delay. On the way
    back, those that POP has not acknowledged reach the pull consumer."""
    broker = lone_broker(ctx, harness.merged(BRIEF, {"send": {"message_delay_level": "0s 2s"}}))
    broker.create_topic("U", 1)
    due, delayed, other = *send(broker, ["due", "delayed"]), *send(broker, ["other"], "U")
    with broker.client() as puller:
        join_as_puller(puller)
        fail(puller, "G", due, 1)
        fail(puller, "G", other, 1)
        wait_for("two retries", lambda: puller.offset(remoting.MAX_OFFSET, "%RETRY%G", 0) == 2)
        fail(puller, "G", delayed, 2)
        commit(puller, "G", "T", 0, 2)
        commit(puller, "G", "U", 0, 1)
    c = Consumer(broker)
    got = sorted(c.take(2), key=lambda r: r.offset)
    assert [(r.body, r.topic, r.reconsume) for r in got] == [(b"due", "T", 1), (b"delayed", "T", 1)]
    assert consume(Consumer(broker, topic="U"), 1) == "other+"
    c.ack(got[0])
    retries = Consumer(broker, topic="%RETRY%G")
    wait_for("the commit", lambda: retries.committed() == 3)
    with broker.client() as puller:
        join_as_puller(puller)
        back = wait_for("the way back", lambda: puller.read_queue("%RETRY%G", 0, 3))
    assert [(r.body, r.props["RETRY_TOPIC"], r.reconsume) for r in back] == [(b"delayed", "T", 1)]


@case("pulls-beside-pops")
def pulls_beside_pops(ctx):
    """In a rolling move, neither kind of member passes over a message that the other has not consumed."""
    broker = lone_broker(ctx)
    popper = member(broker, "pops", "a")
    with broker.client() as puller:
        join(puller, "pulls", "G", "T", "a || b")
        send_tagged(broker, "a0 b1 a2")
        a0, a2 = popper.take(2)
        popper.ack(a0, a2)
        wait_for("the commit stays before what only the puller wants", lambda: popper.committed() == 1)
        send_tagged(broker, "a3")
        (a3,) = popper.take(1)
        commit(puller, "G", "T", 0, 4)
    popper.change(a3)
    assert consume(popper, 1) == "a3+"


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
