"""Measures Tenon, Kafka, Java RocketMQ and NATS in turns; docs/benchmarks.md describes the method.

Prints the tables, and saves the figures after each line, with a chart beside them. If a system fails on a line, the
others go on, and the exit code is 1.
"""

import argparse
import math
import os
import platform
import re
import signal
import sys
import time
from pathlib import Path

from tests.bench.common import Failure, clusters, say

from . import report
from .entrants import ENTRANTS
from .isolate import keep_to_loopback
from .lines import LINES
from .measure import Plan, disk_bytes_per_s, measure
from .results import Results, load
from .stage import Stage

TABLES, NAMES = ["alone", "threefold"], list(dict.fromkeys(entrant.name for entrant in ENTRANTS))
DOCS = Path(clusters.ROOT, "docs")


def arguments() -> argparse.Namespace:
    p = argparse.ArgumentParser("compare.sh", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--systems", nargs="+", choices=NAMES, default=NAMES, help="default: all")
    p.add_argument("--setups", nargs="+", choices=TABLES, default=TABLES, help="default: both")
    p.add_argument("--lines", nargs="+", choices=LINES, default=list(LINES), help="default: all")
    p.add_argument("--runs", type=int, default=3, help="a figure is the median of so many (3)")
    p.add_argument("--seconds", type=float, default=1.5, help="length of a run (1.5)")
    p.add_argument("--quick", action="store_true", help="one short run without warm-up, to see that it works")
    p.add_argument("--publish", action="store_true", help="replace the tables and the chart in docs/")
    p.add_argument(
        "--json",
        type=Path,
        default=Path(clusters.ROOT, "build", "bench", "compare.json"),
        metavar="FILE",
        help="where to save the figures (build/bench/compare.json)",
    )
    p.add_argument(
        "--report",
        nargs="+",
        type=Path,
        metavar="FILE",
        help="measure nothing and use saved figures; a later file adds to the earlier ones",
    )
    args = p.parse_args()
    if args.runs < 1 or not 0 < args.seconds < math.inf:
        p.error("--runs and --seconds must be positive")
    args.entrants = [
        entrant
        for entrant in ENTRANTS
        if entrant.name in args.systems
        and entrant.table in args.setups
        and any(entrant.has(LINES[name]) for name in args.lines)
    ]
    if not args.entrants:
        p.error("none of these systems has one of these set-ups and lines")
    return args


def conditions(plan: Plan) -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return (
        f"Measured on {len(os.sched_getaffinity(0))} cores ({model[1] if model else platform.machine()}) with "
        f"{memory:.0f} GiB; "
        f"runs for each figure: {plan.runs}, of up to {plan.seconds:g} s."
    )


def compare(args: argparse.Namespace, failures: list[str]) -> Results:
    plan = Plan(runs=1, seconds=0.3, quick=True) if args.quick else Plan(args.runs, args.seconds, quick=False)
    results = Results(conditions(plan))
    try:
        args.json.parent.mkdir(parents=True, exist_ok=True)
        args.json.touch()
        if "minute" in args.lines:
            results.disk_bytes_per_s = disk_bytes_per_s(3 * plan.seconds)
    except OSError as error:
        raise Failure(f"cannot write: {error}")
    for system in dict.fromkeys(entrant.system for entrant in args.entrants):
        system.install()
    if "rocketmq" in args.systems:
        keep_to_loopback()
    for table in args.setups:
        with Stage() as stage:
            for name in args.lines:
                line = LINES[name]
                entrants = [entrant for entrant in args.entrants if entrant.table == table and entrant.has(line)]
                # A long run needs the disk to itself.
                for group in [[entrant] for entrant in entrants] if line.seconds else [entrants] if entrants else []:
                    say(f"{table}: {line.title}")
                    began = time.monotonic()
                    measured = measure(stage, group, line, plan, failures)
                    for who, runs in measured.items():
                        say(
                            f"  {who}: "
                            + ", ".join(
                                f"p99 {run['p99_us']:,} µs" if line.rate else f"{run['msg_per_s']:,.0f}/s"
                                for run in runs
                            )
                        )
                    say(f"  took {time.monotonic() - began:.0f} s")
                    results.add(table, name, measured)
                    results.save(args.json)
    return results


def main() -> None:
    args = arguments()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    failures: list[str] = []
    results = load(args.report) if args.report else compare(args, failures)
    if not results.tables:
        raise Failure("nothing was measured")
    text = report.markdown(results)
    print(text)
    from . import chart  # only now, since NumPy starts threads, which keep_to_loopback() cannot have

    picture = DOCS / "comparison.svg" if args.publish else (args.report or [args.json])[-1].with_suffix(".svg")
    chart.draw(results, picture)
    say(f"wrote {picture}")
    if args.publish:
        report.replace_block(DOCS / "benchmarks.md", f"![Messages a second of each system]({picture.name})\n\n{text}")
        say(f"wrote {DOCS / 'benchmarks.md'}")
    if failures:
        raise Failure("failed: " + "; ".join(dict.fromkeys(failures)))


main()
