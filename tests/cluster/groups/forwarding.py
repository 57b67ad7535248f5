"""Replicas forward to their master, hold requests during elections and linger after SIGTERM; consumers go on."""

import json
import signal
import sys
import time

from tests import harness
from tests.harness import HANG, Broker, case, done, guarded, merged, remoting, wait_for
from tests.harness.audit import Producer
from tests.harness.guarded import ADMIN, APP, OTHER, batch, heartbeat, position, refused
from tests.harness.pair import GROUP, SERVICE_NOT_AVAILABLE, TOPIC, Pair, committed, succeeds, wait_tables
from tests.harness.raft_group import BRISK, STEADY, Group, Node
from tests.harness.web import Web

ONEWAY = 2
NOTHING_NEW, OFFSET_MOVED = 19, 21
PATIENT = {
    "forwarding": {"hold_ms": 60_000}
}  # for cases in which no request may be given up, whatever the machine's load


def address_of(client):
    return "%s:%d" % client.socket.getsockname()


def stored(broker, queue, count, topic=TOPIC):
    """The records of a queue, once there are so many."""
    with broker.client() as c:
        return wait_for(
            f"{count} messages in queue {queue}",
            lambda: len(records := c.read_queue(topic, queue)) >= count and records,
        )


def transfer(group, to):
    done(group[group.leader()].call(remoting.COMMAND, {"verb": "transfer", "to": to}))
    wait_for(f"node {to} leads", lambda: group.find_leader() == to)


def half(client, name):
    """Sends a half message; the fields that commit it."""
    header = client.send_header(
        TOPIC, 1, {"UNIQ_KEY": name, "TRAN_MSG": "true", "PGROUP": "writers"}, sys_flag=4, group="writers"
    )
    a = client.call(remoting.SEND, header, name.encode())
    return {
        "producerGroup": "writers",
        "tranStateTableOffset": a.ext["queueOffset"],
        "commitLogOffset": position(a),
        "commitOrRollback": 8,
        "msgId": name,
    }


def locks(client_id):
    return json.dumps(
        {
            "consumerGroup": GROUP,
            "clientId": client_id,
            "mqSet": [{"topic": TOPIC, "brokerName": "broker-a", "queueId": 0}],
        }
    ).encode()


def request_from_broker(client, code):
    while (frame := client.read()).flag & 1 or frame.code != code:
        pass
    return frame


def members(broker):
    a = broker.call(remoting.MEMBERS, {"consumerGroup": GROUP})
    return json.loads(a.body)["consumerIdList"] if a.code == 0 else []


def join(ctx, broker, name):
    c = broker.client()
    c.stop = c.close
    done(c.call(remoting.HEARTBEAT, body=heartbeat({GROUP: TOPIC}, ["writers"], name)))
    return ctx.keep(c)


