"""Restoring from an archive that was copied, is damaged or is still in use; and who can use its files."""

import contextlib
import fcntl
import json
import os
import random
import shutil
import signal
import stat
import sys
import time
import zlib
from concurrent.futures import ThreadPoolExecutor, wait

from tests import harness
from tests.harness import Broker, case, done, merged, remoting, wait_for
from tests.harness.archive_site import FILLER, HASTY, LONG, Bucket, expire, lone, read, report, restart, roll, set_topic
from tests.harness.audit import segment_path
from tests.harness.findings import ever_found, wait_ended, wait_found
from tests.harness.pair import TOPIC, Pair, fails, kill_in_doubt, log_min, succeeds
from tests.harness.raft_group import STEADY, Group, raft
from tests.harness.remoting import DELETE_EXPIRED, DELETE_TOPIC, UPDATE_OFFSET
from tests.harness.slow_bucket import SlowBucket

NOT_FOUND, OFFSET_MOVED = 19, 21
UNAVAILABLE, REJECTS = 14, "archive_rejects_sends"


def fill(broker, prefix, count):
    """Returns the bodies, once they can be read."""
    names = [f"{prefix}{n}" for n in range(count)]
    with broker.client() as c:
        for name in names:
            done(c.send(TOPIC, name.encode(), 0))
    broker.wait_dispatched()
    return names


def archived(broker, prefix, count):
    names = fill(broker, prefix, count)
    expire(broker)
    return names


def bodies(broker):
    wait_for("the catalog", lambda: report(broker).get("archivedObjects"))
    return [r.body.decode() for r in read(broker)]


def restored(ctx, bucket, *flags, **options):
    broker = Broker(ctx, None, config=bucket.config(**options))
    broker.restoring = succeeds(bucket.tool("restore", "--store", broker.store, *flags))
    return broker


def files(bucket):
    return {path: path.stat().st_mtime_ns for path in bucket.files.rglob("*")}


def send_code(broker, size=1):
    with broker.client() as c:
        return c.send(FILLER, bytes(size), 0).code


def flip(path, at):
    content = bytearray(path.read_bytes())
    content[at] ^= 1
    path.write_bytes(content)


@case("a-copy-with-new-file-times")
def copied(ctx):
    """The copy has gathered catalogs of two writers that the original has deleted, and the oldest came last."""
    broker, bucket = lone(ctx, queues=1, delete_after="200ms")
    copy, names = Bucket(ctx), []
    for n in range(4):
        names += archived(broker, f"{n}-", 2)
        broker.stop()
        shutil.copytree(bucket.files, copy.files, dirs_exist_ok=True)
        before = set(bucket.catalogs())
        names += archived(broker.start(), f"{n}+", 2)
        wait_for("its catalogs go", lambda before=before: len(before & set(bucket.catalogs())) <= 1)
    names += archived(broker, "last", 2)
    broker.stop()
    shutil.copytree(bucket.files, copy.files, dirs_exist_ok=True)
    for age, path in enumerate(copy.catalogs()):
        os.utime(path, (time.time() - age,) * 2)
    assert copy.check()["unnamed"] > 0
    assert bodies(restored(ctx, copy).start()) == names


@case("two-masters-in-a-copy")
def rivals(ctx):
    """The later one has the lower sequence number and the older file."""
    first, bucket = lone(ctx, queues=1)
    common = archived(first, "common", 2)
    first.stop()
    second = Broker(ctx, None, config=bucket.config())
    shutil.copytree(first.store, second.store)
    first.start()
    for n in range(5):
        archived(first, f"first{n}", 1)
    first.stop()
    before = set(bucket.catalogs())
    own = archived(second.start(), "second", 1)
    second.stop()
    for path in (later := sorted(set(bucket.catalogs()) - before)):
        os.utime(path, (1, 1))
    fails(bucket.tool("restore", "--store", ctx.temp("store")), f"{max(before).name}, or the later {later[-1].name}")
    chosen = restored(ctx, bucket, "--catalog", later[-1].name).start()
    own += archived(chosen, "chosen", 1)
    chosen.stop()
    assert bodies(restored(ctx, bucket).start()) == common + own, "the choice holds for the next restore"


