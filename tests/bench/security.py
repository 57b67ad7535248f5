"""What access control and TLS cost: our SDK sends 1 KiB to a broker in plain text, with an account, over TLS and with
both.

The four take turns, each time with fresh servers; every figure is the median of --runs. Prints Markdown; exit code 1 if
a target is missed.
"""

import argparse
import os
import statistics
import sys
import tempfile

from tests.bench import flush
from tests.bench.common import BIN, cpu, row, run_json, table
from tests.harness import alarms
from tests.harness.secured import APPLICATION, Secured

# TLS, access control, and the share of the plain rate that is wanted.
SETUPS = {"plain": (False, False, 0), "ACL": (False, True, 0.8), "TLS": (True, False, 0.6), "both": (True, True, 0)}


def measure(tls: bool, acl: bool, seconds: int, in_flight: int) -> dict[str, float]:
    with tempfile.TemporaryDirectory(prefix="tenon-security-") as folder:
        cluster = Secured(folder, tls, acl)
        try:
            broker = cluster.start().processes[-1].pid
            before = cpu(broker)
            result = run_json(
                os.path.join(BIN, "sdk_load"),
                "async",
                cluster.namesrv,
                "Bench",
                str(seconds),
                "1024",
                str(in_flight),
                cluster.sdk_config(APPLICATION),
            )
            # The broker's time includes the client's second of warming up.
            broker_us = (cpu(broker) - before) / (result["per_second"] * (seconds + 1)) * 1e6
            return {
                "rate": result["per_second"],
                "client_us": result["client_cpu"] / result["count"] * 1e6,
                "broker_us": broker_us,
            }
        finally:
            cluster.stop()


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--runs", type=int, default=3, help="the median of so many (3)")
    p.add_argument("--seconds", type=int, default=2, help="length of one measurement (2)")
    p.add_argument("--in-flight", type=int, default=256, help="sends that wait for their response (256)")
    a = p.parse_args()
    print(flush.write_and_describe())
    runs = [
        {name: measure(tls, acl, a.seconds, a.in_flight) for name, (tls, acl, _) in SETUPS.items()}
        for _ in range(a.runs)
    ]

    def median(name: str, figure: str) -> float:
        return statistics.median(run[name][figure] for run in runs)

    table(
        f"Sends of 1 KiB, {a.in_flight} in flight",
        "msg/s",
        "client CPU µs per message",
        "broker CPU µs per message",
        "ratio",
        "target",
    )
    missed = False
    for name, (_, _, target) in SETUPS.items():
        ratio = median(name, "rate") / median("plain", "rate")
        missed = missed or ratio < target
        row(
            name,
            f"{median(name, 'rate'):,.0f}",
            f"{median(name, 'client_us'):.1f}",
            f"{median(name, 'broker_us'):.1f}",
            f"{ratio:.2f}",
            f"{target}, {'missed' if ratio < target else 'met'}" if target else "",
        )
    return int(missed)


if __name__ == "__main__":
    sys.exit(alarms.in_program(main))
