"""What a server takes from the files of its plug-ins, and a build tree that has only some of them."""

import json
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from tests.harness import HANG, case, cluster, main


def output_of(*argv):
    return subprocess.run(argv, check=True, capture_output=True, text=True, timeout=HANG).stdout


def debug_bytes(file):
    return sum(
        int(line.split()[1]) for line in output_of("size", "-A", file).splitlines() if line.startswith(".debug_")
    )


@case("copies-have-no-debug-information")
def copies(ctx):
    """The copies in memory are smaller by just that, and debuggers still find the names of functions."""
    found = cluster.plugin_copies(ctx.fresh().pid)
    assert {"tenon.feature.pop.tenon.so", "tenon.filter.tag.tenon.so"} <= set(found.values()), found
    for copy, name in found.items():
        file = Path(cluster.BIN).parent / "plugins" / name
        assert Path(copy).stat().st_blocks * 512 <= file.stat().st_size - debug_bytes(file) + 32768, name
        assert output_of("nm", copy) == output_of("nm", file), name
        assert debug_bytes(copy) == 0, name


@case("only-the-default-plug-ins-are-built")
def quickstart_tree(ctx):
    """They are all that `tenon dev` needs, and asking for another names the command that builds it."""
    build, tree = Path(cluster.BIN).parent, Path(ctx.temp("tree"))
    built = [
        line.strip(" |")
        for line in output_of("ninja", "-C", build, "-t", "query", "plugins/default_plugins").splitlines()
        if line.endswith(".tenon.so")
    ]
    for name in ("bin/tenon", "bin/tenon-broker", "plugins/build_commands.txt", *built):
        (tree / name).parent.mkdir(0o700, exist_ok=True)
        shutil.copy(build / name, tree / name)
    dev = [str(tree / "bin/tenon"), "dev", "--namesrv-port", "0", "--broker-port", "0"]
    for store in (["--store", ctx.temp("store")], ["--memory"]):
        server = ctx.keep(cluster.Process([*dev, "--json", *store], tree / "log", "}\n"))
        *_, told = (
            line for line in server.text().splitlines() if line.startswith("{")
        )  # its log may warn of a slow machine
        assert {"console", "grpc"} <= set(json.loads(told)) and "no plug-in" not in server.text(), server.text()

    refused = subprocess.run(
        [*dev, "--replication", "sync", "--store", ctx.temp("pair")], capture_output=True, text=True, timeout=HANG
    )
    assert refused.returncode != 0 and "not built yet; run: " in refused.stderr, refused.stderr
    *command, target = shlex.split(refused.stderr.split("run: ")[1].splitlines()[0])
    assert command == ["cmake", "--build", str(build), "--target"], command
    assert "plugins/tenon.replication.sync.tenon.so" in output_of("ninja", "-C", build, "-t", "query", target)

    misspelt = subprocess.run(
        [dev[0], "plugin", "describe", "tenon.feature.dedupe"], capture_output=True, text=True, timeout=HANG
    )
    assert 'did you mean "tenon.feature.dedup"' in misspelt.stderr, misspelt.stderr


if __name__ == "__main__":
    sys.exit(main(__doc__))
