"""Topics with batch.compression, whose messages are copied one by one."""

import itertools

from tests.harness import case, done, packed, wait_for
from tests.harness.mirrored import PlayedSource, Site, identity, mirror_of, record_at
from tests.harness.slow_bucket import batch_of

NUMBERS = itertools.count()
SOURCE_TIME = "TENON_SOURCE_TIME"


def send_batches(site, count=5, size=100):
    """One for each codec. Returns the keys of their messages."""
    keys = [[f"k{next(NUMBERS)}" for _ in range(count)] for _ in packed.CODECS]
    with site.master.client() as c:
        for codec, some in zip(packed.CODECS, keys):
            done(packed.send(c, c.send_header("T", 0, batch=True), batch_of(some, size), codec))
    site.master.wait_dispatched()
    return [*itertools.chain(*keys)]


def keys_at(site):
    return [record.props["KEYS"] for record in site.read("T")]


def identity_when_collected(record):
    record.props.pop(SOURCE_TIME, None)
    return identity(record)


@case("compressed-there-and-back")
def there_and_back(ctx):
    """Following, collecting, and an adoption of a queue that ends with a batch."""
    old = Site(ctx)
    new = Site(ctx, mirror_of(old.namesrv)).start()
    old.configure(mirror_of(new.namesrv)).start().create("T", attributes=packed.ATTRIBUTES)
    keys = send_batches(old, 1100, 10)  # more than a read asks for
    new.mirror("start", "--topics", "T")
    new.wait_equal(old, "T")
    new.kill()
    keys += send_batches(old, 100, 1000)  # and more than a response holds
    new.start().wait_equal(old, "T")
    assert new.master.topics()["T"]["attributesInForce"]["batch.compression"] == "true"
    new.mirror("promote")
    followed = len(keys)
    keys += send_batches(old)
    new.wait_equal(old, "T", identity=identity_when_collected)
    times = [str(r.stored) if r.offset >= followed else None for r in old.read("T")]
    assert [r.props.get(SOURCE_TIME) for r in new.read("T")] == times
    new.kill()
    keys += send_batches(old)
    new.start().mirror("end", "--quiet", "0s")
    keys += send_batches(new)
    position = old.read("T")[0].physical
    old.mirror("start", "--topics", "T")
    old.wait_equal(new, "T", identity=identity_when_collected)
    assert keys_at(old) == keys and old.read("T")[0].physical == position
    with old.master.client() as c:
        wait_for("a key query", lambda: [r.props["KEYS"] for r in c.query("T", keys[-1])[1]] == keys[-1:])


@case("compressed-without-support")
def without_support(ctx):
    """The copy's storage cannot take the attribute, and gets the messages and the other attributes."""
    source = Site(ctx).start()
    copy = Site(ctx, mirror_of(source.namesrv))
    copy.master.config["storage"] = {"plugin": "tenon.store.memory"}
    source.create("T", attributes=packed.ATTRIBUTES + ",+message.type=FIFO")
    send_batches(source)
    copy.start().mirror("start", "--topics", "T")
    copy.wait_row("T", "following", "batch.compression", lag=0)
    copy.wait_equal(source, "T")
    assert copy.master.topics()["T"]["attributes"] == {
        "message.type": "FIFO",
        "mirror": "true",
        "queue.type": "BatchCQ",
    }


@case("compressed-as-stored")
def as_stored(ctx):
    """A broker that knows no compressed batches, but has some in its store, serves their records."""

    def record(offset, frame):
        return record_at(offset, frame, None, packed.SYS_FLAGS["zstd"], INNER_NUM=2, INNER_BASE=offset, INNER_FORMAT=1)

    source, batches = PlayedSource(ctx), [batch_of(keys, 200) for keys in ("ab", "cd")]
    copy = Site(ctx, mirror_of(source)).start()
    source.records = {0: record(0, packed.zstd(batches[0])), 2: record(2, packed.zstd(batches[1])), 4: record(4, b"?")}
    source.end, source.batches = 6, {1: 0, 3: 2, 5: 4}
    copy.mirror("start", "--topics", "T")
    wait_for("both are copied", lambda: keys_at(copy) == [*"abcd"])
    assert all(r.body in batches[r.offset // 2] and len(r.body) == 200 for r in copy.read("T"))
    copy.wait_row("T", "following", "offset 4 cannot be inflated", lag=None, missed=0)
