"""The manual's feature with state, built against an installed Tenon and run in its brokers."""

import shutil
import subprocess
import sys
from pathlib import Path

from tests import harness
from tests.harness import case, cluster, remoting, wait_for
from tests.harness.pair import TOPIC, Pair, succeeds

TESTS = Path(__file__).resolve().parent.parent


APPROVE, ILLEGAL, NOT_FOUND = 7001, 13, 22
TAG = "é订单\U0001f4e6"  # one, two and three more bytes in UTF-8


def build_against_installation(scratch):
    """Returns the plug-in's file. From then on the brokers are the installed ones."""
    prefix, source = scratch / "prefix", shutil.copytree(TESTS / "examples/approval", scratch / "approval")
    for command in (
        ["--install", Path(cluster.BIN).parent, "--prefix", prefix],
        [
            "-S",
            source,
            "-B",
            source / "build",
            "-G",
            "Ninja",
            f"-DCMAKE_PREFIX_PATH={prefix}",
            "-DCMAKE_CXX_FLAGS=-Wall -Wextra -Wconversion -Werror",
        ],
        ["--build", source / "build"],
    ):
        succeeds(subprocess.run(["cmake", *command], capture_output=True, text=True, check=False))
    cluster.BIN = str(prefix / "bin")
    return next((source / "build").rglob("org.example.approval.tenon.so"))


def delivered(broker, expression="*"):
    bodies, offset = [], 0
    with broker.client() as c:
        while (response := c.pull(TOPIC, 1, offset, expression=expression)).code == 0:
            bodies += [r.body.decode().strip() for r in remoting.records(response.body)]
            offset = int(response.ext["nextBeginOffset"])
    return bodies


def approve(broker):
    response = broker.call(APPROVE)
    assert response.code == 0, response
    return int(response.ext["offset"])


@case("approval")
def approval(ctx):
    """Each held message is released once and in order, over a SIGKILL, a clean restart and a fail-over."""
    file = build_against_installation(Path(ctx.temp("outsider")))

    def add_feature(pair):
        for broker in (pair.master, pair.slave):
            broker.env = {"TENON_FEATURE__0__PATH": str(file)}

    pair = Pair(ctx, "sync", before_start=add_feature).join()
    with pair.master.client() as c:
        for n in range(5):  # large enough for a replay to cross the ends of segments
            assert c.send(TOPIC, f"held {n}".encode().ljust(100_000), 1, {"APPROVAL": "yes", "TAGS": TAG}).code == 0
        assert c.send(TOPIC, b"plain", 1, {"APPROVED": "4"}).code == 0
        assert c.send(TOPIC, b"late", 1, {"APPROVAL": "yes", "DELAY": "1"}).code == ILLEGAL
        assert c.send("AwaitingApproval", b"smuggled", 0).code != 0
    wait_for("the plain message", lambda: delivered(pair.master) == ["plain"])
    assert [approve(pair.master), approve(pair.master)] == [0, 1]

    pair.master.kill()
    pair.master.start()
    assert approve(pair.settle().master) == 2
    saved = Path(pair.master.store, "config/serviceProgress")
    wait_for("a checkpoint", lambda: saved.exists() and "\napproval " in saved.read_text())
    pair.master.stop()
    pair.master.start()
    assert approve(pair.settle().master) == 3

    pair.master.kill()
    succeeds(pair.slave.tool("promote", "--force"))
    assert approve(pair.slave) == 4 and pair.slave.call(APPROVE).code == NOT_FOUND
    wait_for("all messages", lambda: len(delivered(pair.slave)) >= 6)
    held = [f"held {n}" for n in range(5)]
    assert delivered(pair.slave) == ["plain", *held] and delivered(pair.slave, TAG) == held


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
