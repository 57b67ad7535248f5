"""Name servers and brokers as processes on loopback."""

import argparse
import atexit
import functools
import json
import os
import resource
import signal
import subprocess
import tempfile

from tests.harness import cluster, remoting, runner, sanitizers

case = runner.case
free_port = cluster.free_port

FULL = os.environ.get("TENON_FULL") == "1"
HANG = 90  # seconds after which something that should have happened is taken for a hang
GONE = (OSError, remoting.Closed)  # what a call to a dead or unreachable server raises
arguments = argparse.Namespace(minutes=0, late=False)


def wait_for(what, condition, seconds=HANG, every=0.05):
    """The first true result of condition; a server that cannot be reached counts as false."""

    def attempt():
        try:
            return condition()
        except GONE:
            return None

    return cluster.wait_for(what, attempt, seconds, every)


def toml(tables, prefix=""):
    """Nested dictionaries as TOML; a list of dictionaries is an array of tables."""
    arrays = {k: v for k, v in tables.items() if isinstance(v, list) and v and isinstance(v[0], dict)}
    plain = "".join(
        f"{k} = {json.dumps(v)}\n" for k, v in tables.items() if not isinstance(v, dict) and k not in arrays
    )
    plain += "".join(f"[[{prefix}{k}]]\n{toml(table, f'{prefix}{k}.')}" for k, v in arrays.items() for table in v)
    return plain + "".join(
        f"[{prefix}{k}]\n{toml(v, f'{prefix}{k}.')}" for k, v in tables.items() if isinstance(v, dict)
    )


def merged(base, over):
    out = dict(base)
    for key, value in over.items():
        out[key] = merged(out[key], value) if isinstance(value, dict) and isinstance(out.get(key), dict) else value
    return out


def tool(*args, seconds=HANG):
    """Runs `tenon`; the result has returncode, stdout and stderr."""
    return subprocess.run(
        [os.path.join(cluster.BIN, "tenon"), *map(str, args)],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=seconds,
        check=False,
    )


@functools.cache
def shim(source):
    """The library to preload that is built from this file. It lasts as long as the program."""
    folder = tempfile.mkdtemp(prefix="tenon-shim-")
    atexit.register(cluster.remove, folder)
    library = os.path.join(folder, "shim.so")
    subprocess.run(
        ["cc", "-shared", "-fPIC", os.path.join(os.path.dirname(__file__), "shims", source), "-o", library], check=True
    )
    return library


class Server(cluster.Restartable):
    """A server that belongs to a case. It is stopped when the case ends."""

    patience = HANG

    def __init__(self, ctx, label, port):
        self.folder, self.port, self.address = ctx.temp(label), port, f"127.0.0.1:{port}"
        self.env, self.logged_before = {}, 0
        self.log_path = os.path.join(self.folder, "output.log")
        ctx.keep(self)

    def serves(self):
        return cluster.listening(self.address)

    def start(self):
        self.logged_before = os.path.getsize(self.log_path) if os.path.exists(self.log_path) else 0
        return super().start()

    def environment(self):
        env = dict(os.environ, **self.defaults(), **self.env)
        if arguments.late:
            env["LD_PRELOAD"] = f"{env.get('LD_PRELOAD', '')} {shim('late_shim.c')}"
        return env

    def defaults(self):
        """Settings as environment variables, which an older release ignores if it lacks them."""
        return {}

    def stop(self):
        if self.process:
            self.thaw()
        super().stop()

    def exit_code(self):
        """Waits for a process that is to end by itself."""
        code = self.process.process.wait(HANG)
        self.kill()
        return code

    def freeze(self):
        self.process.process.send_signal(signal.SIGSTOP)
        wait_for("the process stops", lambda: {state for *_, state in cluster.threads(self.pid)} == {"T"}, every=0.005)

    def thaw(self):
        self.process.process.send_signal(signal.SIGCONT)

    def limit_memory(self, limit):
        """In bytes of data. A sanitizer needs far more address space, so there a case runs without the limit."""
        if not sanitizers.runtime():
            resource.prlimit(self.pid, resource.RLIMIT_DATA, (limit, limit))

    def output(self, begin=0):
        """What all its processes have logged so far. A line that must be there needs wait_logged."""
        if process := self.process:
            process.drain_log()
        with open(self.log_path, "rb") as f:
            f.seek(begin)
            return f.read().decode(errors="replace")

    def wait_logged(self, *parts, count=1, begin=0):
        """Waits for count lines that each have all these parts, and returns all such lines. A server may log an event
        after it shows in a response, a status or a metric."""

        def enough():
            lines = [line for line in self.output(begin).split("\n")[:-1] if all(part in line for part in parts)]
            return len(lines) >= count and lines

        return wait_for(f"{self.address} logs {count} line(s) with {parts}", enough)

    def client(self, timeout=HANG):
        return remoting.Client(self.address, timeout)

    def call(self, code, fields=None, body=b"", timeout=HANG):
        with self.client(timeout) as c:
            return c.call(code, fields, body)


