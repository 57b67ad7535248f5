"""Consumer groups that wait in POP cost next to nothing, and miss no wake-up.

A small broker looks at every waiting request each second, which would hide a lost wake-up. Here the turn of a request
comes only after minutes."""

import sys
import time

from tests import harness
from tests.harness import case, done, remoting, sanitizers, topic_fields, wait_for
from tests.harness.large_tables import QUEUES, write_tables
from tests.harness.pop_client import NOTHING, POLL, Consumer, lone_broker, put_group, send, texts, with_options
from tests.harness.remoting import DELETE_GROUP, NOTIFICATION, UPDATE_OFFSET, UPDATE_TOPIC
from tests.harness.web import Web

NO_PERMISSION = 16
WINDOWS_PER_SWEEP, REQUESTS_PER_SWEEP = 256, 16


class Crowd:
    """A broker on which each of many groups waits for five topics."""

    def __init__(self, ctx, groups, config=None):
        self.broker = write_tables(lone_broker(ctx, config, start=False), 50, groups, 0)
        self.web, self.groups = Web(self.broker), groups
        self.consumer = Consumer(self.broker.start())

    def park(self):
        for i in range(self.groups * 5):
            self.consumer.start(poll=POLL, consumerGroup=f"G{i // 5}", topic=f"T{i % 50}")
        wait_for("all wait", lambda: self.web.scrape().one("tenon_pop_parked_requests") == self.groups * 5)
        return self

    def visits_a_second(self):
        began, before = time.monotonic(), self.web.scrape().one("tenon_pop_queue_visits_total")
        time.sleep(2)
        return (self.web.scrape().one("tenon_pop_queue_visits_total") - before) / (time.monotonic() - began)

    def wait_quiet(self):
        most = 2 * (WINDOWS_PER_SWEEP + REQUESTS_PER_SWEEP * QUEUES)
        wait_for(f"at most {most} visits a second", lambda: 0 < self.visits_a_second() <= most)
        assert self.web.scrape().one("tenon_pop_parked_requests") >= self.groups * 5


@case("visits")
@sanitizers.without
def visits(ctx):
    """One bound holds for 1,600 and for 16,000 queues of groups."""
    for groups in (40, 400):
        Crowd(ctx, groups).park().wait_quiet()


def waiting(consumer, **fields):
    """Parks a request. Returns a function that gives its response, which must come long before the poll ends."""
    opaque = consumer.start(poll=POLL, **fields)
    consumer.wait_parked(1)
    return lambda: consumer.client.wait(opaque, POLL / 3000)


def bodies(response):
    return texts(remoting.records(done(response).body))


@case("wake-ups")
def wake_ups(ctx):
    """Each of these ends a wait without an arrival in the popped topic."""
    crowd = Crowd(ctx, 200, with_options({"send": {"message_delay_level": "3s"}}, unsettled_max=3))
    broker = crowd.broker
    for topic in ("Fifo", "Full", "Other", "In_parts", "%RETRY%G0_In_parts", "Closed"):
        broker.create_topic(topic, 1)
    broker.create_topic("Grows", 2)
    send(broker, "f", "Grows", queue=1)
    done(broker.call(UPDATE_TOPIC, dict(topic_fields("Grows", 1), closeQueues="true")))
    crowd.park().wait_quiet()

    fifo = Consumer(broker, "G0", "Fifo", order="true")
    send(broker, "ab", "Fifo")
    a, b = fifo.pop()
    response = waiting(fifo)
    fifo.change(b, 500)
    fifo.ack(a)  # which was invisible for longer
    fifo.ack(*remoting.records(done(response()).body))

    full, other = Consumer(broker, "G0", "Full"), Consumer(broker, "G0", "Other")
    assert other.pop() == []
    send(broker, "abc", "Full")
    held = full.take(3)
    send(broker, "d", "Other")
    response = waiting(other, code=NOTIFICATION)
    full.ack(*held)
    assert response().ext["hasMsg"] == "true"

    retried = Consumer(broker, "G0", "In_parts")
    assert retried.pop() == []
    response = waiting(retried, code=NOTIFICATION)
    done(retried.client.send("%RETRY%G0_In_parts", b"e", 0, {"DELAY": "1"}))
    done(broker.call(DELETE_GROUP, {"groupName": "G0_In_parts"}))  # the send has made it, and it would own that topic
    assert response().ext["hasMsg"] == "true"

    response = waiting(Consumer(broker, "G0", "Grows"))
    broker.create_topic("Grows", 2)
    assert bodies(response()) == ["f"]

    response = waiting(Consumer(broker, "G1", "Closed"))
    put_group(broker, "G1", consumeEnable=False)
    assert response().code == NO_PERMISSION


@case("back-from-pulls")
def back_from_pulls(ctx):
    """POP goes on where pull consumers have stopped, whichever request comes first and before any sweep."""
    crowd = Crowd(ctx, 200, with_options({}, lease="1s"))
    broker = crowd.broker
    broker.create_topic("Both", 1)
    crowd.park()
    groups = ("G0", "G1", "G2")
    popping, notified, late = (Consumer(broker, group, "Both") for group in groups)
    assert popping.pop() == notified.pop() == []
    send(broker, "a", "Both")
    held = late.take(1)
    send(broker, "bc", "Both")
    crowd.wait_quiet()  # which outlasts the lease
    for group in groups:
        fields = {"consumerGroup": group, "topic": "Both", "queueId": 0, "commitOffset": 2}
        done(broker.call(UPDATE_OFFSET, fields))
    assert notified.client.wait(notified.start(code=NOTIFICATION)).ext["hasMsg"] == "true"
    late.ack(*held)
    got = [texts(consumer.pop()) for consumer in (popping, notified, late)]
    assert got == [["c"]] * 3, got


@case("one-budget")
@sanitizers.without
def one_budget(ctx):
    """By default, groups may pop as many queues as the broker may have offsets."""
    groups, topics = 2000, 7
    for limits, rejected in (({}, 0), ({"offsets_max": (groups * topics - 3) * QUEUES}, 3)):
        broker = write_tables(lone_broker(ctx, {"limits": limits}, start=False), topics, groups, 0).start()
        consumer, remarks = Consumer(broker), []
        for topic in range(topics):
            asked = [consumer.start(consumerGroup=f"G{group}", topic=f"T{topic}") for group in range(groups)]
            remarks += [r.remark for r in map(consumer.client.wait, asked) if r.code != NOTHING]
        assert len(remarks) == rejected and all("windows_max" in r for r in remarks), (len(remarks), remarks[:1])
        broker.kill()


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
