"""Servers for gRPC clients: Tenon, RocketMQ 5.5.0 with its proxy, and that proxy before Tenon."""

import functools
import json
import os
import shutil
import subprocess
from pathlib import Path

from tests.harness import Broker, NameServer, clients, cluster, merged, remoting, topic_fields
from tests.harness.certificates import authority, issue
from tests.harness.cluster import free_port, wait_for
from tests.harness.guarded import signed
from tests.harness.proxy import Proxy as Cable  # noqa: F401
from tests.harness.raft_group import Group
from tests.harness.remoting import CREATE_ACL, CREATE_USER, UPDATE_GROUP, UPDATE_TOPIC
from tests.harness.secured import ACCOUNTS, ADMIN, APPLICATION
from tests.interop.lib import grpc_driver

VERSION = "5.5.0"
RETRIES, BACK_OFF = 2, 2  # of every group; seconds
ISOLATED = "TENON_LOOPBACK_ONLY"


class Site:
    """endpoints: what gRPC clients are given. masters: remoting addresses that administer the broker groups."""

    ca = admin = None
    java_broker = java_proxy = False

    def __init__(self, endpoints, namesrv, masters):
        self.endpoints, self.namesrv, self.masters = endpoints, namesrv, masters

    def administer(self, code, fields, body=b""):
        for master in self.masters:
            with remoting.Client(master) as c:
                answer = c.call(code, signed(self.admin, fields, body) if self.admin else fields, body)
                assert answer.code == 0, f"request {code}: {answer.code} {answer.remark}"

    def create_topic(self, name, kind=None, queues=4):
        self.administer(
            UPDATE_TOPIC,
            topic_fields(name, queues) | ({"attributes": f"+message.type={kind}"} if kind else {}),
        )
        with remoting.Client(self.namesrv) as c:
            wait_for(
                f"the route of {name}", lambda: len((c.route(name) or {}).get("queueDatas", ())) == len(self.masters)
            )
        return name

    def create_group(self, name, fifo=False, lite_parent=None, exponential=False):
        policy = (
            {
                "type": "EXPONENTIAL",
                "exponentialRetryPolicy": {"initial": BACK_OFF * 1000, "max": BACK_OFF * 1000, "multiplier": 1},
            }
            if exponential
            else {"type": "CUSTOMIZED", "customizedRetryPolicy": {"next": [BACK_OFF * 1000] * 18}}
        )
        group = {
            "groupName": name,
            "consumeMessageOrderly": fifo,
            "retryMaxTimes": RETRIES,
            "groupRetryPolicy": policy,
            "attributes": {"+lite.bind.topic": lite_parent} if lite_parent else {},
        }
        self.administer(UPDATE_GROUP, {}, json.dumps(group).encode())
        return name

    def stored(self, topic):
        """For each broker group that has the topic, its records."""
        with remoting.Client(self.namesrv) as c:
            route = c.route(topic) or {"brokerDatas": [], "queueDatas": []}
        queues, found = {data["brokerName"]: data["readQueueNums"] for data in route["queueDatas"]}, []
        for data in route["brokerDatas"]:
            with remoting.Client(data["brokerAddrs"]["0"]) as c:
                found.append(
                    [record for queue in range(queues[data["brokerName"]]) for record in c.read_queue(topic, queue)]
                )
        return found


def broker_config(port=None, name="broker-a"):
    config = {
        "broker": {"name": name},
        "send": {"message_max_bytes": "4MiB"},
        "storage": {"options": {"commitlog_file": "64MiB", "multi_dispatch": True}},
        "topics": {"property_filter": True},
        "timer": {"recall_message": True},
        "txn_check": {
            "plugin": "tenon.txn.default",
            "options": {"interval": "1s", "timeout": "2s", "max_checks": 1000},
        },
    }
    return config | (
        {"service": [{"plugin": "tenon.service.grpc", "options": {"listen": f"127.0.0.1:{port}"}}]} if port else {}
    )


def tenon(ctx, groups=1, grpc=True, **sections):
    """Lone brokers, with these further sections; the endpoint is that of the first."""
    namesrv, port = NameServer(ctx).start(), free_port()
    brokers = [
        Broker(ctx, namesrv, config=broker_config(port if grpc and i == 0 else None, f"broker-{i}") | sections).start()
        for i in range(groups)
    ]
    return Site(f"127.0.0.1:{port}", namesrv.address, [broker.address for broker in brokers])


