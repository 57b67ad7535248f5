"""The tables of a comparison in Markdown, and their place in docs/benchmarks.md."""

from collections.abc import Callable, Iterator
from pathlib import Path

from tests.bench.common import Failure

from .entrants import Entrant
from .kafka import Kafka
from .lines import LINES
from .results import Results
from .tenon import Tenon

BEGIN, END = "<!-- compare.sh writes from here -->\n", "<!-- to here -->\n"
KEPT_UP = 0.95  # of a fixed rate; below it, the latency is that of a growing backlog


def table(head: list[str], rows: list[list[str]]) -> str:
    lines = ["| " + " | ".join(cells) + " |" for cells in [head, *rows]]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


def digits(value: float) -> str:
    """Rounded to three significant digits."""
    rounded = float(f"{value:.3g}")
    return f"{rounded:,.0f}" if rounded >= 100 else f"{rounded:g}"


def row(
    title: str, values: list[float | None], best: Callable[[list[float]], float], notes: list[str] | None = None
) -> list[str]:
    measured = [value for value in values if value is not None]
    cells = [
        ""
        if value is None
        else f"**{digits(value)}**"
        if len(measured) > 1 and value == best(measured)
        else digits(value)
        for value in values
    ]
    return [title, *(cell + note for cell, note in zip(cells, notes or [""] * len(cells), strict=True))]


def rate_notes(results: Results, entrants: list[Entrant], name: str) -> list[str]:
    """Tenon's ratio to Kafka under its better client, and whether a long run was cut short for lack of disk space."""
    kafka = max((results.median(entrant, name) or 0 for entrant in entrants if entrant.system is Kafka), default=0)
    notes = []
    for entrant in entrants:
        rate, seconds = results.median(entrant, name), results.median(entrant, name, "seconds")
        notes.append(
            (f" ({rate / kafka:.2f}×)" if rate and kafka and entrant.system is Tenon else "")
            + (f", only {seconds:.0f} s" if seconds and seconds < LINES[name].seconds else "")
        )
    return notes


def rows(results: Results, entrants: list[Entrant], names: list[str]) -> Iterator[list[str]]:
    def medians(name: str, figure: str, unit: float = 1) -> list[float | None]:
        return [value and value / unit for value in (results.median(entrant, name, figure) for entrant in entrants)]

    unpaced = [name for name in names if not LINES[name].rate]
    yield ["*Thousand messages a second*", *[""] * len(entrants)]
    for name in unpaced:
        yield row(LINES[name].title, medians(name, "msg_per_s", 1000), max, rate_notes(results, entrants, name))
    yield ["*Server CPU, µs a message*", *[""] * len(entrants)]
    for name in unpaced:
        yield row(LINES[name].title, medians(name, "cpu_us"), min)
    for name in (name for name in names if LINES[name].rate):
        yield [f"*Latency of {LINES[name].title}, ms*", *[""] * len(entrants)]
        notes = [
            ", not kept up" if rate and rate < KEPT_UP * LINES[name].rate else "" for rate in medians(name, "msg_per_s")
        ]
        for percentile in ("p50", "p99"):
            yield row(percentile, medians(name, f"{percentile}_us", 1000), min, notes)
    yield row(
        "*Memory of a server, MB*",
        [max(run["memory_mb"] for name in names for run in results.runs(entrant, name)) for entrant in entrants],
        min,
    )


def markdown(results: Results) -> str:
    disk = (
        f" The disk takes {digits(results.disk_bytes_per_s / 1e6)} MB/s of direct sequential writes."
        if results.disk_bytes_per_s
        else ""
    )
    parts = [
        f"{results.conditions}{disk} The best figure of a row is bold; in brackets is the ratio to Kafka under its "
        "better client."
    ]
    for title, lines in sorted(results.tables.items()):
        entrants = results.entrants(title)
        parts.append(
            table(
                [title.capitalize(), *(entrant.title for entrant in entrants)],
                list(rows(results, entrants, [name for name in LINES if name in lines])),
            )
        )
    return "\n\n".join(parts) + "\n"


def replace_block(page: Path, text: str) -> None:
    before, _, rest = page.read_text().partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise Failure(f"{page} lacks the lines {BEGIN.strip()} and {END.strip()}")
    page.write_text(f"{before}{BEGIN}\n{text}\n{END}{after}")
