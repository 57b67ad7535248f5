"""Planned moves over a long link, with consumer groups that are left alone, and from odd sources."""

import contextlib
import json
import queue
import resource
import socket
import threading
import time

from tests.cluster.mirror.inventory import with_reader
from tests.cluster.mirror.moving import LEVELS, RETRIES, wait_committed
from tests.harness import case, remoting, wait_for
from tests.harness.mirrored import ACCOUNT, PlayedSource, Site, mirror_of, two_sites
from tests.harness.pair import fails
from tests.harness.pop_client import put_group, texts
from tests.harness.remoting import CLUSTER_INFO, UPDATE_GROUPS, UPDATE_TOPICS
from tests.harness.web import fail


class LongLink(PlayedSource):
    """Leads to a real broker, and delays each request."""

    def __init__(self, ctx, broker, seconds):
        self.port, self.seconds = broker.port, seconds
        super().__init__(ctx)
        self.namesrv = PlayedSource(ctx)
        group = {"cluster": "C", "brokerName": "broker-a", "brokerAddrs": {"0": self.address}}
        self.namesrv.tables[CLUSTER_INFO] = {"brokerAddrTable": {"broker-a": group}}

    def _serve(self, connection):
        chunks = queue.SimpleQueue()

        def read(origin, to, seconds):
            with contextlib.suppress(OSError):
                while data := origin.recv(1 << 16):
                    chunks.put((time.monotonic() + seconds, to, data))
            chunks.put(None)

        with contextlib.suppress(OSError), connection, socket.create_connection(("127.0.0.1", self.port)) as far:
            for args in ((connection, far, self.seconds), (far, connection, 0)):
                args[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=read, args=args, daemon=True).start()
            for due, to, data in iter(chunks.get, None):
                time.sleep(max(due - time.monotonic(), 0))
                to.sendall(data)


def far_apart(ctx, count):
    """Each consumer group Gn has read the one message of its topic Tn."""
    source = Site(ctx).guard()
    source.grant("Topic:*", "Group:*")
    topics = [{"topicName": f"T{n}", "readQueueNums": 1, "writeQueueNums": 1, "perm": 6} for n in range(count)]
    source.call(UPDATE_TOPICS, {}, json.dumps({"topicConfigList": topics}).encode())
    source.call(
        UPDATE_GROUPS, {}, json.dumps({"groupConfigList": [{"groupName": f"G{n}"} for n in range(count)]}).encode()
    )
    with source.master.client() as c:
        assert all(c.send(f"T{n}", b"x", 0).code == 0 for n in range(count))
    source.master.wait_dispatched()
    for n in range(count):
        source.commit(f"G{n}", f"T{n}", 1)
    return source, Site(ctx, mirror_of(LongLink(ctx, source.master, 0.02).namesrv, **ACCOUNT)).start()


@case("more-marks-than-a-log-file-holds")
def more_marks_than_a_log_file_holds(ctx):
    """Each following queue would add about 100 bytes to the state, and a log file has 256 KiB."""
    source, copy = two_sites(ctx)
    source.create("T", 2600)
    with source.master.client() as c:
        assert all(c.send("T", b"x", n).code == 0 for n in range(2600))
    source.master.wait_dispatched()
    copy.mirror("start", "--topics", "T")
    copy.wait_row("T", "following", lag=0)
    source.create("Later")
    source.send("Later", "a")
    copy.mirror("start", "--topics", "Later", "--wait", "30s")
    copy.wait_texts("Later", "a")


@case("many-names-far-away")
def many_names_far_away(ctx):
    """A round trip for each pair of topic and consumer group would take longer than the tool waits."""
    _, copy = far_apart(ctx, 30)
    topics, groups = (",".join(f"{kind}{n}" for n in range(30)) for kind in "TG")
    copy.mirror("start", "--topics", topics, "--groups", groups, "--wait", "20s")
    wait_committed(copy, 1, "T29", group="G29")


@case("many-unselected-far-away")
def many_unselected_far_away(ctx):
    source, copy = far_apart(ctx, 100)
    for n in range(100):
        source.commit("G0", f"T{n}", int(n != 77))
    copy.mirror("start", "--topics", "T0", "--groups", "G0")
    fails(copy.tool("mirror", "promote", "--wait", "20s"), "G0 has 1 message to read in topic T77")


@case("denied-topic-of-another")
def denied_topic_of_another(ctx):
    """It holds up only the consumer groups that read it."""
    source = Site(ctx).guard()
    copy = Site(ctx, mirror_of(source.namesrv, **ACCOUNT)).start()
    with_reader(source, "T", 1, 1)
    source.create("U")
    source.commit("H", "U", 0)
    source.grant("Topic:*", "Group:*")
    copy.mirror("start", "--topics", "T,U", "--groups", "G,H")
    source.grant("Topic:U", decision="Deny")
    fails(copy.tool("mirror", "promote", "--group", "H"), "its offsets in U are not told")
    copy.mirror("promote", "--group", "G")


@case("denied-after-moving")
def denied_after_moving(ctx):
    """Without its offset in the topic of the second wave, the consumer group might begin at the end."""
    source = Site(ctx).guard()
    copy = Site(ctx, mirror_of(source.namesrv, **ACCOUNT)).start()
    with_reader(source, "T", 1, 1)
    source.grant("Topic:*", "Group:G")
    source.grant_system_topics()
    copy.mirror("start", "--topics", "T", "--groups", "G")
    copy.mirror("promote")
    copy.mirror("end", "--quiet", "0s")
    with_reader(source, "U", 2, 1)
    source.grant("Group:G", decision="Deny")
    copy.mirror("start", "--topics", "U", "--groups", "G")
    fails(copy.tool("mirror", "promote"), "G is not copied: its offsets in")


