"""POP over remoting with RocketMQ 5: its Java client, and the messages that its broker has in flight at a takeover."""

import collections
import contextlib
import itertools
import json
import os
import shutil
import subprocess

from tests.harness import HANG, Broker, NameServer, allocators, popping, remoting, tool, wait_for
from tests.harness import cluster as clusters
from tests.harness.admin_tool import mqadmin
from tests.harness.findings import ever_found, wait_found
from tests.harness.pair import TOPIC as ORDERS
from tests.harness.pair import Pair, fails, node, succeeds, wait_tables
from tests.harness.raft_group import CALM, STEADY, Group, raft
from tests.harness.remoting import MAX_OFFSET, MEMBERS, QUERY_OFFSET, UPDATE_GROUP
from tests.harness.runner import case

from .clients import create_topic
from .messaging import lines
from .replication import JavaBroker, ToolRun
from .sdk import round_trip

TOPIC, HOUR = "Popped", 3_600_000


def send(client, topic, bodies, queues=4, **properties):
    for n, body in enumerate(bodies):
        a = client.send(topic, body.encode(), n % queues, properties)
        assert a.code == 0, (a.code, a.remark)


def committed(client, group, topic, queue):
    return int(
        client.call(QUERY_OFFSET, {"consumerGroup": group, "topic": topic, "queueId": queue}).ext.get("offset", -1)
    )


def wait_all_settled(client, group, topic, queues):
    wait_for(
        f"{group} has settled {topic}",
        lambda: all(committed(client, group, topic, q) == client.offset(MAX_OFFSET, topic, q) for q in range(queues)),
    )


def java_client(ctx, name):
    """Three consumers share one queue and retry; a dead letter; a FIFO group; an orderly listener, which this client
    never lets pop."""
    cluster = ctx.fresh()
    create_topic(cluster, TOPIC, 1)
    groups = {"shared": {}, "strict": {"retryMaxTimes": 0}, "fifo": {"consumeMessageOrderly": True}, "orderly": {}}
    c = remoting.Client(cluster.broker)
    for group, settings in groups.items():
        assert c.call(UPDATE_GROUP, None, json.dumps({"groupName": group, **settings}).encode()).code == 0
        assert popping.set_mode(c, group, TOPIC).code == 0
    send(c, TOPIC, ["first"], 1)
    send(c, TOPIC, ["failing"], 1, fail="once")
    run = ctx.client(
        name,
        "consume",
        cluster.namesrv,
        program="Popping",
        topic=TOPIC,
        member=["shared:concurrent"] * 3 + ["strict:concurrent", "fifo:single", "fifo:single", "orderly:orderly"],
    )
    run.started()

    def got(group):
        return [line for line in lines(run, "group") if line["group"] == group]

    sent = ["first", "failing"]

    def all_members_got_some():
        sent.append(f"m{len(sent)}")
        send(c, TOPIC, sent[-1:], 1)
        return len(sent) >= 40 and len({line["member"] for line in got("shared")}) == 3

    wait_for("a message for each of three members", all_members_got_some, 2 * HANG, 0.1)
    retried = [("first", 0), ("failing", 0), ("failing", 1)] + [(body, 0) for body in sent[2:]]
    once = [(body, 0) for body in sent]
    for group, wanted in (("shared", retried), ("strict", once), ("fifo", retried), ("orderly", once)):
        wait_all_settled(c, group, TOPIC, 1)
        run.until(f"the messages of {group}", lambda _, group=group, wanted=wanted: len(got(group)) >= len(wanted))
        seen = [(line["body"], line["reconsumeTimes"]) for line in got(group)]
        assert seen == wanted if group in ("fifo", "orderly") else sorted(seen) == sorted(wanted), (group, seen)
        assert {(line["topic"], line["popped"]) for line in got(group)} == {(TOPIC, group != "orderly")}, group
    assert [r.body for r in c.read_queue("%DLQ%strict", 0)] == [b"failing"]
    c.close()


