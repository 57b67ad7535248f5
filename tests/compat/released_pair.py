"""What the members of a pair store since release 1.4.0: write() has a release make it, and check() opens it.

The two have changed roles, the replica lacks the oldest segment, and two other broker groups are down.
"""

import json
import re
import shutil
import zlib
from pathlib import Path

from tests.compat.released_store import in_place, pack, unpack, wait_equal
from tests.harness import Broker, NameServer, done, remoting, tool, wait_for
from tests.harness.audit import segment_path
from tests.harness.findings import wait_found
from tests.harness.pair import SEGMENT, TOPIC, Pair, node, succeeds
from tests.harness.pop_client import put_group

TABLES = ("topics.json", "subscriptionGroup.json")
MISSING, FORGOTTEN = "broker-b", "broker-c"
LATER_TABLES = {"topics": {TOPIC: 8, "Added": 2}, "groups": {"Added": 16, "Changed": 7}}


def config_file(broker, name):
    return Path(broker.store, "config", name)


def tables(broker):
    topics = broker.topics()
    groups = remoting.java_json(done(broker.call(remoting.ALL_GROUPS)).body.decode())["subscriptionGroupTable"]
    return {
        "topics": {name: topics[name]["writeQueueNums"] for name in (TOPIC, "Added") if name in topics},
        "groups": {name: groups[name]["retryMaxTimes"] for name in ("Added", "Changed", "Gone") if name in groups},
    }


def records(broker):
    with broker.client() as c:
        return [[record.sha[:16] for record in c.read_queue(TOPIC, queue)] for queue in range(4)]


def change_tables(master, older):
    """Leaves the tables as they were before in the directory `older`."""
    for name in ("Changed", "Gone"):
        put_group(master, name)
    for name in TABLES:
        shutil.copy(config_file(master, name), older)
    for name, queues in LATER_TABLES["topics"].items():
        master.create_topic(name, queues)
    for name, retries in LATER_TABLES["groups"].items():
        put_group(master, name, retryMaxTimes=retries)
    done(master.call(remoting.DELETE_GROUP, {"groupName": "Gone"}))


def lose_broker_groups(ctx, pair):
    others = [Broker(ctx, pair.namesrv, config={"broker": {"name": name}}).start() for name in (MISSING, FORGOTTEN)]
    for file in (config_file(member, "brokerGroups.json") for member in (pair.master, pair.slave)):
        wait_for("both are noted", lambda file=file: len(json.loads(file.read_text())["groups"]) == len(others))
    for other in others:
        other.stop()
    succeeds(tool("--namesrv", pair.namesrv.address, "cluster", "forget", FORGOTTEN))


def write(ctx, output):
    pair, older = Pair(ctx, "async").join(), ctx.temp("older")
    succeeds(pair.master.tool("demote"))
    succeeds(pair.slave.tool("promote"))
    pair.swap()
    pair.wait_routed(pair.master)
    pair.fill(30, 20_000)
    pair.settle().slave.stop()
    Path(segment_path(pair.slave.store, 0)).unlink()
    Path(pair.slave.store, "checksums", "0" * 20).unlink()
    wait_found(pair.join().slave, "member_doubtful", pair.master.address)
    change_tables(pair.master, older)
    wait_equal("the replica's tables", lambda: tables(pair.settle().slave), LATER_TABLES)
    lose_broker_groups(ctx, pair)
    written = {"master": pair.master.address, "replica": pair.slave.address, "records": records(pair.master)}
    pair.slave.stop()
    pair.master.stop()
    pack(output / "pair.tar.gz", {"master": pair.master.store, "replica": pair.slave.store, "older": older})
    (output / "pair.json").write_text(json.dumps(written) + "\n")


def checksum_of_members(text):
    stored = json.loads(text)
    if stored["version"] > 1:
        return str(zlib.crc32(text[: text.rindex(",")].encode()))
    heads = [f"{address} {head['hasLogBelow']} {head['untilMs']} " for address, head in stored["members"].items()]
    tails = [f"{address} {broker_id} " for address, broker_id in stored["tails"].items()]
    return str(zlib.crc32("".join(heads + tails).encode()))


def readdress(broker, recorded, address, namesrv):
    """The recorded ports of the other member and of the name server may be a stranger's now."""
    for path in (Path(broker.store, "role.mark"), *Path(broker.store).glob("config/members.json*")):
        before = path.read_text()
        after = re.sub(r"(?<=@)[\d.:]+", namesrv.address, before.replace(recorded, address))
        if path.name != "role.mark":
            after = after.replace(checksum_of_members(before), checksum_of_members(after))
        path.write_text(after)


def check(ctx, recording):
    """Each member first starts alone, so all that it knows comes from the release's files."""
    recorded = in_place(unpack(recording / "pair.tar.gz", Path(ctx.temp("recording"))))
    written, namesrv = json.loads((recording / "pair.json").read_text()), NameServer(ctx).start()
    master, replica = (
        node(ctx, namesrv, configured_id, "async", {"broker": {"store_root": str(recorded / name)}})
        for name, configured_id in (("master", 1), ("replica", 0))
    )
    readdress(master, written["replica"], replica.address, namesrv)
    readdress(replica, written["master"], master.address, namesrv)
    for path in recorded.glob("*/config/role.json*"):
        path.unlink()
    for name in TABLES:
        config_file(master, name).unlink()
        shutil.copy(recorded / "older" / name, config_file(master, name))

    assert replica.start().status()["role"] == "slave", "the release's role.mark is not used"
    wait_found(replica, "member_doubtful", master.address, f"below position {SEGMENT}")
    wait_for("the replica is registered", namesrv.brokers)
    status = json.loads(tool("--json", "--namesrv", namesrv.address, "cluster", "status").stdout.splitlines()[0])
    absent = [group["name"] for group in status["absent_groups"]]
    assert absent == [MISSING], f"the release's brokerGroups.json is not used: {absent}"
    replica.stop()

    wait_found(master.start(), "table_doubtful", *TABLES, "older")
    assert tables(master) != LATER_TABLES and records(master) == written["records"]
    succeeds(master.tool("accept-tables"))  # From here on, only the release's versions tell which entries are later.
    master.create_topic("New")
    replica.start()
    wait_for("the replica has the master's tables", lambda: "New" in replica.topics())
    for member in (master, replica):
        wait_equal(f"the later entries on {member.address}", lambda member=member: tables(member), LATER_TABLES)
