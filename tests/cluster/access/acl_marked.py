"""A marked message takes every way through the broker, and no door shows it to a user who is denied its topic."""

import json
import sys

from tests import harness
from tests.cluster.access.acl_callers import Served, start_raft
from tests.harness import case, done, merged, remoting, topic_fields, wait_for, web
from tests.harness import grpc_wire as wire
from tests.harness.guarded import ADMIN, add_user, batch, entry, heartbeat, position, refused
from tests.harness.pop_client import LONG, Consumer

MARK = "m4rk"
SYSTEM = ["SCHEDULE_TOPIC_XXXX", "rmq_sys_wheel_timer", "RMQ_SYS_TRANS_HALF_TOPIC"]
LIGHT = ["%LMQ%$SecretLite$s1", "%LMQ%plain"]
PLACES = [
    "Secret",
    "SecretLite",
    "SecretBatches",
    "%RETRY%billing",
    "%DLQ%billing",
    "%DLQ%popping",
    "%RETRY%popping+Secret",
    "%RETRY%java_Secret",
    "DefaultCluster_REPLY_TOPIC",
    *LIGHT,
    *SYSTEM,
]
EVERYTHING = [entry("*", "All"), *(entry("Topic:" + name, "All") for name in (*SYSTEM, "%LMQ%*", "%DLQ%*"))]
DENIAL = entry("Topic:Secret*", "All", "Deny")


class Node(Served):
    def __init__(self, *args):
        super().__init__(*args)
        self.config = merged(
            self.config, {"send": {"message_delay_level": "1s 1h"}, "storage": {"options": {"multi_dispatch": True}}}
        )


def create_topics(master):
    wait_for(
        "a master that is registered",
        lambda: (
            master.call(remoting.UPDATE_TOPIC, topic_fields("Open", 1)).code == 0
            and master.namesrv.brokers().get(0) == master.address
        ),
    )
    for topic, attributes in {
        "Secret": "",
        "SecretLite": "+message.type=LITE",
        "SecretBatches": "+queue.type=BatchCQ",
    }.items():
        done(master.call(remoting.UPDATE_TOPIC, topic_fields(topic, 1) | {"attributes": attributes}))


def tenon(door, account, *args):
    said = harness.tool(
        "--namesrv", door.namesrv.address, "--access-key", account[0], "--secret-key", account[1], *args
    )
    return said.stdout + said.stderr


def spread(master, door):
    """Returns {place: the marked records there}."""
    with master.client() as c:

        def send(topic="Secret", **properties):
            return done(c.send(topic, MARK.encode(), 0, {"KEYS": "k", "note": MARK, **properties}, queues=1))

        first = send()
        for level in (1, 2, -1):
            web.fail(c, "billing", first, level)
        for properties in (
            {"DELAY": 1},
            {"DELAY": 2},
            {"TIMER_DELAY_SEC": 3600},
            {"INNER_MULTI_DISPATCH": "%LMQ%plain"},
        ):
            send(**properties)
        send("SecretLite", __LITE_TOPIC="s1")
        send("%RETRY%popping+Secret", RETRY_TOPIC="Secret")
        send("%RETRY%java_Secret")
        for topic in ("Secret", "%RETRY%java_Secret"):
            popping = Consumer(master, "popping", topic)
            done(popping.by_handle(remoting.DEAD_LETTER, popping.take(1)[0]))
            popping.close()
        half, _ = (send(TRAN_MSG="true", PGROUP="shop", UNIQ_KEY=key) for key in ("T1", "T2"))
        done(
            c.call(
                remoting.END_TRANSACTION,
                {
                    "producerGroup": "shop",
                    "tranStateTableOffset": 0,
                    "commitLogOffset": position(half),
                    "commitOrRollback": 8,
                    "msgId": "T1",
                },
            )
        )
        for topic in ("Secret", "SecretBatches"):
            done(
                c.call(
                    remoting.SEND_BATCH, c.send_header(topic, 0, batch=True), batch(*[{"KEYS": "k", "note": MARK}] * 2)
                )
            )
        for topic in ("Secret", "DefaultCluster_REPLY_TOPIC"):
            c.call(
                remoting.SEND_REPLY, c.send_header(topic, 0, {"KEYS": "k", "REPLY_TO_CLIENT": "gone"}), MARK.encode()
            )
    with door.client() as c:

        def stored(place):
            return [
                r for queue in (0, 1) for r in remoting.records(c.pull(place, queue, 0).body) if MARK.encode() in r.raw
            ]

        wait_for("the mark is everywhere", lambda: all(map(stored, PLACES)))
        return {place: stored(place) for place in PLACES}


