"""No message stays hidden from gRPC consumers: lost responses, proxies, clients that end, large messages, several
broker groups."""

import gzip
import os
import time
import zlib

from tests.harness import HANG, Broker, NameServer, case, done, merged, remoting, wait_for
from tests.harness import grpc_wire as wire
from tests.harness.findings import wait_found
from tests.harness.grpc_site import (
    ATTEMPT,
    HALF,
    HANDLE,
    LARGE,
    LITE,
    MIB,
    QUEUE,
    connect,
    create,
    lone,
    metric,
    topic,
    wait_parked,
    with_grpc,
)
from tests.harness.grpc_wire import Client, expect, message
from tests.harness.lite_client import PARENT, put, with_lite
from tests.harness.pair import EXPIRING, expire_all_but_the_last_segment
from tests.harness.pop_client import Consumer, put_group, send, with_options

LEASE = 12  # seconds
BEAT = {1: {2: "g"}, 2: wire.PUSH_CONSUMER}


def two_groups(ctx, config=None):
    namesrv = NameServer(ctx).start()
    return namesrv, *(
        with_grpc(Broker(ctx, namesrv, config=merged(config or {}, {"broker": {"name": name}}))).start()
        for name in ("broker-a", "broker-b")
    )


@case("delivery/lost-response")
def lost_response(ctx):
    """What may not have arrived comes again though its client sends heartbeats; what has arrived stays with it.
    Also with a connection for each call, as behind nginx, and in another broker group."""
    namesrv, door, far = two_groups(ctx, with_options(lease=f"{LEASE}s"))
    kept, lost, how = (
        ("Direct", "Proxied"),
        ("Cut", "CutAlone", "CutBeforeProxy"),
        {"broker": "broker-b", "lease": True},
    )
    for name in kept + lost:
        send(far, [name], create(namesrv, [far], name, queues=1))
    watchers = {name: Consumer(far, "g", name) for name in kept + lost}
    streams = {name: connect(ctx, door, client_id=name) for name in ("Direct", "Proxied", "CutBeforeProxy")}
    for name, c in streams.items():
        expect(c.next(c.consumer_settings(name, "g")))
    beats = [time.monotonic()]
    held = streams["Direct"].receive_all("Direct", "g", 1, **how)
    for name in ("Proxied", "CutBeforeProxy"):
        with Client(door.grpc, client_id=name) as c:
            held += c.receive_all(name, "g", 1, **how)
    streams["CutBeforeProxy"].close()
    for name in ("Cut", "CutAlone"):
        with Client(door.grpc, client_id=name) as c:
            if name == "Cut":
                c.open("Telemetry", c.headers)
            c.start_receive(name, "g", wait=20, **how)
            wait_for(
                "the response is written",
                lambda name=name: (
                    metric(door, "tenon_grpc_calls_total", method="ReceiveMessage", status="OK") > 3 + lost.index(name)
                ),
            )

    def stalled():  # then the client was silent for real, or its stream ended late
        return max(b - a for a, b in zip(beats, beats[1:] + [time.monotonic()], strict=True)) > LEASE / 4

    def lost_ones_are_back():
        streams["Direct"].sync()
        for name in kept + lost:
            with Client(door.grpc, client_id=name) as c:
                expect(c.call("Heartbeat", BEAT))
        beats.append(time.monotonic())
        return beats[-1] > beats[0] + LEASE + 3 and all(
            watchers[name].state(0) == "VISIBLE" for name in lost[: 2 if stalled() else 3]
        )

    wait_for("the lost messages are visible", lost_ones_are_back, every=0.5)
    states = {name: done(watchers[name].about(remoting.MESSAGE_STATE, 0)).ext for name in kept + lost}
    assert stalled() or all(state.get("leaseOwner") == name for name, state in states.items()), states
    assert stalled() or [states[name]["state"] for name in kept] == ["IN_FLIGHT"] * 2, states
    for one in held[:2]:
        expect(streams["Direct"].ack("g", one))
    assert "two members" not in door.output() + far.output()


@case("delivery/terminated")
def terminated(ctx):
    """The receives of a client end with it, on whichever connection they wait."""
    broker = lone(ctx)
    name = topic(broker, "T")
    for lease in (True, False):
        c = connect(ctx, broker)
        waiting = c.start_receive(name, "g", wait=20, lease=lease)
        wait_parked(broker, name, "g")
        expect(connect(ctx, broker, client_id=c.id).call("NotifyClientTermination", {1: {2: "g"}}))
        send(broker, ["next"])
        assert c.received(waiting) == []
        expect(c.finish(c.start_receive(name, "g", lease=lease)), 40000, "termination")
        assert connect(ctx, broker).receive_all(name, "g", 1)[0](3, ATTEMPT) == 1


