"""Holds the Rust crate's declarations against the C headers: rust_bindings.py RUSTC CC

rustc prints what it makes of each struct and constant. The C compiler then asserts the same sizes, offsets, types and
values of the headers.
"""

import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

API = Path(__file__).resolve().parents[2] / "api"
SOURCE = (API / "rust/src/sys.rs").read_text()
RUSTC, CC = sys.argv[1:3]
NAMES = {"c_char": "char", "c_void": "void", "usize": "size_t"}


def named_types(text: str) -> list[list[str]]:
    """Splits "a: A, b: B" at the commas outside of parentheses."""
    parts = re.split(r",(?![^(]*\))", text)
    return [[side.strip() for side in part.split(":", 1)] for part in parts if part.strip()]


def c_type(rust: str) -> str:
    if found := re.fullmatch(r'Option<\s*unsafe extern "C" fn\((.*)\)(?: -> (.*?))?,?\s*>', rust):
        arguments = ", ".join(c_type(kind) for _, kind in named_types(found[1]))
        return f"__typeof__({c_type(found[2] or 'c_void')} (*)({arguments or 'void'}))"
    if found := re.fullmatch(r"\*(const|mut) (.*)", rust):
        return f"{c_type(found[2])}{' const' if found[1] == 'const' else ''}*"
    if found := re.fullmatch(r"\[(\w+); (\d+)\]", rust):
        return f"__typeof__({c_type(found[1])}[{found[2]}])"
    if found := re.fullmatch(r"([iu])(\d+)", rust):
        return f"{'u' if found[1] == 'u' else ''}int{found[2]}_t"
    return NAMES.get(rust, rust)


def printing_program(source: str) -> str:
    """A Rust program that prints one assertion in C for each fact."""
    lines = []

    def claim(condition: str, *values: str) -> None:
        lines.append(f'println!("CLAIM({condition});", {", ".join(values)});')

    flat = re.sub(r"\s+", " ", source)
    for name, kind in re.findall(r"pub const (\w+): (\S+) =", flat):
        claim(f"__builtin_strcmp({name}, {{:?}}) == 0" if kind == "&str" else f"{name} == {{}}", name)
    for name, kind in re.findall(r"pub type (\w+) = (\w+);", flat):
        claim(f"__builtin_types_compatible_p({name}, {c_type(kind)})")
    for struct, body in re.findall(r"pub struct (\w+) \{(.*?)\}", flat):
        members = [member.strip(" ,").split(": ", 1) for member in body.split("pub ")[1:]]
        claim(f"sizeof({struct}) == {{}}", f"std::mem::size_of::<{struct}>()")
        # C structs of the ABI have no padding, so this finds a member that is left out.
        sizes = " + ".join(f"sizeof({c_type(kind)})" for _, kind in members)
        claim(f"sizeof({struct}) == {sizes}")
        lines.append(f"let one: {struct} = unsafe {{ std::mem::zeroed() }};")
        for member, kind in members:
            in_c = member.removesuffix("_")
            offset = f"&one.{member} as *const _ as usize - &one as *const _ as usize"
            claim(f"offsetof({struct}, {in_c}) == {{}}", offset)
            claim(f"__builtin_types_compatible_p(__typeof__((({struct}*)0)->{in_c}), {c_type(kind)})")
    return source + "\nfn main() {\n" + "\n".join(lines) + "\n}\n"


def differences(source: str) -> list[str]:
    with tempfile.TemporaryDirectory() as directory:
        program = Path(directory, "claims")
        subprocess.run(
            [RUSTC, "--edition=2021", "-Awarnings", "-o", program, "-"],
            input=printing_program(source),
            text=True,
            check=True,
        )
        claims = subprocess.run([program], capture_output=True, text=True, check=True).stdout
    head = '#include "tenon/abi/findings.h"\n#include "tenon/abi/plugin.h"\n'
    head += "#define CLAIM(...) _Static_assert(__VA_ARGS__, #__VA_ARGS__)\n"
    done = subprocess.run(
        [CC, "-std=gnu11", "-w", "-fsyntax-only", f"-I{API}/include", "-xc", "-"],
        input=head + claims,
        capture_output=True,
        text=True,
    )
    return [line for line in done.stderr.splitlines() if "error" in line]


class Bindings(unittest.TestCase):
    def test_they_agree_with_the_headers(self) -> None:
        self.assertEqual(differences(SOURCE), [])

    def test_each_kind_of_mistake_is_found(self) -> None:
        mistakes = [
            ("TENON_TXN_CHECK: u32 = 2", "TENON_TXN_CHECK: u32 = 3", "TENON_TXN_CHECK == 3"),
            ('"tenon.filter/1"', '"tenon.filter/2"', "TENON_FILTER_IID"),
            ("pub born_ms: i64,\n    pub store_ms", "pub store_ms: i64,\n    pub born_ms", "tenon_half, born_ms"),
            ("pub user_hash: u64", "pub user_hash: i64", "->user_hash"),
            ("now_ms: i64) -> i64", "now_ms: i32) -> i64", "->next_round"),
            ("    pub cluster: tenon_str,\n", "", "sizeof(tenon_host)"),
            ("    pub reserved0: u8,\n", "", "sizeof(tenon_addr)"),
        ]
        source = SOURCE
        for right, wrong, _ in mistakes:
            self.assertIn(right, source)
            source = source.replace(right, wrong)
        found = "\n".join(differences(source))
        self.assertEqual([named for _, _, named in mistakes if named not in found], [])


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
