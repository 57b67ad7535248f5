"""Members of one consumer group with different filters, which pull: nothing that one of them wants is skipped."""

import json
import random
import sys

from tests import harness
from tests.harness import case, done, remoting, tool, wait_for
from tests.harness.absent import BODY_BYTES
from tests.harness.pair import succeeds
from tests.harness.runner import seed_of_run
from tests.harness.small_disk import SmallSite, on_each_kind

GROUP, TOPIC, RETRIES = "Billing", "Orders", "%RETRY%Billing"
FOUND, NOT_FOUND, GO_ON, MOVED, NO_HEARTBEAT = 0, 19, 20, 21, 24
LOCK, UNREGISTER = 41, 35
SQL = {"topics": {"property_filter": True}}


class Member:
    """Pulls as a push consumer does, but only when the test says so. It compares no tags."""

    def __init__(self, site, name, expression, kind="TAG", model="CLUSTERING"):
        self.site, self.name, self.next = site, name, {}
        subscriptions = [
            {"topic": TOPIC, "subString": expression, "expressionType": kind, "subVersion": 1},
            {"topic": RETRIES, "subString": "*", "subVersion": 1},
        ]
        self.data = {"groupName": GROUP, "messageModel": model, "subscriptionDataSet": subscriptions}
        self.join()

    def join(self):
        self.client = self.site.master().client()
        self.beat()

    def beat(self):
        body = json.dumps({"clientID": self.name, "consumerDataSet": [self.data]}).encode()
        done(self.client.call(remoting.HEARTBEAT, body=body))

    def leave(self):
        done(self.client.call(UNREGISTER, {"clientID": self.name, "consumerGroup": GROUP}))

    def call(self, code, topic, **fields):
        return self.client.call(code, {"consumerGroup": GROUP, "topic": topic, "queueId": 0, **fields})

    def take_over(self, topic=TOPIC):
        self.next[topic] = int(done(self.call(remoting.QUERY_OFFSET, topic)).ext["offset"])
        return self

    def lock(self):
        queue = {"topic": TOPIC, "brokerName": "broker-a", "queueId": 0}
        body = {"consumerGroup": GROUP, "clientId": self.name, "mqSet": [queue]}
        done(self.client.call(LOCK, body=json.dumps(body).encode()))

    def pull(self, topic=TOPIC, count=32, suspend_ms=0):
        flags = {"sysFlag": 2 if suspend_ms else 0, "suspendTimeoutMillis": suspend_ms, "subVersion": 1}
        response = self.call(remoting.PULL, topic, queueOffset=self.next[topic], maxMsgNums=count, **flags)
        self.next[topic] = int(response.ext.get("nextBeginOffset", self.next[topic]))
        return response

    def commit(self, topic=TOPIC):
        done(self.call(remoting.UPDATE_OFFSET, topic, commitOffset=self.next[topic]))

    def consume(self, topic=TOPIC):
        """Returns the first word of each body that it can get now."""
        words = []
        while (response := self.pull(topic)).code != NOT_FOUND:
            assert response.code in (FOUND, GO_ON, MOVED), (response.code, response.remark)
            words += [record.body.split()[0].decode() for record in remoting.records(response.body)]
        self.commit(topic)
        return words


def start(ctx, kind="alone", config=None):
    site = SmallSite(ctx, kind, config)
    site.master().create_topic(TOPIC, 1)
    return site


def send(site, *names, topic=TOPIC, size=0):
    """The tag of the message a1 is a."""
    with site.master().client() as c:
        for name in names:
            props = {"TAGS": name[0], "KEYS": name, "kind": name[0]} | (
                {"RETRY_TOPIC": TOPIC} if topic == RETRIES else {}
            )
            last = int(done(c.send(topic, name.encode().ljust(size), 0, props)).ext["queueOffset"])
        wait_for("they are readable", lambda: c.offset(remoting.MAX_OFFSET, topic, 0) > last)


def release_begins(site, old=("a",), new=("a || b",)):
    """The old member has the queue, and has passed b1 and b2."""
    first = Member(site, "old", *old).take_over()
    send(site, "b0", "a0")
    assert first.consume() == ["a0"]
    second = Member(site, "new", *new)
    send(site, "a1", "b1", "c1", "b2", "a2")
    assert first.consume() == ["a1", "a2"]
    return first, second


def diagnosis(site):
    shown = tool("--namesrv", site.namesrv, "--json", "group", "show", GROUP)
    return json.loads(shown.stdout)["diagnosis"] if shown.returncode == 0 else {}


def wait_set_aside(site, count):
    wait_for(f"{count} are set aside", lambda: diagnosis(site).get("set_aside") == count, every=0.1)


def stored_notes(site):
    with open(f"{site.master().store}/config/consumerOffset.json", encoding="utf-8") as file:
        return file.read().count("#filter1")


