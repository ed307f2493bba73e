#!/usr/bin/env bash
# Fetches the peers of the tests that cmake/packages.txt does not install. Their versions are pinned, so that a test
# fails only because midge has changed.
#
#   build/peer/nats-server   the Go server, unpacked from Debian's package and never installed. The package comes from
#                            the Debian archive that this machine is configured for, and stays in the user's cache.
#                            If Debian no longer has the pinned version, the nearest later one is taken.
#                            NATS_SERVER names another program, of version 2.15 or later.
#   build/peer/promtool      the checker of metrics, unpacked from the package prometheus, which would start a server
#   build/peer/s3            MinIO and Garage from conda-forge, for the tests of tiered storage; they need micromamba
#   build/npm/node_modules   the JavaScript clients of tests/clients/package-lock.json; they need Node.js 26
#   build/encoders           the encoders against which the console's decoders are tested
#
# `./build.sh test all` runs this script, which does nothing when all are present. If a peer cannot be fetched, the script
# says how to get it, prepares the others and exits with 1. With the argument "go", it prepares only the Go server.
# With "gate", it leaves out promtool and Garage, which only the soak run uses.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

top=$PWD
go_version=2.15.1
minio=minio-server=2025.01.20.14.49.07 garage=garage=2.2.0
oldest=2.15
suites=(sid testing)
peer=build/peer
packages=${XDG_CACHE_HOME:-$HOME/.cache}/midge/peers
npm_dir=build/npm

say() { printf 'prepare: %s\n' "$*" >&2; }

# The machine's Debian sources with the suite replaced, in the same two formats. Only entries of the archive that
# carries this release's main suite are taken (not security, not other vendors).
codename() { (. /etc/os-release && echo "${VERSION_CODENAME:-}"); }

swap_one_line() {
    awk -v from="$1" -v to="$suite" '
        $1 == "deb" {
            at = 2
            if ($2 ~ /^\[/) { while ($at !~ /\]$/ && at < NF) at++; at++ }
            if ($(at + 1) == from) { $(at + 1) = to; print }
        }' /etc/apt/sources.list /etc/apt/sources.list.d/*.list 2>/dev/null
}

