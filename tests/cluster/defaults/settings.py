"""No setting is lost or ignored: changes by request and by edit, the name servers, their key-value store, and the
JVM's options in the environment."""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests import harness
from tests.harness import Broker, NameServer, case, cluster, done, free_port, guarded, remoting, wait_for
from tests.harness.conf_files import FileBroker, hang_up, refused, run, write
from tests.harness.findings import wait_found
from tests.harness.pair import TOPIC, route_of

FORCE, FULL = "rocketmq.broker.diskSpaceCleanForciblyRatio", "rocketmq.broker.diskSpaceWarningLevelRatio"


def update(broker, text):
    return broker.call(remoting.UPDATE_CONFIG, body=text.encode())


def settings(broker, *names):
    lines = done(broker.call(remoting.GET_CONFIG)).body.decode().splitlines()
    values = dict(line.split("=", 1) for line in lines)
    return [values[name] for name in names]


def restart(broker):
    broker.stop()
    broker.start()


def reload(broker):
    broker.argv()  # writes the file
    return hang_up(broker)


@case("later-change-wins")
def later_change_wins(ctx):
    """Key by key, at a reload and at a restart, and also if the edit before a request was never reloaded."""
    for apply in (reload, restart):
        broker = Broker(ctx, None, config={"retention": {"delete_when": "4;5"}}).start()
        retention = broker.config["retention"]
        names = ("fileReservedTime", "traceOn", "deleteWhen")
        done(update(broker, "fileReservedTime=1\ntraceOn=false\ndeleteWhen=06"))
        apply(broker)
        assert settings(broker, *names) == ["1", "false", "06"]
        retention["file_reserved_hours"] = 168
        for step in (apply, restart):
            step(broker)
            assert settings(broker, *names) == ["168", "false", "06"]
        retention["file_reserved_hours"] = 200
        broker.argv()
        done(update(broker, "fileReservedTime=500"))
        apply(broker)
        assert settings(broker, "fileReservedTime") == ["500"]
        retention["file_reserved_hours"] = 168
        apply(broker)
        assert settings(broker, "fileReservedTime") == ["168"]
        retention["file_reserved_hours"] = 200
        restart(broker)
        assert settings(broker, "fileReservedTime") == ["200"]
        broker.stop()


@case("changes-of-an-earlier-release")
def earlier_release(ctx):
    """Its file does not say what the configuration had, so its changes last until the next edit."""
    broker = Broker(ctx, None).start()
    broker.stop()
    Path(broker.store, "config", "broker.properties").write_text("fileReservedTime=1\n")
    assert settings(broker.start(), "fileReservedTime") == ["1"]
    broker.config["retention"]["file_reserved_hours"] = 168
    restart(broker)
    assert settings(broker, "fileReservedTime") == ["168"]


@case("replaced-name-servers-last")
def replaced_name_servers(ctx):
    """Until the configuration names others."""
    old, new, newest = (NameServer(ctx).start() for _ in range(3))
    broker = Broker(ctx, old).start()
    done(update(broker, f"namesrvAddr={new.address}"))
    old.stop()
    restart(broker)
    assert settings(broker, "namesrvAddr") == [new.address]
    wait_for("the route", new.brokers)
    broker.config["broker"]["namesrv"] = [newest.address]
    restart(broker)
    wait_for("the route", newest.brokers)
    assert settings(broker, "namesrvAddr") == [newest.address]


@case("mistyped-name-servers")
def mistyped_name_servers(ctx):
    """A closed port, a broker's port and a server that hangs, by request and by reload. One that answers is enough."""
    namesrv, hung = NameServer(ctx).start(), NameServer(ctx).start()
    broker = Broker(ctx, namesrv).start()
    hung.freeze()
    closed = f"127.0.0.1:{free_port()}"
    for wrong in (closed, broker.address, f"{closed};{hung.address}"):
        response = update(broker, f"traceOn=false\nnamesrvAddr={wrong}")
        assert response.code != 0 and "none of them answers" in response.remark, response
    broker.config["broker"]["namesrv"] = [closed]
    reload(broker)
    wait_found(broker, "reload_failed", "none of them answers")
    assert settings(broker, "traceOn", "namesrvAddr") == ["true", namesrv.address] and namesrv.brokers()
    done(update(broker, f"namesrvAddr={closed};{namesrv.address}"))
    assert namesrv.brokers()


