"""A storage that is slow for one topic, or fails: its readers wait or are told why, and nobody else notices."""

import os
import select
import struct
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests import harness
from tests.harness import HANG, Broker, case, cluster, done, remoting, topic_fields, wait_for
from tests.harness.lite_client import NAME, Subscriber, put_parent, with_lite
from tests.harness.pair import believe_clock, fails, inject_faults
from tests.harness.pop_client import POLL, Consumer, numbers, send
from tests.harness.web import Web, consumed, give_up

PARKING_PROBE, BLOCKING_PROBE = 7001, 7002
REASON = "the bucket is on fire"


def plugin(kind, **options):
    return {
        "path": os.path.normpath(os.path.join(cluster.BIN, "..", "tests", "plugins", f"test.{kind}.tenon.so")),
        **({"options": options} if options else {}),
    }


def position(sent):
    return int(sent.ext["msgId"].split(",")[0][16:], 16)


class Rig:
    """A broker with 12 messages in each of the topics Fast and Slow. tests/plugins/slow_store.cpp names the
    switches."""

    def __init__(self, ctx, kind, old_plugins=False, acl=False):
        self.folder = Path(ctx.temp("switches"))
        config = {
            "storage_wrapper": [plugin("blocking")] * old_plugins + [plugin(kind, folder=str(self.folder))],
            "topics": {"property_filter": True},
            **({"feature": [plugin("blocking")]} if old_plugins else {}),
        }
        self.broker = Broker(ctx, None, config=with_lite(config))
        self.web = Web(self.broker, acl)
        self.broker.start()
        for topic in ("Fast", "Slow"):
            self.broker.create_topic(topic, 1)
        self.fast = send(self.broker, range(12), "Fast")
        self.slow = [send(self.broker, [i], "Slow", KEYS=f"k{i}", n=i)[0] for i in range(12)]
        self.client = self.broker.client()
        wait_for("the key index", lambda: self.client.query("Slow", "k3")[1])
        consumed(self.client, "Reset", "Slow", 0, 5)
        give_up(self.client, "Others", self.fast[0])  # its topics are written before anything waits

    def switch(self, *on):
        for name in on:
            (self.folder / name).touch()
        for name in {"hold", "fail", "index", "broken", "compacted"} - set(on):
            (self.folder / name).unlink(missing_ok=True)

    def await_misses(self, count):
        misses = self.folder / "misses"
        wait_for(f"{count} reads wait", lambda: misses.exists() and misses.stat().st_size >= count)

    def start_pull(self, **fields):
        return self.client.start(
            remoting.PULL,
            {
                "consumerGroup": "G",
                "topic": "Slow",
                "queueId": 0,
                "queueOffset": 0,
                "maxMsgNums": 32,
                "sysFlag": 4,
                "commitOffset": 0,
                "suspendTimeoutMillis": 0,
                "subscription": "*",
                "subVersion": 0,
                "expressionType": "TAG",
                **fields,
            },
        )

    def start_reads(self):
        start, queue = self.client.start, {"topic": "Slow", "queueId": 0}
        return {
            "pull": self.start_pull(),
            "filter": self.start_pull(subscription="n > 9", expressionType="SQL92"),
            "id": start(remoting.VIEW, {"offset": position(self.slow[2])}),
            "key": start(
                remoting.QUERY,
                {"topic": "Slow", "key": "k3", "maxNum": 8, "beginTimestamp": 0, "endTimestamp": 1 << 62},
            ),
            "time": start(remoting.SEARCH_OFFSET, {**queue, "timestamp": 1 << 60, "boundaryType": "lower"}),
            "earliest": start(remoting.EARLIEST_TIME, queue),
            "reset": start(
                remoting.RESET_OFFSET, {"topic": "Slow", "group": "Reset", "timestamp": 1, "isForce": "true"}
            ),
            "retry": start(
                remoting.SEND_BACK, {"group": "Retries", "offset": position(self.slow[4]), "delayLevel": -1}
            ),
        }

    def finish_reads(self, reads):
        got = {name: done(self.client.wait(opaque)) for name, opaque in reads.items()}
        assert [numbers(remoting.records(got[name].body)) for name in ("pull", "filter", "id", "key")] == [
            list(range(12)),
            [10, 11],
            [2],
            [3],
        ]
        assert got["time"].ext["offset"] == "12" and int(got["earliest"].ext["timestamp"]) > 0

    def others_go_on(self):
        assert numbers(Consumer(self.broker, "Others", "Fast").take(12)) == list(range(12))
        with self.broker.client() as c:
            give_up(c, "Others", self.fast[1])
            assert numbers(c.view(position(self.fast[2]))[1]) == [2]
        assert self.broker.status() and self.broker.runtime()

    def dead_letters(self, group):
        return numbers(wait_for("a dead letter", lambda: self.client.read_queue("%DLQ%" + group, 0)))


