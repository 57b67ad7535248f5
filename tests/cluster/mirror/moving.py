"""Consumer groups, promotion, collecting and waiting messages."""

import json
import time
from pathlib import Path

from tests.harness import case, remoting, wait_for
from tests.harness.findings import wait_found
from tests.harness.mirrored import PlayedSource, Site, mirror_of, two_sites
from tests.harness.pair import EXPIRING, SEGMENT, expire_all_but_the_last_segment, expire_to, fails, inject_faults
from tests.harness.pop_client import Consumer, put_group, texts
from tests.harness.web import fail, give_up, join

# Level 2 comes due when the clock is set an hour ahead.
LEVELS = {"send": {"message_delay_level": "0s 30m"}, "timer": {"recall_message": True}}
RETRIES, DEAD = "%RETRY%G", "%DLQ%G"


def pull_code(site, group="G"):
    with site.master.client() as c:
        return c.pull("T", 0, 0, group=group).code


def wait_committed(site, offset, topic="T", queue=0, group="G"):
    wait_for(f"{group} has the offset {offset} in {topic}", lambda: site.committed(group, topic, queue) == offset)


@case("consumer-groups")
def consumer_groups(ctx):
    """One is promoted while the other still follows."""
    source, copy = two_sites(ctx, LEVELS, LEVELS)
    source.create("T")
    put_group(source.master, retryMaxTimes=3)
    put_group(source.master, "Pops")
    sent = [source.send("T", n) for n in range(6)]
    popping = Consumer(source.master, "Pops")
    popped = popping.take(3)
    popping.ack(popped[0], popped[2])
    member = source.master.client()
    join(member, "old-member", "G", "T")
    fail(member, "G", sent[0], 1)
    give_up(member, "G", sent[1])
    source.commit("G", "T", 4)
    copy.mirror("start", "--topics", "T", "--groups", "*")
    wait_committed(copy, 4)
    wait_committed(copy, 1, group="Pops")
    copy.wait_texts(RETRIES, [0])
    copy.wait_texts(DEAD, [1])
    assert pull_code(copy) == Consumer(copy.master, "Pops").ask().code == 16 and pull_code(copy, "Free") == 0
    source.commit("G", "T", 2)
    wait_committed(copy, 2)
    put_group(copy.master, "Taken")
    put_group(source.master, "Taken")
    copy.wait_row("Taken", "conflict", kind="groups")
    assert pull_code(copy, "Taken") == 0

    fails(copy.tool("mirror", "promote", "--group", "G"), "members at the source", "old-member")
    fails(copy.tool("mirror", "promote", "--group", "Nobody"), "not mirrored: Nobody")
    member.close()
    wait_for("it has left", lambda: source.master.call(remoting.MEMBERS, {"consumerGroup": "G"}).code != 0)
    with copy.master.client() as early:
        join(early, "new-member", "G", "T")
        fails(copy.tool("mirror", "promote", "--group", "G"), "members here")
    wait_for("it has left", lambda: copy.master.call(remoting.MEMBERS, {"consumerGroup": "G"}).code != 0)
    source.send("T", 6)
    source.commit("G", "T", 7)
    copy.mirror("promote", "--group", "G")
    assert (copy.committed("G", "T"), pull_code(copy), pull_code(copy, "Pops")) == (7, 0, 16)
    assert json.loads(copy.call(remoting.GET_GROUP, {"group": "G"}).body)["retryMaxTimes"] == 3
    with copy.master.client() as c:
        assert c.send("T", b"x", 0).code == 16
        assert (
            c.call(remoting.SEND_BACK, {"group": "G", "offset": copy.read("T")[5].physical, "delayLevel": 1}).code == 0
        )
    copy.wait_texts(RETRIES, [0, 5])
    with source.master.client() as c:
        fail(c, "G", sent[3], 1)
    copy.wait_texts(RETRIES, [0, 5, 3])
    source.commit("G", "T", 0)

    assert "Pops" in copy.mirror("promote", "--topic", "T")
    assert texts(Consumer(copy.master, "Pops").take(5)) == list("13456")
    assert copy.committed("G", "T") == 7
    fails(copy.tool("mirror", "promote"), "consumer group Taken is not copied")


