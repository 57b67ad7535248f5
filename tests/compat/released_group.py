"""What the Raft group of each release has stored opens whole."""

import functools
import gzip
import json
import shutil
import socket
import sys
from pathlib import Path

from tests import harness
from tests.compat import released_batches, released_features, released_mirror, released_retention
from tests.compat.released_store import (
    COMMIT,
    PRODUCERS,
    assert_manifest_holds,
    bodies,
    check_batches,
    check_retention,
    end_transaction,
    in_place,
    unpack,
    wait_equal,
)
from tests.compat.releases import LAST
from tests.harness import case, done, guarded, remoting, wait_for
from tests.harness.mirrored import mirror_of
from tests.harness.pair import (
    GROUP,
    TOPIC,
    committed,
)
from tests.harness.raft_group import Group, Node, raft

SOURCE = Path(__file__).resolve().parent.parent.parent
DATA = SOURCE / "tests" / "data"
EVENTS, DELETED, RECREATED = "Events", "Deleted", "Recreated"
PENDING = ["pending delay", "pending half", "pending timer"]
REVOKED, ADDED = ("revoked-key", "revoked-secret"), ("added-key", "added-secret")
USERS = ("enabled-user", "enabled-secret"), ("disabled-user", "disabled-secret")
# The test and the brokers need no account; a caller from another address does.
ACCOUNTS = (
    "globalWhiteRemoteAddresses:\n- 127.0.0.1\naccounts:\n- "
    f"{{accessKey: {REVOKED[0]}, secretKey: {REVOKED[1]}, defaultTopicPerm: SUB, defaultGroupPerm: SUB}}\n"
)
CONFIG = {
    "txn_check": {
        "plugin": "tenon.txn.default",
        "options": {"interval": "1s", "timeout": "1s", "reserved": "87600h", "max_checks": 100000},
    }
}
WITH_LITE_TOPICS = CONFIG | {"storage": {"options": {"multi_dispatch": True}}}


class Member(guarded.Guarded, Node):
    """A broker with access control. It runs the program in the directory `bin`, or this build's."""

    bin = None

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.guard(ACCOUNTS)

    def argv(self):
        program, *arguments = super().argv()
        self.add_tables(arguments[-1], "a")
        return [str(self.bin / "tenon-broker") if self.bin else program, *arguments]

    def upgrade(self):
        self.stop()
        self.bin = None
        self.start().wait_serving()

    def wait_serving(self):
        wait_for(f"{self.address} has the accounts of its master", lambda: self.call(remoting.ALL_GROUPS).code == 0)

    def admits(self, account):
        with self.caller(account, source="127.0.0.2") as c:
            return c.pull(TOPIC, 0, 0, count=1).code == 0

    def groups(self):
        return remoting.java_json(done(self.call(remoting.ALL_GROUPS)).body.decode())["subscriptionGroupTable"]

    def lock(self, client, queue=0):
        body = {
            "consumerGroup": GROUP,
            "clientId": client,
            "mqSet": [{"topic": TOPIC, "brokerName": "broker-a", "queueId": queue}],
        }
        return bool(json.loads(done(self.call(remoting.LOCK, body=json.dumps(body).encode())).body)["lockOKMQSet"])


def new_group(ctx, programs=None, config=CONFIG):
    """Elections come late, so that a loaded machine causes none."""
    group = Group(ctx, allow_unprotected_port=True, election_timeout="5s")
    group.nodes = {i: Member(ctx, group.namesrv, config=config) for i in group.nodes}
    for i, node in group.nodes.items():
        node.bin = programs
        group.configure(i)
    return group


def account_fields(account):
    return {"accessKey": account[0], "secretKey": account[1], "defaultTopicPerm": "SUB", "defaultGroupPerm": "SUB"}


def add_user(node, user):
    """With rights that only ACL 2.0 can express."""
    entries = (
        guarded.entry("Topic:*", "Sub", sources=["127.0.0.2"]),
        guarded.entry("Topic:Eve*", "Sub", "Deny"),
        guarded.entry("Group:*", "Sub"),
    )
    wait_for(
        "a new user",
        lambda: node.call(*guarded.user_request(remoting.CREATE_USER, user[0], password=user[1])).code == 0,
    )
    done(node.call(*guarded.acl_request(remoting.CREATE_ACL, user[0], *entries)))


def check_users(node):
    enabled, disabled = USERS
    wait_for("the disabled user", lambda: b'"disable"' in node.call(remoting.GET_USER, {"username": disabled[0]}).body)
    assert node.admits(enabled) and not node.admits(disabled) and not node.admits((enabled[0], "wrong-secret"))
    with node.caller(enabled, source="127.0.0.2") as c, node.caller(enabled, source="127.0.0.3") as elsewhere:
        for response in (c.pull(EVENTS, 0, 0), c.send(TOPIC, b"denied", 0), elsewhere.pull(TOPIC, 0, 0)):
            guarded.refused(response)


def lead(group, i):
    wait_for(
        f"node {i} leads",
        lambda: (
            group.leader() == i
            or raft(group[group.leader()], "transfer", "--to", i).returncode == 0
            and group.leader() == i
        ),
    )
    return group[i]


def contents(node):
    """What a node serves."""
    topics, groups = node.topics(), node.groups()
    with node.client() as c:
        records = {
            f"{topic} {queue}": [r.sha[:16] for r in c.read_queue(topic, queue)]
            for topic in (TOPIC, EVENTS, RECREATED)
            for queue in range(4)
        }
        deleted = c.offset(remoting.MAX_OFFSET, DELETED, 0)
    return {
        "records": records,
        "messages of the deleted topic": deleted,
        "topics": {
            name: topics[name]["writeQueueNums"] for name in (TOPIC, EVENTS, DELETED, RECREATED) if name in topics
        },
        "groups": {name: groups[name]["retryMaxTimes"] for name in (GROUP, "Gone") if name in groups},
        "offsets": [committed(node, queue) for queue in range(4)],
        "accounts": {account[0]: node.admits(account) for account in (REVOKED, ADDED)},
    }


