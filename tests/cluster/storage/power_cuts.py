"""Power cuts under load, on ext4 and XFS: whatever a producer or a consumer was told still holds afterwards.

TENON_SEED repeats the settings, faults and messages of a run, though not its exact moments."""

import concurrent.futures
import contextlib
import functools
import os
import random
import sys
import threading
import time

from tests import harness
from tests.harness import GONE, case, cluster, disk_image, wait_for
from tests.harness.audit import segment_path
from tests.harness.pair import SEGMENT
from tests.harness.pop_client import Consumer
from tests.harness.setups import Alone, RaftGroup, SyncPair, seeds
from tests.harness.workload import AGAIN, BUSY, KINDS, QUEUES, QUIET, Workload

DEFAULT, ASYNC = {}, {"flush": "async"}
SETUPS = {
    "alone": (Alone, DEFAULT),
    "unflushed": (Alone, ASYNC),
    "pair": (SyncPair, DEFAULT),
    "raft": (RaftGroup, DEFAULT),
    "raft-async": (RaftGroup, ASYNC),  # Raft waits for the disk all the same
}
IN_EVERY_RUN = {"alone/ext4", "alone/xfs", "unflushed/ext4", "pair/ext4", "raft/xfs", "raft-async/ext4"}


def settings(rng, flush):
    return {
        "storage": {
            "options": {
                **flush,
                "flush_interval": rng.choice(("20ms", "500ms")),
                "checksum_interval": rng.choice(("50ms", "1s")),
                "queue_flush_interval": "50ms",
                "queue_flush_thorough": rng.choice(("100ms", "1s", "60s")),
                "queue_file_bytes": rng.choice((1000, 20000)),
                "queue_ext": rng.random() < 0.3,
                "queue_ext_file": "64KiB",
            }
        }
    }


class Load:
    """Producers, and consumers at the end of the queues, until stop()."""

    def __init__(self, master, workload, rng):
        self.acknowledged, self.over, self.pool = 0, threading.Event(), concurrent.futures.ThreadPoolExecutor(8)
        self.allowance = threading.Semaphore(0)  # keeps the store small on a fast machine

        def produce(own_rng, client):
            if self.allowance.acquire(timeout=0.05):
                sent = False
                try:
                    sent = workload.send(client, own_rng, own_rng.choice(list(KINDS)))
                finally:
                    self.acknowledged += sent
                    if not sent:
                        self.over.wait(0.05)
                        self.allowance.release()

        jobs = [(master.client, functools.partial(produce, random.Random(rng.random()))) for _ in range(3)]
        jobs += [(master.client, functools.partial(workload.pull_on, queue=queue)) for queue in range(QUEUES[BUSY])]
        jobs += [(lambda: Consumer(master, "Popping", BUSY), workload.pop_on)]
        self.running = [self.pool.submit(self._repeat, *job) for job in jobs]

    def _repeat(self, connect, step):
        with contextlib.suppress(*GONE), contextlib.closing(connect()) as client:
            while not self.over.wait(0.002):
                step(client)

    def go_on(self, count, unless=lambda: False):
        """Returns after so many acknowledgements, with further sends under way."""
        wanted = self.acknowledged + count
        self.allowance.release(count + 20)
        wait_for(f"{count} acknowledgements", lambda: self.acknowledged >= wanted or unless(), every=0.003)

    def stop(self):
        self.over.set()
        self.pool.shutdown()
        for job in self.running:
            job.result()


