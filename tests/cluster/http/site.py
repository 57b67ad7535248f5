"""Two broker groups behind the HTTP API and the tool."""

import json

from tests import harness
from tests.harness import Broker, NameServer, done, merged, wait_for
from tests.harness.web import ADMIN, PEER, Web

MIB = 1 << 20


class Site:
    """broker-a, which serves the API, and broker-b. Both have the topic Orders with two queues."""

    def __init__(self, ctx, config=None, acl=False):
        self.namesrv, self.account = NameServer(ctx).start(), ADMIN if acl else None
        base = merged(PEER if acl else {}, config or {})
        self.web, other = (
            Web(Broker(ctx, self.namesrv, config=merged(base, {"broker": {"name": name}})), acl=acl, writable=True)
            for name in ("broker-a", "broker-b")
        )
        self.a, self.b = self.web.broker.start(), other.broker.start()
        self.web.until("both brokers", "cluster/overview", lambda r: len(r["brokers"]) == 2, self.account)
        self.web.v1("topics/set", self.account, topic="Orders", queues=2)
        self.wait_routed("Orders")

    def wait_routed(self, topic):
        wait_for(
            f"both brokers in the route of {topic}",
            lambda: harness.tool(*self.argv("topic", "route", topic)).stdout.count("broker-") == 2,
        )

    def argv(self, *args):
        return ["--namesrv", self.namesrv.address, *map(str, args)]

    def tool(self, *args, code=0):
        result = harness.tool(*self.argv(*args))
        assert result.returncode == code, (args, result.stdout, result.stderr)
        return result

    def json(self, *args, code=0):
        return json.loads(self.tool("--json", *args, code=code).stdout)


def stock(broker, count, queue=0, topic="Orders", name="k", **properties):
    """Message i has the key and id `name`i. Returns once they can be read, and found by key."""
    with broker.client() as c:
        sent = [
            done(
                c.send(
                    topic,
                    f"{name}{i}".encode(),
                    queue,
                    {"KEYS": f"{name}{i}", "UNIQ_KEY": f"ID-{name}{i}", **properties},
                )
            )
            for i in range(count)
        ]
    broker.wait_dispatched()
    return sent


def effects(response):
    return {step["broker"]: step["effect"] for step in response["steps"]}


def all_pages(web, name="messages/browse", **arguments):
    pages = [web.v1(name, **arguments)]
    while pages[-1]["more"]:
        pages.append(web.v1(name, cursor=pages[-1]["cursor"], **arguments))
    return pages