@contextlib.contextmanager
def killed_before_marker(broker, number):
    """While it reads back the catalog of that sequence number, which the block makes due."""
    with broker.prepared.holding("GET", f"/catalog/{number:012}"):
        yield
        wait_for("the catalog", lambda: broker.prepared.requests("HANGS"))
        broker.kill()


@case("killed-before-the-marker/of-the-first-catalog")
def false_start(ctx):
    bucket = Bucket(ctx)
    broker = Broker(ctx, None, config=bucket.config())
    broker.prepared = SlowBucket(broker)
    with killed_before_marker(broker.start(), 1):
        done(set_topic(broker, LONG, queues=1))
    names = archived(broker.start(), "m", 2)
    broker.stop()
    assert len({path.parent for path in bucket.catalogs()}) == 2
    assert bodies(restored(ctx, bucket).start()) == names


@case("killed-before-the-marker/of-a-later-catalog")
def number_used_again(ctx):
    """The next writer takes the same sequence number, and is no second master, whatever its name."""
    broker, bucket = lone(ctx, queues=1, prepare=SlowBucket)
    names = archived(broker, "m", 2)
    with broker.prepared.holding("PUT", "/catalog/"):
        names += fill(broker, "n", 1)
        wait_for("a catalog is due", lambda: broker.prepared.requests("HANGS"))
        broker.kill()
    broker.prepared.forget()
    broker.config["storage_wrapper"][0]["options"]["upload_every"] = "1h"
    (unfinished := max(bucket.catalogs())).unlink()
    number = int(unfinished.name[:12])
    with killed_before_marker(broker, number):
        broker.start()
    unnamed = max(bucket.catalogs())
    unnamed.rename(unnamed.with_name(f"{number:012}-{'f' * 16}"))
    broker.start()
    wait_for("the next catalog", lambda: report(broker).get("archivedObjects") == 2)
    broker.stop()
    assert bodies(restored(ctx, bucket).start()) == names


@case("the-old-broker-returns")
def old_broker(ctx):
    """It deletes the topic while the restored one has long been down. It can have the archive back."""
    old, bucket = lone(ctx, queues=1, delete_after="200ms")
    names = archived(old, "old", 5)
    old.stop()
    before = set(bucket.catalogs())
    new = restored(ctx, bucket).start()
    names += archived(new, "new", 5)
    new.stop()
    for path in bucket.catalogs():
        os.utime(path, (1, 1))
    objects, untouched, catalogs = set(bucket.objects()), files(bucket), set(bucket.catalogs()) - before
    done(old.start().call(DELETE_TOPIC, {"topic": TOPIC}))
    wait_for("it gives way", lambda: objects - set(bucket.objects()) or "taken it over" in report(old)["problem"])
    assert files(bucket) == untouched and min(catalogs).name in report(old)["problem"]
    assert bodies(new.start()) == names
    new.stop()
    for path in set(bucket.catalogs()) - before:
        path.unlink()
    wait_for("the old broker goes on", lambda: objects - set(bucket.objects()))


@case("the-old-broker-still-runs")
def still_runs(ctx):
    """It looks before it deletes, though no upload is due. The tool alone takes nothing from it."""
    old, bucket = lone(ctx, queues=1, delete_after="200ms", upload_every="1h")
    names = archived(old, "old", 5)
    new = restored(ctx, bucket)
    archived(old, "lost", 5)
    objects = bucket.objects()
    names += archived(new.start(), "new", 5)
    new.stop()
    for path in bucket.catalogs():
        os.utime(path, (1, 1))
    done(old.call(DELETE_TOPIC, {"topic": TOPIC}))
    wait_for(
        "it gives way",
        lambda: (
            send_code(old, 100_000) in (0, UNAVAILABLE)
            and (not objects[0].exists() or "taken it over" in report(old)["problem"])
        ),
        every=0.03,
    )
    assert bodies(new.start()) == names


