"""A topic that is used, deleted and created again. Bodies are numbers."""

from tests.harness import lite_client as lite
from tests.harness import remoting
from tests.harness.pair import TOPIC, succeeds
from tests.harness.raft_group import raft


def put(broker, first, count, topic=TOPIC, queue=0):
    with broker.client() as c:
        for number in range(first, first + count):
            assert (answer := c.send(topic, str(number).encode(), queue)).code == 0, answer.remark
    broker.wait_dispatched()
    return list(range(first, first + count))


def served(broker, topic=TOPIC, queue=0):
    broker.wait_dispatched()
    with broker.client() as c:
        records = c.read_queue(topic, queue)
    assert [r.offset for r in records] == list(range(len(records)))
    return [int(r.body) for r in records]


def delete(broker, topic=TOPIC):
    assert (answer := broker.call(remoting.DELETE_TOPIC, {"topic": topic})).code == 0, answer.remark


def found_group_on(group, prepare):
    """Node 1 runs alone first, for prepare(), and then founds the group."""
    founder = group[1]
    replication = founder.config.pop("replication")
    prepare(founder.start())
    founder.stop()
    founder.config["replication"] = replication
    succeeds(raft(group.start()[1], "init"))
    group.settle()


def use_and_delete(broker):
    broker.create_topic(TOPIC)
    put(broker, 0, 100)
    put(broker, 100, 5, queue=1)
    lite.put_parent(broker)
    lite.put(broker, "a", 1, 2, 3)
    delete(broker)
    lite.delete(broker, "a")


def use_again(group):
    group.create_topic(TOPIC)
    put(group[group.leader()], 200, 30)
    lite.put(group[group.leader()], "a", 4)


def serves_only_the_new(node):
    return (served(node), served(node, queue=1), lite.stored(node, "a")) == (list(range(200, 230)), [], [4])
