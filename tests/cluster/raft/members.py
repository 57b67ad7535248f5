"""Forming a Raft group, changing its members, and the ways into and out of it."""

import json
import os
import shutil

from tests.harness import Broker, NameServer, case, cluster, merged, tool, wait_for
from tests.harness.audit import audit, read_all, segment_path, segments
from tests.harness.findings import wait_ended, wait_found, wait_sound
from tests.harness.pair import SERVICE_NOT_AVAILABLE, TOPIC, fails, forget_strategy, refuses_to_start, succeeds
from tests.harness.raft_group import CALM, PLUGIN, STEADY, Group, Traffic, details, raft


def wait_says(broker, words):
    wait_for(f"the node waits for '{words}'", lambda: words in details(broker)["waiting_for"])


def wipe(broker):
    broker.kill()
    shutil.rmtree(broker.store)


def join(group, i, at):
    node = group[i].start()
    succeeds(raft(at, "add", "--node", i, "--address", node.peer_address))
    succeeds(raft(at, "promote", "--node", i))


@case("members-init")
def init(ctx):
    """Empty directories form no group and say what they wait for; init against any node does, once."""
    group = Group(ctx, **STEADY)
    group[1].start()
    group[2].start()
    wait_says(group[2], f"`tenon raft init`; no contact with node 3 at {group[3].peer_address}")
    group[2].wait_logged("waits for `tenon raft init`")
    fails(raft(group[2], "init"), "no contact with node 3")
    group[3].start()
    with group[2].client() as c:
        assert c.send("TBW102", b"early", 0).code == SERVICE_NOT_AVAILABLE
    assert [details(group[i])["state"] for i in (1, 2, 3)] == ["waiting"] * 3 and 0 not in group.namesrv.brokers()
    succeeds(raft(group[2], "init"))
    assert group.leader() == 2
    for i in (1, 2):
        fails(raft(group[i], "init"), "already belongs to a group")
    group.create_topic(TOPIC)
    group.wait_routed()
    group.fill(600)
    assert group.verify() == 600
    with group[1].client() as c:
        assert group.ledger.send(c).code == 0, "a follower forwards"
    assert group.verify() == 601
    wait_for(
        "both are in sync",
        lambda: (
            [(p["id"], p["state"], p["lag_bytes"]) for p in group[2].status()["peers"]]
            == [("1", "in-sync", 0), ("3", "in-sync", 0)]
        ),
    )
    assert "1,2,3" in succeeds(raft(group[1], "status"))
    fails(group[1].tool("promote"))


@case("members-options")
def options(ctx):
    """Wrong options, and a store of another node, end the start with the reason."""
    good = {"node": 1, "peers": ["1@127.0.0.1:1"]}
    for wrong, words in (
        ({"node": 0}, "from 1 to 65535"),
        ({"node": 2}, "must include this node"),
        ({"peers": []}, "must list 1 to 32"),
        ({"peers": ["127.0.0.1:1"]}, "not ID@HOST:PORT"),
        ({"peers": ["1@127.0.0.1:1", "1@127.0.0.1:2"]}, "repeats"),
        ({"election_timeout": "60ms"}, "four heartbeats"),
        ({"listen": "127.0.0.1"}, "HOST:PORT"),
    ):
        refuses_to_start(Broker(ctx, None, 0, PLUGIN, dict(good, **wrong)), words, "broker.toml:")
    group = Group(ctx, 1).form()
    group.fill(3)
    twin = Broker(ctx, None, 0, PLUGIN, group[1].config["replication"]["options"])
    refuses_to_start(twin, "cannot listen for Raft peers")
    group[1].stop()
    group[1].config = merged(
        group[1].config, {"replication": {"options": {"node": 2, "peers": [f"2@{group[1].peer_address}"]}}}
    )
    refuses_to_start(group[1], "belongs to Raft node 1")


