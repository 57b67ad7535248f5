"""A drain that moves waiting messages to another broker group."""

import subprocess
import time
from collections import Counter
from pathlib import Path

from tests import harness
from tests.harness import done
from tests.harness.clients import Missing
from tests.harness.findings import wait_ended, wait_found
from tests.harness.guarded import position
from tests.harness.pop_client import send, texts
from tests.harness.raft_group import PLUGIN, Group
from tests.tool.draining import AT_ONCE, commit, wait_left
from tests.tool.support import Site, cluster, remoting, wait_for

case = harness.case
TIMER = "rmq_sys_wheel_timer"
SETTINGS = {"send": {"message_delay_level": "1s 1h"}, "timer": {"recall_message": True}}
CONFIG, RESUMING = (
    {**SETTINGS, "feature": [{"plugin": "tenon.feature.timer", "options": {"resume_move_after": after}}]}
    for after in ("1h", "1s")
)
MOVE = ("broker", "drain", "broker-a", "--move-to", "broker-b")
IN_AN_HOUR, LEVEL_OF_AN_HOUR = {"TIMER_DELAY_SEC": 3600}, {"DELAY": 2}


def put(broker, body, when, topic="T", queue=0):
    with broker.client() as c:
        return done(c.send(topic, body.encode(), queue, {"UNIQ_KEY": body, "KEYS": body, **when}))


def stored(broker, topic, queue=0):
    broker.wait_dispatched()
    with broker.client() as c:
        return c.read_queue(topic, queue)


def waiting(site, broker):
    """{body: due time}"""
    listed = site.lines("waiting", "list", "-n", 0, "--broker-name", broker)
    due = {m["body"]: m["due_ms"] for m in listed}
    assert len(due) == len(listed), listed
    return due


def wait_waiting(site, broker, bodies):
    try:
        wait_for(f"{broker} lists {bodies}", lambda: set(waiting(site, broker)) == set(bodies), every=0.2)
    except AssertionError as late:
        raise AssertionError(f"{broker} lists {waiting(site, broker)}, expected: {bodies}") from late
    return waiting(site, broker)


def patiently(broker, code, fields=None, body=b""):
    """As the tool, which repeats a request while the broker is busy."""
    responses = []
    wait_for(f"request {code}", lambda: responses.append(broker.call(code, fields, body)) or responses[-1].code != 2)
    return done(responses[-1])


def withdraw(broker, topics=b"T"):
    """What a tool has done that is killed right afterwards. Returns how many messages are on their way."""
    return sum(
        int(patiently(broker, code, {"target": "broker-b"}, topics).ext["withdrawn"])
        for code in (remoting.WITHDRAW_DELAYED, remoting.WITHDRAW_SCHEDULED)
    )


