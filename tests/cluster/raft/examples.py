"""The manual's examples of the SDK, which check their own promises, while the leader dies."""

import os
import subprocess

from tests.harness import HANG, case, cluster
from tests.harness.raft_group import Group

CHECK_BACKS = {"txn_check": {"plugin": "tenon.txn.default", "options": {"interval": "1s"}}}


@case("examples-over-a-fail-over")
def examples(ctx):
    """The orderly listener keeps its order, and consumers get exactly the transactions that were booked."""
    group = Group(ctx, config=CHECK_BACKS).start().form()
    for topic in ("Orders", "Payments"):
        group.create_topic(topic)
    for example in ("order", "transact"):
        group.start()
        group.settle()
        group.wait_routed()
        leader = group[group.leader()]
        with subprocess.Popen(
            ["timeout", str(HANG), os.path.join(cluster.BIN, "..", "examples", f"example_{example}")],
            env=dict(os.environ, NAMESRV_ADDR=group.namesrv.address),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as program:
            assert any("the database is" in line for line in program.stdout), f"{example} ended early"
            leader.kill()
            output = program.stdout.read()
        assert program.returncode == 0, f"{example}: {output}"
