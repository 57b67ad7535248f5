"""What worked with compacted topics under release 1.2.0 still works where the key chooses the queue."""

import functools
import shutil
import struct
import sys
from pathlib import Path

from tests import harness
from tests.harness import Broker, NameServer, case, done, merged, remoting, tool, wait_for
from tests.harness.archive_site import COMPACT, Bucket, expire, fails_with, lone, read, set_topic
from tests.harness.grpc_site import KEYS, connect, with_grpc
from tests.harness.grpc_wire import expect, message
from tests.harness.keyed_site import by_hash, places
from tests.harness.pair import SEGMENT, TOPIC, succeeds
from tests.harness.pop_client import send
from tests.harness.setups import Alone, RaftGroup, SyncPair

DEDUP = {"feature": [{"plugin": "tenon.feature.dedup", "options": {"window": "1h"}}]}
PRODUCERS_CHOOSE = "producers choose the queue"


def key_of(number):
    """Neighbours share a key in pairs."""
    return f"k{number // 2 % 11}"


def send_numbers(broker, numbers, size=10):
    """Returns the response, and the positions that its ids name."""

    def entry(number):
        text = remoting.properties({"KEYS": key_of(number), "UNIQ_KEY": f"id{number}"}).encode()
        body = str(number).encode().ljust(size)
        head = struct.pack(">iiiii", 22 + size + len(text), 0, 0, 0, size)
        return head + body + struct.pack(">h", len(text)) + text

    with broker.client() as c:
        sent = done(c.call(remoting.SEND_BATCH, c.send_header(TOPIC, 2, batch=True), b"".join(map(entry, numbers))))
    return sent, [int(one[-16:], 16) for one in sent.ext["msgId"].split(",")]


def stored(broker):
    """In the order of the log."""
    queues = [read(broker, queue=queue) for queue in range(4)]
    for queue, records in enumerate(queues):
        assert [(r.queue, r.offset) for r in records] == [(queue, n) for n in range(len(records))]
        assert all(by_hash(r.props["KEYS"], 4) == queue for r in records)
        assert sorted(records, key=lambda r: r.physical) == records
    return sorted((r for records in queues for r in records), key=lambda r: r.physical)


def batches(ctx, kind):
    """Each message is in the queue of its key, in order and under its id, on every node and after a kill."""
    setup = kind(ctx, {"storage_wrapper": Bucket(ctx).config()["storage_wrapper"]})
    setup.form()
    setup.settle()
    done(setup.master().call(remoting.DELETE_TOPIC, {"topic": TOPIC}))  # a Raft group begins with a plain one
    wait_for("the topic", lambda: set_topic(setup.master(), COMPACT).code == 0, every=0.2)
    responses = [send_numbers(setup.master(), numbers) for numbers in (range(3), range(3, 200))]
    assert all(sent.ext["dividedBatch"] == "true" for sent, _ in responses)
    positions = [position for _, named in responses for position in named]

    def check():
        setup.settle()
        for node in setup.nodes:
            wait_for("all messages", lambda: TOPIC in node.topics() and len(stored(node)) == 200, every=0.2)
            records = stored(node)
            assert [(int(r.body), r.physical) for r in records] == list(enumerate(positions))
            for (sent, _), first in zip(responses, (records[0], records[3])):
                assert (int(sent.ext["queueId"]), int(sent.ext["queueOffset"])) == (first.queue, first.offset)

    check()
    setup.kill()
    setup.start()
    check()


for label, setup_kind in {"lone": Alone, "pair": SyncPair, "raft": RaftGroup}.items():
    case(f"batches/{label}")(functools.partial(batches, kind=setup_kind))


@case("batches/repeated")
def repeated(ctx):
    """Only the missing messages are stored, also when the batch crosses the end of a segment."""
    broker, _ = lone(ctx, COMPACT, config=merged(DEDUP, {"retention": {"file_reserved_hours": 72}}))
    broker.create_topic("Other")
    while broker.end() < SEGMENT - 100_000:
        send(broker, ["x" * 40_000], "Other")
    _, known = send_numbers(broker, (0, 5, 6))
    _, positions = send_numbers(broker, range(20), 6000)
    assert [positions[n] for n in (0, 5, 6)] == known and positions[1] < SEGMENT <= positions[-1]
    assert send_numbers(broker, range(20), 6000)[1] == positions
    assert [(int(r.body), r.physical) for r in stored(broker)] == sorted(enumerate(positions), key=lambda p: p[1])


