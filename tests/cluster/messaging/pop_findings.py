"""POP's findings name messages and offsets that are at risk."""

from tests.harness import case, done, remoting, wait_for
from tests.harness.findings import ever_found, findings, wait_ended, wait_found
from tests.harness.java_pops import note_pop, with_revive_topic
from tests.harness.pop_client import FEATURE, Consumer, lone_broker, put_group, send, texts, with_options


def commit(broker, group, offset):
    done(
        broker.call(
            remoting.UPDATE_OFFSET, {"consumerGroup": group, "topic": "T", "queueId": 0, "commitOffset": offset}
        )
    )


@case("pop-and-pull")
def pop_and_pull(ctx):
    """A group that does both is a finding, and one that has changed from POP to pulls is none."""
    broker = lone_broker(ctx, with_options(lease="4s"))
    send(broker, range(3))
    changed, mixed = Consumer(broker, "Changed"), Consumer(broker, "Mixed")
    changed.ack(*changed.take(1))
    mixed.ack(*mixed.take(3))

    def consume():
        commit(broker, "Changed", 2)
        commit(broker, "Mixed", 1)
        mixed.pop()
        return findings(broker).get("pop_and_pull")

    cause = wait_for("the finding", consume, every=0.1)["cause"]
    assert "group Mixed" in cause and "topic T" in cause and "Changed" not in cause, cause
    wait_ended(broker, "pop_and_pull")


@case("rocketmq-pops-without-the-feature")
def without_the_feature(ctx):
    """The finding counts only unacknowledged messages, and its remedy saves them after pulls have moved on."""
    broker = with_revive_topic(lone_broker(ctx, {"plugins": {"without": [FEATURE]}}))
    put_group(broker)
    send(broker, "abcd")
    note_pop(broker, "G", 0, 3, invisible_ms=1, acknowledged=[0, 2])
    commit(broker, "G", 4)
    broker.stop()
    wait_found(broker.start(), "pop_not_taken_over", "unacknowledged: 1", "as G")
    broker.stop()
    begin = len(broker.output())
    broker.config["plugins"]["without"] = []
    consumer = Consumer(broker.start())
    assert texts(consumer.take(1)) == ["b"] and consumer.committed() == 1
    broker.stop()
    broker.config["plugins"]["without"] = [FEATURE]
    wait_ended(broker.start(), "pop_not_taken_over")
    assert "pop_not_taken_over" not in ever_found(broker, begin)
