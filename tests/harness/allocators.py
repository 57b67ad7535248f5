"""The kit's template of an allocator as an outside plug-in. Its name is STANDBY. Also who follows the broker."""

import json
import os
import subprocess
import uuid
from collections.abc import Callable
from pathlib import Path

from tests.harness.remoting import MEMBERS

from . import HANG, Broker, popping, tool, wait_for
from .cluster import ROOT

BALANCED = {"plugin": "tenon.allocator.balanced"}


def build(folder: str, old: str = "", new: str = "") -> str:
    """Replaces `old` in its source, and returns the path of the library."""
    source = Path(ROOT, "sdk/kit/templates/allocator.c").read_text()
    assert old in source
    path = os.path.join(folder, "standby.tenon.so")
    subprocess.run(
        ["cc", "-shared", "-fPIC", f"-I{ROOT}/api/include", "-xc", "-", "-o", path + ".new"],
        input=source.replace(old, new),
        text=True,
        check=True,
    )
    os.replace(path + ".new", path)
    return path


def reload(broker: Broker, *allocators: dict[str, object]) -> subprocess.CompletedProcess[str]:
    broker.config["allocator"] = list(allocators)
    broker.argv()  # writes the file
    return tool("plugin", "reload", "--broker", broker.address)


def wait_followed(
    broker: Broker, group: str, topic: str, queues: int, bodies: Callable[[], list[set[str]]]
) -> list[list[int]]:
    """Sends to every queue until each member gets just what the broker assigns, and returns those shares.
    `bodies` tells what each member has got so far."""

    def members():
        return json.loads(broker.call(MEMBERS, {"consumerGroup": group}).body or "{}").get("consumerIdList", [])

    def one_round():
        sent = [uuid.uuid4().hex for _ in range(queues)]
        with broker.client() as c:
            told = [
                [queue for _, queue, _ in popping.assignment(c, group, topic, member) or []] for member in members()
            ]
            if any(c.send(topic, body.encode(), queue).code != 0 for queue, body in enumerate(sent)):
                return None
        wait_for("every message of the round", lambda: set(sent) <= set().union(*bodies()), 2 * HANG)
        seen = sorted([queue for queue, body in enumerate(sent) if body in got] for got in bodies())
        return seen == sorted(told) and seen

    wait_for("all members", lambda: len(members()) == len(bodies()), 2 * HANG)
    with broker.client() as passing:
        popping.join(passing, group, "passing")  # the members ask now instead of within 20 s
    return wait_for(f"{group} follows the broker", one_round, 3 * HANG, 0.3)
