"""A plug-in's failure costs no message, is counted and is a finding."""

import contextlib
import json
import os
import subprocess
import sys
import time
from pathlib import Path

from tests import harness
from tests.harness import Broker, case, cluster, done, remoting, tool, wait_for
from tests.harness.findings import findings, wait_ended, wait_found
from tests.harness.pair import EXPIRING, Pair, expire_all_but_the_last_segment, log_min, succeeds
from tests.harness.remoting import DELETE_EXPIRED, END_TRANSACTION, MAX_OFFSET, PLUGIN_STATUS, PULL, RUNTIME_INFO
from tests.harness.web import Web

FILTERING = {"topics": {"property_filter": True}}


class Plugin:
    """tests/plugins/throwing.cpp"""

    def __init__(self, ctx, name="switches"):
        self.folder = Path(ctx.temp(name))
        self.file = Path(cluster.BIN).resolve().parent / "tests/plugins/test.throwing.tenon.so"
        self.slot = {"path": str(self.file), "options": {"folder": str(self.folder)}}

    @contextlib.contextmanager
    def failing(self, *functions):
        for function in functions:
            (self.folder / function).touch()
        yield
        for function in functions:
            (self.folder / function).unlink()


def started(ctx, config):
    broker = Broker(ctx, None, config=config).start()
    broker.create_topic("T", 1)
    return broker


def shown(broker):
    return next(p for p in json.loads(broker.call(PLUGIN_STATUS).body)["plugins"] if not p["id"].startswith("tenon."))


def wait_failures(broker, more):
    count = shown(broker)["failures"] + more
    wait_for(f"{count} failures", lambda: shown(broker)["failures"] >= count)


def send(broker, amount, topic="T", **properties):
    with broker.client() as c:
        return c.send(topic, amount.encode(), 0, {"amount": amount, **properties})


def pull(broker, kind="TAG", topic="T", offset=0):
    fields = {"consumerGroup": "TOOLS_CONSUMER", "topic": topic, "queueId": 0, "queueOffset": offset, "maxMsgNums": 32}
    fields |= {"sysFlag": 4, "commitOffset": 0, "suspendTimeoutMillis": 0, "subVersion": 0}
    return broker.call(PULL, fields | {"subscription": "*" if kind == "TAG" else "eu", "expressionType": kind})


def delivered(broker, kind="TAG", topic="T"):
    return [record.body.decode() for record in remoting.records(pull(broker, kind, topic).body)]


def reload(broker):
    broker.argv()  # writes the file
    return tool("plugin", "reload", "--broker", broker.address)


def begin(broker, amount):
    """Returns the fields that commit the transaction."""
    with broker.client() as c:
        properties = {"TRAN_MSG": "true", "PGROUP": "P", "UNIQ_KEY": amount, "amount": amount}
        sent = done(c.send("T", amount.encode(), 0, properties, sys_flag=4, group="P")).ext
    place = {"tranStateTableOffset": sent["queueOffset"], "commitLogOffset": int(sent["msgId"][16:], 16)}
    return {"producerGroup": "P", "commitOrRollback": 8, "fromTransactionCheck": "false", "msgId": amount, **place}


@case("filter")
def filter_delivers(ctx):
    """The message that it fails on is delivered, and its neighbours are judged as ever."""
    plugin = Plugin(ctx)
    broker = Broker(ctx, None, config={**FILTERING, "filter": [plugin.slot]})
    web = Web(broker)
    broker.start().create_topic("T", 1)
    amounts = ["101", "5", "102", "n/a", "6", *map(str, range(103, 121))]
    wanted = [amount for amount in amounts if len(amount) > 1]
    for amount in amounts:
        done(send(broker, amount))
    broker.wait_dispatched()
    assert delivered(broker, "LARGE") == wanted, delivered(broker, "LARGE")
    # The batch fails and then the message alone, on the network thread and again on the worker that reads bodies.
    assert (shown(broker)["failures"], shown(broker)["errors"]) == (4, 4), shown(broker)
    assert web.scrape().one("tenon_plugin_failures_total", plugin="test.throwing") == 4
    assert "failed, last match_properties: stoi" in tool("plugin", "status", "--broker", broker.address).stdout
    wait_found(broker, "plugin_failing", "test.throwing", "match_properties", "stoi")
    for fault, expected in ("match_index", amounts), ("silent", amounts), ("match_body", wanted), ("nonsense", wanted):
        before = shown(broker)["failures"]
        with plugin.failing(fault):
            assert delivered(broker, "LARGE") == expected, fault
        assert shown(broker)["failures"] > before + 20, fault
    assert broker.output().count("a plug-in has failed") < 25
    if os.environ.get("TENON_FULL"):
        cluster.wait_for("the finding ends by itself", lambda: "plugin_failing" not in findings(broker), 300, 1)
    broker.config["filter"][0]["options"]["property"] = "weight"
    succeeds(reload(broker))
    wait_ended(broker, "plugin_failing")


