"""With the default flush mode, a broker confirms nothing that is not on its disk."""

import contextlib
import functools
import sys

from tests import harness
from tests.harness import Broker, case, disk_image, done, remoting, wait_for
from tests.harness.pair import FLUSH_DISK_TIMEOUT, OK, SERVICE_NOT_AVAILABLE, SLAVE_NOT_AVAILABLE, inject_faults
from tests.harness.pop_client import Consumer, put_group, texts
from tests.harness.workload import COMMIT, HALF

CONFIG = {"timer": {"recall_message": True}}
RETRY_LEVEL = 18


class Requests:
    """One of each kind that appends to the log. Each has a message of its own, which `name` marks."""

    def __init__(self, broker, name, stored):
        self.broker, self.name = broker, name
        with broker.client() as c:
            self.sent = c.send("Failing", name.encode(), 0)
            half = {"TRAN_MSG": "true", "PGROUP": "raw-producer", "UNIQ_KEY": name}
            self.half = c.send("Committed", name.encode(), 0, half, sys_flag=HALF)
            self.scheduled = c.send("Failing", name.encode(), 0, {"TIMER_DELAY_SEC": 3600, "UNIQ_KEY": name})
            popped = c.send("T", name.encode(), 0)
        assert [a.code for a in (self.sent, self.half, self.scheduled, popped)] == [stored] * 4
        with contextlib.closing(Consumer(broker)) as consumer:
            (self.popped,) = consumer.take(1)

    def codes(self):
        def position(response):
            return int(response.ext["msgId"][-16:], 16)

        back = {"offset": position(self.sent), "group": "G"}
        commit = {
            "producerGroup": "raw-producer",
            "tranStateTableOffset": self.half.ext["queueOffset"],
            "commitLogOffset": position(self.half),
            "commitOrRollback": COMMIT,
            "msgId": self.name,
        }
        recall = {"topic": "Failing", "recallHandle": self.scheduled.ext["recallHandle"]}
        with contextlib.closing(Consumer(self.broker)) as consumer:
            call = consumer.client.call
            return {
                "retry": call(remoting.SEND_BACK, {**back, "delayLevel": RETRY_LEVEL}).code,
                "dead letter": call(remoting.SEND_BACK, {**back, "delayLevel": -1}).code,
                "acknowledgement": consumer.by_handle(remoting.ACK, self.popped).code,
                "commit": call(remoting.END_TRANSACTION, commit).code,
                "recall": call(remoting.RECALL, recall).code,
            }

    def expect(self, code):
        codes = self.codes()
        assert codes == dict.fromkeys(codes, code), codes

    def assert_stored(self):
        with contextlib.closing(Consumer(self.broker)) as consumer:
            read = consumer.client.read_queue
            for topic, queue in (("SCHEDULE_TOPIC_XXXX", RETRY_LEVEL - 1), ("%DLQ%G", 0), ("Committed", 0)):
                assert self.name in texts(read(topic, queue)), topic
            recalled = [r.props.get("TIMER_DEL_UNIQKEY") for r in read("rmq_sys_wheel_timer", 0)]
            assert f"Failing+{self.name}" in recalled, recalled
            assert consumer.state(self.popped.offset) == "SETTLED"


def stall(ctx, plugin, stored):
    """stored: the code of a send while the disk works."""
    broker = Broker(ctx, None, plugin=plugin, config=CONFIG)
    disk, switch = disk_image.Disk(ctx).holds(broker), inject_faults(broker)
    broker.start()
    for topic in ("T", "Failing", "Committed"):
        broker.create_topic(topic, 1)
    put_group(broker)

    def cut_power():
        broker.kill()
        disk.cut()

    before = Requests(broker, "before", stored)
    before.expect(OK)
    during = Requests(broker, "during", stored)
    done(broker.call(remoting.UPDATE_CONFIG, body=b"syncFlushTimeout=100"))
    switch("disk-hangs")
    try:
        during.expect(SERVICE_NOT_AVAILABLE)
        during.expect(SERVICE_NOT_AVAILABLE)  # a repeated request finds its work done, but only in memory
        with broker.client() as c:
            codes = [c.send("Failing", b"x", 0, {"WAIT": wait}).code for wait in ("true", "false")]
        assert codes == [FLUSH_DISK_TIMEOUT] * 2, codes
        cut_power()
    finally:
        switch("disk-hangs", False)
    broker.start()
    before.assert_stored()

    done(broker.call(remoting.UPDATE_CONFIG, body=b"syncFlushTimeout=60000"))
    wait_for("the same requests are confirmed", lambda: set(during.codes().values()) == {OK})
    cut_power()
    broker.start()
    during.assert_stored()


case("stall/standalone")(functools.partial(stall, plugin=None, stored=OK))
case("stall/pair-without-replica")(
    functools.partial(stall, plugin="tenon.replication.sync", stored=SLAVE_NOT_AVAILABLE)
)

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
