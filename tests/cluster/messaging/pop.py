"""tenon.feature.pop: the protocol on one broker, and then what survives which failure (pop_faults.py)."""

import json
import re
import sys
import time

from tests import harness
from tests.cluster.messaging import pop_faults, pop_findings, pop_threads  # noqa: F401  (they register their cases)
from tests.harness import case, done, remoting, sanitizers, topic_fields, wait_for
from tests.harness.pop_client import (
    FEATURE,
    FULL,
    INVALID,
    LONG,
    NOTHING,
    POLL,
    STALE,
    Consumer,
    lone_broker,
    numbers,
    put_group,
    send,
    texts,
    typed_topic,
    with_options,
)
from tests.harness.web import Web


def dead_letters(broker, group="G"):
    with broker.client() as c:
        return c.read_queue(f"%DLQ%{group}", 0) if f"%DLQ%{group}" in broker.topics() else []


@case("acknowledge")
def acknowledge(ctx):
    """Consumers share a queue. The committed offset is the oldest unsettled message, and groups are independent."""
    broker = lone_broker(ctx)
    send(broker, range(10), KEYS="k", POP_CK="0 1 1 0 0 elsewhere 0 99")
    a, b = Consumer(broker), Consumer(broker)
    peeked = done(a.ask(3, code=remoting.PEEK))
    assert numbers(remoting.records(peeked.body)) == [0, 1, 2] and peeked.ext["restNum"] == "7"
    response = done(a.ask(4))
    first, second = remoting.records(response.body), b.pop()
    assert (numbers(first), numbers(second)) == ([0, 1, 2, 3], [4, 5, 6, 7, 8, 9])
    assert (response.ext["startOffsetInfo"], response.ext["msgOffsetInfo"], response.ext["restNum"]) == (
        "0 0 0",
        "0 0 0,1,2,3",
        "6",
    )
    assert first[2].props["POP_CK"] == f"0 {response.ext['popTime']} {LONG} 0 0 broker-a 0 2"
    assert (first[2].topic, first[2].reconsume, first[2].props["KEYS"], first[2].props["1ST_POP_TIME"]) == (
        "T",
        0,
        "k",
        response.ext["popTime"],
    )
    assert a.pop() == [] and a.ask(code=remoting.PEEK).code == 19
    a.ack(first[0], first[2], first[2])
    assert done(b.batch_ack(second[::2])).ext["staleCount"] == "0"
    assert "".join(a.state(i)[0] for i in range(11)) == "SISISISISIN"
    wait_for("the commit", lambda: a.committed() == 1)
    done(a.batch_ack(first + second))
    wait_for("the commit", lambda: a.committed() == 10)
    assert numbers(Consumer(broker, "Other").pop()) == list(range(10))


@case("invisible-time")
def invisible_time(ctx):
    """A message comes again with a new handle. A change is no attempt, and a suspension takes one back."""
    broker = lone_broker(ctx)
    send(broker, [0])
    c = Consumer(broker)
    began = time.monotonic()
    first = c.pop(invisible=500)[0]
    second = c.take(1)[0]
    assert time.monotonic() - began >= 0.49
    assert (second.reconsume, second.props["1ST_POP_TIME"]) == (1, first.props["1ST_POP_TIME"])
    assert (
        c.by_handle(remoting.ACK, first).code
        == c.by_handle(remoting.CHANGE_INVISIBLE, first, invisibleTime=0).code
        == STALE
    )
    assert done(c.batch_ack([first])).ext["staleCount"] == "1"
    handle = c.change(c.change(second, LONG), LONG)
    assert c.by_handle(remoting.ACK, second).code == STALE and c.pop() == []
    c.change(handle)
    third = c.pop()[0]
    c.change(third, suspend="true")
    assert c.state(0) == "VISIBLE"
    fourth = c.pop()[0]
    assert third.reconsume == fourth.reconsume == 2
    c.ack(c.change(fourth))  # late, but nobody else has it
    assert c.pop() == [] and c.by_handle(remoting.CHANGE_INVISIBLE, fourth, invisibleTime=0).code == STALE


