"""Asynchronous and synchronous master/slave replication between real processes."""

import sys

from tests import harness
from tests.cluster.classic import (
    faults,  # noqa: F401
    links,  # noqa: F401
    roles,  # noqa: F401
    state,  # noqa: F401
    wire,  # noqa: F401
)

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
