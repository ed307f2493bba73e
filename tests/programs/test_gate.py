#!/usr/bin/env python3
"""Checks what tools/run_tests.py and .ci/run make of tests and stages that fail, hang, skip or pass at a second try."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
ENV = {k: v for k, v in os.environ.items() if k not in ("MIDGE_REQUIRE_PEERS", "NATS_SERVER", "TEST_JOBS")}
results: list[bool] = []


def expect(title, run, status, *parts):
    ok = run.returncode == status and all(part in run.stdout for part in parts)
    results.append(ok)
    if not ok:
        print(f"FAIL {title}: wanted status {status} and {parts}, got {run.returncode}:")
        print(*run.stdout.splitlines(), sep="\n  | ")


def run_tests(scripts, properties="", **env):
    """Runs shell scripts as the tests t0, t1 and so on of a new build directory."""
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, "CTestTestfile.cmake").write_text("".join(
            f"add_test(t{i} /bin/sh -c [=[{script}]=])\n"
            f"set_tests_properties(t{i} PROPERTIES SKIP_RETURN_CODE 77 {properties})\n"
            for i, script in enumerate(scripts)))
        return subprocess.run([TOP / "tools/run_tests.py", directory], env={**ENV, **env}, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def run_ci(build_script, *stages):
    with tempfile.TemporaryDirectory() as directory:
        shutil.copytree(TOP / ".ci", f"{directory}/.ci")
        build = pathlib.Path(directory, "build.sh")
        build.write_text(f"#!/bin/sh\n{build_script}\n")
        build.chmod(0o755)
        return subprocess.run([f"{directory}/.ci/run", *stages], env=ENV, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT)


GOOD = "echo 3 passed, 0 failed"
ABSENT = "echo SKIP no tool: install it; exit 77"
PARTLY = f"echo SKIP one part; {GOOD}"
expect("counts are added", run_tests([GOOD, GOOD]), 0, "\n6 passed, 0 failed\n")
expect("no test is a failure", run_tests([]), 1, "no test ran")
expect("a test that passes alone stays a failure", run_tests([GOOD, "mkdir once && exit 1; true"]), 1,
       "FAILED t1", "alone, t1 fails 0 of 5 times", "\n3 passed, 1 failed\n")
expect("a crash after the closing line is a failure", run_tests([f"{GOOD}; kill -9 $$"]), 1, "fails 5 of 5 times")
expect("a test that hangs is named with its last output",
       run_tests(["mkdir once || exit 1; echo waiting for a peer; sleep 600"], "TIMEOUT 3"), 1,
       "FAILED t0: it was ended at its timeout", "| waiting for a peer")
expect("a sanitizer's report is a failure", run_tests([f"echo 'a.c:1: runtime' 'error: overflow'; {GOOD}"]), 1,
       "a sanitizer reported")
expect("a counted failure is named", run_tests(["echo 3 passed, 1 failed"]), 1, "FAILED t0")
expect("a wrong path of the Go server is named", run_tests([GOOD], NATS_SERVER="/no/server"), 1, "program: /no/server")
expect("a missing tool skips", run_tests([GOOD, ABSENT]), 0, "install it", "3 passed, 0 failed, 1 skipped")
expect("a skipped part is counted", run_tests([PARTLY]), 0, "3 passed, 0 failed, 1 skipped")
expect("a missing program skips", run_tests([GOOD, f"{TOP}/tests/needs.sh no-such-tool"]), 0,
       "no-such-tool is not installed", "3 passed, 0 failed, 1 skipped")
expect("a missing tool fails in CI", run_tests([GOOD, ABSENT], MIDGE_REQUIRE_PEERS="1"), 1, "FAILED t1")
expect("a skipped part fails in CI", run_tests([PARTLY], MIDGE_REQUIRE_PEERS="1"), 1, "FAILED t0")
expect("a scenario for the other server is not missing",
       run_tests([f"echo SKIP a/b.scn:3 title; {GOOD}"], MIDGE_REQUIRE_PEERS="1"), 0)
expect("only the failed scenarios are repeated",
       run_tests(['[ "$SCENARIO_ONLY" = a/b.scn:3 ] || { echo FAIL a/b.scn:3 title; exit 1; }']), 1, "fails 0 of 5")

expect("all stages pass", run_ci(f'[ "$1" != test ] || {GOOD}'), 0, "\n12 passed, 0 failed\n")
expect("every stage runs after a failure", run_ci(f'[ "$1" != lint ] && {GOOD}'), 1,
       "ci: ./build.sh test tsan", "\n12 passed, 1 failed\n")
expect("one stage", run_ci(f'[ "$*" = "test asan" ] && {GOOD}', "asan"), 0, "\n3 passed, 0 failed\n")
PROGRESS = "echo ' 1/2 Test   #7: quick ...   Passed    0.50 sec'; echo ' 2/2 Test #112: slow ...***Failed  61.00 sec'"
expect("the times are printed", run_ci(f"{PROGRESS}; echo 'Total Test time (real) =  62.10 sec'; {GOOD}", "long"), 0,
       "ci:    61.0 s  slow (long)\nci:     0.5 s  quick (long)\n", "(62 s in tests)")
expect("an unknown stage", run_ci(GOOD, "lnit"), 2, "usage")
print(f"{sum(results)} passed, {results.count(False)} failed")
sys.exit(not all(results))
