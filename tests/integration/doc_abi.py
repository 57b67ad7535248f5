#!/usr/bin/env python3
"""Checks that docs/plugins/ has one entry for each function of the plug-in ABI, and none for another.

An entry is a row of a table whose last columns are "Thread" and "Contract". It begins with `struct.member`, or with
`member` if the table's first heading is `struct`. A function that a plug-in implements also has the column "Needed",
which must agree with what the host demands.
"""

import re
import unittest
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
HEADERS = "".join(path.read_text("utf-8") for path in sorted(ROOT.glob("api/include/tenon/abi/*.h")))
PAGES = "\n\n".join(path.read_text("utf-8") for path in sorted(ROOT.glob("docs/plugins/*.md")))
DEMANDS = (ROOT / "kernel/host/src/required_members.cpp").read_text("utf-8")
REQUIRED = {f"{struct}.{member}" for struct, member in re.findall(r"TENON_MEMBER\((tenon_\w+), (\w+)\)", DEMANDS)}
KINDS = {name.split(".")[0] for name in REQUIRED}


def functions(headers: str) -> Iterator[str]:
    code = re.sub(r"/\*.*?\*/", "", headers, flags=re.DOTALL)
    for struct, body in re.findall(r"typedef struct (tenon_\w+) \{(.*?)\}", code, re.DOTALL):
        yield from (f"{struct}.{member}" for member in re.findall(r"TENON_FN\([^,]+,\s*(\w+)", body))


def tables(pages: str) -> Iterator[list[list[str]]]:
    """The cells of each table, without the line below its headings."""
    for table in re.findall(r"(?:^\|.*\|\n)+", pages, re.MULTILINE):
        heading, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
        yield [heading, *rows]


def entries(pages: str) -> Iterator[tuple[str, dict[str, str]]]:
    for heading, *rows in tables(pages):
        if heading[-2:] == ["Thread", "Contract"]:
            for row in rows:
                name = row[0].strip("`")
                yield name if "." in name else f"{heading[0].strip('`')}.{name}", dict(zip(heading, row, strict=True))


def problems(headers: str, pages: str) -> list[str]:
    threads = {row[0] for heading, *rows in tables(pages) if heading[:2] == ["Thread", "Concurrency"] for row in rows}
    waiting = set(functions(headers))
    found = []
    for name, entry in entries(pages):
        if name not in waiting:
            found.append(f"{name}: no such function, or a second entry")
        waiting.discard(name)
        if entry["Thread"].split(",")[0] not in threads:
            found.append(f"{name}: unknown thread")
        if not re.fullmatch(r"[A-Z].* .* .*\.", entry["Contract"]):
            found.append(f"{name}: the contract is no sentence")
        needed = "required" if name in REQUIRED else "optional"
        if name.split(".")[0] in KINDS and entry.get("Needed") != needed:
            found.append(f"{name}: the host treats it as {needed}")
    return found + [f"{name}: no entry" for name in sorted(waiting)]


class DocAbi(unittest.TestCase):
    maxDiff = None

    def test_each_function_has_its_entry(self) -> None:
        self.assertEqual(problems(HEADERS, PAGES), [])

    def test_no_function_of_the_newest_baseline_is_overlooked(self) -> None:
        newest = max(ROOT.glob("api/abi/baseline/*.txt"), key=lambda path: [int(n) for n in path.stem.split(".")])
        self.assertEqual(set(functions(HEADERS)), set(re.findall(r"^signature (\S+)", newest.read_text(), re.M)))

    def test_each_kind_of_mistake_is_found(self) -> None:
        headers = HEADERS.replace("TENON_FN(void, explain,", "TENON_FN(void, expound,")
        pages = PAGES.replace("| `allocate` | required | worker |", "| `allocate` | optional | some |")
        pages = re.sub(r"(\| `endpoints` \| required \| any \|).*", r"\1 |", pages)
        self.assertEqual(
            set(problems(headers, pages)) - set(problems(HEADERS, PAGES)),
            {
                "tenon_allocator.allocate: unknown thread",
                "tenon_allocator.allocate: the host treats it as required",
                "tenon_filter.explain: no such function, or a second entry",
                "tenon_filter.expound: no entry",
                "tenon_service.endpoints: the contract is no sentence",
            },
        )


if __name__ == "__main__":
    unittest.main()