for _name in ("java-5.5.0", "java-5.3.3"):
    case(f"pop-{_name}", needs=("java",), waits=True, full=_name != "java-5.5.0")(
        lambda ctx, name=_name: java_client(ctx, name)
    )


def leave_in_flight(java):
    """Pops 100 messages for an hour and acknowledges half, in every way; the same with retried ones. Returns those that
    are left."""
    for topic in (TOPIC, "Retried"):
        java.create_topic(topic)
    with java.client() as c:
        assert popping.set_mode(c, "g", TOPIC, "POP", 2).code == 0
        send(c, "Retried", [f"r{n}" for n in range(4)], 1)
        wait_for("one pop can have them all", lambda: c.offset(MAX_OFFSET, "Retried", 0) == 4)
        popping.take(c, "g", "Retried", 4, 2000)
        send(c, TOPIC, [f"m{n}" for n in range(100)])
        got = popping.take(c, "g", TOPIC, 100, HOUR)
        got[0], got[1] = (popping.change(c, m, 2 * HOUR) for m in got[:2])
        for m in got[:40:2]:
            popping.ack(c, m)
        popping.ack_batch(c, got[40::2])
        again = popping.take(c, "g", "Retried", 4, HOUR)
        for m in again[:2]:
            popping.ack(c, m)
        # Java commits this after the copies to the retry topic; without it they would rightly be repeated.
        wait_for(
            "the revive offset",
            lambda: any(
                committed(c, "CID_RMQ_SYS_REVIVE_GROUP", "rmq_sys_REVIVE_LOG_DefaultCluster", q) >= 0 for q in range(8)
            ),
        )
        return got[1::2] + again[2:]


def check_taken_over(current, left, restart):
    """They are still invisible, Java's handles work, and nothing that was acknowledged before or after comes again."""

    def visible():
        with current().client() as c:
            return [m for topic in (TOPIC, "Retried") for m in popping.pop(c, "g", topic, HOUR)]

    assert not visible()
    with current().client() as c:
        assert popping.modes(c) == {("g", TOPIC): ("POP", 2)}
        oldest = [min(m.offset for m in left if (m.topic, m.queue) == (TOPIC, q)) for q in range(4)]
        wait_for("the committed offsets go back", lambda: [committed(c, "g", TOPIC, q) for q in range(4)] == oldest)
        for m in left[:10]:
            popping.ack(c, m)
    restart()
    assert not visible()
    with current().client() as c:
        for m in left[10:]:
            popping.change(c, m, 0)
    again = []
    wait_for("the unacknowledged messages", lambda: again.extend(visible()) or len(again) >= len(left[10:]))
    assert sorted((m.body, m.reconsume) for m in again) == sorted((m.body, m.reconsume + 1) for m in left[10:])
    with current().client() as c:
        for m in again:
            popping.ack(c, m)
        wait_all_settled(c, "g", TOPIC, 4)
    restart()
    assert not visible()


def on_copy(ctx, java, **config):
    tenon = Broker(ctx, None, config=config)
    clusters.copy_store(java.store, tenon.store)
    return tenon


def take_over(ctx, version, *settings):
    """What a Java broker has popped and not seen acknowledged is taken over: by one broker, and by a Raft group."""
    java = JavaBroker(ctx, version, NameServer(ctx).start().address, *settings).start()
    left = leave_in_flight(java)
    with java.client() as c:
        send(c, "Soon", ["expires"], 1)
        popping.take(c, "g", "Soon", 1, 5000)
    java.stop()

    tenon = on_copy(ctx, java, broker={"cluster": "Renamed"}).start()
    tenon.wait_logged("taken over from RocketMQ group=g")
    with tenon.client() as c:
        for m in popping.take(c, "g", "Soon", 1, HOUR) + popping.pop(
            c, "g", "Soon", HOUR
        ):  # twice if Java retried it while it stopped
            popping.ack(c, m)
    check_taken_over(lambda: tenon, left, lambda: (tenon.kill(), tenon.start()))
    with tenon.client() as c:
        assert not popping.pop(c, "g", "Soon", HOUR)

    group = Group(ctx, **STEADY)
    clusters.copy_store(java.store, group[1].store)
    succeeds(raft(group.start()[1], "init"))

    def fail_over():
        old = group.leader()
        succeeds(raft(group[old], "transfer"))
        wait_for("another leader", lambda: group.leader() != old)
        group.settle()

    group.settle()
    check_taken_over(lambda: group[group.leader()], left, fail_over)


