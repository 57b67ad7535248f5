"""Features as plug-in files of tenon-broker: the default ones, and what happens without one of them."""

import json
import sys

from tests import harness
from tests.harness import case, wait_for
from tests.harness.findings import findings, wait_found
from tests.harness.pair import flip_bit
from tests.harness.remoting import CHECK_BACK, CLEAN_UNUSED, END_TRANSACTION, HEARTBEAT, SEND_BACK

DELAY, TIMER, TRANSACTION = (f"tenon.feature.{name}" for name in ("delay", "timer", "transaction"))
HALF = {"TRAN_MSG": "true", "PGROUP": "P"}


def started(ctx, *without):
    broker = harness.Broker(
        ctx, None, config={"plugins": {"without": list(without)}, "send": {"message_delay_level": "0s"}}
    ).start()
    broker.create_topic("T", 1)
    return broker


def send(c, body, topic="T", **properties):
    return c.send(topic, body.encode(), 0, properties, sys_flag=4 if properties.get("TRAN_MSG") == "true" else 0)


def bodies(c):
    return [r.stored_body.decode() for r in c.read_queue("T", 0)]


def needs(response, feature):
    assert response.code != 0 and f"needs the feature {feature}" in response.remark, response


def commit(c, half):
    return c.call(
        END_TRANSACTION,
        {
            "producerGroup": "P",
            "tranStateTableOffset": half.ext["queueOffset"],
            "commitLogOffset": int(half.ext["msgId"][16:], 16),
            "commitOrRollback": 8,
            "msgId": "id",
        },
    )


@case("without-all")
def without_all(ctx):
    """A send that needs a feature is rejected by its name; one that only carries the property is stored."""
    with started(ctx, DELAY, TIMER, TRANSACTION).client() as c:
        needs(send(c, "early", DELAY=1), DELAY)
        for name in ("TIMER_DELAY_SEC", "TIMER_DELAY_MS", "TIMER_DELIVER_MS"):
            needs(send(c, "early", **{name: 4_000_000_000_000 if "DELIVER" in name else 600}), TIMER)
        needs(send(c, "uncommitted", **HALF), TRANSACTION)
        for topic in ("SCHEDULE_TOPIC_XXXX", "rmq_sys_wheel_timer", "RMQ_SYS_TRANS_HALF_TOPIC"):
            assert send(c, "forged", topic).code == 16
        assert c.call(SEND_BACK, {"offset": 0, "group": "G", "delayLevel": 0}).code == 3
        assert (
            send(c, "plain").code == send(c, "level 0", DELAY=0).code == send(c, "not half", TRAN_MSG="false").code == 0
        )
        needs(send(c, "sent on", TIMER_DELAY_SEC=5, TIMER_OUT_MS=5), TIMER)
        assert bodies(c) == ["plain", "level 0", "not half"]


@case("without-transactions")
def without_transactions(ctx):
    """No other feature takes a half message and delivers it."""
    with started(ctx, TRANSACTION).client() as c:
        needs(send(c, "uncommitted", DELAY=1, **HALF), TRANSACTION)
        needs(send(c, "uncommitted", TIMER_DELAY_MS=1, **HALF), TRANSACTION)
        assert send(c, "delayed", DELAY=1).code == 0
        wait_for("the delayed message", lambda: bodies(c) == ["delayed"])


@case("without-timer-for-a-while")
def without_timer(ctx):
    """What was accepted waits until the feature is back, also a half message with a delivery time."""
    broker = started(ctx)
    with broker.client() as c:
        assert send(c, "far", TIMER_DELAY_SEC=3600).code == 0
        half = send(c, "scheduled half", TIMER_DELAY_MS=200, **HALF)
    broker.stop()
    broker.config["plugins"]["without"] = [TIMER]
    with broker.start().client() as c:
        needs(send(c, "early", TIMER_DELAY_SEC=600, **HALF), TIMER)
        assert "stays pending" in commit(c, half).remark
        assert commit(c, send(c, "plain half", **HALF)).code == 0
        assert c.call(CLEAN_UNUSED).code == 0
        assert bodies(c) == ["plain half"] and "timerCongestNum" not in broker.runtime()
    broker.wait_logged(TRANSACTION, "stays pending")
    broker.stop()
    broker.config["plugins"]["without"] = []
    with broker.start().client() as c:
        assert commit(c, half).code == 0
        wait_for("the scheduled half message", lambda: bodies(c) == ["plain half", "scheduled half"])
        wait_for("the far one is pending", lambda: broker.runtime()["timerCongestNum"] == "1")


