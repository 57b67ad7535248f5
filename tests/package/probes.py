"""Whether servers in containers can be used from outside."""

import http.client
import shlex
import socket

from tests.harness import HANG, remoting, tool, wait_for


def eventually(*arguments):
    """The output of `tenon`, once it succeeds."""
    last = []

    def succeeds():
        last[:] = [tool(*arguments)]
        return last[0].returncode == 0

    try:
        wait_for("", succeeds, every=1)
    except (AssertionError, TimeoutError):
        raise AssertionError(f"tenon {shlex.join(arguments)}: {last[0].stderr}") from None
    return last[0].stdout


def round_trip(topic, *server):
    eventually("topic", "create", topic, *server)
    eventually("send", "--topic", topic, "--body", f"through {topic}", *server)
    wait_for("the message can be read", lambda: f"through {topic}" in eventually("peek", "--topic", topic, *server))


def route(namesrv, topic):
    with remoting.Client(namesrv, HANG) as c:
        answer = c.call(remoting.ROUTE, {"topic": topic})
    brokers = remoting.java_json(answer.body.decode())["brokerDatas"] if answer.code == 0 else []
    return {b["brokerName"]: {int(i): address for i, address in b["brokerAddrs"].items()} for b in brokers}


def responds(ip, port, path):
    connection = http.client.HTTPConnection(ip, port, timeout=5)
    try:
        connection.request("GET", path)
        return connection.getresponse().status == 200
    except (OSError, http.client.HTTPException):
        return False
    finally:
        connection.close()


def speaks_http2(address, header=b""):
    with socket.create_connection(address, HANG) as s:
        s.sendall(header + b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))
        return s.recv(9, socket.MSG_WAITALL)[3:4] == b"\x04"