@case("long-polling")
def long_polling(ctx):
    """An arrival and a change end the wait of one pop and of all notifications; a filtered message ends no pop."""
    broker = lone_broker(ctx, queues=4)
    c = Consumer(broker, exp="wanted")
    assert c.pop(poll=200) == [] and done(c.ask(poll=200, code=remoting.NOTIFICATION)).ext["hasMsg"] == "false"
    polls = [c.start(poll=POLL) for _ in range(3)]
    c.wait_parked(3)
    send(broker, ["no"], queue=2, TAGS="other")
    wait_for("it is filtered out", lambda: c.state(0, 2) == "SETTLED")
    send(broker, ["a"], queue=3, TAGS="wanted")
    got = c.finish(polls[0])
    c.wait_parked(2)
    c.change(got[0], 300)
    assert texts(got) == texts(c.finish(polls[1])) == ["a"]
    c.client.start(remoting.CANCEL, {"opaque": polls[2]}, flag=2)
    assert c.client.wait(polls[2], POLL / 2000).code == NOTHING
    notifications = [c.start(poll=POLL, code=remoting.NOTIFICATION) for _ in range(3)]
    c.wait_parked(3)
    send(broker, ["b"], TAGS="wanted")
    assert [c.client.wait(n).ext["hasMsg"] for n in notifications] == ["true"] * 3
    gone = Consumer(broker, "Leaves")
    gone.take(3)
    gone.start(poll=POLL)
    stays = Consumer(broker, "Leaves")
    stays.wait_parked(1)
    gone.close()
    stays.wait_parked(0)
    send(broker, ["c"])
    assert [(r.body, r.reconsume) for r in stays.pop()] == [(b"c", 0)]
    parked = stays.start(poll=POLL)
    stays.wait_parked(1)
    broker.stop()
    assert stays.client.wait(parked).code == 14


@case("filters")
def filters(ctx):
    """Tags count by their text, and a pop reads on past any number of unwanted messages."""
    broker = lone_broker(ctx, {"topics": {"property_filter": True}})
    send(broker, ["collides"], TAGS="BB", n=1)
    with broker.client() as producer:
        for opaque in [
            producer.start(remoting.SEND, producer.send_header("T", 0, {"TAGS": "x", "n": 2}), b"no")
            for _ in range(3000)
        ]:
            done(producer.wait(opaque))
    send(broker, ["last"], TAGS="Aa", n=3)
    tags, sql = Consumer(broker, "Tags", exp="Aa || y"), Consumer(broker, "Sql", expType="SQL92", exp="n <> 2")
    got = tags.take(1)
    assert texts(got) == ["last"] and texts(sql.take(2)) == ["collides", "last"]
    tags.ack(*got)
    wait_for("the commit", lambda: tags.committed() == 3002)
    assert sql.ask(exp="n <>").code == sql.ask(expType="Unknown").code == 23


@case("fifo")
def fifo(ctx):
    """A queue waits for its batch, repeats it in order, and gives it again to a request with the same attempt id."""
    broker = lone_broker(ctx, queues=2)
    put_group(broker, consumeMessageOrderly=True)
    send(broker, range(6))
    a, b = Consumer(broker), Consumer(broker)
    lost = a.pop(3, attemptId="one")
    assert b.pop(attemptId="two") == [] and lost[0].props["POP_CK"].split()[3] == "999"
    batch = a.pop(3, attemptId="one")
    assert [(r.offset, r.reconsume) for r in batch] == [(0, 0), (1, 0), (2, 0)]
    send(broker, [100], queue=1)
    assert numbers(b.pop()) == [100]
    a.ack(batch[0])
    a.change(batch[2])
    assert b.pop() == []
    a.change(batch[1])
    again = done(b.ask(1))
    assert numbers(remoting.records(again.body)) == [1] and again.ext["orderCountInfo"] == "0 qo0%1 1"
    waiting = a.start(poll=POLL)
    b.wait_parked(1)
    b.ack(*remoting.records(again.body))
    repeated = a.finish(waiting)
    assert [(r.offset, r.reconsume) for r in repeated] == [(2, 0), (3, 0), (4, 0), (5, 0)]