@case("move-every-kind")
def every_kind(ctx):
    site = Site(ctx, ("broker-a", "broker-b"), CONFIG)
    a, b = site.brokers
    a.create_topic("T", 4)
    b.create_topic("T", 2)
    a.create_topic("Lonely", 1)
    site("topic", "create", "Gone")
    put(a, "lonely", IN_AN_HOUR, "Lonely")
    put(a, "gone", IN_AN_HOUR, "Gone")
    put(a, "gone-too", LEVEL_OF_AN_HOUR, "Gone")
    sent = {name: put(a, name, IN_AN_HOUR, queue=3) for name in ("scheduled", "recalled", "by-handle", "by-key")}
    put(a, "delayed", LEVEL_OF_AN_HOUR)
    done(
        a.call(
            remoting.SEND_BACK,
            {"offset": position(send(a, ["retry"], UNIQ_KEY="retry")[0]), "group": "g", "delayLevel": 2},
        )
    )
    commit(a, "g", "T", 0, 1)
    done(patiently(a, remoting.RECALL, {"topic": "T", "recallHandle": sent["recalled"].ext["recallHandle"]}))
    site("topic", "delete", "Gone")
    site("topic", "create", "Gone")
    moved = {"scheduled", "by-handle", "by-key", "delayed", "retry"}
    before = wait_waiting(site, "broker-a", moved | {"lonely"})

    for target, why in (("broker-a", "another broker group"), ("broker-c", "no broker broker-c")):
        assert why in site(*MOVE[:-1], target, "--force", code=1).err
    assert "to broker-b" in site(*MOVE, "--force", "--dry-run").out
    assert waiting(site, "broker-a") == before and not a.status()["draining_since_ms"]
    result = site(*MOVE, "--force")
    assert "5 waiting messages moved" in result.out and "messages for Lonely stay" in result.err, (
        result.out,
        result.err,
    )
    assert wait_waiting(site, "broker-b", moved) == {name: before[name] for name in moved}
    wait_left(site, {("scheduled", "", ""): 1})
    assert {r.body.decode(): (r.props["REAL_TOPIC"], r.props["REAL_QID"], r.reconsume) for r in stored(b, TIMER)} == {
        **dict.fromkeys(("scheduled", "by-handle", "by-key"), ("T", "1", 0)),
        "delayed": ("T", "0", 0),
        "retry": ("%RETRY%g", "0", 1),
    }

    for broker in (a, b):
        broker.kill()
        broker.start()
    wait_for("the registrations", lambda: site.namesrv.brokers("broker-a") and site.namesrv.brokers("broker-b"))
    wait_for("the timer runs", lambda: a.runtime()["timerOffsetBehind"] == "0")
    site("broker", "drain", "broker-a")  # the crash may have taken the last confirmation
    wait_left(site, {("scheduled", "", ""): 1})
    handle = {"topic": "T", "recallHandle": sent["by-handle"].ext["recallHandle"]}
    wait_for("the old place tells", lambda: "has moved to broker-b" in a.call(remoting.RECALL, handle).remark)
    patiently(b, remoting.RECALL, handle)
    assert b.call(remoting.RECALL, {**handle, "recallHandle": sent["recalled"].ext["recallHandle"]}).code == 604
    assert "moved here from broker-a" in site("trace", "by-key").out
    assert site("waiting", "recall", "by-key").out == "1 message recalled\n"
    b.create_topic("Lonely", 1)
    assert site.json(*MOVE, "--wait", "1m", *AT_ONCE)["moved"] == 1
    wait_waiting(site, "broker-b", {"scheduled", "delayed", "retry", "lonely"})


@case("move-is-taken-up-again")
def taken_up_again(ctx):
    """The tool stops after each step in turn."""
    site = Site(ctx, ("broker-a", "broker-b", "broker-c"), CONFIG)
    a, b, c = site.brokers
    for topic in ("T", "Gone", "Lost"):
        site("topic", "create", topic, "--queues", 1)
    site("broker", "drain", "broker-a")
    put(a, "first", IN_AN_HOUR)
    put(a, "second", LEVEL_OF_AN_HOUR)
    wait_waiting(site, "broker-a", {"first", "second"})
    assert withdraw(a) == 2
    assert (
        patiently(b, remoting.ACCEPT_MOVED, body=patiently(a, remoting.READ_OUTBOX).body).ext["accepted"] == "2"
    )  # a is not told

    for topic in ("Lost", "Gone", "T"):
        put(a, "for-" + topic, LEVEL_OF_AN_HOUR, topic)
    wait_waiting(site, "broker-a", {"for-Lost", "for-Gone", "for-T"})
    assert withdraw(a, b"T\nGone\nLost") == 3
    site("topic", "delete", "Gone")
    site("topic", "create", "Gone")
    done(b.call(remoting.DELETE_TOPIC, {"topic": "Lost"}))
    for broker in (a, b):
        broker.kill()
        broker.start()
    wait_for("the registrations", lambda: site.namesrv.brokers("broker-a") and site.namesrv.brokers("broker-b"))
    wait_left(site, {("moving", "", ""): 5})
    wait_found(a, "move_unfinished", "5")

    # They keep their target, and one that it rejects holds back no other.
    assert "no topic Lost" in site(*MOVE[:-1], "broker-c", code=1).err
    assert sorted(texts(stored(b, TIMER))) == ["first", "for-T", "second"]
    b.create_topic("Lost", 1)
    assert "finish the move" in site("broker", "drain", "broker-a", "--undo", "--dry-run").out
    site("broker", "drain", "broker-a", "--undo")
    wait_left(site, {})
    wait_ended(a, "move_unfinished")
    assert sorted(texts(stored(b, TIMER))) == ["first", "for-Lost", "for-T", "second"] and not stored(c, TIMER)