@case("collecting")
def collecting(ctx):
    """Late sends, new topics and queues, a kill, a source that loses its tail, and the end."""
    source, copy = two_sites(ctx, timeout="4s")
    source.create("T")
    source.send("T", "a")
    copy.mirror("start", "--topics", "T*")
    fails(copy.tool("mirror", "end"), "promote first")
    fails(copy.tool("mirror", "promote", "--topic", "T*"), "not mirrored: T*")
    source.send("T", "b")
    copy.mirror("promote")
    assert copy.texts("T") == ["a", "b"]
    copy.send("T", "here")
    source.send("T", "c")
    copy.wait_texts("T", ["a", "b", "here", "c"])
    copy.kill()
    source.create("T", 2)
    source.create("Then")
    for topic, queue in (("T", 0), ("T", 1), ("Then", 0)):
        source.send(topic, "d", queue=queue)
    copy.start().send("T", "at once")
    copy.wait_texts("Then", ["d"])
    wait_for("the queues follow", lambda: copy.master.topics()["T"]["readQueueNums"] == 2)
    copy.wait_texts("T", ["d"], queue=1)
    copy.wait_row("T", "collecting", lag=0)
    assert sorted(copy.texts("T")) == ["a", "at once", "b", "c", "d", "here"]
    source.call(remoting.DELETE_TOPIC, {"topic": "Then"})
    source.create("Then")
    source.send("Then", "e", "f")
    copy.wait_texts("Then", ["d", "e", "f"])
    fails(copy.tool("mirror", "restart", "T"), "is promoted")
    fails(copy.tool("mirror", "end", "--wait", "0s"), "sends may still reach the source")
    copy.mirror("end", "--quiet", "500ms")
    assert "mirror" not in copy.master.topics()["T"].get("attributes", {})
    copy.kill()
    assert not copy.start().status()["active"]
    copy.send("T", "ordinary")


@case("quiet-before-the-end")
def quiet_before_the_end(ctx):
    """A send counts also if it was copied before the promotion."""
    source, copy = two_sites(ctx)
    source.create("T")
    copy.mirror("start", "--topics", "T")
    time.sleep(2)  # the master's own start counts as a send
    sent = time.monotonic()
    source.send("T", "a")
    copy.mirror("promote")
    copy.mirror("end", "--quiet", "2s")
    assert time.monotonic() - sent >= 2
    assert "nobody copies" not in copy.mirror("status")


@case("offsets-within-the-copy")
def offsets_within(ctx):
    """A forced promotion with a lagging and an empty queue, from a source that is frozen."""
    large = {"send": {"message_max_bytes": "1MiB"}, "storage": {"options": {"commitlog_file": "2MiB"}}}
    source, copy = two_sites(ctx, large, timeout="100s")
    source.create("T", 2)
    source.send("T", "a", "b" * 300_000, "c")
    source.send("T", "d" * 300_000, "e", queue=1)
    put_group(source.master)
    source.commit("G", "T", 3)
    source.commit("G", "T", 2, queue=1)
    copy.mirror("start", "--topics", "T", "--groups", "G")
    wait_committed(copy, 1)
    wait_committed(copy, 0, queue=1)
    source.master.freeze()
    wait_found(copy.master, "mirror_source")
    wait_for("the lag is unknown", lambda: copy.row("T")["lag"] is None)
    printed = copy.mirror("promote", "--force")
    assert "COMPLETE UP TO" in printed and time.strftime("%Y-") in printed, printed
    for queue in (0, 1):
        assert int(copy.send("T", "new", queue=queue).ext["queueOffset"]) == copy.committed("G", "T", queue)
    assert pull_code(copy) == 0
    copy.master.stop()


