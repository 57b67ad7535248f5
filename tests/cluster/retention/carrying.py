"""A few waiting messages and dead letters hold no segments: the broker stores them again at the end of the log."""

import contextlib
import json
import sys
import time
from pathlib import Path

from tests import harness
from tests.harness import case, done, guarded, remoting, wait_for, web
from tests.harness.disk_image import Disk
from tests.harness.findings import findings
from tests.harness.pair import SEGMENT, flip_bit, inject_faults, log_min, succeeds
from tests.harness.servers import Broker, merged, tool
from tests.harness.small_disk import ROUND, SmallSite, on_each_kind, store_bytes
from tests.harness.workload import COMMIT, HALF

DISK = 8 << 20
LOCK, UNLOCK, RECALL, ACCEPT = 41, 42, 370, 9098
LETTERS, TIMER, LEVELS, HALVES = "%DLQ%g", "rmq_sys_wheel_timer", "SCHEDULE_TOPIC_XXXX", "RMQ_SYS_TRANS_HALF_TOPIC"
CONFIG = {"send": {"message_delay_level": "1s 30m"}, "timer": {"recall_message": True}, "retention": {"round_ms": 20}}
DAY_MS = 86_400_000


class Site(SmallSite):
    """Its topic Few holds what waits, and Bulk is consumed at once."""

    def __init__(self, ctx, kind, config=None):
        self.webs = {}
        super().__init__(ctx, kind, merged(CONFIG, config or {}), DISK, self._serve)
        for topic in ("Few", "Bulk"):
            self.master().create_topic(topic, 1)

    def _serve(self, node):
        self.webs[node] = web.Web(node)

    def send(self, name, props=None, size=0, **options):
        with self.master().client() as c:
            return done(c.send("Few", name.encode().ljust(size), 0, {"UNIQ_KEY": name, **(props or {})}, **options))

    def give_up(self, *names):
        for name in names:
            sent = self.send(name, {"KEYS": f"key-{name}", "note": "kept"})
            with self.master().client() as c:
                web.give_up(c, "g", sent)
                web.commit(c, "g", "Few", 0, int(sent.ext["queueOffset"]) + 1)
        wait_for("the letters are listed", lambda: set(names) <= set(self.listed(sure=False)))

    def traffic(self, size):
        """It is never rejected. It pauses above 86 %, since a real disk takes more than a second to fill."""
        with self.master().client() as c:
            for _ in range(size // 120_000):
                sent = done(c.send("Bulk", bytes(120_000), 0))
                web.commit(c, "diligent", "Bulk", 0, int(sent.ext["queueOffset"]) + 1)
                wait_for("retention makes room", self._has_room, every=0.02)

    def _has_room(self):
        return all(store_bytes(node) < 0.86 * DISK for node in self.nodes if node.process)

    def turn_over(self):
        """Until no node has any of the present log."""
        end = self.master().end()
        while any(log_min(node) < end for node in self.nodes):
            self.traffic(4 * SEGMENT)

    def fail_over(self):
        """A standalone broker crashes. A replica takes over."""
        self.setup.settle()
        if others := [node for node in self.nodes if node is not self.master()]:
            self.setup.lead(others[0])
        else:
            self.setup.kill()
            self.setup.start()
        self.setup.settle()
        wait_for("the name server knows the master", self._is_routed)

    def _is_routed(self):
        with remoting.Client(self.namesrv) as c:
            groups = (c.route("Few") or {}).get("brokerDatas", [])
        return [group["brokerAddrs"].get("0") for group in groups] == [self.master().address]

    def dlq(self, *args):
        return tool("--namesrv", self.namesrv, "--json", "dlq", *args)

    def letters(self, *flags, sure=True):
        ran = self.dlq("list", "g", *flags)
        return [
            json.loads(line) for line in (succeeds(ran) if sure else ran.stdout * (not ran.returncode)).splitlines()
        ]

    def listed(self, *flags, sure=True):
        return sorted(letter["body"] for letter in self.letters(*flags, sure=sure))

    @contextlib.contextmanager
    def letters_locked(self):
        """As by a resend."""
        queue = {"topic": LETTERS, "brokerName": "broker-a", "queueId": 0}
        lock = json.dumps({"consumerGroup": "tenon_cli_dlq", "clientId": "a resend", "mqSet": [queue]}).encode()
        with self.master().client() as c:
            wait_for("the lock", lambda: LETTERS.encode() in done(c.call(LOCK, body=lock)).body)
            yield
            done(c.call(UNLOCK, body=lock))

    def read(self, topic):
        self.master().wait_dispatched()
        with self.master().client() as c:
            return c.read_queue(topic, 0)

    def names(self, topic):
        return [record.body.decode().strip() for record in self.read(topic)]

    def metric(self, name, **labels):
        return sum(self.webs[self.master()].scrape().all(name, **labels))

    def wait_metric(self, name, value, **labels):
        wait_for(f"{name} is {value}", lambda: self.metric(name, **labels) == value)

    def ask_for_relief(self):
        """Three segments follow what there is, and the disk is in use to 80 %. Nothing is deleted at that."""
        self.traffic(3 * SEGMENT)
        self.fill_to(80)


def next_millisecond():
    time.sleep(0.002)
    now = time.time_ns() // 1_000_000
    time.sleep(0.002)
    return now


@on_each_kind("many-disks")
def many_disks(ctx, kind):
    """One dead letter and one timer of 40 days are still there, once, also after changes of master."""
    site = Site(ctx, kind)
    site.give_up("letter")
    [before] = site.letters()
    due = int(time.time() * 1000) + 40 * DAY_MS - 1000
    site.send("timer", {"TIMER_DELIVER_MS": str(due)})
    disks = harness.sized(6, full=20)
    for _ in range(2):
        site.traffic(disks // 2 * DISK)
        site.fail_over()
    [after] = site.letters("--with-resent")
    assert after["properties"].pop("TENON_DIED_AT_1")
    moved = {key for key in before if before[key] != after[key]}
    assert moved == {"queue_offset", "offset_id"}, (before, after)
    site.wait_metric("tenon_scheduled_messages", 1)
    last = site.read(TIMER)[-1]
    assert (last.body, last.props["TIMER_DELIVER_MS"]) == (b"timer", str(due))
    copies, end = int(last.props["TIMER_ROLL_TIMES"]), site.master().end()
    turns = end / (end - log_min(site.master()))
    assert disks - 1 <= copies <= 2 * turns, f"{copies} copies in {turns} turns of the log"
    assert "unconsumed_deleted" not in findings(site.master())


@on_each_kind("each-wait")
def each_wait(ctx, kind):
    """Timers, a recall, a delay level, a retry and a half message come once, in their order, and not early."""
    site = Site(ctx, kind)
    due = str(int(time.time() * 1000) + 600_000)
    timers, delayed = [f"timer-{i}" for i in range(4)], [f"delayed-{i}" for i in range(4)]
    with site.master().client() as c:
        failed = site.send("retry")
        web.fail(c, "g", failed, 2)
        web.commit(c, "g", "Few", 0, 1)
        handle = site.send("recalled", {"TIMER_DELIVER_MS": due}).ext["recallHandle"]
        site.send("half", {"TRAN_MSG": "true", "PGROUP": "raw-producer"}, sys_flag=HALF)
        for timer, level in zip(timers, delayed):
            site.send(timer, {"TIMER_DELIVER_MS": due})
            site.send(level, {"DELAY": "2"})
            site.traffic(2 * SEGMENT)
        done(c.call(RECALL, {"producerGroup": "raw-producer", "topic": "Few", "recallHandle": handle}))
    for _ in range(2):
        site.turn_over()
        site.fail_over()
    assert site.names("Few") == site.names("%RETRY%g") == []
    site.wait_metric("rocketmq_half_messages", 1)
    half = site.read(HALVES)[-1]
    assert half.props["TRANSACTION_CHECK_TIMES"] == "0"
    outcome = {"tranStateTableOffset": half.offset, "commitLogOffset": half.physical, "commitOrRollback": COMMIT}
    done(site.master().call(remoting.END_TRANSACTION, {"producerGroup": "raw-producer", "msgId": "half", **outcome}))
    site.setup.set_clock("hour-ahead")
    site.wait_metric("rocketmq_timing_messages", 0)
    site.fail_over()
    assert site.names("Few") == ["half", *timers, *delayed]
    assert [(r.body, r.reconsume, r.props["RETRY_TOPIC"]) for r in site.read("%RETRY%g")] == [(b"retry", 1, "Few")]


@case("delivered-timer")
def delivered_timer(ctx):
    """One that has come holds nothing, although many later ones wait."""
    site = Site(ctx, "alone")
    site.send("soon", {"TIMER_DELAY_MS": "600000"})
    site.traffic(DISK // 2)
    for i in range(20):
        site.send(f"far-{i}", {"TIMER_DELAY_MS": str(DAY_MS)})
    site.setup.set_clock("hour-ahead")
    wait_for("it comes", lambda: site.names("Few") == ["soon"])
    with site.master().client() as c:
        web.commit(c, "g", "Few", 0, 1)
    site.turn_over()
    site.wait_metric("tenon_scheduled_messages", 20)


@case("clock-set-back")
def clock_set_back(ctx):
    """The timer lets go of the log before the clock has caught up with its earlier self."""
    site = Site(ctx, "alone")
    site.setup.set_clock("hour-ahead")
    site.send("then", {"TIMER_DELAY_MS": "100"})
    wait_for("it comes", lambda: site.names("Few") == ["then"])
    with site.master().client() as c:
        web.commit(c, "g", "Few", 0, 1)
    site.setup.set_clock(None)
    site.send("now", {"TIMER_DELAY_MS": "600000"})
    site.turn_over()
    site.fail_over()
    site.setup.set_clock("hour-ahead")
    wait_for("it comes", lambda: site.names("Few") == ["now"])


@case("too-many")
def too_many(ctx):
    """Segments that are full of waiting messages stay as they are. The one in front of them is carried."""
    site = Site(ctx, "alone")
    site.send("lone", {"TIMER_DELAY_MS": str(DAY_MS)})
    site.traffic(SEGMENT + 120_000)
    for i in range(200):
        site.send(f"many-{i}", {"TIMER_DELAY_MS": str(DAY_MS + 1000 * i)}, size=20_000)
    site.fill_to(80)
    wait_for("a copy", lambda: len(site.read(TIMER)) > 201)
    time.sleep(10 * ROUND)
    copies = site.names(TIMER)[201:]
    assert copies[0] == "lone" and len(copies) <= 7, copies


@on_each_kind("letters")
def letters(ctx, kind):
    """Tool, console and metrics show a carried letter once, pending, with its time. Others are not carried."""
    site = Site(ctx, kind)
    site.give_up("first", "discarded", "resent", "second")
    between = next_millisecond()
    for verb, name in (("discard", "discarded"), ("resend", "resent")):
        succeeds(site.dlq(verb, "g", "--id", name, "--yes"))
    site.give_up("young")
    times = {letter["body"]: letter["store_ms"] for letter in site.letters()}
    with site.letters_locked():
        site.ask_for_relief()
    wait_passed(site, 5)
    assert site.names(LETTERS)[5:] == ["first", "second", "young"]
    site.fail_over()
    states = {letter["body"]: letter["state"] for letter in site.letters("--with-resent")}
    assert len(site.letters("--with-resent")) == 5
    assert states == dict.fromkeys(times, "pending") | {"discarded": "discarded", "resent": "resent"}, states
    assert {letter["body"]: letter["store_ms"] for letter in site.letters()} == times
    assert (site.listed("--until", between), site.listed("--since", between)) == (["first", "second"], ["young"])
    assert json.loads(succeeds(site.dlq("list"))) == [{"group": "g", "messages": 5, "not_resent": 3}]
    page = site.webs[site.master()].v1("dead-letters/list", group="g", with_done=True)
    assert (page["pending"], page["kept"], len(page["messages"])) == (3, 5, 5), page
    assert {m["body"]: m["store_ms"] for m in page["messages"] if m["state"] == "pending"} == times
    site.wait_metric("rocketmq_send_to_dlq_messages_total", 5, consumer_group="g")

    for flags, count in ((("--id", "second"), 1), (("--until", between), 1), (("--all",), 1), (("--all",), 0)):
        assert json.loads(succeeds(site.dlq("resend", "g", *flags)))["resent"] == count
    assert site.names("%RETRY%g") == ["resent", "second", "first", "young"]
    assert not any("TENON_DIED_AT_1" in record.props for record in site.read("%RETRY%g"))


def passed(site):
    fields = {"consumerGroup": "tenon_cli_dlq", "topic": LETTERS, "queueId": 0}
    return int(site.master().call(remoting.QUERY_OFFSET, fields).ext.get("offset", 0))


def wait_passed(site, offset):
    wait_for(f"the offset of the dead letters is {offset}", lambda: passed(site) == offset)


@case("letters-locked")
def letters_locked(ctx):
    """Nothing is carried while a resend has the lock."""
    site = Site(ctx, "alone")
    site.give_up("letter")
    with site.letters_locked():
        site.ask_for_relief()
        time.sleep(10 * ROUND)
        assert site.names(LETTERS) == ["letter"]
    wait_passed(site, 1)
    with site.letters_locked():
        assert site.names(LETTERS) == ["letter"] * 2


@case("letters-broken-off")
def letters_broken_off(ctx):
    """A carry whose commit is lost, or its journal too, is finished without a second copy."""
    site = Site(ctx, "alone")
    site.give_up("letter")
    with site.letters_locked():
        site.ask_for_relief()
    wait_passed(site, 1)
    for loses_journal in (False, True):
        site.fill_to(0)
        site.fail_over()
        if loses_journal:
            done(site.master().call(remoting.DELETE_TOPIC, {"topic": "TENON_DLQ_JOURNAL"}))
        with site.letters_locked(), site.master().client() as c:
            web.commit(c, "tenon_cli_dlq", LETTERS, 0, 0)
            assert loses_journal or site.listed("--with-resent") == ["letter"]
        site.fill_to(80)
        wait_passed(site, 1)
        assert site.names(LETTERS) == ["letter"] * 2
        wait_for("it is listed once", lambda: site.listed("--with-resent", sure=False) == ["letter"])


@case("letters-with-access-control")
def letters_with_access_control(ctx):
    """The broker needs no account to carry, and the copy is closed to those who could not read the original."""
    broker = guarded.Broker(ctx, config={"retention": {"round_ms": 100, "file_reserved_hours": 0}}).with_topics()
    with broker.caller(guarded.APP) as c:
        web.give_up(c, "billing", done(c.send("Orders", b"letter", 0)))
        for _ in range(3):
            done(c.send("Orders", bytes(120_000), 0))
    with broker.caller(guarded.ADMIN) as c:
        copy = wait_for("the copy", lambda: remoting.records(c.pull("%DLQ%billing", 0, 1).body))[0]
    assert copy.body == b"letter"
    guarded.refused(broker.ask(guarded.OTHER, remoting.VIEW, {"offset": copy.physical}))


@case("letters-expire")
def letters_expire(ctx):
    """A copy does not make a letter younger. One that has expired is given up above 75 %, and counted."""
    site = Site(ctx, "alone")
    site.give_up("old")
    site.traffic(3 * SEGMENT)
    site.let_four_days_pass()
    site.traffic(2 * SEGMENT)
    site.wait_deleted(SEGMENT)
    assert site.listed() == ["old"] and site.read(LETTERS)[0].offset == 1
    site.give_up("young")
    site.turn_over()
    assert site.listed("--with-resent") == ["young"]
    assert site.metric("tenon_unconsumed_deleted_total", consumer_group="g", topic=LETTERS) == 1


@case("undeliverable")
def undeliverable(ctx):
    """Those messages are carried like dead letters."""
    site = Site(ctx, "alone")
    site.master().create_topic("TENON_UNDELIVERABLE", 1)
    with site.master().client() as c:
        sent = done(c.send("TENON_UNDELIVERABLE", b"stray", 0))
    site.turn_over()
    last = site.read("TENON_UNDELIVERABLE")[-1]
    assert (last.body, last.props["UNIQ_KEY"]) == (b"stray", sent.ext["msgId"])


@case("forced-losses")
def forced_losses(ctx):
    """With clean_forcibly, the waiting messages that are deleted are counted."""
    site = Site(ctx, "alone", {"retention": {"clean_forcibly": True}})
    for _ in range(2):
        site.send("timer", {"TIMER_DELAY_MS": str(DAY_MS)})
        site.send("delayed", {"DELAY": "2"})
        site.send("half", {"TRAN_MSG": "true", "PGROUP": "raw-producer"}, sys_flag=HALF)
    site.traffic(2 * SEGMENT)
    site.fill_to(89)
    for topic in (TIMER, LEVELS, HALVES):
        site.wait_metric("tenon_unconsumed_deleted_total", 2, topic=topic)


@case("damaged")
def damaged(ctx):
    """A record that cannot be read holds the log until it has expired. Then it is given up, and counted."""
    site = Site(ctx, "alone")
    node = site.master()
    half = {"TRAN_MSG": "true", "PGROUP": "raw-producer"}
    sent = [
        site.send("timer", {"TIMER_DELAY_MS": str(30 * DAY_MS)}, 4000),
        site.send("half", half, 4000, sys_flag=HALF),
    ]
    node.stop()
    for response in sent:
        flip_bit(node, response)
    node.start()
    site.ask_for_relief()
    node.wait_logged("waits until its damaged record is repaired")
    assert log_min(node) == 0
    site.let_four_days_pass()
    site.wait_deleted(SEGMENT)
    for topic in (TIMER, HALVES):
        site.wait_metric("tenon_unconsumed_deleted_total", 1, topic=topic)


@case("no-byte-left")
def no_byte_left(ctx):
    """What comes due while the store takes nothing arrives later, in the order of its times."""
    broker = Broker(ctx, None, config=CONFIG)
    switch, ballast = inject_faults(broker), Path(Disk(ctx, megabytes=32).holds(broker).folder, "ballast")
    broker.start().create_topic("Few", 1)
    names, due = [f"{i:04}" for i in range(1000)], int(time.time() * 1000) + 600_000
    with broker.client() as c:
        done(c.send("Few", b"first", 0))
        for name in reversed(names):
            done(c.send("Few", name.encode().ljust(4000), 0, {"TIMER_DELIVER_MS": str(due + 2 * int(name))}))
        broker.wait_dispatched()
        with contextlib.suppress(OSError), open(ballast, "wb", buffering=0) as f:
            while True:
                f.write(bytes(4096))
        switch("hour-ahead")
        time.sleep(1)
        assert c.offset(remoting.MAX_OFFSET, "Few", 0) < len(names)
        ballast.unlink()
        wait_for("all of them", lambda: c.offset(remoting.MAX_OFFSET, "Few", 0) > len(names))
        got = [record.body.decode().strip() for record in c.read_queue("Few", 0)[1:]]
    assert got == names, [pair for pair in zip(got, names) if pair[0] != pair[1]][:9]


@case("move-to-a-full-disk")
def move_to_a_full_disk(ctx):
    """It takes no moved messages, which come from outside."""
    site = Site(ctx, "alone")
    done(site.master().call(ACCEPT))
    site.fill_to(93)
    wait_for("it is rejected", lambda: site.master().call(ACCEPT).remark == "its disk is full")


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
