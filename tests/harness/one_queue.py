"""One queue of named messages, and a consumer that keeps its position in it."""

import functools
import shutil

from tests.harness import remoting
from tests.harness.pair import GROUP, TOPIC
from tests.harness.servers import case, wait_for

NOT_FOUND, OFFSET_MOVED = 19, 21
QUEUE = {"consumerGroup": GROUP, "topic": TOPIC, "queueId": 0}


def for_each(name, variants):
    def register(function):
        for variant in variants:
            case(f"{variant}/{name}")(functools.wraps(function)(functools.partial(function, variant=variant)))

    return register


def fill(broker, prefix, count):
    """Returns the bodies, once they can be read. A pair's master stores them also without its slave."""
    names = [f"{prefix}{n}" for n in range(count)]
    with broker.client() as c:
        for call in [c.start(remoting.SEND, c.send_header(TOPIC, 0), name.encode()) for name in names]:
            assert "msgId" in c.wait(call).ext
        wait_for("they can be read", lambda: [r.body.decode() for r in c.read_queue(TOPIC, 0)][-count:] == names)
    return names


class Consumer:
    """Keeps its position over any loss of its connection, as RocketMQ's clients do."""

    def __init__(self, group=GROUP, offset=0):
        self.group, self.offset = group, offset

    def join(self, connection):
        pass

    def read(self, broker):
        """The bodies up to the end of the queue."""
        read = []
        with broker.client() as c:
            self.join(c)
            for _ in range(100):
                response = c.pull(TOPIC, 0, self.offset, group=self.group)
                assert response.code in (0, NOT_FOUND, OFFSET_MOVED), (response.code, response.remark)
                read += [r.body.decode() for r in remoting.records(response.body)]
                self.offset = int(response.ext["nextBeginOffset"])
                if response.code == NOT_FOUND:
                    return read
        raise AssertionError("the consumer is sent back again and again")

    def commit(self, broker):
        return broker.call(remoting.UPDATE_OFFSET, dict(QUEUE, consumerGroup=self.group, commitOffset=self.offset))


def power_cut(broker, meanwhile):
    """Nothing that the broker writes during `meanwhile` reaches its disk."""
    broker.freeze()
    shutil.copytree(broker.store, broker.store + ".disk")
    broker.thaw()
    meanwhile()
    broker.kill()
    shutil.rmtree(broker.store)
    shutil.move(broker.store + ".disk", broker.store)
    broker.start()