@case("left-out-with-waiting-messages")
def stranded(ctx):
    """Messages that wait are a finding until their feature is back. Those that were delivered are none."""
    broker = harness.Broker(ctx, None, config={"send": {"message_delay_level": "0s 1h"}}).start()
    broker.create_topic("T", 1)

    def restart(*without):
        broker.stop()
        broker.config["plugins"] = {"without": list(without)}
        return broker.start()

    with broker.client() as c:
        assert send(c, "a", DELAY=1).code == send(c, "b", TIMER_DELAY_MS=300).code == 0
        assert commit(c, send(c, "c", **HALF)).code == 0
        wait_for("the deliveries", lambda: len(bodies(c)) == 3)
    assert not findings(restart(DELAY, TIMER, TRANSACTION))
    with restart().client() as c:
        assert send(c, "d", DELAY=2).code == send(c, "e", TIMER_DELAY_SEC=3600).code == send(c, "f", **HALF).code == 0
    words = (f"up to 1 messages wait for {feature}" for feature in (DELAY, TIMER, TRANSACTION))
    assert wait_found(restart(DELAY, TIMER, TRANSACTION), "messages_stranded", *words)["severity"] == "critical"
    assert not findings(restart())


@case("damaged-records")
def damaged_records(ctx):
    """A damaged scheduled or half message waits for its repair, and holds up no other."""
    broker = harness.Broker(
        ctx,
        None,
        config={
            "storage": {"options": {"scrub_rate": "0B"}},
            "txn_check": {"options": {"interval": "1s", "timeout": "0s", "reserved": "876000h"}},
        },
    ).start()
    broker.create_topic("T", 1)
    large = "x" * 4000  # the flipped bit shares its checksum with no other record
    with broker.client() as c:
        damaged = [send(c, large, TIMER_DELAY_SEC=10), send(c, large, **HALF)]
        assert send(c, "scheduled", TIMER_DELAY_SEC=10).code == send(c, "half", UNIQ_KEY="sound", **HALF).code == 0
    broker.stop()
    for response in damaged:
        flip_bit(broker, response)
    with broker.start().client() as c:
        wait_for("the sound scheduled message", lambda: bodies(c) == ["scheduled"])
        c.start(HEARTBEAT, body=json.dumps({"clientID": "p", "producerDataSet": [{"groupName": "P"}]}).encode())
        while (asked := c.read()).code != CHECK_BACK:
            pass
        assert asked.ext["transactionId"] == "sound"
    assert len(broker.wait_logged("waits until its damaged record is repaired")) == 1
    broker.stop()
    for response in damaged:
        flip_bit(broker, response)
    with broker.start().client() as c:
        wait_for("the repaired scheduled message", lambda: bodies(c) == ["scheduled", large])
        assert commit(c, damaged[1]).code == 0 and bodies(c) == ["scheduled", large, large]


@case("wrong-settings")
def wrong_settings(ctx):
    """The check of a file names what is wrong with its features."""
    broker = harness.Broker(ctx, None)
    path = broker.argv()[-1]
    for text, words in (
        (
            f'[plugins]\nwithout = ["{TIMER}s"]',
            f"load by default are tenon.feature.pop, {TRANSACTION}, {DELAY}, {TIMER}",
        ),
        (
            f'[plugins]\nwithout = ["{TIMER}"]\n[[feature]]\nplugin = "{TIMER}"',
            "is both a [[feature]] and named by without",
        ),
        ('[[feature]]\nplugin = "tenon.txn.default"', "does not offer tenon.feature/1"),
        (f'[[feature]]\nplugin = "{TIMER}"\n[feature.options]\nwindow = 1', "window"),
    ):
        with open(path, "w") as f:
            f.write(text + "\n")
        result = harness.tool("config", "check", "broker", path)
        assert result.returncode != 0 and words in result.stderr, (text, result)


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