@case("release/tags")
def by_tags(ctx):
    site = start(ctx)
    old, new = release_begins(site)
    wait_set_aside(site, 2)
    assert "At least 2 of its messages are set aside" in diagnosis(site)["text"]
    for key, status in (("b1", "it is set aside"), ("a1", "consumed"), ("c1", "filtered_out")):
        assert status in succeeds(tool("--namesrv", site.namesrv, "trace", key)), key
    old.leave()
    send(site, "a3", "b3")
    assert new.take_over().consume() == ["b1", "b2", "a3", "b3"]
    wait_set_aside(site, 0)


@case("release/sql")
def by_sql(ctx):
    site = start(ctx, config=SQL)
    _, new = release_begins(site, ("kind = 'a'", "SQL92"), ("kind IN ('a', 'b')", "SQL92"))
    assert new.take_over().consume() == ["b1", "b2"]


@case("release/tags-to-sql")
def tags_to_sql(ctx):
    site = start(ctx, config=SQL)
    _, new = release_begins(site, new=("kind <> 'c'", "SQL92"))
    assert new.take_over().consume() == ["b1", "b2"]


@case("release/leaves-nothing-behind")
def leaves_nothing(ctx):
    site = start(ctx, config={"clients": {"channel_expired_ms": 2000}})
    old, new = release_begins(site)
    wait_for("the filters are stored", lambda: old.beat() or new.beat() or stored_notes(site) > 0, every=0.1)
    old.leave()
    assert new.take_over().consume() == ["b1", "b2"]
    wait_for("they are gone", lambda: new.beat() or stored_notes(site) == 0, every=0.1)


@case("queue-changes-hands")
def changes_hands(ctx):
    """The new member loses the queue before it has caught up. Each message still comes once."""
    site = start(ctx)
    old, new = release_begins(site)
    new.take_over()
    while not (first := remoting.records(new.pull(count=1).body)):
        pass
    assert [record.body for record in first] == [b"b1"]
    new.commit()
    old.commit()  # the last commit of the member before comes late
    send(site, "a3", "b3")
    assert old.take_over().consume() == ["a3"]
    assert new.take_over().consume() == ["b2", "b3"]
    assert old.take_over().consume() == []


@case("commit-of-a-member-that-has-left")
def late_commit(ctx):
    site = start(ctx)
    old, new = release_begins(site)
    old.leave()
    new.take_over().pull(count=1)
    refused = old.call(remoting.UPDATE_OFFSET, TOPIC, commitOffset=old.next[TOPIC])
    assert "set aside" in refused.remark, refused.remark
    assert Member(site, "newer", "b || a").take_over().consume() == ["b1", "b2"]


@case("subscribes-anew")
def subscribes_anew(ctx):
    """A member that changes its filter and keeps its queue is sent back."""
    site = start(ctx)
    old, _ = release_begins(site)
    old.data["subscriptionDataSet"][0]["subString"] = "a || b"
    old.beat()
    assert old.consume() == ["b1", "b2"]


@case("rollback")
def rollback(ctx):
    """What was set aside waits for the next release, whose filter gets nothing older of its own."""
    site = start(ctx)
    old, new = release_begins(site)
    new.leave()
    send(site, "a3")
    assert old.consume() == ["a3"]
    wait_set_aside(site, 2)
    third = Member(site, "third", "a || b || c")
    send(site, "c4", "a4")
    assert old.consume() == ["a4"]
    assert third.take_over().consume() == ["b1", "b2", "c4"]


@case("ordered")
def ordered(ctx):
    site = start(ctx)
    old = Member(site, "old", "a").take_over()
    old.lock()
    assert old.consume() == []
    new = Member(site, "new", "a || b")
    send(site, "a1", "c1", "b1", "a2")
    assert old.consume() == ["a1"]
    assert old.pull(suspend_ms=60_000).code == NOT_FOUND
    assert old.next[TOPIC] == 2
    assert new.take_over().consume() == ["b1", "a2"]
    send(site, "b2", "a3")
    assert old.take_over().consume() == []
    new.leave()
    assert old.consume() == []  # it may have crashed, and come back
    assert Member(site, "again", "a || b").take_over().consume() == ["b2", "a3"]


@case("ordered-after-a-rollback")
def ordered_rollback(ctx):
    site = start(ctx, config={"clients": {"channel_expired_ms": 2000}})
    old = Member(site, "old", "a").take_over()
    old.lock()
    old.consume()
    Member(site, "new", "a || b").leave()
    send(site, "b1", "a1")
    assert wait_for("the queue goes on", lambda: old.beat() or old.consume(), every=0.1) == ["a1"]


@case("drain")
def drain(ctx):
    """The removal of queues goes by the same count."""
    site = start(ctx)
    _, new = release_begins(site)

    def lags():
        shown = tool("--namesrv", site.namesrv, "--json", "broker", "drain", "broker-a", "--status", "--quiet", "0s")
        assert "broker-a" in shown.stdout, shown.stderr
        return GROUP in shown.stdout

    assert lags()
    assert new.take_over().consume() == ["b1", "b2"]
    wait_for("nothing is left", lambda: not lags(), every=0.1)