@case("offsets-behind-retries")
def offsets_behind_retries(ctx):
    """An offset that has passed a failed message does not count while its retry cannot be copied."""
    large = {"send": {"message_max_bytes": "1MiB"}, "storage": {"options": {"commitlog_file": "2MiB"}}}
    source, copy = two_sites(ctx, large)
    source.create("T")
    put_group(source.master)
    source.send("T", "a", "b")
    source.commit("G", "T", 1)
    copy.mirror("start", "--topics", "T", "--groups", "G")
    wait_committed(copy, 1)
    source.send(RETRIES, "b" * 300_000)
    source.commit("G", "T", 2)
    copy.wait_row(RETRIES, "stopped")
    for queues in (2, 3, 4):  # so that whole rounds have passed
        source.create(RETRIES, queues)
        wait_for("a round", lambda n=queues: copy.master.topics()[RETRIES]["readQueueNums"] == n)
    assert copy.committed("G", "T") == 1


def with_waiting_messages(ctx):
    """Returns the clusters, and what sets the clock of each an hour ahead."""
    source = Site(ctx, LEVELS)
    copy = Site(ctx, mirror_of(source.namesrv))  # with other delay levels
    switches = [inject_faults(site.master) for site in (source, copy)]
    source.start().create("T")
    source.create("Other")
    copy.start().mirror("start", "--topics", "T", "--groups", "G")
    put_group(source.master)
    failed = source.send("T", "fails")
    source.send("T", "came", DELAY=1)
    source.send("T", "came too", TIMER_DELAY_MS=100)
    source.send("T", "delayed", DELAY=2)
    source.send("T", "scheduled", TIMER_DELAY_SEC=1800)
    source.send("Other", "other", DELAY=2)
    recalled = source.send("T", "recalled", TIMER_DELAY_SEC=1800)
    source.call(
        remoting.RECALL, {"topic": "T", "recallHandle": recalled.ext["recallHandle"], "producerGroup": "raw-producer"}
    )
    with source.master.client() as c:
        fail(c, "G", failed, 2)
    source.commit("G", "T", 1)
    wait_committed(copy, 1)
    wait_for("those have come", lambda: len(copy.read("T")) == 3)
    return source, copy, *(lambda switch=switch: switch("hour-ahead") for switch in switches)


def scheduled(site):
    with site.master.client() as c:
        return sorted(r.body.decode() for r in c.read_queue("rmq_sys_wheel_timer", 0))


@case("waiting-at-a-disaster")
def waiting_at_a_disaster(ctx):
    """All arrive on time, once, also after a kill and a second promotion."""
    source, copy, _, pass_an_hour = with_waiting_messages(ctx)
    source.kill()
    copy.mirror("promote", "--force")
    wait_for("they are scheduled", lambda: len(scheduled(copy)) >= 3)
    copy.kill()
    copy.start().mirror("end", "--force")
    assert scheduled(copy) == ["delayed", "fails", "scheduled"] and len(copy.read("T")) == 3
    pass_an_hour()
    copy.wait_texts(RETRIES, ["fails"])
    wait_for("they arrive", lambda: sorted(copy.texts("T")[3:]) == ["delayed", "scheduled"])
    [retry] = copy.read(RETRIES)
    assert (retry.reconsume, retry.props["RETRY_TOPIC"]) == (1, "T")


@case("waiting-at-the-end")
def waiting_at_the_end(ctx):
    """A planned promotion leaves them to the source, and the end takes over those that it has not delivered."""
    source, copy, pass_an_hour, _ = with_waiting_messages(ctx)
    copy.mirror("promote")
    source.send("T", "later", TIMER_DELAY_SEC=7200)
    pass_an_hour()
    wait_for("they are collected", lambda: len(copy.read("T")) == 5 and copy.texts(RETRIES) == ["fails"])
    assert not scheduled(copy)
    copy.mirror("end", "--quiet", "0s")
    assert scheduled(copy) == ["later"]