@case("members-change")
def change(ctx):
    """A fourth node joins and copies the whole log while the group serves; then it leads, and the first is removed."""
    group = Group(ctx, **STEADY).form()
    group.fill(400, 3000)
    producer = group.produce()
    new = group.new_node(4)
    fails(raft(group[1], "add", "--node", 4, "--address", new.peer_address), "no contact with node 4")
    wait_says(new.start(), "`tenon raft add` of node 4")
    fails(raft(new, "init"), "already belongs to a group")
    fails(raft(group[1], "add", "--node", 5, "--address", new.peer_address), "the node at that address is 4")
    fails(raft(group[1], "promote", "--node", 4), "add it first")
    succeeds(raft(group[2], "add", "--node", 4, "--address", new.peer_address))
    wait_for("it is a learner", lambda: details(new)["state"] == "learner")
    fails(raft(group[1], "transfer", "--to", 4), "is no voter")
    succeeds(raft(group[3], "promote", "--node", 4))
    fails(raft(group[1], "remove", "--node", 1), "is the leader")
    wait_for("it is a voter", lambda: details(new)["state"] == "follower")
    succeeds(raft(group[1], "transfer", "--to", 4))
    assert group.leader() == 4
    succeeds(raft(new, "remove", "--node", 1))
    group[1].stop()
    wait_says(group[1].start(), "was removed from the group")
    fails(raft(new, "add", "--node", 1, "--address", group[1].peer_address), "never used again")
    group[1].stop()
    group.ledger.wait_for_more(20)
    producer.stop()
    assert details(new)["voters"] == "2,3,4"
    group.verify()


@case("members-wiped-node")
def wiped_node(ctx):
    """A wiped voter does not count under its old id, and is replaced under a new one."""
    group = Group(ctx, **CALM).form()
    group.fill(50)
    wipe(group[3])
    wait_says(group[3].start(), "must not vote under its old id")
    fails(raft(group[3], "init"))
    group[2].kill()
    wait_says(group[1], "a majority")
    wait_for("it is no master", lambda: group[1].status()["role"] == "slave")
    assert group.find_leader() is None and group[3].end() == 0
    group[2].start()
    group[3].stop()
    group.settle()
    wait_found(group[group.leader()], "replica_out_of_sync", "replica 3")
    succeeds(raft(group[1], "remove", "--node", 3))
    del group.nodes[3]
    group.new_node(4)
    join(group, 4, group[1])
    group.fill(10)
    group.verify()
    wait_sound(*group.nodes.values())


@case("members-lost-majority")
def lost_majority(ctx):
    """force-alone brings a survivor back with all it had; a former member that returns is not heard until it is
    wiped."""
    group = Group(ctx, **CALM).form()
    group.fill(300)
    group.settle()
    fails(raft(group[3], "force-alone", "--confirm"), "in contact with a leader")
    group[1].kill()
    group[2].kill()
    wait_says(group[3], "no contact with node 1")
    wait_says(group[3], "node 2 at")
    wait_found(group[3], "no_master", "no contact with node 1")
    fails(raft(group[3], "force-alone"), "confirm")
    succeeds(raft(group[3], "force-alone", "--confirm"))
    wait_ended(group[3], "no_master")
    group.fill(10)
    wait_says(group[1].start(), "another Raft group")
    group[3].wait_logged("another Raft group")
    for i in (1, 2):
        wipe(group[i])
        join(group, i, group[3])
    group.settle()  # the two can elect only once they know that they are voters
    group[3].kill()
    group.fill(10)
    group.verify()


@case("members-rolling-restart", alone=True)
def rolling_restart(ctx):
    """Each node in turn is stopped while it leads. It hands over, so no send of our SDK fails and no election timeout
    passes."""
    group = Group(ctx, **STEADY).form()
    traffic = Traffic(group, "sdk", "plain")
    for _ in range(3):
        traffic.wait_for_more(20)
        leader = group[group.leader()]
        leader.stop()
        traffic.wait_for_more(20)
        leader.start()
        wait_for(
            "all are in sync", lambda: [p["state"] for p in group[group.leader()].status()["peers"]] == ["in-sync"] * 2
        )
    traffic.stop_sending()
    with open(traffic.errors) as errors:
        assert all(line["ok"] for line in traffic.sends()), errors.read()
    assert details(group[group.leader()])["term"] == "5"
    group.settle()
    stored = {r.body.decode() for queue in read_all(group[group.leader()].address, traffic.topic) for r in queue}
    assert stored == set(traffic.acknowledged())


