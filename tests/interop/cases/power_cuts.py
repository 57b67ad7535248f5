"""Power cuts with the default flush, under a Spring starter that sets WAIT=false on every message by mistake."""

import functools
import time

from tests.harness import Broker, NameServer, disk_image, done, wait_for
from tests.harness.pair import inject_faults, route_of
from tests.harness.runner import case

from .latest_clients import values

TOPIC, QUEUES = "Orders", 4
WAYS = ("blocking", "callback", "ordered", "batch")  # in which Sender.java sends


def stored(broker):
    broker.wait_dispatched()
    with broker.client() as c:
        return {record.body.decode() for queue in range(QUEUES) for record in c.read_queue(TOPIC, queue)}


def power_cuts(ctx, kind):
    """No message is lost that Spring 2.2.1 or a plain producer got SEND_OK for, also if a sync was under way."""
    namesrv = NameServer(ctx).start()
    broker = Broker(ctx, namesrv)
    disk, switch = disk_image.Disk(ctx, kind).holds(broker), inject_faults(broker)
    broker.start().create_topic(TOPIC, QUEUES)
    wait_for("the route", lambda: route_of(namesrv, TOPIC))
    spring, plain = ctx.client("spring-2.2.1", "run", namesrv.address), []

    def send_more():
        before = {way: len(values(spring, way)) for way in WAYS}
        spring.until("more sends", lambda run: all(len(values(run, way)) >= before[way] + 10 for way in WAYS))
        with broker.client() as c:
            for queue in range(QUEUES):
                plain.append(f"plain {len(plain)}")
                done(c.send(TOPIC, plain[-1].encode(), queue))

    for cut, during_sync in enumerate((False, True, False, True), 1):
        send_more()
        if during_sync:
            switch("disk-hangs")
            time.sleep(0.3)  # for acknowledgements that must not come
        broker.kill()
        disk.cut()
        if during_sync:
            switch("disk-hangs", False)
        broker.start()
        acknowledged = {*plain, *(text for way in WAYS for text in values(spring, way))}
        lost = sorted(acknowledged - stored(broker))
        assert not lost, f"cut {cut} lost {len(lost)} of {len(acknowledged)} acknowledged messages: {lost[:8]}"
    assert values(spring, "wait") == ["false"], "this starter does not have the mistake"
    return f"{len(acknowledged)} messages"


for _kind in disk_image.KINDS:
    case(f"power-cuts-spring-2.2.1/{_kind}", needs=("java",))(
        functools.update_wrapper(functools.partial(power_cuts, kind=_kind), power_cuts)
    )
