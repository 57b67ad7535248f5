"""The bodies that every client sends, as a file: random bytes, or JSON events that compress as real ones do."""

import functools
import json
import random
import struct
from pathlib import Path

from tests.bench.common import clusters

FILE_BYTES = 12 * 2**20  # so many that no batch has a body twice
TYPES = ["page.viewed", "search", "cart.added", "cart.removed", "order.placed", "order.paid", "login", "logout"]
REGIONS = ["eu-west", "eu-north", "us-east", "us-west", "ap-south", "sa-east"]
WORDS = (
    "account archive audio bags bikes books cameras checkout deals garden gifts help home kitchen lamps music new "
    "office outdoor phones reviews sale shoes sports tables tools toys travel video watches winter women"
).split()


def is_sound(body: bytes) -> bool:
    """What a consumer checks, for which it has to read the whole body."""
    return (sum(struct.unpack(f"<{len(body) // 8}Q", body)) % 2**64 >> 1) % 7 == 0


def event(rng: random.Random, number: int, size: int) -> bytes:
    """Its last field is cut to fit."""
    fields = {
        "id": f"{rng.getrandbits(128):032x}",
        "time": 1_800_000_000_000 + 3 * number + rng.randrange(3),
        "type": rng.choice(TYPES),
        "user": rng.randrange(10**7),
        "region": rng.choice(REGIONS),
        "status": rng.choices([200, 302, 404, 500], [90, 5, 4, 1])[0],
        "amount": rng.randrange(50_000) / 100,
        "took_ms": int(rng.expovariate(1 / 40)),
        "page": "/" + "/".join(rng.choices(WORDS, k=size // 4)),
    }
    return json.dumps(fields, separators=(",", ":")).encode()[: size - 2] + b'"}'


def body(rng: random.Random, kind: str, number: int, size: int) -> bytes:
    while True:
        draft = event(rng, number, size) if kind == "json" else rng.randbytes(size)
        for digit in b"0123456789abcdef":  # within the id
            if is_sound(made := draft[:9] + bytes([digit]) + draft[10:]):
                return made


@functools.cache
def file_of(kind: str, size: int) -> Path:
    path = Path(clusters.ROOT, "build", "bench", f"{kind}-{size}.bodies")
    if not path.exists() or path.stat().st_mtime < Path(__file__).stat().st_mtime:
        rng, draft = random.Random(1), path.with_suffix(".draft")
        path.parent.mkdir(parents=True, exist_ok=True)
        draft.write_bytes(b"".join(body(rng, kind, number, size) for number in range(FILE_BYTES // size)))
        draft.replace(path)
    return path