class Life:
    """One setup from empty disks through each of the faults to the last audit."""

    def __init__(self, ctx, name, kind, seed):
        self.rng, self.workload, self.story = random.Random(f"{name} {kind} {seed}"), Workload(), []
        make, flush = SETUPS[name]
        self.setup, self.loses_tail = make(ctx, settings(self.rng, flush)), name == "unflushed"
        self.disks = {n: disk_image.Disk(ctx, kind).holds(n) for n in self.setup.nodes}

    def run(self):
        self.setup.set_clock("hour-behind")
        self.setup.form()
        self.setup.settle()
        self.workload.prepare(self.setup.master())
        self.workload.send_each_kind(self.setup.master(), self.own_rng())
        faults = [
            self.cut_at_once,
            self.cut_during_sync,
            self.cut_during_recovery,
            self.cut_after_recovery,
            self.cut_after_stop,
            self.fail_writes,
        ]
        for fault in self.rng.sample(faults, len(faults)):
            nodes = self.setup.nodes
            victims = self.rng.sample(nodes, self.rng.choice((len(nodes), self.rng.randint(1, len(nodes)))))
            self.story.append(f"{fault.__name__} {[nodes.index(n) + 1 for n in victims]}")
            fault(victims)
            self.recover()
            if self.rng.random() < 0.3:  # not always: it gives the flusher time
                self.setup.audit(self.workload)
        self.story.append("the end")
        self.workload.send_each_kind(self.setup.master(), self.own_rng())
        self.setup.audit_to_the_end(self.workload)

    def own_rng(self):
        """For a number of draws that depends on timing."""
        return random.Random(self.rng.random())

    def recover(self):
        self.setup.start()
        self.setup.settle()
        if self.loses_tail:
            self.workload.allow_lost_tail(self.setup.master())

    @contextlib.contextmanager
    def load(self, count):
        self.setup.set_clock(self.rng.choice(("hour-behind", None)))
        master = self.setup.master()
        with master.client() as c:
            self.workload.send(c, self.own_rng(), "plain", self.rng.choice((QUIET, AGAIN)))
        load = Load(master, self.workload, self.rng)
        try:
            load.go_on(count)
            yield load
        finally:
            load.stop()

    def cut(self, victims):
        for n in victims:
            n.kill()
        for n in victims:
            self.disks[n].write_back_some(self.own_rng())
            self.disks[n].cut()

    def cut_at_once(self, victims, most=120):
        with self.load(self.rng.randint(1, most)):
            self.cut(victims)

    def cut_during_sync(self, victims):
        with self.load(self.rng.randint(1, 60)):
            for n in victims:
                self.setup.switches[n]("disk-hangs")
            time.sleep(0.1)
            self.cut(victims)
            for n in victims:
                self.setup.switches[n]("disk-hangs", False)

    def cut_during_recovery(self, victims):
        seconds = victims[0].process.start_seconds
        self.cut_during_sync(victims)
        for n in victims:
            n.process = cluster.Process(n.argv(), n.log_path, env=dict(os.environ, **n.env))
            time.sleep(seconds * self.rng.uniform(0.5, 1.1))
            self.cut([n])

    def cut_after_recovery(self, victims):
        self.cut_during_sync(victims)
        self.recover()
        self.cut_at_once(victims, most=10)

    def cut_after_stop(self, victims):
        with self.load(self.rng.randint(1, 60)):
            for n in victims:
                n.stop()
            self.cut(victims)

    def fail_writes(self, victims):
        """A node restarts on the page cache that its failed writes have left, and loses its power only later."""
        n = victims[0]
        with self.load(0) as load:
            segment = segment_path(n.store, (n.end() - 1) // SEGMENT * SEGMENT)
            n.freeze()
            with self.disks[n].failing_writes(segment):
                n.thaw()
                load.go_on(30, unless=lambda: n.process.process.poll() is not None)
                n.kill()
        self.recover()
        self.cut_at_once(victims, most=10)


def power_cuts(ctx, name, kind):
    for count, seed in enumerate(seeds(), 1):
        life = Life(ctx, name, kind, seed)
        try:
            life.run()
        except Exception as e:
            life.setup.kill()
            raise AssertionError(f"TENON_SEED={seed}: {e!r}; after {', '.join(life.story)}") from e
        ctx.close()
        ctx.cleanup.clear()
        cluster.remove(ctx.folder)
    return f"{count} seeds up to {seed}"


for setup in SETUPS:
    for file_system in disk_image.KINDS:
        label = f"{setup}/{file_system}"
        case(label, full=label not in IN_EVERY_RUN)(functools.partial(power_cuts, name=setup, kind=file_system))

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
