"""tenon.txn.http under the unmodified Java client."""

from tests.harness import remoting, wait_for
from tests.harness.conf_files import hang_up
from tests.harness.outcomes import Outcomes, txn_check
from tests.harness.pair import TOPIC
from tests.harness.raft_group import CALM, Group
from tests.harness.runner import case

JAVA = "java-4.9.8"


@case("txn-http/fail-over-and-reload", needs=(JAVA,))
def fail_over_and_reload(ctx):
    """A reload picks the plug-in. The producer settles one transaction and dies, and endpoints settle the others."""
    group = Group(ctx, config={"txn_check": {"options": {"interval": "1h"}}}, **CALM).form()
    group.wait_routed()

    def number(question):
        return int(question["properties"]["i"])

    def pick(app):
        for i in group.running():
            group[i].config |= txn_check({"url": app.url, "groups": ["Shop"]}, max_checks=1000)
            group[i].argv()  # writes the file
            hang_up(group[i])

    def wait_delivered(*numbers):
        def delivered():
            with group[group.leader()].client() as c:
                pulled = [c.pull(TOPIC, queue, 0) for queue in range(4)]
            return sorted(int(r.props["i"]) for one in pulled if one.code == 0 for r in remoting.records(one.body))

        wait_for(f"exactly {numbers} are delivered", lambda: delivered() == list(numbers), every=0.2)

    answers = ",".join(["commit"] + ["unknown"] * 5)
    shop = ctx.client(
        JAVA, "transact", group.namesrv.address, group="Shop", topic=TOPIC, count=6, answer=answers, timeout=600
    )
    shop.started()
    assert len(shop.acknowledged()) == 6, shop.describe()
    first = Outcomes(ctx, lambda q: {1: "commit", 2: "rollback"}.get(number(q), "unknown"))
    pick(first)
    wait_delivered(0, 1)
    shop.kill()
    assert not {1, 2} & {line["n"] for line in shop.lines if line.get("event") == "check"}, shop.describe()

    hanging = []
    first.answer = hanging.append
    wait_for("a question is under way", lambda: hanging)
    group[group.leader()].kill()
    first.answer = lambda q: {2: "rollback", 4: "unknown", 5: "unknown"}.get(number(q), "commit")
    wait_delivered(0, 1, 3)

    pick(Outcomes(ctx, lambda q: "rollback" if number(q) in (2, 4) else "commit"))
    wait_delivered(0, 1, 3, 5)
    fourth = next(q["id"] for q in first.questions if number(q) == 4)
    wait_for(
        "the rollback",
        lambda: any(
            f"rolled back a transaction topic={TOPIC} group=Shop id={fourth}" in node.output()
            for node in group.nodes.values()
        ),
    )
    group.wait_routed()
    consumer = ctx.client(JAVA, "consume", group.namesrv.address, group="Billing", topic=TOPIC, expect=4)
    consumer.wait()
    assert sorted(int(line["props"]["i"]) for line in consumer.received()) == [0, 1, 3, 5], consumer.describe()
