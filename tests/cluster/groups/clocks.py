"""One wrong clock destroys nothing and ends no lease; time-outs are those that were configured."""

import concurrent.futures
import json
import os
import sys
import time
from pathlib import Path

from tests.harness import Broker, NameServer, case, cluster, done, main, merged, wait_for
from tests.harness import lite_client as lite
from tests.harness.archive_site import Bucket, min_offset, restart, set_topic
from tests.harness.audit import Ledger, audit, segment_path, segments
from tests.harness.pair import (
    GROUP,
    SERVICE_NOT_AVAILABLE,
    TOPIC,
    Pair,
    believe_clock,
    inject_faults,
    log_min,
    succeeds,
)
from tests.harness.pop_client import Consumer, numbers, put_group, send
from tests.harness.raft_group import STEADY, Group
from tests.harness.remoting import CHECK_BACK, DELETE_EXPIRED, HEARTBEAT, LOCK, MEMBERS, UPDATE_OFFSET

CLEANING = {"retention": {"round_ms": 100, "file_reserved_hours": 72, "disk_clean_pct": 10}}


def let_rounds_pass():
    """What must not happen would have by then. On a slow machine a case proves less, but does not fail."""
    time.sleep(1.5)


def ask_lock(broker, client):
    queue = {"topic": TOPIC, "brokerName": "broker-a", "queueId": 0}
    return broker.call(LOCK, body=json.dumps({"consumerGroup": GROUP, "clientId": client, "mqSet": [queue]}).encode())


def locks(broker, client):
    return bool(json.loads(done(ask_lock(broker, client)).body)["lockOKMQSet"])


def stepping(ctx, config=None):
    broker = Broker(ctx, None, config=config)
    switch = inject_faults(broker)
    return broker.start(), switch


@case("segments/follower-was-behind")
def follower_was_behind(ctx):
    """Its files are dated 100 hours back, and their records are fresh."""
    pair = Pair(ctx, "async", CLEANING, before_start=lambda p: [inject_faults(p.master), inject_faults(p.slave)]).join()
    pair.fill(40, 20000)
    pair.settle()
    for start in segments(pair.slave.store):
        os.utime(segment_path(pair.slave.store, start), (time.time() - 100 * 3600,) * 2)
    let_rounds_pass()
    assert log_min(pair.slave) == 0, "fresh messages are deleted"
    pair.master.kill()
    succeeds(pair.slave.tool("promote"))
    assert audit(pair.ledger, pair.slave) == 40


@case("segments/lone-broker-jumps-ahead")
def lone_jump(ctx):
    """Neither a restart nor a kill makes it believe the jump, but the operator can."""
    broker, switch = stepping(ctx, CLEANING)
    broker.create_topic(TOPIC)
    (ledger := Ledger(TOPIC)).fill(broker, 40, 20000)
    switch("100-hours-ahead")
    for end in (broker.stop, broker.kill, None):
        done(broker.call(DELETE_EXPIRED))
        let_rounds_pass()
        assert log_min(broker) == 0, "fresh messages are deleted"
        if end:
            end()
            broker.start()
    assert audit(ledger, broker) == 40
    broker.wait_logged("the clock has jumped ahead")
    believe_clock(broker)
    wait_for("the segments expire", lambda: log_min(broker) > 0)


@case("short-retention/leader-ahead")
def leader_ahead(ctx):
    """A node whose clock has always been an hour ahead leads for a moment. No group is moved past its messages."""
    group = Group(ctx, config=Bucket(ctx).config(), **STEADY)
    inject_faults(group[2])("hour-ahead")
    group.form()
    wait_for("the attribute", lambda: set_topic(group[1], "+reserve.time=30m", "T", 1).code == 0)
    put_group(group[1])
    send(group[1], range(50))
    first = Consumer(group[1])
    first.ack(*first.take(1))
    group.settle()
    group.transfer(2, "--force")
    let_rounds_pass()
    second = Consumer(group[2])
    second.ack(*(got := second.pop(1)))
    with group[2].client() as c:
        pulled = c.pull("T", 0, 0)
    group.transfer(1)
    wait_for("the messages are there", lambda: min_offset(group[1], "T") == 0)
    send(group[1], [50])
    third = Consumer(group[1])

    def reaches_the_end():
        got.extend(third.pop(poll=1000))
        return 50 in numbers(got)

    wait_for("the last message", reaches_the_end)
    assert sorted(numbers(got)) == list(range(1, 51)), f"the group gets {len(got) - 1} of 49"
    assert pulled.code == 0, "a pull consumer is moved on"


