"""Which losses are inherent. The model gives up those, and no others.

A message may be lost only if no member that the new master reaches has it, and only if its acknowledgement promised
no second copy, or a promotion had to be forced, or it was not flushed before a power cut. Tables travel apart from the
log, so another node may also lack their latest changes.
"""

import collections

from tests.cluster.model.consumers import read
from tests.cluster.model.findings import expect
from tests.cluster.model.model import COMPACTED, PARENT, QUEUES
from tests.cluster.model.nodes import table
from tests.harness.workload import name_of

# sent: how many messages there were before it. had_deleted: whether any message was deleted before it.
Deletion = collections.namedtuple("Deletion", "topic life lite names sent had_deleted")


class Losses:
    def __init__(self, world):
        self.w, self.site, self.model = world, world.site, world.model
        self.note_level()

    def note_level(self):
        """Every member has everything."""
        self.shared_topics = dict(self.model.topics)
        self.shared_groups = dict(self.model.groups)
        self.deletions, self.deleted_groups = [], []  # since then
        self.was_forced = False
        self.strays = set()  # nodes that may have what the model has given up

    def note_deletion(self, topic, lite=None):
        life = self.model.topics[topic]
        names = life.lite[lite] if lite else life.names()
        self.deletions.append(Deletion(topic, life, lite, names, len(self.model.messages), self.model.has_deleted))

    def accept(self, may_lose, former=None):
        """After an accident. may_lose(message) says what it can cost. former: the master, if another has taken over."""
        with self.site.unattended():
            master = self.site.master()
            lost = self.site.eventually(lambda: self._lost(master, may_lose))
            outcomes = [one for one in self.w.producer.outcomes if self._lacks(master, one[-1])]
            for group in (*self.model.groups.values(), *(group for _, group in self.deleted_groups)):
                group.retries = {name: mark for name, mark in group.retries.items() if not self._lacks(master, mark)}
            deletions = list(self.deletions)
            if former:
                self.strays.add(former)
                self._take_back_deletions(master, lost)
            self.model.lose(lost)
            for deletion in deletions:  # nobody wants those sent again
                deletion.life.lost.difference_update(deletion.names)
            if former:
                self._adopt_topics(master)
                self._adopt_groups(master)
            self.w.has_lost_messages |= bool(lost or former) or any(m.waits for m in self.model.messages.values())
            self._go_on(master, lost, outcomes)

    @staticmethod
    def _lacks(node, mark):
        return not node.has(mark) and mark.begin >= node.first_segment()

    def _lost(self, master, may_lose):
        lost = {m.name for m in self.model.messages.values() if m.mark and self._lacks(master, m.mark)}
        alive = [self.model.messages[name] for life in self.model.topics.values() for name in life.names() & lost]
        for node in set(self.site.reached_by(master)) - self.strays:
            there = sorted(m.name for m in alive if node.has(m.mark))
            expect(not there, "lost", f"{master} leads without {there}, which {node} has")
        promised = sorted(m.name for m in alive if not may_lose(m))
        expect(not promised, "lost", f"{master} leads without {promised}, and nothing has warned of that")
        return lost

    def _go_on(self, master, lost, outcomes):
        """A send settles which log counts. The producer repeats lost outcomes, as it would at a check-back."""
        marks = [self.model.messages[name].mark for name in lost]
        if holders := {node for node in self.site.others(master) if any(map(node.has, marks))}:
            self.strays |= holders
            self.w.producer.probe()
        self.w.transactions = [m for m in self.w.transactions if m.name not in lost]
        self.w.producer.outcomes = [one for one in self.w.producer.outcomes if one not in outcomes]
        for message, outcome, _ in outcomes:
            if message.name not in lost:
                self.w.producer.end_transaction(message, outcome)

    def _take_back_deletions(self, master, lost):
        """A deletion holds if the master has a message that was sent after it."""
        kept = [i for i, m in enumerate(self.model.messages.values()) if m.mark and m.name not in lost]
        while self.deletions and self.deletions[-1].sent > max(kept, default=-1):
            deletion = self.deletions.pop()
            self.model.has_deleted = deletion.had_deleted
            if deletion.lite:
                deletion.life.lite[deletion.lite] = deletion.names + deletion.life.lite.get(deletion.lite, [])
                deletion.life.exposed.update(deletion.names)
            elif deletion.topic in master.topics():
                self.site.set_archive(down=False)
                self.site.persist(lambda: self._take_back(master, deletion, deletion.names - lost))

    def _take_back(self, master, deletion, names):
        """The master has the topic. Its messages show which life that is, unless they all still wait."""
        master.wait_dispatched()
        with master.client() as c:
            queues = range(min(master.topics()[deletion.topic]["readQueueNums"], QUEUES))
            served = {name_of(record) for queue in queues for record in read(c, deletion.topic, queue).values()}
        if served & names or deletion.topic not in self.model.topics:
            self.model.topics[deletion.topic] = deletion.life
        elif not served:
            for message in map(self.model.messages.get, names):
                self.model.queue_of(message).possible.add(message.name)

    def _adopt_topics(self, master):
        """A topic's queues may be missing only as far as they are new and have no message."""
        there = master.topics()
        for name, life in list(self.model.topics.items()):
            shared = self.shared_topics.get(name)
            messages = [m for m in map(self.model.messages.get, life.names()) if m.mark and master.has(m.mark)]
            used = [m.queue + 1 for m in messages if m.name not in life.before_width]
            needed = max([int(shared is life or bool(messages)), *used])
            life.width = min(there.get(name, {}).get("readQueueNums", 0), QUEUES)
            expect(life.width >= needed, "lost", f"{master} leads with {life.width} of the {needed} queues of {name}")
            if not life.width:
                self.model.lost_topics[name] = self.model.topics.pop(name)
            elif shared is not life and not there[name].get("attributes"):
                life.retention = "broker"
                if name in (PARENT, COMPACTED):  # it is of no use without its attribute
                    self.w.delete_topic(name)
        for deletion in self.deletions:
            if not deletion.names and deletion.topic in master.topics():  # only the tables tell of an empty topic
                self.model.topics.setdefault(deletion.topic, deletion.life)

    def adopt_returned_topics(self, master):
        there = master.topics()
        for name in self.model.lost_topics.keys() & there.keys():
            life = self.model.topics[name] = self.model.lost_topics.pop(name)
            life.width, life.lost = min(there[name]["readQueueNums"], QUEUES), set()

    def _adopt_groups(self, master):
        there = table(master, "groups")
        for name, group in self.deleted_groups:
            if name in there:
                self.model.groups.setdefault(name, group)
                self.model.finish(name, group.ever_done)
        for name, group in list(self.model.groups.items()):
            if name not in there:
                expect(self.shared_groups.get(name) is not group, "lost", f"{master} leads without the group {name}")
                self.model.lose_group(name)
