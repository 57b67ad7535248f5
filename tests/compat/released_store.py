"""A store with every kind of message: write() has a release make it, check() has a later build open it."""

import collections
import contextlib
import json
import os
import re
import shutil
import struct
import subprocess
import tempfile
import time
import zlib
from pathlib import Path

from tests.compat import released_batches, released_features, released_mirror, released_retention
from tests.harness import Broker, archive_site, done, remoting, runner, toml, wait_for
from tests.harness import cluster as clusters
from tests.harness.findings import wait_found
from tests.harness.mirrored import mirror_of

COMMIT, ROLLBACK = 8, 12
TOPIC, GROUP, SQL_GROUP, PRODUCERS, LMQ = "Orders", "Readers", "BigOrders", "Payments", "%LMQ%device-7"
RETRY, DEAD, SQL = "%RETRY%" + GROUP, "%DLQ%" + GROUP, "amount > 16"
CHANGED_SETTINGS = {"autoCreateTopicEnable": "false", "maxMessageSize": "20000"}
LONGER_RETENTION = "fileReservedTime=87600"  # since release 1.4.0
# What is not due yet when the store is written, by topic and body. "pending half" comes once its producer commits it.
PENDING = [(TOPIC, "pending delay"), (TOPIC, "pending half"), (TOPIC, "pending timer"), (RETRY, "plain 1")]
INDEX_FLAGS = ["--index-slots", "100", "--index-items", "400"]
# Small files, and nothing expires however old the recording gets.
CONFIG = """[broker]
name = "broker-a"
[topics]
property_filter = true
calc_filter_bitmap = true
filter_clean_ms = "87600h"
[timer]
recall_message = true
[storage.options]
commitlog_file = "64KiB"
queue_file_bytes = 2000
queue_ext = true
queue_ext_file = "4KiB"
index_slots = 100
index_items = 400
multi_dispatch = true
[txn_check.options]
interval = "1s"
timeout = "1s"
reserved = "87600h"
max_checks = 1000
"""


class Dev(clusters.Tenon):
    call, topics, runtime, end = Broker.call, Broker.topics, Broker.runtime, Broker.end
    wait_dispatched, status = Broker.wait_dispatched, Broker.status

    @property
    def address(self):
        return self.broker

    def client(self, timeout=60):
        return remoting.Client(self.broker, timeout)


def broker(scratch, source=None):
    return Dev(str(scratch), config=CONFIG + (toml(mirror_of(source.namesrv)) if source else ""))


@contextlib.contextmanager
def mirror_source(scratch):
    with contextlib.closing(runner.Context(None, "source", str(scratch))) as ctx:
        yield released_mirror.source_in(ctx, scratch)


def pack(archive, paths):
    """paths: by their names in the archive. The checksum of a table is an extended attribute that names its exact
    time, so both are kept."""
    with tempfile.TemporaryDirectory() as staged:
        for name, path in paths.items():
            Path(staged, name).parent.mkdir(parents=True, exist_ok=True)
            subprocess.run(["cp", "--archive", path, Path(staged, name)], check=True)
        anonymous = ["--owner=0", "--group=0", "--numeric-owner", "--pax-option=delete=atime,delete=ctime"]
        subprocess.run(["tar", "--xattrs", *anonymous, "-C", staged, "-czf", archive, *paths], check=True)


def unpack(archive, directory):
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "--xattrs", "--no-same-owner", "-C", directory, "-xzf", archive], check=True)
    return directory


def in_place(directory):
    """Makes the stores below it look as after an upgrade in place. Otherwise they count as restored backups, because
    config/lastRun names its own birth time or inode."""
    for path in directory.glob("**/config/lastRun"):
        born, inode = subprocess.check_output(["stat", "--format=%.9W %i", path], text=True).split()
        version, _, *rest, _ = path.read_text().split()
        text = " ".join([version, str(int(re.sub(r"\D", "", born)) or inode), *rest])
        path.write_text(f"{text} {zlib.crc32(text.encode())}\n")
    return directory


