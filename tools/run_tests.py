#!/usr/bin/env python3
"""Runs the tests of a build directory once and reports: run_tests.py DIRECTORY [CTEST-OPTION...]

CTest schedules the tests within one budget of processes (cmake/test_plan.cmake); TEST_JOBS overrides that budget.
A test fails if it exits with an error, exceeds its timeout or prints a sanitizer's report. With MIDGE_REQUIRE_PEERS,
it also fails if it skips something because a peer or a tool is missing.

After the run, each failed test is repeated alone. That shows whether it depends on the load, and never changes the
result. The last line is "N passed, N failed[, N skipped]", and the exit status is 1 after any failure.
"""
import dataclasses
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time
import xml.etree.ElementTree as ElementTree

PROCESSES_PER_CPU = 16  # cmake/test_plan.cmake gives each test its share of these
DEFAULT_TIMEOUT_S = 300
OUTPUT_MAX = 1 << 26
REPEATS = 5
REPEAT_SECONDS = 30  # No repetition of a test starts after this time.
REPEATED_TESTS_MAX = 5
EXCERPT_LINES = 40

COUNTS = re.compile(r"^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?", re.M)
SANITIZER = re.compile(r"^.*(?:SUMMARY: .*Sanitizer|: runtime error: ).*", re.M)
# A scenario that is meant for the other kind of server is skipped by design, and lacks nothing.
MISSING = re.compile(r"^SKIP(?! \S+\.scn:\d+ ).*", re.M)
FAILED_SCENARIO = re.compile(r"^FAIL (\S+\.scn:\d+) ", re.M)


@dataclasses.dataclass
class Result:
    name: str
    output: str
    failure: str  # why the test failed; empty if it did not
    was_skipped: bool


def read_result(case: ElementTree.Element, timed_out: set[str]) -> Result:
    output = case.findtext("system-out") or ""
    failed, skipped = case.find("failure"), case.find("skipped")
    not_run = "" if skipped is None else skipped.get("message", "")
    was_skipped = not_run.startswith("SKIP_RETURN_CODE")
    failure = ""
    if case.get("name") in timed_out:
        failure = f"it was ended at its timeout, after {float(case.get('time', 0)):.0f} s"
    elif failed is not None:
        failure = "it ended with an error"
    elif skipped is not None and not was_skipped:
        failure = f"it did not run: {not_run}"
    elif report := SANITIZER.search(output):
        failure = f"a sanitizer reported: {report[0]}"
    elif any(int(counts[1]) for counts in COUNTS.findall(output)):
        failure = "it counted failed tests"
    elif os.environ.get("MIDGE_REQUIRE_PEERS") and (was_skipped or MISSING.search(output)):
        failure = "it skipped tests, and MIDGE_REQUIRE_PEERS is set"
    return Result(case.get("name", ""), output, failure, was_skipped)


