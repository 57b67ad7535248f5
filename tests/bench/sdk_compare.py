"""Compares our client with the official Java client 4.9.8, both against the same broker: messages per CPU second of the client
process, rates, the latency of blocking sends beside the plain socket round trip.

The two clients take turns; every figure is the median of --runs (3). Prints Markdown and the bars; exit
code 1 if one is missed. --quick: one short run, to see that it works.
"""
import argparse
import json
import os
import shutil
import statistics
import sys
import tempfile

from tests.bench import flush
from tests.bench.common import BIN, clusters, java_client, row, run, run_json, table
from tests.harness import alarms

LOAD = os.path.join(BIN, "sdk_load")
SENDS, FULL = "SdkBenchSends", "SdkBenchFull"
NAMES = {"sync": "128 B, 1 thread, blocking", "async": "128 B, 64 in flight", "consume 1": "consume 1 KiB, 1 per call", "consume 32": "consume 1 KiB, 32 per call"}


class Tenon(clusters.Tenon):
    title = "Tenon"


class Java(clusters.Java):
    title = "Java broker 4.9.7"

    def __init__(self, folder):
        super().__init__(folder)
        self.env["JAVA_OPTS"] = "-Xms512m -Xmx1g"


def key(d):
    return f"consume {d['batch']}" if d["case"] == "consume" else d["case"]


def ours(cluster, a):
    """Case → figures of our client, each a process of its own."""
    out = {}
    for arguments in (["async", SENDS, a.seconds, 128, 64], ["sync", SENDS, a.seconds, 128], ["consume", FULL, a.count, 1], ["consume", FULL, a.count, 32]):
        d = run_json(LOAD, arguments[0], cluster.namesrv, *arguments[1:])
        out[key(d)] = d
    return out


def java(cluster, a, folder):
    text = run(*java_client(folder), cluster.namesrv, "sdk", SENDS, FULL, a.count, a.seconds, seconds=900)
    return {key(d): d for d in (json.loads(line) for line in text.splitlines() if line.startswith('{"case"'))}


def medians(runs):
    """Of a list of case → figures: each figure's median."""
    return {case: {k: statistics.median(r[case][k] for r in runs) for k, v in runs[0][case].items() if not isinstance(v, str)} for case in runs[0]}


def measure(kind, a, folder):
    print(f"{kind.title}", file=sys.stderr, flush=True)
    cluster = kind(os.path.join(folder, kind.kind)).start()
    try:
        run_json(LOAD, "fill", cluster.namesrv, SENDS, 0, 1)
        run_json(LOAD, "fill", cluster.namesrv, FULL, a.count, 1024)
        runs = []
        for i in range(a.runs):
            print(f"  run {i + 1}", file=sys.stderr, flush=True)
            runs.append((ours(cluster, a), java(cluster, a, folder)))
        return medians([r[0] for r in runs]), medians([r[1] for r in runs])
    finally:
        cluster.stop()
        clusters.remove(cluster.folder)


def per_cpu(d):
    return d["count"] / d["client_cpu"]


def report(a, results):
    """@return whether all bars are met"""
    print(f"Median of {a.runs}; client and broker on one machine of {os.cpu_count()} cores over loopback; the clients take turns; defaults of both clients, one connection.")
    bars = []
    for title, (us, them) in results.items():
        table(title, "Tenon msg/s", "Java msg/s", "Tenon msg per CPU s of the client", "Java", "ratio")
        for case, name in NAMES.items():
            ratio = per_cpu(us[case]) / per_cpu(them[case])
            row(name, f"{us[case]['per_second']:,.0f}", f"{them[case]['per_second']:,.0f}", f"{per_cpu(us[case]):,.0f}", f"{per_cpu(them[case]):,.0f}", f"{ratio:.1f}")
            bars.append((f"{title}: {name}, messages per CPU second : Java", ratio, 4, ">="))
        s, j = us["sync"], them["sync"]
        print(f"\nBlocking send p50 / p99: {s['p50_us']:.0f} / {s['p99_us']:.0f} µs, Java {j['p50_us']:.0f} / {j['p99_us']:.0f} µs; socket round trip {s['round_trip_p50_us']:.0f} / {s['round_trip_p99_us']:.0f} µs.")
        print(f"Consuming: {us['consume 1']['mb_per_second']:.0f} and {us['consume 32']['mb_per_second']:.0f} MB/s, Java {them['consume 1']['mb_per_second']:.0f} and {them['consume 32']['mb_per_second']:.0f} MB/s.")
        if title == Tenon.title:
            bars += [("blocking send p50 - round trip p50, µs", s["p50_us"] - s["round_trip_p50_us"], 30, "<="), ("128 B, 64 in flight, msg/s", us["async"]["per_second"], 150_000, ">="),
                     ("consume 1 KiB, 32 per call, MB/s", us["consume 32"]["mb_per_second"], 400, ">=")]
    table("bar", "measured", "wanted", "")
    met = [value >= bar if sense == ">=" else value <= bar for _, value, bar, sense in bars]
    for (name, value, bar, sense), good in zip(bars, met):
        row(name, f"{value:,.2f}", f"{sense} {bar}", "met" if good else "**missed**")
    return all(met)


def main():
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--runs", type=int, default=3, help="the median of so many (3)")
    p.add_argument("--seconds", type=int, default=5, help="length of a case that sends (5)")
    p.add_argument("--count", type=int, default=500_000, help="messages of a case that consumes (500000)")
    p.add_argument("--brokers", default="tenon,java", help="against which, tenon,java")
    p.add_argument("--quick", action="store_true", help="one run, two seconds, 50 000 messages: only to see that it works")
    a = p.parse_args()
    print(flush.write_and_describe("The Java broker" if "java" in a.brokers else ""))
    if a.quick:
        a.runs, a.seconds, a.count = 1, 2, 50_000
    folder = tempfile.mkdtemp(prefix="tenon-sdk-compare-")
    try:
        results = {kind.title: measure(kind, a, folder) for kind in (Tenon, Java) if kind.kind in a.brokers.split(",")}
        return 0 if report(a, results) or a.quick else 1
    finally:
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(alarms.in_program(main))
