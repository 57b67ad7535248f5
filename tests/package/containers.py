#!/usr/bin/env python3
"""The image, the Compose file and the Helm chart of the release in TENON_PACKAGES. Started by release.sh."""
import functools
import glob
import json
import os
import re
import shlex
import socket
import subprocess
import sys
import tempfile
import types

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

import harness  # noqa: E402
from audit import Ledger, Producer, audit  # noqa: E402
from harness import HANG, case, cluster, remoting, tool, wait_for  # noqa: E402
from kubernetes import DOMAIN, Cluster, responds  # noqa: E402
from pods import HOST, Forward, Machine, Sandbox, run, volume  # noqa: E402


def package(pattern):
    (path,) = glob.glob(os.path.join(os.environ["TENON_PACKAGES"], pattern))
    return path


@functools.cache
def machine():
    return Machine(tempfile.mkdtemp(), package("*.oci.tar"))


def eventually(*arguments):
    """The output of `tenon`, once it succeeds."""
    last = []

    def succeeds():
        last[:] = [tool(*arguments)]
        return last[0].returncode == 0
    try:
        wait_for("", succeeds, every=1)
    except (AssertionError, TimeoutError):
        raise AssertionError(f"tenon {shlex.join(arguments)}: {last[0].stderr}") from None
    return last[0].stdout


def round_trip(topic, *server):
    eventually("topic", "create", topic, *server)
    eventually("send", "--topic", topic, "--body", f"through {topic}", *server)
    wait_for("the message can be read", lambda: f"through {topic}" in eventually("peek", "--topic", topic, *server))


def route(namesrv, topic):
    with remoting.Client(namesrv, HANG) as c:
        answer = c.call(remoting.ROUTE, {"topic": topic})
    brokers = remoting.java_json(answer.body.decode())["brokerDatas"] if answer.code == 0 else []
    return {b["brokerName"]: {int(i): address for i, address in b["brokerAddrs"].items()} for b in brokers}


def raft_details(address):
    with remoting.Client(address, HANG) as c:
        return json.loads(c.call(9001).body)["details"]


def speaks_http2(address):
    with socket.create_connection(address, HANG) as s:
        s.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))
        return s.recv(9, socket.MSG_WAITALL)[3:4] == b"\x04"


@case("image")
def image(ctx):
    """The manual's line for `tenon dev`, reached only through its published ports."""
    m = machine()
    assert os.path.getsize(package("*.oci.tar")) < 40 << 20 and m.config["User"] == "10911:10911"
    assert m.config["Labels"]["org.opencontainers.image.version"] in run(*m.buildah, "run", "--isolation", "chroot", m.container, "tenon", "--version")
    assert os.stat(f"{m.root}/var/lib/tenon").st_uid == 10911
    with open(os.path.join(cluster.ROOT, "docs", "containers.md")) as f:
        line = re.search(r"^docker run .*? tenon dev .*?$", f.read().replace("\\\n", ""), re.MULTILINE)[0]
    box, folder = Sandbox(m), ctx.temp("dev")
    box.start(f"{folder}/dev.log", shlex.split(line[line.index(" tenon dev "):]), mounts={"/var/lib/tenon": volume(f"{folder}/data"), "/tmp": volume(f"{folder}/tmp")})
    ctx.keep(box)
    for published, port in re.findall(r"-p 127.0.0.1:(\d+):(\d+)", line):
        ctx.keep(Forward(("127.0.0.1", int(published)), lambda port=port: [(box.ip, int(port))]))
    round_trip("Hello")
    assert route("127.0.0.1:9876", "Hello") == {"broker-a": {0: "127.0.0.1:10911"}}
    assert responds("127.0.0.1", 5557, "/") and speaks_http2(("127.0.0.1", 8081))


