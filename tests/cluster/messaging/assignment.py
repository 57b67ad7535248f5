"""Queues that the broker assigns, request modes, and the POP consumers of the SDK and the tool."""

import contextlib
import hashlib
import json
import os
import re
import subprocess
import sys
import uuid

from tests import harness
from tests.harness import HANG, Broker, NameServer, allocators, case, cluster, done, guarded, popping, tool, wait_for
from tests.harness.findings import ever_found, wait_ended, wait_found
from tests.harness.pair import TOPIC, Pair, fails, in_both_modes, succeeds
from tests.harness.raft_group import CALM, Group
from tests.harness.remoting import (
    ALL_OFFSETS,
    ASSIGNMENT,
    DELETE_GROUP,
    GET_GROUP,
    MAX_OFFSET,
    SET_MODE,
    UPDATE_GROUP,
    UPDATE_OFFSET,
)

SHORT_HOLD = {"forwarding": {"hold_ms": 300}}


def two_groups(ctx, config=None):
    namesrv = NameServer(ctx).start()
    brokers = [
        Broker(ctx, namesrv, config=harness.merged(config or {}, {"broker": {"name": name}})).start()
        for name in ("broker-a", "broker-b")
    ]
    wait_for("both are registered", lambda: namesrv.brokers("broker-a") and namesrv.brokers("broker-b"))
    return namesrv, brokers


def set_mode(broker, *mode):
    with broker.client() as c:
        done(popping.set_mode(c, *mode))


def modes(broker):
    with broker.client() as c:
        return popping.modes(c)


@case("shares")
def shares(ctx):
    """Five queues on two brokers, by each strategy and mode; the last route serves while no name server responds."""
    namesrv, (a, b) = two_groups(ctx)
    a.create_topic("T", 3)
    b.create_topic("T", 2)
    with contextlib.ExitStack() as stack:
        c = stack.enter_context(a.client())

        def told(member, **how):
            return " ".join(
                f"{broker[-1]}{queue}" for broker, queue, _ in popping.assignment(c, "g", "T", member, **how) or []
            )

        def join(*members):
            for member in members:
                popping.join(stack.enter_context(a.client()), "g", member)

        assert popping.assignment(c, "g", "T", "m1") is None
        join("m3", "m1", "m2")
        wait_for("the route of both", lambda: told("m3") == "b1")
        assert [told(m) for m in ("m1", "m2", "stranger")] == ["a0 a1", "a2 b0", ""]
        assert [told(m, strategy="AVG_BY_CIRCLE") for m in ("m1", "m2", "m3")] == ["a0 b0", "a1 b1", "a2"]
        assert popping.assignment(c, "g", "Absent", "m1") is None
        assert [told(m, strategy="CONFIG") for m in ("m1", "m2", "m3")] == ["a0 a1", "a2 b0", "b1"]
        lmq = "%LMQ%GID_a@@@d2"
        assert [popping.assignment(c, "g", lmq, m) for m in ("m1", "m2")] == [[("broker-a", 0, "PULL")], []]
        set_mode(a, "g", lmq)
        assert popping.assignment(c, "g", lmq, "m2") == [("broker-a", -1, "POP")]
        assert popping.set_mode(c, "g", "%LMQ%a=POP,+request.mode.T").code == 17

        set_mode(a, "g", "T")
        assert popping.assignment(c, "g", "T", "m2", strategy="CONFIG") == [
            ("broker-a", -1, "POP"),
            ("broker-b", -1, "POP"),
        ]
        assert told("m2", model="BROADCASTING") == "a0 a1 a2 b0 b1"
        set_mode(a, "g", "T", "POP", 1)
        assert [told(m) for m in ("m1", "m2", "m3")] == ["a0 a1 a2 b0", "a2 b0 b1", "a0 a1 b1"]
        join("m4", "m5", "m6", "m7")
        assert [told(f"m{i}") for i in range(1, 8)] == ["a0", "a1", "a2", "b0", "b1", "a0", "a1"]
        namesrv.kill()
        wait_for(
            "the broker misses the name server",
            lambda: told("m4") != "b0" or "no name server tells the route" in a.output(),
        )
        assert told("m4") == "b0"


