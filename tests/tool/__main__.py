"""The commands of `tenon` against real servers."""
import sys

from tests.tool import access  # noqa: F401
from tests.tool import administration  # noqa: F401
from tests.tool import bench  # noqa: F401
from tests.tool import definitions  # noqa: F401
from tests.tool import draining  # noqa: F401
from tests.tool import first_day  # noqa: F401
from tests.tool import local  # noqa: F401
from tests.tool import manuals  # noqa: F401
from tests.tool import messages  # noqa: F401
from tests.tool import walkthrough  # noqa: F401
from tests import harness

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
