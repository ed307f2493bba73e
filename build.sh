#!/usr/bin/env bash
# Builds, runs and tests midge. `./build.sh help` lists the commands.
set -euo pipefail
cd "$(dirname "$0")"

[ "${MIDGE_REQUIRE_PEERS:-}" != 0 ] || unset MIDGE_REQUIRE_PEERS

usage() {
    cat <<'TEXT'
usage: ./build.sh COMMAND [arguments]

Each command installs the packages that it needs (with apt-get, as root or by sudo) and builds its own targets.
Without apt-get or root, it names what is missing, and goes on if that is optional.

  run [midge flags]       build the server and its tools, and start the server in the foreground
  check [TYPE]            run the quick unit tests and a few scenarios; needs no network
  test                    run the short tests: conversations with real servers, real NATS and MQTT clients, simulated
                          clusters and the manual
  test long               run the gate's other tests without a sanitizer: simulations, the commands, more
                          clients and midge beside the Go server
  test asan, test tsan    run the gate's tests under that sanitizer: every module, scripted faults, the fuzzers' seeds
  test [TYPE] all         run all tests of the gate and of the full run that suit one build
  test [TYPE] PATTERN     build and run the tests whose name matches
  full [AREA...]          run what the gate leaves out: its tests in the other builds, the searches for planted bugs,
                          clang-tidy's analyzer, and without an area the build of the benchmarks. The areas are
                          store, raft, jetstream, mqtt, fabric, guards, http, tier, codec, console and server.
  soak [MINUTES]          run the full run, all other tests and the long campaigns: fresh seeds, the topology matrix,
                          real faults, fuzzers (60)
  lint                    check layout, layering, types and suspicious code of C, shell, Python and JavaScript
  build [TYPE] [TARGET...]
                          build everything, or these targets, in build/TYPE; the target "programs" is the server and
                          its tools, and "product" adds the libraries
  deps [PART...]          install the missing packages of these parts of cmake/packages.txt (default: all)
  gen                     generate gen/*.c from grammar/
  bench [jetstream | cluster | mqtt | fabric | identity | growth] [NAME]
                          measure a load beside the Go server, or run a named micro-benchmark; --baseline MIDGE as
                          the first argument measures an earlier build, too
  bench speed [NAME...]   measure the headline loads and latencies beside the Go server, Redis and the machine's limit
  bench service [NAME...] compare completed work, errors and pauses with the Go server, on bad links and in outages
  bench wide [NAME...]    measure thousands of streams and consumers, and rarer operations, at two sizes beside the Go server
  bench instructions [NAME...]
                          count the instructions for a message in ten loads, and compare them with a --baseline
  bench page              measure the servers for docs/performance.md in one run
  bench costs             measure midge for docs/internals/costs.md in one run
  bench chart             redraw docs/performance.svg
  fuzz [NAME] [SECONDS]   run one fuzzer, or each in turn; fuzz keep [NAME] adds what they found to the seeds
  coverage                run the tests of `test all`, and report the lines and branches that they take
  coverage codec          the same for the codec toolkit under its own unit tests
  coverage PATH           list the branches of a file or directory that the last of those runs did not take
  parity                  play all scenarios on midge and on the Go server, and rewrite differences.md
  parity differences      rewrite the list of the pages in docs/differences, without running a test
  install [DESTDIR=DIR] [PREFIX=DIR]
                          install the server, its tools, the libraries, headers and documents (/usr/local)
  install codec [DESTDIR=DIR] [PREFIX=DIR]
                          build and install only the codec library, which needs no other library
  dist                    make a source tarball that builds without Ragel and re2c, and the codec library as one
                          .c and one .h file
  dist deb                make Debian packages: the server as a service, its tools, the libraries
  dist static [ARCH...]   make one static file with the server and its tools for each of amd64, arm64 and armv7
  dist image [ARCH...]    make an OCI image for these processors
  cross [ARCH...]         run the unit tests and JetStream scenarios on the static binaries for ARM, under qemu
  clean                   remove build/, dist/ and gen/*.c

TYPE is release (the default), optimized, debug, asan or tsan. An optimized build compiles twice, and measures the
server in between. The packages and this machine's static binary are built that way, unless MIDGE_OPTIMIZE=OFF.
CC chooses the compiler of a new build directory: gcc 16 or clang 22. CLANG chooses the one for sanitizers, fuzzers,
coverage, and the static binaries that this machine's gcc cannot build.
MIDGE_DECODE=OFF leaves out `midge decode` and `midge capture`, and so needs no libpcap.
MIDGE_WERROR=ON makes compiler warnings errors. MIDGE_REQUIRE_PEERS=1 makes a missing peer or tool an error instead
of a reason to skip tests. CI sets both.
TEXT
}

say() { printf '\033[1m==> %s\033[0m\n' "$*" >&2; }
die() {
    printf 'build.sh: %s\n' "$*" >&2
    exit 1
}
is_test_type() { [[ $1 =~ ^(release|optimized|debug|asan|tsan)$ ]]; }

# Where ccache is installed, all checkouts share what one of them compiled.
if command -v ccache >/dev/null; then
    export CMAKE_C_COMPILER_LAUNCHER=${CMAKE_C_COMPILER_LAUNCHER-ccache}
    export CCACHE_BASEDIR=${CCACHE_BASEDIR-$PWD} CCACHE_NOHASHDIR=${CCACHE_NOHASHDIR-1}
    export CCACHE_DEPEND=${CCACHE_DEPEND-1} # A miss then runs the preprocessor once instead of twice.
fi

# configure TYPE ON|OFF: configures build/TYPE, with the tests if the second word is ON. A directory that has the tests
# keeps them, so that `run` and `test` can alternate without a new configuration.
configure() {
    local type=$1 tests=$2 dir=build/$1 flags parts=(build memory generate clone) changes=()
    case $type in
    release | optimized) flags=(-DCMAKE_BUILD_TYPE=Release "-DCMAKE_C_FLAGS_RELEASE=-O2") ;;
    debug) flags=(-DCMAKE_BUILD_TYPE=Debug) ;;
    asan) flags=(-DCMAKE_BUILD_TYPE=Debug -DMIDGE_SANITIZE=address) ;;
    tsan) flags=(-DCMAKE_BUILD_TYPE=Debug -DMIDGE_SANITIZE=thread) ;;
    fuzz) flags=(-DCMAKE_BUILD_TYPE=Debug -DMIDGE_SANITIZE=address -DMIDGE_FUZZ=ON) ;;
    coverage) flags=(-DCMAKE_BUILD_TYPE=Debug -DMIDGE_SANITIZE=coverage) ;;
    deb) # for tools/deb.sh: hardened like the packages of Debian's archive
        tests=OFF
        flags=(-DCMAKE_BUILD_TYPE=Release -DCMAKE_INSTALL_PREFIX=/usr
            "-DCMAKE_INSTALL_LIBDIR=lib/$(dpkg-architecture -qDEB_HOST_MULTIARCH)"
            "-DCMAKE_C_FLAGS_RELEASE=-O2 -g1 -fstack-protector-strong -Wformat -Werror=format-security -D_FORTIFY_SOURCE=2"
            -DCMAKE_{EXE,SHARED}_LINKER_FLAGS="-Wl,-z,relro -Wl,-z,now")
        ;;
    *) die "unknown build type '$type' (release, optimized, debug, asan, tsan, fuzz, coverage, deb)" ;;
    esac
    [ "$tests" = OFF ] || parts+=(check clients)
    [ "$tests/${MIDGE_DECODE:-}" = OFF/OFF ] || parts+=(decode)
    [ -z "${MIDGE_DECODE:-}" ] || flags+=("-DMIDGE_DECODE=$MIDGE_DECODE")
    [[ ${flags[*]} != *MIDGE_SANITIZE* ]] || parts+=(sanitize)
    tools/deps.sh "${parts[@]}"
    [[ ${flags[*]} != *MIDGE_SANITIZE* ]] || flags+=("-DCMAKE_C_COMPILER=$(tools/llvm.sh clang)")
    if [ ! -f "$dir/build.ninja" ]; then
        cmake -S . -B "$dir" -G Ninja "${flags[@]}" "-DMIDGE_TESTS=$tests" "-DMIDGE_WERROR=${MIDGE_WERROR:-OFF}" >&2
    else
        [ "$tests" = OFF ] || grep -qx 'MIDGE_TESTS:BOOL=ON' "$dir/CMakeCache.txt" || changes+=(-DMIDGE_TESTS=ON)
        [ -z "${MIDGE_WERROR:-}" ] || grep -qx "MIDGE_WERROR:BOOL=$MIDGE_WERROR" "$dir/CMakeCache.txt" ||
            changes+=("-DMIDGE_WERROR=$MIDGE_WERROR")
        [ -z "${MIDGE_DECODE:-}" ] || changes+=("-DMIDGE_DECODE=$MIDGE_DECODE")
        [ ${#changes[@]} -eq 0 ] || cmake "$dir" "${changes[@]}" >&2
    fi
    ln -sf "$dir/compile_commands.json" compile_commands.json
}

cmd_build() {
    local type=${1:-release} tests=ON
    [ $# -eq 0 ] || shift
    case $type/$* in */programs | */product | */midge | optimized/gen) tests=OFF ;; esac
    configure "$type" "$tests"
    case $type in optimized | deb) tools/optimize.sh "build/$type" midge "build/$type/midge" ;; esac
    say "building $type${1:+: ${*:1:4}}${5:+ and more}"
    # Huge pages save the compiler page faults, and one extra job keeps the processors busy while ninja starts the next.
    GLIBC_TUNABLES=${GLIBC_TUNABLES-glibc.malloc.hugetlb=1} ninja -C "build/$type" -j "$(($(nproc) + 1))" "$@" >&2
    [ "$type" != release ] || ln -sf midge build/release/nats-server
}

