"""tenon.archive over kills, power cuts, fail-overs and the loss of all nodes: every acknowledged message is audited
after its segment is gone."""

import functools
import itertools
import os
import random
import shutil
import sys
import time

from tests import harness
from tests.harness import Broker, case, disk_image, done, remoting, sized, wait_for
from tests.harness.archive_mixed import SCENARIOS
from tests.harness.archive_site import (
    COMPACT,
    LONG,
    SEGMENT,
    Bucket,
    expire,
    fails_with,
    min_offset,
    read,
    report,
    roll,
    set_topic,
)
from tests.harness.audit import Ledger, Producer, audit
from tests.harness.pair import TOPIC, Pair, commit, committed, create_group, fails, inject_faults, log_min, succeeds
from tests.harness.raft_group import STEADY, Group, raft
from tests.harness.setups import Alone, RaftGroup, SyncPair, seeds
from tests.harness.workload import eventually, expect

PRICES = "Prices"


def create(master, attributes=LONG, topic=TOPIC, queues=4):
    wait_for("a master takes the topic", lambda: set_topic(master(), attributes, topic, queues).code == 0)


def expire_everywhere(master, nodes):
    expire(master, *(n for n in nodes if n is not master and n.process))


def audit_all(ledger, nodes):
    for n in nodes:
        wait_for(f"{n.address} has read a catalog", lambda: report(n).get("archivedObjects"))
        audit(ledger, n)


class Prices:
    """Writes to a compacted topic, in the manner of a Ledger. Keys fall out of use, so that old messages have to
    last."""

    def __init__(self):
        self.numbers, self.last = itertools.count(), {}

    def send(self, client, _size):
        n = next(self.numbers)
        key = f"{n // 20}-{n % 3}"
        if (a := client.send(PRICES, b"%d" % n, 0, {"KEYS": key})).code == 0:
            self.last[key] = (int(a.ext["queueOffset"]), n)
        return a

    def audit(self, broker):
        records = read(broker, PRICES)
        found = {r.props["KEYS"]: (r.offset, int(r.body)) for r in records}
        for key, acknowledged in self.last.items():  # a send without a response may have come later
            assert key in found and (found[key] == acknowledged or found[key][0] > acknowledged[0]), key
        expect(len(found) == len(records), "a key is there twice")


def kills(ctx, kind, power=False):
    """The master dies while it uploads, merges, compacts and deletes; with power, its disk and the archive's lose their
    cache."""
    disk = disk_image.Disk(ctx) if power else None
    place = {"location": disk.folder + "/archive"} if power else {}
    setup = kind(
        ctx,
        Bucket(ctx).config(
            upload_every="100ms",
            merge_every="300ms",
            delete_after="3s" if kind is Alone else "15s",
            object_size="256KiB",
            **place,
        ),
    )
    if power:
        disk.holds(setup.nodes[0])
    setup.form()
    setup.settle()
    create(setup.master)
    create(setup.master, COMPACT, PRICES, 1)
    ledger, prices = Ledger(TOPIC), Prices()
    for rng in map(random.Random, seeds()):
        for _ in range(sized(3, full=10)):
            master = setup.master()
            producers = [
                Producer(ctx, book, lambda: master.process and setup.master().address, 1, 4000, 0.01, 5)
                for book in (ledger, prices)
            ]
            for n in setup.nodes:
                n.call(remoting.DELETE_EXPIRED)
            ledger.wait_for_more(rng.randrange(40, 100))
            master.kill()
            if power:
                disk.cut()
            setup.start()
            for producer in producers:
                producer.stop()
            setup.settle()
            if kind is SyncPair:
                # Segments expire at once here. The new master must not end one before the old one follows it.
                if setup.master().end() % SEGMENT > SEGMENT * 3 // 4:
                    roll(setup.master())
                    setup.settle()
                setup.lead(rng.choice(setup.nodes))
    expire_everywhere(setup.master(), setup.nodes)
    audit_all(ledger, setup.nodes)
    for n in setup.nodes:
        eventually("compaction", lambda: prices.audit(n))


for label, arguments in {
    "alone": (Alone, False),
    "pair": (SyncPair, False),
    "raft": (RaftGroup, False),
    "power-cuts": (Alone, True),
}.items():
    case(f"kill-loop/{label}")(functools.partial(kills, kind=arguments[0], power=arguments[1]))


@case("a-deposed-leader")
def deposed(ctx):
    """Its catalog reaches the bucket after its successor's, and counts for nobody. A leader that cannot read the
    catalog writes none."""
    bucket = Bucket(ctx)
    group = Group(ctx, config=bucket.config(), **STEADY)
    nodes = list(group.nodes.values())
    switches = {n: inject_faults(n, "archive_shim.c") for n in nodes}
    old = group[group.form().leader()]
    create(lambda: old)
    group.fill(40)
    wait_for("an upload", lambda: report(old).get("archivedObjects"))
    switches[old]("catalog-hangs")
    try:
        group.fill(40)
        successor = group.followers()[0]
        wait_for("the put hangs", lambda: any(p.suffix == ".tmp" for p in bucket.catalogs()))
        wait_for(
            "the transfer",
            lambda: group.leader() == successor or raft(old, "transfer", "--to", successor).returncode == 0,
        )
        group.fill(40)
        expire_everywhere(group[successor], [n for n in nodes if n is not old])
    finally:
        switches[old]("catalog-hangs", False)
    expire_everywhere(group[successor], nodes)
    audit_all(group.ledger, nodes)

    old.stop()
    shutil.rmtree(old.store + "/plugins/tenon.archive")
    with bucket.outage():
        old.start()
        wait_for(
            "the transfer back",
            lambda: (
                old is (leader := group[group.leader()])
                or raft(leader, "transfer", "--to", nodes.index(old) + 1).returncode == 0
            ),
        )
        group.fill(8)
        with old.client() as c:
            fails_with(c.pull(TOPIC, 0, 0), "catalog")
    expire_everywhere(old, nodes)
    audit_all(group.ledger, nodes)
    assert bucket.check()["unnamed"] > 0


