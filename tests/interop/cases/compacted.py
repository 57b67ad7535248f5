"""Compacted topics with real producers and consumers."""

import types

from tests.harness import remoting
from tests.harness.archive_site import COMPACT, expire, lone, read
from tests.harness.clients import write_messages
from tests.harness.keyed_site import by_hash
from tests.harness.pair import TOPIC
from tests.harness.runner import case
from tests.harness.servers import NameServer, wait_for
from tests.interop.cases.clients import wait_routed
from tests.interop.lib.messages import Message

CLIENTS = ("go", "java-4.9.8")
KEYS = 7  # no multiple of the queues, over which the clients spread their sends


@case("compacted-topic", needs=CLIENTS)
def compacted_topic(ctx):
    """The keys of one client replace those of another, and new consumer groups get each once without a correction."""
    namesrv = NameServer(ctx).start()
    broker, _ = lone(ctx, COMPACT, 4, {"broker": {"namesrv": [namesrv.address]}}, merge_every="300ms")
    wait_routed(types.SimpleNamespace(namesrv=namesrv.address), TOPIC)
    for name, blank in zip(CLIENTS, (" ", "")):
        sent = [Message(TOPIC, f"{name}-{n}", "text:x", keys=f"k{n % KEYS}{blank}") for n in range(3 * KEYS)]
        run = ctx.client(name, "produce", namesrv.address, messages=write_messages(ctx.folder, sent), group="p")
        assert run.wait() == 0 and len(run.acknowledged()) == len(sent), run.describe()
    expire(broker)
    wait_for("each key once", lambda: sum(len(read(broker, queue=q)) for q in range(4)) == KEYS, every=0.2)
    for number, name in enumerate(CLIENTS):
        run = ctx.client(name, "consume", namesrv.address, group=f"g{number}", topic=TOPIC, expect=KEYS, quiet=1)
        run.wait()
        got = sorted(line["props"]["ident"] for line in run.received())
        assert got == sorted(message.ident for message in sent[-KEYS:]), run.describe()
    with broker.client() as c:
        assert c.offset(remoting.MAX_OFFSET, "OFFSET_MOVED_EVENT", 0) == 0


BATCHING = ("go", "java-4.9.8", "java-5.3.3")


@case("compacted-topic-batches", needs=BATCHING)
def compacted_topic_batches(ctx):
    """The clients accept the response to a batch whose keys belong to several queues."""
    namesrv = NameServer(ctx).start()
    broker, _ = lone(ctx, COMPACT, 4, {"broker": {"namesrv": [namesrv.address]}})
    wait_routed(types.SimpleNamespace(namesrv=namesrv.address), TOPIC)
    expected = [[], [], [], []]
    for name in BATCHING:
        sent = [Message(TOPIC, f"{name}-{n}", "text:x", keys=f"k{n % KEYS}") for n in range(3 * KEYS)]
        run = ctx.client(name, "produce", namesrv.address, messages=write_messages(ctx.folder, sent), batch=1)
        assert run.wait() == 0, run.describe()
        for message in sent:
            expected[by_hash(message.keys, 4)].append(message.ident)
    assert [[r.props["ident"] for r in read(broker, queue=q)] for q in range(4)] == expected
