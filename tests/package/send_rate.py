"""python3 -m tests.package.send_rate DEBIAN_BIN TARBALL_BIN: how fast the tarball sends, beside the Debian build.

Each runs its own servers and `tenon bench send`, in turns. A missed target is reported and is no failure.
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile

from tests.bench import flush

ROUNDS = 9
TARGET = 0.95


def rate(directory: str) -> float:
    tool = [f"{directory}/tenon", "--json"]
    with tempfile.TemporaryDirectory() as store:
        dev = [*tool, "dev", "--store", store, "--namesrv-port", "0", "--broker-port", "0", "--no-console", "--no-grpc"]
        with subprocess.Popen(dev, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as servers:
            try:
                assert servers.stdout
                env = os.environ | {"NAMESRV_ADDR": json.loads(servers.stdout.readline())["namesrv"]}
                bench = [*tool, "bench", "send", "--count", "700000"]
                return float(json.loads(subprocess.check_output(bench, env=env, timeout=300))["msg_per_s"])
            finally:
                servers.terminate()


def main(debian: str, tarball: str) -> None:
    print(flush.write_and_describe())
    rates: dict[str, list[float]] = {debian: [], tarball: []}
    for number in range(ROUNDS):
        for directory in (debian, tarball) if number % 2 else (tarball, debian):
            rates[directory].append(rate(directory))
    for name, each in (("Debian build", rates[debian]), ("tarball", rates[tarball])):
        print(f"{name}: median {statistics.median(each):.0f} messages/s, from {min(each):.0f} to {max(each):.0f}")
    share = statistics.median(rates[tarball]) / statistics.median(rates[debian])
    verdict = "met" if share >= TARGET else "MISSED"
    print(f"The tarball has {share:.1%} of the rate. The target of {TARGET:.0%} is {verdict}.")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
