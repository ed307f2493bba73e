#!/usr/bin/env bash
# bench_costs.sh: measures all figures of docs/internals/costs.md in one run, with the plain release build.
#
# `./build.sh bench costs` calls this. The output also goes to build/bench/costs.md. It needs root, an idle machine, and
# 12 GB in $TMPDIR. A part that fails does not stop the others, but the exit code is then 1.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
build=$PWD/build/release
tools/deps.sh test bench soak && tests/prepare.sh && ./build.sh build release && tests/certs.sh build/certs || exit
export MIDGE=$build/midge SERVER_UNDER_TEST=$build/midge NODE_PATH=$PWD/build/npm/node_modules CERTS=$PWD/build/certs LOOPS=2
go=${NATS_SERVER:-build/peer/nats-server} failed=0

part() {
    local start=$SECONDS
    printf '\n## %s\n\n' "${*//$PWD\//}"
    "$@" 2>&1 || { failed=1 && echo FAILED; }
    echo "($((SECONDS - start)) s)"
}

measure() {
    "$MIDGE" --version | tail -1
    part tests/bench/instructions.py --midge "$MIDGE"
    part env -u LOOPS ROUNDS=3 SECONDS_EACH=1 tools/bench_speed.py fanout-1000 pairs-8 queue-2x8
    part tests/bench/monitor_cost.py --connections 3000 "$MIDGE"
    part env ONLY=sizes node tests/clients/console/full.mjs
    part env ORDERS=200000 node tests/clients/console/mending.mjs
    for server in "$MIDGE" "$go"; do part tests/bench/backup.py "$MIDGE" "$server" 2; done
    part tests/bench/large.py "$MIDGE" stream 10000000
    part tests/bench/large.py "$MIDGE" entities 2700000
    part tests/bench/large.py "$MIDGE" bucket 5000000
    part node tests/tier/subjects.mjs 10000000 1
    part node tests/tier/archive.mjs
    for name in bare store_readers sublist codec; do part "$build/bench/bench_$name"; done
    part tools/codec_size.sh
    return "$failed"
}

mkdir -p build/bench
measure | tee build/bench/costs.md