@case("the-old-broker-rejects-sends")
def old_rejects(ctx):
    """It still delivers what waits there, and takes sends again once it has the archive back."""
    old, bucket = lone(ctx, queues=1)
    archived(old, "old", 1)
    old.create_topic("Later", 1)
    with old.client() as c:
        done(c.send("Later", b"waits", 0, {"DELAY": "2"}))
    new = restored(ctx, bucket).start()
    wait_for("it gives way", lambda: "taken it over" in report(old)["problem"])
    assert (send_code(old), send_code(new)) == (UNAVAILABLE, 0)
    assert wait_found(old, REJECTS, "gone on without")["severity"] == "critical"
    wait_for("the delivery", lambda: read(old, "Later"))
    new.stop()
    for path in bucket.catalogs():
        if not path.name.startswith("000"):
            path.unlink()
    wait_for("it takes sends", lambda: send_code(old) == 0)
    wait_ended(old, REJECTS)


def promoted_from_behind(ctx, meanwhile):
    """The replica is away until the master has deleted the objects that it knows."""
    bucket = Bucket(ctx)
    pair = Pair(ctx, "async", merged(bucket.config(**HASTY), {"retention": {"file_reserved_hours": 72}})).join()
    wait_for("the retention", lambda: set_topic(pair.master, LONG).code == 0)
    fill(pair.master, "early", 1)
    wait_for("the replica has the catalog", lambda: report(pair.slave).get("archivedObjects"))
    pair.settle().slave.stop()
    (known,) = bucket.objects()
    meanwhile(pair.master)
    wait_for("the deletion", lambda: not known.exists())
    pair.master.stop()
    catalogs = bucket.catalogs()
    succeeds(pair.slave.start().tool("promote", "--force"))
    return pair.slave, bucket, catalogs


@case("a-replica-far-behind/of-a-merge")
def behind_merge(ctx):
    """It leaves the archive as it is, so that a restore has everything, until the operator decides."""
    master, bucket, catalogs = promoted_from_behind(ctx, lambda old: fill(old, "late", 1))
    wait_for("it rejects sends", lambda: send_code(master) == UNAVAILABLE)
    wait_found(master, "archive_failing", "tenon archive restore")
    assert bucket.catalogs() == catalogs
    assert bodies(restored(ctx, bucket, "--rehearse").start()) == ["early0", "late0"]
    objects = set(bucket.objects())
    catalogs[0].with_name(".lost").touch()
    wait_for("it uploads its log again", lambda: send_code(master) == 0 and set(bucket.objects()) - objects)


@case("a-replica-far-behind/of-a-deletion")
def behind_deletion(ctx):
    """A restore would not have those messages either."""
    master, bucket, catalogs = promoted_from_behind(ctx, lambda old: done(old.call(DELETE_TOPIC, {"topic": TOPIC})))
    fill(master, "new", 1)
    wait_for("it goes on", lambda: bucket.catalogs() != catalogs)
    assert send_code(master) == 0 and REJECTS not in ever_found(master)


class Consumer:
    """Keeps its position over the loss of its broker, as RocketMQ's clients do."""

    def __init__(self, group, offset):
        self.group, self.offset = group, offset

    def read(self, broker):
        names = []
        with broker.client() as c:
            while (response := c.pull(TOPIC, 0, self.offset, group=self.group)).code != NOT_FOUND:
                assert response.code in (0, OFFSET_MOVED), (response.code, response.remark)
                names += [r.body.decode() for r in remoting.records(response.body)]
                self.offset = int(response.ext["nextBeginOffset"])
        return names


def ahead(ctx, start, meanwhile=lambda master: None):
    """It has read 50 messages that were never uploaded, and returns after 60 new ones."""
    old, bucket = lone(ctx, queues=1)
    early, behind = Consumer("Ahead", 10), Consumer("Behind", 4)
    kept = archived(old, "kept", 10)
    with bucket.outage():
        assert fill(old, "lost", 50) == early.read(old)
        old.kill()
    master = start(bucket)
    assert bodies(master) == kept
    new = fill(master, "new", 60)
    meanwhile(master)
    assert early.read(master) == new
    assert behind.read(master) == kept[4:] + new
    assert fill(master, "newer", 3) == early.read(master)


@case("a-consumer-that-was-ahead/lone")
def ahead_lone(ctx):
    def start(bucket):
        restart(broker := restored(ctx, bucket).start())
        return broker

    ahead(ctx, start)


