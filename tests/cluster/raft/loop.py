"""Kills, freezes and partitions, round after round, under real clients with all kinds of messages."""

import itertools
import random
import time

from tests.harness import FULL, arguments, case, cluster, runner, wait_for
from tests.harness.raft_group import BRISK, Group, Traffic, details, raft

ROUNDS = 10


def kill_leader(group):
    group[group.leader()].kill()


def kill_follower(group):
    group[group.followers()[0]].kill()


def kill_all(group):
    for node in group.nodes.values():
        node.kill()
    group.start()


def freeze_leader(group):
    i = group.leader()
    group[i].freeze()
    group.absent.add(i)


def isolate_leader(group):
    group.isolate(group.leader())


def deafen_leader(group):
    group.isolate(group.leader(), outgoing=False)


def stop_leader(group):
    group[group.leader()].stop()


FAULTS = (
    kill_leader,
    freeze_leader,
    isolate_leader,
    kill_all,
    kill_leader,
    deafen_leader,
    stop_leader,
    kill_follower,
    freeze_leader,
    isolate_leader,
)


def one_round(group, fault, clients):
    fault(group)
    group.leader()
    group.ledger.wait_for_more(20)
    for client in clients:
        client.wait_for_more(8)
    for node in group.nodes.values():
        if node.process:
            node.thaw()
    group.heal()
    group.start()
    wait_for(
        "all follow one leader", lambda: len({details(node)["leader"] or i for i, node in group.nodes.items()}) == 1
    )


def finish(group, producer, clients):
    producer.stop()
    for client in clients:
        client.stop_sending()
    counts = {client.client: client.audit() for client in clients}
    counts["raw"] = group.verify()
    return f"term {details(group[group.leader()])['term']}, messages audited: {counts}"


JAVA = ("java-4.9.8", "java-5.3.3") if FULL else ("java-4.9.8",)


@case("kill-loop", needs=JAVA, waits=True)
def kill_loop(ctx):
    """Nothing acknowledged is lost or stored twice, order holds, no queue offset is used twice, and the logs are
    byte-equal."""
    group = Group(ctx, config=BRISK, proxied=True).form()
    clients = [Traffic(group, name) for name in ("sdk", *JAVA)]
    producer = group.produce(pause=0.05)
    for client in clients:
        client.wait_for_more(16)
    dice, deadline = random.Random(runner.seed_of_run()), time.monotonic() + 60 * arguments.minutes
    for rounds in itertools.count(1):
        time.sleep(dice.random() / 2)
        one_round(group, FAULTS[rounds - 1] if rounds <= len(FAULTS) else dice.choice(FAULTS), clients)
        if rounds >= ROUNDS and time.monotonic() >= deadline:
            return f"{rounds} rounds, {finish(group, producer, clients)}"


@case("failover-all-kinds")
def all_kinds(ctx):
    """The same for our SDK alone, over one failure and one transfer; needs no Java."""
    group = Group(ctx, config=BRISK).form()
    sdk, producer = Traffic(group, "sdk"), group.produce(pause=0.05)
    sdk.wait_for_more(100)
    one_round(group, kill_leader, [sdk])
    wait_for("a hand-over within the election timeout", lambda: raft(group[1], "transfer").returncode == 0)
    sdk.wait_for_more(50)
    return finish(group, producer, [sdk])


@case("failover-java-name-server", needs=("java-4.9.8",))
def java_name_server(ctx):
    """The official name server and client need nothing to follow a new leader."""
    namesrv = ctx.keep(cluster.JavaNameServer(ctx.temp("namesrv")))
    group = Group(ctx, config=BRISK, namesrv=namesrv.namesrv).form()
    java, producer = Traffic(group, "java-4.9.8"), group.produce(pause=0.05)
    java.wait_for_more(16)
    one_round(group, kill_leader, [java])
    return finish(group, producer, [java])
