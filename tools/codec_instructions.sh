#!/usr/bin/env bash
# codec_instructions.sh [LIBRARY]: prints the instructions that the parsers take for a message, as callgrind counts them.
#
# It measures the static library of `./build.sh install codec`, or another one. The loop that calls a parser is included.
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
count=10000
[ $# -gt 0 ] || tools/install.sh codec PREFIX="$work/usr" >/dev/null
cc -O2 -I runtime/include tests/bench/codec_instructions.c "${1:-build/codec/lib/libmidge-codec.a}" -o "$work/parse"
printf '| Message | Instructions |\n| --- | ---: |\n'
for name in $("$work/parse"); do
    valgrind -q --tool=callgrind --toggle-collect='parse_*' --callgrind-out-file="$work/counts" "$work/parse" "$name" $count
    awk -v name="$name" -v count=$count '$1 == "totals:" { printf "| %s | %.0f |\n", name, $2 / count }' "$work/counts"
done