@case("a-consumer-that-was-ahead/returns-after-the-log-has-expired")
def ahead_late(ctx):
    """A further crash in between adds a cut, and makes the broker drop those that it no longer needs."""

    def meanwhile(master):
        expire(master)
        kill_in_doubt(master)
        expire(master.start())
        restart(master)

    ahead(ctx, lambda bucket: restored(ctx, bucket).start(), meanwhile)


@case("a-consumer-that-was-ahead/with-a-cold-cache")
def ahead_cold(ctx):
    """Its group has committed the end. The topic is archived only after the crash, so the broker has to search for
    that end, among messages that it would have to download."""
    broker, _ = lone(ctx, "", queues=1)
    fill(broker, "kept", 20)
    done(broker.call(UPDATE_OFFSET, {"consumerGroup": "Ahead", "topic": TOPIC, "queueId": 0, "commitOffset": 20}))
    end = roll(broker)
    restart(broker)
    kill_in_doubt(broker)
    new = fill(broker.start(), "new", 60)
    done(set_topic(broker, LONG, queues=1))
    wait_for("the segment expires", lambda: broker.call(DELETE_EXPIRED).code == 0 and log_min(broker) >= end, every=0.1)
    restart(broker)
    assert Consumer("Ahead", 50).read(broker) == new


