"""What the servers tell a service manager, on a NOTIFY_SOCKET of the test's own."""

import os
import socket
import subprocess
import sys
import uuid

from tests.harness import HANG, Broker, NameServer, case, main, wait_for


class Manager:
    """The receiving end. Like systemd with NotifyAccess=main, it cares which process sends."""

    def __init__(self, server, address):
        self.server = server
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        self.socket.bind(address.replace("@", "\0", 1) if address.startswith("@") else address)
        server.env["NOTIFY_SOCKET"] = address

    def receive(self, seconds=HANG):
        """(state, sender's process id), or None if nothing comes."""
        self.socket.settimeout(seconds)
        try:
            state, control, _, _ = self.socket.recvmsg(4096, socket.CMSG_SPACE(12))
        except (TimeoutError, BlockingIOError):
            return None
        return state.decode(), int.from_bytes(control[0][2][:4], sys.byteorder)


def ready_then_stopping(server, address, request):
    manager = Manager(server, address)
    server.serves = lambda: True  # nothing but the notification says when to connect
    pid = server.start().pid
    assert manager.receive() == ("READY=1", pid)
    request()
    assert manager.receive(0) is None
    server.stop()
    assert manager.receive() == ("STOPPING=1", pid)
    assert manager.receive(0) is None


@case("broker-ready")
def broker_ready(ctx):
    """A broker accepts a write as soon as it has said READY, and says STOPPING on SIGTERM."""
    broker = Broker(ctx, None)
    ready_then_stopping(broker, os.path.join(broker.folder, "notify"), lambda: broker.create_topic("Ready"))


@case("namesrv-ready")
def namesrv_ready(ctx):
    """The same for the name server, on a socket with an abstract address."""
    namesrv = NameServer(ctx)
    ready_then_stopping(namesrv, f"@tenon-{uuid.uuid4()}", namesrv.brokers)


@case("failed-start")
def failed_start(ctx):
    """A server whose port is taken exits without having said READY."""
    for server in (NameServer(ctx), Broker(ctx, None)):
        manager = Manager(server, f"@tenon-{uuid.uuid4()}")
        with socket.create_server(("127.0.0.1", server.port)):
            done = subprocess.run(
                server.argv(),
                env=dict(os.environ, **server.env),
                capture_output=True,
                text=True,
                timeout=HANG,
                check=False,
            )
        assert done.returncode == 1, (done.returncode, done.stderr)
        assert manager.receive(0) is None


@case("nobody-listens")
def nobody_listens(ctx):
    """A NOTIFY_SOCKET that does not exist is logged, and the broker serves."""
    broker = Broker(ctx, None)
    broker.env["NOTIFY_SOCKET"] = os.path.join(broker.folder, "gone")
    broker.start()
    wait_for("the warning", lambda: "cannot send READY=1 to the service manager" in broker.output())
    broker.create_topic("Unheard")


@case("journal")
def journal(ctx):
    """Lines carry their priority if standard error is the stream that JOURNAL_STREAM names, and only then."""
    for is_journal in (True, False):
        broker = Broker(ctx, None)
        with open(broker.log_path, "a") as log:
            stream = os.fstat(log.fileno())
            broker.env["JOURNAL_STREAM"] = f"{stream.st_dev}:{stream.st_ino + (not is_journal)}"
            broker.start().stop()
            broker.config["broker"] |= {"first_mistake": 1, "second_mistake": 1}
            subprocess.run(broker.argv(), env=dict(os.environ, **broker.env), stderr=log, timeout=HANG, check=False)
        for words, priority in ((" info ", "<6>"), (" warning ", "<4>"), ("_mistake", "<3>")):
            assert {line.startswith(priority) for line in broker.output().splitlines() if words in line} == {
                is_journal
            }, broker.output()


if __name__ == "__main__":
    sys.exit(main(__doc__))
