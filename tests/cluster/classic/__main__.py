"""Asynchronous and synchronous master/slave replication between real processes."""
import sys

from tests.cluster.classic import faults  # noqa: F401
from tests.cluster.classic import links  # noqa: F401
from tests.cluster.classic import roles  # noqa: F401
from tests.cluster.classic import state  # noqa: F401
from tests.cluster.classic import wire  # noqa: F401
from tests import harness

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
