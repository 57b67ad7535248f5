"""Entries that cannot mean what their author meant, and requests that are costly to judge."""

import json
import re
from pathlib import Path

from tests import harness
from tests.harness import case, done, guarded, wait_for
from tests.harness.guarded import (
    ACCOUNTS,
    ADMIN,
    APP,
    NO_PERMISSION,
    acl_request,
    add_user,
    entry,
    refusal,
    refused,
    user_request,
)
from tests.harness.remoting import CREATE_ACL, CREATE_USER, DELETE_ACL, EXPLAIN_ACCESS, GET_CONFIG, PUT_ACCOUNT, SEND

TYPOS = {
    "Topic:Secret,Topic:Open": "is a list",
    "Group:a;b": "is a list",
    "Group:a|Group:b": "is a list",
    "Topic:Secret Open": "a blank",
    "Group:a\u00a0b": "a blank",
    'Topic:"Secret"': "a quote",
    "Group:\u2018a\u2019": "a quote",
    "Topic:Secret.*": "no regular expression",
    "Group:.*": "no regular expression",
    "Cluster:Live?": "no regular expression",
    "Topic:a.b": "names no topic",
    "Topic:Secret$": "names no topic",
}
WARNING = "an entry matches nothing"


def rejected(answer, words, cause="invalid"):
    assert (answer.code, answer.ext.get("cause"), refusal(answer)) == (
        NO_PERMISSION,
        cause,
        None,
    ) and words in answer.remark, (answer, words)


def tool(broker, *args):
    return harness.tool("acl", *args, "--broker", broker.address, "--access-key", ADMIN[0], "--secret-key", ADMIN[1])


@case("acl-mistakes-in-commands")
def in_commands(ctx):
    """Each is rejected with its cause, which a lack of rights does not have, and changes nothing."""
    broker = guarded.Broker(ctx).start()
    unusual = (
        "Topic:%LMQ%$Lite$s1",
        "Topic:%LMQ%$Li*",
        "Topic:%LMQ%home%a.b%+%",
        "Topic:%RETRY%g+T",
        "Topic:%DLQ%*",
        "Topic:ns%a|b",
        "Group:com.shop",
        "Cluster:Default*",
    )
    shop = add_user(broker, "shop", *(entry(name, "All", "Deny") for name in unusual))
    text = broker.file.read_text()
    for resource, words in TYPOS.items():
        for request in (
            acl_request(CREATE_ACL, "shop", entry("Topic:Fine", "Pub"), entry(resource, "All", "Deny")),
            (DELETE_ACL, {"subject": "User:shop", "resource": resource}),
        ):
            rejected(broker.ask(ADMIN, *request), words)
    rejected(
        broker.ask(ADMIN, EXPLAIN_ACCESS, {"username": "shop", "resource": "Topic:a,b", "actions": "Pub"}), "is a list"
    )
    for user, bad, words in [
        ("shop", entry("Group:g", "Pub", "Deny"), "nothing needs Pub"),
        ("shop", entry("Cluster:*", "Pub,Sub", "Deny"), "only Get and Update"),
        ("shop", entry("Cluster:Wrong", "All", "Deny"), "this one is DefaultCluster"),
        ("shop", entry("Topic:a", "Pub", "Deny", ["10.0.0.1", ""]), "blank item"),
        (ADMIN[0], entry("Topic:a", "Pub", "Deny"), "applies to a Super"),
    ]:
        rejected(broker.ask(ADMIN, *acl_request(CREATE_ACL, user, bad)), words)
    assert "a quote" in broker.ask(ADMIN, PUT_ACCOUNT, {"accessKey": APP[0], "topicPerms": "'Secret'=DENY"}).remark
    for args, words in [
        (("deny", "shop", "all", "Topic:Secret,Topic:Open"), "is a list"),
        *((("allow", "shop", "pub", "Topic:Open", "--from", blank), "blank item") for blank in ("", ",", "10.0.0.1,")),
    ]:
        said = tool(broker, *args)
        assert said.returncode == 1 and words in said.stderr, said
    assert (
        "--broker: is empty"
        in harness.tool("--namesrv", broker.address, "user", "delete", "shop", "--broker", "").stderr
    )
    assert broker.file.read_text() == text
    rejected(broker.ask(ADMIN, *acl_request(CREATE_ACL, "nobody", entry("*", "All"))), "does not exist", "not_found")
    again = user_request(CREATE_USER, "shop", password="other")
    rejected(broker.ask(ADMIN, *again), "exists already", "conflict")
    refused(denial := broker.ask(shop, *again))
    assert "cause" not in denial.ext
    broker.write("users: [")
    rejected(broker.ask(ADMIN, *again), "not valid YAML", "failed")


@case("acl-mistakes-in-files")
def in_files(ctx):
    """The file loads, with a warning for each. Blank sources open nothing, also after a command has rewritten the
    file."""
    blanks = ("['']", "''", "", "[~, '']")
    lines = [
        f"{{resource: 'Topic:{name}{n}', actions: Pub, decision: {decision}, sourceIps: {blank} }}"
        for n, blank in enumerate(blanks)
        for name, decision in (("Open", "Allow"), ("Wide", "Deny"))
    ]
    lines += [
        json.dumps(one, ensure_ascii=False)
        for one in (
            entry("Topic:Wide*", "Pub"),
            entry("Topic:Near", "Pub", sources=["", "127.0.0.1"]),
            *(entry(typo, "All", "Deny") for typo in TYPOS),
        )
    ]
    broker = guarded.Broker(
        ctx,
        ACCOUNTS
        + "users:\n- username: shop\n  password: pw\n  entries:\n"
        + "".join(f"  - {line}\n" for line in lines),
    ).start()

    def check():
        topics = [f"{name}{n}" for name in ("Open", "Wide") for n in range(len(blanks))] + ["Wide9", "Near"]
        assert [t for t in topics if refusal(broker.ask(("shop", "pw"), SEND, {"b": t})) is None] == ["Wide9", "Near"]

    check()
    wait_for("the warnings", lambda: broker.output().count(WARNING) == len(blanks) + len(TYPOS))
    assert re.search(r"Topic:Open0 +nowhere", tool(broker, "list", "shop").stdout)
    done(broker.ask(ADMIN, DELETE_ACL, {"subject": "User:shop", "resource": "Topic:Secret.*"}))
    assert "Secret.*" not in broker.file.read_text()
    broker.kill()
    broker.start()
    check()
    broker.write(ACCOUNTS.replace("Orders=DENY", "Orders Other=DENY"))
    wait_for("the warning of a reload", lambda: re.search(WARNING + ".*wide-key.*Orders Other", broker.output()))


@case("acl-large-bodies")
def large_bodies(ctx):
    """The limit on JSON applies before access control parses a body."""
    broker = guarded.Broker(ctx).start()
    nobody, body = add_user(broker, "nobody"), b'{"acks":[' + b"0," * (7 << 20) + b"0]}"

    def peak_mib():
        return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{broker.pid}/status").read_text())[1]) >> 10

    idle = peak_mib()
    refused(broker.ask(nobody, GET_CONFIG, {}, body))
    unparsed = peak_mib() - idle  # several times the body with a sanitizer
    for code in (18, 200, 225, 34, 41, 400, 200071, 200151):
        before = peak_mib()
        refused(
            broker.ask(nobody, code, {}, body),
            "Need admin permission" if code in (18, 200, 225) else "members and elements, the limit is",
        )
        assert peak_mib() - before < 100 + 2 * unparsed, (code, before, peak_mib())
