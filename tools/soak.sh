#!/usr/bin/env bash
# soak.sh [MINUTES]: all tests that are not in the gate, and the campaigns that are too long for it (default: 60 minutes).
#
#   part          what it runs                                                                     its time
#   tests         the tests outside the gate, in the release, asan and tsan builds; cppcheck       outside of MINUTES
#   platforms     the static binaries under qemu, musl, the image, an installation                 outside of MINUTES
#   upgrade       builds 0.7.0 from the git history, and upgrades its stores and a loaded cluster  outside of MINUTES
#   matrix        the whole topology matrix, on midge and on the Go server                         counts, runs to its end
#   jitter        the tests of real processes, with random delays                                  counts, runs to its end
#   power         power cuts on ext4 and XFS images; needs root and loop devices                   counts, runs to its end
#   simulations   every simulation, with fresh seeds                                               half of the rest
#   faults        real processes under faults, and in healthy use                                  a quarter of the rest
#   fuzzers       every fuzzer                                                                     a quarter of the rest
#
# The rest is at least a quarter of MINUTES. SOAK_PARTS selects parts, and SOAK_SEED sets the first seed. A failing seed is
# appended to tests/simulations/failed_seeds.txt. The logs are in build/soak. The last line is "N passed, N failed", in campaigns.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
all_parts="tests platforms upgrade matrix jitter power simulations faults fuzzers"
minutes=${1:-60} parts=" ${SOAK_PARTS:-$all_parts} "
first_seed=${SOAK_SEED:-$((1000000 + (RANDOM << 15 | RANDOM)))}
earlier_commit=5d63337d # 0.7.0, the release from which a rolling upgrade is promised
build=build/release out=build/soak passed=0 failed=0
[[ $minutes =~ ^[1-9][0-9]*$ ]] || { echo "usage: ./build.sh soak [MINUTES]" >&2 && exit 2; }
for part in $parts; do
    [[ " $all_parts " == *" $part "* ]] || { echo "soak: SOAK_PARTS has '$part'; the parts are: $all_parts" >&2 && exit 2; }
done

./build.sh deps test soak abi package cross image && tests/prepare.sh && ./build.sh build release && tests/certs.sh "$build/certs" || exit
export NATS_SERVER=${NATS_SERVER:-$PWD/build/peer/nats-server} NODE_PATH=$PWD/build/npm/node_modules
mkdir -p "$out"

# campaign NAME COMMAND...: runs it with its output in a log, and prints its last line.
campaign() {
    local name=$1 start=$SECONDS result=PASS
    shift
    if "$@" >"$out/$name.log" 2>&1; then passed=$((passed + 1)); else failed=$((failed + 1)) result=FAIL; fi
    printf '%s %s (%d s): %s\n' "$result" "$name" $((SECONDS - start)) "$(tail -n 1 "$out/$name.log")"
}

outside_gate() { ./build.sh build "$1" && tools/run_tests.py "build/$1" -LE gate; }

matrix() {
    "$build/tests/scenario" --server "$1" --loops 2 --certs "$build/certs" --topologies all tests/scenarios
}

# build_earlier DIRECTORY: the second run finds everything built. That release was written for gcc 12, so a warning is no error.
build_earlier() {
    if [ ! -d "$1" ]; then
        mkdir -p "$1.new" && git archive "$earlier_commit" | tar -x -C "$1.new" && mv "$1.new" "$1" || return
    fi
    env -u CCACHE_BASEDIR MIDGE_WERROR=OFF "$1/build.sh" build release programs && "$1/build/release/midge" --version
}

# simulate NAME SECONDS: runs one fresh seed after the other, and stops at the first that fails.
simulate() {
    local seed=$first_seed end=$((SECONDS + $2))
    while tests/simulations/seed.sh "$build" "$1" "$seed" >"$out/$1.trace" 2>&1; do
        seed=$((seed + 1))
        [ "$SECONDS" -lt "$end" ] || { echo "$((seed - first_seed)) seeds from $first_seed are clean" && return 0; }
    done
    echo "$1 $seed found by the soak run" >>tests/simulations/failed_seeds.txt
    echo "seed $seed failed; see $out/$1.trace, or run: tests/simulations/seed.sh $build $1 $seed"
    return 1
}