@case("waiting-read-again")
def waiting_read_again(ctx):
    """A start with more names reads them again, also equal ones without an id."""
    source, copy = two_sites(ctx, LEVELS)
    source.create("T")
    put_group(source.master)
    with source.master.client() as c:
        assert [c.send("T", b"x", 0, {"DELAY": 2}).code for _ in range(2)] == [0, 0]
    for topics in ("T", "U"):
        copy.mirror("start", "--topics", topics, "--groups", "G")
        copy.wait_row("T", "following", lag=0)
        source.send("T", topics)
        source.commit("G", "T", offset := len(source.read("T")))
        wait_committed(copy, offset)
    copy.mirror("end", "--force")
    assert scheduled(copy) == ["x", "x"], scheduled(copy)


@case("unprotected-at-a-new-master")
def unprotected_at_a_new_master(ctx):
    """The end comes before it has learned that the source hides its waiting messages."""
    source = PlayedSource(ctx)
    source.has(0)
    copy = Site(ctx, mirror_of(source)).start()
    copy.mirror("start", "--topics", "T")
    copy.mirror("promote")
    copy.kill()
    with source.gate:
        c = copy.start().master.client()
        ending = c.start(remoting.CHANGE_MIRROR, {"verb": "end", "quietMs": 0})
        time.sleep(0.5)  # a slow broker only makes the case easier
    response = c.wait(ending)
    c.close()
    assert "may still wait at the source" in (response.remark or ""), response


@case("unprotected-without-a-source")
def unprotected_without_a_source(ctx):
    """A new master cannot ask any more, and still says what is missing."""
    source = PlayedSource(ctx)
    source.has(0)
    copy = Site(ctx, mirror_of(source)).start()
    copy.mirror("start", "--topics", "T")
    wait_found(copy.master, "mirror_unprotected")
    copy.mirror("start", "--topics", "T")  # an order stores the state at once
    copy.kill()
    with source.gate:
        assert "waiting messages are unprotected" in copy.start().tool("mirror", "status").stdout
        assert "come only while the source runs" in copy.tool("mirror", "promote", "--force").stderr
        assert "are left there" in copy.tool("mirror", "end", "--force").stderr


@case("queues-not-read")
def queues_not_read(ctx):
    """The source takes sends in a queue that it lets nobody read, as RocketMQ can. This one does so until its first
    round of retention."""
    source, copy = two_sites(ctx, {"retention": {"round_ms": 600_000}})
    source.create("T", 2)
    [node] = source.nodes
    node.stop()
    file = Path(node.store, "config", "topics.json")
    table = json.loads(file.read_text())
    table["topicConfigTable"]["T"]["readQueueNums"] = 1
    file.write_text(json.dumps(table))
    source.start()
    source.send("T", "a")
    source.send("T", "b", queue=1)
    copy.mirror("start", "--topics", "T")
    fails(copy.tool("mirror", "promote"), "topic T is not copied", "raise its read queues")
    copy.wait_row("T", "stopped", lag=None, complete_ms=None)
    copy.wait_texts("T", "a")
    copy.mirror("promote", "--force")
    fails(copy.tool("mirror", "end", "--quiet", "0s"), "raise its read queues")
    source.create("T", 2)
    copy.mirror("end", "--quiet", "0s")
    assert copy.texts("T", 1) == ["b"]


