"""The ways in which another implementation of the protocol writes the same request."""

import copy
import dataclasses
import json
import re
import struct

from tests.harness import guarded, remoting

ORDINARY = "ordinary"
VERSION = 475  # of a 5.x client
ORDINALS = {
    "CONSUME_ACTIVELY": 0,
    "BROADCASTING": 0,
    "CLUSTERING": 1,
    "CONSUME_FROM_FIRST_OFFSET": 4,
    "MULTI_TAG": 1,
    "POP": 1,
    "EXPONENTIAL": 0,
    "PARTIAL_ADD": 0,
    "OFFSET": 1,
}


class Table(dict):
    """A JSON object whose keys are data, which no client spells otherwise."""


@dataclasses.dataclass
class Batch:
    messages: list  # (body, properties)
    size_error: int = 0
    magic_and_crc: int = 0

    def __bytes__(self):
        out = b""
        for body, properties in self.messages:
            text = remoting.properties(properties).encode()
            size = 22 + len(body) + len(text) + self.size_error
            out += struct.pack(">iqii", size, self.magic_and_crc, 0, len(body))
            out += body + struct.pack(">h", len(text)) + text
        return out


def as_text(value):
    return value if isinstance(value, str) else json.dumps(value)


@dataclasses.dataclass
class Request:
    code: int
    fields: dict
    body: object = b""  # bytes, a Batch, or a dictionary for JSON
    binary: bool = False
    write_field: object = as_text
    write_header: object = json.dumps

    def frame(self, opaque, account=None):
        body = json.dumps(self.body).encode() if isinstance(self.body, dict) else bytes(self.body)
        fields = Table({name: self.write_field(value) for name, value in self.fields.items()})
        if account:
            fields = Table(guarded.signed(account, rewritten(fields, leaf=as_text), body), **fields)
        if self.binary:
            return remoting.frame(self.code, fields, body, opaque, version=VERSION, binary=True)
        members = dict(code=self.code, extFields=fields, flag=0, language="JAVA", opaque=opaque, version=VERSION)
        header = self.write_header(members).encode()
        return struct.pack(">iI", 4 + len(header) + len(body), len(header)) + header + body


def rewritten(value, name=lambda n: n, leaf=lambda v: v):
    if isinstance(value, dict):
        return {k if isinstance(value, Table) else name(k): rewritten(v, name, leaf) for k, v in value.items()}
    return [rewritten(v, name, leaf) for v in value] if isinstance(value, list) else leaf(value)


def capital(name):
    return name[0].upper() + name[1:]


SPELLINGS = {
    "capitals": capital,
    "lower case": str.lower,
    "underscores": lambda name: re.sub("([A-Z]+)", r"_\1", name).lower(),
}
VALUES = {
    "numbers as text": lambda v: str(v) if type(v) is int else v,
    "numbers with a point": lambda v: float(v) if type(v) is int else v,
    "booleans as text": lambda v: str(v) if type(v) is bool else v,
    "booleans as numbers": lambda v: int(v) if type(v) is bool else v,
    "enums as ordinals": lambda v: ORDINALS.get(v, v),
    "enums in lower case": lambda v: v.lower() if v in ORDINALS else v,
}
HEADERS = {
    "capitals": lambda h: rewritten(h, capital),
    "underscores": lambda h: rewritten(h, SPELLINGS["underscores"]),
    "numbers as text": lambda h: rewritten(h, leaf=as_text),
    "the fewest members": lambda h: {name: h[name] for name in ("opaque", "extFields", "code")},
    "nulls": lambda h: {**h, "remark": None, "language": None, "flag": None},
    "empty texts": lambda h: {**h, "remark": "", "language": "", "flag": ""},
    "an unknown language": lambda h: {**h, "language": "Lua"},
    "an unknown member": lambda h: {**h, "more": [{}]},
}


def places(value, path=()):
    """(path, value) of each member of a JSON body."""
    if isinstance(value, (dict, list)):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            if type(value) is dict:
                yield (*path, key), inner
            yield from places(inner, (*path, key))


def changed(tree, path, *value):
    """A copy with this value at the path, or without the member."""
    at = tree = copy.deepcopy(tree)
    for key in path[:-1]:
        at = at[key]
    if value:
        at[path[-1]] = value[0]
    else:
        del at[path[-1]]
    return tree


def of_fields(code, fields):
    if code < 1 << 15:
        yield "binary header", {"binary": True}
    yield "an unknown field", {"fields": {**fields, "more": "1"}}
    if fields:
        yield "fields with capitals", {"fields": rewritten(fields, capital)}
    if any(isinstance(v, int) for v in fields.values()):
        yield "fields without quotes", {"write_field": lambda v: v}
        yield "fields with +1 and True", {"write_field": lambda v: f"{v:+}" if type(v) is int else str(v)}
    for name in fields:
        yield f"no {name}", {"fields": changed(fields, [name])}
        if not name.endswith("Addr"):  # a server might connect to it
            yield f"empty {name}", {"fields": {**fields, name: ""}}
            yield f"wrong {name}", {"fields": {**fields, name: f"?{code}"}}


def of_json(body):
    yield "body with an unknown member", {**body, "more": [{}]}
    for label, spelling in SPELLINGS.items():
        yield f"body with {label}", rewritten(body, spelling)
    for label, leaf in VALUES.items():
        if json.dumps(other := rewritten(body, leaf=leaf)) != json.dumps(body):
            yield f"body with {label}", other
    for path, value in places(body):
        label = ".".join(key for key in path if isinstance(key, str))
        yield f"no body.{label}", changed(body, path)
        yield f"null body.{label}", changed(body, path, None)
        if not isinstance(value, (dict, list)):
            yield f"empty body.{label}", changed(body, path, "")


def variations(request):
    """(label, request), the ordinary one first."""
    yield ORDINARY, request
    for label, change in of_fields(request.code, request.fields):
        yield label, dataclasses.replace(request, **change)
    if request.code in (remoting.SEND, remoting.ROUTE):  # all codes share the decoder of headers
        for label, header in HEADERS.items():
            yield (
                f"header with {label}",
                dataclasses.replace(request, write_header=lambda h, f=header: json.dumps(f(h), separators=(",", ":"))),
            )
    if isinstance(request.body, dict):
        for label, body in of_json(request.body):
            yield label, dataclasses.replace(request, body=body)
    elif isinstance(request.body, Batch):
        for error in (-4, 4, -1000):
            yield f"sizes off by {error}", dataclasses.replace(request, body=Batch(request.body.messages, error))
        yield "wrong magic and CRC", dataclasses.replace(request, body=Batch(request.body.messages, 0, -1))
