"""Where readers of archived and compacted topics begin, which queue a key goes to, and what is said of messages that
a reader can no longer get."""

import json
import struct
import sys
from pathlib import Path

from tests import harness
from tests.harness import Broker, NameServer, case, done, merged, remoting, tool, wait_for
from tests.harness.archive_site import (
    COMPACT,
    LONG,
    Bucket,
    expire,
    fails_with,
    lone,
    min_offset,
    read,
    restart,
    set_topic,
)
from tests.harness.attribute_site import in_force, inherit
from tests.harness.grpc_site import KEYS, connect, with_grpc
from tests.harness.grpc_wire import expect
from tests.harness.keyed_site import by_hash, places
from tests.harness.pair import TOPIC, believe_clock, inject_faults, succeeds
from tests.harness.pop_client import Consumer, send, texts
from tests.harness.web import Web

OFFSET_MOVED, NO_OFFSET = 21, 22
BY_PRODUCER = COMPACT + ",+queue.choice=PRODUCER"
LAST = {"initMode": 1}


class Site:
    """Broker groups of one node each, with a gRPC port and one archive."""

    def __init__(self, ctx, names=("broker-a",), prepare=lambda broker: None, **options):
        self.namesrv, self.bucket = NameServer(ctx).start(), Bucket(ctx)
        config = self.bucket.config(merge_every="300ms", **options)
        self.brokers = [
            with_grpc(Broker(ctx, self.namesrv, config=merged(config, {"broker": {"name": name}}))) for name in names
        ]
        self.broker, self.prepared = self.brokers[0], prepare(self.brokers[0])
        for broker in self.brokers:
            broker.start()
        wait_for("the registrations", lambda: all(map(self.namesrv.brokers, names)))

    def run(self, *args):
        return tool("--namesrv", self.namesrv.address, *args)

    def __call__(self, *args):
        succeeds(ran := self.run(*args))
        return ran.stdout + ran.stderr

    def wait_route(self, groups=1):
        with self.namesrv.client() as c:
            wait_for("the route", lambda: len((c.route(TOPIC) or {}).get("queueDatas", ())) == groups)


def start_of(broker, group="new", topic=TOPIC):
    """None: the client's consumeFromWhere decides."""
    response = broker.call(remoting.QUERY_OFFSET, {"consumerGroup": group, "topic": topic, "queueId": 0})
    assert response.code in (0, NO_OFFSET), response
    return int(response.ext["offset"]) if response.code == 0 else None


def commit(broker, group, offset, queue=0, topic=TOPIC):
    names = {"consumerGroup": group, "topic": topic, "queueId": queue}
    done(broker.call(remoting.UPDATE_OFFSET, {**names, "commitOffset": offset}))


def send_batch(client, keys, shared=None, queue=0):
    def entry(key):
        text = remoting.properties({"KEYS": key} if key else {}).encode()
        return struct.pack(">iiiii", 23 + len(text), 0, 0, 0, 1) + b"v" + struct.pack(">h", len(text)) + text

    header = client.send_header(TOPIC, queue, shared, batch=True)
    return client.call(remoting.SEND_BATCH, header, b"".join(map(entry, keys)))


@case("new-groups/archived")
def new_groups_archived(ctx):
    """They begin as in a topic that is not archived, and can still ask for the history."""
    site = Site(ctx)
    broker = site.broker
    for name, attributes in ((TOPIC, LONG), ("Plain", "")):
        done(set_topic(broker, attributes, name, 1))
        send(broker, range(5), name)
        assert start_of(broker, topic=name) == 0
    assert texts(Consumer(broker, "early", TOPIC).take(1, **LAST)) == ["0"]
    expire(broker)
    assert start_of(broker) is None
    for name in (TOPIC, "Plain"):
        send(broker, range(5, 8), name)
    for life in ("first", "second"):
        for name in (TOPIC, "Plain"):
            assert start_of(broker, topic=name) is None, name
            assert texts(Consumer(broker, f"pop-{life}", name).take(1, **LAST)) == ["7"], name
        site.wait_route()
        assert connect(ctx, broker).receive_all(TOPIC, f"grpc-{life}", 1)[0](4) == b"7"
        restart(broker)
    assert min_offset(broker) == 0 and len(read(broker)) == 8
    assert texts(Consumer(broker, "oldest", TOPIC).take(8)) == list("01234567")
    done(broker.call(remoting.DELETE_TOPIC, {"topic": TOPIC}))
    done(set_topic(broker, LONG, queues=1))
    send(broker, ["again"], TOPIC)
    assert start_of(broker) == 0


