"""Findings about what an operator has overlooked: certificates, failed reloads, unequal members, too few voters."""

import itertools
import json
import os
import signal
import ssl
import sys
import tomllib
from pathlib import Path

from tests.harness import HANG, Broker, NameServer, case, cluster, main, merged, remoting, toml, tool, wait_for
from tests.harness.certificates import authority, dated, issue
from tests.harness.findings import findings, wait_ended, wait_found, wait_sound
from tests.harness.pair import Pair, fails, succeeds
from tests.harness.raft_group import STEADY, Group, raft
from tests.harness.servers import free_port
from tests.harness.web import Web

DAY = 86400
EXPIRING, INVALID, FAILED, DIFFER = "certificate_expiring", "certificate_invalid", "reload_failed", "settings_differ"
ACCOUNTS = "globalWhiteRemoteAddresses: [127.0.0.1]\naccounts:\n- {accessKey: operator, secretKey: SECRET-one}\n"
MISTYPED = ACCOUNTS.replace("secretKey", "secretKye")


def put(path, *texts):
    Path(f"{path}.new").write_text("".join(texts))
    os.replace(f"{path}.new", path)
    return str(path)


def pem(identity):
    return Path(identity.certificate).read_text()


def guarded_by(file):
    return {"interceptor": [{"plugin": "tenon.auth.acl", "options": {"file": file}}]}


@case("certificates/chain")
def chain(ctx):
    """No client connects, so only the broker's own check sees the files and the time change."""
    ca = authority(folder := ctx.temp("files"))
    middle = authority(folder, "middle", ca)
    leaf = issue(folder, "server", middle)
    file = put(Path(folder, "chain.pem"), dated(leaf, middle, -340 * DAY, 25 * DAY), pem(middle))
    broker = Broker(ctx, None, config={"tls": {"certificate": file, "key": leaf.key}}).start()
    assert wait_found(broker, EXPIRING, "CN=server", file)["severity"] == "warning"
    put(file, dated(leaf, middle, -0.9 * DAY, 0.1 * DAY), pem(middle))
    wait_sound(broker)
    put(file, pem(leaf), dated(middle, ca, -DAY, 3))
    assert wait_found(broker, INVALID, "CN=middle", "has expired")["severity"] == "critical"
    put(file, dated(leaf, middle, DAY, 2 * DAY), pem(middle))
    wait_found(broker, INVALID, "CN=server", "not valid before")
    put(file, pem(leaf), dated(middle, ca, -3600 * DAY, 40 * DAY))
    wait_sound(broker)


@case("certificates/authorities")
def authorities(ctx):
    """Of a bundle, only those count that somebody relies on."""
    folder = ctx.temp("files")
    unused, old, new = (authority(folder, name) for name in ("unused", "old", "new"))
    leaf = issue(folder, "server", new)
    ending = dated(old, old, -360 * DAY, DAY)
    file = put(Path(folder, "bundle.pem"), dated(unused, unused, -2 * DAY, -DAY), ending, pem(new))
    broker = Broker(ctx, None, config={"tls": dict(leaf._asdict(), client_ca=file)}).start()
    assert not findings(broker)
    client = ssl.create_default_context(cafile=new.certificate)
    client.load_cert_chain(*issue(folder, "client", old))
    with remoting.Client(broker.address, HANG, tls=client) as c:
        assert c.call(remoting.RUNTIME_INFO).code == 0
    wait_found(broker, EXPIRING, "CN=old", file)
    put(file, pem(old), expired := dated(new, new, -2 * DAY, -DAY))
    wait_found(broker, INVALID, "CN=new")
    put(file, expired, pem(new))
    wait_sound(broker)


