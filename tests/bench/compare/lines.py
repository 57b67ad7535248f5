"""The lines of the comparison: what is sent or read, the same for every system."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Line:
    title: str
    kind: str  # one of load/load.h, or "blocking" for RocketMQ's Java client
    size: int
    bodies: str = "random"  # see bodies.py
    codec: str = "none"
    queues: int = 8
    rate: int = 0  # messages a second; 0: as many as possible
    runs: int = 24  # of each system, in turns; a single one is long, and ends with a sync
    seconds: float = 0.25  # of a run
    threefold: bool = False  # whether it is also measured with replicas


LINES = {
    "small": Line("128 B", "send", 128, threefold=True),
    "lz4": Line("JSON, lz4", "send", 192, "json", "lz4", threefold=True),
    "zstd": Line("JSON, zstd", "send", 192, "json", "zstd"),
    "keys": Line("JSON, lz4, keys and a consumer", "relay", 192, "json", "lz4"),
    "json": Line("JSON", "send", 192, "json"),
    "large": Line("1 KiB", "send", 1024, threefold=True),
    "consume": Line("consume 1 KiB", "consume", 1024),
    "latency": Line("128 B at 20,000 a second", "send", 128, rate=20_000, runs=6, seconds=1.5, threefold=True),
    "java": Line("128 B from RocketMQ's Java client", "blocking", 128),
    "queues": Line("128 B with keys to 10,000 queues", "keyed", 128, queues=10_000, runs=6, seconds=1.5),
    "long": Line("JSON, lz4, for a minute", "send", 192, "json", "lz4", runs=1, seconds=60),
}
