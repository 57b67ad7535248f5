"""A short log with long topics: what waits outlives the log, retention by size, retries and dead letters that follow
their topic, and tenon archive flush."""

import json
import os
import re
import sys
import time
from pathlib import Path

from tests import harness
from tests.harness import Broker, NameServer, case, done, guarded, remoting, tool, wait_for
from tests.harness.archive_mixed import give_archive, leave_archive_out
from tests.harness.archive_site import (
    LONG,
    Bucket,
    expire,
    fails_with,
    lone,
    min_offset,
    read,
    report,
    restart,
    roll,
    set_topic,
)
from tests.harness.attribute_site import change_group, in_force
from tests.harness.conf_files import hang_up
from tests.harness.pair import EXPIRING, SEGMENT, TOPIC, Pair, believe_clock, fails, inject_faults, log_min, succeeds
from tests.harness.pop_client import Consumer, put_group, send, texts
from tests.harness.servers import merged, verdict
from tests.harness.setups import Alone, RaftGroup, SyncPair

GROUP = "billing"
RETRIES, LETTERS = "%RETRY%" + GROUP, "%DLQ%" + GROUP
HALVES = "RMQ_SYS_TRANS_HALF_TOPIC"
DAYS_400 = 400 * 86_400_000
SHORT_LOG = merged(EXPIRING, {"send": {"message_delay_level": "1s 30m", "flush_delay_offset_ms": 100}})


def sent(broker, body, props=None, topic=TOPIC, **header):
    """Returns the position in the log and the queue offset."""
    with broker.client() as c:
        answer = done(c.send(topic, body.encode(), 0, props, **header))
    return int(answer.ext["msgId"][16:], 16), answer.ext["queueOffset"]


def send_back(broker, level, body="failed"):
    """Level -1 makes a dead letter. Returns the copy once it is in its topic."""
    phys, _ = sent(broker, body)
    broker.wait_dispatched()
    done(broker.call(remoting.SEND_BACK, {"offset": phys, "group": GROUP, "delayLevel": level}))
    return wait_for(body, lambda: found(broker, body, LETTERS if level < 0 else RETRIES))


def found(broker, body, topic=TOPIC):
    return next((r for r in read(broker, topic) if r.body == body.encode()), None)


