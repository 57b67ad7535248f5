"""How many times as fast one system is as another, from runs that took turns."""

import math
import statistics
from dataclasses import dataclass

FEWEST_PAIRS = 6


@dataclass(frozen=True)
class Ratio:
    """The geometric mean of the pairs' ratios, and its 95 % interval."""

    mean: float
    low: float
    high: float

    def __str__(self) -> str:
        return f"{self.mean:.2f} ({self.low:.2f} to {self.high:.2f})"


def of_pairs(ours: list[float], theirs: list[float]) -> Ratio | None:
    """None if the pairs are too few for an interval."""
    logs = [math.log(a / b) for a, b in zip(ours, theirs, strict=True)]
    if len(logs) < FEWEST_PAIRS:
        return None
    freedom = len(logs) - 1
    student = 1.96 + 2.372 / freedom + 2.822 / freedom**2 + 2.556 / freedom**3  # the series of the 97.5 % quantile of t
    mean, margin = statistics.fmean(logs), student * statistics.stdev(logs) / math.sqrt(len(logs))
    return Ratio(math.exp(mean), math.exp(mean - margin), math.exp(mean + margin))
