"""Records what a release promises, for check.py: python3 -m tests.compat.record SOURCE_TREE BUILD_DIRECTORY
OUTPUT_DIRECTORY"""

import contextlib
import json
import shutil
import sys
import tempfile
from pathlib import Path

from tests.compat import interfaces, released_definitions, released_pair, released_store
from tests.harness import runner

# Programs and plug-ins of the release, with the headers that they were written against.
SOURCES = (
    "api/include",
    "api/cpp/include",
    "sdk/include",
    "sdk/examples",
    "sdk/kit/templates",
    "tests/examples",
    *(f"tests/plugins/{name}" for name in ("slow_store.cpp", "sluggish_store.cpp", "arrivals.c", "watcher.c")),
)
# For what no example of the release uses.
HERE = Path(__file__).resolve().parent
OWN_SOURCES = ("broker_allocator.cpp", "feature_1_4.c", "feature_1_5.c", "plugin_1_6.c")
FILES = ("configs/broker.toml", "configs/namesrv.toml")


def main():
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    source, build, output = (Path(word).resolve() for word in sys.argv[1:])
    released_store.clusters.BIN = str(build / "bin")
    output.mkdir(parents=True, exist_ok=True)
    for name, lines in interfaces.ALL.items():
        with tempfile.TemporaryDirectory() as scratch:
            (output / f"{name}.txt").write_text(
                "".join(line + "\n" for line in sorted(set(lines(source, build, Path(scratch)))))
            )
    for path in FILES:
        shutil.copy(source / path, output)
    shutil.copy(max((source / "api/abi/baseline").iterdir()), output / "abi.txt")
    sources = {path: source / path for path in SOURCES} | {f"own/{name}": HERE / name for name in OWN_SOURCES}
    released_store.pack(output / "sources.tar.gz", sources)
    with tempfile.TemporaryDirectory() as scratch:
        definitions = shutil.copy(HERE / "definitions.toml", output)
        (output / "exported.toml").write_text(released_definitions.exported_after(definitions, Path(scratch)))
    with tempfile.TemporaryDirectory() as scratch, released_store.mirror_source(Path(scratch)) as mirrored:
        store, contents = released_store.write(Path(scratch), mirrored)
        released_store.pack(output / "store.tar.gz", {"store": store, "source": mirrored.master.store})
        (output / "store.json").write_text(json.dumps(contents, indent=1) + "\n")
    with tempfile.TemporaryDirectory() as scratch, contextlib.closing(runner.Context(None, "pair", scratch)) as ctx:
        released_pair.write(ctx, output)


if __name__ == "__main__":
    main()
