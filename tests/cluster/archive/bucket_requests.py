"""tenon.archive shares its work fairly, and its requests grow with the job: uploads, compaction, replays and
searches."""

import os
import shutil
import sys
import time

from tests import harness
from tests.harness import Broker, NameServer, case, done, remoting, sanitizers, wait_for
from tests.harness.archive_site import (
    COMPACT,
    FILLER,
    LONG,
    Bucket,
    expire,
    fails_with,
    lone,
    read,
    report,
    restart,
    set_topic,
)
from tests.harness.findings import wait_ended, wait_found
from tests.harness.pair import TOPIC, Pair, fails, succeeds
from tests.harness.pop_client import Consumer, put_group, send
from tests.harness.slow_bucket import SlowBucket, batch_of, replay_in_turns, send_batch
from tests.harness.web import Web, give_up


def objects_of(broker, topic=TOPIC):
    return report(broker, topic).get("archivedObjects", 0)


def many_topics(broker, count):
    names = [f"T{n}" for n in range(count)]
    for name in names:
        done(set_topic(broker, LONG, name, 1))
    return names


@case("uploads/run-at-once")
def uploads_at_once(ctx):
    broker, _ = lone(ctx, prepare=SlowBucket)
    names = many_topics(broker, 12)
    with broker.prepared.holding("PUT", "/topics/"):
        for name in names:
            send(broker, [name], name)
        wait_for("all uploads have begun", lambda: len(broker.prepared.requests("HANGS")) == 12)
    expire(broker)
    assert [read(broker, name)[0].body.decode() for name in names] == names
    assert len(broker.prepared.requests("PUT", "/topics/")) == 12


@case("uploads/one-that-hangs")
def hanging_upload(ctx):
    """Others go on, it is reported, and what it has put is neither deleted nor taken for a new topic's."""
    broker, bucket = lone(ctx, queues=1, prepare=lambda b: (SlowBucket(b), Web(b)), delete_after="100ms")
    slow, web = broker.prepared
    for name in ("Slow", "Slowly-deleted"):
        done(set_topic(broker, LONG, name, 1))
    with slow.holding("PUT", "/topics/Slow"):
        for name in ("Slow", "Slowly-deleted"):
            send(broker, ["old"], name)
            wait_for("its upload hangs", lambda n=name: slow.requests("HANGS", f"/{n}/"))
        for n in (1, 2, 3):
            send(broker, [n], TOPIC)
            wait_for("the other topic's upload", lambda n=n: objects_of(broker) == n)
        wait_for("the report", lambda: "the upload of topic Slow" in report(broker)["problem"], every=0.3)
        assert web.scrape().one("tenon_archive_upload_overdue_seconds") >= 5
        broker.wait_logged("s overdue")
        wait_found(broker, "archive_behind", "topic Slow")
        done(broker.call(remoting.DELETE_TOPIC, {"topic": "Slowly-deleted"}))
        done(set_topic(broker, LONG, "Slowly-deleted", 1))
        send(broker, ["new"], "Slowly-deleted")
    expire(broker)
    wait_for("the report ends", lambda: not report(broker)["problem"])
    wait_ended(broker, "archive_behind")
    wait_for("the deleted topic's object goes", lambda: len(bucket.objects("Slowly-deleted")) == 1)
    assert [r.body for name in ("Slow", "Slowly-deleted") for r in read(broker, name)] == [b"old", b"new"]


@case("uploads/one-that-fails")
def failing_upload(ctx):
    broker, bucket = lone(ctx, queues=1)
    send(broker, [0], TOPIC)
    wait_for("an upload", lambda: objects_of(broker))
    (obstacle := bucket.objects()[0].parent.with_name("Barred")).touch()
    done(set_topic(broker, LONG, "Barred", 1))
    send(broker, ["late"], "Barred")
    wait_for("the problem", lambda: "Barred" in report(broker)["problem"])
    send(broker, [1], TOPIC)
    wait_for("the other topic's upload", lambda: objects_of(broker) == 2)
    obstacle.unlink()
    expire(broker)
    assert [r.body for r in read(broker, "Barred")] == [b"late"]


