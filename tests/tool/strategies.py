"""Every bundled selector and allocator, loaded from its file."""

import collections

from tests.harness import case
from tests.tool.support import Site

SELECTORS = [f"tenon.selector.{name}" for name in ("round-robin", "random", "hash", "latency", "least-in-flight")]
NEARBY = 'rooms=[{ name = "all", brokers = [""], clients = [""] }]'
ALLOCATORS = {  # with the option that they need
    "tenon.allocator.averagely": None,
    "tenon.allocator.balanced": None,
    "tenon.allocator.circle": None,
    "tenon.allocator.consistent-hash": None,
    "tenon.allocator.config": 'queues=[{ broker = "broker-a", queue_id = 1 }]',
    "tenon.allocator.machine-room": 'rooms=["r1"]',
    "tenon.allocator.machine-room-nearby": NEARBY,
    "tenon.allocator.machine-room-nearby-circle": NEARBY,
}
BROKERS = ("broker-a", "broker-b")
EVERY_QUEUE = {(broker, queue) for broker in BROKERS for queue in range(2)}


def two_brokers(ctx):
    site = Site(ctx, BROKERS)
    site("topic", "create", "T", "--queues", 2)
    return site


def by_queue(messages):
    return collections.Counter((message["broker"], message["queue_id"]) for message in messages)


@case("selectors")
def selectors(ctx):
    site = two_brokers(ctx)

    def spread(selector, *flags):
        return by_queue(site.lines("send", "-t", "T", "-b", "x", "--count", 80, "--selector", selector, *flags))

    found = {selector: spread(selector) for selector in SELECTORS}
    assert all(counts.total() == 80 and len(counts) > 1 for counts in found.values()), found
    assert found["tenon.selector.round-robin"] == dict.fromkeys(EVERY_QUEUE, 20), found
    assert len(spread("tenon.selector.hash", "--sharding-key", "customer-7")) == 1


@case("allocators")
def allocators(ctx):
    """`consume` passes no options, so the conformance kit runs those that need one."""
    site = two_brokers(ctx)
    site("send", "-t", "T", "-b", "x", "--count", 4)
    files = {plugin["id"]: plugin["file"] for plugin in site.json("plugin", "list")}
    for n, (allocator, option) in enumerate(ALLOCATORS.items()):
        if option:
            site("plugin", "check", files[allocator], "--option", option, "--timeout", "120s")
        else:
            got = site.lines("consume", "-t", "T", "-g", f"g{n}", "--allocator", allocator, "-n", 4)
            assert by_queue(got) == dict.fromkeys(EVERY_QUEUE, 1), (allocator, got)