class Members:
    """Three members of the group g on a broker with the topic T of six queues."""

    def __init__(self, ctx, stack, **config):
        self.namesrv = NameServer(ctx).start()
        self.broker = Broker(ctx, self.namesrv, config=config).start()
        self.broker.create_topic("T", 6)
        self.client = stack.enter_context(self.broker.client())
        for member in ("m1", "m2", "m3"):
            popping.join(stack.enter_context(self.broker.client()), "g", member)
        wait_for("the route", lambda: self.told() == ["01", "23", "45"])

    def told(self, strategy="AVG"):
        shares = [popping.assignment(self.client, "g", "T", member, strategy) for member in ("m1", "m2", "m3")]
        return [None if share is None else "".join(str(queue) for _, queue, _ in share) for share in shares]

    def set_group(self, *args):
        return tool("group", "set", "g", "--namesrv", self.namesrv.address, *args)


@case("allocators/bundled")
def bundled_allocator(ctx):
    """CONSISTENT_HASH needs no configuration, and takes its options from the file."""
    with contextlib.ExitStack() as stack:
        site = Members(ctx, stack)
        assert site.told("CONSISTENT_HASH") == on_ring(10)
        succeeds(
            allocators.reload(
                site.broker, {"plugin": "tenon.allocator.consistent-hash", "options": {"virtual_nodes": 3}}
            )
        )
        assert site.told("CONSISTENT_HASH") == on_ring(3) != on_ring(10)


def on_ring(points):
    def place(text):
        return hashlib.md5(text.encode()).digest()[:4]

    ring = sorted((place(f"m{m + 1}-{n}"), m) for m in range(3) for n in range(points))
    keys = [place(f"MessageQueue [topic=T, brokerName=broker-a, queueId={queue}]") for queue in range(6)]
    owners = [next((m for at, m in ring if at >= key), ring[0][1]) for key in keys]
    return ["".join(str(queue) for queue, owner in enumerate(owners) if owner == m) for m in range(3)]


@case("allocators/outside")
def outside_allocator(ctx):
    """It is chosen by the client or by the group, and is reloaded. AVG stands in if it is gone, but not if it fails."""
    standby = {"path": allocators.build(ctx.folder)}
    with contextlib.ExitStack() as stack:
        site = Members(ctx, stack, allocator=[standby])
        assert site.told("STANDBY") == ["012345", "", ""]
        fails(site.set_group("--attribute", "allocator=STANDBI"), "STANDBI", "CONSISTENT_HASH, STANDBY")
        succeeds(site.set_group("--attribute", "allocator=STANDBY"))
        assert site.told() == site.told("CONFIG") == ["012345", "", ""]
        succeeds(allocators.reload(site.broker, standby | {"options": {"active": 2}}))
        assert site.told() == ["024", "135", ""]
        set_mode(site.broker, "g", "T", "POP", 1)
        assert site.told() == ["012345", "135", "024"]
        set_mode(site.broker, "g", "T", "PULL")
        for wrong, cause in (([standby | {"options": {"active": 0}}], "must be positive"), ([standby] * 2, "keep one")):
            fails(allocators.reload(site.broker, *wrong), cause)
            assert site.told() == ["024", "135", ""]

        succeeds(allocators.reload(site.broker))
        assert site.told() == ["01", "23", "45"]
        wait_found(site.broker, "allocator_unknown", "the attribute of the consumer group g", "STANDBY")
        succeeds(site.set_group("--retries", 3))
        allocators.build(ctx.folder, "= queue;", "= queue + 1;")
        succeeds(allocators.reload(site.broker, standby))
        assert site.told()[0] is None
        wait_found(site.broker, "allocator_failing")
        wait_ended(site.broker, "allocator_unknown")
        allocators.build(ctx.folder)
        succeeds(allocators.reload(site.broker, standby))
        assert site.told() == ["012345", "", ""]
        wait_ended(site.broker, "allocator_failing")
        succeeds(site.set_group("--remove-attribute", "allocator"))
        assert site.told() == ["01", "23", "45"]


@case("allocators/unknown")
def unknown_allocator(ctx):
    """A client's strategy that the broker lacks is a finding, until the broker has it or the group names another."""
    with contextlib.ExitStack() as stack:
        site = Members(ctx, stack)
        for strategy, remedy in (
            ("BALANCED", lambda: allocators.reload(site.broker, allocators.BALANCED)),
            ("MACHINE_ROOM", lambda: site.set_group("--allocator", "BALANCED")),
        ):
            assert site.told(strategy) == site.told() == ["01", "23", "45"]
            wait_found(site.broker, "allocator_unknown", "a member of the consumer group g", strategy)
            succeeds(remedy())
            assert site.told(strategy) == site.told("BALANCED") != ["01", "23", "45"]
            wait_ended(site.broker, "allocator_unknown")


def started(ctx, *argv):
    return ctx.keep(cluster.Process(list(argv), os.path.join(ctx.folder, f"member-{uuid.uuid4()}")))