swap_deb822() {
    local f
    for f in /etc/apt/sources.list.d/*.sources; do
        [ -f "$f" ] || continue
        # paragraphs are separated by empty lines; a paragraph is kept when its Suites name this release itself
        awk -v from="$1" -v to="$suite" '
            function flush() {
                if (keep && !off) printf "%s\n", text
                text = ""; keep = 0; off = 0
            }
            /^[[:space:]]*$/ { flush(); next }
            /^#/ { next }
            tolower($1) == "suites:" {
                for (i = 2; i <= NF; i++) if ($i == from) keep = 1
                text = text "Suites: " to "\n"; next
            }
            tolower($1) == "enabled:" && tolower($2) == "no" { off = 1 }
            tolower($1) == "types:" { text = text "Types: deb\n"; next }
            { text = text $0 "\n" }
            END { flush() }' "$f"
    done
}

write_sources() {
    local release suite parts=$peer/sources.list.d
    release=$(codename)
    [ -n "$release" ] || { say "/etc/os-release names no release"; return 1; }
    rm -rf "$parts"
    mkdir -p "$parts"
    for suite in "${suites[@]}"; do
        swap_one_line "$release" >>"$parts/peer.list"
        swap_deb822 "$release" >>"$parts/peer.sources"
    done
    [ -s "$parts/peer.list" ] || rm "$parts/peer.list"
    [ -s "$parts/peer.sources" ] || rm "$parts/peer.sources"
    [ -n "$(ls "$parts")" ] || { say "no apt source of this machine carries the suite '$release'"; return 1; }
}

private_apt() {
    local dir=$top/$peer program=$1
    shift
    "$program" -q -o "Dir::Etc::sourcelist=$dir/none.list" -o "Dir::Etc::sourceparts=$dir/sources.list.d" \
        -o "Dir::State::lists=$dir/lists" -o "Dir::Cache=$dir/cache" "$@"
}

# Reads Debian versions, one a line. Prints the lowest that is not below the pinned version, or fails.
nearest_version() {
    local version best=
    while read -r version; do
        dpkg --compare-versions "${version#*:}" ge "$go_version" || continue
        [ -n "$best" ] && dpkg --compare-versions "${best#*:}" le "${version#*:}" || best=$version
    done
    [ -n "$best" ] && echo "$best"
}

# Puts the package of the nearest version that one of the suites has into the cache.
download_peer() {
    local version
    write_sources || return 1
    mkdir -p "$peer/lists/partial" "$peer/cache/archives/partial" "$packages"
    : >"$peer/none.list"
    private_apt apt-get update >&2 || say "cannot read all package lists of: ${suites[*]}"
    version=$(private_apt apt-cache madison nats-server | awk '{ print $3 }' | nearest_version) ||
        { say "the package lists have no nats-server $go_version or later"; return 1; }
    (cd "$peer" && private_apt apt-get download "nats-server=$version" >&2 &&
        mv nats-server_*.deb "$packages/nats-server_${version#*:}_$(dpkg --print-architecture).deb")
}

is_recent() { [ "$(printf '%s\n' "$oldest" "$1" | sort -V | head -n 1)" = "$oldest" ]; }

# Prints the cached package of the nearest version.
kept_package() {
    local version
    version=$(find "$packages/" -name 'nats-server_*.deb' -printf '%f\n' 2>/dev/null | cut -d_ -f2 | nearest_version) &&
        find "$packages/" -name "nats-server_${version}_*.deb" -print -quit
}

# peer_works PROGRAM: it is a Go server that is recent enough. midge prints a second line and does not count.
peer_works() {
    local answer
    answer=$("$1" --version 2>/dev/null) || { say "cannot run $1"; return 1; }
    if [[ $answer =~ ^nats-server:\ v([0-9][^[:space:]]*)$ ]] && is_recent "${BASH_REMATCH[1]}"; then
        say "the Go server is v${BASH_REMATCH[1]}"
        return 0
    fi
    say "$1 reports '$answer', but the tests need the Go server $oldest or later"
    return 1
}

prepare_peer() {
    if [ -n "${NATS_SERVER:-}" ]; then
        peer_works "$NATS_SERVER"
        return
    fi
    [ "$("$peer/nats-server" --version 2>/dev/null)" != "nats-server: v$go_version" ] || return 0
    command -v apt-get >/dev/null || return 1
    mkdir -p "$peer"
    local package
    kept_package >/dev/null || { say "downloading the Go server" && download_peer; }
    package=$(kept_package) || return 1
    [[ ${package##*/} == nats-server_${go_version}[-+]* ]] ||
        say "Debian no longer has the pinned Go server $go_version, so the tests use the nearest later one: ${package##*/}"
    rm -rf "$peer/root" "$peer/nats-server"
    dpkg-deb -x "$package" "$peer/root" || return 1
    (cd "$peer" && ln -s root/usr/*bin/nats-server nats-server)
    peer_works "$peer/nats-server"
}

prepare_promtool() {
    ! command -v promtool >/dev/null && [ ! -x "$peer/promtool" ] || return 0
    command -v apt-get >/dev/null || { say "no apt-get here"; return 1; }
    mkdir -p "$peer"
    say "downloading promtool"
    (cd "$peer" && rm -f prometheus_*.deb && apt-get -q download prometheus >&2) || return 1
    dpkg-deb --fsys-tarfile "$peer"/prometheus_*.deb | tar -x -C "$peer" --strip-components=3 ./usr/bin/promtool || return 1
    rm "$peer"/prometheus_*.deb
}

# prepare_s3 PACKAGE...: the program of a package has the first word of its name.
prepare_s3() {
    local package complete=true
    for package in "$@"; do [ -x "$peer/s3/bin/${package%%[-=]*}" ] || complete=false; done
    ! $complete || return 0
    command -v micromamba >/dev/null || return 1
    say "downloading $*"
    micromamba create -q -y -p "$top/$peer/s3" --override-channels -c conda-forge "$@" >&2
}

# prepare_npm FROM TO: installs the packages of the lock file in FROM.
prepare_npm() {
    ! cmp -s "$1/package-lock.json" "$2/installed.json" || return 0
    say "installing the packages of $1"
    mkdir -p "$2" && cp "$1"/package{,-lock}.json "$2" &&
        npm ci --silent --no-audit --no-fund --prefix "$2" >&2 &&
        cp "$1/package-lock.json" "$2/installed.json"
}

rc=0
missing() {
    say "$*"
    rc=1
}
prepare_peer || missing "the Go server $go_version is missing: get it from https://github.com/nats-io/nats-server/releases" \
    "and set NATS_SERVER to its path"
[ "${1:-}" != go ] || exit $rc
if [ "${1:-}" = gate ]; then
    prepare_s3 "$minio" || missing "MinIO is missing: install micromamba, or put the program into $peer/s3/bin"
else
    prepare_promtool || missing "promtool is missing: get it from https://prometheus.io/download and put it on the PATH"
    prepare_s3 "$minio" "$garage" || missing "MinIO and Garage are missing: install micromamba, or put both programs into $peer/s3/bin"
fi
if why=$(tools/node.sh); then
    prepare_npm tests/clients "$npm_dir" && prepare_npm tests/clients/console/encoders build/encoders ||
        missing "the JavaScript clients are missing: run tests/prepare.sh with a network"
else
    missing "the JavaScript clients cannot run: $why"
fi
exit $rc
