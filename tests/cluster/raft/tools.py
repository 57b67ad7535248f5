"""What RocketMQ 5's tools ask of a Raft group."""

import json

from tests.harness import case, done, remoting, wait_for
from tests.harness.pair import TOPIC
from tests.harness.raft_group import STEADY, Group
from tests.harness.web import commit, committed

OFFSET_MOVED = 21


@case("tools-ha-status-and-delete")
def ha_status_and_delete(ctx):
    """haStatus shows the followers, and each of them accepts a deletion that the leader carries out."""
    group = Group(ctx, **STEADY).form()
    leader, followers = group[group.leader()], [group[i] for i in group.followers()]

    def status(node):
        return json.loads(done(node.call(remoting.HA_STATUS)).body)

    wait_for("two followers in sync", lambda: status(leader)["inSyncSlaveNums"] == 2)
    wait_for(
        "they name the leader",
        lambda: all(status(f)["haClientRuntimeInfo"]["masterAddr"] == leader.address for f in followers),
    )
    assert [status(node)["master"] for node in (leader, *followers)] == [True, False, False]
    done(followers[0].call(remoting.DELETE_TOPIC, {"topic": TOPIC}))
    assert TOPIC not in leader.topics()
    for node in (leader, followers[1]):
        done(node.call(remoting.DELETE_TOPIC, {"topic": TOPIC}))
    wait_for("the followers delete it", lambda: not any(TOPIC in f.topics() for f in followers))


@case("tools-reset")
def reset(ctx):
    """A reset's offset and correction reach the next leader. The old one does not repeat them when it returns."""
    group = Group(ctx, **STEADY).form()
    old, new = group.leader(), group.followers()[0]
    fields = {"topic": TOPIC, "group": "G", "timestamp": 0, "isForce": "true"}
    with group[old].client() as c:
        for _ in range(3):
            done(c.send(TOPIC, b"m", 0))
        group[old].wait_dispatched()
        done(c.pull(TOPIC, 0, 0, group="G"))
        commit(c, "G", TOPIC, 0, 3)
        assert "replica" in group[new].call(remoting.RESET_OFFSET, fields).remark
        done(c.call(remoting.RESET_OFFSET, fields))
        moved = c.pull(TOPIC, 0, 2, group="G")
        assert (moved.code, moved.ext["nextBeginOffset"]) == (OFFSET_MOVED, "0")
        done(c.call(remoting.RESET_OFFSET, fields))
    group.transfer(new)
    with group[new].client() as c:
        assert committed(c, "G", TOPIC, 1) == [0]
        assert c.pull(TOPIC, 0, 2, group="G").code == OFFSET_MOVED
        done(c.pull(TOPIC, 0, 0, group="G"))
    group.transfer(old)
    with group[old].client() as c:
        done(c.pull(TOPIC, 0, 2, group="G"))