@case("compaction/delays-no-upload")
def compaction_beside_uploads(ctx):
    """Not even those of its own topic, which stay behind what it has rewritten."""
    broker, bucket = lone(ctx, COMPACT, 1, prepare=SlowBucket, merge_every="300ms", delete_after="300ms")
    slow = broker.prepared
    done(set_topic(broker, LONG, "Other", 1))
    with slow.holding("GET", f"/topics/{TOPIC}/"):
        send(broker, ["a1", "a2"], TOPIC, KEYS="a")
        wait_for("the compaction hangs", lambda: slow.requests("HANGS"))
        for n in (1, 2):
            send(broker, [f"b{n}"], TOPIC, KEYS="b")
            send(broker, [n], "Other")
            expire(broker)
    wait_for("the last of each key remains", lambda: [r.body for r in read(broker)] == [b"a2", b"b2"])
    wait_for("no object is left over", lambda: len(bucket.objects()) == objects_of(broker))
    assert [r.body for r in read(broker, "Other")] == [b"1", b"2"]


@case("compaction/reads-whole-objects")
def compaction_requests(ctx):
    """Once to learn the keys and once to rewrite, however many queues they have."""
    broker, bucket = lone(
        ctx, COMPACT + ",+queue.choice=PRODUCER", 32, {"storage": {"options": {"commitlog_file": "2MiB"}}}, SlowBucket
    )
    broker.stop()
    with bucket.outage():
        with broker.start().client() as c:
            for queue in range(32):
                send_batch(c, TOPIC, queue, batch_of("abab", 100))
        broker.stop()
    broker.prepared.forget()
    broker.start()
    wait_for("the compaction", lambda: " 64 messages" in bucket.tool("check").stdout, every=0.3)
    assert len(broker.prepared.requests("GET", "/topics/")) == 2


@case("a-replay-of-more-queues-than-the-cache-holds")
def replay(ctx):
    bucket, queues, batches = Bucket(ctx), 24, 5
    broker = Broker(ctx, None, config=bucket.config(cache="4MiB", upload_every="1h"))
    broker.config["storage"]["options"] |= {"commitlog_file": "8MiB", "key_index": False}
    slow = SlowBucket(broker)
    broker.start().create_topic(TOPIC, queues)
    with broker.client() as c:
        for n in range(queues * batches):
            send_batch(c, TOPIC, n % queues, batch_of([f"k{n}"] * 100))
    expected = sorted(r.raw for r in replay_in_turns(broker, TOPIC, queues))
    done(set_topic(broker, LONG, queues=queues))
    expire(broker, segment=8 << 20)
    slow.forget()
    assert sorted(r.raw for r in replay_in_turns(broker, TOPIC, queues)) == expected
    stored, got = sum(p.stat().st_size for p in bucket.objects()), sum(r.bytes for r in slow.requests("GET"))
    assert 0.9 * stored < got <= 1.5 * stored, (got, stored)
    assert not [name for name in os.listdir(broker.store) if "spill" in name]


def interleaved_topics(ctx, count):
    """Every topic's object spans the positions of the messages that are returned."""
    bucket = Bucket(ctx)
    broker = Broker(ctx, None, config=bucket.config(upload_every="1h", delete_after="100ms"))
    broker.config["retention"]["round_ms"] = max(100, 5 * count)  # each round looks at all topics
    broker.config["storage"]["options"]["commitlog_file"] = "1MiB"
    broker.prepared = SlowBucket(broker)
    put_group(broker.start())
    broker.create_topic(FILLER)
    with bucket.outage(), broker.client() as c:
        names = many_topics(broker, count)
        turns = [{name: done(c.send(name, name.encode(), 0)) for name in names} for _ in range(3)]
        broker.stop()
    expire(broker.start(), segment=1 << 20)
    restart(broker)
    return broker, bucket, turns[1]


def retry_requests(broker, sent, name):
    """Makes a dead letter of the topic's message."""
    broker.prepared.forget()
    with broker.client() as c:
        before = c.offset(remoting.MAX_OFFSET, "%DLQ%G", 0)
        give_up(c, "G", sent[name])
        assert wait_for("the dead letter", lambda: c.read_queue("%DLQ%G", 0, before))[0].body == name.encode()
    return len(broker.prepared.requests("GET", "/topics/") + broker.prepared.requests("GET", "/positions/"))


