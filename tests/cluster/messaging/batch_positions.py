"""A batch may compress to fewer bytes than it has messages. No position of its messages may lead to another record,
whether this broker has stored the batch or release 1.3.0, which leaves it that short."""

import json
import socket
import struct
import sys
import time
import zlib
from pathlib import Path

from tests import harness
from tests.harness import Broker, NameServer, archive_site, case, done, guarded, packed, remoting, wait_for
from tests.harness.archive_site import set_topic
from tests.harness.guarded import ADMIN, APP, OTHER, refused
from tests.harness.pair import SEGMENT, TOPIC, route_of, succeeds
from tests.harness.pop_client import Consumer, put_group

COUNT, NAMED = 3000, (5, 2500, 2501, 2999)
DEDUP = {"feature": [{"plugin": "tenon.feature.dedup", "options": {"window": "1h"}}]}


def properties_of(n):
    return {"UNIQ_KEY": f"id{n}", "KEYS": "named", "TAGS": "A"} if n in NAMED else {}


ENTRIES = guarded.batch(*map(properties_of, range(COUNT)))


def send(c, codec="zstd", entries=ENTRIES):
    return done(packed.send(c, c.send_header(TOPIC, 0, batch=True), entries, codec))


def pull_whole(c, offset):
    fields = {"consumerGroup": "TOOLS_CONSUMER", "topic": TOPIC, "queueId": 0, "queueOffset": offset}
    fields |= {"sysFlag": 4, "commitOffset": 0, "suspendTimeoutMillis": 0, "subscription": "*", "subVersion": 0}
    return done(c.call(remoting.PULL, fields | {"innerBatch": "true", "maxMsgNums": 10_000}))


def send_back(c, position, topic=TOPIC, message_id="", group="billing"):
    fields = {"offset": position, "group": group, "delayLevel": -1, "originTopic": topic, "originMsgId": message_id}
    return c.call(remoting.SEND_BACK, fields)


def dead_letter(c, *args):
    """Sends a message back. Returns the topic, the body and the id of what the broker has taken."""
    before = c.offset(remoting.MAX_OFFSET, "%DLQ%billing", 0)
    done(send_back(c, *args))
    [letter] = wait_for("the dead letter", lambda: c.read_queue("%DLQ%billing", 0, before))
    return letter.props["RETRY_TOPIC"], letter.body, letter.props.get("UNIQ_KEY")


def write_old_log(broker):
    """Writes a short batch at 0, a message of another topic, and one of the same. Returns the positions of those."""
    log, host, now = bytearray(), socket.inet_aton("127.0.0.1"), int(time.time() * 1000)

    def add(topic, offset, body, sys_flag=0, **properties):
        at, text = len(log), remoting.properties(properties).encode()
        size, crc = 91 + len(body) + len(topic) + len(text), zlib.crc32(body) & 0x7FFFFFFF
        log.extend(struct.pack(">iIiiiqqi", size, 0xDAA320A7, crc, 0, 0, offset, at, sys_flag))
        log.extend(struct.pack(">q4siq4siiqi", now, host, 1, now, host, broker.port, 0, 0, len(body)))
        log.extend(body + bytes([len(topic)]) + topic.encode() + struct.pack(">h", len(text)) + text)
        return at

    add(TOPIC, 0, packed.zstd(ENTRIES), packed.SYS_FLAGS["zstd"], INNER_NUM=COUNT, INNER_BASE=0, INNER_FORMAT=1)
    positions = add("Other", 0, b"other"), add(TOPIC, COUNT, b"later")
    Path(broker.store, "commitlog").mkdir(parents=True)
    Path(broker.store, "commitlog", "0" * 20).write_bytes(log.ljust(SEGMENT, b"\0"))
    return positions


def start_on_old_log(broker):
    positions = write_old_log(broker)
    done(set_topic(broker.start(), packed.ATTRIBUTES, queues=1))
    broker.create_topic("Other", 1)
    return positions


def check_own_positions(master, codec, *readers):
    stored_as = "zstd" if codec == "zstd" else "none"
    with master.client() as c:
        answer = send(c, codec)
        positions, first = packed.positions(answer, COUNT), int(answer.ext["queueOffset"])
        assert guarded.position(c.send("Other", b"other", 0)) > positions[-1]
        assert dead_letter(c, positions[2500]) == (TOPIC, b"x", "id2500")
    for node in (master, *readers):
        node.wait_dispatched(master.end())
        with node.client() as c:
            assert [r.physical for r in c.read_queue(TOPIC, 0, first)] == positions
            assert c.view(positions[-1])[1][0].props["UNIQ_KEY"] == "id2999"
            assert remoting.records(pull_whole(c, first).body)[0].sys_flag == packed.SYS_FLAGS[stored_as]