@case("rejected-settings")
def rejected_settings(ctx):
    """A consumer group still gets its offsets, and a topic that cannot get its new queues is not promoted."""
    source = PlayedSource(ctx)
    source.has(0, 1)
    copy = Site(ctx, mirror_of(source)).start()
    put_group(copy.master)
    source.tables = {
        38: {"consumerIdList": []},
        43: {"offsetTable": {"T@G": {"0": 1}}},
        201: {"subscriptionGroupTable": {"G": {"groupName": "G", "retryQueueNums": 70_000}}},
    }
    copy.mirror("start", "--topics", "T", "--groups", "G")
    copy.wait_row("G", "following", "cannot be stored", kind="groups")
    copy.mirror("promote", "--group", "G")
    assert copy.committed("G", "T") == 1
    source.topic = {**source.topic, "readQueueNums": 70_000}
    fails(copy.tool("mirror", "promote"), "topic T is not copied", "readQueueNums")
    copy.wait_row("T", "stopped", lag=None)


@case("waiting-through-an-outage")
def waiting_through_an_outage(ctx):
    """One has come due while the source was down, over an hour before the promotion, and the log is short."""
    source = Site(ctx)
    copy = Site(ctx, mirror_of(source.namesrv))
    inject_faults(source.master)("hour-behind")
    switch = inject_faults(copy.master)
    source.start().create("T")
    put_group(source.master)
    copy.start().fill(2)
    copy.mirror("start", "--topics", "T", "--groups", "G")
    source.send("T", "scheduled", TIMER_DELAY_SEC=1800)
    source.commit("G", "T", 0)
    wait_committed(copy, 0)
    source.kill()
    copy.fill(3)
    copy.master.stop()
    Path(copy.master.store, "config", "trustedTime").unlink()
    switch("hour-ahead")
    expire_to(SEGMENT, copy.configure(EXPIRING).start().master)
    copy.mirror("promote", "--force")
    copy.wait_texts("T", ["scheduled"])


@case("forced-during-an-election")
def forced_during_an_election(ctx):
    source = Site(ctx).start()
    copy = Site(ctx, mirror_of(source.namesrv), raft=True, election_timeout="2s").start()
    source.create("T")
    copy.mirror("start", "--topics", "T")
    copy.wait_row("T", "following", lag=0)
    source.kill()
    copy.master.kill()
    copy.mirror("promote", "--force")
    copy.send("T", "here")


@case("adoption-after-expiry")
def adoption_after_expiry(ctx):
    """A topic that looks empty would go on behind the source's first messages."""
    source, copy = two_sites(ctx, config=EXPIRING)
    for site, bodies in ((source, "abc"), (copy, "xy")):
        site.create("T")
        site.send("T", *bodies)
    copy.fill(2)
    expire_all_but_the_last_segment(copy.master)
    copy.mirror("start", "--topics", "T")
    wait_for("it is compared", lambda: copy.row("T")["stopped"] or copy.texts("T"))
    assert "retention has deleted" in copy.row("T")["reason"], copy.texts("T")
    copy.mirror("restart", "T")
    copy.wait_texts("T", "abc")


@case("adoption")
def adoption(ctx):
    """On the way back, a topic is adopted only if it ends as the source's does, and nothing waits for it."""
    old = Site(ctx, LEVELS)
    new = Site(ctx, mirror_of(old.namesrv)).start()
    old.configure(mirror_of(new.namesrv)).start()
    for topic in ("Clean", "Mixed", "Awaited"):
        old.create(topic)
        old.send(topic, "a")
    old.send("Awaited", "b", DELAY=2)
    new.mirror("start", "--topics", "*")
    new.mirror("promote")
    new.send("Mixed", "here")
    old.send("Mixed", "late")
    new.mirror("end", "--quiet", "0s")
    new.send("Clean", "b")
    position = old.read("Clean")[0].physical
    old.mirror("start", "--topics", "*")
    old.wait_texts("Clean", ["a", "b"])
    assert old.read("Clean")[0].physical == position
    old.wait_row("Mixed", "conflict", "lacks the last message")
    old.wait_row("Awaited", "conflict", "delayed messages wait")
    old.mirror("restart", "Mixed")
    old.wait_texts("Mixed", ["a", "here", "late"])


