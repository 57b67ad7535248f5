"""Access that is taken away from open streams and waiting requests, and the PROXY protocol on the gRPC port."""

import re
import socket
import struct
import subprocess
from pathlib import Path

from tests.harness import HANG, Broker, case, done, merged, remoting, wait_for
from tests.harness import grpc_wire as wire
from tests.harness.grpc_site import ATTEMPT, CHECK, HALF, SETTINGS, connect, create, lone, turned_away, with_grpc
from tests.harness.grpc_wire import UNAUTHORIZED, expect
from tests.harness.guarded import ACCOUNTS, ADMIN, Caller, acl_request, entry, heartbeat, refused, user_request
from tests.harness.pop_client import LONG, POLL
from tests.harness.raft_group import BRISK


def with_accounts(ctx, **options):
    file = Path(ctx.temp("accounts"), "accounts.yml")
    file.write_text(ACCOUNTS)
    broker = lone(
        ctx, merged(BRISK, {"interceptor": [{"plugin": "tenon.auth.acl", "options": {"file": str(file)}}]}), **options
    )
    return broker, Caller(broker.port, ADMIN)


def user_with_topic(broker, admin, name, sources=()):
    create(broker.namesrv, [broker], name, "MIXED", 1, ADMIN)
    done(admin.call(*user_request(remoting.CREATE_USER, name, password="first-secret")))
    done(
        admin.call(
            *acl_request(
                remoting.CREATE_ACL, name, entry(f"Topic:{name}", "Pub,Sub", sources=sources), entry("Group:*", "Sub")
            )
        )
    )
    return name, "first-secret"


@case("access/taken-away")
def taken_away(ctx):
    """Streams, heartbeats and long polls are shown nothing more, and hide nothing. A change of another account leaves
    them alone."""
    broker, admin = with_accounts(ctx)

    def check(name, change, revokes=True):
        account, names = user_with_topic(broker, admin, name), {"consumerGroup": name, "topic": name}
        new, old, witness = (
            connect(ctx, broker, account=account),
            Caller(broker.port, account),
            connect(ctx, broker, account=ADMIN),
        )
        stream = new.producer_settings(name)
        new.take(stream, SETTINGS)
        pull = old.start(
            remoting.PULL,
            {
                **names,
                "queueId": 0,
                "queueOffset": 0,
                "maxMsgNums": 1,
                "sysFlag": 6,
                "commitOffset": 0,
                "suspendTimeoutMillis": LONG,
                "subscription": "*",
                "subVersion": 0,
            },
        )
        pop_fields = {**names, "queueId": -1, "maxMsgNums": 1, "invisibleTime": LONG, "pollTime": POLL}
        pop, large_pop = (
            old.start(remoting.POP, pop_fields),
            old.start(remoting.POP, pop_fields | {"unknown": "x" * 5000}),
        )
        done(old.call(remoting.HEARTBEAT, body=heartbeat({name: name}, [name], client=name)))
        receive = new.start_receive(name, name, wait=20, count=1)
        wait_for(
            "they wait", lambda: admin.call(remoting.POLLING_INFO, {**names, "queueId": -1}).ext["pollingNum"] == "3"
        )
        done(admin.call(*change))
        sent = [done(admin.send(name, b"secret", 0)) for _ in range(2)]
        assert old.wait(large_pop).code == 14
        if not revokes:
            assert b"secret" in old.wait(pull).body and b"secret" in old.wait(pop).body and new.received(receive)
            expect(witness.send(name, b"secret", system=HALF))
            assert new.take(stream, CHECK)(1, 4) == b"secret"
            return wait_for("a check-back", lambda: old.read().code == remoting.CHECK_BACK)
        refused(old.wait(pull))
        refused(old.wait(pop))
        expect(new.finish(receive), UNAUTHORIZED)
        assert [m(3, ATTEMPT) for m in witness.receive_all(name, name, 2)] == [1, 1]
        assert (
            "not online"
            in admin.call(remoting.CONSUME_DIRECTLY, {**names, "clientId": name, "msgId": sent[0].ext["msgId"]}).remark
        )
        assert (
            "not found"
            in admin.call(remoting.SEND_REPLY, admin.send_header(name, 0, {"REPLY_TO_CLIENT": name}), b"secret").remark
        )
        checks = witness.producer_settings(name)
        witness.take(checks, SETTINGS)
        for _ in range(6):  # producers are asked in turn
            expect(witness.send(name, b"secret", system=HALF))
        for _ in range(6):
            witness.take(checks, CHECK)
        new.sync()
        old.start(remoting.HEARTBEAT, body=heartbeat())
        assert b"secret" not in b"".join(stream.messages)
        while not (frame := old.read()).flag & 1:
            assert frame.code != remoting.CHECK_BACK
        return witness.close()

    check("changed", user_request(remoting.UPDATE_USER, "changed", password="second-secret"))
    check("disabled", user_request(remoting.UPDATE_USER, "disabled", userStatus="disable"))
    check("deleted", user_request(remoting.DELETE_USER, "deleted"))
    check("denied", acl_request(remoting.UPDATE_ACL, "denied", entry("Topic:denied", "Pub,Sub", "Deny")))
    check("untouched", user_request(remoting.DELETE_USER, "denied"), revokes=False)


