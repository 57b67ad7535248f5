"""Setting attributes, above all the guarded one of the example keys_required."""

import json
from pathlib import Path

from tests.harness import cluster, guarded
from tests.harness.pair import TOPIC
from tests.harness.remoting import SEND_BATCH, UPDATE_GROUP, UPDATE_TOPIC
from tests.harness.servers import topic_fields, wait_for

MESSAGE_ILLEGAL = 13
REQUIRED = {"keys": "REQUIRED"}


def example(**options):
    return {
        "feature": [
            {
                "path": str(Path(cluster.BIN).parent / "tests/plugins/org.example.keys-required.tenon.so"),
                "options": options,
            }
        ]
    }


def change(broker, attributes, topic=TOPIC):
    return broker.call(UPDATE_TOPIC, dict(topic_fields(topic), attributes=attributes))


def change_group(broker, attributes):
    return broker.call(UPDATE_GROUP, body=json.dumps({"groupName": "billing", "attributes": attributes}).encode())


def in_force(broker, topic=TOPIC):
    return broker.topics().get(topic, {}).get("attributesInForce")


def keyless(broker, topic=TOPIC):
    """The codes of a single send and of a batch."""
    with broker.client() as c:
        return {
            c.send(topic, b"x").code,
            c.call(SEND_BATCH, c.send_header(topic, 0, batch=True), guarded.batch({}, {})).code,
        }


def wait_rejected(master, *words):
    """A node that is slow gives another reason at first, but the change never passes."""

    def named():
        answer = change(master(), "+keys=REQUIRED")
        assert answer.code != 0
        return all(word in answer.remark for word in words)

    wait_for(f"the rejection says {words}", named, every=0.3)


def wait_accepted(master, topic=TOPIC):
    wait_for("the attribute is accepted", lambda: change(master(), "+keys=REQUIRED", topic).code == 0, every=0.3)


def inherit(broker, topic, attributes):
    """Writes them into the table of a broker that has stopped, as RocketMQ leaves it."""
    path = Path(broker.store, "config/topics.json")
    table = json.loads(path.read_text())
    table["topicConfigTable"][topic]["attributes"] = attributes
    path.unlink()
    path.write_text(json.dumps(table))


def upgrade_last_node(group):
    """Node 3 lacks the attribute."""

    def leader():
        while (i := group.leader()) == 3 and "feature" not in group[3].config:
            group[3].stop()
            group.leader()
            group[3].start()
        return group[i]

    for i in (1, 2):
        group[i].config |= example()
    group.form()
    wait_rejected(leader, "node 3", "does not support keys")
    wait_for("a neutral value is accepted", lambda: change(leader(), "+keys=OPTIONAL,+reserve.time=-1").code == 0)
    group[3].stop()
    wait_rejected(leader, "node 3", "is not known to support keys")
    group[3].config |= example()
    group[3].start()
    wait_accepted(leader)
    leader().kill()
    wait_for("the next leader acts on it", lambda: keyless(leader()) == {MESSAGE_ILLEGAL})
