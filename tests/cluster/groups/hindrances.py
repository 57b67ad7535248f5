"""Single brokers, pairs and the tool with a slow or failing resolver, a narrow link, a pause, or a name server that
restarts."""

import os
import signal
import subprocess
import sys
import threading
import time

from tests import harness
from tests.harness import HANG, Broker, NameServer, case, cluster, remoting, wait_for
from tests.harness.audit import Ledger
from tests.harness.pair import GROUP, TOPIC, Pair, commit, in_both_modes, inject_faults, route_of, succeeds

ONEWAY, PULL_OFFSET_MOVED = 2, 21


def run_with(env, argv):
    return subprocess.run(
        argv,
        env=dict(os.environ, **env),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=HANG,
        check=False,
    )


@case("resolver-fails-at-the-start")
def resolver_fails_at_the_start(ctx):
    """A supervisor gives up after exit code 2, so only a name that does not exist ends with it."""
    broker = Broker(ctx, None)
    switch = inject_faults(broker, "slow_shim.c")
    names_file = os.path.join(broker.folder, "namesrv.toml")

    def exit_codes(host):
        broker.config["broker"]["listen_host"] = host
        with open(names_file, "w") as f:
            f.write(harness.toml({"namesrv": {"listen_host": host, "listen_port": harness.free_port()}}))
        done = [
            run_with(broker.env, argv)
            for argv in (broker.argv(), [os.path.join(cluster.BIN, "tenon-namesrv"), "--config", names_file])
        ]
        assert all(f'"{host}" cannot be resolved' in d.stderr for d in done), [d.stderr for d in done]
        return [d.returncode for d in done]

    assert exit_codes("missing.test") == [2, 2]
    switch("resolver-fails")
    assert exit_codes("broker.test") == [1, 1]
    switch("resolver-fails", False)
    assert broker.start().status()["role"] == "master"


@case("resolver-slow-for-the-tool")
def resolver_slow_for_the_tool(ctx):
    """A look-up takes longer than a connection or a request may."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv).start()
    broker.create_topic(TOPIC)
    wait_for("a route", lambda: route_of(namesrv))
    inject_faults(broker, "slow_shim.c")("resolver-slow")
    program = os.path.join(cluster.BIN, "tenon")
    succeeds(
        run_with(
            broker.env, [program, "send", "--namesrv", f"names.test:{namesrv.port}", "--topic", TOPIC, "--body", "x"]
        )
    )
    succeeds(run_with(broker.env, [program, "broker", "status", "--broker", f"broker.test:{broker.port}"]))


@in_both_modes("resolver-slow-for-a-pair")
def resolver_slow_for_a_pair(ctx, mode):
    """Both register at a named name server, and the slave follows a named master."""

    def name_everything(pair):
        for broker in (pair.master, pair.slave):
            inject_faults(broker, "slow_shim.c")("resolver-slow")
            broker.config["broker"].update(namesrv=[f"names.test:{pair.namesrv.port}"], broker_ip2="master.test")

    pair = Pair(ctx, mode, before_start=name_everything).join()
    pair.master.wait_logged("the resolver is slow")
    pair.fill(10)
    pair.verify()


@in_both_modes("narrow-link")
def narrow_link(ctx, mode):
    """A slave that is far behind gets each byte once."""
    pair = Pair(ctx, mode, proxied=True).join()
    pair.slave.stop()
    wait_for(
        "the master is alone",
        lambda: not any(p["state"] in ("in-sync", "catching-up") for p in pair.master.status()["peers"]),
    )
    pair.fill(50, 80_000, pair.alone)
    pair.proxy.narrow(1_000_000)
    pair.join()
    assert 4_000_000 < pair.proxy.carried["from"] < 1.05 * pair.master.end()
    pair.verify()


@in_both_modes("route-without-a-master")
def route_without_a_master(ctx, mode):
    """A name server that starts while the master is down gets the topics from the slave."""
    pair = Pair(ctx, mode).join()
    pair.master.kill()
    pair.namesrv.kill()
    pair.namesrv.start()
    wait_for("the slave has a route", lambda: route_of(pair.namesrv) == {1: pair.slave.address})
    pair.master.start()
    wait_for("both have it", lambda: route_of(pair.namesrv) == {0: pair.master.address, 1: pair.slave.address})


@case("pause-refuses-no-later-send")
def pause_refuses_no_later_send(ctx):
    """The process stands still for 120 ms with 4,000 commits waiting. Sends that come afterwards have not waited."""
    broker = Broker(ctx, None, config={"threads": {"fast_failure": True}}).start()
    broker.create_topic(TOPIC)
    fields = {"consumerGroup": GROUP, "topic": TOPIC, "queueId": 0, "commitOffset": 0}
    commits = remoting.frame(remoting.UPDATE_OFFSET, fields, flag=ONEWAY, binary=True) * 4000
    with broker.client() as consumer, broker.client() as producer:
        for _ in range(5):
            consumer.socket.sendall(commits)  # lets the buffers of the socket grow
            assert consumer.call(remoting.QUERY_OFFSET, fields).code in (0, 22)
            broker.process.process.send_signal(signal.SIGSTOP)
            wake = threading.Timer(0.12, broker.thaw)
            wake.start()
            consumer.socket.sendall(commits)
            consumer.call(remoting.QUERY_OFFSET, fields)
            wake.join()
            for _ in range(90):
                began = time.monotonic()
                a = producer.send(TOPIC, b"fresh", 0)
                assert a.code == 0 or time.monotonic() - began > 0.19, a.remark


@case("correction-goes-back-to-the-stored-offset")
def correction_goes_back(ctx):
    """A Java consumer that is busy with offset 0 commits nothing with its pulls. Beyond the end, it is sent back
    there."""
    broker = Broker(ctx, None).start()
    broker.create_topic(TOPIC)
    Ledger(TOPIC, 1).fill(broker, 19)
    commit(broker, 0, 0)
    with broker.client() as c:
        a = c.pull(TOPIC, 0, 20, group=GROUP)
    assert (a.code, a.ext["nextBeginOffset"]) == (PULL_OFFSET_MOVED, "0")


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
