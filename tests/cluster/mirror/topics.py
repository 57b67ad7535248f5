"""Compaction, attributes and adoption."""

from tests.harness import case, merged, wait_for
from tests.harness.archive_site import Bucket
from tests.harness.findings import wait_found
from tests.harness.mirrored import PlayedSource, Site, mirror_of, record_at, two_sites
from tests.harness.pair import fails


def attributes(site):
    return site.master.topics()["T"]["attributes"]


@case("compacted-gaps")
def compacted_gaps(ctx):
    """A quiet key lies 100 queue files before a busy one. A later gap may hide a tombstone."""
    source, compacts = PlayedSource(ctx), {"cleanup.policy": "COMPACTION"}
    source.topic |= {"attributes": compacts, "attributesInForce": compacts}
    source.records = {0: record_at(0, b"quiet", KEYS="q"), 10_000: record_at(10_000, b"busy", KEYS="b")}
    config = merged(Bucket(ctx).config(), {"storage": {"options": {"queue_file_bytes": 2000}}})
    copy = Site(ctx, merged(config, mirror_of(source))).start()
    copy.mirror("start", "--topics", "T")
    copy.wait_row("T", "following", lag=0, missed=0, reason="")
    copy.mirror("start", "--topics", "T")  # an order stores the state at once
    got = [(r.offset, r.body) for r in copy.read("T")]
    assert (got[0], got[-1], {body for _, body in got[1:]}) == ((0, b"quiet"), (10_000, b"busy"), {b"busy"}), got
    copy.kill()
    source.records = {10_005: record_at(10_005, b"busier", KEYS="b")}
    copy.start().wait_row("T", "following", "tombstone may be missing", lag=0)
    wait_found(copy.master, "mirror_missed", "tombstone")
    fails(copy.tool("mirror", "promote"), "tombstone")
    copy.mirror("restart", "T")
    copy.mirror("promote")
    with copy.master.client() as c:  # Until then it cannot tell whether the offsets before have messages.
        wait_for("the archive has seen the new queue", lambda: "catalog" not in (c.pull("T", 0, 0).remark or ""))
    assert copy.texts("T") == ["busier"]


@case("retention-lifted")
def retention_lifted(ctx):
    """While the standby is down. An attribute of its own stays."""
    source, copy = two_sites(ctx, Bucket(ctx).config(), Bucket(ctx).config())
    source.create("T", attributes="+reserve.time=2")
    copy.mirror("start", "--topics", "T")
    copy.wait_row("T", "following", lag=0)
    copy.create("T", attributes="+message.type=MIXED")
    assert attributes(copy)["reserve.time"] == "2"
    copy.mirror("start", "--topics", "T")  # an order stores the state at once
    copy.kill()
    source.create("T", attributes="-reserve.time")
    copy.start()
    wait_for("it is lifted", lambda: "reserve.time" not in attributes(copy))
    assert attributes(copy)["message.type"] == "MIXED"


@case("rejected-attribute")
def rejected_attribute(ctx):
    """The broker's refusal does not quote so long a key in full."""
    source = PlayedSource(ctx)
    source.has(0)
    source.topic["attributes"] = {"message.type": "FIFO", "queue.type": "BatchCQ", "x" * 400: "1"}
    copy = Site(ctx, mirror_of(source)).start()
    copy.mirror("start", "--topics", "T")
    copy.wait_row("T", "following", "not copied", lag=0)
    assert attributes(copy) == {"message.type": "FIFO", "queue.type": "BatchCQ", "mirror": "true"}


@case("adoption-compares-all")
def adoption_compares_all(ctx):
    source, copy = two_sites(ctx)
    for site, middle in ((source, "b"), (copy, "x")):
        site.create("T")
        site.send("T", "a", middle, "c")
    copy.mirror("start", "--topics", "T")
    fails(copy.tool("mirror", "promote"), "queue 0 differs at offset 1")
