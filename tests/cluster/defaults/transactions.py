"""Without a written limit, a transaction stays pending until somebody gives its outcome."""

import json
import sys

from tests import harness
from tests.harness import Broker, NameServer, case, done, remoting, wait_for
from tests.harness.conf_files import converted
from tests.harness.findings import findings, wait_ended, wait_found
from tests.harness.outcomes import Outcomes, txn_check
from tests.harness.pair import believe_clock, inject_faults, succeeds
from tests.harness.web import Web
from tests.harness.workload import COMMIT, HALF

PENDING = "transactions_pending"


def send_half(broker, key):
    with broker.client() as c:
        done(
            c.send(
                "T",
                key.encode(),
                0,
                {"TRAN_MSG": "true", "PGROUP": "P", "UNIQ_KEY": key, "KEYS": key},
                sys_flag=HALF,
                group="P",
            )
        )


def delivered(broker):
    broker.wait_dispatched()
    with broker.client() as c:
        return [record.body for record in c.read_queue("T", 0)]


def days_without_a_producer(ctx, config):
    """A finding says so. A producer that returns settles one of them, and the tool the others."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv, config=config)
    web, clock = Web(broker), inject_faults(broker)
    broker.start().create_topic("T", 1)
    for key in ("asked", "by-hand", "undone"):
        send_half(broker, key)
    assert PENDING not in findings(broker)
    clock("100-hours-ahead")
    believe_clock(broker)
    wait_for("a round", lambda: PENDING in findings(broker) or web.scrape().one("tenon_half_given_up_total"))
    assert web.scrape().one("tenon_half_given_up_total") == 0
    wait_found(broker, PENDING, "3 in all", "producer group P is not connected")
    for verb, key in (("commit", "by-hand"), ("rollback", "undone")):
        succeeds(harness.tool("waiting", verb, key, "--namesrv", namesrv.address))
    with broker.client() as producer:
        beat = {"clientID": "p", "producerDataSet": [{"groupName": "P"}]}
        producer.start(remoting.HEARTBEAT, body=json.dumps(beat).encode())
        asked = next(frame for frame in iter(producer.read, None) if frame.code == remoting.CHECK_BACK)
        wait_found(broker, PENDING, "1 in all", "message asked of topic T", "gives no outcome")
    done(broker.call(remoting.END_TRANSACTION, {**asked.ext, "producerGroup": "P", "commitOrRollback": COMMIT}))
    wait_ended(broker, PENDING)
    assert delivered(broker) == [b"by-hand", b"asked"]


@case("days-without-a-producer")
def with_the_default(ctx):
    """With the default check, whose limits are not set."""
    options = {"timeout": "0s", "interval": "1s"}
    days_without_a_producer(ctx, {"txn_check": {"plugin": "tenon.txn.default", "options": options}})


@case("days-of-an-unknown-outcome")
def with_an_endpoint(ctx):
    """With an endpoint that does not know either."""
    days_without_a_producer(ctx, txn_check({"url": Outcomes(ctx, lambda _: "unknown").url}))


@case("old-transaction-holds-no-segments")
def holds_no_segments(ctx):
    """The expired log around it is deleted, and it can still be committed."""
    hours = ";".join(f"{hour:02}" for hour in range(24))
    config = {
        "txn_check": {"plugin": "tenon.txn.default", "options": {"timeout": "0s", "interval": "1s"}},
        "retention": {"file_reserved_hours": 72, "delete_when": hours, "round_ms": 100},
    }
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv, config=config)
    clock = inject_faults(broker)
    broker.start().create_topic("T", 1)
    send_half(broker, "old")
    with broker.client() as c:
        for _ in range(10):
            done(c.send("Unread", bytes(100_000), 0))
    clock("100-hours-ahead")
    believe_clock(broker)
    wait_for("the first segments go", lambda: int(broker.runtime()["commitLogMinOffset"]) >= 512 * 1024)
    broker.wait_dispatched()
    succeeds(harness.tool("waiting", "commit", "old", "--namesrv", namesrv.address))
    assert delivered(broker) == [b"old"]


@case("limits-of-broker-conf")
def limits_of_broker_conf(ctx):
    """fileReservedTime limits transactions only where it limits unconsumed messages too."""
    folder = ctx.temp("files")
    assert converted(folder, "fileReservedTime=48")["txn_check"]["options"] == {"reserved": "48h"}
    assert "txn_check" not in converted(folder, "fileReservedTime=48\nkeepUnconsumed=true")


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
