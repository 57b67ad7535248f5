"""The settings and plug-in options that the console is told: those in force, of any node, and no secret."""

import json
import sys
from pathlib import Path

from tests import harness
from tests.harness import Broker, NameServer, case, cluster, done
from tests.harness.pair import node
from tests.harness.remoting import PLUGIN_STATUS, UPDATE_CONFIG
from tests.harness.web import ADMIN, PEER, READER, Web, serve

# As configured, and as shown.
TEXTS = {
    "https://me:SECRET@db.example:5432": "https://(hidden)@db.example:5432",
    "amqp://me:SE/CR@ET@db.example": "amqp://(hidden)@db.example",
    "redis://me:SEC?RET@db.example": "redis://(hidden)",
    "https://hooks.example/services/SECRET": "https://hooks.example/(hidden)",
    "https://hooks.example?mail=a@b&s=SECRET": "https://(hidden)",
    "jdbc:sqlserver://db.example;p=SECRET": "jdbc:sqlserver://db.example;(hidden)",
    "me:SECRET@tcp(db.example)/shop": "(hidden)@tcp(db.example)/shop",
    "host=db.example password=SECRET": "(hidden)",
    "Authorization: Basic SECRET": "(hidden)",
    '{"token": "SECRET"}': "(hidden)",
    "1@10.0.0.1:40911": "1@10.0.0.1:40911",
    "/var/lib/shop": "/var/lib/shop",
}


def values(keys):
    return {key["key"]: key["value"] for key in keys}


def options(response, plugin):
    (found,) = [p for p in response["plugins"] if p["id"] == plugin]
    return values(found["options"])


@case("no-secrets")
def no_secrets(ctx):
    third_party = {
        "pin": 20251231,
        "dbPassword": "SECRET",
        "key": "SECRET",
        "url": "https://me:SECRET@db.example",
        "texts": list(TEXTS),
        "login": {"a": "SECRET", "deeper": {"b": 20251231}},
        "logins": [{"c": "SECRET"}],
        "size": 7,
        "undeclared": "SECRET",
    }
    archive = {"location": ctx.temp("archive"), "secret_key": "SECRET", "access_key": "SECRET"}
    accounts = Path(ctx.temp("accounts"), "accounts.yml")
    accounts.write_text("globalWhiteRemoteAddresses: [127.0.0.1]\naccounts: []\n")
    users = [{"username": "root", "password": "SECRET-of-root"}]
    config = {
        "peer": {"access_key": "root", "secret_key": "SECRET-of-root", "key_password": "SECRET"},
        "storage_wrapper": [
            {"path": str(Path(cluster.BIN).parent / "tests/plugins/test.options.tenon.so"), "options": third_party},
            {"plugin": "tenon.archive", "options": archive},
        ],
        "interceptor": [{"plugin": "tenon.auth.acl", "options": {"file": str(accounts), "super_users": users}}],
    }
    text = done(Broker(ctx, None, config=config).start().call(PLUGIN_STATUS, {"settings": "true"})).body.decode()
    assert "SECRET" not in text and "20251231" not in text, text
    told = json.loads(text)
    shown = options(told, "test.options")
    assert json.loads(shown["texts"]) == list(TEXTS.values())
    assert (shown["size"], shown["undeclared"]) == ("7", '"(hidden)"') and '"deeper"' in shown["login"]
    assert options(told, "tenon.archive")["location"] == json.dumps(archive["location"])
    assert options(told, "tenon.auth.acl")["super_users"] == '"(hidden)"'
    assert values(told["settings"])["peer.secret_key"] == '"(hidden)"'


@case("in-force")
def in_force(ctx):
    """What an administrator or a reload has changed shows, and what still needs a restart does not."""
    web = serve(ctx, config={"txn_check": {"plugin": "tenon.txn.default", "options": {"max_checks": 5}}})
    done(web.broker.call(UPDATE_CONFIG, body=b"fileReservedTime=5\ndeleteWhen=03;15"))
    web.broker.config["txn_check"]["options"]["max_checks"] = 6
    web.broker.config["storage"]["options"]["flush"] = "async"
    web.broker.argv()
    web.broker.tool("reload")
    told = web.v1("cluster/settings")
    settings = values(told["settings"])
    assert (settings["retention.file_reserved_hours"], settings["retention.delete_when"]) == ("5", '"03;15"')
    assert options(told, "tenon.txn.default")["max_checks"] == "6"
    assert told["flush"] == options(told, "tenon.store.file")["flush"] == "sync"
    web.broker.stop()
    web.broker.start()
    assert web.v1("cluster/settings")["flush"] == "async"


@case("other-nodes")
def other_nodes(ctx):
    """Only those that the name servers know."""
    namesrv = NameServer(ctx).start()
    web = Web(node(ctx, namesrv, 0, "async", PEER, allow_unprotected_port=True), acl=True)
    replica = Web(node(ctx, namesrv, 1, "async", PEER, allow_unprotected_port=True), acl=True).broker
    unknown = Broker(ctx, None).start()
    web.broker.start()
    replica.start()
    told = web.until("the replica", "cluster/settings", lambda r: len(r["nodes"]) == 2, ADMIN, node=replica.address)
    assert values(told["settings"])["broker.id"] == "1"
    web.refusal(403, "cluster/settings", READER, node=replica.address)
    assert "no name server knows" in web.refusal(404, "cluster/settings", ADMIN, node=unknown.address)


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