@case("fifo-goes-back")
def fifo_goes_back(ctx):
    """A queue goes on from its first unacknowledged message with all that follow, also after SIGKILL and in smaller
    batches. Acknowledgements count in any order while nothing before them repeats."""
    broker = lone_broker(ctx)
    put_group(broker, consumeMessageOrderly=True)
    send(broker, range(12))
    c = Consumer(broker)
    first = c.pop(3)
    c.ack(first[2], first[1], first[1])
    assert [c.state(i) for i in range(3)] == ["IN_FLIGHT", "SETTLED", "SETTLED"] and c.pop() == []
    c.change(first[0])
    second = c.pop(4)
    assert [(r.offset, r.reconsume) for r in second] == [(0, 1), (1, 0), (2, 0), (3, 0)]
    done(c.batch_ack(second[1:3]))
    c.change(second[0])
    late = c.change(second[3])
    broker.kill()
    c = Consumer(broker.start())
    (alone,) = c.take(1)
    assert c.by_handle(remoting.ACK, second[1]).code == c.by_handle(remoting.ACK, late).code == STALE
    c.ack(alone)
    third = c.pop(5)
    assert numbers([alone, *third]) == list(range(6))
    c.ack(*third[:0:-1])
    broker.kill()
    c = Consumer(broker.start())
    c.ack(third[0])
    assert numbers(c.take(6)) == list(range(6, 12))
    wait_for("the commit", lambda: c.committed() == 6)


@case("fifo-goes-back-over-what-is-settled")
def fifo_goes_back_over_settled(ctx):
    """What was skipped, filtered out or made a dead letter does not come again. What was acknowledged becomes no dead
    letter, and repeats only in order."""
    broker = lone_broker(ctx)
    put_group(broker, consumeMessageOrderly=True, retryMaxTimes=1)
    for number in range(6):
        send(broker, [number], TAGS="other" if number == 3 else "wanted")
    c = Consumer(broker, exp="wanted")
    head, skipped, dead, good = c.pop(4)
    done(c.about(remoting.SKIP_MESSAGE, skipped.offset))
    done(c.by_handle(remoting.DEAD_LETTER, dead))
    for _ in range(3):  # more often than there are attempts
        c.ack(good)
        c.change(head, suspend="true")
        head, good = c.pop(2)
        assert numbers([head, good]) == [0, 4]
    c.ack(good)
    c.change(head)
    (last_attempt,) = c.pop(2)
    c.change(last_attempt)
    assert numbers([last_attempt, *c.pop(2)]) == [0, 4, 5]
    wait_for("two are dead", lambda: numbers(dead_letters(broker)) == [2, 0])

    other = Consumer(broker, "Other")
    held = other.pop(2, order="true")
    other.ack(held[1])
    other.change(held[0])
    assert numbers(other.take(3)) == [0, 2, 3]


@case("dead-letters")
def dead(ctx):
    """After the group's attempts, after those of the request, or by handle; each once. The retry policy gives the
    delays."""
    broker = lone_broker(ctx)
    put_group(
        broker, retryMaxTimes=1, groupRetryPolicy={"type": "CUSTOMIZED", "customizedRetryPolicy": {"next": [7, 9]}}
    )
    put_group(
        broker,
        "Doubles",
        groupRetryPolicy={"type": "EXPONENTIAL", "exponentialRetryPolicy": {"initial": 4, "multiplier": 3, "max": 20}},
    )
    send(broker, ["poison"], KEYS="k")
    c, doubles = Consumer(broker), Consumer(broker, "Doubles")

    def delays(consumer, count):
        return [int(consumer.change(consumer.take(1)[0], backoff="true").split()[2]) for _ in range(count)]

    assert delays(c, 2) == [7, 9] and delays(doubles, 3) == [4, 12, 20]
    wait_for("it is dead", lambda: not c.pop() and dead_letters(broker))
    wait_for(
        "it is dead for the other group", lambda: not doubles.pop(maxAttempts=3) and dead_letters(broker, "Doubles")
    )
    assert [(r.body, r.reconsume, r.props["RETRY_TOPIC"], r.props["KEYS"]) for r in dead_letters(broker)] == [
        (b"poison", 2, "T", "k")
    ]
    send(broker, ["by hand"])
    message = c.pop()[0]
    assert c.by_handle(remoting.DEAD_LETTER, message).code == c.by_handle(remoting.DEAD_LETTER, message).code == 0
    wait_for("both are dead", lambda: texts(dead_letters(broker)) == ["poison", "by hand"] and c.committed() == 2)
    assert texts(Consumer(broker, topic="%DLQ%G").pop()) == ["poison", "by hand"]
    long_name = Consumer(broker, "g" * 200)
    done(long_name.by_handle(remoting.DEAD_LETTER, long_name.pop(1)[0]))
    with broker.client() as reader:
        wait_for("it is set aside", lambda: texts(reader.read_queue("TENON_UNDELIVERABLE", 0)) == ["poison"])


