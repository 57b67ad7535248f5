"""Whatever shortens a queue marks the cut, so that a running consumer skips nothing. Nothing else marks one."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

from tests import harness
from tests.harness import Broker, case, done, remoting, wait_for
from tests.harness.one_queue import OFFSET_MOVED, QUEUE, Consumer, fill, for_each, power_cut
from tests.harness.pair import GROUP, TOPIC, Pair, forget_strategy, kill_in_doubt, lose_tail, succeeds
from tests.harness.raft_group import Group, raft
from tests.harness.servers import tool


def begun(ctx):
    """A lone broker, and a consumer that has read its seven messages and whose group is on the disk."""
    broker, consumer = Broker(ctx, None).start(), Consumer()
    broker.create_topic(TOPIC, 1)
    assert fill(broker, "kept", 7) == consumer.read(broker)
    broker.stop()
    return broker.start(), consumer


def read_and_lose(broker, consumer, stop):
    """The log, its checksums and its queues go back, and the other files stay."""
    names = ("commitlog", "consumequeue", "checksums", "checkpoint", "manifest")
    broker.stop()
    backup(broker, *(name for name in names if Path(broker.store, name).exists()))
    assert fill(broker.start(), "lost", 50) == consumer.read(broker)
    stop()
    extract(broker)


def backup(broker, *names):
    subprocess.run(["tar", "-cSf", broker.store + ".tar", "-C", broker.store, *names], check=True)


def extract(broker):
    Path(broker.store).mkdir(exist_ok=True)
    subprocess.run(["tar", "-xf", broker.store + ".tar", "-C", broker.store], check=True)


def pulls(broker, group, offset):
    with broker.client() as c:
        return c.pull(TOPIC, 0, offset, group=group).code


@for_each("repair", ("own-store", "earlier-release"))
def repaired(ctx, variant):
    """The repair leaves a store that counts as stopped cleanly."""
    broker, consumer = begun(ctx)
    end = broker.end()
    assert fill(broker, "lost", 50) == consumer.read(broker)
    broker.kill()
    lose_tail(broker, end)
    if variant == "earlier-release":
        Path(broker.store, "config", "lastRun").unlink(missing_ok=True)
    succeeds(tool("store", "repair", broker.store, "--apply", "--all", "--index-slots=1000", "--index-items=20000"))
    assert not Path(broker.store, "abort").exists()
    assert fill(broker.start(), "new", 80) == consumer.read(broker)


@for_each("backup", ("moved-away", "overwritten"))
def restored(ctx, variant):
    """The second consumer's group is younger than the backup, and comes back with its next pull."""
    broker, consumer = begun(ctx)
    later = Consumer("Later", 7)
    broker.stop()
    backup(broker, ".")
    assert fill(broker.start(), "lost", 50) == consumer.read(broker) == later.read(broker)
    broker.stop()
    if variant == "moved-away":
        shutil.rmtree(broker.store)
    extract(broker)
    assert fill(broker.start(), "new", 80) == consumer.read(broker) == later.read(broker)


@case("lone/shortened-while-stopped")
def shortened(ctx):
    """The log's own disk goes back to an earlier state."""
    broker, consumer = begun(ctx)
    read_and_lose(broker, consumer, broker.stop)
    assert fill(broker.start(), "new", 80) == consumer.read(broker)


@case("pair/replica-starts-alone")
def starts_alone(ctx):
    """It was stopped in good order, and its master went on."""
    pair, consumer = Pair(ctx, "async").join(), Consumer()
    assert fill(pair.master, "kept", 7) == consumer.read(pair.master)
    pair.settle().slave.stop()
    assert fill(pair.master, "lost", 50) == consumer.read(pair.master)
    pair.master.kill()
    forget_strategy(pair.slave)
    alone = Broker(ctx, None, config={"broker": {"store_root": pair.slave.store}}).start()
    assert fill(alone, "new", 80) == consumer.read(alone)


