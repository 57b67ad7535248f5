"""Unmodified clients that use an installation while it is disturbed, and the audit of what they saw."""

import collections
import itertools
import os
import threading
import time
from pathlib import Path

from tests.harness import GONE, HANG, remoting, wait_for
from tests.interop.lib import grpc_driver

JAVA, GRPC = "java-5.3.3", "go"
TOPICS = ("Java", "JavaOrdered", "Grpc")
DEFINITIONS = "".join(f"[topics.{topic}]\nqueues = 4\n" for topic in TOPICS)

Send = collections.namedtuple("Send", "body ok at")


class Load:
    """Steady.java, a gRPC producer and push consumer, and ten route requests a second, each on a new connection."""

    def __init__(self, ctx, mq):
        self.mq, self.stop_file = mq, os.path.join(ctx.temp("load"), "stop")
        self.grpc_sends, self.routes, self.since = [], [], 0
        for topic in TOPICS:
            mq.tool("topic", "create", topic, "--queues", "4", "--namesrv", mq.namesrv)
        wait_for(
            "each name server has the topics",
            lambda: not any(self._route_problem(f"{mq.ip(f'mq-namesrv-{i}')}:9876") for i in (0, 1)),
            every=2,
        )
        self.java = ctx.client(
            JAVA, "steady", mq.namesrv, program="Steady", topic="Java", stop=self.stop_file, pause=400
        )
        self.grpc_folder = ctx.temp("grpc")
        driver = ctx.keep(grpc_driver.Driver(GRPC, self.grpc_folder))
        self.consumer, self.producer = (
            driver.open("push", mq.grpc, "Grpc", "Grpc"),
            driver.open("producer", mq.grpc, "Grpc"),
        )
        self.threads = [
            threading.Thread(target=self._repeat, args=job, daemon=True)
            for job in ((self._send, 0.25), (self._ask, 0.1))
        ]
        for thread in self.threads:
            thread.start()
        ctx.keep(self)

    def _repeat(self, action, pause):
        for n in itertools.takewhile(lambda _: not os.path.exists(self.stop_file), itertools.count()):
            action(n)
            time.sleep(pause)

    def _send(self, n):
        try:
            ok = bool(self.producer.send(f"grpc-{n}"))
        except grpc_driver.Refused:
            ok = False
        self.grpc_sends.append(Send(f"grpc-{n}", ok, time.monotonic()))

    def _ask(self, _):
        self.routes.append(self._route_problem(self.mq.namesrv))

    @staticmethod
    def _route_problem(namesrv):
        try:
            with remoting.Client(namesrv, 10) as c:
                answer = c.call(remoting.ROUTE, {"topic": "Grpc"})
        except GONE as error:
            return type(error).__name__
        return None if b'"broker-a"' in answer.body else f"code {answer.code} without broker-a"

    @staticmethod
    def stored(broker, topic):
        with remoting.Client(broker, HANG) as c:
            return sum(c.offset(remoting.MAX_OFFSET, topic, queue) for queue in range(4))

    def sends(self):
        """A one-way send has no acknowledgement."""
        java = [
            Send(line["sent"], line["ok"], line["at"])
            for line in list(self.java.lines)
            if "sent" in line and not line["sent"].startswith("oneway")
        ]
        return {"Java": java, "gRPC": list(self.grpc_sends)}

    def wait_flowing(self):
        now = time.monotonic()
        wait_for(
            "both clients get acknowledgements",
            lambda: all(sum(s.ok and s.at > now for s in sends) >= 20 for sends in self.sends().values()),
            every=1,
        )

    def begin(self):
        self.wait_flowing()
        self.since, self.routes = time.monotonic(), []

    def audit(self):
        """Since begin(), every route request was answered; and all that was ever acknowledged arrives. Returns the
        figures as text."""
        self.wait_flowing()
        routes, sent = list(self.routes), self.sends()
        unanswered = collections.Counter(filter(None, routes))
        figures = f"{unanswered.total()} of {len(routes)} route requests failed"
        for client, sends in sent.items():
            recent = [s for s in sends if s.at > self.since]
            gap = max(b - a for a, b in itertools.pairwise([self.since, *(s.at for s in recent if s.ok)]))
            figures += (
                f"; {client}: {sum(not s.ok for s in recent)} of {len(recent)} sends failed, longest gap {gap:.1f} s"
            )
        assert routes and not unanswered, f"{dict(unanswered)}: {figures}"
        grpc_log = Path(self.grpc_folder, "logs/rocketmqlogs/rocketmq_client_go.log").read_text()
        assert "no route from a name server" not in grpc_log, f"a broker gave the gRPC client no route: {figures}"
        acknowledged, end = {s.body for sends in sent.values() for s in sends if s.ok}, time.monotonic() + 3 * HANG
        while (
            lost := acknowledged
            - {line.get("got") for line in list(self.java.lines)}
            - {m.text for m in list(self.consumer.shown)}
        ):
            assert time.monotonic() < end, (
                f"{len(lost)} acknowledged messages do not arrive, such as {sorted(lost)[:8]}: {figures}"
            )
            time.sleep(1)
        return figures

    def stop(self):
        open(self.stop_file, "w").close()
        for thread in self.threads:
            thread.join(HANG)
