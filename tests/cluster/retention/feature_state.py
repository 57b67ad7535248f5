"""What POP and the mirror store in the log outlasts the early deletion of consumed segments, and holds none for
good."""

import sys

from tests import harness
from tests.harness import case, grpc_wire, lite_client, remoting, wait_for
from tests.harness.absent import Popper, Puller, Receiver, produce
from tests.harness.audit import log_bytes
from tests.harness.findings import wait_found
from tests.harness.grpc_site import with_grpc
from tests.harness.mirrored import Site, mirror_of
from tests.harness.pair import SEGMENT, log_min
from tests.harness.pop_client import Consumer, numbers, send
from tests.harness.servers import tool
from tests.harness.small_disk import ROUND, SmallSite, on_each_kind

COUNT = 48  # three segments


def add_consumed(site):
    site.master().create_topic("Done", 1)
    produce(site, "Done", COUNT)
    Puller(site, "diligent", "Done").consume(COUNT)


def wait_all_deleted(site):
    """All but the last segment, on each node."""
    begin = site.master().end() // SEGMENT * SEGMENT
    wait_for(
        f"the logs begin at {begin}",
        lambda: site.fill_to(87) or all(log_min(node) >= begin for node in site.nodes),
        every=ROUND / 5,
    )


def fail_over(site):
    """Returns the next master."""
    master = site.master()
    master.kill()
    if len(site.nodes) == 1:
        master.start()
    elif len(site.nodes) == 2:
        wait_for("the promotion", lambda: site.nodes[1].tool("promote", "--force").returncode == 0)
    return site.master()


@on_each_kind("pop-journal")
def pop_journal(ctx, kind):
    """The journal's only whole state lies in front of the messages in flight. They are still in flight, and the
    acknowledged one is settled, after the master has died as soon as that segment was gone."""
    site = SmallSite(ctx, kind)
    site.master().create_topic("T", 1)
    plain, fifo = Consumer(site.master()), Consumer(site.master(), "fifo", order="true")
    assert plain.pop() == fifo.pop() == []
    add_consumed(site)
    send(site.master(), range(3))
    plain.ack(plain.take(3)[1])
    fifo.take(1)
    wait_all_deleted(site)
    master = fail_over(site)
    plain, fifo = Consumer(master), Consumer(master, "fifo", order="true")
    wait_for("POP is served", lambda: plain.about(remoting.MESSAGE_STATE, 0).code == 0)
    assert "".join(plain.state(i)[0] for i in range(3)) == "ISI"
    assert plain.pop() == fifo.pop() == []


@case("first-receive")
def first_receive(ctx):
    """A receive that finds nothing is enough to keep later messages, although another group has had them."""
    site = SmallSite(ctx, "pair", prepare=with_grpc)
    for topic in ("ByPop", "ByGrpc"):
        site.master().create_topic(topic, 1)
    readers = [Popper(site, "popping", "ByPop"), Receiver(site, "receiving", "ByGrpc")]
    readers[0].poll()
    with grpc_wire.Client(site.master().grpc) as c:
        wait_for("the route", lambda: c.route("ByGrpc").code == grpc_wire.OK)
        assert c.receive("ByGrpc", "receiving") == []
    add_consumed(site)
    for reader in readers:
        first = produce(site, reader.topic, 16)[0]
        Puller(site, "quick", reader.topic).consume(16)
        add_consumed(site)
        wait_for("the log is cut", lambda at=first: site.fill_to(87) or log_min(site.master()) + SEGMENT > at)
        assert reader.consume(16) == list(range(16))
        site.fill_to(0)


@case("lite-topics")
def lite_topics(ctx):
    """Their messages stay until the subscriber has them, and no longer."""
    site = SmallSite(ctx, "pair")
    broker = lite_client.put_parent(site.master())
    subscriber = lite_client.Subscriber(broker, "a")
    lite_client.put(broker, "a", 1)
    subscriber.gets(1)
    add_consumed(site)
    lite_client.put(broker, "a", 2)
    begin = broker.end() // SEGMENT * SEGMENT
    add_consumed(site)
    wait_for("the log is cut", lambda: site.fill_to(87) or log_min(broker) >= begin)
    assert numbers(records := subscriber.take(1)) == [2]
    subscriber.ack(*records)
    wait_all_deleted(site)


def mirror_of_topic(ctx, kind):
    source = Site(ctx).start()
    source.create("T")
    site = SmallSite(ctx, kind, mirror_of(source.namesrv))
    wait_for("the mirror starts", lambda: run(site, "start", "--topics", "T").returncode == 0)
    return source, site


def run(site, *args):
    return tool("--namesrv", site.namesrv, "mirror", *args)


def wait_copies(site, count):
    def has_them():
        with site.master().client() as c:
            return "T" in site.master().topics() and c.offset(remoting.MAX_OFFSET, "T", 0) == count

    wait_for(f"{count} copies", has_them)


@on_each_kind("mirror")
def mirror(ctx, kind):
    """The copy of a scheduled message moves through the log, and is scheduled here after the source is lost."""
    source, site = mirror_of_topic(ctx, kind)
    source.send("T", "later", TIMER_DELAY_SEC=1800)
    wait_for("its copy", lambda: b"TENON_MIRROR_WAITING" in log_bytes(site.master().store, 0, site.master().end()))
    source.kill()
    for _ in range(2):
        add_consumed(site)
        wait_all_deleted(site)
        site.fill_to(0)
    fail_over(site)
    wait_for("the promotion", lambda: run(site, "promote", "--force").returncode == 0)
    site.master().wait_logged("waiting messages are scheduled here messages=1")


@case("mirror-on-a-full-disk")
def mirror_on_a_full_disk(ctx):
    """It is a producer, and goes on when there is room."""
    source, site = mirror_of_topic(ctx, "alone")
    source.send("T", "a")
    wait_copies(site, 1)
    site.fill_to(92)
    wait_found(site.master(), "disk_full")
    source.send("T", "b")
    wait_for("it says why", lambda: "the disk is full" in run(site, "status").stdout)
    wait_copies(site, 1)
    site.fill_to(0)
    wait_copies(site, 2)


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
