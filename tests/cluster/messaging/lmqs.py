"""LMQs as rocketmq-mqtt uses them: named after clients and MQTT topics, mostly empty, pulled and popped."""

import shutil
import sys
from pathlib import Path

from tests import harness
from tests.harness import case, done, guarded, remoting, wait_for
from tests.harness.lite_client import with_lite
from tests.harness.pair import TOPIC, Pair, inject_faults
from tests.harness.pop_client import POLL, Consumer, lone_broker, put_group, send, texts
from tests.harness.raft_group import Group
from tests.harness.servers import verdict

DISPATCH = "INNER_MULTI_DISPATCH"
ILLEGAL, NO_TOPIC, NOT_FOUND, NO_ROOM = 13, 17, 19, 2017
CLIENT = "%LMQ%GID_a@@@d2"
# (LMQ, group): offset. RocketMQ's key is the same for the last two.
PAIRS = {
    ("%LMQ%%p2p%GID_a@@@d2%", "H"): 5,
    (CLIENT, CLIENT): 1,
    (CLIENT, "G"): 2,
    ("%LMQ%GID_a", CLIENT): 3,
    ("%LMQ%GID_a@b", "c"): 4,
    ("%LMQ%GID_a", "b@c"): 5,
}


def put(broker, lmqs, bodies, topic="T", queue=0):
    send(broker, bodies, topic, queue, **{DISPATCH: ",".join(lmqs)})
    wait_for("they are in the LMQs", lambda: read(broker, lmqs[-1])[-1:] == [bodies[-1]])


def read(broker, lmq):
    with broker.client() as c:
        return texts(c.read_queue(lmq, 0))


def offset_keys(broker):
    return {
        key
        for key in remoting.java_json(done(broker.call(remoting.ALL_OFFSETS)).body.decode())["offsetTable"]
        if "%LMQ%" in key
    }


def commit_pairs(broker, topic="T"):
    put(broker, sorted({lmq for lmq, _ in PAIRS}), "12345", topic)
    for (lmq, group), offset in PAIRS.items():
        done(
            verdict(
                broker,
                remoting.UPDATE_OFFSET,
                {"topic": lmq, "consumerGroup": group, "queueId": 0, "commitOffset": offset},
            )
        )


def committed_pairs(broker):
    fields = {"queueId": 0, "setZeroIfNotFound": "false"}
    told = {
        pair: broker.call(remoting.QUERY_OFFSET, {"topic": pair[0], "consumerGroup": pair[1], **fields})
        for pair in PAIRS
    }
    return {pair: int(response.ext["offset"]) for pair, response in told.items() if response.code == 0}


def without(*names):
    return {pair: offset for pair, offset in PAIRS.items() if set(names).isdisjoint(pair)}


@case("empty-reads")
def empty_reads(ctx):
    """Far more sessions than LMQs fit leave no queue and no offset. A pull that waits gets the first message."""
    broker = lone_broker(ctx, with_lite(light_queues_max=2))
    c = Consumer(broker)
    for session in range(harness.sized(50, full=10_100)):
        for lmq in (f"%LMQ%%p2p%d{session}%", f"%LMQ%%retry%d{session}%"):
            assert c.client.pull(lmq, 0, 0, group="G").code == NOT_FOUND
        assert c.pop(topic=lmq) == []
        assert c.ask(code=remoting.PEEK, topic=lmq).code == NOT_FOUND
        assert done(c.ask(code=remoting.NOTIFICATION, topic=lmq)).ext["hasMsg"] == "false"
    assert offset_keys(broker) == set()
    fields = {"consumerGroup": "G", "topic": lmq, "queueId": 0, "queueOffset": 0, "maxMsgNums": 1, "sysFlag": 6}
    fields |= {"commitOffset": 0, "suspendTimeoutMillis": 3_600_000, "subscription": "*", "subVersion": 0}
    waiting = c.client.start(remoting.PULL, fields)
    assert c.client.pull(lmq, 0, 0).code == NOT_FOUND  # so the first one is parked
    put(broker, ["%LMQ%new", lmq], "1")
    assert texts(c.finish(waiting)) == ["1"]
    assert read(broker, "%LMQ%new") == ["1"]


