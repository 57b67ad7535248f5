"""tenon.archive on a lone broker: shorter and longer retention, compaction, and a bucket that fails."""

import concurrent.futures
import glob
import os
import pathlib
import random
import shutil
import struct
import sys
import time

from tests import harness
from tests.harness import Broker, NameServer, case, done, packed, remoting, wait_for
from tests.harness.archive_site import (
    COMPACT,
    FILLER,
    HASTY,
    LONG,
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
from tests.harness.audit import Ledger, audit, segment_path
from tests.harness.grpc_site import with_grpc
from tests.harness.grpc_wire import Client
from tests.harness.pair import (
    EXPIRING,
    GROUP,
    TOPIC,
    believe_clock,
    commit,
    create_group,
    fails,
    forget_strategy,
    inject_faults,
    log_min,
    succeeds,
)
from tests.harness.pop_client import Consumer, put_group, send
from tests.harness.remoting import DELETE_EXPIRED, DELETE_TOPIC, EARLIEST_TIME, MAX_OFFSET, SEARCH_OFFSET, VIEW
from tests.harness.web import Web, give_up


def filled(broker, count=200, queues=4):
    ledger = Ledger(TOPIC, queues)
    ledger.fill(broker, count, 1000)
    return ledger


def send_batch(c, messages, codec=None):
    """messages: (body, properties)"""

    def entry(body, properties):
        text = remoting.properties(properties).encode()
        return (
            struct.pack(">iiiii", 22 + len(body) + len(text), 0, 0, 0, len(body))
            + body
            + struct.pack(">h", len(text))
            + text
        )

    return packed.send(c, c.send_header(TOPIC, 0, batch=True), b"".join(entry(*m) for m in messages), codec)


def flip(path, at):
    with open(path, "r+b") as f:
        os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, at)[0] ^ 2]), at)


def wait_indexed(broker):
    """A key query waits for the index for only a second."""
    end = broker.end()
    wait_for("the key index", lambda: int(broker.runtime()["storeIndexedOffset"]) >= end)


def wait_archive_only(broker, count):
    """The queues drop the entries of a segment one sync after the minimum of the log has moved."""
    wait_for(f"{count} messages are in the archive alone", lambda: report(broker)["archiveOnlyMessages"] == count)


def assert_held(broker, receipt):
    """Over several rounds of retention."""
    for _ in range(5):
        done(broker.call(DELETE_EXPIRED))
        time.sleep(0.1)
        assert log_min(broker) <= receipt.physical, "the segment is deleted"


@case("unused")
def unused(ctx):
    """No thread, file or floor until a topic asks; then the archive is in the store."""
    broker = Broker(ctx, None, config=EXPIRING).start()
    broker.create_topic(TOPIC)
    filled(broker, 8)
    assert report(broker)["oldestMs"] == read(broker)[0].stored
    expire(broker)
    wait_for("the queue is empty", lambda: min_offset(broker) == 2)
    assert not [name for _, name, _ in harness.cluster.threads(broker.pid) if name.startswith("archive")]
    assert not glob.glob(broker.store + "/archive") + glob.glob(broker.store + "/consumequeue/TENON_ARCHIVE")
    ledger = filled(broker, 8)
    done(set_topic(broker, LONG))
    expire(broker)
    assert audit(ledger, broker) == 8 and glob.glob(broker.store + "/archive/v1/*/broker-a/*/catalog/*")


@case("attributes")
def attributes(ctx):
    broker, _ = lone(ctx)
    for value in ("soon", "-2", "1.5", "5ms", "9" * 30):
        fails_with(set_topic(broker, f"+reserve.time={value}"), "reserve.time must be")
    fails_with(set_topic(broker, COMPACT), "new topic")
    fails_with(set_topic(broker, COMPACT + ",+queue.type=BatchCQ", "Both"), "batches")
    for value, ms in (("30m", 1_800_000), ("2", 7_200_000), ("-1", 0)):
        done(set_topic(broker, f"+reserve.time={value}"))
        assert report(broker)["retentionMs"] == ms
    with broker.client() as c:
        assert c.send("TENON_ARCHIVE", b"x", 0).code != 0
    in_memory = Broker(ctx, None, config=EXPIRING)
    in_memory.config["storage"] = {"plugin": "tenon.store.memory"}
    fails_with(set_topic(in_memory.start(), LONG), "set_floor")
    fails_with(set_topic(Broker(ctx, None, 0, "tenon.replication.async", config=EXPIRING).start(), LONG), "location")


