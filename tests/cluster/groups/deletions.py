"""Deletions are records in the log, so every node has the same queues and tables, whatever it was told."""

import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from tests import harness
from tests.harness import Broker, NameServer, attribute_site, case, merged, packed, remoting, wait_for
from tests.harness import lite_client as lite
from tests.harness.audit import segments
from tests.harness.filtering import batch
from tests.harness.pair import GROUP, TOPIC, Pair, commit, committed, create_group, inject_faults, succeeds
from tests.harness.raft_group import Group, raft
from tests.harness.servers import shim
from tests.harness.topic_lives import (
    delete,
    found_group_on,
    put,
    served,
    serves_only_the_new,
    use_again,
    use_and_delete,
)

LITE = lite.with_lite()


def groups_of(broker):
    return remoting.java_json(broker.call(remoting.ALL_GROUPS).body.decode())["subscriptionGroupTable"]


def keep_only_the_log(broker):
    for name in ("consumequeue", "index"):
        shutil.rmtree(os.path.join(broker.store, name), ignore_errors=True)
    for name in ("manifest", "checkpoint", "queue_origins"):
        os.unlink(os.path.join(broker.store, name))


@case("before-raft-init")
def before_raft_init(ctx):
    """What a lone broker has deleted stays deleted on the followers of the group that it founds."""
    group = Group(ctx, config=LITE)
    found_group_on(group, use_and_delete)
    use_again(group)
    for i in (2, 3):
        group.transfer(i)
        assert serves_only_the_new(group[i]), served(group[i])


@case("by-rocketmq-before-raft-init")
def by_rocketmq(ctx):
    """It removes the queues of a topic, and leaves no other trace. Other topics keep their messages."""

    def as_rocketmq_does(broker):
        for topic in (TOPIC, "Kept"):
            broker.create_topic(topic)
        put(broker, 0, 2, "Kept")
        put(broker, 0, 100)
        put(broker, 100, 5, queue=1)
        with broker.client() as c:
            while len(segments(broker.store)) < 6:  # a start gives the records of the last three their entries again
                assert c.send("Kept", bytes(100_000), 1).code == 0
        put(broker, 2, 1, "Kept")
        broker.stop()
        shutil.rmtree(os.path.join(broker.store, "consumequeue", TOPIC))
        os.unlink(os.path.join(broker.store, "manifest"))
        with open(os.path.join(broker.store, "checkpoint"), "r+b") as checkpoint:
            checkpoint.seek(24)
            checkpoint.write(bytes(4096 - 24))
        assert served(broker.start(), queue=1) == []

    group = Group(ctx)
    found_group_on(group, as_rocketmq_does)
    new = put(group[group.leader()], 200, 30)
    group.settle()
    wait_for("the deletion is in the log", lambda: all(served(group[i], queue=1) == [] for i in (1, 2, 3)))
    for i in (2, 3):
        group.transfer(i)
        assert (served(group[i]), served(group[i], "Kept")) == (new, [0, 1, 2])


@case("interrupted-repair")
def interrupted_repair(ctx):
    """`tenon store repair` dies at each of its renames in turn, and a start serves the same messages."""
    broker = Broker(ctx, None, config=LITE).start()
    use_and_delete(broker)
    broker.create_topic(TOPIC)
    put(broker, 200, 30)
    lite.put(broker, "a", 4)
    repair = [os.path.join(harness.cluster.BIN, "tenon"), "store", "repair", broker.store, "--apply", "--all"]
    for renames in itertools.count():
        broker.stop()
        env = dict(os.environ, LD_PRELOAD=shim("dying_shim.c"), RENAMES=str(renames))
        ran = subprocess.run([*repair, "--index-slots=1000", "--index-items=20000"], env=env, capture_output=True)
        assert ran.returncode in (0, -signal.SIGKILL), ran.stderr
        assert serves_only_the_new(broker.start()), (renames, served(broker), served(broker, queue=1))
        if ran.returncode == 0:
            break
    assert renames > 5


@case("from-the-log-alone")
def log_alone(ctx):
    """A start and `tenon store repair` need no other file to know of a deletion."""
    broker = Broker(ctx, None, config=LITE).start()
    use_and_delete(broker)
    broker.create_topic(TOPIC)
    put(broker, 200, 30)
    lite.put(broker, "a", 4)
    shape = ("--index-slots", 1000, "--index-items", 20000)
    for repairs in (False, True):
        broker.stop()
        keep_only_the_log(broker)
        if repairs:
            succeeds(harness.tool("store", "repair", broker.store, "--apply", "--all", *shape))
            succeeds(harness.tool("store", "check", broker.store, *shape))
        assert serves_only_the_new(broker.start()), (repairs, served(broker), served(broker, queue=1))


