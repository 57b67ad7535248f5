"""A denial of a topic also holds for its messages in the mirror's own topics."""

from tests.harness import case, done, guarded, remoting, wait_for
from tests.harness.audit import log_bytes
from tests.harness.guarded import Caller, entry, refused
from tests.harness.mirrored import Site, mirror_of
from tests.harness.web import ADMIN, PEER, Web

WAITING = "TENON_MIRROR_WAITING"


def envelope_in(broker):
    records = remoting.records(bytes(log_bytes(broker.store, 0, broker.end())))
    return next((record for record in records if record.topic == WAITING), None)


@case("denied-topic")
def denied_topic(ctx):
    source = Site(ctx).start()
    copy = Site(ctx, {**mirror_of(source.namesrv), **PEER})
    web = Web(copy.master, True)
    source.create("Secret")
    source.send("Secret", "salary", TIMER_DELAY_SEC="3600")
    copy.start().mirror("start", "--topics", "Secret")
    rights = entry("Topic:*", "Sub"), entry("Group:*", "Sub"), entry("Topic:Secret", "All", "Deny")
    position = wait_for("the copy", lambda: envelope_in(copy.master)).physical
    by_id = {"broker": "broker-a", "offset_id": f"7F000001{copy.master.port:08X}{position:016X}"}
    assert b"salary" in done(copy.master.call(remoting.VIEW, {"offset": position})).body
    assert WAITING in str(web.v1("messages/get", ADMIN, **by_id))
    for name, more in (("wide", []), ("named", [entry(f"Topic:{WAITING}", "Sub")])):
        done(copy.master.call(*guarded.user_request(remoting.CREATE_USER, name, password="the-secret")))
        done(copy.master.call(*guarded.acl_request(remoting.CREATE_ACL, name, *rights, *more)))
        with Caller(copy.master.port, (name, "the-secret"), source="127.0.0.2") as c:
            refused(c.call(remoting.VIEW, {"offset": position}), WAITING)
        web.refusal(403, "messages/get", (name, "the-secret"), **by_id)
