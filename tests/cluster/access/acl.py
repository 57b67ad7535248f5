"""Access control and other interceptors, on real servers."""
import sys

from tests.cluster.access import acl_accounts  # noqa: F401
from tests.cluster.access import acl_derived  # noqa: F401
from tests.cluster.access import acl_indirect  # noqa: F401
from tests.cluster.access import acl_matrix  # noqa: F401
from tests.cluster.access import acl_mistakes  # noqa: F401
from tests.cluster.access import acl_users  # noqa: F401
from tests import harness

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