@case("no-match-body")
def no_match_body(ctx):
    """The kit and the broker name the mistake."""
    source = Path(cluster.ROOT, "sdk/kit/templates/filter.c").read_text().replace("MATCH_NO", "MATCH_UNDECIDED")
    file = str(Path(ctx.temp("plugins"), "undecided.tenon.so"))
    command = ["cc", "-shared", "-fPIC", f"-I{cluster.ROOT}/api/include", "-xc", "-", "-o", file]
    subprocess.run(command, input=source, text=True, check=True)
    assert "there is no match_body" in tool("plugin", "check", file, "--timeout", "120s").stdout
    broker = started(ctx, {**FILTERING, "filter": [{"path": file}]})
    done(send(broker, "1"))
    broker.wait_dispatched()
    assert delivered(broker, "PREFIX") == ["1"]
    wait_found(broker, "plugin_failing", "no match_body")


@case("transactions")
def transactions_stay(ctx):
    """No failure gives a transaction up, and one that cannot be judged holds up no other."""
    plugin = Plugin(ctx)
    with plugin.failing("next_round", "nonsense"):
        with plugin.failing("exhausted"):
            broker = started(ctx, {"txn_check": plugin.slot})
            odd, kept, _ = (begin(broker, amount) for amount in ("n/a", "1", "2"))
            wait_failures(broker, 8)
        wait_failures(broker, 8)
        assert "transaction abandoned" not in broker.output()
        done(broker.call(END_TRANSACTION, kept))
    wait_for("the last one is given up", lambda: "transaction abandoned" in broker.output())
    wait_found(broker, "plugin_failing", "decide", "stoi")
    assert broker.output().count("transaction abandoned") == 1
    done(broker.call(END_TRANSACTION, odd))
    wait_for("both commits", lambda: delivered(broker) == ["1", "n/a"])


@case("guard")
def guard_refuses(ctx):
    """A refusal is no failure. A failure refuses, and no reader moves past the message."""
    plugin = Plugin(ctx)
    broker = started(ctx, {"interceptor": [plugin.slot]})
    assert broker.call(RUNTIME_INFO, {"get": "1"}).code == 1
    assert (shown(broker)["errors"], shown(broker)["failures"]) == (1, 0)
    with plugin.failing("before"):
        assert send(broker, "1").code == 1
    assert (shown(broker)["errors"], shown(broker)["last_failure"]) == (2, "before: database is locked")
    broker.create_topic("%DLQ%G", 1)
    done(send(broker, "2", "%DLQ%G"))
    wait_for("the dead letter", lambda: delivered(broker, topic="%DLQ%G") == ["2"])
    with plugin.failing("before_message"):
        assert pull(broker, topic="%DLQ%G").code == 1


@case("state")
def state_stays(ctx):
    """Neither a replica nor a reload takes a failure for an empty state, and a change arrives after all."""
    plugin = Plugin(ctx)

    def state(broker):
        return broker.call(RUNTIME_INFO, {"get": "1"}).remark

    def configure(pair):
        pair.master.config["interceptor"] = [plugin.slot]
        pair.slave.config["interceptor"] = [Plugin(ctx, "sound").slot]

    pair = Pair(ctx, "async", before_start=configure)
    pair.slave.start()
    with plugin.failing("state_version"):
        done(pair.master.call(RUNTIME_INFO, {"set": "one"}))
        wait_for("the first state", lambda: state(pair.slave) == "state one")
    with plugin.failing("export_state"):
        done(pair.master.call(RUNTIME_INFO, {"set": "two"}))
        pair.master.config["interceptor"] = pair.slave.config["interceptor"]
        refused = reload(pair.master)
        assert "cannot export its state" in refused.stdout + refused.stderr, refused
        wait_failures(pair.master, 2)
        assert (state(pair.master), state(pair.slave)) == ("state two", "state one")
    wait_for("the second state", lambda: state(pair.slave) == "state two")


