"""brokerIP1 and listenPort through updateBrokerConfig, as recipes for Testcontainers set them."""

import sys

from tests import harness
from tests.harness import Broker, NameServer, case, done, wait_for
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
    pair = Pair(ctx, "async")
    for text in ("brokerIP1=localhost", f"listenPort={pair.slave.port}"):
        assert "cannot be changed while the broker runs" in update(pair.master, text).remark
    assert route_of(pair.namesrv) == {0: pair.master.address}


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
