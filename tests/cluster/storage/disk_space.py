"""Full disks, a wrong clock and lost segments: one node's trouble costs the group nothing."""

import errno
import itertools
import json
import os
import pathlib
import re
import sys
import time

from tests.harness import Broker, case, main, tool, wait_for
from tests.harness.audit import Ledger, audit, segment_path, segments
from tests.harness.disk_image import KINDS, Disk, files_in, opened
from tests.harness.findings import wait_ended, wait_found
from tests.harness.pair import (
    GROUP,
    SEGMENT,
    SERVICE_NOT_AVAILABLE,
    TOPIC,
    Pair,
    believe_clock,
    commit,
    fails,
    in_both_modes,
    inject_faults,
    succeeds,
)
from tests.harness.raft_group import BRISK, PLUGIN, STEADY, Group, details, raft
from tests.harness.remoting import LOCK, SEND, UPDATE_OFFSET
from tests.harness.setups import wait_position_stored

FORCING = {
    "retention": {
        "round_ms": 100,
        "clean_forcibly": True,
        "disk_clean_pct": 75,
        "disk_force_pct": 85,
        "disk_full_pct": 90,
    }
}


def log_min(broker):
    return broker.status()["log"]["min"]


def keeps_all(broker, reason='has room"'):
    wait_for(f"{broker.address} decides", lambda: log_min(broker) or reason in broker.output())
    time.sleep(0.3)  # some more rounds
    assert log_min(broker) == 0, "unexpired messages are deleted"


def wait_cleaned(*brokers):
    for broker in brokers:
        wait_for(f"{broker.address} deletes segments", lambda broker=broker: log_min(broker) >= 2 * SEGMENT)


def wait_checkpoint(node):
    """Raft itself keeps the segments from its checkpoint on."""
    path = pathlib.Path(node.store, "plugins", PLUGIN, "checkpoint.copy")
    wait_for(
        "a checkpoint in the last segment",
        lambda: int.from_bytes(path.read_bytes()[20:28], "big") > node.end() - SEGMENT,
    )


def transfer(group, to):
    wait_for(
        f"node {to} leads",
        lambda: raft(group[group.leader()], "transfer", "--to", to).returncode == 0 and group.leader() == to,
    )


@case("short-raft")
def short_raft(ctx):
    """A follower that is short of room falls behind and a leader hands over; segments go only when all nodes are
    short."""
    group = Group(ctx, config=FORCING, **STEADY)
    switch = {i: inject_faults(node) for i, node in group.nodes.items()}
    group.form().fill(40, 20000)
    group.settle()
    wait_checkpoint(group[3])
    time.sleep(1)  # it tells the store once a second
    for i in (3, 1):
        switch[i]("disk-full")
        keeps_all(group[i])
        wait_for(
            "it follows", lambda i=i: details(group[i])["waiting_for"] == "space on its disk" and group.leader() != i
        )
        group.fill(4)
        switch[i]("disk-full", False)
        transfer(group, i)
        group.verify()
        transfer(group, 1)
    for i in (1, 2):
        switch[i]("disk-full")
    keeps_all(group[2], group[3].address + " has room")
    switch[3]("disk-full")
    wait_cleaned(*group.nodes.values())


def forcing_pair(ctx, mode):
    pair = Pair(
        ctx,
        mode,
        FORCING,
        before_start=lambda p: [inject_faults(p.master), inject_faults(p.slave)],
        slave_timeout_ms=3000,
    ).join()
    with pair.master.client() as c:
        for _ in range(40):
            pair.ledger.send(c, 20000)
    return pair.settle(), *pair.prepared


