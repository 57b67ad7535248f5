"""Every file of one node's store, with every damage: the node starts, leads and takes sends, and all nodes pass the
audit.

The files are those that the store has after messages of every kind, so none is listed here. A run makes a few trials
that its seed picks; with --minutes it goes on, through each kind of file before a second one of a kind.
TENON_TRIALS=REGEX makes just those whose names match."""

import collections
import copy
import functools
import os
import random
import re
import shutil
import sys
import time
from pathlib import Path

from tests import harness
from tests.harness import arguments, case, done, runner
from tests.harness.pop_client import Consumer, put_group
from tests.harness.remoting import ALL_GROUPS, MAX_OFFSET, QUERY_OFFSET, UPDATE_OFFSET
from tests.harness.setups import Alone, RaftGroup, SyncPair
from tests.harness.workload import BUSY, Workload, eventually, expect

CONFIG = {
    "query": {"flush_consumer_offset_ms": 100},
    "storage": {
        "options": {
            "queue_file_bytes": 1000,
            "index_items": 150,
            "checksum_interval": "50ms",
            "scrub_interval": "200ms",
            "queue_flush_interval": "50ms",
            "queue_ext_file": "64KiB",
        }
    },
}
TABLES = r"config/(topics|subscriptionGroup|consumerOffset|lmqConsumerOffset)\.json"
# node: the one that is damaged. originals: the files that it has no other source for. always: trials of every run.
Target = collections.namedtuple("Target", "setup node originals always", defaults=("", ""))
TARGETS = {
    "alone": Target(
        Alone,
        0,
        originals=f"commitlog/.*|{TABLES}",
        always=(
            "killed:truncate:config/delayOffset.json|stopped:(delete:index/#2|(truncate|"
            "zero-tail):consumequeue/Busy/1/#1)"
        ),
    ),
    "master": Target(
        SyncPair,
        0,
        originals="commitlog/.*",
        always="killed:(older|flip):config/(topics|consumerOffset).json|stopped:truncate:config/lmqConsumerOffset.json",
    ),
    "slave": Target(SyncPair, 1, always="killed:truncate:commitlog/#1"),
    "raft": Target(RaftGroup, 1, always="killed:delete:commitlog/#1"),
}
PICKED = 3  # further trials of a short run
NOT_DERIVED = r"commitlog/.*|queue_origins|config/role\.json"
DAMAGES = ("delete", "truncate", "zero-tail", "flip", "older")
ENDINGS = ("killed", "stopped")
LATE, COMMITTED = "Late", 17  # a topic and group, and an offset, that the older copies lack
OLDER = 3  # the offset that they have
QUEUE = {"consumerGroup": "Rejecting", "topic": BUSY, "queueId": 0}


def damaged(content, older, damage, rng):
    """The new content; None for no file. Files are made at their full size, so this aims at the part before the last
    zeros."""
    used = len(content.rstrip(b"\0"))
    if damage in ("delete", "older"):
        return None if damage == "delete" else older
    if not used:
        return content
    at = rng.randrange(used)
    if damage == "flip":
        return content[:at] + bytes([content[at] ^ 1 << rng.randrange(8)]) + content[at + 1 :]
    kept = content[: rng.choice((0, at, at, max(used - 20, 0), max(used - 20, 0)))]
    return kept if damage == "truncate" else kept.ljust(len(content), b"\0")


def contents(store):
    return {
        str(path.relative_to(store)): path.read_bytes() for path in sorted(Path(store).rglob("*")) if path.is_file()
    }


def kind_of(file):
    return re.sub(r"\d{10,}", "*", file)


