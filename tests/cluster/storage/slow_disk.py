"""A disk that is slow or frozen is reported, and holds up only what must be written."""

import contextlib
import functools
import sys
import threading
import time
from pathlib import Path

from tests.harness import Broker, NameServer, case, disk_image, done, main, remoting, tool, wait_for
from tests.harness.findings import ever_found, wait_found, wait_sound
from tests.harness.pair import FLUSH_DISK_TIMEOUT, OK, TOPIC, Pair, fails, inject_faults
from tests.harness.raft_group import CALM, Group
from tests.harness.web import Web

BODY = b"x" * 4000
RIVAL_GRACE = 12  # seconds; a second master would be reported by then
# Everything that the broker writes by itself comes due during a case.
BUSY = {
    "send": {"flush_delay_offset_ms": 100},
    "query": {"flush_consumer_offset_ms": 100},
    "retention": {"round_ms": 100},
    "storage": {"options": {"commitlog_file": "16MiB", "queue_flush_thorough": "200ms"}},
}


@case("slow-sync")
def slow_sync(ctx):
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv, config=BUSY)
    switch = inject_faults(broker)
    broker.start().create_topic("T", 1)
    wait_sound(broker)
    with broker.client() as c:
        done(c.send("T", BODY, 0))
        switch("disk-hangs")
        try:
            c.start(remoting.SEND, c.send_header("T", 0), BODY)
            found = wait_found(broker, "disk_slow", "clients give up after 3 s")
            broker.wait_logged("warn", "the disk is slow or frozen")
            strict = tool("--namesrv", namesrv.address, "cluster", "status", "--strict")
            fails(strict, "critical disk_slow on broker-a", found["remedy"])
        finally:
            switch("disk-hangs", False)
        done(c.send("T", BODY, 0))


@case("slow-sync-that-delays-no-send")
def slow_asynchronous_sync(ctx):
    """The second broker's disk hangs later, so its finding shows that the first one's time is up."""
    brokers = [Broker(ctx, None, config={"storage": {"options": {"flush": mode}}}) for mode in ("async", "sync")]
    with contextlib.ExitStack() as stack:
        for broker in brokers:
            switch = inject_faults(broker)
            broker.start().create_topic("T", 1)
            switch("disk-hangs")
            stack.callback(switch, "disk-hangs", False)
            c = stack.enter_context(broker.client())
            c.start(remoting.SEND, c.send_header("T", 0), BODY * 10)
        wait_found(brokers[1], "disk_slow")
        assert "disk_slow" not in ever_found(brokers[0])


@case("killed-during-a-sync")
def killed(ctx):
    """What was only in the broker's memory is no loss, since nobody has seen it."""
    broker = Broker(ctx, None, config={"send": {"sync_flush_timeout_ms": 100}})
    switch = inject_faults(broker)
    broker.start().create_topic("T", 1)
    with broker.client() as c:
        done(c.send("T", b"confirmed", 0))
        switch("disk-hangs")
        assert [c.send("T", b"unconfirmed", 0).code for _ in range(3)] == [FLUSH_DISK_TIMEOUT] * 3
        broker.kill()
    switch("disk-hangs", False)
    with broker.start().client() as c:
        assert c.read_queue("T", 0)[0].body == b"confirmed"
    broker.stop()
    offsets = Path(broker.store, "config", "consumerOffset.json")
    assert "#cuts" not in offsets.read_text()


class Senders:
    """Keep a broker's I/O thread busy until the case ends."""

    def __init__(self, broker):
        self.confirmed, self.failures, self.stopping = [], [], threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(broker, n)) for n in range(4)]
        for thread in self.threads:
            thread.start()

    def run(self, broker, number):
        with broker.client() as c:
            while not self.stopping.wait(0.002):
                key = f"{number}-{len(self.confirmed)}-{len(self.failures)}"
                code = c.send("T", BODY, 0, {"KEYS": key}).code
                (self.confirmed if code == OK else self.failures).append(key)

    def wait_confirmed(self, more):
        count = len(self.confirmed) + more
        wait_for(f"{count} sends are confirmed", lambda: len(self.confirmed) >= count)

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()


def frozen(ctx, kind):
    """One I/O thread serves the producers and the consumer."""
    broker = Broker(ctx, None, config=BUSY)
    broker.config["send"]["sync_flush_timeout_ms"] = 100
    disk, web = disk_image.Disk(ctx, kind).holds(broker), Web(broker)
    broker.start().create_topic("T", 1)
    with contextlib.ExitStack() as stack:
        senders = Senders(broker)
        stack.callback(senders.stop)
        senders.wait_confirmed(200)
        with disk.frozen(), broker.client() as c:
            wait_found(broker, "disk_slow")
            backlog = set(senders.confirmed)
            assert c.send("T", BODY * 30, 0).code != OK
            for _ in range(20):  # more than the broker keeps
                c.send("T", BODY * 30, 0)
            assert backlog <= {record.props["KEYS"] for record in c.read_queue("T", 0)}
            offset = {"consumerGroup": "TOOLS_CONSUMER", "topic": "T", "queueId": 0, "commitOffset": 100}
            done(c.call(remoting.UPDATE_OFFSET, offset))
            assert web.get("/readyz").status == 200
            assert web.scrape().one("tenon_findings", id="disk_slow", severity="critical") == 1
        senders.wait_confirmed(200)
    broker.kill()
    disk.cut()
    with broker.start().client() as c:
        assert set(senders.confirmed) <= {record.props.get("KEYS") for record in c.read_queue("T", 0)}


@case("frozen/replica")
def frozen_replica(ctx):
    pair = Pair(ctx, "sync")
    disk = disk_image.Disk(ctx).holds(pair.slave)
    pair.join().fill(3)
    with disk.frozen(), pair.master.client() as c:
        c.start(remoting.SEND, c.send_header(TOPIC, 0), BODY)
        assert wait_found(pair.slave, "disk_slow")["severity"] == "warning"
    pair.settle().fill(3)


@case("frozen/raft-leader")
def frozen_leader(ctx):
    """It goes on calling itself the master, but commits nothing."""
    group = Group(ctx, **CALM)
    old, disk = group[1], disk_image.Disk(ctx).holds(group[1])
    group.form().transfer(1)
    group.fill(3)
    with disk.frozen(), old.client() as c:
        c.start(remoting.SEND, c.send_header(TOPIC, 0), BODY)
        group.absent.add(1)
        group.fill(3)
        wait_found(old, "disk_slow")
        wait_found(old, "not_registered")
        time.sleep(RIVAL_GRACE)
    group.absent.clear()
    group.fill(3)
    group.verify()
    assert not any("two_masters" in ever_found(node) for node in group.nodes.values())


for kind in disk_image.KINDS:
    case(f"frozen/{kind}")(functools.partial(frozen, kind=kind))

if __name__ == "__main__":
    sys.exit(main(__doc__))
