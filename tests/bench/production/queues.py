"""The lines about a broker with very many queues."""

import os
import re
import signal
import time

from tests.bench.common import clusters, cpu, run
from tests.bench.compare.machine import cpu_seconds

from . import costs
from .results import Figure, Figures, count
from .sites import QUEUES, Kafka, RemotingSite, Site, Tenon

TOPICS = 5000


def build(site: Site) -> None:
    """The log begins with messages to all queues in turn, enough for some seconds of the scrub."""
    if not isinstance(site, Kafka):
        site.grow(site.scaled(TOPICS), 5)


def sends(site: Site, sizes: tuple[int, ...]) -> Figures:
    for topics in dict.fromkeys(site.scaled(size / QUEUES) for size in sizes):
        rate, cost = (f"{topics * QUEUES:,} queues: {unit}" for unit in ("sends a second", "broker's µs for each"))
        if isinstance(site, Kafka) and topics * QUEUES > site.args.kafka_partitions:
            yield Figure(rate, "not run")
            continue
        site.grow(topics)
        run("sync", "--file-system", site.folder)
        site.send("T", topics=topics, ms=site.scaled(3000 if site.is_jvm else 1000, 100))
        site.wait_until_readable()
        before = cpu_seconds([site.pid])
        sent = site.send("T", topics=topics, ms=site.scaled(1000 * site.args.send_seconds, 100))
        site.wait_until_readable()  # Acknowledgements can run ahead of the queues.
        yield Figure(rate, sent["count"] * 1e9 / (time.monotonic_ns() - sent["first_id"]))  # That id is a time.
        yield Figure(cost, (cpu_seconds([site.pid]) - before) * 1e6 / sent["count"])
    site.audit("T")


def raft(site: RemotingSite, topics: int) -> Figures:
    site.grow(site.scaled(topics))
    os.sync()  # Making the queues leaves a gigabyte of directories and inodes to be written.
    seconds = site.scaled(site.args.seconds + 35)  # A checkpoint of many queues takes half a minute.
    sent = site.send("T", may_reject=True, rate=1000, ms=1000 * seconds, window=5000)
    yield Figure("p50, ms", sent["p50_ns"] / 1e6)
    yield Figure("p99, ms", sent["p99_ns"] / 1e6)
    yield Figure("longest time without an acknowledgement, ms", sent["pause_ns"] / 1e6)
    yield Figure("sends rejected", sent["rejected"])
    site.find_master()
    site.audit("T")


def restart(site: RemotingSite) -> Figures:
    for how in (signal.SIGTERM, signal.SIGKILL):
        begin = time.monotonic()
        site.end_master(how)
        ended = time.monotonic()
        site.start_node(0)
        site.send("T", count=1)
        yield Figure(f"start after {how.name}, s", time.monotonic() - ended)
        if how == signal.SIGTERM:
            yield Figure("stop, s", ended - begin)
            yield count("memory after the start, MB", costs.memory_mb(site.pid))
    site.audit("T")
    site.warm_up()


def scrub(site: Tenon) -> Figures:
    """Only the scrub's own thread counts, since the scrapes that show its progress take time too."""

    def progress() -> tuple[float, float, float]:
        (scrubbed,) = re.findall(rb"\ntenon_storage_scrubbed_bytes_total\S* (\S+)", site.scrape())
        (thread,) = (thread for thread, name, _ in clusters.threads(site.pid) if name == "store-scrub")
        return time.monotonic(), cpu(f"{site.pid}/task/{thread}"), float(scrubbed) / 2**20

    usual, site.storage_options = site.storage_options, 'scrub_interval = "1s"'
    site.restart()
    clusters.wait_for("the scrub begins", lambda: progress()[2], every=0.5)
    before = progress()
    time.sleep(site.scaled(4, 2))
    seconds, used, mib = (new - old for new, old in zip(progress(), before))
    yield Figure("% of a core", 100 * used / seconds)
    yield Figure("MiB a second", mib / seconds)
    site.storage_options = usual
    site.restart()
