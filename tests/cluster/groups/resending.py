"""What is cut from a log is counted and kept, and `tenon store resend` sends it again."""

import json
import shutil
import sys
import time
import zlib
from pathlib import Path

from tests import harness
from tests.harness import Broker, case, done, guarded, lite_client, packed, remoting, wait_for
from tests.harness.audit import log_bytes, segment_path
from tests.harness.findings import findings, wait_found
from tests.harness.one_queue import fill, for_each
from tests.harness.pair import (
    EXPIRING,
    GROUP,
    TOPIC,
    Pair,
    expire_all_but_the_last_segment,
    fails,
    node,
    problem,
    succeeds,
)
from tests.harness.servers import tool, topic_fields

COMMIT, ROLLBACK = 8, 12
TIMER, HALF, SCHEDULE = "rmq_sys_wheel_timer", "RMQ_SYS_TRANS_HALF_TOPIC", "SCHEDULE_TOPIC_XXXX"


def resend(path, broker, *flags, code=0):
    """The counts that are not zero."""
    result = tool("--json", "store", "resend", str(path), "--broker", broker.address, *flags)
    assert result.returncode == code, result.stdout + result.stderr
    return {k: n for k, n in json.loads(result.stdout).items() if n and k not in ("files", "dry_run", "unconfirmed")}


def records(broker, topic=TOPIC, queue=0):
    broker.wait_dispatched()
    with broker.client() as c:
        return c.read_queue(topic, queue)


def bodies(*where):
    return [r.body.decode() for r in records(*where)]


def forked(ctx, old):
    """A stopped broker with a copy of the store, and a function that saves what `old` has stored since."""
    begin = old.end()
    old.stop()
    new = Broker(ctx, None, config={"storage": old.config["storage"]})
    shutil.copytree(old.store, new.store)
    old.start()

    def save():
        end = old.end()
        old.stop()
        path = Path(old.store, "diverged", f"{begin}-{end}")
        path.parent.mkdir()
        path.write_bytes(log_bytes(old.store, begin, end))
        return path

    return new, save


def started(ctx, *topics, config=None):
    broker = Broker(ctx, None, config=config).start()
    for topic in (TOPIC, *topics):
        broker.create_topic(topic, 1)
    return broker


@case("the-advice-loses-nothing")
def advice(ctx):
    """An old master returns with twenty messages, over two segments, that its successor lacks."""
    pair = Pair(ctx, "async").join()
    old, new = pair.master, pair.slave
    kept = fill(old, "kept", 5)
    pair.settle().slave.stop()
    only = fill(old, "o" * 20_000, 20)
    old.kill()
    succeeds(new.start().tool("promote", "--force"))
    kept += fill(new, "new", 3)
    wait_found(old.start(), "replica_diverged")
    assert "store resend" in str(findings(old)["replica_diverged"])
    assert json.loads(succeeds(old.tool("truncate", "--json")))["messages"] == "20"
    assert resend(old.store, old, "--dry-run") == {"sent": 20} and bodies(new) == kept
    assert resend(old.store, old) == {"sent": 20}
    assert resend(old.store, new) == {"present": 20}
    assert bodies(new) == kept + only


@case("waiting-messages")
def waiting(ctx):
    """Each comes once and in its last state. The master delivers those that waited before the logs parted."""
    old = started(ctx, config={"timer": {"recall_message": True}})
    due = int(time.time()) * 1000 + 3_600_500

    def send(name, **props):
        with old.client() as c:
            return done(c.send(TOPIC, name.encode(), 0, {"UNIQ_KEY": name, **props}))

    first = send("retried")
    send("shared-level", DELAY=2)
    send("shared-timer", TIMER_DELAY_SEC=5)
    new, save = forked(ctx, old)
    send("level-due", DELAY=1)
    send("timer-due", TIMER_DELAY_MS=100)
    send("level", DELAY=18)
    send("timer", TIMER_DELIVER_MS=due)
    handle = send("recalled", TIMER_DELIVER_MS=due).ext["recallHandle"]
    done(old.call(remoting.RECALL, {"topic": TOPIC, "recallHandle": handle}))
    for name, outcome in (("committed", COMMIT), ("rolled-back", ROLLBACK), ("pending", None)):
        half = send(name, TRAN_MSG="true", PGROUP="raw-producer")
        fields = {"producerGroup": "raw-producer", "msgId": name, "tranStateTableOffset": half.ext["queueOffset"]}
        fields |= {"commitLogOffset": guarded.position(half), "commitOrRollback": outcome}
        assert outcome is None or old.call(remoting.END_TRANSACTION, fields).code == 0
    for level in (1, 17, -1):
        done(old.call(remoting.SEND_BACK, {"offset": guarded.position(first), "group": GROUP, "delayLevel": level}))
    delivered = ["committed", "level-due", "retried", "shared-level", "shared-timer", "timer-due"]
    wait_for("the deliveries", lambda: sorted(bodies(old)) == delivered and bodies(old, "%RETRY%" + GROUP))
    assert resend(save(), new.start())["sent"] == 9
    wait_for("the master's own deliveries", lambda: sorted(bodies(new)) == delivered)
    assert bodies(new, HALF) == ["pending"]
    assert bodies(new, TIMER) == ["shared-timer", "timer"]
    assert records(new, TIMER)[1].props["TIMER_DELIVER_MS"] == str(due)
    assert bodies(new, SCHEDULE, 17) == ["level"]
    for where in ((SCHEDULE, 16), ("%RETRY%" + GROUP, 0), ("%DLQ%" + GROUP, 0)):
        assert [(r.body, r.reconsume, r.props["RETRY_TOPIC"]) for r in records(new, *where)] == [(b"retried", 1, TOPIC)]


