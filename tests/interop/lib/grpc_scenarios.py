"""What users of the gRPC clients expect of a server. Every scenario has topics and groups of its own."""

import concurrent.futures
import itertools
import math
import os
import re
import time
import traceback

from tests.harness import remoting
from tests.harness.cluster import PATIENCE, wait_for
from tests.harness.secured import APPLICATION
from tests.interop.lib import messages
from tests.interop.lib.grpc_driver import FOR_GOOD, LANGUAGES, Driver, Refused
from tests.interop.lib.grpc_sites import BACK_OFF, RETRIES, Cable

SCENARIOS = {}
SHORTEST = 10  # seconds: the least invisible time of a receive
# All that Python and a starting Node.js client say when they are refused a route
NO_ROUTE = "failed to fetch topic:|Failed to fetch topic routes"
_numbers = itertools.count()


def scenario(*languages, registry=SCENARIOS):
    """For the clients of these languages, or for all."""

    def register(function):
        registry[function.__name__] = (function, languages or LANGUAGES)
        return function

    return register


class Stage:
    """A driver and a site. options: for every client."""

    def __init__(self, ctx, driver, site, **options):
        self.ctx, self.driver, self.site, self.options, self.language = ctx, driver, site, options, driver.language

    def topic(self, kind=None, queues=4):
        return self.site.create_topic(f"Topic{next(_numbers)}", kind, queues)

    def group(self, **settings):
        """Of the retry policies, Node.js knows only the exponential one, and Python only the customized one."""
        return self.site.create_group(f"group{next(_numbers)}", exponential=self.language == "node", **settings)

    def open(self, kind, topic, group=None, **options):
        """A consumer gets a new group unless it is given one."""
        group = None if kind == "producer" else group or self.group()
        return self.driver.open(kind, self.site.endpoints, topic, group, **self.options | options)

    def play(self, names=None, registry=SCENARIOS):
        """The scenarios side by side; for each its complaints and its seconds."""

        def outcome(function):
            began, complaints = time.monotonic(), []
            try:
                function(self)
            except Exception as e:
                frame = next(f for f in reversed(traceback.extract_tb(e.__traceback__)) if f.name == function.__name__)
                complaints = [
                    f"{type(e).__name__}: {str(e)[:600]} ({os.path.basename(frame.filename)}:{frame.lineno} "
                    f"{frame.line})"
                ]
            return complaints, time.monotonic() - began

        chosen = {
            name: function
            for name, (function, languages) in registry.items()
            if self.language in languages and name in (names or registry)
        }
        with concurrent.futures.ThreadPoolExecutor(len(chosen)) as pool:
            return dict(zip(chosen, pool.map(outcome, chosen.values()), strict=True))


def texts(shown):
    return [m.text for m in shown]


def expect(got, wanted):
    assert got == wanted, f"got {got}, expected {wanted}"


def refused(pattern, action):
    try:
        action()
    except Refused as e:
        assert re.search(pattern, str(e)), f"refused, but not with {pattern}: {e}"
    else:
        raise AssertionError(f"accepted; expected {pattern}")


def eventually(action):
    """For a client that is still starting, or finding out that its connection is dead."""
    end = time.monotonic() + PATIENCE
    while True:
        try:
            return action()
        except Refused:
            if time.monotonic() > end:
                raise
            time.sleep(0.2)


def dead_letters(s, group):
    return wait_for(
        "a dead letter", lambda: [r for records in s.site.stored("%DLQ%" + group) for r in records], every=0.3
    )