def tenon_secured(ctx):
    """With accounts, and a certificate of the authority site.ca."""
    folder, namesrv, port = ctx.temp("secrets"), NameServer(ctx).start(), free_port()
    ca = authority(folder)
    identity = issue(folder, "broker", ca)
    Path(folder, "acl.yml").write_text(ACCOUNTS)
    security = {
        "tls": {"mode": "permissive", "certificate": identity.certificate, "key": identity.key},
        "peer": {"access_key": ADMIN[0], "secret_key": ADMIN[1]},
        "interceptor": [{"plugin": "tenon.auth.acl", "options": {"file": f"{folder}/acl.yml"}}],
    }
    site = Site(
        f"127.0.0.1:{port}",
        namesrv.address,
        [Broker(ctx, namesrv, config=broker_config(port) | security).start().address],
    )
    site.ca, site.admin = ca.certificate, ADMIN
    site.create_topic("Forbidden")
    return site


def tenon_raft(ctx):
    """site.group is a Raft group, and site.ports the gRPC port of each node. The endpoints name all, the leader
    first."""
    group = Group(ctx, config=broker_config(), election_timeout="3s")
    ports = {i: free_port() for i in group.nodes}
    for i, port in ports.items():
        group[i].config = merged(group[i].config, broker_config(port))
    group.form().wait_routed()
    leader = group.leader()
    site = Site(
        ";".join(f"127.0.0.1:{ports[i]}" for i in (leader, *group.followers())),
        group.namesrv.address,
        [group[leader].address],
    )
    site.group, site.ports = group, ports
    return site