@case("new-groups/away-from-an-added-broker-group")
def away(ctx):
    """A consumer group that the other broker group knows is not new when the first message leaves the log."""
    site = Site(ctx, ("broker-a", "broker-b"))
    a, b = site.brokers
    for broker in site.brokers:
        done(set_topic(broker, LONG, queues=1))
    site.wait_route(2)
    commit(a, "away", 0)
    send(b, range(3), TOPIC)
    expire(b)
    assert start_of(b) is None
    wait_for("it has an offset", lambda: start_of(b, "away") == 0)


def write_keys(broker, prefix, count=70):
    """The first two rounds are compacted away."""
    with broker.client() as c:
        for _ in range(3):
            done(send_batch(c, [f"{prefix}{n}" for n in range(count)]))
    expire(broker)
    wait_for("compaction", lambda: len(read(broker)) == count)
    return sorted(f"{prefix}{n}" for n in range(count))


def assert_new_groups_get(ctx, site, keys, first):
    broker = site.broker
    assert start_of(broker) == min_offset(broker) == first
    with broker.client() as c:
        for offset in (first, first + 1, first + 139):
            pulled = c.pull(TOPIC, 0, offset, group="pulls")
            assert pulled.code == 0 and remoting.records(pulled.body)[0].offset == first + 140, (offset, pulled.ext)
    assert sorted(r.props["KEYS"] for r in Consumer(broker, "pops", TOPIC).take(len(keys), **LAST)) == keys
    site.wait_route()
    received = connect(ctx, broker).receive_all(TOPIC, "grpc", 32)
    assert {m(3, KEYS).decode() for m in received} == {r.props["KEYS"] for r in read(broker)[:32]}


@case("new-groups/compacted")
def new_groups_compacted(ctx):
    """They get every key. A reader that stood at a removed message goes on, and has missed nothing."""
    site = Site(ctx)
    broker = site.broker
    done(set_topic(broker, COMPACT, queues=1))
    commit(broker, "stopped", 0)
    assert_new_groups_get(ctx, site, write_keys(broker, "k"), 0)
    assert "overtaken" not in broker.output() and "moved past" not in broker.output()


@case("new-groups/compacted-with-a-retention")
def new_groups_expiring(ctx):
    site = Site(ctx, prepare=inject_faults)
    broker = site.broker
    done(set_topic(broker, COMPACT + ",+reserve.time=30m", queues=1))
    with broker.client() as c:
        done(send_batch(c, ["old"] * 5))
    site.prepared("hour-ahead")
    believe_clock(broker)
    wait_for("the old key expires", lambda: min_offset(broker) == 5)
    assert_new_groups_get(ctx, site, write_keys(broker, "k"), 5)


@case("browsing-back-over-a-gap")
def browsing(ctx):
    """The newest messages of a compacted topic are listed without a walk through all that was removed."""
    namesrv = NameServer(ctx).start()
    config = {
        "broker": {"namesrv": [namesrv.address]},
        "storage": {"options": {"queue_file_bytes": 6_000_000, "key_index": False}},
    }
    broker, _ = lone(ctx, COMPACT, 1, config, Web, merge_every="300ms")
    web = broker.prepared
    with broker.client() as c:
        for _ in range(80):
            done(send_batch(c, ["a", "b"] * 250))
    expire(broker)
    wait_for("compaction", lambda: len(read(broker)) == 2, every=0.3)

    def pulls():
        return sum(web.scrape().all("rocketmq_rpc_latency_count", request_code="pull_message"))

    before = pulls()
    listed = web.until("the list", "messages/browse", lambda body: body["messages"], topic=TOPIC)["messages"]
    assert [m["queue_offset"] for m in listed] == [39_999, 39_998] and 0 < pulls() - before <= 10, pulls() - before


