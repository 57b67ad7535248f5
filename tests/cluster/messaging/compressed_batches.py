"""Topics with batch.compression: who may have them, what is refused, and what the index holds. That their messages are
served as any others is in inner_batches.py."""

import json
import struct
import subprocess
import sys
import time
from pathlib import Path

from tests import harness
from tests.compat.releases import built_bin
from tests.harness import Broker, NameServer, case, cluster, guarded, packed, remoting, topic_fields, wait_for
from tests.harness.attribute_site import in_force
from tests.harness.guarded import ADMIN, APP, OTHER, done, refused
from tests.harness.pair import TOPIC, Pair, refuses_to_start, succeeds
from tests.harness.raft_group import Group

PACKED = dict(topic_fields(TOPIC, 1), attributes=packed.ATTRIBUTES)
INDEX = ("--index-slots", "1000", "--index-items", "20000")
BUSY, ILLEGAL = 2, 13


def id_of(n):
    """As clients make them: 50 in a millisecond."""
    return f"7F00000100012345ABCD{n // 50:08X}{n:04X}"


def entries(numbers, **more):
    return guarded.batch(*({"UNIQ_KEY": id_of(n), **more} for n in numbers))


def send(c, body, codec="zstd", frame=None, topic=TOPIC):
    return packed.send(c, c.send_header(topic, 0, batch=True), body, codec, frame)


def stored(c, offset):
    """The record as it is in the log."""
    fields = {"consumerGroup": "TOOLS_CONSUMER", "topic": TOPIC, "queueId": 0, "queueOffset": offset, "maxMsgNums": 1}
    fields |= {"sysFlag": 4, "commitOffset": 0, "suspendTimeoutMillis": 0, "subscription": "*", "subVersion": 0}
    return wait_for(
        "the record", lambda: remoting.records(c.call(remoting.PULL, fields | {"innerBatch": "true"}).body)
    )[0]


def bench(namesrv, codec, *options):
    """Sends with the SDK."""
    flags = f"-t {TOPIC} -c 1 -w 200 -s 100 -n 2000 --warmup 0 --auto-batch --batch-codec {codec}".split()
    said = succeeds(harness.tool("--json", "--namesrv", namesrv.address, *options, "bench", "send", *flags))
    assert json.loads(said)["errors"] == 0, said


def stored_flags(c):
    found, offset = set(), 0
    wait_for("the dispatch", lambda: c.offset(remoting.MAX_OFFSET, TOPIC, 0) >= 2000)
    while offset < 2000:
        record = stored(c, offset)
        found, offset = found | {record.sys_flag}, offset + int(record.props.get("INNER_NUM", 1))
    return found


def wait_routed(namesrv):
    with namesrv.client() as c:
        wait_for("the route", lambda: c.route(TOPIC))


def last_release():
    return built_bin("1.2.0", Path(cluster.BIN).parent, ["tenon", "tenon-broker", "plugins/all"])


@case("attribute")
def attribute(ctx):
    """It needs batch queues and a storage that can, and stays. Other topics inflate a compressed batch."""
    broker = Broker(ctx, None).start()
    assert (
        "needs queue.type=BatchCQ"
        in broker.call(remoting.UPDATE_TOPIC, PACKED | {"attributes": "+batch.compression=true"}).remark
    )
    done(broker.call(remoting.UPDATE_TOPIC, PACKED | {"attributes": "+queue.type=BatchCQ,+batch.compression=false"}))
    broker.create_topic("Ordinary", 1)
    with broker.client() as c:
        for topic in (TOPIC, "Ordinary"):
            answer = done(send(c, entries(range(3)), topic=topic))
            records = wait_for("the dispatch", lambda topic=topic: c.read_queue(topic, 0))
            assert "batchCodecs" not in answer.ext and [r.physical for r in records] == packed.positions(answer, 3)
        assert stored(c, 0).body == entries(range(3)) and "INNER_FORMAT" not in stored(c, 0).props
        done(c.call(remoting.UPDATE_TOPIC, PACKED))
        plain, short = done(send(c, entries(range(3, 6)), None)), done(send(c, entries(range(6, 9))))
        assert plain.ext["batchCodecs"] == short.ext["batchCodecs"] == "lz4 zstd"
        assert (plain.ext["msgId"].count(","), short.ext["msgId"].count(",")) == (2, 0)
        for change in ("-batch.compression", "+batch.compression=false"):
            assert "cannot be changed" in c.call(remoting.UPDATE_TOPIC, PACKED | {"attributes": change}).remark
    memory = Broker(ctx, None)
    memory.config["storage"] = {"plugin": "tenon.store.memory"}
    assert "does not support compressed batches" in memory.start().call(remoting.UPDATE_TOPIC, PACKED).remark