@case("compose")
def compose(ctx):
    """Commands, environment, ports and health checks as `docker compose config` reads them."""
    m, folder = machine(), ctx.temp("compose")
    file = os.path.join(cluster.ROOT, "configs", "compose.yaml")
    services = json.loads(run("docker-compose", "-f", file, "config", "--format", "json", env=dict(os.environ, TENON_IMAGE="tenon")))["services"]
    boxes = {name: Sandbox(m) for name in services}
    m.resolve({name: [box.ip] for name, box in boxes.items()})
    for name, service in services.items():
        mounts = {v["target"]: volume(f"{folder}/{v['source']}") for v in service.get("volumes", [])}
        boxes[name].start(f"{folder}/{name}.log", service["command"], service["environment"], {"/tmp": volume(f"{folder}/tmp-{name}"), **mounts})
        ctx.keep(boxes[name])
        for port in service["ports"]:
            ctx.keep(Forward((port["host_ip"], int(port["published"])), lambda target=(boxes[name].ip, port["target"]): [target]))
    for name, service in services.items():
        if check := service.get("healthcheck"):
            argv = boxes[name].argv(check["test"][1:])
            wait_for(f"{name} is healthy", lambda argv=argv: subprocess.run(argv, capture_output=True, check=False).returncode == 0, every=1)
    round_trip("Hello")
    published = {f"127.0.0.1:109{i}1" for i in "123"}
    wait_for("the route has the published ports", lambda: set(route("127.0.0.1:9876", "Hello")["broker-a"].values()) == published)
    leader = route("namesrv:9876", "Hello")["broker-a"][0]
    boxes[leader.split(":")[0]].stop()
    round_trip("WithoutLeader")


def install(kubernetes, *settings):
    settings = ("namesrv.minReadySeconds=5", "broker.minReadySeconds=2", *settings)
    kubernetes.tool("helm", "upgrade", "--install", "t", package("tenon-*.tgz"), *(f"--set={setting}" for setting in settings))
    kubernetes.wait_rolled_out()


@case("chart")
def chart(ctx):
    """Install; then, under load, a rolling upgrade, one more group and the loss of the first pod's volume."""
    k = Cluster(ctx, machine())
    namesrv, group = f"t-namesrv.{DOMAIN}:9876", f"t-broker-a.{DOMAIN}:10911"
    outside = ("outside.enabled=true", f"outside.host={HOST}", "groups[0].name=broker-a", "groups[0].outsidePort=30911")
    install(k, *outside)
    round_trip("Inside", "--namesrv", namesrv)
    round_trip("Outside", "--namesrv", f"{HOST}:30876")
    wait_for("inside clients get the Service", lambda: route(namesrv, "Inside").get("broker-a", {}).get(0) == group)
    wait_for("outside clients get the node port", lambda: route(f"{HOST}:30876", "Inside") == {"broker-a": {0: f"{HOST}:30911"}})
    assert speaks_http2((f"t-grpc.{DOMAIN}", 8081)) and speaks_http2((HOST, 30081))
    assert all(responds(pod.ip, pod.port("http"), "/metrics") for pod in k.pods.values())
    wait_for("one pod of each set may be evicted", lambda: k.tool("kubectl", "get", "pdb", "-o", "jsonpath={.items[*].status.disruptionsAllowed}") == "1 1", every=1)

    ledger = Ledger("Orders")
    eventually("topic", "create", "Orders", "--namesrv", namesrv)
    producer = Producer(ctx, ledger, lambda: group, pause=0.05)
    ledger.wait_for_more(20)
    before = set(k.pods)
    upgraded = (*outside, "broker.env.TENON_RETENTION__FILE_RESERVED_HOURS=24", "namesrv.env.TENON_LOG__FORMAT=json")
    install(k, *upgraded)
    assert not before & set(k.pods), "every pod must be new"
    # This producer repeats nothing, so it loses a send whenever the pod that it is connected to stops.
    assert len(ledger.acknowledged()) > 0.9 * len(ledger.receipts), (len(ledger.acknowledged()), len(ledger.receipts))
    ledger.wait_for_more(20)

    before = set(k.pods)
    install(k, *upgraded, "groups[1].name=broker-b", "groups[1].outsidePort=30912")
    assert before < set(k.pods), "the running pods must stay"
    wait_for("a topic gets both groups", lambda: eventually("topic", "create", "Wide", "--namesrv", namesrv) and len(route(namesrv, "Wide")) == 2, every=1)

    k.tool("kubectl", "delete", "pvc/data-t-broker-a-0", "pod/t-broker-a-0", "--wait=false")
    wait_for("the pod is back as a new voter", lambda: raft_details(f"{k.pod('t-broker-a-1').ip}:10911")["voters"] == "2,3,101", 5 * HANG, every=1)
    k.wait_rolled_out()
    ledger.wait_for_more(20)
    producer.stop()
    for ordinal in range(3):
        audit(ledger, types.SimpleNamespace(address=f"{k.pod(f't-broker-a-{ordinal}').ip}:10911"))


