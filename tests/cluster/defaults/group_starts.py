"""A consumer group that has never committed starts no later than its creation, in a queue whose first message has
expired."""

import json
import sys
from pathlib import Path

from tests.harness import case, done, grpc_site, main, remoting, wait_for
from tests.harness.pair import EXPIRING, TOPIC, Pair, expire_all_but_the_last_segment, expire_to, log_min, succeeds
from tests.harness.pop_client import Consumer, put_group, send, texts
from tests.harness.raft_group import Group
from tests.tool.support import Site, next_millisecond

NO_OFFSET = 22
CREATED = "tenonCreated1"
BEFORE = ["before"] * 3
SINCE = list("01234")


def send_past_a_segment(broker):
    send(broker, ["x" * 100_000] * 3, TOPIC)


def aged(broker):
    """Returns the end of queue 0, which has lost its first message."""
    send_past_a_segment(broker)
    expire_all_but_the_last_segment(broker)
    end = int(send(broker, BEFORE, TOPIC)[-1].ext["queueOffset"]) + 1
    next_millisecond()
    return end


def hears_no_offset(client, group, **fields):
    response = client.call(remoting.QUERY_OFFSET, {"consumerGroup": group, "topic": TOPIC, "queueId": 0, **fields})
    assert response.code == NO_OFFSET, response


def end_for(client):
    return client.offset(remoting.MAX_OFFSET, TOPIC, 0)


def start_of(broker, group):
    """As a client with CONSUME_FROM_LAST_OFFSET finds it."""
    with broker.client() as c:
        hears_no_offset(c, group)
        return end_for(c)


def popped(broker, group):
    return texts(Consumer(broker, group, TOPIC).take(1, initMode=1))


def groups_of(broker):
    return json.loads(done(broker.call(remoting.ALL_GROUPS)).body)["subscriptionGroupTable"]


def lone(ctx):
    broker = grpc_site.lone(ctx, EXPIRING)
    grpc_site.topic(broker, TOPIC, queues=1)
    return broker, aged(broker)


@case("every-protocol")
def every_protocol(ctx):
    """Neither a later change of the group nor a crash moves its creation."""
    broker, end = lone(ctx)
    for group in ("pulls", "pops", "grpc"):
        put_group(broker, group)
    done(broker.call(remoting.HEARTBEAT, body=b'{"clientID":"c","consumerDataSet":[{"groupName":"automatic"}]}'))
    send(broker, SINCE, TOPIC)
    next_millisecond()
    for group in ("pulls", "pops", "later"):
        put_group(broker, group, retryMaxTimes=3)
    broker.kill()
    broker.start()
    assert [start_of(broker, group) for group in ("pulls", "automatic", "later")] == [end, end, end + 5]
    assert (popped(broker, "pops"), popped(broker, "later")) == (["0"], ["4"])
    grpc_site.topic(broker, TOPIC, queues=1)
    assert grpc_site.connect(ctx, broker).receive_all(TOPIC, "grpc", 1)[0](4) == b"0"


@case("others-get-the-true-end")
def others(ctx):
    """Only the client that is about to start at the end is given the earlier one."""
    broker, end = lone(ctx)
    put_group(broker, "G")
    send(broker, SINCE, TOPIC)
    with broker.client() as starts, broker.client() as other:
        hears_no_offset(starts, "G")
        assert (end_for(starts), end_for(other)) == (end, end + 5)
        done(starts.pull(TOPIC, 0, end, group="G"))
        assert end_for(starts) == end + 5
    for fields in ({"setZeroIfNotFound": "false"}, {"inspects": "true"}):
        with broker.client() as c:
            hears_no_offset(c, "G", **fields)
            assert end_for(c) == end + 5, fields
    for code in (remoting.MIN_OFFSET, remoting.SEARCH_OFFSET):
        with broker.client() as seeks:
            hears_no_offset(seeks, "G")
            assert seeks.offset(code, TOPIC, 0, timestamp=1) < end and end_for(seeks) == end + 5, code


@case("groups-of-an-older-store")
def older_store(ctx):
    """They start at the end as before, also after a change."""
    broker, end = lone(ctx)
    put_group(broker, "old")
    broker.stop()
    file = Path(broker.store, "config", "subscriptionGroup.json")
    table = json.loads(file.read_text())
    del table["subscriptionGroupTable"]["old"][CREATED]
    file.write_text(json.dumps(table))
    put_group(broker.start(), "old", retryMaxTimes=3, **{CREATED: 1})
    send(broker, SINCE, TOPIC)
    assert (start_of(broker, "old"), popped(broker, "old")) == (end + 5, ["4"])


@case("two-broker-groups")
def two_broker_groups(ctx):
    """The tool creates them, by a command and by definitions. A broker group that gets one late learns its creation."""
    site = Site(ctx, ("broker-a", "broker-b"), EXPIRING)
    site("topic", "create", TOPIC, "--queues", 1)
    for broker in site.brokers:
        aged(broker)
    site("group", "set", "set")
    site("apply", "-", stdin=b"consumer_groups.applied = {}")
    put_group(site.broker, "spread")
    for broker in site.brokers:
        send(broker, SINCE, TOPIC)
    next_millisecond()
    site("group", "set", "spread")
    for group in ("set", "applied", "spread"):
        got = site.lines("consume", "-t", TOPIC, "-g", group, "--from", "last", "-n", 10)
        assert sorted(message["body"] for message in got) == sorted(SINCE * 2), group
    put_group(site.broker, "first")
    assert len(site.lines("consume", "-t", TOPIC, "-g", "first", "--from", "first", "-n", 16)) == 16


@case("failover/pair")
def pair_failover(ctx):
    pair = Pair(ctx, "async", EXPIRING).join()
    end = aged(pair.master)
    for group in ("pulls", "pops"):
        put_group(pair.master, group)
    send(pair.master, SINCE, TOPIC)
    expire_to(log_min(pair.master), pair.settle().slave)
    wait_for("the groups are copied", lambda: "pops" in groups_of(pair.slave))
    assert start_of(pair.slave, "pulls") == end
    pair.master.kill()
    succeeds(pair.slave.tool("promote", "--force"))
    assert (start_of(pair.slave, "pulls"), popped(pair.slave, "pops")) == (end, ["0"])


@case("failover/raft")
def raft_failover(ctx):
    """A member with an old route asks a follower, which passes both of its requests on."""
    group = Group(ctx, config=EXPIRING).form()
    old = group[group.leader()]
    send_past_a_segment(old)
    group.wait_applied()
    expire_to(1, *group.nodes.values())
    end = int(send(old, BEFORE, TOPIC)[-1].ext["queueOffset"]) + 1
    next_millisecond()
    for name in ("pulls", "pops"):
        put_group(old, name)
    send(old, SINCE, TOPIC)
    old.kill()
    new, follower = group[group.leader()], group[group.followers()[0]]
    new.wait_dispatched()
    assert (start_of(new, "pulls"), popped(new, "pops")) == (end, ["0"])
    with follower.client() as c:
        done(c.call(remoting.HEARTBEAT, body=b'{"clientID":"c","consumerDataSet":[{"groupName":"pulls"}]}'))
        hears_no_offset(c, "pulls")
        assert end_for(c) == end


if __name__ == "__main__":
    sys.exit(main(__doc__))