def retry(ctx, count):
    broker, bucket, sent = interleaved_topics(ctx, count)
    for name in ("T1", "T37", f"T{count - 1}"):
        assert 0 < retry_requests(broker, sent, name) <= 9
    assert bucket.check()["unnamed"] == 0
    # An archive of 1.2.0 has no maps.
    broker.stop()
    shutil.rmtree(bucket.catalogs()[0].parent.with_name("positions"))
    assert retry_requests(broker.start(), sent, "T38") <= 2 * count + 1


case("a-retry/among-60-topics")(lambda ctx: retry(ctx, 60))
case("a-retry/among-1000-topics", full=True)(sanitizers.without(lambda ctx: retry(ctx, 1000)))


@case("a-retry/maps-go-with-their-topics")
def maps_expire(ctx):
    broker, bucket, sent = interleaved_topics(ctx, 8)
    maps = bucket.catalogs()[0].parent.with_name("positions")
    assert list(maps.iterdir())
    broker.config["storage_wrapper"][0]["options"]["upload_every"] = "200ms"
    restart(broker)
    for name in sent:
        done(broker.call(remoting.DELETE_TOPIC, {"topic": name}))
    wait_for("the maps go", lambda: not list(maps.iterdir()))


def spread_key(ctx, prepare=lambda broker: None, name="broker-a", namesrv=None):
    """150 objects, of which the first, the 71st and the last have the key."""
    namesrv = namesrv or NameServer(ctx).start()
    config = {"broker": {"name": name, "namesrv": [namesrv.address]}}
    broker, bucket = lone(ctx, LONG, 1, config, prepare, object_size="4KiB")
    with broker.client() as c:
        for n in range(150):
            done(c.send(TOPIC, b"%d" % n + b" " * 4100, 0, {"KEYS": "far" if n in (0, 70, 149) else "other"}))
            time.sleep(0.002 if n in (0, 70) else 0)
    expire(broker)
    with remoting.Client(namesrv.address) as c:
        wait_for("the route", lambda: name in str(c.route(TOPIC)))
    return broker, bucket, namesrv


def query_key(namesrv, *more):
    return harness.tool("--namesrv", namesrv.address, "query", "key", TOPIC, "far", "--lines", *more)


@case("a-key-query/searches-all-objects")
def far_key(ctx):
    broker, _, namesrv = spread_key(ctx, SlowBucket)
    slow = broker.prepared
    with broker.client() as c:
        slow.forget()
        assert [r.offset for r in c.query(TOPIC, "far", count=1)[1]] == [149]
        assert len(slow.requests("GET", "/topics/")) <= 2 * 64 + 1
        found = c.query(TOPIC, "far")[1]
        assert [r.offset for r in found] == [0, 70, 149] and c.query(TOPIC, "none")[0] == 22
        assert [r.offset for r in c.query(TOPIC, "other", count=64)[1]] == list(range(85, 149))
    middle = found[1].stored
    for more, bodies in (((), "149 70 0"), (("--since", middle), "149 70"), (("--until", middle), "70 0")):
        succeeds(ran := query_key(namesrv, *more))
        assert ran.stdout.split() == bodies.split(), (more, ran.stdout.split())
    capped = harness.tool("--namesrv", namesrv.address, "query", "key", TOPIC, "other", "--lines", "--max", 100)
    assert len(capped.stdout.split()) == 64 and "query.query_max" in capped.stderr, capped.stderr


@case("a-key-query/is-whole-or-fails")
def partial_answer(ctx):
    """Also if another broker group has the key. skip_damaged takes what is left."""
    broker, bucket, namesrv = spread_key(ctx)
    other = Broker(ctx, namesrv, config={"broker": {"name": "broker-b"}}).start()
    other.create_topic(TOPIC, 1)
    send(other, ["b"], TOPIC, KEYS="far")
    wait_for("both broker groups answer", lambda: "b" in query_key(namesrv).stdout.split(), every=0.3)
    (lost := bucket.objects()[0]).unlink()
    restart(broker)
    wait_for("the error", lambda: lost.name in query_key(namesrv).stderr, every=0.3)
    fails(query_key(namesrv), lost.name, "skip_damaged")
    broker.config["storage_wrapper"][0]["options"]["skip_damaged"] = True
    restart(broker)
    wait_for("the rest", lambda: query_key(namesrv).stdout.split() == ["b", "149", "70"], every=0.3)


