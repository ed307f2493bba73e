# shellcheck shell=bash disable=SC2034 # the scripts that source this file read what it sets
# targets.sh: the processors that static binaries are made for, and what the scripts of this directory share. To be sourced.
all_targets=(amd64 arm64 armv7)
version=$(sed -n 's/^project(midge VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt)

say() { printf '\033[1m==> %s\033[0m\n' "$*" >&2; }
die() {
    printf 'dist: %s\n' "$*" >&2
    exit 1
}

# select_target ARCH: sets the names that Debian, the compilers, qemu and OCI have for ARCH.
select_target() {
    case $1 in
    amd64) debian_arch=amd64 triple=x86_64-linux-gnu qemu=qemu-x86_64 platform=linux/amd64 ;;
    arm64) debian_arch=arm64 triple=aarch64-linux-gnu qemu=qemu-aarch64 platform=linux/arm64 ;;
    armv7) debian_arch=armhf triple=arm-linux-gnueabihf qemu=qemu-arm platform=linux/arm/v7 ;;
    *) die "unknown target '$1' (${all_targets[*]})" ;;
    esac
}

# Succeeds if this machine's gcc is recent enough and compiles for the selected target.
has_native_gcc() {
    local release
    release=$(gcc -dumpversion 2>/dev/null) && [ "${release%%.*}" -ge 16 ] && [ "$(gcc -print-multiarch)" = "$triple" ]
}

# Sets `compiler` for the selected target. The cross compilers of Debian 12 and 13 are too old, so clang stands in for them.
select_compiler() {
    if has_native_gcc; then
        compiler=$(command -v gcc)
    else
        tools/deps.sh static-clang
        compiler=$(tools/llvm.sh clang) || die "a static build for $triple needs clang 22"
    fi
}

# configure_target ARCH: configures an ordinary build in build/static/ARCH.
configure_target() {
    local arch=$1 dir=build/static/$1 sysroot=$PWD/build/static/sysroot-$1
    select_target "$arch"
    tools/deps.sh build memory generate clone static "static-$arch"
    select_compiler
    tools/static/sysroot.sh "$arch" "$sysroot"
    [ "$dir/build.ninja" -nt "$sysroot/wanted" ] || rm -rf "$dir" # unpacked files are older than the objects
    grep -qsx "COMPILER:[A-Z]*=$compiler" "$dir/CMakeCache.txt" || rm -rf "$dir"
    say "building for $arch with $compiler"
    cmake -S . -B "$dir" -G Ninja -Wno-unused-cli --toolchain "$PWD/tools/static/toolchain.cmake" \
        "-DCOMPILER=$compiler" "-DTRIPLE=$triple" "-DSYSROOT=$sysroot" -DCMAKE_BUILD_TYPE=Release -DCMAKE_C_FLAGS_RELEASE=-O2 \
        -DMIDGE_TESTS=OFF -DMIDGE_DECODE=ON -DMIDGE_PROFILE= "-DMIDGE_WERROR=${MIDGE_WERROR:-OFF}" >/dev/null
}

# build_target ARCH TARGET...: builds these CMake targets there.
build_target() {
    local dir=build/static/$1
    shift
    # glibc warns of every function that could load a module; server/static/any_linux.c keeps it from doing so.
    cmake --build "$dir" -j "${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}" --target "$@" |
        sed -u -e '/ld: .*: in function .*:$/d; /in statically linked applications requires at runtime/d' \
            -e '/note: the message above does not take linker garbage collection into account/d' >&2
}

# write_checksums DIR: lists the binaries and the image of this version in DIR/SHA256SUMS.
write_checksums() {
    (cd "$1" && find . -maxdepth 1 \( -name "midge-$version-linux-*" -o -name "midge-$version-image.tar" \) -printf '%P\0' |
        sort -z | xargs -0 sha256sum >SHA256SUMS)
}
