"""Tables that are damaged, missing, older or edited, and segments with odd file times, destroy and hide nothing."""

import contextlib
import functools
import json
import os
import re
import shutil
import sys
import time
from pathlib import Path

from tests import harness
from tests.harness import Broker, case, done, remoting, wait_for
from tests.harness.archive_site import COMPACT, HASTY, LONG, expire, lone, read, roll, set_topic
from tests.harness.audit import Ledger, audit, segment_path
from tests.harness.findings import ever_found, findings, wait_ended, wait_found
from tests.harness.pair import (
    EXPIRING,
    TOPIC,
    Pair,
    believe_clock,
    commit,
    committed,
    create_group,
    expire_to,
    inject_faults,
    log_min,
    succeeds,
)
from tests.harness.pop_client import Consumer, put_group, send
from tests.harness.raft_group import STEADY, Group, raft
from tests.harness.servers import free_port

DOUBTFUL = "table_doubtful"
GROUPS, OFFSETS = "subscriptionGroup.json", "consumerOffset.json"


def each(name, /, **variants):
    def register(function):
        for label, value in variants.items():
            case(f"{name}/{label.replace('_', '-')}")(functools.partial(function, variant=value))

    return register


def table(node, name="topics.json"):
    return Path(node.store, "config", name)


def put(path, content):
    """As a copy of the store has it: without the extended attribute that also holds a checksum."""
    path.unlink()
    path.write_bytes(content)


def flip(path, behind, mask):
    """As a disk does it: the file keeps its time."""
    content, before = bytearray(path.read_bytes()), path.stat()
    content[re.search(behind.encode(), content, re.DOTALL).end()] ^= mask
    path.write_bytes(content)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def remove(path):
    for one in path.parent.glob(path.name + "*"):
        one.unlink()


def groups(node):
    return json.loads(done(node.call(remoting.ALL_GROUPS)).body)["subscriptionGroupTable"]


def queues(node, topic=TOPIC):
    return node.topics()[topic]["writeQueueNums"]


def level(pair):
    pair.settle()
    wait_for(
        "the tables are the same",
        lambda: pair.slave.topics() == pair.master.topics() and groups(pair.slave) == groups(pair.master),
    )


def unreadable(path, older):
    put(path.with_name(path.name + ".bak"), older)
    flip(path, '"topicConfigTable"', 1)


@each(
    "archive",
    unreadable=("+reserve.time=-1", unreadable),
    older=("+reserve.time=1s", put),
    smaller=("+reserve.size=1B", put),
    valid_json=("", lambda path, _: flip(path, '"reserve.ti', 1)),
    missing=("", lambda path, _: remove(path)),
)
def archive(ctx, variant):
    """The doubt outlasts rewrites and restarts. The first advice ends it, and only a new retention ends the archive."""
    before, damage = variant
    broker, bucket = lone(ctx, before, **HASTY | {"merge_every": "1h"})
    older = table(broker).read_bytes()
    done(set_topic(broker, LONG + ",+reserve.size=-1"))
    ledger = Ledger(TOPIC)
    for _ in range(2):
        ledger.fill(broker, 50, 1000)
        expire(broker)
    broker.stop()
    damage(table(broker), older)

    def audit_after_a_round(name):
        done(set_topic(broker, LONG, name))
        Ledger(name).fill(broker, 1)
        wait_for("a round of the archive", lambda: name in bucket.tool("check").stdout, every=0.2)
        assert audit(ledger, broker) == 100

    for name in ("First", "Second"):
        broker.start()
        audit_after_a_round(name)
        assert wait_found(broker, DOUBTFUL, "topics.json")["remedy"].startswith("run `tenon broker accept-tables`")
        broker.kill()
    succeeds(broker.start().tool("accept-tables"))
    wait_ended(broker, DOUBTFUL)
    audit_after_a_round("Third")
    expire(broker)
    broker.stop()
    broker.start()
    audit_after_a_round("Fourth")
    assert DOUBTFUL not in findings(broker)
    done(set_topic(broker, "+reserve.time=-1,+reserve.size=-1"))
    wait_for("the archive is given up", lambda: not bucket.objects())


