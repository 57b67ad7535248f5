"""What producers, consumers and operators do. A step is a line such as `send A 0 plain 3`.

Any list of steps is a valid sequence, which shrinking relies on. A step creates the topic or consumer group that it
names, and starts nodes if there is no master. One that makes no sense at its place does nothing.
"""

import collections
import functools
import math
import shutil
import time
from pathlib import Path

from tests.cluster.model import harms, roles
from tests.cluster.model.consumers import LITE_TOPICS
from tests.cluster.model.findings import expect
from tests.cluster.model.model import ARCHIVED, COMPACTED, PARENT, RETENTIONS
from tests.cluster.model.nodes import DERIVED, KEPT_HOURS, table
from tests.cluster.model.producer import WAITING
from tests.cluster.model.shapes import SIZES
from tests.cluster.model.standby import Standby
from tests.harness import remoting, topic_fields
from tests.harness.pair import SEGMENT, kill_in_doubt, lose_tail

# The values of each kind of argument, the simplest first.
VALUES = {
    "topic": ("A", "B", "Batches", ARCHIVED, PARENT, COMPACTED),
    "retention": tuple(RETENTIONS),
    "queue": (0, 1),
    "kind": ("plain", "batch", "large", *WAITING, "distant"),
    "count": (1, 2, 3, 5, 8, 13),
    "lite": LITE_TOPICS,
    "outcome": ("commit", "rollback"),
    "group": ("pull", "pull2", "pop"),
    "target": ("start", "end"),
    "width": (2, 1),
    "node": (1, 2, 3),
    "shape": tuple(SIZES),
    "how": ("promote", "id"),
    "option": ("multi_dispatch", "flush", "queue_ext"),
    "clock": ("right", "ahead", "behind"),
    "harm": tuple(harms.HARMS),
    "microseconds": (0, 300, 3000),
}
SETTINGS = {"multi_dispatch": (True, False), "flush": ("sync", "async"), "queue_ext": (False, True)}
Operation = collections.namedtuple("Operation", "function arguments weight on_nodes")
OPERATIONS = {}


def operation(arguments="", weight=1, on_nodes=False):
    """weight: how often it is drawn. From 4 on, every seed has an operation of clients."""

    def register(function):
        OPERATIONS[function.__name__.replace("_", "-")] = Operation(function, arguments.split(), weight, on_nodes)
        return function

    return register


node_operation = functools.partial(operation, on_nodes=True)


def parse(text):
    """Steps between semicolons."""
    steps = [tuple(int(w) if w.isdigit() else w for w in line.split()) for line in text.split(";") if line.strip()]
    for name, *values in steps:
        if name not in OPERATIONS:
            raise ValueError(f"{name} is none of the operations {list(OPERATIONS)}")
        kinds = OPERATIONS[name].arguments
        if len(values) != len(kinds) or any(value not in VALUES[kind] for value, kind in zip(values, kinds)):
            raise ValueError(f"{name} takes {[VALUES[kind] for kind in kinds]}, not {values}")
    return steps


def text_of(steps):
    return "; ".join(" ".join(map(str, step)) for step in steps)


def perform(world, step):
    name, *values = step
    kinds = OPERATIONS[name].arguments
    if OPERATIONS[name].on_nodes:
        world.site.call_off_interruption()
    OPERATIONS[name].function(world, *(world.site.nodes[v] if k == "node" else v for k, v in zip(kinds, values)))
    world.site.note_clocks()
    world.site.attend()


# --- Topics


@operation("topic queue kind count", weight=6)
def send(w, topic, queue, kind, count):
    """To the parent of the lite topics, the queue also chooses the lite topic."""
    if topic == PARENT:
        if w.has_lite_topics():
            w.producer.send(PARENT, queue % w.topic(PARENT).width, "lite", count, LITE_TOPICS[queue])
        return
    messages = w.producer.send(topic, queue % w.topic(topic).width, kind, count)
    w.transactions += messages if kind == "half" else []


@operation("outcome")
def end_transactions(w, outcome):
    while w.transactions:
        w.producer.end_transaction(w.transactions.pop(0), outcome)


@operation()
def wait(w):
    if not w.clocks_were_wrong:
        w.wait_until_due()


@operation("topic width")
def create(w, topic, width):
    """Or shrink, or widen."""
    if w.topic(topic).width != width and topic != COMPACTED:
        w.producer.put_topic(topic, width)


@operation("topic", weight=3)
def delete(w, topic):
    if topic in w.model.topics:
        w.delete_topic(topic)


@operation("lite")
def delete_lite(w, name):
    if PARENT in w.model.topics and w.model.topics[PARENT].lite.get(name) and w.has_lite_topics():
        fields = {"topic": PARENT, "liteTopics": name}
        if w.site.call(remoting.DELETE_LITE, fields, codes=(0, 1)).code:
            w.gather()  # a master that has not heard from every member asks for that
            w.site.call(remoting.DELETE_LITE, fields)
        w.losses.note_deletion(PARENT, name)
        w.model.delete_lite_topic(name)


@operation()
def clean_unused(w):
    w.site.call(remoting.CLEAN_UNUSED)


