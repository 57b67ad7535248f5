"""A full disk with archived topics: a deletion or a shorter retention frees it."""

import os
import pathlib
import shutil
import sys
import time

from tests import harness
from tests.cluster.archive.support import OTHER, create, delete, each, wait_problem
from tests.harness import Broker, case, done, merged, remoting, wait_for
from tests.harness.archive_site import (
    SEGMENT,
    Bucket,
    expire,
    fails_with,
    lone,
    report,
    roll,
    set_topic,
)
from tests.harness.audit import Ledger, audit
from tests.harness.disk_image import Disk
from tests.harness.findings import wait_ended, wait_found
from tests.harness.pair import EXPIRING, TOPIC, Pair, inject_faults, log_min
from tests.harness.raft_group import STEADY, Group

LIMITS = {"retention": {"disk_clean_pct": 75, "disk_force_pct": 85, "disk_full_pct": 90}}
WAY_OUT = "shorten the retention of archived topics"


def shorten(master):
    time.sleep(1)  # Younger objects would expire only once there is room, and then wait for delete_after.
    done(set_topic(master, "+reserve.time=1s"))


def send_noise(client, topic=TOPIC):
    return client.send(topic, os.urandom(100_000), 0)


def wait_expired(end, *nodes):
    wait_for(
        "the segments expire",
        lambda: all([n.call(remoting.DELETE_EXPIRED).code == 0 and log_min(n) >= end for n in nodes]),
        every=0.1,
    )


@each("the-archive-fills-the-store", shortened=shorten, deleted=delete)
def fills_store(ctx, variant):
    """Room comes back at once, not after delete_after."""
    wrapper = {"plugin": "tenon.archive", "options": {"upload_every": "1h"}}
    broker = Broker(ctx, None, config=merged(merged(EXPIRING, LIMITS), {"storage_wrapper": [wrapper]}))
    disk = Disk(ctx, megabytes=24).holds(broker)
    create(broker.start())
    broker.create_topic(OTHER)
    with broker.client() as c:
        while report(broker).get("archivedBytes", 0) < 8 << 20:
            for _ in range(10):
                done(send_noise(c))
            wait_expired(broker.end() // SEGMENT * SEGMENT, broker)
        usage = shutil.disk_usage(disk.folder)
        pathlib.Path(disk.folder, "ballast").write_bytes(bytes(usage.free - (usage.used + usage.free) // 25))
        refused = wait_for("sends are rejected", lambda: (a := c.send(OTHER, b"x", 0)).code == 14 and a)
        assert WAY_OUT in wait_found(broker, "archive_rejects_sends", "has the archive on it")["remedy"]
        variant(broker)
        wait_for("room comes back", lambda: shutil.disk_usage(disk.folder).free > 8 << 20)
        wait_for("sends are accepted", lambda: c.send(OTHER, b"x", 0).code == 0)
    wait_ended(broker, "archive_rejects_sends")
    fails_with(refused, "mostly with other files than its commit log")
    broker.wait_logged("has the archive on it", WAY_OUT)


@case("the-archive-fills-its-own-disk")
def fills_own_disk(ctx):
    """Objects leave room for the catalog that deletes others."""
    disk = Disk(ctx, megabytes=12)
    broker, _ = lone(ctx, location=disk.folder + "/archive", delete_after="200ms")
    create(broker, OTHER)
    with broker.client() as c:
        while not report(broker)["problem"]:
            before = report(broker).get("archivedBytes", 0)
            for _ in range(5):
                done(send_noise(c))
            wait_for(
                "an upload", lambda b=before: (now := report(broker))["problem"] or now.get("archivedBytes", 0) > b
            )
    wait_problem(broker, WAY_OUT)
    ledger = Ledger(OTHER)
    ledger.fill(broker, 8)
    delete(broker)
    expire(broker)
    assert audit(ledger, broker) == 8
    wait_for("room comes back", lambda: (usage := shutil.disk_usage(disk.folder)).free > usage.total // 2)


def faulty_raft(ctx, config):
    group = Group(ctx, config=config, **STEADY)
    switches = {n: inject_faults(n) for n in group.nodes.values()}
    return group, group[group.form().leader()], switches


def full_followers(ctx, config):
    group, leader, switches = faulty_raft(ctx, config)
    return group, leader, {n: switch for n, switch in switches.items() if n is not leader}


def faulty_pair(ctx, config):
    pair = Pair(ctx, "async", config, before_start=lambda p: [inject_faults(p.master), inject_faults(p.slave)]).join()
    return pair, pair.master, dict(zip((pair.master, pair.slave), pair.prepared, strict=True))


@each("full-disks", raft=faulty_raft, raft_followers=full_followers, pair=faulty_pair)
def full_disks(ctx, variant):
    """A deletion reaches replicas that are above their limit, and so does the marker once the archive is back."""
    bucket = Bucket(ctx)
    group, master, switches = variant(ctx, merged(bucket.config(), LIMITS))
    nodes = {master, *switches}
    gone, kept = Ledger(OTHER), Ledger(TOPIC)
    for ledger, topic in ((gone, OTHER), (kept, TOPIC)):
        create(master, topic)
        ledger.fill(master, 4)
    expire(master, *(nodes - {master}))
    with bucket.outage():
        gone.fill(master, 4)
        first_end = roll(master)
        kept.fill(master, 4)
        second_end = roll(master)
        roll(master)
        group.settle()
        for switch in switches.values():
            switch("disk-full")
        for node in switches:
            node.wait_logged("disk is full")
        if master not in switches:
            master.wait_logged("no majority of the group has room")
        master = group[group.leader()] if isinstance(group, Group) else master
        with master.client() as c:
            refused = c.send(TOPIC, b"x", 0)
        assert all(log_min(n) < first_end for n in nodes)
        delete(master, OTHER)
        wait_expired(first_end, *nodes)
        assert all(log_min(n) < second_end for n in nodes)
    wait_expired(second_end, *nodes)
    for node in nodes:
        assert audit(kept, node) == 8
    fails_with(refused, "disk is 97% full" if master in switches else "no majority of the broker group has room")


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