def by_remoting(door, account, records):
    with door.caller(account) as c:
        member = {
            "consumerGroup": account[0],
            "queueId": -1,
            "maxMsgNums": 32,
            "maxMsgNum": 32,
            "invisibleTime": LONG,
            "pollTime": 0,
            "initMode": 0,
            "clientId": "c",
        }
        for place, there in records.items():
            for group in ("TOOLS_CONSUMER", "billing"):
                yield f"pull as {group}", place, [c.pull(place, queue, 0, group=group) for queue in (0, 1)]
            yield "query", place, [r.raw for r in c.query(place, "k")[1]]
            yield "view", place, [c.call(remoting.VIEW, {"offset": r.physical}) for r in there]
            yield "peek", place, c.call(remoting.PEEK, {**member, "topic": place})
            yield "pop", place, c.call(remoting.POP, {**member, "topic": place})
        lite = {
            "action": "COMPLETE_ADD",
            "group": account[0],
            "topic": "SecretLite",
            "clientId": "c",
            "liteTopicSet": ["s1"],
            "offsetOption": {"type": "OFFSET", "value": 0},
        }
        c.call(remoting.LITE_SUBSCRIPTIONS, {}, json.dumps({"subscriptionSet": [lite]}).encode())
        yield "lite pop", "SecretLite", c.call(remoting.POP_LITE, {**member, "topic": "SecretLite"})


def by_grpc(door, account, records):
    with wire.Client(door.grpc, account=account) as c:
        for place in records:
            yield (
                "receive",
                place,
                [
                    element(2, 4)
                    for element in c.wait(c.start_receive(place, account[0] + "-grpc")).messages
                    if element(2)
                ],
            )


def by_http(door, account, records):
    for place, there in records.items():
        for route, arguments in {
            "v1/messages/browse": {"topic": place},
            "v1/messages/get": {"broker": "broker-a", "offset_id": there[0].msg_id},
            "v1/messages/trace": {"key": there[0].msg_id},
        }.items():
            yield route, place, door.post(route, account, arguments).text
        yield "by key", place, door.post("v1/messages/trace", account, {"topic": place, "key": "k"}).text
    for group in ("billing", "popping"):
        yield "dead letters", group, door.post("v1/dead-letters/list", account, {"group": group}).text


def by_tool(door, account, records):
    for place in ("SecretLite", "%LMQ%plain", "%RETRY%billing", "%DLQ%popping"):
        yield "tenon peek", place, tenon(door, account, "peek", "-t", place)
        yield "tenon query", place, tenon(door, account, "query", "id", records[place][0].msg_id)
    yield "tenon dlq", "billing", tenon(door, account, "--json", "dlq", "list", "billing")


def check_doors(master, door):
    create_topics(master)
    denied, trusted = add_user(master, "shop", *EVERYTHING, DENIAL), add_user(master, "auditor", *EVERYTHING)
    wait_for("the door knows both", lambda: door.ask(trusted, remoting.GET_CONFIG).code == 0)
    records = spread(master, door)
    leaks = []
    for look in (by_remoting, by_grpc, by_http, by_tool):
        shown = set()

        def each_way_works():
            ways = [(way, MARK in repr(response)) for way, _, response in look(door, trusted, records)]
            shown.update(way for way, marked in ways if marked)
            return shown == {way for way, _ in ways}

        wait_for(f"without the denial, each way {look.__name__} shows the mark", each_way_works)
        leaks += [(way, place) for way, place, response in look(door, denied, records) if MARK in repr(response)]
    assert not leaks, leaks
    with door.caller(denied) as c:
        for there in records.values():
            for record in there:
                refused(c.call(remoting.SEND_BACK, {"offset": record.physical, "group": "shop", "delayLevel": -1}))


@case("every-way/lone")
def lone(ctx):
    """Delay, timer, retry, dead letter, transaction, LMQ, lite topic, batch and reply; by remoting, gRPC, HTTP and the
    tool."""
    broker = Node(ctx, harness.NameServer(ctx).start()).start()
    check_doors(broker, broker)


