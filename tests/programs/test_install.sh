#!/usr/bin/env bash
# test_install.sh [all]: the CMake lines of docs/install.md fetch and configure midge from a repository, on a system without
# libpcap. With `all` they build and install it, too, which takes minutes.
cd "$(dirname "$0")/../.." || exit
. tests/programs/check.sh
git rev-parse -q --verify HEAD >/dev/null 2>&1 || skip 'this tree is no git tree (it may be a tarball itself)'
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The repository has the branch main, whichever is checked out here.
git init -q --bare "$work/midge.git"
git -C "$work/midge.git" fetch -q --depth 1 --update-shallow "file://$PWD" HEAD:refs/heads/main
mkdir "$work/project" "$work/pkgconfig"
{
    printf 'cmake_minimum_required(VERSION 4.4)\nproject(user NONE)\n'
    sed -n '/^```cmake/,/^```$/{/^```/!p}' docs/install.md |
        sed "s|file:///srv/git/midge|file://$work/midge.git|; s|/opt/midge|$work/prefix|"
    echo 'ExternalProject_Add_StepTargets(midge configure)'
} >"$work/project/CMakeLists.txt"

IFS=: read -ra directories < <(pkg-config --variable pc_path pkg-config)
find "${directories[@]}" -name '*.pc' ! -name libpcap.pc -exec ln -s -t "$work/pkgconfig" {} + 2>/dev/null
export PKG_CONFIG_LIBDIR=$work/pkgconfig
quietly() { "$@" >"$work/log" 2>&1 || { tail -30 "$work/log" && return 1; }; }
lacks() { ! grep -q "$@"; }

check 'the project is configured' quietly cmake -S "$work/project" -B "$work/build" -G Ninja
check 'midge is fetched and configured' quietly ninja -C "$work/build" midge-configure
check 'it says what is left out' grep -q 'without midge decode' "$work/log"
check 'its installation can be planned' quietly ninja -C "$work/build/midge-prefix/src/midge-build" -t commands install
check 'with the server' grep -q 'server/main.c' "$work/log"
check 'without libpcap' lacks -e -lpcap -e libpcap "$work/log"
if [ "${1:-}" = all ]; then
    check 'it is built and installed' quietly ninja -C "$work/build"
    check 'the server runs' start_server "$work/prefix/bin/midge" "$work/server.log" -js -sd "$work/store"
    check 'so do the other tools' quietly "$work/prefix/bin/midge" store --help
    cp -r examples/embed "$work/embed"
    check 'programs build against libmidge' quietly env PKG_CONFIG_PATH="$work/prefix/lib/pkgconfig" make -C "$work/embed"
    check 'and the one in C runs' quietly "$work/embed/notes" "$work/notes" text
    check 'and the one in C++' quietly "$work/embed/fixture"
    check 'the missing tool is named' grep -q 'midge-decode is not installed' <("$work/prefix/bin/midge" decode 2>&1)
fi
finish