@case("batches-and-lite-topics")
def batches(ctx):
    """A second replica with the same tail adds no message that has an id."""
    old = started(ctx, config=lite_client.with_lite())
    lite_client.put_parent(old)
    done(old.call(remoting.UPDATE_TOPIC, dict(topic_fields("Packed", 1), attributes=packed.ATTRIBUTES)))
    new, save = forked(ctx, old)
    with old.client() as c:
        for codec in packed.CODECS:
            entries = guarded.batch(*({"UNIQ_KEY": f"{codec}-{n}", "TAGS": "tag" * 30} for n in range(4)))
            done(packed.send(c, c.send_header("Packed", 0, batch=True), entries, codec))
        done(c.send(TOPIC, zlib.compress(b"deflated"), 0, {"UNIQ_KEY": "z", "color": "red"}, sys_flag=1, flag=7))
        done(c.send(lite_client.PARENT, b"lite", 0, {"UNIQ_KEY": "l", "__LITE_TOPIC": "one"}))

    def seen(broker):
        found = [r for topic in ("Packed", TOPIC, f"%LMQ%${lite_client.PARENT}$one") for r in records(broker, topic)]
        return [(r.body, r.flag, r.born, *map(r.props.get, ("UNIQ_KEY", "TAGS", "color"))) for r in found]

    before, path = seen(old), save()
    assert resend(path, new.start()) == {"sent": len(before)} == {"sent": 14}
    assert seen(new) == before
    path.with_name(".resent").unlink()
    wait_for("the index has them", lambda: resend(path, new, "--dry-run") == {"present": 14})


@case("deleted-topics-and-damage")
def obstacles(ctx):
    """Neither holds back the other messages, and a later run sends only what is left."""
    old = started(ctx, "Again")
    kept = fill(old, "kept", 1)
    new, save = forked(ctx, old)
    with old.client() as c:
        for topic in ("Again", "Missing"):
            done(c.send(topic, b"old", 0))
    fill(old, "body", 3)
    path = save()
    path.write_bytes(path.read_bytes().replace(b"body1", b"bodyX"))
    done(new.start().call(remoting.DELETE_TOPIC, {"topic": "Again"}))
    new.create_topic("Again", 1)
    assert resend(path, new, code=1) == {"sent": 2, "deleted": 1, "rejected": 1, "damaged": 1}
    assert bodies(new) == [*kept, "body0", "body2"] and bodies(new, "Again") == []
    new.create_topic("Missing", 1)
    assert resend(path, new, "--force", code=1) == {"sent": 2, "present": 2, "damaged": 1}
    assert bodies(new, "Again") == bodies(new, "Missing") == ["old"]
    for name, reason in (("nowhere", "cannot read"), ("checkpoint", "no part of a log")):
        fails(tool("store", "resend", str(Path(old.store, name)), "--broker", new.address), reason)


@case("a-whole-log-and-access-control")
def whole_log(ctx):
    """An account sends only to its own topics. A broker gets nothing that its log has."""
    old, new = started(ctx, "Other"), guarded.Broker(ctx).with_topics()
    with old.client() as c:
        for topic in (TOPIC, "Other"):
            done(c.send(topic, b"one", 0))
    log = Path(old.store, "commitlog")
    assert resend(log, old, "--dry-run") == {"present": 2}
    assert resend(log, new, code=1) == {"rejected": 2}
    for account, code, rest in ((guarded.APP, 1, "rejected"), (guarded.ADMIN, 0, "present")):
        assert resend(log, new, "--access-key", account[0], "--secret-key", account[1], code=code) == {
            "sent": 1,
            rest: 1,
        }


@case("what-a-repair-cuts")
def repaired(ctx):
    """A power cut has left a hole with four whole messages behind it."""
    broker = started(ctx)
    names = fill(broker, "m", 10)
    hole = records(broker)[5]
    broker.kill()
    for derived in ("checksums", "consumequeue"):
        shutil.rmtree(Path(broker.store, derived), ignore_errors=True)
    for derived in ("checkpoint", "manifest"):
        Path(broker.store, derived).unlink(missing_ok=True)
    with open(segment_path(broker.store, 0), "r+b") as f:
        f.seek(hole.physical)
        f.write(bytes(hole.size))
    repair = ("store", "repair", broker.store, "--index-slots=1000", "--index-items=20000")
    assert "4 messages that only this node" in succeeds(tool(*repair, "--dry-run"))
    assert json.loads(succeeds(tool(*repair, "--apply", "--json")))["cut"]["messages"] == 4
    assert resend(broker.store, broker.start(), code=1) == {"sent": 4, "damaged": 1}
    assert bodies(broker) == names[:5] + names[6:]


@for_each("is-not-followed", ("empty", "foreign", "foreign-and-expired"))
def not_followed(ctx, variant):
    """Whatever on_divergence says, the replica keeps its log, and serves it after a promotion."""
    pair = Pair(ctx, "async").join()
    names = fill(pair.master, "m", 20)
    end = pair.settle().slave.end()
    pair.slave.stop()
    pair.master.stop()
    other = node(ctx, pair.namesrv, 0, "async", EXPIRING if variant == "foreign-and-expired" else None).start()
    with other.client() as c:
        for _ in range(0 if variant == "empty" else 5):
            done(c.send("Other", bytes(100_000), 0))
    if variant == "foreign-and-expired":
        expire_all_but_the_last_segment(other)
    for policy in ("wipe", "truncate"):
        pair.configure_slave(on_divergence=policy)
        slave = pair.slave.start()
        wait_for("a verdict", lambda s=slave: s.end() != end or "keep it" in problem(s))
        assert slave.end() == end
        slave.stop()
    other.stop()
    succeeds(slave.start().tool("promote", "--force"))
    assert bodies(slave) == names


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
