"""The lines where little input makes much work: messages that are due together, and compressed batches."""

import math
import random
import struct
import time

from tests.bench.common import Failure, clusters
from tests.bench.compare.machine import cpu_seconds
from tests.harness import done, packed, remoting
from tests.harness.servers import topic_fields

from .cold import SOON
from .results import Figure, Figures, count
from .sites import PATIENCE, QUEUES, RemotingSite, Tenon

NO_MATCH = (19, 20)


def due(site: RemotingSite) -> Figures:
    """A trial warms the timer up, and shows how far ahead the due time must be."""
    total = site.scaled(300_000, 10)
    site.create("Trial")
    site.create("Due")
    trial = site.send("Trial", count=total // 10, window=256, **SOON)
    site.audit("Trial")
    second = math.ceil(time.time() + 13 * trial["ns"] / 1e9 + 3)
    site.send("Due", count=total, window=256, property="TIMER_DELIVER_MS", value=1000 * second)
    if time.time() > second - 0.2:
        raise Failure("the messages were due before all were sent")
    with site.client() as c:

        def delivered() -> int:
            return sum(c.offset(remoting.MAX_OFFSET, "Due0", queue) for queue in range(QUEUES))

        time.sleep(max(0, second - time.time()))
        clusters.wait_for("all are delivered", lambda: delivered() >= total, PATIENCE, 0.2)
        stored = [
            remoting.records(done(c.pull("Due0", queue, offset, 1)).body)[0].stored / 1000
            for queue in range(QUEUES)
            if (end := c.offset(remoting.MAX_OFFSET, "Due0", queue))
            for offset in (0, end - 1)
        ]
    yield Figure("the first is late by, s", min(stored) - second)
    yield Figure("the last is late by, s", max(stored) - second)
    site.audit("Due")


def send_batch(c: remoting.Client, topic: str, queue: int, bodies: list[bytes]) -> int:
    """Returns the compressed size. The tags alternate, so that a filter has to look into the batch."""
    entries = b"".join(
        struct.pack(">5i", 28 + len(body), 0, 0, 0, len(body)) + body + b"\0\6TAGS\1%d" % (i % 2)
        for i, body in enumerate(bodies)
    )
    frame = packed.zstd(entries)
    done(packed.send(c, c.send_header(topic, queue, batch=True), entries, "zstd", frame))
    return len(frame)


def batches(site: Tenon) -> Figures:
    """A consumer takes the queues in turn, and each holds one batch."""
    each = 32 * site.scaled(189)
    with site.client() as c:
        for queues in (16, 20):
            topic, rng = f"Batches{queues}", random.Random(queues)
            done(c.call(remoting.UPDATE_TOPIC, dict(topic_fields(topic, queues), attributes=packed.ATTRIBUTES)))
            bodies = [[rng.randbytes(32).hex().encode() * 2 for _ in range(each)] for _ in range(queues)]
            for queue in range(queues):
                send_batch(c, topic, queue, bodies[queue])
            clusters.wait_for("the batches can be read", lambda: c.offset(remoting.MAX_OFFSET, topic, queues - 1))
            before = cpu_seconds([site.pid])
            pulled = {(q, at): done(c.pull(topic, q, at)) for at in range(0, each, 32) for q in range(queues)}
            cpu = cpu_seconds([site.pid]) - before
            yield Figure(f"{queues} queues: broker's µs a message", cpu * 1e6 / (queues * each))
            for (queue, at), response in pulled.items():
                if [record.body for record in remoting.records(response.body)] != bodies[queue][at : at + 32]:
                    raise Failure(f"queue {queue} of {topic} has other messages from offset {at} on")


def filtered(site: Tenon) -> Figures:
    bodies, total = [bytes(2**17)] * 15, site.scaled(64)
    with site.client() as c:
        done(c.call(remoting.UPDATE_TOPIC, dict(topic_fields("Zeros", 1), attributes=packed.ATTRIBUTES)))
        yield count("compressed, kB", sum(send_batch(c, "Zeros", 0, bodies) for _ in range(total)) / 1e3)
        end = total * len(bodies)
        clusters.wait_for("the batches can be read", lambda: c.offset(remoting.MAX_OFFSET, "Zeros", 0) == end)
        before = cpu_seconds([site.pid])
        response = c.pull("Zeros", 0, 0, expression="absent")
        yield Figure("broker's ms", (cpu_seconds([site.pid]) - before) * 1000)
        if response.code not in NO_MATCH:
            raise Failure(f"a pull that nothing matches got code {response.code}: {response.remark}")
        yield count("messages passed, MiB", int(response.ext["nextBeginOffset"]) * len(bodies[0]) / 2**20)
