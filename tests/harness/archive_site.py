"""Brokers whose segments expire on request, and a directory as their archive."""

import contextlib
import json
import os
import pathlib

from tests.harness import remoting
from tests.harness.pair import EXPIRING, SEGMENT, TOPIC, expire_to, succeeds
from tests.harness.remoting import done
from tests.harness.servers import Broker, merged, tool, topic_fields, wait_for

LONG, COMPACT = "+reserve.time=9600", "+cleanup.policy=COMPACTION"
FILLER = "Filler"
HASTY = {"merge_every": "500ms", "delete_after": "500ms"}


class Bucket:
    """Brokers reach it through a link, which leads to a plain file during an outage."""

    def __init__(self, ctx):
        self.folder = pathlib.Path(ctx.temp("archive"))
        self.files, self.location = self.folder / "files", self.folder / "bucket"
        self.files.mkdir()
        (self.folder / "down").touch()
        self._link("files")

    def _link(self, target):
        os.symlink(target, self.folder / "next")
        os.replace(self.folder / "next", self.location)

    @contextlib.contextmanager
    def outage(self, target="down"):
        self._link(target)
        yield
        self._link("files")

    def config(self, **options):
        options = {"location": str(self.location), "upload_every": "300ms", **options}
        return merged(
            EXPIRING,
            {"pull": {"slave_read": True}, "storage_wrapper": [{"plugin": "tenon.archive", "options": options}]},
        )

    def objects(self, topic=TOPIC):
        return sorted(self.files.glob(f"v1/*/*/*/topics/{topic}/*"))

    def catalogs(self):
        return sorted(self.files.glob("v1/*/*/*/catalog/*"))

    def tool(self, verb, *args, **limits):
        return tool("archive", verb, "--from", self.location, *args, **limits)

    def check(self, *args):
        succeeds(checked := self.tool("check", "--json", *args))
        return json.loads(checked.stdout)


def set_topic(broker, attributes, topic=TOPIC, queues=4):
    return broker.call(remoting.UPDATE_TOPIC, dict(topic_fields(topic, queues), attributes=attributes))


def lone(ctx, attributes=LONG, queues=4, config=None, prepare=lambda broker: None, **options):
    """A running broker with one topic; `prepared` is what prepare() has returned."""
    bucket = Bucket(ctx)
    broker = Broker(ctx, None, config=merged(bucket.config(**options), config or {}))
    broker.prepared = prepare(broker)
    done(set_topic(broker.start(), attributes, queues=queues))
    return broker, bucket


def report(broker, topic=TOPIC):
    whole = json.loads(done(broker.call(remoting.GET_RETENTION, {"topic": topic})).body)
    return dict(whole["topics"][0], problem=whole["problem"])


def roll(master, segment=SEGMENT):
    """Begins a new segment; returns where the log ended before."""
    end = master.end()
    with master.client() as c:
        wait_for(
            "a new segment",
            lambda: c.send(FILLER, bytes(100_000), 0).code == 0 and master.end() // segment > end // segment,
            every=0.01,
        )
    return end


def expire(master, *replicas, segment=SEGMENT):
    """Afterwards no local log has a message that was sent before."""
    end = roll(master, segment)
    if replicas:
        roll(master, segment)  # Raft keeps the segment of its last checkpoint
    expire_to(end, master, *replicas)


def read(broker, topic=TOPIC, queue=0):
    with broker.client() as c:
        return c.read_queue(topic, queue)


def min_offset(broker, topic=TOPIC, queue=0):
    with broker.client() as c:
        return c.offset(remoting.MIN_OFFSET, topic, queue)


def fails_with(answer, *words):
    assert answer.code in (1, 13, 14, 29) and all(word in answer.remark for word in words), (answer.code, answer.remark)


def restart(broker):
    """Empties its cache."""
    broker.stop()
    broker.start()
