"""Definitions files, written by hand or by a release's `tenon export`, mean what they meant."""

import contextlib
import os
import shutil
import tomllib

from tests import harness
from tests.compat.interfaces import output_of
from tests.harness import cluster, done, guarded, remoting, web

PASSWORD = "the-secret"


def exported_after(file, scratch):
    """Applies it to an empty broker; returns what `tenon export` prints then."""
    with contextlib.closing(harness.runner.Context(None, "definitions", str(scratch))) as ctx:
        namesrv = harness.NameServer(ctx).start()
        config = {"broker": {"namesrv": [namesrv.address]}, "storage": {"options": {"multi_dispatch": True}}}
        broker = guarded.Broker(ctx, web.ACCOUNTS, config).start()
        harness.wait_for("the broker is registered", namesrv.brokers)
        (scratch / "audit.secret").write_text(PASSWORD)
        tenon = [f"{cluster.BIN}/tenon", "--namesrv", namesrv.address]
        env = os.environ | {f"TENON_PASSWORD_{user}": PASSWORD for user in ("SHOP", "AUDIT")}
        output_of(*tenon, "apply", shutil.copy(file, scratch), "--yes", env=env)
        with broker.caller(("shop", PASSWORD), source="127.0.0.2") as c:
            done(c.call(remoting.MAX_OFFSET, {"topic": "Orders", "queueId": 0}))
        return output_of(*tenon, "export")


def settings(table, path=""):
    for key, value in table.items():
        yield from settings(value, f"{path}{key}.") if isinstance(value, dict) else [f"{path}{key} = {value}"]


def check(recording, scratch):
    """A later build may export further keys."""
    recorded = set(settings(tomllib.loads((recording / "exported.toml").read_text())))
    for name in ("definitions.toml", "exported.toml"):
        (folder := scratch / name.removesuffix(".toml")).mkdir()
        lost = recorded - set(settings(tomllib.loads(exported_after(recording / name, folder))))
        assert not lost, f"{name} no longer gives {sorted(lost)}"