@in_both_modes("short")
def short_pair(ctx, mode):
    """A slave that is short of room says so and a master rejects sends; segments go only when both are short."""
    pair, at_master, at_slave = forcing_pair(ctx, mode)
    at_slave("disk-full")
    keeps_all(pair.slave)
    with pair.master.client() as c:
        pair.ledger.send(c)
    wait_found(pair.slave, "disk_full", "may stop copying messages")
    at_slave("disk-full", False)
    wait_ended(pair.slave, "disk_full")
    pair.verify()
    at_master("disk-full")
    keeps_all(pair.master)
    pair.fill(1, expect=SERVICE_NOT_AVAILABLE)
    wait_found(pair.master, "disk_full", "sends are rejected")
    pair.verify()
    at_slave("disk-full")
    wait_cleaned(pair.master, pair.slave)


@case("short-and-alone")
def short_and_alone(ctx):
    """A slave without its master deletes nothing. A master without a slave does, and the slave may then delete as
    much."""
    pair, at_master, at_slave = forcing_pair(ctx, "async")
    pair.master.kill()
    at_slave("disk-full")
    time.sleep(4)  # longer than a silent broker is waited for
    keeps_all(pair.slave, "does not say")
    pair.slave.stop()
    at_master("disk-full")
    wait_cleaned(pair.master.start())
    at_master("disk-full", False)
    pair.master.wait_logged("disk has room")
    pair.fill(40, 20000)
    at_slave("disk-full", False)
    pair.join()
    at_slave("disk-full")
    wait_cleaned(pair.slave)
    pair.slave.wait_logged(pair.master.address + " has room")
    wait_for("both have deleted as much", lambda: log_min(pair.slave) == log_min(pair.master))


@case("cost-of-forced-cleaning")
def cost(ctx):
    """A lone broker is its whole group. It logs what each consumer group has lost, and the messages that were
    waiting."""
    broker, ledger = Broker(ctx, None, config={**FORCING, "txn_check": BRISK["txn_check"]}), Ledger(TOPIC, 1)
    switch = inject_faults(broker)
    broker.start().create_topic(TOPIC)
    with broker.client() as c:
        for props in [{"DELAY": 18}] * 2 + [{"TIMER_DELAY_SEC": 3600}] * 3:
            assert c.send(TOPIC, b"later", 1, props).code == 0
        half = {"TRAN_MSG": "true", "PGROUP": "shop", "UNIQ_KEY": "T1", "CHECK_IMMUNITY_TIME_IN_SECONDS": 3600}
        assert c.send(TOPIC, b"half", 1, half, sys_flag=4).code == 0
    ledger.fill(broker, 40, 20000)
    commit(broker, 0, 5)
    assert (
        broker.call(UPDATE_OFFSET, {"consumerGroup": "Quick", "topic": TOPIC, "queueId": 0, "commitOffset": 40}).code
        == 0
    )
    switch("disk-full")
    gone = sum(r.physical < 3 * SEGMENT for r in ledger.receipts.values())
    broker.wait_logged("has overtaken")
    assert re.findall(r'has overtaken a consumer group (group="\w.* missed=[0-9]+)', broker.output()) == [
        f'group="{GROUP}" topic={TOPIC} missed={gone - 5}'
    ]
    for text in ("level=18 count=2", "scheduled messages count=3", "half messages count=1"):
        broker.wait_logged(text)


@case("clock-ahead")
def clock_ahead(ctx):
    """Segments expire only when another broker's clock agrees, and not because both have jumped."""
    config = {"retention": {"round_ms": 100, "file_reserved_hours": 1, "disk_clean_pct": 10}}
    pair = Pair(ctx, "async", config, before_start=lambda p: [inject_faults(p.master), inject_faults(p.slave)]).join()
    at_master, at_slave = pair.prepared
    pair.fill(40, 20000)
    pair.settle()
    at_slave("hour-ahead")
    keeps_all(pair.slave, "clock is ahead")
    at_master("hour-ahead")
    keeps_all(pair.master, "the clock has jumped ahead")
    assert log_min(pair.slave) == 0
    believe_clock(pair.master)
    believe_clock(pair.slave)
    wait_cleaned(pair.master, pair.slave)
    pair.slave.kill()
    assert "retention did not delete" not in pair.slave.start().output()