@case("forward/every-write")
def every_write(ctx):
    """Each request that only the leader may serve works through a follower, with the client as born host."""
    group = Group(ctx, config=merged(PATIENT, {"timer": {"recall_message": True}}), **STEADY).form()
    leader, follower = group[1], group[2]
    for n, binary in enumerate((False, True)):
        with remoting.Client(follower.address, HANG, binary) as c:
            first = c.send(TOPIC, b"sync", 0, {"KEYS": 'ü"\\'})
            c.start(remoting.SEND, c.send_header(TOPIC, 0), b"one-way", ONEWAY)
            done(c.call(remoting.SEND_BATCH, c.send_header(TOPIC, 0, batch=True), batch({}, {})))
            records = stored(leader, 0, 4 * n + 4)[4 * n :]
            assert [r.body for r in records] == [b"sync", b"one-way", b"x", b"x"] and records[0].props["KEYS"] == 'ü"\\'
            assert {r.born_host for r in records} == {address_of(c)} and records[0].physical == position(first)
    with follower.client() as c:
        c.start(remoting.END_TRANSACTION, half(c, "committed"), flag=ONEWAY)
        assert stored(leader, 1, 1)[0].body == b"committed"
        done(c.call(remoting.SEND_BACK, {"offset": position(first), "group": GROUP, "delayLevel": -1}))
        assert stored(leader, 0, 1, "%DLQ%" + GROUP)[0].body == b"sync"
        later = done(c.send(TOPIC, b"recalled", 2, {"UNIQ_KEY": "later", "TIMER_DELAY_SEC": "3600"}))
        done(
            c.call(
                remoting.RECALL, {"topic": TOPIC, "recallHandle": later.ext["recallHandle"], "producerGroup": "writers"}
            )
        )
        queue = {"consumerGroup": GROUP, "topic": TOPIC, "queueId": 0}
        c.start(remoting.UPDATE_OFFSET, dict(queue, commitOffset=3), flag=ONEWAY)
        assert done(c.call(remoting.QUERY_OFFSET, queue)).ext["offset"] == "3" and committed(leader, 0) == 3

        def granted(answer):
            return bool(json.loads(done(answer).body)["lockOKMQSet"])

        assert granted(c.call(remoting.LOCK, body=locks("first"))) and not granted(
            leader.call(remoting.LOCK, body=locks("second"))
        )
        done(c.call(remoting.UNLOCK, body=locks("first")))
        assert granted(leader.call(remoting.LOCK, body=locks("second")))
        assert c.send(TOPIC, b"x", 99).remark == leader.client().send(TOPIC, b"x", 99).remark.rsplit(" ", 1)[
            0
        ] + " " + address_of(c)


@case("forward/order-over-transfers")
def order_over_transfers(ctx):
    """Pipelined and one-way sends to each node are stored once and in order, and none fails, while the leadership goes
    round."""
    group = Group(
        ctx,
        config=merged(PATIENT, {"threads": {"io_threads": 2}, "storage": {"options": {"commitlog_file": "4MiB"}}}),
        **STEADY,
    ).form()
    clients = {i: node.client() for i, node in group.nodes.items()}
    count = 0
    for to in (2, 3, 1, 3, 2, 1):
        wait_for(
            "all are in sync", lambda: [p["state"] for p in group[group.leader()].status()["peers"]] == ["in-sync"] * 2
        )
        with group[group.leader()].client() as admin:
            command, waiting = None, []
            for step in range(200):
                if step == 20:
                    command = admin.start(remoting.COMMAND, {"verb": "transfer", "to": to})
                for i, c in clients.items():
                    opaque = c.start(remoting.SEND, c.send_header(TOPIC, i), b"%d" % count, ONEWAY * (step % 2 == 0))
                    waiting += [(c, opaque)] * (step % 2)
                count += 1
                time.sleep(0.001)
            done(admin.wait(command))
        for c, opaque in waiting:
            done(c.wait(opaque))
    for i, c in clients.items():
        records = stored(group[1], i, count)
        assert [int(r.body) for r in records] == list(range(count)), f"sent to node {i}"
        assert {r.born_host for r in records} == {address_of(c)}
        c.close()


@case("forward/hold")
def hold(ctx):
    """Requests wait for the election, also those of a client that has gone, within hold_bytes_max; without a majority
    they are rejected."""
    group = Group(
        ctx, config={"forwarding": {"hold_ms": 60_000, "hold_bytes_max": 1 << 20}}, election_timeout="2s"
    ).form()
    group.fill(4)
    group.settle()
    i = group.leader()
    held, other = (group[f] for f in group.followers())
    other.freeze()
    group[i].kill()
    with held.client() as gone:
        gone.start(remoting.SEND, gone.send_header(TOPIC, 1), b"one-way", ONEWAY)
        done(gone.call(remoting.MAX_OFFSET, {"topic": TOPIC, "queueId": 1}))
    with held.client() as c:
        sends = [c.start(remoting.SEND, c.send_header(TOPIC, 0), b"%d" % n * 100_000) for n in range(10)]
        beyond = c.send(TOPIC, b"x" * 100_000, 0)
        other.thaw()
        assert beyond.code == SERVICE_NOT_AVAILABLE and "hold_bytes_max" in beyond.remark, beyond
        assert [int(done(c.wait(opaque)).ext["queueOffset"]) for opaque in sends] == list(range(1, 11))
    assert stored(held, 1, 2)[1].body == b"one-way"
    other.kill()
    held.stop()
    held.config["forwarding"]["hold_ms"] = 500
    with held.start().client() as c:
        began = time.monotonic()
        a = c.send(TOPIC, b"x", 0)
        assert a.code == SERVICE_NOT_AVAILABLE and "knows no master" in a.remark and time.monotonic() - began > 0.45, a


