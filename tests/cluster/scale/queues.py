"""A broker with many consume queues keeps their newest entries in memory, and maps few of their files."""

import json
import sys
from pathlib import Path

from tests import harness
from tests.harness import Broker, case, remoting, wait_for
from tests.harness.pair import EXPIRING, SEGMENT, expire_all_but_the_last_segment, succeeds

QUEUES, ENTRY_BYTES = 100, 20
MANY_TOPICS = 5  # With so many queues, the entries wait for a checkpoint.
NO_CHECKPOINT = {"queue_flush_thorough": "1h", "scrub_rate": "0B"}


def queues_of(topics):
    return [(f"Wide{n}", queue) for n in range(topics) for queue in range(QUEUES)]


def send_to_all(broker, topics, offset):
    with broker.client() as c:
        requests = [
            c.start(remoting.SEND, c.send_header(topic, queue), f"{queue} {offset}".encode())
            for topic, queue in queues_of(topics)
        ]
        for sent in map(c.wait, requests):
            assert (sent.code, sent.ext.get("queueOffset")) == (0, str(offset)), sent


def wide_broker(ctx, topics, config=None):
    """Each of its queues has three messages."""
    broker = Broker(ctx, None, config=config)
    broker.config["storage"]["options"].update(NO_CHECKPOINT)
    broker.start()
    for n in range(topics):
        broker.create_topic(f"Wide{n}", QUEUES)
    for offset in range(3):
        send_to_all(broker, topics, offset)
    return broker


def unwritten(broker):
    """Returns the topics of the queues whose third entry is not in their file."""
    files = Path(broker.store, "consumequeue").glob("Wide*/*/*")
    return [path.parts[-3] for path in files if not any(path.read_bytes()[2 * ENTRY_BYTES : 3 * ENTRY_BYTES])]


@case("few-are-written")
def few_are_written(ctx):
    """A small broker's entries reach their files without a checkpoint."""
    broker = wide_broker(ctx, 1)
    wait_for("all entries are written", lambda: not unwritten(broker))


@case("killed")
def killed(ctx):
    """The store tool and the next start find the messages whose entries were only in memory."""
    broker = wide_broker(ctx, MANY_TOPICS)
    assert Path(f"/proc/{broker.pid}/maps").read_text().count("/consumequeue/") <= 256
    broker.kill()
    topic = unwritten(broker)[0]
    dumped = succeeds(harness.tool("--json", "store", "dump", "messages", broker.store, "-t", topic))
    bodies = [f"{queue} {offset}" for queue in range(QUEUES) for offset in range(3)]
    assert [json.loads(line)["body"] for line in dumped.splitlines()] == bodies
    send_to_all(broker.start(), MANY_TOPICS, 3)
    with broker.client() as c:
        assert [r.body.decode() for queue in range(QUEUES) for r in c.read_queue(topic, queue)[:3]] == bodies


@case("expired-then-killed")
def expired_then_killed(ctx):
    """No offset is given twice if retention deletes the records of entries that were only in memory."""
    broker = wide_broker(ctx, MANY_TOPICS, EXPIRING)
    broker.create_topic("Large", 1)
    with broker.client() as c:
        assert all(c.send("Large", bytes(SEGMENT // 3), 0).code == 0 for _ in range(4))
    assert unwritten(broker)
    expire_all_but_the_last_segment(broker)
    broker.kill()
    with broker.start().client() as c:
        assert {c.offset(remoting.MAX_OFFSET, *queue) for queue in queues_of(MANY_TOPICS)} == {3}


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