@case("parked-reads")
def parked(ctx):
    """More wait than a lane can have threads, and each takes effect once."""
    rig = Rig(ctx, "parking", acl=True)
    popper = Consumer(rig.broker, "G", "Slow")
    rig.switch("hold")
    rounds, pop = [rig.start_reads() for _ in range(40)], popper.start(poll=POLL)
    rig.await_misses(40 * 10 + 1)  # a pull misses on the network thread too
    rig.others_go_on()
    assert not select.select([rig.client.socket, popper.client.socket], [], [], 0)[0]
    rig.switch()
    for reads in rounds:
        rig.finish_reads(reads)
    assert numbers(popper.finish(pop)) == list(range(12))
    wait_for("each retry is stored once", lambda: rig.dead_letters("Retries") == [4] * 40)


@case("blocking-storage")
def blocking(ctx):
    rig = Rig(ctx, "blocking")
    rig.broker.create_topic("SlowToo", 1)
    send(rig.broker, [7], "SlowToo")
    popper, burier = Consumer(rig.broker, "G", "Slow"), Consumer(rig.broker, "Burier", "SlowToo")
    handle = burier.take(1)[0].props["POP_CK"]
    rig.switch("hold")
    rounds, pop = [rig.start_reads() for _ in range(3)], popper.start(poll=POLL)
    burial = burier.client.start(remoting.DEAD_LETTER, {**burier.names, "queueId": 0, "offset": 0, "extraInfo": handle})
    rig.await_misses(3 * 8 + 2)
    peeked = Consumer(rig.broker, "Peeker", "Slow").ask(code=remoting.PEEK)
    assert "still being loaded" in peeked.remark and peeked.ext["errorCause"] == "still_loading", peeked
    rig.others_go_on()
    assert not rig.web.scrape().all("tenon_consumer_lag_seconds", consumer_group="Reset")
    rig.web.until("the console lists consumer groups", "groups/list", lambda body: "Reset" in str(body))
    rig.switch()
    for reads in rounds:
        rig.finish_reads(reads)
    assert numbers(popper.finish(pop)) == list(range(12))
    done(burier.client.wait(burial))
    assert rig.dead_letters("Burier") == [7]


@case("console-look-ups")
def console_look_ups(ctx):
    """More of them wait than the HTTP service has workers at first."""
    rig = Rig(ctx, "blocking")
    rig.switch("hold")
    with ThreadPoolExecutor(6) as pool:
        traces = [pool.submit(rig.web.v1, "messages/trace", key=sent.ext["msgId"]) for sent in rig.slow[:6]]
        rig.await_misses(6)
        assert rig.web.v1("messages/browse", topic="Fast", **{"from": "start"})["messages"]
        overtaken = not any(trace.done() for trace in traces)
        rig.switch()
        assert overtaken and all(trace.result()["timelines"] for trace in traces)


@case("lite-store-times")
def lite_store_times(ctx):
    """The searches for an expiry and for a subscriber's start wait alone, and nothing that has expired is delivered
    meanwhile."""
    for kind in ("blocking", "parking"):
        rig, parent = Rig(ctx, kind), "SlowChats"
        rig.broker.stop()
        clock = inject_faults(rig.broker)
        clock("hour-behind")
        broker = put_parent(rig.broker.start(), parent=parent)
        send(broker, range(6), parent, **{NAME: "a"})
        clock("hour-behind", False)
        believe_clock(broker)
        send(broker, [6, 7], parent, **{NAME: "a"})
        put_parent(broker, 30, parent)
        first, late = Subscriber(broker, "a", parent=parent), Subscriber(broker, group="Late", parent=parent)
        rig.switch("broken", "index")
        assert REASON in first.ask(poll=POLL).remark
        rig.switch("hold")
        with ThreadPoolExecutor(1) as pool:
            subscribed = pool.submit(
                late.subscribe, "a", offsetOption={"type": "TIMESTAMP", "value": int(time.time() + 60) * 1000}
            )
            wait_for("the pop waits", lambda: "still being loaded" in first.ask().remark)
            rig.others_go_on()
            rig.switch()
            done(subscribed.result())
        first.gets(6, 7)
        send(broker, [8], parent, **{NAME: "a"})
        late.gets(8)


@case("old-plugins")
def old_plugins(ctx):
    """A wrapper and a feature that abort on NOT_READY, in front of one that parks."""
    rig = Rig(ctx, "parking", old_plugins=True)
    rig.switch("hold")
    asked = b"%d 0" % position(rig.slow[0])
    reads, probe = rig.start_reads(), rig.client.start(BLOCKING_PROBE, body=asked)
    rig.await_misses(11)
    rig.others_go_on()
    rig.switch()
    rig.finish_reads(reads)
    seen = done(rig.client.wait(probe)).ext
    assert (seen["calls"], seen["role"]) == ("1", "0")  # served once, by an instance of its own
    rig.switch("fail", "hold")
    for opaque in [*rig.start_reads().values(), rig.client.start(BLOCKING_PROBE, body=asked)]:
        assert rig.client.wait(opaque).remark == "the storage cannot read: " + REASON


