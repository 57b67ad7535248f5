"""Programs that are built with a sanitizer: a report of any of them fails the test, even if the process is killed
afterwards or expected to fail."""

import atexit
import functools
import os
import re
import subprocess
import tempfile
from pathlib import Path

from tests.harness import cluster, runner

# Beside AddressSanitizer, UBSan writes its report to the program's output and only the summary to the file.
# It therefore ends the program, so that the case fails and shows that output.
OPTIONS = {
    # Shims are preloaded. The runtime guesses the size of a plug-in's thread-local storage, and may then crash on it.
    "ASAN_OPTIONS": "verify_asan_link_order=0:intercept_tls_get_addr=0",
    "UBSAN_OPTIONS": "print_summary=1:print_stacktrace=1:halt_on_error=1",
    "TSAN_OPTIONS": f"second_deadlock_stack=1:suppressions={os.path.dirname(os.path.abspath(__file__))}/tsan.supp",
}
left_out = {}  # cases, each with a part of the names of the libraries that it cannot run with


@functools.cache
def runtime():
    """The library of the sanitizer that the programs link, or None."""
    linked = subprocess.run(["ldd", Path(cluster.BIN, "tenon-broker")], capture_output=True, text=True, check=False)
    found = re.search(r"=> (\S+/lib[at]san\.so\S*)", linked.stdout)
    return found and found[1]


def without(function):
    """Below @case: the case cannot work with a sanitizer, or differs from another only in size."""
    left_out[function] = "san.so"
    return function


def without_tsan(function):
    """Below @case: the case is too slow with ThreadSanitizer."""
    left_out[function] = "libtsan.so"
    return function


def sized(usual, full):
    """A size or a number of rounds. TENON_FULL=1 raises it, except under a sanitizer, which would see nothing new."""
    return full if runner.FULL and not runtime() else usual


def can_run(function):
    """With the sanitizer that the programs link."""
    return function not in left_out or left_out[function] not in runtime()


def watch():
    """Has every program that starts from now on report into a directory. Returns a function that reads the reports."""
    directory = Path(tempfile.mkdtemp(prefix="tenon-sanitizer-"))
    directory.chmod(0o1777)  # some programs run as another user
    atexit.register(cluster.remove, directory)
    for name, options in OPTIONS.items():
        os.environ[name] = f"{options}:{os.environ.get(name, '')}:log_exe_name=1:log_path={directory}/report"
    return lambda: {path.name: path.read_text(errors="replace") for path in sorted(directory.iterdir())}
