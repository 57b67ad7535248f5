"""The price of keeping what is not consumed: on a small disk, none of these habits may stop a producer."""

import json
import time

from tests.harness import alarms, done, remoting, sized, tool, wait_for
from tests.harness.absent import BODY_BYTES, Member, Popper, Puller, Receiver, produce
from tests.harness.findings import ever_found, findings, wait_ended, wait_found
from tests.harness.grpc_site import with_grpc
from tests.harness.pair import SERVICE_NOT_AVAILABLE, log_min, succeeds
from tests.harness.small_disk import SmallSite, on_each_kind, store_bytes
from tests.harness.workload import Lacks, eventually

CONFIG = {"clients": {"channel_expired_ms": 2000}}
TOPICS = ("Orders", "Invoices", "Prices", "Weekend")
STEP = 8  # messages to each of three topics, which are a fortieth of the disk
FORTY_DAYS = 40 * 86_400 - 60  # seconds


class SmallDiskYear:
    def __init__(self, ctx, kind):
        self.ctx, self.site = ctx, SmallSite(ctx, kind, CONFIG, prepare=with_grpc)
        for topic in TOPICS:
            self.site.master().create_topic(topic, 1)
        self.readers = [Puller(self.site, "shipping", "Orders"), Popper(self.site, "accounts", "Invoices")]
        self.step()

    def tool(self, *words):
        return succeeds(tool("--namesrv", self.site.namesrv, *words))

    def step(self):
        for topic in TOPICS[:3]:
            produce(self.site, topic, STEP)
        for reader in self.readers:
            reader.consume(STEP)

    def pass_disks(self, count):
        """The steady load. It waits for each round, which a load that takes hours to fill a disk never outruns."""
        for _ in range(int(count * self.site.size / (3 * STEP * BODY_BYTES))):
            self.step()
            self.wait_for_room()

    def wait_for_room(self):
        eventually("room", self._expect_room, every=0.03)

    def _expect_room(self):
        for node in self.site.nodes:
            if store_bytes(node) > 0.86 * self.site.size:
                raise Lacks(f"{node.address} finds {list(findings(node).values())}")

    def leave_groups_behind(self):
        """One is renamed, one drops a topic, and 85 come with a migrated store."""
        Popper(self.site, "shipping-v1", "Orders").consume(1)
        Puller(self.site, "accounts", "Orders").consume(1)
        Member(self.ctx, self.site, "accounts", ["Invoices"])
        for number in range(85):
            Puller(self.site, f"migrated-{number}", TOPICS[number % 2]).commit(number % STEP)

    def look_and_broadcast(self):
        self.tool("consume", "-t", "Orders", "--from", "first", "-n", "1")
        Member(self.ctx, self.site, "screens", ["Prices"], "BROADCASTING").stop()

    def long_weekend(self):
        """The disk has room, so three consumers find all their messages."""
        away = [kind(self.site, f"away{kind.__name__}", "Weekend") for kind in (Puller, Popper, Receiver)]
        produce(self.site, "Weekend", 1)
        for reader in away:
            reader.consume(1)
        produce(self.site, "Weekend", 100)
        self.pass_disks(0.3)
        self.site.let_four_days_pass()
        self.pass_disks(0.1)
        for reader in away:
            assert reader.consume(100) == list(range(1, 101))

    def leave_dead_letter_and_timer(self):
        master = self.site.master()
        position = produce(self.site, "Orders", 1)[0]
        done(master.call(remoting.SEND_BACK, {"offset": position, "group": "shipping", "delayLevel": -1}))
        self.readers[0].consume(1)
        produce(self.site, "Orders", 1, {"TIMER_DELAY_SEC": FORTY_DAYS})

    def expect_dead_letter_and_timer(self):
        assert self.tool("dlq", "list", "shipping").count("pending") == 1
        runtime = json.loads(done(self.site.master().call(remoting.RUNTIME_INFO)).body)["table"]
        assert runtime["timerCongestNum"] == "1", runtime

    def change_master(self):
        self.site.setup.settle()
        self.site.setup.lead(self.site.nodes[-1])

    def expect_no_alarm(self):
        for node in self.site.nodes:
            assert log_min(node) > self.site.size and "disk_full" not in ever_found(node)
            for finding in ("disk_filling", "log_held"):
                wait_ended(node, finding)
            raised = alarms.in_log(node.output(), (*alarms.MEMBER_DOWN, "not_registered", "clock"))
            assert not raised, alarms.describe(raised)

    def get_stuck(self):
        """That is the price. The finding comes while most of the disk can still be freed, and nothing is lost."""
        master, stuck = self.site.master(), self.readers[0]
        Member(self.ctx, self.site, stuck.group, [stuck.topic])
        first, waiting = stuck.committed(), 0
        while waiting * BODY_BYTES < self.site.size / 5:
            waiting += len(produce(self.site, "Orders", 3 * STEP))
            self.wait_for_room()
        wait_found(master, "log_held", "consumer group shipping has not consumed topic Orders", "is full in")
        with master.client() as c:
            while (response := c.send("Orders", b"x" * BODY_BYTES, 0)).code == 0:
                waiting += 1
                time.sleep(0.002)
            assert response.code == SERVICE_NOT_AVAILABLE, response.remark
            assert stuck.consume(waiting) == list(range(first, first + waiting))
            wait_for("sends are taken again", lambda: c.send("Prices", b"x", 0).code == 0)


@on_each_kind("small-disk")
def small_disk(ctx, kind):
    """Groups that were left behind, a look, a broadcast, a long weekend, a dead letter and a timer; then a stuck
    group."""
    year = SmallDiskYear(ctx, kind)
    year.leave_groups_behind()
    year.look_and_broadcast()
    year.long_weekend()
    year.leave_dead_letter_and_timer()
    year.pass_disks(sized(1, full=10))
    year.change_master()
    year.pass_disks(sized(1, full=10))
    year.expect_dead_letter_and_timer()
    year.expect_no_alarm()
    year.get_stuck()