@case("new")
def new(ctx):
    """Each message has a position within its record."""
    broker = Broker(ctx, None).start()
    done(set_topic(broker, packed.ATTRIBUTES, queues=1))
    for codec in ("zstd", "lz4"):
        check_own_positions(broker, codec)


@case("old/retries")
def retries(ctx):
    """The topic and the id decide, for the position of the record and for those that 1.3.0 has given out."""
    broker = Broker(ctx, None)
    other, later = start_on_old_log(broker)
    with broker.client() as c:
        assert dead_letter(c, other) == (TOPIC, b"x", None)
        assert dead_letter(c, other, "Other") == ("Other", b"other", None)
        for position in (0, 1 + 2500):
            assert dead_letter(c, position, TOPIC, "id2500") == (TOPIC, b"x", "id2500")
        assert "may have the same offset" in send_back(c, later).remark
        assert send_back(c, 0).remark == "MESSAGE_ILLEGAL"


@case("old/readers")
def readers(ctx):
    """Pulls, POP, key queries and the tool tell its messages apart, and name no position of another record."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv)
    other, later = start_on_old_log(broker)
    with broker.client() as c:
        assert [r.physical for r in c.read_queue(TOPIC, 0)] == [*range(1, other), *[0] * (COUNT + 1 - other), later]
        whole = pull_whole(c, COUNT - 1)
        assert whole.ext["innerBatch"] == "true" and int(whole.ext["nextBeginOffset"]) == COUNT
        wait_for("the index", lambda: tuple(r.offset for r in c.query(TOPIC, "named")[1]) == NAMED)
        put_group(broker)
        consumer = Consumer(broker, topic=TOPIC, exp="A", expType="TAG")
        consumer.change(consumer.take(len(NAMED))[2])
        assert consumer.take(1)[0].props["UNIQ_KEY"] == "id2501"
        consumer.close()
    wait_for("the route", lambda: route_of(namesrv))
    traced = json.loads(succeeds(harness.tool("--json", "--namesrv", namesrv.address, "trace", "named")))
    assert tuple(sorted(one["message"]["queue_offset"] for one in traced["timelines"])) == NAMED
    broker.stop()
    succeeds(harness.tool("store", "check", broker.store, "--index-slots", "1000", "--index-items", "20000"))


@case("old/access-control")
def access_control(ctx):
    """The right is needed for the message that is taken, and not for the one at the position."""
    broker = guarded.Broker(ctx)
    other, _ = write_old_log(broker)
    with broker.with_topics().caller(OTHER) as c:
        refused(send_back(c, other, group="others"))
    with broker.caller(APP) as c:
        refused(send_back(c, other, "Other"))
        done(send_back(c, other))
    with broker.caller(ADMIN) as c:
        assert [r.body for r in wait_for("the dead letter", lambda: c.read_queue("%DLQ%billing", 0))] == [b"x"]


@case("old/duplicates")
def duplicates(ctx):
    """A repeated message is known, and its response names its own record."""
    broker = Broker(ctx, None, config=DEDUP)
    start_on_old_log(broker)
    with broker.client() as c:
        for n in reversed(NAMED):
            answer = c.send(TOPIC, b"x", 0, properties_of(n))
            assert (guarded.position(answer), int(answer.ext["queueOffset"])) == (6 if n == 5 else 0, n)
        send(c, entries=guarded.batch(*map(properties_of, NAMED)))
        broker.wait_dispatched()
        assert c.offset(remoting.MAX_OFFSET, TOPIC, 0) == COUNT + 1


@case("old/archive")
def archive(ctx):
    """A cached block with the batch does not hide the records that follow it in the log."""
    broker = Broker(ctx, None, config=archive_site.Bucket(ctx).config())
    other, _ = start_on_old_log(broker)
    for topic in (TOPIC, "Other"):
        done(set_topic(broker, archive_site.LONG, topic, queues=1))
    archive_site.expire(broker)
    archive_site.restart(broker)
    with broker.client() as c:
        assert len(c.read_queue(TOPIC, 0)) == COUNT + 1
        assert [r.body for r in c.view(other)[1]] == [r.body for r in c.read_queue("Other", 0)] == [b"other"]
        assert dead_letter(c, 0, TOPIC, "id2500") == (TOPIC, b"x", "id2500")
        assert "may have the same offset" in send_back(c, other).remark


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