def consumer(ctx, namesrv, topic, allocator="BROKER"):
    where = ("--namesrv", namesrv.address, "-t", topic, "-g", "g")
    return started(ctx, os.path.join(cluster.BIN, "tenon"), "consume", *where, "--lines", "--allocator", allocator)


@case("allocators/sdk")
def sdk_follows(ctx):
    """C++ and C members follow the attribute. One that shares the queues itself is a finding."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv, config={"allocator": [allocators.BALANCED]}).start()
    broker.create_topic("T", 32)
    with namesrv.client() as c:
        wait_for("the route", lambda: c.route("T"))
    in_c = os.path.join(cluster.BIN, "..", "tests", "sdk_assigned")
    members = [consumer(ctx, namesrv, "T"), started(ctx, in_c, namesrv.address, "g", "T")]

    def shares_now():
        return allocators.wait_followed(broker, "g", "T", 32, lambda: [set(m.text().split()) for m in members])

    def set_group(*args):
        done = tool("group", "set", "g", "--namesrv", namesrv.address, *args)
        return succeeds(done) + done.stderr

    halves = [list(range(16)), list(range(16, 32))]
    assert shares_now() == halves
    assert "setClientRebalance(false)" in set_group("--allocator", "BALANCED")
    balanced = shares_now()
    assert balanced != halves and [len(share) for share in balanced] == [16, 16]
    assert "allocator_ignored" not in ever_found(broker)

    for remedy in (lambda member: member.stop(), lambda _: set_group("--remove-attribute", "allocator")):
        ignoring = consumer(ctx, namesrv, "T", "AVG")
        wait_found(broker, "allocator_ignored", "BALANCED of the consumer group g", "1 of 3 members")
        remedy(ignoring)
        wait_ended(broker, "allocator_ignored")


def assigns_alone(ctx, namesrv, replica, others):
    """The master's members count while it runs. Afterwards a new member gets the replica's messages."""
    with others[0].client() as at_master, replica.client() as c:
        for queue in range(4):
            done(at_master.send(TOPIC, f"kept-{queue}".encode(), queue))
            offset = {"consumerGroup": "g", "topic": TOPIC, "queueId": queue, "commitOffset": 0}
            popping.join(at_master, "g", "m")
            done(at_master.call(UPDATE_OFFSET, offset))
        wait_for("the master's assignment", lambda: popping.assignment(c, "g", TOPIC, "m"))
        wait_for("the replica has the offsets", lambda: offset_count(replica) == 4)
        wait_for("the replica has the messages", lambda: c.offset(MAX_OFFSET, TOPIC, 3) == 1)
    for node in others:
        node.kill()
    with replica.client() as c:
        popping.join(c, "g", "late")
        assert len(wait_for("the replica's assignment", lambda: popping.assignment(c, "g", TOPIC, "late"))) == 4
    member = consumer(ctx, namesrv, TOPIC)
    wait_for("the messages", lambda: all(f"kept-{queue}" in member.text() for queue in range(4)), 2 * HANG)


def offset_count(broker):
    found = re.search(rf'"{TOPIC}@g":\s*{{(.*?)}}', broker.call(ALL_OFFSETS).body.decode(), re.DOTALL)
    return found[1].count(":") if found else 0


@case("only-a-slave")
def only_a_slave(ctx):
    pair = Pair(ctx, "sync", config=SHORT_HOLD).join()
    assigns_alone(ctx, pair.namesrv, pair.slave, [pair.master])


@case("only-a-follower")
def only_a_follower(ctx):
    group = Group(ctx, config=SHORT_HOLD, **CALM).form()
    group.wait_routed()
    last, other = group.followers()
    assigns_alone(ctx, group.namesrv, group[last], [group[group.leader()], group[other]])


@case("modes")
def stored_modes(ctx):
    """Modes survive SIGKILL and updates of their group, go with it, and are checked."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv, config={"pull": {"request_mode": "POP"}}).start()
    for topic in ("T", "U"):
        broker.create_topic(topic, 1)
    set_mode(broker, "g", "T", "PULL")
    set_mode(broker, "h", "T", "POP", 3)
    done(broker.call(UPDATE_GROUP, None, b'{"groupName":"h","retryMaxTimes":2}'))
    copy = json.loads(broker.call(GET_GROUP, {"group": "h"}).body) | {"groupName": "copy"}
    done(broker.call(UPDATE_GROUP, None, json.dumps(copy).encode()))
    broker.kill()
    assert modes(broker.start()) == {("g", "T"): ("PULL", -1), ("h", "T"): ("POP", 3), ("copy", "T"): ("POP", 3)}
    done(broker.call(DELETE_GROUP, {"groupName": "h"}))
    broker.stop()
    assert ("h", "T") not in modes(broker.start())
    with broker.client() as c:
        popping.join(c, "g", "m")
        for topic, wanted in (("T", (0, "PULL")), ("U", (-1, "POP")), ("%RETRY%g", (0, "PULL"))):
            assert wait_for("a route", lambda topic=topic: popping.assignment(c, "g", topic, "m")) == [
                ("broker-a", *wanted)
            ]
        assert [popping.set_mode(c, "g", *wrong).code for wrong in (("Absent",), ("%RETRY%g",), ("T", "PUSH"))] == [
            17,
            16,
            1,
        ]
        assert {
            c.call(code, None, body).code for code in (ASSIGNMENT, SET_MODE) for body in (b"", b"[", b'{"topic":"T"}')
        } == {1}


