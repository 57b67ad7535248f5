"""Wrappers around the store of real brokers, with the example that archives segments."""

import os
import subprocess
import sys

from tests import harness
from tests.harness import HANG, Broker, case, cluster, remoting, toml, wait_for
from tests.harness.audit import Ledger, segments
from tests.harness.pair import EXPIRING, SEGMENT, TOPIC, expire_all_but_the_last_segment, fails, succeeds
from tests.harness.raft_group import STEADY, Group


def wrap(broker, *tables):
    plain_argv = broker.argv

    def argv():
        command = plain_argv()
        with open(command[-1], "a") as f:
            f.writelines("[[storage_wrapper]]\n" + toml(table, "storage_wrapper.") for table in tables)
        return command

    broker.argv = argv
    return broker


def archive(directory):
    return {
        "path": os.path.normpath(
            os.path.join(cluster.BIN, "..", "tests", "plugins", "org.example.store-archive.tenon.so")
        ),
        "options": {"directory": directory},
    }


def copies(directory):
    out = {}
    for name in sorted(filter(str.isdigit, os.listdir(directory))):
        with open(os.path.join(directory, name), "rb") as f:
            out[int(name)] = f.read()
    return out


@case("chain/two-wrappers")
def two_wrappers(ctx):
    """Each has its own options, and a segment stays until both have their copy."""
    outer, inner = ctx.temp("outer"), ctx.temp("inner")
    os.mkdir(os.path.join(inner, ".draft"))  # no copy can be written there
    broker = wrap(Broker(ctx, None, config=EXPIRING), archive(outer), archive(inner)).start()
    broker.create_topic(TOPIC)
    Ledger(TOPIC).fill(broker, 200, 3000)
    wait_for(
        "the outer one has copied",
        lambda: list(copies(outer)) == [0, SEGMENT] and "cannot be archived" in broker.output(),
    )
    assert broker.call(remoting.DELETE_EXPIRED).code == 0 and segments(broker.store)[0] == 0
    os.rmdir(os.path.join(inner, ".draft"))
    assert expire_all_but_the_last_segment(broker) == 2 * SEGMENT
    assert copies(inner) == copies(outer)
    store = ctx.temp("empty")
    dumped = succeeds(harness.tool("--json", "store", "dump", "messages", store, "--scan", "--commitlog-folder", outer))
    assert "key-0" in dumped


@case("chain/under-raft")
def under_raft(ctx):
    """The replication goes through the chain too: its floor does not undo the wrapper's."""
    group = Group(ctx, config=EXPIRING, **STEADY)
    directories = {i: ctx.temp("archive") for i in group.nodes}
    for i, node in group.nodes.items():
        wrap(node, archive(directories[i]))
    os.mkdir(os.path.join(directories[2], ".draft"))
    group.form().fill(200, 3000)
    group.settle()
    for i in (1, 3):
        expire_all_but_the_last_segment(group[i])
    assert group[2].call(remoting.DELETE_EXPIRED).code == 0 and group[2].status()["log"]["min"] == 0
    os.rmdir(os.path.join(directories[2], ".draft"))
    expire_all_but_the_last_segment(group[2])
    assert list(copies(directories[1])) == [0, SEGMENT] and copies(directories[1]) == copies(directories[2]) == copies(
        directories[3]
    )


@case("chain/wrong-configuration")
def wrong_configuration(ctx):
    for table, words in (
        ({"plugin": "tenon.filter.tag"}, "tenon.storage-wrapper/1"),
        ({"plugin": "org.example.absent"}, "org.example.absent"),
        (dict(archive(""), options={}), "directory"),
    ):
        argv = wrap(Broker(ctx, None), table).argv()
        fails(
            subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=HANG, check=False),
            words,
        )


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
