"""Which messages `tenon consume` gets, what it writes of them, and which it commits."""

import base64
import os
import pty
import re
import subprocess
from pathlib import Path

from tests import harness
from tests.harness import web
from tests.tool.support import HANG, Site, wait_for

case = harness.case
GROUP = "tenon_cli_consumer"


@case("consume-before-the-topic")
def before_the_topic(ctx):
    """The first example of --help. The periodic look for a route comes after 20 s; a slow machine gets more tries."""
    site = Site(ctx)

    def is_prompt(topic):
        consumer = site.start(
            *("consume", "-t", topic, "-n", 1, "--lines", "--timeout", "15s", "--verbose"),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        any(b"a subscribed topic does not exist" in line for line in consumer.stderr)
        site("send", "-t", topic, "-b", "first message")
        return consumer.communicate(timeout=HANG)[0] == b"first message\n"

    assert any(is_prompt(f"Hello{attempt}") for attempt in range(3))


@case("consume-default-group")
def default_group(ctx):
    """Readers of one topic share it, whatever others read, and go on from the consumer group's offsets."""
    site = Site(ctx)
    for topic in "AB":
        site.fill(topic, [b"old"] * 8, queues=8)
        site("consume", "-t", topic, "-g", GROUP, "-n", 8)
    readers, logs = [], [Path(ctx.folder, f"reader-{n}.log") for n in range(3)]
    for topic, path in zip("AAB", logs):
        with path.open("w") as log:
            flags = ("--lines", "--verbose", "--timeout", f"{HANG}s")
            readers.append(site.start("consume", "-t", topic, *flags, stdout=subprocess.PIPE, stderr=log))

    def owned(log):
        changes = re.findall(rf"queue (owned|released) group={GROUP} topic=[AB] ", log.read_text())
        return changes.count("owned") - changes.count("released")

    wait_for("every queue has one reader", lambda: [owned(log) for log in logs] == [4, 4, 8])
    for topic in "AB":
        site.fill(topic, [f"{topic}{n}".encode() for n in range(8)], queues=8)
    got = [[reader.stdout.readline().decode().strip() for _ in range(n)] for reader, n in zip(readers, (4, 4, 8))]
    assert sorted(sum(got, [])) == [f"{topic}{n}" for topic in "AB" for n in range(8)], got


@case("filter-spellings")
def filter_spellings(ctx):
    site = Site(ctx, config={"topics": {"property_filter": True}})
    site("topic", "create", "T", "--queues", 1)
    for n in (1, 2):
        site("send", "-t", "T", "-b", n, "-p", f"n={n}", "--tag", f"tag{n}")
    for number, spelling in enumerate(
        (
            ["--sql", "n > 1"],
            ["--sql", "--filter", "n > 1"],
            ["-f", "n > 1", "--sql"],
            ["--filter-type", "SQL92", "-f", "n > 1"],
            ["--sql=false", "-f", "tag2"],
        )
    ):
        assert site("peek", "-t", "T", "--lines", *spelling).out == "2\n", spelling
        assert site("consume", "-t", "T", "-g", f"g{number}", "-n", 1, "--lines", *spelling).out == "2\n", spelling
    for command in ("peek", "consume"):
        assert "not in both" in site(command, "-t", "T", "--sql", "n > 1", "-f", "tag2", code=2).err
    for empty in ([], [""]):
        assert "give an expression" in site("consume", "-t", "T", "--sql", *empty, code=2).err
    assert site("peek", "-t", "T", "--lines", "--sql", "").out == "1\n2\n"


@case("consume-filtered-without-group")
def filtered_without_group(ctx):
    """A filter hides nothing from the next command, and the same filter goes on where it was."""
    site = Site(ctx)
    site("topic", "create", "T", "--queues", 1)
    for body, tag in (("a1", "a"), ("b1", "b"), ("a2", "a"), ("b2", "b")):
        site("send", "-t", "T", "-b", body, "--tag", tag)

    def read(count, *flags):
        return site("consume", "-t", "T", "-n", count, "--lines", *flags).out.split()

    assert read(1, "-f", "b") == ["b1"]
    assert read(1, "-f", "a") == ["a1"]
    assert read(1, "-f", "b") == ["b2"]
    assert read(3) == ["a1", "b1", "a2"]
    assert read(1, "-f", "*") == ["b2"]
    assert GROUP not in site("group", "list").out


@case("consume-into-head")
def into_head(ctx):
    """`head` reads all that the pipe holds, however little it prints."""
    site = Site(ctx)
    bodies = [str(n) for n in range(1000)]
    site("topic", "create", "T", "--queues", 1)
    with site.broker.client() as c:
        for body in bodies:
            assert c.send("T", body.encode(), 0).code == 0
    for group, *flags in (["pulling"], ["popping", "--pop"]):
        command = ("consume", "-t", "T", "-g", group, "--lines", *flags)
        consumer = site.start(*command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        head = subprocess.Popen(["head", "-3"], stdin=consumer.stdout, stdout=subprocess.PIPE, text=True)
        consumer.stdout.close()
        assert head.communicate(timeout=HANG)[0].split() == bodies[:3]
        assert consumer.wait(HANG) == 1
        assert sorted(site(*command, "-n", 5).out.split()) == bodies[3:8], group


@case("bodies-are-shortened-only-on-a-terminal")
def shortened(ctx):
    site = Site(ctx)
    text, binary = "x" + "é" * 150, bytes(range(256))
    site.fill("T", [text.encode(), binary])
    batch = Path(ctx.folder, "batch.txt")
    with batch.open("wb") as out:
        site("consume", "-t", "T", "-n", 2, stdout=out)
    whole = [line.split(" body=")[1] for line in batch.read_text("utf-8").splitlines()]
    assert whole == [f'"{text}"', f"256 bytes base64={base64.b64encode(binary).decode()}"], whole
    screen, terminal = pty.openpty()
    site("peek", "-t", "T", stdout=terminal)
    with open(screen, encoding="utf-8") as lines:
        shown = [lines.readline().strip().split(" body=")[1] for _ in range(2)]
    os.close(terminal)
    assert shown == [f'"{text[:100]}…"', "256 bytes"], shown


@case("reset-names-the-retries-left")
def reset_and_retries(ctx):
    site = Site(ctx)
    site("topic", "create", "T", "--queues", 1)
    with site.broker.client() as c:
        sent = [c.send("T", body, 0) for body in (b"soon", b"late", b"other")]
        for group in ("g", "other"):
            site("group", "set", group)
            web.commit(c, group, "T", 0, 3)  # and nothing in its retry topic
        reset = ("group", "reset-offset", "g", "--to-end", "-t")
        web.fail(c, "other", sent[2], 17)
        assert site(*reset, "T").err == ""
        web.fail(c, "g", sent[0], 1)
        web.fail(c, "g", sent[1], 17)
    due = "due retries are not skipped: 1, of any topic; to skip them, also reset topic %RETRY%g to its end"
    wait_for("one retry is due", lambda: due in site(*reset, "T", "--dry-run").out, every=0.3)
    said = site(*reset, "T").err
    assert due in said and re.search(r"waiting retries are not skipped: at least \d, due within 3\d{3} s", said), said
    site(*reset, "%RETRY%g")
    assert due not in site(*reset, "T").err
    assert site("group", "reset-offset", "g", "--to-start", "-t", "T").err == ""


@case("running-consumer-reports-a-deleted-group")
def deleted_group(ctx):
    site = Site(ctx, config={"topics": {"auto_create_group": False}})
    site.fill("T", [b"first"])
    site("group", "set", "g")
    log = Path(ctx.folder, "consumer.log")
    with log.open("w") as out:
        site.start("consume", "-t", "T", "-g", "g", "--verbose", stdout=out, stderr=out)
    wait_for("the first message", lambda: '"first"' in log.read_text())
    site("group", "delete", "g")
    site("send", "-t", "T", "-b", "ends the pull that waits")
    wait_for("the report", lambda: "consumer group does not exist group=g topic=T" in log.read_text())


@case("reset-skips-the-retries-of-pop")
def reset_and_pop(ctx):
    """They are no copies, so nothing is left to name."""
    site = Site(ctx)
    site.fill("T", [b"failed"])
    pop = ("consume", "-t", "T", "-g", "g", "--pop", "-n", 1, "--lines")
    site(*pop, "--no-ack", "--invisible", "1ms")
    assert site("group", "reset-offset", "g", "--to-end", "-t", "T").err == ""
    site("send", "-t", "T", "-b", "new")
    assert site(*pop).out == "new\n"