@case("keys/choose-the-queue")
def keys_choose(ctx):
    """Whatever queue the client names, so a tombstone finds its key."""
    site = Site(ctx, keep_tombstones="100ms")
    broker, keys = site.broker, ["ACME", "k1", "k2", "two words", "polygenelubricants", "gone"]
    assert "each broker group" not in site("topic", "create", TOPIC, "--compact")
    with broker.client() as c:
        for key in keys:
            for queue, suffix in ((0, ""), (3, " "), (-1, "")):
                sent = done(c.send(TOPIC, b"v", queue, {"KEYS": key + suffix}))
                assert int(sent.ext["queueId"]) == by_hash(key, 8), (key, sent.ext)
        done(c.send(TOPIC, b"v", 0, {"KEYS": "delayed", "DELAY": "1"}))
        done(c.send(TOPIC, b"v", 0, {"KEYS": "scheduled", "TIMER_DELAY_MS": "1000"}))
        done(send_batch(c, ["a", "i ", "a"]))
        done(send_batch(c, ["", ""], {"KEYS": "shared"}))
        fails_with(send_batch(c, ["a", ""], {"KEYS": "a"}), "needs a key")
        fails_with(c.send(TOPIC, b"v", 0, {"KEYS": " "}), "needs a key")
    client = connect(ctx, broker)
    for _ in range(3):
        expect(client.send(TOPIC, system={KEYS: "grpc"}))
    expected = {key: {by_hash(key, 8)} for key in (*keys, "delayed", "scheduled", "a", "i", "shared", "grpc")}
    wait_for("each key is in its queue", lambda: places(broker, 8) == expected, every=0.2)
    site("send", "-t", TOPIC, "-q", 1, "-k", "gone", "-b", "none", "-p", "TENON_TOMBSTONE=true", "--timeout", "1m")
    behind = next(key for key in map(str, range(99)) if {by_hash(key, 8)} == expected["gone"])
    send(broker, ["v"], TOPIC, KEYS=behind)
    expire(broker)
    live = sorted({*expected, behind} - {"gone"})
    wait_for(
        "each live key is there once",
        lambda: sorted(r.props["KEYS"].strip() for q in range(8) for r in read(broker, queue=q)) == live,
        every=0.2,
    )


@case("keys/never-move")
def keys_stay(ctx):
    """Neither by a change of the topic, nor in one that was compacted before keys chose queues."""
    broker, _ = lone(ctx, COMPACT)
    fails_with(set_topic(broker, "", queues=2), "keeps its 4 queues")
    fails_with(set_topic(broker, "+key.queues=2"), "keeps its 4 queues")
    fails_with(set_topic(broker, "+queue.choice=PRODUCER"), "cannot be changed")
    fails_with(set_topic(broker, "+message.type=PRIORITY"), "priority")
    fails_with(set_topic(broker, "+queue.choice=KEY", "Plain"), "compacted")
    done(set_topic(broker, COMPACT))
    for name, attributes in (("Chosen", BY_PRODUCER), ("Old", COMPACT + ",-queue.choice")):
        done(set_topic(broker, attributes, name))
        done(set_topic(broker, COMPACT, name, 8))
        fails_with(set_topic(broker, "+queue.choice=KEY", name, 8), "new")
        assert [send(broker, ["v"], name, queue, KEYS="a")[0].ext["queueId"] for queue in (0, 7)] == ["0", "7"]
    assert "queue.choice" not in broker.topics()["Old"]["attributes"]

    done(set_topic(broker, "", "Kept", 8))
    broker.stop()
    for name in ("Kept", "Chosen"):  # in the second, compaction is in force while producers choose
        inherit(broker, name, {"cleanup.policy": "COMPACTION", "queue.choice": "KEY"})
    broker.start()
    for name, queue in (("Kept", "1"), ("Chosen", "7")):
        assert send(broker, ["v"], name, 7, KEYS="a")[0].ext["queueId"] == "7"
        done(set_topic(broker, COMPACT, name, 8))
        assert send(broker, ["v"], name, 7, KEYS="a")[0].ext["queueId"] == queue


