"""The checks. After each sequence every node becomes the master and one is rebuilt; all must agree with the model."""

from tests.cluster.model import operations, roles
from tests.cluster.model.consumers import NO_OFFSET, read
from tests.cluster.model.findings import accepted, expect, require
from tests.cluster.model.model import ATTRIBUTES, COMPACTED, PARENT, QUEUES
from tests.cluster.model.nodes import table
from tests.cluster.model.producer import KEY
from tests.harness import remoting
from tests.harness.workload import name_of

# Those that can be left out.
CHECKS = ("tables", "keys", "committed", "starts", "compaction", "probes", "consumers", "rotation", "rebuild")


class Audit:
    def __init__(self, world, without):
        self.w, self.site, self.model = world, world.site, world.model
        self.checks = set(CHECKS) - set(without)
        self.lite_offsets = {}  # name: its offset in its lite topic
        self.readers = 0

    def before(self, step):
        """A deletion would take the evidence with it. This look waits for no message, so as not to prevent a race."""
        if step[0] == "delete" and step[1] in self.model.topics:
            glance = self.w.try_reading if self.site.archive_is_down else self.site.eventually
            glance(lambda: self._glance(self.site.master(), step[1]))

    def _glance(self, master, topic):
        with master.client() as c:
            for queue in range(self.model.topics[topic].width):
                self._served(c, topic, queue)
        if "committed" in self.checks:
            self._check_committed(master)

    def stages(self):
        """Does the checks, and yields the name of each stage before it."""
        yield "while all nodes come back"
        self._restore()
        first = self.site.master()
        for node in [first] + [n for n in self.site.members if n is not first and "rotation" in self.checks]:
            yield f"with {node} as the master"
            self._lead_and_check(node)
        if self.w.standby:
            yield "in the second cluster"
            self.w.standby.check(read)
        yield "while the consumers finish"
        self._drain()
        for node in self.site.members:
            yield f"on {node} in the end"
            self._check_node(node)
        if "rebuild" in self.checks:
            yield f"after {first} is rebuilt"
            operations.rebuild(self.w, first, all_in_log="probes" in self.checks)
            self._lead_and_check(first)
        yield "after the deleted topics are created again"
        for topic in sorted({m.topic for m in self.model.messages.values()}):
            self.w.topic(topic)
        self._check_master(self.site.master())
        self._drain()
        self.site.require_no_crash()

    def _restore(self):
        """Afterwards the nodes are alike, all queues are readable, and no message waits."""
        self.site.call_off_interruption()
        operations.archive_up(self.w)
        self.w.upgrade()
        for node in self.site.members:
            if not node.options["multi_dispatch"]:
                operations.toggle(self.w, node, "multi_dispatch")
        self.w.gather()
        self.w.wait_repaired()
        if self.w.clocks_were_wrong:
            self._align_clocks()
        for topic, life in self.model.topics.items():
            operations.create(self.w, topic, QUEUES)
            self.w.transactions += [self.model.messages[name] for name in life.halves]
        self.w.transactions = list({m.name: m for m in self.w.transactions}.values())
        operations.end_transactions(self.w, "commit")
        self.w.wait_until_due()

    def _align_clocks(self):
        """What was sent by a clock that is ahead is due by that clock. Nothing may have come early until now."""
        for topic in self.model.topics:
            self.site.eventually(lambda: self._glance(self.site.master(), topic))
        self.site.is_misled |= self.site.led_ahead
        for node in self.site.members:
            node.set_clock("ahead" if self.site.is_misled else "right")

    def _lead_and_check(self, node):
        """A node that lacks old segments may leave the lead to another."""
        self.w.gather()
        roles.lead(self.w, node)
        self._check_master(self.site.master())

    def _check_master(self, node):
        self._check_node(node)
        if "committed" in self.checks:
            self.site.eventually(lambda: self._check_committed(node))
        if "consumers" in self.checks:
            self.site.eventually(lambda: self._check_retries(self.site.master()))
        if "starts" in self.checks:
            self.site.eventually(lambda: self._check_starts(node))
        if "compaction" in self.checks and COMPACTED in self.model.topics and not self.w.clocks_were_wrong:
            self.site.eventually(lambda: self._check_compaction(node))
        if "probes" in self.checks:
            for topic in list(self.model.topics):
                for queue in range(QUEUES):
                    operations.send(self.w, topic, queue, "plain", 1)
            self._check_node(node)
        if PARENT in self.model.topics:
            self.readers += 1
            reader = self.w.consumer(f"lite-{self.readers}", PARENT)
            self._drain_one(reader, PARENT)
            self.w.delete_group(reader.group)

    def _check_node(self, node):
        def check():
            if "tables" in self.checks:
                self._check_tables(node)
            if node.is_short and node is not self.site.master():
                return
            with node.client() as c:
                for topic in self.model.topics:
                    self._check_topic(c, topic)
                if PARENT in self.model.topics:
                    self._check_lite_topics(c)

        self.site.eventually(check)

    def _check_tables(self, node):
        for name, all_names, alive in (
            ("topics", ATTRIBUTES, self.model.topics),
            ("groups", operations.VALUES["group"], self.model.groups),
        ):
            there, alive = table(node, name).keys() & set(all_names), alive.keys() & set(all_names)
            returned = there - alive - self.model.lost_topics.keys() - self.model.lost_groups.keys()
            expect(not returned, "returned", f"its {name} include {sorted(returned)}")
            expect(not alive - there, "lost", f"its {name} lack {sorted(alive - there)}")

    def _served(self, client, topic, queue):
        """{offset: name}, none of which contradicts the model."""
        records = read(client, topic, queue)
        for offset, record in records.items():
            self.model.served(topic, queue, offset, name_of(record))
            require(record.offset == offset, "misplaced", f"{name_of(record)} at {offset} names {record.offset}")
        self.w.note_expiry()
        return {offset: name_of(record) for offset, record in records.items()}

    def _check_topic(self, client, topic):
        for queue in range(QUEUES):
            self.model.expect_whole(topic, queue, self._served(client, topic, queue))
        if "keys" in self.checks:
            for name in set(map(name_of, client.query(topic, KEY)[1])) - self.model.topics[topic].names():
                raise self.model.ghost(name, f"a key query of {topic}")

    def _has_left(self, name, log_start):
        """Whether only the archive has it."""
        message = self.model.messages[name]
        return self.model.outlives_log(message) and message.position < log_start

    def _check_starts(self, node):
        """A new consumer group begins before every key of a compacted topic, and else not in the archive."""
        log_start = node.status()["log"]["min"]
        for topic, life in self.model.topics.items():
            for queue_id, queue in enumerate(life.queues):
                names = {"consumerGroup": "new", "topic": topic, "queueId": queue_id}
                response = accepted(node.call(remoting.QUERY_OFFSET, names), "an offset query", (0, NO_OFFSET))
                start = response.ext["offset"] if response.code == 0 else None
                if topic == COMPACTED or any(self._has_left(name, log_start) for name in queue.placed.values()):
                    wanted = "0" if topic == COMPACTED else None
                    expect(start == wanted, "start", f"a new consumer group begins {topic}/{queue_id} at {start}")

    def _check_compaction(self, node):
        log_start = node.status()["log"]["min"]
        with node.client() as c:
            names = [name for queue in range(QUEUES) for name in self._served(c, COMPACTED, queue).values()]
        stale = [name for name in names if self.model.is_superseded(self.model.messages[name], surely=True)]
        stale = [name for name in stale if self._has_left(name, log_start)]
        expect(not stale, "not-compacted", f"{COMPACTED} still has {stale}")

    def _check_lite_topics(self, client):
        """Until it is freed, an LMQ may begin with messages of a deleted parent, which subscribers do not get."""
        life = self.model.topics[PARENT]
        for lite, names in life.lite.items():
            served = []
            for offset, record in read(client, f"%LMQ%${PARENT}${lite}", 0).items():
                name = name_of(record)
                if name in names:
                    known = self.lite_offsets.setdefault(name, offset)
                    require(known == offset, "misplaced", f"{name} is at {offset} of {lite}, and was at {known}")
                    served.append(name)
                elif served or name in life.names():
                    raise self.model.ghost(name, f"the lite topic {lite}")
            self.w.note_expiry()
            wanted = [name for name in names if name in served or not self.model.may_be_missing(name)]
            expect(served == wanted, "lost", f"the lite topic {lite} has {served} in place of {wanted}")

    def _check_retries(self, node):
        alive = set().union(*(life.names() for life in self.model.topics.values()))
        for name, group in self.model.groups.items():
            wanted = {one for one in group.retries.keys() & alive if self.model.messages[one].position is not None}
            if wanted := {one for one in wanted if self.model.messages[one].position >= self.site.given_up}:
                with node.client() as c:
                    wanted -= set(map(name_of, read(c, f"%RETRY%{name}", 0).values()))
                expect(not wanted, "lost", f"{name} has sent back {sorted(wanted)}, and does not get them again")

    def _read_topics(self):
        return [
            (name, topic)
            for name, group in self.model.groups.items()
            for topic in sorted(group.topics & self.model.topics.keys())
        ]

    def _check_committed(self, node):
        """A consumer that started now would skip nothing. A query of one offset would tell the broker that the
        running consumer has begun anew, so this asks for the table."""
        offsets = table(node, "offsets")
        self.w.note_expiry()
        for group, topic in self._read_topics():
            for queue, offset in offsets.get(f"{topic}@{group}", {}).items() if topic != PARENT else ():
                skipped = self.model.owed(group, topic, int(queue), offset)
                expect(not skipped, "skipped", f"{group} has the offset {offset} in {topic}/{queue}, beyond {skipped}")

    def _drain(self):
        for group, topic in self._read_topics() if "consumers" in self.checks else ():
            self._drain_one(self.w.consumer(group, topic), topic)

    def _drain_one(self, consumer, topic):
        self.site.eventually(lambda: (self.w.note_expiry(), consumer.drain(topic)))