@scenario()
def normal(s):
    """Every field arrives unchanged, once, in each of two groups."""
    topic = s.topic()
    producer, consumers = s.open("producer", topic), [s.open("simple", topic) for _ in range(2)]
    fields = [
        {"body": b"x"},
        {"body": bytes(range(256)), "tag": "标签-é", "keys": ["a", "ключ"]},
        {"body": os.urandom(4 * messages.MEBI - 4096), "tag": "Large"},
        {"body": b"p", "properties": {f"name{i}": f'value {i} äöü 值 😀 =&%+"\\/' for i in range(30)}},
    ]
    sent = {producer.send(**one)["id"]: one for one in fields}
    for consumer in consumers:
        got = consumer.take(len(sent), ack=True)
        expect({m.id for m in got}, set(sent))
        for m in got:
            one = sent[m.id]
            assert m.body == one["body"], f"a body of {len(one['body'])} bytes has changed"
            expect(
                (m.topic, m.tag, sorted(m.keys), m.attempt, m.group, m.due),
                (topic, one.get("tag"), one.get("keys", []), 1, None, None),
            )
            expect(m.properties, one.get("properties", {}))
    for client in (producer, *consumers):
        client.close()


@scenario("java", "go")
def plain_text(s):
    """By default Java and Go use TLS, and Python and Node.js plain text. Go has one switch for the whole process."""
    topic = s.topic()
    if s.language == "go":
        s = Stage(s.ctx, s.ctx.keep(Driver("go", s.ctx.temp("plain"), {"rocketmq.client.enableSsl": "false"})), s.site)
    s.open("producer", topic, tls=False).send("plain")
    expect(texts(s.open("simple", topic, tls=False).take(1, ack=True)), ["plain"])


@scenario()
def invisible_time(s):
    """What is not acknowledged returns after its time, not before. What is acknowledged or prolonged in time does
    not."""
    topic = s.topic(queues=1)
    producer, consumer = s.open("producer", topic), s.open("simple", topic)
    began, gone = time.time(), set()
    for text, settle in (("acknowledged", consumer.ack), ("prolonged", lambda m: consumer.change(m, FOR_GOOD))):
        producer.send(text)
        (message,) = consumer.take(1, SHORTEST)
        try:
            settle(message)
        except Refused:
            assert time.time() > began + SHORTEST  # on a machine that has stalled
        gone |= {text} if time.time() < began + SHORTEST else set()
    sent, began = producer.send("left"), time.time()
    got = []
    wait_for("the second delivery", lambda: got.extend(consumer.take(1, SHORTEST)) or texts(got).count("left") == 2)
    expect(
        [(m.id, m.attempt, m.topic) for m in got if m.text == "left"], [(sent["id"], 1, topic), (sent["id"], 2, topic)]
    )
    assert got[-1].at >= began + SHORTEST - 0.01, f"it returned after {got[-1].at - began:.2f} s"
    expect(gone & set(texts(got)), set())


