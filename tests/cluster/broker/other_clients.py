"""Requests in the manner of clients that RocketMQ's project has not written. The clients themselves do not run."""

import json
import sys

from tests import harness
from tests.harness import Broker, case, done, guarded, packed, pop_client, remoting, servers, wait_for
from tests.harness.guarded import ADMIN, APP, WIDE, position, refused
from tests.integration.wire.variations import SPELLINGS, Batch, Request, capital, rewritten

COMMIT, BUSY = 8, 2


def entries(*ids, size_error=-4, **properties):
    return bytes(Batch([(i.encode() * 100, {"UNIQ_KEY": i, **properties}) for i in ids], size_error))


def send_batch(c, topic, body, codec=None):
    return packed.send(c, c.send_header(topic, 0, batch=True), body, codec)


def read(c, topic, count):
    wait_for("the messages are in their queue", lambda: c.offset(remoting.MAX_OFFSET, topic, 0) >= count)
    return c.read_queue(topic, 0)


@case("emqx-batch")
def emqx_batch(ctx):
    """Each entry states a size that is 4 bytes short. A batch that is stored whole gets the true ones, which release
    1.3.0 needs, also when duplicates are taken out of it."""
    broker = Broker(ctx, None, config={"feature": [{"plugin": "tenon.feature.dedup"}]}).start()
    kinds = [("", None), ("+queue.type=BatchCQ", None), *((packed.ATTRIBUTES, codec) for codec in packed.CODECS)]
    with broker.client() as c:
        for number, (attributes, codec) in enumerate(kinds):
            topic = f"T{number}"
            done(c.call(remoting.UPDATE_TOPIC, dict(servers.topic_fields(topic, 1), attributes=attributes)))
            a, b, x, y = ids = [topic + letter for letter in "abxy"]
            sent = done(send_batch(c, topic, entries(a, b), codec))
            done(send_batch(c, topic, entries(x, a, y, size_error=1 << 30), codec))
            cut = send_batch(c, topic, entries("e", "f")[:-1], codec)
            assert "the batch ends inside a message" in cut.remark, cut
            assert [r.body for r in read(c, topic, 4)] == [i.encode() * 100 for i in ids]
            if attributes:
                _, [whole] = c.view(position(sent) - 1)
                assert whole.stored_body == entries(a, b, size_error=0), whole.stored_body


@case("newlife-heartbeat")
def newlife_heartbeat(ctx):
    """Its names begin with a capital."""
    broker = pop_client.lone_broker(ctx)
    pop_client.send(broker, range(13))
    with broker.client() as c:
        body = rewritten(json.loads(guarded.heartbeat({"G": "T"}, client="dotnet")), capital)
        done(c.call(remoting.HEARTBEAT, body=json.dumps(body).encode()))
        assert json.loads(done(c.call(remoting.MEMBERS, {"consumerGroup": "G"})).body) == {"consumerIdList": ["dotnet"]}
        assert len(remoting.records(done(c.pull("T", 0, 0, group="G")).body)) == 13


def send_half(c):
    return done(c.send("T", b"half", 0, {"TRAN_MSG": "true", "PGROUP": "P", "UNIQ_KEY": "its-id"}, sys_flag=4))


def commit(c, **fields):
    return c.call(remoting.END_TRANSACTION, {"producerGroup": "P", "commitOrRollback": COMMIT, **fields})


@case("newlife-check-back")
def newlife_check_back(ctx):
    """Its decision has no msgId. The transactionId still keeps it from another message at that position."""
    broker = pop_client.lone_broker(ctx, {"txn_check": {"options": {"interval": "1s", "timeout": "0s"}}})
    with broker.client() as c:
        send_half(c)
        c.start(remoting.HEARTBEAT, body=guarded.heartbeat(produces=["P"]))
        while (asked := c.read()).code != remoting.CHECK_BACK:
            pass
        assert (asked.ext["topic"], asked.ext["bname"]) == ("T", "broker-a")
        place = {name: asked.ext[name] for name in ("tranStateTableOffset", "commitLogOffset")}
        assert "another msgId" in commit(c, transactionId="other", **place).remark
        done(commit(c, fromTransactionCheck="True", **place))
        assert [r.body for r in read(c, "T", 1)] == [b"half"]


@case("flink-transaction-id")
def flink_transaction_id(ctx):
    """Also in a response that has waited for the disk."""
    for flush in ("async", "sync"):
        with pop_client.lone_broker(ctx, {"storage": {"options": {"flush": flush}}}).client() as c:
            sent = send_half(c)
            assert sent.ext["transactionId"] == "its-id"
            place = {"tranStateTableOffset": sent.ext["queueOffset"], "commitLogOffset": position(sent)}
            done(commit(c, msgId="its-id", transactionId="its-id", **place))
            assert [r.body for r in read(c, "T", 1)] == [b"half"]


