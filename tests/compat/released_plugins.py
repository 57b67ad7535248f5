"""The templates and example plug-ins of the last release, built with its headers, work in this build."""

import contextlib
import json
import struct
import time
from pathlib import Path

from tests import harness
from tests.compat import released_batches
from tests.compat.interfaces import output_of
from tests.compat.released_programs import compiled
from tests.compat.released_store import bodies, noted_cuts
from tests.harness import attribute_site, cluster, done, filtering, guarded, remoting, web
from tests.harness.findings import wait_found
from tests.harness.pair import EXPIRING, SEGMENT, expire_to, log_min
from tests.harness.pop_client import send, texts

PARKING_PROBE = 7001
APPEND, INVOKE, ALLOCATORS = 7011, 7012, 7013
SETTING, MEMBERS, NOTE_CUT, CHECK_FILTER, FEATURE_TOPICS = range(7021, 7026)


def check(build, old):
    """old: the unpacked sources of the release."""
    tenon = build / "bin" / "tenon"

    def plugin(source):
        return compiled(old, source, f"{Path(source).name}.tenon.so", "-shared")

    templates, examples = {}, {}
    for path in sorted((old / "sdk/kit/templates").glob("*.c*")):
        if not path.stem.endswith("-test"):
            path.write_text(path.read_text().replace("org.example.template", f"org.example.{path.stem}"))
            templates[path.name] = plugin(str(path.relative_to(old)))
    for path in sorted((old / "tests/examples").glob("*/*.c*")):
        if path.name != "check.cpp":
            examples[path.stem] = plugin(str(path.relative_to(old)))
    (old / "outcomes.txt").write_text("undecided commit\nrefused rollback\n")
    flags = {
        "json_filter": ["--expression", "/order/amount=42"],
        "store_archive": ["--option", f"directory={old}/archive"],
        "txn_file": ["--option", f"file={old}/outcomes.txt"],
    }
    for name, file in (templates | examples).items():
        output_of(tenon, "plugin", "check", "--strict", "--quick", "--timeout", "120s", file, *flags.get(name, []))
    output_of(build / "tests" / "example_plugin_min_check", examples["last_queue"])
    check_in_one_broker(tenon, old, templates | examples)

    (old / "parking.cpp").write_text('#define TENON_TEST_PARKS true\n#include "tests/plugins/slow_store.cpp"\n')
    check_1_4(old / "1.4", examples["keys_required"], plugin("own/feature_1_4.c"), plugin("parking.cpp"))
    watching = (plugin(f"tests/plugins/{name}") for name in ("arrivals.c", "watcher.c", "sluggish_store.cpp"))
    check_1_5(old / "1.5", plugin("own/feature_1_5.c"), *watching)
    check_1_6(old / "1.6", plugin("own/plugin_1_6.c"))


def check_in_one_broker(tenon, scratch, files):
    config = {
        "topics": {"property_filter": True},
        "txn_check": {"plugin": str(files["txn_file"]), "options": {"file": f"{scratch}/outcomes.txt"}},
        "filter": [{"plugin": str(files["filter.cpp"])}],
        "feature": [{"plugin": str(files["feature.cpp"])}],
        "storage_wrapper": [{"plugin": str(files["wrapper.cpp"]), "options": {"frozen": "Frozen"}}],
        "interceptor": [{"plugin": str(files["rate_limit"])}],
    }
    broker = cluster.Tenon(str(scratch), memory=True, config=harness.toml(config)).start()
    try:
        with remoting.Client(broker.broker, 60) as c:
            for key in ("undecided", "refused"):
                half = {"UNIQ_KEY": key, "TRAN_MSG": "true", "PGROUP": "Payments"}
                done(c.send("Orders", key.encode(), 0, half, sys_flag=4))
            harness.wait_for("the commit by the plug-in", lambda: bodies(c, "Orders") == ["undecided"])
            harness.wait_for("its rollback", lambda: "has rolled back a transaction" in broker.process.text())
            done(c.send("Orders", b"from Europe", 0, {"region": "eu-west"}))
            done(c.send("Orders", b"risky", 0, {"RISK": 9}))
            harness.wait_for("the feature diverts it", lambda: bodies(c, "Quarantine") == ["risky"])
            assert [c.send(topic, b"x", 0).code for topic in ("Thawed", "Frozen")] == [0, 13], "no wrapper is asked"
        consume = ["consume", "-t", "Orders", "--filter-type", "PREFIX", "--filter", "eu", "-n", 1, "--timeout", "120s"]
        assert json.loads(output_of(tenon, "--json", "--namesrv", broker.namesrv, *consume))["body"] == "from Europe"
    finally:
        broker.stop()