@case("forward/unknown-outcome")
def unknown_outcome(ctx):
    """What a frozen leader got is reported as unknown and not repeated; what the client sent after it goes to the next
    leader."""
    group = Group(ctx, config=PATIENT, election_timeout="2s").form()
    i = group.leader()
    with group[group.followers()[0]].client() as c:
        done(c.send(TOPIC, b"before", 0))
        group[i].freeze()
        group.absent.add(i)
        lost = c.start(remoting.SEND, c.send_header(TOPIC, 0), b"unknown")
        done(c.call(remoting.MAX_OFFSET, {"topic": TOPIC, "queueId": 0}))
        behind = c.start(remoting.SEND, c.send_header(TOPIC, 0), b"behind")
        a = c.wait(lost)
        assert a.code == 1 and "may or may not" in a.remark, a
        done(c.wait(behind))
        group[i].thaw()
        group.heal()
        group.settle()
        done(c.send(TOPIC, b"after", 0))
    assert [r.body for r in stored(group[i], 0, 3)] == [b"before", b"behind", b"after"]


@case("forward/receipt-comes-first")
def receipt_first(ctx):
    """A forwarding node drops a response to an envelope that it does not know to be taken. A worker responds to the
    first request while the I/O thread is busy with the others."""
    broker = Broker(ctx, None).start()
    broker.create_topic(TOPIC)
    with broker.client() as link:
        frames = remoting.frame(remoting.STATUS) + 255 * remoting.frame(remoting.SEND, link.send_header(TOPIC), b"x")
        for channel in range(100):
            fields = {"brokerName": "broker-a", "channel": channel, "client": "192.0.2.1:1234"}
            opaque = link.start(remoting.FORWARD, fields, frames)
            while not (frame := link.read()).flag & 1:
                assert int(frame.ext["channel"]) < channel, f"a response has overtaken receipt {channel}"
            assert (frame.opaque, frame.code) == (opaque, 0)


@case("forward/envelopes")
def envelopes(ctx):
    """A follower passes no envelope on, and the leader names what is wrong with a bad one and carries out none of
    it."""
    group = Group(ctx, **STEADY).form()
    send = remoting.frame(remoting.SEND, remoting.Client.send_header(TOPIC, 0), b"x")
    good = {"brokerName": "broker-a", "channel": 1, "client": "10.1.2.3:4"}
    assert group[2].call(remoting.FORWARD, good, send).code == SERVICE_NOT_AVAILABLE
    for fields, body, words in (
        (dict(good, brokerName="b"), send, "belongs to group"),
        (dict(good, client="host"), send, "not IP:PORT"),
        (dict(good, channel="x"), send, "<channel>"),
        (good, send + send[:-1], "the last frame is truncated"),
        (good, send * 257, "more than 256"),
    ):
        a = group[1].call(remoting.FORWARD, fields, body)
        assert a.code == 1 and words in a.remark, a
    with group[1].client() as c:
        done(c.call(remoting.FORWARD, good, remoting.frame(remoting.FORWARD, good, send)))
        assert b"not forwarded again" in c.read().body
        done(c.call(remoting.FORWARD, good, send))
        assert [r.born_host for r in stored(group[1], 0, 1)] == ["10.1.2.3:4"]


class Judged(guarded.Guarded, Node):
    def argv(self):
        argv = super().argv()
        self.add_tables(argv[-1], "a")
        return argv

    def client(self, timeout=HANG):
        return self.caller(ADMIN)


