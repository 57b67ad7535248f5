"""Broker groups in which one node has no archive."""

import time

from tests.harness import remoting
from tests.harness.archive_site import LONG, Bucket, min_offset, report, roll, set_topic
from tests.harness.attribute_site import in_force, inherit
from tests.harness.audit import audit
from tests.harness.findings import wait_found
from tests.harness.pair import TOPIC, Pair, fails, forget_strategy, log_min, succeeds, wait_state
from tests.harness.raft_group import STEADY, Group, details, raft
from tests.harness.servers import tool, wait_for

LACK = "does not support reserve.time"


def leave_archive_out(node):
    node.wrappers = node.config.pop("storage_wrapper")
    node.config["plugins"] = {"without": ["tenon.archive"]}
    forget_strategy(node)


def give_archive(node):
    node.stop()
    node.config |= {"plugins": {}, "storage_wrapper": node.wrappers}
    return node.start()


def wait_named(node, who):
    text = f"{who} {LACK}"
    wait_for(
        f"{node.address} names {who}",
        lambda: text in details(node).get("must_not_be_master", "") and text in node.output(node.logged_before),
    )


def wait_refused(group, words, *command):
    """An election may give another reason at first, but the command never passes."""

    def refused():
        fails(ran := raft(group[group.leader()], *command))
        return words in ran.stderr

    wait_for(f"{command} is refused", refused, every=0.3)


def archiving_group(ctx, count, **options):
    group = Group(ctx, count, Bucket(ctx).config(), **options).form()
    wait_for("the attribute is accepted", lambda: set_topic(group[group.leader()], LONG).code == 0, every=0.3)
    group.fill(8)
    group.settle()
    return group


def raft_joins(ctx):
    """It is neither added nor made a voter."""
    group = archiving_group(ctx, 1)
    leave_archive_out(new := group.new_node(2))
    add = "add", "--node", 2, "--address", new.start().peer_address
    wait_refused(group, f"node 2 {LACK}", *add)
    give_archive(new)
    wait_for("it is added", lambda: raft(group[1], *add).returncode == 0, every=0.3)
    group.settle()
    new.stop()
    leave_archive_out(new)
    new.start()
    wait_named(group[1], "node 2")
    wait_refused(group, f"node 2 {LACK}", "promote", "--node", 2)
    assert set_topic(group[1], "-reserve.time").code == 0
    succeeds(raft(group[1], "promote", "--node", 2))


def raft_rejoins(ctx):
    """With auto_rejoin, a node that has lost its disk stays outside."""
    group = archiving_group(ctx, 3, auto_rejoin=True, **STEADY)
    group[3].stop()
    group[3].config["broker"]["store_root"] = ctx.temp("empty")
    leave_archive_out(group[3])
    group[3].start()
    wait_named(group[1], "node 103")
    group.fill(8)
    assert "103" not in details(group[1])["learners"] + details(group[1])["voters"]
    give_archive(group[3])
    wait_for("it rejoins", lambda: details(group[1])["voters"] == "1,2,103")


def raft_goes_back(ctx):
    """A voter counts for the majority, but gets no vote, even if its log is the longest."""
    group = archiving_group(ctx, 3)
    group[3].stop()
    leave_archive_out(group[3])
    group.start()
    for i in (1, 2):
        wait_named(group[i], "node 3")
    wait_for(
        "the tool warns",
        lambda: LACK in (ran := tool("--namesrv", group.namesrv.address, "cluster", "status")).stdout + ran.stderr,
        every=0.3,
    )
    wait_refused(group, f"node 3 {LACK}", "transfer", "--to", 3)
    group[2].stop()
    group.fill(8)
    group[1].stop()
    wait_named(group[2].start(), "node 3")
    time.sleep(4)  # two of its elections at least
    wait_for("node 2 says why it waits", lambda: f"node 3 {LACK}" in details(group[2])["waiting_for"])
    assert not group.find_leader()
    assert "elected leader" not in group[3].output(group[3].logged_before)
    give_archive(group[3])
    group.verify()
    wait_for("nobody is named", lambda: "must_not_be_master" not in details(group[2]))


def pair_joins(ctx):
    """A slave takes the log, but not over. A master that goes back is named by its slave."""
    pair = Pair(ctx, "sync", Bucket(ctx).config())
    assert set_topic(pair.master, LONG).code == 0
    leave_archive_out(pair.slave)
    pair.slave.start()
    wait_named(pair.master, f"the replica {pair.slave.address}")
    pair.slave.wait_logged(LACK)
    wait_for(
        "the tool warns",
        lambda: (
            "must not become master" in tool("--json", "--namesrv", pair.namesrv.address, "cluster", "status").stdout
        ),
    )
    wait_state(pair.master, "in-sync")
    pair.fill(8)
    fails(pair.master.tool("demote"), LACK)
    pair.master.stop()
    fails(pair.slave.tool("promote"), "not promoted")
    assert pair.slave.status()["metadata_age_ms"] == -1
    pair.master.start()
    give_archive(pair.slave)
    pair.settle()
    assert "must_not_be_master" not in details(pair.master)
    pair.master.stop()
    leave_archive_out(pair.master)
    wait_named(pair.slave, f"the master {pair.master.start().address}")
    assert audit(pair.ledger, pair.slave) == 8
    wait_found(pair.slave, "member_unfit", LACK)
    wait_found(pair.slave, "features_differ", "tenon.archive")


def assert_no_floor(master, slave):
    """The topic has two messages in each queue, and attributes that the master ignores."""
    wait_for(
        "the slave has the attributes",
        lambda: "reserve.time" in slave.topics().get(TOPIC, {}).get("attributes", {}),
        every=0.3,
    )
    end = roll(master)
    wait_for(
        "its segments expire",
        lambda: slave.call(remoting.DELETE_EXPIRED).code == 0 and log_min(slave) >= end and min_offset(slave) == 2,
        every=0.2,
    )
    assert not in_force(slave) and not report(slave)["archived"] and "must_not_be_master" not in details(slave)


def no_floor(ctx):
    """The slave of a master without the archive waits for no upload."""
    pair = Pair(ctx, "async", Bucket(ctx).config(), before_start=lambda p: leave_archive_out(p.master))
    pair.master.stop()
    inherit(pair.master, TOPIC, {"reserve.time": "9600", "cleanup.policy": "COMPACTION"})
    pair.master.start()
    pair.join().fill(8)
    assert_no_floor(pair.master, pair.slave)


SCENARIOS = {
    run.__name__.replace("_", "-"): run for run in (raft_joins, raft_rejoins, raft_goes_back, pair_joins, no_floor)
}