@case("access/stream-of-the-old-password")
def old_stream(ctx):
    """Heartbeats with the new password do not vouch for it: it is ended, so that the client opens another."""
    broker, admin = with_accounts(ctx)
    c = connect(ctx, broker, account=user_with_topic(broker, admin, "shop"))
    stream = c.producer_settings("shop")
    c.take(stream, SETTINGS)
    done(admin.call(*user_request(remoting.UPDATE_USER, "shop", password="second-secret")))
    c.headers = connect(ctx, broker, account=("shop", "second-secret"), client_id=c.id).headers
    expect(c.call("Heartbeat", {}))
    expect(c.send("shop", b"secret", system=HALF))
    expect(c.next(stream), UNAUTHORIZED)
    assert not c.wait(stream).messages
    assert c.take(c.producer_settings("shop"), CHECK)(1, 4) == b"secret"


@case("access/proxy-protocol")
def proxy_protocol(ctx):
    """Rights go by the address that a listed balancer names, in both versions and with TLS. Nobody else may name
    one."""
    broker, admin = with_accounts(ctx, proxy_protocol_from=["127.0.0.2"])
    account = user_with_topic(broker, admin, "shop", ["192.0.2.0/24"])

    def line(ip):
        return f"PROXY TCP4 {ip} 127.0.0.1 4711 8081\r\n".encode()

    def binary(ip):
        rest = (
            socket.inet_aton(ip) + socket.inet_aton("127.0.0.1") + struct.pack(">HHBH", 4711, 8081, 4, 600) + bytes(600)
        )
        return b"\r\n\r\n\0\r\nQUIT\n\x21\x11" + struct.pack(">H", len(rest)) + rest

    assert turned_away(broker.grpc, first=line("192.0.2.7"))
    broker.wait_logged("proxy_protocol_from")
    assert turned_away(broker.grpc, source="127.0.0.2")
    for header, tls in ((line, None), (binary, None), (binary, wire.trusting())):
        for ip, code in (("192.0.2.7", wire.OK), ("198.51.100.7", UNAUTHORIZED)):
            expect(
                connect(
                    ctx, broker, account=account, client_id="one", source="127.0.0.2", first=header(ip), tls=tls
                ).send("shop"),
                code,
            )
    for how in ({}, {"source": "127.0.0.2", "first": b"PROXY UNKNOWN\r\n"}):
        expect(connect(ctx, broker, account=account, **how).send("shop"), UNAUTHORIZED)
    wrong = with_grpc(Broker(ctx, None), proxy_protocol_from=["balancer"])
    start = subprocess.run(wrong.argv(), capture_output=True, text=True, timeout=HANG, check=False)
    assert start.returncode != 0 and re.search("proxy_protocol_from.*balancer", start.stdout + start.stderr), start