class Bench:
    """A setup with a history, and copies of its stores from which each trial begins."""

    def __init__(self, ctx, target, seed):
        self.target, self.seed = target, seed
        self.setup = target.setup(ctx, harness.merged(CONFIG, {"storage": {"options": {"queue_ext": seed % 2 == 0}}}))
        self.victim, self.workload, self.copies = self.setup.nodes[target.node], Workload(), {}
        rng = random.Random(seed)
        self.setup.set_clock("hour-behind")
        self.setup.form()
        self.setup.settle()
        self.workload.prepare(self.setup.master())
        self.live(rng, rounds=2, offset=OLDER)
        self.stop()
        self.older = contents(self.victim.store)
        self.live(rng, rounds=10, offset=9)
        self.setup.master().create_topic(LATE)
        put_group(self.setup.master(), LATE)
        self.setup.set_clock(None)
        self.live(rng, rounds=1, offset=COMMITTED, quiet_too=False)
        self.stop()
        self.keep_copies("stopped")
        self.live(rng, rounds=1, offset=COMMITTED, quiet_too=False)
        self.setup.kill()
        self.keep_copies("killed")

    def live(self, rng, rounds, offset, quiet_too=True):
        self.setup.start()
        self.setup.settle()
        master = self.setup.master()
        for i in range(rounds):
            self.workload.send_each_kind(master, rng, quiet_too and i < 2)
        # The seed picks the queues, and a start takes an offset beyond the end for a sign of lost messages.
        with master.client() as c:
            while c.offset(MAX_OFFSET, BUSY, QUEUE["queueId"]) < offset:
                self.workload.send_each_kind(master, rng, quiet_too=False)
        consumer = Consumer(master, "Popping", BUSY)
        self.workload.pop_on(consumer)
        consumer.close()
        done(master.call(UPDATE_OFFSET, dict(QUEUE, commitOffset=offset)))
        self.setup.settle()
        harness.wait_for(
            "all have the offset",
            lambda: all(n.call(QUERY_OFFSET, QUEUE).ext.get("offset") == str(offset) for n in self.setup.nodes),
        )
        for n in self.setup.nodes:  # until then only a record's body has a check
            end = n.end()
            harness.wait_for("the log has checksums", lambda: int(n.runtime()["storeChecksumOffset"]) >= end)

    def stop(self):
        master = self.setup.master()
        for n in sorted(self.setup.nodes, key=lambda n: n is master):
            n.stop()

    def keep_copies(self, ending):
        stores = {n: shutil.copytree(n.store, f"{n.store}-{ending}") for n in self.setup.nodes}
        self.copies[ending] = (stores, copy.deepcopy(self.workload))

    def trials(self):
        """(name, ending, file, new content) of each that changes something."""
        found = []
        for ending in ENDINGS:
            numbers = collections.Counter()
            for file, content in contents(self.copies[ending][0][self.victim]).items():
                numbers[kind_of(file)] += 1
                for damage in () if re.fullmatch(self.target.originals, file) else DAMAGES:
                    name = f"{ending}:{damage}:{kind_of(file).replace('*', f'#{numbers[kind_of(file)]}')}"
                    rng = random.Random(f"{self.seed} {type(self.setup).__name__} {self.target.node} {name}")
                    if (new := damaged(content, self.older.get(file, content), damage, rng)) != content:
                        found.append(
                            (rng.random(), (damage, re.sub(r"/.*/", "/", kind_of(file))), (name, ending, file, new))
                        )
        turns, ordered = collections.Counter(), []
        for lot, kind, trial in sorted(found):
            turns[kind] += 1
            ordered.append((turns[kind], lot, trial))
        return [trial for _, _, trial in sorted(ordered)]

    def attempt(self, name, ending, file, content):
        stores, workload = self.copies[ending][0], copy.deepcopy(self.copies[ending][1])
        for n, store in stores.items():
            shutil.rmtree(n.store)
            shutil.copytree(store, n.store)
            os.truncate(n.log_path, 0)
        path = Path(self.victim.store, file)
        before = path.stat()
        path.unlink() if content is None else path.write_bytes(content)
        if ":flip:" in name:  # as a disk does it
            os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        # A start cannot read everything. All other damage it must find without the scrub.
        self.victim.config["storage"]["options"]["scrub_rate"] = (
            "8MiB" if ":flip:" in name or file.startswith("commitlog") else "0B"
        )
        self.setup.set_clock(None)
        for n in self.setup.nodes:
            if n is not self.victim:
                n.start()
        self.start_victim(file)
        self.setup.settle()
        self.setup.lead(self.victim)
        workload.send_each_kind(self.victim, random.Random(name))
        # Offsets have no version, so on a pair's master an older file is a restored backup: its groups repeat messages.
        restored = self.target is TARGETS["master"] and re.search(r"older:config/(c|lmqC)onsumerOffset.json$", name)
        eventually("the tables", lambda: self.audit_tables(OLDER if restored else COMMITTED))
        self.setup.audit_to_the_end(workload)

    def start_victim(self, file):
        """It may refuse only for a file that cannot be derived, and must then say what to move away."""
        while True:
            try:
                return self.victim.start()
            except AssertionError:
                refusal = self.victim.output().splitlines()[-1].replace(self.victim.store + "/", "")
            assert re.fullmatch(NOT_DERIVED, file), f"it does not start: {refusal}"
            named = [
                other for other in contents(self.victim.store) if kind_of(other) == kind_of(file) and other in refusal
            ]
            assert named and "move" in refusal, f"it does not start, and names no remedy: {refusal}"
            Path(self.victim.store, named[-1]).unlink()

    def audit_tables(self, offset):
        for i, n in enumerate(self.setup.nodes, 1):
            expect(LATE in n.topics(), f"node {i} lacks a topic")
            expect(f'"{LATE}"'.encode() in n.call(ALL_GROUPS).body, f"node {i} lacks a group")
            a = n.call(QUERY_OFFSET, QUEUE)
            expect(a.ext.get("offset") == str(offset), f"node {i} has the offset {a.ext} {a.remark}, not {offset}")


def every_file(ctx, target):
    end, pattern = time.monotonic() + 60 * arguments.minutes, os.environ.get("TENON_TRIALS", "")
    seed = runner.seed_of_run()
    try:
        bench = Bench(ctx, target, seed)
    except Exception as e:
        raise AssertionError(f"TENON_SEED={seed}: {e!r}") from e
    trials = [t for t in bench.trials() if re.search(pattern, t[0])]
    assert trials, f"no trial matches {pattern}"
    always, made = [t for t in trials if re.fullmatch(target.always, t[0])], 0
    others = [t for t in trials if t not in always]
    for trial in always + (others if pattern or arguments.minutes else others[:PICKED]):
        began = time.monotonic()
        if arguments.minutes and began > end:
            break
        made, complaints = made + 1, []
        try:
            harness.explaining(lambda _: bench.attempt(*trial))(ctx)
        except Exception as e:
            complaints = [f"TENON_SEED={seed}: {e!r}"]
            bench.setup.kill()
        ctx.sub(trial[0], complaints, time.monotonic() - began)
    return f"made {made} of {len(trials)} trials"


for label, chosen in TARGETS.items():
    case(label)(functools.partial(every_file, target=chosen))

if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