case("pop-takeover-5.5.0", needs=("java",), waits=True)(lambda ctx: take_over(ctx, "5.5.0"))
case("pop-takeover-5.3.3-retry-v2", needs=("java",), waits=True, full=True)(
    lambda ctx: take_over(ctx, "5.3.3", "enableRetryTopicV2=true")
)


@case("pop-there-and-back", needs=("java",), waits=True, full=True)
def there_and_back(ctx):
    """A store goes from a killed Java broker to Tenon, back, and to Tenon again; each time with messages in flight."""
    namesrv = NameServer(ctx).start().address
    java = JavaBroker(ctx, "5.5.0", namesrv, "flushConsumerOffsetInterval=3600000").start()
    java.create_topic(TOPIC)
    with java.client() as c:
        send(c, TOPIC, [f"first{n}" for n in range(8)])
        first = popping.take(c, "g", TOPIC, 8, HOUR)
    java.kill()

    tenon = on_copy(ctx, java).start()
    with tenon.client() as c:
        assert not popping.pop(c, "g", TOPIC, HOUR)
        popping.ack_batch(c, first)
        wait_all_settled(c, "g", TOPIC, 4)
        assert popping.set_mode(c, "g", TOPIC).code == 0
    tenon.stop()

    java = JavaBroker(ctx, "5.5.0", namesrv)
    clusters.copy_store(tenon.store, java.store)
    with java.start().client() as c:
        assert popping.modes(c) == {("g", TOPIC): ("POP", -1)}
        send(c, TOPIC, [f"second{n}" for n in range(8)])
        second = popping.take(c, "g", TOPIC, 8, HOUR)
    java.stop()

    with on_copy(ctx, java).start().client() as c:
        assert not popping.pop(c, "g", TOPIC, HOUR)
        for m in second:
            popping.change(c, m, 0)
        again = popping.take(c, "g", TOPIC, 8)
        assert sorted(m.body for m in again) == [f"second{n}" for n in range(8)]
        popping.ack_batch(c, again)
        wait_all_settled(c, "g", TOPIC, 4)


def migrate(ctx, java, tenon, namesrv):
    run = ToolRun(ctx, "migrate", "--broker", tenon.address, "--namesrv", namesrv.address, "--drain", "1s")
    wait_for(
        "the request to stop Java",
        lambda: "stop the Java broker now" in run.text() or run.process.process.poll() is not None,
        2 * HANG,
        0.3,
    )
    java.stop()
    assert run.process.process.wait(HANG) == 0, run.text()


@case("pop-live-migration", needs=("java",), waits=True, full=True)
def live_migration(ctx):
    """The same through a slave of the running Java broker."""
    namesrv = NameServer(ctx).start()
    java = JavaBroker(ctx, "5.5.0", namesrv.address).start()
    tenon = node(ctx, namesrv, 1, "async").start()
    left = leave_in_flight(java)
    migrate(ctx, java, tenon, namesrv)
    check_taken_over(lambda: tenon, left, lambda: (tenon.kill(), tenon.start()))


