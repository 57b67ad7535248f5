"""A broker restarts on pages whose write has failed. They look written, and Linux may drop them at any time."""

import contextlib
import functools
import itertools
import json
import os
import pathlib
import sys

from tests import harness
from tests.harness import GONE, Broker, case, disk_image, remoting
from tests.harness.audit import Ledger, audit, wait_entry_written
from tests.harness.pair import inject_faults
from tests.harness.raft_group import PLUGIN, Group

SLOW_FLUSH = {"flush": "async", "flush_interval": "60s", "queue_flush_interval": "60s"}


def reserve_blocks(path):
    """Only writes to blocks that a file has are sure to fail."""
    disk_image.run("fallocate", "--keep-size", "--length", "256KiB", path)


def fail_write_back(path):
    """Hears of the failure, as a broker that stops for it does. So no later sync is told."""
    with disk_image.opened(path) as fd, contextlib.suppress(OSError):
        os.fsync(fd)
        raise AssertionError(f"the disk has taken {path}")


def store_file(ctx, kind, folder, reclaims=False):
    """The log may end before the messages of dropped pages. All that the start accepts stays whole."""
    broker, ledger = Broker(ctx, None, config={"storage": {"options": SLOW_FLUSH}}), Ledger("T", 1)
    disk, switch = disk_image.Disk(ctx, kind).holds(broker), inject_faults(broker)
    path = os.path.join(broker.store, folder, 20 * "0")
    broker.start().create_topic("T", 1)
    synced = ledger.fill(broker, 10)
    broker.wait_dispatched()
    if not reclaims:
        reserve_blocks(path)
    broker.freeze()
    with disk.failing_writes(path):
        broker.thaw()
        last = ledger.fill(broker, 100 if reclaims else 500)
        wait_entry_written(broker, "T", 0, last.offset)
        broker.kill()
        fail_write_back(path)
    if reclaims:
        switch("reclaim-at-first-sync")
    end = broker.start().end()
    assert end > synced.physical
    ledger.receipts = {n: r for n, r in ledger.receipts.items() if r.physical < end}
    ledger.fill(broker, 10)
    audit(ledger, broker)
    broker.stop()
    disk.cut()
    count = audit(ledger, broker.start())
    assert "damaged" not in broker.output()
    return f"{count} messages"


def raft_changes(ctx, kind):
    group = Group(ctx, count=1)
    node, numbers = group[1], itertools.count()
    disk = disk_image.Disk(ctx, kind).holds(node)
    group.form()
    bodies = max(pathlib.Path(node.store, "plugins", PLUGIN).glob("*.bodies"))

    def create_group():
        return node.call(remoting.UPDATE_GROUP, body=json.dumps({"groupName": f"G{next(numbers)}"}).encode()).code

    reserve_blocks(bodies)
    while -bodies.stat().st_size % disk_image.PAGE > 150:  # until the next change reaches a new page
        assert create_group() == 0
    node.freeze()
    with disk.failing_writes(bodies):
        node.thaw()
        with contextlib.suppress(*GONE):
            assert create_group() != 0
        assert node.exit_code() != 0
    node.start()
    group.fill(1)
    node.kill()
    with disk_image.opened(bodies) as fd:
        os.fsync(fd)
    accepted = bodies.read_bytes()
    disk.cut()
    assert bodies.read_bytes() == accepted


CHECKS = {
    "log": functools.partial(store_file, folder="commitlog"),
    "log-dropped-during-the-start": functools.partial(store_file, folder="commitlog", reclaims=True),
    "queue": functools.partial(store_file, folder="consumequeue/T/0"),
    "raft-changes": raft_changes,
}
for name, check in CHECKS.items():
    for file_system in disk_image.KINDS:
        case(f"{name}/{file_system}")(functools.partial(check, kind=file_system))

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
