"""The lines, in the order in which they run. Neighbours with the same stage share one broker group."""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from . import bursts, cold, consumers, queues
from .results import Figures
from .sites import Stage

NO_NOTION, NOT_MEASURED = "no such feature", "not measured"
TENON_ONLY = {"java": NO_NOTION, "kafka": NO_NOTION}
NO_TIMER, NO_KAFKA = {"kafka": NO_NOTION}, {"kafka": NOT_MEASURED}


@dataclass(frozen=True)
class Line:
    title: str
    stage: Stage
    measure: Callable[..., Figures]
    without: dict[str, str] = field(default_factory=dict)  # the reason, by system
    is_count: bool = False  # whether its main figures are counts


DEEP, WIDE, GROUPS, EMPTY = (
    Stage(build=cold.build),
    Stage(build=queues.build, wide=True),
    Stage(build=consumers.build),
    Stage(),
)
LINES = {
    "fail-over": Line(
        "a new master, with a message scheduled for tomorrow",
        Stage("raft", warm=False, segment_mib=16),
        cold.fail_over,
        NO_TIMER,
        True,
    ),
    "stop": Line("a stop, with 500 scheduled messages", Stage(warm=False, segment_mib=16), cold.stop, NO_TIMER, True),
    "backlog": Line("a cold backlog in one topic of 500", DEEP, cold.backlog, is_count=True),
    "crash": Line("a start after SIGKILL, with a cold store", DEEP, cold.crash, is_count=True),
    "raft-8": Line(
        "Raft, 1,000 sends a second to 8 queues", Stage("raft", scrub=True), partial(queues.raft, topics=1), NO_KAFKA
    ),
    "raft-40k": Line(
        "Raft, 1,000 sends a second to 40,000 queues",
        Stage("raft", wide=True, scrub=True),
        partial(queues.raft, topics=queues.TOPICS),
        NO_KAFKA,
    ),
    "sends": Line("single sends", WIDE, partial(queues.sends, sizes=(8, 4000, 16_000, 40_000))),
    "memory": Line("40,000 queues, 10,000 connections and 80,000 pulls", WIDE, consumers.memory, NO_KAFKA, True),
    "restart": Line("a restart with 40,000 queues", WIDE, queues.restart, NO_KAFKA),
    "scrub": Line("the scrub over 40,000 queues", WIDE, queues.scrub, TENON_ONLY),
    "sends-100k": Line("single sends to still more queues", WIDE, partial(queues.sends, sizes=(100_000,)), NO_KAFKA),
    "due": Line("300,000 messages due in one second", GROUPS, bursts.due, NO_TIMER),
    "pop": Line("2,000 idle POP groups", GROUPS, consumers.pop, NO_KAFKA),
    "limits": Line(
        "2,000 groups read 7 topics each", Stage(build=consumers.build, warm=False), consumers.limits, NO_KAFKA, True
    ),
    "pair": Line(
        "a pair with one busy consumer",
        Stage("pair", consumers.build),
        consumers.pair,
        {**NO_KAFKA, "java": NOT_MEASURED},
        True,
    ),
    "batches": Line("pulls of 32 from zstd batches of 0.9 MiB", EMPTY, bursts.batches, TENON_ONLY),
    "filter": Line("one filtered pull over compressed batches", EMPTY, bursts.filtered, TENON_ONLY, True),
}
SETS = {
    "all": list(LINES),
    "counts": [name for name, line in LINES.items() if line.is_count],
    "times": [name for name, line in LINES.items() if not line.is_count],
}