@case("certificates/plug-ins")
def plugins(ctx):
    """Each file is named once, however many use it."""
    ca = authority(folder := ctx.temp("files"))
    peer, mirror, check = (issue(folder, name, ca) for name in ("peer", "mirror", "check"))
    for one in (peer, mirror, check):
        put(one.certificate, dated(one, ca, -360 * DAY, DAY))
    nobody, port = f"127.0.0.1:{free_port()}", free_port()
    endpoint = dict(check._asdict(), url=f"https://{nobody}/", ca=ca.certificate)
    source = dict(mirror._asdict(), namesrv=[nobody], tls=True, ca=ca.certificate)
    for mode, options, tls in (
        ("async", {}, False),
        ("async", {}, True),
        ("raft", {"node": 1, "peers": [f"1@127.0.0.1:{port}"]}, False),
    ):
        config = {
            "peer": dict(peer._asdict(), ca=ca.certificate, tls=tls),
            "feature": [{"plugin": "tenon.feature.mirror", "options": source}],
            "txn_check": {"plugin": "tenon.txn.http", "options": {"endpoint": [endpoint]}},
        }
        broker = Broker(ctx, None, 0, f"tenon.replication.{mode}", dict(options, mutual_tls=True), config).start()
        assert wait_found(broker, EXPIRING, "CN=peer", "CN=mirror", "CN=check")["cause"].count("CN=") == 3
        broker.stop()


@case("reload/watched-files")
def watched_files(ctx):
    ca = authority(folder := ctx.temp("files"))
    leaf, renewed = issue(folder, "server", ca), issue(folder, "renewed", ca)
    accounts = put(Path(folder, "accounts.yml"), ACCOUNTS)
    broker = Broker(ctx, None, config={"tls": leaf._asdict(), **guarded_by(accounts)}).start()
    put(leaf.certificate, pem(renewed))
    put(accounts, MISTYPED)
    assert "SECRET" not in wait_found(broker, FAILED, accounts, "line 3")["cause"]
    os.unlink(accounts)
    wait_found(broker, FAILED, "No such file", "does not belong")
    put(accounts, ACCOUNTS)
    os.replace(renewed.key, leaf.key)
    wait_sound(broker)


@case("reload/configuration")
def configuration(ctx):
    """Only a reload that covers a failure ends it."""
    broker = Broker(ctx, None).start()
    file = Path(broker.argv()[-1])
    sound = file.read_text()

    def reload(slot):
        return tool("plugin", "reload", slot, "--broker", broker.address)

    put(file, sound, "[peer]\nsecret_key = SECRET\n")
    os.kill(broker.pid, signal.SIGHUP)
    assert "SECRET" not in wait_found(broker, FAILED, "previous configuration", str(file))["cause"]
    taken = NameServer(ctx).start().address
    put(
        file, toml(merged(broker.config, {"service": [{"plugin": "tenon.service.http", "options": {"listen": taken}}]}))
    )
    succeeds(reload("filter"))
    assert reload("service").returncode == 1
    wait_found(broker, FAILED, "previous configuration", "service stays as it was")
    put(file, sound)
    succeeds(broker.tool("reload"))
    fails(reload("no-such-slot"))
    wait_sound(broker)


class ConfiguredNameServer(NameServer):
    def argv(self):
        return [*super().argv(), "--config", os.path.join(self.folder, "own.toml")]


@case("name-server")
def name_server(ctx):
    """Its findings reach the brokers with each registration, which a new topic brings about."""
    namesrv, numbers = ConfiguredNameServer(ctx), itertools.count()
    leaf = issue(namesrv.folder, "names", ca := authority(namesrv.folder))
    accounts = put(Path(namesrv.folder, "accounts.yml"), ACCOUNTS)
    file = put(namesrv.argv()[-1], sound := toml({"tls": leaf._asdict(), **guarded_by(accounts)}))
    broker = Broker(ctx, namesrv.start()).start()

    def told():
        broker.create_topic(f"T{next(numbers)}", 1)
        return findings(broker).get("name_server_trouble", {})

    put(leaf.certificate, dated(leaf, ca, -2 * DAY, -DAY))
    put(accounts, MISTYPED)
    put(file, "[tsl]\n")
    os.kill(namesrv.pid, signal.SIGHUP)
    words = namesrv.address, "CN=names", accounts, file
    wait_for("all three", lambda: all(word in told().get("cause", "") for word in words), every=0.3)
    assert told()["severity"] == "critical"
    put(leaf.certificate, dated(leaf, ca, -DAY, DAY))
    put(accounts, ACCOUNTS)
    put(file, sound)
    os.kill(namesrv.pid, signal.SIGHUP)
    wait_for("the finding ends", lambda: not told(), every=0.3)