@case("delivery/large-messages")
def large_messages(ctx):
    """One beyond a connection's share of the memory passes, and one that would inflate beyond gRPC's limit comes as
    gzip."""
    broker = lone(ctx, merged(LARGE, {"send": {"message_max_bytes": "10MiB"}}), max_memory="32MiB")
    c, name, body = connect(ctx, broker), topic(broker, "T", queues=1), os.urandom(9 * MIB)
    with broker.client() as r:
        done(r.send(name, body, 0))
        assert c.receive_all(name, "g", 1)[0](4) == body
        done(r.send(name, zlib.compress(bytes(4 * MIB)), 0, sys_flag=1))
    [packed] = c.receive_all(name, "g", 1)
    assert len(packed) < MIB and packed(3, 5) == 2 and gzip.decompress(packed(4)) == bytes(4 * MIB)
    expect(c.send(name, body))


@case("delivery/interleaved-sends")
def interleaved_sends(ctx):
    """More than a connection may hold: they are slowed, not refused. One that is cancelled passes its turn on."""
    broker = lone(ctx, LARGE, max_memory="32MiB")
    c, name = connect(ctx, broker), topic(broker, "T")
    request = memoryview(wire.framed({1: message(name, bytes(900_000))}))
    stuck = c.write(c.open("SendMessage", c.headers), request[:100], end=False)
    streams = [c.write(c.open("SendMessage", c.headers), request[:100], end=False) for _ in range(30)]
    c.cancel(stuck)
    rest = dict.fromkeys(streams, request[100:])
    while unfinished := [s for s in streams if rest[s] and not s.ended]:
        ready = [s for s in unfinished if s.window > 0]
        for s in ready:
            n = min(s.window, wire.FRAME_BYTES)
            c.write(s, rest[s][:n], end=len(rest[s]) <= n)
            rest[s] = rest[s][n:]
        if not ready:
            c.read()
    for s in streams:
        expect(c.finish(s))


@case("delivery/any-broker-group")
def any_broker_group(ctx):
    """A simple consumer gets what another group has or gets, and hides nothing else. Handles of a group that is gone
    are invalid."""
    namesrv, a, b = two_groups(ctx)
    c, name = connect(ctx, a), create(namesrv, [a, b], "T", queues=1)
    send(b, ["backlog"])
    [held] = c.receive(name, "g", wait=20)
    assert held(4) == b"backlog"
    with a.client() as to_a, b.client() as to_b:
        for _ in range(10):  # the groups race
            for broker in (a, b):
                wait_parked(broker, name, "g", 0)
            waiting = c.start_receive(name, "g", wait=20)
            wait_parked(b, name, "g")
            for to, sent in [(to, to.start(remoting.SEND, to.send_header(name, 0), b"x")) for to in (to_b, to_a)]:
                done(to.wait(sent))
            got = c.received(waiting) + c.receive_all(name, "g", 1)
            assert sorted((m(3, HANDLE).split()[5], m(3, ATTEMPT)) for m in got) == [(b"broker-a", 1), (b"broker-b", 1)]
    b.stop()
    wait_for("it has left the route", lambda: len(c.route(name).all(2)) == 1)
    for one in (c, connect(ctx, a)):
        expect(one.ack("g", held), 40013, "no broker")
        expect(one.change("g", held, 0), 40013)


@case("delivery/forfeited-lease", waits=True)
def forfeited_lease(ctx):
    """A push consumer is told to try on for a minute, and then that its handle is invalid. If the broker returns after
    all, so does the message."""
    namesrv, a, b = two_groups(ctx, with_options(lease="1h"))
    c, name = connect(ctx, a), create(namesrv, [a, b], "T", queues=1)
    expect(c.next(c.consumer_settings(name, "g")))
    send(b, ["held"])
    [held] = c.receive_all(name, "g", 1, broker="broker-b", lease=True)
    b.stop()
    wait_for("it has left the route", lambda: len(c.route(name).all(2)) == 1)
    began = time.monotonic()
    expect(c.ack("g", held), 50001, "no broker")
    wait_for(
        "the handle is invalid",
        lambda: expect(c.call("Heartbeat", BEAT)) and c.ack("g", held).code == 40013,
        60 + HANG,
        every=2,
    )
    assert time.monotonic() - began >= 60
    expect(c.change("g", held, 0), 40013)
    expect(
        c.call("ForwardMessageToDeadLetterQueue", {1: {2: "g"}, 2: held(1), 3: held(3, HANDLE)})
    )  # clients repeat any other status
    watcher = Consumer(b.start(), "g")
    wait_for(
        "the message is visible", lambda: expect(c.call("Heartbeat", BEAT)) and watcher.state(0) == "VISIBLE", every=0.5
    )


