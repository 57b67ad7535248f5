"""send, consume, peek, query and dlq."""

import fcntl
import json
import os
import select
import signal
import struct
import subprocess
import termios
import time
import zlib

from tests import harness
from tests.harness import remoting
from tests.tool.support import HANG, Site, next_millisecond, rows, wait_for

case = harness.case
FORGED = "a\x1b[2J\nbroker-a:0 offset=9 id=forged\u009b\u202e"


def numbered(count):
    return [b"%d" % i for i in range(count)]


@case("consume-count")
def consume_count(ctx):
    """-n commits that many, and the others neither move nor repeat."""
    site = Site(ctx)
    site.fill("T", numbered(200), queues=4)
    got = site("consume", "-t", "T", "-g", "g", "-n", 1, "--lines").stdout.split()
    assert (len(got), site.committed("g", "T"), site.retried("g")) == (1, 1, 0)
    got += site("consume", "-t", "T", "-g", "g", "-n", 45, "--lines").stdout.split()
    assert (len(got), site.committed("g", "T"), site.retried("g")) == (46, 46, 0)
    got += site("consume", "-t", "T", "-g", "g", "-n", 154, "--lines").stdout.split()
    assert sorted(got) == sorted(numbered(200))
    home = {"HOME": ctx.temp("home")}
    parts = [
        site("consume", "-t", "T", "-g", "all", "--broadcast", "-n", n, "--lines", env=home).stdout.split()
        for n in (3, 197)
    ]
    assert sorted(parts[0] + parts[1]) == sorted(numbered(200))


@case("consume-failed-write")
def failed_write(ctx):
    """A full disk, a closed pipe and a closed descriptor commit nothing, and fail every command."""
    site = Site(ctx)
    site.fill("T", numbered(200), queues=4)
    reader, writer = os.pipe()
    os.close(reader)
    with open("/dev/full", "wb") as full, open(writer, "wb") as pipe:
        for cause, options in [
            ("No space left", {"stdout": full}),
            ("Broken pipe", {"stdout": pipe}),
            ("Bad file", {"preexec_fn": lambda: os.close(1)}),
        ]:
            assert cause in site("consume", "-t", "T", "-g", "g", code=1, **options).err
            assert (site.committed("g", "T"), site.retried("g")) == (0, 0)
        for command in (["topic", "list"], ["peek", "-t", "T"], ["--help"], ["config", "print", "broker"]):
            assert "cannot write to standard output" in site(*command, code=1, stdout=full).err


@case("consume-blocked-pipe")
def blocked_pipe(ctx):
    """SIGTERM ends a consumer whose reader has stopped reading; only what it has read is committed."""
    site = Site(ctx)
    site.fill("T", [b"x" * 99] * 50)
    consumer = site.start("consume", "-t", "T", "-g", "g", "--lines", stdout=subprocess.PIPE, bufsize=0)
    assert [len(consumer.stdout.read(100)) for _ in range(2)] == [100, 100]
    wait_for("output", lambda: struct.unpack("i", fcntl.ioctl(consumer.stdout, termios.FIONREAD, b"0000"))[0] > 0)
    consumer.send_signal(signal.SIGTERM)
    assert consumer.wait(HANG) == 0
    assert (site.committed("g", "T"), site.retried("g")) == (2, 0)


@case("consume-rejected")
def rejected(ctx):
    site = Site(ctx)
    site.fill("T", [b"x"])
    site("group", "set", "off", "--no-consume")
    assert "no permission" in site("consume", "-t", "T", "-g", "off", code=1).err
    assert "does not exist yet" in site("consume", "-t", "Later", "--timeout", "1ms").err


