"""What a producer of the SDK does and reports while a broker is away. `tenon send` is that producer."""

import os
import pathlib
import subprocess
import sys
import time

from tests import harness
from tests.harness import Broker, case, cluster, guarded, remoting, topic_fields, wait_for
from tests.harness.audit import read_all
from tests.harness.pop_client import texts
from tests.harness.raft_group import CALM, Group
from tests.tool.support import Site


class Producer:
    """Sends each line that it is given to topic T, and logs the client's events."""

    def __init__(self, ctx, namesrv, *args):
        self.log = pathlib.Path(ctx.temp("producer"), "output.log")
        argv = [os.path.join(cluster.BIN, "tenon"), "send", "-t", "T", "--lines", "--verbose", "--timeout", "60s"]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                [*argv, "--namesrv", namesrv.address, *args], stdin=subprocess.PIPE, stdout=log, stderr=log, bufsize=0
            )
        cluster.live.add(self)
        ctx.keep(self)

    def send(self, body):
        self.process.stdin.write(f"{body}\n".encode())

    def wait_printed(self, part, count=1):
        def printed():
            assert self.process.poll() is None, self.log.read_text()[-1000:]
            return self.log.read_text().count(part) >= count

        wait_for(f"the producer prints {part!r}", printed)

    def kill(self):
        cluster.live.discard(self)
        self.process.kill()
        self.process.wait()

    stop = kill


def bodies(broker):
    broker.wait_dispatched()
    return texts(read_all(broker.address, "T", 1)[0])


@case("killed-master-is-lost-and-back")
def master_lost(ctx):
    """It leaves the route at once, and returns as a replica, to which a producer sends nothing."""
    group = Group(ctx, **CALM).form()
    group.create_topic("T")
    group.wait_routed()
    producer = Producer(ctx, group.namesrv)
    producer.send("before")
    producer.wait_printed("SEND_OK")
    old = group[group.leader()]
    old.kill()
    producer.send("after")
    producer.wait_printed("SEND_OK", 2)
    producer.wait_printed(f"server lost server={old.address}")
    group.start()
    producer.wait_printed(f"server is back server={old.address}")


def keyed_site(ctx):
    """A running producer whose key has its queue on `home`."""
    site = Site(ctx, ("broker-a", "broker-b"))
    site("topic", "create", "T", "--queues", 1)
    site.wait_flawless()  # by which the brokers remember each other
    producer = Producer(ctx, site.namesrv, "--sharding-key", "k")
    producer.send("before")
    producer.wait_printed("SEND_OK")
    (home,) = filter(bodies, site.brokers)
    (other,) = (broker for broker in site.brokers if broker is not home)
    return site, producer, home, other


def stop_with_a_send_waiting(producer, home):
    home.stop()
    producer.wait_printed(f"server lost server={home.address}")
    producer.send("meanwhile")
    producer.wait_printed("write_queues=1")


@case("key-waits-for-its-lone-broker")
def lone_restart(ctx):
    """The broker leaves the route while it is down. The other one does not get the message."""
    _, producer, home, _ = keyed_site(ctx)
    stop_with_a_send_waiting(producer, home)
    home.start()
    producer.wait_printed("SEND_OK", 2)
    assert bodies(home) == ["before", "meanwhile"]


@case("key-stays-until-forgotten")
def key_stays(ctx):
    """The send that waits goes to the other broker group as soon as the operator has decided."""
    site, producer, home, other = keyed_site(ctx)
    stop_with_a_send_waiting(producer, home)
    time.sleep(2)  # in which the producer asks the other broker about it
    assert bodies(other) == []
    site("cluster", "forget", "broker-a" if home is site.broker else "broker-b")
    producer.wait_printed("SEND_OK", 2)
    assert bodies(other) == ["meanwhile"]


@case("key-leaves-a-broker-without-the-topic")
def key_leaves(ctx):
    """The broker group returns with an empty store, so nobody would forget it."""
    site, producer, home, other = keyed_site(ctx)
    stop_with_a_send_waiting(producer, home)
    Broker(ctx, site.namesrv, config={"broker": {"name": "broker-a" if home is site.broker else "broker-b"}}).start()
    producer.wait_printed("has left the topic for good")
    producer.wait_printed("SEND_OK", 2)
    assert bodies(other) == ["meanwhile"]


@case("causes-of-errors")
def causes(ctx):
    """By the first, the SDK learns with any account that it may repeat a commit."""
    broker = guarded.Broker(ctx).start()
    for account, code, fields, cause in (
        (guarded.OTHER, remoting.TRANSACTION_STATE, {"offset": -1}, "no_half_message"),
        (guarded.OTHER, remoting.UPDATE_TOPIC, topic_fields("T", 1), "admin_right_lacking"),
        (guarded.OTHER, 8999, {}, "access_denied"),
        (guarded.ADMIN, remoting.MEMBERS, {"consumerGroup": "nobody"}, "no_consumers"),
    ):
        response = broker.ask(account, code, fields)
        assert response.ext == {"errorCause": cause}, response


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
