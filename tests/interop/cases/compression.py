"""Compressed bodies between our SDK and the Java and Go clients: every type, small and large, both ways."""

import hashlib
import os
import subprocess

from tests.harness import cluster as clusters
from tests.harness import remoting
from tests.harness.runner import case
from tests.interop.lib import messages as msg

from .clients import create_topic, unique

PROGRAM = os.path.join(os.path.dirname(clusters.BIN), "tests", "sdk_compression")
TYPES = {"zlib": 3, "lz4": 1, "zstd": 2}
# Around the size from which bodies are compressed, around the size of an LZ4 block, and the largest.
SIZES = (10, 4096, 65536, 65537, 11, msg.MEBI, 4 * msg.MEBI, 12)


def bodies(topic, prefix):
    return [msg.Message(topic, f"{prefix}-{size}", f"rep:{size}:{size % 26}") for size in SIZES]


def sdk(*arguments):
    done = subprocess.run([PROGRAM, *arguments], capture_output=True, text=True, timeout=240, check=False)
    assert done.returncode == 0, done.stderr[-900:]


def stored(cluster, topic, count):
    """The records of the only queue by ident."""
    records = []
    with remoting.Client(cluster.broker) as c:
        while len(records) < count:
            response = c.call(
                remoting.PULL,
                {
                    "consumerGroup": "TOOLS_CONSUMER",
                    "topic": topic,
                    "queueId": 0,
                    "queueOffset": len(records),
                    "maxMsgNums": 32,
                    "sysFlag": 4,
                    "commitOffset": 0,
                    "suspendTimeoutMillis": 0,
                    "subscription": "*",
                    "subVersion": 0,
                },
            )
            assert response.code == 0, response
            records += remoting.records(response.body)
    return {r.props["ident"]: r for r in records}


def check_types(records, sent):
    """Without this a sender that does not compress would pass."""
    for m in sent:
        if len(msg.body(m.spec)) > 4096:
            found = records[m.ident].compression
            assert (3 if found == 0 else found) == TYPES[m.ident.split("-")[0]], (m.ident, found)


def ours_to(ctx, name):
    """What a client got of our messages, those, and their records."""
    cluster, topic, sent = ctx.shared(), unique("Compressed_"), []
    create_topic(cluster, topic, 1)
    folder = ctx.temp("bodies")
    for kind in TYPES:
        messages = bodies(topic, kind)
        for m in messages:
            with open(os.path.join(folder, m.ident), "wb") as f:
                f.write(msg.body(m.spec))
        sdk("send", cluster.namesrv, topic, kind, *(os.path.join(folder, m.ident) for m in messages))
        sent += messages
    records = stored(cluster, topic, len(sent))
    check_types(records, sent)
    run = ctx.client(
        name, "consume", cluster.namesrv, group=unique("CompressedGroup_"), topic=topic, expect=len(sent), quiet=0.2
    )
    run.wait()
    return run.received(), sent, records


def to_ours(ctx, name, kinds):
    cluster, topic, sent = ctx.shared(), unique("Compressed_"), []
    create_topic(cluster, topic, 1)
    for kind in kinds:
        messages = bodies(topic, kind)
        ctx.produce(name, cluster.namesrv, messages, compress=kind.upper())
        sent += messages
    check_types(stored(cluster, topic, len(sent)), sent)
    folder = ctx.temp("received")
    sdk("receive", cluster.namesrv, topic, folder, str(len(sent)))
    for m in sent:
        with open(os.path.join(folder, m.ident), "rb") as f:
            assert f.read() == msg.body(m.spec), m.ident


def with_java(ctx, name):
    received, sent, _ = ours_to(ctx, name)
    assert msg.compare(sent, received) == []
    to_ours(ctx, name, TYPES)


@case("compression-with-java-4", java_too=True, needs=("java-4.9.8",))
def java_4(ctx):
    """zlib, LZ4 and Zstandard bodies of 10 bytes to 4 MiB from our SDK to Java 4.9.8 and back."""
    with_java(ctx, "java-4.9.8")


@case("compression-with-java-5", java_too=True, needs=("java-5.3.3",), full=True)
def java_5(ctx):
    """The same with Java 5.3.3."""
    with_java(ctx, "java-5.3.3")


@case("compression-with-go", java_too=True, needs=("go",))
def go(ctx):
    """Go knows zlib only: that goes both ways, and it hands on other bodies as they are stored."""
    received, sent, records = ours_to(ctx, "go")
    expected = {
        m.ident: msg.digest(m.spec)
        if m.ident.startswith("zlib")
        else hashlib.sha256(records[m.ident].stored_body).hexdigest()
        for m in sent
    }
    assert sorted((got["props"]["ident"], got["sha256"]) for got in received) == sorted(expected.items())
    to_ours(ctx, "go", ["zlib"])
