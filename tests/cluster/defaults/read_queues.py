"""A queue stays readable while it takes sends or holds a message."""

import json
import sys
from pathlib import Path

from tests.harness import case, done, main, remoting, topic_fields, wait_for
from tests.harness.guarded import position
from tests.harness.pair import EXPIRING, TOPIC, expire_all_but_the_last_segment
from tests.harness.pop_client import Consumer, send, texts
from tests.harness.raft_group import Group
from tests.tool.support import Site

COMMIT = 8
QUICK = {"retention": {"round_ms": 100}}


def fields_for(write, read, topic=TOPIC, **more):
    """As mqadmin updateTopic sends them."""
    return {**topic_fields(topic, read), "writeQueueNums": write, **more}


def set_counts(broker, *args, **more):
    done(broker.call(remoting.UPDATE_TOPIC, fields_for(*args, **more)))


def counts(broker, topic=TOPIC):
    config = broker.topics()[topic]
    return config["writeQueueNums"], config["readQueueNums"]


def wait_routed(namesrv, write, read):
    def routed():
        queues = (c.route(TOPIC) or {}).get("queueDatas", ())
        return [(q["writeQueueNums"], q["readQueueNums"]) for q in queues] == [(write, read)]

    with namesrv.client() as c:
        wait_for(f"the route has {write} write and {read} read queues", routed)


def read(broker, queue):
    with broker.client() as c:
        return texts(c.read_queue(TOPIC, queue))


@case("fewer-queues")
def fewer_queues(ctx):
    """The surplus queues are served and counted, and close when retention has emptied them."""
    site = Site(ctx, config=EXPIRING)
    broker = site.broker
    set_counts(broker, 16, 16)
    for queue in (0, 11, 15):
        send(broker, [queue], TOPIC, queue)
    done(broker.call(remoting.UPDATE_OFFSET, {"consumerGroup": "g", "topic": TOPIC, "queueId": 0, "commitOffset": 1}))
    set_counts(broker, 8, 8)
    assert counts(broker) == (8, 16)
    wait_routed(site.namesrv, 8, 16)
    assert read(broker, 15) == ["15"]
    popper = Consumer(broker, "pops", TOPIC)
    assert sorted(texts(popped := popper.take(3))) == ["0", "11", "15"]
    popper.ack(*popped)
    assert site.json("topic", "show", TOPIC)["messages"] == 3 and site.json("group", "show", "g")["lag"] == 2

    site("topic", "create", TOPIC, "--type", "normal")  # repeats the counts that it sees
    broker.kill()
    send(broker.start(), ["x" * 100_000] * 3, TOPIC)
    send(broker, ["by an old route"], TOPIC, 11)
    expire_all_but_the_last_segment(broker)
    wait_routed(site.namesrv, 8, 12)
    send(broker, ["x" * 100_000] * 3, TOPIC)
    expire_all_but_the_last_segment(broker)
    wait_routed(site.namesrv, 8, 8)


@case("more-write-than-read-queues")
def more_write_than_read(ctx):
    """By a request, by definitions and from an older store."""
    site = Site(ctx, config=QUICK)
    broker = site.broker
    set_counts(broker, 8, 4)
    send(broker, ["m"], TOPIC, 7)
    assert counts(broker) == (8, 8) and read(broker, 7) == ["m"]

    definitions = b"topics.Defined = { queues = 8, read_queues = 4 }"
    applied = site("apply", "-", stdin=definitions)
    assert "stays readable" in applied.out + applied.err and counts(broker, "Defined") == (8, 8), applied
    assert "from 8 to 4" not in site("apply", "-", "--dry-run", stdin=definitions).out

    broker.stop()
    file = Path(broker.store, "config", "topics.json")
    table = json.loads(file.read_text())
    table["topicConfigTable"][TOPIC]["readQueueNums"] = 4
    file.write_text(json.dumps(table))
    broker.start()
    wait_routed(site.namesrv, 8, 8)
    assert read(broker, 7) == ["m"]


@case("waiting-messages")
def waiting_messages(ctx):
    """An empty queue closes at once, and opens again when a half or a scheduled message arrives."""
    site = Site(ctx, config=QUICK)
    broker = site.broker
    set_counts(broker, 4, 4)
    with broker.client() as c:
        half = done(c.send(TOPIC, b"half", 2, {"TRAN_MSG": "true", "PGROUP": "p"}))
        set_counts(broker, 1, 1)
        assert counts(broker) == (1, 1)
        end = {"producerGroup": "p", "tranStateTableOffset": 0, "commitLogOffset": position(half), "msgId": "id"}
        done(c.call(remoting.END_TRANSACTION, {**end, "commitOrRollback": COMMIT}))
        wait_routed(site.namesrv, 1, 3)
        assert read(broker, 2) == ["half"]

        set_counts(broker, 4, 4)
        done(c.send(TOPIC, b"scheduled", 3, {"TIMER_DELAY_SEC": 1}))
        set_counts(broker, 1, 1)
        wait_routed(site.namesrv, 1, 4)
        assert read(broker, 3) == ["scheduled"]


@case("the-tool-closes-what-is-consumed")
def tool_closes(ctx):
    site = Site(ctx, config=QUICK)
    broker = site.broker
    set_counts(broker, 2, 2)
    send(broker, ["m"], TOPIC, 1)
    set_counts(broker, 1, 1)
    wait_routed(site.namesrv, 1, 2)
    site("consume", "-t", TOPIC, "-g", "g", "-n", 1)
    site("topic", "create", TOPIC, "--queues", 1, "--quiet", "0s")
    set_counts(broker, 1, 1)  # would open them, if the topic still counted them as its own
    assert counts(broker) == (1, 1)


@case("failover")
def failover(ctx):
    """The next master opens the queue."""
    group = Group(ctx, config=QUICK).form()
    old = group[group.leader()]
    with old.client() as c:
        half = done(c.send(TOPIC, b"half", 3, {"TRAN_MSG": "true", "PGROUP": "p"}))
    group.call(remoting.UPDATE_TOPIC, fields_for(1, 1))
    old.kill()
    end = {"producerGroup": "p", "tranStateTableOffset": 0, "commitLogOffset": position(half), "msgId": "id"}
    group.call(remoting.END_TRANSACTION, {**end, "commitOrRollback": COMMIT})
    wait_for("all nodes read it", lambda: all(counts(group[i]) == (1, 4) for i in group.running()))
    assert read(group[group.leader()], 3) == ["half"]


if __name__ == "__main__":
    sys.exit(main(__doc__))
