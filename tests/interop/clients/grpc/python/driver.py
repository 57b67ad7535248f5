"""Calls the unmodified gRPC client as the lines of the standard input say; tests/interop/lib/grpc_driver.py describes
them."""

import base64
import collections
import itertools
import json
import os
import sys
import threading
import time

import rocketmq
from rocketmq.grpc_protocol import FilterType

clients, transactions, received = {}, {}, {}
receipts, printing = itertools.count(), threading.Lock()


def emit(**line):
    with printing:
        print(json.dumps(line), flush=True)


def describe(message):
    receipt = next(receipts)
    received[receipt] = message
    return {
        "receipt": receipt,
        "id": message.message_id,
        "topic": message.topic,
        "body": base64.b64encode(message.body).decode(),
        "tag": message.tag,
        "keys": list(message.keys),
        "properties": dict(message.properties),
        "attempt": message.delivery_attempt,
        "group": message.message_group,
        "due": message.delivery_timestamp or None,
        "priority": message.priority,
        "lite": message.lite_topic,
    }


class Callbacks(rocketmq.MessageListener, rocketmq.TransactionChecker):
    def __init__(self, client):
        self.client, self.deliveries = client, collections.Counter()

    def consume(self, message):
        emit(client=self.client, message=describe(message))
        time.sleep(int(dict(message.properties).get("hold", 0)))
        self.deliveries[message.message_id] += 1
        fails = self.deliveries[message.message_id] <= int(dict(message.properties).get("failures", 0))
        return rocketmq.ConsumeResult.FAILURE if fails else rocketmq.ConsumeResult.SUCCESS

    def check(self, message):
        emit(client=self.client, message=describe(message))
        return rocketmq.TransactionResolution.Value(
            message.properties["verdict"].replace("UNKNOWN", "TRANSACTION_RESOLUTION_UNSPECIFIED")
        )


def start(call):
    settings = rocketmq.ClientConfiguration(
        call["endpoints"], rocketmq.Credentials(call.get("key"), call.get("secret")), request_timeout=30
    )
    topic, group, callbacks = call["topic"], call.get("group"), Callbacks(call["client"])
    tls = {"tls_enable": call["tls"]} if "tls" in call else {}
    subscription = {
        topic: rocketmq.FilterExpression(call["sql"], FilterType.SQL)
        if "sql" in call
        else rocketmq.FilterExpression(call["filter"])
    }
    client = {
        "producer": lambda: rocketmq.Producer(settings, (topic,), callbacks, **tls),
        "simple": lambda: rocketmq.SimpleConsumer(settings, group, subscription, await_duration=5, **tls),
        "push": lambda: rocketmq.PushConsumer(settings, group, callbacks, subscription, **tls),
        "lite-simple": lambda: rocketmq.LiteSimpleConsumer(topic, settings, group, await_duration=5, **tls),
        "lite-push": lambda: rocketmq.LitePushConsumer(settings, group, topic, callbacks, **tls),
    }[call["kind"]]()
    client.startup()
    clients[call["client"]] = client


def send(producer, call):
    message = rocketmq.Message()
    message.topic, message.body = call["topic"], base64.b64decode(call["body"])
    for key in call["keys"]:
        message.keys = key  # adds one
    for name, value in call["properties"].items():
        message.add_property(name, value)
    for field, attribute in (
        ("tag", "tag"),
        ("group", "message_group"),
        ("priority", "priority"),
        ("lite", "lite_topic"),
    ):
        if field in call:
            setattr(message, attribute, call[field])
    if "due" in call:
        message.delivery_timestamp = call["due"] // 1000
    transaction = producer.begin_transaction() if call.get("half") else None
    receipt = producer.send(message, transaction)
    transactions[receipt.message_id] = transaction
    return {"id": receipt.message_id, "handle": receipt.recall_handle}


def answer(call):
    client = clients.get(call["client"])
    operation = {
        "open": lambda: start(call),
        "close": lambda: client.shutdown(),
        "send": lambda: send(client, call),
        "commit": lambda: transactions[call["id"]].commit(),
        "rollback": lambda: transactions[call["id"]].rollback(),
        "recall": lambda: client.recall_message(call["topic"], call["handle"]),
        "receive": lambda: [describe(message) for message in client.receive(call["count"], call["seconds"]) or ()],
        "ack": lambda: client.ack(received[call["receipt"]]),
        "change": lambda: client.change_invisible_duration(received[call["receipt"]], call["seconds"]),
        "subscribe": lambda: client.subscribe_lite(call["lite"]) or client.subscribe_lite_all(),
        "unsubscribe": lambda: client.unsubscribe_lite(call["lite"]),
    }[call["op"]]
    try:
        result = operation()
        emit(call=call["call"], result=result if isinstance(result, (dict, list)) else True)
    except Exception as error:
        emit(call=call["call"], error=f"{type(error).__name__}: {error}")


for text in sys.stdin:
    threading.Thread(target=answer, args=(json.loads(text),)).start()
os._exit(0)
