#!/usr/bin/env python3
"""Access control and other interceptors, on real servers."""
import sys

import acl_accounts  # noqa: F401
import acl_derived  # noqa: F401
import acl_indirect  # noqa: F401
import acl_matrix  # noqa: F401
import acl_mistakes  # noqa: F401
import acl_users  # noqa: F401
import harness

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