@case("members-plain-store")
def plain_store(ctx):
    """A plain store becomes the first member; init never overrules it; a stopped member is a plain store again."""
    group = Group(ctx)
    first = group[2]
    replicated = first.config.pop("replication")
    first.start().create_topic(TOPIC)
    group.ledger.fill(first, 700, 1000)
    first.stop()
    first.config["replication"] = replicated
    group.start()
    fails(raft(group[1], "init"), "node 2 holds messages")
    succeeds(raft(first, "init"))
    wait_for("all are voters", lambda: details(group[3])["voters"] == "1,2,3")
    group.fill(10)
    group.verify()
    first.kill()
    group.fill(10)
    group.verify()

    last = group[3]
    last.stop()
    replicated = last.config.pop("replication")
    forget_strategy(last)
    audit(group.ledger, last.start())
    group.ledger.fill(last, 4)
    last.stop()
    last.config["replication"] = replicated
    refuses_to_start(last, "written to outside the Raft group")
    del last.config["replication"]
    audit(group.ledger, last.start())


@case("members-java-opens-the-store", needs=("java",))
def java_opens_the_store(ctx):
    """The official broker serves the directory of a stopped follower."""
    group = Group(ctx, config={"storage": {"options": {"queue_file_bytes": 6000000}}}, **STEADY).form()
    group.fill(400)
    group.verify()
    group[3].stop()
    java = cluster.Java(
        ctx.temp("java"),
        namesrv=NameServer(ctx).start().address,
        settings=[
            "mappedFileSizeCommitLog=262144",
            "maxHashSlotNum=1000",
            "maxIndexNum=20000",
            "diskMaxUsedSpaceRatio=95",
            "cleanFileForciblyEnable=false",
        ],
    )
    shutil.move(group[3].store, java.store)
    ctx.keep(java.start())
    java.address = java.broker
    assert audit(group.ledger, java) == 400


@case("members-two-groups")
def two_groups(ctx):
    """Two groups under two broker names share a topic's queues, and one goes on while the other has no majority."""
    one = Group(ctx, **CALM).form()
    two = Group(ctx, config={"broker": {"name": "broker-b"}}, namesrv=one.namesrv, **STEADY).form()
    two.create_topic("Trafficsdk")
    one.create_topic("Trafficsdk")
    with one.namesrv.client() as c:
        wait_for("both are in the route", lambda: len((c.route("Trafficsdk") or {}).get("queueDatas", ())) == 2)
    traffic = Traffic(one, "sdk", "plain")
    traffic.wait_for_more(80)
    for i in (one.leader(), one.followers()[0]):
        one[i].kill()
    traffic.wait_for_more(40)
    traffic.stop_sending()
    one.start().settle()
    two.settle()
    stored = [
        {r.body.decode() for queue in read_all(g[g.leader()].address, traffic.topic) for r in queue} for g in (one, two)
    ]
    assert len(stored[0]) >= 20 and len(stored[1]) >= 60 and set(traffic.acknowledged()) <= stored[0] | stored[1]


@case("members-imported-dledger-store")
def imported_dledger_store(ctx):
    """What `tenon store import-dledger` makes of a Java DLedger node becomes the first member."""
    data, unpacked = os.path.join(cluster.ROOT, "tests", "data", "store", "dledger"), ctx.temp("dledger")
    with open(os.path.join(data, "expected.json"), encoding="utf-8") as f:
        expected = json.load(f)
    shutil.unpack_archive(os.path.join(data, "store.tar.gz"), unpacked)
    group = Group(ctx, **STEADY)
    succeeds(tool("store", "import-dledger", os.path.join(unpacked, "store"), "--to", group[1].store))
    segment_bytes = os.path.getsize(segment_path(group[1].store, segments(group[1].store)[0]))
    for node in group.nodes.values():
        node.config["storage"]["options"] = {"commitlog_file": f"{segment_bytes}B"}
        node.config["send"]["message_max_bytes"] = "16KiB"
    succeeds(raft(group.start()[1], "init"))
    wait_for("all are voters", lambda: details(group[3])["voters"] == "1,2,3")
    group.settle()
    succeeds(raft(group[1], "transfer", "--to", 3))
    assert group.leader() == 3 and expected["queues"]
    with group[3].client() as c:
        for q in expected["queues"]:
            wanted = [
                m["queueOffset"]
                for m in expected["messages"]
                if (m["topic"], m["queueId"]) == (q["topic"], q["queueId"])
            ]
            assert [r.offset for r in c.read_queue(q["topic"], q["queueId"])] == wanted
            assert int(c.send(q["topic"], b"goes on", q["queueId"]).ext["queueOffset"]) == q["maxOffset"]
