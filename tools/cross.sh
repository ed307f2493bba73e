#!/usr/bin/env bash
# cross.sh [ARCH...]: tests the static binaries for arm64 and armv7, or for those named, under qemu.
#
# For each it runs the unit tests and some scenarios. In two of those, the servers of a cluster exchange their store directories
# with the binary for amd64, and form one cluster with it. UNIT_TESTS is a regular expression that selects unit tests.
# The logs are in build/static/ARCH/cross. The last line is "N passed, N failed", counted in programs.
set -euo pipefail
cd "$(dirname "$0")/.."
. tools/static/targets.sh
[ $# -gt 0 ] || set -- arm64 armv7
passed=0 failed=0

# These observe the server as a process: its name, its descriptors, its memory. Under qemu they would observe the emulator.
# test_profile looks up its own function names, and the static test programs are stripped. test_hung_lookup needs dynamic linking.
not_emulated='^test_(program|profile|hung_lookup)$'
mapfile -t unit_tests < <(find tests/{unit,cases/server,simulations/store} -name 'test_*.c' ! -name '*_bugs.c' -printf '%f\n' |
    sed 's/\.c$//' | sort | grep -Ev "$not_emulated" | grep -E "${UNIT_TESTS:-.}")

# run NAME COMMAND...: runs it with its output in a log, and prints its last line.
run() {
    local name=$1 result=PASS
    shift
    if "$@" >"$dir/$name.log" 2>&1; then passed=$((passed + 1)); else
        [ $? = 77 ] && result=SKIP || failed=$((failed + 1)) result=FAIL
    fi
    printf '%s %s %s: %s\n' "$result" "$arch" "$name" "$(tail -n 1 "$dir/$name.log")"
}

tools/deps.sh cross
runner=${SCENARIO_RUNNER:-build/release/tests/scenario}
[ -n "${SCENARIO_RUNNER:-}" ] || ./build.sh build release scenario
tests/certs.sh build/static/certs
configure_target amd64
build_target amd64 midge-static
for arch; do
    configure_target "$arch"
    build_target "$arch" midge-static "${unit_tests[@]}"
    dir=$PWD/build/static/$arch/cross
    # qemu's default arm64 processor authenticates pointers, which it emulates very slowly.
    if [ "$arch" = arm64 ]; then export QEMU_CPU=cortex-a72; else unset QEMU_CPU; fi
    mkdir -p "$dir"
    # Tests that start a server find it here.
    printf '#!/bin/sh\nexec %s "%s" "$@"\n' "$qemu" "$dir/../static/midge" >"$dir/midge"
    chmod +x "$dir/midge"
    for test in "${unit_tests[@]}"; do run "$test" timeout 1800 "$qemu" "$dir/tests/$test"; done
    # Many emulated starts or TLS handshakes at once would exceed their timeouts.
    scenarios() { "$runner" --server "$dir/midge" --jobs "$(nproc)" --loops 2 --certs build/static/certs "$@"; }
    run jetstream scenarios tests/scenarios/jetstream/{publish,pull,acks,gets,restart,retention}.scn
    run tls scenarios tests/scenarios/client/tls.scn
    run stores-with-amd64 scenarios --other build/static/amd64/static/midge tests/scenarios/cluster/swap.scn
done
echo "$passed passed, $failed failed"
[ "$failed" = 0 ]