def clean_up_to(phys, master, *replicas):
    """Lets every node delete all that it may, which must be at least the segments in front of that position."""
    for _ in range(3):
        roll(master)
    nodes = (master, *replicas)
    wait_for(
        "the segments in front expire",
        lambda: all(
            [n.call(remoting.DELETE_EXPIRED).code == 0 and log_min(n) >= phys // SEGMENT * SEGMENT for n in nodes]
        ),
        every=0.1,
    )
    time.sleep(0.5)  # some more rounds


def commit_half(broker, phys, offset):
    fields = {"producerGroup": "raw-producer", "commitOrRollback": 8, "msgId": "H1"}
    done(broker.call(remoting.END_TRANSACTION, fields | {"tranStateTableOffset": offset, "commitLogOffset": phys}))
    wait_for("the commit", lambda: found(broker, "half"))


def send_half(broker):
    return sent(broker, "half", {"TRAN_MSG": "true", "PGROUP": "raw-producer", "UNIQ_KEY": "H1"}, sys_flag=4)


# Each of the next five makes a message wait and yields its position, and then sees it to its consumer.


def half(setup):
    yield send_half(setup.master())[0]
    last = read(setup.master(), HALVES)[-1]
    commit_half(setup.master(), last.physical, last.offset)


def retry(setup):
    yield send_back(setup.master(), 1).physical
    assert texts(read(setup.master(), RETRIES)) == ["failed"]
    fields = {"consumerGroup": GROUP, "topic": RETRIES, "queueId": 0, "commitOffset": 1}
    done(verdict(setup.master(), remoting.UPDATE_OFFSET, fields))


def invisible(setup):
    setup.master().create_topic("Jobs", 1)
    send(setup.master(), ["job"], "Jobs")
    (message,) = Consumer(setup.master(), topic="Jobs").take(1)
    for node in setup.nodes:
        progress = Path(node.store, "config", "serviceProgress")
        wait_for("every node knows", lambda: re.search(rf"pop-holds .* {message.physical}\n", progress.read_text()))
    yield message.physical
    consumer = Consumer(setup.master(), topic="Jobs")
    consumer.change(message)
    (again,) = consumer.take(1)
    assert (again.body, again.reconsume) == (b"job", 1)
    consumer.ack(again)


def delayed(setup, props=None):
    yield sent(setup.master(), "later", props or {"DELAY": 2})[0]
    assert not found(setup.master(), "later")
    setup.set_clock("hour-ahead")
    wait_for("the delivery", lambda: found(setup.master(), "later"))


def scheduled(setup):
    yield from delayed(setup, {"TIMER_DELAY_SEC": 1800})


def outlive(ctx, shape, kinds):
    """Each message keeps the log on every node, is delivered by the next master, and then lets the log go."""
    setup = shape(ctx, SHORT_LOG)
    setup.form()
    setup.settle()
    setup.master().create_topic(TOPIC, 1)

    def nodes():
        master = setup.master()
        return [master, *(n for n in setup.nodes if n is not master)]

    for kind in kinds:
        roll(setup.master())
        steps = kind(setup)
        clean_up_to(next(steps), *nodes())
        setup.settle()
        if shape is Alone:
            setup.kill()
            setup.start()
        else:
            setup.lead(nodes()[1])
        next(steps, None)
    if not setup.clock:
        expire(*nodes())


for label, arguments in {
    **{kind.__name__: (Alone, [kind]) for kind in (half, retry, invisible, delayed, scheduled)},
    "pair": (SyncPair, [half, retry, invisible, delayed]),
    "raft": (RaftGroup, [half, retry, invisible, scheduled]),
}.items():
    case(f"outlives-{label}")(lambda ctx, arguments=arguments: outlive(ctx, *arguments))


def with_unread_retry(ctx, **retention):
    broker = Broker(ctx, None, config=merged(SHORT_LOG, {"retention": retention}))
    switch = inject_faults(broker)
    broker.start().create_topic(TOPIC, 1)
    roll(broker)
    clean_up_to(send_back(broker, 1).physical, broker)
    broker.wait_logged("expired segments stay", RETRIES)
    assert found(broker, "failed", RETRIES)
    return broker, switch


@case("group-never-returns")
def never_returns(ctx):
    """Its retries hold the log for waiting_reserved_hours."""
    broker, switch = with_unread_retry(ctx)
    done(
        broker.call(remoting.UPDATE_OFFSET, {"consumerGroup": GROUP, "topic": RETRIES, "queueId": 0, "commitOffset": 0})
    )
    switch("100-hours-ahead")
    believe_clock(broker)
    wait_for(
        "the retry expires", lambda: broker.call(remoting.DELETE_EXPIRED).code == 0 and min_offset(broker, RETRIES) == 1
    )
    broker.wait_logged("overtaken", RETRIES, "missed=1")


@case("group-deleted")
def group_deleted(ctx):
    broker, _ = with_unread_retry(ctx)
    done(verdict(broker, remoting.DELETE_GROUP, {"groupName": GROUP}))
    expire(broker)


@case("full-disk-forced")
def full_disk_forced(ctx):
    """Forced cleaning takes held segments like unexpired ones."""
    broker, switch = with_unread_retry(ctx, clean_forcibly=True, disk_force_pct=85, disk_full_pct=99)
    switch("disk-full")
    wait_for("the retry goes", lambda: min_offset(broker, RETRIES) == 1)
    sent(broker, "there is room")


@case("full-disk-unforced")
def full_disk_unforced(ctx):
    """Sends are rejected and nothing is lost, until the operator gives the retries up."""
    broker, switch = with_unread_retry(ctx, disk_clean_pct=75, disk_full_pct=90)
    switch("disk-full")
    broker.wait_logged("disk is full, producers are rejected")
    assert found(broker, "failed", RETRIES)
    broker.config["retention"]["waiting_reserved_hours"] = 0
    broker.argv()
    hang_up(broker)
    wait_for("the retry goes", lambda: min_offset(broker, RETRIES) == 1)


@case("half-is-carried")
def half_is_carried(ctx):
    """While its producer is away, it moves to the end of the log, and so holds no old segment."""
    check = {"txn_check": {"plugin": "tenon.txn.default", "options": {"interval": "1s"}}}
    broker = Broker(ctx, None, config=merged(SHORT_LOG, check))
    switch = inject_faults(broker)
    broker.start().create_topic(TOPIC, 1)
    phys, _ = send_half(broker)
    roll(broker)
    switch("hour-ahead")
    wait_for(
        "the first segment expires", lambda: broker.call(remoting.DELETE_EXPIRED).code == 0 and log_min(broker) > phys
    )
    last = read(broker, HALVES)[-1]
    commit_half(broker, last.physical, last.offset)


class Site:
    """A lone broker with an archive, as the tool sees it."""

    def __init__(self, ctx, **options):
        self.namesrv, self.bucket = NameServer(ctx).start(), Bucket(ctx)
        self.broker = Broker(ctx, self.namesrv, config=merged(SHORT_LOG, self.bucket.config(**options))).start()
        wait_for("the registration", self.namesrv.brokers)

    def run(self, *args):
        return tool("--namesrv", self.namesrv.address, *args)

    def __call__(self, *args):
        return succeeds(self.run(*args))

    def shown(self, topic=TOPIC):
        wait_for("a route", lambda: self.run("topic", "route", topic).returncode == 0, every=0.2)
        return json.loads(self("topic", "show", topic, "--json"))["retention"][0]


@case("size")
def size(ctx):
    """The archive keeps the newest messages, at least so many bytes and less than one object more."""
    site = Site(ctx, object_size="32KiB", delete_after="100ms")
    broker = site.broker
    for wrong in ("50", "0B", "1.5GiB", "much", ""):
        fails(site.run("topic", "create", TOPIC, "--retention-size", wrong), "with a unit")
        fails_with(set_topic(broker, f"+reserve.size={wrong.replace('50', '-2')}"), "reserve.size must be")
    fails(site.run("topic", "create", TOPIC, "--retention-size", "1GiB", "--compact"), "compacted")
    site("topic", "create", TOPIC, "--retention-size", "1GiB", "--queues", 1)
    bodies = [os.urandom(10_000) for _ in range(60)]
    with broker.client() as c:
        for body in bodies:
            done(c.send(TOPIC, body, 0))
    expire(broker)
    assert [r.body for r in read(broker)] == bodies
    assert "expire" not in site("topic", "create", TOPIC, "--retention-size", "10MiB", "--dry-run")
    assert "beyond 200KiB expire" in site("topic", "create", TOPIC, "--retention-size", "200KiB", "--dry-run")
    assert "only the archive has" in site("topic", "create", TOPIC, "--retention-size", "none", "--dry-run")
    site("topic", "create", TOPIC, "--retention-size", "200KiB")
    wait_for("objects expire", lambda: 200 << 10 <= report(broker)["archivedBytes"] < 245 << 10)
    wait_for("and are deleted", lambda: len(site.bucket.objects()) == report(broker)["archivedObjects"])
    restart(broker)
    first = min_offset(broker)
    assert 35 <= first <= 40 and [r.body for r in read(broker)] == bodies[first:], first
    row = site.shown()
    assert (row["retention_ms"], row["retention_bytes"]) == (None, 200 << 10), row
    assert "up to 200KiB" in site("topic", "show", TOPIC) and '"reserve.size" = "200KiB"' in site("export")
    site("topic", "create", TOPIC, "--retention", "1s")
    wait_for("the age counts too", lambda: min_offset(broker) == 60)


@case("size-needs-an-archive")
def size_needs_an_archive(ctx):
    broker, _ = lone(ctx, "+reserve.time=30m", config={"retention": {"file_reserved_hours": 72}})
    fails_with(set_topic(broker, "+reserve.size=1GiB"), "would have none")
    done(set_topic(broker, "+reserve.size=1GiB,+reserve.time=-1"))
    fails_with(set_topic(broker, "+reserve.time=1"), "would have none")


@case("following")
def following(ctx):
    """Retries, dead letters and their journal are archived with the topic, and hold no segment. They stay when the
    topic or the consumer group is deleted."""
    site = Site(ctx)
    broker = site.broker
    site("topic", "create", TOPIC, "--retention", "400d", "--queues", 1)
    fails(site.run("group", "set", GROUP, "--retention-of", "Odrers"), "Odrers does not exist")
    for wrong in ("", LETTERS, "a b"):
        fails_with(change_group(broker, {"+reserve.topic": wrong}), "must name a topic")
    site("group", "set", GROUP, "--retention-of", TOPIC)
    send_back(broker, 1)
    send_back(broker, -1, "pending")
    send_back(broker, -1, "discarded")
    row = site.shown(LETTERS)
    assert (row["retention_ms"], row["follows"], row["archived"]) == (DAYS_400, TOPIC, True), row
    site("dlq", "discard", GROUP, "--id", found(broker, "discarded", LETTERS).msg_id)
    Consumer(broker, "poppers", TOPIC).take(1)
    expire(broker)
    assert texts(read(broker, RETRIES)) == ["failed"]
    listed = site("dlq", "list", GROUP)
    assert "pending" in listed and 'body="discarded"' not in listed, listed

    assert LETTERS in site("topic", "create", TOPIC, "--retention", "300d", "--dry-run")
    site("topic", "create", TOPIC, "--retention", "500d")
    wait_for("they follow", lambda: report(broker, LETTERS)["retentionMs"] == DAYS_400 * 5 // 4)
    site("topic", "create", RETRIES, "--retention", "broker")
    wait_for("a retention of its own wins", lambda: min_offset(broker, RETRIES) == 1)
    site("archive", "flush")
    for code, fields in ((remoting.DELETE_TOPIC, {"topic": TOPIC}), (remoting.DELETE_GROUP, {"groupName": GROUP})):
        done(verdict(broker, code, fields))
        site("archive", "flush")
        assert texts(read(broker, LETTERS)) == ["pending", "discarded"]


@case("following-ends-once-no-archive-depends-on-it")
def stop_following(ctx):
    site = Site(ctx)
    site("topic", "create", TOPIC, "--retention", "400d", "--queues", 1)
    site("group", "set", GROUP, "--retention-of", TOPIC)
    send_back(site.broker, -1, "pending")
    expire(site.broker)
    site("topic", "create", "Brief", "--retention", "1s")
    file = Path(ctx.temp("definitions")) / "brief.toml"
    file.write_text(f'[consumer_groups.{GROUP}]\nattributes = {{ "reserve.topic" = "Brief" }}\n')
    wait_for("a warning of what would expire", lambda: LETTERS in site("apply", file, "--dry-run"), every=0.3)
    site("topic", "delete", TOPIC)
    assert LETTERS in site("topic", "create", TOPIC, "--retention", "1s", "--dry-run")
    fails_with(change_group(site.broker, {"-reserve.topic": ""}), f"tenon topic create {LETTERS} --retention")
    site("topic", "create", LETTERS, "--retention", "400d")
    done(change_group(site.broker, {"-reserve.topic": ""}))
    site("archive", "flush")
    assert texts(read(site.broker, LETTERS)) == ["pending"]


@case("new-attributes-are-guarded")
def new_attributes(ctx):
    pair = Pair(ctx, "async", Bucket(ctx).config(), before_start=lambda p: leave_archive_out(p.slave)).join()
    changes = {
        "reserve.size": lambda: set_topic(pair.master, "+reserve.size=1GiB"),
        "reserve.topic": lambda: change_group(pair.master, {"+reserve.topic": TOPIC}),
    }
    for key, change in changes.items():
        wait_for(f"{key} is refused", lambda: f"does not support {key}" in (change().remark or ""), every=0.3)
    give_archive(pair.slave)
    for key, change in changes.items():
        wait_for(f"{key} is accepted", lambda: change().code == 0, every=0.3)


@case("flush")
def flush(ctx):
    """A store that is restored after it has every message and offset. It fails with the reason while uploads do."""
    site = Site(ctx, upload_every="1h")
    broker = site.broker
    assert site("archive", "flush").strip() == "broker-a: no topic is archived"
    fails(site.run("archive", "flush", "--broker", "broker-z"), "no broker broker-z")
    site("topic", "create", TOPIC, "--retention", "400d", "--queues", 1)
    site("archive", "flush")
    send(broker, range(5), TOPIC)
    with site.bucket.outage():
        fails(site.run("archive", "flush", "--wait", "3s"), "broker-a is not flushed", str(site.bucket.location))
    (row,) = json.loads(site("archive", "flush", "--json"))["brokers"]
    assert (row["topics"], row["later_messages"], row["catalog"]) == (1, 0, site.bucket.check()["catalog"]), row
    put_group(broker, GROUP)
    queue = {"consumerGroup": GROUP, "topic": TOPIC, "queueId": 0}
    done(broker.call(remoting.UPDATE_OFFSET, queue | {"commitOffset": 3}))
    site("archive", "flush", "--broker", "broker-a")
    broker.kill()
    moved = Broker(ctx, None, config=site.bucket.config())
    succeeds(site.bucket.tool("restore", "--store", moved.store))
    moved.start()
    wait_for("the catalog", lambda: report(moved).get("archivedObjects"))
    assert texts(read(moved)) == list("01234") and moved.call(remoting.QUERY_OFFSET, queue).ext["offset"] == "3"


@case("flush-rights")
def flush_rights(ctx):
    broker = guarded.Broker(ctx).with_topics()
    guarded.refused(broker.ask(guarded.WIDE, remoting.GET_RETENTION, {"topic": "Other", "flush": 0}))
    assert json.loads(done(broker.ask(guarded.ADMIN, remoting.GET_RETENTION, {"flush": 0})).body)["done"]


@case("empty-reserve-time")
def empty_reserve_time(ctx):
    """It is rejected. One that an earlier release has stored stays, with a warning."""
    broker, _ = lone(ctx)
    for topic in (TOPIC, "New"):
        for attribute in ("+reserve.time=", "+reserve.time"):
            fails_with(set_topic(broker, attribute, topic), "reserve.time must be")
    assert report(broker)["retentionMs"] == DAYS_400
    broker.stop()
    path = Path(broker.store, "config", "topics.json")
    text = path.read_text().replace('"9600"', '""')
    path.unlink()
    path.write_text(text)
    broker.start().wait_logged("reserve.time is empty", TOPIC)
    done(set_topic(broker, "+message.type=FIFO"))
    assert in_force(broker) == {"reserve.time": ""}
    done(set_topic(broker, LONG))


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
