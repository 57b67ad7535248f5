"""The lines about thousands of consumer groups. Their requests mostly wait, so Python is fast enough."""

import concurrent.futures
import contextlib
import json
import multiprocessing
import random
import re
import selectors
import statistics
import struct
import time
from collections.abc import Iterator

from tests.bench.common import Failure, clusters
from tests.bench.compare.machine import cpu_seconds
from tests.harness import done, remoting
from tests.harness.pop_client import FULL, NOTHING
from tests.harness.remoting import ACK, HEARTBEAT, MAX_OFFSET, POP, PULL, QUERY_OFFSET, UPDATE_OFFSET

from . import costs
from .results import Figure, Figures, count
from .sites import QUEUES, RemotingSite

GROUPS = 2000
BUSY = 2  # a response code
FIRST_OPAQUE = 1000  # of a connection's waiting requests
WAIT_MS = 600_000  # A waiting pull outlasts its line.
COMMIT, SUSPEND, SUBSCRIPTION = 1, 2, 4  # flags of a pull
ONE_WAY = 2  # a flag of a request
POLL_MS = 60_000  # Tenon lets no POP request wait longer.
POP_RATE = 200


def build(site: RemotingSite) -> None:
    site.grow(site.scaled(500, 7))


def subscribe(site: RemotingSite, groups: int, topics_each: int) -> list[dict]:
    """Creates the consumer groups, and returns the fields that name each subscription."""
    site.add_groups([f"G{i}" for i in range(groups)])
    return [
        {"consumerGroup": f"G{i}", "topic": f"T{(5 * i + j) % site.topics['T']}"}
        for i in range(groups)
        for j in range(topics_each)
    ]


def queues_of(subscriptions: list[dict]) -> list[dict]:
    return [{**names, "queueId": queue} for names in subscriptions for queue in range(QUEUES)]


def pull_fields(queue: dict, offset: int, flags: int) -> dict:
    fixed = {"maxMsgNums": 32, "suspendTimeoutMillis": WAIT_MS, "subscription": "*", "subVersion": 0}
    return {**queue, **fixed, "queueOffset": offset, "commitOffset": offset, "sysFlag": flags | SUBSCRIPTION}


def pop_fields(names: dict, wait_ms: int = POLL_MS) -> dict:
    fixed = {"queueId": -1, "maxMsgNums": 32, "invisibleTime": WAIT_MS, "initMode": 0}
    return {**names, **fixed, "pollTime": wait_ms, "bornTime": int(time.time() * 1000)}


def catch_up(site: RemotingSite, subscriptions: list[dict]) -> list[dict]:
    """Reads the last message of each queue and commits its end. Returns the pulls that wait for the next."""
    asked = queues_of([{"topic": f"T{i}"} for i in range(site.topics["T"])])
    responses = site.call_all(MAX_OFFSET, asked)
    ends = {(q["topic"], q["queueId"]): int(response.ext["offset"]) for q, response in zip(asked, responses)}
    pulls = [pull_fields(q, ends[q["topic"], q["queueId"]], COMMIT | SUSPEND) for q in queues_of(subscriptions)]
    # RocketMQ seems to lose offsets if a subscription's first commits come at once, so its queues take turns.
    in_turns = sorted(pulls, key=lambda pull: pull["queueId"])
    site.call_all(PULL, ({**pull, "queueOffset": pull["queueOffset"] - 1} for pull in in_turns))
    return pulls


@contextlib.contextmanager
def waiting(site: RemotingSite, code: int, requests: list[dict], each: int) -> Iterator[list[remoting.Client]]:
    """Sends the requests, so many on each connection, and keeps the connections open."""
    with contextlib.ExitStack() as stack:
        clients = []
        for at in range(0, len(requests), each):
            clients.append(c := stack.enter_context(site.client()))
            frames = (remoting.frame(code, r, opaque=FIRST_OPAQUE + i) for i, r in enumerate(requests[at : at + each]))
            c.socket.sendall(b"".join(frames))
            if len(clients) % 20 == 0:  # The broker's request queues must not overflow.
                rejected([c])
        site.settle()
        yield clients