if [[ $parts == *" tests "* ]]; then
    for type in release asan tsan; do campaign "tests-$type" outside_gate "$type"; done
    campaign clang-tidy tools/lint.sh deep
    campaign cppcheck tools/lint.sh cppcheck
fi
if [[ $parts == *" platforms "* ]]; then
    campaign cross tools/cross.sh
    campaign musl tools/portable.sh musl
    campaign image tests/image/test_image.sh "$(DIST_DIR=$out tools/static/image.sh 2>"$out/image-build.log")"
    campaign install tests/programs/test_install.sh all
fi
if [[ $parts == *" upgrade "* ]]; then
    [ -n "${EARLIER_RELEASE:-}" ] || campaign earlier-release build_earlier "build/midge-$earlier_commit"
    earlier=${EARLIER_RELEASE:-build/midge-$earlier_commit/build/release/midge}
    for test in release_stores replace; do
        campaign "upgrade-$test" env EARLIER_RELEASE="$earlier" SERVER_UNDER_TEST="$build/midge" LOOPS=2 node "tests/clients/$test.mjs"
    done
fi
SECONDS=0
if [[ $parts == *" matrix "* ]]; then
    campaign matrix-midge matrix "$build/midge"
    campaign matrix-go matrix "$NATS_SERVER"
fi
if [[ $parts == *" jitter "* ]]; then
    campaign jitter env LD_PRELOAD="$PWD/$build/tests/jitter.so" JITTER_MS=200 SCENARIO_TIMEOUT_SCALE=2 \
        tools/run_tests.py "$build" -R '^(scenarios_|fabric_|mixed_|client_)'
fi
if [[ $parts == *" power "* ]]; then
    for system in ext4 xfs; do
        if [ "$(id -u)" = 0 ] && [ -e /dev/loop-control ] && command -v "mkfs.$system" >/dev/null; then
            campaign "power-$system" tests/programs/power_cuts.py "$build/midge" "$system" --seed "$first_seed" \
                ${EARLIER_RELEASE:+--earlier "$EARLIER_RELEASE"}
            for mode in synced written; do
                campaign "power-$system-$mode" tests/programs/power_cuts.py "$build/midge" "$system" --seed "$first_seed" \
                    --replica-ack "$mode"
            done
        else
            echo "SKIP power-$system: it needs root, loop devices and mkfs.$system"
        fi
    done
fi
left=$((minutes * 60 - SECONDS))
[ "$left" -ge $((minutes * 15)) ] || left=$((minutes * 15))
if [[ $parts == *" simulations "* ]]; then
    mapfile -t simulations < <(tests/simulations/seed.sh --list)
    for name in "${simulations[@]}"; do
        campaign "$name" simulate "$name" $((left / 2 / ${#simulations[@]}))
    done
fi
if [[ $parts == *" faults "* ]]; then
    seconds=$((left / 8 < 15 ? 15 : left / 8))
    campaign histories-midge env SERVER_UNDER_TEST="$build/midge" \
        "$build/tests/differential_histories" "$first_seed" $((first_seed + minutes))
    campaign histories-go "$build/tests/differential_histories" "$first_seed" $((first_seed + minutes))
    campaign large-object tests/programs/test_commands_objects.py "$build" --all
    campaign declarations tests/programs/test_commands_declare.py "$build" --all
    campaign raft-processes tests/raft_process/soak.sh "$seconds" "$first_seed"
    campaign cluster-processes env SERVER_UNDER_TEST="$build/midge" CERTS="$build/certs" \
        node tests/clients/faults.mjs "$seconds" "$first_seed"
    campaign healthy-use env SERVER_UNDER_TEST="$build/midge" MIDGE="$build/midge" node tests/clients/healthy.mjs $((minutes * 20))
fi
if [[ $parts == *" fuzzers "* ]]; then
    harnesses=(fuzz/fuzz_*.c)
    campaign fuzzers tools/fuzz.sh $((left / 4 / ${#harnesses[@]} + 1))
fi
echo "$passed passed, $failed failed"
[ "$failed" = 0 ] && [ "$passed" -gt 0 ]
