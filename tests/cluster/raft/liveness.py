"""A leader that cannot serve gives way, and one that can, stays; routes and status say what is true."""

import shutil
import time

from tests.harness import FULL, case, cluster, merged, remoting, wait_for
from tests.harness.audit import read_all
from tests.harness.pair import TOPIC, inject_faults, route_of, states, succeeds
from tests.harness.proxy import Proxy
from tests.harness.raft_group import STEADY, Group, details, raft
from tests.harness.remoting import COMMAND, DELETE_TOPIC, ROUTE, SEND

TOPIC_NOT_EXIST = 17
LARGE_SEGMENTS = {"storage": {"options": {"commitlog_file": "8MiB"}}}


def term(group):
    return details(group[group.leader()])["term"]


@case("liveness-cut-from-name-servers")
def cut_from_name_servers(ctx):
    """A leader that reaches no name server hands over to the follower that does. If none does, it stays."""
    group = Group(ctx, **STEADY)
    ways = {i: Proxy(ctx, group.namesrv.address) for i in group.nodes}
    for i, way in ways.items():
        group[i].config["broker"]["namesrv"] = [way.address]
    group.form().wait_routed()
    first_term = term(group)
    for way in ways.values():
        way.partition()
    wait_for("all notice", lambda: [details(node)["registered"] for node in group.nodes.values()] == ["no"] * 3)
    time.sleep(7)  # longer than a leader takes to give way
    assert term(group) == first_term
    ways[3].heal()
    wait_for("clients find node 3", lambda: route_of(group.namesrv).get(0) == group[3].address)
    assert group.leader() == 3
    group[1].wait_logged("reaches no name server")
    group.fill(10)
    for way in ways.values():
        way.heal()
    group.wait_routed()
    group.verify()


@case("liveness-commands-through-a-follower")
def commands_through_a_follower(ctx):
    """A follower answers for the leader, so an operator need not reach that."""
    group = Group(ctx, **STEADY).form()
    for via, to in ((2, 3), (2, 2)):
        wait_for("it follows", lambda via=via: details(group[via])["leader"] == str(group.leader()))
        a = group[via].call(COMMAND, {"verb": "transfer", "to": to})
        assert a.code == 0 and "masterAddr" not in a.ext and remoting.java_json(a.body.decode())["leader"] == str(to), (
            a.code,
            a.remark,
        )
        wait_for(f"node {to} leads", lambda to=to: group.find_leader() == to)
    wait_for("it follows", lambda: details(group[1])["leader"] == "2")
    a = group[1].call(COMMAND, {"verb": "promote", "node": 9})
    assert a.code != 0 and "add it first" in a.remark and "masterAddr" not in a.ext
    succeeds(raft(group[3], "transfer", "--to", 1))
    assert group.leader() == 1


@case("liveness-large-packets-dropped")
def large_packets_dropped(ctx):
    """Heartbeats pass and entries do not. One such follower is shown as behind; with both, the leader gives way."""
    group = Group(ctx, proxied=True, election_timeout="2s").form()
    i, (one, other) = group.leader(), group.followers()
    group.links[i, one].drop_large_packets()
    group.fill(3, 50_000)
    wait_for(
        "it is not in sync",
        lambda: [p["state"] for p in group[i].status()["peers"] if p["id"] == str(one)] == ["catching-up"],
    )
    wait_for("nor does it think so", lambda: states(group[one]) == ["catching-up"])
    assert group.leader() == i
    group[i].wait_logged(f"heartbeats reach node {one}")
    group.links[i, other].drop_large_packets()
    group.fill(10, 50_000)
    assert group.leader() != i
    group[i].wait_logged("reach no majority; stepping down")
    group.verify()


@case("liveness-slow-syncs")
def slow_syncs(ctx):
    """Each sync takes less than an election timeout and those of a new segment together take more: the leader stays."""
    group = Group(ctx, election_timeout="1s", put_timeout="90s")
    switches = [inject_faults(node, "slow_shim.c") for node in group.nodes.values()]
    group.form().fill(2)
    first_term = term(group)
    for switch in switches:
        switch("disk-slow")
    group.ledger.fill(group[group.leader()], 9, 100_000)  # two to a segment
    assert term(group) == first_term
    for switch in switches:
        switch("disk-slow", False)
    group.verify()


@case("liveness-narrow-links")
def narrow_links(ctx):
    """A burst far beyond what the links carry: each byte crosses once, also to a follower that returns, and sends go
    on."""
    group = Group(ctx, config=LARGE_SEGMENTS, proxied=True, election_timeout="5s", put_timeout="90s").form()
    i, (_, away) = group.leader(), group.followers()
    first_term = term(group)
    group.create_topic("Burst")
    group[away].stop()
    links = [link for (a, _), link in group.links.items() if a == i]
    for link in links:
        link.narrow(2_500_000)
    with group[i].client() as c:
        burst = [c.start(SEND, c.send_header("Burst", 0), bytes(100_000)) for _ in range(250)]
        group[away].start()
        group.ledger.fill(group[i], 20, 10_000)
        assert {c.wait(opaque).code for opaque in burst} == {0}
    end = group.settle()
    assert term(group) == first_term
    for link in links:
        assert 25_000_000 < link.carried["to"] < 1.05 * end, (link.carried, end)
    group.verify()


