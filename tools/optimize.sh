#!/usr/bin/env bash
# optimize.sh DIR TARGET PROGRAM: prepares the configured release build in DIR for profile-guided optimization.
#
# It builds TARGET with counters, plays the loads below on its PROGRAM, and configures DIR to use the counts. The caller then
# builds what it needs. The loads take half a minute, and use only loopback ports and a temporary directory.
# With MIDGE_OPTIMIZE=OFF it configures DIR for a build without a profile.
#
# optimize.sh --store: measures build/optimized, and saves its counts in cmake/profile for the ordinary release build.
set -euo pipefail
cd "$(dirname "$0")/.."
if [ "$*" = --store ]; then
    MIDGE_OPTIMIZE=ON ./build.sh build optimized gen
    archive=$(sed -n 's/^MIDGE_STORED_PROFILE:INTERNAL=//p' build/optimized/CMakeCache.txt)
    mkdir -p cmake/profile
    cd build/optimized
    find CMakeFiles -name '*.gcda' | sort | tar -c -T - --owner=0 --group=0 --numeric-owner --mtime=@0 | xz -9 >"$archive"
    exit
fi
[ $# = 3 ] || { echo 'usage: tools/optimize.sh DIR TARGET PROGRAM, or tools/optimize.sh --store' >&2 && exit 2; }
dir=$1 target=$2 program=$3
[ "${MIDGE_OPTIMIZE:-}" != OFF ] || exec cmake "$dir" -DMIDGE_PROFILE=none >/dev/null

# The compiler treats a branch that no load takes as cold, so every common path of a message belongs here.
declare -A loads=(
    [nats]='publish-16 fanout-8 fanout-1000 fanout-64k-4 queue-2x8 wildcards request-16 import-1 churn tls-fanout-1'
    [js]='publish-512-memory publish-512-durable publish-16k-lazy one-128-durable pull-1-lazy pull-100-lazy push-lazy
          ordered-lazy queue-lazy kv-put-durable kv-get-lazy kv-watch-lazy'
    [cluster]='r3-512-durable r3-one-durable r3-clients-durable r3-jobs-durable r3-worker
               r3-200-written r3-one-written r3-clients-written r3-jobs-written'
    [fabric]='route-16 route-1k route-request'
    [mqtt]='fanout-qos0-16 publish-qos1-8')

./build.sh build release {nats,js,cluster,fabric,mqtt}-load
tests/certs.sh build/certs
cmake "$dir" -DMIDGE_PROFILE=collect >/dev/null
GLIBC_TUNABLES=${GLIBC_TUNABLES-glibc.malloc.hugetlb=1} cmake --build "$dir" -j "$(($(nproc) + 1))" --target "$target" >&2
find "$dir" -name '*.gcda' -delete
for kind in "${!loads[@]}"; do
    flags=(--server "$program" --loops 2 --seconds 0.4)
    [ "$kind" != js ] || flags+=(--messages 50000)
    for load in ${loads[$kind]}; do
        echo "optimize: $load" >&2
        "build/release/bench/$kind-load" "${flags[@]}" "$load" >/dev/null
    done
done
[ -n "$(find "$dir" -name '*.gcda')" ] || { echo "optimize: $program wrote no counts" >&2 && exit 1; }
cmake "$dir" -DMIDGE_PROFILE=use >/dev/null
