"""A network of its own for the comparison: Java RocketMQ 4.9 listens on every interface and has no setting against
it."""

import ctypes
import os
from pathlib import Path

from tests.bench.common import Failure, run

CLONE_NEWUSER, CLONE_NEWNET = 0x10000000, 0x40000000


def keep_to_loopback() -> None:
    """Moves this process, which must have one thread, and its future children into a namespace whose only interface is
    loopback."""
    user, group = os.geteuid(), os.getegid()
    try:
        unshare = ctypes.CDLL(None, use_errno=True).unshare
        if unshare(CLONE_NEWNET) != 0:  # Root needs no user namespace, where it could not evict a server's pages.
            if unshare(CLONE_NEWUSER | CLONE_NEWNET) != 0:
                raise OSError(os.strerror(ctypes.get_errno()))
            for name, text in (("setgroups", "deny"), ("uid_map", f"0 {user} 1"), ("gid_map", f"0 {group} 1")):
                Path("/proc/self", name).write_text(text)
    except OSError as error:
        raise Failure(
            f"Java RocketMQ is only run in a network namespace, and none can be made ({error}); leave it out with "
            "--systems"
        )
    run("ip", "link", "set", "lo", "up")
