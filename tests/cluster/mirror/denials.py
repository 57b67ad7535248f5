"""Denied topics and consumer groups: in the mirror's own topics, and at the source of a planned move."""

from tests.cluster.mirror.inventory import with_reader
from tests.harness import case, done, guarded, remoting, wait_for
from tests.harness.audit import log_bytes
from tests.harness.guarded import Caller, entry, refused
from tests.harness.mirrored import ACCOUNT, Site, mirror_of
from tests.harness.pair import fails
from tests.harness.web import ADMIN, PEER, Web

WAITING = "TENON_MIRROR_WAITING"


def envelope_in(broker):
    records = remoting.records(bytes(log_bytes(broker.store, 0, broker.durable_end())))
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


@case("denied-topic-of-another")
def denied_topic_of_another(ctx):
    """It holds up only the consumer groups that read it."""
    source = Site(ctx).guard()
    copy = Site(ctx, mirror_of(source.namesrv, **ACCOUNT)).start()
    with_reader(source, "T", 1, 1)
    source.create("U")
    source.commit("H", "U", 0)
    source.grant("Topic:*", "Group:*")
    copy.mirror("start", "--topics", "T,U", "--groups", "G,H")
    source.grant("Topic:U", decision="Deny")
    fails(copy.tool("mirror", "promote", "--group", "H"), "its offsets in U are not told")
    copy.mirror("promote", "--group", "G")


@case("denied-after-moving")
def denied_after_moving(ctx):
    """Without its offset in the topic of the second wave, the consumer group might begin at the end."""
    source = Site(ctx).guard()
    copy = Site(ctx, mirror_of(source.namesrv, **ACCOUNT)).start()
    with_reader(source, "T", 1, 1)
    source.grant("Topic:*", "Group:G")
    source.grant_system_topics()
    copy.mirror("start", "--topics", "T", "--groups", "G")
    copy.mirror("promote")
    copy.mirror("end", "--quiet", "0s")
    with_reader(source, "U", 2, 1)
    source.grant("Group:G", decision="Deny")
    copy.mirror("start", "--topics", "U", "--groups", "G")
    fails(copy.tool("mirror", "promote"), "G is not copied: its offsets in")
