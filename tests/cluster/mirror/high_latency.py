"""Planned moves of many topics and consumer groups over a long link. Each has to end within the tool's timeout."""

import contextlib
import json
import queue
import socket
import threading
import time

from tests.cluster.mirror.moving import wait_committed
from tests.harness import case
from tests.harness.mirrored import ACCOUNT, PlayedSource, Site, mirror_of
from tests.harness.pair import fails
from tests.harness.remoting import CLUSTER_INFO, UPDATE_GROUPS, UPDATE_TOPICS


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


@case("many-names-far-away", alone=True)
def many_names_far_away(ctx):
    """A round trip for each pair of topic and consumer group would take longer than the tool waits."""
    _, copy = far_apart(ctx, 30)
    topics, groups = (",".join(f"{kind}{n}" for n in range(30)) for kind in "TG")
    copy.mirror("start", "--topics", topics, "--groups", groups, "--wait", "20s")
    wait_committed(copy, 1, "T29", group="G29")


@case("many-unselected-far-away", alone=True)
def many_unselected_far_away(ctx):
    source, copy = far_apart(ctx, 100)
    for n in range(100):
        source.commit("G0", f"T{n}", int(n != 77))
    copy.mirror("start", "--topics", "T0", "--groups", "G0")
    fails(copy.tool("mirror", "promote", "--wait", "20s"), "G0 has 1 message to read in topic T77")