@case("forward/access-control")
def access_control(ctx):
    """The leader judges the client by its own account and address, though the nodes are on the white list; only they
    may forward."""
    accounts = (
        "globalWhiteRemoteAddresses: [127.0.0.1]\n"
        + guarded.ACCOUNTS
        + "- {accessKey: by-address, secretKey: not-needed, whiteRemoteAddress: 127.0.0.3, defaultTopicPerm: PUB}\n"
    )
    group = Group(ctx, allow_unprotected_port=True, **STEADY)
    group.nodes = {i: Judged(ctx, group.namesrv, config=PATIENT) for i in group.nodes}
    for i, node in group.nodes.items():
        node.guard(accounts)
        group.configure(i)
    group.form()
    wait_for("the follower has the accounts", lambda: group[2].status()["details"]["accounts"] == "current")
    with group[2].caller(APP, source="127.0.0.2") as app, group[2].caller(OTHER, source="127.0.0.2") as other:
        sent = app.send(TOPIC, b"x", 0)
        assert stored(group[1], 0, 1)[0].born_host == address_of(app)
        refused(other.send(TOPIC, b"x", 0), "topic:Orders")
        # These name a message by its position, so only the leader can tell whose it is.
        commit = half(app, "of-app")
        refused(other.call(remoting.END_TRANSACTION, commit), "topic:Orders")
        refused(
            other.call(remoting.SEND_BACK, {"offset": position(sent), "group": "others", "delayLevel": -1}),
            "topic:Orders",
        )
        done(app.call(remoting.END_TRANSACTION, commit))
    with group[2].caller(("by-address", "wrong"), source="127.0.0.3") as c:
        done(c.send(TOPIC, b"x", 0))
    envelope = {"brokerName": "broker-a", "channel": 1, "client": "127.0.0.1:4"}
    refused(group[1].ask(APP, remoting.FORWARD, envelope, source="127.0.0.2"), "Need admin permission")


@case("forward/members")
def group_members(ctx):
    """Clients of followers are members at every leader, once each, and get its check-backs and questions."""
    group = Group(ctx, config=merged(BRISK, PATIENT), **STEADY).form()
    everywhere = [join(ctx, node, "everywhere") for node in group.nodes.values()]
    far = join(ctx, group[2], "far")
    for to in (3, 2, 1):
        transfer(group, to)
        wait_for(
            "both are members through every node",
            lambda: all(members(node) == ["everywhere", "far"] for node in group.nodes.values()),
        )
        listed = json.loads(done(group[to].call(remoting.CONSUMER_CONNECTIONS, {"consumerGroup": GROUP})).body)[
            "connectionSet"
        ]
        assert sorted((c["clientId"], c["clientAddr"]) for c in listed) == [
            ("everywhere", address_of(everywhere[to - 1])),
            ("far", address_of(far)),
        ]
    for c in everywhere:
        c.close()
    wait_for("a client that has gone is no member", lambda: members(group[3]) == ["far"])
    with group[1].client() as admin:
        asked = admin.start(remoting.RUNNING_INFO, {"consumerGroup": GROUP, "clientId": "far", "jstackEnable": "false"})
        far.socket.sendall(
            remoting.frame(0, {}, b"its state", request_from_broker(far, remoting.RUNNING_INFO).opaque, flag=1)
        )
        assert done(admin.wait(asked)).body == b"its state"
        half(admin, "undecided")
    assert request_from_broker(far, remoting.CHECK_BACK).ext["transactionId"] == "undecided"
    done(far.call(remoting.UNREGISTER, {"clientID": "far", "consumerGroup": GROUP}))
    wait_for("it has left", lambda: members(group[1]) == [])