@case("name-server-with-accounts")
def name_server_with_accounts(ctx):
    """It counts only for a broker that it lets in."""
    old, new = NameServer(ctx).start(), guarded.NameServer(ctx).start()
    broker = Broker(ctx, old).start()
    assert "none of them answers" in (update(broker, f"namesrvAddr={new.address}").remark or "")
    broker.config["peer"] = {"access_key": guarded.ADMIN[0], "secret_key": guarded.ADMIN[1]}
    restart(broker)
    done(update(broker, f"namesrvAddr={new.address}"))
    broker.wait_logged(f" registered name_server={new.address}")


@case("hung-name-server")
def hung_name_server(ctx):
    """No request waits for it, whether it is replaced or stays in the list. A registration would wait for a minute."""
    hung, new = NameServer(ctx).start(), NameServer(ctx).start()
    broker = Broker(ctx, hung, config={"registration": {"register_timeout_ms": 60000}}).start()
    broker.create_topic(TOPIC)
    hung.freeze()
    began = time.monotonic()
    for text in (f"namesrvAddr={new.address}", f"namesrvAddr={hung.address};{new.address}", "brokerIP1=localhost"):
        with ThreadPoolExecutor() as pool:
            change = pool.submit(update, broker, text)
            while not change.done():
                settings(broker)
            done(change.result())
        assert time.monotonic() - began < 30 and route_of(new), text
    hung.thaw()


class PlainNameServer(NameServer):
    """It runs in its directory, and its file has only the address."""

    def argv(self):
        path = write(self.folder, "namesrv.toml", f'[namesrv]\nlisten_host = "127.0.0.1"\nlisten_port = {self.port}\n')
        return ["env", "-C", self.folder, os.path.abspath(os.path.join(cluster.BIN, "tenon-namesrv")), "-c", path]


@case("key-value-store")
def key_value_store(ctx):
    """A name server keeps it, and so does `tenon dev`."""
    plain, dev = PlainNameServer(ctx), cluster.Tenon(ctx.temp("dev"))
    ctx.keep(dev)
    key = {"namespace": "ORDER_TOPIC_CONFIG", "key": "T"}
    for server, address in ((plain, plain.address), (dev, dev.namesrv)):
        server.start()
        with remoting.Client(address) as c:
            done(c.call(remoting.PUT_KV, {**key, "value": "broker-a:4"}))
        server.kill()
        server.start()
        with remoting.Client(address) as c:
            assert done(c.call(remoting.GET_KV, key)).ext["value"] == "broker-a:4"
    in_memory = write(plain.folder, "memory.toml", '[namesrv]\nkv_config_path = ""\n')
    assert "a restart loses" in run("tenon", "config", "check", "namesrv", in_memory).stderr


@case("jvm-options-in-the-environment")
def jvm_options(ctx):
    """They fill in what the file leaves open, in either format. What has no effect is named, without its value."""
    namesrv = NameServer(ctx).start()
    env = {
        "JAVA_OPT_EXT": f"-server -Xmx8g -D{FORCE}=0.95\n-D{FULL}=0.98 "
        "-Dtls.server.keyPassword=hidden -Dfile.encoding=UTF-8",
        "JAVA_OPT": f"-D{FORCE}=0.5 -Drocketmq.namesrv.addr={namesrv.address}",
    }
    toml, conf = Broker(ctx, None), FileBroker(ctx).conf("")  # both set the limit for sends
    del toml.config["retention"]["disk_force_pct"], toml.config["broker"]["namesrv"]
    toml.config["retention"]["disk_clean_pct"] = 75
    for broker in (toml, conf):
        broker.env |= env
        assert settings(broker.start(), "diskSpaceCleanForciblyRatio", "diskSpaceWarningLevelRatio", "namesrvAddr") == [
            "95",
            "100",
            namesrv.address,
        ]
        broker.wait_logged("JAVA_OPT_EXT does not set retention.disk_full_pct")
        broker.wait_logged("options in JAVA_OPT_EXT have no effect there", "tls.server.keyPassword")
        assert "hidden" not in broker.output() and "file.encoding" not in broker.output()
        assert broker.tool("reload").stdout == "nothing has changed\n"
        broker.stop()
    del toml.config["retention"]["disk_full_pct"]
    assert settings(toml.start(), "diskSpaceWarningLevelRatio") == ["98"]
    refused(conf.folder, "b.toml", "", "JAVA_OPT_EXT", "a fraction", env={"JAVA_OPT_EXT": f"-D{FULL}=95%"})


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