@case("leases")
def leases(ctx):
    """A lease ends with its owner's word or silence, and a lost response is repeated."""
    broker = lone_broker(ctx, with_options(lease="1h"))
    send(broker, range(4))
    a, b = Consumer(broker, leaseOwner="a"), Consumer(broker, leaseOwner="b")
    assert numbers(a.pop(2, invisible=1, attemptId="x")) == [0, 1]
    assert [(r.offset, r.reconsume) for r in a.pop(2, attemptId="x")] == [(0, 0), (1, 0)]
    assert numbers(b.pop()) == [2, 3] and done(a.about(remoting.MESSAGE_STATE, 0)).ext["leaseOwner"] == "a"
    waiting = b.start(poll=POLL)
    a.wait_parked(1)
    done(broker.call(remoting.RENEW_LEASES, {"consumerGroup": "G", "leaseOwner": "a", "end": "true"}))
    assert [(r.offset, r.reconsume) for r in b.finish(waiting)] == [(0, 1), (1, 1)]
    send(broker, [0], "Other")
    later = Consumer(broker, topic="Other")
    later.ack(*later.pop(1))  # unlike a delivery, it waits for the journal
    broker.kill()
    broker.config = with_options(broker.config, lease="3s")
    renewed = time.monotonic()
    other = Consumer(broker.start())
    until = time.monotonic() + 7.5  # beyond what a promotion grants
    while time.monotonic() < until and other.state(0) == "IN_FLIGHT":
        before = time.monotonic()
        done(broker.call(remoting.RENEW_LEASES, {"consumerGroup": "G", "leaseOwner": "b"}))
        renewed = before if other.state(0) == "IN_FLIGHT" else renewed
        time.sleep(0.1)
    assert sorted(numbers(other.take(4))) == [0, 1, 2, 3] and time.monotonic() - renewed >= 2.9


@case("priority")
def priority(ctx):
    """The priority picks the queue, and the highest queue is read first."""
    broker = lone_broker(ctx)
    typed_topic(broker, "P", "PRIORITY", 4)
    queues = [send(broker, [p], "P", 1, _SYS_MSG_PRIORITY_=p)[0].ext["queueId"] for p in (0, 2, 9, 1)]
    assert queues == ["0", "2", "3", "1"]
    c = Consumer(broker, topic="P")
    assert [numbers(c.pop(1))[0] for _ in range(4)] == [9, 2, 1, 0]
    assert c.client.send("P", b"x", 0, {"_SYS_MSG_PRIORITY_": "high"}).code == 13
    broker.create_topic("T", 4)
    assert send(broker, [0], _SYS_MSG_PRIORITY_=3)[0].ext["queueId"] == "0"


@case("priority-settings")
def priority_settings(ctx):
    """Priority 0 can be the highest, and a retry can wait behind all new messages."""
    for options, expected in (
        ({}, [2, 2, 1, 0]),
        ({"priority_order_asc": False, "priority_retry_pct": 0}, [0, 1, 2, 0]),
    ):
        broker = lone_broker(ctx, with_options(**options))
        typed_topic(broker, "P", "PRIORITY", 3)
        for p in (1, 0, 2):
            send(broker, [p], "P", _SYS_MSG_PRIORITY_=p)
        c = Consumer(broker, topic="P")
        (first,) = c.pop(1)
        c.change(first)
        assert numbers([first, *c.pop(1), *c.pop(1), *c.pop(1)]) == expected


