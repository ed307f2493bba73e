#!/usr/bin/env bash
# portable.sh armv7 | musl | COMPILER [FILE...]: checks that the server's sources, or these files, compile without a warning
# for 32-bit ARM, with musl's headers, or with another compiler. It only checks syntax and types, so it takes half a minute.
# The other libraries' headers are this machine's.
set -euo pipefail
cd "$(dirname "$0")/.."
target=${1:?usage: portable.sh armv7 | musl | COMPILER [FILE...]}
shift
[ $# -gt 0 ] || mapfile -t files < <(find runtime server -name '*.c' | sort)
[ $# -eq 0 ] || files=("$@")
musl_headers=/usr/include/$(uname -m)-linux-musl
case $target in
armv7)
    headers=/usr/arm-linux-gnueabihf/include
    compiler=("$(tools/llvm.sh clang || true)" --target=armv7-linux-gnueabihf -nostdlibinc -idirafter "$headers"
        -D_FILE_OFFSET_BITS=64 -D_TIME_BITS=64)
    ;;
musl) # Debian's musl has no crypt.h, and libxcrypt's uses these macros of glibc.
    compiler=(gcc -nostdinc -isystem "$musl_headers" -isystem "$(gcc -print-file-name=include)"
        -D_SYS_CDEFS_H -D__BEGIN_DECLS= -D__END_DECLS= -D__THROW= '-D__nonnull(x)=') headers=$musl_headers
    ;;
*) compiler=("$target") headers=/usr/include ;;
esac
if ! command -v "${compiler[0]}" >/dev/null || [ ! -f "$headers/stdio.h" ]; then
    printf 'SKIP no compiler or headers for %s: run ./build.sh deps cross\n0 passed, 0 failed, 1 skipped\n' "$target"
    exit 77
fi
read -ra warnings < <(sed -n '/^set(MIDGE_WARNINGS/,/)/p' cmake/modules.cmake | grep -o -- '-W[a-z-]*' | xargs)
if "${compiler[@]}" -fsyntax-only -std=c23 -D_GNU_SOURCE -DMIDGE_VERSION='"0"' "${warnings[@]}" -Werror -I. -Iruntime \
    -include cmake/system_headers.h -Iruntime/include -Iserver/embed/include -idirafter /usr/include \
    -idirafter "/usr/include/$(gcc -print-multiarch)" "${files[@]}"; then
    echo '1 passed, 0 failed'
else
    printf 'FAIL the sources do not compile cleanly for %s\n0 passed, 1 failed\n' "$target"
    exit 1
fi
