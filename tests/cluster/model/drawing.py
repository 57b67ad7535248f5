"""Sequences from seeds. Each seed uses only some operations and few values, so that its steps meet each other."""

import random

from tests.cluster.model.model import ARCHIVED, COMPACTED, PARENT
from tests.cluster.model.operations import OPERATIONS, VALUES
from tests.cluster.model.shapes import SIZES

NODE_STEPS = 0.25  # their share; they take nearly all the time
COMPANIONS = {
    "cut": "fail-over",
    "stop": "start",
    "kill": "start",
    "upgrade": "lead",
}  # without which they would show little


def is_about_archive(seed):
    """A third of the seeds."""
    return seed % 6 in (0, 5)


def draw_values(rng, shape, archive):
    def some(values):
        return [rng.choice(values) for _ in range(rng.choice((1, 1, 2)))]

    usual = [topic for topic in VALUES["topic"] if topic != COMPACTED]
    topics = some(["A", "Batches", ARCHIVED, COMPACTED, COMPACTED] if archive else [*usual, PARENT])
    return {
        **VALUES,
        **{kind: some(VALUES[kind]) for kind in ("queue", "kind", "group")},
        "topic": topics,
        "node": VALUES["node"][: SIZES[shape]],
        "option": ["multi_dispatch"] if PARENT in topics else ["flush", "queue_ext"],
    }


def draw_names(rng, shape, values):
    """The operations of clients, and those on nodes."""
    has_effect = {
        "end-transactions": "half" in values["kind"],
        "wait": {"delayed", "scheduled"} & set(values["kind"]),
        "delete-lite": PARENT in values["topic"],
        "expire": ARCHIVED in values["topic"] or rng.random() < 0.3,
        "cut": shape == "async",
        "power-cut": shape == "lone",
        **dict.fromkeys(("lead", "wipe", "fail-over"), shape != "lone"),
    }
    useful = {name: operation for name, operation in OPERATIONS.items() if has_effect.get(name, True)}
    of_clients = [name for name, o in useful.items() if not o.on_nodes and rng.random() < 0.28 * o.weight]
    on_nodes = [name for name, o in useful.items() if o.on_nodes]
    on_nodes = rng.choices(on_nodes, [OPERATIONS[name].weight for name in on_nodes], k=rng.randint(1, 3))
    return of_clients, on_nodes + [COMPANIONS[name] for name in on_nodes if name in COMPANIONS]


def draw(seed, without=()):
    """without: names of operations and values. Leaving some out does not change the other steps."""
    rng = random.Random(seed)
    shape = rng.choice(VALUES["shape"])
    values = draw_values(rng, shape, is_about_archive(seed))
    of_clients, on_nodes = draw_names(rng, shape, values)
    if is_about_archive(seed):
        values["kind"].append("plain")  # what waits may expire before it is archived
        on_nodes += ["expire"] * 2 + ["retain"] * 2 * (set(values["topic"]) != {COMPACTED})
        on_nodes += ["archive-down", "archive-down", "archive-up"] * (rng.random() < 0.6)
    steps = []
    for _ in range(rng.randrange(16, 40)):
        if rng.random() < NODE_STEPS:
            name = rng.choice(on_nodes)
        else:
            [name] = rng.choices(of_clients, [OPERATIONS[name].weight for name in of_clients])
        steps.append((name, *(rng.choice(values[kind]) for kind in OPERATIONS[name].arguments)))
    if shape != "lone":
        steps.insert(rng.choice((0, rng.randrange(len(steps)))), ("become", shape))
    if seed % 7 == 4:
        names = ["mirror", "kill-mirror", rng.choice(("kill-mirror", "promote-mirror")), "kill-mirror"]
        for name, place in zip(names, sorted(rng.sample(range(len(steps)), len(names)))):
            steps.insert(place, (name,))
    if "upgrade" in on_nodes:
        steps.insert(0, ("last-release",))
    return [step for step in steps if not set(step) & set(without)]
