"""A mock of a distant bucket, which works in every build: a broker's requests to its directory are delayed, held and
counted."""

import collections
import contextlib
import os
import pathlib
import struct

from tests.harness import remoting
from tests.harness.pair import inject_faults
from tests.harness.remoting import done

Request = collections.namedtuple("Request", "verb bytes path")


class SlowBucket:
    """For a broker that starts afterwards."""

    def __init__(self, broker, request_ms=0):
        inject_faults(broker, "slow_bucket_shim.c")
        broker.env["REQUEST_MS"] = str(request_ms)
        self.folder = pathlib.Path(broker.folder)
        self.forget()

    def forget(self):
        (self.folder / "requests").write_text("")

    def requests(self, verb, part=""):
        """Since forget(). The verb HANGS gives those that were held."""
        lines = (line.split(" ", 2) for line in (self.folder / "requests").read_text().split("\n")[:-1])
        return [Request(v, int(size), path) for v, size, path in lines if v == verb and part in path]

    @contextlib.contextmanager
    def holding(self, verb, part):
        (switch := self.folder / f"{verb}-hangs").write_text(part)
        try:
            yield
        finally:
            switch.unlink()


def batch_of(keys, size=1024):
    """The body of a batch, with a message for each key. Half of each message's body is random."""

    def entry(key):
        text = remoting.properties({"UNIQ_KEY": os.urandom(16).hex().upper(), "KEYS": key}).encode()
        head = struct.pack(">iiiii", 22 + size + len(text), 0, 0, 0, size)
        return head + os.urandom(size // 2) + bytes(size - size // 2) + struct.pack(">h", len(text)) + text

    return b"".join(map(entry, keys))


def send_batch(client, topic, queue, body):
    return done(client.call(remoting.SEND_BATCH, client.send_header(topic, queue, batch=True), body))


def replay_in_turns(broker, topic, queues):
    """Yields all records of the topic as a consumer gets them that pulls from each queue in turn."""
    with broker.client() as c:
        ends = {queue: c.offset(remoting.MAX_OFFSET, topic, queue) for queue in range(queues)}
        at = dict.fromkeys(ends, 0)
        while ends := {queue: end for queue, end in ends.items() if at[queue] < end}:
            for queue in ends:
                answer = done(c.pull(topic, queue, at[queue]))
                at[queue] = int(answer.ext["nextBeginOffset"])
                yield from remoting.records(answer.body)