@case("bad-batches")
def bad_batches(ctx):
    """None reaches the log, and each gets its reason."""
    broker, good = Broker(ctx, None).start(), entries(range(2000))
    done(broker.call(remoting.UPDATE_TOPIC, PACKED))
    end, zstd = broker.end(), packed.zstd(good[:60_000])

    def stating(size):
        return zstd[:5] + struct.pack("<H", size - 256) + zstd[7:]

    assert stating(60_000) == zstd
    bad = [
        ("zstd", stating(59_999), "zstd batch is invalid"),
        ("zstd", stating(60_001), "zstd batch is invalid"),
        ("zstd", zstd[:4] + bytes([0x40, 0x50]) + zstd[5:], "single segment"),
        ("lz4", packed.lz4(good, linked=True), "independent blocks"),
        ("lz4", packed.lz4(good, sized=False), "with its size"),
        ("lz4", packed.zstd(good), "lz4 batch is invalid"),
    ]
    for codec in ("lz4", "zstd"):
        frame = packed.compress(codec, good)
        bad += [(codec, body, "batch is invalid") for body in (b"", frame[:9], frame[:-1], frame + b"x", frame * 2)]
        bad += [(codec, packed.compress(codec, good * 2), "inflates to 256000 bytes, and the limit is 131072")]
    with broker.client() as c:
        for codec, frame, reason in bad:
            answer = send(c, b"", codec, frame)
            assert answer.code == ILLEGAL and reason in answer.remark, (codec, reason, answer)
        for codec in ("lz4", "zstd"):
            assert send(c, good[:-1], codec).remark == send(c, good[:-1], None).remark is not None
        assert broker.end() == end
        for codec in ("lz4", "zstd"):
            done(send(c, good, codec))
        wait_for("all messages", lambda: len(c.read_queue(TOPIC, 0)) == 4000)


@case("several-in-one-read")
def several(ctx):
    """They are inflated into the same memory before any is stored."""
    broker = Broker(ctx, None).start()
    done(broker.call(remoting.UPDATE_TOPIC, topic_fields(TOPIC, 1)))
    with broker.client() as c:
        done(c.send(TOPIC, b"ordinary queues have the tag of each message", 0))
        done(c.call(remoting.UPDATE_TOPIC, PACKED))
        header = c.send_header(TOPIC, 0, batch=True) | {"z": "lz4"}
        bodies = [packed.lz4(entries(range(3 * n, 3 * n + 3), TAGS=tag)) for n, tag in enumerate("ABC")]
        c.socket.sendall(
            b"".join(remoting.frame(remoting.SEND_BATCH, header, body, 100 + n) for n, body in enumerate(bodies))
        )
        assert [c.wait(100 + n).code for n in range(3)] == [0] * 3
        wait_for("the dispatch", lambda: c.offset(remoting.MAX_OFFSET, TOPIC, 0) == 10)
        assert [r.props["UNIQ_KEY"] for r in remoting.records(c.pull(TOPIC, 0, 0, expression="A").body)] == [
            *map(id_of, range(3))
        ]


