#!/usr/bin/env bash
# deps.sh [PART...]: makes sure that the packages of these parts of cmake/packages.txt are present (default: all parts).
#
# With apt-get it installs the missing ones, which needs root or sudo. Without apt-get it names them, and exits with 1 if
# the server cannot be built without them. It uses no network when nothing is missing.
set -euo pipefail
cd "$(dirname "$0")/.."
list=cmake/packages.txt

die() {
    printf 'deps: %s\n' "$*" >&2
    exit 1
}

# Prints "PACKAGE PROBE" for each package of a part.
rows_of() { awk -v part="[$1]" '/^\[/ { inside = $1 == part; next } inside && NF && !/^#/' "$list"; }

is_present() {
    local package=$1 name=${2#*:}
    [ "$(dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null)" != installed ] || return 0
    case $2 in
    run:*) PATH=$PATH:/usr/sbin:/sbin command -v "$name" >/dev/null ;;
    pc:*) pkg-config --exists "$name" 2>/dev/null ;;
    h:*) "${CC:-cc}" -E -include "$name" -x c /dev/null >/dev/null 2>&1 ;;
    lib:*) [ -f "$("${CC:-cc}" -print-file-name="$name" 2>/dev/null)" ] ;;
    *) return 1 ;;
    esac
}

parts=("$@")
[ $# -gt 0 ] || mapfile -t parts < <(sed -n 's/^\[\(.*\)\]$/\1/p' "$list")
missing=() essential=
for part in "${parts[@]}"; do
    grep -qxF "[$part]" "$list" || die "$list has no part '$part'"
    [ "$part" != generate ] || [ -e .git ] || [ ! -s gen/client.c ] || continue
    while read -r package probe; do
        is_present "$package" "$probe" && continue
        [[ " ${missing[*]} " == *" $package "* ]] || missing+=("$package")
        case $part in build | codec | generate) essential=1 ;; esac
    done < <(rows_of "$part")
done
[ ${#missing[@]} -gt 0 ] || exit 0

if ! command -v apt-get >/dev/null; then
    printf "deps: these packages are missing, by their Debian names; install your system's equivalents: %s\n" "${missing[*]}" >&2
    [ -z "$essential" ]
    exit
fi
as_root=()
if [ "$(id -u)" != 0 ]; then
    command -v sudo >/dev/null || die "sudo is not installed; as root, run: apt-get install ${missing[*]}"
    as_root=(sudo)
fi
printf 'deps: installing %s\n' "${missing[*]}" >&2
"${as_root[@]}" apt-get update -q >&2
"${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${missing[@]}" >&2
