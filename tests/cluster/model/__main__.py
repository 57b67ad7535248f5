"""Draws sequences of ordinary operations, and compares the brokers with a model of what they have acknowledged."""

import argparse
import contextlib
import functools
import sys
import time
from pathlib import Path

from tests import harness
from tests.cluster.model import moves
from tests.cluster.model.checks import CHECKS, Audit
from tests.cluster.model.drawing import draw
from tests.cluster.model.findings import Finding
from tests.cluster.model.model import ARCHIVED, COMPACTED
from tests.cluster.model.operations import OPERATIONS, VALUES, parse, perform, text_of
from tests.cluster.model.shapes import Site
from tests.cluster.model.shrinking import shrink
from tests.cluster.model.world import World
from tests.compat.releases import built_bin
from tests.harness import cluster, runner

# Most of the first line find a fault of release 1.2.0, and 150 sends compressed batches. In release 1.3.0, the second
# line finds a master that leads without its tail, without its oldest segment, with a shorter retention, and after it
# was cut off.
QUICK_SEEDS = (1, 2, 8, 10, 25, 42, 44, 48, 150)
QUICK_SEEDS += (5811, 4790, 24022, 25852)
SLOW_SEEDS = (103, 118, 156, 981)  # like the first line, but only for a full run
FULL_SEEDS = 100
QUICK_MOVES, FULL_MOVES = (1, 2, 3), 40
# Faults that few seeds find.
REPLAYS = {
    "queues-that-only-the-log-names": (
        "create Batches 1; become sync; cut; send A 0 delayed 1; send A 1 scheduled 1; send B 0 plain 1; "
        "send B 1 half 1; create Batches 2; send Batches 1 plain 1; fail-over promote"
    ),
}


@functools.cache
def last_release():
    return str(built_bin(Path(cluster.BIN).parent, ["tenon", "tenon-broker", "plugins/all"]))


def run(ctx, steps, options, patience):
    """Returns the finding, if there is one, with its place in `stage` and the steps that were begun in `steps`."""
    words = {word for step in steps for word in step}
    archive = bool({ARCHIVED, COMPACTED, "expire", "retain", "archive-down"} & words)
    site = Site(ctx, patience, "set-clock" in words, archive, bool({"cut", "isolate"} & words))
    with contextlib.closing(World(site, last_release)) as world:
        audit, begun, stage = Audit(world, options.without), [], ""
        try:
            for step in steps:
                begun.append(step)
                stage = f"in step {len(begun)}, `{text_of([step])}`"
                audit.before(step)
                perform(world, step)
            for stage in audit.stages():
                pass
        except Finding as finding:
            stage += f", after the advice of {', '.join(dict.fromkeys(world.followed))}" * bool(world.followed)
            finding.stage, finding.steps = stage, begun
            return finding
    return None


def shortest(ctx, finding, options):
    """A finding of the same kind, with as few steps as the time allows."""
    end, found = time.monotonic() + options.shrink, {}

    def fails(steps):
        if time.monotonic() > end:
            return False
        trial = runner.Context(ctx.runner, ctx.name, ctx.temp("shrinking"))
        again = found[text_of(steps)] = run(trial, steps, options, min(options.patience, 5))
        trial.close()
        cluster.remove(trial.folder)
        return again and again.kind == finding.kind

    for steps in shrink(finding.steps, fails):
        finding = found[text_of(steps)]
    return finding


def register(name, steps, options):
    def check(ctx):
        if finding := run(ctx, steps, options, options.patience):
            short = shortest(ctx, finding, options)
            without = f" --without {','.join(options.without)}" * bool(options.without)
            raise AssertionError(
                f"{short.stage}: {short}\n  --replay '{text_of(short.steps)}'{without}\n "
            ) from finding

    check.__doc__ = text_of(steps)
    harness.case(name)(check)


def seed_range(text):
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def main():
    p = argparse.ArgumentParser(add_help=False, allow_abbrev=False, usage=argparse.SUPPRESS)
    p.add_argument("--seeds", type=seed_range, metavar="FIRST[-LAST]", help="in place of the usual ones")
    p.add_argument("--moves", type=seed_range, metavar="FIRST[-LAST]", help="only these moves to a second cluster")
    p.add_argument("--replay", metavar="STEPS", help="run this sequence")
    p.add_argument(
        "--without",
        type=lambda text: text.split(","),
        default=[],
        metavar="NAME,...",
        help=f"leave out operations, values of their arguments, or the checks {', '.join(CHECKS)}",
    )
    p.add_argument("--shrink", type=float, default=120, metavar="SECONDS", help="time for shrinking each failure")
    p.add_argument("--patience", type=float, default=harness.HANG, metavar="SECONDS", help="how long a check may fail")
    options, sys.argv[1:] = p.parse_known_args()
    if {"-h", "--help"} & set(sys.argv):
        p.print_help()
    if unknown := set(options.without) - {*OPERATIONS, *CHECKS}.union(*VALUES.values()):
        p.error(f"--without: no operation, value or check is called {', '.join(sorted(unknown))}")
    if options.replay is not None:
        try:
            register("replay", parse(options.replay), options)
        except ValueError as e:
            p.error(f"--replay: {e}")
    elif options.moves:
        moves.register(options.moves)
    else:
        first = runner.seed_of_run()
        usual = [*QUICK_SEEDS, *SLOW_SEEDS * harness.FULL, *range(first, first + FULL_SEEDS * harness.FULL)]
        left_out = options.without + ["last-release"] * (not harness.FULL)  # it may have to be built
        for seed in options.seeds or dict.fromkeys(usual):
            register(f"seed-{seed}", draw(seed, left_out), options)
        for name, text in () if options.seeds else REPLAYS.items():
            register(name, parse(text), options)
        if not options.seeds:
            moves.register({*QUICK_MOVES, *range(first, first + FULL_MOVES * harness.FULL)})
    return harness.main(__doc__)


if __name__ == "__main__":
    sys.exit(main())