@case("index")
def index(ctx):
    """It has an entry for each millisecond of ids, and finds each message: on the master, on its slave, and rebuilt."""
    both = Pair(ctx, "async")
    both.join()
    wait_for("the attribute", lambda: both.master.call(remoting.UPDATE_TOPIC, PACKED).code == 0, every=0.3)
    with both.master.client() as c:
        done(send(c, entries(range(120)), "lz4"))  # 3 stems, which the record lists
        done(send(c, entries(range(120, 1000))))  # 18, which are too many for that
        done(send(c, entries(range(1000, 1010), KEYS="shared"), "none"))
        done(c.send(TOPIC, b"again", 0, {"UNIQ_KEY": id_of(7)}))
        assert [stored(c, offset).props.get("KEYS") for offset in (0, 120, 1000)] == [
            " ".join(id_of(n)[:-4] for n in (0, 50, 100)),
            None,
            None,
        ]

    def check(broker):
        with broker.client() as c:
            wait_for("the index", lambda: [r.offset for r in c.query(TOPIC, id_of(7), unique=True)[1]] == [7, 1010])
            for n in (0, 49, 50, 119, 120, 149, 999, 1009):
                [found] = c.query(TOPIC, id_of(n), unique=True)[1]
                assert (found.offset, found.props["UNIQ_KEY"], "KEYS" in found.props) == (n, id_of(n), n >= 1000)
            assert [r.offset for r in c.query(TOPIC, id_of(7), count=1)[1]] == [1010]
            assert len(c.query(TOPIC, "shared")[1]) == 10
            assert c.query(TOPIC, id_of(0)[:-4])[1] == c.query(TOPIC, id_of(0)[:-4] + "FFFF")[1] == []

    def store_tool(verb, broker, *args):
        return succeeds(harness.tool("--json", "store", *verb.split(), broker.store, *INDEX, *args))

    both.settle()
    for broker in (both.slave, both.master):
        check(broker)
        broker.stop()
        store_tool("check", broker)
        assert len(store_tool("dump index", broker, "-t", TOPIC).splitlines()) == 3 + 18 + 11 + 1
        assert json.loads(store_tool("dump messages", broker, "-t", TOPIC, "--key", id_of(77)))["queue_offset"] == 77
    store_tool("repair", both.master, "--apply", "--all")
    check(both.master.start())


@case("access-control")
def access_control(ctx):
    """It sees each message, a stranger's batch is not inflated, and the SDK signs what it compresses."""
    namesrv = NameServer(ctx).start()
    broker = guarded.Broker(ctx, config={"broker": {"namesrv": [namesrv.address]}}).start()
    done(broker.ask(ADMIN, remoting.UPDATE_TOPIC, PACKED))
    wait_routed(namesrv)
    bench(namesrv, "zstd", "--access-key", ADMIN[0], "--secret-key", ADMIN[1])
    with broker.caller(ADMIN) as c:
        assert packed.SYS_FLAGS["zstd"] in stored_flags(c)
    reaching = entries([1]) + entries([2], INNER_MULTI_DISPATCH="%LMQ%other")
    with broker.caller(APP) as c:
        assert "must be uncompressed" in send(c, entries(range(2))).remark
        done(send(c, entries(range(2)), None))
        done(send(c, entries(range(2))))
        refused(send(c, reaching), "%LMQ%other")
        refused(send(c, entries(range(2)), frame=packed.zstd(entries(range(3)))))
    with broker.caller(OTHER) as c:
        refused(send(c, entries(range(2)), None))
        assert "must be uncompressed" in send(c, b"", frame=b"no frame").remark


def quotas(ctx, plugin):
    """They count the messages and the inflated bytes."""
    limits = [{"topic": "Counted", "messages": 1}, {"topic": "Weighed", "bytes": "100B"}]
    broker = Broker(ctx, None, config={"interceptor": [plugin | {"options": {"limits": limits}}]}).start()
    with broker.client() as c:
        for topic in ("Counted", "Weighed"):
            done(c.call(remoting.UPDATE_TOPIC, PACKED | {"topic": topic}))
            done(send(c, guarded.batch(*[{}] * 5000), topic=topic))  # some 40 bytes, and a debt of many minutes
            time.sleep(2)  # would pay for the frame
            assert c.send(topic, b"x").code == BUSY, topic


case("quotas")(lambda ctx: quotas(ctx, {"plugin": "tenon.quota"}))
case("quotas-of-1.2.0", full=True)(
    lambda ctx: quotas(ctx, {"path": str(last_release().parent / "plugins/tenon.quota.tenon.so")})
)


@case("through-a-follower")
def through_a_follower(ctx):
    """It passes the batch on as it has come, and every node serves the messages."""
    group = Group(ctx).form()
    group.call(remoting.UPDATE_TOPIC, PACKED)
    with group[group.followers()[0]].client() as c:
        wait_for("the batch is taken", lambda: send(c, entries(range(40))).code == 0)
    for i in group.running():
        with group[i].client() as c:
            assert stored(c, 0).stored_body == packed.zstd(entries(range(40)))
            assert [r.props["UNIQ_KEY"] for r in c.read_queue(TOPIC, 0)[:40]] == [*map(id_of, range(40))]


