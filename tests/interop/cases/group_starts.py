"""Where real consumers begin in a queue whose first message has expired."""

from tests.harness import Broker, NameServer, grpc_site
from tests.harness.admin_tool import mqadmin
from tests.harness.pair import EXPIRING, TOPIC, expire_all_but_the_last_segment
from tests.harness.pop_client import send
from tests.harness.runner import case
from tests.interop.cases.messaging import lines

CLIENTS = ("go", "java-4.9.8", "java-5.3.3")
BEFORE, SINCE = ["before"], ["since-1", "since-2"]


@case("start-at-creation", needs=("java", *CLIENTS))
def start_at_creation(ctx):
    """A group that mqadmin has created gets what was sent since, and all if its client says "first"."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv, config=EXPIRING).start()
    grpc_site.create(namesrv, [broker], TOPIC, queues=2)
    send(broker, ["expires"], TOPIC)
    send(broker, ["x" * 100_000] * 3, "BenchmarkTest")
    expire_all_but_the_last_segment(broker)
    send(broker, BEFORE, TOPIC, ident="before")
    consumers = [(name, "consume", "last") for name in CLIENTS]
    consumers += [(name, "lite", start) for name in CLIENTS[1:] for start in ("last", "first")]
    for number in range(len(consumers)):
        assert "success" in mqadmin(namesrv.address, "updateSubGroup", "-b", broker.address, "-g", f"g{number}")
    for text in SINCE:
        send(broker, [text], TOPIC, ident=text)
    for number, (name, action, start) in enumerate(consumers):
        expected = (BEFORE if start == "first" else []) + SINCE
        options = {"group": f"g{number}", "topic": TOPIC, "expect": len(expected), "start": start, "timeout": 60}
        if action == "lite":
            run = ctx.client(name, action, namesrv.address, program="More", **options)
            run.wait()
            got = [line["text"] for line in lines(run, "text")]
        else:
            run = ctx.client(name, action, namesrv.address, quiet=1, **options)
            run.wait()
            got = [line["props"]["ident"] for line in run.received()]
        ctx.sub(f"{name}-{action}-{start}", [] if sorted(got) == expected else [f"{got}: {run.describe()}"])
