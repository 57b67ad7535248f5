"""Records a stopped Raft group of a release, for released_group.py: python3 -m tests.compat.record_group BIN_DIRECTORY
OUTPUT_DIRECTORY"""

import contextlib
import gzip
import json
import sys
import tempfile
import time
from pathlib import Path

from tests import harness
from tests.compat import released_batches, released_features, released_mirror, released_retention
from tests.compat import released_group as released
from tests.compat.released_group import DELETED, EVENTS, GROUP, RECREATED
from tests.compat.released_store import COMMIT, PRODUCERS, ROLLBACK, bodies, end_transaction, pack
from tests.harness import cluster, done, remoting, wait_for
from tests.harness.mirrored import mirror_of
from tests.harness.pair import commit
from tests.harness.proxy import Proxy


def send(c, body, sys_flag=0, **properties):
    return done(
        c.send(
            EVENTS,
            body.encode(),
            0,
            {"UNIQ_KEY": body.replace(" ", "-"), **properties},
            sys_flag=sys_flag,
            group=PRODUCERS,
        )
    )


def half(c, body, outcome=None):
    response = send(c, body, 4, TRAN_MSG="true", PGROUP=PRODUCERS)
    if outcome:
        end_transaction(
            c, response.ext["queueOffset"], int(response.ext["msgId"][16:], 16), body.replace(" ", "-"), outcome
        )


def write_archive(group, location):
    """Leaves the nodes stopped, and configured so that nothing more expires."""
    lasting = {i: node.config | released_retention.config(location) for i, node in group.nodes.items()}
    for node in group.nodes.values():
        node.config = harness.merged(node.config, released_retention.config(location, hasty=True))
    released_retention.archive(released.lead(group.form(), 1), group[2], group[3])
    group.settle()
    for i in (3, 2, 1):
        group[i].stop()
        group[i].config = lasting[i]


def write(group, source):
    """Leaves the nodes stopped; returns what they served."""
    group.start().fill(300)  # two segments
    for topic in (EVENTS, DELETED, RECREATED):
        group.create_topic(topic)
    for name in (GROUP, "Gone"):
        group.call(remoting.UPDATE_GROUP, body=json.dumps({"groupName": name, "retryMaxTimes": 5}).encode())
    with released.lead(group, 2).client() as c:
        for topic in (DELETED, RECREATED):
            done(c.send(topic, b"deleted", 0))
        send(c, "delivered delay", DELAY=1)
        send(c, "delivered timer", TIMER_DELIVER_MS=int(time.time() + 2) * 1000)
        half(c, "committed half", COMMIT)
        half(c, "rolled back half", ROLLBACK)
        wait_for("what is due", lambda: len(bodies(c, EVENTS)) == 3)
    commit(group[2], 0, 3)
    group.wait_routed()
    features = released_features.write(group[2], group.namesrv.address)
    released.add_user(group[2], released.USERS[0])
    leader = released.lead(group, 1)
    released_retention.fill(leader)
    released_batches.create(leader)
    group.wait_routed()
    released_mirror.start(source, copy := released_mirror.Copy(leader, group.namesrv.address))
    group.settle()
    group[3].kill()
    retention = released_retention.delete(leader, PRODUCERS)
    batches = released_batches.write(leader)
    released_mirror.schedule(source, copy)
    for topic in (DELETED, RECREATED):
        group.call(remoting.DELETE_TOPIC, {"topic": topic})
    group.create_topic(RECREATED)
    group.call(remoting.DELETE_GROUP, {"groupName": "Gone"})
    group.call(remoting.PUT_ACCOUNT, released.account_fields(released.ADDED))
    group.call(remoting.DELETE_ACCOUNT, {"accessKey": released.REVOKED[0]})
    released.add_user(leader, released.USERS[1])
    group.call(*released.guarded.user_request(remoting.UPDATE_USER, released.USERS[1][0], userStatus="disable"))
    group.fill(20)
    for queue, offset in enumerate((20, 7, 0)):
        commit(leader, queue, offset)
    assert leader.lock("holder") and leader.lock("holder", 1)
    with leader.client() as c:
        done(c.send(RECREATED, b"after the deletion", 0))
        send(c, "pending delay", DELAY=4)
        send(c, "pending timer", TIMER_DELIVER_MS=int(time.time() + 30) * 1000)
        half(c, "pending half")
    written = released.contents(leader)
    assert len(written["records"][f"{EVENTS} 0"]) == 3 and written["accounts"] == {
        released.REVOKED[0]: False,
        released.ADDED[0]: True,
    }, written
    released.wait_equal("the follower has it all", lambda: released.contents(group[2]), written)
    released.check_retention(group[2], retention)
    for i in (2, 1):
        group[i].stop()
    released_mirror.run_ahead(source)
    return written | {"features": features, "retention": retention, "batches": batches}


class Tap(Proxy):
    """Keeps what each connection carries to the target."""

    def __init__(self, ctx, target):
        self.streams = []
        super().__init__(ctx, target)

    def _pump(self, source, sink, direction):
        self.streams.append(stream := bytearray())
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                stream += data if direction == "to" else b""
                sink.sendall(data)


def record_wire(ctx, output):
    """The connection on which node 3 of the recorded group gets the entries that it lacks."""
    group, written, *_ = released.unpack_group(ctx, output)
    tap = Tap(ctx, group[3].peer_address)
    group[3].start()
    for i in (1, 2):
        group.links[i, 3] = tap
        group.configure(i)
    group.start().settle()
    released.wait_recorded(group[3], written)
    (output / "wire.gz").write_bytes(gzip.compress(bytes(max(tap.streams, key=len))))


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    cluster.BIN, output = str(Path(sys.argv[1]).resolve()), Path(sys.argv[2])
    output.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        ctx = harness.runner.Context(None, "record", scratch)
        try:
            source = released_mirror.source_in(ctx, Path(scratch))
            group = released.new_group(ctx, config=released.WITH_LITE_TOPICS | mirror_of(source.namesrv))
            write_archive(group, archive := Path(ctx.temp("archive")))
            written = write(group, source)
            pack(
                output / "group.tar.gz",
                {f"{i}/{path.name}": path for i, node in group.nodes.items() for path in (Path(node.store), node.file)}
                | {"archive": archive, "source": source.master.store},
            )
            (output / "group.json").write_text(json.dumps(written) + "\n")
            record_wire(ctx, output)
        finally:
            ctx.close()


if __name__ == "__main__":
    main()
