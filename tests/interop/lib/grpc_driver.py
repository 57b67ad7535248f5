"""RocketMQ 5's gRPC clients, called from Python.

Each language has a driver in clients/grpc: a process that holds any number of clients. It reads calls as JSON lines,
performs them side by side and answers {"call", "result"} or {"call", "error"}. The methods of Client below are all the
calls. What a listener or a transaction checker is given, the driver prints as {"client", "message"}. Properties of the
message tell them what to do: a listener takes `hold` seconds and rejects it `failures` times, and a checker answers
`verdict`.
"""

import base64
import collections
import concurrent.futures
import dataclasses
import functools
import hashlib
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

from tests.harness import clients
from tests.harness.cluster import PATIENCE, live, wait_for
from tests.interop.lib import go_toolchain

LANGUAGES = ("java", "go", "python", "node")
SOURCES, OUT = os.path.join(clients.SOURCES, "grpc"), os.path.join(clients.OUT, "grpc")
FOR_GOOD = 3600  # an invisible time that outlasts every case
TOO_SLOW = (
    r"(?i)deadline|timeout|within \d+s"  # some time-outs of a start cannot be set, and a busy machine misses them
)
_building = threading.Lock()


def _make(language, sources, *commands):
    """Runs the commands in a folder with copies of the driver's files, unless that was done since these changed."""
    folder, origin = os.path.join(OUT, language), os.path.join(SOURCES, language)
    stamp, digest = (
        Path(folder, ".complete"),
        hashlib.sha256(b"".join(Path(origin, name).read_bytes() for name in sorted(sources))).hexdigest(),
    )
    shutil.copytree(origin, folder, dirs_exist_ok=True)
    if not stamp.exists() or stamp.read_text() != digest:
        for argv in commands:
            clients._need(argv[0])
            clients._run(argv, folder)
        stamp.write_text(digest)
    return folder


def go():
    """A Go that can build the client."""
    clients._need("go")
    return go_toolchain.command("1.24")


@functools.cache
def _command(language):
    if language == "java":
        jars = clients.library_jars("grpc/java")
        folder = _make(language, ["pom.xml", "Driver.java"], [*clients.JAVAC, "-cp", jars, "Driver.java"])
        return ["java", *clients.JVM, "-Dfile.encoding=UTF-8", "-cp", f"{folder}:{jars}", "Driver"]
    if language == "go":
        return [
            _make(
                language,
                os.listdir(os.path.join(SOURCES, "go")),
                [*go(), "build", "-buildvcs=false", "-o", "driver", "."],
            )
            + "/driver"
        ]
    if language == "python":
        folder = _make(
            language,
            ["requirements.txt"],
            [sys.executable, "-m", "venv", "--clear", "venv"],
            [f"{OUT}/python/venv/bin/pip", "install", "--quiet", "--no-compile", "-r", "requirements.txt"],
        )
        return [f"{folder}/venv/bin/python", f"{folder}/offline.py", f"{folder}/driver.py"]
    return [
        "node",
        _make(
            language, ["package.json"], ["npm", "install", "--no-audit", "--no-fund", "--no-package-lock", "--silent"]
        )
        + "/driver.js",
    ]


def command(language):
    """The command line of a driver, which is built on first use. Raises Missing."""
    with _building:
        return list(_command(language))


def environment(folder):
    """The clients write their logs into folder, and ask no HTTP proxy."""
    inherited = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    return {**inherited, "HOME": folder, "user.home": folder, "JDK_JAVA_OPTIONS": f"-Duser.home={folder}"}


class Refused(Exception):
    """What a client has thrown or returned as an error."""


@dataclasses.dataclass
class Message:
    """As a client has shown it; at is the wall time of that."""

    receipt: int
    id: str
    topic: str
    body: bytes
    attempt: int
    at: float
    keys: list = dataclasses.field(default_factory=list)
    properties: dict = dataclasses.field(default_factory=dict)
    tag: str | None = None
    group: str | None = None
    due: int | None = None
    priority: int | None = None
    lite: str | None = None

    @classmethod
    def of(cls, fields):
        given = {name: value for name, value in fields.items() if value not in (None, "")}
        return cls(**{"attempt": 0, **given, "body": base64.b64decode(fields["body"]), "at": time.time()})

    @property
    def text(self):
        return self.body.decode()


