"""Account files of release 1.0.1 decide as they did there, and its brokers are safe in a group with newer ones.

With TENON_RECORD=1 the case that asks the release writes the recording.
"""

import itertools
import json
import os
import sys

from tests import harness
from tests.compat.released_group import (
    ACCOUNTS,
    ADDED,
    CONFIG,
    DATA,
    FIRST,
    PATIENT,
    REVOKED,
    Member,
    account_fields,
    lead,
    new_group,
    release_bin,
)
from tests.harness import case, done, remoting, runner, wait_for
from tests.harness.guarded import acl_request, entry, refusal, user_request

runner.CASES.clear()  # released_group has registered its own
VERDICTS = DATA / f"release-{FIRST}" / "account_verdicts.json"
LISTED = ["Orders", "%DLQ%listed", "RMQ_SYS_TRACE_TOPIC", "SCHEDULE_TOPIC_XXXX", "%RETRY%"]
TOPICS = [*LISTED, "Orders2", "%DLQ%billing", "%DLQ%other", "%RETRY%billing", "%RETRY%other", "rmq_sys_wheel_timer"]
# Each lacks a field, or reads only, so that those which pass change nothing.
REQUESTS = [
    *(
        (code, {"b": topic, "topic": topic, "consumerGroup": "billing"})
        for topic in TOPICS
        for code in (310, 30, 12, 15)
    ),
    *(
        (code, {"consumerGroup": group, "topic": "Orders"})
        for group in ("billing", "other", "a\x01b")
        for code in (38, 11)
    ),
    *((code, {}) for code in (17, 28, 50, 207, 4711)),
]


def accounts():
    """{access key: its item in the file}, for the combinations of what a file can say."""
    items = {}
    for choice in itertools.product(
        ("false", "true"),
        ("", "PUB", "SUB", "PUB|SUB"),
        ("", "SUB"),
        ("", "DENY", "PUB", "SUB", "PUB|SUB"),
        ("", "SUB", "PUB"),
    ):
        admin, any_topic, any_group, topic, group = choice
        key = "key/" + "/".join(choice)
        items[key] = (
            f"- accessKey: {key}\n  secretKey: the-secret\n  admin: {admin}\n  defaultTopicPerm: {any_topic}\n  "
            f"defaultGroupPerm: {any_group}\n"
            f"  topicPerms: {json.dumps([f'{name}={topic}' for name in LISTED if topic])}\n  groupPerms: "
            f"[{group and 'billing=' + group}]\n"
        )
    return items


def broker_with_accounts(ctx, programs=None):
    broker = Member(ctx, None)
    broker.bin = programs
    broker.write("globalWhiteRemoteAddresses: [127.0.0.1]\naccounts:\n" + "".join(accounts().values()))
    return broker.start()


def verdicts(broker):
    """{access key: a bit for each of REQUESTS that passes, as hexadecimal digits}"""
    found = {}
    with broker.caller(source="127.0.0.2") as c:
        for key in accounts():
            c.account = (key, "the-secret")
            found[key] = "%x" % sum(
                (refusal(c.wait(opaque)) is None) << i
                for i, opaque in enumerate([c.start(*request) for request in REQUESTS])
            )
    return found


def assert_as_recorded(found):
    recorded = json.loads(VERDICTS.read_text())
    wrong = [
        (key, request)
        for key in accounts()
        for i, request in enumerate(REQUESTS)
        if (int(found[key], 16) ^ int(recorded[key], 16)) >> i & 1
    ]
    assert not wrong, (len(wrong), wrong[:10])


@case("accounts/as-recorded")
def as_recorded(ctx):
    """Also after an unrelated entry has turned each account into RocketMQ 5's form, and that has been read from the
    file."""
    broker = broker_with_accounts(ctx)
    assert_as_recorded(verdicts(broker))
    with broker.client() as c:
        for key in accounts():
            done(c.call(*acl_request(remoting.CREATE_ACL, key, entry("Topic:Unrelated", "Pub"))))
    assert "accessKey" not in broker.file.read_text()
    broker.kill()
    assert_as_recorded(verdicts(broker.start()))


@case("accounts/the-release-itself", full=True)
def the_release_itself(ctx):
    """The recording is what the release decides, also with the file as this build writes it."""
    old = broker_with_accounts(ctx, release_bin(FIRST))
    if os.environ.get("TENON_RECORD") == "1":
        VERDICTS.write_text(json.dumps(verdicts(old), indent=0) + "\n")
    assert_as_recorded(verdicts(old))
    new = broker_with_accounts(ctx)
    done(new.call(*user_request(remoting.CREATE_USER, ADDED[0], password=ADDED[1])))
    old.stop()
    old.write(new.file.read_text())
    assert_as_recorded(verdicts(old.start()))


def mixed_group(namesrv, new, old):
    """`new` leads, and `old` runs the release until it is upgraded here."""
    widening = acl_request(remoting.CREATE_ACL, ADDED[0], entry("Topic:Ord*", "Sub"), entry("Group:*", "Sub"))
    wait_for("both are registered", lambda: {old.address, new.address} <= set(namesrv.brokers().values()))
    done(new.call(remoting.PUT_ACCOUNT, account_fields(ADDED)))
    text = new.file.read_text()
    for request in (widening, user_request(remoting.CREATE_USER, "x", password="y")):
        answer = new.call(*request)
        assert (
            answer.code == 16
            and f"{old.address} runs a release without ACL 2.0" in answer.remark
            and new.file.read_text() == text
        ), answer
    done(new.call(remoting.DELETE_USER, {"username": REVOKED[0]}))
    wait_for("the revocation reaches the release", lambda: old.admits(ADDED) and not old.admits(REVOKED))
    # Nothing stops an edit of the file. The release then serves nobody, rather than by outdated accounts.
    new.write(ACCOUNTS + f"users:\n- {{username: {ADDED[0]}, password: {ADDED[1]}, userStatus: disable}}\n")
    wait_for("the disabled user is shut out", lambda: not new.admits(ADDED) and not old.admits(ADDED))
    old.upgrade()
    assert old.admits(REVOKED) and not old.admits(ADDED)
    wait_for("the change is taken", lambda: new.call(*widening).code == 0)


@case("accounts/mixed-pair", full=True)
def mixed_pair(ctx):
    """A change that the release could not read is rejected, and a revocation is not."""
    namesrv = harness.NameServer(ctx).start()
    master, slave = (
        Member(ctx, namesrv, i, "tenon.replication.sync", dict(PATIENT, allow_unprotected_port=True), CONFIG)
        for i in (0, 1)
    )
    slave.bin = release_bin(FIRST)
    master.start().create_topic("Orders")
    slave.start().wait_serving()
    wait_for("the slave is in sync", lambda: [peer["state"] for peer in master.status()["peers"]] == ["in-sync"])
    with master.client() as c:
        done(c.send("Orders", b"x", 0))
    mixed_group(namesrv, master, slave)


@case("accounts/mixed-raft", full=True)
def mixed_raft(ctx):
    """The same for a Raft follower."""
    group = new_group(ctx)
    group[3].bin = release_bin(FIRST)
    group.form()
    leader = lead(group, 1)
    with leader.client() as c:
        done(c.send("Orders", b"x", 0))
    mixed_group(group.namesrv, leader, group[3])


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
