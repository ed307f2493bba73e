#!/usr/bin/env bash
# install.sh [codec] [DESTDIR=DIR] [PREFIX=DIR]: builds the release and installs server, tools, library, headers, documents.
#
# PREFIX is where things will be (default /usr/local); DESTDIR is put in front of it while copying, for packages.
# With `codec` it builds and installs only the codec library.
# BUILD=DIR installs what lies built in that folder and builds nothing.
# The name nats-server is not installed: the Go server's package owns it. Link it yourself where midge takes over.
set -euo pipefail
cd "$(dirname "$0")/.."
prefix=/usr/local build='' component=()
for argument; do
    case $argument in
    codec) component=(--component codec) ;;
    DESTDIR=*) export DESTDIR=${argument#*=} ;;
    PREFIX=*) prefix=${argument#*=} ;;
    BUILD=*) build=${argument#*=} ;;
    *)
        printf 'usage: ./build.sh install [codec] [DESTDIR=DIR] [PREFIX=DIR] [BUILD=DIR]\n' >&2
        exit 1
        ;;
    esac
done
if [ -z "$build" ] && [ ${#component[@]} -gt 0 ]; then
    build=build/codec
    tools/deps.sh codec generate
    cmake -S . -B "$build" -G Ninja -DMIDGE_CODEC_ONLY=ON -DCMAKE_BUILD_TYPE=Release -DCMAKE_C_FLAGS_RELEASE=-O2 >&2
    cmake --build "$build" >&2
elif [ -z "$build" ]; then
    ./build.sh build release product
    build=build/release
fi
case $prefix in /*) ;; *) prefix=$PWD/$prefix ;; esac
cmake --install "$build" --prefix "$prefix" "${component[@]}" | sed -n 's/^-- Installing: //p'
if [ -z "${DESTDIR:-}" ] && [ "$(id -u)" = 0 ] && command -v ldconfig >/dev/null; then ldconfig; fi
