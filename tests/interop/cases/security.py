"""Unmodified clients, mqadmin and our SDK against servers with TLS, with access control and with both."""

import functools
import re
from pathlib import Path

from tests.harness.admin_tool import Admin
from tests.harness.clients import write_messages
from tests.harness.runner import case
from tests.harness.secured import ADMIN, APPLICATION, Secured
from tests.interop.lib import messages as msg

from .sdk import run_program

SETUPS = {
    "tls": dict(tls=True, acl=False, self_signed=True),
    "acl": dict(tls=False, acl=True),
    "both": dict(tls=True, acl=True),
}


def clusters(ctx):
    """A broker with TLS takes no plain text, so whatever works there was encrypted."""
    return {name: ctx.keep(Secured(ctx.temp(name), **setup)).start() for name, setup in SETUPS.items()}


class Visit:
    """What a client program does at one cluster: send; be refused without an account, with a wrong secret and without
    the right; consume."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.messages = [
            msg.Message("Orders", f"m{i}", spec, tags="Tag", keys=f"ключ-{i}")
            for i, spec in enumerate(("text:x", "rep:5000:1", "rnd:20000:2", f"rnd:{msg.MEBI}:3"))
        ]
        encrypted = {"namesrv": cluster.namesrv} | ({"tls": 1} if cluster.tls else {})
        signed = encrypted | ({"access": APPLICATION[0], "secret": APPLICATION[1]} if cluster.acl else {})
        refused = (
            [
                encrypted | {"topic": "Orders"},
                signed | {"topic": "Orders", "secret": "wrong-secret"},
                signed | {"topic": "Forbidden"},
            ]
            if cluster.acl
            else []
        )
        self.steps = [
            ("produce", signed | {"messages": write_messages(cluster.folder, self.messages)}),
            *(("produce", options) for options in refused),
            (
                "consume",
                signed
                | {"topic": "Orders", "group": "Billing", "expect": len(self.messages), "timeout": 90, "quiet": 0.2},
            ),
        ]

    def complaints(self, outputs):
        """outputs: the lines of each step."""
        sent, *refusals, consumed = outputs
        bad = [] if [line.get("status") for line in sent] == ["SEND_OK"] * len(self.messages) else [f"sent: {sent}"]
        bad += [
            f"not refused: {lines}" for lines in refusals if "AclException" not in str(lines) or "SEND_OK" in str(lines)
        ]
        return bad + msg.compare(self.messages, [line for line in consumed if "sha256" in line])


def java_client(ctx, name):
    """All steps in one JVM."""
    visits = {setup: Visit(cluster) for setup, cluster in clusters(ctx).items()}
    steps = [
        "\t".join([action, *(f"--{k}\t{v}" for k, v in options.items())])
        for visit in visits.values()
        for action, options in visit.steps
    ]
    run = ctx.client(name, "run", "unused", program="Steps", step=steps)
    run.wait(480)
    ends = [i for i, line in enumerate(run.lines) if line.get("event") == "step"]
    assert len(ends) == len(steps), run.describe()
    outputs = (
        [line for line in run.lines[begin + 1 : end] if "noise" not in line] for begin, end in zip([-1, *ends], ends)
    )
    for setup, visit in visits.items():
        ctx.sub(setup, visit.complaints([next(outputs) for _ in visit.steps]))


for java in ("java-4.9.8", "java-5.3.3"):

    @case(f"security-{java}", needs=(java,))
    def java_case(ctx, name=java):
        """The Java client with TLS, with an account and with both."""
        java_client(ctx, name)


@case("security-go", needs=("go",))
def go_client(ctx):
    """The Go client with TLS, with an account and with both."""
    for setup, cluster in clusters(ctx).items():
        visit, outputs = Visit(cluster), []
        for action, options in visit.steps:
            run = ctx.client("go", action, **options)
            run.wait(120)
            outputs.append(run.lines)
            cluster.wait_routed("Orders")
        ctx.sub(setup, visit.complaints(outputs))


@case("security-sdk")
def our_sdk(ctx):
    """Our SDK with TLS, with an account and with both: administration, sends, push and pull consumers."""
    for setup, cluster in clusters(ctx).items():

        def part(name, account):
            return run_program(ctx, cluster, "sdk_features", "--only", name, "--config", cluster.sdk_config(account))

        bad = [
            done.stdout[-900:]
            for done in (part("subscribe", ADMIN), part("pull_shared", ADMIN))
            if done.returncode != 0
        ]
        if cluster.acl:
            bad += [
                f"not refused: {done.stdout[-900:]}"
                for done in (part("subscribe", APPLICATION), part("subscribe", (ADMIN[0], "wrong-secret")))
                if done.returncode != 1 or "AclException" not in done.stdout
            ]
        ctx.sub(setup, bad)


@case("security-mqadmin", needs=("java",))
def admin_tool(ctx):
    """mqadmin 4.9.7 with TLS, with an account and with both, and its five commands for accounts."""
    started = clusters(ctx)

    @functools.cache
    def admin(account, tls):
        return ctx.keep(Admin(ctx.temp("home"), account=account, tls=tls))

    def check(name, cluster, account, arguments, pattern):
        output = admin(account if cluster.acl else None, cluster.tls).run(cluster.namesrv, *arguments.split())
        ctx.sub(name, [] if re.search(pattern, output, re.S) else [f"no {pattern!r} in: {output[-900:]}"])

    create = "updateTopic -c DefaultCluster -t Orders"
    check("no-administrator", started["acl"], APPLICATION, create, "AclException")
    for setup in ("tls", "acl"):
        check(setup, started[setup], ADMIN, create, "create topic to .* success")
        started[setup].wait_routed("Orders")
    both = started["both"]
    for arguments, pattern in (
        ("updateAclConfig -a newcomer -s newcomer-secret -t Orders=PUB -g Billing=SUB", "access config to .* success"),
        ("updateGlobalWhiteAddr -g 192.0.2.*", "addresses to .* success"),
        (f"deleteAccessConfig -a {APPLICATION[0]}", "account from .* success"),
        ("clusterAclConfigVersion", r"DefaultCluster\s+broker-t\s+" + re.escape(both.broker) + r"\s+\S+\s+[1-9]"),
        ("getAclConfig", rf"\A(?!.*{APPLICATION[0]}).*192\.0\.2\.\*.*newcomer.*Orders=PUB"),
    ):
        check(arguments.split()[0], both, ADMIN, arguments + " -c DefaultCluster", pattern)
    saved = Path(both.folder, "broker_acl.yml").read_text()
    assert "newcomer-secret" in saved and "192.0.2.*" in saved and APPLICATION[0] not in saved, saved
