"""tenon.feature.mirror between two clusters."""

import sys

from tests import harness
from tests.cluster.mirror import batches, denials, disaster, following, inventory, moving, progress, topics, watching  # noqa: F401

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