cmd_gen() { cmd_build release gen; }

cmd_deps() { tools/deps.sh "$@"; }

cmd_run() {
    cmd_build release programs
    say "starting build/release/midge $*"
    exec build/release/midge "$@"
}

# Tells tests and tools where tests/prepare.sh has put the Go server and the JavaScript clients.
export_peers() {
    if [ -z "${NATS_SERVER:-}" ] && [ -x build/peer/nats-server ]; then export NATS_SERVER=$PWD/build/peer/nats-server; fi
    if [ -d build/npm/node_modules ]; then export NODE_PATH=$PWD/build/npm/node_modules; fi
}

cmd_check() {
    local type=${1:-release}
    is_test_type "$type" || die "usage: ./build.sh check [release | debug | asan | tsan]"
    cmd_build "$type" quick-tests
    say "checking $type"
    env -u NATS_SERVER tools/run_tests.py "build/$type" -C Quick -L quick
}

prepare_peers() {
    tools/deps.sh build generate check test abi
    if ! tests/prepare.sh gate; then
        [ -z "${MIDGE_REQUIRE_PEERS:-}" ] || die "a peer is missing, and MIDGE_REQUIRE_PEERS is set"
        [ -z "${NATS_SERVER:-}" ] || tests/prepare.sh go || die "NATS_SERVER names no usable Go server: $NATS_SERVER"
        say "a peer is missing: the tests that need it are skipped"
    fi
    export_peers
}

