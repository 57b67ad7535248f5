"""Attributes that features declare: their checks, inherited ones, and broker groups in which a node lacks them."""

import json
import subprocess
import sys
import time

from tests import harness
from tests.harness import HANG, Broker, case, done, merged, remoting, wait_for
from tests.harness.attribute_site import (
    MESSAGE_ILLEGAL,
    REQUIRED,
    change,
    change_group,
    example,
    in_force,
    inherit,
    keyless,
    upgrade_last_node,
    wait_accepted,
    wait_rejected,
)
from tests.harness.audit import Ledger
from tests.harness.findings import findings, wait_ended, wait_found
from tests.harness.pair import (
    EXPIRING,
    TOPIC,
    Pair,
    expire_all_but_the_last_segment,
    log_min,
    remembers,
    succeeds,
    wait_tables,
)
from tests.harness.raft_group import Group


@case("declared")
def declared(ctx):
    """A plug-in's attribute is checked, concerns its topic alone, and outlasts a kill and the plug-in's absence."""
    broker = Broker(ctx, None, config=example()).start()
    broker.create_topic("Other")
    assert "supports: OPTIONAL REQUIRED" in change(broker, "+keys=MAYBE").remark
    assert "is unknown" in change_group(broker, {"+keys": "REQUIRED"}).remark
    assert change(broker, "+keys=REQUIRED,+color=red").code == 1 and TOPIC not in broker.topics()
    done(change(broker, "+keys=REQUIRED"))
    done(change(broker, "+message.type=FIFO"))
    broker.kill()
    assert (keyless(broker.start()), keyless(broker, "Other")) == ({MESSAGE_ILLEGAL}, {0})
    broker.stop()
    del broker.config["feature"]
    broker.start().wait_logged(f"its plug-in is not loaded topic={TOPIC}")
    assert "is unknown" in change(broker, "+keys=REQUIRED", "Other").remark
    done(change(broker, "+message.type=NORMAL"))
    broker.stop()
    broker.config |= example()
    assert keyless(broker.start()) == {MESSAGE_ILLEGAL}
    done(change(broker, "+keys=OPTIONAL"))
    assert (keyless(broker), in_force(broker)) == ({0}, None)


@case("unsupported")
def unsupported(ctx):
    """The attribute might keep messages, so a master that does not know it deletes none until it is removed."""
    broker = Broker(ctx, None, config=merged(example(), EXPIRING)).start()
    done(change(broker, "+keys=REQUIRED"))
    Ledger("Other").fill(broker, 30, 20_000)
    broker.stop()
    del broker.config["feature"]
    done(broker.start().call(remoting.DELETE_EXPIRED))
    wait_for("a verdict", lambda: log_min(broker) or "attribute_unsupported" in findings(broker))
    time.sleep(0.5)  # some rounds of retention
    assert log_min(broker) == 0
    assert wait_found(broker, "attribute_unsupported", f"keys of {TOPIC}")["severity"] == "critical"
    done(change(broker, "-keys"))
    wait_ended(broker, "attribute_unsupported")
    expire_all_but_the_last_segment(broker)


@case("wrong-declarations")
def wrong_declarations(ctx):
    """They fail the start."""
    for name, reason in (("queue.type", "declared already"), ("lite.", "declared already"), ("a b", "needs a name of")):
        ended = subprocess.run(
            Broker(ctx, None, config=example(attribute=name)).argv(),
            capture_output=True,
            text=True,
            timeout=HANG,
            check=False,
        )
        assert ended.returncode != 0 and reason in ended.stdout + ended.stderr, ended


@case("rocketmq-attributes")
def rocketmq_attributes(ctx):
    """They are accepted with and without POP, which checks its own."""
    for without in (["tenon.feature.pop"], []):
        broker = Broker(ctx, None, config={"plugins": {"without": without}}).start()
        done(
            change(
                broker,
                "+message.type=LITE,+lite.topic.expiration=43200,+queue.type=SimpleCQ,+cleanup.policy=DELETE,+reserve.time=-1",
            )
        )
        done(
            change_group(
                broker,
                {
                    "+priority.factor": "0",
                    "+lite.bind.topic": TOPIC,
                    "+request.mode.A": "POP",
                    "+pop.share.A": "2147483647",
                },
            )
        )
        assert in_force(broker) is None
    assert "use -1 to 43200" in change(broker, "+lite.topic.expiration=43201").remark
    assert "cannot be changed" in change(broker, "+queue.type=BatchCQ").remark
    for key, value, reason in (
        ("lite.bind.topic", "a b", "name of a topic"),
        ("lite.bind.topic", "", "name of a topic"),
        ("request.mode.A", "PULL POP", "supports: PULL POP"),
        ("priority.factor", "x", "use 0 to 100"),
    ):
        assert reason in change_group(broker, {f"+{key}": value}).remark


@case("inherited")
def inherited(ctx):
    """What came with the store is without effect, also after other changes and a copy of the table, until it is set
    again."""
    broker = Broker(ctx, None, config=example()).start()
    broker.create_topic(TOPIC)
    broker.stop()
    inherit(broker, TOPIC, REQUIRED)
    broker.start().wait_logged("without effect until it is set again")
    done(change(broker, "+message.type=NORMAL"))
    copy = dict(broker.topics()[TOPIC], attributesInForce=REQUIRED)
    done(broker.call(remoting.UPDATE_TOPICS, body=json.dumps({"topicConfigList": [copy]}).encode()))
    assert (keyless(broker), in_force(broker)) == ({0}, None)
    done(change(broker, "+keys=REQUIRED"))
    assert keyless(broker) == {MESSAGE_ILLEGAL}
    broker.stop()
    assert "without effect" not in broker.start().output(broker.logged_before)


@case("raft-member-lacks-it")
def raft_member(ctx):
    """Rejected, naming the node, while it runs without the plug-in and while it is away."""
    upgrade_last_node(Group(ctx))


@case("slave-lacks-it")
def slave(ctx):
    """An absent slave counts over a restart of the master, and so does the master that a promoted slave has lost."""
    pair = Pair(ctx, "sync", before_start=lambda p: p.master.config.update(example())).join()
    wait_rejected(lambda: pair.master, pair.slave.address, "does not support keys")
    wait_for("the master has stored its slave", lambda: remembers(pair.master, pair.slave))
    pair.slave.stop()
    pair.master.stop()
    pair.master.start()
    wait_rejected(lambda: pair.master, pair.slave.address, "is not known to support keys")
    pair.slave.config |= example()
    pair.join()
    wait_accepted(lambda: pair.master, "First")
    pair.slave.stop()
    done(change(pair.master, "+keys=REQUIRED", "Second"))
    wait_tables(pair.join().slave)
    wait_for("the slave has it", lambda: in_force(pair.slave, "Second") == REQUIRED)
    pair.master.kill()
    succeeds(pair.slave.tool("promote", "--force"))
    assert keyless(pair.slave, "Second") == {MESSAGE_ILLEGAL}
    wait_rejected(lambda: pair.slave, "the former master")


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
