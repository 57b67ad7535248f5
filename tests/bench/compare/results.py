"""The figures of a comparison, as they are saved in JSON."""

import dataclasses
import json
import statistics
from pathlib import Path

from tests.bench.common import Failure

from .entrants import ENTRANTS, Entrant
from .system import Figures


@dataclasses.dataclass
class Results:
    conditions: str
    tables: dict[str, dict[str, dict[str, list[Figures]]]] = dataclasses.field(
        default_factory=dict
    )  # the runs by table, line and entrant
    disk_bytes_per_s: float = 0

    def add(self, table: str, line: str, runs: dict[str, list[Figures]]) -> None:
        if runs:
            self.tables.setdefault(table, {}).setdefault(line, {}).update(runs)

    def runs(self, entrant: Entrant, line: str) -> list[Figures]:
        return self.tables.get(entrant.table, {}).get(line, {}).get(entrant.name, [])

    def median(self, entrant: Entrant, line: str, figure: str = "msg_per_s") -> float | None:
        runs = self.runs(entrant, line)
        return float(statistics.median(run[figure] for run in runs)) if runs else None

    def entrants(self, table: str) -> list[Entrant]:
        return [
            entrant
            for entrant in ENTRANTS
            if entrant.table == table and any(entrant.name in line for line in self.tables[table].values())
        ]

    def save(self, path: Path) -> None:
        path.write_text(json.dumps(dataclasses.asdict(self), indent=1) + "\n")


def load(paths: list[Path]) -> Results:
    """A later file adds to the earlier ones, and replaces what both have."""
    merged = Results("")
    for path in paths:
        try:
            part = Results(**json.loads(path.read_text()))
        except (OSError, ValueError, TypeError) as error:
            raise Failure(f"{path} holds no results of a comparison: {error}")
        merged.conditions, merged.disk_bytes_per_s = part.conditions, part.disk_bytes_per_s or merged.disk_bytes_per_s
        for table, lines in part.tables.items():
            for line, runs in lines.items():
                merged.add(table, line, runs)
    return merged