@each(
    "hidden-queues",
    unreadable=unreadable,
    older=put,
    missing=lambda path, _: remove(path),
    no_directory=lambda path, _: shutil.rmtree(path.parent),
    valid_json=lambda path, _: flip(path, f'"{TOPIC}":{{.*?"readQueueNums":', 4),
)
def hidden_queues(ctx, variant):
    """Neither a short retention, nor fewer queues, nor a topic that is missing keeps a message from its readers."""
    broker, _ = lone(ctx, "+reserve.time=1s", queues=2, config={"retention": {"file_reserved_hours": 72}})
    older = table(broker).read_bytes()
    done(set_topic(broker, "+reserve.time=2h", queues=6))
    broker.create_topic("Added")
    done(set_topic(broker, "+reserve.time=1s", "Short"))
    ledgers = Ledger(TOPIC, 6), Ledger("Added")
    for ledger in (*ledgers, Ledger("Short")):
        ledger.fill(broker, 12)
    with broker.client() as c:
        wait_for("they are a second old", lambda: c.offset(remoting.MIN_OFFSET, "Short", 0) == 3)
    broker.stop()
    variant(table(broker), older)
    cleaned = broker.start().call(remoting.CLEAN_UNUSED)
    assert [audit(ledger, broker) for ledger in ledgers] == [12, 12]
    assert DOUBTFUL in cleaned.remark


@case("a-lost-journal")
def lost_journal(ctx):
    """The table is large, so its last change is only in the journal."""
    broker = Broker(ctx, None)
    table(broker).parent.mkdir(parents=True)
    many = {f"G{n}": {} for n in range(20_000)}
    table(broker, GROUPS).write_text(json.dumps({"dataVersion": {"counter": 1}, "subscriptionGroupTable": many}))
    broker.start()
    wait_for("the journal", lambda: done(create_group(broker)) and table(broker, GROUPS + ".journal").exists())
    broker.kill()
    table(broker, GROUPS + ".journal").unlink()
    wait_found(broker.start(), DOUBTFUL, GROUPS, "older")


@case("a-flipped-offset")
def flipped_offset(ctx):
    """The file is valid, and says 7."""
    broker = Broker(ctx, None).start()
    broker.create_topic(TOPIC)
    Ledger(TOPIC).fill(broker, 40)
    commit(broker, 0, 3)
    broker.stop()
    for path in table(broker).parent.glob("*onsumerOffset.json"):
        flip(path, r'@Readers":\{0:', 4)
    assert committed(broker.start(), 0) in (None, 0, 3)
    wait_found(broker, DOUBTFUL, OFFSETS)


def outdated(ctx, which="master"):
    """A pair that has stopped, with older tables on one node."""
    pair = Pair(ctx, "async")
    pair.master.create_topic("Doomed")
    put_group(pair.master, "Doomed")
    level(pair.join())
    paths = [table(getattr(pair, which), name) for name in ("topics.json", GROUPS)]
    wait_for("the files", lambda: all(path.exists() and "Doomed" in path.read_text() for path in paths))
    older = {path: path.read_bytes() for path in paths}
    done(set_topic(pair.master, "+message.type=FIFO", "Added", 2))
    pair.master.create_topic(TOPIC, 8)
    put_group(pair.master, "Added")
    done(pair.master.call(remoting.DELETE_TOPIC, {"topic": "Doomed"}))
    done(pair.master.call(remoting.DELETE_GROUP, {"groupName": "Doomed"}))
    pair.ledger = Ledger(TOPIC, 8)
    pair.fill(16)
    level(pair)
    pair.slave.stop()
    pair.master.stop()
    for path, content in older.items():
        put(path, content)
    return pair


def assert_later(pair):
    level(pair)
    assert queues(pair.master) == 8 and pair.master.topics()["Added"]["attributes"] == {"message.type": "FIFO"}
    assert "Added" in groups(pair.master) and "Doomed" not in groups(pair.master) | pair.master.topics()
    pair.verify()
    for node in (pair.master, pair.slave):
        wait_ended(node, DOUBTFUL)


@case("older-on-a-master/replica-first")
def replica_first(ctx):
    pair = outdated(ctx)
    pair.slave.start()
    assert queues(pair.master.start()) == 8
    assert_later(pair)
    assert DOUBTFUL not in ever_found(pair.master)


