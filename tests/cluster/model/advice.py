"""The operator reads each node's findings, and does what they advise first. No advice excuses a loss."""

import collections
import contextlib
import re

from tests.cluster.model import roles
from tests.cluster.model.consumers import read
from tests.cluster.model.findings import NotYet, expect, require
from tests.cluster.model.model import COMPACTED, PARENT
from tests.cluster.model.nodes import KEPT_HOURS
from tests.harness import GONE, tool
from tests.harness.pair import states
from tests.harness.workload import name_of


class Adviser:
    def __init__(self, world):
        self.w, self.site, self.model = world, world.site, world.model
        self.cut_from = collections.defaultdict(set)  # node: the messages in its directory diverged/
        self.actions = {
            r"accept-tables": lambda *_: self.site.master().order("accept-tables"),
            r"demote": self._demote,
            r"make it the master|let another member lead": self._let_another_lead,
            r"broker truncate": self._truncate,
            r"empty store": self._empty,
            r"start (the|a|all|that replica)\b|bring back|can be reached": lambda *_: self.site.bring_back(),
            r"synchronise the clocks": self._set_clocks,
            r"make it the same": self._make_same,
            r"upgrade": lambda *_: self.w.upgrade(),
            r"archive|location": lambda *_: self.site.set_archive(down=False),
            r"^wait": lambda *_: None,
        }

    def follow(self):
        """Advice that cannot be followed now is tried again, as long as its finding lasts."""
        for node in self.site.running():
            with contextlib.suppress(NotYet, *GONE):
                for finding in node.status().get("findings", ()):
                    self._follow(node, finding)

    def _follow(self, node, finding):
        first = re.split(r";|, or ", finding["remedy"])[0]
        matches = {m.start(): act for words, act in self.actions.items() if (m := re.search(words, first))}
        require(matches or finding["severity"] != "critical", "advice", f"the operator cannot act on {node}: {finding}")
        if matches:
            self.w.followed.append(f"{finding['id']} on {node}")
            self.site.call_off_interruption()
            matches[min(matches)](node, finding)

    def _only_on(self, node):
        """The messages that the master has lost and this node has."""
        return {name for name in self.model.lost if node.has(self.model.messages[name].mark)}

    def _demote(self, node, finding):
        require(self.w.losses.was_forced, "two-masters", f"nothing was forced, but on {node}: {finding['cause']}")
        if node is not self.site.head:
            node.order("demote", "--force")

    def _let_another_lead(self, node, finding):
        self.site.bring_back()
        if self.site.is_pair and node is self.site.head and not self.w.losses.strays - self._following():
            roles.lead(self.w, self.site.others(node)[0])

    def _following(self):
        return {node for node in self.site.members if states(node) == ["in-sync"]}

    def _empty(self, node, finding):
        names = sorted(self._only_on(node))
        require(not names, "advice", f"{node} has the only copy of {names}, and is told: {finding['remedy']}")
        node.wipe()
        node.start()
        self.w.gather()

    def _truncate(self, node, finding):
        self.site.set_archive(down=False)
        master, names = self.site.master(), self._only_on(node)
        node.order("truncate")
        self.cut_from[node] |= names
        if "store resend" not in finding["remedy"]:
            require(not names, "advice", f"{node} had the only copy of {sorted(names)}: {finding['remedy']}")
            return
        done = tool("store", "resend", node.store, "--broker", node.address)
        self.w.losses.adopt_returned_topics(master)
        cut = [m for m in self.model.messages.values() if m.name in self.cut_from[node] & self.model.lost]
        for topic in self.model.topics.keys() & {message.topic for message in cut}:
            messages = [message for message in cut if message.topic == topic]
            owed = {m.name for m in messages if m.name in names and self._can_return(m)}
            self.site.eventually(lambda: self._find_again(master, messages, owed, done.stdout + done.stderr))

    def _can_return(self, message):
        """The command rejects the others, and their file stays."""
        life = self.model.topics[message.topic]
        if message.topic == COMPACTED or (message.topic == PARENT and not self.w.has_lite_topics()):
            return False
        return message.name in life.lost and message.queue < life.width and life.retention != "short"

    def _find_again(self, master, messages, owed, output):
        topic = messages[0].topic
        master.wait_dispatched()
        with master.client() as c:
            queues = range(self.model.topics[topic].width)
            records = {name_of(record): record for queue in queues for record in read(c, topic, queue).values()}
        missing = [m.name for m in messages if m.name in owed and not m.waits and m.name not in records]
        expect(not missing, "lost", f"{missing} are not sent again: {output}")
        for message in messages:
            queue = self.model.queue_of(message)
            if message.name in owed and message.name.endswith(("delayed", "scheduled")):
                self.model.sent_again(message, master.mark_end())
                queue.due.add(message.name)
            elif not message.waits and (record := records.get(message.name)):
                self.model.sent_again(message, master.mark_record(record.physical))
                queue.placed[record.offset] = message.name
            elif message.waits and (message.half_offset is None or message.outcome == "commit"):
                self.model.sent_again(message, None)
                queue.possible.add(message.name)

    def _set_clocks(self, node, finding):
        for member in self.site.members:
            member.set_clock("right")

    def _make_same(self, node, finding):
        if finding["id"] == "retention_differs":
            self.site.keep_log(KEPT_HOURS)
        elif (flush := self.site.head.options.get("flush", "sync")) != node.options.get("flush", "sync"):
            self.w.restart(node, lambda: node.options.update(flush=flush))
