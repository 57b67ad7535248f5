"""The archive's S3 back end, in a build with TENON_S3. Every endpoint is on loopback, and no case asks a metadata
service."""

import base64
import hashlib
import os
import random
import subprocess
import sys
import time
from pathlib import Path

from tests import harness
from tests.cluster.archive.s3_servers import BUCKET, KEYS, Mock, Seaweed, error, freeze, hang_up, respond
from tests.harness import HANG, Broker, case, cluster, merged, wait_for
from tests.harness.archive_site import LONG, expire, fails_with, report, set_topic
from tests.harness.audit import audit
from tests.harness.pair import EXPIRING, TOPIC, succeeds
from tests.harness.raft_group import STEADY, Group

LOCATION = f"s3://{BUCKET}/some/prefix"


class Probe:
    """bucket_probe.cpp, without this machine's environment."""

    def __init__(self, ctx, server, env=None, **options):
        options = {"location": LOCATION, "endpoint": server.endpoint, **KEYS, **options}
        self.file = Path(ctx.temp("probe"), "object")
        self.process = subprocess.Popen(
            [Path(cluster.BIN).parent / "tests/bucket_probe", *(f"{k}={v}" for k, v in options.items())],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=env or {},
        )
        ctx.keep(self)
        self.opened = self.outcome()

    def start(self, *words):
        print(*words, file=self.process.stdin, flush=True)
        return self

    def outcome(self):
        return self.process.stdout.readline().strip()

    def put(self, name, content=b"x"):
        self.file.write_bytes(content)
        return self.start("put", name, self.file).outcome()

    def get(self, name, at=0, count=4):
        outcome = self.start("get", name, self.file, at, count).outcome()
        return self.file.read_bytes() if outcome == "ok" else outcome

    def list(self, prefix):
        status, *rest = self.start("list", prefix).outcome().split()
        assert status == "ok", rest
        return {name: (int(size), int(ms)) for name, size, ms in (one.split(":") for one in rest)}

    def stop(self):
        self.process.communicate(timeout=HANG)
        assert self.process.returncode == 0


def says(outcome, *words):
    assert isinstance(outcome, str) and all(word in outcome for word in words) and KEYS["secret_key"] not in outcome, (
        outcome
    )


@case("seaweed-objects")
def objects(ctx):
    """The bucket's contract on a real server, with an object of full size."""
    server = Seaweed(ctx).start()
    probe, large = Probe(ctx, server), random.Random(1).randbytes(70 << 20)
    for name, content in (("v1/a/large", large), ("v1/a/deep/empty", b""), ("v1/ab/other", b"1234")):
        assert (outcome := probe.put(name, content)) == "ok", outcome
    for at, count in ((0, 1), (12345, 9 << 20), (len(large) - 7, 7)):
        assert probe.get("v1/a/large", at, count) == large[at : at + count]
    says(probe.get("v1/ab/other", 2, 3), "corrupt")
    says(probe.get("v1/ab/other", 9, 1), "corrupt")
    listed = probe.list("v1/a/")
    assert {name: size for name, (size, _) in listed.items()} == {"v1/a/large": len(large), "v1/a/deep/empty": 0}
    assert abs(listed["v1/a/large"][1] / 1000 - time.time()) < 3600
    assert list(Probe(ctx, server, location=f"s3://{BUCKET}/").list("some/prefix/v1/ab/")) == [
        "some/prefix/v1/ab/other"
    ]
    says(Probe(ctx, server, secret_key="wrong").put("a"), "denied", "SignatureDoesNotMatch")
    for _ in range(2):
        assert probe.start("remove", "v1/ab/other").outcome() == "ok"
    says(probe.get("v1/ab/other"), "not_found")
    assert probe.list("v2/") == {}


