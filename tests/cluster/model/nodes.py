"""One node: its process, its settings and its files."""

import collections
import os
import re
import shutil
import subprocess
import time
from pathlib import Path

from tests.cluster.model.findings import Finding, accepted, expect, require
from tests.harness import HANG, Broker, NameServer, Server, cluster, remoting
from tests.harness.audit import segment_path, segments
from tests.harness.pair import SEGMENT

WRITES = {remoting.SEND, remoting.SEND_BATCH, remoting.UPDATE_TOPIC, remoting.UPDATE_OFFSET, remoting.ACK}
WRITES |= {
    remoting.DELETE_TOPIC,
    remoting.END_TRANSACTION,
    remoting.SEND_BACK,
    remoting.UPDATE_GROUP,
    remoting.DELETE_GROUP,
    remoting.RESET_OFFSET,
}
# Some bytes from both ends of a stretch of the commit log. They show who has it, without asking a broker.
Mark = collections.namedtuple("Mark", "begin end sample")
KEPT_HOURS = 1000
INDEX = {"index_slots": 16, "index_items": 64}
INDEX_FLAGS = [f"--{key.replace('_', '-')}={value}" for key, value in INDEX.items()]
DERIVED = ("consumequeue", "consumequeue_ext", "batchconsumequeue", "index", "manifest", "checkpoint", "queue_origins")
TABLES = {"topics": (21, "topicConfigTable"), "groups": (201, "subscriptionGroupTable"), "offsets": (43, "offsetTable")}


def table(node, name):
    code, key = TABLES[name]
    return remoting.java_json(accepted(node.call(code), f"the request for {name}").body.decode())[key]


class Names(NameServer):
    def __init__(self, ctx, port):
        Server.__init__(self, ctx, "namesrv", port)


class Client(remoting.Client):
    def __init__(self, node, timeout):
        super().__init__(node.address, timeout)
        self.node = node

    def start(self, code, *args, **keywords):
        opaque = super().start(code, *args, **keywords)
        if code in WRITES and self.node.dies_after is not None:
            time.sleep(self.node.dies_after)
            self.node.kill()
        return opaque

    def offset(self, code, topic, queue):
        response = self.call(code, {"topic": topic, "queueId": queue})
        return int(accepted(response, f"request {code} for {topic}/{queue}").ext["offset"])


class Node(Broker):
    def __init__(self, ctx, number, namesrv, port, config):
        super().__init__(ctx, namesrv, number, config=config, port=port)
        self.number, self.programs, self.clock, self.switch = number, cluster.BIN, "right", None
        self.dies_after = None  # seconds after the next write is sent to it
        self.was_killed = False
        self.is_short = False  # whether it alone was made to free old segments
        self.damaged_table = None  # without a backup, it may refuse to start on this file
        self.flaw = None  # the position and the right value of a byte that was flipped in its log

    def __str__(self):
        return f"node {self.number}"

    @property
    def options(self):
        return self.config["storage"]["options"]

    def argv(self):
        return [os.path.join(self.programs, "tenon-broker"), *super().argv()[1:]]

    def start(self):
        try:
            return self if self.process else super().start()
        except AssertionError as e:
            advice = re.search(r"(\S+) is unusable .* move the damaged files away", self.output(self.logged_before))
            if advice and self.damaged_table == Path(advice[1]):
                self.remove(self.damaged_table)
                self.damaged_table = None
                return self.start()
            raise Finding("no-start", f"{self}: {str(e)[-600:]}") from e

    def stop(self):
        self.was_killed &= not self.process
        super().stop()

    def kill(self):
        self.was_killed |= bool(self.process)
        self.dies_after = None
        super().kill()

    def client(self, timeout=HANG):
        return Client(self, timeout)

    def order(self, *args):
        done = self.tool(*args)
        expect(done.returncode == 0, "refused", f"{args} on {self}: {done.stderr}")
        return done.stdout

    def keep_log(self, hours):
        self.config["retention"].update(file_reserved_hours=hours, waiting_reserved_hours=hours)
        if hours == KEPT_HOURS:
            del self.config["retention"]["waiting_reserved_hours"]
        if self.process:
            self.argv()  # writes the file
            self.order("reload")

    def set_clock(self, clock):
        for fault, on in ((self.clock, False), (clock, True)):
            if fault != "right":
                self.switch(f"hour-{fault}", on)
        self.clock = clock

    def remove(self, *names):
        for path in (Path(self.store, name) for name in names):
            shutil.rmtree(path) if path.is_dir() else path.unlink(missing_ok=True)

    def has_log(self):
        return any(Path(self.store).glob("commitlog/*"))

    def wipe(self):
        self.kill()
        self.remove(".")
        self.keep_log(KEPT_HOURS)
        self.is_short, self.flaw, self.was_killed = False, None, False

    def first_segment(self):
        return min(segments(self.store)) if self.has_log() else 0

    def log_bytes(self, position, count):
        try:
            with open(segment_path(self.store, position - position % SEGMENT), "rb") as f:
                return os.pread(f.fileno(), count, position % SEGMENT)
        except FileNotFoundError:
            return b""

    def expect_repaired(self):
        if self.flaw:
            at, right = self.flaw
            expect(self.log_bytes(at, 1) in (right, b""), "not-repaired", f"the log of {self} has a wrong bit at {at}")
        self.flaw = None

    def _mark(self, begin, end):
        return Mark(begin, end, self.log_bytes(begin, 64) + self.log_bytes(max(end - 16, 0), 16))

    def mark_record(self, position):
        return self._mark(position, position + int.from_bytes(self.log_bytes(position, 4)))

    def mark_end(self):
        end = self.end()
        return self._mark(max(end - 64, 0), end)

    def has(self, mark):
        return self._mark(mark.begin, mark.end) == mark

    def repair(self):
        self.store_tool("repair", "--apply", "--all", "--delay-levels=1s", *INDEX_FLAGS, self.store)

    def restore(self):
        """As the manual describes."""
        self.remove(".")
        shutil.copytree(Path(self.folder, "backup"), self.store)
        self.store_tool("check", "--delay-levels=1s", *INDEX_FLAGS, self.store)

    def store_tool(self, verb, *args):
        argv = [f"{self.programs}/tenon", "store", verb, *args]
        done = subprocess.run(argv, capture_output=True, text=True, timeout=HANG, check=False)
        require(done.returncode == 0, f"no-{verb}", f"{self}: {done.stdout[-400:]}{done.stderr}")
