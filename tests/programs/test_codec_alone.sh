#!/usr/bin/env bash
# test_codec_alone.sh: the codec library without the server. Another project takes it from a git URL; its ABI is compared
# with the stored description; it builds for a Cortex-M; and the single-file form builds with one command.
cd "$(dirname "$0")/../.." || exit
. tests/programs/check.sh
. tests/programs/consumer.sh
needs git ragel re2c gcc g++ abidiff
clang=$(tools/llvm.sh clang) || skip 'clang is not installed'
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A repository of the working tree without the server's sources, so that a dependency on them fails.
repository=$work/midge
mkdir -p "$repository/runtime"
cp -r CMakeLists.txt cmake grammar tools "$repository"
cp -r runtime/codec runtime/include "$repository/runtime"
in_repository() { env -u GIT_DIR -u GIT_WORK_TREE -u GIT_INDEX_FILE git -C "$repository" -c user.name=tests -c user.email=tests@example.org "$@"; }
in_repository init -q -b main && in_repository add . && in_repository commit -q --no-gpg-sign -m 'The codec library' || exit
no_packages=(-DCMAKE_DISABLE_FIND_PACKAGE_PkgConfig=ON -DCMAKE_DISABLE_FIND_PACKAGE_Threads=ON)

# ---- from a git URL ----

check_consumer 'git URL' "$work/fetched" -DMIDGE_URL="file://$repository" -DCMAKE_BUILD_TYPE=Debug -DCMAKE_C_COMPILER=gcc \
    -DMIDGE_WERROR=ON "${no_packages[@]}"
fetched=$work/fetched/_deps/midge-build
check 'the build leaves the source as it is' test -z "$(git -C "$work/fetched/_deps/midge-src" status --porcelain)"
foreign_headers() { ninja -C "$work/fetched" -t deps | grep -E '/(msgpack|uv|sodium|zlib|pcap|openssl)(\.h|/)'; }
check "it includes no other library's header" test -z "$(foreign_headers)"

# ---- the ABI ----

library=$fetched/lib/libmidge-codec.so
abi() { tools/abi.sh "$1" "$library" "$2" runtime/include/midge/*.h; }
# refuses MODE EXTENSION SED_SCRIPT: abi.sh fails if the stored description differs in this way.
refuses() {
    cp runtime/codec/abi.{xml,constants} "$work" && sed -i "$3" "$work/abi.$2" &&
        grep -q 'these changes break programs' <<<"$(abi "$1" "$work/abi" 2>&1)"
}
accepts_additions() {
    sed "/<elf-symbol name='codec_client_init'/d; /<function-decl name='codec_client_init'/,/<\/function-decl>/d" \
        runtime/codec/abi.xml >"$work/abi.xml" && sed 1d runtime/codec/abi.constants >"$work/abi.constants" &&
        abi check "$work/abi"
}
if [ "$(uname -m)" = x86_64 ]; then
    check 'the library keeps its stored ABI' abi check runtime/codec/abi
    check 'a struct of another size is a break' refuses check xml "s/\(<class-decl name='codec_leaf_connect' size-in-bits='\)/\11/"
    check 'a renumbered enumerator is a break, which update refuses too' refuses update constants 's/^CODEC_JSON_T_MAP .*/&0/'
    check 'an addition is none' accepts_additions
fi

# ---- a Cortex-M ----

for_cortex_m() {
    cmake -S "$repository" -B "$work/m0" -G Ninja --toolchain cmake/cortex-m.cmake -DMIDGE_CODEC_ONLY=ON -DMIDGE_CPU=cortex-m0 \
        -DCMAKE_C_COMPILER="$clang" -DCMAKE_C_FLAGS=-nostdlibinc -DCMAKE_BUILD_TYPE=None -DMIDGE_WERROR=ON "${no_packages[@]}" &&
        cmake --build "$work/m0" -j 2 && cmake --install "$work/m0" --prefix "$work/m0-usr"
}
# needs_little FILE: the object or archive needs only the string functions of slice.h and the compiler's own helpers.
needs_little() {
    readelf -sW "$1" | awk '$5 == "GLOBAL" { if ($7 == "UND") needed[$8]; else defined[$8] }
        END {
            for (name in needed)
                if (!(name in defined) && name !~ /^(mem(chr|cmp|cpy|move|set)|strlen|__aeabi_.*)$/) { print name; bad = 1 }
            exit bad || !("codec_client_next" in defined) || !("codec_mqtt_next" in defined) || !("codec_info_read" in defined)
        }'
}
check 'Cortex-M: it builds and installs without a C library' quietly for_cortex_m
check 'Cortex-M: it needs six functions' needs_little "$work/m0-usr/lib/libmidge-codec.a"

# ---- one file ----

mkdir "$work/one"
ln -s "$fetched/gen" "$repository/gen"
check 'one file: it is written' tools/amalgamate.py "$repository" "$work/one" 0
sed 's/<midge\/reader.h>/"midge-codec.h"/' examples/subjects.c >"$work/one/subjects.c"
cp tests/programs/consumer/from_cxx.cc "$work/one"
cd "$work/one" || exit
# -save-temps keeps the object for the C++ program.
check 'one file: one command builds a program' cc -std=c17 -O2 -pedantic-errors -Wall -Wextra -Werror -save-temps subjects.c midge-codec.c -o subjects
check 'one file: the program runs' prints_subjects ./subjects
check 'one file: C++ links it' c++ -std=c++17 -pedantic-errors -DSINGLE_FILE from_cxx.cc ./*midge-codec.o -o from_cxx
check 'one file: the C++ program runs' runs_from_cxx ./from_cxx
exported() { readelf -sW "$1" | awk '$5 == "GLOBAL" && $7 != "UND" { print $8 }' | sort -u; }
check 'one file: it has all of the library' same <(exported "$fetched/lib/libmidge-codec.a") <(exported ./*midge-codec.o)
check 'one file: it builds for a Cortex-M' "$clang" --target=arm-none-eabi -mcpu=cortex-m4 -ffreestanding -nostdlibinc -Werror \
    -c midge-codec.c -o m4.o
check 'one file: and needs six functions there' needs_little m4.o
finish