def check_1_4(scratch, keys_required, fixed, parking):
    """The files that were built from keys_required.c, feature_1_4.c and slow_store.cpp."""
    config = {
        "feature": [{"path": str(keys_required)}, {"path": str(fixed)}],
        "storage_wrapper": [{"path": str(parking), "options": {"folder": str(scratch)}}],
    }
    with contextlib.closing(harness.runner.Context(None, "plugins", str(scratch))) as ctx:
        site = web.serve(ctx, config=config)
        broker = site.broker
        done(attribute_site.change(broker, "+keys=REQUIRED"))
        assert attribute_site.keyless(broker) == {attribute_site.MESSAGE_ILLEGAL}

        broker.create_topic("Fixed", 3)
        assert "attributes are fixed" in attribute_site.change(broker, "+keys=REQUIRED", "Fixed").remark
        reset = {"topic": "Fixed", "group": "G", "timestamp": -1, "isForce": "true"}
        assert "offsets are fixed" in broker.call(remoting.RESET_OFFSET, reset).remark
        assert site.scrape().one("example_queues", topic="Fixed") == 3

        done(
            broker.call(remoting.UPDATE_TOPIC, dict(harness.topic_fields("Batches"), attributes="+queue.type=BatchCQ"))
        )
        broker.create_topic("Slow", 1)
        send(broker, ["far away"], "Slow")
        with broker.client() as c:
            header = c.send_header("Batches", 0, batch=True)
            sent = done(c.call(remoting.SEND_BATCH, header, guarded.batch({"KEYS": "first"}, {"KEYS": "second"})))
            first = int(sent.ext["msgId"][16:32], 16)  # one more than the position of the batch
            inner = done(c.call(PARKING_PROBE, body=b"%d 1" % (first - 1)))
            assert remoting.Record(inner.body).props["KEYS"] == "second"

            (scratch / "hold").touch()
            pull = {"consumerGroup": "G", "topic": "Slow", "queueId": 0, "queueOffset": 0, "maxMsgNums": 1}
            pull |= {"sysFlag": 4, "commitOffset": 0, "suspendTimeoutMillis": 0, "subscription": "*", "subVersion": 0}
            parked = c.start(remoting.PULL, pull)
            harness.wait_for("the read is parked", (scratch / "misses").exists)
            (scratch / "hold").unlink()
            assert texts(remoting.records(done(c.wait(parked)).body)) == ["far away"]


def check_1_5(scratch, derived, arrivals, watcher, sluggish):
    """The files that were built from feature_1_5.c, arrivals.c, watcher.c and sluggish_store.cpp."""
    config = {
        "feature": [{"path": str(derived), "options": {"held": SEGMENT}}, {"path": str(arrivals)}],
        "interceptor": [{"path": str(watcher)}],
        "storage_wrapper": [{"path": str(sluggish)}],
    }
    with contextlib.closing(harness.runner.Context(None, "plugins", str(scratch))) as ctx:
        broker = harness.Broker(ctx, None, config=config | EXPIRING).start()
        wait_found(broker, "watcher_relay_down", "does not answer")
        released_batches.create(broker)
        released_batches.write(broker)
        broker.wait_logged("arrival of a batch")

        broker.create_topic("Origin", 1)
        with broker.client() as c:
            done(c.send("Origin", b"x", 0, {"WHO": "unknown"}, group="Senders"))
            done(c.call(APPEND))
            broker.wait_dispatched()
            assert [r.props.get("WHO") for r in c.read_queue("Origin", 0)] == ["Senders", None]
            done(c.call(remoting.DELETE_TOPIC, {"topic": "Origin"}))
            broker.create_topic("Origin", 1)
            assert "its origin is deleted" in (c.call(APPEND).remark or "")
            assert b'"Origin"' in done(c.call(INVOKE)).body
            assert "CONSISTENT_HASH" in done(c.call(ALLOCATORS)).ext

        send(broker, ["x" * 100_000] * 8, "Origin")
        expire_to(SEGMENT, broker)
        time.sleep(1)  # for further rounds of retention
        assert log_min(broker) == SEGMENT, "the feature does not hold the log"


