"""What the brokers have acknowledged, and what follows from it. Nothing here talks to a broker."""

import copy
import dataclasses
import time

from tests.cluster.model.findings import Finding, expect, require

QUEUES = 2
PARENT, ARCHIVED, COMPACTED, PROBE = "Lite", "Archived", "Compacted", "Probe"
GROUPS = ("pull", "pull2", "pop", "lite")
RETENTIONS = {"long": "+reserve.time=9600", "broker": "+reserve.time=-1", "short": "+reserve.time=1s"}
ATTRIBUTES = {
    "A": "",
    "B": "",
    "Batches": "+queue.type=BatchCQ",
    ARCHIVED: RETENTIONS["long"],
    COMPACTED: "+cleanup.policy=COMPACTION",
    PARENT: "+message.type=LITE",
    PROBE: "",
}


@dataclasses.dataclass
class Message:
    """Its name is NUMBER-KIND, and begins its body."""

    name: str
    topic: str
    queue: int
    position: int = None  # in the commit log; None if the send has no known outcome
    mark: tuple = None  # of its record
    is_replicated: bool = False  # whether its acknowledgement promised a second copy
    is_cut: bool = False  # whether the master has lost its record
    outcome: str = None  # of its transaction
    due_at: float = 0  # by the right clock
    half_offset: int = None
    lite: str = None
    key: str = None  # in the compacted topic
    fate: str = "was sent to another queue"  # why it must not turn up where the model lacks it

    @property
    def waits(self):
        return self.name.endswith(("delayed", "scheduled", "half", "distant"))


@dataclasses.dataclass
class Queue:
    """The offset of a message that waited, or whose send has no known outcome, is learnt when it is first seen."""

    placed: dict = dataclasses.field(default_factory=dict)  # offset: name
    due: set = dataclasses.field(default_factory=set)  # must come, and may come twice
    possible: set = dataclasses.field(default_factory=set)

    def names(self):
        return {*self.placed.values(), *self.due, *self.possible}


@dataclasses.dataclass
class Topic:
    """One life of a topic."""

    width: int = QUEUES  # a topic that is shrunk keeps the messages of its other queues
    queues: list = dataclasses.field(default_factory=lambda: [Queue() for _ in range(QUEUES)])
    halves: list = dataclasses.field(default_factory=list)  # of open transactions
    lite: dict = dataclasses.field(default_factory=dict)  # lite topic: names, in order
    before_width: set = dataclasses.field(default_factory=set)  # were sent before the width was last set
    retention: str = "broker"
    archived_from: int = 0  # with a long retention, the position at which the log began when it was set
    exposed: set = dataclasses.field(default_factory=set)  # were there while the retention was short
    lost: set = dataclasses.field(default_factory=set)  # with the tail of a log

    def names(self):
        return set(self.halves).union(*(queue.names() for queue in self.queues))


@dataclasses.dataclass
class Group:
    """One life of a consumer group."""

    topics: set = dataclasses.field(default_factory=set)  # that it has read
    done: set = dataclasses.field(default_factory=set)  # consumed, or passed by a reset
    ever_done: set = dataclasses.field(default_factory=set)  # also before a reset to the start
    retries: dict = dataclasses.field(default_factory=dict)  # name: a mark of the log after it was sent back


