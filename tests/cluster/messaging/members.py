"""Clients that come, go and connect again: the broker follows those that are present."""

import json
import sys

from tests import harness
from tests.harness import Broker, case, done, remoting, wait_for, web
from tests.harness.raft_group import Group

SQL = {"topics": {"property_filter": True}}


def lone(ctx):
    broker = Broker(ctx, None, config=SQL).start()
    for topic in ("Orders", "Refunds"):
        broker.create_topic(topic, 1)
    return broker


def send(c, *kinds, topic="Orders"):
    end = c.offset(remoting.MAX_OFFSET, topic, 0) + len(kinds)
    for kind in kinds:
        done(c.send(topic, kind.encode(), 0, {"TAGS": kind, "kind": kind}))
    wait_for("the messages", lambda: c.offset(remoting.MAX_OFFSET, topic, 0) == end)


def start_pull(c, topic="Orders", offset=0, version=1, suspend_ms=0):
    """As a push consumer's, which leaves the filter to its heartbeat."""
    fields = {"consumerGroup": "G", "topic": topic, "queueId": 0, "queueOffset": offset, "maxMsgNums": 32}
    fields |= {"sysFlag": 2 if suspend_ms else 0, "commitOffset": 0, "suspendTimeoutMillis": suspend_ms}
    return c.start(remoting.PULL, {**fields, "subVersion": version})


def kinds_in(response):
    return [record.body.decode() for record in remoting.records(done(response).body)]


def pulled(c, **options):
    return kinds_in(c.wait(start_pull(c, **options)))


def leave(c):
    done(c.call(remoting.UNREGISTER, {"consumerGroup": "G"}))


def shown(c):
    return json.loads(done(c.call(remoting.CONSUMER_CONNECTIONS, {"consumerGroup": "G"})).body)


@case("a-canary-takes-its-subscription-along")
def canary_leaves(ctx):
    """Whether it filters by tags or by SQL, and whether or not it broadcasts."""
    broker = lone(ctx)
    with broker.client() as member, broker.client() as canary:
        send(member, "paid", "refunded", "other")
        for own, kind in (("paid", "TAG"), ("kind = 'paid'", "SQL92")):
            web.join(member, "member", "G", "Orders", own, kind=kind)
            for other, other_kind in (("refunded", "TAG"), ("kind = 'refunded'", "SQL92")):
                web.join(canary, "canary", "G", "Orders", other, "BROADCASTING", version=2, kind=other_kind)
                assert pulled(canary, version=2) == ["refunded"]
                leave(canary)
                assert pulled(member) == ["paid"], (own, other)
                group = shown(member)
                assert (group["subscriptionTable"]["Orders"]["subString"], group["messageModel"]) == (own, "CLUSTERING")


@case("a-waiting-pull-outlives-a-canary")
def waiting_pull(ctx):
    """It began under the canary's filter, and must not pass over the member's messages."""
    broker = lone(ctx)
    with broker.client() as member, broker.client() as canary:
        send(member, "other")
        web.join(member, "member", "G", "Orders", "paid")
        web.join(canary, "canary", "G", "Orders", "kind = 'refunded'", version=2, kind="SQL92")
        waiting = start_pull(member, offset=1, suspend_ms=30_000)
        shown(member)  # The broker has taken the pull by now.
        leave(canary)
        send(canary, "paid", "refunded")
        assert kinds_in(member.wait(waiting)) == ["paid"]


@case("a-release-adds-a-topic")
def new_topic(ctx):
    """The members come through a follower. The topic is the group's while one of them subscribes it."""
    group = Group(ctx).form()
    for topic in ("Orders", "Refunds"):
        group.create_topic(topic)
    group.wait_applied()
    leader, follower = group[group.leader()], group[group.followers()[0]]
    with follower.client() as old, follower.client() as new, leader.client() as c:

        def topics():
            return set(shown(c)["subscriptionTable"])

        send(c, "refunded", topic="Refunds")
        web.join(new, "new", "G", "Refunds", version=2)
        web.join(old, "old", "G", "Orders")
        wait_for("the leader has one", lambda: c.call(remoting.CONSUMER_CONNECTIONS, {"consumerGroup": "G"}).code == 0)
        wait_for("the leader has both", lambda: len(shown(c)["connectionSet"]) == 2)
        assert pulled(new, topic="Refunds", version=2) == ["refunded"]
        assert topics() == {"Orders", "Refunds"}
        new.close()
        wait_for("the topic has gone with its member", lambda: topics() == {"Orders"})


@case("a-client-connects-again")
def connects_again(ctx):
    """The broker still has the old connection. Replies and a tool's requests take the new one."""
    broker = lone(ctx)
    consumer = {"groupName": "G", "subscriptionDataSet": [{"topic": "Orders", "subString": "*"}]}
    beat = {"clientID": "one", "producerDataSet": [{"groupName": "P"}], "consumerDataSet": [consumer]}

    def reaches(c, code, fields, expected):
        with broker.client() as caller:
            call = caller.start(code, fields, b"x")
            while (request := c.read()).code != expected:
                pass
            c.socket.sendall(remoting.frame(0, opaque=request.opaque, flag=1))
            done(caller.wait(call))

    with broker.client() as first, broker.client() as second, broker.client() as third:
        for c in (first, second, third):
            done(c.call(remoting.HEARTBEAT, body=json.dumps(beat).encode()))
            reply = c.send_header("Orders", 0, {"REPLY_TO_CLIENT": "one"})
            reaches(c, remoting.SEND_REPLY, reply, remoting.PUSH_REPLY)
            reaches(c, remoting.RUNNING_INFO, {"consumerGroup": "G", "clientId": "one"}, remoting.RUNNING_INFO)


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