@each("older-on-a-master/replica-later", noticed=None, accepted=True, unnoticed=False)
def replica_later(ctx, variant):
    """Meanwhile the master makes more changes than it has lost, and a send creates a lost topic again."""
    pair = outdated(ctx)
    if variant is False:
        for path in Path(pair.master.store).glob("*.mark"):
            path.unlink()
        remove(table(pair.master, "role.json"))
    pair.master.start()
    for n in range(8):
        pair.master.create_topic(f"New{n}")
    (added := Ledger("Added")).fill(pair.master, 4)
    if variant:
        succeeds(pair.master.tool("accept-tables"))
    pair.slave.start()
    assert_later(pair)
    assert "New7" in pair.slave.topics() and audit(added, pair.master) == 4


@case("older-on-a-promoted-replica")
def promoted(ctx):
    pair = outdated(ctx, "slave")
    succeeds(pair.slave.start().tool("promote", "--force"))
    pair.swap()
    assert audit(pair.ledger, pair.master) == 16
    pair.wait_routed(pair.master)
    pair.slave.start()
    assert_later(pair)


@case("an-empty-replica-ends-no-doubt")
def empty_replica(ctx):
    pair = outdated(ctx)
    shutil.rmtree(pair.slave.store)
    assert "Doomed" not in groups(pair.master.start()) | pair.master.topics(), "the log has these deletions"
    level(pair.join())
    assert audit(pair.ledger, pair.slave) == 16
    for node in (pair.slave, pair.master):
        wait_found(node, DOUBTFUL, "topics.json", GROUPS)
    succeeds(pair.master.tool("accept-tables"))
    wait_ended(pair.slave, DOUBTFUL)


@case("offsets-from-a-late-replica")
def late_offsets(ctx):
    pair = Pair(ctx, "async").join()
    pair.fill(16)
    for queue in (0, 1):
        commit(pair.master, queue, 3)
    wait_for("the replica has them", lambda: committed(pair.slave, 1) == 3)
    pair.slave.stop()
    pair.master.stop()
    remove(table(pair.master, "*onsumerOffset.json"))
    commit(pair.master.start(), 1, 1)
    pair.join()
    assert [committed(pair.master, queue) for queue in (0, 1)] == [3, 1]


@case("a-deleted-group-stays-deleted")
def deleted_group(ctx):
    pair = Pair(ctx, "async")
    put_group(pair.master, "Doomed")
    level(pair.join())
    pair.slave.stop()
    done(pair.master.call(remoting.DELETE_GROUP, {"groupName": "Doomed"}))
    pair.master.stop()
    with pair.slave.start().client() as c:
        for n in range(5):
            c.pull(TOPIC, 0, 0, group=f"New{n}")
    assert "New4" in groups(pair.slave)
    pair.master.start()
    level(pair)
    assert "Doomed" not in groups(pair.master)


@case("an-edit-holds")
def edit(ctx):
    pair = Pair(ctx, "async")
    pair.master.create_topic("Doomed")
    level(pair.join())
    pair.master.stop()
    whole = json.loads(table(pair.master).read_text())
    topics = whole["topicConfigTable"]
    topics[TOPIC]["writeQueueNums"] = 2
    topics["Added"] = topics.pop("Doomed") | {"topicName": "Added"}
    table(pair.master).write_text(json.dumps(whole, indent=2), "utf-8-sig", newline="\r\n")
    pair.master.start()
    level(pair)
    assert queues(pair.slave) == 2 and "Added" in pair.slave.topics() and "Doomed" not in pair.slave.topics()
    assert DOUBTFUL not in ever_found(pair.master)


@case("older-under-raft")
def under_raft(ctx):
    """The group's state replaces the file, and leaves no doubt."""
    group = Group(ctx, **STEADY).form()
    group.settle()
    group[2].stop()
    older = table(group[2]).read_bytes()
    group[2].start()
    group.create_topic("Added")
    wait_for("the follower has it", lambda: "Added" in group[2].topics())
    group[2].stop()
    put(table(group[2]), older)
    group[2].start()
    group.settle()
    succeeds(raft(group[group.leader()], "transfer", "--to", 2))
    group.fill(4)
    assert "Added" in group[2].topics() and DOUBTFUL not in ever_found(group[2])


