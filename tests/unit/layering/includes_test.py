#!/usr/bin/env python3
"""includes.py rejects each kind of wrong arrow, and accepts the tree without it."""

import subprocess
import sys
import tempfile
from pathlib import Path

SOUND = {
    "low/a.h": '#include "tenon/base/result.h"\n',
    "high/b.h": '#include "low/a.h"\n',
    "high/b.cpp": '#include "high/b.h"\n',
    "wiring.h": '#include "high/b.h"\n',
}


def check(added, order=("low", "high")):
    with tempfile.TemporaryDirectory() as root:
        for name, text in (SOUND | added).items():
            Path(root, name).parent.mkdir(exist_ok=True)
            Path(root, name).write_text(text)
        done = subprocess.run(
            [sys.executable, Path(__file__).with_name("includes.py"), root, *order],
            capture_output=True,
            text=True,
            check=False,
        )
    return done.returncode, done.stdout.strip().removeprefix("layering: ")


assert check({}) == (0, "accepted")
assert check({"low/a.cpp": '#include "high/b.h"\n'}) == (1, "low/a.cpp must not include high/b.h")
assert check({"low/a.cpp": '#include "../high/b.h"\n'}) == (1, "low/a.cpp must not include ../high/b.h")
assert check({"high/c.h": '#include "wiring.h"\n'}) == (1, "high/c.h must not include wiring.h")
assert check({"new/c.h": ""}) == (1, "new/ has no place in the order")
assert check({}, ("low", "gone", "high")) == (1, "gone/ is in the order but does not exist")
