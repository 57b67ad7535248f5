"""What brokers keep and give up since release 1.2.0, alone or in a group: archived, compacted and deleted topics, and
freed lite topics. A recording calls archive(), fill() and delete() in this order."""

from tests.harness import archive_site, done, merged, remoting, wait_for
from tests.harness import lite_client as lite
from tests.harness.pair import EXPIRING, log_min
from tests.harness.pop_client import put_group, send, texts

CENTURY = "+reserve.time=876000"
LEDGER, PRICES, READERS = "Ledger", "Prices", "LiteReaders"
ARCHIVED = {LEDGER: CENTURY, PRICES: archive_site.COMPACT, "ArchivedDeleted": CENTURY, "ArchivedRecreated": CENTURY}
DELETED = ("PlainDeleted", "ArchivedDeleted")
RECREATED = ("PlainRecreated", "ArchivedRecreated")
LITE = {name: f"%LMQ%${lite.PARENT}${name}" for name in ("kept", "freed", "reused")}
KEYS = ("archived", "local", "again")
# By queue, the offsets and bodies. The tombstone is the last of its queue, which no compaction removes.
EXPECTED = {
    LEDGER: [[0, "archived 0"], [1, "archived 1"], [2, "archived 2"], [3, "local 0"], [4, "local 1"]],
    PRICES: [[1, "b 1"], [3, "a 2"], [4, "c none"]],
    **{topic: [] for topic in DELETED},
    **{topic: [[0, "again 0"]] for topic in RECREATED},
}


def config(location=None, hasty=False):
    """hasty: for archive(). Otherwise nothing leaves the log."""
    options = {"location": str(location)} if location else {}
    if hasty:
        options |= {"upload_every": "300ms", **archive_site.HASTY}
    return merged(EXPIRING if hasty else {}, {"storage_wrapper": [{"plugin": "tenon.archive", "options": options}]})


def create(broker, topic):
    wait_for(f"{topic} is created", lambda: archive_site.set_topic(broker, ARCHIVED.get(topic, ""), topic, 1).code == 0)


def put(broker, topic, key, count):
    send(broker, [f"{key} {n}" for n in range(count)], topic, KEYS=key)


def archive(master, *replicas):
    """Afterwards only the archive has these messages."""
    for topic in ARCHIVED:
        create(master, topic)
        if topic != PRICES:
            put(master, topic, "archived", 3)
    for body in ("a 1", "b 1", "c 1", "a 2"):
        send(master, [body], PRICES, KEYS=body[0])
    send(master, ["c none"], PRICES, KEYS="c", TENON_TOMBSTONE="true")
    end = master.end()

    def expired():
        send(master, ["x" * 15000], archive_site.FILLER)
        nodes = (master, *replicas)
        return all([n.call(remoting.DELETE_EXPIRED).code == 0 and log_min(n) >= end for n in nodes])

    create(master, archive_site.FILLER)
    wait_for("the segments expire", expired, every=0.1)
    wait_for("the compaction", lambda: len(archive_site.read(master, PRICES)) == len(EXPECTED[PRICES]))


def recreate(master, topic):
    done(master.call(remoting.DELETE_TOPIC, {"topic": topic}))
    create(master, topic)
    put(master, topic, "again", 1)


def fill(master):
    """The lite topics' parent is that of released_features."""
    for topic in {*DELETED, *RECREATED} - ARCHIVED.keys():
        create(master, topic)
    for topic in (LEDGER, *DELETED, *RECREATED):
        put(master, topic, "local", 2)
    recreate(master, "ArchivedRecreated")  # its attribute needs every node, and delete() has to do without one
    put_group(master, READERS)
    for name in LITE:
        lite.put(master, name, 1, 2)
    lite.Subscriber(master, LITE, READERS).gets(1, 1, 1, 2, 2, 2)
    lite.put(master, "kept", 3)
    lite.put(master, "freed", 4)
    wait_for("a lite topic is freed", lambda: master.call(remoting.DELETE_LITE, deletion("freed")).code == 0)


def deletion(name):
    return {"topic": lite.PARENT, "liteTopics": name}


def delete(master, producers):
    """Returns what served() must find from now on."""
    with master.client() as c:  # these wait, and are deleted with their topic
        for properties in ({"DELAY": 4}, {"TIMER_DELAY_SEC": 30}, {"TRAN_MSG": "true", "PGROUP": producers}):
            sys_flag = 4 if "TRAN_MSG" in properties else 0
            done(c.send("PlainRecreated", b"dropped", 0, {"UNIQ_KEY": "dropped", **properties}, sys_flag=sys_flag))
    for topic in DELETED:
        done(master.call(remoting.DELETE_TOPIC, {"topic": topic}))
    recreate(master, "PlainRecreated")
    done(master.call(remoting.DELETE_LITE, deletion("reused")))
    lite.put(master, "reused", 5, 6, 7)
    wait_for("the key index", lambda: served(master)["PlainRecreated by again"] == [0, ["again 0"]])
    found = served(master)
    assert {topic: [record[:2] for record in found[topic]] for topic in EXPECTED} == EXPECTED, found
    assert [lite.stored(master, name) for name in LITE] == [[1, 2, 3], [], [5, 6, 7]], found
    assert not any(found[f"{topic} by {key}"][1] for topic in RECREATED for key in ("archived", "local")), found
    return found


def served(node):
    """Changes nothing, and a follower can be asked."""
    topics = node.topics()
    found = {"attributes": {t: topics[t].get("attributesInForce") for t in EXPECTED if t in topics}}
    with node.client() as c:
        for topic in (*EXPECTED, *LITE.values()):
            found[topic] = [[r.offset, r.body.decode(), r.sha[:16]] for r in c.read_queue(topic, 0)]
        for topic in (LEDGER, *RECREATED):
            for key in KEYS:
                code, records = c.query(topic, key)
                found[f"{topic} by {key}"] = [code, sorted(texts(records))]
        found["by position"] = [texts(c.view(r.physical)[1]) for r in c.read_queue(LEDGER, 0)]
    return found


def carry_on(master):
    """Offsets go on where a name has lived, and begin anew where it was deleted. Nothing deleted comes back."""
    for topic, before in EXPECTED.items():
        if topic in DELETED:
            create(master, topic)
        put(master, topic, "new", 1)
        found = [[r.offset, r.body.decode()] for r in archive_site.read(master, topic)]
        expected = [*before, [before[-1][0] + 1 if before else 0, "new 0"]]
        assert found == expected, (topic, found)
    with master.client() as c:
        assert c.send(PRICES, b"no key", 0).code == 13, "the topic is compacted no more"
        assert c.offset(remoting.MIN_OFFSET, LEDGER, 0) == 0
    lite.put(master, "freed", 8)
    lite.Subscriber(master, LITE, READERS).gets(3, 5, 6, 7, 8)