def with_tool(ctx, names=("broker-a",)):
    namesrv, bucket = NameServer(ctx).start(), Bucket(ctx)
    brokers = [
        with_grpc(Broker(ctx, namesrv, config=merged(bucket.config(), {"broker": {"name": name}}))).start()
        for name in names
    ]
    wait_for("the registrations", lambda: all(map(namesrv.brokers, names)))
    return brokers, functools.partial(said, namesrv)


def said(namesrv, *args):
    succeeds(ran := tool("--namesrv", namesrv.address, *args))
    return ran.stdout + ran.stderr


def queue_of_send(broker, topic, queue, key="a"):
    return int(send(broker, ["v"], topic, queue, KEYS=key)[0].ext["queueId"])


@case("more-queues")
def more_queues(ctx):
    """Keys keep their queue and their broker group, also in one gRPC request."""
    (a, b), run = with_tool(ctx, ("broker-a", "broker-b"))
    assert PRODUCERS_CHOOSE not in run("topic", "create", TOPIC, "--compact", "--queues", 2)
    done(set_topic(a, "", queues=8))  # as mqadmin does unless it is given a number
    told = run("topic", "create", TOPIC, "--queues", 8)
    assert "get no messages" in told and "keys move to other broker groups" in told, told
    client = connect(ctx, b)
    expect(client.call("SendMessage", {1: [message(TOPIC, system={KEYS: key}) for key in "abcdefgh"]}))
    assert places(a, 8) == {"d": {0}, "h": {0}, "a": {1}, "e": {1}}
    assert places(b, 8) == {"b": {0}, "f": {0}, "c": {1}, "g": {1}}
    fails_with(set_topic(a, "", queues=1), "keeps its 2 queues")
    fails_with(set_topic(a, "+key.queues=8", queues=8), "cannot be changed")
    file = Path(ctx.temp("definitions"), "topics.toml")
    file.write_text(f'topics.{TOPIC} = {{ queues = 16, attributes."cleanup.policy" = "COMPACTION" }}')
    assert "key.queues" not in run("apply", file, "--yes", "--delete", "attributes")
    assert queue_of_send(a, TOPIC, 15, "g") == 1


@case("the-placement-cannot-be-removed")
def fixed_placement(ctx):
    broker, _ = lone(ctx, COMPACT)
    done(set_topic(broker, "", queues=8))
    for change in ("-queue.choice", "-key.queues"):
        fails_with(set_topic(broker, change, queues=8), "cannot be changed once it is set")
    assert queue_of_send(broker, TOPIC, 0, "g") == by_hash("g", 4) != by_hash("g", 8)


@case("topics-where-the-key-cannot-choose")
def cannot_choose(ctx):
    (broker,), run = with_tool(ctx)
    for name, *more in (("Urgent", "--type", "priority"), ("count-shuffleTopic-stateTopic",)):
        assert PRODUCERS_CHOOSE in run("topic", "create", name, "--compact", *more)
        assert "queue.choice" not in broker.topics()[name]["attributes"]
    assert queue_of_send(broker, "count-shuffleTopic-stateTopic", 7) == 7


@case("a-restore-keeps-the-placement")
def restore(ctx):
    broker, bucket = lone(ctx, COMPACT)
    done(set_topic(broker, "", queues=8))
    done(set_topic(broker, COMPACT + ",-queue.choice", "Old"))

    def queues():
        return [queue_of_send(broker, name, 2, "g") for name in (TOPIC, "Old")]

    assert queues() == [3, 2]
    expire(broker)
    broker.stop()
    shutil.rmtree(broker.store)
    succeeds(bucket.tool("restore", "--store", broker.store))
    broker.start()
    assert queues() == [3, 2] and places(broker, 8) == {"g": {3}}


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
