"""What operators see of the gRPC port and its clients: members, reflection, a stop, and failures inside a call."""

import contextlib
import json
import re
import time

from tests.harness import Broker, NameServer, case, done, remoting, sanitizers, wait_for
from tests.harness import grpc_wire as wire
from tests.harness.grpc_site import LARGE, MIB, closed_by_server, connect, create, lone, members, topic, with_grpc
from tests.harness.grpc_wire import expect
from tests.harness.pair import inject_faults
from tests.harness.web import fetch

BEAT = {1: {2: "g"}, 2: wire.SIMPLE_CONSUMER}
SERVING, NOT_SERVING = 1, 2


def start(c, path, request, end=True):
    return c.write(c.open("", {":path": path}), wire.framed(request), end)


@case("operation/subscriptions")
def subscriptions(ctx):
    """Rust's consumers name a topic only when they receive. Members differ only if they filter one topic
    differently."""
    broker = lone(ctx)
    first, second = connect(ctx, broker, language="RUST"), connect(ctx, broker, language="RUST")

    def state_after(c, name=None, tags="*"):
        if name:
            c.receive(name, "g", more={3: {1: 1, 2: tags}})
        expect(c.call("Heartbeat", BEAT))
        shown = json.loads(done(broker.call(remoting.CONSUMER_CONNECTIONS, {"consumerGroup": "g"})).body)
        return sorted(shown["subscriptionTable"]), int(broker.runtime()["subscriptionMismatchGroups"])

    assert state_after(first, topic(broker, "A")) == state_after(second) == (["A"], 0)
    assert state_after(second, topic(broker, "B")) == state_after(first) == (["A", "B"], 0)
    assert "subscribe differently" not in broker.output()
    assert state_after(second, "A", "red") == (["A", "B"], 1)
    wait_for("the warning", lambda: re.search("subscribe differently.*A:red", broker.output()))
    assert state_after(first, "A", "red") == (["A", "B"], 0)
    assert state_after(second, "A", "blue") == (["A", "B"], 1)
    second.close()
    wait_for("it has left", lambda: len(members(broker, remoting.CONSUMER_CONNECTIONS, "g")) == 1)
    assert state_after(first) == (["A"], 0)


@case("operation/many-members")
def many_members(ctx):
    """Only members that divide the queues are told of each one that joins."""
    broker = lone(ctx)
    c = connect(ctx, broker)
    with broker.client() as pulling, broker.client() as popping:

        def notices(member, **fields):
            body = {
                "clientID": str(fields),
                "consumerDataSet": [
                    {"groupName": "g", "consumeType": "CONSUME_ACTIVELY", "messageModel": "CLUSTERING"}
                ],
            }
            member.start(remoting.HEARTBEAT, fields, json.dumps(body).encode())
            while not (frame := member.read()).flag & 1:
                told[member] += frame.code == remoting.MEMBERS_CHANGED
            done(frame)
            return told[member]

        told = {pulling: 0, popping: 0}
        notices(popping, pops="true")
        notices(pulling)
        for n in range(300):
            expect(c.call("Heartbeat", BEAT, {"x-mq-client-id": f"member-{n}"}))
        wait_for("the one that pulls has been told", lambda: notices(pulling) == 301)
        assert notices(popping, pops="true") == 0 and len(members(broker, remoting.CONSUMER_CONNECTIONS, "g")) == 302
        c.close()
        wait_for("they have left", lambda: len(members(broker, remoting.CONSUMER_CONNECTIONS, "g")) == 2)


@case("operation/reflection")
def reflection(ctx):
    """Each listed service is described with the files that it needs, and each described method is served."""
    c = connect(ctx, lone(ctx))
    stream = start(c, "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", {7: ""}, end=False)

    def files_for(request):
        return c.next(c.write(stream, wire.framed(request), end=False))(4).all(1)

    paths = []
    for name in [one(1).decode() for one in c.next(stream)(6).all(1)]:
        file, *imported = files_for({4: name})
        assert file(2) + b"." + file(6, 1) == name.encode() and file.all(3) == [one(1) for one in imported]
        assert files_for({3: file(1)})[0] == files_for({4: f"{name}.{file(6, 2, 1).decode()}"})[0] == file
        paths += [f"/{name}/{method(1).decode()}" for method in file(6).all(2)]
    assert len(paths) == 17 and all(c.next(start(c, path, {})) for path in paths), paths
    [resource] = [one for one in files_for({4: "apache.rocketmq.v2.Resource"})[0].all(4) if one(1) == b"Resource"]
    assert (resource(2, 1), resource(2, 5)) == (b"name", 9), "a tool must take it as a string"
    assert not any(
        files_for(request)
        for request in ({3: "other.proto"}, {4: "apache.rocketmq.v2.Admin"}, {4: "apache.rocketmq.v2."}, {})
    )


@case("operation/linger")
def linger(ctx):
    """After SIGTERM the health check fails first, and the port serves for 3 s more, new connections too."""
    broker = lone(ctx)
    name = topic(broker, "T")
    for attempts_left in range(4, -1, -1):
        c = connect(ctx, broker)
        wait_for("it serves", lambda c=c: c.send(name).code == wire.OK)
        watch = start(c, "/grpc.health.v1.Health/Watch", {})
        assert c.next(watch)(1) == SERVING
        began = time.monotonic()
        broker.process.process.terminate()
        try:
            assert c.next(watch)(1) == NOT_SERVING
            with wire.Client(broker.grpc) as late:
                assert late.finish(start(late, "/grpc.health.v1.Health/Check", {}))(1) == NOT_SERVING
                expect(late.send(name))
            break
        except (AssertionError, OSError, remoting.Closed):
            if time.monotonic() - began < 3 or not attempts_left:  # else this machine was too slow
                raise
            broker.kill()
            broker.start()
    assert c.wait(watch).headers["grpc-status"] == "14" and time.monotonic() - began >= 3
    c.close()
    assert broker.exit_code() == 0


@case("operation/exceptions")
@sanitizers.without  # it replaces malloc
def exceptions(ctx):
    """An exception in the gRPC or HTTP service is logged with its text, and fails one call or connection."""
    namesrv = NameServer(ctx).start()
    broker = with_grpc(Broker(ctx, namesrv, config=LARGE))
    starve = inject_faults(broker, "memory_shim.c")
    c, name = connect(ctx, broker.start()), create(namesrv, [broker], "T", queues=256)
    expect(c.send(name, b"x" * MIB))
    c.receive_all(name, "first", 1)

    def has_failed(text, count):
        assert len(broker.wait_logged(f'{text} reason="std::bad_alloc"', count=count)) == count

    starve("grpc")
    expect(c.finish(c.start_receive(name, "g", wait=20)), 50001, "bad_alloc")
    expect(c.call("QueryRoute", {1: {2: name}, 2: {2: {1: "h" * 4000}}}), 50001, "bad_alloc")  # in writing the response
    has_failed("a call has failed", 2)
    other = connect(ctx, broker)
    with contextlib.suppress(remoting.Closed, ConnectionError):
        other.send(name, bytes(MIB))
    closed_by_server(other)
    has_failed("a call has failed", 3)
    expect(c.send(name))

    def post(body):
        return fetch(broker.http, "/api/v1/session", "POST", body, Content_Type="application/json").status

    large, large_once_parsed = " " * 900_000 + "{}", json.dumps({"list": [0] * 60_000})
    starve("http")
    assert post(large_once_parsed) == 500
    has_failed("a request failed", 1)
    with contextlib.suppress(ConnectionError):
        post(large)
    has_failed("a connection is dropped", 1)
    starve("http", False)
    assert post(large) == 200
