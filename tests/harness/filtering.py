"""Brokers with the JSON filter, and what their tests send and ask."""

import json
import struct

from . import remoting, tool

SQL, JSON = {"plugin": "tenon.filter.sql92"}, {"plugin": "tenon.filter.json"}
LARGE_IN_THE_EAST = "order.amount > 100 AND region IN ('east')"


def config(*filters):
    return {"topics": {"property_filter": True}, "filter": list(filters or (SQL, JSON))}


def reload(broker, *filters):
    broker.config["filter"] = list(filters)
    broker.argv()  # writes the file
    return tool("plugin", "reload", "--broker", broker.address)


def set_type(broker, group, kind="JSON", **settings):
    """None removes the attribute."""
    attributes = {"-filter.type": ""} if kind is None else {"+filter.type": kind}
    return broker.call(
        remoting.UPDATE_GROUP, None, json.dumps({"groupName": group, "attributes": attributes, **settings}).encode()
    )


def order(n, size=200):
    """LARGE_IN_THE_EAST wants every fourth one, from 0 on."""
    event = {
        "n": n,
        "type": "order.paid",
        "customer": {"name": f"c{n}", "vip": False},
        "order": {"items": [{"sku": f"A-{n % 97}", "count": 2}], "amount": 100.25 if n % 4 < 2 else 100},
        "region": "west" if n % 2 else "east",
        "note": "",
    }
    return json.dumps(event, separators=(",", ":")).encode()[:-2].ljust(size - 2, b"x") + b'"}'


def batch(bodies):
    return b"".join(struct.pack(">5i", 22 + len(body), 0, 0, 0, len(body)) + body + b"\0\0" for body in bodies)


def pull_fields(group, topic, offset=0, sql=None, wait_ms=0):
    """Without `sql`, the subscription is that of the heartbeat."""
    fields = {"consumerGroup": group, "topic": topic, "queueId": 0, "queueOffset": offset, "maxMsgNums": 32}
    fields |= {"commitOffset": 0, "suspendTimeoutMillis": wait_ms, "subVersion": 1, "expressionType": "SQL92"}
    return fields | {"sysFlag": (4 if sql else 0) | (2 if wait_ms else 0), "subscription": sql or ""}


def pulled(client, group, topic, sql=None):
    """The bodies that the group gets of queue 0."""
    bodies, offset = [], 0
    while (a := client.call(remoting.PULL, pull_fields(group, topic, offset, sql))).code != 19:
        assert a.code in (0, 20) and int(a.ext["nextBeginOffset"]) > offset, (a.code, a.remark)
        bodies += [record.body for record in remoting.records(a.body)]
        offset = int(a.ext["nextBeginOffset"])
    return bodies