@case("seaweed-archive")
def archive(ctx):
    """A Raft group archives, takes sends while the server is frozen, loses its leader, and is at last restored from the
    bucket."""
    server = Seaweed(ctx).start()
    options = {"location": LOCATION, "endpoint": server.endpoint, "upload_every": "300ms", **KEYS}
    config = merged(EXPIRING, {"storage_wrapper": [{"plugin": "tenon.archive", "options": options}]})
    group = Group(ctx, config=config, **STEADY).form()
    leader = group[group.leader()]
    wait_for("the attribute is accepted", lambda: set_topic(leader, LONG).code == 0, every=0.3)
    group.fill(100)
    expire(leader, *(group[i] for i in group.followers()))
    server.freeze()
    group.fill(100)
    with leader.client() as c:
        fails_with(c.pull(TOPIC, 0, 0), "no response")
    wait_for("the failing upload is reported", lambda: "no response" in report(leader)["problem"], every=0.5)
    leader.kill()
    server.thaw()
    leader = group[group.leader()]
    expire(leader, *(group[i] for i in group.followers()))
    audit(group.ledger, leader)
    for node in group.nodes.values():
        node.stop()
        assert KEYS["secret_key"] not in node.output()
    restored = Broker(ctx, None, config=config)
    for command in (["check"], ["restore", "--store", restored.store]):
        succeeds(
            subprocess.run(
                [f"{cluster.BIN}/tenon", "archive", *command, "--from", LOCATION, "--endpoint", server.endpoint],
                env={"AWS_ACCESS_KEY_ID": KEYS["access_key"], "AWS_SECRET_ACCESS_KEY": KEYS["secret_key"]},
                capture_output=True,
                text=True,
                timeout=HANG,
                check=False,
            )
        )
    restored.start()
    wait_for("it has read the catalog", lambda: report(restored).get("archivedBytes"))
    audit(group.ledger, restored)


@case("options")
def options(ctx):
    """Wrong ones are named; right ones cause no request or thread."""
    mock = Mock(ctx)
    for wrong, words in (
        ({"access_key": "", "secret_key": ""}, "S3 needs access_key"),
        ({"secret_key": ""}, "S3 needs access_key"),
        ({"credentials": "other"}, "credentials must be"),
        ({"access_key": "key\n"}, "line break"),
        ({"region": "a/b"}, "region"),
        *(({"location": one}, "location") for one in ("s3://", "s3:///a", "s3://a//b", "s3://a/../b", "s3://a b")),
        *(({"endpoint": one}, "endpoint") for one in (mock.endpoint[7:], "http://", mock.endpoint + "/path")),
    ):
        says(Probe(ctx, mock, **wrong).opened, "invalid", words)
    probe = Probe(ctx, mock)
    assert (probe.opened, mock.seen, len(os.listdir(f"/proc/{probe.process.pid}/task"))) == ("ok", [], 1)


@case("addressing")
def addressing(ctx):
    """Keys, region and proxy come from the environment; the bucket is in the host's name or in the path. The mock is
    its own proxy."""
    mock = Mock(ctx)
    host = f"localhost:{mock.server_port}"
    env = {
        "AWS_ACCESS_KEY_ID": "id",
        "AWS_SECRET_ACCESS_KEY": "s",
        "AWS_SESSION_TOKEN": "token",
        "AWS_REGION": "north",
        "http_proxy": mock.endpoint,
    }
    for more, base in (({}, f"{BUCKET}.{host}"), ({"path_style": "true"}, f"{host}/{BUCKET}")):
        assert Probe(ctx, mock, env, endpoint=f"http://{host}/", access_key="", secret_key="", **more).put("a") == "ok"
        request = mock.seen.pop()
        assert (request.path, request.headers["x-amz-security-token"]) == (f"http://{base}/some/prefix/a", "token")
        says(request.headers["Authorization"], "Credential=id/", "/north/s3/")
        assert "If-None-Match" not in request.headers


@case("checksum-header")
def checksum_header(ctx):
    """Object Lock demands it. A server that rejects it gets none from then on, until it demands one."""
    mock = Mock(ctx)
    probe, digest = Probe(ctx, mock), base64.b64encode(hashlib.sha256(b"content").digest()).decode()

    def headers_sent(wanted, rejection):
        mock.will(lambda h: (respond(200) if h.headers["x-amz-checksum-sha256"] == wanted else rejection)(h))
        assert (outcome := probe.put("a", b"content")) == "ok", outcome
        assert mock.seen[-1].body == b"content"
        return [one.headers["x-amz-checksum-sha256"] for one in mock.seen]

    locked = error(400, "InvalidRequest")
    assert headers_sent(digest, locked) == [digest]
    for unknown in (error(400, "InvalidArgument"), error(501, "NotImplemented")):
        assert headers_sent(None, unknown)[-2:] == [digest, None]
        assert headers_sent(None, unknown) == [None]
        assert headers_sent(digest, locked) == [None, digest]
    mock.will(locked)
    says(probe.put("a"), "InvalidRequest")


