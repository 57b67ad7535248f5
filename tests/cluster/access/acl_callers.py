"""Every kind of account, and every kind of node with these accounts, for the matrices of access control."""

import json

from tests import harness
from tests.harness import HANG, free_port, guarded, merged, remoting, wait_for, web
from tests.harness.guarded import ADMIN, APP, OTHER
from tests.harness.pair import PATIENT, states, succeeds
from tests.harness.raft_group import STEADY, Group, Node

MATRIX_ACCOUNTS = (
    guarded.ACCOUNTS
    + """- {accessKey: limited, secretKey: the-secret, admin: true, topicPerms: [Other=PUB]}
users:
- {username: disabled, password: the-secret, userType: Super, userStatus: disable}
- username: prefix
  password: the-secret
  entries:
  - {resource: 'Topic:Ord*', actions: [Pub, Sub], decision: Allow, sourceIps: [127.0.0.0/8]}
  - {resource: 'Group:bill*', actions: [Sub], decision: Allow}
- {username: elsewhere, password: the-secret,
   entries: [{resource: '*', actions: [All], decision: Allow, sourceIps: [192.0.2.0/24]}]}
- username: denied
  password: the-secret
  entries:
  - {resource: '*', actions: [All], decision: Allow, policyType: Default}
  - {resource: '*', actions: [All], decision: Deny, sourceIps: [127.0.0.1]}
- {username: reader, password: the-secret, entries: [{resource: '*', actions: [Get, List], decision: Allow}]}
- {username: manager, password: the-secret,
   entries: [{resource: '*', actions: [Create, Update, Delete], decision: Allow}]}
"""
)
CALLERS = {
    "no credentials": None,
    "wrong secret": (APP[0], "not-the-secret"),
    "unknown": ("nobody", "the-secret"),
    "disabled": ("disabled", "the-secret"),
    "without the right": OTHER,
    "with the right": APP,
    "administrator": ADMIN,
    **{name: (name, "the-secret") for name in ("limited", "prefix", "elsewhere", "denied", "reader", "manager")},
}
# Who passes.
ANYBODY, ACCOUNT = set(CALLERS), set(list(CALLERS)[4:])
RIGHT, ADMINISTRATOR = {"with the right", "prefix", "administrator"}, {"limited", "administrator"}
READER, MANAGER = ADMINISTRATOR | {"reader"}, ADMINISTRATOR | {"manager"}


class Member(guarded.Guarded, Node):
    """Of a group whose test client signs as the administrator."""

    def __init__(self, ctx, namesrv, *args):
        super().__init__(ctx, namesrv, *args, config={"peer": {"access_key": ADMIN[0], "secret_key": ADMIN[1]}})
        self.namesrv = namesrv
        self.guard(MATRIX_ACCOUNTS)

    def argv(self):
        argv = super().argv()
        self.add_tables(argv[-1], "a")
        return argv

    def client(self, timeout=HANG):
        return self.caller(ADMIN)

    def tool(self, noun, verb, *args):
        succeeds(
            harness.tool(
                noun, verb, "--broker", self.address, "--access-key", ADMIN[0], "--secret-key", ADMIN[1], *args
            )
        )


class Served(Member):
    def __init__(self, *args):
        super().__init__(*args)
        self.grpc, self.http = (f"127.0.0.1:{free_port()}" for _ in range(2))
        self.config = merged(
            self.config,
            {
                "timer": {"recall_message": True},
                "service": [
                    {"plugin": "tenon.service.grpc", "options": {"listen": self.grpc}},
                    {
                        "plugin": "tenon.service.http",
                        "options": {"listen": self.http, "writable": True, "protect_metrics": True},
                    },
                ],
            },
        )

    def post(self, route, account, arguments):
        def attempt():
            response = web.fetch(
                self.http, "/api/" + route, "POST", json.dumps(arguments), account, Content_Type="application/json"
            )
            return response.status != 503 and response

        return wait_for(f"a response of {route} in time", attempt)


def start_pair(ctx, mode, member=Member):
    """(master, slave)"""
    namesrv = harness.NameServer(ctx).start()
    master, slave = (
        member(ctx, namesrv, i, f"tenon.replication.{mode}", dict(PATIENT, allow_unprotected_port=True)).start()
        for i in (0, 1)
    )
    wait_for("the slave follows", lambda: states(master) == ["in-sync"] and slave.call(remoting.CHECK_CLIENT).code == 0)
    return master, slave


def start_raft(ctx, member=Member):
    """(leader, a follower)"""
    group = Group(ctx, allow_unprotected_port=True, **STEADY)
    group.nodes = {i: member(ctx, group.namesrv) for i in group.nodes}
    for i in group.nodes:
        group.configure(i)
    group.start()[1].tool("raft", "init")
    return group[group.leader()], group[group.followers()[0]]
