"""One tenon-broker as a process: what survives SIGKILL, and requests beyond the limits under a data limit of 512
MiB."""

import json
import os
import struct
import sys

from tests import harness
from tests.harness import case, done, remoting, sanitizers, topic_fields, wait_for

MIB = 1 << 20


class LimitedBroker(harness.Broker):
    def argv(self):
        return ([] if sanitizers.runtime() else ["prlimit", f"--data={512 * MIB}", "--"]) + super().argv()


def rejected(answer, *words):
    assert answer.code != 0 and all(word in answer.remark for word in words), (answer.code, answer.remark, words)
    assert len(answer.remark) < 1000, len(answer.remark)


def heartbeat(groups, client="client", topic="T", expression="*", tags=()):
    subscription = {"topic": topic, "subString": expression, "tagsSet": list(tags), "subVersion": 1}
    return json.dumps(
        {
            "clientID": client,
            "consumerDataSet": [{"groupName": g, "subscriptionDataSet": [subscription]} for g in groups],
        }
    ).encode()


def commit(client, offset, group="G", topic="T"):
    return client.call(
        remoting.UPDATE_OFFSET, {"consumerGroup": group, "topic": topic, "queueId": 0, "commitOffset": offset}
    )


def topic_list(names):
    return json.dumps(
        {"topicConfigList": [{"topicName": n, "readQueueNums": 1, "writeQueueNums": 1} for n in names]}
    ).encode()


def config_file(broker, name):
    return os.path.join(broker.store, "config", name)


def read_config(broker, name):
    try:
        with open(config_file(broker, name)) as f:
            return f.read()
    except FileNotFoundError:
        return ""


def deleted_stays_deleted(ctx, others):
    broker = harness.Broker(ctx, None, config={"query": {"flush_consumer_offset_ms": 100}}).start()
    with broker.client() as c:
        done(c.call(remoting.UPDATE_TOPICS, body=topic_list(["T"] + [f"Other{i}" for i in range(others)])))
        for i in range(others):
            done(commit(c, 0, topic=f"Other{i}"))
        for _ in range(5):
            done(c.send("T", b"old", 0))
        done(commit(c, 5))
    wait_for("the offset is written", lambda: '"T@G"' in read_config(broker, "consumerOffset.json"))
    broker.stop()
    broker.config["query"]["flush_consumer_offset_ms"] = 600000
    broker.start()
    done(broker.call(remoting.DELETE_TOPIC, {"topic": "T"}))
    broker.create_topic("Last")
    broker.kill()
    broker.start()
    assert (
        "T" not in broker.topics()
        and "Last" in broker.topics()
        and b"T@G" not in done(broker.call(remoting.ALL_OFFSETS)).body
    )
    broker.create_topic("T", 1)
    with broker.client() as c:
        assert c.read_queue("T", 0) == [], "the messages of the deleted topic are back"
        for _ in range(7):
            done(c.send("T", b"new", 0))
        start = c.offset(remoting.QUERY_OFFSET, "T", 0, consumerGroup="G")
        assert [r.stored_body for r in c.read_queue("T", 0, start)] == [b"new"] * 7
    broker.stop()
    assert not [name for name in os.listdir(os.path.join(broker.store, "config")) if name.endswith(".journal")]
    assert '"T":' in read_config(broker, "topics.json")


@case("deleted-small-tables")
def deleted_small(ctx):
    """Commit 5, delete the topic, SIGKILL, create it again: no old message, and the group gets all 7 new ones."""
    deleted_stays_deleted(ctx, 0)


@case("deleted-large-tables")
def deleted_large(ctx):
    """The same with tables whose changes go to a journal."""
    deleted_stays_deleted(ctx, 300)


@case("limits-key-query")
def key_query(ctx):
    """The newest messages that fit into a frame of a client."""
    config = {"send": {"message_max_bytes": 4 * MIB}, "storage": {"options": {"commitlog_file": "32MiB"}}}
    broker = LimitedBroker(ctx, harness.NameServer(ctx).start(), config=config).start()
    broker.create_topic("Large")
    with broker.client() as c:
        for n in range(7):
            done(c.send("Large", bytes([n]) * (3 * MIB), 0, {"KEYS": "same"}))
        wait_for(
            "the last five are found", lambda: sorted(r.offset for r in c.query("Large", "same")[1]) == [2, 3, 4, 5, 6]
        )


