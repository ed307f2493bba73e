#!/usr/bin/env bash
# selftest.sh RUNNER SERVER CERTS SANITIZER: the runner must fail every scenario of must_fail.bad, and keep to its rules for
# retries. SANITIZER is that of the build, or "none".
set -uo pipefail
runner=$1 server=$2 certs=$3 sanitizer=$4
if [ ! -x "$server" ]; then
    echo "SKIP selftest: $server does not exist"
    exit 77
fi
here=$(dirname "$0")
bad=$here/must_fail.bad
STATE=$(mktemp -d)
export STATE
trap 'rm -rf "$STATE"' EXIT
total=$(grep -c '^scenario ' "$bad")
# The waits of a scenario that must fail are all waited out, so they are short and many run at once.
SCENARIO_STEP_MS=1000 "$runner" --server "$server" --certs "$certs" --jobs 16 "$bad" >"$STATE/output" 2>&1
failed=$(grep -c '^FAIL ' "$STATE/output")
grep -E '^PASS |took too long|player crashed' "$STATE/output"
crashed=$(grep -cE 'took too long|player crashed' "$STATE/output")
good=$((failed - crashed))

# outcomes EXPECTED TITLE [FLAG...]: the first words that the runner prints for that scenario of retries.bad.
outcomes() {
    local expected=$1 title=$2 seen
    shift 2
    seen=$(SCENARIO_STEP_MS=20000 "$runner" --server "$server" --only "$title" "$@" "$here/retries.bad" |
        grep -oE '^(RETRY|FAIL|PASS|N/A)' | xargs)
    total=$((total + 1))
    if [ "$seen" = "$expected" ]; then good=$((good + 1)); else echo "FAIL $title: '$seen', expected '$expected'"; fi
}
outcomes FAIL "fails once"
outcomes FAIL "crashes"
if [ "$sanitizer" = none ]; then
    outcomes "RETRY PASS" "asks for a retry"
    outcomes "RETRY FAIL" "always fails"
else
    outcomes FAIL "asks for a retry"
fi
SCENARIO_ONLY=$here/retries.bad:$(grep -n '^scenario passes' "$here/retries.bad" | cut -d : -f 1) outcomes PASS s
outcomes N/A passes --topologies gateway
echo "$good passed, $((total - good)) failed"
[ "$good" = "$total" ]
