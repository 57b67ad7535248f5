"""Delayed, scheduled, transactional and retried messages are stored, and responded to, byte for byte as by release
1.0.1.

Left out are what differs between two runs (times, ports, positions in the log) and the properties MSG_REGION,
TRACE_ON and TENON_ROLLED_BACK, which that release does not store. With TENON_RECORD=1 and --bin of that release, the
expected data is written.
"""

import base64
import json
import os
import re
import sys
from pathlib import Path

from tests import harness
from tests.harness import case, remoting, wait_for

SOURCE = Path(__file__).resolve().parent.parent.parent
EXPECTED = SOURCE / "tests" / "data" / "release-1.0.1" / "messages.json"
COMMIT, ROLLBACK = 8, 12
SCHEDULE, TIMER, HALF, OP = (
    "SCHEDULE_TOPIC_XXXX",
    "rmq_sys_wheel_timer",
    "RMQ_SYS_TRANS_HALF_TOPIC",
    "RMQ_SYS_TRANS_OP_HALF_TOPIC",
)
QUEUES = [
    ("T", 0),
    ("T", 1),
    ("%RETRY%G", 0),
    ("%DLQ%G", 0),
    (SCHEDULE, 0),
    (SCHEDULE, 2),
    (TIMER, 0),
    (HALF, 0),
    (OP, 0),
    ("TRANS_CHECK_MAX_TIME_TOPIC", 0),
]
CONFIG = {
    "send": {"message_delay_level": "0s 1h 2h"},
    "timer": {"recall_message": True},
    "txn_check": {
        "plugin": "tenon.txn.default",
        "options": {"interval": "1s", "timeout": "1h", "reserved": "876000h", "max_checks": 1},
    },
}


def masked(text):
    text = re.sub(r"7F000001[0-9A-F]{24}", "<id>", text)
    return re.sub(r"(?<!\d)\d{13}(?!\d)", "<time>", text)


def describe(record, names):
    """Every byte of a record, but for its lengths, which follow from the rest."""
    newer = ("MSG_REGION\x01", "TRACE_ON\x01", "TENON_ROLLED_BACK\x01")
    properties = [p for p in record.property_text.split("\x02") if not p.startswith(newer)]
    return {
        "magic": record.magic,
        "crc": record.crc,
        "topic": record.topic,
        "queue": record.queue,
        "offset": record.offset,
        "flag": record.flag,
        "sys_flag": record.sys_flag,
        "born": record.born if record.born == remoting.BORN else "<time>",
        "hosts": [host.rsplit(":", 1)[0] for host in (record.born_host, record.store_host)],
        "born_here": record.born_host == record.store_host,
        "reconsume": record.reconsume,
        "prepared": names[record.prepared] if record.prepared > 0 else record.prepared,
        "body": record.stored_body.decode(),
        "properties": masked("|".join(properties).replace("\x01", "=")),
    }


class Script:
    """One step at a time, so that the order in each queue is fixed."""

    def __init__(self, client):
        self.c, self.responses = client, {}

    def note(self, name, response):
        fields = dict(response.ext)
        # These fields of RocketMQ 5 were added after the recording.
        if response.code == remoting.CHECK_BACK:
            assert (fields.pop("bname"), fields.pop("topic")) == ("broker-a", "T")
        elif "queueOffset" in fields:
            assert fields.pop("transactionId") == name
        if handle := fields.get("recallHandle"):
            fields["recallHandle"] = base64.urlsafe_b64decode(handle).decode()
        self.responses[name] = [response.code, response.remark, [masked(f"{k}={v}") for k, v in fields.items()]]
        return response

    def send(self, name, topic="T", queue=1, sys_flag=0, times=0, **properties):
        header = self.c.send_header(
            topic,
            queue,
            {"KEYS": "k", "TAGS": "t", **properties, "UNIQ_KEY": name, "WAIT": "true"},
            sys_flag,
            7,
            "P",
            born=remoting.BORN,
        )
        return self.note(name, self.c.call(remoting.SEND, header | {"j": times}, name.encode()))

    def half(self, name, outcome=None, **properties):
        sent = self.send(name, sys_flag=4, TRAN_MSG="true", PGROUP="P", **properties)
        if outcome:
            self.note(
                f"end of {name}",
                self.c.call(
                    remoting.END_TRANSACTION,
                    {
                        "producerGroup": "P",
                        "tranStateTableOffset": sent.ext["queueOffset"],
                        "msgId": name,
                        "commitLogOffset": position(sent),
                        "commitOrRollback": outcome,
                    },
                ),
            )
        return sent

    def send_back(self, name, sent, level):
        self.note(
            name,
            self.c.call(
                remoting.SEND_BACK,
                {"offset": position(sent), "group": "G", "delayLevel": level, "maxReconsumeTimes": 5},
            ),
        )

    def until(self, name, topic="T", queue=1):
        def there():
            known = self.c.call(remoting.MAX_OFFSET, {"topic": topic, "queueId": queue}).ext.get("offset", "0") != "0"
            return known and name.encode() in [r.stored_body for r in self.c.read_queue(topic, queue)]

        wait_for(f"{name} is in {topic}", there)