# --- Consumer groups. Whatever the step says, the parent of the lite topics is read by the consumer group `lite`.


def consumer_of(w, group, topic):
    if topic != PARENT or w.has_lite_topics():
        return w.consumer("lite" if topic == PARENT else group, topic)
    return None


@operation("group topic count", weight=4)
def consume(w, group, topic, count):
    if consumer := consumer_of(w, group, topic):
        w.try_reading(lambda: (consumer.take(topic, count), consumer.settle()))


@operation("group topic count")
def hold(w, group, topic, count):
    """Neither commits nor acknowledges."""
    if consumer := consumer_of(w, group, topic):
        w.try_reading(lambda: consumer.take(topic, count))


@operation("topic", weight=2)
def retry(w, topic):
    """A consumer fails at the next message, and sends it back."""
    if topic in ("A", "B", "Batches"):
        consumer = w.consumer("pull", topic)
        consumer.last = None
        consume(w, "pull", topic, 1)
        if consumer.last and consumer.last.physical >= w.site.given_up:
            consumer.send_back()


@operation()
def settle(w):
    """All consumers commit their positions, and acknowledge what they hold."""
    for group, consumer in w.consumers.items():
        if group in w.model.groups:
            w.site.persist(consumer.settle)


@operation()
def restart_consumers(w):
    for consumer in w.consumers.values():
        consumer.forget()


@operation("group topic target")
def reset(w, group, topic, target):
    if not (consumer := consumer_of(w, group, topic)):
        return
    life = w.model.topics[topic]
    fields = {"group": consumer.group, "topic": topic, "timestamp": 0 if target == "start" else -1, "isForce": "true"}
    archive_up(w)  # a reset searches it
    w.site.call(remoting.RESET_OFFSET, fields)
    consumer.forget(topic)
    names = set().union(*(queue.names() for queue in life.queues[: None if topic == PARENT else life.width]))
    if target == "end":
        w.model.finish(consumer.group, names)
    else:
        w.model.groups[consumer.group].done -= names


@operation("group")
def delete_group(w, group):
    if group in w.model.groups:
        w.delete_group(group)


# --- Nodes


@node_operation("shape", weight=2)
def become(w, shape):
    if shape != w.site.shape:
        w.wait_repaired()
        with w.site.unattended():
            w.site.become(shape)
        w.losses.note_level()
        w.backup = None


@node_operation("node", weight=2)
def stop(w, node):
    w.halt(node)


@node_operation("node")
def kill(w, node):
    w.halt(node, "kill")


@node_operation("node", weight=0)
def start(w, node):
    w.resume(node)


@node_operation("node")
def lead(w, node):
    if node in w.site.members:
        roles.lead(w, node)


@node_operation("node")
def wipe(w, node):
    """It loses its disk while the others have everything, and comes back empty."""
    if node in w.site.members and w.site.shape != "lone":
        w.wait_repaired()
        w.gather()
        if w.site.master() is not node or any(roles.lead(w, other) for other in w.site.others(node)):
            w.gather()
            w.site.lose_disks(node)
            w.gather()


@node_operation("node")
def repair(w, node):
    if node.has_log():
        w.upgrade()
        w.wait_repaired()
        w.restart(node, node.repair)


@node_operation("node")
def rebuild(w, node, all_in_log=False):
    """It starts with nothing that is derived from its commit log. Where an expired queue ends is not: the manifest
    says that."""
    if node in w.site.members and not w.site.is_fresh:
        w.upgrade()
        w.gather()
        w.wait_deletions_logged()
        w.note_expiry()
        kept = ["manifest"] if node.first_segment() > 0 and not all_in_log else []
        w.restart(node, lambda: node.remove(*(name for name in DERIVED if name not in kept)))


@node_operation("node option", weight=2)
def toggle(w, node, option):
    usual, other = SETTINGS[option]
    w.upgrade()
    w.restart(node, lambda: node.options.update({option: other if node.options.get(option, usual) == usual else usual}))


@node_operation("node clock")
def set_clock(w, node, clock):
    w.upgrade()
    w.clocks_were_wrong |= clock != "right"
    node.set_clock(clock)


@node_operation(weight=5)
def cut(w):
    if w.site.is_pair and not w.site.is_cut:
        w.upgrade()
        w.gather()
        w.site.cut()


@node_operation("node", weight=0)
def isolate(w, node):
    """It and the other nodes no longer reach each other. An earlier partition ends."""
    if node in w.site.members and w.site.shape != "lone":
        w.site.isolate(node)


@node_operation(weight=0)
def heal(w):
    w.site.heal()


@node_operation("microseconds", weight=0)
def interrupt(w, microseconds):
    """The master dies so long after the next write is sent to it. The client tries again."""
    w.site.master().dies_after = microseconds / 1e6


@node_operation("how", weight=2)
def fail_over(w, how):
    """The master dies, whatever the others have."""
    if w.site.shape == "raft":
        w.site.master().kill()
    elif w.site.is_pair:
        w.upgrade()
        roles.fail_over(w, how)


@node_operation("node", weight=0)
def force_alone(w, node):
    if w.site.shape == "raft":
        w.upgrade()
        roles.force_alone(w, node)