@case("keys/several-broker-groups")
def several_groups(ctx):
    """The tool says what they need, and gRPC does it. A topic that spreads keeps its placement."""
    site = Site(ctx, ("broker-a", "broker-b"))
    a, b = site.brokers
    assert "must reach the same one" in site("topic", "create", TOPIC, "--compact", "--queues", 2)
    client = connect(ctx, b)
    for key in "abcd" * 3:
        expect(client.send(TOPIC, system={KEYS: key}))
    assert (places(a, 2), places(b, 2)) == ({"d": {0}, "a": {1}}, {"b": {0}, "c": {1}})
    done(set_topic(a, COMPACT + ",-queue.choice", "Old"))
    done(set_topic(a, COMPACT, "New"))
    for name in ("Old", "New"):
        assert "must reach the same one" in site("topic", "create", name)
    assert ["queue.choice" in b.topics()[name]["attributes"] for name in ("Old", "New")] == [False, True]
    file = Path(ctx.temp("definitions"), "topics.toml")
    file.write_text('topics.New.attributes."cleanup.policy" = "COMPACTION"')
    site("apply", file, "--yes", "--delete", "attributes")


@case("overtaken")
def overtaken(ctx):
    """A stopped consumer group is logged once, and a consumer when it is moved. One that is new or seeks is not."""
    config = {"retention": {"file_reserved_hours": 72}}
    broker, _ = lone(ctx, "+reserve.time=30m", 1, config, inject_faults)
    send(broker, range(5), TOPIC)
    for group, offset in (("stopped", 1), ("slow", 1), ("seeks", 5)):
        commit(broker, group, offset)
    offsets = Path(broker.store, "config", "consumerOffset.json")
    wait_for("a first round of retention", lambda: offsets.exists() and "#counting" in offsets.read_text())
    broker.prepared("hour-ahead")
    believe_clock(broker)
    broker.wait_logged(f'overtaken a consumer group group="stopped" topic={TOPIC} missed=4')
    with broker.client() as c:
        for group, offset in (("new", 0), ("seeks", 1), ("TOOLS_CONSUMER", 1), ("slow", 2), ("slow", 2)):
            assert c.pull(TOPIC, 0, offset, group=group).code == OFFSET_MOVED
    broker.wait_logged('overtaken a consumer group group="slow"')
    [moved] = broker.wait_logged("moved past expired messages")
    assert f'group="slow" topic={TOPIC} queue=0 missed=3' in moved
    assert len(broker.wait_logged("overtaken", '"stopped"')) == 1 and not any(
        '"seeks"' in line for line in broker.wait_logged("overtaken")
    )


@case("stranded-history")
def stranded(ctx):
    """Consumed messages of an archived topic keep its queues open and its broker group in place."""
    site = Site(ctx)
    broker = site.broker
    for name, more in ((TOPIC, ("--retention", "400d")), ("Plain", ())):
        site("topic", "create", name, "--queues", 2, *more)
        send(broker, range(3), name, 1)
        commit(broker, "G", 3, 1, name)

    def shrink(name, *more):
        return site("topic", "create", name, "--queues", 1, "--quiet", "0s", *more)

    def readable(name):
        return broker.topics()[name]["readQueueNums"]

    planned = site("broker", "drain", "broker-a", "--force", "--dry-run")
    assert ["archived", "3", TOPIC, "-"] in [line.split() for line in planned.splitlines()], planned
    site("broker", "drain", "broker-a", "--force")
    status = "broker", "drain", "broker-a", "--status", "--quiet", "0s"
    ran = site.run("--json", *status)
    left = [(one["kind"], one["topic"], one["messages"]) for one in json.loads(ran.stdout)["left"]]
    assert (ran.returncode, left) == (1, [("archived", TOPIC, 3)]), ran
    wait_for("it can be removed", lambda: site.run(*status, "--ignore", "archived").returncode == 0)

    wait_for("the plain topic's queue closes", lambda: shrink("Plain") and readable("Plain") == 1)
    for _ in range(2):
        assert "3 messages of its history" in shrink(TOPIC) and readable(TOPIC) == 2
    assert "3 messages of its history" in shrink(TOPIC, "--force") and readable(TOPIC) == 1
    assert in_force(broker) == {"reserve.time": "9600"}


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
