"""Sequences from seeds. Each seed uses only some operations and few values, so that its steps meet each other."""

import random

from tests.cluster.model.model import ARCHIVED, PARENT
from tests.cluster.model.operations import OPERATIONS, VALUES

MOST_VALUES = {"topic": 2, "kind": 2, "group": 2, "queue": 2, "option": 3}


def draw(seed, without=()):
    """without: names of operations and values. Leaving some out does not change the other steps."""
    rng = random.Random(seed)
    values = dict(VALUES)
    for kind, most in MOST_VALUES.items():
        values[kind] = rng.sample(VALUES[kind], rng.choice((1, 1, most)))
    shape = rng.choice(VALUES["shape"])
    useless = {
        "end-transactions": "half" not in values["kind"],
        "wait": not {"delayed", "scheduled"} & set(values["kind"]),
        "delete-lite": PARENT not in values["topic"],
        "expire": ARCHIVED not in values["topic"] and rng.random() < 0.7,
        "cut": shape != "async",
        "power-cut": shape != "lone",
        "upgrade": rng.random() < 0.5,
    }
    names = [
        name
        for name, operation in OPERATIONS.items()
        if not useless.get(name) and rng.random() < 0.28 * operation.weight
    ]
    steps = []
    for name in rng.choices(names, [OPERATIONS[name].weight for name in names], k=rng.randrange(12, 36)):
        steps.append((name, *(rng.choice(values[kind]) for kind in OPERATIONS[name].arguments)))
    if shape != "lone":
        steps.insert(rng.choice((0, rng.randrange(len(steps)))), ("become", shape))
    if "upgrade" in names:
        steps.insert(0, ("last-release",))
    return [step for step in steps if not set(step) & set(without)]
