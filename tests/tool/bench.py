"""bench send: automatic batching, the open loop, and the time to a listener."""

from tests import harness
from tests.harness import remoting
from tests.tool.support import Site

case = harness.case
SMALL = ("bench", "send", "--size", 64, "--queues", 2)


@case("bench-auto-batch")
def auto_batch(ctx):
    """Each message is stored once, and waits for the linger time."""
    site = Site(ctx)
    result = site.json(*SMALL, "-t", "T", "--auto-batch", "-w", 200, "-n", 3000, "--warmup", 0)
    assert (result["messages"], result["errors"], result["not_ok"], result["auto_batch"]) == (3000, 0, 0, True)
    with site.broker.client() as c:
        assert c.offset(remoting.MAX_OFFSET, "T", 0) + c.offset(remoting.MAX_OFFSET, "T", 1) == 3000
    assert (
        site.json(*SMALL, "--auto-batch", "--linger", "50ms", "-c", 1, "-w", 1, "-n", 3, "--warmup", 0)["p50_us"]
        >= 50_000
    )
    assert "--auto-batch" in site(*SMALL, "--linger", "1ms", code=2).err


@case("bench-not-ok")
def not_ok(ctx):
    """A synchronous master without a slave stores each message and confirms none."""
    site = Site(ctx, config={"replication": {"plugin": "tenon.replication.sync"}})
    result = site.json(*SMALL, "-n", 50, "--warmup", 0, code=1)
    assert (result["messages"], result["errors"], result["not_ok"]) == (0, 50, 50)
    assert "SLAVE_NOT_AVAILABLE" in site(*SMALL, "-n", 5, "--warmup", 0, code=1).out


@case("bench-open-loop")
def open_loop(ctx):
    """Messages that could not start on time count their wait."""
    site = Site(ctx)
    # All ten are due at once, but each lingers for 20 ms before the next may start.
    slow = (*SMALL, "--auto-batch", "--linger", "20ms", "-c", 1, "-w", 1, "-n", 10, "--warmup", 0, "--rate", 1_000_000)
    closed, opened = site.json(*slow), site.json(*slow, "--open-loop")
    assert closed["mean_us"] * 10 <= closed["seconds"] * 1e6 * 1.01
    assert opened["max_us"] >= max(199_000, opened["seconds"] * 1e6 * 0.99)
    assert opened["mean_us"] >= 109_000
    paced = site.json(*SMALL, "-n", 203, "--warmup", 3, "--rate", 1000, "--open-loop")
    assert paced["messages"] == 203 and paced["seconds"] >= 0.2 and paced["max_us"] <= paced["seconds"] * 1e6
    assert "--rate" in site(*SMALL, "--open-loop", code=2).err
    assert "--rate" in site(*SMALL, "--open-loop", "--rate", 0, code=2).err


@case("bench-end-to-end")
def end_to_end(ctx):
    """Just the measured messages are timed: not those of the warm-up, nor of an earlier run."""
    site = Site(ctx)
    for more in ((), ("--auto-batch", "--open-loop", "--rate", 5000)):
        result = site.json(*SMALL, "--end-to-end", "-n", 300, "--warmup", 50, *more)
        heard = result["end_to_end"]
        assert (result["messages"], heard["messages"]) == (300, 300)
        assert 0 < heard["p50_us"] <= heard["p99_us"]
    assert "listener p50" in site(*SMALL, "--end-to-end", "-n", 10, "--warmup", 0).out
    assert "--size" in site("bench", "send", "--end-to-end", "--size", 15, code=2).err
