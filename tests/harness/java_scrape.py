"""The traffic after which the metrics of Tenon and of RocketMQ 5.5.0 are compared, and the recording of Java's."""

import contextlib
import json
import re
import time
from pathlib import Path

from tests.harness import pop_client, remoting, web
from tests.harness.cluster import ROOT, wait_for
from tests.harness.remoting import done
from tests.harness.servers import topic_fields

RECORDING = Path(ROOT, "tests", "data", "metrics", "java-5.5.0.json")
TOPICS = ("Orders", "Jobs", "Payments", "Reminders")


def outline(scrape):
    """For each of RocketMQ's metrics: its type, its labels, and the values that the traffic alone decides."""
    families = {}
    for name, kind in re.findall(r"^# TYPE (rocketmq_\w+) (\w+)", scrape.text, re.M):
        series = scrape.series[name + "_count" * (kind == "histogram")]
        values = {}
        for labels, value in series if re.search("_messages|_connections|_permission", name) else ():
            if value and labels.get("topic", TOPICS[0]) in TOPICS:
                key = " ".join(labels[k] for k in ("consumer_group", "topic", "consume_mode") if k in labels)
                values[key] = values.get(key, 0) + int(value)
        names = {label for labels, _ in series for label in labels}
        families[name] = {"type": kind, "labels": sorted(names), "values": values}
    return families


def settings(port):
    """The lines of broker.conf, for both brokers."""
    return ["metricsExporterType=PROM", f"metricsPromExporterPort={port}", "metricsLabel=zone:east,team:shop"]


def _fill(c, topic, count):
    sent = [done(c.send(topic, b"x" * 100, 0)) for _ in range(count)]
    wait_for("the queue", lambda: c.offset(remoting.MAX_OFFSET, topic, 0) == count)
    return sent


def _join(c, group, topic, kind):
    data = {
        "groupName": group,
        "consumeType": kind,
        "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
        "subscriptionDataSet": [{"topic": topic, "subString": "*", "subVersion": 1, "expressionType": "TAG"}],
    }
    body = {"clientID": "c1", "consumerDataSet": [data], "producerDataSet": [{"groupName": "Shop"}]}
    done(c.call(remoting.UPDATE_GROUP, body=json.dumps({"groupName": group}).encode()))
    done(c.call(remoting.HEARTBEAT, body=json.dumps(body).encode()))


def _pull(c):
    """Of ten messages, two are committed, five in flight and three ready."""
    sent = _fill(c, "Orders", 10)
    _join(c, "Billing", "Orders", "CONSUME_PASSIVELY")
    done(c.pull("Orders", 0, 0, 7, group="Billing"))
    web.commit(c, "Billing", "Orders", 0, 2)
    back = {"group": "Billing", "offset": int(sent[0].ext["msgId"][16:], 16), "delayLevel": -1, "originTopic": "Orders"}
    done(c.call(remoting.SEND_BACK, {**back, "maxReconsumeTimes": 16}))


def _pop(c):
    """Of nine messages, one is acknowledged, three are in flight and five ready."""
    _fill(c, "Jobs", 9)
    _join(c, "Workers", "Jobs", "CONSUME_POP")
    names = {"consumerGroup": "Workers", "topic": "Jobs", "queueId": 0}
    times = {"invisibleTime": pop_client.LONG, "pollTime": 0, "bornTime": int(time.time() * 1000)}
    popped = done(c.call(remoting.POP, {**names, **times, "maxMsgNums": 4, "initMode": 0}))
    made = f"0 {popped.ext['popTime']} {pop_client.LONG} {popped.ext['reviveQid']} 0 broker-a 0 1"
    handle = remoting.records(popped.body)[1].props.get("POP_CK", made)
    done(c.call(remoting.ACK, {**names, "offset": 1, "extraInfo": handle}))


def _transact(c):
    """Two are committed, one is rolled back, and three stay open."""
    for number, verdict in enumerate((8, 8, 12, None, None, None)):
        props = {"TRAN_MSG": "true", "PGROUP": "Shop", "UNIQ_KEY": f"T{number}"}
        half = done(c.send("Payments", b"x", 0, props, sys_flag=4, group="Shop")).ext
        place = {"tranStateTableOffset": half["queueOffset"], "commitLogOffset": int(half["msgId"][16:], 16)}
        if verdict:
            names = {"producerGroup": "Shop", "topic": "Payments", "msgId": f"T{number}"}
            done(c.call(remoting.END_TRANSACTION, {**names, **place, "commitOrRollback": verdict}))


@contextlib.contextmanager
def traffic(address):
    """Its clients stay connected inside the block."""
    with remoting.Client(address) as c:
        for topic in TOPICS:
            done(c.call(remoting.UPDATE_TOPIC, topic_fields(topic, 1)))
        _pull(c)
        _pop(c)
        _transact(c)
        for seconds in (2, 3600, 3600):
            done(c.send("Reminders", b"x", 0, {"TIMER_DELAY_SEC": seconds}))
        wait_for("the scheduled message", lambda: c.offset(remoting.MAX_OFFSET, "Reminders", 0) == 1)
        yield