def wait_repaired(broker, other):
    def content(of):
        return [pathlib.Path(segment_path(of.store, start)).read_bytes() for start in (0, SEGMENT)]

    assert log_min(broker) == 0
    wait_for("the segments are back", lambda: content(broker) == content(other) and not broker.status()["damage"])


@case("lost-segment-raft")
def lost_segment_raft(ctx):
    """A node fetches its oldest segments again, and serves everything when it leads."""
    group = Group(ctx, config={"storage": {"options": {"scrub_interval": "1s"}}}, **STEADY).form()
    group.fill(40, 20000)
    group.settle()
    wait_for("checksums", lambda: int(group[3].runtime()["storeChecksumOffset"]) >= 2 * SEGMENT)
    wait_position_stored(group[3])
    group[3].kill()
    os.truncate(segment_path(group[3].store, 0), 5000)
    os.unlink(segment_path(group[3].store, SEGMENT))
    assert "the log is truncated" not in group[3].start().output()
    transfer(group, 3)
    group.fill(4)
    wait_repaired(group[3], group[1])
    assert group.verify() >= 44


@case("lost-segment-master")
def lost_segment_master(ctx):
    """Consumers of a master skip nothing while the slave that has its lost segments is away."""
    pair = Pair(ctx, "async").join()
    pair.fill(40, 20000)
    pair.settle().slave.stop()
    pair.master.stop()
    os.unlink(segment_path(pair.master.store, 0))
    os.truncate(segment_path(pair.master.store, SEGMENT), 0)
    with pair.master.start().client() as c:
        assert "damaged" in c.pull(TOPIC, 0, 0).remark
    wait_repaired(pair.master, pair.slave.start())
    pair.verify()


def fill_up(disk):
    """Until neither a block nor an empty file is to be had."""

    def until_full(step):
        try:
            for n in itertools.count():
                step(n)
        except OSError as error:
            assert error.errno == errno.ENOSPC, error

    with opened(os.path.join(disk.folder, "filler"), os.O_WRONLY | os.O_CREAT) as fd:
        for size in (1 << 24, 1 << 18, 4096, 4096):
            until_full(lambda _, size=size: os.posix_fallocate(fd, os.fstat(fd).st_size, size))
            os.fsync(fd)
    until_full(lambda n: pathlib.Path(disk.folder, f"{n:0200}").touch())


def full_start(ctx, kind, mode):
    """A broker starts on a full disk, after a stop and after a kill, and serves reads; retention makes room for
    sends."""
    disk, ledger = Disk(ctx, kind), Ledger(TOPIC)
    group = Group(ctx, 1) if mode == "raft" else None
    broker = group[1] if group else Broker(ctx, None, plugin="tenon.replication.async" if mode == "master" else None)
    disk.holds(broker)
    if group:
        group.form()
    else:
        broker.start().create_topic(TOPIC)
    ledger.fill(broker, 48, 100000)
    if group:
        wait_checkpoint(broker)
    for end in (broker.kill, broker.stop, broker.kill):
        fill_up(disk)
        end()
        fill_up(disk)
        assert audit(ledger, broker.start()) == 48
        assert "in use" in (done := tool("store", "check", broker.store)).stdout + done.stderr, done
    broker.stop()
    fill_up(disk)
    broker.config["retention"].update(round_ms=50, file_reserved_hours=0, disk_clean_pct=75)
    with broker.start().client() as c:
        wait_for("retention makes room", lambda: segments(broker.store)[0] >= 10 * SEGMENT)
        wait_for("a send succeeds", lambda: ledger.send(c, 100000).code == 0)


@case("full-upgrade")
def full_upgrade(ctx):
    """A Raft node starts on a full disk although it cannot note what its first start after an upgrade has searched."""
    disk, ledger, group = Disk(ctx, KINDS[0]), Ledger(TOPIC), Group(ctx, 1)
    disk.holds(broker := group[1])
    group.form()
    ledger.fill(broker, 8, 100000)
    wait_checkpoint(broker)
    broker.stop()
    for name in ("queue_origins", "manifest"):
        os.unlink(os.path.join(broker.store, name))
    fill_up(disk)
    assert audit(ledger, broker.start()) == 8