def rejected(clients: list[remoting.Client]) -> int:
    """Counts the requests that the broker did not let wait. A further request on each connection collects them."""
    for at in range(0, len(clients), 200):
        calls = {c: c.start(MAX_OFFSET, {"topic": "T0", "queueId": 0}) for c in clients[at : at + 200]}
        for c, call in calls.items():
            done(c.wait(call))
    responses = [response for c in clients for response in c.early.values() if response.code != NOTHING]
    if odd := [response[:3] for response in responses if response.code not in (BUSY, FULL)]:
        raise Failure(f"{len(odd)} requests neither waited nor were rejected, such as {odd[0]}")
    return len(responses)


def heartbeat(subscriptions: list[dict], number: int) -> bytes:
    consumer = {
        "groupName": subscriptions[0]["consumerGroup"],
        "consumeType": "CONSUME_PASSIVELY",
        "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_LAST_OFFSET",
        "subscriptionDataSet": [{"topic": s["topic"], "subString": "*", "subVersion": 1} for s in subscriptions],
    }
    return json.dumps({"clientID": f"client-{number}", "consumerDataSet": [consumer]}).encode()


def memory(site: RemotingSite) -> Figures:
    """Each consumer group has five members, and each member waits on the queues of one topic."""
    groups = site.scaled(GROUPS)
    subscriptions = subscribe(site, groups, 5)
    site.add_topics([f"%RETRY%G{i}" for i in range(groups)], 1)  # Heartbeats would create them one by one.
    with waiting(site, PULL, catch_up(site, subscriptions), QUEUES) as clients:
        for i, c in enumerate(clients):
            done(c.call(HEARTBEAT, {}, heartbeat(subscriptions[i - i % 5 : i - i % 5 + 5], i)))
        yield count("memory before a scrape, MB", costs.memory_mb(site.pid))
        times = []
        for _ in range(3):
            begin = time.monotonic()
            size = len(site.scrape())
            times.append(time.monotonic() - begin)
            time.sleep(1)
        yield count("memory after three scrapes, MB", costs.memory_mb(site.pid))
        yield count("page tables, MB", clusters.memory_kb(site.pid, "VmPTE") * 1024 / 1e6)
        yield count("a scrape, MB", size / 1e6)
        yield Figure("a scrape, s", statistics.median(times))
        yield count("pulls rejected", rejected(clients))


def limits(site: RemotingSite) -> Figures:
    subscriptions = subscribe(site, site.scaled(GROUPS), 7)
    with waiting(site, PULL, catch_up(site, subscriptions), 7 * QUEUES) as clients:
        yield count("pulls rejected", rejected(clients))
    series = re.findall(rb'\nrocketmq_messages_out_total\{[^}]*consumer_group="G\d', site.scrape())
    yield count("subscriptions without a rate in the metrics", len(subscriptions) - len(series))
    with waiting(site, POP, [pop_fields(names) for names in subscriptions], 7) as clients:
        yield count("POP requests rejected", rejected(clients))


def pop_delays(site: RemotingSite, total: int, rate: int) -> list[float]:
    """Returns the milliseconds from when each message was due to be sent until a consumer had it."""
    names = {"consumerGroup": "Busy", "topic": "Busy0"}
    delays: dict[int, float] = {}
    end = time.monotonic() + total / rate + clusters.PATIENCE
    with concurrent.futures.ThreadPoolExecutor(1) as pool, site.client() as c:
        sending = pool.submit(site.send, "Busy", queues=1, count=total, rate=rate, window=5000)
        acks = []
        while len(delays) < total and time.monotonic() < end:
            response = c.call(POP, pop_fields(names, 1000))
            now = time.monotonic_ns()
            records = [] if response.code == NOTHING else remoting.records(done(response).body)
            for record in records:
                number, due = struct.unpack_from("qq", record.body)
                if number in delays:
                    raise Failure("POP delivered a message twice")
                delays[number] = (now - due) / 1e6
                lease = "{popTime} {invisibleTime} {reviveQid}".format(**response.ext)
                handle = record.props.get("POP_CK", f"{records[0].offset} {lease} 0 broker-a 0 {record.offset}")
                acks.append(c.start(ACK, {**names, "queueId": 0, "offset": record.offset, "extraInfo": handle}))
        sending.result()
        for ack in acks:
            done(c.wait(ack))
    if len(delays) != total:
        raise Failure(f"POP delivered {len(delays)} of {total} messages")
    return sorted(delays.values())


