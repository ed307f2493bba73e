#!/usr/bin/env python3
"""Turns the output of `llvm-cov export` on standard input into the reports of tools/coverage.sh.

    coverage_table.py server         a table of directories, and one of the parts that hold or guard users' data
    coverage_table.py codec FLOOR    a table of the codec toolkit's files; fails below FLOOR percent of its branches
    coverage_table.py untaken PATH   the source lines with an untaken branch, from the lcov format
"""
import collections
import json
import linecache
import os
import re
import sys

PARTS = {
    "JetStream": r"runtime/jetstream/",
    "store": r"runtime/store/",
    "Raft": r"runtime/raft/",
    "tier": r"runtime/tier/",
    "MQTT": r"runtime/mqtt/",
    "permission checks": r"runtime/(account/(permissions|principal|answers|read_rules)|client/client_[ps]ub\."
                         r"|fabric/.*(grants|guard|principal|rules|permissions))",
}
CODEC = r"runtime/(codec/|base/s2_)"

Summaries = dict[str, dict[str, dict[str, int]]]  # by file, then "lines" or "branches", then "count" or "covered"


def print_row(title: str, pattern: str, files: Summaries) -> float:
    """Prints the sums of the files that match the pattern. Returns the percentage of their branches that were taken."""
    chosen = [summary for name, summary in files.items() if re.match(pattern, name)]
    row, percent = f"{title:40}", 0.0
    for kind in "lines", "branches":
        count, covered = (sum(summary[kind][key] for summary in chosen) for key in ("count", "covered"))
        percent = 100 * covered / count if count else 100.0
        row += f" {count:8} {percent:5.1f} %"
    print(row)
    return percent


def print_table(rows: dict[str, str], files: Summaries) -> float:
    """Prints a row for each title and pattern, and their total. Returns the total's percentage of branches."""
    print(f"\n{'':40} {'lines':>8} {'taken':>7} {'branches':>8} {'taken':>7}")
    for title, pattern in rows.items():
        print_row(title, pattern, files)
    return print_row("total", "|".join(rows.values()), files)


def print_untaken(path: str) -> None:
    """Prints one character for each branch of a line, in pairs of true and false: + if it was taken, and - if not."""
    marks: dict[tuple[str, int], str] = collections.defaultdict(str)
    name = ""
    for record in sys.stdin:
        kind, _, value = record.strip().partition(":")
        if kind == "SF":
            name = os.path.relpath(value)
        elif kind == "BRDA" and (path == "." or f"{name}/".startswith(f"{path}/")):
            fields = value.split(",")
            marks[name, int(fields[0])] += "-" if fields[-1] in ("0", "-") else "+"
    for (name, line), branches in sorted(marks.items()):
        source = linecache.getline(name, line).strip()
        if "-" in branches and not source.startswith("assert("):
            print(f"{name}:{line}: [{branches}] {source}")


def main(report: str, argument: str = "") -> None:
    if report == "untaken":
        print_untaken(os.path.relpath(argument))
        return
    files: Summaries = {os.path.relpath(f["filename"]): f["summary"] for f in json.load(sys.stdin)["data"][0]["files"]}
    if report == "server":
        directories = sorted({os.path.dirname(name) for name in files if name.startswith(("runtime/", "server/"))})
        print_table({directory: f"{directory}/[^/]*$" for directory in directories}, files)
        print_table(PARTS, files)
        return
    print_table({name: name for name in files if name.startswith("gen/")}, files)
    if print_table({name: name for name in files if re.match(CODEC, name)}, files) < float(argument):
        sys.exit(f"coverage: below {argument} %")


if __name__ == "__main__":
    main(*sys.argv[1:])