@case("older-tables")
def older_tables(ctx):
    """A broker that dies between the record and its tables finishes the deletion at its next start."""
    broker = Broker(ctx, None).start()
    for topic in ("First", TOPIC):
        broker.create_topic(topic)
    create_group(broker)
    delete(broker, "First")
    put(broker, 0, 10)
    commit(broker, 0, 7)
    broker.stop()
    config, saved = os.path.join(broker.store, "config"), os.path.join(broker.folder, "saved")
    shutil.copytree(config, saved)
    delete(broker.start())
    broker.stop()
    shutil.rmtree(config)
    os.rename(saved, config)
    assert TOPIC not in broker.start().topics()
    broker.create_topic(TOPIC)
    assert put(broker, 10, 8) == served(broker) and not committed(broker, 0)
    with broker.client() as c:
        assert c.pull(TOPIC, 0, 0, count=3, group=GROUP).code == 0
        fields = {"consumerGroup": GROUP, "topic": TOPIC, "queueId": 0, "commitOffset": 3}
        assert c.call(remoting.UPDATE_OFFSET, fields).code == 0
    broker.stop()
    assert TOPIC in broker.start().topics() and committed(broker, 0) == 3, "a record is obeyed once"


def misses_deletions(ctx):
    """A slave that gets the log, but no tables any more. Its master deletes a topic and a group, and dies."""
    pair = Pair(ctx, "async")
    master, slave = pair.master, pair.slave
    master.create_topic("Idle")
    create_group(master)
    assert master.call(remoting.UPDATE_GROUP, body=json.dumps({"groupName": "Gone"}).encode()).code == 0
    put(master, 0, 5)
    commit(master, 0, 5)
    delete(master, "Idle")
    master.create_topic("Idle")
    pair.join()
    wait_for("the slave has the offset", lambda: committed(slave, 0) == 5)
    slave.stop()
    slave.config["broker"]["namesrv"] = []  # it asks for tables only a master that they name
    pair.configure_slave(master_address=master.address, master_ha_address=master.peer_address)
    slave.start()
    delete(master)
    delete(master, "Idle")
    assert master.call(remoting.DELETE_GROUP, {"groupName": "Gone"}).code == 0
    master.create_topic(TOPIC)
    put(master, 10, 8)
    wait_for("the slave has the log", lambda: slave.end() == master.end())
    assert slave.status().get("metadata_age_ms", -1) == -1, "it was told"
    master.kill()
    return slave


def has_obeyed(broker):
    assert served(broker) == list(range(10, 18)) and not committed(broker, 0), committed(broker, 0)
    assert "Idle" not in broker.topics() and "Gone" not in groups_of(broker) and GROUP in groups_of(broker)


@case("missed-then-promoted")
def missed_then_promoted(ctx):
    """The offsets of the deleted topic skip nothing of the new one, and what was deleted does not return."""
    slave = misses_deletions(ctx)
    succeeds(slave.tool("promote", "--force"))
    has_obeyed(slave)


def start_with_id_0(replica):
    replica.kill()
    replica.config["broker"]["id"] = 0
    for key in ("master_address", "master_ha_address"):
        del replica.config["replication"]["options"][key]
    return replica.start()


@case("missed-then-given-id-0")
def missed_then_id_0(ctx):
    """The same for a slave that is killed, and started as the master."""
    has_obeyed(start_with_id_0(misses_deletions(ctx)))


