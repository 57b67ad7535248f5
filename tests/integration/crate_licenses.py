#!/usr/bin/env python3
"""crate_licenses.py BUILD CARGO SHIM...: each crate that Cargo links into a shim has its licence text installed.

The Debian packages, the archive and the image all take the installed directory whole.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

# The words with which Apache, MIT, Unicode, ISC, BSD and zlib grant their rights.
GRANT = re.compile(r"hereby grant|Redistribution and use|Permission is granted")


def linked(cargo, shim):
    tree = subprocess.check_output(
        [cargo, "tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=none"], cwd=shim, text=True
    )
    crates = re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE)[1:]
    assert crates, tree
    return {f"{name}-{version}" for name, version in crates}


def has_text(directory):
    return any(
        GRANT.search(" ".join(file.read_text("utf-8", "replace").split()))
        for file in directory.glob("*")
        if file.is_file()
    )


def main(build, cargo, *shims):
    crates = {"std"}.union(*(linked(cargo, shim) for shim in shims))
    with tempfile.TemporaryDirectory() as prefix:
        subprocess.run(
            ["cmake", "--install", build, "--component", "tenon_licenses", "--prefix", prefix],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        lacking = sorted(
            crate for crate in crates if not has_text(Path(prefix, "share/doc/tenon/licenses/crates", crate))
        )
    print(f"{len(crates)} linked crates; without a licence text: {', '.join(lacking) or 'none'}")
    return 1 if lacking else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