@case("parked-pull")
def parked_pull(ctx):
    """The old member waits in a pull while the new one comes and goes."""
    site = start(ctx)
    old = Member(site, "old", "a").take_over()
    assert old.consume() == []
    Member(site, "new", "b").leave()
    send(site, "b1", "a1")
    assert old.consume() == ["a1"]
    assert Member(site, "again", "b").take_over().consume() == ["b1"]


@case("retries")
def retries(ctx):
    site = start(ctx)
    old, new = release_begins(site)
    assert old.take_over(RETRIES).consume(RETRIES) == []
    send(site, "a1", "b1", "c1", topic=RETRIES)
    assert old.consume(RETRIES) == ["a1", "c1"]  # no member wants c1, so any may have it
    assert new.take_over(RETRIES).consume(RETRIES) == ["b1"]


@case("broadcasting")
def broadcasting(ctx):
    site = start(ctx, config=SQL)
    members = {kind: Member(site, kind, f"kind = '{kind}'", "SQL92", "BROADCASTING") for kind in "ab"}
    send(site, "a1", "b1")
    for kind, member in members.items():
        member.next[TOPIC] = 0
        assert member.consume() == [f"{kind}1"]


@on_each_kind("next-master")
def next_master(ctx, kind):
    site = start(ctx, kind)
    old, new = release_begins(site)
    site.setup.settle()
    if kind == "alone":
        site.nodes[0].stop()
        site.nodes[0].start()
    else:
        site.setup.lead(next(node for node in site.nodes if node is not site.master()))
    old.client = site.master().client()
    assert old.pull().code == NO_HEARTBEAT
    old.join()
    send(site, "b3", "a3")
    assert old.take_over().consume() == ["a3"]
    new.join()
    assert new.take_over().consume() == ["b1", "b2", "b3"]


@case("resets")
def resets(ctx):
    site = start(ctx)
    old, new = release_begins(site)

    def run(*words):
        succeeds(tool("--namesrv", site.namesrv, "group", *words, GROUP, "--topic", TOPIC))

    wait_set_aside(site, 2)
    send(site, "a3")
    run("skip", "--queue", "0", "--offset", "7")
    assert new.take_over().consume() == ["b1", "b2"]
    run("reset-offset", "--to-start")
    assert old.take_over().consume() == ["a0", "a1", "a2", "a3"]
    run("reset-offset", "--to-end")
    assert new.take_over().consume() == []


@case("any-order")
def any_order(ctx):
    """Members with any tags come, go and take the queue from each other. Each message comes at most once, and it does
    come if a member wanted it when it was sent."""
    site, dice = start(ctx), random.Random(seed_of_run())
    members, wanted, got = {}, set(), []

    def take(tags, pulls):
        member = members[tags].take_over()
        for _ in range(pulls):
            words = [record.body.decode() for record in remoting.records(member.pull(count=2).body)]
            assert all(word[0] in tags for word in words), (tags, words)
            got.extend(words)
        member.commit()

    members["a"] = Member(site, "a", "a")
    take("a", 1)
    for step in range(1500):
        tags = "".join(sorted(dice.sample("abcd", dice.randint(1, 2))))
        if (roll := dice.random()) < 0.5:
            send(site, name := f"{dice.choice('abcde')}{step}")
            wanted |= {name} if name[0] in "".join(members) else set()
        elif roll < 0.9:
            take(dice.choice(list(members)), dice.randint(1, 4))
        elif tags not in members and len(members) < 3:
            members[tags] = Member(site, tags, " || ".join(tags))
        elif len(members) > 1:
            members.pop(dice.choice(list(members))).leave()
    got += Member(site, "last", "*").take_over().consume()
    assert wanted <= set(got), sorted(wanted - set(got))
    assert len(got) == len(set(got)), sorted(word for word in set(got) if got.count(word) > 1)


def pad(site, member, count):
    for _ in range(count // 16):
        send(site, *["a9"] * 16, size=BODY_BYTES)
        member.consume()


@case("retention/keeps-for-a-member")
def keeps(ctx):
    site = start(ctx)
    old, new = release_begins(site)
    pad(site, old, 64)
    site.fill_to(88)
    wait_for("log_held", lambda: "log_held" in str(site.master().status()), every=0.1)
    assert new.take_over().consume() == ["b1", "b2"]
    site.wait_deleted(0)


@case("retention/gives-up-after-a-rollback")
def gives_up(ctx):
    site = start(ctx, config={"clients": {"channel_expired_ms": 2000}})
    old, new = release_begins(site)
    new.leave()
    pad(site, old, 64)
    site.fill_to(88)
    wait_for("the count", lambda: old.beat() or diagnosis(site).get("deleted", {}).get("messages") == 2, every=0.1)
    wait_set_aside(site, 0)


if __name__ == "__main__":
    sys.exit(harness.main(__doc__))