def run_ctest(directory: pathlib.Path, options: list[str], report: str, env: dict[str, str],
              quiet: bool = False) -> tuple[int, list[Result]]:
    """Returns CTest's exit status and the results. The file `report` in the directory keeps all output."""
    path = directory / report
    path.unlink(missing_ok=True)
    command = ["ctest", "--test-dir", str(directory), "--no-tests=error", "--timeout", str(DEFAULT_TIMEOUT_S),
               "--test-output-size-passed", str(OUTPUT_MAX), "--test-output-size-failed", str(OUTPUT_MAX),
               "--output-junit", str(path), *options]
    timed_out = set()  # Only CTest's progress lines tell a timeout from another failure.
    with subprocess.Popen(command, env=env, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as ctest:
        for line in ctest.stdout or []:
            if match := re.search(r"#\d+: (\S+) .*\*\*\*Timeout", line):
                timed_out.add(match[1])
            if not quiet and not re.match(r" +Start +\d+: ", line):
                print(line, end="", flush=True)
    cases = ElementTree.parse(path).getroot().findall("testcase") if path.exists() else []
    return ctest.returncode, [read_result(case, timed_out) for case in cases if case.get("status") != "disabled"]


def excerpt(output: str) -> list[str]:
    """Returns the lines that describe failures, and the last lines of the output."""
    lines = output.splitlines()
    chosen: list[int] = []
    inside = False
    for number, line in enumerate(lines):
        if re.match(r"FAIL|SKIP(?! \S+\.scn:)|.*had failures:|.*(ERROR|WARNING): \w+Sanitizer|.*runtime error:", line):
            inside = True
        elif re.match(r"PASS|SKIP|RETRY|RUN |N/A", line):
            inside = False
        if inside:
            chosen.append(number)
    last = range(max(0, len(lines) - (5 if chosen else EXCERPT_LINES)), len(lines))
    return [lines[number][:400] for number in sorted({*chosen[:3 * EXCERPT_LINES], *last})]


def repeat_alone(directory: pathlib.Path, options: list[str], result: Result, env: dict[str, str]) -> str:
    """Runs a failed test again with nothing beside it, or only its failed scenarios. Returns a line for the report."""
    if places := FAILED_SCENARIO.findall(result.output):
        env = {**env, "SCENARIO_ONLY": " ".join(places)}
    configuration = options[options.index("-C"):][:2] if "-C" in options else []
    runs = failures = 0
    deadline = time.monotonic() + REPEAT_SECONDS
    while runs < REPEATS and time.monotonic() < deadline:
        _, again = run_ctest(directory, [*configuration, "-R", f"^{result.name}$"], "repeated.xml", env, quiet=True)
        runs += 1
        failures += not again or any(r.failure for r in again)
    return f"alone, {result.name} fails {failures} of {runs} times"


def count(results: list[Result]) -> tuple[int, int, int]:
    """Adds up the closing lines of the programs. A failed or skipped program counts as at least one such test."""
    passed = failed = skipped = 0
    for result in results:
        lines = [[int(number or 0) for number in line] for line in COUNTS.findall(result.output)]
        passed += sum(line[0] for line in lines) if lines else not (result.failure or result.was_skipped)
        failed += max(sum(line[1] for line in lines), bool(result.failure))
        skipped += max(sum(line[2] for line in lines), len(MISSING.findall(result.output)), result.was_skipped)
    return passed, failed, skipped


def budget_options(directory: pathlib.Path, budget: int) -> list[str]:
    """Returns CTest's options for the budget, and for the processors that it stands for."""
    path = directory / "test_resources.json"
    cpus = [{"id": "0", "slots": max(1, round(budget / PROCESSES_PER_CPU))}]
    path.write_text(json.dumps({"version": {"major": 1, "minor": 0}, "local": [{"cpus": cpus}]}))
    return ["-j", str(budget), "--resource-spec-file", str(path)]


def main() -> int:
    directory, options = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2:]
    env = {"ASAN_OPTIONS": "detect_leaks=1:abort_on_error=0:malloc_context_size=8",
           "UBSAN_OPTIONS": "print_stacktrace=1", "TSAN_OPTIONS": "halt_on_error=1:second_deadlock_stack=1",
           **os.environ}
    go = env.get("NATS_SERVER")
    if go and not shutil.which(go):
        print(f"NATS_SERVER names no program: {go}")
        return 1
    budget = int(env.get("TEST_JOBS") or len(os.sched_getaffinity(0)) * PROCESSES_PER_CPU)
    status, results = run_ctest(directory, [*budget_options(directory, budget), *options], "results.xml", env)
    if not results:
        print("no test ran")
        return 1
    for result in results:
        for line in MISSING.findall(result.output) + re.findall(r"^RETRY .*", result.output, re.M):
            print(f"{result.name}: {line}")
    for number, result in enumerate(r for r in results if r.failure):
        print(f"\nFAILED {result.name}: {result.failure}", *excerpt(result.output), sep="\n  | ", flush=True)
        if number < REPEATED_TESTS_MAX:
            print(repeat_alone(directory, options, result, env), flush=True)
    if go:
        print("Go server:", subprocess.run([go, "--version"], text=True, stdout=subprocess.PIPE).stdout.strip())
    passed, failed, skipped = count(results)
    failed = max(failed, status != 0)
    print(f"The output of all tests is in {os.path.relpath(directory / 'results.xml')}")
    print(f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else ""))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