@case("compaction-pauses")
def compaction_pauses(ctx):
    """The change that is lost may have ended the compaction."""
    broker, bucket = lone(ctx, COMPACT, 1, merge_every="100ms")
    older = table(broker).read_bytes()
    send(broker, [0], TOPIC, KEYS="key")
    expire(broker)
    broker.create_topic("Added")
    broker.stop()
    put(table(broker), older)
    send(broker.start(), [1, 2], TOPIC, KEYS="key")
    for name in ("First", "Second", "Third", "Fourth"):
        done(set_topic(broker, LONG, name))
        Ledger(name).fill(broker, 1)
        roll(broker)
        wait_for("a round of the archive", lambda: name in bucket.tool("check").stdout, every=0.2)
    assert [r.offset for r in read(broker)] == [0, 1, 2]
    succeeds(broker.tool("accept-tables"))
    done(set_topic(broker, COMPACT, queues=1))
    expire(broker)
    wait_for("compaction", lambda: [r.offset for r in read(broker)] == [2])


@each("lost-offsets", missing=remove, backup=lambda path: put(path, b"{"))
def lost_offsets(ctx, variant):
    """The queue's first messages have expired, so a new consumer group would start at its end."""
    broker = Broker(ctx, None, config=EXPIRING).start()
    broker.create_topic(TOPIC, 1)
    send(broker, range(2), TOPIC)
    expire(broker)
    broker.stop()
    older = {path: path.read_bytes() for path in table(broker).parent.glob("*onsumerOffset.json")}
    send(broker.start(), range(5), TOPIC)
    assert committed(broker, 0) is None
    commit(broker, 0, 3)
    broker.stop()
    for path, content in older.items():
        path.with_name(path.name + ".bak").write_bytes(content)
        variant(path)
    for _ in range(2):
        assert committed(broker.start(), 0) == 2
        wait_found(broker, DOUBTFUL, OFFSETS)
        broker.kill()
    with contextlib.closing(Consumer(broker.start(), topic=TOPIC, initMode=1)) as consumer:
        assert consumer.take(1)[0].offset == 2
    succeeds(broker.tool("accept-tables"))
    broker.kill()
    assert committed(broker.start(), 0) is None and DOUBTFUL not in findings(broker)
    with contextlib.closing(Consumer(broker, "New", TOPIC, initMode=1)) as consumer:
        assert consumer.take(1)[0].offset == 6


@case("lost-offsets/of-a-group-without-a-creation-time")
def lost_offsets_of_an_old_group(ctx):
    """As RocketMQ and release 1.5.0 have stored it. It first runs after the tables are accepted, and skips nothing."""
    broker = Broker(ctx, None, config=EXPIRING).start()
    broker.create_topic(TOPIC, 1)
    send(broker, range(2), TOPIC)
    expire(broker)
    put_group(broker, "Old")
    send(broker, range(5), TOPIC)
    commit(broker, 0, 3)
    broker.stop()
    stored = table(broker, GROUPS)
    put(stored, stored.read_bytes().replace(b"tenonCreated1", b"unknownMember"))
    remove(table(broker, OFFSETS))
    wait_found(broker.start(), DOUBTFUL, OFFSETS)
    succeeds(broker.tool("accept-tables"))
    with contextlib.closing(Consumer(broker, "Old", TOPIC, initMode=1)) as consumer:
        assert consumer.take(1)[0].offset == 2


@case("lost-offsets/of-a-master-that-restarts")
def lost_offsets_of_master(ctx):
    """Its second start finds a sound file, which is empty."""
    pair = Pair(ctx, "async").join()
    pair.fill(16)
    commit(pair.master, 0, 3)
    wait_for("the replica has it", lambda: committed(pair.slave, 0) == 3)
    pair.slave.stop()
    pair.master.stop()
    remove(table(pair.master, "*onsumerOffset.json"))
    pair.master.start().stop()
    pair.master.start()
    assert committed(pair.join().master, 0) == 3
    wait_ended(pair.master, DOUBTFUL)


@case("a-store-without-marks")
def without_marks(ctx):
    """RocketMQ and releases up to 1.3.0 write none, and a crash of RocketMQ can leave only the backup."""
    broker = Broker(ctx, None).start()
    broker.create_topic(TOPIC)
    commit(broker, 0, 0)
    broker.stop()
    for path in (*Path(broker.store).glob("*.mark"), table(broker, OFFSETS)):
        path.unlink()
    for _ in range(2):
        assert DOUBTFUL not in findings(broker.start())
        broker.stop()


