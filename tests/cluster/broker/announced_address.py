"""Addresses that change while a broker runs: its own, as recipes for Testcontainers set it, and the name servers'."""

import sys
import time

from tests import harness
from tests.harness import Broker, NameServer, case, done, wait_for
from tests.harness.conf_files import FileBroker, hang_up
from tests.harness.findings import findings, wait_sound
from tests.harness.pair import TOPIC, Pair, route_of, succeeds
from tests.harness.proxy import Proxy
from tests.harness.remoting import GET_CONFIG, UPDATE_CONFIG


def update(broker, text):
    return broker.call(UPDATE_CONFIG, body=text.encode())


@case("mapped-port")
def mapped_port(ctx):
    """Clients come through the mapped port as soon as the request has returned, and until the broker stops."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv).start()
    broker.create_topic(TOPIC)
    mapping = Proxy(ctx, broker.address)
    mapped = {0: f"localhost:{mapping.port}"}
    done(update(broker, "brokerIP1=localhost"))
    done(update(broker, f"listenPort={mapping.port}"))
    assert route_of(namesrv) == mapped
    done(update(broker, "brokerPermission=6"))
    succeeds(harness.tool("--namesrv", namesrv.address, "send", "--topic", TOPIC, "--body", "x" * 3000))
    assert mapping.carried["to"] > 3000
    for wrong in ("listenPort=0", "listenPort=65536", "brokerIP1=0.0.0.0", "brokerIP1=a b", "brokerIP1=", "traceOn=2"):
        assert "nothing was changed" in update(broker, f"listenPort={broker.port}\n{wrong}").remark, wrong
    assert {"brokerIP1=localhost", f"listenPort={mapping.port}"} <= set(broker.call(GET_CONFIG).body.decode().split())
    namesrv.stop()
    namesrv.start()
    assert wait_for("the route", lambda: route_of(namesrv)) == mapped
    broker.stop()
    broker.start()
    wait_for("the configured address", lambda: route_of(namesrv) == {0: broker.address})
    assert "does not apply" not in broker.output()


@case("member")
def member(ctx):
    """The other members of a broker group know it by its address."""
    pair = Pair(ctx, "async").join()
    for broker in (pair.master, pair.slave):
        for text in ("brokerIP1=localhost", "listenPort=1"):
            assert "know it by its address" in update(broker, text).remark
    assert route_of(pair.namesrv)[0] == pair.master.address


@case("broker-conf")
def broker_conf(ctx):
    """That file turns replication on. The broker does not take its new address for another member's."""
    namesrv = NameServer(ctx).start()
    broker = FileBroker(ctx).conf(f"brokerName=broker-a\nbrokerIP1=127.0.0.1\nnamesrvAddr={namesrv.address}\n").start()
    broker.create_topic(TOPIC)
    mapping = Proxy(ctx, broker.address)
    done(update(broker, f"brokerIP1=localhost\nlistenPort={mapping.port}"))
    assert route_of(namesrv) == {0: f"localhost:{mapping.port}"}
    time.sleep(6)  # It asks the name servers for members and for rivals.
    assert mapping.carried["to"] == 0 and not findings(broker)
    succeeds(harness.tool("--namesrv", namesrv.address, "send", "--topic", TOPIC, "--body", "x"))
    succeeds(harness.tool("--namesrv", namesrv.address, "cluster", "status", "--strict"))


@case("name-servers")
def name_servers(ctx):
    """They come and go by request and by reload, on a master and its replica. A restart changes nothing."""
    pair = Pair(ctx, "async").join()
    first, second, third = pair.namesrv, NameServer(ctx).start(), NameServer(ctx).start()
    members = {0: pair.master.address, 1: pair.slave.address}
    for broker in (pair.master, pair.slave):
        done(update(broker, f"namesrvAddr={first.address};{second.address}"))
    assert route_of(first) == route_of(second) == members
    for wrong in ("", ";", "nowhere", f"{first.address},{second.address}"):
        assert "nothing was changed" in update(pair.master, f"namesrvAddr={wrong}").remark, wrong
    for broker in (pair.master, pair.slave):
        broker.config["broker"]["namesrv"] = [second.address, third.address]
        broker.argv()  # writes the file
        assert "applied=broker.namesrv" in hang_up(broker)
    assert route_of(second) == route_of(third) == members
    wait_for("the first forgets them", lambda: not first.brokers())
    first.stop()
    assert f"namesrvAddr={second.address};{third.address}" in pair.master.call(GET_CONFIG).body.decode().split()
    pair.namesrv = third
    pair.swap()
    wait_sound(pair.master, pair.slave)
    done(update(pair.slave, f"namesrvAddr={third.address}"))
    pair.slave.stop()
    pair.slave.start()
    wait_for("the requested name server", lambda: len(route_of(third)) == 2)
    assert len(route_of(second)) == 1
    assert "all name servers are new" not in pair.slave.output()


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
