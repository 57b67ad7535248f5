"""Configuration files for the real programs: writing, checking and reloading them."""

import os
import signal
import subprocess
import tomllib

from tests.harness import cluster, servers
from tests.harness.servers import HANG

# Small files; neither a full disk nor a loaded machine rejects a send.
MODEST = """
bindAddress=127.0.0.1
maxHashSlotNum=1000
maxIndexNum=20000
mappedFileSizeConsumeQueue=20000
mapedFileSizeCommitLog=8388608
cleanFileForciblyEnable=false
diskSpaceWarningLevelRatio=100
brokerFastFailureEnable=false
"""


def write(folder, name, content):
    path = os.path.join(folder, name)
    with open(path + ".new", "wb") as f:
        f.write(content if isinstance(content, bytes) else content.encode())
    os.replace(path + ".new", path)
    return path


def run(program, *args, env=None, cwd=None):
    return subprocess.run(
        [os.path.join(cluster.BIN, program), *args],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        errors="replace",
        timeout=HANG,
        check=False,
        env=dict(os.environ, **(env or {})),
        cwd=cwd,
    )


def converted(folder, content, name="broker.conf", env=None):
    result = run("tenon", "config", "convert", write(folder, name, content), env=env)
    assert result.returncode == 0, (content, result.stderr)
    return tomllib.loads(result.stdout)


def refused(folder, name, content, *words, server="broker", env=None):
    """The check and the start both fail, and both say these words. The start's exit code tells systemd not to try
    again."""
    path = write(folder, name, content)
    env = {"HOME": folder, f"TENON_{server.upper()}__LISTEN_HOST": "127.0.0.1", **(env or {})}
    for command in (("tenon", "config", "check", server, path), (f"tenon-{server}", "-c", path, "--port", "0")):
        result = run(*command, env=env, cwd=folder)
        assert result.returncode in ((1, 2) if command[0] == "tenon" else (2,)) and all(
            word in result.stderr for word in words
        ), (content, command[0], words, result)


def hang_up(server, outcome="configuration reloaded"):
    """Sends SIGHUP and returns what is logged from then until the outcome."""
    server.process.drain_log()
    before = os.path.getsize(server.log_path)
    os.kill(server.pid, signal.SIGHUP)
    server.wait_logged(outcome, begin=before)
    return server.output(before)


class FileBroker(servers.Broker):
    """Runs from a file that the case writes. Its home directory is its folder."""

    def __init__(self, ctx):
        super().__init__(ctx, None)
        self.env, self.path = {"HOME": self.folder}, None

    def conf(self, text):
        self.path = write(self.folder, "broker.conf", f"listenPort={self.port}{MODEST}{text}")
        return self

    def argv(self):
        return [os.path.join(cluster.BIN, "tenon-broker"), "-c", self.path]

    def send(self, body=b"x"):
        with self.client() as c:
            return c.send("T", body, 0)
