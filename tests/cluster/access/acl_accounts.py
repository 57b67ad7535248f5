"""The file of accounts: its forms, addresses, reloading, mqadmin's commands, and what reaches the log."""

import json
import resource
import stat
import subprocess

from tests.harness import HANG, case, done, guarded, remoting, wait_for
from tests.harness.guarded import ACCOUNTS, ADMIN, APP, OTHER, refusal, refused

HEAD = "accounts:\n- accessKey: admin-key\n  secretKey: admin-secret\n  admin: true\n- accessKey: app-key\n"


def accounts_of(broker):
    return {
        a["accessKey"]: a for a in json.loads(done(broker.ask(ADMIN, remoting.ALL_ACCOUNTS)).body)["plainAccessConfigs"]
    }


def load(broker, text):
    """The error with which the broker refuses this file, or None. A command reads the file first."""
    broker.write(text)
    answer = broker.ask(ADMIN, remoting.DELETE_ACCOUNT, {"accessKey": "no-such-key"})
    return answer.remark if answer.code else None


@case("acl-file-forms")
def file_forms(ctx):
    """Files as people save them mean what they say."""
    broker = guarded.Broker(ctx).start()
    plain = HEAD + "  secretKey: {}\n  defaultTopicPerm: SUB | PUB  # caf\u00e9\n  topicPerms:\n  - Orders = DENY\n"
    forms = [
        lambda t: t.encode(),
        lambda t: t.replace("\n", "\r\n").encode("utf-8-sig"),
        lambda t: ("# \u8d26\u53f7\n" + t).encode("gbk"),
        lambda t: t.encode("latin-1"),
        lambda t: t.replace("\n", "\r").encode(),
        lambda t: ("---\nglobalWhiteRemoteAddresses:\n" + t + "  groupPerms:\n  whiteRemoteAddress:\n...\n").encode(),
        lambda t: t.replace("app-key\n", "app-key\u00a0\n").replace("\n  - Orders", " Orders").rstrip().encode(),
    ]
    for secret, form in zip(
        ("12345678", "00123456", "0x123456", "1e100000", "1234.5600", "123456789012345678901234", "2024-01-02"),
        forms,
        strict=True,
    ):
        assert load(broker, form(plain.format(secret))) is None
        assert accounts_of(broker)["app-key"] == {
            "accessKey": "app-key",
            "admin": False,
            "defaultTopicPerm": "PUB|SUB",
            "topicPerms": ["Orders=DENY"],
        }
        done(broker.ask((APP[0], secret), remoting.CHECK_CLIENT))


@case("acl-file-errors")
def file_errors(ctx):
    """A bad file is refused with line and cause and without a secret; at the start it stops the server."""
    broker = guarded.Broker(ctx).start()
    good = HEAD + "  secretKey: hidden-1\n"
    for text, cause in [
        (good + "  topicPerm: [Orders=DENY]\n", 'line 7: unknown key, did you mean "topicPerms"'),
        (good + "  topicPerms: [Orders=pub]\n", "line 7: topicPerms has a permission other than"),
        (good + "  topicPerms: [Orders]\n", "line 7: topicPerms needs items of the form"),
        (good + "  topicPerms:\n  - Orders: DENY\n", "line 8: topicPerms needs items of the form"),
        (good + "  topicPerms: [Ord*=DENY]\n", "line 7: topicPerms takes whole names"),
        (good + "  topicPerms:\n    -Orders=DENY\n", 'line 8: topicPerms needs an ordinary blank after "-"'),
        (
            good + "  admin:\u00a0true\n  groupPerms: []\n",
            "line 8: not valid YAML (illegal map value); replace the file's no-break spaces",
        ),
        (good + "  defaultTopicPerm: ANY\n", "line 7: defaultTopicPerm has ANY"),
        (good + "  admin: maybe\n", "line 7: admin must be true or false"),
        (good + "  whiteRemoteAddress: 10.0.0.0/8\n", "line 7: whiteRemoteAddress is no address pattern"),
        (good + "  accessKey: second-key\n", "line 7: accessKey is given twice"),
        (good + "- {accessKey: app-key, secretKey: hidden-2}\n", "line 7: an earlier account has the same accessKey"),
        (good + "- {accessKey: new-key, secretKey:hidden-2}\n", "line 7: unknown key"),
        (good + "globalWhiteRemoteAddresses:\n- *.*.*.*\n", "line 8: not valid YAML"),
        (
            good + "globalWhiteRemoteAddresses:\n- 10.0.0.256\n",
            "line 8: an item of globalWhiteRemoteAddresses is no address",
        ),
        (good + "---\naccounts: []\n", "line 8: this is outside the first YAML document"),
        (HEAD + "  secretKey: hidden\n", "line 6: secretKey must have 7 to"),
        (HEAD + "  secretKey: !hidden-3\n", "line 5: the account has no secretKey"),
        (HEAD + "\tsecretKey: hidden-4\n", "line 6: not valid YAML"),
        (HEAD + '  secretKey: "hidden-5\n', "line 7: the file ends inside a value"),
        (HEAD + "  secretKey: 'hidden-6\n  admin: false\n  ", "line 8: the file ends inside a value"),
        (
            (good + "  topicPerms: [\u8ba2\u5355=DENY]\n").encode("gbk"),
            "line 7: topicPerms has a control character or is not UTF-8; save the file as UTF-8",
        ),
        ("# nothing\n", "line 1: the file is empty"),
        (",", "line 1: "),
    ]:
        error = load(broker, text)
        assert error and f"{broker.file}, {cause}" in error and "hidden" not in error, (text, error)
        done(broker.ask(APP, remoting.CHECK_CLIENT))
    assert f"{broker.file}: it is UTF-16" in load(broker, good.encode("utf-16"))
    assert "hidden" not in broker.output()
    for server in (guarded.Broker(ctx), guarded.NameServer(ctx)):

        def start_fails(*words):
            run = subprocess.run(server.argv(), capture_output=True, text=True, timeout=HANG, check=False)
            assert run.returncode != 0 and all(word in run.stderr for word in words), run

        server.write(good + "  admin: maybe\n")
        start_fails(f"{server.file}, line 7")
        server.file.unlink()
        start_fails(str(server.file))
        server.interceptors[0]["required"] = False
        start_fails("required = false")


