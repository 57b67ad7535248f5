"""What a new user is told, and is spared."""

import os

from tests import harness
from tests.harness.web import join, serve
from tests.tool.support import Site, run

case = harness.case


@case("first-day-warnings")
def warnings(ctx):
    """A broker says that it has no name server, and that its store is new."""
    alone = harness.Broker(ctx, None).start()
    alone.wait_logged("no name server is configured")
    alone.wait_logged("new, empty store")
    alone.stop()
    before = os.path.getsize(alone.log_path)
    alone.config["broker"]["namesrv"] = [harness.NameServer(ctx).start().address]
    again = alone.start().output(before)
    assert "no name server" not in again and "empty store" not in again, again


@case("first-day-no-lag-alert")
def no_lag_alert(ctx):
    """The groups that the tool leaves behind are none of those that the shipped alert looks at."""
    site = Site(ctx, names=())
    web = serve(ctx, site.namesrv)
    site.broker = web.broker
    harness.wait_for("the registration", site.namesrv.brokers)
    site.fill("T", [b"m"] * 3)
    site("consume", "-t", "T", "-n", 1)
    site("consume", "-t", "T", "-n", 1, "-g", "Billing")
    site("bench", "consume", "-t", "T", "-n", 3)
    site.fill("%DLQ%Billing", [b"dead"])
    site("dlq", "resend", "Billing", "--all")
    scrape = web.scrape()
    lags = [line for line in scrape.text.splitlines() if line.startswith("tenon_consumer_lag_seconds{")]
    assert all(
        any(group in line for line in lags)
        for group in ("tenon_cli_consumer", "tenon_cli_dlq", "tenon_bench_", '"Billing"')
    ), lags
    assert all(('is_system="false"' in line) == ('consumer_group="Billing"' in line) for line in lags), lags


@case("duplicate-client-id")
def duplicate_client_id(ctx):
    """Two members with one id are named by `group show`, the metrics and the console's list."""
    site = Site(ctx, names=())
    web = serve(ctx, site.namesrv)
    harness.wait_for("the registration", site.namesrv.brokers)

    def told():
        listed = next(g for g in web.v1("groups/list")["groups"] if g["group"] == "G")
        return (
            site.json("group", "show", "G")["duplicate_client_ids"],
            "Duplicate client id: several members have the client id pod@1" in site("group", "show", "G").out,
            web.scrape().one("tenon_consumer_duplicate_client_id", consumer_group="G"),
            listed["duplicate_client_id"],
        )

    with web.broker.client() as first, web.broker.client() as second:
        join(first, "pod@1", "G", "T")
        join(second, "pod@2", "G", "T")
        assert told() == ([], False, 0, False)
        with web.broker.client() as twin:
            join(twin, "pod@1", "G", "T")
            assert told() == (["pod@1"], True, 1, True)
        harness.wait_for("the twin is gone", lambda: told() == ([], False, 0, False))


@case("no-server-suggests-dev")
def no_server(ctx):
    stopped = harness.NameServer(ctx).start()
    stopped.stop()
    for command in ("topic list", "send -t T -b x", "consume -t T", "cluster status", "broker status"):
        assert "`tenon dev`" in run("--namesrv", stopped.address, *command.split(), code=1).err, command
    assert "tenon dev" not in Site(ctx, names=())("cluster", "status", code=None).err


@case("only-broker")
def only_broker(ctx):
    """--broker is needed only if there is a choice, which a broker group that is down still is."""
    site = Site(ctx, names=())
    assert "no broker is registered" in site("broker", "status", code=2).err
    first = harness.Broker(ctx, site.namesrv).start()
    harness.wait_for("the registration", site.namesrv.brokers)
    assert site.json("broker", "status")["name"] == "broker-a"
    assert "tenon.store.file" in site("plugin", "status").out
    site.broker = first
    site.fill("T", [b"x"])
    assert site.json("store", "resend", f"{first.store}/commitlog", "--dry-run")["sent"] == 0
    for command in ("migrate", "raft force-alone --confirm"):
        assert "--broker is required" in site(*command.split(), code=2).err
    second = harness.Broker(ctx, site.namesrv, config={"broker": {"name": "broker-b"}}).start()
    harness.wait_for("the second registration", lambda: site.namesrv.brokers("broker-b"))
    said = site("broker", "reload", code=2).err
    assert f"{first.address} (broker-a, master), {second.address} (broker-b, master)" in said, said
    assert site.json("broker", "status", "--broker", second.address)["name"] == "broker-b"
    harness.wait_for("broker-b is noted", lambda: os.path.exists(f"{first.store}/config/brokerGroups.json"))
    second.stop()
    harness.wait_for("broker-b is down", lambda: "broker-b (down)" in site("broker", "status", code=None).err)
