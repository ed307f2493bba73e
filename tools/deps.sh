#!/usr/bin/env bash
# deps.sh [PART...]: makes sure that the packages of these parts of cmake/packages.txt are present (default: all parts).
#
# With apt-get, and root or sudo, it installs the missing ones, and waits for another apt that runs.
# It names what is still missing, with the command that
# installs it on this system. It exits with 1 unless all of that is optional; with MIDGE_REQUIRE_PEERS nothing is optional.
# It uses no network when nothing is missing.
set -euo pipefail
cd "$(dirname "$0")/.."
list=cmake/packages.txt
# These are in the order of the list's columns.
installers=('apt-get install' 'dnf install' 'apk add' 'pacman -S')
lock_wait_s=1800
declare -A rows

say() { printf 'deps: %s\n' "$*" >&2; }

rows_of() { awk -v part="[$1]" '/^\[/ { inside = $1 == part; next } inside && NF && !/^#/' "$list"; }

is_present() {
    local package=$1 name=${2#*:}
    [ "$(dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null)" != installed ] || return 0
    case $2 in
    run:cc) command -v "${CC:-cc}" >/dev/null ;;
    run:*) PATH=$PATH:/usr/sbin:/sbin command -v "$name" >/dev/null ;;
    llvm:*) tools/llvm.sh "$name" >/dev/null ;;
    pc:*) pkg-config --exists "$name" 2>/dev/null ;;
    h:*) "${CC:-cc}" -E -include "$name" -x c /dev/null >/dev/null 2>&1 ;;
    lib:*) [ -f "$("${CC:-cc}" -print-file-name="$name" 2>/dev/null)" ] ;;
    py:*) python3 -c "import $name" 2>/dev/null ;;
    file:*) [ -e "$name" ] ;;
    *) return 1 ;;
    esac
}

is_optional() { [ -z "${MIDGE_REQUIRE_PEERS:-}" ] && grep -qxF "[$1] optional" "$list"; }

# Runs the probes that are scripts, and prints what they miss. Returns 1 unless all of that is optional.
check_scripts() {
    local part probe why status=0
    for part in "${parts[@]}"; do
        while read -r _ probe _; do
            [[ $probe == script:* ]] && ! why=$("${probe#*:}") || continue
            if is_optional "$part"; then say "optional for $part: $why"; else say "required for $part: $why" && status=1; fi
        done < <(rows_of "$part")
    done
    return $status
}

# Sets `required` and `optional` to the Debian names of the missing packages, and `rows` to the rest of their rows.
find_missing() {
    local part package probe names
    required=() optional=()
    for part in "${parts[@]}"; do
        grep -q "^\[$part\]" "$list" || { say "$list has no part '$part'" && exit 1; }
        [ "$part" != generate ] || [ -e .git ] || [ ! -s gen/client.c ] || continue
        [ "$part" != clone ] || [ -e .git ] || continue
        while read -r package probe names; do
            [[ $probe != script:* ]] && ! is_present "$package" "$probe" || continue
            rows[$package]=${names:-$package $package $package}
            if is_optional "$part"; then
                [[ " ${required[*]} ${optional[*]} " == *" $package "* ]] || optional+=("$package")
            else
                [[ " ${required[*]} " == *" $package "* ]] || required+=("$package")
            fi
        done < <(rows_of "$part")
    done
}

# apt_get ARGUMENT...: runs apt-get, and waits while another program holds one of its locks, as unattended upgrades do on
# a new machine. apt's own option for that does not cover the lock of the package lists.
apt_get() {
    local errors deadline=$((SECONDS + lock_wait_s)) has_said=
    until errors=$("${as_root[@]}" env LC_ALL=C DEBIAN_FRONTEND=noninteractive apt-get "$@" 2>&1 >&3); do
        if [[ $errors != *'Could not get lock'* ]] || [ $SECONDS -ge $deadline ]; then
            echo "$errors" >&2
            [[ $errors != *'Could not get lock'* ]] || { say "apt is still busy; try again when it has finished" && exit 1; }
            return 1
        fi
        [ -n "$has_said" ] || say "waiting up to $((lock_wait_s / 60)) minutes for another apt to finish: ${errors%%$'\n'*}"
        has_said=yes
        sleep 1
    done 3>&2
    [ -z "$errors" ] || echo "$errors" >&2
}

apt_install() { apt_get install -y -q --no-install-recommends "$@"; }

# Installs what it can. An optional package that this release lacks does not keep out the others.
install_missing() {
    local package as_root=()
    command -v apt-get >/dev/null || return 0
    if [ "$(id -u)" != 0 ]; then
        as_root=(sudo)
        [ -t 0 ] || as_root+=(-n)
        "${as_root[@]}" true 2>/dev/null || return 0
    fi
    say installing "${required[@]}" "${optional[@]}"
    apt_get update -q || say "cannot update all package lists"
    ! apt_install "${required[@]}" "${optional[@]}" || return 0
    [ ${#required[@]} -eq 0 ] || apt_install "${required[@]}" || return 0
    for package in "${optional[@]}"; do apt_install "$package" || continue; done
}

# advice COLUMN PACKAGE...: prints how to get the packages with one of the installers.
advice() {
    local column=$1 package names packaged='' sources='' as='as root, '
    for package in "${@:2}"; do
        read -r -a names <<<"$package ${rows[$package]}"
        if [ "${names[column]}" = - ]; then
            sources+="; get ${package%-dev} from ${names[4]}"
        elif [[ "$packaged " != *" ${names[column]} "* ]]; then
            packaged+=" ${names[column]}"
        fi
    done
    [ "$(id -u)" != 0 ] || as=
    if [ -n "$packaged" ]; then echo "${as}run: ${installers[column]}$packaged$sources"; else echo "${sources#; }"; fi
}

# report TEXT PACKAGE...: prints one line for this system's installer. On an unknown system it prints one for each.
report() {
    local column
    for column in "${!installers[@]}"; do
        ! command -v "${installers[column]%% *}" >/dev/null || { say "$1; $(advice "$column" "${@:2}")" && return; }
    done
    say "$1; use your system's equivalent of one of these lines"
    for column in "${!installers[@]}"; do say "  $(advice "$column" "${@:2}")"; done
}

parts=("$@")
[ $# -gt 0 ] || mapfile -t parts < <(sed -n 's/^\[\(.*\)\].*/\1/p' "$list")
find_missing
if [ $((${#required[@]} + ${#optional[@]})) -gt 0 ]; then
    install_missing
    find_missing
fi
status=0
check_scripts || status=1
[ ${#optional[@]} -eq 0 ] || report "optional packages are missing" "${optional[@]}"
[ ${#required[@]} -eq 0 ] || { report "required packages are missing" "${required[@]}" && status=1; }
exit $status
