"""Registers, selects and runs the named tests; one line each and a closing line."""
import collections
import concurrent.futures
import itertools
import os
import random
import shutil
import sys
import tempfile
import threading
import time
import traceback

from tests.harness import clients, cluster, record

Case = collections.namedtuple("Case", "name function java_too needs alone waits full")
CASES = []
COMMAND_LINE = " ".join(sys.orig_argv[1:])
FULL = os.environ.get("TENON_FULL") == "1"


def seed_of_run():
    """Fixed, fresh with TENON_FULL=1, or what TENON_SEED names."""
    return int(os.environ.get("TENON_SEED", random.SystemRandom().randrange(1 << 30) if FULL else 1))


def case(name, java_too=False, needs=(), alone=False, waits=False, full=False):
    """A test. java_too: also meaningful against the Java broker (--against java). needs: clients or 'java'.
    alone: measures times or memory, so nothing runs beside it; the others mostly wait and run several at a time.
    waits: sleeps for a minute or more, so it starts first and takes none of the --jobs.
    full: slow, or a repetition with another Java version; runs with TENON_FULL=1 or when it is asked for by name."""
    def register(function):
        CASES.append(Case(name, function, java_too, needs, alone, waits, full))
        return function
    return register


class Context:
    """What one test gets: a folder, clusters that are stopped afterwards, and sub-results."""

    def __init__(self, runner, name, folder):
        self.runner, self.name, self.folder, self.cleanup, self.count = runner, name, folder, [], itertools.count(1)
        os.makedirs(folder, exist_ok=True)

    def temp(self, name):
        path = os.path.join(self.folder, f"{next(self.count)}-{name}")
        os.makedirs(path)
        return path

    def shared(self):
        """The cluster that all undisturbing tests use together."""
        self.runner.sharers.add(self.name)
        return self.runner.shared_cluster()

    def fresh(self, **kw):
        c = self.runner.new_cluster(self.temp("cluster"), **kw).start()
        self.cleanup.append(c)
        return c

    def keep(self, thing):
        """thing.stop() or, for client programs, thing.kill() when the test is over."""
        self.cleanup.append(thing)
        return thing

    def client(self, name, action, namesrv, **options):
        return self.keep(clients.Run(name, action, self.temp(name), namesrv, **options))

    def produce(self, name, namesrv, messages, **options):
        run = self.client(name, "produce", namesrv, messages=clients.write_messages(self.folder, messages), **options)
        code = run.wait()
        assert code == 0 and len(run.acknowledged()) == len(messages), f"{name} produce: exit {code}, {len(run.acknowledged())} of {len(messages)} acknowledged; {run.describe()}"
        return run

    def sub(self, name, complaints, seconds=0):
        """A result of its own inside this test."""
        self.runner.result(f"{self.name}/{name}", "FAIL" if complaints else "PASS", seconds, "; ".join(complaints[:5]) if complaints else "")

    def close(self):
        for thing in reversed(self.cleanup):
            try:
                thing.kill() if isinstance(thing, clients.Run) else thing.stop()
            except Exception as e:  # a server that does not stop cleanly is a failure of its own
                self.runner.result(self.name + "/stop", "FAIL", 0, str(e))