def wait_equal(what, get, expected):
    def is_equal():
        with contextlib.suppress(AssertionError):  # a broker answers with an error until it has read its catalog
            return get() == expected
        return False

    with contextlib.suppress(AssertionError, TimeoutError):
        wait_for(what, is_equal, every=0.2)
    found = get()
    assert found == expected, f"{what}: { {key: found[key] for key in expected if found[key] != expected[key]} }"


def check_retention(node, written):
    wait_equal(f"what {node.address} has kept and given up", lambda: released_retention.served(node), written)


def check_batches(node, written):
    wait_equal(f"the compressed batches of {node.address}", lambda: released_batches.served(node), written)


def assert_manifest_holds(log):
    assert not (complaint := re.search(r".*(manifest is not used|is rebuilt from the log).*", log)), complaint[0]


@contextlib.contextmanager
def member_of(cluster, group, topic, expression="*", kind="TAG"):
    subscription = {
        "topic": topic,
        "subString": expression,
        "subVersion": 1,
        "tagsSet": [],
        "codeSet": [],
        "expressionType": kind,
    }
    consumer = {
        "groupName": group,
        "consumeType": "CONSUME_PASSIVELY",
        "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
        "subscriptionDataSet": [subscription],
    }
    with remoting.Client(cluster.broker, 60) as c:
        done(
            c.call(
                remoting.HEARTBEAT,
                body=json.dumps(
                    {"clientID": "127.0.0.1@member", "producerDataSet": [], "consumerDataSet": [consumer]}
                ).encode(),
            )
        )
        yield c


def wait_for_key(cluster, topic, key):
    with remoting.Client(cluster.broker, 60) as c:
        return clusters.wait_for(f"the key {key} in the index", lambda: c.query(topic, key)[1], 60)


def end_transaction(c, queue_offset, log_offset, key, outcome):
    done(
        c.call(
            remoting.END_TRANSACTION,
            {
                "producerGroup": PRODUCERS,
                "tranStateTableOffset": queue_offset,
                "commitLogOffset": log_offset,
                "commitOrRollback": outcome,
                "fromTransactionCheck": "false",
                "msgId": key,
                "transactionId": key,
            },
        )
    )


def bodies(c, topic, queue=0):
    return [record.body.decode() for record in c.read_queue(topic, queue)]


def contents(cluster, c):
    """What the broker serves: records by queue, topics, groups, offsets and the messages that the SQL92 filter lets
    through."""
    queues = sorted(
        (path.parent.name, int(path.name))
        for path in Path(cluster.store).glob("consumequeue/*/*")
        if path.parent.name != "TENON_POP_JOURNAL"
    )
    topics = remoting.java_json(done(c.call(remoting.ALL_TOPICS)).body.decode())["topicConfigTable"]
    groups = remoting.java_json(done(c.call(remoting.ALL_GROUPS)).body.decode())["subscriptionGroupTable"]
    with member_of(cluster, SQL_GROUP, TOPIC, SQL, "SQL92") as member:
        pull = {
            "consumerGroup": SQL_GROUP,
            "topic": TOPIC,
            "queueId": 1,
            "queueOffset": 0,
            "maxMsgNums": 32,
            "sysFlag": 0,
            "commitOffset": 0,
            "suspendTimeoutMillis": 0,
            "subVersion": 1,
            "expressionType": "SQL92",
        }
        filtered = [record.props["amount"] for record in remoting.records(done(member.call(remoting.PULL, pull)).body)]
    return {
        "records": {
            f"{topic} {queue}": [record.sha[:16] for record in c.read_queue(topic, queue)] for topic, queue in queues
        },
        "topics": {
            name: [topics[name][key] for key in ("readQueueNums", "writeQueueNums", "perm")]
            for name in (TOPIC, RETRY, DEAD)
        },
        "retries": groups[GROUP]["retryMaxTimes"],
        "offsets": [c.offset(remoting.QUERY_OFFSET, TOPIC, queue, consumerGroup=GROUP) for queue in range(2)],
        "filtered": filtered,
    }


