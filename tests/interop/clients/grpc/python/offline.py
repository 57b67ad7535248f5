"""Runs a Python program that uses the gRPC client: offline.py PROGRAM.

To learn its own address, the client connects a UDP socket to a public one. Tests stay on loopback, so it is told its
address.
"""

import runpy
import sys

from rocketmq.v5.util import Misc

Misc.get_local_ip = staticmethod(lambda: "127.0.0.1")
runpy.run_path(sys.argv[1], run_name="__main__")
