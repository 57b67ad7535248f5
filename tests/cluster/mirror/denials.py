"""A denial of a topic also holds for its messages in the mirror's own topics."""

from tests.harness import case, guarded, remoting, wait_for
from tests.harness.guarded import CREATE_ACL, CREATE_USER, Caller, done, entry, refused
from tests.harness.mirrored import Site, mirror_of
from tests.harness.web import ADMIN, PEER, Web

WAITING = "TENON_MIRROR_WAITING"


@case("denied-topic")
def denied_topic(ctx):
    source = Site(ctx).start()
    copy = Site(ctx, {**mirror_of(source.namesrv), **PEER})
    web = Web(copy.master, True)
    source.create("Secret")
    source.send("Secret", "salary", TIMER_DELAY_SEC="3600")
    copy.start().mirror("start", "--topics", "Secret")
    rights = entry("Topic:*", "Sub"), entry("Group:*", "Sub"), entry("Topic:Secret", "All", "Deny")
    with Caller(copy.master.port, ADMIN) as c:
        (kept,) = wait_for("the copy", lambda: list(remoting.records(c.pull(WAITING, 0, 0).body)))
        for name, more in (("wide", []), ("named", [entry(f"Topic:{WAITING}", "Sub")])):
            done(c.call(*guarded.user_request(CREATE_USER, name, password="the-secret")))
            done(c.call(*guarded.acl_request(CREATE_ACL, name, *rights, *more)))
    assert b"salary" in kept.body
    for name in ("wide", "named"):
        with Caller(copy.master.port, (name, "the-secret")) as c:
            refused(c.call(33, {"offset": kept.physical}))
            refused(c.pull(WAITING, 0, 0))
            refused(c.pull("TENON_MIRROR", 0, 0))
    assert web.v1("messages/browse", ADMIN, topic=WAITING, offset=0)["messages"]
    web.refusal(403, "messages/browse", ("wide", "the-secret"), topic=WAITING, offset=0)