@scenario()
def change_of_invisible_time(s):
    """Shortens the time, and is no attempt; the new handle acknowledges."""
    topic = s.topic(queues=1)
    producer, consumer = s.open("producer", topic), s.open("simple", topic)
    producer.send("settled")
    producer.send("hurried")
    hurried, settled = sorted(consumer.take(2), key=lambda m: m.text)
    consumer.change(settled, FOR_GOOD // 2)
    consumer.ack(settled)
    consumer.change(hurried, FOR_GOOD // 2)
    began = time.time()
    consumer.change(hurried, 2)
    (again,) = consumer.take(1, ack=True)
    expect((again.id, again.attempt), (hurried.id, 2))
    assert again.at >= began + 1.99, f"it returned after {again.at - began:.2f} s"


@scenario()
def more_consumers_than_queues(s):
    """Each member gets some of one queue, and no message goes to two."""
    topic, group = s.topic(queues=1), s.group()
    producer, members = s.open("producer", topic), [s.open("push", topic, group) for _ in range(2)]
    sent = []
    wait_for(
        "both members have work",
        lambda: sent.append(producer.send("work")["id"]) or all(member.shown for member in members),
        every=0.05,
    )
    wait_for("all is consumed", lambda: sum(len(member.shown) for member in members) >= len(sent))
    expect(sorted(m.id for member in members for m in member.shown), sorted(sent))


@scenario()
def every_broker_group(s):
    """Each stores some of a producer's messages, and one consumer gets them all."""
    topic = s.topic()
    producer, sent = s.open("producer", topic), []
    wait_for(
        "each has messages",
        lambda: sent.extend(producer.send("spread")["id"] for _ in range(4)) or all(s.site.stored(topic)),
    )
    expect(sorted(m.id for m in s.open("simple", topic).take(len(sent), ack=True)), sorted(sent))


@scenario()
def filters(s):
    """Tags and SQL92, for both kinds of consumer. "Aa" and "BB" have one hash code."""
    topic = s.topic(queues=1)
    producer = s.open("producer", topic)
    by_tag, by_sql = {"tags": "Aa || C"}, {"sql": "size > 5 AND TAGS <> 'C'"}
    pushed = [s.open("push", topic, **one) for one in (by_tag, by_sql)]
    for tag, size in ((None, 1), ("BB", 2), ("D", 3), ("C", 7), ("Aa", 4), ("D", 8), ("Aa", 9)):
        producer.send(f"{tag}{size}", tag=tag, properties={"size": str(size)})
    for one, push, wanted in zip((by_tag, by_sql), pushed, (["Aa4", "Aa9", "C7"], ["Aa9", "D8"]), strict=True):
        expect(sorted(texts(s.open("simple", topic, **one).take(len(wanted), ack=True))), wanted)
        expect(sorted(texts(push.wait_shown(*wanted))), wanted)


@scenario()
def retries_and_dead_letters(s):
    """A push consumer's failures follow the group's policy."""
    topic, group = s.topic(), s.group()
    producer, consumer = s.open("producer", topic), s.open("push", topic, group)
    began = time.time()
    for text, failures in (("good", 0), ("second", 1), ("hopeless", 99)):
        producer.send(text, tag="T", properties={"failures": str(failures)})
    shown = consumer.wait_shown("good", "second", "second", *["hopeless"] * (RETRIES + 1))
    letters = dead_letters(s, group)
    expect({(r.body, r.props["TAGS"], r.props["failures"]) for r in letters}, {(b"hopeless", "T", "99")})
    attempts = {text: [m.attempt for m in consumer.shown if m.text == text] for text in texts(shown)}
    expect(attempts, {"good": [1], "second": [1, 2], "hopeless": list(range(1, RETRIES + 2))})
    waited = max(m.at for m in shown) - began
    if not (s.language == "node" and s.site.java_proxy):  # Node.js asks for next to no wait, and the proxy grants that
        assert waited >= RETRIES * BACK_OFF - 0.01, f"all attempts took {waited:.2f} s"


@scenario()
def fifo_simple(s):
    """The next message of a group comes only when the one before is acknowledged."""
    topic = s.topic("FIFO")
    producer, consumer = s.open("producer", topic), s.open("simple", topic, s.group(fifo=True))
    for i in range(3):
        producer.send(f"step {i}", group="order-1")
    (first,) = consumer.take(1)
    expect((first.text, first.group), ("step 0", "order-1"))
    expect(texts(consumer.receive()), [])
    consumer.change(first, 1)
    expect([(m.text, m.attempt) for m in consumer.take(1, ack=True)], [("step 0", 2)])
    expect(texts(consumer.take(2, ack=True)), ["step 1", "step 2"])


@scenario()
def fifo_goes_back(s):
    """What follows the first unacknowledged message comes again behind it, with new messages."""
    topic = s.topic("FIFO")
    producer = s.open("producer", topic)
    for i in range(4):
        producer.send(str(i), group="order-1")
    wait_for("all are in their queue", lambda: sum(map(len, s.site.stored(topic))) == 4)
    consumer = s.open("simple", topic, s.group(fifo=True))
    first, *others = consumer.take(3)
    for message in others:
        consumer.ack(message)
    consumer.change(first, 1)
    expect(texts(wait_for("the repetition", consumer.receive)), list("0123"))


@scenario()
def fifo_push(s):
    """The order of each message group holds with two members."""
    topic, group = s.topic("FIFO"), s.group(fifo=True)
    producer, members = s.open("producer", topic), [s.open("push", topic, group) for _ in range(2)]
    for i, key in itertools.product(range(8), "abcde"):
        producer.send(str(i), group=key)
    wait_for("all is consumed", lambda: sum(len(member.shown) for member in members) >= 40)
    shown = sorted((m for member in members for m in member.shown), key=lambda m: m.receipt)
    expect(
        {key: "".join(m.text for m in shown if m.group == key) for key in "abcde"}, dict.fromkeys("abcde", "01234567")
    )


@scenario()
def fifo_failures(s):
    """A failing message holds up its group until it succeeds or is dead."""
    topic, group = s.topic("FIFO"), s.group(fifo=True)
    producer, consumer = s.open("producer", topic), s.open("push", topic, group)
    for text, failures in (("second", 1), ("hopeless", 99), ("last", 0)):
        producer.send(text, group="order-1", properties={"failures": str(failures)})
    wanted = ["second"] * 2 + ["hopeless"] * (RETRIES + 1) + ["last"]
    shown = texts(consumer.wait_shown(*wanted))
    arrange = sorted if s.language == "go" else list  # Go goes on with its batch while a retry waits
    expect(arrange(shown), arrange(wanted))
    expect({r.body for r in dead_letters(s, group)}, {b"hopeless"})


@scenario()
def delay(s):
    """Not before its time; a time in the past means at once."""
    topic = s.topic("DELAY")
    producer, consumer = s.open("producer", topic), s.open("push", topic)
    due = math.ceil(time.time() + 4) * 1000
    producer.send("later", due=due)
    producer.send("overdue", due=due - 3_600_000)
    shown = consumer.wait_shown("later", "overdue")
    (later,) = (m for m in shown if m.text == "later")
    expect(
        sorted((m.text, m.due, m.topic) for m in shown), [("later", due, topic), ("overdue", due - 3_600_000, topic)]
    )
    early = 1000 if s.site.java_broker else 0  # its timer works in whole seconds and rounds down
    assert later.at * 1000 >= due - early, f"{due - later.at * 1000:.0f} ms early"


@scenario("java", "python", "node")
def recall(s):
    topic = s.topic("DELAY", queues=1)
    producer, consumer = s.open("producer", topic), s.open("push", topic)
    for ahead in (5, 20, 60):  # a machine that stalls is too late for the first
        due = math.ceil(time.time() + ahead) * 1000
        sent = producer.send(f"recalled {ahead}", due=due)
        try:
            producer.recall(sent)
        except Refused:
            assert time.time() * 1000 > due - 2000
        if time.time() * 1000 < due - 2000:
            break
    producer.send("kept", due=due + 2000)
    assert f"recalled {ahead}" not in texts(consumer.wait_shown("kept"))


@scenario()
def transactions(s):
    topic = s.topic("TRANSACTION", queues=1)
    producer, consumer = s.open("producer", topic), s.open("push", topic)
    # With these verdicts only the producer's own commit can deliver a message.
    undecided, rolled_back, committed = (
        producer.send(text, half=True, tag="T", properties={"verdict": "UNKNOWN"}) for text in ("open", "back", "done")
    )
    producer.rollback(rolled_back)
    producer.commit(committed)
    expect([(m.id, m.tag, m.topic) for m in consumer.wait_shown("done")], [(committed["id"], "T", topic)])
    producer.commit(undecided)
    expect(texts(consumer.wait_shown("open")), ["done", "open"])


@scenario()
def orphaned_transactions(s):
    """Another producer of the topic is asked about what one has left open."""
    topic = s.topic("TRANSACTION", queues=1)
    first, consumer = s.open("producer", topic), s.open("push", topic)
    sent = {
        verdict: first.send(verdict, half=True, keys=["k"], properties={"verdict": verdict})["id"]
        for verdict in ("ROLLBACK", "UNKNOWN", "COMMIT")
    }
    first.close()
    asked = s.open("producer", topic).wait_shown("UNKNOWN", "UNKNOWN")
    expect({(m.id, m.topic, *m.keys) for m in asked if m.text == "UNKNOWN"}, {(sent["UNKNOWN"], topic, "k")})
    delivered = [m.id for m in consumer.wait_shown("COMMIT")]
    expect(
        sorted(set(delivered)) if s.site.java_broker else delivered, [sent["COMMIT"]]
    )  # Java commits twice if it has asked twice


@scenario("java", "python", "node")
def commit_after_rollback(s):
    """A transaction outlasts a check-back that answers with a rollback. Its commit fails, which Go only logs."""
    producer = s.open("producer", s.topic("TRANSACTION"))
    sent = producer.send("slow", half=True, properties={"verdict": "ROLLBACK"})

    def rolled_back(master):
        with remoting.Client(master) as c:
            halves, ops = (c.read_queue(f"RMQ_SYS_TRANS_{name}_TOPIC", 0) for name in ("HALF", "OP_HALF"))
        return {r.offset for r in halves if r.props["UNIQ_KEY"] == sent["id"]} & {int(r.body) for r in ops}

    wait_for("the rollback", lambda: any(map(rolled_back, s.site.masters)), every=0.5)
    refused("rolled back", lambda: producer.commit(sent))


@scenario("java", "python", "node")
def priority(s):
    """The highest first; a priority beyond the queues counts as the highest."""
    topic = s.topic("PRIORITY", queues=5)
    producer = s.open("producer", topic)
    for level in (2, 1, 9, 3):  # Node.js cannot send 0
        producer.send(str(level), priority=level)
    wait_for("all are in their queues", lambda: sum(map(len, s.site.stored(topic))) == 4)
    consumer = s.open("simple", topic)
    expect(
        [(m.text, m.priority) for _ in range(4) for m in consumer.take(1, ack=True)],
        [("9", 9), ("3", 3), ("2", 2), ("1", 1)],
    )


@scenario("java", "python", "node")
def lite_topics(s):
    """Members of one group subscribe to lite topics of their own, and get each in order."""
    parent = s.topic("LITE")
    group, producer = s.group(fifo=True, lite_parent=parent), s.open("producer", parent)
    members = {lite: s.open("lite-push", parent, group) for lite in ("red", "blue")}
    for lite, member in members.items():
        member.subscribe(lite)
    for i, lite in itertools.product(range(5), ("nobody", "red", "blue")):
        producer.send(str(i), lite=lite)
    for lite, member in members.items():
        expect(
            [(m.text, m.lite, m.topic) for m in member.wait_shown(*"01234")], [(text, lite, parent) for text in "01234"]
        )
    members["red"].unsubscribe("red")
    members["red"].subscribe("green")
    producer.send("unwanted", lite="red")
    producer.send("wanted", lite="green")
    expect(texts(members["red"].wait_shown("wanted"))[5:], ["wanted"])


@scenario("python")
def lite_simple_consumer(s):
    """It gets the lite topics of every broker group, each in order."""
    parent = s.topic("LITE")
    producer, consumer = (
        s.open("producer", parent),
        s.open("lite-simple", parent, s.group(fifo=True, lite_parent=parent)),
    )
    wanted = "abcdef"
    for lite in wanted:
        eventually(lambda lite=lite: consumer.subscribe(lite))
    for i, lite in itertools.product(range(3), ("nobody", *wanted)):
        producer.send(str(i), lite=lite)
    assert all({r.props["__LITE_TOPIC"] for r in records} & set(wanted) for records in s.site.stored(parent))
    got = sorted(consumer.take(18, ack=True), key=lambda m: m.lite)
    expect([(m.lite, m.text) for m in got], list(itertools.product(wanted, "012")))


@scenario()
def message_types(s):
    """A topic takes its own type only, and one without a type is NORMAL. Mostly the client refuses, from what the route
    says."""
    kinds = {
        None: {},
        "FIFO": {"group": "g"},
        "DELAY": {"due": int(time.time() + 3600) * 1000},
        "TRANSACTION": {"half": True, "properties": {"verdict": "ROLLBACK"}},
    }
    for kind in kinds:
        producer = s.open("producer", s.topic(kind))
        for other, fields in kinds.items():
            if other == kind:
                producer.send("fits", **fields)
            else:
                refused("(?i)not match|40014|CONFLICT_WITH_TYPE", lambda: producer.send("misfit", **fields))


@scenario()
def refusals(s):
    """Each has its code, and the client goes on working."""
    topic = s.topic()
    producer, consumer = s.open("producer", topic), s.open("simple", topic)
    refused("40402|TOPIC_NOT_FOUND|" + NO_ROUTE, lambda: producer.send("x", topic="NoSuchTopic"))
    refused("40007|ILLEGAL_MESSAGE_PROPERTY_KEY", lambda: producer.send("x", properties={"UNIQ_KEY": "mine"}))
    refused(
        "43101|MESSAGE_PROPERTIES_TOO_LARGE", lambda: producer.send("x", properties={f"p{i}": "v" for i in range(129)})
    )
    refused("40011|ILLEGAL_INVISIBLE_TIME", lambda: consumer.receive(invisible=13 * 3600))
    producer.send("fine")
    expect(texts(consumer.take(1, ack=True)), ["fine"])


@scenario()
def remoting_clients(s):
    """In both directions with the remoting client for Go, which compresses large bodies."""
    topic = s.topic()
    size = (
        1000 if s.language == "node" and s.site.java_proxy else 100000
    )  # the proxy passes zlib off as gzip, and Node.js believes it
    large = messages.Message(topic, "large", f"rep:{size}:3", tags="Old", keys="k1 k2", colour="grün")
    s.ctx.produce("go", s.site.namesrv, [large])
    (got,) = s.open("simple", topic).take(1, ack=True)
    expect(
        (got.tag, sorted(got.keys), got.properties["colour"], got.body == messages.body(large.spec)),
        ("Old", ["k1", "k2"], "grün", True),
    )

    topic = s.topic()
    new = messages.Message(topic, "new", "rnd:5000:1", tags="New", keys="k3", colour="blå")
    sent = s.open("producer", topic).send(messages.body(new.spec), tag="New", keys=["k3"], properties=new.props)
    old = s.ctx.client("go", "consume", s.site.namesrv, group=s.group(), topic=topic)
    (line,) = old.until("the message", lambda run: run.received())
    expect((new.difference(line), line["props"]["UNIQ_KEY"]), (None, sent["id"]))


LEASES = {}


@scenario(registry=LEASES)
def slow_listener(s):
    """A message stays its listener's for longer than any invisible time or time-out of a lease."""
    topic, group = s.topic(queues=1), s.group()
    producer, members = s.open("producer", topic), [s.open("push", topic, group) for _ in range(2)]
    producer.send("slow", properties={"hold": "75", "failures": "1"})
    wait_for("a delivery", lambda: any(member.shown for member in members))
    wait_for("the retry", lambda: sum(len(member.shown) for member in members) > 1, 2 * PATIENCE)
    first, second = sorted((m for member in members for m in member.shown), key=lambda m: m.at)
    expect((first.attempt, second.attempt), (1, 2))
    assert second.at - first.at > 70, f"delivered again after {second.at - first.at:.0f} s"


@scenario(registry=LEASES)
def killed_listener(s):
    """What a killed process held goes to another member."""
    topic, group = s.topic(queues=1), s.group()
    doomed = s.ctx.keep(Driver(s.language, s.ctx.temp("doomed")))
    listener = doomed.open("push", s.site.endpoints, topic, group)
    s.open("producer", topic).send("held", properties={"hold": str(FOR_GOOD)})
    listener.wait_shown("held")
    doomed.kill()
    heir = s.open("push", topic, group)
    wait_for("the second delivery", lambda: heir.shown, 3 * PATIENCE)
    expect([(m.text, m.attempt) for m in heir.shown], [("held", 2)])


NEVER_HIDDEN = {}  # RocketMQ's proxy fails these


@scenario(registry=NEVER_HIDDEN)
def lost_response(s):
    """The connection is cut under a response, and the same consumer gets the message within a minute."""
    topic, cable = s.topic("FIFO", 1), Cable(s.ctx, s.site.endpoints)
    producer, consumer = (
        s.open("producer", topic),
        s.driver.open("push", cable.address, topic, s.group(fifo=True), **s.options),
    )
    producer.send("first", group="order")
    consumer.wait_shown("first")
    time.sleep(3)  # for its acknowledgement and its next receive
    cable.partition(to_target=False)
    producer.send("lost", group="order")
    time.sleep(2)
    cable.disconnect()
    cable.heal()
    wait_for("the lost message", lambda: "lost" in texts(consumer.shown), 60)


@scenario(registry=NEVER_HIDDEN)
def closed_consumer(s):
    """It takes no message with it."""
    topic, group = s.topic(), s.group()
    producer, consumer = s.open("producer", topic), s.open("push", topic, group)
    producer.send("first")
    consumer.wait_shown("first")
    time.sleep(3)
    consumer.close()
    producer.send("next")
    expect([(m.text, m.attempt) for m in s.open("simple", topic, group).take(1)], [("next", 1)])


SECURED = {}
DENIED = "40100|UNAUTHORIZED|Unauthorized|" + NO_ROUTE


@scenario(registry=SECURED)
def access_control(s):
    """An account may do what its rules allow, over TLS with a certificate that Python and Node.js verify."""
    topic = s.topic()
    producer, simple, push = (s.open(kind, topic, account=APPLICATION) for kind in ("producer", "simple", "push"))
    producer.send("signed", properties={"failures": "1"})
    (message,) = simple.take(1)
    simple.change(message, FOR_GOOD)
    simple.ack(message)
    push.wait_shown("signed", "signed")
    refused(DENIED, lambda: producer.send("x", topic="Forbidden"))


@scenario(registry=SECURED)
def strangers(s):
    topic = s.topic()
    for account in (None, (APPLICATION[0], "wrong"), ("nobody", APPLICATION[1])):
        refused(DENIED, lambda: s.open("producer", topic, account=account).send("x"))
    refused(DENIED, lambda: s.open("simple", "Forbidden", account=APPLICATION).receive())


FAIL_OVER = {}


@scenario(registry=FAIL_OVER)
def leader_dies(s):
    """Acknowledgements, invisibility, a blocked FIFO queue, a half message and a delayed one survive, and running
    clients go on."""
    topic, ordered, halves, delayed = s.topic(queues=1), s.topic("FIFO"), s.topic("TRANSACTION"), s.topic("DELAY")
    producers = {name: s.open("producer", name) for name in (topic, ordered, halves, delayed)}
    simple, fifo = s.open("simple", topic), s.open("simple", ordered, s.group(fifo=True))
    pushed = {name: s.open("push", name) for name in (topic, halves, delayed)}
    for text in ("acknowledged", "held"):
        producers[topic].send(text)
    for text in ("first", "second"):
        producers[ordered].send(text, group="order-1")
    acknowledged, held = sorted(simple.take(2), key=lambda m: m.text)
    simple.ack(acknowledged)
    (first,) = fifo.take(1)
    pushed[topic].wait_shown("acknowledged", "held")
    half = producers[halves].send("half", half=True, properties={"verdict": "COMMIT"})
    producers[delayed].send("delayed", due=math.ceil(time.time() + 3) * 1000)

    s.site.group[s.site.group.leader()].kill()

    after = eventually(lambda: producers[topic].send("after"))
    pushed[topic].wait_shown("after")
    got = []
    wait_for("the new message", lambda: got.extend(eventually(simple.receive)) or after["id"] in {m.id for m in got})
    expect(set(texts(got)), {"after"})
    simple.change(held, 1)
    wait_for("the held message", lambda: got.extend(simple.receive()) or "held" in texts(got))
    expect([(m.text, m.attempt) for m in got if m.text != "after"], [("held", 2)])
    expect(texts(eventually(fifo.receive)), [])
    fifo.ack(first)
    expect(texts(fifo.take(1, ack=True)), ["second"])
    eventually(lambda: producers[halves].commit(half))
    pushed[halves].wait_shown("half")
    pushed[delayed].wait_shown("delayed")
