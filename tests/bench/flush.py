"""Whether a broker syncs, that is, has a message on its disk before it acknowledges it.

Most figures and targets are for asynchronous flush, so a benchmark writes that into the environment of its brokers.
As a program, this prints the assignment for a shell script to export.
"""

import json
import os

from tests.bench.common import say
from tests.harness import done, remoting

VARIABLE = "TENON_STORAGE__OPTIONS__FLUSH"


def write_async() -> str:
    """For the brokers that start from now on, unless the user has set the variable. Returns its value."""
    return os.environ.setdefault(VARIABLE, "async")


def write_and_describe(peer: str = "") -> str:
    """write_async() for a benchmark without Raft, whose lines are all alike. Returns the sentence to print first."""
    value = write_async()
    ours = f'Tenon syncs in {"every" if value == "sync" else "no"} line (flush = "{value}").'
    return f"{ours} {peer} syncs in no line." if peer else ours


def tenon_syncs(address: str) -> bool:
    """A Raft node does, whatever its `flush` is."""
    with remoting.Client(address) as client:
        return bool(json.loads(done(client.call(remoting.PLUGIN_STATUS, {"settings": "true"})).body)["flush"] == "sync")


def rocketmq_syncs(address: str) -> bool:
    with remoting.Client(address) as client:
        return b"flushDiskType=SYNC_FLUSH" in done(client.call(remoting.GET_CONFIG)).body.splitlines()


def cell(syncs: bool) -> str:
    """For the column "Syncs"."""
    return "yes" if syncs else "no"


if __name__ == "__main__":
    say(write_and_describe())
    print(f"{VARIABLE}={write_async()}")