@case("no-room")
def no_room(ctx):
    """A send that cannot enter all its LMQs is stored nowhere. A deletion makes room."""
    for plugin in ("tenon.store.file", "tenon.store.memory"):
        broker = lone_broker(ctx, with_lite(light_queues_max=2), start=False)
        if plugin == "tenon.store.memory":
            broker.config["storage"] = {"plugin": plugin, **with_lite(light_queues_max=2)["storage"]}
        broker.start().create_topic("T", 1)
        put(broker, ["%LMQ%a", CLIENT], "1")
        with broker.client() as c:
            for kind in ({}, {"DELAY": 1}, {"TIMER_DELAY_SEC": 60}, {"TRAN_MSG": "true", "PGROUP": "p"}):
                refused = c.send("T", b"x", 0, {DISPATCH: "%LMQ%a,%LMQ%c", **kind})
                assert refused.code == NO_ROOM and "light_queues_max" in refused.remark, (kind, refused)
            for name in ("other", "%LMQ%", "%LMQ%x/y", "%LMQ%$SYS%up", "%LMQ%$SYS$up", "%LMQ%".ljust(256, "n")):
                assert c.send("T", b"x", 0, {DISPATCH: f"%LMQ%a,{name}"}).code == ILLEGAL, name
            no_room_for_offsets = ",".join(["%LMQ%a"] * 4000)
            for kind in ({}, {"DELAY": 1}):
                assert c.send("T", b"x", 0, {DISPATCH: no_room_for_offsets, **kind}).code == ILLEGAL
        done(broker.call(remoting.DELETE_TOPIC, {"topic": CLIENT}))
        put(broker, ["%LMQ%a", "%LMQ%c"], "2")
        assert [read(broker, name) for name in ("T", "%LMQ%a", CLIENT)] == [["1", "2"], ["1", "2"], []]


@case("switched-off")
def switched_off(ctx):
    """Without multi_dispatch, a send that names an LMQ is refused. A consumed message can still be sent on."""
    broker, wish = lone_broker(ctx), {DISPATCH: "%LMQ%a"}
    with broker.client() as c:
        for kind in ({}, {"DELAY": 1}, {"TIMER_DELAY_SEC": 60}, {"TRAN_MSG": "true", "PGROUP": "p"}):
            refused = c.send("T", b"x", 0, wish | kind)
            assert refused.code == ILLEGAL and "multi_dispatch" in refused.remark, (kind, refused)
        assert c.send("T", guarded.batch({}, wish), 0, batch=True).code == ILLEGAL
        assert done(c.send("T", b"x", 0, wish | {"INNER_MULTI_QUEUE_OFFSET": 7})).ext["queueOffset"] == "0"


@case("lost-place")
def lost_place(ctx):
    """Scheduled messages whose LMQs were deleted make them up to twice the limit, and are set aside beyond it."""
    broker = lone_broker(ctx, with_lite(light_queues_max=1), start=False)
    clock = inject_faults(broker)
    broker.start().create_topic("T", 1)
    with broker.client() as c:
        for n in range(3):
            done(c.send("T", b"%d" % n, 0, {DISPATCH: f"%LMQ%{n}", "TIMER_DELAY_SEC": 600 + 60 * n}))
            done(broker.call(remoting.DELETE_TOPIC, {"topic": f"%LMQ%{n}"}))
    clock("hour-ahead")
    assert wait_for("one is set aside", lambda: read(broker, "TENON_UNDELIVERABLE")) == ["2"]
    assert [read(broker, f"%LMQ%{n}") for n in range(3)] == [["0"], ["1"], []]


@case("offsets")
def offsets(ctx):
    """Each pair keeps its offset over a restart, and loses it only with its own LMQ or group."""
    broker = lone_broker(ctx, with_lite())
    commit_pairs(broker)
    broker.stop()
    for_java = remoting.java_json(Path(broker.store, "config/lmqConsumerOffset.json").read_text())
    assert committed_pairs(broker.start()) == PAIRS, committed_pairs(broker)
    assert for_java["lmqOffsetTable"] == {f"{CLIENT}@{CLIENT}": 1, f"%LMQ%GID_a@{CLIENT}": 3}
    done(broker.call(remoting.DELETE_TOPIC, {"topic": "%LMQ%GID_a"}))
    done(broker.call(remoting.DELETE_GROUP, {"groupName": "G", "cleanOffset": "true"}))
    broker.kill()
    assert committed_pairs(broker.start()) == without("%LMQ%GID_a", "G")


@case("older-key")
def older_key(ctx):
    """A group with @ keeps the offset that RocketMQ or an earlier release has stored."""
    broker = lone_broker(ctx, with_lite())
    put(broker, ["%LMQ%GID_a"], "123")
    broker.stop()
    Path(broker.store, "config/lmqConsumerOffset.json").write_text('{"offsetTable":{"%LMQ%GID_a@b@c":{0:2}}}')
    assert committed_pairs(broker.start())["%LMQ%GID_a", "b@c"] == 2


@case("raft")
def raft(ctx):
    """The next leader has the offsets, and lacks the LMQ that was deleted."""
    group = Group(ctx, config=with_lite())
    group.form().transfer(1)
    commit_pairs(group[1], TOPIC)
    group.call(remoting.DELETE_TOPIC, {"topic": "%LMQ%GID_a"})
    group.transfer(2)
    assert committed_pairs(group[2]) == without("%LMQ%GID_a"), committed_pairs(group[2])
    assert (read(group[2], "%LMQ%GID_a"), read(group[2], CLIENT)) == ([], list("12345"))