@case("modes-of-rocketmq")
def java_file(ctx):
    """RocketMQ's file is read where a group has no mode, and kept current; a damaged one is named."""
    broker = Broker(ctx, None).start()
    broker.create_topic("T")
    set_mode(broker, "decided", "T", "PULL")
    done(broker.call(GET_GROUP, {"group": "g"}))
    path = os.path.join(broker.store, "config", "messageRequestMode.json")

    def restart_with(text):
        broker.stop()
        with open(path, "w") as f:
            f.write(text)
        return modes(broker.start())

    table = {
        "T": {
            g: {"consumerGroup": g, "mode": "POP", "popShareQueueNum": 2, "topic": "T"}
            for g in ("g", "decided", "deleted")
        }
    }
    wanted = {("g", "T"): ("POP", 2), ("decided", "T"): ("PULL", -1)}
    assert restart_with(json.dumps({"messageRequestModeMap": table})) == wanted
    with open(path) as f:
        assert {g: m["mode"] for g, m in json.load(f)["messageRequestModeMap"]["T"].items()} == {
            "g": "POP",
            "decided": "PULL",
        }
    assert restart_with('{"messageRequestModeMap":{"T') == wanted
    broker.wait_logged("request modes are not taken over")


@case("pop-state-in-rocksdb")
def rocksdb(ctx):
    """Such a store is refused, with the way out."""
    broker = Broker(ctx, None)
    os.makedirs(os.path.join(broker.store, "kvStore"))
    open(os.path.join(broker.store, "kvStore", "CURRENT"), "w").close()
    fails(
        subprocess.run(broker.argv(), capture_output=True, text=True, timeout=HANG, check=False),
        "kvStore",
        "mqadmin exportPopRecord",
    )


