"""A name server with brokers, and the tool pointed at them."""

import json
import os
import subprocess
import time

from tests import harness
from tests.harness import HANG, cluster, remoting, wait_for


def program(name="tenon"):
    return os.path.join(cluster.BIN, name)


def environment(**more):
    """Without what the person who runs the tests has set for the tool."""
    return {**{k: v for k, v in os.environ.items() if not k.startswith("TENON_") and k != "NAMESRV_ADDR"}, **more}


def run(*args, code=0, stdin=b"", env=None, **options):
    """Runs `tenon`. The result also has out and err as text. With code=None it may end in any way."""
    if "send" in args and "bench" not in args:
        args += ("--timeout", "1m")  # the disk may stall for longer than the default
    options.setdefault("stdout", subprocess.PIPE)
    done = subprocess.run(
        [program(), *map(str, args)],
        input=stdin,
        stderr=subprocess.PIPE,
        timeout=HANG,
        env=environment(**env or {}),
        check=False,
        **options,
    )
    done.out, done.err = (done.stdout or b"").decode(errors="replace"), done.stderr.decode(errors="replace")
    assert code in (None, done.returncode), f"tenon {args} ended with {done.returncode}: {done.out[-1000:]}{done.err}"
    return done


def rows(table):
    return [line.split() for line in table.splitlines()]


def next_millisecond():
    """A time after everything that is stored, and not after anything that will be."""
    ms = time.time_ns() // 1_000_000 + 1
    wait_for("the clock", lambda: time.time_ns() // 1_000_000 >= ms, every=0.001)
    return ms


class Site:
    def __init__(self, ctx, names=("broker-a",), config=None):
        self.ctx, self.namesrv = ctx, harness.NameServer(ctx).start()
        self.brokers = [
            harness.Broker(ctx, self.namesrv, config=harness.merged({"broker": {"name": name}}, config or {})).start()
            for name in names
        ]
        self.broker = self.brokers[0] if names else None
        wait_for("the registrations", lambda: all(self.namesrv.brokers(name) for name in names))

    def __call__(self, *args, **options):
        return run("--namesrv", self.namesrv.address, *args, **options)

    def json(self, *args, **options):
        return json.loads(self("--json", *args, **options).out)

    def lines(self, *args, **options):
        return [json.loads(line) for line in self("--json", *args, **options).stdout.splitlines()]

    def wait_flawless(self):
        def flawless():
            done = self("cluster", "status", "--strict", code=None)
            return (done.returncode, done.err) == (0, "")

        wait_for("nothing is amiss", flawless, every=0.2)

    def start(self, *args, **options):
        return self.ctx.keep(
            Running([program(), "--namesrv", self.namesrv.address, *map(str, args)], env=environment(), **options)
        )

    def fill(self, topic, bodies, queues=1):
        """Message i goes to queue i modulo queues."""
        self("topic", "create", topic, "--queues", queues)
        with self.broker.client() as c:
            for i, body in enumerate(bodies):
                assert c.send(topic, body, i % queues).code == 0

    def committed(self, group, topic):
        table = remoting.java_json(self.broker.call(remoting.ALL_OFFSETS).body.decode())["offsetTable"]
        return sum(table.get(f"{topic}@{group}", {}).values())

    def retried(self, group):
        """Messages that wait for a retry, or have had one."""
        with self.broker.client() as c:
            return sum(
                max(c.offset(remoting.MAX_OFFSET, topic, queue), 0)
                for topic, queue in [("%RETRY%" + group, 0), *(("SCHEDULE_TOPIC_XXXX", q) for q in range(18))]
            )


class Running(subprocess.Popen):
    def stop(self):
        self.kill()
        self.wait()
