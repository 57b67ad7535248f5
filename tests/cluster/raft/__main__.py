"""tenon.replication.raft with real processes: members, faults, and a loop of faults under real clients."""

import sys

from tests import harness
from tests.cluster.raft import (
    faults,  # noqa: F401
    joining,  # noqa: F401
    liveness,  # noqa: F401
    loop,  # noqa: F401
    members,  # noqa: F401
    state,  # noqa: F401
    tools,  # noqa: F401
)

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
