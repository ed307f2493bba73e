#!/usr/bin/env bash
# test_codec_promises.sh BUILD: the codec library keeps the ABI of its SONAME, and the examples of release 0.7.0 and the
# programs of its guide build unchanged. Those come from the git history.
cd "$(dirname "$0")/../.." || exit
. tests/programs/check.sh
. tests/programs/consumer.sh
release=5d63337d
needs gcc abidiff ragel re2c
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
[ "$(uname -m)" != x86_64 ] || check 'the library keeps its stored ABI' quietly tools/abi.sh check

if ! git cat-file -e "$release^{commit}" 2>/dev/null; then
    echo 'SKIP the programs of 0.7.0: the git history lacks that release'
    [ $((passed + failed)) -gt 0 ] || exit 77
    finish
fi
check 'the library installs alone' quietly tools/install.sh codec BUILD="$(realpath "$1")" PREFIX=/usr DESTDIR="$work"
check 'without the server' test ! -e "$work/usr/bin"
git archive "$release" examples docs/codec-library.md | tar -x -C "$work"
packets=$PWD/tests/golden/wire/mqtt-publisher.bin guide=docs/codec-library.md
cd "$work" || exit

# The guide has a whole program, and then statements that write a message.
c_block() { awk -v n="$1" '/^```c$/ { inside = ++blocks == n; next } /^```/ { inside = 0 } inside' $guide; }
mkdir guide
c_block 1 >guide/subjects.c
printf '#include <midge/writer.h>\n#include <stdio.h>\n#include <sys/socket.h>\nvoid write_to(int fd) {\n%s\n}\n' "$(c_block 2)" >guide/write.c
cat >guide/CMakeLists.txt <<END
cmake_minimum_required(VERSION 3.16)
project(guide LANGUAGES C)
$(grep -o 'find_package(midge-codec [^)]*)' $guide)
add_executable(subjects subjects.c write.c)
target_link_libraries(subjects PRIVATE midge::codec)
END
for project in guide examples; do
    check "$project: CMake finds the library" quietly cmake -S $project -B $project/build -G Ninja \
        -DCMAKE_PREFIX_PATH="$work/usr" -DCMAKE_C_FLAGS='-Wall -Wextra -Werror'
    check "$project: the programs build" quietly cmake --build $project/build -j 2
    check "$project: subjects runs" prints_subjects $project/build/subjects
done
check 'mqtt_print runs' grep -q '^20 PUBLISH topic=a/2 qos=2' <<<"$(examples/build/mqtt_print <"$packets")"
finish
