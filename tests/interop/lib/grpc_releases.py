"""Scenarios in which the members of a consumer group change their filter one by one."""

import itertools

from tests.harness.cluster import wait_for
from tests.interop.lib.grpc_driver import Driver
from tests.interop.lib.grpc_scenarios import expect, scenario, texts

RELEASES = {}
OLD, NEW = "paid", "paid || refunded"


class Release:
    """One consumer group. kind: of its members."""

    def __init__(self, s, kind, fifo=False):
        self.s, self.kind, self.fields = s, kind, {"group": "order"} if fifo else {}
        self.topic, self.group = s.topic("FIFO" if fifo else None, 2), s.group(fifo=fifo)
        self.producer, self.numbers = s.open("producer", self.topic), itertools.count()
        self.sent, self.running, self.tags = [], [], {}

    def own_process(self):
        """For a member whose end matters: a Go consumer that is closed stays connected until its process ends."""
        return self.s.ctx.keep(Driver(self.s.language, self.s.ctx.temp(f"{self.group}-{next(self.numbers)}")))

    def start(self, tags):
        driver = self.own_process() if tags == NEW else self.s.driver
        member = driver.open(self.kind, self.s.site.endpoints, self.topic, self.group, tags=tags)
        self.running.append((member, driver))
        self.tags[member] = tags.split(" || ")

    def stop_oldest(self):
        member, driver = self.running.pop(0)
        member.close()
        if driver is not self.s.driver:
            driver.kill()

    def send(self, *tags):
        for tag in tags * 6:
            self.sent.append(f"{tag} {next(self.numbers)}")
            self.producer.send(self.sent[-1], tag=tag, **self.fields)

    def consumed(self):
        return texts(sorted((m for member in self.tags for m in list(member.shown)), key=lambda m: m.at))

    def wait_consumed(self, *tags):
        def lacking():
            return {text for text in self.sent if text.split()[0] in tags} - set(self.consumed())

        def step():
            for member, _ in self.running if self.kind == "simple" else ():
                for message in member.receive():
                    member.shown.append(message)
                    member.ack(message)
            return not lacking()

        try:
            wait_for("every message", step)
        except AssertionError:
            raise AssertionError(f"skipped: {sorted(lacking())}") from None

    def play(self):
        self.start(OLD)
        self.start(OLD)
        self.send("paid")
        self.wait_consumed("paid")
        for tags in (NEW, NEW, OLD):
            self.stop_oldest()
            self.start(tags)
            self.send("paid", "refunded")
            self.wait_consumed("paid", "refunded")
        in_order = list(dict.fromkeys(self.consumed()))
        assert not self.fields or in_order == self.sent, in_order
        # The last new member takes nothing more before the rollback ends it.
        doomed = self.own_process()
        doomed.open("simple", self.s.site.endpoints, self.topic, self.group, tags=NEW)
        self.stop_oldest()
        self.send("refunded", "paid")
        if not self.fields:
            self.wait_consumed("paid")
        doomed.kill()
        self.send("paid")
        self.wait_consumed("paid")
        self.start(NEW)
        self.wait_consumed("paid", "refunded")
        for member, tags in self.tags.items():
            expect({m.tag for m in member.shown} - set(tags), set())
        expect(self.s.site.stored("%DLQ%" + self.group), [])


@scenario(registry=RELEASES)
def push_consumers(s):
    Release(s, "push").play()


@scenario(registry=RELEASES)
def simple_consumers(s):
    Release(s, "simple").play()


@scenario(registry=RELEASES)
def fifo_consumers(s):
    Release(s, "push", fifo=True).play()


@scenario(registry=RELEASES)
def first_consumer_of_a_fifo_topic(s):
    """Nobody has created its consumer group."""
    topic = s.topic("FIFO", 1)
    producer = s.open("producer", topic)
    producer.send("created", group="order")
    producer.send("paid", group="order")
    first, second = (s.open("simple", topic, f"first-of-{topic}") for _ in range(2))
    (created,) = first.take(1)
    expect(texts([created, *second.receive()]), ["created"])
    first.ack(created)
    expect(texts(second.take(1, ack=True)), ["paid"])
