#!/usr/bin/env python3
"""Checks and measures fuzz/targets.txt, the table of which harness feeds which code. Run it from the top of the tree.

    fuzz/targets.py check BUILD            fails when a grammar has no harness, or a line of the table is not true
    fuzz/targets.py coverage BUILD NAME    replays the inputs of a fuzzer, and prints the coverage of its targets
"""
import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from pathlib import Path

Table = dict[str, list[str]]

# A function or table that a source exports. The project's format starts its definition in the first column.
EXPORTED = re.compile(r"^(?!static|typedef)[a-z][\w *]*[ *](\w+)(?:\(|\[\] =)", re.MULTILINE)
# A line of libFuzzer's -print_coverage.
FUNCTION = re.compile(r"^(?:UN)?COVERED_FUNC: hits: \d+ edges: (\d+)/(\d+) \S+ (\S+):\d+$", re.MULTILINE)


def read_table() -> Table:
    table: Table = defaultdict(list)
    for line in Path("fuzz/targets.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            harness, *patterns = line.split()
            table[harness] += patterns
    return table


def grammars() -> list[str]:
    """Returns the grammars that become parsers. Those named *_common.rl are only included by others."""
    return sorted(str(path) for path in Path("grammar").glob("*.r[le]") if not path.stem.endswith("_common"))


@cache
def symbols(program: Path) -> set[str]:
    listing = subprocess.run(["nm", "--defined-only", program], check=True, capture_output=True, text=True).stdout
    names = {line.split()[-1] for line in listing.splitlines()}
    return names | {name.removeprefix("codec_") for name in names}  # Macros add this prefix to private names.


def problems(table: Table, all_grammars: list[str], build: Path) -> Iterator[str]:
    for grammar in all_grammars:
        if not any(grammar in patterns for patterns in table.values()):
            yield f"{grammar} has no harness: write one, and name it in fuzz/targets.txt"
    for harness, patterns in table.items():
        if not Path(f"fuzz/fuzz_{harness}.c").exists():
            yield f"fuzz/fuzz_{harness}.c does not exist"
            continue
        if not any(Path("fuzz/corpus", harness).glob("*")):
            yield f"fuzz_{harness} has no seeds"
        linked = symbols(build / "fuzz" / f"fuzz_{harness}")
        for pattern in patterns:
            if linked.isdisjoint(name for path in Path().glob(pattern) for name in EXPORTED.findall(path.read_text())):
                yield f"fuzz_{harness} links no function of {pattern}"


def check(build: Path) -> int:
    table = read_table()
    found = list(problems(table, grammars(), build))
    # The check must be able to fail.
    if not list(problems({}, ["grammar/new.rl"], build)):
        found.append("a grammar without a harness is not noticed")
    if not list(problems({"s2": ["grammar/mqtt.rl"]}, [], build)):
        found.append("a harness that does not link its grammar is not noticed")
    print(*found, f"{len(grammars())} grammars, {len(table)} harnesses, {len(found)} failed", sep="\n")
    return 1 if found else 0


def coverage(build: Path, harness: str) -> int:
    inputs = [path for path in (build / "corpus" / harness, Path("fuzz/corpus", harness)) if path.exists()]
    run = subprocess.run([build / "fuzz" / f"fuzz_{harness}", "-runs=0", "-entropic=0", "-print_coverage=1",
                          *inputs],
                         check=True, capture_output=True, text=True, errors="replace")
    functions = [(Path(path), int(taken), int(edges)) for taken, edges, path in FUNCTION.findall(run.stderr)]
    for pattern in read_table()[harness]:
        generated = f"gen/{Path(pattern).stem}.c" if pattern.startswith("grammar/") else pattern
        rows = [(taken, edges) for path, taken, edges in functions if path.match(pattern) or path.match(generated)]
        taken, edges = sum(row[0] for row in rows), sum(row[1] for row in rows)
        print(f"{100 * taken // max(edges, 1):3} % of {edges:6} edges, {sum(row[0] > 0 for row in rows):4} of",
              f"{len(rows):4} functions  {pattern}")
    return 0


if __name__ == "__main__":
    if len(sys.argv) == 3 and sys.argv[1] == "check":
        sys.exit(check(Path(sys.argv[2])))
    if len(sys.argv) == 4 and sys.argv[1] == "coverage":
        sys.exit(coverage(Path(sys.argv[2]), sys.argv[3]))
    sys.exit(__doc__)