@case("lost-settings")
def lost_settings(ctx):
    """Only what keeps messages comes back, and a line that the operator has deleted does not."""
    broker = Broker(ctx, None, config=EXPIRING).start()
    path = table(broker, "broker.properties")

    def settings_after(change):
        broker.stop()
        change(path)
        return set(done(broker.start().call(remoting.GET_CONFIG)).body.split())

    longer, others = {b"fileReservedTime=100"}, {b"waitingReservedHours=1", b"maxMsgsNumBatch=99"}
    done(broker.call(remoting.UPDATE_CONFIG, body=b"\n".join(longer | others)))
    for _ in range(2):
        assert settings_after(remove) & (longer | others) == longer
    assert b"fileReservedTime=0" in settings_after(lambda path: put(path, b"")) & settings_after(remove)


@each("lost-role", missing=remove, backup=Path.unlink)
def lost_role(ctx, variant):
    """Nobody is there to tell the former master of its successor."""
    pair = Pair(ctx, "async").join()
    as_master = table(pair.master, "role.json").read_bytes()
    succeeds(pair.master.tool("demote"))
    succeeds(pair.slave.tool("promote"))
    for server in (pair.master, pair.slave, pair.namesrv):
        server.stop()
    put(table(pair.master, "role.json.bak"), as_master)
    variant(table(pair.master, "role.json"))
    with pair.master.start().client() as c:
        assert c.send(TOPIC, b"astray", 0).code != 0
    pair.swap()
    pair.namesrv.start()
    pair.master.start()
    pair.fill(4)
    pair.verify()


@case("a-damaged-trusted-time")
def damaged_trusted_time(ctx):
    """Only deleting the file makes the broker believe a clock that has jumped."""
    broker, _ = lone(ctx, "+reserve.time=50h", 1, {"retention": {"file_reserved_hours": 72}}, inject_faults)
    send(broker, range(3), TOPIC)
    done(set_topic(broker, "+reserve.time=1s", "Short", 1))
    send(broker, [0], "Short")
    broker.stop()
    put(table(broker, "trustedTime"), b"")
    broker.prepared("100-hours-ahead")
    broker.start()
    wait_for("retention has run", lambda: not read(broker, "Short"))
    assert len(read(broker)) == 3
    believe_clock(broker)
    wait_for("they expire", lambda: not read(broker))


@case("a-replica-saves-later-tables")
def saved_tables(ctx):
    """The master neither knows that its tables are older, nor reaches the replica's client port."""
    pair = outdated(ctx)
    assert not list(table(pair.slave).parent.glob("later-*"))
    for path in Path(pair.master.store).glob("*.mark"):
        path.unlink()
    pair.slave.config = harness.merged(pair.slave.config, {"addresses": {"advertised_port": free_port()}})
    pair.master.start()
    level(pair.join())
    for name, member in (("topics.json", "topicConfigTable"), (GROUPS, "subscriptionGroupTable")):
        [saved] = table(pair.slave).parent.glob(f"later-*-{name}")
        assert "Added" in json.loads(saved.read_text())[member] and saved.name in pair.slave.output()


@case("file-time/past")
def past_file_times(ctx):
    """The first segment has been removed, and its end shows that retention has run."""
    broker = Broker(ctx, None, config=harness.merged(EXPIRING, {"retention": {"file_reserved_hours": 72}})).start()
    broker.create_topic(TOPIC)
    roll(broker)
    Ledger(TOPIC, 1).fill(broker, 20)
    roll(broker)
    first, second = sorted(Path(broker.store, "commitlog").iterdir())[:2]
    os.utime(second, (0, 0))
    first.unlink()
    expire_to(1, broker)
    assert log_min(broker) == int(second.name) and len(read(broker)) == 20


@case("file-time/future")
def future_file_time(ctx):
    """It would keep the whole log, until the disk is so full that fresh messages go."""
    broker = Broker(ctx, None, config=EXPIRING).start()
    roll(broker)
    broker.stop()
    os.utime(segment_path(broker.store, 0), (time.time() + 365 * 86400,) * 2)
    broker.start()
    wait_for("it expires", lambda: broker.call(remoting.DELETE_EXPIRED).code == 0 and log_min(broker) > 0)


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