@case("a-key-query/outlasts-a-request", full=True)
def long_search(ctx):
    broker, bucket, namesrv = spread_key(ctx, SlowBucket)
    with broker.prepared.holding("GET", bucket.objects()[0].name):
        fails(query_key(namesrv, "--search-for", "11s"), "the search goes on", "not finished", "--since")
    broker.prepared.forget()
    with broker.client() as c:
        assert [r.offset for r in c.query(TOPIC, "far", count=32)[1]] == [0, 70, 149]
    assert not broker.prepared.requests("GET", bucket.objects()[-2].name)
    assert query_key(namesrv).stdout.split() == ["149", "70", "0"]


def damage(path):
    with open(path, "r+b") as f:
        os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, 30)[0] ^ 2]), 30)


def pulled_offsets(broker):
    """A pull that finds only a gap at the end says "no message", and moves its consumer to the end."""
    offsets, at = [], 0
    with broker.client() as c:
        while at < c.offset(remoting.MAX_OFFSET, TOPIC, 0):
            answer = c.pull(TOPIC, 0, at)
            assert answer.code in (0, 19, 20) and int(answer.ext["nextBeginOffset"]) > at, answer
            offsets, at = (
                offsets + [r.offset for r in remoting.records(answer.body)],
                int(answer.ext["nextBeginOffset"]),
            )
    return offsets


def skip_lost(ctx, lose):
    """Consumers get past it, also at a queue's end, but not past a volume that is not mounted."""
    broker, bucket = lone(ctx, queues=1, prepare=Web, object_size="4KiB")
    put_group(broker)
    send(broker, [str(n) * 5000 for n in range(5)], TOPIC)
    expire(broker)
    objects = bucket.objects()
    backup = objects[1].read_bytes()
    lose(objects[1])
    lose(objects[4])
    with broker.client() as c:
        fails_with(c.pull(TOPIC, 0, 1), objects[1].name, "skip_damaged")
    broker.config["storage_wrapper"][0]["options"]["skip_damaged"] = True
    restart(broker)
    (bucket.folder / "empty").mkdir()
    with bucket.outage("empty"), broker.client() as c:
        fails_with(c.pull(TOPIC, 0, 0), "the archive is not at")
    assert pulled_offsets(broker) == [0, 2, 3]
    assert broker.prepared.scrape().one("tenon_archive_skipped_messages_total") == 2
    broker.wait_logged(objects[1].name)
    send(broker, ["new"], TOPIC)
    assert sorted(r.offset for r in Consumer(broker, topic=TOPIC).take(4)) == [0, 2, 3, 5]
    objects[1].write_bytes(backup)
    wait_for("what is copied back is read", lambda: pulled_offsets(broker) == [0, 1, 2, 3, 5], every=0.3)


case("skip-damaged/a-missing-object")(lambda ctx: skip_lost(ctx, os.remove))
case("skip-damaged/a-damaged-object")(lambda ctx: skip_lost(ctx, damage))


@case("skip-damaged/not-on-a-replica-that-is-behind")
def stale_replica(ctx):
    """The objects that it knows have been merged, and are not lost."""
    bucket = Bucket(ctx)
    pair = Pair(ctx, "async", bucket.config(skip_damaged=True, delete_after="100ms"))
    wait_for("the attribute is accepted", lambda: set_topic(pair.master, LONG).code == 0)
    for _ in range(2):
        pair.fill(8)
        expire(pair.master)
    pair.join()
    wait_for("the slave has the catalog", lambda: objects_of(pair.slave) == objects_of(pair.master))
    pair.slave.stop()
    old = bucket.objects()
    pair.master.config["storage_wrapper"][0]["options"]["merge_every"] = "100ms"
    restart(pair.master)
    wait_for("the merged objects go", lambda: not set(old) & set(bucket.objects()))
    pair.master.stop()
    with pair.slave.start().client() as c:
        fails_with(c.pull(TOPIC, 0, 0), "out of date")


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
