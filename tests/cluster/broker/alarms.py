"""The main jobs and the benchmarks fail on an alarm that they have not asked for."""

import os
import re
import subprocess
import sys
from pathlib import Path

from tests.harness import HANG, alarms, case, cluster, main, sanitizers

# Its broker finds the disk full, or fails to reload its file. It is killed, and its log is deleted.
PROGRAM = """
import sys, tempfile
from pathlib import Path
from tests import harness
from tests.cluster import main_jobs
from tests.harness import alarms, cluster, findings, pair, runner

kind, trouble, asked = sys.argv[1], sys.argv[2], sys.argv[3:]

def work(ctx):
    broker = harness.Broker(ctx, None, config={"retention": {"round_ms": 100, "disk_full_pct": 90}})
    switch = pair.inject_faults(broker)
    broker.start()
    if trouble == "finding":
        switch("disk-full")
        broker.wait_logged("a finding begins id=disk_full")
    elif trouble == "error":
        Path(broker.folder, "broker.toml").write_text("[broker")
        broker.tool("reload")
        broker.wait_logged("a finding begins id=reload_failed")
    broker.kill()
    cluster.remove(broker.folder)

def benchmark():
    with tempfile.TemporaryDirectory() as folder:
        work(runner.Context(None, "", folder))

if kind == "benchmark":
    sys.exit(alarms.in_program(benchmark, asked))
del sys.argv[1:]
runner.CASES.clear()
harness.case("job")(work)
main_jobs.ASKED["job"] = asked
sys.exit(harness.main("", main_jobs.watched))
"""
FINDING, ERROR = "id=disk_full", " error "


def run(*args):
    done = subprocess.run(
        [sys.executable, "-B", *args],
        cwd=cluster.ROOT,
        env=dict(os.environ, TENON_BIN=cluster.BIN, TENON_RECORD=""),
        capture_output=True,
        text=True,
        timeout=HANG,
        check=False,
    )
    return done.returncode, done.stdout + done.stderr


def check(kind, failure):
    for trouble, words in (("finding", FINDING), ("error", ERROR)):
        code, output = run("-c", PROGRAM, kind, trouble, "no_master")
        assert code == failure and re.search(f"unexpected alarm.*{words}", output), (code, output)
    for args in (("none",), ("finding", "full"), ("error", ERROR)):  # reload_failed is only a warning
        code, output = run("-c", PROGRAM, kind, *args)
        assert code == 0, (args, output)


@case("main-job")
def main_job(_):
    if sanitizers.runtime():  # the slow servers raise alarms, so the jobs are not watched
        code, output = run("-c", PROGRAM, "case", "finding")
        assert code == 0, output
    else:
        check("case", 1)


@case("benchmark")
def benchmark(_):
    check("benchmark", alarms.EXIT_CODE)


@case("log-of-a-script")
def log_of_a_script(ctx):
    log = Path(ctx.folder, "log")
    for line, code in (
        ("2027-01-04 22:48:33.914+00:00 warning broker: an error that is none", 0),
        ("2027-01-04 22:48:33.914-05:00 critical broker: it ends", alarms.EXIT_CODE),
        ('{"time":"2027-01-04T22:48:33.914+00:00","level":"error","message":"x"}', alarms.EXIT_CODE),
        ("2027-01-04 22:48:33.914+00:00 info broker: a finding begins id=of_a_plugin", alarms.EXIT_CODE),
    ):
        log.write_text(line + "\n")
        assert run("-m", "tests.harness.alarms", log)[0] == code, line


if __name__ == "__main__":
    sys.exit(main(__doc__))
