"""Stores that faults of release 1.2.0 have left are repaired. The recording's README says what is wrong with each."""

import sys
from pathlib import Path

from tests import harness
from tests.compat.released_group import DATA, WITH_LITE_TOPICS
from tests.compat.released_store import in_place, unpack
from tests.harness import case, pop_client, remoting, topic_lives, wait_for
from tests.harness import lite_client as lite
from tests.harness.pair import TOPIC, Pair, committed
from tests.harness.raft_group import Group


def use_recorded(ctx, nodes):
    """nodes: by the directories of their stores."""
    recorded = in_place(unpack(DATA / "release-1.2.0/faults.tar.gz", Path(ctx.temp("recording"))))
    for name, node in nodes.items():
        node.config["broker"]["store_root"] = str(recorded / name)


def recorded_group(ctx, name, leader):
    """Only `leader` has a short election timeout."""
    group = Group(ctx, config=WITH_LITE_TOPICS, election_timeout="20s")
    group[leader].config["replication"]["options"]["election_timeout"] = "3s"
    use_recorded(ctx, {f"{name}/{i}": node for i, node in group.nodes.items()})
    assert group.start().leader() == leader
    return group


def diverged(ctx, leader):
    """Followers that serve what their founder had deleted heal, whoever leads, and no group misses a message."""
    group = recorded_group(ctx, "diverged", leader)
    wait_for("the group goes back", lambda: committed(group[leader], 0) == 0)
    consumer, got = pop_client.Consumer(group[leader], "Popping", TOPIC), set()

    def has_all():
        consumer.ack(*(batch := consumer.pop(poll=200)))
        got.update(pop_client.numbers(batch))
        return got >= set(range(200, 230))

    wait_for("the POP group gets them", has_all)
    for i in (2, 3, 1):
        group.transfer(i)
        group[i].wait_dispatched()
        with group[i].client() as c:
            first = remoting.records(c.pull(TOPIC, 0, 0, count=30).body)
            assert [int(r.body) for r in first] == list(range(200, 230))
            assert c.offset(remoting.SEARCH_OFFSET, TOPIC, 0, timestamp=0, boundaryType="LOWER") == 0, "before the gap"
        assert topic_lives.served(group[i], queue=1) == [] and lite.stored(group[i], "a") == [4]


case("diverged/founder-leads")(lambda ctx: diverged(ctx, 1))
case("diverged/follower-leads")(lambda ctx: diverged(ctx, 2))


@case("without-lmqs")
def without_lmqs(ctx):
    """A node that ran without multi_dispatch gets the lite topics that it has left out."""
    leader = recorded_group(ctx, "without-lmqs", 2)[2]
    lite.put(leader, "a", 4)
    assert lite.stored(leader, "a") == [1, 2, 3, 4]


def copied(ctx, end):
    """The release has given each compressed batch one entry, however far from the queue's end."""
    stores = {"copied/master": "master", f"copied/{end}": "slave"}
    pair = Pair(ctx, "async", before_start=lambda p: use_recorded(ctx, {k: getattr(p, v) for k, v in stores.items()}))
    with pair.join().slave.client() as c:
        ids = [r.props["UNIQ_KEY"] for r in remoting.records(c.pull(TOPIC, 0, 3, 27).body)]
    assert [int(each[-4:], 16) for each in ids] == list(range(3, 30))


case("copied/stopped")(lambda ctx: copied(ctx, "stopped"))
case("copied/killed")(lambda ctx: copied(ctx, "killed"))

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
