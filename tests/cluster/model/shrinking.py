"""Makes a failing sequence short."""

from tests.cluster.model.operations import OPERATIONS, VALUES


def shrink(steps, fails):
    """Yields ever simpler sequences that fail: first without runs of steps, then with simpler arguments."""
    tried = set()

    def improves(candidate):
        is_new = tuple(candidate) not in tried
        tried.add(tuple(candidate))
        return is_new and fails(candidate)

    size = max(len(steps) // 2, 1)
    while size:
        before = len(steps)
        for end in range(len(steps), 0, -size):
            if improves(candidate := steps[: max(end - size, 0)] + steps[end:]):
                yield (steps := candidate)
        size = (size + 1) // 2 if size > 1 else int(len(steps) < before)
    for kind in ("topic", "group", "queue", "kind", "count"):
        for value in VALUES[kind][1:]:
            if (candidate := replaced(steps, kind, value, VALUES[kind][0])) != steps and improves(candidate):
                yield (steps := candidate)


def replaced(steps, kind, old, new):
    return [
        (name, *(new if (k, v) == (kind, old) else v for k, v in zip(OPERATIONS[name].arguments, values)))
        for name, *values in steps
    ]
