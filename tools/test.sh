#!/usr/bin/env bash
# test.sh DIRECTORY [CTEST-OPTION...]: runs the tests of a build directory once, then prints what was skipped, what failed,
# what was retried, and the line "N passed, N failed[, N skipped]".
#
# This script repeats nothing. The only retries are those of scenarios that ask for one by name (tests/scenarios/README.md).
set -euo pipefail
cd "$(dirname "$0")/.."
dir=$1
shift
log=$dir/Testing/Temporary/LastTest.log

# Repeats the failures and the sanitizer reports at the end of a log of thousands of lines.
show_failures() {
    awk '/^FAIL|^RETRY|had failures:/ { left = 12 } /^PASS|^SKIP|^KNOWN|^<end of output>/ { left = 0 }
         left > 0 && left-- || /SUMMARY: .*Sanitizer|runtime error:/' "$log" | cut -c 1-400 | awk 'NR <= 200'
}

# Adds up the closing lines of the test programs. A program that failed without such a line counts as one failure.
count_tests() {
    awk -v rc="$1" '
        /^[0-9]+\/[0-9]+ Testing: / { before = failed }
        /^RETRY / { retries++ }
        /^KNOWN / { known++ }
        /^[0-9]+ passed, [0-9]+ failed/ { passed += $1; failed += $3; if ($6 ~ /^skipped/) skipped += $5; lines++ }
        /^Test Failed/ { if (failed == before) failed++ }
        END { if (lines == 0) { print "no test ran"; exit 1 }
              if (rc != 0 && failed == 0) failed = 1
              printf "retries: %d; known failures of the topology matrix: %d\n", retries, known
              printf "%d passed, %d failed%s\n", passed, failed, skipped ? ", " skipped " skipped" : "" }' "$log"
}

export ASAN_OPTIONS=${ASAN_OPTIONS:-detect_leaks=1:abort_on_error=0}
export UBSAN_OPTIONS=${UBSAN_OPTIONS:-print_stacktrace=1}
export TSAN_OPTIONS=${TSAN_OPTIONS:-halt_on_error=1:second_deadlock_stack=1}
jobs=${TEST_JOBS:-$(($(nproc) + 1))} # most of the long tests wait for timers
rc=0
rm -f "$log"
ctest --test-dir "$dir" -j "$jobs" --no-tests=error --output-on-failure "$@" || rc=$?
grep -aE '^SKIP' "$log" || true
show_failures
# A test that starts a server may not look at its exit code. A sanitizer's report fails the run all the same.
if grep -aqE 'SUMMARY: .*Sanitizer|: runtime error: ' "$log"; then rc=1; fi
[ -z "${NATS_SERVER:-}" ] || printf 'Go server: %s\n' "$("$NATS_SERVER" --version)"
count_tests "$rc"
exit "$rc"