@case("web-identity")
def web_identity(ctx):
    """The token goes to AWS_ENDPOINT_URL_STS. A request for any other host would end at the proxy, which is a mock."""
    mock, sts = Mock(ctx), Mock(ctx, tls=True)
    (token := Path(ctx.temp("token"), "token")).write_text("web-token")
    sts.will(
        respond(
            200,
            b"<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>"
            b"<AccessKeyId>lent</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>session</SessionToken>"
            b"<Expiration>2999-01-01T00:00:00Z</Expiration>"
            b"</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>",
        )
    )
    env = {
        "AWS_WEB_IDENTITY_TOKEN_FILE": str(token),
        "AWS_ROLE_ARN": "arn:aws-cn:iam::1:role/tenon",
        "AWS_ROLE_SESSION_NAME": "broker-a",
        "AWS_ENDPOINT_URL_STS": sts.endpoint,
        "SSL_CERT_FILE": sts.certificate,
        "http_proxy": mock.endpoint,
        "https_proxy": mock.endpoint,
        "no_proxy": "127.0.0.1",
    }
    role = {"credentials": "role", "access_key": "", "secret_key": ""}
    assert (outcome := Probe(ctx, mock, env, **role).put("a")) == "ok", outcome
    says(sts.seen[0].path, "WebIdentityToken=web-token", "RoleSessionName=broker-a")
    says(mock.seen[0].headers["Authorization"], "Credential=lent/")
    says(
        Probe(ctx, mock, env | {"AWS_ENDPOINT_URL_STS": mock.endpoint}, **role).opened, "AWS_ENDPOINT_URL_STS", "https"
    )


@case("tls")
def tls(ctx):
    """The server's certificate is checked."""
    mock = Mock(ctx, tls=True)
    says(Probe(ctx, mock).put("a"), "certificate")
    assert Probe(ctx, mock, {"SSL_CERT_FILE": mock.certificate}).put("a") == "ok"


@case("faults")
def faults(ctx):
    """Short ones are retried. No other reads as a missing object, as its content or as a shorter list."""
    mock = Mock(ctx)
    probe = Probe(ctx, mock)
    for fault in (error(503, "SlowDown"), hang_up):
        mock.will(fault, respond(200))
        assert probe.put("a", b"content") == "ok" and [one.body for one in mock.seen] == [b"content"] * 2
    for fault, words in (
        (error(404, "NoSuchBucket"), "io NoSuchBucket"),
        (respond(404, b"<html>"), "io "),
        (error(500, "InternalError"), "500"),
        (error(403, "AccessDenied", f"<Request>{KEYS['secret_key']}</Request>"), "denied AccessDenied"),
        (respond(301), "region"),
        (respond(200, b"the whole object"), "io "),
        (respond(206, b"1234", Content_Range="bytes 1-4/9"), "io "),
        (respond(206, b"12", Content_Range="bytes 0-3/9"), "cut short"),
        (respond(206, b"12345", Content_Range="bytes 0-3/9"), "too long"),
    ):
        mock.will(fault)
        says(probe.get("a"), words, f"get {LOCATION}/a")
    # The connection breaks in the body, and the retry fails.
    mock.will(respond(206, b"12", Content_Range="bytes 0-3/9", Content_Length=4), error(403, "AccessDenied"))
    says(probe.get("a"), f"get {LOCATION}/a")

    def page(name, more=""):
        entry = (
            f"<Contents><Key>some/prefix/v1/{name}</Key><Size>1</Size><LastModified>"
            "1970-01-01T00:00:02Z</LastModified></Contents>"
        )
        return respond(200, f"<ListBucketResult>{entry}{more}</ListBucketResult>".encode())

    more = "<NextContinuationToken>next</NextContinuationToken>"
    mock.will(page("", more), page("a", more), page("b"))
    assert probe.list("v1/") == {"v1/a": (1, 2000), "v1/b": (1, 2000)}
    mock.will(page("a", more), error(403, "AccessDenied"))
    says(probe.start("list", "v1/").outcome(), "AccessDenied")
    mock.stop()
    says(probe.put("a"), "Connection refused")


@case("frozen")
def frozen(ctx):
    """A request to a silent server ends by itself, and an upload that is stuck half way can be cancelled."""
    mock = Mock(ctx)
    probe = Probe(ctx, mock)
    mock.will(freeze)
    says(probe.get("a"), "timeout no response")
    mock.will(freeze)
    probe.file.write_bytes(bytes(64 << 20))
    probe.start("put", "a", probe.file)
    wait_for("the upload begins", lambda: mock.seen)
    says(probe.start("cancel").outcome(), "cancelled")
    assert len(mock.seen[0].rfile.read()) < 64 << 20
    says(probe.get("a"), "cancelled")


if __name__ == "__main__":
    os.environ["NO_PROXY"] = "127.0.0.1"
    sys.exit(harness.main(__doc__))