@case("log-without-tables-then-given-id-0")
def id_0_without_tables(ctx, removed=()):
    """The log alone tells of a deleted lite topic, a new topic and its compressed batch."""
    pair = Pair(ctx, "async", LITE).join()
    master, replica = lite.put_parent(pair.master), pair.slave
    wait_for("an attribute", lambda: attribute_site.change(master, packed.ATTRIBUTES, "First").code == 0, every=0.3)
    lite.put(master, "a", 1, 2, 3)
    lite.Subscriber(master, ["a"]).gets(1, 2, 3)
    wait_for("the replica has the offset", lambda: lite.with_offsets(replica) == {"a"})
    replica.stop()
    replica.config["broker"]["namesrv"] = []
    pair.configure_slave(master_address=master.address, master_ha_address=master.peer_address)
    replica.start()
    lite.delete(master, "a")
    lite.put(master, "a", 4, 5, 6, 7)
    assert attribute_site.change(master, packed.ATTRIBUTES, "Packed").code == 0
    with master.client() as c:
        assert packed.send(c, c.send_header("Packed", 0, batch=True), batch([b"x" * 99] * 2), "lz4").code == 0
    wait_for("the replica has the log", lambda: replica.end() == master.end())
    master.kill()
    replica.kill()
    for name in removed:
        Path(replica.store, name).unlink()
    lite.Subscriber(start_with_id_0(replica), ["a"]).gets(4, 5, 6, 7)
    assert replica.topics()["Packed"]["attributesInForce"] == {"batch.compression": "true"}


@case("log-without-tables-or-role-then-given-id-0")
def id_0_without_role(ctx):
    """The same if the operator also deletes the stored role, to return to the configured id."""
    id_0_without_tables(ctx, ("config/role.json", "config/role.json.bak", "role.mark"))


@case("tables-are-a-gibibyte-behind", full=True)
def far_behind(ctx):
    """A replica's tables and role are put beside a log that has a compressed batch and then 1 GiB more."""
    large = {"send": {"message_max_bytes": "5MiB"}, "storage": {"options": {"commitlog_file": "64MiB"}}}
    pair = Pair(ctx, "async", large).join()
    master, replica = pair.master, pair.slave
    wait_for("an attribute", lambda: attribute_site.change(master, packed.ATTRIBUTES, "First").code == 0, every=0.3)
    pair.settle().slave.stop()
    assert attribute_site.change(master, packed.ATTRIBUTES, "Packed").code == 0
    with master.client() as c:
        assert packed.send(c, c.send_header("Packed", 0, batch=True), batch([b"x" * 99] * 2), "lz4").code == 0
        assert {c.send(TOPIC, bytes(4_000_000), 0).code for _ in range(270)} == {0}
    role = Path(master.store, "role.mark")
    wait_for("the master notes the age of its tables", lambda: str(1 << 30) in role.read_text())
    master.stop()
    shutil.rmtree(Path(master.store, "config"))
    for path in (Path(replica.store, "config"), *Path(replica.store).glob("*.mark")):
        path.replace(Path(master.store, path.name))
    replica.config["broker"]["store_root"] = master.store
    succeeds(replica.start().tool("promote", "--force"))
    assert replica.topics()["Packed"].get("attributesInForce") == {"batch.compression": "true"}


@case("lost-with-the-master")
def lost_with_master(ctx):
    """A master whose deletion never reached its successor gets the topic back with the successor's log."""
    pair = Pair(ctx, "async", proxied=True, on_divergence="truncate").join()
    old, new = pair.master, pair.slave
    old.create_topic("First")
    delete(old, "First")  # while the slave can say that it reads deletion records
    kept = put(old, 0, 6)
    pair.settle()
    new.stop()
    old.create_topic("Other")
    put(old, 0, 1, "Other")
    delete(old)
    old.kill()
    del new.config["replication"]["options"]["master_ha_address"]
    succeeds(new.start().tool("promote", "--force"))
    kept += put(new, 6, 2)
    pair.swap()
    old.start()
    pair.settle()
    assert served(old) == kept


@case("lmqs-node-by-node")
def lmqs_node_by_node(ctx):
    """A node has the lite topics that were sent before it got multi_dispatch, and believes no producer's offsets."""
    group = Group(ctx)
    group[1].config = merged(group[1].config, LITE)
    group.form().transfer(1)
    lite.put_parent(group[1])
    lite.put(group[1], "a", 1, 2, 3)
    group.transfer(2)
    claims = {"INNER_MULTI_DISPATCH": f"%LMQ%${lite.PARENT}$a", "INNER_MULTI_QUEUE_OFFSET": "3"}
    with group[2].client() as c:
        c.send(TOPIC, b"9", 0, claims)
    group.settle()
    group[3].stop()
    group[3].config = merged(group[3].config, LITE)
    group.start().transfer(3)
    lite.put(group[3], "a", 4)
    assert lite.stored(group[3], "a") == [1, 2, 3, 4]
    group.settle()
    assert lite.stored(group[1], "a") == [1, 2, 3, 4]


