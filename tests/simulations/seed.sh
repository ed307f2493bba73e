#!/usr/bin/env bash
# Runs the seeded simulations by name.
#
#     seed.sh --list                    the names
#     seed.sh BUILD NAME SEED           one seed, with its trace
#     seed.sh BUILD                     every seed of failed_seeds.txt; prints "N passed, N failed"
set -uo pipefail
cd "$(dirname "$0")/../.." || exit
names=(raft group cluster liveness keys pipeline apply resize operator repair fabric history mqtt share tier store-crash
    guard guarded-work behalf withheld snapshot planned mqtt-fleet mqtt-slow mqtt-copies copy outage frozen written jobs
    api-target sender mqtt-hubs failed-disk)

run_seed() {
    case $1 in
    raft) "$build/raft-sim" --seed "$2" ;;
    store-crash) SEEDS=$2 "$build/tests/test_store_crash" ;;
    history) "$build/history-sim" "$2" ;;
    *) "$build/simulate" "$1" "$2" ;;
    esac
}

[ "${1:-}" != --list ] || { printf '%s\n' "${names[@]}" && exit; }
if [ $# -ne 1 ] && ! [[ $# -eq 3 && " ${names[*]} " == *" $2 "* && $3 =~ ^[0-9]+$ ]]; then
    echo "usage: seed.sh --list | BUILD [NAME SEED]" >&2
    exit 2
fi
build=$1
if [ $# -eq 3 ]; then
    run_seed "$2" "$3"
    exit
fi
passed=0 failed=0
while read -r name seed _; do
    if output=$(run_seed "$name" "$seed" 2>&1 </dev/null); then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
        printf 'FAIL %s %s\n%s\n' "$name" "$seed" "$(tail -n 20 <<<"$output" | sed 's/^/  /')"
    fi
done < <(grep -vE '^(#|$)' tests/simulations/failed_seeds.txt)
echo "$passed passed, $failed failed"
[ "$failed" = 0 ] && [ "$passed" -gt 0 ]