class Model:
    def __init__(self, is_misled):
        """is_misled: tells whether a clock has been ahead that no majority could contradict."""
        self.is_misled = is_misled
        self.messages, self.topics, self.groups = {}, {}, {}
        self.lost = set()  # with the tail of a log, and not deleted since
        self.lost_topics = {}  # name: a life that the master has not heard of, and that another node may bring back
        self.lost_groups = {}  # name: what its consumer, which still runs, has got
        self.has_deleted = False  # any message
        self.log_start = 0  # the log before it has expired

    def new_message(self, kind, topic, queue):
        message = Message(f"{len(self.messages)}-{kind}", topic, queue)
        self.messages[message.name] = message
        return message

    def queue_of(self, message):
        return self.topics[message.topic].queues[message.queue]

    def condemn(self, names, fate):
        for name in names:
            self.messages[name].fate = fate

    def stored(self, message, offset):
        placed = self.queue_of(message).placed
        where = f"{message.topic}/{message.queue}"
        require(
            offset > max(placed, default=-1),
            "offset-reused",
            f"{message.name} is acknowledged at offset {offset} of {where}, which has {placed}",
        )
        placed[offset] = message.name

    def delete_topic(self, topic):
        self._delete(self.topics[topic].names(), "topic")
        del self.topics[topic]
        self.lost = {name for name in self.lost if self.messages[name].topic != topic}

    def set_retention(self, topic, retention):
        life = self.topics[topic]
        if life.retention == "short":
            life.exposed |= life.names()
        if life.retention != "long":
            life.archived_from = self.log_start
        life.retention = retention

    def delete_lite_topic(self, lite):
        self._delete(self.topics[PARENT].lite.pop(lite), "lite topic")

    def _delete(self, names, owner):
        self.condemn(names, f"was deleted with its {owner}")
        self.has_deleted |= not all(map(self.may_be_missing, names))

    def may_be_missing(self, name):
        message = self.messages[name]
        life = self.topics[message.topic]
        if message.position is None or life.retention == "short" or name in life.exposed:
            return True
        return message.position < self.log_start and (not self.outlives_log(message) or self.is_superseded(message))

    def outlives_log(self, message):
        """What still waits when its segment expires has not reached the archive."""
        life = self.topics[message.topic]
        is_archived = life.retention == "long" and message.position is not None
        return is_archived and message.position >= life.archived_from and not message.waits

    def is_superseded(self, message, surely=False):
        """By a later message of its key, or unless `surely` by one whose send has no known outcome."""
        if message.key is None:
            return False
        queue = self.queue_of(message)
        at = min((offset for offset, name in queue.placed.items() if name == message.name), default=-1)
        later = {name for offset, name in queue.placed.items() if offset > at}
        later |= set() if surely else queue.possible - set(queue.placed.values())
        return any(self.messages[name].key == message.key for name in later)

    def ghost(self, name, where):
        fate = self.messages[name].fate if name in self.messages else "was never sent"
        return Finding("ghost", f"{where} has {name}, which {fate}")

    def served(self, topic, queue_id, offset, name):
        """A broker has handed out this message."""
        queue, where = self.topics[topic].queues[queue_id], f"offset {offset} of {topic}/{queue_id}"
        if name not in queue.names():
            raise self.ghost(name, where)
        early = self.messages[name].due_at - time.time()
        require(early <= 0 or self.is_misled(), "early", f"{where} has {name} {early:.1f} s before it is due")
        if name in queue.due | queue.possible:
            queue.placed.setdefault(offset, name)
        there = queue.placed.get(offset)
        require(there == name, "misplaced", f"{where} has {name} in place of {there}")

    def expect_whole(self, topic, queue_id, served):
        """served: {offset: name} of a whole queue."""
        queue = self.topics[topic].queues[queue_id]
        missing = [name for offset, name in queue.placed.items() if offset not in served]
        missing += sorted(queue.due - set(served.values()))
        missing = [name for name in missing if not self.may_be_missing(name)]
        expect(not missing, "lost", f"{topic}/{queue_id} lacks {missing}, and has {served}")

    def owed(self, group, topic, queue_id, below=None):
        """What a consumer group has yet to get of a queue, or of its offsets below this one."""
        queue = self.topics[topic].queues[queue_id]
        names = [name for offset, name in sorted(queue.placed.items()) if below is None or offset < below]
        names += sorted(queue.due - set(names)) if below is None else []
        return self.not_done(group, names)

    def not_done(self, group, names):
        return [name for name in names if name not in self.groups[group].done and not self.may_be_missing(name)]

    def add_group(self, name):
        self.groups[name] = Group()
        self.finish(name, self.lost_groups.pop(name, ()))

    def lose_group(self, name):
        self.lost_groups[name] = self.groups.pop(name).ever_done

    def finish(self, group, names):
        self.groups[group].done.update(names)
        self.groups[group].ever_done.update(names)

    def snapshot(self):
        return copy.deepcopy((self.topics, self.groups, self.has_deleted))

    def restore(self, snapshot):
        """The store is replaced by a backup. Consumers keep what they have got."""
        later, self.topics, groups, self.has_deleted = self.topics, *snapshot
        kept = set().union(*(topic.names() for topic in self.topics.values()))
        self.condemn(set().union(*(topic.names() for topic in later.values())) - kept, "is not in the backup")
        for name in groups.keys() & self.groups.keys():
            groups[name].ever_done |= self.groups[name].ever_done
        for name in self.groups.keys() - groups.keys():
            self.lose_group(name)
        self.groups = groups
        self.lose_resets()

    def lose(self, names):
        """The log has lost its tail with these messages. What waited may be delivered again at another offset."""
        self.lost |= {name for name in names if not self.messages[name].is_cut}
        for name in names:
            self.messages[name].is_cut = True
        for topic in self.topics.values():
            lost = topic.names() & names
            self.condemn(lost, "was lost with the tail of the log")
            topic.lost |= lost
            for queue in topic.queues:
                unplaced = lost | queue.due | queue.possible
                queue.placed = {offset: name for offset, name in queue.placed.items() if name not in unplaced}
                queue.due -= lost
                queue.possible -= lost
            topic.halves = [name for name in topic.halves if name not in lost]
            topic.lite = {lite: [name for name in names if name not in lost] for lite, names in topic.lite.items()}
        self.lose_resets()

    def sent_again(self, message, mark):
        """A lost message is in the log again. mark: None if that is not certain."""
        self.lost.remove(message.name)
        self.topics[message.topic].lost.discard(message.name)
        message.position, message.mark = mark and mark.begin, mark
        message.is_cut = message.is_replicated = False
        if message.lite:
            self.topics[PARENT].lite.setdefault(message.lite, []).append(message.name)

    def lose_resets(self):
        """The broker may be back at any earlier committed offset."""
        for group in self.groups.values():
            group.done = set(group.ever_done)
