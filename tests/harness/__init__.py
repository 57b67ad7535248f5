"""What every Python test is built from: servers as processes, clients, and a runner of cases. README.md lists the
modules."""

from tests.harness.cluster import free_port
from tests.harness.program import explaining, main
from tests.harness.remoting import done
from tests.harness.runner import case
from tests.harness.sanitizers import sized
from tests.harness.servers import (
    FULL,
    GONE,
    HANG,
    Broker,
    NameServer,
    Server,
    arguments,
    merged,
    toml,
    tool,
    topic_fields,
    verdict,
    wait_for,
)

__all__ = [
    "FULL",
    "GONE",
    "HANG",
    "Broker",
    "NameServer",
    "Server",
    "arguments",
    "case",
    "done",
    "explaining",
    "free_port",
    "main",
    "merged",
    "sized",
    "toml",
    "tool",
    "topic_fields",
    "verdict",
    "wait_for",
]