@case("acl-addresses")
def addresses(ctx):
    """A global pattern admits anybody; an account's own replaces its signature but adds no right."""
    broker = guarded.Broker(ctx).with_topics()
    sources = ["127.0.0.2", "127.0.0.3", "127.0.0.20", "127.0.1.2"]
    for pattern, admitted in {
        "127.0.0.2": "1000",
        "127.0.0.*": "1110",
        "127.0.0.2-3": "1100",
        "127.0.0.{3, 20}": "0110",
        "127.0.1-9.*": "0001",
        "127.0.0.3, 127.0.0.{2,9}": "1100",
        "*": "1111",
        "*.*.*.*": "1111",
        "::1,fd00::1-ff:*": "0000",
        "": "0000",
    }.items():
        done(broker.ask(ADMIN, remoting.WHITE_LIST, {"globalWhiteAddrs": pattern}))
        assert (
            "".join(str(int(broker.ask(None, remoting.ALL_TOPICS, source=s).code == 0)) for s in sources) == admitted
        ), pattern
    done(broker.ask(ADMIN, remoting.PUT_ACCOUNT, {"accessKey": APP[0], "whiteRemoteAddress": "127.0.0.2"}))
    unsigned = (APP[0], "no-secret-at-hand")
    refused(broker.ask(unsigned, remoting.CHECK_CLIENT), "Check signature failed")
    with broker.caller(unsigned, source="127.0.0.2") as c:
        done(c.send("Orders", b"x"))
        refused(c.send("Other", b"x"), "topic:Other")
        refused(c.call(remoting.ALL_ACCOUNTS), "Need admin permission")


@case("acl-reload")
def reload(ctx):
    """A changed file applies to open connections of both servers; a broken or missing one is reported once and changes
    nothing."""
    for server, code in ((guarded.Broker(ctx).start(), remoting.CHECK_CLIENT), (guarded.NameServer(ctx).start(), 206)):
        with server.caller(APP) as app:
            done(app.call(code))
            server.write(ACCOUNTS + "  admin: [\n")
            server.wait_logged("the accounts stay as they were")
            server.file.unlink()
            wait_for("the second report", lambda: server.output().count("the accounts stay as they were") == 2)
            done(app.call(code))
            server.write(ACCOUNTS.replace("app-secret", "new-secret"))
            wait_for("the old secret is refused", lambda: refusal(app.call(code)))
        done(server.ask((APP[0], "new-secret"), code))
        assert server.output().count("the accounts stay as they were") == 2