for variant in itertools.product(KINDS, ("lone", "master", "raft")):
    case("full-start-" + "-".join(variant))(lambda ctx, variant=variant: full_start(ctx, *variant))


@case("full-start-slave")
def full_start_slave(ctx):
    """A slave has a record for whose queue its disk had no room. It starts all the same, and builds the queue later."""
    pair, late = Pair(ctx, "async", {"storage": {"options": {"key_index": False}}}), Ledger("Late", 1)
    disk = Disk(ctx).holds(pair.slave)
    pair.master.create_topic("Late")
    pair.fill(4, 100)
    pair.join()
    fill_up(disk)
    late.fill(pair.master, 1, 100)
    pair.slave.wait_logged("consume queue cannot be written")
    wait_found(pair.slave, "storage_failed", "copies no messages")
    pair.slave.kill()
    fill_up(disk)
    assert audit(pair.ledger, pair.slave.start()) == 4
    os.unlink(os.path.join(disk.folder, "filler"))
    assert audit(late, pair.slave) == 1
    wait_ended(pair.slave, "storage_failed")


@case("failed-write-raft")
def failed_write(ctx):
    """A write to Raft's files fails and the node exits. What it finds in the page cache at its next start reaches the
    disk."""
    group = Group(ctx, 1)
    node = group[1]
    disk = Disk(ctx).holds(node)
    group.form()
    node.create_topic(TOPIC, 1000)
    group.settle()
    bodies = pathlib.Path(
        next(path for path in files_in(os.path.join(node.store, "plugins", PLUGIN)) if path.endswith(".bodies"))
    )
    with disk.failing_writes(bodies), node.client() as c:
        queues = [
            {"topic": TOPIC, "brokerName": "broker-a", "queueId": n} for n in range(1000)
        ]  # a change of several pages
        c.start(LOCK, {}, json.dumps({"consumerGroup": GROUP, "clientId": "one", "mqSet": queues}).encode())
        assert node.exit_code() > 0
    relied_on = bodies.read_bytes()
    group.start().fill(4)
    node.kill()
    disk.remount()
    assert bodies.read_bytes().startswith(relied_on), "the entry is not on the disk"
    group.start().verify()


@case("check-uncommitted-tail")
def uncommitted_tail(ctx):
    """A Raft node that has stopped cleanly has no entries for what is not committed. Only the lack of others is an
    error."""
    group = Group(ctx, 2, **STEADY).form()
    group.fill(3)
    group.settle()
    group[2].kill()
    leader = group[1]
    with leader.client() as c:
        for queue in (0, 3):
            end, last = leader.end(), details(leader)["last_index"]
            c.start(SEND, c.send_header(TOPIC, queue, {"KEYS": "tail"}), b"tail")
            wait_for(
                "the record is proposed",
                lambda end=end, last=last: leader.end() > end and details(leader)["last_index"] != last,
            )
    leader.stop()
    report = succeeds(tool("store", "check", leader.store))
    assert "units-missing" in report and "index-behind" in report, report
    with pathlib.Path(leader.store, "consumequeue", TOPIC, "0", "0" * 20).open("r+b") as f:
        f.write(bytes(20))
    fails(tool("store", "check", leader.store), "1 error,")


@case("check-index-shape")
def index_shape(ctx):
    """`tenon store check` finds the shape of the key index by itself."""
    broker = Broker(ctx, None, config={"storage": {"options": {"index_slots": 1000, "index_items": 25000}}}).start()
    broker.create_topic(TOPIC)
    with broker.client() as c:
        for n in range(50):
            assert c.send(TOPIC, b"x", 0, {"KEYS": " ".join(f"k{n}-{i}" for i in range(100))}).code == 0
    broker.stop()
    succeeds(tool("store", "check", broker.store))


if __name__ == "__main__":
    sys.exit(main(__doc__))