def poll_again(clients: list[remoting.Client], subscriptions: list[dict]) -> None:
    """Renews each idle POP request when it expires. Any other response ends this process."""
    selector = selectors.DefaultSelector()

    def renew(number: int, response: remoting.Answer) -> None:
        if response.code != NOTHING:
            raise Failure(f"an idle POP request got code {response.code}: {response.remark}")
        fields = pop_fields(subscriptions[5 * number + response.opaque - FIRST_OPAQUE])
        clients[number].socket.sendall(remoting.frame(POP, fields, opaque=response.opaque))

    for number, c in enumerate(clients):
        selector.register(c.socket, selectors.EVENT_READ, number)
        for response in c.early.values():
            renew(number, response)
    while True:
        for key, _ in selector.select():
            renew(key.data, clients[key.data].read())
            while clients[key.data].buffer:
                renew(key.data, clients[key.data].read())


def pop(site: RemotingSite) -> Figures:
    site.create("Busy", queues=1)
    site.add_groups(["Busy"])
    pop_delays(site, site.scaled(15_000 if site.is_jvm else 100), 2000)
    subscriptions = subscribe(site, site.scaled(GROUPS), 5)
    catch_up(site, subscriptions)
    rng = random.Random(1)  # The first requests expire at different times, and none while the idle broker is measured.
    requests = [pop_fields(names, rng.randrange(POLL_MS // 3, POLL_MS)) for names in subscriptions]
    with waiting(site, POP, requests, 5) as clients, contextlib.ExitStack() as stack:
        idlers = multiprocessing.get_context("fork").Process(target=poll_again, args=(clients, subscriptions))
        idlers.start()
        stack.callback(idlers.kill)
        yield Figure("idle, % of a core", costs.core_percent([site.pid], site.scaled(5)))
        delays = pop_delays(site, POP_RATE * site.scaled(site.args.seconds), POP_RATE)
        yield Figure("another group's p50, ms", delays[len(delays) // 2])
        yield Figure("another group's p99, ms", delays[len(delays) * 99 // 100])
        if not idlers.is_alive():
            raise Failure("the idle consumer groups did not wait to the end")


def pair(site: RemotingSite) -> Figures:
    """The busy consumer commits a new offset 50 times a second. Nothing is sent, so the replica gets only state."""
    commits, offset = 50 * site.scaled(10), 0
    busy = {"consumerGroup": "G0", "topic": "Busy0", "queueId": 0}
    site.create("Busy", queues=1)
    site.send("Busy", queues=1, count=2 * commits + 2)

    def commit() -> None:
        nonlocal offset
        offset += 1
        master.start(UPDATE_OFFSET, {**busy, "commitOffset": offset}, flag=ONE_WAY)

    def is_replicated() -> bool:
        return replica.call(QUERY_OFFSET, busy).ext.get("offset") == str(offset)

    with site.client() as master, remoting.Client(site.addresses[1]) as replica:
        for groups in (site.scaled(GROUPS / 10), site.scaled(GROUPS, 2)):
            queues = catch_up(site, subscribe(site, groups, 5))
            commit()
            clusters.wait_for("the replica has the offsets", is_replicated)
            site.settle()
            pids = list(site.pids.values())
            before, cpu, begin = costs.received_bytes(pids[1]), cpu_seconds(pids), time.monotonic()
            for i in range(commits):
                time.sleep(max(0, begin + (i + 1) / 50 - time.monotonic()))
                commit()
            seconds, cpu = time.monotonic() - begin, cpu_seconds(pids) - cpu
            received = sum(total - before.get(ends, 0) for ends, total in costs.received_bytes(pids[1]).items())
            yield Figure(f"{len(queues):,} offsets: both nodes, % of a core", 100 * cpu / seconds)
            yield count(f"{len(queues):,} offsets: to the replica, kB a second", received / 1e3 / seconds)
        clusters.wait_for("the replica has the last offset", is_replicated)