cmd_test() {
    local type=release label targets selection
    ! is_test_type "${1:-}" || { type=$1 && shift; }
    case $#:$* in
    0:) if [[ $type == ?san ]]; then label=gate; else label=short; fi ;;
    1:all | 1:long) label=$1 ;;
    1:*)
        cmd_build "$type" build.ninja # A new test file changes test_targets.txt.
        mapfile -t targets < <(PATTERN=$1 awk '$1 ~ ENVIRON["PATTERN"] { for (i = 2; i <= NF; i++) print $i }' \
            "build/$type/test_targets.txt" | sort -u)
        [ ${#targets[@]} -gt 0 ] || die "no test matches '$1'; build/$type/test_targets.txt lists them"
        selection=(-R "$1")
        ;;
    *) die "usage: ./build.sh test [TYPE] [all | long | PATTERN]" ;;
    esac
    [ -z "${label:-}" ] || targets=("$label-tests") selection=(-L "^$label\$")
    if [ "${label:-}" = short ]; then unset NATS_SERVER; else prepare_peers; fi
    cmd_build "$type" "${targets[@]}"
    say "testing $type"
    tools/run_tests.py "build/$type" "${selection[@]}"
}

# Goes on after a build whose tests have failed. A build in which the areas have no test is left out.
cmd_full() {
    local labels=("${@:-full}") area areas type pattern failed=()
    areas="$(sed -n 's/^set(MIDGE_AREAS \(.*\))$/\1/p' cmake/test_plan.cmake) server"
    for area; do [[ " $areas " == *" $area "* ]] || die "unknown area '$area'; the areas are: $areas"; done
    pattern=$(IFS='|' && echo "^(${labels[*]})\$")
    prepare_peers
    tools/lint.sh deep || failed+=(lint)
    [ $# -gt 0 ] || cmd_build release
    for type in release asan tsan; do
        cmd_build "$type" "${labels[@]/%/-tests}"
        [[ $(ctest --test-dir "build/$type" -N -L "$pattern") != *'Total Tests: 0' ]] || continue
        say "testing $type"
        tools/run_tests.py "build/$type" -L "$pattern" || failed+=("$type")
    done
    [ ${#failed[@]} -eq 0 ] || die "these parts have failed: ${failed[*]}"
}

cmd_clean() {
    rm -rf build dist compile_commands.json
    find gen -name '*.c' -delete
}

cmd=${1:-help}
[ $# -eq 0 ] || shift
case $cmd in
deps | gen | build | run | check | test | full | clean) "cmd_$cmd" "$@" ;;
bench | fuzz | coverage | parity | lint | soak | install | dist | cross)
    export_peers
    exec "tools/$cmd.sh" "$@"
    ;;
help | -h | --help) usage ;;
*)
    usage >&2
    die "unknown command '$cmd'"
    ;;
esac
