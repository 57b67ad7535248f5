"""The lines of the comparison: what is sent or read, the same for every system."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Line:
    title: str
    kind: str  # one of load/load.h, or "blocking" for RocketMQ's Java client
    size: int
    queues: int = 8
    rate: int = 0  # messages a second; 0: as many as possible
    seconds: float = 0  # of its only run, which ends with a sync; 0: several short runs
    threefold: bool = False  # whether it is also measured with replicas


LINES = {
    "small": Line("send 128 B", "send", 128, threefold=True),
    "large": Line("send 1 KiB", "send", 1024, threefold=True),
    "consume": Line("consume 1 KiB", "consume", 1024),
    "keys": Line("128 B with keys and a consumer", "relay", 128),
    "latency": Line("128 B at 20,000 msg/s", "send", 128, rate=20_000, threefold=True),
    "java": Line("RocketMQ's Java client", "blocking", 128),
    "minute": Line("send 1 KiB for a minute", "send", 1024, seconds=60),
    "queues": Line("128 B with keys to 10,000 queues", "keyed", 128, queues=10_000),
}
