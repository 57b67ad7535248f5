"""What lies beside the log of a master and its slave."""

import os

from tests.harness import case, remoting, wait_for
from tests.harness.findings import wait_ended, wait_found
from tests.harness.pair import MODES, TOPIC, Pair, commit, committed, node, poll_fields, remembers, succeeds


def damaged_master(ctx, mode):
    """A master whose tables are damaged or gone takes its slave's; until then it reports its backup."""
    pair = Pair(ctx, mode).join()
    pair.fill(8)
    config = os.path.join(pair.master.store, "config")
    commit(pair.master, 0, 2)
    pair.master.create_topic("Newest")
    wait_for("the slave has them", lambda: "Newest" in pair.slave.topics() and committed(pair.slave, 0) == 2)
    pair.master.stop()
    for name in os.listdir(config):
        if name.startswith(("topics.json", "consumerOffset.json")):
            os.unlink(os.path.join(config, name))
    assert {TOPIC, "Newest"} <= set(pair.master.start().topics()) and committed(pair.master, 0) == 2

    pair.settle().master.create_topic("Later")
    wait_for("the slave has it", lambda: "Later" in pair.slave.topics())
    for broker in (pair.master, pair.slave):
        broker.stop()
    os.truncate(os.path.join(config, "topics.json"), 100)
    wait_found(pair.master.start(), "table_doubtful", "topics.json")
    pair.slave.start()
    wait_ended(pair.master, "table_doubtful")
    assert "Later" in pair.master.topics()
    pair.verify()


for each in MODES:
    case(f"{each}/damaged-master")(lambda ctx, mode=each: damaged_master(ctx, mode))


@case("async/stop-after-the-first-poll")
def stop_after_the_first_poll(ctx):
    """A master that stops right after a slave's first request remembers that slave."""
    master = node(ctx, None, 0, "async")
    for i in range(1, 5):  # its periodic save may come between the two by chance
        slave = node(ctx, None, i, "async")
        a = master.start().call(remoting.REPLICA_STATE, poll_fields(slave.address, i))
        master.stop()
        assert remembers(master, slave), (i, a.code, a.remark)


@case("async/replica-too-old")
def replica_too_old(ctx):
    """A replica that does not ask for changes would skip them, so it gets no metadata."""
    pair = Pair(ctx, "async").join()
    fields = poll_fields(pair.slave.address)
    assert pair.master.call(remoting.REPLICA_STATE, fields).code == 0
    del fields["changes"]
    response = pair.master.call(remoting.REPLICA_STATE, fields)
    assert response.code != 0 and "release is too old" in response.remark and not response.body, response


@case("sync/answered-changes")
def answered_changes(ctx):
    """A topic that a synchronous master has confirmed is on its slave."""
    pair = Pair(ctx, "sync").join()
    for i in range(10):
        pair.master.create_topic(f"Topic{i}")
    pair.master.kill()
    succeeds(pair.slave.tool("promote"))
    assert "Topic9" in pair.slave.topics()
