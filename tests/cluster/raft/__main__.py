"""tenon.replication.raft with real processes: members, faults, and a loop of faults under real clients."""
import sys

from tests import harness
from tests.cluster.raft import faults  # noqa: F401
from tests.cluster.raft import joining  # noqa: F401
from tests.cluster.raft import liveness  # noqa: F401
from tests.cluster.raft import loop  # noqa: F401
from tests.cluster.raft import members  # noqa: F401
from tests.cluster.raft import state  # noqa: F401
from tests.cluster.raft import tools  # noqa: F401

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
