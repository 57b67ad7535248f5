"""There is a way out of a full disk, and of an archive that is down, lost, damaged or hanging."""

import functools
import os
import pathlib
import shutil
import sys
import time

from tests import harness
from tests.harness import Broker, case, done, merged, remoting, wait_for
from tests.harness.archive_site import (
    LONG,
    SEGMENT,
    Bucket,
    expire,
    fails_with,
    lone,
    min_offset,
    read,
    report,
    restart,
    roll,
    set_topic,
)
from tests.harness.audit import Ledger, audit
from tests.harness.disk_image import Disk
from tests.harness.findings import wait_ended, wait_found
from tests.harness.pair import EXPIRING, TOPIC, Pair, inject_faults, log_min
from tests.harness.raft_group import STEADY, Group, raft
from tests.harness.web import Web

LIMITS = {"retention": {"disk_clean_pct": 75, "disk_force_pct": 85, "disk_full_pct": 90}}
WAY_OUT = "shorten the retention of archived topics"
OTHER = "Other"


def each(name, **variants):
    def register(function):
        for label, value in variants.items():
            run = functools.partial(function, variant=value)
            run.__doc__ = function.__doc__
            case(f"{name}/{label.replace('_', '-')}")(run)

    return register


def delete(master, topic=TOPIC):
    done(master.call(remoting.DELETE_TOPIC, {"topic": topic}))


def shorten(master):
    done(set_topic(master, "+reserve.time=1s"))


def send_noise(client, topic=TOPIC):
    return client.send(topic, os.urandom(100_000), 0)


def wait_expired(end, *nodes):
    wait_for(
        "the segments expire",
        lambda: all([n.call(remoting.DELETE_EXPIRED).code == 0 and log_min(n) >= end for n in nodes]),
        every=0.1,
    )


def wait_problem(broker, *words):
    wait_for(f"the problem {words}", lambda: all(word in report(broker)["problem"] for word in words), every=0.1)


def create(master, topic=TOPIC):
    wait_for("the master takes the topic", lambda: set_topic(master, LONG, topic).code == 0, every=0.2)


def flip(path):
    content = bytearray(path.read_bytes())
    content[-5] ^= 2
    path.write_bytes(content)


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
    fails_with(refused, WAY_OUT)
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
    fails_with(refused, WAY_OUT)


@case("deleted-in-an-outage")
def deleted_in_outage(ctx):
    """The log forgets the deletion before any catalog has it, and the old messages do not come back."""
    broker, bucket = lone(ctx, delete_after="200ms")
    Ledger(TOPIC).fill(broker, 40)
    expire(broker)
    objects = set(bucket.objects())
    with bucket.outage():
        Ledger(TOPIC).fill(broker, 8)
        delete(broker)
        expire(broker)
        create(broker)
        expire(broker)
        restart(broker)
        shutil.rmtree(os.path.join(broker.store, "plugins", "tenon.archive"))
        restart(broker)
        expire(broker)
        new = Ledger(TOPIC)
        new.fill(broker, 8)
        roll(broker)
        assert wait_found(broker, "archive_failing")["plugin"] == "tenon.archive"
        wait_found(broker, "archive_holds_log")
    expire(broker)
    wait_ended(broker, "archive_failing")
    wait_ended(broker, "archive_holds_log")
    assert audit(new, broker) == 8 and len(read(broker)) == 2
    wait_for("the old objects go", lambda: not objects & set(bucket.objects()))


@case("deleted-in-an-outage/more-than-a-marker-lists", full=True)
def many_deleted(ctx):
    """The others hold the log until a catalog has them."""
    broker, bucket = lone(ctx)
    topics = [f"{n:0120}" for n in range(230)]
    for topic in topics:
        done(set_topic(broker, LONG, topic, 1))
    Ledger(TOPIC).fill(broker, 4)
    expire(broker)
    with bucket.outage():
        for topic in topics:
            delete(broker, topic)
        end = roll(broker)
        roll(broker)
        for _ in range(10):
            done(broker.call(remoting.DELETE_EXPIRED))
            time.sleep(0.1)
        assert log_min(broker) < end
    expire(broker)
    assert [topic["messages"] for topic in bucket.check()["topics"]] == [4]


@each("a-directory-that-is-not-shared", same_master=False, new_master=True)
def not_shared(ctx, variant):
    """Deleting the topic frees the log of every node, also if the master cannot read the catalog."""
    group = Group(ctx, config=Bucket(ctx).config(), **STEADY)
    for node in group.nodes.values():
        node.config["storage_wrapper"] = Bucket(ctx).config()["storage_wrapper"]
    first = group[group.form().leader()]
    create(first)
    group.fill(8)
    expire(first)
    roll(first)
    other = group.followers()[0]
    wait_problem(group[other], "catalog")
    told = report(group[other])["problem"]
    assert log_min(group[other]) == 0
    if variant:
        wait_for(
            "the transfer", lambda: group.leader() == other or raft(first, "transfer", "--to", other).returncode == 0
        )
    group.call(remoting.DELETE_TOPIC, {"topic": TOPIC})
    master = group[group.leader()]
    for _ in range(2):
        expire(master, *(n for n in group.nodes.values() if n is not master))
    assert "delete the archived topics" in told, told