@case("move-is-finished-by-the-broker")
def finished_by_the_broker(ctx):
    """The tool is killed after the withdrawal, while the target is down. Then the source is killed too."""
    site = Site(ctx, ("broker-a", "broker-b"), RESUMING)
    a, b = site.brokers
    site("topic", "create", "T", "--queues", 1)
    put(a, "first", IN_AN_HOUR)
    put(a, "second", LEVEL_OF_AN_HOUR)
    due = wait_waiting(site, "broker-a", {"first", "second"})
    b.stop()
    assert withdraw(a) == 2
    a.wait_logged("an interrupted move cannot go on")
    a.kill()
    wait_found(a.start(), "move_unfinished", "2")
    b.start()
    wait_ended(a, "move_unfinished")
    assert wait_waiting(site, "broker-b", due) == due
    assert sorted(texts(stored(b, TIMER))) == ["first", "second"]


@case("move-while-messages-fall-due")
def falling_due(ctx):
    """The tool is killed when the target has the first messages."""
    site = Site(ctx, ("broker-a", "broker-b"), CONFIG)
    a, b = site.brokers
    site("topic", "create", "T", "--queues", 1)
    soon, later = 1200, 1200
    with a.client() as c:
        for i in range(later):
            done(c.send("T", b"later", 0, {"N": i, **(IN_AN_HOUR if i % 2 else LEVEL_OF_AN_HOUR)}))
        begin_ms = time.time_ns() // 1_000_000 + 500
        due = {str(i): begin_ms + 4 * i for i in range(soon)}
        for body, ms in due.items():
            done(c.send("T", body.encode(), 0, {"TIMER_DELIVER_MS": ms}))
    tool = site.start(*MOVE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    with b.client() as c:
        wait_for("the first arrival", lambda: c.offset(remoting.MAX_OFFSET, TIMER, 0) > 0, every=0.002)
    tool.stop()
    site(*MOVE, "--wait", "2m", "--ignore", "unread", *AT_ONCE)

    def delivered():
        return stored(a, "T") + stored(b, "T")

    wait_for("all that are due", lambda: len(delivered()) >= soon, every=0.3)
    assert Counter(texts(delivered())) == Counter(due.keys())
    assert all(r.stored >= due[r.body.decode()] for r in delivered())
    assert sorted(int(r.props["N"]) for r in stored(b, TIMER) if r.body == b"later") == list(range(later))


@case("move-across-a-fail-over")
def fail_over(ctx):
    """A new leader starts from a checkpoint, which a message that stays keeps in front of those that have left."""
    if not any(Path(cluster.BIN, "../plugins").glob(PLUGIN + "*")):
        raise Missing("the Raft plug-in is not built")
    site = Site(ctx, ("broker-b",), CONFIG)
    group = Group(ctx, config=CONFIG, namesrv=site.namesrv, election_timeout="3s")
    group.start()
    group.form()
    group.wait_routed()
    site("topic", "create", "T", "--queues", 1)
    old = group[group.leader()]
    old.create_topic("Lonely", 1)
    put(old, "stays", IN_AN_HOUR, "Lonely")
    put(old, "scheduled", IN_AN_HOUR)
    put(old, "delayed", LEVEL_OF_AN_HOUR)
    wait_waiting(site, "broker-a", {"stays", "scheduled", "delayed"})
    assert withdraw(old) == 2
    patiently(site.broker, remoting.ACCEPT_MOVED, body=patiently(old, remoting.READ_OUTBOX).body)
    group.settle()
    old.kill()
    group.leader()
    group.wait_routed()
    wait_left(site, {("scheduled", "", ""): 1, ("moving", "", ""): 2})
    site(*MOVE, "--force")
    wait_left(site, {("scheduled", "", ""): 1})
    assert sorted(texts(stored(site.broker, TIMER))) == ["delayed", "scheduled"]