def lose_power(node):
    """It loses the log that it has not flushed. Returns where that begins."""
    durable = node.status()["log"]["durable"]
    kill_in_doubt(node)
    if node.has_log():
        lose_tail(node, durable)
    return durable


@node_operation(weight=2)
def power_cut(w):
    """Of the master alone, which then starts again."""
    w.upgrade()
    node = w.site.master()
    durable = lose_power(node)
    node.start()
    if w.site.shape != "raft":
        w.losses.accept(lambda message: message.mark.end > durable)


def replica_near(w, node):
    """That node if it is a replica, or else another one."""
    replicas = w.site.others(w.site.master())
    return node if node in replicas else next(iter(replicas), None)


@node_operation("node", weight=0)
def power_cut_replica(w, node):
    w.upgrade()
    if (node := replica_near(w, node)) and node.process:
        lose_power(node)
        node.start()


@node_operation("node harm", weight=0)
def damage(w, node, harm):
    """Of a file that is not the only copy."""
    if node in w.site.members and (w.site.shape != "lone" or harm in harms.OF_DERIVED_FILES):
        w.upgrade()
        w.wait_repaired()
        w.gather()
        w.restart(node, lambda: harms.HARMS[harm](w, node))


def replica_to_shorten(w, node):
    """All members get several segments. Only one member at a time lacks old ones."""
    if w.site.shape == "lone":
        return None
    w.upgrade()
    w.wait_repaired()
    w.gather()
    w.producer.probe("large", 6)
    w.gather()
    node = replica_near(w, node)
    if any(other.is_short for other in w.site.others(node)):
        return None
    node.is_short = True
    return node


@node_operation("node", weight=0)
def trim(w, node):
    """The operator deletes a replica's oldest segment, as the manual describes."""
    if node := replica_to_shorten(w, node):
        w.restart(node, lambda: harms.delete_oldest_segment(node))


@node_operation(weight=0)
def back_up(w):
    """Of a lone broker that has everything in its store."""
    if w.site.shape == "lone" and not w.site.bucket:
        node = w.site.master()
        shutil.rmtree(copy := Path(node.folder, "backup"), ignore_errors=True)
        w.restart(node, lambda: shutil.copytree(node.store, copy))
        w.backup = w.model.snapshot()


@node_operation(weight=0)
def restore(w):
    if w.backup:
        w.upgrade()
        w.restart(w.site.master(), w.site.master().restore)
        w.model.restore(w.backup)
        w.backup, w.has_lost_messages, w.producer.outcomes = None, True, []
        w.losses.note_level()


@node_operation()
def expire(w):
    """All that was sent so far leaves every log. While the archive is down, the logs only get their chance."""
    if w.clocks_were_wrong:
        return
    w.upgrade()
    w.gather()
    end = w.site.master().end()
    w.producer.probe("large", 6)  # Raft keeps the segment of its last checkpoint
    w.gather()
    w.site.given_up = math.inf
    w.site.keep_log(0)

    def expired():
        for node in w.site.members:
            node.call(remoting.DELETE_EXPIRED)
        for node in w.site.members:
            start = node.status()["log"]["min"]
            expect(start > end - end % SEGMENT, "not-expired", f"the log of {node} begins at {start}, before {end}")

    if w.site.archive_is_down:
        for _ in range(5):
            w.try_reading(expired)
            time.sleep(0.2)
    else:
        w.site.persist(expired)
    w.site.keep_log(KEPT_HOURS)
    w.site.given_up = w.site.master().end() // SEGMENT * SEGMENT


@node_operation("topic retention", weight=0)
def retain(w, topic, retention):
    if topic in (PARENT, COMPACTED):
        return
    fields = dict(topic_fields(topic, w.topic(topic).width), attributes=RETENTIONS[retention])
    w.upgrade()
    w.gather()
    w.site.call(remoting.UPDATE_TOPIC, fields)

    def known():
        values = [table(node, "topics").get(topic, {}).get("attributes", {}) for node in w.site.members]
        expect(all(one == values[0] for one in values), "behind", f"the nodes have the attributes {values}")

    w.site.persist(known)
    w.note_expiry()
    w.model.set_retention(topic, retention)
    w.losses.note_level()


@node_operation(weight=0)
def archive_down(w):
    w.upgrade()
    w.site.set_archive(down=True)


@node_operation(weight=0)
def archive_up(w):
    w.site.set_archive(down=False)


@node_operation(weight=0)
def last_release(w):
    """All nodes begin with the last release. Some steps upgrade them first."""
    if w.site.is_fresh:
        for node in w.site.nodes.values():
            node.programs = w.release()


@node_operation("node")
def upgrade(w, node):
    w.upgrade(node)


# --- A second cluster


@node_operation(weight=0)
def mirror(w):
    w.standby = w.standby or Standby(w)


@node_operation(weight=0)
def kill_mirror(w):
    if w.standby:
        w.standby.restart()


@node_operation(weight=0)
def promote_mirror(w):
    """By force. The source goes on, and is collected."""
    if w.standby:
        w.standby.promote()