@case("older-wrapper")
def older_wrapper(ctx):
    """One that does not declare its support never meets such a batch."""
    wrapper = {"path": str(Path(cluster.BIN).parent / "tests/plugins/test.blocking.tenon.so")}
    broker = Broker(ctx, None, config={"storage_wrapper": [wrapper]}).start()
    assert "or a wrapper of it" in broker.call(remoting.UPDATE_TOPIC, PACKED).remark
    assert "batch.compression" not in broker.runtime()["capabilities"]
    later = Broker(ctx, None).start()
    done(later.call(remoting.UPDATE_TOPIC, PACKED))
    later.stop()
    later.config["storage_wrapper"] = [wrapper]
    refuses_to_start(later, f"topic {TOPIC} has batch.compression", "a wrapper of it")


@case("feature-of-1.2.0", full=True)
def older_feature(ctx):
    dedup = {"path": str(last_release().parent / "plugins/tenon.feature.dedup.tenon.so")}
    answer = Broker(ctx, None, config={"feature": [dedup]}).start().call(remoting.UPDATE_TOPIC, PACKED)
    assert "tenon.feature.dedup is built for a plug-in ABI before 1.5" in answer.remark, answer


@case("beside-1.2.0", full=True)
def beside_release(ctx):
    """Such a slave keeps the attribute off, and stays out once it is on. That release's SDK reads the records."""
    programs, pair = last_release(), Pair(ctx, "async")

    def as_released():
        return [str(programs / "tenon-broker"), *Broker.argv(pair.slave)[1:]]

    pair.slave.argv = as_released
    pair.join()
    wait_for(
        "the survey",
        lambda: "does not support batch.compression" in pair.master.call(remoting.UPDATE_TOPIC, PACKED).remark,
    )
    assert not in_force(pair.master)
    pair.slave.stop()
    del pair.slave.argv
    pair.join()
    wait_for("the attribute", lambda: pair.master.call(remoting.UPDATE_TOPIC, PACKED).code == 0, every=0.3)
    with pair.master.client() as c:
        for n, codec in enumerate(packed.CODECS):
            done(send(c, entries(range(10 * n, 10 * n + 10)), codec))
    consume = f"--json --namesrv {pair.namesrv.address} consume -t {TOPIC} --from first -n 30".split()
    lines = subprocess.run(
        [programs / "tenon", *consume], capture_output=True, text=True, timeout=harness.HANG, check=True
    ).stdout
    assert sorted(json.loads(line)["id"] for line in lines.splitlines()) == [*map(id_of, range(30))]
    pair.slave.stop()
    pair.slave.argv = as_released
    pair.slave.start().wait_logged("does not support batch.compression")


def joined_as_release(ctx, end):
    """A new slave of that release gets the log, but not the topic, and gives each compressed batch one entry."""
    programs, pair = last_release(), Pair(ctx, "async")
    done(pair.master.call(remoting.UPDATE_TOPIC, PACKED))
    with pair.master.client() as c:
        for n, codec in enumerate(("lz4", "none", "zstd")):
            done(send(c, entries(range(10 * n, 10 * n + 10)), codec))
    pair.slave.argv = lambda: [str(programs / "tenon-broker"), *Broker.argv(pair.slave)[1:]]
    pair.slave.start()
    wait_for("the log", lambda: pair.slave.end() == pair.master.end())
    pair.slave.wait_dispatched()
    end(pair.slave)
    del pair.slave.argv
    pair.slave.start()
    wait_for("the topic", lambda: in_force(pair.slave))
    with pair.slave.client() as c:
        assert [r.props["UNIQ_KEY"] for r in c.read_queue(TOPIC, 0)] == [*map(id_of, range(30))]


case("joined-as-1.2.0/stopped", full=True)(lambda ctx: joined_as_release(ctx, Broker.stop))
case("joined-as-1.2.0/killed", full=True)(lambda ctx: joined_as_release(ctx, Broker.kill))


@case("to-1.2.0", full=True)
def to_release(ctx):
    """The SDK sends plain batches, and that broker stores nothing of a compressed one."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv)
    broker.argv = lambda: [str(last_release() / "tenon-broker"), *Broker.argv(broker)[1:]]
    done(broker.start().call(remoting.UPDATE_TOPIC, PACKED | {"attributes": "+queue.type=BatchCQ"}))
    wait_routed(namesrv)
    with broker.client() as c:
        assert [send(c, entries(range(9)), codec).code for codec in ("lz4", "zstd")] == [1, 1] and broker.end() == 0
        bench(namesrv, "lz4")
        assert stored_flags(c) - {0} == {packed.SYS_FLAGS["none"]}


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
