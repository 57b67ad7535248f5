"""What brokers store since release 1.1.0, alone or in a group: batches as one record, POP state and the fate of dead
letters."""

import json
import time

from tests.harness import done, guarded, remoting, tool, topic_fields, wait_for, web
from tests.harness.pair import succeeds
from tests.harness.pop_client import STALE, Consumer, numbers, put_group, send, texts, typed_topic

BATCHES, JOBS, CHATS, WORKERS, FAILING = "Batches", "Jobs", "Chats", "Workers", "Failing"
INVISIBLE_MS = 12 * 3_600_000
ROOM = {"liteTopic": "room"}
LETTERS = {"0": "discarded", "1": "pending", "2": "resent", "3": "discarded"}


def chat_reader(broker):
    change = {
        "action": "COMPLETE_ADD",
        "clientId": "reader",
        "group": WORKERS,
        "topic": CHATS,
        "liteTopicSet": ["room"],
    }
    done(broker.call(remoting.LITE_SUBSCRIPTIONS, body=json.dumps({"subscriptionSet": [change]}).encode()))
    return Consumer(broker, WORKERS, CHATS, clientId="reader")


def letters(namesrv):
    listed = tool("--json", "--namesrv", namesrv, "dlq", "list", FAILING, "--with-resent")
    return {
        letter["body"]: letter["state"] for letter in map(json.loads, listed.stdout.splitlines()) if "body" in letter
    }


def batches(broker):
    with broker.client() as c:
        return [[record.props["KEYS"], record.physical, record.sha[:16]] for record in c.read_queue(BATCHES, 0)]


def write(broker, namesrv):
    """Returns what check() needs. Of what is settled behind an unsettled message, only a journal knows."""
    done(broker.call(remoting.UPDATE_TOPIC, dict(topic_fields(BATCHES, 1), attributes="+queue.type=BatchCQ")))
    typed_topic(broker, JOBS, "NORMAL")
    typed_topic(broker, CHATS, "LITE")
    for group in (WORKERS, FAILING):
        put_group(broker, group)
    with broker.client() as c:
        for first in (0, 3):
            parts = (
                {"UNIQ_KEY": f"part-id-{n}", "KEYS": f"part-{n}", "TAGS": "ABC"[n % 3]} for n in range(first, first + 3)
            )
            done(c.call(remoting.SEND_BATCH, c.send_header(BATCHES, 0, batch=True), guarded.batch(*parts)))
        for sent in [send(broker, [n], JOBS, UNIQ_KEY=f"job-{n}")[0] for n in range(6)][: len(LETTERS)]:
            web.give_up(c, FAILING, sent)
    wait_for("the dead letters", lambda: len(letters(namesrv)) == len(LETTERS))
    for verb, n, *flags in (("discard", 0), ("resend", 2, "--record"), ("discard", 3)):
        succeeds(tool("--namesrv", namesrv, "dlq", verb, FAILING, "--id", f"job-{n}", *flags))

    worker = Consumer(broker, WORKERS, JOBS)
    jobs = worker.take(5, invisible=INVISIBLE_MS)
    worker.ack(jobs[0], jobs[2])
    worker.change(jobs[3])
    (retried,) = worker.take(1, invisible=INVISIBLE_MS)
    worker.change(jobs[4])
    reader = chat_reader(broker)
    send(broker, range(4), CHATS, **{"__LITE_TOPIC": "room"})
    chats = reader.take(3, code=remoting.POP_LITE, invisible=INVISIBLE_MS)
    reader.ack(chats[0], chats[2], **ROOM)
    stored = batches(broker)
    assert numbers([retried]) == [3] and len(stored) == 6 and stored[1][1] == stored[0][1] + 1, stored
    handles = {"in flight": jobs[1], "outdated": jobs[3], "retried": retried, "lite": chats[1]}
    return {
        "batches": stored,
        "handles": {name: record.props["POP_CK"] for name, record in handles.items()},
        "chats to come": [[1, 1], [2, 1], [3, 0]],  # bodies and earlier attempts
    }


def check(broker, namesrv, written):
    """Changes nothing, so each node of a group can be asked as its leader."""
    assert batches(broker) == written["batches"], batches(broker)
    with broker.client() as c:
        assert [r.offset for r in remoting.records(c.pull(BATCHES, 0, 1, expression="B").body)] == [1, 4]
        assert [r.offset for r in wait_for("a key within a batch", lambda: c.query(BATCHES, "part-4")[1])] == [4]
        assert texts(c.read_queue("%RETRY%" + FAILING, 0)) == ["2"]
    assert (found := wait_for("the dead letters", lambda: letters(namesrv))) == LETTERS, found
    worker = Consumer(broker, WORKERS, JOBS)
    wait_for("the replay of the POP journal", lambda: worker.about(remoting.MESSAGE_STATE, 0).code == 0)
    assert (found := [worker.state(n) for n in (0, 2, 4, 5)]) == ["SETTLED", "SETTLED", "VISIBLE", "NOT_REACHED"], found
    for offset, name, attempts in ((1, "in flight", "1"), (3, "retried", "2")):
        state, popped = done(worker.about(remoting.MESSAGE_STATE, offset)).ext, written["handles"][name].split()[1]
        assert (state["attempts"], state["popTime"]) == (attempts, popped), (name, state)
        left_ms = int(popped) + INVISIBLE_MS - time.time() * 1000
        assert state["state"] == ("IN_FLIGHT" if left_ms > 0 else "VISIBLE") or abs(left_ms) < 60_000, (name, state)
    assert worker.committed() == 1


def carry_on(broker, written):
    """A handle holds until its message is delivered again, however late that is. So they are used before the first
    pop."""
    worker, reader, handles = Consumer(broker, WORKERS, JOBS), chat_reader(broker), written["handles"]
    assert worker.by_handle(remoting.ACK, handles["outdated"]).code == STALE
    worker.ack(handles["in flight"])
    worker.change(handles["retried"])
    assert (found := sorted((r.body, r.reconsume) for r in worker.take(3) + worker.pop())) == [
        (b"3", 2),
        (b"4", 1),
        (b"5", 0),
    ], found
    reader.change(handles["lite"], **ROOM)
    # Releases up to 1.2.0 settled a message that was acknowledged out of order.
    for i, (body, attempts) in enumerate(written.get("chats to come", [[1, 1], [3, 0]])):
        (chat,) = reader.take(1, code=remoting.POP_LITE)
        # Releases up to 1.5.0 also counted an attempt of those behind the first.
        assert int(chat.body) == body and chat.reconsume in (attempts, 0 if i else attempts), (i, chat.reconsume)
        reader.ack(chat, **ROOM)
    with broker.client() as c:
        sent = done(c.call(remoting.SEND_BATCH, c.send_header(BATCHES, 0, batch=True), guarded.batch({}, {}))).ext
    first, second = (int(each[16:], 16) for each in sent["msgId"].split(","))
    assert (sent["queueOffset"], second) == ("6", first + 1), "the topic keeps batches no more"