@case("an-absent-follower")
def absent(ctx):
    """It misses the deletion of a topic, and all segments that it had, and then leads."""
    group = Group(ctx, config=Bucket(ctx).config(), **STEADY).form()
    nodes = list(group.nodes.values())

    def leader():
        return group[group.leader()]

    create(leader)
    group.fill(80)
    expire_everywhere(leader(), nodes)
    away = group.followers()[0]
    group[away].stop()
    group.call(remoting.DELETE_TOPIC, {"topic": TOPIC})
    create(leader)
    group.ledger = Ledger(TOPIC)
    group.fill(20)
    expire_everywhere(leader(), nodes)
    group.start().settle()
    wait_for("the transfer", lambda: group.leader() == away or raft(leader(), "transfer", "--to", away).returncode == 0)
    group.fill(20)
    expire_everywhere(leader(), nodes)
    audit_all(group.ledger, nodes)


@case("a-new-slave")
def new_slave(ctx):
    pair = Pair(ctx, "async", Bucket(ctx).config())
    create(lambda: pair.master)
    pair.fill(80)
    expire(pair.master)
    pair.join()
    assert log_min(pair.slave) > 0 and min_offset(pair.slave) == 0
    wait_for(
        "the slave has read the last catalog",
        lambda: report(pair.slave).get("archivedObjects") == report(pair.master)["archivedObjects"],
    )
    audit_all(pair.ledger, [pair.slave])
    pair.master.kill()
    succeeds(pair.slave.tool("promote", "--force"))
    pair.ledger.fill(pair.slave, 20)
    expire(pair.slave)
    assert audit(pair.ledger, pair.slave) == 100


@case("two-masters")
def two_masters(ctx):
    """Nothing is deleted while another writer's catalog is recent, and a restore asks which counts."""
    bucket, ledger = Bucket(ctx), Ledger(TOPIC)
    broker = Broker(ctx, None, config=bucket.config(delete_after="200ms")).start()
    create(lambda: broker)
    ledger.fill(broker, 8)
    expire(broker)
    objects, rival = bucket.objects(), bucket.catalogs()[0].with_name("000000000001-rival")
    rival.write_bytes(b"x")
    os.utime(rival, (time.time() + 3600,) * 2)
    done(broker.call(remoting.DELETE_TOPIC, {"topic": TOPIC}))
    wait_for("deletions wait", lambda: broker.output().count("nothing is deleted") > 4)
    assert bucket.objects() == objects
    fails(bucket.tool("restore", "--store", ctx.temp("store")), "--catalog", rival.name)
    os.utime(rival, (1, 1))
    wait_for("the objects go", lambda: not bucket.objects())


@case("restore")
def restore(ctx):
    """All three nodes are deleted, and a new broker group goes on from the bucket."""
    bucket = Bucket(ctx)
    fails(bucket.tool("restore", "--store", ctx.temp("store")), "no archive")
    lost = Group(ctx, config=bucket.config(), **STEADY).form()
    leader = lost[lost.leader()]
    create(lambda: leader)
    create_group(leader)
    lost.fill(40)
    commit(leader, 1, 7)
    lost.fill(40)
    expire_everywhere(leader, lost.nodes.values())
    fails(bucket.tool("restore", "--store", leader.store), "no empty directory")
    for n in lost.nodes.values():
        n.kill()
        shutil.rmtree(n.store)
    archive = bucket.catalogs()[0].parent.parent.name
    namesake = Broker(ctx, None, config=bucket.config()).start()
    create(lambda: namesake)
    Ledger(TOPIC).fill(namesake, 4)
    expire(namesake)
    namesake.stop()

    group = Group(ctx, config=bucket.config(), **STEADY)
    group.ledger = lost.ledger
    fails(bucket.tool("restore", "--store", group[1].store), "several archives", archive)
    succeeds(restored := bucket.tool("restore", "--store", group[1].store, "--archive", archive))
    assert "topic Orders: 80 messages" in restored.stdout and "lost: accounts" in restored.stdout, restored.stdout
    succeeds(raft(group.start()[1], "init"))
    audit_all(group.ledger, [group[group.leader()]])
    assert committed(group[group.leader()], 1) == 7
    group.fill(40)
    group.settle()
    expire_everywhere(group[group.leader()], group.nodes.values())
    audit_all(group.ledger, group.nodes.values())


for label, scenario in SCENARIOS.items():
    case(f"a-node-without-it/{label}")(scenario)

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
