"""The tool against the official broker."""

import json
import os
import subprocess
import tomllib

from tests.harness import remoting
from tests.harness.cluster import BIN, Java, wait_for
from tests.harness.runner import case


@case("tool-on-java-broker", java_too=True, needs=("java",))
def on_java_broker(ctx):
    """The commands that build requests of their own: settings, topic show, cluster status, peek and dead letters."""
    cluster = ctx.keep(Java(ctx.temp("java")))
    cluster.start()

    def tool(*args):
        done = subprocess.run(
            [os.path.join(BIN, "tenon"), "--json", "--namesrv", cluster.namesrv, *map(str, args)],
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert done.returncode == 0, (args, done.stderr)
        return [json.loads(line) for line in done.stdout.splitlines()]

    tool("topic", "create", "T", "--queues", 2)
    assert tool("topic", "create", "T", "--permission", 6)[0]["queues"] == 2
    tool("group", "set", "g", "--retries", 3)
    tool("group", "set", "g", "--no-broadcast")
    assert [(g["retry_max"], g["broadcast"]) for g in tool("group", "list")[0] if g["group"] == "g"] == [(3, False)]
    sent = tool("send", "-t", "T", "-b", "x", "-q", 1, "-n", 3, "--timeout", "60s")
    wait_for("the dispatch", lambda: tool("topic", "show", "T")[0]["messages"] == 3)
    assert [m["body"] for m in tool("peek", "-t", "T", "--offset", 1)] == ["x #2", "x #3"]
    assert len(tool("peek", "-t", "T", "--back", "1h")) == len(tool("consume", "-t", "T", "-g", "g", "-n", 3)) == 3
    shown, status = tool("topic", "show", "T")[0], tool("cluster", "status")[0]
    assert (
        status["healthy"]
        and shown["bytes"] == status["brokers"][0]["log_end"]
        and [g["group"] for g in shown["groups"]] == ["g"]
    ), (shown, status)
    with remoting.Client(cluster.broker, 60) as c:
        assert (
            c.call(
                remoting.SEND_BACK,
                {"group": "g", "offset": int(sent[1]["offset_id"][-16:], 16), "delayLevel": -1, "maxReconsumeTimes": 3},
            ).code
            == 0
        )
    wait_for("the dead letter", lambda: tool("dlq", "list")[0] == [{"group": "g", "messages": 1, "not_resent": 1}])
    assert [tool("dlq", "resend", "g", "--all")[0]["resent"] for _ in range(2)] == [1, 0]
    wait_for(
        "the retry",
        lambda: (
            [(m["id"], m["topic"], m["body"]) for m in tool("peek", "-t", "%RETRY%g")] == [(sent[1]["id"], "T", "x #2")]
        ),
        60,
    )


@case("tool-exports-java-5.5.0", java_too=True, needs=("java",), full=True)
def export_of_java_5(ctx):
    """Without authentication, that broker responds to a list of users with an error."""
    cluster = ctx.keep(Java(ctx.temp("java"), "5.5.0"))
    cluster.start()

    def tool(*args, text=""):
        argv = [os.path.join(BIN, "tenon"), "--namesrv", cluster.namesrv, *args]
        done = subprocess.run(argv, input=text, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, (args, done.stderr)
        return done.stdout

    said = tool("apply", "-", text='topics.T = { queues = 2, type = "fifo" }\nconsumer_groups.g.retries = 3')
    assert "cannot check the plan in advance" in said, said
    text = tool("export")
    exported = tomllib.loads(text)
    assert exported["topics"] == {"T": {"queues": 2, "permission": 6, "attributes": {"message.type": "FIFO"}}}, text
    assert {name: g["retries"] for name, g in exported["consumer_groups"].items()} == {"g": 3}, text
    assert "users" not in exported and tool("apply", "-", text=text) == "nothing to do\n"
