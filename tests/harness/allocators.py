"""The kit's template of an allocator as an outside plug-in. Its name is STANDBY."""

import os
import subprocess
from pathlib import Path

from . import Broker, tool
from .cluster import ROOT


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