@case("chart-secured")
def secured(ctx):
    """TLS and accounts from Secrets, with the names that the manual asks for in the certificate."""
    k, d = Cluster(ctx, machine()), ctx.temp("secrets")
    names = ",".join(f"DNS:{name}" for name in (f"*.{DOMAIN}", f"*.t-broker-a-pods.{DOMAIN}"))
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=ca", "-keyout", f"{d}/ca.key", "-out", f"{d}/ca.crt")
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=tenon", "-CA", f"{d}/ca.crt", "-CAkey", f"{d}/ca.key",
        "-addext", f"subjectAltName={names}", "-addext", "basicConstraints=CA:FALSE", "-keyout", f"{d}/tls.key", "-out", f"{d}/tls.crt")
    k.tool("kubectl", "create", "secret", "generic", "tls", *(f"--from-file={d}/{name}" for name in ("ca.crt", "tls.crt", "tls.key")))
    k.tool("kubectl", "create", "secret", "generic", "accounts", "--from-literal=accessKey=operator", "--from-literal=secretKey=123456789",
           "--from-literal=plain_acl.yml=accounts:\n- {accessKey: operator, secretKey: 123456789, admin: true}\n")
    install(k, "tls.secretName=tls", "accounts.secretName=accounts")
    server, tls = ("--namesrv", f"t-namesrv.{DOMAIN}:9876"), ("--tls-ca", f"{d}/ca.crt")
    account = ("--access-key", "operator", "--secret-key", "123456789")
    round_trip("Secured", *server, *tls, *account)
    for incomplete in (tls, account):
        assert tool("send", "--topic", "Secured", "--body", "x", *server, *incomplete).returncode != 0
    with open(os.path.join(cluster.ROOT, "docs", "kubernetes.md")) as manual:
        script = re.search(r"kubectl exec mq-broker-a-0 -- sh -c '([^']*)'", manual.read())[1]
    assert "leader" in k.pod("t-broker-a-0").execute("sh", "-c", script)


@case("chart-values")
def values(_):
    def render(*settings):
        return subprocess.run(["helm", "template", "t", package("tenon-*.tgz"), *(f"--set={s}" for s in settings)], capture_output=True, text=True, timeout=HANG, check=False)
    outside, two = ["outside.enabled=true", "outside.host=h"], ["groups[0].name=a", "groups[1].name=b", "broker.outsidePort=30911"]
    for misspelt in ("broker.replica", "broker.storage.class", "outside.enable", "image.repo", "metrics.podmonitor", "namesrv.replica", "grpc.enable"):
        result = render(f"{misspelt}=1")
        assert result.returncode != 0 and misspelt.split(".")[-1] in result.stderr, (misspelt, result.stderr)
    for settings, words in ((["accounts.secretName=a"], "needs tls.secretName"), (["broker.replicas=2"], "replicas"), (["tls.secret=a"], "secret"),
                            (["groups[0].name=a", "groups[1].name=a"], "repeated"), (["groups[0].name=" + "a" * 50], "longer than"),
                            (["outside.enabled=true", "broker.outsidePort=30911"], "outside.host"), (outside, "outsidePort"),
                            (["groups[0].name=a", "groups[0].replica=5"], "replica"), (["groups[0].name=a-pods"], "reserved"), (["console.enabled=no"], "boolean"),
                            (["outside.host=h:30876"], "host"), (["outside.host=::1"], "host"), (["broker.storage.size=20GB"], "size"), (["image.pullSecrets={a}"], "pullSecrets"),
                            (outside + two, "port 30911, which is taken"), ([*outside, "broker.outsidePort=30876"], "port 30876, which is taken"),
                            ([*outside, *two, "outside.type=LoadBalancer"], "port 30911 of h, which is taken")):
        result = render(*settings)
        assert result.returncode != 0 and words in result.stderr, (settings, result.stderr)
    for empty in ("cluster=", "clusterDomain=", *(f"{key}=null" for key in (
            "cluster", "clusterDomain", "console", "console.enabled", "image.repository", "namesrv.replicas", "broker.replicas", "broker.storage.size", "outside.type"))):
        result = render(empty)
        assert result.returncode != 0 and "schema" in result.stderr and re.split("[.=]", empty)[-2] in result.stderr, (empty, result.stderr)
    assert render("broker.podAnnotations=null").returncode == 0
    assert "needs tls.secretName" in render("console.requireTls=true").stderr and "require_tls" not in render("tls.secretName=a").stdout
    assert re.search(r'require_tls = true\s+options.hosts = \["t-broker-a-0[-.a-z]*",', render("console.requireTls=true", "tls.secretName=a").stdout)
    assert '"[::1]:30911"' in render(*outside, *two, "outside.type=LoadBalancer", "groups[1].outsideHost=[::1]").stdout
    assert render("metrics.podMonitor=true", "metrics.labels.release=p").stdout.count("kind: PodMonitor") == 2


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