@case("place-among-wrappers")
def place(ctx):
    """Unless it is listed, it is the innermost: only then do archived messages pass a wrapper that hides two of
    three."""
    switches = pathlib.Path(ctx.temp("switches"))
    hiding = {
        "path": str(pathlib.Path(harness.cluster.BIN).parent / "tests/plugins/test.blocking.tenon.so"),
        "options": {"folder": str(switches)},
    }
    broker = Broker(ctx, None, config=EXPIRING).start()
    done(set_topic(broker, LONG, "Slow", 1))
    send(broker, range(6), "Slow")
    expire(broker)
    (switches / "compacted").touch()
    for wrappers, offsets in (([hiding], [2, 5]), ([{"plugin": "tenon.archive"}, hiding], list(range(6)))):
        broker.config["storage_wrapper"] = wrappers
        restart(broker)
        assert [r.offset for r in read(broker, "Slow")] == offsets


@case("shorter-retention")
def shorter(ctx):
    broker, bucket = lone(ctx, "+reserve.time=30m", 1, {"retention": {"file_reserved_hours": 72}}, inject_faults)
    put_group(broker)
    broker.create_topic("Plain", 1)
    for topic in (TOPIC, "Plain"):
        send(broker, ["old"] * 3, topic, KEYS="k")
    assert len(read(broker)) == 3
    broker.prepared("hour-ahead")
    believe_clock(broker)
    send(broker, ["new"], TOPIC, KEYS="k")
    wait_for("the old messages expire", lambda: min_offset(broker) == 3)
    restart(broker)
    with broker.client() as c:
        moved = c.pull(TOPIC, 0, 0)
        assert (moved.code, moved.ext["nextBeginOffset"]) == (21, "3"), moved
        assert [r.body for r in c.query(TOPIC, "k")[1]] == [b"new"]
        assert c.offset(SEARCH_OFFSET, TOPIC, 0, timestamp=0) == 3
    assert Consumer(broker, topic=TOPIC).take(1)[0].body == b"new"
    assert len(read(broker, "Plain")) == 3 and report(broker)["oldestMs"] == read(broker)[0].stored
    done(set_topic(broker, "+reserve.time=2", queues=1))
    wait_for("a longer retention shows them again", lambda: min_offset(broker) == 0)
    assert not bucket.catalogs()


def answers(broker, records):
    """What every kind of read yields."""
    with broker.client() as c:
        tagged, at = [], 0
        while at < len(records):
            a = c.pull(TOPIC, 0, at, expression="B")
            assert int(a.ext["nextBeginOffset"]) > at, a
            tagged, at = tagged + [r.raw for r in remoting.records(a.body)], int(a.ext["nextBeginOffset"])
        times = [0, 1 << 50] + [r.stored + step for r in records[::7] for step in (-1, 0, 1)]
        return {
            "all": [r.raw for r in c.read_queue(TOPIC, 0)],
            "tagged": tagged,
            "each": [done(c.pull(TOPIC, 0, r.offset, 1)).body for r in records],
            "times": [c.offset(SEARCH_OFFSET, TOPIC, 0, timestamp=ms, boundaryType="LOWER") for ms in times],
            # Of an inner batch, the log names the first message and the archive the last.
            "last times": [
                records[c.offset(SEARCH_OFFSET, TOPIC, 0, timestamp=ms, boundaryType="UPPER")].stored for ms in times
            ],
            "earliest": c.offset(EARLIEST_TIME, TOPIC, 0),
            "keys": [
                [r.raw for r in c.query(TOPIC, key, count=n)[1]]
                for key in ("k3", f"id{17:030}", "none")
                for n in (2, 64)
            ],
            "ids": [done(c.call(VIEW, {"offset": r.physical})).body for r in records],
        }