def old_contents(node, written):
    found = contents(node)
    found["records"] = {queue: found["records"][queue][: len(old)] for queue, old in written["records"].items()}
    return found


def wait_recorded(node, written):
    node.wait_serving()
    expected = dict(written)
    retention, batches = expected.pop("retention", None), expected.pop("batches", None)
    wait_equal(f"{node.address} has what was recorded", lambda: old_contents(node, written), expected)
    if retention:
        check_retention(node, retention)
        assert_manifest_holds(node.output())
    if batches:
        check_batches(node, batches)


def unpack_group(ctx, recording):
    """The stopped group, what it served, and if the release has them, its features' state and its mirror's source."""
    recorded, written = (
        in_place(unpack(recording / "group.tar.gz", Path(ctx.temp("recording")))),
        json.loads((recording / "group.json").read_text()),
    )
    features = written.pop("features", None)
    archive = released_retention.config(recorded / "archive") if "retention" in written else {}
    source = released_mirror.source_in(ctx, recorded) if (recorded / "source").exists() else None
    mirror = mirror_of(source.namesrv) if source else {}
    group = new_group(ctx, config=(WITH_LITE_TOPICS if features else CONFIG) | archive | mirror)
    for i, node in group.nodes.items():
        shutil.move(recorded / str(i) / "store", node.store)
        node.write((recorded / str(i) / node.file.name).read_text())
    return group, written, features, source


def open_recording(ctx, release, first):
    """Node 3 was killed before the last changes, so it gets entries that the release wrote."""
    group, written, features, source = unpack_group(ctx, DATA / f"release-{release}")
    for i in first:
        group[i].start()
    group.leader()
    group.start().settle()
    for node in group.nodes.values():
        wait_recorded(node, written)
        if features:
            check_users(node)
    return group, written, features, source


def recorded_whole(ctx, release):
    """Messages, tables, offsets and accounts are there whoever leads, and what was pending comes exactly once."""
    group, written, features, source = open_recording(ctx, release, (1, 2))
    leader = group[group.leader()]
    with leader.client() as c, leader.client() as producer:

        def arrived(client):
            return sorted(bodies(client, EVENTS)[len(written["records"][f"{EVENTS} 0"]) :])

        producer.start(remoting.HEARTBEAT, body=guarded.heartbeat(produces=[PRODUCERS]))
        check_back = next(
            frame for frame in iter(producer.read, None) if frame.code == remoting.CHECK_BACK and not frame.flag & 1
        )
        assert remoting.records(check_back.body)[0].body == b"pending half", "a transaction that had ended is checked"
        end_transaction(
            producer, check_back.ext["tranStateTableOffset"], check_back.ext["commitLogOffset"], "pending-half", COMMIT
        )
        wait_for("the pending messages", lambda: set(arrived(c)) >= set(PENDING))
    assert leader.lock("holder")
    for n, i in enumerate((3, 2, 1)):
        with lead(group, i).client() as c:
            assert old_contents(group[i], written).items() <= written.items()
            if "retention" in written:
                check_retention(group[i], written["retention"])
            assert not group[i].lock("rival") and group[i].lock("holder")
            assert int(done(c.send(TOPIC, b"new", 1)).ext["queueOffset"]) == len(written["records"][f"{TOPIC} 1"]) + n
            assert arrived(c) == PENDING, arrived(c)
        if features:
            group.wait_routed()
            released_features.check(group[i], group.namesrv.address, features)
        if source:
            released_mirror.check(released_mirror.Copy(group[i], group.namesrv.address))
    if source:
        released_mirror.carry_on(source, released_mirror.Copy(group[1], group.namesrv.address))
    if "batches" in written:
        released_batches.carry_on(group[1])
    if features:
        released_features.carry_on(group[1], features)
    if "retention" in written:
        released_retention.carry_on(group[1])


def recorded_without_leader(ctx, release):
    """A follower's files alone have everything."""
    open_recording(ctx, release, (2, 3))


def recorded_wire(ctx, release):
    """Node 3, running alone, catches up from the bytes that the release's leader sent to it."""
    group, written, *_ = unpack_group(ctx, recording := DATA / f"release-{release}")
    node, stream = group[3].start(), gzip.decompress((recording / "wire.gz").read_bytes())

    def replay():  # a node may drop entries, which a leader then repeats
        with socket.create_connection(("127.0.0.1", node.port + 1), harness.HANG) as link:
            link.sendall(stream)
            link.shutdown(socket.SHUT_WR)
            assert not (rejection := link.recv(1000)), rejection
        return (
            node.call(remoting.ALL_GROUPS).code == 0
            and [committed(node, queue) for queue in range(4)] == written["offsets"]
        )

    wait_for("the last offsets arrive", replay, every=0.3)
    wait_recorded(node, written)
    check_users(node)


def add_case(release, name, function):
    case(f"{release}/{name}")(functools.update_wrapper(functools.partial(function, release=release), function))


if __name__ == "__main__":
    for recorded_group in sorted(DATA.glob("release-*/group.tar.gz")):
        each = recorded_group.parent.name.removeprefix("release-")
        add_case(each, "recorded/whole", recorded_whole)
        add_case(each, "recorded/without-the-last-leader", recorded_without_leader)
    add_case(LAST, "recorded/wire", recorded_wire)
    sys.exit(harness.main(__doc__))
