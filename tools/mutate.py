#!/usr/bin/env python3
"""mutate.py [OPTION...]: how many small faults does the gate catch?

Draws mutations in the parts that hold or guard users' data: an `if` with its condition negated, or a call that is
dropped. All are compiled into one copy of HEAD in build/mutate, and the variable MUTANTS switches them on.

A first run of the gate, with none on, records which test reaches which mutation. Then each test, the quickest first,
runs with all surviving mutations that it reaches. After a failure the set is halved, so a mutation counts as caught
only if a test fails with that one alone. The log names the test, and ends with the survivors. A test that takes
four times as long as in the first run counts as hanging, if it then passes in half that limit without the mutation.
"""
import argparse
import concurrent.futures
import os
import pathlib
import random
import re
import shutil
import subprocess
import time
from typing import NamedTuple

from coverage_table import PARTS

TOP = pathlib.Path(__file__).resolve().parents[1]
COPY = TOP / "build/mutate"
# Comments, literals and preprocessor lines have no mutations.
INERT = re.compile(r"""/\*.*?\*/|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|^#(?:\\\n|[^\n])*""", re.S | re.M)
CONDITION = re.compile(r"\bif \(")
CALL = re.compile(r"(?:[;{}):]|else)\s*\n +(?!assert|static_assert|va_)([a-z]\w*)\(")
# The test of the sources, and those that compile their own copy, cannot notice a mutation.
BLIND_TESTS = "^(layers|recipes|gate|setup|library|codec_promises|fuzz_targets)$"


class Mutation(NamedTuple):
    file: str
    start: int
    end: int
    negates: bool
    title: str


def closing_parenthesis(code: str, opening: int) -> int:
    depth = 0
    for at in range(opening, len(code)):
        depth += {"(": 1, ")": -1}.get(code[at], 0)
        if depth == 0:
            return at
    raise ValueError("unbalanced parentheses")


def mutations_of(file: str) -> list[Mutation]:
    text = (COPY / file).read_text()
    code = INERT.sub(lambda match: re.sub(r"[^\n]", " ", match[0]), text)
    spans = [(m.end(), closing_parenthesis(code, m.end() - 1), True) for m in CONDITION.finditer(code)]
    calls = [(m.start(1), closing_parenthesis(code, m.end() - 1) + 1, False) for m in CALL.finditer(code)]
    spans += [call for call in calls if code[call[1]] == ";"]
    return [Mutation(file, start, end, negates, f"{file}:{len(text[:start].splitlines())}: "
                     f"{'negate' if negates else 'drop'} {' '.join(text[start:end].split())}")
            for start, end, negates in spans]


def plant(mutations: list[Mutation]) -> None:
    for number, mutation in sorted(enumerate(mutations), key=lambda pair: pair[1], reverse=True):
        text = (COPY / mutation.file).read_text()
        form = "mutant_is_on({}) != !!({})" if mutation.negates else "mutant_is_on({}) ? (void)0 : (void){}"
        changed = form.format(number, text[mutation.start:mutation.end])
        (COPY / mutation.file).write_text(text[:mutation.start] + changed + text[mutation.end:])
    for file in {mutation.file for mutation in mutations}:
        (COPY / file).write_text(f'#include "{COPY}/tests/mutant.h"\n#line 1\n' + (COPY / file).read_text())


def prepare(seed: int, count: int, build_type: str) -> list[Mutation]:
    """Copies HEAD, plants the mutations and builds the tests."""
    shutil.rmtree(COPY, ignore_errors=True)
    subprocess.run(["git", "-c", "advice.detachedHead=false", "clone", "-q", "--shared", TOP, COPY], check=True)
    (COPY / "build").mkdir()
    for peers in "peer", "npm":
        (COPY / "build" / peers).symlink_to(TOP / "build" / peers)
    files = sorted(str(path.relative_to(COPY)) for path in COPY.glob("runtime/**/*.c"))
    possible = [m for file in files if re.match("|".join(PARTS.values()), file) for m in mutations_of(file)]
    chosen = sorted(random.Random(seed).sample(possible, count))
    print(f"seed {seed}: {count} of {len(possible)} possible mutations", flush=True)
    plant(chosen)
    subprocess.run([COPY / "build.sh", "build", build_type], check=True,
                   env={**os.environ, "CCACHE_BASEDIR": str(COPY), "MIDGE_WERROR": "OFF"})
    subprocess.run([COPY / "tests/certs.sh", COPY / "build" / build_type / "certs"], check=True)
    return chosen


