"""One request of the differential test, in one variation, and what came of it."""

import fnmatch
import itertools
import json
import re

from tests.harness import cluster, remoting
from tests.integration.wire.exchange import document, messages
from tests.integration.wire.replay import Connection
from tests.integration.wire.variations import Request, variations

# Members whose own members are named by data.
MAPS = re.compile(r".*(Table|Map|Addrs|Offsets|attributes|Meta|\.data|(consumeStatsList|consumerTable|ModeMap)\.#)")
KINDS = {bool: "boolean", int: "number", float: "number", str: "text", list: "list", dict: "object"}
# What a client responds to the broker's requests.
CLIENT_BODIES = {
    221: b'{"messageQueueTable":{{"brokerName":"broker-a","queueId":1,"topic":"Read"}:2}}',
    307: b'{"properties":{"k":"v"}}',
    309: b'{"consumeResult":"CR_SUCCESS"}',
}
numbers = itertools.count(1000)


class Refused(Exception):
    pass


def walk(path, value):
    if value is not None:
        yield path, value
    if isinstance(value, dict):
        for name, inner in value.items():
            is_data = MAPS.fullmatch(path) or name.lstrip("-").isdigit()
            yield from walk(f"{path}.{'#' if is_data else name.split('/')[0]}", inner)  # a name may end with a folder
    elif isinstance(value, list):
        for inner in value:
            yield from walk(path + ".#", inner)


def contents(frame):
    """(path, value) of all that a frame holds. # stands for any key of a map and any place in a list."""
    yield from (("ext." + name, value) for name, value in frame.ext.items())
    yield from walk("body", document(frame.body))
    yield from (("message", record.stored_body.decode()) for record in messages(frame.body) or [])


def values(frame, *patterns):
    """Those at these paths, without the zeros with which Java responds about what it does not know."""
    found = [(path, v) for path, v in contents(frame) if any(fnmatch.fnmatchcase(path, p) for p in patterns)]
    return sorted(f"{path.rstrip('.#').split('.')[-1]}={v}" for path, v in found if v not in (0, "0", -1, "-1", ""))


class Trial:
    """What a probe gets. `name` is its own, for a topic, a group or a key."""

    def __init__(self, site, label):
        self.site, self.label, self.name = site, label, f"Own{next(numbers)}"
        self.connections, self.labels, self.members, self.told = {}, [], set(), []

    def anonymous(self, text):
        return text.replace(self.name, "Own")

    def _exchange(self, request, namesrv, seconds):
        if namesrv not in self.connections:
            self.connections[namesrv] = Connection(self.site.namesrv_port if namesrv else self.site.broker_port)
        c, opaque = self.connections[namesrv], next(numbers)

        def response():
            while c.requests:
                self.told.append(told := c.requests.pop(0))
                if not told.oneway:
                    c.send(remoting.frame(0, None, CLIENT_BODIES.get(told.code, b""), told.opaque, flag=1))
            return c.answers.pop(opaque, None) or c.answers.pop(0, None)  # 0: the server has not read the opaque

        c.send(request.frame(opaque, self.site.account))
        return c.until(response, seconds)

    def call(self, code, body=b"", namesrv=False, **fields):
        """An ordinary request, which prepares or observes."""
        response = self._exchange(Request(code, fields, body), namesrv, cluster.PATIENCE)
        assert response, f"no response to request {code}"
        return response

    def must(self, code, body=b"", **fields):
        response = self.call(code, body, **fields)
        assert response.code == 0, (code, response.code, response.remark)
        return response

    def ask(self, code, body=b"", namesrv=False, **fields):
        """The request under test. The probe ends here unless it succeeds."""
        for label, request in variations(Request(code, fields, body)):
            self.labels.append(self.anonymous(label))
            if self.labels[-1] == self.label:
                chosen = request
        response = self._exchange(chosen, namesrv, self.site.patience)
        if response is None or response.code != 0:
            raise Refused(f"refused with {response.code}: {response.remark}" if response else "refused in silence")
        # A notice about a group's members may come at any time.
        for prefix, frame in [("", response), *(("told.", f) for f in self.told if f.code != 40)]:
            self.members |= {self.anonymous(f"{prefix}{path}:{KINDS[type(v)]}") for path, v in contents(frame)}
        return response

    def run(self, probe, code):
        """The effect as text, or why there is none."""
        try:
            effect = probe(self, code)
            return self.anonymous(json.dumps(effect, sort_keys=True)).replace('"', "") if effect else "no effect"
        except Refused as refusal:
            return str(refusal)
        finally:
            for c in self.connections.values():
                c.close()