@case("limits-names-and-counts")
def names_and_counts(ctx):
    """Each request beyond a limit is rejected with that limit, and the broker stays in the routes."""
    namesrv = harness.NameServer(ctx).start()
    broker = LimitedBroker(ctx, namesrv).start()
    huge = "x" * (8 * MIB)
    with broker.client() as c:
        rejected(c.call(remoting.HEARTBEAT, body=heartbeat([huge])), "group name", "the limit is 255")
        rejected(c.call(remoting.HEARTBEAT, body=heartbeat(["G"], client=huge)), "client id", "the limit is 1024")
        rejected(c.call(remoting.HEARTBEAT, body=heartbeat(["G"], topic="t" * 263)), "topic name", "the limit is 262")
        rejected(
            c.call(remoting.HEARTBEAT, body=heartbeat(["G"], expression="e" * (MIB + 1))),
            "expression",
            "the limit is 1048576",
        )
        rejected(
            c.call(remoting.HEARTBEAT, body=heartbeat(["G"], tags=map(str, range(16385)))), "tags", "the limit is 16384"
        )
        producers = {"clientID": "c", "producerDataSet": [{"groupName": f"P{i}"} for i in range(20001)]}
        rejected(
            c.call(remoting.HEARTBEAT, body=json.dumps(producers).encode()),
            "groups in one heartbeat",
            "the limit is 20000",
        )
        rejected(c.call(remoting.UPDATE_TOPIC, topic_fields("T", 10_000_000)), "10000000", "65536")
        rejected(
            c.call(remoting.UPDATE_TOPICS, body=topic_list(f"T{i}" for i in range(10001))),
            "topics in one request",
            "the limit is 10000",
        )
        rejected(
            c.call(remoting.UPDATE_TOPICS, body=b'{"topicConfigList":[' + b"0," * 4_000_000 + b"0]}"),
            "the limit is 1000000",
        )
        rejected(c.call(remoting.UPDATE_TOPICS, body=b"[" * 100_000))
        rejected(c.call(remoting.UPDATE_GROUP, body=json.dumps({"groupName": "g" * 256}).encode()), "the limit is 255")
        rejected(
            c.call(remoting.UPDATE_GROUP, body=json.dumps({"groupName": "G", "retryQueueNums": 10**7}).encode()),
            "the limit is 65536",
        )
        rejected(
            c.call(remoting.UPDATE_GROUP, body=json.dumps({"groupName": "G", "note": "n" * MIB}).encode()),
            "the limit is 8192",
        )
        rejected(commit(c, 1, group="g" * MIB), "the limit is 255")
        rejected(commit(c, 1, topic="t" * MIB), "the limit is 262")
        rejected(c.pull("T", 0, 0, group="g" * MIB), "does not exist")
        rejected(c.pull("T", 0, 0, expression="e" * (MIB + 1)), "the limit is 1048576")
        rejected(c.call(remoting.UPDATE_CONFIG, body=b"a=b\n" * MIB), "the limit is 65536")
        locks = {"consumerGroup": "G", "clientId": "c", "mqSet": [{"queueId": i} for i in range(65537)]}
        rejected(c.call(remoting.LOCK, body=json.dumps(locks).encode()), "the limit is 65536")

        done(c.call(remoting.UPDATE_TOPIC, topic_fields("Wide", 65536)))
        assert done(c.call(remoting.TOPIC_STATS, {"topic": "Wide"})).body.count(b"maxOffset") == 65536
        done(c.send("After", b"message"))
    with namesrv.client() as n:
        wait_for("the route of a new topic", lambda: n.route("After"))
    assert os.path.getsize(broker.log_path) < 100_000, "a client's text floods the log"


@case("limits-client-memory")
def client_memory(ctx):
    """Heartbeats that are each legal end at the default of limits.client_bytes_max, not at the data limit."""
    broker = LimitedBroker(ctx, None).start()
    many = [{"topic": f"T{i}", "subString": "*"} for i in range(20000)]
    in_time = harness.FULL and "tsan" not in (sanitizers.runtime() or "")  # with it, the first groups expire meanwhile
    for subscriptions in [[{"topic": "T", "subString": "e" * MIB}]] + [many] * in_time:
        with broker.client() as c:
            for i in range(1000):
                beat = {
                    "clientID": "c",
                    "consumerDataSet": [{"groupName": f"G{i}", "subscriptionDataSet": subscriptions}],
                }
                if (answer := c.call(remoting.HEARTBEAT, body=json.dumps(beat).encode())).code != 0:
                    break
            rejected(answer, "limits.client_bytes_max")
            done(c.send("T", b"message"))
        wait_for(
            "there is room again",
            lambda: broker.call(remoting.HEARTBEAT, body=heartbeat(["G0"], expression="e" * MIB)).code == 0,
        )


