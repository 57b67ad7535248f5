"""dlq with some of the dead letters, at a limited rate, twice at once, interrupted, and in an old RocketMQ's topic."""

import json
import signal
import subprocess
import time

from tests import harness
from tests.harness import HANG, done, remoting, wait_for, web
from tests.harness.servers import topic_fields
from tests.tool.support import Site, next_millisecond

case = harness.case
LOCK, UNLOCK = 41, 42


def give_up(site, names):
    """On each broker, a dead letter for each name. Its first letter is its topic."""
    for broker in site.brokers:
        with broker.client() as c:
            for name in names:
                web.give_up(c, "g", done(c.send(name[0], name.encode(), 0, {"UNIQ_KEY": name})))
        broker.wait_dispatched()
    wait_for("the routes", lambda: len(site.lines("dlq", "list", "g", "--with-resent", code=None)) >= len(names))


def with_topics(ctx, brokers, config=None):
    site = Site(ctx, brokers, config)
    for topic in "AB":
        site("topic", "create", topic, "--queues", 1)
    site("group", "set", "g")
    return site


def listed(site, *flags):
    return sorted(letter["body"] for letter in site.lines("dlq", "list", "g", *flags))


def resent(broker):
    broker.wait_dispatched()
    with broker.client() as c:
        return [record.body.decode() for record in c.read_queue("%RETRY%g", 0)]


@case("dead-letters-by-topic-and-time")
def by_topic_and_time(ctx):
    """What a filter leaves out stays pending, and no letter is sent twice. Two broker groups share one rate."""
    site = with_topics(ctx, ("broker-a", "broker-b"))
    give_up(site, ["A0", "B0", "A1"])
    first = next_millisecond()
    give_up(site, ["B1", "A2", "A3"])
    second = next_millisecond()
    give_up(site, ["B2", "A4", "B3"])
    middle = ("--since", first, "--until", second - 1)
    wait_for("both broker groups", lambda: listed(site, *middle) == ["A2", "A2", "A3", "A3", "B1", "B1"])
    assert listed(site, "--topic", "B", "--since", second) == ["B2", "B2", "B3", "B3"]
    assert listed(site, "--since", next_millisecond()) == listed(site, "--topic", "C") == []

    assert "resend 2 dead letters" in site("dlq", "resend", "g", "--topic", "A", *middle, "--dry-run").out
    assert [site.json("dlq", "resend", "g", "--topic", "A", *middle)["resent"] for _ in range(2)] == [4, 0]
    assert site.json("dlq", "discard", "g", "--topic", "B", "--since", second)["discarded"] == 4
    assert site.json("dlq", "resend", "g", "--all", "--topic", "A", "--until", first - 1)["resent"] == 4
    assert listed(site) == ["A4", "A4", "B0", "B0", "B1", "B1"]
    began = time.monotonic()
    assert site.json("dlq", "resend", "g", "--all", "--rate", 5)["resent"] == 6
    assert time.monotonic() - began >= 1
    assert [resent(broker) for broker in site.brokers] == [["A2", "A3", "A0", "A1", "B0", "B1", "A4"]] * 2

    for flags in (("--id", "A0", "--topic", "A"), ("--topic", ""), ("--since", "soon"), ("--all", "--rate", -1)):
        site("dlq", "resend", "g", *flags, code=2)


def begin_resend(site, *flags):
    """Returns once it has resent a letter."""
    before = site.retried("g")
    running = site.start("--json", "dlq", "resend", "g", *flags, stdout=subprocess.PIPE)
    wait_for("a resent letter", lambda: site.retried("g") > before, every=0.01)
    return running


@case("dead-letters-two-changes-at-once")
def two_at_once(ctx):
    """Those that begin during a resend leave out what it has resent, whichever way they choose their letters."""
    site = with_topics(ctx, ("broker-a",))
    names = [f"A{i}" for i in range(60)]
    give_up(site, names)
    first = begin_resend(site, "--all", "--rate", 20)
    changes = (("resend", "--all"), ("resend", "--id", names[-1], "--record"), ("discard", "--topic", "A"))
    others = [
        site.start("--json", "dlq", verb, "g", "--yes", *flags, stdout=subprocess.PIPE) for verb, *flags in changes
    ]
    results = [json.loads(running.communicate(timeout=HANG)[0]) for running in (first, *others)]
    assert [result.get("resent", result.get("discarded")) for result in results] == [60, 0, 0, 0], results
    assert resent(site.broker) == names


@case("dead-letters-interrupted-resend")
def interrupted(ctx):
    """SIGINT doubles no letter and frees the lock. A kill doubles one window at most, and its lock lapses."""
    site = with_topics(ctx, ("broker-a",), {"clients": {"lock_orphaned_ms": 5000}})
    names = [f"A{i}" for i in range(300)]
    give_up(site, names)
    running = begin_resend(site, "--all", "--rate", 20)
    running.send_signal(signal.SIGINT)
    assert running.wait(HANG) != 0
    assert sorted(resent(site.broker) + listed(site)) == sorted(names)
    queue = {"topic": "%DLQ%g", "brokerName": "broker-a", "queueId": 0}
    lock = json.dumps({"consumerGroup": "tenon_cli_dlq", "clientId": "test", "mqSet": [queue]}).encode()
    assert b"%DLQ%g" in done(site.broker.call(LOCK, body=lock)).body
    done(site.broker.call(UNLOCK, body=lock))

    begin_resend(site, "--all", "--rate", 20).stop()
    site("dlq", "resend", "g", "--all")
    arrived = resent(site.broker)
    assert set(arrived) == set(names) and len(arrived) <= len(names) + 20 and listed(site) == []


@case("dead-letters-one-rejected-in-a-window")
def one_rejected(ctx):
    """The letters behind it were already under way. They count as resent, and it stays pending."""
    site = with_topics(ctx, ("broker-a",))
    with site.broker.client() as c:
        give_up(site, ["A0", "A1", "A2", "A3"])
        done(c.send("%DLQ%g", b"C4", 0, {"RETRY_TOPIC": "no.topic", "TENON_POP": "1"}))
        give_up(site, ["A5", "A6", "A7"])
        site("dlq", "resend", "g", "--all", code=1)
        assert resent(site.broker) == ["A0", "A1", "A2", "A3", "A5", "A6"] and listed(site) == ["A7", "C4"]
        assert site.json("dlq", "discard", "g", "--topic", "no.topic")["discarded"] == 1
        assert site.json("dlq", "resend", "g", "--all")["resent"] == 1 and listed(site) == []


@case("dead-letters-of-rocketmq-4.9.1")
def write_only_topic(ctx):
    """Their topic has permission 2. That still keeps consumers out."""
    site = with_topics(ctx, ("broker-a",))
    with site.broker.client() as c:
        done(c.call(remoting.UPDATE_TOPIC, topic_fields("%DLQ%g", 1) | {"perm": 2}))
        give_up(site, ["A0", "A1"])
        assert listed(site) == ["A0", "A1"]
        assert site.json("dlq", "resend", "g", "--id", "A1")["resent"] == 1
        assert site.json("dlq", "resend", "g", "--all")["resent"] == 1
        assert resent(site.broker) == ["A1", "A0"]
        done(c.call(remoting.UPDATE_TOPIC, topic_fields("A", 1) | {"perm": 2}))
        assert c.pull("%DLQ%g", 0, 0, group="g").code == c.pull("A", 0, 0).code == 16
