"""The applications, which run through all chores."""

import collections
import itertools
import os
import threading

from tests.harness import cluster
from tests.harness.raft_group import Traffic

BULK = "Bulk"
FOR_EVER = 10**12
Pace = collections.namedtuple("Pace", "messages_per_second body_bytes consumer_groups")
LIGHT, STEADY, RUSH = Pace(300, 1024, 1), Pace(1500, 128, 2), Pace(20_000, 128, 4)


class Application:
    """A client library that sends and consumes every kind of message, and the account of what it is still owed."""

    def __init__(self, site, client):
        self.traffic, self.lock = Traffic(site, client), threading.Lock()
        self.ways = ("got", "popped") if client == "sdk" else ("got",)
        self.sends = self.acknowledged = 0
        self.owed = {}  # (way, body): the number of its send
        self.early = set()  # what has arrived before its send has ended, or for a second time

    def _note_send(self, body, is_acknowledged):
        self.sends += 1
        self.acknowledged += is_acknowledged
        ways = ("got",) if body.startswith("ordered") else self.ways
        expected = set(itertools.product(ways, (body, body.replace("batch-", "batchmate-"))))
        if is_acknowledged and not body.startswith("rollback"):
            self.owed.update(dict.fromkeys(expected - self.early, self.sends))
        self.early -= expected

    def _read(self):
        lines = self.traffic.lines
        for line in (new := lines[:]):
            if "sent" in line:
                self._note_send(line["sent"], line["ok"])
            for way in line.keys() & self.ways:
                assert not line[way].startswith("rollback"), f"{self.traffic.client} has received {line[way]}"
                if self.owed.pop((way, line[way]), None) is None:
                    self.early.add((way, line[way]))
        del lines[: len(new)]

    def mark(self):
        """The number of the send that is under way."""
        with self.lock:
            self._read()
            return self.sends + 1

    def lacks(self, mark):
        """What it waits for of the sends up to this one."""
        with self.lock:
            self._read()
            missing = [f"{body} is not {way}" for (way, body), number in self.owed.items() if number <= mark]
            return missing + [f"send {mark} has not ended"] * (self.sends < mark)


class Bulk:
    """`tenon bench` sends many messages, which consumer groups read at the end of the queue. Nobody accounts for them.
    A program that ends on an error is started again."""

    def __init__(self, site, pace):
        site.create_topic(BULK, 1)
        self.namesrv, self.folder, self.pace = site.namesrv.address, site.ctx.temp("bulk"), pace
        self.running = {}  # by the words of the command
        site.ctx.keep(self)

    def keep_up(self):
        rate, size, groups = self.pace
        wanted = [f"send -c 2 -w 32 -s {size} --warmup 0 --rate {rate} -n {600 * rate}"]
        wanted += [f"consume -g tenon_bench_{i} -w 1024 -n {FOR_EVER}" for i in range(groups)]
        for words, process in list(self.running.items()):
            if words not in wanted or process.process.poll() is not None:
                self.running.pop(words).kill()
        for words in set(wanted) - set(self.running):
            argv = [os.path.join(cluster.BIN, "tenon"), "--namesrv", self.namesrv, "bench", *words.split(), "-t", BULK]
            self.running[words] = cluster.Process(argv, os.path.join(self.folder, "output"))

    def stop(self):
        for process in self.running.values():
            process.kill()