@case("acl-reload-later")
def reload_later(ctx):
    """A revocation is not lost if the server has no file descriptor left when it notices the change."""
    server = guarded.NameServer(ctx).start()
    with server.caller(APP) as app:
        done(app.call(remoting.NAMESRV_TOPICS))
        limits = resource.prlimit(server.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(
            server.pid, resource.RLIMIT_NOFILE, (3, limits[1])
        )  # all are taken; with 0 even poll() would fail
        server.write(ACCOUNTS.replace("app-secret", "new-secret"))
        server.wait_logged("the accounts stay as they were")
        resource.prlimit(server.pid, resource.RLIMIT_NOFILE, limits)
        wait_for("the old secret is refused", lambda: refusal(app.call(remoting.NAMESRV_TOPICS)))


@case("acl-commands")
def commands(ctx):
    """Changes by mqadmin apply at once, keep what they do not name, and outlast a restart."""
    broker = guarded.Broker(ctx)
    target = broker.file.rename(broker.file.with_name("real.yml"))
    target.chmod(0o640)
    broker.file.symlink_to(target)
    broker.with_topics()
    new = ("new-key", "0123: '#\"\\ \u00e9" * 8)  # longer than a block of SHA-1
    done(
        broker.ask(
            ADMIN,
            remoting.PUT_ACCOUNT,
            {
                "accessKey": new[0],
                "secretKey": new[1],
                "admin": "false",
                "topicPerms": "Orders=PUB,Other=SUB",
                "groupPerms": "g=SUB",
            },
        )
    )
    done(broker.ask(ADMIN, remoting.PUT_ACCOUNT, {"accessKey": new[0], "topicPerms": "Other=PUB"}))
    done(broker.ask(ADMIN, remoting.DELETE_ACCOUNT, {"accessKey": OTHER[0]}))
    text = target.read_text()
    for code, fields, failure in [
        (remoting.DELETE_ACCOUNT, {"accessKey": OTHER[0]}, 0),
        (remoting.PUT_ACCOUNT, {"accessKey": new[0], "topicPerms": "Other=PUB"}, 0),
        (remoting.PUT_ACCOUNT, {"accessKey": "without-secret"}, 209),
        (remoting.PUT_ACCOUNT, {"accessKey": new[0], "topicPerms": "Other=ALL"}, 209),
        (remoting.PUT_ACCOUNT, {"accessKey": new[0], "secretKey": "two\nlines"}, 209),
        (remoting.DELETE_ACCOUNT, {}, 210),
        (remoting.WHITE_LIST, {"globalWhiteAddrs": "localhost"}, 211),
        (remoting.WHITE_LIST, {"globalWhiteAddrs": "*", "aclFileFullPath": "/other.yml"}, 211),
    ]:
        assert broker.ask(ADMIN, code, fields).code == failure, fields
    assert target.read_text() == text and broker.file.is_symlink() and stat.S_IMODE(target.stat().st_mode) == 0o640
    for restarted in (False, True):
        if restarted:
            broker.kill()
            broker.start()
        refused(broker.ask(OTHER, remoting.CHECK_CLIENT), "No acl config for other-key")
        with broker.caller(new) as c:
            done(c.send("Other", b"x"))
            refused(c.send("Orders", b"x"))
        assert accounts_of(broker)[new[0]]["groupPerms"] == ["g=SUB"]
        assert json.loads(done(broker.ask(ADMIN, remoting.ACCOUNTS_VERSION)).ext["version"])["counter"] == 3
    assert b"aclEnable=true" in done(broker.ask(ADMIN, remoting.GET_CONFIG)).body
    assert (
        "aclEnable cannot be changed while the broker runs"
        in broker.ask(ADMIN, remoting.UPDATE_CONFIG, {}, b"aclEnable=false").remark
    )


@case("acl-log")
def log(ctx):
    """Refusals are logged at a bounded rate, on one line each, and no secret is."""
    for server in (guarded.Broker(ctx).start(), guarded.NameServer(ctx).start()):
        with server.caller(("line\nbreak" + "x" * 5000, "a-wrong-secret")) as c:
            for opaque in [c.start(1000 + n, remoting.Client.send_header(f"T{n}")) for n in range(500)]:
                refused(c.wait(opaque), "No acl config for line?break")
        server.ask(ADMIN, remoting.PUT_ACCOUNT, {"accessKey": "new-key", "secretKey": "new-secret", "admin": "perhaps"})
        server.ask(ADMIN, remoting.PUT_ACCOUNT, {"accessKey": "new-key", "secretKey": "new-secret"})
        server.stop()
        output = server.output()
        assert (
            1 <= output.count("No acl config for line?break") <= 20
            and "-secret" not in output
            and "x" * 200 not in output
        ), output
