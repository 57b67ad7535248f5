"""Account files of release 1.0.1 decide as they did there."""

import itertools
import json
import sys

from tests import harness
from tests.compat.released_group import DATA, Member
from tests.harness import case, done, remoting
from tests.harness.guarded import acl_request, entry, refusal

VERDICTS = DATA / "release-1.0.1" / "account_verdicts.json"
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


def broker_with_accounts(ctx):
    broker = Member(ctx, None)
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


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
