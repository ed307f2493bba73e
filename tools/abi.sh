#!/usr/bin/env bash
# abi.sh check|update [LIBRARY DESCRIPTION HEADER...]: compares a shared library with its stored description, or rewrites
# the description. Without further arguments it builds the codec library in build/abi and uses runtime/codec/abi.
#
# LIBRARY must be compiled by gcc with -g. DESCRIPTION.xml is libabigail's view of its functions and types.
# DESCRIPTION.constants lists the enumerators and numeric macros of the headers: programs compile them in, and libabigail
# misses those that no function's type mentions.
#
# Additions pass. Anything else is a break, which `update` records only under a new SONAME. The descriptions are for
# x86-64; on other machines the exit status is 77.
set -euo pipefail
die() {
    printf 'abi: %s\n' "$*" >&2
    exit 1
}
[[ ${1:-} =~ ^(check|update)$ ]] && [[ $# -eq 1 || $# -ge 4 ]] || die 'usage: abi.sh check|update [LIBRARY DESCRIPTION HEADER...]'
[ "$(uname -m)" = x86_64 ] || exit 77
mode=$1
shift
if [ $# -eq 0 ]; then
    cd "$(dirname "$0")/.."
    tools/deps.sh codec generate abi
    cmake -S . -B build/abi -G Ninja -DMIDGE_CODEC_ONLY=ON -DCMAKE_BUILD_TYPE=Debug -DCMAKE_C_COMPILER=gcc >/dev/null
    ninja -C build/abi midge-codec-shared >&2
    set -- build/abi/lib/libmidge-codec.so runtime/codec/abi runtime/include/midge/*.h
fi
library=$1 stored=$2
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Prints "NAME VALUE" for each enumerator and each macro that is an integer.
list_constants() {
    local cc=(gcc -std=c17 -I "$(dirname "$1")/..") prefixes='(CODEC|MIDGE)_[A-Z0-9_]+'
    realpath "$@" | sed 's/.*/#include "&"/' >"$work/headers.h"
    {
        printf '#include <stdio.h>\n#include "headers.h"\nint main(void) {\n'
        {
            "${cc[@]}" -E -P "$work/headers.h" | grep -owE "$prefixes" || true
            "${cc[@]}" -E -dM "$work/headers.h" | sed -nE "s/^#define ($prefixes) [-(]*([0-9]|CODEC_[A-Z_]* ).*/\\1/p"
        } | { grep -v '_VERSION_\(MAJOR\|MINOR\|PATCH\|NUMBER\)$' || true; } | LC_ALL=C sort -u |
            sed 's/.*/printf("& %lld\\n", (long long)(&));/'
        printf '}\n'
    } >"$work/constants.c"
    "${cc[@]}" -o "$work/constants" "$work/constants.c"
    "$work/constants"
}

soname_in() { sed -n "1s/.* soname='\([^']*\)'.*/\1/p" "$1"; }

# Prints what programs that were built against the stored description would find changed. Fails if there is anything.
keeps_promises() {
    local kept=true
    abidiff --no-default-suppression --no-added-syms "$stored.xml" "$work/new.xml" >"$work/report" || {
        kept=false
        cat "$work/report"
    }
    if LC_ALL=C comm -23 "$stored.constants" "$work/new.constants" | sed 's/^/changed or removed: /' | grep .; then
        kept=false
    fi
    $kept
}

readelf -SW "$library" | grep -F .debug_info >/dev/null || die "$library has no debug information"
abidw --no-corpus-path --no-comp-dir-path --no-show-locs --no-elf-needed --no-parameter-names --short-locs \
    --drop-undefined-syms --exported-interfaces-only --type-id-style hash --out-file "$work/new.xml" "$library"
list_constants "$@" >"$work/new.constants"
soname=$(soname_in "$work/new.xml")

if [ -f "$stored.xml" ] && [ "$(soname_in "$stored.xml")" = "$soname" ]; then
    keeps_promises || die "these changes break programs that use $soname: undo them, or raise the SONAME and run abi.sh update"
elif [ "$mode" = check ]; then
    die "$stored.xml does not describe $soname: run abi.sh update"
fi
if [ "$mode" = update ]; then
    cp "$work/new.xml" "$stored.xml"
    cp "$work/new.constants" "$stored.constants"
fi
