"""The figures, their file and their table. The file has a JSON object on each line, and only grows."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from tests.bench.common import Failure, row, table


class Figure(NamedTuple):
    name: str  # with its unit
    value: float | str  # A text is a yes or no, or says why there is no number.
    is_count: bool = False  # A count hardly depends on what else the machine does.

    def text(self) -> str:
        if isinstance(self.value, str):
            return self.value
        return f"{self.value:,.0f}" if self.value >= 10 else f"{self.value:.2g}"


Figures = Iterator[Figure]


def count(name: str, value: float) -> Figure:
    return Figure(name, value, True)


def append(path: Path, result: dict) -> None:
    with path.open("a") as file:
        print(json.dumps(result), file=file)


def render(path: Path, titles: dict[str, str]) -> None:
    """Prints a column for each label and scale. The last run of a line counts."""
    latest: dict[str, dict] = {}
    try:
        for result in map(json.loads, path.read_text().splitlines()):
            column = result["label"] + ("" if result["scale"] == 1 else f" at scale {result['scale']}")
            figures = {figure["name"]: Figure(**figure) for figure in result["figures"]}
            latest.setdefault(column, {})[result["line"]] = figures, result["outcome"]
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise Failure(f"cannot read results from {path}: {error!r}")
    table("Workload", "Figure", *latest)
    for line, title in titles.items():
        if not any(line in lines for lines in latest.values()):
            continue
        runs = [lines.get(line, ({}, "not run")) for lines in latest.values()]
        marks = {name: " †" * figure.is_count for figures, _ in runs for name, figure in figures.items()}
        for name, mark in (marks or {"": ""}).items():
            row(title, name + mark, *(cell(figures.get(name), outcome) for figures, outcome in runs))
            title = ""
    print("\n† is a count, which can be measured on a busy machine.")


def cell(figure: Figure | None, outcome: str) -> str:
    if figure is None:
        return "–" if outcome == "ok" else outcome
    return figure.text() + ("" if outcome == "ok" else f" ({outcome})")
