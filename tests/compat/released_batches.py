"""Compressed batches, which brokers store since release 1.3.0, alone or in a group."""

from tests.harness import done, guarded, packed, remoting, topic_fields, wait_for

TOPIC, SIZE = "Packed", 6
CODECS = ("none", "zstd", "lz4")  # under access control, the first batch of a connection must be uncompressed
TOTAL = SIZE * len(CODECS)


def id_of(n):
    """As clients make them, so that the ids of a batch share one entry of the key index."""
    return f"7F00000100012345ABCD{n // SIZE:08X}{n:04X}"


def send(c, first, codec):
    parts = [{"UNIQ_KEY": id_of(n), "TAGS": "ABC"[n % 3]} for n in range(first, first + SIZE)]
    if codec == "zstd":
        parts[1]["KEYS"] = "inner"
    return done(packed.send(c, c.send_header(TOPIC, 0, batch=True), guarded.batch(*parts), codec))


def create(master):
    """The attribute needs every node."""
    fields = dict(topic_fields(TOPIC, 1), attributes=packed.ATTRIBUTES)
    wait_for(f"{TOPIC} is created", lambda: master.call(remoting.UPDATE_TOPIC, fields).code == 0)


def write(master):
    """Stores a batch with each codec. Returns what served() must find from now on."""
    with master.client() as c:
        for n, codec in enumerate(CODECS):
            send(c, n * SIZE, codec)
    wait_for("the key index", lambda: served(master)["by id"] == list(range(TOTAL)))
    found = served(master)
    assert found["flags"] == [packed.SYS_FLAGS[codec] for codec in CODECS], found
    assert len(found["messages"]) == TOTAL and found["by position"] == found["by id"], found
    assert (found["by tag"], found["by key"]) == (list(range(1, TOTAL, 3)), [SIZE + 1]), found
    return found


def served(node):
    """Changes nothing, and a follower can be asked."""
    whole = {"consumerGroup": "TOOLS_CONSUMER", "topic": TOPIC, "queueId": 0, "queueOffset": 0, "maxMsgNums": 32}
    whole |= {"sysFlag": 4, "commitOffset": 0, "suspendTimeoutMillis": 0, "subscription": "*", "subVersion": 0}
    with node.client() as c:
        messages = c.read_queue(TOPIC, 0)
        return {
            "messages": [r.sha[:16] for r in messages],
            "flags": [r.sys_flag for r in remoting.records(c.call(remoting.PULL, whole | {"innerBatch": "true"}).body)],
            "by tag": [r.offset for r in remoting.records(c.pull(TOPIC, 0, 0, expression="B").body)],
            "by key": [r.offset for r in c.query(TOPIC, "inner")[1]],
            "by id": [r.offset for n in range(TOTAL) for r in c.query(TOPIC, id_of(n), unique=True)[1]],
            "by position": [r.offset for message in messages for r in c.view(message.physical)[1]],
        }


def carry_on(master):
    with master.client() as c:
        sent = send(c, TOTAL, "none").ext
    assert sent["queueOffset"] == str(TOTAL) and "batchCodecs" in sent, f"the topic takes no compressed batches: {sent}"
