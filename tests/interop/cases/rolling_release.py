"""A release that adds a tag, and its rollback, with real consumers that pull."""

import json

from tests.harness import done, remoting, wait_for
from tests.harness.runner import case
from tests.interop.cases.clients import create_topic, raw_send, unique
from tests.interop.lib import messages as msg

OLD, NEW = "paid", "paid || refunded"
LIST_MEMBERS = 38


class Release:
    """One consumer group on a topic of four queues. Each queue gets both tags after each change of the members."""

    def __init__(self, ctx, client):
        self.ctx, self.client, self.cluster = ctx, client, ctx.shared()
        self.topic, self.group = unique("Release_"), unique("ReleaseGroup_")
        self.running, self.all, self.sent = {OLD: [], NEW: []}, [], {"paid": set(), "refunded": set()}
        create_topic(self.cluster, self.topic)

    def start(self, tags):
        run = self.ctx.client(
            self.client, "consume", self.cluster.namesrv, group=self.group, topic=self.topic, tag=tags, timeout=900
        )
        self.running[tags].append(run)
        self.all.append(run)
        run.started()
        self._settle()

    def stop(self, tags):
        self.running[tags].pop(0).stop()
        self._settle()

    def _settle(self):
        def members():
            with remoting.Client(self.cluster.broker) as c:
                response = c.call(LIST_MEMBERS, {"consumerGroup": self.group})
            return response.code == 0 and len(json.loads(done(response).body)["consumerIdList"])

        wait_for("the members", lambda: members() == sum(map(len, self.running.values())), every=0.1)
        for tag in ("refunded", "paid") if len(self.all) > len(self.running[OLD]) else ("paid",):
            names = [f"{tag}-{len(self.sent[tag]) + i}" for i in range(4)]
            raw_send(self.cluster, [msg.Message(self.topic, name, "text:x", tags=tag) for name in names])
            self.sent[tag].update(names)
        self.wait_received("paid")

    def wait_received(self, tag):
        def missing():
            return self.sent[tag] - {line["props"]["ident"] for run in self.all for line in run.received()}

        try:
            wait_for(f"all that is {tag}", lambda: not missing(), every=0.1)
        except AssertionError as error:
            raise AssertionError(f"{error}; {sorted(missing())} are missing") from None


def release_case(client):
    @case(f"rolling-release/{client}", needs=(client,))
    def run(ctx):
        """No message with the new tag is skipped, and the others flow meanwhile."""
        release = Release(ctx, client)
        release.start(OLD)
        release.start(OLD)
        for _ in range(2):
            release.start(NEW)
            release.stop(OLD)
        release.wait_received("refunded")
        for _ in range(2):
            release.start(OLD)
            release.stop(NEW)
        release.start(NEW)  # the mended release gets what was sent during the rollback
        release.stop(OLD)
        release.stop(OLD)
        release.wait_received("refunded")


for name in ("java-4.9.8", "java-5.3.3", "go"):
    release_case(name)
