"""Containers without an engine: the image's files as a read-only root, in namespaces of their own, on one bridge.

The program must itself run in new network, mount and PID namespaces, as release.sh starts it.
"""

import contextlib
import itertools
import json
import os
import select
import shlex
import signal
import socket
import subprocess
import threading

from tests.harness import HANG, wait_for

HOST = "10.88.0.1"


def run(*argv, **more):
    result = subprocess.run(argv, capture_output=True, text=True, timeout=5 * HANG, check=False, **more)
    assert result.returncode == 0, f"{shlex.join(argv)}: {result.stdout}{result.stderr}"
    return result.stdout


class Machine:
    """The unpacked image, the bridge, and the file that stands in for DNS, here and in the containers."""

    HOSTS_BYTES = 8192

    def __init__(self, directory, archive):
        assert os.getpid() == 1, "start this with release.sh"
        self.buildah = [
            "buildah",
            "--root",
            f"{directory}/storage",
            "--runroot",
            f"{directory}/run",
            "--storage-driver",
            "vfs",
        ]
        self.container = run(*self.buildah, "from", "--quiet", f"oci-archive:{archive}").strip()
        self.root = run(*self.buildah, "mount", self.container).strip()
        self.config = json.loads(run(*self.buildah, "inspect", self.container))["OCIv1"]["config"]
        self.hosts, self.numbers = f"{directory}/hosts", itertools.count(2)
        with open(self.hosts, "w"):
            self.resolve({})
        os.makedirs("/run/netns", exist_ok=True)
        run(
            "sh",
            "-ec",
            f"""mount -t tmpfs none /run/netns; mount --bind {self.hosts} /etc/hosts; ip link set lo up
            ip link add pods type bridge; ip address add {HOST}/16 dev pods; ip link set pods up""",
        )

    def resolve(self, names):
        """names: {name: addresses}. One write of one size, because the file is read meanwhile."""
        text = "127.0.0.1 localhost\n" + "".join(
            f"{address} {name}\n" for name, addresses in names.items() for address in addresses
        )
        with open(self.hosts, "r+b", buffering=0) as f:
            f.write(text.encode().ljust(self.HOSTS_BYTES, b"\n"))


class Sandbox:
    """A network namespace with an address that no other has had."""

    def __init__(self, machine):
        n = next(machine.numbers)
        self.machine, self.name, self.ip = machine, f"pod{n}", f"10.88.{n // 250}.{n % 250 + 2}"
        run(
            "sh",
            "-ec",
            f"""ip netns add {self.name}; ip link add {self.name} type veth peer name eth0 netns {self.name}
            ip link set {self.name} master pods up
            ip -n {self.name} link set lo up; ip -n {self.name} address add {self.ip}/16 dev eth0
            ip -n {self.name} link set eth0 up
            ip -n {self.name} route add default via {HOST}""",
        )

    def argv(self, command, env=None, mounts=None, user=None):
        """mounts: {path: (source, writable)}. The command is process 1 and runs as UID:GID, or the image's user."""
        root, config = self.machine.root, self.machine.config
        mounts = {"/etc/hosts": (self.machine.hosts, False), "/dev": ("/dev", True), **(mounts or {})}
        script = [f"mkdir -p {root}/proc; touch {root}/etc/hosts"] + [
            f"mkdir -p {root}{path}" for path in mounts if path != "/etc/hosts"
        ]
        script.append(f"mount --bind -o ro {root} {root}")
        script += [
            f"mount --bind -o {'rw' if writable else 'ro'} {source} {root}{path}"
            for path, (source, writable) in mounts.items()
        ]
        user, group = (user or config["User"]).split(":")
        inner = [
            "env",
            "-i",
            *config["Env"],
            *(f"{name}={value}" for name, value in (env or {}).items()),
            "/usr/bin/unshare",
            "--pid",
            "--fork",
            "--mount-proc",
            f"--root={root}",
            f"--wd={config['WorkingDir']}",
            f"--setuid={user}",
            f"--setgid={group}",
            *command,
        ]
        return ["ip", "netns", "exec", self.name, "sh", "-ec", "; ".join([*script, "exec " + shlex.join(inner)])]

    def start(self, log, *arguments, **more):
        with open(log, "a") as out:
            self.process = subprocess.Popen(
                self.argv(*arguments, **more), stdin=subprocess.DEVNULL, stdout=out, stderr=out
            )

    def signal(self, number):
        def child():
            with (
                contextlib.suppress(FileNotFoundError),
                open(f"/proc/{self.process.pid}/task/{self.process.pid}/children") as f,
            ):
                return f.read().split() or self.process.poll() is not None
            return True

        found = wait_for("the container has a process", child)
        for pid in [] if found is True else found:
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), number)

    def stop(self):
        self.signal(signal.SIGKILL)
        self.process.wait(HANG)

    kill = stop


def volume(path):
    os.makedirs(path, exist_ok=True)
    os.chown(path, 10911, 10911)
    return path, True


class Forward:
    """A published port."""

    def __init__(self, address, target):
        self.listener, self.target = socket.create_server(address), target
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._carry, args=(self.listener.accept()[0],), daemon=True).start()

    def _carry(self, client):
        with client, contextlib.suppress(OSError), socket.create_connection(self.target, HANG) as server:
            other = {client: server, server: client}
            while data := (source := select.select(other, [], [])[0][0]).recv(1 << 16):
                other[source].sendall(data)

    def stop(self):
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    kill = stop
