"""How many JSON events of 200 B a broker filters in a second of CPU time, counting all its threads. One consumer pulls
32 at a time, and wants a quarter of them."""

import os
import sys
from pathlib import Path

from tests import harness
from tests.bench import flush
from tests.harness import alarms, done, filtering, remoting, runner

EVENTS, BATCH, TARGET = 200_000, 200, 200_000


def cpu_seconds(broker: harness.Broker) -> float:
    fields = Path(f"/proc/{broker.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@harness.case("events-of-200-bytes")
def events(ctx: runner.Context) -> None:
    print(flush.write_and_describe())
    config = filtering.config() | {"storage": {"options": {"commitlog_file": "64MiB"}}}
    broker = harness.Broker(ctx, None, config=config).start()
    broker.create_topic("T", 1)
    done(filtering.set_type(broker, "g"))
    orders = [filtering.order(n) for n in range(BATCH)]
    with broker.client() as c:
        for _ in range(EVENTS // BATCH):
            done(c.call(remoting.SEND_BATCH, c.send_header("T", 0, batch=True), filtering.batch(orders)))
        broker.wait_dispatched()
        before = cpu_seconds(broker)
        got = filtering.pulled(c, "g", "T", filtering.LARGE_IN_THE_EAST)
        rate = EVENTS / (cpu_seconds(broker) - before)
    assert got == orders[::4] * (EVENTS // BATCH)
    print(f"{rate:,.0f} events in a CPU second of the broker; the target is {TARGET:,}")


if __name__ == "__main__":
    sys.exit(harness.main(__doc__, lambda case: alarms.in_case(case.function)))