@case("every-way/raft", full=True)
def raft(ctx):
    """The same at a follower."""
    check_doors(*start_raft(ctx, Node))


@case("pushed-and-mixed")
def pushed_and_mixed(ctx):
    """Waiting requests and requesters are not shown it. The messages beside it are served, and the group does not lose
    it."""
    broker = Node(ctx, harness.NameServer(ctx).start()).start()
    create_topics(broker)
    shop, letters = add_user(broker, "shop", *EVERYTHING, DENIAL), "%DLQ%billing"

    def bodies(answer):
        return [r.body.decode() for r in remoting.records(done(answer).body)]

    with broker.client() as admin, broker.caller(shop) as c:
        done(c.call(remoting.HEARTBEAT, {}, heartbeat(produces=["shop"], client="requester")))
        admin.start(
            remoting.SEND_REPLY, admin.send_header("Secret", 0, {"REPLY_TO_CLIENT": "requester"}), MARK.encode()
        )
        admin.start(
            remoting.SEND_REPLY,
            admin.send_header("DefaultCluster_REPLY_TOPIC", 0, {"REPLY_TO_CLIENT": "requester"}),
            b"its own",
        )
        pushed = c.read()
        assert (pushed.code, pushed.body) == (remoting.PUSH_REPLY, b"its own"), pushed

        web.give_up(admin, "billing", done(admin.send("Open", b"before", 0)))
        popping = Consumer(broker, "reader", letters)
        popping.client.account = shop
        popping.ack(*popping.take(1))
        pop = popping.start(poll=60_000)
        pull = c.start(
            remoting.PULL,
            {
                "consumerGroup": "billing",
                "topic": letters,
                "queueId": 0,
                "queueOffset": 1,
                "maxMsgNums": 32,
                "sysFlag": 6,
                "commitOffset": 0,
                "suspendTimeoutMillis": 60_000,
                "subscription": "*",
                "subVersion": 0,
            },
        )
        done(c.call(remoting.MAX_OFFSET, {"topic": letters, "queueId": 0}))
        web.give_up(admin, "billing", done(admin.send("Secret", MARK.encode(), 0)))
        for answer in (c.wait(pull), popping.client.wait(pop)):
            refused(answer, "because Topic:Secret* is denied")
            assert not answer.body
        assert popping.committed() == 1

        web.give_up(admin, "billing", done(admin.send("Open", b"after", 0)))
        wait_for("browsing passes over it", lambda: bodies(c.pull(letters, 0, 0)) == ["before", "after"])
        as_member = c.pull(letters, 0, 0, group="billing")
        assert (bodies(as_member), as_member.ext["nextBeginOffset"]) == (["before"], "1")
        assert [r.body for r in popping.take(2, consumerGroup="another")] == [b"before", b"after"]
        ordered = popping.pop(consumerGroup="ordered", order="true")
        assert [r.body for r in ordered] == [b"before"], ordered
        popping.ack(*popping.take(1))
        [withheld] = Consumer(broker, "reader", letters).take(1)
        assert (withheld.body.decode(), withheld.reconsume) == (MARK, ordered[0].reconsume), withheld

    def pending():
        return [
            m["body"]
            for m in json.loads(broker.post("v1/dead-letters/list", ADMIN, {"group": "billing"}).text).get(
                "messages", ()
            )
        ]

    wait_for("the console has all", lambda: len(pending()) == 3)
    of_topic = broker.post("v1/dead-letters/resend", shop, {"group": "billing", "all": True, "topic": "Open"})
    assert json.loads(of_topic.text)["count"] == 2 and pending() == [MARK], of_topic
    with broker.client() as admin:
        web.give_up(admin, "billing", done(admin.send("Open", b"later", 0)))
    wait_for("the new letter", lambda: len(pending()) == 2)
    resent = broker.post("v1/dead-letters/resend", shop, {"group": "billing", "all": True})
    assert resent.status == 200 and "stay pending" in resent.text, resent
    wait_for("only the withheld one is pending", lambda: pending() == [MARK])
    with broker.client() as admin:
        web.give_up(admin, "billing", done(admin.send("Open", b"last", 0)))
    wait_for("the new letter", lambda: len(pending()) == 2)
    discarded = broker.post("v1/dead-letters/discard", shop, {"group": "billing", "all": True})
    assert discarded.status == 200 and "stay pending: 1" in discarded.text, discarded
    assert pending() == [MARK]


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
