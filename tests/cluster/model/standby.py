"""A second cluster that copies the model's. Whatever happens there, it copies all or says that it has stopped."""

from tests.cluster.model.findings import expect, require
from tests.cluster.model.model import QUEUES
from tests.harness import merged, remoting
from tests.harness.mirrored import Site, mirror_of
from tests.harness.workload import name_of

TOPICS = "A,B,Batches,Archived"


class Standby:
    def __init__(self, world):
        self.w, self.is_promoted = world, False
        config = merged(
            mirror_of(world.site.namesrv, timeout="4s"), {"storage": {"options": {"queue_file_bytes": 2000}}}
        )
        self.site = Site(world.site.ctx, config).start()
        self._admit()
        self.order("start", "--topics", TOPICS)

    def _admit(self):
        """The source creates no consumer group on demand, and may lose one with its master."""
        self.w.site.call(remoting.UPDATE_GROUP, body=b'{"groupName":"tenon_mirror"}')

    def close(self):
        for server in (*self.site.nodes, self.site.namesrv):
            server.kill()

    def order(self, *args):
        def succeeds():
            self.w.site.master()
            done = self.site.tool("mirror", *args, "--wait", "0s")
            expect(done.returncode == 0, "mirror-refuses", f"{args}: {done.stderr}")

        self.w.site.persist(succeeds)

    def restart(self):
        self.site.kill()
        self.site.start()

    def promote(self):
        self.order("promote", "--force")
        self.is_promoted = True

    def check(self, read):
        """read(client, topic, queue) gives {offset: record}."""
        self._admit()
        for topic in sorted(self.w.model.topics.keys() & set(TOPICS.split(","))):
            self.w.site.persist(lambda topic=topic: self._check(read, topic))

    def _check(self, read, topic):
        row = self.site.row(topic)
        if row.get("state") == "diverged":
            require(self.w.has_lost_messages, "mirror-stopped", f"{topic} has lost nothing, but {row}")
            self.order("restart", topic)
        expect(row.get("lag") == 0 and not row["stopped"], "mirror-behind", f"{topic} is {row}")
        with self.w.site.master().client() as source, self.site.master.client() as copy:
            for queue in range(QUEUES):
                theirs, ours = ({at: name_of(r) for at, r in read(c, topic, queue).items()} for c in (source, copy))
                where = f"{topic}/{queue} has {theirs}, and its copy {ours}"
                if not self.is_promoted:
                    expect(theirs.items() <= ours.items(), "mirror-lost", where)
                    continue
                expect(set(theirs.values()) <= set(ours.values()), "mirror-lost", where)
                doubled = [n for n in theirs.values() if [*ours.values()].count(n) > [*theirs.values()].count(n)]
                doubled = [name for name in doubled if not self.w.model.messages[name].waits]
                require(not doubled or self.w.has_lost_messages, "mirror-doubled", where)