@case("retries-of-a-namesake")
def retries_of_a_namesake(ctx):
    """A pattern leaves the consumer group alone because it reads a local topic, so nobody copies its retries."""
    source, copy = two_sites(ctx, LEVELS)
    with_reader(copy, "Local", 1, 1)
    with_reader(source, "T", 1, 1)
    with source.master.client() as c:
        fail(c, "G", source.send("T", "failed"), 1)
    source.commit("G", "T", 2)
    source.wait_texts(RETRIES, ["failed"])
    copy.mirror("start", "--topics", "T", "--groups", "*")
    fails(copy.tool("mirror", "promote"), f"G has 1 message to read in topic {RETRIES}")
    copy.mirror("start", "--topics", "T", "--groups", "G")
    copy.mirror("promote")
    assert texts(copy.consume("G", RETRIES)) == ["failed"]


@case("retries-of-a-later-wave")
def retries_of_a_later_wave(ctx):
    """One that has come with the first wave does not count. Of the later ones, one is due and one waits."""
    source, copy = two_sites(ctx, LEVELS)
    end = ("mirror", "end", "--quiet", "0s")

    def fail_one(topic, level):
        with source.master.client() as c:
            fail(c, "G", source.send(topic, f"{topic}{level}"), level)

    with_reader(source, "T", 1, 1)
    fail_one("T", 1)
    copy.mirror("start", "--topics", "T", "--groups", "G")
    copy.mirror("promote")
    copy.mirror(*end[1:])
    with_reader(source, "U", 1, 1)
    copy.mirror("start", "--topics", "U", "--groups", "G")
    copy.mirror("promote")
    copy.mirror(*end[1:], "--dry-run")
    fail_one("U", 1)
    source.wait_texts(RETRIES, ["T1", "U1"])
    fails(copy.tool(*end), "its retries of topic U are not copied")
    source.commit("G", RETRIES, 2)
    wait_for("it could end", lambda: copy.tool(*end, "--dry-run").returncode == 0)
    source.create(of_pop := f"{RETRIES}_U")  # RocketMQ keeps the retries of POP in such a topic.
    source.send(of_pop, "popped")
    source.commit("G", of_pop, 0)
    fails(copy.tool(*end, "--dry-run"), "its retries of topic U are not copied")
    source.commit("G", of_pop, 1)
    wait_for("it could end", lambda: copy.tool(*end, "--dry-run").returncode == 0)
    fail_one("U", 2)
    fails(copy.tool(*end), "its retries of topic U are not copied")


@case("retry-of-a-group-that-stays")
def retry_of_a_group_that_stays(ctx):
    """It does not hold up the consumer group that moves. A message that waits behind it does."""
    source, copy = two_sites(ctx, LEVELS)
    with_reader(source, "T", 1, 1)
    with_reader(source, "U", 1, 1)
    put_group(source.master, "Stays")
    with source.master.client() as c:
        fail(c, "Stays", source.send("U", "failed"), 2)
    source.commit("G", "U", 2)
    copy.mirror("start", "--topics", "T", "--groups", "G")
    assert "G also reads topic U" in copy.mirror("promote", "--dry-run")
    source.send("U", "delayed", DELAY=2)
    source.master.wait_dispatched()
    fails(copy.tool("mirror", "promote"), "messages for consumer group G wait for topic U")


@case("waiting-for-a-skipped-topic")
def waiting_for_a_skipped_topic(ctx):
    source, copy = two_sites(ctx)
    source.create("Lite", attributes="+message.type=LITE")
    source.send("Lite", "a", TIMER_DELAY_SEC=1800)
    copy.mirror("start", "--topics", "*")
    fails(copy.tool("mirror", "promote"), "messages wait for topic Lite")


@case("own-offsets-move-late")
def own_offsets_move_late(ctx):
    """A consumer reads on at the source after the promotion, while those offsets go to other messages here."""
    source, copy = two_sites(ctx)
    with_reader(source, "T", 2, 2)
    copy.mirror("start", "--topics", "T", "--groups", "G")
    copy.mirror("promote")
    copy.send("T", "here")
    source.send("T", "there")
    copy.wait_texts("T", [0, 1, "here", "there"])
    with copy.master.client() as c:
        response = c.pull("T", 0, 3, group="Own")
        if not response.body:
            response = c.pull("T", 0, int(response.ext["nextBeginOffset"]), group="Own")
    assert texts(remoting.records(response.body)) == ["here", "there"], response


@case("unseen-at-rocketmq")
def unseen_at_rocketmq(ctx):
    source = PlayedSource(ctx)
    source.has(0)
    source.tables = {
        38: {"consumerIdList": []},
        43: {"offsetTable": {"T@G": {"0": 0}}},
        201: {"subscriptionGroupTable": {"G": {"groupName": "G"}}},
    }
    copy = Site(ctx, mirror_of(source)).start()
    copy.mirror("start", "--topics", "T", "--groups", "G")
    assert "gRPC proxy" in copy.mirror("promote", "--dry-run")


@case("negative-queues")
def negative_queues(ctx):
    source = PlayedSource(ctx)
    source.has(0)
    copy = Site(ctx, mirror_of(source)).start()
    copy.mirror("start", "--topics", "T")
    copy.wait_texts("T", [0])
    # A broker that takes -1 for four billion must not fill the machine.
    resource.prlimit(copy.master.process.pid, resource.RLIMIT_CPU, (6, 6))
    source.topic["readQueueNums"] = -1
    copy.wait_row("T", "stopped", "read queues")
