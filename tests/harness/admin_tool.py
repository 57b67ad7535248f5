"""The official mqadmin, with many commands in one JVM.

A JVM has one version, one home and one TLS setting, as the tool reads these once. The name server may change, as each
command makes a client of its own. Commands print to System.out, so a JVM runs one at a time.
"""

import atexit
import base64
import collections
import os
import queue
import subprocess
import tempfile
import threading
from pathlib import Path

from tests.harness import clients
from tests.harness.cluster import PATIENCE, live, peer_jars, remove

_idle = collections.defaultdict(list)  # by version


class Admin:
    """A JVM for one thread. The tool writes its files into home, and signs with account, a key and a secret."""

    def __init__(self, home: str, version: str = "4.9.7", account: tuple[str, str] | None = None, tls: bool = False):
        conf = Path(home, "conf")
        conf.mkdir(parents=True, exist_ok=True)
        if account:
            (conf / "tools.yml").write_text("accessKey: {}\nsecretKey: {}\n".format(*account))
        (conf / "logback_tools.xml").write_text('<configuration><root level="OFF"/></configuration>')
        (conf / "rmq.tools.logback.xml").write_text("<configuration/>")
        java, *rest = clients.one_class("admin", "Admin", peer_jars(version), version)
        # The tool counts the loading of its classes against the 3 s of its first request, so it goes first.
        ahead = ["nice", "-n", "-10"] if os.geteuid() == 0 else []
        self.process = subprocess.Popen(
            [*ahead, java, f"-Duser.home={home}", f"-Dtls.enable={tls}", *rest],
            cwd=home,
            env=dict(os.environ, ROCKETMQ_HOME=home),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
        )
        live.add(self)
        atexit.register(self.kill)
        self._answers = queue.SimpleQueue()
        threading.Thread(target=self._read, daemon=True).start()
        self.commands = set(self._answer("the start", PATIENCE).split())

    def _read(self) -> None:
        other = ""
        for line in self.process.stdout:
            if line.startswith("answer "):
                self._answers.put(base64.b64decode(line.removeprefix("answer ")).decode())
            else:
                other += line
        self._answers.put(AssertionError(f"mqadmin has ended: {other[-2000:]}"))

    def _answer(self, what: str, seconds: float) -> str:
        try:
            answer = self._answers.get(timeout=seconds)
        except queue.Empty:
            answer = subprocess.TimeoutExpired(f"mqadmin: {what}", seconds)
        if isinstance(answer, Exception):
            self.kill()
            raise answer
        return answer

    def run(self, namesrv: str, *args: str, seconds: float = PATIENCE) -> str:
        """The output of a command. One that hangs raises TimeoutExpired, and the JVM is killed."""
        assert not any("\t" in arg or "\n" in arg for arg in args), args
        print(namesrv, *args, sep="\t", file=self.process.stdin, flush=True)
        return self._answer(" ".join(args), seconds)

    def kill(self) -> None:
        live.discard(self)
        self.process.kill()
        self.process.wait()

    stop = kill


def mqadmin(namesrv: str, *args: str, seconds: float = PATIENCE, version: str = "4.9.7") -> str:
    """The output of a command, without TLS or an account, from a JVM that is idle or else from a new one.

    A command that goes on in the background, as startMonitoring does, needs an Admin of its own.
    """
    try:
        admin = _idle[version].pop()
    except IndexError:
        home = tempfile.mkdtemp(prefix="tenon-mqadmin-")  # its own: each command reads the files there
        atexit.register(remove, home)
        admin = Admin(home, version)
    output = admin.run(namesrv, *args, seconds=seconds)
    _idle[version].append(admin)
    return output
