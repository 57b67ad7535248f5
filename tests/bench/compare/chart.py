"""The rates of a comparison as bars: a panel for each line that Kafka has too."""

import math
from pathlib import Path

import matplotlib
from matplotlib.figure import Figure

from .lines import LINES
from .report import digits
from .results import Results
from .tenon import Tenon

COLOUR, PEER_COLOUR = "#1f6fb5", "#a3a9b0"


def draw(results: Results, path: Path) -> None:
    shown = [
        (table, name)
        for table, lines in sorted(results.tables.items())
        for name, line in LINES.items()
        if name in lines and not line.rate and line.kind != "blocking"
    ]
    rows = math.ceil(len(shown) / 2)
    figure = Figure(figsize=(10, 0.5 + 1.8 * rows), layout="constrained")
    figure.suptitle("Thousand messages a second; each panel has its own scale", fontsize=10)
    for index, (table, name) in enumerate(shown):
        rates = {entrant: results.rate(entrant, name) / 1000 for entrant in results.entrants(table, name)}
        panel = figure.add_subplot(rows, 2, index + 1)
        bars = panel.barh(
            [entrant.title for entrant in rates],
            list(rates.values()),
            color=[COLOUR if entrant.system is Tenon else PEER_COLOUR for entrant in rates],
        )
        panel.bar_label(bars, [digits(rate) for rate in rates.values()], padding=3)
        panel.set(xlim=(0, 1.22 * max(rates.values())), xticks=[])
        panel.set_title(f"{table.capitalize()}: {LINES[name].title}", loc="left", fontsize=9, fontweight="bold")
        panel.spines[["top", "right", "bottom"]].set_visible(False)
        panel.tick_params(left=False)
        panel.invert_yaxis()
    with matplotlib.rc_context({"svg.hashsalt": "tenon"}):  # the same results give the same file
        figure.savefig(path, metadata={"Date": None, "Creator": None})