@case("without-the-feature")
def without(ctx):
    """The log says what is missing, and the tool too."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv, config={"plugins": {"without": ["tenon.feature.pop"]}}).start()
    broker.create_topic("T")
    assert broker.call(ASSIGNMENT).code == 3
    fails(tool("consume", "--namesrv", namesrv.address, "--pop", "-t", "T"), "no POP consumption")
    for advice in ("POP consumption is not supported without tenon.feature.pop", "setClientRebalance(true)"):
        broker.wait_logged(advice)


@in_both_modes("modes-on-a-slave")
def on_slave(ctx, mode):
    """A slave has the modes, and serves them once it is promoted."""
    pair = Pair(ctx, mode).join()
    set_mode(pair.master, "g", TOPIC, "POP", 2)
    wait_for("the slave has the mode", lambda: modes(pair.slave) == {("g", TOPIC): ("POP", 2)})
    pair.master.kill()
    succeeds(pair.slave.tool("promote", "--force"))
    with pair.slave.client() as c:
        popping.join(c, "g", "m")
        assert wait_for("a route", lambda: popping.assignment(c, "g", TOPIC, "m")) == [("broker-a", -1, "POP")]


@case("modes-in-raft")
def in_raft(ctx):
    """A follower passes the change on, and it outlives the leader."""
    group = Group(ctx).form()

    def set_at_follower():
        with group[group.followers()[0]].client() as c:
            return popping.set_mode(c, "g", TOPIC).code == 0

    wait_for("the change", set_at_follower)
    wait_for("all have it", lambda: all(modes(node) for node in group.nodes.values()))
    group[group.leader()].kill()
    assert modes(group[group.leader()]) == {("g", TOPIC): ("POP", -1)}


@case("access")
def access(ctx):
    """Only an administrator sets a mode, and a consumer needs the right to topic and group."""
    namesrv = NameServer(ctx).start()
    broker = guarded.Broker(ctx, config={"broker": {"namesrv": [namesrv.address]}}).with_topics()
    with (
        broker.caller(guarded.APP) as app,
        broker.caller(guarded.OTHER) as other,
        broker.caller(guarded.ADMIN) as admin,
    ):
        guarded.refused(popping.set_mode(app, "billing", "Orders"))
        done(popping.set_mode(admin, "billing", "Orders"))
        guarded.refused(other.call(ASSIGNMENT, None, b'{"consumerGroup":"billing","topic":"Orders","clientId":"m"}'))
        popping.join(app, "billing", "m")
        assert wait_for("a route", lambda: popping.assignment(app, "billing", "Orders", "m")) == [
            ("broker-a", -1, "POP")
        ]
        done(app.send("Orders", b"signed", 0))

    def consume(account):
        return tool(
            "consume",
            "--namesrv",
            namesrv.address,
            "--access-key",
            account[0],
            "--secret-key",
            account[1],
            "--pop",
            "-t",
            "Orders",
            "-g",
            "billing",
            "-n",
            1,
        )

    fails(consume(guarded.OTHER), "Orders")
    assert "signed" in succeeds(consume(guarded.APP))


@case("sdk")
def sdk(ctx):
    """tests/integration/sdk_pop over two broker groups, and in a namespace."""
    namesrv, _ = two_groups(ctx, {"topics": {"property_filter": True}})
    config = os.path.join(ctx.folder, "client.toml")
    for setting, parts in (("", ()), ('namespace = "shop"', ("--only", "acknowledges"))):
        with open(config, "w") as f:
            f.write(f"api_timeout_ms = 30000\n{setting}\n")
        succeeds(
            subprocess.run(
                [
                    os.path.join(cluster.BIN, "..", "tests", "sdk_pop"),
                    "--namesrv",
                    namesrv.address,
                    "--config",
                    config,
                    *parts,
                ],
                capture_output=True,
                text=True,
                timeout=5 * HANG,
                check=False,
            )
        )


@case("tool")
def consume_command(ctx):
    """`tenon consume --pop` acknowledges what it has written, goes on while a broker is away, and follows a reset."""
    namesrv, (a, b) = two_groups(ctx)
    for broker in (a, b):
        broker.create_topic("T", 1)
        with broker.client() as c:
            for n in range(3):
                done(c.send("T", f"{broker.config['broker']['name'][-1]}{n}".encode(), 0))
    with namesrv.client() as c:
        wait_for("the route of both", lambda: len((c.route("T") or {}).get("queueDatas", [])) == 2)
    argv = ["consume", "--namesrv", namesrv.address, "--pop", "-t", "T", "--json"]

    def consume(group, count, *more):
        return [json.loads(line) for line in succeeds(tool(*argv, "-g", group, "-n", count, *more)).splitlines()]

    left = consume("g", 1, "--no-ack", "--invisible", "1s")[0]["body"]
    got = consume("g", 2) + consume("g", 4)
    assert sorted(m["body"] for m in got) == ["a0", "a1", "a2", "b0", "b1", "b2"]
    assert next(m["reconsume_times"] for m in got if m["body"] == left) > 0
    fails(tool(*argv, "-g", "g", "-n", 1, "--timeout", "1s"), "0 of 1 message within")
    fails(tool(*argv, "-g", "g", "--sql", "-f", "a > 1"), "property_filter")
    with open("/dev/full", "w") as full:
        assert (
            subprocess.run(
                [os.path.join(cluster.BIN, "tenon"), *argv, "-g", "full", "--invisible", "1h"],
                stdout=full,
                stderr=subprocess.DEVNULL,
                timeout=HANG,
                check=False,
            ).returncode
            == 1
        )
    assert len(consume("full", 6)) == 6

    a.freeze()
    waiting = ctx.keep(
        cluster.Process(
            [os.path.join(cluster.BIN, "tenon"), *argv, "-g", "fifo", "--fifo"], os.path.join(ctx.folder, "output")
        )
    )
    wait_for("the messages of the other broker", lambda: '"b2"' in waiting.text())
    a.kill()
    a.start()
    wait_for("all messages", lambda: '"a2"' in waiting.text())
    wait_for(
        "a reset",
        lambda: (
            tool("group", "reset-offset", "fifo", "--namesrv", namesrv.address, "--topic", "T", "--to-start").returncode
            == 0
        ),
    )
    wait_for(
        "all messages again", lambda: all(waiting.text().count(f'"{body}"') >= 2 for body in ("a0", "a2", "b0", "b2"))
    )


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
