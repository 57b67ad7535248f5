"""A broker or name server with interceptors, and clients that sign."""

import base64
import hashlib
import hmac
import json
import os
import socket
import struct
from pathlib import Path

from tests.harness import remoting, servers
from tests.harness.remoting import done
from tests.harness.servers import topic_fields

REFUSAL = "org.apache.rocketmq.acl.common.AclException: "
ADMIN, APP, OTHER, WIDE = (
    ("admin-key", "admin-secret"),
    ("app-key", "app-secret"),
    ("other-key", "other-secret"),
    ("wide-key", "wide-secret"),
)
NO_PERMISSION = 16
ACCOUNTS = """accounts:
- accessKey: admin-key
  secretKey: admin-secret
  admin: true
- accessKey: app-key
  secretKey: app-secret
  topicPerms: [Orders=PUB|SUB, "%LMQ%orders=PUB|SUB"]
  groupPerms: [billing=SUB]
- accessKey: other-key
  secretKey: other-secret
  topicPerms: [Other=PUB|SUB]
  groupPerms: [others=SUB]
- accessKey: wide-key
  secretKey: wide-secret
  defaultTopicPerm: PUB|SUB
  defaultGroupPerm: SUB
  topicPerms: [Orders=DENY]
  groupPerms: [billing=DENY]
"""


def signed(account, fields, body=b""):
    fields = {**{k: str(v) for k, v in (fields or {}).items()}, "AccessKey": account[0]}
    content = "".join(fields[k] for k in sorted(fields)).encode() + body
    return {**fields, "Signature": base64.b64encode(hmac.digest(account[1].encode(), content, hashlib.sha1)).decode()}


def text_signature(account, text):
    """As a gRPC client signs its date."""
    return hmac.digest(account[1].encode(), text.encode(), hashlib.sha1).hex().upper()


def user_request(code, name, **members):
    """(code, fields, body)"""
    return code, {"username": name}, json.dumps({"username": name, **members}).encode()


def entry(resource, actions, decision="Allow", sources=()):
    return {"resource": resource, "actions": actions.split(","), "sourceIps": list(sources), "decision": decision}


def acl_request(code, name, *entries, policy=None):
    """(code, fields, body)"""
    return (
        code,
        {"subject": f"User:{name}"},
        json.dumps({"subject": f"User:{name}", "policies": [{"policyType": policy, "entries": entries}]}).encode(),
    )


def add_user(server, name, *entries):
    """Returns the account."""
    done(server.ask(ADMIN, *user_request(remoting.CREATE_USER, name, password="the-secret")))
    if entries:
        done(server.ask(ADMIN, *acl_request(remoting.CREATE_ACL, name, *entries)))
    return name, "the-secret"


class Caller(remoting.Client):
    """Signs with account, unless that is None. source: another loopback address to connect from."""

    def __init__(self, port, account=None, binary=False, source=None, tls=None):
        super().__init__(f"127.0.0.1:{port}", servers.HANG, binary, tls)
        self.account = account
        if source:
            self.socket.close()
            self.socket = socket.create_connection(("127.0.0.1", port), servers.HANG, (source, 0))

    def start(self, code, ext=None, body=b"", flag=0, version=409):
        return super().start(code, signed(self.account, ext, body) if self.account else ext, body, flag, version)


def refusal(answer):
    """The reason if access control refused the request, else None."""
    return (
        answer.remark[len(REFUSAL) :]
        if answer.code in (1, NO_PERMISSION) and (answer.remark or "").startswith(REFUSAL)
        else None
    )


def refused(answer, reason=""):
    assert refusal(answer) is not None and reason in refusal(answer), (answer.code, answer.remark, reason)


def position(answer):
    """Of a sent message in the log."""
    return int(done(answer).ext["msgId"][16:32], 16)


def batch(*property_maps):
    entries = [remoting.properties(p).encode() for p in property_maps]
    return b"".join(
        struct.pack(">iiiii", 23 + len(p), 0, 0, 0, 1) + b"x" + struct.pack(">h", len(p)) + p for p in entries
    )


def heartbeat(consumes=None, produces=(), client="client"):
    """consumes: {group: topic}"""
    consumers = [
        {"groupName": g, "subscriptionDataSet": [{"topic": t, "subString": "*", "subVersion": 1}]}
        for g, t in (consumes or {}).items()
    ]
    return json.dumps(
        {"clientID": client, "consumerDataSet": consumers, "producerDataSet": [{"groupName": g} for g in produces]}
    ).encode()


class Guarded:
    """What both servers share. interceptors: the tables of [[interceptor]], which may be changed before a start."""

    def guard(self, accounts, **options):
        self.file = Path(self.folder, "plain_acl.yml")
        self.write(accounts)
        self.interceptors = [{"plugin": "tenon.auth.acl", "options": {"file": str(self.file), **options}}]

    def write(self, accounts):
        fresh = self.file.with_suffix(".new")
        fresh.write_bytes(accounts if isinstance(accounts, bytes) else accounts.encode())
        fresh.replace(self.file)

    def add_tables(self, path, mode):
        with open(path, mode) as f:
            f.writelines("[[interceptor]]\n" + servers.toml(table, "interceptor.") for table in self.interceptors)

    def caller(self, account=None, **how):
        return Caller(self.port, account, **how)

    def ask(self, account, code, fields=None, body=b"", **how):
        with self.caller(account, **how) as c:
            return c.call(code, fields, body)


class Broker(Guarded, servers.Broker):
    def __init__(self, ctx, accounts=ACCOUNTS, config=None):
        super().__init__(ctx, None, config=config)
        self.guard(accounts)

    def argv(self):
        argv = super().argv()
        self.add_tables(argv[-1], "a")
        return argv

    def with_topics(self):
        self.start()
        for topic in ("Orders", "Other"):
            done(self.ask(ADMIN, remoting.UPDATE_TOPIC, topic_fields(topic, 1)))
        return self


class NameServer(Guarded, servers.NameServer):
    def __init__(self, ctx, **options):
        super().__init__(ctx)
        self.guard(ACCOUNTS, **options)

    def argv(self):
        path = os.path.join(self.folder, "namesrv.toml")
        self.add_tables(path, "w")
        return [*super().argv(), "--config", path]
