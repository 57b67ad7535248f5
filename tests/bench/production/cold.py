"""The lines that count what a broker reads from a cold store."""

import signal
import time

from tests.bench.common import clusters
from tests.harness import remoting

from . import costs
from .results import Figure, Figures, count
from .sites import PATIENCE, QUEUES, RemotingSite, Site

SIZE = 8192
TOMORROW: dict = {"property": "TIMER_DELAY_SEC", "value": 86_400}
SOON: dict = {"property": "TIMER_DELAY_SEC", "value": 1}


def build(site: Site) -> None:
    site.create("T", site.scaled(500))
    site.send("T", count=site.scaled(site.args.store_gb * 1e9 / SIZE), size=SIZE, sweep=1)
    site.audit("T", topics=1)
    site.settle()


def backlog(site: Site) -> Figures:
    costs.evict(site.store(), site.pid)
    before = costs.read_mb(site.pid)
    read = site.audit("T", first=site.topics["T"] // 2, topics=1, window=QUEUES)
    yield count("backlog, MB", read["count"] * SIZE / 1e6)
    yield count("read, MB", costs.read_mb_when_done(site.pid) - before)
    yield Figure("MB a second", read["count"] * SIZE * 1e3 / read["ns"])


def crash(site: Site) -> Figures:
    """A clean restart gives every system a checkpoint at the same place."""
    site.create("Last")
    old = site.send("Last", count=1)
    site.restart()
    new = site.send("Last", count=site.scaled(5000), size=SIZE)
    site.end_master(signal.SIGKILL)
    costs.evict(site.store())
    yield count("store, GB", site.args.store_gb * site.args.scale)
    yield count("sent after the checkpoint, MB", new["count"] * SIZE / 1e6)
    begin = time.monotonic()
    site.start_node(0)
    site.send("Last", count=1)
    yield Figure("first send after, s", time.monotonic() - begin)
    if isinstance(site, RemotingSite):
        with site.client() as c:
            for key in (old["first_id"], new["first_id"] + new["count"] - 1):
                clusters.wait_for("a key is found", lambda: c.query("Last0", f"{key:032X}", True)[1], PATIENCE, 0.05)
        yield Figure("first key query after, s", time.monotonic() - begin)
    yield count("read, MB", costs.read_mb_when_done(site.pid))
    site.audit("Last")
    site.audit("T", topics=site.scaled(5))


def deliver_one(site: RemotingSite) -> None:
    with site.client() as c:
        before = c.offset(remoting.MAX_OFFSET, "Soon0", 0)
        site.send("Soon", count=1, sweep=1, **SOON)
        clusters.wait_for("a scheduled message comes", lambda: c.offset(remoting.MAX_OFFSET, "Soon0", 0) > before)


def fail_over(site: RemotingSite) -> Figures:
    """Every fiftieth message after the waiting one was scheduled too, and has been delivered."""
    site.create("T")
    site.create("Soon")
    site.send("T", count=1, **TOMORROW)
    sent = site.send("T", count=site.scaled(52_000), size=SIZE, every=50, **SOON)
    deliver_one(site)
    site.audit("T", not_due=1)
    time.sleep(site.scaled(12))  # The followers learn of the timer's progress by a periodic step.
    for node in set(site.nodes) - {site.master}:
        costs.evict(site.store(node), site.pids[node])
    before = {pid: costs.read_mb(pid) for pid in site.pids.values()}
    yield count("messages, MB", sent["count"] * SIZE / 1e6)
    begin = time.monotonic()
    site.end_master(signal.SIGKILL)
    site.find_master()
    yield Figure("first send after, s", time.monotonic() - begin)
    deliver_one(site)
    yield Figure("first message with a delay of 1 s after, s", time.monotonic() - begin)
    yield count("read, MB", costs.read_mb_when_done(site.pid) - before[site.pid])
    yield count("messages delivered twice", site.audit("T", not_due=1, may_repeat=True)["duplicates"])


def stop(site: RemotingSite) -> Figures:
    waiting = site.scaled(500)
    site.create("T")
    site.create("Soon")
    sent = site.send("T", count=50 * waiting, size=SIZE, every=50, **TOMORROW)
    deliver_one(site)
    costs.evict(site.store(), site.pid)
    yield count("messages, MB", sent["count"] * SIZE / 1e6)
    yield count("read, MB", site.end_master(signal.SIGTERM))
    site.start_node(0)
    site.audit("T", not_due=waiting)