@case("pop-state-in-rocksdb", needs=("java",), waits=True, full=True)
def rocksdb(ctx):
    """A start and a migration are refused, and what they advise brings the messages over."""
    namesrv = NameServer(ctx).start()
    java = JavaBroker(
        ctx, "5.5.0", namesrv.address, "popConsumerKVServiceInit=true", "popConsumerKVServiceEnable=true"
    ).start()
    slave = node(ctx, namesrv, 1, "async").start()
    java.create_topic(TOPIC)
    with java.client() as c:
        send(c, TOPIC, [f"m{n}" for n in range(20)])
        got = popping.take(c, "g", TOPIC, 20, HOUR)
        for m in got[:10]:
            popping.ack(c, m)
        assert not popping.pop(
            c, "g", TOPIC, HOUR
        )  # in this mode only the next pop moves the committed offset past them
    fails(tool("migrate", "--broker", slave.address, "--namesrv", namesrv.address), "RocksDB", "exportPopRecord")
    for command in (("updateBrokerConfig", "-k", "popConsumerKVServiceEnable", "-v", "false"), ("exportPopRecord",)):
        mqadmin(namesrv.address, *command, "-b", java.address, version="5.5.0")
    migrate(ctx, java, slave, namesrv)
    tenon = on_copy(ctx, java)
    fails(
        subprocess.run(tenon.argv(), capture_output=True, text=True, timeout=HANG, check=False),
        "kvStore",
        "exportPopRecord",
    )
    shutil.rmtree(os.path.join(tenon.store, "kvStore"))
    for broker in (slave, tenon.start()):
        with broker.client() as c:
            for m in got[10:]:
                popping.change(c, m, 0)
            assert sorted(m.body for m in popping.take(c, "g", TOPIC, 10)) == sorted(m.body for m in got[10:])


