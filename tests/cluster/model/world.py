"""The brokers, their clients and the model, and the steps that keep them together."""

import contextlib
import json
from pathlib import Path

from tests.cluster.model import consumers
from tests.cluster.model.advice import Adviser
from tests.cluster.model.findings import NotYet, expect
from tests.cluster.model.losses import Losses
from tests.cluster.model.model import ARCHIVED, COMPACTED, PROBE, Model
from tests.cluster.model.producer import Producer
from tests.harness import GONE, cluster, remoting
from tests.harness.workload import name_of

DELETIONS = "rmq_sys_tenon.deletions"


class World:
    def __init__(self, site, release):
        """release: gives the directory of the programs of the last release."""
        self.site, self.release, self.model = site, release, Model(lambda: site.is_misled)
        self.producer = Producer(site, self.model)
        self.consumers = {}  # by consumer group
        self.transactions = []  # that their producer has not ended
        self.losses = Losses(self)
        self.backup = None  # the model when the store of a lone broker was copied
        self.clocks_were_wrong = False
        self.has_lost_messages = False  # by a deletion or with a master, so that offsets may be used again
        self.standby = None
        self.followed = []  # the findings whose advice was followed
        site.on_waiting = Adviser(self).follow

    def close(self):
        if self.standby:
            self.standby.close()
        for consumer in self.consumers.values():
            consumer.close()
        self.site.close()

    def topic(self, name):
        """Its present life, which begins now if it has none."""
        if name not in self.model.topics:
            # Every node must know of the attribute.
            if name in (ARCHIVED, COMPACTED):
                self.gather()
            self.producer.put_topic(name)
        return self.model.topics[name]

    def delete_topic(self, name):
        self.site.call(remoting.DELETE_TOPIC, {"topic": name})
        self.losses.note_deletion(name)
        self.model.delete_topic(name)
        self.has_lost_messages = True

    def put_group(self, name):
        self.site.call(remoting.UPDATE_GROUP, body=json.dumps({"groupName": name, "retryMaxTimes": 100000}).encode())
        self.model.add_group(name)

    def consumer(self, group, topic):
        self.topic(topic)
        if group not in self.model.groups:
            self.put_group(group)
        self.model.groups[group].topics.add(topic)
        if group not in self.consumers:
            self.consumers[group] = consumers.KINDS[group.split("-")[0]](self.site, self.model, group)
        return self.consumers[group]

    def delete_group(self, name):
        """Its consumer stops first."""
        if consumer := self.consumers.pop(name, None):
            consumer.close()
        self.site.call(remoting.DELETE_GROUP, {"groupName": name, "removeOffset": "true"})
        self.losses.deleted_groups.append((name, self.model.groups.pop(name)))

    def try_reading(self, attempt):
        """While the archive is down a read may fail, but what it returns counts."""
        if not self.site.archive_is_down:
            self.site.persist(attempt)
            return
        self.site.master()
        with contextlib.suppress(NotYet, *GONE):
            attempt()

    def has_lite_topics(self):
        return self.site.master().options["multi_dispatch"]

    def note_expiry(self):
        self.model.log_start = max(self.model.log_start, self.site.log_start())

    def gather(self):
        self.site.gather()
        self.losses.note_level()

    def wait_repaired(self):
        """A flipped bit must be repaired before the sound copies may go."""
        for node in self.site.members:
            if node.flaw:
                self.gather()
                self.site.persist(node.expect_repaired)

    def halt(self, node, how="stop"):
        self.site.require_no_crash()
        getattr(node, how)()

    def resume(self, node):
        if node in self.site.members and not self.site.is_fresh:
            node.start()

    def restart(self, node, change):
        """A node that is down stays down."""
        was_running = node.process
        self.halt(node)
        change()
        if was_running:
            self.resume(node)

    def upgrade(self, *nodes):
        for node in nodes or self.site.nodes.values():
            if node.programs != cluster.BIN:
                self.restart(node, lambda: setattr(node, "programs", cluster.BIN))

    def wait_deletions_logged(self):
        """A master begins to log them once it has heard from every member, and then adds the earlier ones."""

        def logged():
            files = Path(self.site.master().store, "consumequeue", DELETIONS).glob("*/*")
            expect(any(files), "not-logged", "the commit log has no deletion")

        self.note_expiry()
        if self.model.has_deleted and not self.model.log_start:
            self.site.persist(logged)
            self.gather()

    def wait_until_due(self):
        """Until a delayed and a scheduled message have arrived that were sent after all others."""
        if not self.producer.has_timed:
            return
        last = {m.name for kind in ("delayed", "scheduled") for m in self.producer.probe(kind)}

        def arrived():
            with self.site.master().client() as c:
                there = set(map(name_of, c.read_queue(PROBE, 0)))
            self.note_expiry()
            late = [name for name in last - there if not self.model.may_be_missing(name)]
            expect(not late, "lost", f"{late} do not arrive")

        self.site.persist(arrived)