class NameServer(Server):
    def __init__(self, ctx):
        super().__init__(ctx, "namesrv", free_port())

    def argv(self):
        return cluster.namesrv_argv(self.folder, self.port)

    def brokers(self, name="broker-a"):
        """{broker id: address}"""
        table = remoting.java_json(self.call(remoting.CLUSTER_INFO).body.decode())["brokerAddrTable"]
        return {int(i): address for i, address in table.get(name, {}).get("brokerAddrs", {}).items()}


class Broker(Server):
    """tenon-broker with small files. config is its TOML as nested dictionaries and may be changed before any start.
    Its replication plug-in listens on port + 1."""

    lingers = False  # whether a stop waits for connected producers, as it does by default

    def __init__(self, ctx, namesrv, broker_id=0, plugin=None, options=None, config=None, port=None):
        super().__init__(ctx, f"broker-{broker_id}", port or free_port())
        self.peer_address = f"127.0.0.1:{self.port + 1}"
        base = {
            "broker": {
                "name": "broker-a",
                "id": broker_id,
                "listen_host": "127.0.0.1",
                "broker_ip1": "127.0.0.1",
                "port": self.port,
                "namesrv": [getattr(namesrv, "address", namesrv)] if namesrv else [],
                "store_root": os.path.join(self.folder, "store"),
            },
            # A loaded machine is no reason to reject a request.
            "send": {"message_max_bytes": "128KiB", "page_cache_busy_ms": 60000},
            "threads": {"io_threads": 1, "worker_threads": 2, "fast_failure": False},
            "retention": {
                "file_reserved_hours": 87600,
                "clean_forcibly": False,
                "disk_clean_pct": 100,
                "disk_force_pct": 100,
                "disk_full_pct": 100,
            },
            "storage": {
                "plugin": "tenon.store.file",
                "options": {
                    "commitlog_file": "256KiB",
                    "queue_file_bytes": 20000,
                    "index_slots": 1000,
                    "index_items": 20000,
                },
            },
        }
        if plugin:
            base["replication"] = {"plugin": plugin, "options": dict(options or {})}
        self.config = merged(base, config or {})

    @property
    def store(self):
        return self.config["broker"]["store_root"]

    def argv(self):
        return cluster.configured_broker(self.folder, toml(self.config))

    def defaults(self):
        return {} if self.lingers or "replication" not in self.config else {"TENON_FORWARDING__LINGER_MS": "0"}

    def serves(self):
        """Its ports are open earlier, before it knows its role."""
        return "serving: broker" in self.output(self.logged_before)

    def status(self, timeout=HANG):
        """What `tenon broker status --json` prints."""
        a = self.call(remoting.STATUS, timeout=timeout)
        if a.code == 2 and "[OVERLOAD]" in a.remark:
            raise remoting.Closed(a.remark)  # it is stopping, and its workers take nothing more
        assert a.code == 0, (a.code, a.remark)
        return json.loads(a.body)

    def end(self):
        return int(self.runtime()["commitLogMaxOffset"])

    def durable_end(self):
        """The files have the log up to here. What lies behind it may still be in memory."""
        return self.status()["log"]["durable"]

    def runtime(self):
        return json.loads(self.call(remoting.RUNTIME_INFO).body)["table"]

    def wait_dispatched(self, end=None):
        """Until the queues show the log up to end, or all that it has now. Under Raft and on a replica they follow the
        acknowledgement."""
        end = self.end() if end is None else end

        def reached():
            a = self.call(remoting.RUNTIME_INFO)  # a replica rejects it until it has the accounts
            table = json.loads(a.body)["table"] if a.code == 0 else None
            return table and int(table["commitLogMaxOffset"]) - int(table["dispatchBehindBytes"]) >= end

        wait_for(f"{self.address} dispatches its log up to {end}", reached)

    def tool(self, verb, *args):
        """`tenon broker VERB` for this broker."""
        return tool("broker", verb, "--broker", self.address, *args)

    def create_topic(self, topic, queues=4):
        a = verdict(self, remoting.UPDATE_TOPIC, topic_fields(topic, queues))
        assert a.code == 0, (a.code, a.remark)

    def topics(self):
        return remoting.java_json(self.call(remoting.ALL_TOPICS).body.decode())["topicConfigTable"]


def verdict(broker, code, fields=None, body=b""):
    """The response to a change that may be repeated. Under Raft a broker waits put_timeout for the disks, and then
    leaves the outcome open."""

    def decided():
        a = broker.call(code, fields, body)
        return "not committed in time" not in (a.remark or "") and a

    return cluster.wait_for(f"a verdict on request {code}", decided, HANG)


def topic_fields(topic, queues=4):
    return {
        "topic": topic,
        "defaultTopic": "TBW102",
        "readQueueNums": queues,
        "writeQueueNums": queues,
        "perm": 6,
        "topicFilterType": "SINGLE_TAG",
        "topicSysFlag": 0,
        "order": "false",
    }