@case("an-entry-without-topic-or-messages")
def void_entry(ctx):
    """A round that runs in the middle of a deletion leaves one. It would keep the archive in use for ever."""
    broker, bucket = lone(ctx)
    wait_for("the catalog", bucket.catalogs)
    assert len(bucket.check()["topics"]) == 1
    expire(broker)
    broker.stop()
    for path in pathlib.Path(broker.store, "config").glob("topics.json*"):
        path.write_text(path.read_text().replace(TOPIC, OTHER).replace("reserve.time", "unknown"))
    broker.start()
    wait_for("the entry ends", lambda: not bucket.check()["topics"])


@case("a-deletion-on-a-slow-disk")
def slow_deletion(ctx):
    """Rounds run while the storage removes one queue after the other. They must not take the rest for a new topic."""
    broker, bucket = lone(ctx, queues=2, prepare=lambda b: inject_faults(b, "slow_shim.c"), upload_every="100ms")
    with broker.client() as c:
        for queue in range(2):
            done(c.send(TOPIC, b"deleted", queue))
    wait_for("the catalog", lambda: bucket.catalogs() and bucket.check()["topics"][0]["messages"] == 2)
    broker.prepared("slow-removal")
    broker.prepared("disk-slow")
    delete(broker)
    broker.prepared("disk-slow", False)
    wait_for("the entry ends", lambda: not bucket.check()["topics"])


def declare_lost(catalogs):
    catalogs.mkdir(parents=True, exist_ok=True)
    (lost := catalogs / ".lost").touch()
    return lost


@each("a-lost-archive", running=False, with_the_copy_of_its_catalog=True)
def lost_archive(ctx, variant):
    """What the log has is uploaded again; the rest is counted and skipped."""
    broker, bucket = lone(ctx, queues=1, prepare=Web)
    Ledger(TOPIC, 1).fill(broker, 5)
    expire(broker)
    ledger = Ledger(TOPIC, 1)
    ledger.fill(broker, 7)
    wait_for("the upload", lambda: "12 messages" in bucket.tool("check").stdout, every=0.3)
    catalogs = bucket.catalogs()[0].parent
    if variant:
        broker.stop()
        shutil.rmtree(os.path.join(broker.store, "plugins", "tenon.archive"))
    os.rename(bucket.files / "v1", bucket.folder / "gone")
    ledger.fill(broker.start() if variant else broker, 3)
    wait_problem(broker, "catalog/.lost")
    lost = declare_lost(catalogs)
    expire(broker)
    wait_for("the lost ones are passed over", lambda: min_offset(broker) == 5)
    assert audit(ledger, broker) == 10
    wait_for("the declaration is used up", lambda: not lost.exists())
    assert bucket.check()["topics"][0]["messages"] == 10
    if variant:
        broker.wait_logged("the catalog is declared lost")
    else:
        broker.wait_logged("objects are declared lost", "lost_messages=5")
        assert broker.prepared.scrape().one("tenon_archive_skipped_messages_total") == 5


@case("a-lost-archive/in-part")
def lost_in_part(ctx):
    """Objects that are still there stay, or are uploaded again behind the lost one."""
    broker, bucket = lone(ctx, queues=1)
    ledger = Ledger(TOPIC, 1)
    for count in (1, 2, 3):
        ledger.fill(broker, 1)
        wait_for("the upload", lambda count=count: report(broker).get("archivedObjects") == count)
        if count == 1:
            expire(broker)
    bucket.objects()[1].unlink()
    lost = declare_lost(bucket.catalogs()[0].parent)
    wait_for("the declaration is used up", lambda: not lost.exists())
    expire(broker)
    assert audit(ledger, broker) == 3 and bucket.check()["topics"][0]["messages"] == 3


@each("a-damaged-catalog", flipped=flip, cut_short=lambda path: os.truncate(path, 20))
def damaged_catalog(ctx, variant):
    """An idle master notices it, and a restore then has every message."""
    broker, bucket = lone(ctx, prepare=Web)
    ledger = Ledger(TOPIC)
    ledger.fill(broker, 8)
    expire(broker)
    for path in bucket.catalogs():
        if path.suffix != ".tmp":
            variant(path)
    broker.wait_logged("the catalog is damaged")
    broker.wait_logged("the catalog is replaced")
    assert broker.prepared.scrape().one("tenon_archive_replaced_catalogs_total") == 1
    broker.stop()
    shutil.rmtree(broker.store)
    assert (ran := bucket.tool("restore", "--store", broker.store)).returncode == 0, ran
    broker.start()
    wait_for("the catalog", lambda: report(broker).get("archivedObjects"))
    assert audit(ledger, broker) == 8


@case("a-mount-that-hangs")
def hanging_mount(ctx):
    """It is reported, a deleted topic frees the log, and the broker stops while a write and a read hang."""
    broker, bucket = lone(ctx, prepare=lambda b: (inject_faults(b, "archive_shim.c"), Web(b)))
    switch, web = broker.prepared
    create(broker, OTHER)
    ledger = Ledger(TOPIC)
    ledger.fill(broker, 8)
    expire(broker)
    switch("catalog-hangs")
    Ledger(OTHER).fill(broker, 8)
    wait_for("the put hangs", lambda: any(p.suffix == ".tmp" for p in bucket.catalogs()))
    for path in bucket.objects():
        path.unlink()
        os.mkfifo(path)
    with broker.client() as c:
        fails_with(c.pull(TOPIC, 0, 0))
    wait_problem(broker, str(bucket.location), "hangs")
    broker.wait_logged(str(bucket.location), "hangs")
    assert "hangs" in broker.runtime()["archiveProblem"] and web.scrape().one("tenon_archive_failing") == 1
    wait_found(broker, "archive_failing", "hangs")
    delete(broker, OTHER)
    expire(broker)
    broker.stop()


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