@case("text-stays-text")
def text_stays_text(ctx):
    site = Site(ctx)
    site("topic", "create", "T", "--queues", 1)
    with site.broker.client() as c:
        assert (
            c.send(
                "T", b'one\n"two"\\\n', 0, {"TAGS": FORGED, "KEYS": "k " + FORGED, "UNIQ_KEY": FORGED, FORGED: "x"}
            ).code
            == 0
        )
        assert c.send("T", ("x" + "é" * 150).encode(), 0).code == 0
    wait_for(
        "the index",
        lambda: (
            site.broker.call(
                remoting.QUERY, {"topic": "T", "key": "k", "maxNum": 1, "beginTimestamp": 0, "endTimestamp": 1 << 62}
            ).code
            == 0
        ),
    )
    for command, count in [
        (["consume", "-t", "T", "-n", 2], 2),
        (["peek", "-t", "T"], 2),
        (["query", "key", "T", "k"], 1),
        (
            [
                "store",
                "dump",
                "messages",
                site.broker.store,
                "--snapshot",
                "--index-slots",
                1000,
                "--index-items",
                20000,
                "-t",
                "T",
            ],
            2,
        ),
    ]:
        lines = site(*command).out.split("\n")[:-1]
        assert len(lines) == count and all(line.isprintable() for line in lines), lines
        assert r'body="one\n\"two\"\\\n"' in lines[0], lines[0]
    first, second = site("peek", "-t", "T").out.splitlines()
    assert r'tag="a\u001b[2J\nbroker-a:0 offset=9 id=forged\u009b\u202e"' in first
    assert second.endswith('body="x' + "é" * 150 + '"')
    assert site("--json", "peek", "-t", "T").out.replace("\n", "").isprintable()
    assert site.lines("peek", "-t", "T")[0]["tag"] == FORGED
    heartbeat = json.dumps(
        {
            "clientID": FORGED,
            "producerDataSet": [],
            "consumerDataSet": [
                {
                    "groupName": "g",
                    "consumeType": "CONSUME_PASSIVELY",
                    "messageModel": "CLUSTERING",
                    "consumeFromWhere": "CONSUME_FROM_LAST_OFFSET",
                    "subscriptionDataSet": [
                        {"topic": "T", "subString": FORGED, "expressionType": "TAG", "subVersion": 1}
                    ],
                }
            ],
        }
    )
    with site.broker.client() as c:
        assert c.call(remoting.HEARTBEAT, {}, heartbeat.encode()).code == 0
        shown = site("group", "show", "g").out
    assert shown.count(r"\nbroker-a:0") == 3 and shown.replace("\n", "").isprintable(), shown
    assert shown.startswith("consumer group g, CLUSTERING, 1 member, subscribed to T (tags: "), shown


@case("raw-bodies")
def raw_bodies(ctx):
    site = Site(ctx)
    body = bytes(range(256)) * 300  # long enough to be compressed
    site("topic", "create", "T", "--queues", 1)
    sent = site.json("send", "-t", "T", "--file", "-", stdin=body)
    for command in (["consume", "-t", "T", "-n", 1], ["peek", "-t", "T"], ["query", "id", sent["offset_id"]]):
        assert site(*command, "--raw").stdout == body
    assert f"body={len(body)} bytes" in site("peek", "-t", "T").out
    assert "excludes --json" in site("peek", "-t", "T", "--raw", "--json", code=2).err
    with site.broker.client() as c:
        assert c.send("T", b"not zlib", 0, sys_flag=1).code == 0
    assert "cannot be decompressed" in site("consume", "-t", "T", "--raw", code=1).err
    assert site.committed("tenon_cli_consumer", "T") == 1


@case("send-lines")
def send_lines(ctx):
    site = Site(ctx)
    site("topic", "create", "T", "--queues", 1)
    assert len(site.lines("send", "-t", "T", "--lines", stdin=b"\xef\xbb\xbfone\r\n\n two \nthree")) == 3
    assert site("peek", "-t", "T", "--lines").stdout == b"one\n two \nthree\n"
    site("topic", "create", "Ends", "--queues", 1)
    for text in (b"a\rb\r\rc\r", b"d\ne\rf\n", b"g\r\nh\ri\r\n"):
        site("send", "-t", "Ends", "--lines", stdin=text)
    assert [m["body"] for m in site.lines("peek", "-t", "Ends")] == ["a", "b", "c", "d", "e\rf", "g", "h\ri"]
    assert "UTF-16" in site("send", "-t", "T", "--lines", stdin="a\nb\n".encode("utf-16"), code=1).err
    stopped = site(
        "send", "-t", "T", "--lines", stdin=b"four\n" + os.urandom(200_000).hex().encode() + b"\nsix\n", code=1
    )
    assert "stopped at line 2" in stopped.err and site("peek", "-t", "T", "--offset", 3, "--lines").stdout == b"four\n"
    assert "Is a directory" in site("send", "-t", "T", "--file", ctx.folder, code=1).err
    sender = site.start(
        "send",
        "-t",
        "T",
        "--lines",
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        bufsize=0,
    )
    sender.stdin.write(b"at once\n")
    assert select.select([sender.stdout], [], [], HANG)[0] and b"offset=4" in sender.stdout.readline()
    sender.send_signal(signal.SIGINT)
    assert sender.wait(HANG) == 1


