#!/usr/bin/env bash
# coverage.sh: runs the tests of `test all` on an instrumented build. It prints the lines and branches that they take in each
# directory, and writes build/coverage/html. The replays of the fuzzers' seeds are left out, because most check no result.
# coverage.sh codec: runs only the codec toolkit's own unit tests, and reports each of its files. It fails if they take
# less than FLOOR percent (95) of the hand-written branches.
# coverage.sh PATH: prints the untaken branches of a file or directory. It measures first if there is no earlier result.
set -euo pipefail
cd "$(dirname "$0")/.."
out=build/coverage status=0

llvm() { "$(tools/llvm.sh "$1")" "${@:2}"; }

# measure CTEST-OPTION...: runs tests and merges their counts. A failed test sets `status`, and the report still follows.
measure() {
    rm -rf "$out/profiles"
    LLVM_PROFILE_FILE=$PWD/$out/profiles/%m%c.profraw tools/run_tests.py "$out" "$@" >&2 || status=1
    llvm llvm-profdata merge -sparse -o "$out/all.profdata" "$out"/profiles/*.profraw
    rm -r "$out/profiles"
}

measure_server() {
    tools/deps.sh test
    tests/prepare.sh gate || echo "coverage: a peer is missing, and the tests that need it are skipped" >&2
    [ ! -x build/peer/nats-server ] || export NATS_SERVER=${NATS_SERVER:-$PWD/build/peer/nats-server}
    ./build.sh build coverage
    measure -LE soak -E '^fuzz_' --timeout 1200
    printf '%s\n' "$out"/midge{,-cli,-creds,-store,-decode,-capture} "$out/lib/libmidge.so" >"$out/programs"
}

measure_codec() {
    local tests
    tests=$(basename -s .c tests/unit/codec/test_*.c | paste -sd '|')
    ./build.sh build coverage unit_codec
    measure -R "^($tests)\$"
    echo "$out/tests/unit_codec" >"$out/programs"
}

# cov VERB OPTION...: runs llvm-cov on the last measurement.
cov() {
    local programs
    mapfile -t programs < <(sed '2,$s/^/-object=/' "$out/programs")
    llvm llvm-cov "$1" "${programs[@]}" -instr-profile="$out/all.profdata" -ignore-filename-regex='^/usr/' "${@:2}"
}

case ${1:-} in
'')
    measure_server
    cov show -format=html -show-branches=count -show-instantiations=false -output-dir="$out/html"
    cov export -summary-only | tools/coverage_table.py server
    echo "The report is $out/html/index.html"
    ;;
codec)
    measure_codec
    cov export -summary-only | tools/coverage_table.py codec "${FLOOR:-95}"
    ;;
*)
    [ -e "$1" ] || { echo "usage: ./build.sh coverage [codec | PATH]" >&2 && exit 2; }
    [ -f "$out/programs" ] || measure_server
    cov export -format=lcov -skip-functions | tools/coverage_table.py untaken "$1"
    ;;
esac
exit "$status"
