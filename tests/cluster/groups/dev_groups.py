"""`tenon dev --replication`: a group to try, and the fail-over that it suggests."""

import json
import os
import signal
import subprocess
import sys
import time

from tests.harness import HANG, case, cluster, free_port, main, tool, wait_for


class Dev:
    def __init__(self, ctx, mode):
        port = 0 if mode == "sync" else free_port(count=22)  # three brokers, ten ports apart
        argv = [
            os.path.join(cluster.BIN, "tenon"),
            "dev",
            "--json",
            "--replication",
            mode,
            "--store",
            ctx.temp(mode),
            "--namesrv-port",
            "0",
            "--broker-port",
            str(port),
        ]
        self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        ctx.keep(self)
        self.told = json.loads(self.process.stdout.readline())
        assert "error" not in self.told, self.told

    def stop(self):
        if self.process.poll() is None:
            self.process.terminate()
        assert self.process.wait(HANG) == 0
        self.process.stdout.close()

    def send(self, body, *options):
        return tool("send", "--namesrv", self.told["namesrv"], "--topic", "Try", "--body", body, *options)


def status(address):
    return json.loads(tool("broker", "status", "--broker", address, "--json").stdout)


def fail_over(ctx, mode):
    dev = Dev(ctx, mode)
    brokers = {b["address"]: b["pid"] for b in dev.told["brokers"]}
    assert len(brokers) == (3 if mode == "raft" else 2)
    master = dev.told["broker"]
    other = next(address for address in brokers if address != master)
    assert dev.send("before", "--timeout", "1m").returncode == 0
    sent = time.monotonic()
    wait_for("the copy", lambda: status(other)["log"]["end"] == status(master)["log"]["end"] > 0)

    def has_topics():  # they travel apart from the log, and a slave without them refuses a promotion
        waited_ms = (time.monotonic() - sent) * 1000
        return 0 <= status(other)["metadata_age_ms"] < waited_ms

    if mode != "raft":
        wait_for("the copy of the topics", has_topics)

    def names_master():
        nonlocal master, other
        if mode == "raft":  # with the default timeout, a busy machine causes elections
            master, other, _ = sorted(brokers, key=lambda address: status(address)["role"] != "master")
        return f"master         {master}" in tool("broker", "status", "--broker", other).stdout

    wait_for("a replica names its master", names_master)
    os.kill(brokers[master], signal.SIGKILL)
    if mode == "raft":
        assert "tenon raft transfer" in tool("broker", "promote", "--broker", other).stderr
    else:
        wait_for("the promotion", lambda: tool("broker", "promote", "--broker", other).returncode == 0, every=0.3)

    def is_stored():  # the master of a synchronous pair now has no replica to confirm it
        sent = dev.send("after")
        return "SLAVE_NOT_AVAILABLE" in sent.stderr if mode == "sync" else sent.returncode == 0

    wait_for("a send to the new master", is_stored, every=0.3)
    got = set()
    while got != {"before", "after"}:  # a send that timed out may be stored too
        consumed = tool(
            "consume", "--namesrv", dev.told["namesrv"], "--topic", "Try", "--from", "first", "-n", "1", "--lines"
        )
        assert consumed.returncode == 0, consumed
        got.add(consumed.stdout.strip())
    dev.stop()
    assert not any(os.path.exists(f"/proc/{pid}") for pid in brokers.values())


for each in ("async", "sync", "raft"):
    case(f"dev-{each}")(lambda ctx, mode=each: fail_over(ctx, mode))

if __name__ == "__main__":
    sys.exit(main(__doc__))
