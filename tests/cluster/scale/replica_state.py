"""A master sends a replica what has changed, and the replica ends up with the master's state."""

import json
import random
import sys

from tests import harness
from tests.harness import case, done, remoting, sanitizers, wait_for
from tests.harness.large_tables import QUEUES, write_tables
from tests.harness.pair import node, succeeds, wait_state, wait_tables
from tests.harness.pop_client import put_group, send
from tests.harness.proxy import Proxy
from tests.harness.servers import NameServer


class WatchedPair:
    """The replica's requests pass the proxy `requests`, and the log passes the proxy `log`."""

    def __init__(self, ctx, groups):
        namesrv = NameServer(ctx).start()
        self.master = write_tables(node(ctx, namesrv, 0, "async"), groups * 5 // 2, groups)
        self.requests, self.log = Proxy(ctx, self.master.address), Proxy(ctx, self.master.peer_address)
        self.master.config["addresses"] = {"advertised_port": self.requests.port}
        self.replica = node(ctx, namesrv, 1, "async", master_ha_address=self.log.address)

    def start(self):
        self.master.start()
        wait_tables(self.replica.start())
        wait_state(self.replica, "in-sync")
        self.wait_equal()
        return self

    def wait_equal(self):
        for code, member in (
            (remoting.ALL_TOPICS, "topicConfigTable"),
            (remoting.ALL_GROUPS, "subscriptionGroupTable"),
            (remoting.ALL_OFFSETS, "offsetTable"),
        ):
            wait_for(
                f"the same {member}", lambda c=code, m=member: table(self.replica, c)[m] == table(self.master, c)[m]
            )

    def sync(self):
        wait_for("a poll", lambda: self.replica.call(remoting.COMMAND, {"verb": "sync-metadata"}).code == 0)


def table(broker, code):
    return remoting.java_json(done(broker.call(code)).body.decode())


def commit(broker, group, topic, offset):
    fields = {"consumerGroup": group, "topic": topic, "queueId": 0, "commitOffset": offset}
    return broker.call(remoting.UPDATE_OFFSET, fields)


def committed(broker, group, topic):
    return int(broker.call(remoting.QUERY_OFFSET, {"consumerGroup": group, "topic": topic, "queueId": 0}).ext["offset"])


def gets_lock(broker, client):
    queue = {"topic": "T0", "brokerName": "broker-a", "queueId": 0}
    body = json.dumps({"consumerGroup": "G0", "clientId": client, "mqSet": [queue]}).encode()
    return bool(json.loads(done(broker.call(remoting.LOCK, body=body)).body)["lockOKMQSet"])


def bytes_of_changes(ctx, groups):
    pair = WatchedPair(ctx, groups).start()
    master = pair.master
    send(master, range(5), "T0")
    changes = {
        "commit": lambda i: done(commit(master, "G0", "T0", i + 1)),
        "topic": lambda i: master.create_topic(f"T{i}", QUEUES + 1),
        "group": lambda i: put_group(master, f"New{i}"),
        "deletion": lambda i: done(master.call(remoting.DELETE_TOPIC, {"topic": f"T{i + 10}"})),
    }
    sent = {}
    for name, change in changes.items():
        counts = []
        for i in range(5):
            before = pair.requests.carried["from"]
            change(i)
            done(commit(master, "G0", "T0", i))
            wait_for("the replica has it", lambda i=i: committed(pair.replica, "G0", "T0") == i, every=0.01)
            counts.append(pair.requests.carried["from"] - before)
        sent[name] = sum(counts) // len(counts)
    pair.wait_equal()
    pair.replica.kill()
    master.kill()
    return sent


@case("bytes")
@sanitizers.without
def bytes_sent(ctx):
    """With 8,000 and 80,000 offsets. The margin is for the periodic requests that fall between the changes."""
    small, large = bytes_of_changes(ctx, 200), bytes_of_changes(ctx, 2000)
    print(small, large)
    assert all(large[change] < small[change] + 20_000 for change in small), (small, large)


def change_at_random(pair, draw):
    master = pair.master
    for _ in range(25):
        topic, group = f"T{draw.randrange(1, 6)}", f"G{draw.randrange(1, 4)}"
        kind = draw.randrange(6)
        if kind == 0:
            done(master.call(remoting.DELETE_TOPIC, {"topic": topic}))
        elif kind == 1:
            done(master.call(remoting.DELETE_GROUP, {"groupName": group, "cleanOffset": "true"}))
        else:
            master.create_topic(topic, draw.randrange(1, 9))
            put_group(master, group, retryMaxTimes=draw.randrange(99))
            done(commit(master, group, topic, 0))
            done(commit(master, f"G{draw.randrange(4, 8)}", "T0", int(send(master, "x", "T0")[0].ext["queueOffset"])))


@case("same-state")
def same_state(ctx):
    """Changes add up while the log lags. They survive lost responses, crashes and a promotion."""
    pair, draw = WatchedPair(ctx, 300).start(), random.Random(1)
    master, replica = pair.master, pair.replica
    with replica.client() as c:
        c.pull("T0", 0, 0, group="OnlyHere")
    assert "OnlyHere" in table(replica, remoting.ALL_GROUPS)["subscriptionGroupTable"]
    change_at_random(pair, draw)
    pair.wait_equal()

    pair.requests.partition(to_target=False)
    change_at_random(pair, draw)
    pair.requests.disconnect()
    pair.requests.heal()
    pair.wait_equal()

    change_at_random(pair, draw)
    pair.wait_equal()
    pair.sync()
    tables = [table(replica, code) for code in (remoting.ALL_TOPICS, remoting.ALL_GROUPS)]
    replica.kill()
    master.kill()
    replica.start()
    assert [table(replica, code) for code in (remoting.ALL_TOPICS, remoting.ALL_GROUPS)] == tables
    master.start()
    wait_state(replica, "in-sync")
    pair.sync()

    pair.log.partition()
    send(master, "x", "T0")
    for group in range(10, 20):
        done(commit(master, f"G{group}", "T0", 1))
        assert group != 15 or gets_lock(master, "first")
    change_at_random(pair, draw)
    pair.sync()
    assert "T0@G10" not in table(replica, remoting.ALL_OFFSETS)["offsetTable"]
    pair.log.heal()
    pair.wait_equal()
    master.kill()
    succeeds(replica.tool("promote", "--force"))
    assert not gets_lock(replica, "second") and gets_lock(replica, "first")


@case("re-created-topic")
def re_created_topic(ctx):
    """The replica serves the new topic, although it was read there while the table was ahead of the log."""
    pair = WatchedPair(ctx, 10).start()

    def read():
        with pair.replica.client() as c:
            return [record.body for record in remoting.records(c.pull("T0", 0, 0).body)]

    send(pair.master, "a", "T0")
    wait_for("the old message", lambda: read() == [b"a"])
    pair.log.partition()
    send(pair.master, "b", "T0")
    done(pair.master.call(remoting.DELETE_TOPIC, {"topic": "T0"}))
    pair.master.create_topic("T0")
    send(pair.master, "c", "T0")
    pair.sync()
    read()
    pair.log.heal()
    wait_for("the new message", lambda: read() == [b"c"])


@case("idle-queues")
@sanitizers.without
def idle_queues(ctx):
    """Once all 2,000 queues have been equal, a replica compares about a hundred at a time."""
    groups = 100
    pair = WatchedPair(ctx, groups)
    with pair.master.start().client() as c:
        for i in range(groups * 5 // 2 * QUEUES):
            done(c.send(f"T{i // QUEUES}", b"x", i % QUEUES))
    wait_state(pair.replica.start(), "in-sync")

    def next_check():
        """No other request of the replica is as large."""
        sent = [pair.requests.carried["to"]]
        wait_for("a check", lambda: sent.append(pair.requests.carried["to"]) or sent[-1] - sent[-2] > 4000)
        return sent[-1] - sent[-2]

    wait_for("small checks", lambda: next_check() < 10_000 and next_check() < 10_000)


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