@case("a-read-waits-for-the-first-catalog")
def first_catalog(ctx):
    """A lease on a file holds up whoever opens it."""
    old, bucket = lone(ctx, queues=1)
    names = archived(old, "kept", 3)
    old.stop()
    broker = restored(ctx, bucket)
    with ThreadPoolExecutor() as pool, open(bucket.catalogs()[-1]) as catalog:
        fcntl.fcntl(catalog, fcntl.F_SETSIG, signal.SIGURG)  # which is ignored
        fcntl.fcntl(catalog, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        reading = pool.submit(read, broker.start())
        assert not wait([reading], timeout=0.5).done, reading.result()
        fcntl.fcntl(catalog, fcntl.F_SETLEASE, fcntl.F_UNLCK)
        assert [r.body.decode() for r in reading.result()] == names


def founded(ctx, bucket, *flags):
    """A Raft group on a restored store, led by a node that has only replicated it."""
    group = Group(ctx, config=bucket.config(), **STEADY)
    succeeds(bucket.tool("restore", "--store", group[1].store, *flags))
    succeeds(raft(group.start()[1], "init"))
    group.settle()
    wait_for(
        "the transfer",
        lambda: group.leader() == 2 or raft(group[group.leader()], "transfer", "--to", 2).returncode == 0,
    )
    return group[group.leader()]


@case("a-consumer-that-was-ahead/raft")
def ahead_raft(ctx):
    ahead(ctx, lambda bucket: founded(ctx, bucket))


@case("a-rehearsal/lone")
def rehearsal(ctx):
    """It serves the archive and takes sends, also after a restart. The real broker goes on."""
    real, bucket = lone(ctx, queues=1)
    names = archived(real, "real", 5)
    real.stop()
    untouched = files(bucket)
    trial = restored(ctx, bucket, "--rehearse", delete_after="100ms").start()
    assert "writes nothing" in trial.restoring and bodies(trial) == names
    sent = fill(trial, "trial", 5)
    roll(trial)
    restart(trial)
    assert bodies(trial) == names + sent
    done(trial.call(DELETE_TOPIC, {"topic": TOPIC}))
    roll(trial)
    restart(trial)
    wait_for("it says so", lambda: "--rehearse" in report(trial)["problem"])
    assert files(bucket) == untouched
    assert names + archived(real.start(), "later", 5) == bodies(real)


@case("a-rehearsal/raft")
def rehearsal_raft(ctx):
    real, bucket = lone(ctx, queues=1)
    names = archived(real, "real", 5)
    real.stop()
    untouched = files(bucket)
    leader = founded(ctx, bucket, "--rehearse")
    assert names + fill(leader, "trial", 5) == bodies(leader)
    wait_for("it says so", lambda: "--rehearse" in report(leader)["problem"])
    assert files(bucket) == untouched


@case("check/a-body-that-does-not-fit-its-crc")
def wrong_body(ctx):
    """As if it had been damaged before its upload: changes in two bodies cancel out in the checksum of their block."""
    broker, bucket = lone(ctx, "", queues=1)
    sent = [random.Random(n).randbytes(20_000) for n in range(3)]  # zstd stores these as they are
    with broker.client() as c:
        for body in sent:
            done(c.send(TOPIC, body, 0))
    done(set_topic(broker, LONG, queues=1))
    expire(broker)
    broker.stop()
    assert bucket.check()["errors"] == []
    (path,) = bucket.objects()
    content = bytearray(path.read_bytes())
    first, second = (content.index(body[10_000:10_100]) for body in sent[1:])
    content[first] ^= 1
    effect = zlib.crc32(b"\1" + bytes(second - first - 1)) ^ zlib.crc32(bytes(second - first))
    for n, byte in enumerate(effect.to_bytes(4, "little")):
        content[second + n] ^= byte
    path.write_bytes(content)
    fails(bucket.tool("check"), path.name, "the body at offset 1 of queue 0 does not match its CRC, nor do 1 more")


@case("a-wrong-body-is-not-uploaded")
def wrong_body_in_the_log(ctx):
    """It is damaged before the log has a checksum of it."""
    broker, bucket = lone(ctx, "", queues=1, config={"storage": {"options": {"checksum_interval": "1h"}}})
    fill(broker, "some body ", 3)
    with open(segment_path(broker.store, 0), "r+b") as segment:
        segment.seek(segment.read().index(b"some body 1"))
        segment.write(b"S")
    done(set_topic(broker, LONG, queues=1))
    wait_for("an upload", lambda: report(broker).get("archivedObjects"))
    assert bucket.check()["topics"][0]["messages"] == 1
    wait_for("the problem", lambda: "offset 1 on: the message is damaged" in report(broker)["problem"])


@case("check/damaged-catalogs")
def damaged_catalogs(ctx):
    """Each is named. A restore does not fall back in silence, but says how."""
    broker, bucket = lone(ctx, queues=1)
    names = archived(broker, "early", 3)
    restart(broker)
    names += archived(broker, "middle", 3)
    broker.stop()
    before = bucket.catalogs()
    archived(broker.start(), "late", 3)
    broker.stop()

    def errors():
        checked = bucket.tool("check", "--json")
        assert checked.returncode == 1, checked.stdout
        return sorted(os.path.basename(one["object"]) for one in json.loads(checked.stdout)["errors"])

    flip(before[0], -1)
    assert errors() == [before[0].name]
    flip(before[0], -1)
    base, *rest = (path for path in bucket.catalogs() if path not in before)
    base.write_bytes(b"")
    for path in rest:
        flip(path, -1)
    assert errors() == [path.name for path in (base, *rest)]
    fails(bucket.tool("restore", "--store", ctx.temp("store")), "cannot be read", f"--catalog {before[-1].name}")
    assert bodies(restored(ctx, bucket, "--catalog", before[-1].name).start()) == names


class UnderTheUnitsUmask(Broker):
    def argv(self):
        return ["sh", "-c", 'umask 027; exec "$@"', "sh", *super().argv()]


@case("permissions")
def permissions(ctx):
    """Whoever may write in the location can use what a node puts there, and nobody else."""
    group = 4321 if os.geteuid() == 0 else max(os.getgroups(), default=os.getegid())
    for location, directories, objects in (
        (0o2770, 0o2770, 0o640),
        (0o775, 0o770, 0o640),
        (0o777, 0o777, 0o644),
        (0o755, 0o750, 0o640),
        (0o1777, 0o750, 0o640),
    ):
        bucket = Bucket(ctx)
        os.chown(bucket.files, -1, group)
        bucket.files.chmod(location)
        broker = UnderTheUnitsUmask(ctx, None, config=bucket.config()).start()
        done(set_topic(broker, LONG, queues=1))
        archived(broker, "m", 1)
        broker.stop()
        owner = os.getegid() if directories == 0o750 else group
        found = {(p.is_dir(), oct(stat.S_IMODE(p.stat().st_mode)), p.stat().st_gid) for p in files(bucket)}
        assert found == {(True, oct(directories), owner), (False, oct(objects), owner)}, (oct(location), found)


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