@case("adoption/of-another-source")
def adoption_of_another_source(ctx):
    """The second source has an equal message, which it has stored at another time than the first."""
    first, copy = two_sites(ctx)
    first.create("T")
    first.send("T", "a")
    copy.mirror("start", "--topics", "T")
    copy.mirror("promote")
    copy.mirror("end", "--quiet", "0s")
    copy.master.stop()
    second = Site(ctx).start()
    second.create("T")
    second.send("T", "a", "b")
    copy.configure(mirror_of(second.namesrv)).start()
    copy.mirror("start", "--topics", "T")
    copy.wait_texts("T", "ab")


@case("standby-of-a-source-that-moves")
def standby_of_a_source_that_moves(ctx):
    """The standby goes on from the new cluster, although that has stored the same messages at other times."""
    old, new = two_sites(ctx)
    standby = Site(ctx, mirror_of(old.namesrv)).start()
    old.create("T")
    old.send("T", "a")
    for copy in (new, standby):
        copy.mirror("start", "--topics", "T")
        copy.wait_texts("T", "a")
    new.mirror("promote")
    new.mirror("end", "--quiet", "0s")
    new.send("T", "b")
    standby.master.stop()
    standby.configure(mirror_of(new.namesrv)).start()
    wait_for("it has looked", lambda: standby.row("T").get("stopped") or len(standby.texts("T")) > 1)
    assert (standby.row("T")["state"], standby.texts("T")) == ("following", ["a", "b"])


@case("sent-again-after-the-move")
def sent_again_after_the_move(ctx):
    """tenon.feature.dedup knows the copy of a message that a producer repeats."""
    source = Site(ctx).start()
    config = mirror_of(source.namesrv)
    config["feature"].append({"plugin": "tenon.feature.dedup"})
    copy = Site(ctx, config).start()
    source.create("T")
    source.send("T", "a")
    copy.mirror("start", "--topics", "T")
    copy.mirror("promote")
    copy.master.stop()
    copy.start().send("T", "a", "b")
    assert copy.texts("T") == ["a", "b"]


def beside(ctx, site, name, config=None):
    return Site(ctx, dict(config or {}, broker={"name": name}), namesrv=site.namesrv).start()


def wait_routed(site, topic, broker):
    wait_for("its route", lambda: broker.encode() in site.namesrv.call(remoting.ROUTE, {"topic": topic}).body)


@case("two-broker-groups")
def two_broker_groups(ctx):
    """Each copies its namesake, and a consumer group is promoted on both."""
    source, copy = two_sites(ctx, timeout="4s")
    source_b, copy_b = beside(ctx, source, "broker-b"), beside(ctx, copy, "broker-b", mirror_of(source.namesrv))
    source_c = beside(ctx, source, "broker-c")
    for site, topic in ((source, "T"), (source_b, "U")):
        site.create(topic)
        site.send(topic, topic)
        put_group(site.master)
        site.commit("G", topic, 1)
    uncopied = "nobody copies the source's broker group broker-c"
    said = copy.tool("mirror", "start", "--topics", "T,U", "--groups", "G").stderr
    copy_b.wait_texts("U", ["U"])
    assert uncopied in copy.mirror("status")
    copy.mirror("promote", "--topic", "T")
    assert [site.row("G", "groups")["state"] for site in (copy, copy_b)] == ["promoted"] * 2
    assert (copy.row("T")["state"], copy_b.row("U")["state"], copy_b.committed("G", "U")) == (
        "collecting",
        "following",
        1,
    )
    source_c.create("U")
    wait_routed(source, "U", "broker-c")
    fails(copy.tool("mirror", "promote"), "nobody copies topic U", "broker-c")
    copy.mirror("promote", "--force")
    fails(copy.tool("mirror", "end", "--quiet", "0s"), "nobody copies topic U", "broker-c")
    assert uncopied in said


