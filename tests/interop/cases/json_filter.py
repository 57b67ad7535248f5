"""The JSON filter under the unmodified Java client, which only knows that it subscribes by SQL."""

import zlib

from tests.harness import HANG, done, filtering, popping, wait_for
from tests.harness.pair import succeeds
from tests.harness.raft_group import Group
from tests.harness.runner import case

from .messaging import lines

TOPIC, GROUPS = "Orders", ("pulls", "pops")


@case("json-filter", needs=("java",), waits=True)
def json_filter(ctx):
    """A group that pulls and one that pops get just their orders, over a reload and the leader's death."""
    group = Group(ctx, config=filtering.config())
    group.form()
    group.create_topic(TOPIC)
    group.wait_routed()
    for name in GROUPS:
        wait_for(
            "the attribute", lambda name=name: filtering.set_type(group[group.leader()], name).code == 0, every=0.3
        )
    with group[group.leader()].client() as c:
        done(popping.set_mode(c, "pops", TOPIC))
    members = [f"{name}:concurrent" for name in GROUPS]
    sql = filtering.LARGE_IN_THE_EAST
    run = ctx.client(
        "java-5.5.0", "consume", group.namesrv.address, program="Popping", topic=TOPIC, member=members, sql=sql
    )
    run.started()
    wanted = set()

    def send(body, **how):
        with group[group.leader()].client() as c:
            return c.send(TOPIC, body, 0, **how).code == 0

    def got():
        return {(line["group"], line["popped"], line["body"].encode()) for line in lines(run, "group")}

    def round_of(first, with_text):
        text, orders = f"text {first}".encode(), [filtering.order(first + n) for n in range(9)]
        wait_for("a send", lambda: send(text))
        for body in orders:
            wait_for("a send", lambda body=body: send(zlib.compress(body), sys_flag=1))
        wanted.update((name, name == "pops", body) for name in GROUPS for body in orders[::4] + [text] * with_text)
        wait_for(f"the orders from {first}", lambda: got() >= wanted, 3 * HANG)
        assert got() == wanted, got() - wanted

    round_of(0, with_text=True)
    for node in group.nodes.values():
        succeeds(filtering.reload(node, filtering.SQL, filtering.JSON | {"options": {"not_json": "skip"}}))
    round_of(100, with_text=False)
    group.settle()
    group[group.leader()].kill()
    round_of(200, with_text=False)