class Runner:
    def __init__(self, against, selected, keep, no_skip, jobs, reports=dict):
        """reports: returns what sanitizers have reported so far."""
        self.against, self.selected, self.keep, self.no_skip, self.jobs = against, selected, keep, no_skip, jobs
        self.root = tempfile.mkdtemp(prefix="tenon-interop-")
        self.lock, self.shared, self.counts = threading.Lock(), None, collections.Counter()
        self.failures = []
        self.reports, self.kept, self.sharers, self.outcomes = reports, record.kept(), set(), {}

    def new_cluster(self, folder, **kw):
        return cluster.Java(folder, **kw) if self.against == "java" else cluster.Tenon(folder, **kw)

    def shared_cluster(self):
        with self.lock:
            if self.shared is None:
                self.shared = self.new_cluster(os.path.join(self.root, "shared"))
                self.shared.start()
            return self.shared

    def result(self, name, outcome, seconds, text=""):
        if outcome == "SKIP" and self.no_skip:
            outcome, text = "FAIL", "skipped, but nothing may be skipped: " + text
        with self.lock:
            self.counts[outcome] += 1
            self.outcomes.setdefault(name, set()).add(outcome)
            if outcome == "FAIL":
                self.failures.append(f"{name}: {text}")
                record.note_failure()
            print(f"{outcome} {name} {seconds:.1f} s" + (f": {text}" if text else ""), flush=True)

    def remember(self, name):
        """Records a case that has passed with all its parts. A sanitizer's report may be that of any case that has not ended before it."""
        with self.lock:
            passed = all(seen == {"PASS"} for part, seen in self.outcomes.items() if f"{part}/".startswith(f"{name}/"))
        if passed and not self.reports():
            record.add(f"{COMMAND_LINE}: {name}")

    def run_case(self, c):
        if f"{COMMAND_LINE}: {c.name}" in self.kept:
            return self.result(c.name, "KEPT", 0)
        t0 = time.monotonic()
        ctx = Context(self, c.name, os.path.join(self.root, c.name.replace("/", "_")))
        try:
            for need in c.needs:
                if need in clients.NAMES:
                    clients.command(need)
                elif need == "java" and not shutil.which("java"):
                    raise clients.Missing("java is not installed (tests/install_packages.sh interop)")
            text = c.function(ctx)
            outcome, text = "PASS", text or ""
        except clients.Missing as e:
            outcome, text = "SKIP", str(e)
        except AssertionError as e:
            frame = traceback.extract_tb(e.__traceback__)[-1]
            outcome, text = "FAIL", f"{str(e) or 'assertion'} ({os.path.basename(frame.filename)}:{frame.lineno} {frame.line})"
        except Exception as e:
            frames = traceback.extract_tb(e.__traceback__)
            frame = next((f for f in reversed(frames) if f.filename.startswith(cluster.ROOT)), frames[-1])
            outcome, text = "FAIL", f"{type(e).__name__}: {e} ({os.path.basename(frame.filename)}:{frame.lineno} {frame.line})"
        ctx.close()
        self.result(c.name, outcome, time.monotonic() - t0, text)
        if c.name not in self.sharers:  # those wait until the shared cluster has stopped cleanly
            self.remember(c.name)
        if not self.keep:
            cluster.remove(ctx.folder)

    def run(self):
        t0 = time.monotonic()
        chosen = [c for c in CASES if (any(s in c.name for s in self.selected) if self.selected else FULL or not c.full) and (self.against == "tenon" or c.java_too)]
        try:
            with concurrent.futures.ThreadPoolExecutor(self.jobs) as pool, concurrent.futures.ThreadPoolExecutor(self.jobs) as waiting:
                for done in [(waiting if c.waits else pool).submit(self.run_case, c) for c in chosen if not c.alone]:
                    done.result()
            for c in chosen:
                if c.alone:
                    self.run_case(c)
        finally:
            if self.shared:
                try:
                    self.shared.stop()
                    for name in self.sharers.intersection(self.outcomes):
                        self.remember(name)
                except Exception as e:
                    self.result("shared cluster/stop", "FAIL", 0, str(e))
            if self.keep:
                print(f"folders kept in {self.root}")
            else:
                cluster.remove(self.root)
        print(f"interop took {time.monotonic() - t0:.0f} s against {self.against}")
        if self.failures:
            print("failed:\n  " + "\n  ".join(self.failures))
        n = self.counts
        print(f"{n['PASS'] + n['KEPT']} passed, {n['FAIL']} failed, {n['SKIP']} skipped", flush=True)
        return 1 if n["FAIL"] or not sum(n.values()) else 0