@case("pair")
def pair(ctx):
    """So does a replica that was away during the deletion."""
    two = Pair(ctx, "async", with_lite()).join()
    commit_pairs(two.master, TOPIC)
    wait_for("the replica has the offsets", lambda: len(offset_keys(two.slave)) == len(PAIRS))
    two.slave.stop()
    done(two.master.call(remoting.DELETE_TOPIC, {"topic": "%LMQ%GID_a"}))
    two.join()
    wait_for("it has the deletion", lambda: len(offset_keys(two.slave)) == 4 and not read(two.slave, "%LMQ%GID_a"))
    assert committed_pairs(two.slave) == without("%LMQ%GID_a")


@case("long-names")
def long_names(ctx):
    """They are pulled and popped, also after a restart and from queues that were rebuilt."""
    names = ["%LMQ%short", "%LMQ%".ljust(150, "n"), "%LMQ%".ljust(255, "n")]
    broker = lone_broker(ctx, with_lite())
    put(broker, names, "1")
    broker.stop()
    put(broker.start(), names, "2")
    broker.kill()
    shutil.rmtree(Path(broker.store, "consumequeue"))
    put(broker.start(), names, "3")
    for name in names:
        c = Consumer(broker, topic=name)
        assert texts(got := c.take(3)) == read(broker, name) == list("123")
        c.ack(*got)
    done(broker.call(remoting.DELETE_TOPIC, {"topic": names[-1]}))
    assert read(broker, names[-1]) == []


@case("pop")
def pop(ctx):
    """A pop waits for the first message. What is not acknowledged comes again, and a new life begins at its start."""
    broker = lone_broker(ctx, with_lite(), queues=2)
    send(broker, "xyz", queue=1)
    c = Consumer(broker, topic=CLIENT, initMode=1)
    waiting = c.start(poll=POLL)
    c.wait_parked(1)
    put(broker, [CLIENT], "1", queue=1)
    [first] = c.finish(waiting)
    assert (first.topic, first.props["POP_CK"].split()[6:]) == ("T", ["0", "0"])
    put(broker, [CLIENT], "2")
    c.ack(*c.take(1))
    c.change(first)
    broker.stop()
    c = Consumer(broker.start(), topic=CLIENT, queueId=0)
    [again] = c.take(1)
    assert (again.body, again.reconsume, c.pop()) == (b"1", 1, [])
    c.ack(again)
    wait_for("the commit", lambda: c.committed() == 2)
    done(broker.call(remoting.DELETE_TOPIC, {"topic": CLIENT}))
    put(broker, [CLIENT], "345")
    assert texts(c.take(3)) == list("345")
    assert c.ask(topic="%LMQ%$T$lite").code == c.ask(topic="%LMQ%x/y").code == NO_TOPIC
    assert Consumer(lone_broker(ctx), topic=CLIENT).ask().code == NO_TOPIC


@case("denied-topic")
def denied_topic(ctx):
    """A denial follows a topic's messages through a pop of their LMQ, and into the dead letters."""
    broker = guarded.Broker(ctx, config=with_lite()).with_topics()
    entry = guarded.entry
    rights = entry("Topic:*", "All"), entry("Group:*", "All"), entry("Topic:%DLQ%G", "Sub")
    user = guarded.add_user(broker, "reader", *rights, entry("Topic:Orders", "All", "Deny"))
    fields = {
        "consumerGroup": "G",
        "topic": "%LMQ%a",
        "queueId": 0,
        "maxMsgNums": 1,
        "invisibleTime": 1,
        "pollTime": 200,
        "initMode": 0,
    }
    with broker.caller(guarded.ADMIN) as admin, broker.caller(user) as c:
        put_group(admin, retryMaxTimes=0)
        for topic in ("Other", "Orders"):
            done(admin.send(topic, topic.encode(), 0, {DISPATCH: "%LMQ%a"}))
        seen = []

        def dead_after_a_pop(client):
            seen.extend(texts(remoting.records(client.call(remoting.POP, fields).body)))
            return admin.offset(remoting.MAX_OFFSET, "%DLQ%G", 0)

        wait_for("a dead letter", lambda: dead_after_a_pop(c) == 1)
        assert [dead_after_a_pop(c) for _ in range(3)] == [1] * 3 and seen == ["Other"]
        wait_for("an account that may read it uses up its attempt", lambda: dead_after_a_pop(admin) == 2)
        assert seen == ["Other", "Orders"]
        done(c.pull("%DLQ%G", 0, 0, 1, group="G"))
        guarded.refused(c.pull("%DLQ%G", 0, 1, group="G"), "Topic:Orders is denied")


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