def differing(replica):
    return {one["cause"].split()[0] for one in replica.status()["findings"] if one["id"] == DIFFER}


@case("settings/compared")
def compared(ctx):
    """Neither another spelling, a node's own setting nor a secret is a difference."""

    def configure(broker, n, more):
        secrets = {"phrase": f"SECRET{n}", "dbPassword": f"SECRET{n}", "url": f"db://me:SECRET{n}@host"}
        path = str(Path(cluster.BIN).resolve().parent / "tests/plugins/test.options.tenon.so")
        limit = dict(sorted({"topic": "Q", "messages": 5}.items(), reverse=n == 1))
        own = {
            "peer": {"access_key": f"member-{n}", "secret_key": f"SECRET-key{n}"},
            "threads": {"worker_threads": 2 + n},
            "storage_wrapper": [{"path": path, "options": secrets}],
            "interceptor": [{"plugin": "tenon.quota", "options": {"limits": [limit]}}],
        }
        broker.config = merged(merged(broker.config, own), more)
        Web(broker)

    check = {"plugin": "tenon.txn.default", "options": {"interval": "1m", "max_checks": 3}}
    odd = {"topics": {"property_filter": True}, "txn_check": check, "filter": [{"plugin": "tenon.filter.tag"}]}
    pair = Pair(ctx, "async", before_start=lambda p: configure(p.master, 0, odd), heartbeat_ms=1000)
    configure(pair.slave, 1, {"replication": {"options": {"heartbeat_ms": "1s"}}})
    wait_found(pair.join().slave, DIFFER, "topics.property_filter is false here, but true on the master")
    assert differing(pair.slave) == {"topics.property_filter", "tenon.txn.default.max_checks", "filter"}
    assert "SECRET" not in json.dumps([pair.master.status(), pair.slave.status()])
    pair.slave.config = merged(pair.slave.config, odd)
    pair.slave.argv()
    succeeds(pair.slave.tool("reload"))
    wait_ended(pair.slave, DIFFER)


@case("settings/shipped")
def shipped(ctx):
    """The members in configs/ differ only in keys that nobody compares."""

    def keys(name):
        config = tomllib.loads(Path(cluster.ROOT, "configs", name + ".toml").read_text())
        config[config["replication"]["plugin"]] = config["replication"].pop("options", {})
        return {(f"{table}.{key}", str(value)) for table in config for key, value in config[table].items()}

    for broker, one, other in (
        (Group(ctx, 1)[1].start(), "raft-1", "raft-3"),
        (Pair(ctx, "sync").master, "sync-master", "sync-slave"),
        (Pair(ctx, "async").master, "async-master", "async-slave"),
    ):
        shared = broker.status()["shared_settings"]
        assert shared["replication.plugin"] + ".mutual_tls" in shared
        assert not {key for key, _ in keys(one) ^ keys(other)} & shared.keys()


@case("forgotten-promote")
def forgotten_promote(ctx):
    group = Group(ctx, 2, **STEADY).form()
    leader = group[group.leader()]
    assert "add a third" in wait_found(leader, "no_spare_voter", "only 2")["remedy"]
    succeeds(raft(leader, "add", "--node", 3, "--address", group.new_node(3).start().peer_address))
    wait_for("the advice", lambda: "promote --node 3" in findings(leader)["no_spare_voter"]["remedy"])
    succeeds(raft(leader, "promote", "--node", 3))
    wait_sound(*group.nodes.values())


if __name__ == "__main__":
    sys.exit(main(__doc__))
