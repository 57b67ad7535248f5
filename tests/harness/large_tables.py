"""Writes large tables into the store of a broker that has not started yet."""

import json
from pathlib import Path

QUEUES = 8


def write_tables(broker, topics, groups, topics_of_group=5):
    """The topics are T0, T1 and so on. The groups G0, G1 and so on are at offset 0 in some of them."""
    queues = {"readQueueNums": QUEUES, "writeQueueNums": QUEUES, "perm": 6}
    offsets = {
        f"T{(group * topics_of_group + i) % topics}@G{group}": dict.fromkeys(range(QUEUES), 0)
        for group in range(groups)
        for i in range(topics_of_group)
    }
    files = {
        "topics": {"topicConfigTable": {f"T{i}": {"topicName": f"T{i}", **queues} for i in range(topics)}},
        "subscriptionGroup": {"subscriptionGroupTable": {f"G{i}": {"groupName": f"G{i}"} for i in range(groups)}},
        "consumerOffset": {"offsetTable": offsets},
    }
    config = Path(broker.store, "config")
    config.mkdir(parents=True, exist_ok=True)
    for name, table in files.items():
        (config / f"{name}.json").write_text(json.dumps(table))
    return broker
