#!/usr/bin/env python3
"""releases.py BUILD OUTPUT: writes the packages, image and chart of the last release.

It is built from the git history, below the directory BUILD, unless TENON_RELEASE_BIN names the `bin` of a build of it.
"""

import fcntl
import os
import subprocess
import sys
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
LAST, COMMIT = "1.5.0", "a6186b49"
PACKAGED = ("tenon", "tenon-broker", "tenon-namesrv", "plugins/all", "tenon_sdk", "tenon_sdk_bundle", "tenon_testing")


def source_tree(build):
    tree = build / f"release-{COMMIT}"
    if not (tree / "unpacked").exists():
        tree.mkdir(exist_ok=True)
        archive = subprocess.run(["git", "-C", SOURCE, "archive", COMMIT], capture_output=True, check=False)
        assert archive.returncode == 0, f"commit {COMMIT} of release {LAST} is not in this clone: fetch the history"
        subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
        (tree / "unpacked").touch()
    return tree


def built_bin(build, targets):
    if named := os.environ.get("TENON_RELEASE_BIN"):
        return Path(named)
    with open(build / "releases.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # test programs run side by side, and so do their cases
        tree = source_tree(build)
        for argv in (
            ["cmake", "--preset", "release"],  # each time, since a plug-in's library may have been installed meanwhile
            ["cmake", "--build", "build/release", "-j", os.environ.get("JOBS", "2"), "--target", *targets],
        ):
            done = subprocess.run(argv, cwd=tree, capture_output=True, text=True, check=False)
            assert done.returncode == 0, done.stdout + done.stderr
    return tree / "build/release/bin"


def pack(build, output):
    """By the release's own script."""
    script = source_tree(build) / "configs/release/build.sh"
    subprocess.run(["bash", script, built_bin(build, PACKAGED).parent, output], check=True)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    pack(Path(sys.argv[1]).resolve(), sys.argv[2])