def write(scratch, source):
    """Returns the directory of the stopped store and its contents."""
    cluster = Dev(str(scratch), config=CONFIG + toml(released_retention.config(hasty=True))).start()
    try:
        released_retention.archive(cluster)
    finally:
        cluster.stop()
    cluster = broker(scratch, source).start()
    try:
        with remoting.Client(cluster.broker) as c:

            def send(body, queue=0, sys_flag=0, **properties):
                return done(
                    c.send(
                        TOPIC,
                        body.encode(),
                        queue,
                        {"UNIQ_KEY": body[:20].strip().replace(" ", "-"), **properties},
                        sys_flag=sys_flag,
                        group=PRODUCERS,
                    )
                )

            def log_offset(response):
                return int(response.ext["msgId"][16:], 16)

            def send_back(response, level):
                done(
                    c.call(
                        remoting.SEND_BACK,
                        {
                            "offset": log_offset(response),
                            "group": GROUP,
                            "delayLevel": level,
                            "originTopic": TOPIC,
                            "maxReconsumeTimes": 5,
                        },
                    )
                )

            def half(body, outcome=None):
                response = send(body, sys_flag=4, TRAN_MSG="true", PGROUP=PRODUCERS)
                if outcome:
                    end_transaction(
                        c, response.ext["queueOffset"], log_offset(response), body.replace(" ", "-"), outcome
                    )

            def timer(body, seconds):
                return send(body, TIMER_DELIVER_MS=int(time.time() + seconds) * 1000)

            def batch_part(body):
                properties = remoting.properties({"KEYS": body.decode()}).encode()
                head = struct.pack(
                    ">5i", 22 + len(body) + len(properties), 0, zlib.crc32(body) & 0x7FFFFFFF, 0, len(body)
                )
                return head + body + struct.pack(">h", len(properties)) + properties

            done(
                c.call(
                    remoting.UPDATE_TOPIC,
                    {
                        "topic": TOPIC,
                        "defaultTopic": "TBW102",
                        "readQueueNums": 3,
                        "writeQueueNums": 3,
                        "perm": 6,
                        "topicFilterType": "SINGLE_TAG",
                    },
                )
            )
            done(c.call(remoting.UPDATE_GROUP, body=json.dumps({"groupName": GROUP, "retryMaxTimes": 5}).encode()))
            with member_of(cluster, SQL_GROUP, TOPIC, SQL, "SQL92"):
                plain = [
                    send(f"plain {n}", 1, TAGS="even" if n % 2 == 0 else "odd", KEYS=f"order-{n} all", amount=n)
                    for n in range(20)
                ]
            for n in range(120):  # a second segment of the log and of the queue
                send(f"filler {n}".ljust(600), 2)
            done(c.send(TOPIC, zlib.compress(b"compressed" * 1000), 2, sys_flag=1))
            done(
                c.call(
                    remoting.SEND_BATCH,
                    c.send_header(TOPIC, 0, batch=True),
                    b"".join(batch_part(b"batch-%d" % n) for n in range(3)),
                )
            )
            send("lmq", INNER_MULTI_DISPATCH=LMQ)
            send("delivered delay", DELAY=1)
            timer("delivered timer", 2)
            half("committed half", COMMIT)
            half("rolled back half", ROLLBACK)
            send_back(plain[0], 1)
            send_back(plain[2], -1)
            for queue, offset in enumerate((2, 7)):
                done(
                    c.call(
                        remoting.UPDATE_OFFSET,
                        {"consumerGroup": GROUP, "topic": TOPIC, "queueId": queue, "commitOffset": offset},
                    )
                )
            clusters.wait_for(
                "what is due",
                lambda: (
                    {"delivered delay", "delivered timer", "committed half"} <= set(bodies(c, TOPIC))
                    and bodies(c, RETRY)
                ),
            )
            features = released_features.write(cluster, cluster.namesrv)
            released_retention.fill(cluster)
            released_batches.create(cluster)
            batches = released_batches.write(cluster)
            released_mirror.start(source, copy := released_mirror.Copy(cluster, cluster.namesrv))
            retention = released_retention.delete(cluster, PRODUCERS)
            released_mirror.schedule(source, copy)
            done(
                c.call(
                    remoting.UPDATE_CONFIG,
                    body="".join(f"{key}={value}\n" for key, value in CHANGED_SETTINGS.items()).encode(),
                )
            )
            done(c.call(remoting.UPDATE_CONFIG, body=LONGER_RETENTION.encode()))
            done(
                c.call(
                    remoting.RECALL,
                    {
                        "producerGroup": PRODUCERS,
                        "topic": TOPIC,
                        "recallHandle": timer("recalled timer", 4).ext["recallHandle"],
                    },
                )
            )
            timer("pending timer", 5)
            send("pending delay", DELAY=2)
            send_back(plain[1], 2)
            half("pending half")
            written = contents(cluster, c)
            assert not any(body in bodies(c, topic) for topic, body in PENDING) and bodies(c, DEAD) == ["plain 2"]
    finally:
        cluster.stop()
    released_mirror.run_ahead(source)
    return Path(cluster.store), written | {"features": features, "retention": retention, "batches": batches}