@case("memory-of-a-deleted-group")
@sanitizers.without  # their allocators keep what is freed
def memory_of_a_deleted_group(ctx):
    """It goes back to the system, though another consumer group has taken memory since."""
    broker, count = lone_broker(ctx, {"storage": {"options": {"commitlog_file": "16MiB"}}}), 4000
    send(broker, range(count))
    before = harness.cluster.memory_kb(broker.pid)
    for group in range(21):
        c = Consumer(broker, f"G{group}")
        c.pop(1)
        done(c.about(remoting.SKIP_MESSAGE, count - 1))  # all before it are unsettled
    full = harness.cluster.memory_kb(broker.pid)
    for group in range(20):
        done(broker.call(remoting.DELETE_GROUP, {"groupName": f"G{group}"}))
    assert full - before > 8000 and harness.cluster.memory_kb(broker.pid) < (before + full) / 2


@case("limits")
def limits(ctx):
    """Each limit is named by its refusal, and a full window still redelivers."""
    broker = lone_broker(
        ctx, with_options(queue_unsettled_max=5, unsettled_max=8, windows_max=4, group_parked_max=2, parked_max=3)
    )
    broker.create_topic("Empty", 1)
    send(broker, range(20))

    def refused(response, limit):
        assert response.code == FULL and re.search(rf"\b{limit}\b", response.remark), response

    a, b = Consumer(broker, "A"), Consumer(broker, "B")
    held = a.pop()
    assert len(held) == 5 and len(b.pop()) == 3
    refused(a.ask(), "queue_unsettled_max")
    refused(b.ask(), "unsettled_max")
    a.change(held[0])
    a.ack(held[1])
    assert numbers(a.pop()) == [0, 5]
    broker.create_topic("Wide", 3)
    refused(Consumer(broker, topic="Wide").ask(), "windows_max")  # and keeps none
    c, d = Consumer(broker, "C", "Empty"), Consumer(broker, "D", "Empty")
    for consumer in (c, c, d):
        consumer.start(poll=POLL)
    refused(c.ask(poll=POLL), "group_parked_max")
    refused(d.ask(poll=POLL), "parked_max")
    assert d.ask(poll=POLL, code=remoting.NOTIFICATION).ext["pollingFull"] == "true"
    refused(Consumer(broker, "E").ask(), "windows_max")