@case("liveness-wiped-node-leaves-the-route")
def wiped_node_leaves_the_route(ctx):
    """Consumers are not sent to a node that waits for a group, was wiped, or was removed."""
    group = Group(ctx, **STEADY).start()
    assert not group.namesrv.brokers()
    group.form().wait_routed()
    group[3].kill()
    shutil.rmtree(group[3].store)
    group[3].start()
    group[3].wait_logged("no member of its group", begin=group[3].logged_before)
    wait_for("the route lacks it", lambda: set(route_of(group.namesrv)) == {0, 2})
    succeeds(raft(group[1], "remove", "--node", 3))
    succeeds(raft(group[1], "remove", "--node", 2))
    wait_for("the route lacks both", lambda: set(route_of(group.namesrv)) == {0})


@case("liveness-route-without-a-majority")
def route_without_a_majority(ctx):
    """A name server that starts while there is no leader gets the topics from a follower, and the leader's when there
    is one."""
    group = Group(ctx, **STEADY).form()
    group.create_topic("Gone")
    group.fill(20)
    group.settle()
    group[3].stop()
    group.call(DELETE_TOPIC, {"topic": "Gone"})
    for i in (2, 1):
        group[i].kill()
        group[i].config["replication"]["options"]["election_timeout"] = "1s"
    group[3].start()
    group.namesrv.kill()
    group.namesrv.start()
    wait_for("the survivor has a route", lambda: route_of(group.namesrv) == {3: group[3].address})
    assert sum(map(len, read_all(group[3].address, TOPIC))) == 20 and route_of(group.namesrv, "Gone")
    group.start().wait_routed()
    assert len(route_of(group.namesrv)) == 3 and group.namesrv.call(ROUTE, {"topic": "Gone"}).code == TOPIC_NOT_EXIST


@case("liveness-name-server-dies-after-its-response")
def name_server_dies_after_its_response(ctx):
    """A follower sees the end of the connection before it acts on the last response. The next name server still gets
    its topics."""
    group = Group(ctx, **STEADY)
    survivor, switch = group[3], inject_faults(group[3], "slow_shim.c")
    group.form().wait_routed()
    group.settle()
    for i in (2, 1):
        group[i].kill()
    switch("registrar-starves")
    survivor.wait_logged("the registrar starves")
    group.namesrv.kill()
    survivor.status()  # through the I/O thread that sees the connection end
    failures = survivor.output().count("not registered")
    switch("registrar-starves", False)
    wait_for("it misses the name server", lambda: survivor.output().count("not registered") > failures)
    group.namesrv.start()
    wait_for("the survivor has a route", lambda: route_of(group.namesrv) == {3: survivor.address})


def route_at_a_java_name_server(ctx):
    """The name server of RocketMQ 5 takes the follower's topics too."""
    group = Group(ctx, **STEADY)
    way = Proxy(ctx, group.namesrv.address)
    for node in group.nodes.values():
        node.config["broker"]["namesrv"] = [way.address]
    group.form().fill(4)
    group.settle()
    for i in (2, 1):
        group[i].kill()
    way.target = ctx.keep(cluster.JavaNameServer(ctx.temp("java"), "5.3.3")).namesrv
    way.disconnect()

    def addresses():
        with remoting.Client(way.target) as c:
            route = c.route(TOPIC)
        return route and list(route["brokerDatas"][0]["brokerAddrs"].values())

    assert wait_for("the survivor has a route", addresses) == [group[3].address]


if FULL:
    case("liveness-route-at-a-java-name-server", needs=("java",))(route_at_a_java_name_server)


@case("liveness-dead-leader-is-not-shown")
def dead_leader_is_not_shown(ctx):
    """A learner never campaigns, so nothing makes the library forget its leader."""
    group = Group(ctx, 1).form()
    learner = group.new_node(2).start()
    succeeds(raft(group[1], "add", "--node", 2, "--address", learner.peer_address))
    wait_for("it follows", lambda: details(learner)["leader"] == "1" and learner.status()["master"] == group[1].address)
    group[1].kill()
    wait_for("it knows no leader", lambda: details(learner)["leader"] == "" and learner.status()["master"] == "")
    assert "no contact with node 1" in details(learner)["waiting_for"]


@case("liveness-slow-resolver")
def slow_resolver(ctx):
    """Nodes with named peers and a named name server form a group with look-ups of 5 s, and find each other again
    without any."""
    group = Group(ctx, **STEADY)
    switches = [inject_faults(node, "slow_shim.c") for node in group.nodes.values()]
    peers = [f"{i}@node-{i}.test:{node.port + 1}" for i, node in group.nodes.items()]
    for node, switch in zip(group.nodes.values(), switches):
        node.config = merged(
            node.config,
            {"broker": {"namesrv": [f"names.test:{group.namesrv.port}"]}, "replication": {"options": {"peers": peers}}},
        )
        switch("resolver-slow")
    group.start()
    wait_for(
        "all are in contact",
        lambda: all("no contact" not in details(node)["waiting_for"] for node in group.nodes.values()),
    )
    wait_for(
        "the slow resolver is named",
        lambda: any("the resolver is slow" in node.output() for node in group.nodes.values()),
    )
    group.form().wait_routed()
    for switch in switches:
        switch("resolver-slow", False)
    switches[0]("resolver-hangs")
    switches[1]("resolver-fails")
    group[3].stop()
    group.namesrv.kill()
    group.fill(10)
    group.namesrv.start()
    group.start().wait_routed()
    group.verify()
    group[1].stop()  # without waiting for the resolver
