"""python3 -m tests.ctest CTEST_OPTION...: runs the tests of ctest that an earlier run of this step has not passed.

It prints a line for each program and each case, the output of the programs that fail, and "N passed, N failed,
N skipped". The first two count programs.
"""

import collections
import re
import signal
import subprocess
import sys

from tests.harness import record

LISTED = re.compile(r"^ *Test +#(\d+): (.+?)(?: \(Disabled\))?$", re.MULTILINE)
OUTPUT = re.compile(r"(\d+): (.*)")
RESULT = re.compile(r" *(?:\d+/\d+)? +Test +#(\d+): .+? \.+[ *]+(.*?)(?: +([\d.]+ s)ec)?$")
# UndefinedBehaviorSanitizer lets a program go on, so one run shows all its findings.
UNDEFINED = re.compile(r":\d+: runtime error: ")


def judge(verdict: str, output: list[str]) -> str:
    if verdict in ("Skipped", "Not Run (Disabled)"):
        return "SKIP"
    return "PASS" if verdict == "Passed" and not any(map(UNDEFINED.search, output)) else "FAIL"


def run(options: list[str], names: dict[str, str], outcomes: dict[str, str], skips: set[str]) -> int:
    """Runs the tests with these names, and adds their outcomes and the lines of the cases that they skip."""
    outputs: dict[str, list[str]] = collections.defaultdict(list)
    total = len(outcomes) + len(names)
    argv = ["ctest", *options, "--verbose", "-R", f"^({'|'.join(map(re.escape, names.values()))})$"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True, errors="replace") as ctest:
        assert ctest.stdout
        for line in ctest.stdout:
            if found := OUTPUT.match(line):
                outputs[found[1]].append(found[2])
                if found[2].startswith(("PASS ", "FAIL ", "KEPT ")):
                    print(f"[{len(outcomes)}/{total}] {names[found[1]]}: {found[2]}", flush=True)
            elif found := RESULT.match(line):
                number, verdict, seconds = found.groups("")
                name, output = names[number], outputs.pop(number, [])
                outcome = judge(verdict, output)
                if outcomes.get(name) != "FAIL":  # --repeat gives a test several outcomes
                    outcomes[name] = outcome
                skipped = {text for text in output if text.startswith("SKIP ")}  # see tests/support/skip.h
                skips |= skipped or ({f"SKIP {name}"} if outcome == "SKIP" else set())
                if outcome == "FAIL":
                    print(*(text for text in output if text not in skipped), sep="\n")
                    print(f"FAIL {name}: {'undefined behaviour' if verdict == 'Passed' else verdict}")
                    record.note_failure()
                    if any(map(UNDEFINED.search, output)):  # any case may be the cause, so only whole programs stay
                        record.keep_only(set(outcomes))
                elif outcome == "PASS" and not skipped:
                    record.add(name)
                print(f"[{len(outcomes)}/{total}] {outcome} {name} {seconds}", flush=True)
    return ctest.returncode


def main(options: list[str]) -> int:
    listing = subprocess.run(["ctest", *options, "--show-only"], stdout=subprocess.PIPE, text=True, check=False)
    chosen, kept = dict(LISTED.findall(listing.stdout)), record.kept()
    if not chosen:
        sys.exit(f"FAIL ctest {' '.join(options)}: there is no such test; has the build run?")
    outcomes = {name: "PASS" for name in chosen.values() if name in kept}
    for name in outcomes:
        print("KEPT", name)
    skips: set[str] = set()
    names = {number: name for number, name in chosen.items() if name not in kept}
    code = run(options, names, outcomes, skips) if names else 0
    for name in set(names.values()) - set(outcomes):
        outcomes[name] = "FAIL"
        print(f"FAIL {name}: ctest has reported no result")
    counts = collections.Counter(outcomes.values())
    print(*sorted(skips), f"{counts['PASS']} passed, {counts['FAIL']} failed, {len(skips)} skipped", sep="\n")
    return 1 if code or counts["FAIL"] else 0


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    sys.exit(main(sys.argv[1:]))