def check_checksums(scratch):
    """A property is changed before the start. No record's CRC covers it, so only the release's checksums can tell."""
    (segment,) = (path for path in (scratch / "store" / "commitlog").iterdir() if b"filler-50" in path.read_bytes())
    segment.write_bytes(segment.read_bytes().replace(b"filler-50", b"filler-5O"))
    cluster = broker(scratch).start()
    try:
        with cluster.client() as c:
            for sound in (40, 60, 119):
                done(c.pull(TOPIC, 2, sound, 1))
            assert "is damaged" in (c.pull(TOPIC, 2, 50, 1).remark or ""), "the release's checksums are not used"
    finally:
        cluster.stop()


def check_manifest(scratch):
    """The tag in an old queue entry is changed before the start. Only the release's manifest can name that queue."""
    with min((scratch / "store" / "consumequeue" / TOPIC / "1").iterdir()).open("r+b") as entries:
        entries.seek(12)
        entries.write(bytes(8))
    cluster = broker(scratch).start()
    try:
        rebuilt = re.findall(r"is rebuilt from the log.* queue=(\S+)", cluster.process.text())
        assert rebuilt == [f"{TOPIC}/1"], f"the release's manifest is not used: {rebuilt} are rebuilt"
        with cluster.client() as c:
            assert [r.offset for r in remoting.records(c.pull(TOPIC, 1, 0, 2, "even").body)] == [0, 2]
    finally:
        cluster.stop()


def check_tables(scratch):
    """The topics are edited, and the settings are removed. The edit counts despite the release's checksum, and the
    release's settings.mark restores the retention."""
    config = scratch / "store" / "config"
    topics = config / "topics.json"
    topics.write_text(re.sub(rf'("{TOPIC}":{{.*?"perm":)6', r"\g<1>4", topics.read_text(), count=1, flags=re.DOTALL))
    for path in config.glob("broker.properties*"):
        path.unlink()
    cluster = Dev(str(scratch), config=CONFIG + clusters.KEEP_ALL.replace("87600", "87000")).start()
    try:
        with cluster.client() as c:
            table = remoting.java_json(done(c.call(remoting.ALL_TOPICS)).body.decode())["topicConfigTable"]
            assert table[TOPIC]["perm"] == 4
            done(c.call(remoting.CLEAN_UNUSED))  # a broker that doubts its topics rejects it
            settings = done(c.call(remoting.GET_CONFIG)).body.decode().splitlines()
            assert LONGER_RETENTION in settings, "the release's settings.mark is not used"
    finally:
        cluster.stop()
    assert "tenonChecksum" not in (config / "consumerOffset.json").read_text(), "a stale checksum is kept"


def check_table_checksum(scratch):
    """A permission changes while the file keeps its time, as on a failing disk. Only the release's attribute tells."""
    topics = scratch / "store/config/topics.json"
    written = topics.stat()
    topics.write_text(re.sub(rf'("{TOPIC}":{{.*?"perm":)6', r"\g<1>4", topics.read_text(), count=1, flags=re.DOTALL))
    os.utime(topics, ns=(written.st_atime_ns, written.st_mtime_ns))
    cluster = broker(scratch).start()
    try:
        assert "its checksum differs" in cluster.process.text(), "the release's checksum is not used"
        assert cluster.topics()[TOPIC]["perm"] == 6
    finally:
        cluster.stop()