@case("limits-batches")
def batches(ctx):
    """Small batches that grow by their shared properties: one beyond the limit, and many below it in one write."""
    broker = LimitedBroker(
        ctx, None, config={"send": {"message_max_bytes": "4MiB"}, "storage": {"options": {"commitlog_file": "64MiB"}}}
    ).start()
    broker.create_topic("T")
    empty = struct.pack(">iiiiih", 22, 0, 0, 0, 0, 0)
    with broker.client() as c:
        header = c.send_header("T", 0, {"shared": "p" * 32000}, batch=True)
        rejected(c.call(remoting.SEND_BATCH, header, empty * 20000), "shared properties", "the limit is 33554432")
        count = harness.sized(4, full=24)
        c.socket.sendall(
            b"".join(remoting.frame(remoting.SEND_BATCH, header, empty * 1000, 100 + i) for i in range(count))
        )
        for i in range(count):
            done(c.wait(100 + i))
        assert (
            int(done(c.call(remoting.SEND_BATCH, c.send_header("T", 0, batch=True), empty * 20000)).ext["queueOffset"])
            == count * 1000
        )


@case("limits-stored-beyond")
def stored_beyond(ctx):
    """What an earlier version stored beyond a limit opens with a warning, is routed as far as it is served, and can be
    deleted."""
    namesrv = harness.NameServer(ctx).start()
    broker = LimitedBroker(ctx, namesrv, config={"limits": {"topics_max": 100}})
    group = "g" * (8 * MIB)
    topics = {f"T{i}": {} for i in range(100)} | {
        "Wide": {"readQueueNums": 10**7, "writeQueueNums": 10**7},
        "%RETRY%" + group: {},
    }
    os.makedirs(os.path.join(broker.store, "config"))
    for name, table in (
        ("topics.json", {"topicConfigTable": topics}),
        ("subscriptionGroup.json", {"subscriptionGroupTable": {group: {}}}),
    ):
        with open(config_file(broker, name), "w") as f:
            json.dump(table, f)
    broker.start()
    for words in (
        "readQueueNums of topic Wide is 10000000",
        "limits.topics_max = 100",
        "a stored group is beyond a limit",
        "8388615 bytes",
    ):
        broker.wait_logged(words)
    with namesrv.client() as n:
        assert wait_for("the route", lambda: n.route("Wide"))["queueDatas"][0]["writeQueueNums"] == 65536
    with broker.client() as c:
        done(c.send("T99", b"message"))
        done(c.call(remoting.CONSUME_STATS, {"consumerGroup": "G", "topic": "Wide"}))
        done(c.call(remoting.DELETE_TOPIC, {"topic": "Wide"}))
        done(c.call(remoting.DELETE_TOPIC, {"topic": "%RETRY%" + group}))
        done(c.call(remoting.DELETE_GROUP, {"groupName": group}))
        assert len(done(c.call(remoting.ALL_GROUPS)).body) < MIB
    assert all(name != "Wide" and len(name) < 128 for name in broker.topics())
    assert os.path.getsize(broker.log_path) < 100_000, "a stored name floods the log"


@case("heartbeat-does-not-stall-sends")
def large_heartbeat(ctx):
    """A send behind a heartbeat that creates 3000 groups, on the same connection, is answered first."""
    broker = LimitedBroker(ctx, None).start()
    broker.create_topic("T")
    with broker.client() as c:
        done(c.send("T", b"first", 0))  # creates the files, which may take longer than any heartbeat
        beat = remoting.frame(remoting.HEARTBEAT, {}, heartbeat(f"G{i}" for i in range(3000)), 101)
        c.socket.sendall(beat + remoting.frame(remoting.SEND, c.send_header("T", 0), b"message", 102))
        done(c.wait(102))
        assert 101 not in c.early, "the send waited for the heartbeat"
        done(c.wait(101))
        done(c.call(remoting.MEMBERS, {"consumerGroup": "G2999"}))
    wait_for(
        "the members leave with their connection",
        lambda: "no consumer" in (broker.call(remoting.MEMBERS, {"consumerGroup": "G2999"}).remark or ""),
    )


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