@case("failures")
def failures(ctx):
    """The reason reaches every reader; nothing is skipped, and the lag has no age."""
    rig = Rig(ctx, "parking")
    popper = Consumer(rig.broker, "G", "Slow")
    for switches in (("fail", "hold"), ("fail", "hold", "index"), ("broken", "index")):
        rig.switch(*switches)
        for name, opaque in rig.start_reads().items():
            a = rig.client.wait(opaque)
            assert a.code == (14 if name == "id" else 1) and a.remark.endswith(REASON), (
                switches,
                name,
                a.code,
                a.remark,
            )
        a = Consumer(rig.broker, "-".join(switches), "Slow").ask(poll=POLL)
        assert a.code == 1 and REASON in a.remark, (switches, a.code, a.remark)
        done(rig.client.call(remoting.TOPIC_STATS, {"topic": "Slow"}))
        traced = rig.client.call(remoting.LOCATE, {"key": rig.slow[1].ext["msgId"]})
        assert REASON in (traced.remark or traced.body.decode()), switches
        scrape = rig.web.scrape()
        assert scrape.one("rocketmq_consumer_lag_messages", consumer_group="Reset") == 7 and not scrape.all(
            "tenon_consumer_lag_seconds", consumer_group="Reset"
        )
    assert popper.ask(poll=POLL).code == 1
    rig.switch()
    assert numbers(wait_for("POP recovers", lambda: remoting.records(popper.ask(poll=POLL).body))) == list(range(12))
    wait_for(
        "the lag has an age", lambda: any(rig.web.scrape().all("tenon_consumer_lag_seconds", consumer_group="Reset"))
    )


@case("load-never-ends")
def never(ctx):
    rig = Rig(ctx, "parking")
    popper = Consumer(rig.broker, "G", "Slow")
    rig.switch("hold")
    reads, pop = rig.start_reads(), popper.start(poll=POLL)
    done(rig.broker.call(remoting.TOPIC_STATS, {"topic": "Slow"}))
    for a in [
        Consumer(rig.broker, "Hasty", "Slow").ask(),
        *map(rig.client.wait, reads.values()),
        popper.client.wait(pop),
    ]:
        assert a.code in (1, 2, 14) and "still being loaded" in a.remark, (a.code, a.remark)
    (rig.folder / "misses").unlink()
    rig.start_reads()
    rig.await_misses(10)
    rig.broker.stop()


@case("gaps")
def gaps(ctx):
    """Also through a wrapper that knows only consecutive entries."""
    rig = Rig(ctx, "parking", old_plugins=True)
    earlier = Consumer(rig.broker, "Earlier", "Slow")
    held = earlier.take(12)
    rig.switch("compacted")
    for fields, wanted, then in (
        ({}, [2, 5, 8, 11], 12),
        ({"queueOffset": 3, "maxMsgNums": 2}, [5, 8], 11),
        ({"subscription": "n > 5", "expressionType": "SQL92"}, [8, 11], 12),
    ):
        a = done(rig.client.wait(rig.start_pull(**fields)))
        assert (numbers(remoting.records(a.body)), int(a.ext["nextBeginOffset"])) == (wanted, then)
    popper = Consumer(rig.broker, "G", "Slow")
    assert [r.offset for count in (1, 3) for r in popper.pop(count, poll=POLL)] == [2, 5, 8, 11]
    for message in held:
        earlier.change(message)
    assert sorted(numbers(earlier.take(4))) == [2, 5, 8, 11]
    wait_for(
        "what is gone is settled",
        lambda: earlier.pop() == [] and [earlier.state(i)[0] for i in range(12)] == list("SSI" * 4),
    )


@case("wrapper-as-feature")
def wrapper_as_feature(ctx):
    """One instance, which learns its role and its threads, and takes inner batches apart as the file store does."""
    rig = Rig(ctx, "parking")
    c = rig.client
    done(c.pull("Fast", 0, 0))
    seen = done(c.call(PARKING_PROBE)).ext
    assert (seen["role"], seen["probed_at"], seen["served_at"]) == ("1", "4", "8"), seen
    done(c.call(remoting.UPDATE_TOPIC, dict(topic_fields("Batches", 1), attributes="+queue.type=BatchCQ")))
    parts = [(b"first", b"KEYS\1a\2"), (b"\xff" * 300, b"TAGS\1b\2mine\1own"), (b"third", b"")]
    body = b"".join(
        struct.pack(">5i", 22 + len(b) + len(p), 0, 0, len(b), len(b)) + b + struct.pack(">h", len(p)) + p
        for b, p in parts
    )
    first = position(
        done(
            c.call(
                remoting.SEND_BATCH,
                c.send_header("Batches", 0, {"zone": "shared", "UNIQ_KEY": "all", "more": "1"}, batch=True),
                body,
            )
        )
    )
    wait_for("the dispatch", lambda: c.offset(remoting.MAX_OFFSET, "Batches", 0) == 3)
    assert [done(c.call(PARKING_PROBE, body=b"%d %d" % (first - 1, i))).body for i in range(4)] == [
        c.view(first + i)[1][0].raw for i in range(3)
    ] + [b""]
    twice = Broker(
        ctx, None, config={"storage_wrapper": [plugin("parking")], "feature": [plugin("parking", folder="other")]}
    )
    fails(
        subprocess.run(
            twice.argv(), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=HANG, check=False
        ),
        "remove its [[feature]]",
    )


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
