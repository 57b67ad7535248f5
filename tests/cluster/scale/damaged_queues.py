"""Wiped entries in a queue that is too long to be read at a start make no consumer skip a message."""

import os
import shutil
import sys
from pathlib import Path

from tests import harness
from tests.harness import Broker, case, done, remoting, wait_for
from tests.harness.guarded import batch
from tests.harness.pair import EXPIRING, expire_to
from tests.harness.servers import merged, topic_fields

TOPIC, SEGMENT, EXPIRED, LIVE = "Long", 16 << 20, 1000, 60_000
OPTIONS = {
    "commitlog_file": "16MiB",
    "queue_file_bytes": 6_000_000,
    "checkpoint_every": "64MiB",  # A start reads 1 MiB of entries.
    "scrub_rate": "0B",
}
CONFIG = merged(EXPIRING, {"storage": {"options": OPTIONS}})


def wipe(broker, folder, at, size):
    with open(Path(broker.store, folder, TOPIC, "0", "0" * 20), "r+b") as file:
        os.pwrite(file.fileno(), bytes(size), at)


def long_queue(ctx):
    """Returns a broker with EXPIRED messages of the queue in its first segment, and LIVE in its second."""
    broker, thousand = Broker(ctx, None, config=CONFIG).start(), batch(*[{}] * 1000)
    broker.create_topic(TOPIC, 2)
    with broker.client() as c:
        done(c.send(TOPIC, thousand, 0, batch=True))
        while broker.end() < SEGMENT:
            done(c.send(TOPIC, bytes(100 << 10), 1))
        for _ in range(LIVE // 1000):
            done(c.send(TOPIC, thousand, 0, batch=True))
    return broker


def assert_begins_with_the_log(broker):
    with broker.client() as c:
        assert (first := c.offset(remoting.MIN_OFFSET, TOPIC, 0)) == EXPIRED, first
        done(c.pull(TOPIC, 0, EXPIRED))


@case("retention")
def retention(ctx):
    """Retention does not take the entries before wiped ones for expired."""
    broker = long_queue(ctx)
    broker.stop()
    wipe(broker.start(), "consumequeue", 20 * 30_000, 20 * 1000)
    expire_to(SEGMENT, broker)
    assert_begins_with_the_log(broker)


@case("retention-ends-among-them")
def at_the_minimum(ctx):
    """The queue begins with the first message that the log has, although the entries on both sides are wiped."""
    broker = long_queue(ctx)
    broker.stop()
    wipe(broker.start(), "consumequeue", 20 * (EXPIRED - 10), 20 * 20)
    expire_to(SEGMENT, broker)
    with broker.client() as c:
        for offset in (0, EXPIRED - 15, EXPIRED - 5):
            assert int(c.pull(TOPIC, 0, offset).ext.get("nextBeginOffset", 0)) <= EXPIRED
        wait_for("the minimum moves", lambda: c.offset(remoting.MIN_OFFSET, TOPIC, 0) > 0)
    assert_begins_with_the_log(broker)


@case("tag-code")
def tag_code(ctx):
    """A filter gets the message whose entry has a changed or wiped tag code, and the entry is rebuilt."""
    broker, first = long_queue(ctx), EXPIRED + LIVE
    with broker.client() as c:
        done(c.send(TOPIC, batch(*[{"TAGS": "paid"}, {"TAGS": "other"}] * 100), 0, batch=True))
        for _ in range(90):  # A start compares the entries of the last 8 MiB with the log.
            done(c.send(TOPIC, bytes(100 << 10), 1))

    def paid():
        with broker.client() as c:
            return [r.offset - first for r in remoting.records(c.pull(TOPIC, 0, first, expression="paid").body)]

    assert paid() == list(range(0, 64, 2)) and broker.runtime()["storeDamagedQueue"] == "0"
    broker.stop()
    wipe(broker, "consumequeue", 20 * (first + 2) + 19, 1)
    wipe(broker, "consumequeue", 20 * (first + 6) + 12, 8)
    assert broker.start().runtime()["storeRebuilds"] == "0"
    assert paid() == list(range(0, 64, 2))
    wait_for("both are rebuilt", lambda: broker.runtime()["storeRebuilds"] == "2")


@case("expired-and-removed")
def expired_and_removed(ctx):
    """A queue without messages keeps its file for RocketMQ, and its end through a rebuild without the manifest."""
    broker = Broker(ctx, None, config=CONFIG).start()
    broker.create_topic(TOPIC, 2)
    with broker.client() as c:
        done(c.send(TOPIC, batch({}, {}, {}), 0, batch=True))
        while broker.end() < SEGMENT:
            done(c.send(TOPIC, bytes(100 << 10), 1))
    expire_to(SEGMENT, broker)
    broker.kill()
    broker.start().stop()
    assert os.listdir(Path(broker.store, "consumequeue", TOPIC, "0"))
    assert harness.tool("store", "check", broker.store).returncode == 0
    shutil.rmtree(Path(broker.store, "consumequeue"))
    for name in ("manifest", "checkpoint"):
        os.unlink(Path(broker.store, name))
    with broker.start().client() as c:
        assert done(c.send(TOPIC, b"x", 0)).ext["queueOffset"] == "3"


@case("start")
def start(ctx):
    """A start finds the queue's first message, even if its entry is among the wiped ones."""
    broker = long_queue(ctx)
    expire_to(SEGMENT, broker)
    for first in (30_000, EXPIRED):
        broker.stop()
        wipe(broker, "consumequeue", 20 * first, 20 * 1000)
        assert_begins_with_the_log(broker.start())


@case("batch-queue")
def batch_queue(ctx):
    """A pull of a batch queue is not led past its messages, and a start rebuilds the entries."""
    broker = Broker(ctx, None, config=CONFIG).start()
    done(broker.call(remoting.UPDATE_TOPIC, topic_fields(TOPIC, 1) | {"attributes": "+queue.type=BatchCQ"}))
    with broker.client() as c:
        for _ in range(48):
            for request in [c.start(remoting.SEND, c.send_header(TOPIC, 0), b"x") for _ in range(500)]:
                done(c.wait(request))
    broker.stop()
    wipe(broker.start(), "batchconsumequeue", 46 * 12_000, 46 * 100)
    with broker.client() as c:
        pulled = c.pull(TOPIC, 0, 100)
        assert int(pulled.ext.get("nextBeginOffset", 100)) == 100 + len(remoting.records(pulled.body)), pulled.ext
    broker.stop()
    with broker.start().client() as c:
        pulled = c.pull(TOPIC, 0, 100)
        assert (pulled.code, pulled.ext.get("nextBeginOffset")) == (0, "132"), pulled.ext


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
