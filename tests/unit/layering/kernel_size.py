#!/usr/bin/env python3
"""The kernel stays small. Blank lines, comments and includes do not count, so cutting them gains nothing."""

import re
import unittest
from pathlib import Path

KERNEL = Path(__file__).resolve().parents[3] / "kernel"
# Lines of code. Lower a limit when code leaves. A commit that raises one says why the code cannot be a plug-in.
LIMITS = {"broker": 25_800, "cluster": 10_130, "host": 5_950}
TOKEN = re.compile(
    r"""(?P<comment>//[^\n]*|/\*.*?\*/) | R"(?P<tag>\w*)\(.*?\)(?P=tag)" | "(?:\\.|[^"\\\n])*" | '(?:\\.|[^'\\\n])' """,
    re.DOTALL | re.VERBOSE,
)


def lines_of_code(text):
    code = TOKEN.sub(lambda token: "\n" * token[0].count("\n") if token["comment"] else token[0], text)
    return sum(not re.match(r"\s*(#\s*include\b|$)", line) for line in code.splitlines())


class KernelSize(unittest.TestCase):
    def test_only_code_counts(self):
        self.assertEqual(lines_of_code('// a\n#include "a.h"\n\n/* b\n c */\nint a;  // d\n/* e */ int b;\n'), 2)
        self.assertEqual(lines_of_code('f(\'"\', "/*", 1\'000);\nf(R"(\n// text\n)");\nf("*/");\n'), 5)

    def test_each_part_is_within_its_limit(self):
        for part, limit in LIMITS.items():
            with self.subTest(part):
                lines = sum(
                    lines_of_code(path.read_text())
                    for path in (KERNEL / part).rglob("*")
                    if path.suffix in (".h", ".hpp", ".c", ".cpp", ".inc")
                )
                print(f"kernel/{part}: {lines} lines of code, limit {limit}")
                self.assertLessEqual(
                    lines, limit, f"kernel/{part} has outgrown its limit: a new capability is a plug-in"
                )
                self.assertGreaterEqual(lines, 0.95 * limit, f"kernel/{part} has shrunk or moved: lower its limit")


if __name__ == "__main__":
    unittest.main()