@case("by-list")
def by_list(ctx):
    """A wrong list deletes nothing. A replica takes a list as it takes a single name, and follows its master."""
    pair = Pair(ctx, "async").join()
    master, replica = pair.master, pair.slave

    def ask(broker, code, **body):
        return broker.call(code, body=json.dumps(body).encode()).code

    for name in "ABC":
        master.create_topic(name)
        put(master, 0, 2, name)
        assert ask(master, remoting.UPDATE_GROUP, groupName=name) == 0
    create_group(master)
    pair.fill(4)
    commit(master, 0, 1)
    wait_for("the replica has them", lambda: "C" in replica.topics() and GROUP in groups_of(replica))
    for wrong in ([], None, "A", ["A", " "], ["A", None]):
        assert (
            ask(master, remoting.DELETE_TOPICS, topicList=wrong)
            == ask(master, remoting.DELETE_GROUPS, groupNameList=wrong)
            == 29
        ), wrong
    assert ask(master, remoting.DELETE_TOPICS, topicList=["A", "SCHEDULE_TOPIC_XXXX"]) == 29
    assert "A" in master.topics() and "A" in groups_of(master)
    assert (
        ask(replica, remoting.DELETE_GROUPS, groupNameList=["None"])
        == replica.call(remoting.DELETE_GROUP, {"groupName": "None"}).code
    )
    assert ask(replica, remoting.DELETE_TOPICS, topicList=["A"]) == 0
    assert "A" not in master.topics()
    assert ask(master, remoting.DELETE_TOPICS, topicList=["A", "B", "B", "None"]) == 0
    assert ask(master, remoting.DELETE_GROUPS, groupNameList=["A", "B", GROUP]) == 0
    assert committed(master, 0) == 1
    assert ask(master, remoting.DELETE_GROUPS, groupNameList=[GROUP], cleanOffset=True) == 0

    def has_only_c(node):
        return set("ABC") & set(node.topics()) == {*"ABC", GROUP} & set(groups_of(node)) == {"C"}

    wait_for("the replica follows", lambda: has_only_c(replica))
    master.kill()
    assert has_only_c(master.start())
    assert not committed(master, 0)


@case("clean-unused")
def clean_unused(ctx):
    """cleanUnusedTopic empties the queues on every node."""

    def leave_queues(broker):
        broker.create_topic(TOPIC)
        put(broker, 0, 3)
        broker.stop()
        for name in os.listdir(config := os.path.join(broker.store, "config")):
            if name.startswith("topics.json"):
                os.unlink(os.path.join(config, name))
        os.unlink(os.path.join(broker.store, "topics.mark"))  # or the broker lists the topic again
        broker.start()

    group = Group(ctx)
    found_group_on(group, leave_queues)
    group.call(remoting.CLEAN_UNUSED)
    group.create_topic(TOPIC)
    new = put(group[group.leader()], 10, 1)
    group.settle()
    assert [served(node) for node in group.nodes.values()] == [new] * 3


@case("on-a-full-disk")
def full_disk(ctx):
    """A deletion gets into the log although sends do not."""
    broker = Broker(ctx, NameServer(ctx).start(), config={"retention": {"disk_full_pct": 90, "round_ms": 100}})
    switch = inject_faults(broker)
    broker.start().create_topic(TOPIC)
    put(broker, 0, 3)
    switch("disk-full")
    with broker.client() as c:
        wait_for("sends are refused", lambda: c.send(TOPIC, b"0", 0).code == 14)
    end = broker.end()
    delete(broker)
    assert broker.end() > end and TOPIC not in broker.topics()


@case("after-a-rejoin")
def after_rejoin(ctx):
    """The leader can ask what all members support, as it must before the first record, although
    a member has another id in Raft than in the routes."""
    group = Group(ctx, auto_rejoin=True)
    succeeds(raft(group.start()[1], "init"))
    group.transfer(1)
    group[3].stop()
    shutil.rmtree(group[3].store)
    group[3].start()
    wait_for("it is a member", lambda: [p["id"] for p in group[1].status()["peers"]] == ["2", "103"])
    group.wait_routed()
    group.transfer(2)  # it has never asked the others
    group.wait_routed()
    fields = harness.servers.topic_fields(TOPIC) | {"attributes": "+reserve.time=1"}
    assert (answer := group[2].call(remoting.UPDATE_TOPIC, fields)).code == 0, answer.remark


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