def same_reads(ctx, more, codecs=(None,)):
    """The archive answers as the log has, also across the border between them."""
    broker, bucket = lone(ctx, LONG + more, 1, prepare=Web, object_size="64KiB")
    put_group(broker)
    with broker.client() as c:
        sent = done(c.send(TOPIC, b"first", 0))
        for first in range(1, 121, 6):
            done(
                send_batch(
                    c,
                    [
                        (os.urandom(3000), {"UNIQ_KEY": f"id{n:030}", "TAGS": "ABC"[n % 3], "KEYS": f"k{n % 10} x"})
                        for n in range(first, first + 6)
                    ],
                    codecs[first // 6 % len(codecs)],
                )
            )
            time.sleep(0.004)
    records = wait_for("the dispatch", lambda: len(found := read(broker)) == 121 and found)
    wait_indexed(broker)
    expected = answers(broker, records)
    assert expected["keys"][2] == [records[17].raw]
    consumer = Consumer(broker, topic=TOPIC)
    unsettled = consumer.take(1)[0]
    wait_for("the first segment expires", lambda: broker.call(DELETE_EXPIRED).code == 0 and log_min(broker) > 0)
    assert log_min(broker) < records[-1].physical
    for _ in ("partly archived", "all archived"):
        border = log_min(broker)
        wait_archive_only(broker, sum(r.physical < border for r in records))
        assert not (wrong := [kind for kind, got in answers(broker, records).items() if got != expected[kind]]), wrong
        expire(broker)
    consumer.change(unsettled)
    restart(broker)
    scrape = broker.prepared.scrape()
    assert scrape.one("tenon_topic_archived_bytes", topic=TOPIC) == sum(p.stat().st_size for p in bucket.objects())
    assert abs(scrape.one("tenon_topic_oldest_message_timestamp_seconds", topic=TOPIC) - records[0].stored / 1000) < 1
    assert report(broker)["archiveOnlyMessages"] == 121
    with broker.client() as c:
        assert c.view(records[100].physical)[1][0].raw == records[100].raw and c.view(records[0].physical + 9)[0] == 1
        give_up(c, "G", sent)
        wait_for("the dead letter", lambda: c.offset(MAX_OFFSET, "%DLQ%G", 0) == 1)
    restart(broker)
    consumer = Consumer(broker, topic=TOPIC)
    assert sorted(r.body for r in consumer.take(121)) == sorted(r.body for r in records)


case("reads/plain")(lambda ctx: same_reads(ctx, ""))
case("reads/inner-batches")(lambda ctx: same_reads(ctx, ",+queue.type=BatchCQ"))
case("reads/compressed-batches")(lambda ctx: same_reads(ctx, "," + packed.ATTRIBUTES, packed.CODECS))


@case("reads/grpc")
def grpc(ctx):
    broker, _ = lone(
        ctx, queues=1, config={"broker": {"namesrv": [NameServer(ctx).start().address]}}, prepare=with_grpc
    )
    create_group(broker)
    send(broker, range(6), TOPIC)
    commit(broker, 0, 2)
    expire(broker)
    with Client(broker.grpc) as c:
        assert [m(4) for m in c.receive_all(TOPIC, GROUP, 4)] == [b"2", b"3", b"4", b"5"]


@case("reads/console")
def console(ctx):
    """Also with an SQL filter, a search in bodies and a trace."""
    config = {"broker": {"namesrv": [NameServer(ctx).start().address]}, "topics": {"property_filter": True}}
    broker, _ = lone(ctx, queues=1, config=config, prepare=Web)
    for n in range(6):
        send(broker, [n], TOPIC, n=str(n), KEYS=f"key-{n}")
    expire(broker)
    wait_archive_only(broker, 6)
    web = broker.prepared
    with remoting.Client(config["broker"]["namesrv"][0]) as c:
        wait_for("the route", lambda: c.route(TOPIC))
    for search, offsets in (
        ({}, [0, 1, 2, 3, 4, 5]),
        ({"filter": "n > 3", "filter_type": "SQL92"}, [4, 5]),
        ({"body_contains": "2"}, [2]),
    ):
        options = {"topic": TOPIC, "from": "start"} | search
        wait_for(
            f"the messages of {search}",
            lambda o=options, wanted=offsets: (
                [m["queue_offset"] for m in web.v1("messages/browse", **o)["messages"]] == wanted
            ),
        )
    assert [
        line["message"]["queue_offset"] for line in web.v1("messages/trace", key="key-3", topic=TOPIC)["timelines"]
    ] == [3]


@case("restore")
def restore(ctx):
    """A compacted topic stays one, and a second loss is restored too."""
    broker, bucket = lone(ctx, COMPACT, 1, merge_every="300ms")
    for n in range(2):
        send(broker, [n], TOPIC, KEYS=f"once {n}")
        expire(broker)  # the last catalog must be beyond one that the restart has left without a marker
        send(broker, [n], TOPIC, KEYS="each time")
        expire(broker)
        broker.stop()
        shutil.rmtree(broker.store)
        succeeds(bucket.tool("restore", "--store", broker.store))
        restart(broker.start())
    wait_for("the catalog", lambda: report(broker).get("archivedObjects"))
    wait_for("compaction", lambda: [r.offset for r in read(broker)] == [0, 2, 3])


@case("restore-names-a-missing-object")
def restore_with_missing_object(ctx):
    broker, bucket = lone(ctx, queues=1)
    send(broker, [1], TOPIC)
    expire(broker)
    broker.stop()
    assert "is missing" not in succeeds(bucket.tool("restore", "--store", ctx.temp("whole")))
    for path in bucket.objects():
        os.remove(path)
    assert f"lost: 1 message of topic {TOPIC}" in succeeds(bucket.tool("restore", "--store", ctx.temp("short")))


@case("reads/more-readers-than-the-cache-holds")
def small_cache(ctx):
    broker, _ = lone(
        ctx, queues=12, config={"storage": {"options": {"commitlog_file": "8MiB"}}}, cache="4MiB", upload_every="1h"
    )
    ledger = Ledger(TOPIC, 12)
    ledger.fill(broker, 180, 100_000)
    done(set_topic(broker, LONG, queues=2))  # the other queues keep their messages
    wait_for("two segments expire", lambda: broker.call(DELETE_EXPIRED).code == 0 and log_min(broker) >= 16 << 20)
    done(set_topic(broker, LONG, queues=12))
    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        assert list(pool.map(lambda queue: len(read(broker, queue=queue)), range(12))) == [15] * 12


@case("expiry-and-merging")
def expiry(ctx):
    broker, bucket = lone(ctx, "+reserve.time=30m", prepare=inject_faults, **HASTY)
    old = Ledger(TOPIC)
    for _ in range(3):
        old.fill(broker, 8)
        expire(broker)
    wait_for("one object", lambda: len(bucket.objects()) == 1 and len(bucket.catalogs()) <= 2)
    assert audit(old, broker) == 24
    merged_object = bucket.objects()[0]
    broker.prepared("hour-ahead")
    believe_clock(broker)
    new = filled(broker, 8)
    expire(broker)
    wait_for("the old object goes", lambda: not merged_object.exists())
    assert audit(new, broker) == 8
    done(set_topic(broker, "-reserve.time"))
    wait_for("the broker's retention holds", lambda: not bucket.objects() and min_offset(broker) == 8)
    expire(broker)
    restart(broker)
    done(set_topic(broker, LONG))
    again = filled(broker, 8)
    expire(broker)
    assert audit(again, broker) == 8


@case("a-clock-that-jumps")
def clock_jumps(ctx):
    broker, bucket = lone(
        ctx, "+reserve.time=119m", prepare=lambda b: (switch := inject_faults(b), switch("hour-behind"))[0]
    )
    ledger = filled(broker, 8)
    wait_for("the upload", lambda: "8 messages" in bucket.tool("check").stdout, every=0.3)
    broker.prepared("hour-behind", False)
    broker.prepared("hour-ahead")
    believe_clock(broker)
    wait_for("the messages are hidden", lambda: min_offset(broker) == 2)
    ledger.fill(broker, 8)
    expire(broker)
    broker.prepared("hour-ahead", False)
    wait_for("they return", lambda: min_offset(broker) == 0)
    assert audit(ledger, broker) == 16


def jump_before_upload(ctx, has_catalog):
    """What the clock hides holds the log and is uploaded, also if the broker starts with the wrong time."""
    bucket, ledger = Bucket(ctx), Ledger(TOPIC)
    broker = Broker(ctx, None, config=bucket.config())
    (switch := inject_faults(broker))("hour-behind")
    broker.start()
    if has_catalog:
        done(set_topic(broker, "+reserve.time=119m"))
        ledger.fill(broker, 8)
        wait_for("an upload", lambda: report(broker).get("archivedObjects"))
    with bucket.outage():
        done(set_topic(broker, "+reserve.time=119m"))
        last = ledger.fill(broker, 8)
        roll(broker)
        switch("hour-behind", False)
        switch("hour-ahead")
        assert_held(broker, last)
        believe_clock(broker)
        wait_for("the messages are hidden", lambda: min_offset(broker) == last.offset + 1)
        assert_held(broker, last)
        restart(broker)
    expire(broker)
    switch("hour-ahead", False)
    wait_for("they return", lambda: min_offset(broker) == 0)
    assert audit(ledger, broker) == 4 * (last.offset + 1)


case("a-clock-that-jumps/before-an-upload")(lambda ctx: jump_before_upload(ctx, True))
case("a-clock-that-jumps/before-any-upload")(lambda ctx: jump_before_upload(ctx, False))


@case("deleted-topic")
def deleted(ctx):
    broker, bucket = lone(ctx, **HASTY)
    old = filled(broker)
    expire(broker)
    audit(old, broker)
    # The kill would leave the object of an unfinished merge to `tenon archive check --clean`.
    objects = wait_for("one object", lambda: len(found := bucket.objects()) == 1 and found)
    with bucket.outage():
        done(broker.call(DELETE_TOPIC, {"topic": TOPIC}))
        done(set_topic(broker, LONG))
        new = filled(broker, 8)
        wait_for("no catalog is on its way", lambda: report(broker)["problem"])
        with broker.client() as c:
            assert c.query(TOPIC, "key-100")[0] == 22 and c.view(old.receipts[100].physical)[0] == 1
        broker.kill()
        assert audit(new, broker.start()) == 8
    expire(broker)
    assert audit(new, broker) == 8
    wait_for("the old objects go", lambda: not set(objects) & set(bucket.objects()))


@case("compaction")
def compaction(ctx):
    attributes = COMPACT + ",+queue.choice=PRODUCER"
    broker, bucket = lone(ctx, attributes, 2, object_size="8KiB", keep_tombstones="30m", merge_every="500ms")
    put_group(broker)
    rng, last = random.Random(1), [{}, {}]
    with broker.client() as c:
        fails_with(c.send(TOPIC, b"x", 0), "needs a key")
        fails_with(c.send(TOPIC, b"x", 0, {"DELAY": "1"}), "needs a key")
        fails_with(send_batch(c, [(b"x", {"KEYS": "k 1"}), (b"y", {})]), "needs a key")

        def write(queue, key, body):
            last[queue][key] = (int(done(c.send(TOPIC, body, queue, {"KEYS": key})).ext["queueOffset"]), body)

        def compacted():
            return all([(r.offset, r.body) for r in read(broker, queue=q)] == sorted(last[q].values()) for q in (0, 1))

        for _ in range(2):
            for n in range(300):
                write(n % 2, f"k {rng.randrange(60)}", b"" if rng.random() < 0.2 else b"%d" % n)
            write(0, "end", b"")
            write(1, "end", b"value")
            expire(broker)
            wait_for("the last message of each key remains", compacted)
    broker.stop()
    broker.config["storage_wrapper"][0]["options"]["keep_tombstones"] = "100ms"
    broker.start()
    last[:] = [{key: kept for key, kept in queue.items() if kept[1] or key == "end"} for queue in last]
    wait_for("tombstones go, but for the last message", compacted)
    assert min_offset(broker) == 0 < min(last[0].values())[0]
    expected = sorted((q, offset) for q in (0, 1) for offset, _ in last[q].values())
    consumer = Consumer(broker, topic=TOPIC)
    popped = consumer.take(len(expected))
    assert sorted((r.queue, r.offset) for r in popped) == expected
    consumer.ack(*popped)
    wait_for("the consumer group reaches the end", lambda: consumer.committed() == 302)
    assert bucket.check()["topics"][0]["messages"] == len(expected)


@case("a-tombstone-from-a-client")
def marked_tombstone(ctx):
    namesrv = NameServer(ctx).start()
    broker, _ = lone(
        ctx, COMPACT, 1, {"broker": {"namesrv": [namesrv.address]}}, keep_tombstones="100ms", merge_every="300ms"
    )
    send(broker, ["value"], TOPIC, KEYS="gone")
    command = (
        "--namesrv",
        namesrv.address,
        "send",
        "-t",
        TOPIC,
        "-q",
        "0",
        "-k",
        "gone",
        "-b",
        "none",
        "-p",
        "TENON_TOMBSTONE=true",
    )
    wait_for("the send", lambda: harness.tool(*command).returncode == 0)
    for key in ("kept", "last"):
        send(broker, [key], TOPIC, KEYS=key, TENON_TOMBSTONE="false")
    expire(broker)
    wait_for("the key goes", lambda: [r.body for r in read(broker)] == [b"kept", b"last"])


@case("more-keys-than-one-pass-takes", full=True)
def many_keys(ctx):
    broker, bucket = lone(
        ctx,
        COMPACT,
        1,
        {"storage": {"options": {"commitlog_file": "256MiB", "key_index": False, "queue_file_bytes": 6_000_000}}},
        merge_every="1s",
    )
    with bucket.outage(), broker.client() as c:
        for first in range(0, 700_000, 1000):
            done(send_batch(c, [(b"v", {"KEYS": str(n % 600_000)}) for n in range(first, first + 1000)]))

    def has_each_key_once():
        checked = bucket.tool("check", seconds=600)  # it reads every message, which is slow under a sanitizer
        return checked.returncode == 0 and " 600000 messages" in checked.stdout

    wait_for("each key once", has_each_key_once, 600, every=10)


@case("faults/outage")
def outage(ctx):
    """The broker starts and takes sends, keeps the log, and never says that archived messages are gone."""
    config = {"retention": {"disk_clean_pct": 75, "disk_force_pct": 85, "disk_full_pct": 99, "clean_forcibly": True}}
    broker, bucket = lone(ctx, config=config, prepare=lambda b: (inject_faults(b), Web(b)))
    switch, web = broker.prepared
    ledger = filled(broker)
    expire(broker)
    wait_archive_only(broker, 200)
    create_group(broker)
    commit(broker, 0, 9)
    wait_for("the age of the lag", lambda: sum(web.scrape().all("tenon_consumer_lag_seconds", topic=TOPIC)) > 0)
    assert web.scrape().one("tenon_archive_loads_total") == 0
    with bucket.outage():
        expire(broker)  # nothing awaits its upload
        for reason in ("Not a directory", "catalog"):
            restart(broker)
            with broker.client() as c:
                fails_with(c.pull(TOPIC, 0, 0), "archive", reason)
                fails_with(c.call(VIEW, {"offset": ledger.receipts[5].physical}), "archive", reason)
                assert c.query(TOPIC, "key-5")[0] == 1 and min_offset(broker) == 0
            shutil.rmtree(os.path.join(broker.store, "plugins", "tenon.archive", "catalog"), ignore_errors=True)
        kept = ledger.fill(broker, 1)
        roll(broker)
        switch("disk-full")
        with broker.client() as c:
            wait_for("sends are rejected", lambda: ledger.send(c).code == 14)
            assert log_min(broker) <= kept.physical and done(c.pull(TOPIC, kept.queue, kept.offset)).body
        assert "sends are rejected" in report(broker)["problem"]
        scrape = web.scrape()
        assert all(
            scrape.one("tenon_archive_" + name) > 0
            for name in ("failing", "rejecting", "held_bytes", "read_failures_total")
        )
    with broker.client() as c:
        wait_for("sends are accepted on the same disk", lambda: ledger.send(c).code == 0)
    end = roll(broker)  # expire() awaits a log line that forced cleaning does not write
    wait_for("the segments are deleted", lambda: log_min(broker) >= end)
    audit(ledger, broker)


@case("faults/expired-messages-do-not-hold-the-log")
def outage_and_expiry(ctx):
    broker, bucket = lone(ctx, "+reserve.time=30m", prepare=inject_faults)
    filled(broker, 8)
    expire(broker)
    with bucket.outage():
        filled(broker, 8)
        broker.prepared("hour-ahead")
        believe_clock(broker)
        expire(broker)


@case("faults/lost-responses")
def lost_responses(ctx):
    """The last upload is repeated without further sends, and what the failed puts have left is deleted."""
    broker, bucket = lone(ctx, prepare=lambda b: inject_faults(b, "archive_shim.c"), delete_after="200ms")
    ledger = Ledger(TOPIC)
    for fault in ("object-response-lost", "catalog-response-lost"):
        broker.prepared(fault)
        ledger.fill(broker, 8)
        wait_for("the failure", lambda: "timed out" in report(broker)["problem"])
        broker.prepared(fault, False)
        wait_for("the repetition", lambda: not report(broker)["problem"])
    expire(broker)
    assert audit(ledger, broker) == 16
    wait_for(
        "no object is left over",
        lambda: len(bucket.objects()) == report(broker)["archivedObjects"] and len(bucket.catalogs()) <= 2,
    )


@case("faults/frozen-reads")
def frozen(ctx):
    """More of them than the broker has threads hold up nobody else."""
    broker, bucket = lone(ctx)
    ledger = filled(broker)
    expire(broker)
    pipe = bucket.folder / "pipe"
    os.mkfifo(pipe)
    for path in bucket.objects():
        path.unlink()
        os.link(pipe, path)
    with broker.client() as stuck, broker.client() as c:
        waiting = [stuck.start(VIEW, {"offset": ledger.receipts[n].physical}) for n in range(60)]
        try:
            fresh = ledger.send(c, props={"UNIQ_KEY": "fresh"})
            wait_for("a pull", lambda: c.pull(TOPIC, fresh.queue, fresh.offset).code == 0)
            wait_indexed(broker)
            assert c.view(fresh.physical)[0] == 0 and c.query(TOPIC, "fresh", True)[0] == 0 and broker.status()
        finally:
            writer = os.open(pipe, os.O_RDWR)
        for opaque in waiting:
            fails_with(stuck.wait(opaque))
    broker.stop()
    os.close(writer)


@case("faults/a-damaged-message")
def damaged_message(ctx):
    """It holds up its own queue, until the operator gives it up."""
    broker, bucket = lone(ctx, "", config={"storage": {"options": {"checksum_interval": "50ms"}}})
    with bucket.outage():
        done(
            set_topic(broker, LONG)
        )  # a first catalog that the outage cut off from its marker would be a second archive
        ledger = Ledger(TOPIC)
        ledger.fill(broker, 40, 5000)
        end = roll(broker)
        wait_for("checksums", lambda: int(broker.runtime()["storeChecksumOffset"]) > end)
        broker.stop()
    flip(segment_path(broker.store, 0), ledger.receipts[8].physical + 2500)
    broker.start()
    wait_for("the problem", lambda: "Orders/0 is not archived from offset 2" in report(broker)["problem"])
    assert bucket.check()["topics"][0]["messages"] == 32
    broker.config["storage_wrapper"][0]["options"]["skip_damaged"] = True
    restart(broker)
    expire(broker)
    assert [r.offset for r in read(broker)] == [0, 1, *range(3, 10)]


@case("faults/damaged-objects")
def damaged_objects(ctx):
    broker, bucket = lone(ctx, queues=1)
    ledger = filled(broker, 20, 1)
    expire(broker)
    wait_archive_only(broker, 20)
    first = bucket.objects()[0]
    stray, recent = first.with_name("stray"), first.with_name("recent")
    stray.touch()
    recent.touch()
    os.utime(stray, (1, 1))
    flip(first, 30)
    with broker.client() as c:
        fails_with(c.pull(TOPIC, 0, 0), first.name, "checksum")
    fails(bucket.tool("check", "--clean"), first.name, "1 error;")
    flip(first, 30)
    assert bucket.check("--clean")["removed"] == 1 and recent.exists() and not stray.exists()
    broker.stop()
    shutil.rmtree(os.path.join(broker.store, "plugins", "tenon.archive"))
    catalogs = bucket.catalogs()
    for path in catalogs:
        flip(path, 7)
    fails(bucket.tool("check"), "version 3")
    ledger.fill(broker.start(), 1)
    wait_for("the problem", lambda: "version 3" in report(broker)["problem"])
    assert bucket.catalogs() == catalogs
    for path in catalogs:
        flip(path, 7)
    expire(broker)
    audit(ledger, broker)


@case("faults/a-volume-that-is-not-mounted")
def not_mounted(ctx):
    """Nothing is written to the empty mount point, until the operator says that the archive is lost."""
    broker, bucket = lone(ctx)
    ledger = filled(broker, 8)
    expire(broker)
    (empty := bucket.folder / "empty").mkdir()
    broker.stop()
    with bucket.outage("empty"):
        ledger.fill(broker.start(), 8)
        wait_for("the problem", lambda: "the archive is not at" in report(broker)["problem"])
        broker.stop()
        assert not list(empty.iterdir())
    expire(broker.start())
    assert audit(ledger, broker) == 16
    broker.stop()
    with bucket.outage("empty"):
        (catalogs := empty / bucket.catalogs()[0].parent.relative_to(bucket.files)).mkdir(parents=True)
        (catalogs / ".lost").touch()
        new = ledger.fill(broker.start(), 1)
        expire(broker)
        with broker.client() as c:
            done(c.pull(TOPIC, new.queue, new.offset))


@case("faults/a-lost-topic-table")
def lost_table(ctx):
    """A topic that comes back without its attributes keeps its archive; one that was deleted does not."""
    broker, _ = lone(ctx)
    ledger = filled(broker, 8)
    expire(broker)
    broker.stop()
    for path in glob.glob(broker.store + "/config/topics.json*"):
        os.remove(path)
    ledger.fill(broker.start(), 8)
    assert "attributes" not in broker.topics()[TOPIC]
    succeeds(broker.tool("accept-tables"))
    expire(broker)
    assert audit(ledger, broker) == 16
    done(broker.call(DELETE_TOPIC, {"topic": TOPIC}))
    broker.create_topic(TOPIC)
    wait_for("the broker's retention holds", lambda: not report(broker)["archived"])


@case("faults/another-attribute-after-a-lost-table")
def attribute_first(ctx):
    """It does not pass for the removal of the retention."""
    broker, _ = lone(ctx)
    ledger = filled(broker, 8)
    expire(broker)
    broker.stop()
    for path in glob.glob(broker.store + "/config/topics.json*"):
        os.remove(path)
    succeeds(broker.start().tool("accept-tables"))
    done(set_topic(broker, "+message.type=NORMAL"))
    for change in ("+cleanup.policy=DELETE", "-batch.compression"):
        fails_with(set_topic(broker, change), "first set reserve.time")
    expire(broker)
    assert audit(ledger, broker) == 8
    done(set_topic(broker, "+cleanup.policy=DELETE,+reserve.time=-1"))
    wait_for("the operator's word holds", lambda: not report(broker)["archived"])


@case("faults/a-lost-marker")
def lost_marker(ctx):
    """The log was deleted while the plug-in was left out, as an older release would."""
    broker, _ = lone(ctx)
    ledger = filled(broker, 8)
    expire(broker)
    wrappers = broker.config.pop("storage_wrapper")
    broker.config["plugins"] = {"without": ["tenon.archive"]}
    broker.stop()
    forget_strategy(broker)
    end = roll(broker.start())
    broker.stop()
    for name in sorted(os.listdir(pathlib.Path(broker.store, "commitlog"))):
        if int(name) < end:
            pathlib.Path(broker.store, "commitlog", name).unlink()
            pathlib.Path(broker.store, "checksums", name).unlink(missing_ok=True)
    broker.config |= {"plugins": {}, "storage_wrapper": wrappers}
    broker.start()
    ledger.fill(broker, 8)
    expire(broker)
    assert audit(ledger, broker) == 16
    broker.wait_logged("the log names no catalog")


@case("faults/lost-consume-queues")
def lost_queues(ctx):
    """Offsets go on behind the archive, although the log has no message of the topic."""
    broker, _ = lone(ctx)
    ledger = filled(broker, 20)
    expire(broker)
    broker.stop()
    shutil.rmtree(os.path.join(broker.store, "consumequeue", TOPIC))
    for name in ("manifest", "queue_origins"):
        os.remove(os.path.join(broker.store, name))
    ledger.fill(broker.start(), 20)
    expire(broker)
    assert audit(ledger, broker) == 40


@case("faults/reused-offsets")
def reused_offsets(ctx):
    """Without queues and catalog, offsets begin at 0 again. The new messages are not taken for the archived ones, and
    hold the log."""
    broker, bucket = lone(ctx)
    broker.create_topic(
        FILLER
    )  # or the stop may cut off the catalog that adds it, which the check takes for a second master's
    filled(broker, 20)
    expire(broker)
    broker.stop()
    for folder in (f"consumequeue/{TOPIC}", "plugins/tenon.archive"):
        shutil.rmtree(os.path.join(broker.store, folder))
    for name in ("manifest", "queue_origins"):
        os.remove(os.path.join(broker.store, name))
    with bucket.outage():
        new = filled(broker.start(), 8)
        assert new.receipts[0].offset == 0
    roll(broker)
    wait_for("the problem", lambda: "has given lower offsets to new messages" in report(broker)["problem"])
    assert_held(broker, new.receipts[0])
    assert audit(new, broker) == 8 and bucket.check()["topics"][0]["messages"] == 20
    done(broker.call(DELETE_TOPIC, {"topic": TOPIC}))
    expire(broker)


def lost_object(ctx, lose):
    """Compaction waits for it until the operator gives it up, and a volume that is not mounted loses nothing even
    then."""
    broker, bucket = lone(ctx, COMPACT, 1, prepare=Web, object_size="4KiB", merge_every="300ms")
    for key in ("kept", "lost", "replaced"):
        send(broker, [key * 1250], TOPIC, KEYS=key)
    expire(broker)
    lose(lost := bucket.objects()[1])
    send(broker, ["new"], TOPIC, KEYS="replaced")
    expire(broker)
    wait_for("the problem", lambda: all(word in report(broker)["problem"] for word in (lost.name, "skip_damaged")))
    broker.stop()
    broker.config["storage_wrapper"][0]["options"]["skip_damaged"] = True
    (bucket.folder / "empty").mkdir()
    with bucket.outage("empty"):
        broker.start()
        wait_for("the problem", lambda: "the archive is not at" in report(broker)["problem"])
    wait_for("compaction", lambda: report(broker)["archivedObjects"] == 2)
    assert [r.offset for r in read(broker)] == [0, 3] and bucket.check()["topics"][0]["messages"] == 2
    assert broker.prepared.scrape().one("tenon_archive_skipped_messages_total") == 1


case("faults/a-lost-object/missing")(lambda ctx: lost_object(ctx, os.remove))
case("faults/a-lost-object/damaged")(lambda ctx: lost_object(ctx, lambda path: flip(path, 30)))


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