@case("short-retention/by-degrees")
def by_degrees(ctx):
    """A jump shortens no retention, also across a kill. It is believed once it has lasted that long."""
    broker, switch = stepping(ctx, merged(Bucket(ctx).config(), lite.with_lite()))
    put_group(lite.put_parent(broker, 1))
    retentions = {"Short": 3, "Minute": 60, "Long": 3540}
    for topic, seconds in retentions.items():
        done(set_topic(broker, f"+reserve.time={seconds}s", topic, 1))
    sent = time.monotonic()
    lite.put(broker, "a", 1)
    for topic in retentions:
        send(broker, [1], topic)
    switch("hour-ahead")
    time.sleep(3)  # The trusted time gains more than a minute.
    for end in (broker.kill, None):
        cluster.wait_for("seconds pass", lambda: min_offset(broker, "Short") == 1, 45)
        let_rounds_pass()
        assert min_offset(broker, "Minute") == 0 or time.monotonic() - sent > 59, "a fresh message has expired"
        if end:
            wait_for("the jump is stored", lambda: "jump" in Path(broker.store, "config/trustedTime").read_text())
            end()
            broker.start()
    assert lite.Subscriber(broker, ["a"]).pop(poll=20_000) or time.monotonic() - sent > 59
    restart(broker)
    wait_for("what has expired stays so", lambda: min_offset(broker, "Short") == 1)
    assert min_offset(broker, "Long") == 0


@case("short-retention/master-behind")
def master_behind(ctx):
    """Messages that a clock which is behind has stored get their retention, also over a restart."""
    broker, switch = stepping(ctx, merged(Bucket(ctx).config(), lite.with_lite()))
    done(set_topic(broker, "+reserve.time=30m", "T", 1))
    put_group(lite.put_parent(broker, 30))
    for number, behind in enumerate((True, False)):
        switch("hour-behind", behind)
        send(broker, [number])
        lite.put(broker, "a", number)
        let_rounds_pass()
    for end in (broker.kill, None):
        assert min_offset(broker, "T") == 0, "fresh messages are hidden"
        if end:
            end()
            broker.start()
            let_rounds_pass()
    assert numbers(lite.Subscriber(broker, ["a"]).pop(poll=20_000))[:1] == [0]
    broker.wait_logged("a clock that was behind")


@case("short-retention/leader-behind")
def leader_behind(ctx):
    """A node whose clock has always been an hour behind leads for a moment. The others keep what it has stored."""
    group = Group(ctx, config=Bucket(ctx).config(), **STEADY)
    inject_faults(group[2])("hour-behind")
    group.form().transfer(1, "--force")  # a founder that has heard only node 2 doubts its own clock
    wait_for("the attribute", lambda: set_topic(group[1], "+reserve.time=30m", "T", 1).code == 0)
    group.create_topic("Other")
    for leader, topic in ((1, "Other"), (2, "T"), (1, "T"), (3, "T")):
        if leader != group.leader():
            group.transfer(leader, "--force")
        send(group[leader], [1], topic)
        group.settle()
    let_rounds_pass()
    assert [min_offset(group[i], "T") for i in (1, 2, 3)] == [0, 0, 0], "fresh messages are hidden"


