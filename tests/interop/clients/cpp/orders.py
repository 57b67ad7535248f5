"""An application of the Python package that wraps the C++ client: orders.py run --namesrv HOST:PORT."""

import json
import os
import sys
import threading

from rocketmq.client import Message, Producer, PullConsumer, PushConsumer


def say(key, value):
    os.write(1, (json.dumps({key: value}) + "\n").encode())


def message(topic, body, tag="paid"):
    m = Message(topic)
    m.set_body(body)
    m.set_tags(tag)
    m.set_keys("k1")
    m.set_property("city", "杭州")
    return m


def started(client):
    client.set_namesrv_addr(sys.argv[3])
    client.start()
    return client


def main():
    producer = started(Producer("Shop", timeout=60_000))
    producer.send_sync(message("Orders", "unwanted", "open"))
    producer.send_sync(message("Orders", "sync"))
    producer.send_sync(message("Orders", "large" * 2000))
    producer.send_oneway(message("Orders", "one way"))
    delayed = message("Orders", "delayed")
    delayed.set_delay_time_level(1)
    producer.send_sync(delayed)
    for step in "01234":
        producer.send_orderly(message("Steps", step), 1)

    orders = PushConsumer("Billing")
    orders.subscribe("Orders", lambda m: say("order", b"|".join([m.body, m.tags, m.keys, m["city"]]).decode()), "paid")
    started(orders)
    steps = PushConsumer("Shipping", orderly=True)
    steps.subscribe("Steps", lambda m: say("step", m.body.decode()))
    started(steps)
    puller = started(PullConsumer("Audit"))
    for m in puller.pull("Steps"):
        say("pulled", m.body.decode())
    threading.Event().wait()


if __name__ == "__main__":
    main()