@case("forward/pair")
def demoted_master(ctx):
    """A demoted master holds requests until its slave is promoted, then forwards them, also after SIGTERM."""
    pair = Pair(
        ctx,
        "async",
        {"forwarding": {"hold_ms": 60_000, "linger_ms": 240_000}},
        before_start=lambda p: setattr(p.master, "lingers", True),
    ).join()
    wait_tables(pair.slave)
    with pair.master.client() as c:
        done(c.send(TOPIC, b"before", 0))
        succeeds(pair.master.tool("demote"))
        held = c.start(remoting.SEND, c.send_header(TOPIC, 0), b"held")
        succeeds(pair.slave.tool("promote"))
        done(c.wait(held))
        pair.master.process.process.send_signal(signal.SIGTERM)
        pair.master.wait_logged("lingering")
        done(c.send(TOPIC, b"after", 0))
        assert [(r.body, r.born_host) for r in stored(pair.slave, 0, 3)] == [
            (body, address_of(c)) for body in (b"before", b"held", b"after")
        ]
    assert pair.master.exit_code() == 0


@case("linger")
def linger(ctx):
    """A stopped leader forwards until its producers are gone, a second signal comes or its time is over; others stop at
    once."""
    group = Group(ctx, config={"forwarding": {"hold_ms": 60_000, "linger_ms": 240_000}}, **STEADY)
    webs = {i: Web(node) for i, node in group.nodes.items()}
    for node in group.nodes.values():
        node.lingers = True
    group.form()

    def lingering(i, c):
        wait_for("all are in sync", lambda: [p["state"] for p in group[i].status()["peers"]] == ["in-sync"] * 2)
        assert group.ledger.send(c).code == 0
        group[i].process.process.send_signal(signal.SIGTERM)
        wait_for(
            "it lingers",
            lambda: group.ledger.send(c).code == 0 and "lingering" in group[i].output(group[i].logged_before),
        )
        assert group.ledger.send(c).code == 0 and group.leader() != i and webs[i].get("/readyz").status == 503
        assert webs[i].scrape().one("tenon_forwarded_requests_total") > 0

    with group[2].client() as c:
        assert group.ledger.send(c).code == 0
        group[2].stop()  # it has never led
    group[2].start()
    with group[1].client() as c:
        lingering(1, c)
    assert group[1].exit_code() == 0
    group[1].start()
    i = group.leader()
    with group[i].client() as c:
        lingering(i, c)
        group[i].process.process.send_signal(signal.SIGTERM)
        assert group[i].exit_code() == 0
    group[i].config["forwarding"]["linger_ms"] = 2000
    group[i].start()
    group.settle()
    transfer(group, i)
    with group[i].client() as c:
        assert group.ledger.send(c).code == 0
        began = time.monotonic()
        group[i].stop()
        assert time.monotonic() - began > 1.5
    group[i].start()
    assert {r.code for r in group.ledger.receipts.values()} == {0}
    group.verify()


@case("stop-at-once")
def stop_at_once(ctx):
    """A follower or leader that stops without lingering responds to all that it has forwarded: nothing is stored
    unacknowledged."""
    group = Group(ctx, config=PATIENT, **STEADY).form()
    for i in (2, 1):
        wait_for("all are in sync", lambda: [p["state"] for p in group[1].status()["peers"]] == ["in-sync"] * 2)
        producer = Producer(ctx, group.ledger, lambda i=i: group[i].address, threads=4, pause=0)
        group.ledger.wait_for_more(50)
        group[i].stop()
        producer.stop()
        group[i].start()
    assert group.verify() == len(group.ledger.acknowledged())


