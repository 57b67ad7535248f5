"""Unmodified clients at their default settings that send in every way and consume, and the audit of what they saw."""

import collections
import os
import time

from tests.harness import remoting
from tests.harness.cluster import PATIENCE, wait_for

KINDS = ("sync", "retried", "batch", "async", "oneway", "selector", "transaction")
QUEUES = 4

Result = collections.namedtuple("Result", "sends failed lost duplicates checked send_gap delivery_gap")


def kind_of(body):
    return body.split("-")[0]


class Steady:
    """Steady.java or steady.go on two topics of its own. Bodies are KIND-NUMBER; `selector` goes to the ordered
    consumers. create_topic(name) makes a topic with four queues."""

    def __init__(self, ctx, client, namesrv, create_topic, members=1):
        self.client, self.topic = client, "Steady" + "".join(filter(str.isalnum, client))
        self.stop_file, self.began = os.path.join(ctx.temp("steady"), "stop"), None
        # With its retry topic there from the start, a consumer need not wait for its next rebalance to read it.
        for topic in (self.topic, "%RETRY%" + self.topic, self.topic + "Ordered"):
            create_topic(topic)
        with remoting.Client(namesrv) as c:
            wait_for("the topics have a route", lambda: c.route(self.topic + "Ordered"))
        self.run = ctx.client(
            client,
            "steady",
            namesrv,
            program="Steady" if client.startswith("java") else None,
            topic=self.topic,
            stop=self.stop_file,
            members=members,
        )

    def lines(self, key):
        return [line for line in list(self.run.lines) if key in line]

    def wait_flowing(self):
        """Until a message of each kind that is sent from now on has arrived, and one on each queue of the ordered
        topic."""
        old = {line["sent"] for line in self.lines("sent")}

        def flowing(_):
            got = [line for line in self.lines("got") if line["got"] not in old]
            return {kind_of(line["got"]) for line in got} >= set(KINDS) and len(
                {line["queue"] for line in got if kind_of(line["got"]) == "selector"}
            ) == QUEUES

        self.run.until("messages of every kind", flowing)

    def begin(self):
        """What is sent from here on counts: a client that starts may miss its own time-outs."""
        self.wait_flowing()
        self.began = time.monotonic()
        self.early = {
            kind: max(int(line["sent"].split("-")[1]) for line in self.lines("sent") if kind_of(line["sent"]) == kind)
            for kind in KINDS
        }

    def finish(self, may_lose=()):
        """Stops sending, waits for all that was acknowledged except the kinds may_lose, and checks the order. Gaps are
        seconds: the longest between two acknowledgements of one kind, and from an acknowledgement to the first
        delivery, unless that was after a retry or a check-back."""
        self.wait_flowing()
        open(self.stop_file, "w").close()
        self.run.until("the end of sending", lambda _: self.lines("event"))
        sends = [
            line for line in self.lines("sent") if int(line["sent"].split("-")[1]) > self.early[kind_of(line["sent"])]
        ]
        acknowledged = {line["sent"]: line["at"] for line in sends if line["ok"]}
        acknowledged |= {
            body.replace("batch", "mate"): at for body, at in acknowledged.items() if kind_of(body) == "batch"
        }

        def missing():
            return set(acknowledged) - {line["got"] for line in self.lines("got")}

        deadline = time.monotonic() + PATIENCE
        while lost := sorted(body for body in missing() if kind_of(body) not in may_lose):
            assert time.monotonic() < deadline, (
                f"{self.client} lost {len(lost)} of {len(acknowledged)} messages, such as {lost[:8]}"
            )
            time.sleep(0.2)
        first, copies = {}, collections.defaultdict(set)
        for line in self.lines("got"):
            first.setdefault(line["got"], line)
            if kind_of(line["got"]) != "retried":
                copies[line["got"]].add((line["queue"], line["offset"]))
        for queue in range(QUEUES):
            numbers = [
                int(body.split("-")[1])
                for body, line in first.items()
                if body in acknowledged and kind_of(body) == "selector" and line["queue"] == queue
            ]
            assert numbers == sorted(numbers), (
                f"{self.client}: queue {queue} of the ordered topic was delivered out of order"
            )
        times = [sorted(at for body, at in acknowledged.items() if kind_of(body) == kind) for kind in KINDS]
        checked = {line["checked"] for line in self.lines("checked")} & set(acknowledged)
        prompt = [body for body in acknowledged if body in first and body not in checked and kind_of(body) != "retried"]
        return Result(
            sends=len(sends),
            failed=[line["sent"] for line in sends if not line["ok"]],
            lost=sorted(missing()),
            duplicates=sorted(body for body, places in copies.items() if len(places) > 1 and body in acknowledged),
            checked=sorted(checked),
            send_gap=max(b - a for one in times for a, b in zip(one, one[1:])),
            delivery_gap=max(first[body]["at"] - acknowledged[body] for body in prompt),
        )

    def summary(self, result):
        return (
            f"{self.client}: {len(result.failed)} of {result.sends} sends failed, "
            f"{len(result.lost)} one-way sends lost, {len(result.checked)} checked back, "
            f"longest gap {result.send_gap:.2f} s in sends and {result.delivery_gap:.2f} s in deliveries"
        )
