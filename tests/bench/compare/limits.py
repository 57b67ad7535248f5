"""What hardly depends on the machine, and is therefore required of Tenon."""

from collections.abc import Iterator

from .lines import LINES
from .results import Results
from .tenon import Tenon

BYTES_TOLERANCE = 1.1
MEMORY_MB = 64


def exceeded(results: Results) -> Iterator[str]:
    for entrant, name in results.cells():
        if entrant.system is not Tenon:
            continue
        line, kafka = LINES[name], results.peer("kafka", entrant.table, name)
        where = f"{entrant.title} ({entrant.table}: {line.title})"
        ours = results.per_message(entrant, name, "log_bytes")
        theirs = results.per_message(kafka, name, "log_bytes") if kafka else None
        if line.codec != "none" and ours and theirs and ours > BYTES_TOLERANCE * theirs:
            yield f"{where} stores {ours:.1f} bytes a message, more than {BYTES_TOLERANCE} times Kafka's {theirs:.1f}"
        if (memory := max(results.values(entrant, name, "memory_mb"))) > MEMORY_MB and line.queues <= 1000:
            yield f"{where} uses {memory:.0f} MB of memory, more than {MEMORY_MB}"
