"""What producers, consumers and operators do. A step is a line such as `send A 0 plain 3`.

Any list of steps is a valid sequence, which shrinking relies on. A step creates the topic or consumer group that it
names, and starts nodes if there is no master. One that makes no sense at its place does nothing.
"""

import collections
import functools
import time

from tests.cluster.model.consumers import LITE_TOPICS
from tests.cluster.model.findings import expect
from tests.cluster.model.model import ARCHIVED, COMPACTED, PARENT, RETENTIONS
from tests.cluster.model.producer import WAITING
from tests.cluster.model.shapes import DERIVED, KEPT_HOURS, SIZES, table
from tests.cluster.model.standby import Standby
from tests.harness import lite_client, remoting, topic_fields
from tests.harness.archive_site import CLEAN_LOG, DELETE_TOPIC
from tests.harness.pair import SEGMENT, lose_tail

RESET, CLEAN_UNUSED = 222, 316
# The values of each kind of argument, the simplest first.
VALUES = {
    "topic": ("A", "B", "Batches", ARCHIVED, PARENT, COMPACTED),
    "retention": tuple(RETENTIONS),
    "queue": (0, 1),
    "kind": ("plain", "batch", "large", *WAITING),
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
}
SETTINGS = {"multi_dispatch": (True, False), "flush": ("async", "sync"), "queue_ext": (False, True)}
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
    OPERATIONS[name].function(world, *(world.site.nodes[v] if k == "node" else v for k, v in zip(kinds, values)))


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
    if topic not in w.model.topics:
        return
    w.site.call(DELETE_TOPIC, {"topic": topic})
    w.model.delete_topic(topic)
    w.has_lost_messages = True


@operation("lite")
def delete_lite(w, name):
    if PARENT in w.model.topics and w.model.topics[PARENT].lite.get(name) and w.has_lite_topics():
        fields = {"topic": PARENT, "liteTopics": name}
        if w.site.call(lite_client.DELETE, fields, codes=(0, 1)).code:
            w.gather()  # a master that has not heard from every member asks for that
            w.site.call(lite_client.DELETE, fields)
        w.model.delete_lite_topic(name)


@operation()
def clean_unused(w):
    w.site.call(CLEAN_UNUSED)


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
    w.site.call(RESET, fields)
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
        w.site.become(shape)
        w.replica_has = None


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
        w.gather()
        w.site.lead(node)


@node_operation("node")
def wipe(w, node):
    """It loses its disk while the others have everything, and comes back empty."""
    if node in w.site.members and w.site.shape != "lone":
        w.gather()
        if w.site.master() is node:
            w.site.lead(next(other for other in w.site.members if other is not node))
            w.gather()
        node.wipe()
        w.gather()


@node_operation("node")
def repair(w, node):
    if node.has_log():
        w.upgrade()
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
        kept = ["manifest"] if w.model.log_start > 0 and not all_in_log else []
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
    if w.site.shape == "async" and not w.site.is_cut:
        w.upgrade()
        w.gather()
        w.site.cut()


@node_operation("how", weight=2)
def fail_over(w, how):
    """The master dies. A pair loses what its replica lacks, and the operator creates again what the tables lack."""
    if w.site.shape == "raft":
        w.site.master().kill()
    if not w.site.is_pair:
        return
    w.upgrade()
    was_cut = w.site.is_cut
    if w.replica_has:
        w.model.lose_tail(w.replica_has)
        w.has_lost_messages = True
    elif was_cut:
        w.producer.probe()  # a replica that has this one has had its chance to hear of all before it
        w.site.level(tables=False)
        w.model.lose_resets()
    else:
        w.gather()
    w.site.fail_over(how)
    w.replica_has = None
    if was_cut:
        for topic, life in w.model.topics.items():
            w.producer.put_topic(topic, life.width)
        for group in w.model.groups:
            w.put_group(group)


@node_operation(weight=2)
def power_cut(w):
    """A lone broker loses the log that it has not flushed. The model cannot tell what that does to waiting messages."""
    if w.site.shape == "lone" and not any(name.endswith(tuple(WAITING)) for name in w.model.messages):
        w.upgrade()
        node = w.site.master()
        durable = node.status()["log"]["durable"]
        node.kill()
        lose_tail(node, durable)
        w.model.lose_log_from(durable)
        w.has_lost_messages = True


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
    w.site.keep_log(0)

    def expired():
        for node in w.site.members:
            node.call(CLEAN_LOG)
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
    if w.site.is_cut:
        w.gather()  # the cut keeps the mirror from the master too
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