def check_1_6(scratch, aside):
    """The file that was built from plugin_1_6.c."""
    config = {kind: [{"path": str(aside)}] for kind in ("feature", "interceptor")}
    config |= filtering.config(filtering.SQL, {"path": str(aside)}) | {"plugins": {"without": ["tenon.feature.pop"]}}
    with contextlib.closing(harness.runner.Context(None, "plugins", str(scratch))) as ctx:
        namesrv = harness.NameServer(ctx).start()
        broker = harness.Broker(ctx, namesrv, config=config | EXPIRING).start()
        for topic in ("Kept", "Plain"):
            broker.create_topic(topic, 1)
        with broker.client() as c:

            def number(key):
                return struct.unpack("q", done(c.call(SETTING, body=key)).body)[0]

            assert done(c.call(SETTING, body=b"broker.namesrv.0")).remark == namesrv.address
            assert (number(b"feature.tenon.feature.timer"), number(b"feature.tenon.feature.pop")) == (1, 0)
            assert abs(number(b"retention.trusted_ms/1000") / 1000 - time.time()) < 600
            assert c.call(FEATURE_TOPICS).remark == "Aside is a feature's topic"
            assert "this group is fixed" in filtering.set_type(broker, "Fixed").remark

            web.join(c, "member", "Sharing", "Plain")
            assert not done(c.call(MEMBERS, body=b"Sharing")).ext.get("member")
            done(c.call(remoting.MEMBERS, {"consumerGroup": "Sharing"}))
            assert done(c.call(MEMBERS, body=b"Sharing")).ext["member"] == "self"

            done(c.send("Plain", b"open", 0))
            done(c.send("Plain", b"secret", 0, {"SECRET": 1}))
            done(c.send("Plain", b"diverted", 0, {"ASIDE": 1, "DELAY": 1}))
            broker.wait_dispatched()
            assert texts(c.read_queue("Aside", 0)) == ["diverted"]
            asked = [c.call(remoting.POP, {"topic": "Aside"}, record.raw) for record in c.read_queue("Plain", 0)]
            assert [response.remark or "" for response in asked] == ["", "it is secret"], asked

            done(filtering.set_type(broker, "Typed", "NOTHING"))
            assert [c.call(CHECK_FILTER, body=group).code for group in (b"Typed", b"Sharing")] == [0, 1]
            assert filtering.pulled(c, "Typed", "Plain", "any text") == [b"secret"]
            wait_found(broker, "plugin_failing", "match_properties", "unreadable")
            wait_found(broker, "filter_doubtful", "nothing matches")

            assert attribute_site.in_force(broker, "Kept") == {"example.kept": "true"}
            for topic in ("Kept", "Plain"):
                send(broker, ["expires"], topic)
            for topic in ("Plain", "Kept"):
                send(broker, ["x" * 100_000] * 3, topic)
            expire_to(SEGMENT, broker)
            starts = [
                c.call(remoting.QUERY_OFFSET, {"consumerGroup": "New", "topic": topic, "queueId": 0}).ext.get("offset")
                for topic in ("Kept", "Plain")
            ]
            assert starts == [str(c.offset(remoting.MIN_OFFSET, "Kept", 0)), None], starts
            done(c.call(NOTE_CUT))
        broker.stop()
        assert noted_cuts(broker.store), "note_cut has no effect"
