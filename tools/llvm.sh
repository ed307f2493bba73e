#!/usr/bin/env bash
# llvm.sh TOOL: prints the path of clang, or of an LLVM tool of the same version, such as llvm-cov. For "runtime" it
# prints the directory of the sanitizers' libraries. It exits with 1 if that is not installed.
#
# The compiler is $CLANG. Without that it is `clang`, or else the highest `clang-N` on the PATH, of version 22 or later.
set -u
is_recent() { version=$("$1" -dumpversion 2>/dev/null) && [ "${version%%.*}" -ge 22 ]; }
clang=${CLANG:-clang}
if [ -z "${CLANG:-}" ] && ! is_recent clang; then
    clang=$(compgen -c clang- | grep -xE 'clang-[0-9]+' | sort -V | tail -n 1)
    is_recent "$clang" || exit 1
fi
clang=$(command -v "$clang") || exit 1
case ${1:?usage: llvm.sh TOOL} in
clang) echo "$clang" ;;
runtime) library=$(compgen -G "$("$clang" -print-resource-dir)/lib/*/libclang_rt.asan*") && dirname "${library%%$'\n'*}" ;;
*)
    version=$("$clang" -dumpversion)
    command -v "$(dirname "$(realpath "$clang")")/$1" || command -v "$1-${version%%.*}" || command -v "$1"
    ;;
esac