@case("uncopied-pattern")
def uncopied_pattern(ctx):
    """A broker group without a namesake is in the way only while it holds a selected topic."""
    source, copy = two_sites(ctx)
    other = beside(ctx, source, "broker-b")
    source.create("Pay")
    other.create("Unselected")
    copy.mirror("start", "--topics", "Pay*,*-b")  # broker-b has a topic of its own name
    assert "nobody copies the source's broker group broker-b" in copy.mirror("status")
    copy.mirror("promote", "--dry-run")
    other.create("PayOut")
    wait_routed(source, "PayOut", "broker-b")
    words = "nobody copies topic PayOut from the source's broker group broker-b"
    fails(copy.tool("mirror", "promote"), words)
    status = copy.tool("--json", "mirror", "status")
    assert status.returncode == 1 and words in json.loads(status.stdout)["uncopied_problem"], status
    copy.mirror("promote", "--force")
    fails(copy.tool("mirror", "end", "--quiet", "0s"), words)
    copy.call(remoting.MIRROR_STATUS, {"brokers": "broker-a,broker-b", "verb": "end", "force": "true"})
    assert copy.status()["active"]


@case("uncopied-and-down")
def uncopied_and_down(ctx):
    """A broker group that has left the source's name server may hold selected topics."""
    source, copy = two_sites(ctx)
    other = beside(ctx, source, "broker-b")
    for site in (source, other):
        site.create("T")
    wait_routed(source, "T", "broker-b")
    copy.mirror("start", "--topics", "T")
    copy.kill()
    other.master.stop()
    wait_for("it has left", lambda: not source.namesrv.brokers("broker-b"))
    copy.start()
    for verb in ("promote", "status"):
        fails(copy.tool("mirror", verb), "broker-b, and it is down")
    assert "forgets the source's broker group broker-b" in copy.tool("mirror", "start", "--topics", "T").stderr
    copy.mirror("promote")


@case("idle-namesake")
def idle_namesake(ctx):
    """One that came after the start copies nothing. One that has ended holds up nobody."""
    source, copy = two_sites(ctx)
    source_b = beside(ctx, source, "broker-b")
    source_b.create("T")
    source_b.send("T", "a")
    wait_routed(source, "T", "broker-b")
    copy.mirror("start", "--topics", "T")
    copy_b = beside(ctx, copy, "broker-b", mirror_of(source.namesrv))
    for verb in ("promote", "status"):
        fails(copy.tool("mirror", verb), "nobody copies topic T", "tenon mirror start")
    copy.mirror("start", "--topics", "T")
    copy.mirror("promote")
    assert copy_b.texts("T") == ["a"]
    copy_b.call(remoting.CHANGE_MIRROR, {"verb": "end", "quietMs": 0})
    copy.mirror("end", "--quiet", "0s")
    assert not copy.status()["active"]


@case("restart-where-stopped")
def restart_where_stopped(ctx):
    """The healthy copy has messages that its source has no more."""
    source, copy = two_sites(ctx, EXPIRING, timeout="3s")
    source_b, copy_b = beside(ctx, source, "broker-b"), beside(ctx, copy, "broker-b", mirror_of(source.namesrv))
    for site in (source, source_b):
        site.create("T")
        site.send("T", "a", "b")
    copy.mirror("start", "--topics", "T")
    for site in (copy, copy_b):
        site.wait_texts("T", "ab")
    source.fill(2)
    expire_all_but_the_last_segment(source.master)
    copy_b.kill()
    source_b.call(remoting.DELETE_TOPIC, {"topic": "T"})
    source_b.create("T")
    source_b.send("T", *"cde")
    copy_b.start().wait_row("T", "diverged")
    plan = copy.tool("mirror", "restart", "T", "--dry-run")
    copy.mirror("restart", "T")
    copy_b.wait_texts("T", "cde")
    assert copy.texts("T") == ["a", "b"]
    assert "broker-b" in plan.stdout and "broker-a: T is not stopped here" in plan.stdout + plan.stderr, plan
    assert plan.stdout.count("delete the local messages") == 1, plan