def check_offsets_mark(scratch):
    """Without the release's offsets.mark, a store without offsets would be one that never had any."""
    for path in (scratch / "store" / "config").glob("*onsumerOffset.json*"):
        path.unlink()
    cluster = broker(scratch).start()
    try:
        wait_found(cluster, "table_doubtful", "consumerOffset.json")
    finally:
        cluster.stop()


def noted_cuts(store):
    """What a stopped broker has noted of the places where its log may have lost messages."""
    return re.findall(r'"#cuts [^{]*{([^}]*)}', Path(store, "config", "consumerOffset.json").read_text())


def notes_a_cut(scratch):
    before = noted_cuts(scratch / "store")
    broker(scratch).start().stop()
    return noted_cuts(scratch / "store") != before


def check_timer_digest(scratch):
    """Without its snapshot the timer reads the digest, and says how far that is sound. Garbage is put behind it."""
    digest = scratch / "store/config/timerDigest"
    recorded = digest.read_bytes()
    digest.write_bytes(recorded + bytes(100))
    (scratch / "store/config/timerPending").unlink()
    cluster = broker(scratch).start()
    try:
        with cluster.client() as c:
            wait_for("the scheduled message", lambda: "pending timer" in bodies(c, TOPIC))
        sound = re.findall(r"timerDigest is used only up to byte (\d+)", cluster.process.text())
    finally:
        cluster.stop()
    assert sound == [str(len(recorded))] and digest.read_bytes().startswith(recorded), (
        f"the release's timerDigest is not used: {sound} of {len(recorded)} bytes"
    )


def check_index_mark(scratch):
    """After a crash, only the release's mark in the checkpoint saves the newest index file from being rebuilt."""
    (scratch / "store" / "abort").touch()
    cluster = broker(scratch).start()
    try:
        assert [record.body for record in wait_for_key(cluster, TOPIC, "pending-timer")] == [b"pending timer"]
        assert "index file is rebuilt" not in cluster.process.text(), "the release's mark of the index is not used"
    finally:
        cluster.stop()


def check_source_times(scratch):
    with mirror_source(scratch) as source:
        released_mirror.store_again(source)
        cluster = broker(scratch, source.start()).start()
        try:
            released_mirror.check_source_times(source, released_mirror.Copy(cluster, cluster.namesrv))
        finally:
            cluster.stop()


def check_rebuilt(scratch, written):
    """Without the queues and the files about them, only the release's deletion records tell what is deleted."""
    for name in ("manifest", "queue_origins"):
        (scratch / "store" / name).unlink()
    for queues in (scratch / "store").glob("*consumequeue*"):
        shutil.rmtree(queues)
    cluster = broker(scratch).start()
    try:
        check_retention(cluster, written["retention"])
        check_batches(cluster, written["batches"])
    finally:
        cluster.stop()


def check_take_over(scratch):
    with mirror_source(scratch) as source:
        cluster = broker(scratch, source).start()
        try:
            released_mirror.take_over(released_mirror.Copy(cluster, cluster.namesrv))
        finally:
            cluster.stop()


def check_restored(scratch, location, written):
    """scratch/store was made from the archive alone, and has what had left the log."""
    cluster = Dev(str(scratch), config=CONFIG + toml(released_retention.config(location))).start()
    try:
        topics = (released_retention.LEDGER, released_retention.PRICES)
        wait_equal(
            "the restored topics",
            lambda: {topic: [r.sha[:16] for r in archive_site.read(cluster, topic)[:3]] for topic in topics},
            {topic: [sha for *_, sha in written[topic][:3]] for topic in topics},
        )
    finally:
        cluster.stop()


