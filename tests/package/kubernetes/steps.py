"""What operators and failures do to an installation under load. Each step leaves it whole, so any of them can be left
out."""

import contextlib
import re
import time
from pathlib import Path

from tests.harness import HANG, wait_for
from tests.package.kubernetes.load import DEFINITIONS, TOPICS
from tests.package.pods import run
from tests.package.probes import responds, route

BROKERS = [f"mq-broker-a-{i}" for i in range(3)]


def drain(mq, _):
    """Every pod is evicted as soon as its budget allows. The node is not cordoned, since there is no other."""
    left, before = [*BROKERS, "mq-namesrv-0", "mq-namesrv-1"], mq.uids()

    def evicted():
        left[:] = [pod for pod in left if not mq.evict(pod)]
        return not left

    wait_for("all pods are evicted", evicted, 5 * HANG, every=4)
    mq.wait_rolled_out()
    assert not before & mq.uids()


def setting(mq, _):
    before = mq.uids()
    mq.upgrade("broker.env.TENON_RETENTION__FILE_RESERVED_HOURS=24", "namesrv.env.TENON_LOG__FORMAT=json")
    assert not before & mq.uids()


def two_killed(mq, _):
    """The leader and a follower are deleted by force."""
    pods = sorted(BROKERS, key=lambda pod: mq.raft(pod)["state"] != "leader")[:2]
    began = time.monotonic()
    mq.kubectl("delete", "pod", "--force", "--grace-period=0", *pods)
    for pod in pods:
        ip = wait_for(
            f"{pod} runs", lambda pod=pod: mq.items("pods").get(pod, {}).get("status", {}).get("podIP"), every=1
        )
        wait_for(f"{pod} is in sync", lambda ip=ip: responds(ip, 5557, "/readyz"), every=0.3)
    seconds = time.monotonic() - began
    assert seconds < 25, f"{seconds:.0f} s: they seem to wait for the 30 s of DNS"
    mq.wait_rolled_out()
    return f"in sync after {seconds:.0f} s"


@contextlib.contextmanager
def first_pod_down(mq):
    """It finds no node to run on."""
    run("kubectl", "cordon", "node")
    try:
        mq.kubectl("delete", "pod", BROKERS[0])
        yield
    finally:
        run("kubectl", "uncordon", "node")


def one_down(mq, load):
    """Helm refuses to begin a rollout; in one that begins without Helm, the last pod stays until the first is back."""
    with first_pod_down(mq):
        refused = mq.helm("broker.podAnnotations.step=one-down")
        assert refused.returncode != 0 and f"{BROKERS[0]} is not ready" in refused.stderr, refused.stderr
        mq.upgrade("metrics.labels.restarts=nothing", wait=False)
        mq.upgrade("broker.podAnnotations.step=one-down", "broker.updateStrategy=OnDelete", wait=False)
        load.wait_flowing()
        assert not any("deletionTimestamp" in pod["metadata"] for pod in mq.items("pods").values())
        mq.kubectl(
            "patch",
            "statefulset",
            "mq-broker-a",
            "-p",
            '{"spec": {"updateStrategy": {"type": "RollingUpdate"}}}',
            "--field-manager=helm",
        )
        wait_for("the last pod waits", lambda: "has no majority" in mq.logs()[BROKERS[2]], every=1)
        time.sleep(45)  # longer than a broker lingers by itself
        load.wait_flowing()
        assert responds(mq.ip(BROKERS[2]), 5557, "/readyz")
    mq.wait_rolled_out()
    mq.upgrade("broker.updateStrategy=RollingUpdate")


def lost_volume(mq, _):
    mq.kubectl("delete", f"pvc/data-{BROKERS[0]}", f"pod/{BROKERS[0]}", "--wait=false")
    wait_for("the pod is back as a new voter", lambda: mq.raft(BROKERS[1])["voters"] == "2,3,101", 3 * HANG, every=3)
    mq.wait_rolled_out()


def larger_volumes(mq, _):
    before = mq.uids()
    for command in re.findall(r"kubectl .* patch pvc .*", mq.upgrade("broker.storage.size=30.5Gi")):
        run("sh", "-c", command)
    assert {mq.items("pvc")[f"data-{pod}"]["spec"]["resources"]["requests"]["storage"] for pod in BROKERS} == {
        "31232Mi"
    }
    assert "patch pvc" not in mq.upgrade()
    mq.kubectl("delete", "statefulset", "mq-broker-a", "--cascade=orphan")
    mq.upgrade("broker.storage.size=19Gi")
    assert (
        mq.items("statefulsets")["mq-broker-a"]["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"][
            "storage"
        ]
        == "19Gi"
    )
    assert before == mq.uids()


def second_group(mq, load):
    """A broker group is added, gets the topics from the definitions and messages from both clients, is drained and
    removed."""
    before, file = mq.uids(), Path(mq.folder, "definitions.toml")
    file.write_text(DEFINITIONS)
    mq.upgrade("groups[0].name=broker-a", "groups[1].name=broker-b", f"--set-file=definitions.file={file}")
    for topic in TOPICS:
        wait_for(f"{topic} has both broker groups", lambda topic=topic: len(route(mq.namesrv, topic)) == 2, every=1)
    for topic in ("Java", "Grpc"):  # the keys of the ordered topic all select queues of broker-a
        wait_for(
            f"broker-b has messages of {topic}",
            lambda topic=topic: load.stored(f"mq-broker-b.{mq.domain}:10911", topic),
            every=2,
        )
    mq.tool("broker", "drain", "broker-b", "--wait", "6m")
    mq.upgrade("groups[0].name=broker-a", "definitions.file=")
    wait_for("only the first pods are left", lambda: mq.uids() == before, every=4)


STEPS = {
    step.__name__.replace("_", "-"): step
    for step in (drain, setting, two_killed, one_down, lost_volume, larger_volumes, second_group)
}
