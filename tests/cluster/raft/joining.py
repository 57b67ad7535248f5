"""Groups that form and mend themselves: auto_init, auto_rejoin and ordinals."""

import shutil
import subprocess

from tests.harness import HANG, Broker, case, wait_for
from tests.harness.pair import TOPIC
from tests.harness.raft_group import PLUGIN, Group, details, raft


def self_formed(ctx):
    """Configured as the pods of a StatefulSet are: alike but for the ordinal."""
    group = Group(ctx, auto_init=True, auto_rejoin=True)
    for i, node in group.nodes.items():
        options = node.config["replication"]["options"]
        del options["node"]
        options.update(ordinal=i - 1, peers=[peer.split("@")[1] for peer in options["peers"]])
    return group


def lose_volume(node):
    node.kill()
    shutil.rmtree(node.store)


def wait_voters(group, voters):
    wait_for(
        f"the voters are {voters}",
        lambda: all((d["voters"], d["learners"]) == (voters, "") for d in (details(group[i]) for i in group.running())),
    )


@case("auto-rejoin")
def rejoin(ctx):
    """The group forms when its last node is there. Under load, its founder and then the same node again lose their
    volumes."""
    group = self_formed(ctx)
    group[1].start()
    group[2].start()
    wait_for(
        "it names who is missing",
        lambda: details(group[1])["waiting_for"].endswith(f"no contact with node 3 at {group[3].peer_address}"),
    )
    group[3].start()
    group.create_topic(TOPIC)
    group.fill(400)
    producer = group.produce()
    for voters in ("2,3,101", "2,3,201"):
        wait_for("all know the members", lambda: len({details(node)["voters"] for node in group.nodes.values()}) == 1)
        lose_volume(group[1])
        group[1].start()
        wait_voters(group, voters)
    producer.stop()
    group[1].stop()
    assert details(group[1].start())["node"] == "201"
    group.wait_routed()
    wait_for("it takes over", lambda: raft(group[2], "transfer", "--to", "201").returncode == 0)
    group.fill(10)
    group.verify()


@case("auto-rejoin-majority-lost")
def majority_lost(ctx):
    """Two empty nodes neither form a second group nor outvote the third; after force-alone they join by themselves."""
    group = self_formed(ctx).start()
    group.create_topic(TOPIC)
    group.fill(50)
    group.settle()
    for i in (1, 2):
        lose_volume(group[i])
    wait_for("there is no leader", lambda: details(group[3])["leader"] == "")
    group.start()
    for i in (1, 2):
        wait_for("it names the way out", lambda i=i: "force-alone" in details(group[i])["waiting_for"])
        assert details(group[i])["state"] == "waiting"
    wait_for("force-alone succeeds", lambda: raft(group[3], "force-alone", "--confirm").returncode == 0)
    wait_voters(group, "1,2,3")
    group.fill(10)
    group.verify()


@case("auto-rejoin-twin")
def twin(ctx):
    """A second, empty node with the id of a running one does not push it out."""
    group = self_formed(ctx).start()
    wait_voters(group, "1,2,3")
    second = Broker(ctx, None, plugin=PLUGIN, options=group[3].config["replication"]["options"])
    second.config["replication"]["options"] = dict(second.config["replication"]["options"], listen=second.peer_address)
    second.start()
    second.wait_logged("no other node runs under its id")
    wait_voters(group, "1,2,3")


@case("auto-options")
def options(ctx):
    for wrong, words in (
        ({"ordinal": 0, "node": 1}, "instead of node"),
        ({"ordinal": -1}, "from 0 to 65534"),
        ({"ordinal": 1}, "this node, 2 (ordinal 1)"),
        ({"node": 100, "peers": ["100@127.0.0.1:1"], "auto_rejoin": True}, "ids below 100"),
    ):
        broker = Broker(ctx, None, plugin=PLUGIN, options={"peers": ["1@127.0.0.1:1"], **wrong})
        result = subprocess.run(broker.argv(), capture_output=True, text=True, timeout=HANG, check=False)
        assert result.returncode == 2 and words in result.stderr, result.stderr