def check_checkpoints(scratch, printer):
    """A feature that gets no checkpoint reads the log instead, which no client can see. So print_checkpoints.cpp takes
    their place."""
    saved = [
        line.split()
        for line in (scratch / "store/config/serviceProgress").read_text().splitlines()[1:]
        if not line.startswith("#")
    ]
    assert {name for name, *_ in saved} >= {"delay", "pop", "timer", "transactions"}, saved
    kinds = " ".join(f"{name} {len(values)}" for name, _position, _sum, *values in saved)
    without = [f"tenon.feature.{name}" for name in ("delay", "pop", "timer", "transaction")]
    cluster = Dev(
        str(scratch),
        config=(
            f'{CONFIG}[plugins]\nwithout = {without}\n[[feature]]\nplugin = "{printer}"\noptions.kinds = "{kinds}"\n'
        ),
    ).start()
    try:
        restored = clusters.wait_for(
            "the checkpoints", lambda: re.findall("^restored (.*)", cluster.process.text(), re.MULTILINE), 60
        )
        assert [line.split() for line in restored] == saved, f"{restored} instead of {saved}"
    finally:
        cluster.stop()


def check(scratch, written, source):
    """Opens scratch/store: everything is there, and what was pending comes exactly once."""
    cluster = broker(scratch, source).start()
    try:
        with remoting.Client(cluster.broker, 60) as c, remoting.Client(cluster.broker, 60) as producer:

            def arrived():
                return sorted(
                    (topic, body)
                    for topic in (TOPIC, RETRY, DEAD)
                    for body in bodies(c, topic)[len(written["records"][f"{topic} 0"]) :]
                )

            if "retention" in written:
                check_retention(cluster, written["retention"])
                assert_manifest_holds(cluster.process.text())
            found = contents(cluster, c)
            found["records"] = {
                queue: found["records"].get(queue, [])[: len(old)] for queue, old in written["records"].items()
            }
            for name in written.keys() - {"features", "retention", "batches"}:
                assert found[name] == written[name], f"{name}: {found[name]} instead of {written[name]}"
            settings = set(done(c.call(remoting.GET_CONFIG)).body.decode().splitlines())
            assert settings >= {f"{key}={value}" for key, value in CHANGED_SETTINGS.items()}, (
                "the changed settings are lost"
            )
            assert [record.body for record in wait_for_key(cluster, TOPIC, "order-7")] == [b"plain 7"]
            assert [record.body for record in wait_for_key(cluster, TOPIC, "batch-1")] == [b"batch-1"]
            assert collections.Counter(
                record.props["TAGS"] for record in remoting.records(c.pull(TOPIC, 1, 0, 8, "odd").body)
            ) == {"odd": 8}

            heartbeat = {
                "clientID": "127.0.0.1@producer",
                "producerDataSet": [{"groupName": PRODUCERS}],
                "consumerDataSet": [],
            }
            producer.start(remoting.HEARTBEAT, body=json.dumps(heartbeat).encode())
            check_back = next(
                frame for frame in iter(producer.read, None) if frame.code == remoting.CHECK_BACK and not frame.flag & 1
            )
            assert remoting.records(check_back.body)[0].body == b"pending half", (
                "a transaction that had ended is checked"
            )
            end_transaction(
                producer,
                check_back.ext["tranStateTableOffset"],
                check_back.ext["commitLogOffset"],
                "pending-half",
                COMMIT,
            )
            clusters.wait_for("the pending messages", lambda: set(arrived()) >= set(PENDING), 60, 0.1)
            time.sleep(2)  # for what would come a second time
            assert arrived() == sorted(PENDING), arrived()
            assert done(c.send(TOPIC, b"new", 1)).ext["queueOffset"] == str(len(written["records"][f"{TOPIC} 1"]))
        if "features" in written:
            assert "serviceProgress" not in cluster.process.text(), "the features do not take their checkpoints"
            released_features.check(cluster, cluster.namesrv, written["features"])
            released_features.carry_on(cluster, written["features"])
        if "batches" in written:
            check_batches(cluster, written["batches"])
            released_batches.carry_on(cluster)
        if source:
            released_mirror.check(copy := released_mirror.Copy(cluster, cluster.namesrv))
            released_mirror.carry_on(source, copy)
        if "retention" in written:
            released_retention.carry_on(cluster)
    finally:
        cluster.stop()
    assert SQL in Path(cluster.store, "config", "consumerFilter.json").read_text(), "the stored filter is lost"