class Trial:
    """The tests of the built copy, and the mutations that have survived so far."""

    def __init__(self, build_type: str, mutations: list[Mutation], alive: set[int]) -> None:
        self.ctest = ["ctest", "--test-dir", str(COPY / "build" / build_type), "-FA", "certs"]
        self.mutations, self.alive = mutations, alive
        self.reached: dict[str, set[int]] = {}
        self.seconds: dict[str, float] = {}

    def tests(self, pattern: str) -> list[str]:
        command = [*self.ctest, "-N", "-LE", "soak", "-R", pattern, "-E", BLIND_TESTS]
        listing = subprocess.check_output(command, text=True)
        return re.findall(r"Test +#\d+: (\S+)$", listing, re.M)

    def passes(self, test: str, seconds: float, **env: str) -> bool:
        command = ["timeout", "-s", "KILL", f"{seconds:.0f}", *self.ctest, "-R", f"^{test}$"]
        return subprocess.run(command, env={**os.environ, **env}, capture_output=True).returncode == 0

    def survey(self, test: str) -> None:
        marks = COPY / "build/reached" / test
        marks.mkdir(parents=True)
        began = time.monotonic()
        if not self.passes(test, 1500, MUTANT_MARKS=str(marks)):
            print(f"left out, because it fails without a mutation: {test}", flush=True)
            return
        self.seconds[test] = time.monotonic() - began
        self.reached[test] = {int(mark.name) for mark in marks.iterdir()}

    def hunt(self, test: str, suspects: set[int]) -> None:
        numbers = sorted(suspects & self.alive)
        limit, began = 10 + 4 * self.seconds[test], time.monotonic()
        if not numbers or self.passes(test, limit, MUTANTS="".join(f"[{n}]" for n in numbers)):
            return
        if len(numbers) > 1:
            self.hunt(test, set(numbers[::2]))
            self.hunt(test, set(numbers[1::2]))
        elif time.monotonic() - began > limit - 1 and not self.passes(test, limit / 2):
            print(f"{numbers[0]} is undecided, because the machine has become too slow for {test}", flush=True)
        elif numbers[0] in self.alive:
            self.alive.discard(numbers[0])
            print(f"{numbers[0]} caught by {test}: {self.mutations[numbers[0]].title}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=100, choices=range(1, 1001), metavar="1..1000")
    parser.add_argument("--type", default="release", choices=("release", "asan"), help="only asan notices every leak")
    parser.add_argument("--only", help="try only the mutations with these numbers")
    parser.add_argument("--tests", default=".", help="run only the tests whose name matches")
    options = parser.parse_args()
    subprocess.run([TOP / "tests/prepare.sh", "gate"], check=True)
    os.environ.setdefault("NATS_SERVER", str(TOP / "build/peer/nats-server"))
    mutations = prepare(options.seed, options.count, options.type)
    tried = {int(number) for number in options.only.split(",")} if options.only else set(range(options.count))
    trial = Trial(options.type, mutations, set(tried))
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(trial.survey, trial.tests(options.tests)))
        quickest_first = sorted(trial.seconds, key=lambda test: trial.seconds[test])
        list(pool.map(lambda test: trial.hunt(test, trial.reached[test]), quickest_first))
    for number in sorted(trial.alive):
        tests = sum(number in reached for reached in trial.reached.values())
        print(f"{number} survives, reached by {tests} tests: {mutations[number].title}")
    print(f"{len(tried) - len(trial.alive)} of {len(tried)} mutations were caught")


if __name__ == "__main__":
    main()