@case("feature")
def feature_keeps(ctx):
    """A send is refused or stored, and the log stays while the feature cannot tell what waits in it."""
    plugin = Plugin(ctx)
    with plugin.failing("holds"):
        broker = started(ctx, {**EXPIRING, "feature": [plugin.slot]})
        with plugin.failing("on_send"):
            assert send(broker, "1").code != 0
        with plugin.failing("admit", "appended"):
            done(send(broker, "2"))
        with broker.client() as c:
            for _ in range(6):
                done(c.send("Filler", bytes(100_000)))
        done(broker.call(DELETE_EXPIRED))
        wait_for("a round", lambda: log_min(broker) > 0 or "expired segments stay" in broker.output())
        assert log_min(broker) == 0 and delivered(broker) == ["2"]
        wait_found(broker, "plugin_failing", "holds")
    assert expire_all_but_the_last_segment(broker) > 0


@case("storage")
def storage_is_asked_again(ctx):
    """No consumer moves on, and waiting messages arrive after all."""
    plugin = Plugin(ctx)
    broker = started(ctx, {"storage_wrapper": [plugin.slot], "txn_check": {"options": {"interval": "1s"}}})
    done(send(broker, "first"))
    broker.wait_dispatched()
    expected = ["first"]
    # A delay level passes over a damaged record after a minute, which must not happen here.
    for function, seconds in ("append", 2), ("index_read", 2), ("fetch", harness.sized(2, full=65)):
        commit = begin(broker, function)
        done(send(broker, "delayed", DELAY="1"))
        done(send(broker, "timed", TIMER_DELAY_MS="1000"))
        with plugin.failing(function):
            assert send(broker, "refused").code != 0 if function == "append" else pull(broker).code == 1
            time.sleep(seconds)  # the failure outlasts their time
        done(broker.call(END_TRANSACTION, commit))
        expected += [function, "delayed", "timed"]
        wait_for(f"all messages after {function}", lambda: sorted(delivered(broker)) == sorted(expected))
    wait_found(broker, "plugin_failing", "fetch")


@case("storage-look-ups")
def look_ups_are_repeated(ctx):
    """A queue whose bounds or handle the storage fails to give is not taken for empty."""
    plugin = Plugin(ctx)
    broker = started(ctx, {"storage_wrapper": [plugin.slot]})
    done(send(broker, "first"))
    for function in "queue_bounds", "open_queue":
        broker.stop()
        with broker.start().client() as c:
            with plugin.failing(function):
                asked = c.start(MAX_OFFSET, {"topic": "T", "queueId": 0})
                broker.wait_logged(f"function={function}")
                time.sleep(0.3)  # The failure outlasts the request.
            assert done(c.wait(asked)).ext["offset"] == "1"


@case("storage-keeps-failing", full=True)
def lasting_failure_ends_the_broker(ctx):
    plugin = Plugin(ctx)
    broker = started(ctx, {"storage_wrapper": [plugin.slot]})
    done(send(broker, "timed", TIMER_DELAY_MS="2000"))
    with plugin.failing("log_bounds"):
        assert broker.exit_code() == 1
    assert "the storage has failed for 10 s" in broker.output()
    broker.start()
    wait_for("the message", lambda: delivered(broker) == ["timed"])


@case("kit")
def kit_fails_it(ctx):
    """The kit finds the property by itself or in the options, and fails each kind that throws."""
    plugin = Plugin(ctx)

    def reasons(*flags):
        flags += ("--timeout", "120s", "--quick", "-o", f"folder={plugin.folder}")
        checked = tool("--json", "plugin", "check", str(plugin.file), *flags)
        failed = [one["reason"] for one in json.loads(checked.stdout)[0]["checks"] if one["outcome"] == "failed"]
        assert checked.returncode == (1 if failed else 0), checked
        return "\n".join(failed)

    for text in reasons(), reasons("-o", "property=weight"):
        assert 'reason="stoi"' in text and "decide failed" in text, text
    with plugin.failing("careful"):
        assert reasons() == ""
        for functions in ("compile", "exhausted", "before", "admit"), ("match_body", "export_state", "on_send"):
            with plugin.failing(*functions):
                text = reasons()
            assert len([line for line in text.splitlines() if "database is locked" in line]) >= len(functions), text


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