@functools.cache
def proxy_jars():
    done = subprocess.run(
        [os.path.join(cluster.HERE, "java_cluster.sh"), "jars"],
        env=dict(os.environ, ROCKETMQ_VERSION=VERSION, WITH_PROXY="1"),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, f"the jars of the proxy cannot be had: {done.stderr[-2000:]}"
    return os.path.join(done.stdout.strip(), "*")


class Proxy:
    """The official proxy in cluster mode, or with broker, the lines of a broker.conf, in local mode."""

    JVM = ("-Xms256m", "-Xmx768m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", cluster.JAVA_CONNECT)

    def __init__(self, folder, namesrv, broker=None, jvm=JVM, **settings):
        assert os.environ.get(ISOLATED), "the proxy listens on every interface, so it runs only in a network namespace"
        port = free_port()
        self.address = f"127.0.0.1:{port}"
        Path(folder, "conf").mkdir()
        for part in ("proxy", "broker"):
            Path(folder, "conf", f"rmq.{part}.logback.xml").write_text("<configuration/>")
        Path(folder, "proxy.json").write_text(
            json.dumps(
                {
                    "proxyMode": "LOCAL" if broker else "CLUSTER",
                    "grpcServerPort": port,
                    "remotingListenPort": free_port(),
                    "namesrvAddr": namesrv,
                    "rocketMQClusterName": "DefaultCluster",
                    "localServeAddr": "127.0.0.1",
                    "remotingAccessAddr": "127.0.0.1",
                    **settings,
                }
            )
        )
        opens = [
            f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in ("java.nio", "sun.nio.ch", "jdk.internal.ref")
        ]
        argv = [
            "java",
            *jvm,
            *opens,
            f"-Duser.home={folder}",
            "-cp",
            proxy_jars(),
            "org.apache.rocketmq.proxy.ProxyStartup",
            "-pc",
            f"{folder}/proxy.json",
        ]
        if broker:
            Path(folder, "broker.conf").write_text("\n".join(broker))
            argv += ["-bc", f"{folder}/broker.conf"]
        self.process = cluster.Process(
            argv,
            f"{folder}/proxy.log",
            "startup successfully",
            3 * cluster.PATIENCE,
            dict(os.environ, ROCKETMQ_HOME=folder),
        )

    def stop(self):
        self.process.kill()


def behind_proxy(ctx, site):
    site.endpoints = ctx.keep(Proxy(ctx.temp("proxy"), site.namesrv, useEndpointPortFromRequest=True)).address
    site.java_proxy = True
    return site


def java(ctx):
    """With the proxy in cluster mode: local mode has no lite topics, and drops acknowledgements after a change of the
    invisible time."""
    settings = (
        "enablePropertyFilter=true",
        "recallMessageEnable=true",
        "enableLmq=true",
        "enableMultiDispatch=true",
        "transactionTimeOut=2000",
        "transactionCheckInterval=2000",
        "transactionCheckMax=1000",
    )
    broker = ctx.keep(cluster.Java(ctx.temp("java"), VERSION, settings=settings).start())
    site = Site(None, broker.namesrv, [broker.broker])
    site.java_broker = True
    return behind_proxy(ctx, site)


def local_broker(folder: str, namesrv: str, port: int) -> list[str]:
    """The broker.conf of a proxy in local mode."""
    return [
        "brokerClusterName=DefaultCluster",
        "brokerName=broker-a",
        "brokerIP1=127.0.0.1",
        "brokerIP2=127.0.0.1",
        f"listenPort={port}",
        f"haListenPort={port + 1}",
        f"namesrvAddr={namesrv}",
        f"storePathRootDir={folder}/store",
        "brokerFastFailureEnable=false",
        "osPageCacheBusyTimeOutMills=60000",
    ]


def java_local(ctx, *lines, jvm=Proxy.JVM, **settings):
    """Broker and proxy in one process, site.proxy. lines: for its broker.conf."""
    namesrv, folder, port = (
        ctx.keep(cluster.JavaNameServer(ctx.temp("namesrv"), VERSION)).namesrv,
        ctx.temp("java"),
        free_port(),
    )
    proxy = ctx.keep(Proxy(folder, namesrv, [*local_broker(folder, namesrv, port), *lines], jvm, **settings))
    site = Site(proxy.address, namesrv, [f"127.0.0.1:{port}"])
    site.proxy, site.java_broker, site.java_proxy = proxy, True, True
    return site


def java_secured(ctx):
    """The accounts and the certificate of tenon_secured."""
    folder = ctx.temp("secrets")
    ca = authority(folder)
    identity = issue(folder, "proxy", ca)
    checks = {
        "authenticationEnabled": "true",
        "authorizationEnabled": "true",
        "authenticationMetadataProvider": (
            "org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider"
        ),
        "authorizationMetadataProvider": (
            "org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider"
        ),
    }
    through_broker = {
        "authenticationEnabled": True,
        "authorizationEnabled": True,
        "authenticationMetadataProvider": "org.apache.rocketmq.proxy.auth.ProxyAuthenticationMetadataProvider",
        "authorizationMetadataProvider": "org.apache.rocketmq.proxy.auth.ProxyAuthorizationMetadataProvider",
    }
    site = java_local(
        ctx,
        *(f"{key}={value}" for key, value in checks.items()),
        "initAuthenticationUser=" + json.dumps({"username": ADMIN[0], "password": ADMIN[1]}),
        "innerClientAuthenticationCredentials=" + json.dumps({"accessKey": ADMIN[0], "secretKey": ADMIN[1]}),
        tlsTestModeEnable=False,
        tlsCertPath=identity.certificate,
        tlsKeyPath=identity.key,
        **through_broker,
    )
    site.ca, site.admin = ca.certificate, ADMIN
    site.create_topic("Forbidden")
    user = {"username": APPLICATION[0], "password": APPLICATION[1], "userType": "Normal"}
    site.administer(CREATE_USER, {"username": APPLICATION[0]}, json.dumps(user).encode())
    entries = [
        {"resource": resource, "actions": ["Pub", "Sub"], "decision": decision}
        for resource, decision in (("Topic:*", "Allow"), ("Group:*", "Allow"), ("Topic:Forbidden", "Deny"))
    ]
    subject = {"subject": "User:" + APPLICATION[0]}
    site.administer(
        CREATE_ACL, subject, json.dumps(subject | {"policies": [{"policyType": "Custom", "entries": entries}]}).encode()
    )
    return site


def without_network(argv, **options):
    """Runs a program in a namespace whose only interface is loopback, after fetching what it cannot get there."""
    if (
        not shutil.which("ip")
        or subprocess.run(["unshare", "-rn", "true"], capture_output=True, check=False).returncode != 0
    ):
        raise clients.Missing(
            "RocketMQ's proxy is only run in a network namespace, and none can be made (unshare -rn, and ip of "
            "iproute2)"
        )
    proxy_jars()
    cluster.peer_jars(VERSION)
    for language in grpc_driver.LANGUAGES:
        grpc_driver.command(language)
    return subprocess.run(
        ["unshare", "-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "-", *argv],
        env={**os.environ, ISOLATED: "1"},
        check=False,
        **options,
    )
