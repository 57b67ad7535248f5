"""A year of routine: draws an operator's chores, and does them under load on brokers whose logs roll and expire."""

import argparse
import itertools
import random
import sys
import time

from tests import harness
from tests.cluster.routine import small_disk_year  # noqa: F401  (it registers its cases)
from tests.cluster.routine.chores import CHORES
from tests.cluster.routine.load import LIGHT, STEADY
from tests.cluster.routine.sites import KINDS
from tests.cluster.routine.year import Year
from tests.harness import runner

JAVA = "java-4.9.8"
A_MINUTE = 60


def drawn(rng):
    """Each chore once, in a new order, and with --minutes again and again for so long."""
    end = time.monotonic() + 60 * harness.arguments.minutes
    yield from rng.sample(list(CHORES), len(CHORES))
    decks = (rng.sample(list(CHORES), len(CHORES)) for _ in itertools.count())
    yield from itertools.takewhile(lambda _: time.monotonic() < end, itertools.chain.from_iterable(decks))


def register(name, kind, seed, options):
    clients = ["sdk", *[JAVA] * harness.FULL]

    def run(ctx):
        rng, done = random.Random(f"{name} {seed}"), []
        year = Year(ctx, kind, rng, harness.FULL, A_MINUTE if harness.arguments.minutes else harness.HANG)
        try:
            year.begin(clients, harness.sized(LIGHT, full=STEADY))
            for chore in options.chores or drawn(rng):
                if CHORES[chore].applies(year.site):
                    done.append(chore)
                    print(f"{time.strftime('%T')} {name}: {chore}", flush=True)
                    year.do(CHORES[chore])
            year.expect_consumed()
        except AssertionError as error:
            raise AssertionError(f"seed {seed}, after {len(done)} chores, the last {done[-3:]}: {error}") from error
        messages = sum(application.acknowledged for application in year.applications)
        return f"seed {seed}, {len(done)} chores, {messages} checked sends"

    harness.case(name, needs=clients[1:], waits=True, full=name == "async-pair")(run)


def main():
    p = argparse.ArgumentParser(add_help=False, allow_abbrev=False, usage=argparse.SUPPRESS)
    p.add_argument(
        "--chores",
        type=lambda text: text.split(","),
        metavar="NAME,...",
        help=f"only these, in this order: {', '.join(CHORES)}",
    )
    options, sys.argv[1:] = p.parse_known_args()
    if {"-h", "--help"} & set(sys.argv):
        p.print_help()
    if unknown := set(options.chores or ()) - set(CHORES):
        p.error(f"--chores: no chore is called {', '.join(sorted(unknown))}")
    seed = runner.seed_of_run()
    for name, kind in KINDS.items():
        register(name, kind, seed, options)
    return harness.main(__doc__)


if __name__ == "__main__":
    sys.exit(main())