@case("rust-route")
def rust_route(ctx):
    """Its decoder needs enableActingMaster, whichever version it states."""
    namesrv = servers.NameServer(ctx).start()
    Broker(ctx, namesrv).start()
    with namesrv.client() as c:
        wait_for("the route", lambda: c.route("TBW102"))
        for version in (0, 475):
            route = remoting.java_json(c.call(remoting.ROUTE, {"topic": "TBW102"}, version=version).body.decode())
            assert route["brokerDatas"][0]["enableActingMaster"] is False


@case("tables-of-5")
def tables_of_5(ctx):
    """A 5.x client gets the defaults of what nobody has set. A replica, which asks as 4.9.8, gets what is stored."""
    broker = pop_client.lone_broker(ctx)
    pop_client.put_group(broker, ConsumeMessageOrderly="True", group_retry_policy={"Type": 0})
    with broker.client() as c:
        old, new = (
            json.loads(c.call(remoting.ALL_GROUPS, version=v).body)["subscriptionGroupTable"]["G"] for v in (409, 475)
        )
    assert old["consumeMessageOrderly"] is True and old["groupRetryPolicy"] == {"type": "EXPONENTIAL"}, old
    assert "groupSysFlag" not in old and new == dict(old, attributes={}, consumeTimeoutMinute=15, groupSysFlag=0), new


def bodies_that_name(topic, group):
    """Of each request whose body access control reads."""
    locks = {"consumerGroup": group, "clientId": "c", "mqSet": [{"topic": topic, "brokerName": "broker-a"}]}
    return {
        34: json.loads(guarded.heartbeat({group: topic})),
        41: locks,
        42: locks,
        400: {"topic": topic, "consumerGroup": group, "clientId": "c"},
        200151: {"acks": [{"c": group, "t": topic, "pt": 1, "b": "AQ=="}]},
        200071: {"subscriptionSet": [{"action": 0, "clientId": "c", "group": group, "topic": topic}]},
    }


@case("rights-in-any-spelling")
def rights_in_any_spelling(ctx):
    """WIDE may use all but Orders and billing, so it would pass with a name that access control overlooks."""
    broker = guarded.Broker(ctx).with_topics()
    denials = [guarded.entry(name, "Create", "Deny") for name in ("Topic:Orders", "Group:billing")]
    maker = guarded.add_user(broker, "maker", *denials, *(guarded.entry(n, "Create") for n in ("Topic:*", "Group:*")))
    for spelling in SPELLINGS.values():

        def ask(account, code, body):
            return broker.ask(account, code, body=json.dumps(rewritten(body, spelling)).encode())

        for topic, group, denied in (("Orders", "others", "topic:Orders"), ("Other", "billing", "group:billing")):
            for code, body in bodies_that_name(topic, group).items():
                refused(ask(WIDE, code, body), denied)
        for code, body in bodies_that_name("Orders", "billing").items():
            assert guarded.refusal(ask(APP, code, body)) is None, code
        for topic, group, verdict in (("Orders", "billing", refused), ("New", "new", done)):
            verdict(ask(maker, remoting.UPDATE_TOPICS, {"topicConfigList": [{"topicName": topic}]}))
            verdict(ask(maker, remoting.UPDATE_GROUP, {"groupName": group}))
            verdict(ask(maker, remoting.UPDATE_GROUPS, {"groupConfigList": [{"groupName": group}]}))

    # Of two spellings, the one that is judged is the one that is served.
    for keys in (("groupName", "GroupName"), ("GroupName", "groupName"), ("GROUPNAME", "group_name")):
        joined = []
        for groups in (("billing", "others"), ("others", "billing")):
            body = json.dumps({"clientID": "twice", "consumerDataSet": [dict(zip(keys, groups))]}).encode()
            with broker.caller(WIDE) as c:
                if guarded.refusal(c.call(remoting.HEARTBEAT, body=body)) is None:
                    joined += [
                        g for g in groups if b"twice" in broker.ask(ADMIN, remoting.MEMBERS, {"consumerGroup": g}).body
                    ]
        assert joined == ["others"], (keys, joined)


@case("rights-and-quota-of-a-batch")
def rights_and_quota_of_a_batch(ctx):
    """Neither wrong sizes nor a header with capitals hide a message from them."""
    broker = guarded.Broker(ctx)
    broker.interceptors.append({"plugin": "tenon.quota", "options": {"limits": [{"topic": "Other", "messages": 5}]}})
    with broker.with_topics().caller(WIDE) as c:

        def send(topic, body):
            fields = c.send_header(topic, 0, batch=True)
            request = Request(
                remoting.SEND_BATCH, fields, body, write_header=lambda h: json.dumps(rewritten(h, capital))
            )
            c.socket.sendall(request.frame(0, WIDE))
            return c.wait(0)

        refused(send("Orders", entries("a")), "topic:Orders")
        hidden = entries("b", RETRY_TOPIC="Orders")
        for error in (-4, len(hidden)):
            refused(send("Other", entries("a", size_error=error) + hidden), "topic:Orders")
        done(send("Other", bytes(Batch([(b"x", {})] * 600, -4))))
        over = send("Other", entries("a"))
        assert over.code == BUSY and "[QUOTA]" in over.remark, over
        assert len(read(c, "Other", 600)) == 600


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
