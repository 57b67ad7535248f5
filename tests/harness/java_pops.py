"""These functions store in a Tenon broker the records by which RocketMQ 5 remembers its pops."""

import json
import time
from pathlib import Path

from tests.harness.remoting import done

REVIVE = "rmq_sys_REVIVE_LOG_DefaultCluster"


def with_revive_topic(broker):
    """The broker restarts, because no request can create a system topic."""
    broker.stop()
    file = Path(broker.store, "config/topics.json")
    table = json.loads(file.read_text())
    table["topicConfigTable"][REVIVE] = {"topicName": REVIVE, "readQueueNums": 1, "writeQueueNums": 1, "perm": 6}
    file.write_text(json.dumps(table))
    return broker.start()


def note_pop(broker, group, first, count, invisible_ms, acknowledged=()):
    """The pop is of queue 0 of the topic T. Its records wait in the timer for at least ten minutes."""
    pop = {"c": group, "t": "T", "q": 0, "so": first, "pt": time.time_ns() // 1_000_000}
    records = [("ck", {"n": count, "it": invisible_ms}), *(("ack", {"ao": offset}) for offset in acknowledged)]
    with broker.client() as c:
        for tag, members in records:
            properties = {"TAGS": tag, "TIMER_DELAY_MS": max(invisible_ms, 600_000)}
            done(c.send(REVIVE, json.dumps(pop | members).encode(), 0, properties))
    broker.wait_dispatched()