@case("delivery/added-broker-group")
def added_broker_group(ctx):
    """Consumer groups that are away begin at its oldest message, though the first has expired, and what they miss is
    counted. A new one does not."""
    namesrv, a, b = two_groups(ctx, merged(EXPIRING, {"retention": {"waiting_reserved_hours": 0}}))
    c, name = connect(ctx, a), create(namesrv, [a], "T", queues=1)
    assert c.receive(name, "pops") == []
    for group, of in (("pulls", name), ("unrelated", create(namesrv, [a], "T2"))):
        done(a.call(remoting.UPDATE_OFFSET, {"consumerGroup": group, "topic": of, "queueId": 0, "commitOffset": 0}))
    create(namesrv, [a, b], name, queues=1)
    b.create_topic("Filler", 1)

    def fill():
        send(b, ["x" * 100_000] * 6, "Filler")

    def offset(group):
        return b.call(
            remoting.QUERY_OFFSET, {"consumerGroup": group, "topic": name, "queueId": 0, "setZeroIfNotFound": "false"}
        ).ext.get("offset")

    send(b, [0])
    fill()
    send(b, range(1, 11))
    expire_all_but_the_last_segment(b)
    wait_for("they have offsets", lambda: offset("pops") == offset("pulls") == "0")
    assert offset("unrelated") is None
    received = c.receive_all(name, "pops", 10, broker="broker-b")
    assert [int(m(4)) for m in received] == list(range(1, 11))
    expect(c.ack("pops", *received))
    assert c.receive_all(name, "new", 1, broker="broker-b")[0](4) == b"10"
    fill()
    expire_all_but_the_last_segment(b)
    wait_found(b, "unconsumed_deleted", "11 messages of topic T", "group pulls")


@case("delivery/fifo-queue")
def fifo_queue(ctx):
    """A FIFO push consumer gets the queue that it asks for; other consumers get any."""
    broker = lone(ctx)
    c, name = connect(ctx, broker), topic(broker, "T")
    for queue in range(4):
        send(broker, [queue], queue=queue)
    for group, fifo, lease, queues in (
        ("push", True, True, [2]),
        ("simple", True, False, [0, 1, 2, 3]),
        ("unordered", False, True, [0, 1, 2, 3]),
    ):
        put_group(broker, group, consumeMessageOrderly=fifo)
        got = c.receive(name, group, lease=lease, more={2: {1: {2: name}, 2: 2, 4: {1: "broker-a"}}})
        assert sorted(m.number(3, QUEUE) for m in got) == queues


@case("delivery/fifo-goes-back")
def fifo_goes_back(ctx):
    """What follows the first unacknowledged message comes again behind it, and new messages fill the batch."""
    broker = lone(ctx)
    c, name = connect(ctx, broker), topic(broker, "T", queues=1)
    send(broker, range(6))
    for group, lease in (("simple", False), ("push", True)):
        put_group(broker, group, consumeMessageOrderly=True)
        held = c.receive_all(name, group, 3, lease=lease)
        expect(c.ack(group, *held[1:]))
        expect(c.change(group, held[0], 0))
        again = c.receive(name, group, wait=20, count=5, lease=lease)
        assert [(int(m(4)), m(3, ATTEMPT)) for m in again] == [(0, 2), (1, 1), (2, 1), (3, 1), (4, 1)]


@case("delivery/lite-in-any-broker-group")
def lite_in_any_broker_group(ctx):
    """A lite simple consumer names only the first broker group. It gets the lite topics of the other too: beside a
    backlog, without waiting, and while it waits."""
    namesrv, a, b = two_groups(ctx, with_lite())
    c, name = connect(ctx, b), create(namesrv, [a, b], PARENT, "LITE", queues=1)
    expect(c.next(c.consumer_settings(name, "g", wire.LITE_SIMPLE_CONSUMER)))
    expect(c.call("SyncLiteSubscription", {2: {2: name}, 3: {2: "g"}, 4: ["near", "far"]}))

    def acknowledged(messages):
        for one in messages:
            expect(c.ack("g", one))
        return [(one(3, LITE).decode(), int(one(4))) for one in messages]

    put(a, "near", *range(4))
    put(b, "far", *range(4))
    got = [pair for wait in (0, 0, 20, 20) for pair in acknowledged(c.receive(name, "g", wait=wait, count=2))]
    assert sorted(got, key=lambda pair: pair[0]) == [(lite, n) for lite in ("far", "near") for n in range(4)]
    assert {lite for lite, _ in got[:4]} == {"near", "far"}
    for n, (broker, lite) in enumerate([(b, "far"), (b, "far"), (a, "near"), (a, "near")], 4):
        for one in (a, b):
            wait_parked(one, name, "g", 0)
        waiting = c.start_receive(name, "g", wait=20)
        wait_parked(broker, name, "g")
        put(broker, lite, n)
        assert acknowledged(c.received(waiting)) == [(lite, n)]

    put(b, "far", 8)
    [held] = c.receive_all(name, "g", 1)
    without_lite_topic = {1: {2: "g"}, 2: held(1), 3: [{1: held(3, 3), 2: held(3, HANDLE)}]}
    expect(c.call("AckMessage", without_lite_topic), 40013)
    assert acknowledged([held]) == [("far", 8)]


@case("delivery/commit-after-rollback")
def commit_after_rollback(ctx):
    """The producer is told that its message is not delivered."""
    broker = lone(ctx)
    c, name = connect(ctx, broker), topic(broker, "T", "TRANSACTION")
    transaction = expect(c.send(name, system=HALF))(2, 3)
    expect(c.end_transaction(name, transaction, commit=False))
    expect(c.end_transaction(name, transaction), 40000, "rolled back")
