"""The figures of a comparison, as they are saved in JSON."""

import dataclasses
import json
import statistics
from pathlib import Path

from tests.bench.common import Failure

from .entrants import ENTRANTS, Entrant
from .lines import LINES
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
            self.tables.setdefault(table, {})[line] = runs  # whole, since only runs that took turns make pairs

    def runs(self, entrant: Entrant, line: str) -> list[Figures]:
        return self.tables.get(entrant.table, {}).get(line, {}).get(entrant.name, [])

    def values(self, entrant: Entrant, line: str, figure: str = "msg_per_s") -> list[float]:
        return [run[figure] for run in self.runs(entrant, line) if figure in run]

    def rate(self, entrant: Entrant, line: str) -> float:
        return statistics.geometric_mean(self.values(entrant, line))

    def per_message(self, entrant: Entrant, line: str, figure: str) -> float | None:
        total = sum(self.values(entrant, line, figure))
        return total / sum(self.values(entrant, line, "all")) if total else None

    def entrants(self, table: str, line: str) -> list[Entrant]:
        return [entrant for entrant in ENTRANTS if entrant.table == table and self.runs(entrant, line)]

    def peer(self, name: str, table: str, line: str) -> Entrant | None:
        return next((entrant for entrant in self.entrants(table, line) if entrant.name == name), None)

    def cells(self) -> list[tuple[Entrant, str]]:
        """Each entrant with each line that it has run."""
        return [
            (entrant, line) for table in sorted(self.tables) for line in LINES for entrant in self.entrants(table, line)
        ]

    def save(self, path: Path) -> None:
        path.write_text(json.dumps(dataclasses.asdict(self), indent=1) + "\n")


def load(paths: list[Path]) -> Results:
    """A later file adds to the earlier ones, and replaces the lines that both have."""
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
