"""tenon.feature.mirror between two clusters."""

import sys

from tests import harness
from tests.cluster.mirror import (  # noqa: F401
    batches,
    corners,
    denials,
    disaster,
    following,
    inventory,
    moving,
    progress,
    rewinding,
    topics,
    watching,
)

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
