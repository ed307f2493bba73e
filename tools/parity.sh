#!/usr/bin/env bash
# parity.sh [FILTER]: runs all scenarios and real clients on midge (1 and 4 loops) and on the Go server, runs the unit
# tests, and rewrites the summary in differences.md. The tests of each item go to build/parity/items.md. Nothing is run twice.
# parity.sh differences: runs nothing, and rewrites only the links from docs/internals/README.md to docs/differences/.
#
# With a FILTER (as for scenario --only) it runs only those scenarios and changes no document.
# Environment: NATS_SERVER (build/peer/nats-server), MIDGE (build/release/midge), TYPE (release).
# Exit code 0 when nothing failed anywhere.
set -euo pipefail
cd "$(dirname "$0")/.."
type=${TYPE:-release}
go=${NATS_SERVER:-build/peer/nats-server} midge=${MIDGE:-build/$type/midge}
out=build/parity certs=build/certs
failed=0
jobs=$((16 * $(nproc) / 3)) # The three columns share the budget of server processes that tools/run_tests.py has.

say() { printf '\033[1m==> %s\033[0m\n' "$*" >&2; }
die() {
    printf 'parity: %s\n' "$*" >&2
    exit 1
}

# Keeps the opening of the index of the internals, which is edited in place, and replaces what follows its marker with
# a link to each page of docs/differences/.
write_differences() {
    local index=docs/internals/README.md marker='^<!-- Generated from ' file text
    grep -q "$marker" "$index" || die "$index has lost its marker"
    text=$(
        set -e
        sed "/$marker/q" "$index"
        echo
        for file in docs/differences/*.md; do
            printf -- '- [%s](%s)\n' "$(sed -nE '1{s/^# //; s/: deliberate differences$//; p}' "$file")" "../${file#docs/}"
        done
    )
    printf '%s\n' "$text" >"$index"
}

if [ "${1:-}" = differences ]; then
    write_differences
    exit
fi

mkdir -p "$out"
./build.sh build "$type"
[ -x "$go" ] || tests/prepare.sh || true
[ -x "$go" ] || die "no Go server at $go (set NATS_SERVER)"
[ -x "$midge" ] || die "no midge at $midge"
case $(basename "$(realpath "$midge")") in
midge*) ;;
*) die "$midge is not midge: what is shown with it proves nothing" ;;
esac
tests/certs.sh "$certs"
rm -f "$out"/*.tsv

# play COLUMN PROGRAM LOOPS: scenarios, then clients, into COLUMN.tsv (status, place, title, covers).
play() {
    local column=$1 program=$2 loops=$3 source filter=()
    [ -z "${FILTER:-}" ] || filter=(--only "$FILTER")
    say "scenarios on $column"
    "build/$type/tests/scenario" --server "$program" --loops "$loops" --certs "$certs" --results "$out/$column.tsv" \
        --jobs "$jobs" "${filter[@]}" tests/scenarios >"$out/$column.log" || failed=1
    grep -E '^FAIL' "$out/$column.log" || true
    tail -1 "$out/$column.log"
    [ -z "${FILTER:-}" ] || return 0
    client "$column" "$program" "$loops" tests/clients/test_libnats.c "build/$type/tests/test_libnats"
    client "$column" "$program" "$loops" tests/clients/test_libnats_js.c "build/$type/tests/test_libnats_js"
    client "$column" "$program" "$loops" tests/clients/test_paho.c "build/$type/tests/test_paho"
    for source in tests/clients/*.mjs; do
        [ -z "$(covers_of "$source")" ] || client "$column" "$program" "$loops" "$source" node "$source"
    done
}

# The ids behind each "covers:" of the files, on as many lines of the comment as it takes.
covers_of() {
    cat "$@" | tr '\n' ' ' | { grep -oE 'covers:([ *,/]|[A-Z]{2}-[0-9]+|\([^()]*\))+' || true; } |
        { grep -oE '[A-Z]{2}-[0-9]+' || true; } | sort -u | tr '\n' ' '
}

# A test and the headers beside it that it includes: these have cases, too.
with_headers() {
    local header
    echo "$1"
    sed -nE 's,^#include "([a-z_]+\.h|unit/.*)"$,\1,p' "$1" | while read -r header; do
        for header in "$(dirname "$1")/$header" "tests/$header"; do [ ! -f "$header" ] || echo "$header"; done
    done
}

client() {
    local column=$1 program=$2 loops=$3 source=$4 status=PASS
    shift 4
    say "$(basename "$source") on $column"
    local -x MIDGE_CREDS=$PWD/build/$type/midge-creds SERVER_UNDER_TEST=$program LOOPS=$loops CERTS=$certs
    "$@" >"$out/$column-client.log" 2>&1 || status=FAIL
    ! grep -q '^SKIP' "$out/$column-client.log" || status=SKIP
    [ $status != FAIL ] || { failed=1 && cat "$out/$column-client.log"; }
    tail -1 "$out/$column-client.log"
    printf '%s\t%s\t\t%s\n' $status "$source" "$(covers_of "$source")" >>"$out/$column.tsv"
}

FILTER=${1:-}

# Beside each other: they wait more than they compute.
columns=()
(play go "$go" 0; exit "$failed") &
columns+=($!)
(play midge1 "$midge" 1; exit "$failed") &
columns+=($!)
(play midge4 "$midge" 4; exit "$failed") &
columns+=($!)
for column in "${columns[@]}"; do wait "$column" || failed=1; done
[ -z "$FILTER" ] || exit "$failed"

say "unit tests"
shopt -s globstar
for source in tests/{unit,cases,simulations,raft_process}/**/test_*.c; do
    mapfile -t files < <(with_headers "$source")
    ids=$(covers_of "${files[@]}")
    [ -n "$ids" ] || continue
    name=$(basename "$source" .c)
    status=PASS
    log=$out/$name.log
    NATS_SERVER=$(realpath "$go") RAFT_NODE=build/$type/raft-node "build/$type/tests/$name" >"$log" 2>&1 || status=FAIL
    ! grep -q '^SKIP' "$log" || status=SKIP
    [ $status != FAIL ] || { failed=1 && echo "FAIL $name, see $log"; }
    printf '%s\t%s\t\t%s\n' $status "$name" "$ids" >>"$out/unit.tsv"
done

say "writing differences.md and $out/items.md"
for column in "$out"/*.tsv; do LC_ALL=C sort -t $'\t' -k 2,2 -o "$column" "$column"; done # they came as they ended
{
    cat <<'TEXT'
# Evidence for each item

`./build.sh parity` writes this page; do not edit it. Each row is an item of an acceptance list in [spec](../../docs/spec/), with the
tests that name it in a `covers:` line. [The summary](../../differences.md#evidence-of-compatibility) names the commit.

| Column | Counts |
| --- | --- |
| Go, midge | Scenarios and client programs that passed on that server (`ok 3`) or did not (`FAILED 1 of 3`). `skip` means that they may not run there, and `-` that there are none. |
| unit | Unit test *programs* that name the item and passed as a whole. They test midge alone. |

**A row whose Go cell says `never ran` was not compared with the Go server by these tests.** It shows only that midge does
what the specification says, and the specification may have misread the Go server.
TEXT
    awk -v summary="$out/summary.md" -f tools/parity.awk docs/spec/*.md "$out"/{go,midge1,midge4,unit}.tsv
} >"$out/items.md"
{
    sed '/^<!-- Generated /q' differences.md
    printf '\nThese results are of %s, beside the Go server %s.\n\n' "$("$midge" --version | tail -1)" "$("$go" -v | cut -d v -f 3)"
    cat "$out/summary.md"
    echo
    sed -n '/^<!-- End of the generated part/,$p' differences.md
} >"$out/differences.md"
mv "$out/differences.md" differences.md
write_differences
exit "$failed"