@for_each("lost-majority", ("force-alone", "init"))
def lost_majority(ctx, variant):
    """The survivor lacks what the consumer has read. It restarts before the consumer returns. Later the
    master's disk turns up."""
    group, consumer = Group(ctx).form(), Consumer()
    master = group[group.leader()]
    survivor = next(group[i] for i in (1, 2, 3) if group[i] is not master)
    assert fill(master, "kept", 7) == consumer.read(master)
    group.settle()
    survivor.stop()
    assert fill(master, "lost", 50) == consumer.read(master)
    for node in {group[i] for i in (1, 2, 3)} - {survivor}:
        node.kill()
    if variant == "init":
        shutil.rmtree(Path(survivor.store, "plugins", "tenon.replication.raft"))
        store = survivor.store
        group = Group(ctx, 1, {"broker": {"store_root": store}})
        survivor = group[1]
    survivor.start()
    flags = ["--confirm"] if variant == "force-alone" else []
    wait_for("the command succeeds", lambda: raft(survivor, variant, *flags).returncode == 0)
    group.leader()
    new = fill(survivor, "new", 80)
    survivor.kill()
    survivor.start()
    group.leader()
    assert consumer.read(survivor) == new
    succeeds(tool("store", "resend", str(Path(master.store, "commitlog")), "--broker", survivor.address))
    survivor.wait_dispatched()
    assert consumer.read(survivor) == [f"lost{n}" for n in range(50)]


@for_each("killed-without-a-loss", ("lone", "pair"))
def killed(ctx, variant):
    """Old and new groups may pull and commit anywhere."""
    broker = begun(ctx)[0] if variant == "lone" else Pair(ctx, "async").join().master
    for prefix in ("first", "second"):
        fill(broker, prefix, 50)
        broker.kill()
        broker.start()
    fill(broker, "new", 100)
    done(Consumer("Clone", 190).commit(broker))
    assert pulls(broker, "New", 190) == pulls(broker, GROUP, 190) == 0
    broker.stop()
    assert "#cuts" not in Path(broker.store, "config", "consumerOffset.json").read_text()


def start_and_list_groups(broker):
    """Shortens the time in which consumers may bring back a lost consumer group, and waits for its end."""
    broker.config |= {"clients": {"channel_expired_ms": 1000}, "query": {"flush_consumer_offset_ms": 100}}
    broker.start()
    wait_for("the list", lambda: "#listed" in Path(broker.store, "config", "consumerOffset.json").read_text())
    return broker


@case("lone/group-lost-with-the-tail")
def lost_group(ctx):
    """Its first pull has created it, and neither it nor the messages have reached the disk."""
    broker, consumer = begun(ctx)[0], Consumer("Late")
    end = broker.end()
    broker.stop()
    patterns = ("config/subscriptionGroup.*", "groups.mark")
    tables = {path: path.read_bytes() for pattern in patterns for path in Path(broker.store).glob(pattern)}
    assert fill(broker.start(), "lost", 50) == consumer.read(broker)[7:]
    kill_in_doubt(broker)
    lose_tail(broker, end)
    for path in [path for pattern in patterns for path in Path(broker.store).glob(pattern)]:
        path.unlink()
    for path, content in tables.items():
        path.write_bytes(content)
    assert fill(broker.start(), "new", 80) == consumer.read(broker)


@case("lone/rebooted")
def rebooted(ctx):
    """Nothing shows that the log is whole, so only a new group is believed."""
    broker, _ = begun(ctx)
    kill_in_doubt(broker)
    fill(start_and_list_groups(broker), "new", 80)
    assert (pulls(broker, "New", 60), pulls(broker, GROUP, 60)) == (0, OFFSET_MOVED)


@case("lone/group-younger-than-a-crash")
def younger(ctx):
    """It is believed until the next crash that takes a tail."""
    broker, consumer = begun(ctx)
    read_and_lose(broker, consumer, broker.kill)
    new, young = fill(start_and_list_groups(broker), "new", 80), Consumer("Young", 77)
    done(Consumer("Clone", 60).commit(broker))
    assert young.read(broker) == new[70:]
    assert consumer.read(broker) == new
    read_and_lose(broker, young, broker.kill)
    assert fill(broker.start(), "last", 80) == young.read(broker)


@case("lone/group-younger-than-a-restore")
def younger_than_a_restore(ctx):
    """An unknown group may have been lost, unless an operator creates it or clones it as mqadmin does."""
    broker, consumer = begun(ctx)
    power_cut(broker, lambda: fill(broker, "lost", 5))
    assert fill(broker, "new", 80) == consumer.read(broker)
    done(consumer.commit(broker))
    assert pulls(broker, "Unknown", 60) == OFFSET_MOVED
    for name, code in (("Created", 0), ("Unknown", OFFSET_MOVED)):
        done(broker.call(remoting.UPDATE_GROUP, body=json.dumps({"groupName": name}).encode()))
        assert pulls(broker, name, 60) == code
    with broker.client() as c:

        def commits(offset):
            return c.call(remoting.UPDATE_OFFSET, dict(QUEUE, consumerGroup="Clone", commitOffset=offset)).code == 0

        assert not commits(87)
        done(c.call(remoting.CONSUME_STATS, {"consumerGroup": GROUP}))
        assert not commits(60) and commits(87)


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