@case("lite-topic")
def lite_topic(ctx):
    """A jump is no idle time, and no pause between two messages."""
    broker, switch = stepping(ctx, lite.with_lite())
    put_group(lite.put_parent(broker, 59))
    lite.put(broker, "idle", 1)
    lite.put(broker, "busy", 2)
    switch("hour-ahead")
    lite.put(broker, "busy", 3)
    for name, first in (("busy", 2), ("idle", 1)):
        assert numbers(lite.Subscriber(broker, [name], client=name).pop(poll=20_000))[:1] == [first]


@case("half-message")
def half_message(ctx):
    """A jump ahead gives no transaction up, and one back puts no check-back off."""
    options = {"interval": "1s", "timeout": "100ms", "reserved": "72h"}
    broker, switch = stepping(ctx, {"txn_check": {"plugin": "tenon.txn.default", "options": options}})
    broker.create_topic(TOPIC, 1)
    with broker.client() as c:
        done(c.send(TOPIC, b"half", 0, {"TRAN_MSG": "true", "PGROUP": "Sellers", "UNIQ_KEY": "0" * 32}, sys_flag=4))
    switch("100-hours-ahead")
    let_rounds_pass()
    switch("100-hours-ahead", False)
    with broker.client() as c:
        beat = {"clientID": "seller", "producerDataSet": [{"groupName": "Sellers"}], "consumerDataSet": []}
        c.start(HEARTBEAT, body=json.dumps(beat).encode())
        while (asked := c.read()).code != CHECK_BACK:
            pass
        assert b"half" in asked.body


@case("queue-lock")
def queue_lock(ctx):
    """A step ahead ends no lock, and one back prolongs none."""
    broker, switch = stepping(ctx)
    assert locks(broker, "owner")
    switch("hour-ahead")
    assert not locks(broker, "rival"), "a rival gets a lock that is held"
    broker, switch = stepping(ctx, {"clients": {"lock_expired_ms": 1000, "lock_orphaned_ms": 1000}})
    assert locks(broker, "owner")
    switch("hour-behind")
    wait_for("the lock lapses", lambda: locks(broker, "rival"))


@case("members-and-routes")
def members_and_routes(ctx):
    """A step ahead drops no client at a broker, and no broker at a name server."""
    namesrv = NameServer(ctx)
    at_namesrv = inject_faults(namesrv)
    broker = Broker(ctx, namesrv.start(), config={"clients": {"channel_expired_ms": 60_000}})
    at_broker = inject_faults(broker)
    broker.start()
    wait_for("the route", namesrv.brokers)
    with broker.client() as c:
        consumer = {"groupName": GROUP, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING"}
        done(c.call(HEARTBEAT, body=json.dumps({"clientID": "reader", "consumerDataSet": [consumer]}).encode()))
        at_namesrv("hour-ahead")
        at_broker("hour-ahead")
        time.sleep(5.5)  # both look for silent peers within 5 s
        assert json.loads(done(c.call(MEMBERS, {"consumerGroup": GROUP})).body)["consumerIdList"] == ["reader"]
    assert "removed from the routes" not in namesrv.output()


@case("commit-timeout")
def commit_timeout(ctx):
    """Commits and locks wait for put_timeout, and a leader that gives up does not call itself a slave."""
    commit = {"consumerGroup": GROUP, "topic": TOPIC, "queueId": 0, "commitOffset": 0}
    group = Group(ctx, put_timeout="5s", **STEADY).form()
    wait_for("a first commit", lambda: group[1].call(UPDATE_OFFSET, commit).code == 0)
    for i in (2, 3):
        group[i].freeze()
    with concurrent.futures.ThreadPoolExecutor() as pool:

        def timed(call, *args):
            began = time.monotonic()
            return call(*args), time.monotonic() - began

        calls = [
            pool.submit(timed, ask_lock, group[1], "owner"),
            pool.submit(timed, group[1].call, UPDATE_OFFSET, commit),
        ]
    for i in (2, 3):
        group[i].thaw()
    for response, seconds in (call.result() for call in calls):
        assert response.code == SERVICE_NOT_AVAILABLE and "not committed in time" in response.remark, response.remark
        assert seconds > 4.9, seconds


if __name__ == "__main__":
    sys.exit(main(__doc__))
