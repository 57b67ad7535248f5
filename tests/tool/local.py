"""What the programs do on their own machine: plug-in directories, owners of files, logs."""

import datetime
import json
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

from tests import harness
from tests.harness import remoting, sanitizers
from tests.tool.support import HANG, Site, cluster, environment, run

case = harness.case
INDEX = ["--index-slots", 1000, "--index-items", 20000]


def plant(ctx):
    """A working directory with a file in tenon/plugins; whoever looks at it says that it is no library."""
    folder = Path(ctx.temp("cwd"))
    (folder / "tenon/plugins").mkdir(parents=True)
    (folder / "tenon/plugins/planted.tenon.so").write_text("no library")
    return folder


@case("plugin-path")
def plugin_path(ctx):
    """Started through PATH, no program looks below the working directory."""
    site, folder = Site(ctx), plant(ctx)
    (folder / "broker.toml").write_text(
        '[broker]\nlisten_host = "127.0.0.1"\nport = 0\nstore_root = "store"\n[storage]\nplugin = "planted"\n'
    )
    (folder / "namesrv.toml").write_text('[[interceptor]]\nplugin = "planted"\n')
    for command in (
        "tenon plugin describe planted",
        f"tenon --namesrv {site.namesrv.address} send -t T -b x --selector planted",
        "tenon-broker -c broker.toml",
        "tenon-namesrv --host 127.0.0.1 --port 0 -c namesrv.toml",
    ):
        for configured in ({}, {"TENON_PLUGIN_PATH": str(folder / "tenon/plugins")}):
            done = subprocess.run(
                command.split(),
                cwd=folder,
                env=environment(PATH=cluster.BIN, **configured),
                capture_output=True,
                text=True,
                timeout=HANG,
                check=False,
            )
            assert (
                done.returncode != 0
                and "planted" in done.stderr
                and ("planted.tenon.so" in done.stderr) == bool(configured)
            ), (command, done.stderr)


@case("plugin-path-of-library")
def plugin_path_of_library(ctx):
    """The SDK looks beside its file, also when that was loaded by a relative name before a change of directory."""
    site, folder = Site(ctx), plant(ctx)
    library = Path(cluster.BIN).parent / "lib/libtenon.so.2"
    script = f"""
import os, sys
from ctypes import *
sdk = CDLL("./libtenon.so.2")
os.chdir(sys.argv[1])
def options(*texts):  # the beginning of a struct that tells its size
    return (c_char_p * (1 + len(texts)))(8 * (1 + len(texts)), *texts)
client, producer = c_void_p(), c_void_p()
assert sdk.tenon_client_connect(options(b"{site.namesrv.address}"), byref(client)) == 0
assert sdk.tenon_producer_open(client, options(b"g", b"planted"), byref(producer)) != 0
sdk.tenon_client_error_text.restype = c_char_p
print(sdk.tenon_client_error_text(), file=sys.stderr)
sdk.tenon_client_destroy(client)
"""
    shutil.copy(library, folder)
    for loaded_in, looked_at in ((library.parent, False), (folder, True)):
        done = subprocess.run(
            [sys.executable, "-B", "-c", script, folder],
            cwd=loaded_in,
            env=environment(LD_PRELOAD=sanitizers.runtime() or "", LSAN_OPTIONS="detect_leaks=0"),  # Python has its own
            capture_output=True,
            text=True,
            timeout=HANG,
            check=False,
        )
        assert done.returncode == 0 and "planted" in done.stderr and ("planted.tenon.so" in done.stderr) == looked_at, (
            done.stderr
        )


def paths_in(store):
    return [Path(store), *Path(store).rglob("*")]


@case("store-owner")
def store_owner(ctx):
    """Repair and import leave everything to the store's owner, also below a directory that only root may enter."""
    site = Site(ctx)
    site.fill("T", [b"x"] * 5)
    site.broker.stop()
    store = Path(site.broker.store)
    run("store", "export", store, *INDEX, "-t", "T", "--to", store.parent / "export")
    shutil.rmtree(store / "consumequeue/T")
    (store / "lock").unlink(missing_ok=True)
    owner = (65534, 65533) if os.geteuid() == 0 else (os.geteuid(), os.getegid())  # only root can give files away
    for path in paths_in(store):
        os.chown(path, *owner)
    store.parent.chmod(0o700)
    for command in (
        ["repair", store, "--apply", "--all"],
        ["import", store, "--from", store.parent / "export", "--append"],
    ):
        run("store", *command, *INDEX, umask=0o077)
        assert [path for path in paths_in(store) if (path.stat().st_uid, path.stat().st_gid) != owner] == []
    assert (store / "consumequeue/T/0").is_dir() and "all is well" in run("store", "check", store, *INDEX).out


@case("server-logs")
def server_logs(ctx):
    """A client's text cannot forge a line, in either format, and times have their zone."""
    forged = 'x\x1b[2J\n2026-01-01 error "forged"'
    for form in ("text", "json"):
        broker = harness.Broker(ctx, None, config={"log": {"format": form, "level": "debug"}})
        broker.env["TZ"] = "IST-5:30"
        begin = time.time()
        broker.start()
        heartbeat = {
            "producerDataSet": [],
            "consumerDataSet": [
                {
                    "groupName": "g",
                    "consumeType": "CONSUME_PASSIVELY",
                    "messageModel": "CLUSTERING",
                    "consumeFromWhere": "CONSUME_FROM_LAST_OFFSET",
                    "subscriptionDataSet": [],
                }
            ],
        }
        with broker.client() as c:  # a connection that changes its id is logged with both
            assert all(
                c.call(remoting.HEARTBEAT, {}, json.dumps(dict(heartbeat, clientID=name)).encode()).code == 0
                for name in ("first", forged)
            )
        broker.wait_logged("forged")
        broker.stop()
        lines = [line for line in broker.output().split("\n")[:-1] if not line.startswith("serving: ")]
        assert all(line.isprintable() for line in lines), lines
        if form == "text":
            assert all(re.match(r"\d{4}-\d\d-\d\d [\d:.]{12}\+05:30 ", line) for line in lines), lines
            continue
        records = [json.loads(line) for line in lines]
        assert all(
            list(r) == ["time", "level", "component", "message", "source"] and r["time"].endswith("+05:30")
            for r in records
        ), records
        assert begin - 1 <= datetime.datetime.fromisoformat(records[0]["time"]).timestamp() <= time.time()
        assert any(r["component"] == "broker" and r"x\u001b[2J\n2026" in r["message"] for r in records), records