@case("consumers-go-on")
def consumers_go_on(ctx):
    """A stop responds to long polls. After the restart, a consumer's pulls are served before its next heartbeat; an
    SQL92 expression still filters."""
    broker = Broker(ctx, None, config={"topics": {"property_filter": True}}).start()
    broker.create_topic(TOPIC)

    def subscribe(c, group, kind, expression, version):
        subscription = {"topic": TOPIC, "subString": expression, "expressionType": kind, "subVersion": version}
        done(
            c.call(
                remoting.HEARTBEAT,
                body=json.dumps(
                    {"clientID": "c", "consumerDataSet": [{"groupName": group, "subscriptionDataSet": [subscription]}]}
                ).encode(),
            )
        )

    def pull(c, group, kind, version):
        a = c.call(
            remoting.PULL,
            {
                "consumerGroup": group,
                "topic": TOPIC,
                "queueId": 0,
                "queueOffset": 0,
                "maxMsgNums": 32,
                "sysFlag": 0,
                "commitOffset": 0,
                "suspendTimeoutMillis": 0,
                "subVersion": version,
                "expressionType": kind,
            },
        )
        return a.code or [r.body for r in remoting.records(a.body)]

    with broker.client() as c:
        subscribe(c, "tags", "TAG", "*", 5)
        subscribe(c, "sql", "SQL92", "n = 2", 5)
        for n in (1, 2):
            done(c.send(TOPIC, b"%d" % n, 0, {"n": n}))
        parked = c.start(
            remoting.PULL,
            {
                "consumerGroup": "tags",
                "topic": TOPIC,
                "queueId": 1,
                "queueOffset": 0,
                "maxMsgNums": 1,
                "sysFlag": 2,
                "commitOffset": 0,
                "suspendTimeoutMillis": 10 * HANG * 1000,
                "subVersion": 5,
            },
        )
        done(c.call(remoting.MAX_OFFSET, {"topic": TOPIC, "queueId": 1}))
        broker.stop()
        assert c.wait(parked).code == 19
    with broker.start().client() as c, broker.client() as other:
        assert pull(c, "tags", "TAG", 5) == [b"1", b"2"] and pull(c, "sql", "SQL92", 5) == [b"2"]
        assert pull(c, "sql", "SQL92", 6) == 24, "its expression may have changed"
        assert pull(c, "tags", "TAG", 0) == 24, "nothing shows that it has subscribed"
        done(c.call(remoting.UPDATE_OFFSET, {"consumerGroup": "tags", "topic": TOPIC, "queueId": 0, "commitOffset": 0}))
        assert pull(c, "tags", "TAG", 0) == [b"1", b"2"], "as Go sends it"
        c.socket.sendall(
            remoting.frame(remoting.MEMBERS, {"consumerGroup": "tags"}, opaque=-1).replace(b'"JAVA"', b'  "GO"')
        )
        assert c.call(remoting.MEMBERS, {"consumerGroup": "tags"}).code == 1 and -1 not in c.early, (
            "Go would take the error for an empty list"
        )
        subscribe(other, "tags", "TAG", "*", 4)
        assert pull(c, "tags", "TAG", 5) == [b"1", b"2"] and pull(other, "tags", "TAG", 5) == 25


@case("pull-ahead-of-the-leader")
def pull_ahead_of_the_leader(ctx):
    """A consumer that comes from a follower may have read what the leader does not show yet."""
    group = Group(ctx, **STEADY).form()
    leader, followers = group[group.leader()], [group[i] for i in group.followers()]
    with leader.client() as producer, leader.client() as consumer:
        done(producer.send(TOPIC, b"first", 0))
        end = leader.end()
        leader.wait_dispatched()
        for node in followers:
            node.freeze()
        sent = producer.start(remoting.SEND, producer.send_header(TOPIC, 0), b"second")
        wait_for("the leader has stored it", lambda: leader.end() > end)
        fields = {
            "consumerGroup": GROUP,
            "topic": TOPIC,
            "queueId": 0,
            "maxMsgNums": 32,
            "sysFlag": 4,
            "commitOffset": 0,
            "suspendTimeoutMillis": 0,
            "subscription": "*",
            "subVersion": 0,
        }
        ahead, beyond = (consumer.start(remoting.PULL, dict(fields, queueOffset=offset)) for offset in (2, 3))
        assert consumer.pull(TOPIC, 0, 1).code == NOTHING_NEW  # the two before it have been read
        for node in followers:
            node.thaw()
        done(producer.wait(sent))
        assert consumer.wait(ahead).code == NOTHING_NEW
        assert consumer.wait(beyond).code == OFFSET_MOVED


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