@case("allocators-in-the-broker", needs=("java",), waits=True)
def allocators_in_the_broker(ctx):
    """Java consumers follow a bundled allocator by their strategy, and an outside one by their group."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv, config={"allocator": [{"path": allocators.build(ctx.temp("standby"))}]}).start()
    broker.create_topic(TOPIC, 8)
    wait_for("the broker", namesrv.brokers)
    succeeds(tool("group", "set", "standby", "--namesrv", namesrv.address, "--attribute", "allocator=STANDBY"))
    members = ["standby:concurrent"] * 2 + ["hashed:hash"] * 2
    run = ctx.client("java-5.5.0", "consume", namesrv.address, program="Popping", topic=TOPIC, member=members)
    run.started()
    rounds = itertools.count()

    def owners_of_a_round():
        bodies = [f"{n}-{queue}" for n in [next(rounds)] for queue in range(8)]
        with broker.client() as c:
            send(c, TOPIC, bodies, 8)

        def owners(group):
            seen = [line for line in lines(run, "group") if line["group"] == group and line["body"] in bodies]
            return sorted((line["queueId"], line["member"]) for line in seen)

        wait_for("the round", lambda: all(len(dict(owners(group))) == 8 for group in ("standby", "hashed")), 2 * HANG)
        return owners("standby"), owners("hashed")

    def wanted(group, strategy, first):
        with broker.client() as c:
            ids = sorted(json.loads(c.call(MEMBERS, {"consumerGroup": group}).body)["consumerIdList"])
            shares = [popping.assignment(c, group, TOPIC, member, strategy) or [] for member in ids]
        return sorted((queue, first + m) for m, share in enumerate(shares) for _, queue, _ in share)

    for active in (1, 2):
        succeeds(allocators.reload(broker, broker.config["allocator"][0] | {"options": {"active": active}}))
        standby = [(queue, queue % active) for queue in range(8)]
        wait_for(
            f"{active} member(s) consume",
            lambda standby=standby: owners_of_a_round() == (standby, wanted("hashed", "CONSISTENT_HASH", 2)),
            3 * HANG,
            0.5,
        )


@case("allocator-balanced", needs=("java",), waits=True)
def balanced_allocator(ctx):
    """Running Java consumers follow BALANCED after a reload has loaded it, and keep their shares over a fail-over.
    An orderly listener never asks the broker, which is a finding."""
    group = Group(ctx, **CALM).form()
    group[group.leader()].create_topic(TOPIC, 16)
    group.created.add(TOPIC)
    group.wait_routed()
    members = ["g:concurrent"] * 3 + ["own:orderly"]
    run = ctx.client("java-5.5.0", "consume", group.namesrv.address, program="Popping", topic=TOPIC, member=members)
    run.started()

    def bodies():
        seen = lines(run, "group")
        return [{line["body"] for line in seen if line["member"] == member} for member in range(3)]

    def shares():
        return allocators.wait_followed(group[group.leader()], "g", TOPIC, 16, bodies)

    by_avg = shares()
    for broker in group.nodes.values():
        succeeds(allocators.reload(broker, allocators.BALANCED))
    for name in ("g", "own"):
        succeeds(tool("group", "set", name, "--namesrv", group.namesrv.address, "--allocator", "BALANCED"))
    balanced = shares()
    assert balanced != by_avg and sorted(map(len, balanced)) == [5, 5, 6], balanced
    ignored = wait_found(group[group.leader()], "allocator_ignored", "consumer group own ")
    assert "consumer group g " not in ignored["cause"], ignored
    group[group.leader()].kill()
    assert shares() == balanced
    assert not ever_found(group[group.leader()]) & {"allocator_unknown", "allocator_failing"}


def assigned_by_a_replica(ctx, name):
    """Consumers that start while only a slave runs get all messages, also with a strategy that it lacks."""
    pair = Pair(ctx, "sync").join()
    with pair.master.client() as c:
        send(c, ORDERS, [f"m{n}" for n in range(20)])
    wait_tables(pair.slave)
    pair.master.kill()
    members = ["plain:concurrent", "odd:config"]
    run = ctx.client(name, "consume", pair.namesrv.address, program="Popping", topic=ORDERS, member=members)
    run.until("20 messages for each", lambda _: len({(m["group"], m["body"]) for m in lines(run, "group")}) == 40)
    wait_found(pair.slave, "allocator_unknown", "consumer group odd", "CONFIG")


for _name in ("java-5.5.0", "java-5.3.3"):
    case(f"assigned-by-a-replica-{_name}", needs=("java",), waits=True, full=True)(
        lambda ctx, name=_name: assigned_by_a_replica(ctx, name)
    )


@case("pop-assignment-like-java", needs=("java",), full=True)
def like_java(ctx):
    """Up to seven members of five queues get the same from both brokers."""
    told = collections.defaultdict(dict)
    for cluster in (ctx.keep(clusters.Java(ctx.temp("java"), "5.5.0").start()), ctx.fresh()):
        create_topic(cluster, TOPIC, 5)
        with contextlib.ExitStack() as stack:
            for count in range(1, 8):
                c = stack.enter_context(remoting.Client(cluster.broker))
                popping.join(c, "g", f"m{count}")
                for mode, strategy in itertools.product(
                    (("PULL", -1), ("POP", -1), ("POP", 1), ("POP", 2)), ("AVG", "AVG_BY_CIRCLE")
                ):
                    assert popping.set_mode(c, "g", TOPIC, *mode).code == 0
                    told[count, mode, strategy][cluster.kind] = [
                        [share[1:] for share in popping.assignment(c, "g", TOPIC, f"m{i + 1}", strategy)]
                        for i in range(count)
                    ]
    different = {key: both for key, both in told.items() if both["java"] != both["tenon"]}
    assert not different, different


@case("pop-sdk-on-java-5", needs=("java",), waits=True, full=True)
def sdk_on_java(ctx):
    """tests/integration/sdk_pop on the Java broker, which takes a stale handle without a word."""
    java = ctx.keep(clusters.Java(ctx.temp("java"), "5.5.0", settings=["enablePropertyFilter=true"]).start())
    for part in ("acknowledges", "redelivers", "waits", "order", "filters", "threads", "c"):
        round_trip(ctx, java, "sdk_pop", "--only", part)