def position(response):
    return int(response.ext["msgId"][16:], 16)


def delays_and_retries(s):
    plain = s.send("plain", queue=0)
    s.send("delayed", DELAY=1, TIMER_DELAY_SEC=5, REAL_TOPIC="Forged", REAL_QID=3)
    s.until("delayed")
    s.send("beyond-the-levels", DELAY=99)
    s.send("level-zero", DELAY=0)
    s.send("level-no-number", DELAY="x")
    s.send("prepared-with-level", sys_flag=4, DELAY=2)
    s.send_back("retry", plain, 1)
    s.until("plain", "%RETRY%G", 0)
    s.send_back("later-retry", plain, 0)
    s.send_back("dead-letter", plain, -1)
    s.send("own-retry", "%RETRY%G", 0, times=1, DELAY=1, TRAN_MSG="true")
    s.until("own-retry", "%RETRY%G", 0)
    s.send("own-dead-letter", "%RETRY%G", 0, times=16, DELAY=3)


def timers(s):
    s.send("scheduled", TIMER_DELAY_MS=300)
    s.until("scheduled")
    s.send("overdue", TIMER_DELIVER_MS=5)
    s.send("delivered-before", TIMER_OUT_MS=5)
    s.send("beyond-the-horizon", TIMER_DELAY_SEC=10**9)
    far = s.send("recalled", TIMER_DELAY_SEC=3600)
    s.note(
        "recall",
        s.c.call(remoting.RECALL, {"topic": "T", "recallHandle": far.ext["recallHandle"], "producerGroup": "P"}),
    )
    s.note("recall of nothing", s.c.call(remoting.RECALL, {"topic": "T", "recallHandle": "x"}))


def transactions(s, broker):
    s.half("committed", COMMIT, DELAY=2, TRANSACTION_CHECK_TIMES=9, TRAN_PREPARED_QUEUE_OFFSET=0)
    rolled_back = s.half("rolled-back", ROLLBACK)
    s.half("committed-for-later", COMMIT, TIMER_DELAY_MS=300)
    s.until("committed-for-later")
    s.half("half-beyond-the-horizon", TIMER_DELAY_SEC=10**9)
    s.half("undecided", CHECK_IMMUNITY_TIME_IN_SECONDS=0)
    with broker.client() as producer:
        producer.start(
            remoting.HEARTBEAT, body=json.dumps({"clientID": "p", "producerDataSet": [{"groupName": "P"}]}).encode()
        )
        while (asked := producer.read()).code != remoting.CHECK_BACK:
            pass
        shown = describe(remoting.Record(asked.body), {})
        s.note("check-back", asked._replace(ext={**asked.ext, "commitLogOffset": "<position>"}, remark=shown))
        s.until("undecided", "TRANS_CHECK_MAX_TIME_TOPIC", 0)
    s.until("4", OP, 0)
    s.note("resume", s.c.call(remoting.RESUME_CHECK, {"msgId": rolled_back.ext["msgId"]}))


@case("stored-bytes")
def stored_bytes(ctx):
    """Each kind of message that a feature handles, from its send to its delivery."""
    broker = harness.Broker(ctx, None, config=CONFIG).start()
    broker.create_topic("T", 2)
    with broker.client() as c:
        s = Script(c)
        delays_and_retries(s)
        timers(s)
        transactions(s, broker)
        queues = {f"{topic} {queue}": c.read_queue(topic, queue) for topic, queue in QUEUES}
    names = {r.physical: f"{queue} {r.offset}" for queue, records in queues.items() for r in records}
    found = {f"response to {name}": response for name, response in s.responses.items()}
    found |= {names[r.physical]: describe(r, names) for records in queues.values() for r in records}
    if os.environ.get("TENON_RECORD") == "1":
        EXPECTED.write_text(
            "{\n" + ",\n".join(f"{json.dumps(key)}: {json.dumps(value)}" for key, value in found.items()) + "\n}\n"
        )
    # That release ignored a delay beside TIMER_OUT_MS. It counts now, so the script leaves it out.
    expected = json.loads(EXPECTED.read_text().replace("TIMER_DELAY_SEC=60|TIMER_OUT_MS=5", "TIMER_OUT_MS=5"))
    for key in expected | found:
        assert found.get(key) == expected.get(key), (key, found.get(key), expected.get(key))


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