@case("limits-under-a-memory-cap")
@sanitizers.without_tsan  # it needs minutes to park so many receives
def memory_cap(ctx):
    """Unsettled messages and waiting receives reach their limits within 128 MiB, and a restart has them all."""
    unsettled, parked = 192_000, 20_000
    broker = lone_broker(ctx, with_options(unsettled_max=unsettled, parked_max=parked, group_parked_max=parked))
    broker.limit_memory(512 << 20)  # with the stacks of threads
    broker.create_topic("Empty", 1)
    send(broker, range(640))
    c, waits = Consumer(broker), Consumer(broker, topic="Empty")
    for group in range(unsettled // 640):
        for opaque in [c.start(consumerGroup=f"G{group}") for _ in range(20)]:
            done(c.client.wait(opaque))
    assert "unsettled_max" in c.ask().remark

    def refused():
        for _ in range(parked // 4):
            waits.start(poll=POLL)
        done(waits.client.call(remoting.POLLING_INFO, {**waits.names, "queueId": -1}))
        return [a for a in waits.client.early.values() if a.code == FULL]

    assert "parked_max" in wait_for("a receive is refused", refused)[0].remark
    send(broker, ["still served"])
    assert sanitizers.runtime() or harness.cluster.memory_kb(broker.pid) < 128 << 10
    broker.kill()
    assert "unsettled_max" in Consumer(broker.start()).ask().remark


@case("bad-requests")
def bad_requests(ctx):
    """They name their fault and change nothing. The journal can be neither read nor written."""
    broker = lone_broker(ctx)
    send(broker, [0])
    c = Consumer(broker)
    for field, value in (
        ("maxMsgNums", 0),
        ("maxMsgNums", 33),
        ("invisibleTime", 0),
        ("invisibleTime", 2**63 - 1),
        ("queueId", "x"),
        ("consumerGroup", ""),
        ("consumerGroup", "g" * 256),
        ("maxAttempts", -1),
    ):
        response = c.ask(**{field: value})
        assert response.code == INVALID and field in response.remark, response
    assert c.ask(queueId=1).code == INVALID and c.ask(topic="None").code == c.ask(topic="TENON_POP_JOURNAL").code == 17
    assert "property_filter" in c.ask(expType="SQL92", exp="a = 1").remark
    put_group(broker, "Off", consumeEnable=False)
    done(broker.call(remoting.UPDATE_TOPIC, dict(topic_fields("WriteOnly"), perm=2)))
    assert c.ask(consumerGroup="Off").code == c.ask(topic="WriteOnly").code == 16
    message = c.pop()[0]
    for handle in ("", "0 1 2", "0 x 1 0 0 b 0 0", "0 1 1 0 7 b 0 0"):
        assert c.by_handle(remoting.ACK, message, extraInfo=handle).code == INVALID
    assert (
        c.by_handle(remoting.ACK, message, offset=5).code
        == c.by_handle(remoting.ACK, message, consumerGroup="Other").code
        == STALE
    )
    for body in (b"", b"[]", b'{"acks":[{"c":"G"}]}'):
        assert c.client.call(remoting.BATCH_ACK, body=body).code == INVALID
    assert c.state(0) == "IN_FLIGHT"
    assert c.client.send("TENON_POP_JOURNAL", b"x", 0).code != 0 and c.client.pull("TENON_POP_JOURNAL", 0, 0).code == 17
    send(broker, ["full"], big="x" * 32680)
    response = done(c.ask())
    assert "POP_CK" not in remoting.records(response.body)[0].props
    c.ack(f"1 {response.ext['popTime']} {LONG} 0 0 broker-a 0 1")
    broker.stop()
    broker.config["plugins"] = {"without": [FEATURE]}
    assert Consumer(broker.start()).ask().code == 3


@case("statistics")
def statistics(ctx):
    """Lag counts what is unsettled or unread. One message can be skipped, also ahead of the group."""
    broker = lone_broker(ctx, start=False)
    web = Web(broker)
    broker.start().create_topic("T", 1)
    send(broker, range(10))
    c = Consumer(broker)
    assert c.state(0) == "NOT_POPPED" and c.about(remoting.SKIP_MESSAGE, 0).code == STALE
    held = c.pop(6)
    c.ack(*held[2:])
    stats = done(broker.call(remoting.CONSUME_STATS, {"consumerGroup": "G"})).body.decode()
    assert [
        re.search(rf'"{key}":(\d+)', stats)[1]
        for key in ("consumerOffset", "pullOffset", "brokerOffset", "settledAhead")
    ] == ["0", "6", "10", "4"]
    m = web.scrape()
    assert (
        m.one("rocketmq_consumer_lag_messages", consumer_group="G")
        == m.one("rocketmq_messages_out_total", consumer_group="G")
        == 6
    )
    assert (
        m.one("tenon_pop_unsettled_messages", consumer_group="G", topic="T"),
        m.one("tenon_pop_acknowledged_total"),
    ) == (2, 4)
    assert (
        c.about(remoting.SKIP_MESSAGE, 0).code == c.about(remoting.SKIP_MESSAGE, 8).code == 0
        and c.about(remoting.SKIP_MESSAGE, 10).code == STALE
    )
    assert [c.state(i) for i in (0, 7, 8)] == ["SETTLED", "NOT_REACHED", "SETTLED"]
    assert [(r.offset, r.reconsume) for r in c.pop()] == [(6, 0), (7, 0), (9, 0)]


@case("java-retry-topic")
def java_retry_topic(ctx):
    """What a Java broker has left in a group's retry topic is delivered as of the topic, with its attempts.
    The retries of another group whose name looks the same are not, even when that group is gone."""
    broker = lone_broker(ctx, {"addresses": {"proxy_protocol_from": ["127.0.0.2"]}})
    broker.create_topic("%RETRY%G_T", 1)
    c = Consumer(broker)
    send(broker, ["of the group G_T"], "%RETRY%G_T")
    with remoting.Client(broker.address, source="127.0.0.2") as java:  # which is the born host of its own retries
        java.socket.sendall(f"PROXY TCP4 127.0.0.1 127.0.0.1 {broker.port} {broker.port}\r\n".encode())
        for body in (b"a", b"b"):
            done(java.call(remoting.SEND, dict(java.send_header("%RETRY%G_T", 0), j=3), body))
    done(
        broker.call(remoting.DELETE_GROUP, {"groupName": "G_T"})
    )  # the sends have made it; a Java broker's own retries do not
    assert b"of the group" not in done(c.ask(code=remoting.PEEK)).body
    got = c.take(2)
    assert [(r.topic, r.reconsume, r.props["POP_CK"].split()[4]) for r in got] == [("T", 3, "1")] * 2
    c.ack(got[0])
    c.ack(got[1], topic="%RETRY%G_T")
    wait_for("the commit", lambda: Consumer(broker, topic="%RETRY%G_T").committed() == 3)
    put_group(broker, "H_T")
    broker.create_topic("%RETRY%H_T", 1)
    send(broker, ["of another group"], "%RETRY%H_T")
    assert Consumer(broker, "H").pop() == []


@case("idle-and-pull")
def idle_and_pull(ctx):
    """An idle window leaves its offset behind, and gives way to the commits of a pull consumer. A removed queue is
    drained."""
    broker = lone_broker(ctx, with_options(lease="1s", idle="1s"), queues=2)
    send(broker, range(6))
    send(broker, [100], queue=1)
    c = Consumer(broker)
    removed = c.pop(queueId=1)[0]
    broker.create_topic("T", 1)
    c.change(removed)
    assert sorted(numbers(c.take(7))) == [0, 1, 2, 3, 4, 5, 100]

    def commits():
        done(broker.call(remoting.UPDATE_OFFSET, {"consumerGroup": "G", "topic": "T", "queueId": 0, "commitOffset": 4}))
        return c.state(0) == "NOT_POPPED"

    wait_for("the window gives way", lambda: commits() and c.committed() == 4)
    got = c.pop()
    assert numbers(got) == [4, 5]
    c.ack(*got)
    wait_for("the window is retired", lambda: c.state(0) == "NOT_POPPED")
    c.ack(*got)
    assert c.pop() == [] and c.committed() == 6


@case("lite-topics")
def lite_topics(ctx):
    """A client gets the lite topics that it subscribes, each in order, and that survives SIGKILL."""
    broker = lone_broker(ctx, {"storage": {"options": {"multi_dispatch": True, "light_queues_max": 3}}})
    typed_topic(broker, "L", "LITE", 2)

    def subscribe(client, names, action="PARTIAL_ADD", **more):
        change = {"action": action, "clientId": client, "group": "G", "topic": "L", "liteTopicSet": names, **more}
        return broker.call(remoting.LITE_SUBSCRIPTIONS, body=json.dumps({"subscriptionSet": [change]}).encode())

    a = Consumer(broker, topic="L", clientId="a")
    done(subscribe("a", ["x", "y"]))
    waiting = a.start(1, poll=POLL, code=remoting.POP_LITE)
    a.wait_parked(1)
    for i, name in enumerate("zxxzyz"):
        send(broker, [i], "L", i % 2, **{"__LITE_TOPIC": name})
    first = a.finish(waiting)
    assert (
        numbers(first) == [1]
        and numbers(a.take(1, code=remoting.POP_LITE)) == [4]
        and a.pop(code=remoting.POP_LITE) == []
    )
    assert (
        a.client.send("L", b"x", 0, {"__LITE_TOPIC": "fourth"}).code == 2017
        and a.client.send("L", b"x", 0, {"__LITE_TOPIC": "a,b"}).code == 13
    )
    assert subscribe("a", [f"n{i}" for i in range(2000)]).code == 2018
    broker.kill()
    a, b = Consumer(broker.start(), topic="L", clientId="a"), Consumer(broker, topic="L", clientId="b")
    done(subscribe("a", ["x", "y"], "COMPLETE_ADD"))
    assert a.pop(code=remoting.POP_LITE) == []
    a.ack(*first, liteTopic="x")
    assert numbers(a.pop(code=remoting.POP_LITE)) == [2]
    done(subscribe("b", ["z"], offsetOption={"type": "TAIL_N", "value": 2}))
    last = b.pop(code=remoting.POP_LITE)
    assert numbers(last) == [3, 5]
    for message in last:
        b.change(message, liteTopic="z")
    done(subscribe("b", ["z"], "PARTIAL_REMOVE"))
    assert b.pop(code=remoting.POP_LITE) == []
    broker.stop()
    broker.config["storage"]["options"]["multi_dispatch"] = False
    with broker.start().client() as c:
        assert "multi_dispatch" in c.send("L", b"x", 0, {"__LITE_TOPIC": "x"}).remark


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
