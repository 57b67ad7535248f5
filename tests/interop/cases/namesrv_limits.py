"""The name server at and beyond its limits with 512 MiB of memory, and brokers with very many topics."""

import json
import os
import resource
import struct
import zlib

from tests.harness import cluster as clusters
from tests.harness import remoting
from tests.harness.runner import case

BROKER = {"brokerName": "b", "brokerAddr": "127.0.0.1:1", "clusterName": "c", "brokerId": 0}


def small_name_server(ctx):
    folder, port = ctx.temp("ns"), clusters.free_port()
    server = ctx.keep(clusters.Program(clusters.namesrv_argv(folder, port), folder, f"127.0.0.1:{port}"))
    resource.prlimit(server.process.pid, resource.RLIMIT_DATA, (512 << 20, 512 << 20))
    return server, f"127.0.0.1:{port}"


def compressed(names, servers=b"[]", count=None, version=1):
    def block(text):
        return struct.pack(">i", len(text)) + text

    lines = b"".join(block(name.encode() + b" 1 1 6 SINGLE_TAG") for name in names)
    return zlib.compress(
        block(b'{"counter":%d}' % version) + struct.pack(">i", count or len(names)) + lines + block(servers), 1
    )


@case("name-server-limits")
def limits(ctx):
    """Each request beyond a limit is rejected with that limit; the routes stay and the server lives."""
    server, address = small_name_server(ctx)
    packed = dict(BROKER, compressed="true")
    long_list = b"[" + b"0," * 8_000_000 + b"0]"
    beyond = [
        (remoting.REGISTER_BROKER, packed, compressed([], long_list), "the limit is 1000000"),
        (remoting.REGISTER_BROKER, packed, compressed([], b" " * (40 << 20)), "more than 33554432 bytes"),
        (remoting.REGISTER_BROKER, packed, compressed([], count=2_000_000_000), "the limit is 300000"),
        (remoting.REGISTER_BROKER, BROKER, b'{"filterServerList":' + long_list + b"}", "the limit is 1500000"),
        (remoting.REGISTER_BROKER, BROKER, b'{"a":' * 1000 + b"1" + b"}" * 1000, "nesting too deep"),
        (remoting.REGISTER_BROKER, BROKER, b"{'a':'" + b"\x01" * 15_000_000 + b"'}", "control characters"),
        (remoting.REGISTER_BROKER, dict(BROKER, brokerName="n" * (8 << 20)), b"", "the limit is 255"),
        (remoting.QUERY_VERSION, BROKER, long_list, "the limit is 1000000"),
        (remoting.REGISTER_TOPIC, {"topic": "t" * 1025}, b"{}", "the limit is 1024"),
        (remoting.PUT_KV, {"namespace": "n", "key": "k" * 1025, "value": "v"}, b"", "the limit is 1024"),
        (remoting.PUT_KV, {"namespace": "n", "key": "k", "value": "v" * (9 << 20)}, b"", "the limit is 8388608"),
        (remoting.UPDATE_NAMESRV_CONFIG, {}, b"a=b\n" * 4_000_000, "the limit is 65536"),
        (remoting.UPDATE_NAMESRV_CONFIG, {}, b"listenPort=1\n", "namesrv.listen_port"),
    ]
    with remoting.Client(address, timeout=120) as broker, remoting.Client(address, timeout=120) as c:
        assert broker.call(remoting.REGISTER_BROKER, packed, compressed(["Kept", "t" * 1025])).code == 0
        for code, fields, body, cause in beyond:
            response = c.call(code, fields, body)
            assert response.code == 1 and cause in response.remark, (code, cause, response.code, response.remark)
        # Just within the limit, in the form that costs most.
        members = b",".join(b'"%x":0' % i for i in range(1_490_000))
        assert (
            broker.call(remoting.REGISTER_BROKER, BROKER, b'{"topicConfigSerializeWrapper":{' + members + b"}}").code
            == 0
        )
        # Long names fill the route table soonest.
        for part in range(20):
            response = broker.call(
                remoting.REGISTER_BROKER,
                packed,
                compressed([f"{part}-{i}".ljust(1024, "t") for i in range(25_000)], version=2 + part),
            )
            if response.code != 0:
                break
        assert "namesrv.route_max_bytes" in (response.remark or ""), response.remark
        assert "limit of a frame" in c.call(remoting.NAMESRV_TOPICS).remark
        assert c.route("Kept") and not c.route("t" * 1025)
    assert server.process.text().count("request not carried out") <= 5, "one line a minute for a peer"
    return f"peak {clusters.memory_kb(server.process.pid, 'VmHWM') >> 10} MiB"


def many_topics(ctx, namesrv):
    count, folder, port = 200_000, ctx.temp("broker"), clusters.free_port()
    os.makedirs(os.path.join(folder, "store", "config"))
    table = {
        f"Many{i}": {"topicName": f"Many{i}", "readQueueNums": 1, "writeQueueNums": 1, "perm": 6} for i in range(count)
    }
    with open(os.path.join(folder, "store", "config", "topics.json"), "w") as f:
        json.dump({"topicConfigTable": table}, f)
    ctx.keep(clusters.Process(clusters.broker_argv(folder, port, namesrv), os.path.join(folder, "broker.log")))
    with remoting.Client(namesrv, timeout=120) as c:
        clusters.wait_for("the last part of the registration", lambda: c.route("TBW102"), 300, every=0.5)
        assert set(table) <= set(json.loads(c.call(remoting.NAMESRV_TOPICS).body)["topicList"])
        with remoting.Client(f"127.0.0.1:{port}", timeout=120) as broker:
            assert (
                broker.call(
                    remoting.UPDATE_TOPIC,
                    {
                        "topic": "Many7",
                        "defaultTopic": "TBW102",
                        "readQueueNums": 3,
                        "writeQueueNums": 3,
                        "perm": 6,
                        "topicFilterType": "SINGLE_TAG",
                        "topicSysFlag": 0,
                        "order": "false",
                    },
                ).code
                == 0
            )
        clusters.wait_for(
            "the changed topic", lambda: c.route("Many7")["queueDatas"][0]["readQueueNums"] == 3, 120, every=0.1
        )


@case("many-topics-our-name-server", full=True)
def many_ours(ctx):
    """A broker with 200 000 topics is routed, and so is a change of one of them."""
    server, address = small_name_server(ctx)
    many_topics(ctx, address)
    return f"peak {clusters.memory_kb(server.process.pid, 'VmHWM') >> 10} MiB"


@case("many-topics-java-4-name-server", needs=("java",), full=True)
def many_java_4(ctx):
    """The same at the Java name server 4.9.7."""
    many_topics(ctx, ctx.keep(clusters.JavaNameServer(ctx.temp("ns"), "4.9.7", heap="512m")).namesrv)


@case("many-topics-java-5-name-server", needs=("java",), full=True)
def many_java_5(ctx):
    """And at 5.3.3."""
    many_topics(ctx, ctx.keep(clusters.JavaNameServer(ctx.temp("ns"), "5.3.3", heap="512m")).namesrv)