@case("send-queue-and-delay")
def send_queue_and_delay(ctx):
    site = Site(ctx, ("broker-a", "broker-b"))
    site("topic", "create", "T", "--queues", 3)
    sent = site.lines("send", "-t", "T", "-b", "x", "-n", 3, "--queue", 2, "--broker-name", "broker-b")
    assert [(r["broker"], r["queue_id"], r["queue_offset"]) for r in sent] == [("broker-b", 2, i) for i in range(3)]
    assert "--broker-name" in site("send", "-t", "T", "-b", "x", "--queue", 2, code=1).err
    assert "no such queue" in site("send", "-t", "T", "-b", "x", "--queue", 3, code=1).err
    site("topic", "create", "Later")
    at = int(time.time() * 1000) + 2000
    site("send", "-t", "Later", "-b", "delay", "--delay", "1500ms")
    site("send", "-t", "Later", "-b", "at", "--at", at)
    got = {m["body"]: m for m in site.lines("consume", "-t", "Later", "-n", 2)}
    assert got["delay"]["store_ms"] >= got["delay"]["born_ms"] + 1500 and got["at"]["store_ms"] >= at, got
    assert "milliseconds since 1970" in site("send", "-t", "Later", "-b", "x", "--at", at // 1000, code=2).err


@case("peek")
def peek(ctx):
    site = Site(ctx)
    site.fill("T", numbered(100), queues=2)
    since = next_millisecond()
    for body, queue, tag in [("late-1", 1, "Aa"), ("late-0", 0, "BB")]:  # the tags have one hash
        next_millisecond()
        site("send", "-t", "T", "-b", body, "-q", queue, "--tag", tag)
    groups = site.json("group", "list")

    def bodies(*args):
        return site("peek", "-t", "T", "--lines", *args).out.split()

    assert len(bodies()) == 20 and len(bodies("-n", 0)) == len(bodies("-n", 0, "--back", "1h")) == 102
    assert bodies("-q", 1, "--offset", 48) == ["97", "99", "late-1"]
    assert bodies("--offset", -1) == bodies("--since", since) == ["late-1", "late-0"]
    assert bodies("--since", next_millisecond()) == bodies("--offset", 1000) == []
    assert bodies("--filter", "BB") == ["late-0"]
    assert "no such queue" in site("peek", "-t", "T", "-q", 2, code=1).err
    assert site("peek", "-t", "Missing", code=1).err == "tenon: topic Missing does not exist\n"
    assert site.json("group", "list") == groups and site.json("topic", "show", "T")["groups"] == []
    assert "%RETRY%TOOLS_CONSUMER" not in site.broker.topics()  # which a heartbeat would have made


@case("dead-letters")
def dead_letters(ctx):
    site = Site(ctx)
    site("topic", "create", "T", "--queues", 1)
    with site.broker.client() as c:
        for i, body in enumerate([b"zero", zlib.compress(b"one"), b"two"]):
            assert (
                c.send("T", body, 0, {"UNIQ_KEY": f"ID{i}", "TAGS": "red", "colour": "blue"}, sys_flag=int(i == 1)).code
                == 0
            )
    got = site.lines("consume", "-t", "T", "-g", "g", "-n", 3)
    assert site("dlq", "list", "g").out == "" and site.json("dlq", "resend", "g", "--all")["resent"] == 0
    assert "never consumed" in site("dlq", "list", "typo", code=1).err
    for message in got:
        assert (
            site.broker.call(
                remoting.SEND_BACK, {"group": "g", "offset": int(message["offset_id"][-16:], 16), "delayLevel": -1}
            ).code
            == 0
        )
    wait_for("the route", lambda: "%DLQ%g" in site.json("topic", "list"))
    assert rows(site("dlq", "list").out)[1:] == [["g", "3", "3"]]
    assert all(" topic=T " in line for line in site("dlq", "list", "g").out.splitlines())
    assert "nothing was resent" in site("dlq", "resend", "g", "--id", "ID0", "--id", "ID7", code=1).err
    assert "--all or --id" in site("dlq", "resend", "g", code=2).err
    assert site.json("dlq", "resend", "g", "--id", "ID1")["resent"] == 1
    again = site.json("consume", "-t", "T", "-g", "g", "-n", 1)
    assert [again[k] for k in ("id", "topic", "body", "tag", "reconsume_times")] == [
        "ID1",
        "T",
        "one",
        "red",
        0,
    ] and again["properties"]["colour"] == "blue"
    assert [site.json("dlq", "resend", "g", "--all")["resent"] for _ in range(2)] == [2, 0]
    assert site("consume", "-t", "T", "-g", "g", "-n", 2, "--lines").out.split() == ["zero", "two"]
    assert site.json("dlq", "list") == [{"group": "g", "messages": 3, "not_resent": 0}]
    assert site.lines("dlq", "list", "g") == [] and len(site.lines("dlq", "list", "g", "--with-resent")) == 3
    assert site.json("topic", "show", "T")["messages"] == 3  # other groups get nothing again
