"""Unmodified clients at their default settings, which keep a route for 30 s, while a Raft group changes its leader."""

from tests.harness import Broker, NameServer, wait_for
from tests.harness.raft_group import Group
from tests.harness.runner import FULL, case
from tests.interop.lib.steady import Steady

CLIENTS = ("java-4.9.8", "java-5.3.3", "go") if FULL else ("java-4.9.8", "go")
NO_ROUTE_REFRESH = 10  # seconds; a consumer that waits for its route, heartbeat or rebalance takes up to 20 or 30


def under_traffic(ctx, members=1, **options):
    group = Group(ctx, **options)
    for node in group.nodes.values():
        node.lingers = True
    group.form().wait_routed()
    traffic = [Steady(ctx, client, group.namesrv.address, group.create_topic, members) for client in CLIENTS]
    for _ in range(2):  # the second time, all have started
        for t in traffic:
            t.begin()
    return group, traffic


@case("leader-change/rolling-restart", needs=CLIENTS, alone=True)
def rolling_restart(ctx):
    """No send fails, nothing is lost, repeated or out of order, and no consumer waits for its route. One node; with
    TENON_FULL=1 all."""
    group, traffic = under_traffic(ctx, members=2 if FULL else 1, election_timeout="3s")
    waiting = set(group.nodes) if FULL else {group.leader()}
    while waiting:
        i = group.leader() if group.leader() in waiting else min(waiting)
        waiting.remove(i)
        group[i].stop()
        group[i].start()
        wait_for(
            "all are in sync", lambda: [p["state"] for p in group[group.leader()].status()["peers"]] == ["in-sync"] * 2
        )
    summaries = []
    for t in traffic:
        result = t.finish()
        summaries.append(t.summary(result))
        assert not result.failed, f"{summaries[-1]}; {t.run.describe()}"
        assert not result.duplicates and not result.checked, (
            f"{t.client}: stored twice {result.duplicates[:8]}, commits dropped {result.checked[:8]}"
        )
        assert result.delivery_gap < NO_ROUTE_REFRESH, summaries[-1]
    return "; ".join(summaries)


@case("leader-change/lone-broker-restart", needs=CLIENTS, alone=True, full=True)
def lone_broker_restart(ctx):
    """Consumers go on without their next heartbeat. Two restarts, as one may come just before a heartbeat."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv).start()
    traffic = [Steady(ctx, client, namesrv.address, broker.create_topic) for client in CLIENTS]
    for t in traffic:
        t.begin()
    for _ in range(2):
        broker.stop()
        broker.start()
        for t in traffic:
            t.wait_flowing()
    results = {t: t.finish(may_lose=("oneway",)) for t in traffic}
    summary = "; ".join(t.summary(result) for t, result in results.items())
    assert all(result.delivery_gap < NO_ROUTE_REFRESH for result in results.values()), summary
    return summary


@case("leader-change/crash", needs=CLIENTS, alone=True, full=True)
def crash(ctx):
    """Without one address for the group, clients fail until their next route; nothing acknowledged is lost or out of
    order."""
    group, traffic = under_traffic(ctx)
    group[group.leader()].kill()
    return "; ".join(t.summary(t.finish(may_lose=("oneway",))) for t in traffic)