class Driver:
    def __init__(self, language, folder, env=None):
        self.language, self.numbers, self.writing = language, itertools.count(1), threading.Lock()
        self.pending, self.shown = {}, collections.defaultdict(list)
        self.errors = open(os.path.join(folder, "driver.err"), "w+b")
        self.process = subprocess.Popen(
            command(language),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self.errors,
            cwd=folder,
            env=environment(folder) | (env or {}),
        )
        live.add(self)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for raw in self.process.stdout:
            if not raw.startswith(b'{"'):
                continue  # a library's own output
            line = json.loads(raw)
            if "call" in line:
                self.pending.pop(line["call"]).set_result(line)
            else:
                self.shown[line["client"]].append(Message.of(line["message"]))
        self.errors.seek(0)
        for waiting in list(self.pending.values()):
            waiting.set_exception(
                AssertionError(f"the {self.language} driver has ended: {self.errors.read()[-800:]!r}")
            )

    def call(self, op, client, patience=PATIENCE, **fields):
        number, answered = next(self.numbers), concurrent.futures.Future()
        self.pending[number] = answered
        line = {
            "call": number,
            "op": op,
            "client": client,
            **{name: value for name, value in fields.items() if value is not None},
        }
        with self.writing:
            self.process.stdin.write(json.dumps(line).encode() + b"\n")
            self.process.stdin.flush()
        assert concurrent.futures.wait([answered], patience).done, (
            f"{op} of {client} did not return within {patience} s"
        )
        if "error" in answered.result():
            raise Refused(f"{op} of {client}: {answered.result()['error']}")
        return answered.result()["result"]

    def open(self, kind, endpoints, topic, group=None, tags="*", sql=None, tls=None, account=None):
        """kind: producer, simple, push, lite-push or lite-simple. tls: None leaves the client's default."""
        name, (key, secret) = f"{kind}-{next(self.numbers)}", account or (None, None)
        for attempts_left in range(4, -1, -1):
            try:
                self.call(
                    "open",
                    name,
                    kind=kind,
                    endpoints=endpoints,
                    topic=topic,
                    group=group,
                    filter=tags,
                    sql=sql,
                    tls=tls,
                    key=key,
                    secret=secret,
                )
                break
            except Refused as e:
                if not attempts_left or not re.search(TOO_SLOW, str(e)):
                    raise
        return Client(self, name, topic)

    def stop(self):
        live.discard(self)
        self.process.kill()
        self.process.wait()

    kill = stop


class Client:
    """A producer or a consumer of one topic."""

    def __init__(self, driver, name, topic):
        self.name, self.topic, self.shown = name, topic, driver.shown[name]
        self.call = lambda op, **fields: driver.call(op, name, **fields)

    def close(self):
        self.call("close")

    def send(self, body, topic=None, keys=(), properties=None, **fields):
        """fields: tag, group, due (ms), priority, lite, half. The result has the `id` and, for a recall, the
        `handle`."""
        encoded = base64.b64encode(body.encode() if isinstance(body, str) else body).decode()
        return self.call(
            "send", topic=topic or self.topic, body=encoded, keys=keys, properties=properties or {}, **fields
        )

    def commit(self, sent):
        self.call("commit", id=sent["id"])

    def rollback(self, sent):
        self.call("rollback", id=sent["id"])

    def recall(self, sent):
        self.call("recall", topic=self.topic, handle=sent["handle"])

    def receive(self, count=32, invisible=FOR_GOOD):
        """One poll."""
        try:
            return [Message.of(fields) for fields in self.call("receive", count=count, seconds=invisible)]
        except Refused as e:
            if '"settings" is null' in str(
                e
            ):  # RocketMQ's proxy, to a Python client whose settings are still on their way
                return []
            raise

    def ack(self, message):
        self.call("ack", receipt=message.receipt)

    def change(self, message, invisible):
        self.call("change", receipt=message.receipt, seconds=invisible)

    def subscribe(self, lite):
        self.call("subscribe", lite=lite)

    def unsubscribe(self, lite):
        self.call("unsubscribe", lite=lite)

    def take(self, count, invisible=FOR_GOOD, ack=False):
        """Polls for so many messages."""
        taken, end = [], time.monotonic() + PATIENCE
        while len(taken) < count:
            assert time.monotonic() < end, (
                f"{self.name} has received {len(taken)} of {count} messages: {[m.body[:20] for m in taken]}"
            )
            for message in self.receive(min(32, count - len(taken)), invisible):
                taken.append(message)
                if ack:
                    self.ack(message)
        return taken

    def wait_shown(self, *texts):
        """All that its listener or checker has been given, once that includes these bodies, each as often as it is
        named."""

        def missing():
            return collections.Counter(text.encode() for text in texts) - collections.Counter(
                m.body for m in list(self.shown)
            )

        try:
            wait_for("", lambda: not missing())
        except AssertionError:
            raise AssertionError(
                f"{self.name} still lacks {dict(missing())} after {PATIENCE} s; it has "
                f"{[m.body[:20] for m in self.shown]}"
            ) from None
        return list(self.shown)
