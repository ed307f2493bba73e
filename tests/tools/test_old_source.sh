#!/usr/bin/env bash
# test_old_source.sh BUILD: programs that were written for earlier releases compile with today's codec library, and behave
# as they did. The programs are those releases' own examples and unit tests, taken from the git history.
cd "$(dirname "$0")/../.." || exit
. tests/tools/check.sh
. tests/tools/consumer.sh
releases=(9a8e9bc0 91a790f2 153b45f7 2a4934df 9438a35c 315967e 0498dfd)
for release in "${releases[@]}"; do
    git cat-file -e "$release^{commit}" 2>/dev/null || skip "the git history lacks release $release"
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
check 'the library installs alone' tools/install.sh codec BUILD="$(realpath "$1")" PREFIX=/usr DESTDIR="$work" >"$work/installed"
check 'without the server' test ! -e "$work/usr/bin"
export PKG_CONFIG_PATH=$work/usr/lib/pkgconfig LD_LIBRARY_PATH=$work/usr/lib
read -ra flags < <(pkg-config --cflags --libs midge-codec cunit)

# These tests expect results that a later release has corrected, so no library can pass both versions of them.
declare -A corrected=(
    [test_codec_client.c]=test_encode_refuses # a number wins over its text, and an empty reply is none
    [test_codec_encode.c]='test_refused test_nothing_is_dropped' # the same between servers, where has_reply is ignored
    [test_codec_headers.c]='test_parser_refuses test_rewriting' # "My Key" is a name; a header is not set in a broken block
    [315967e/test_codec_encode.c]=test_refused # it lacks the other one
    [0498dfd/test_codec_http.c]=test_refused # an empty line before a request is now passed over
    [0498dfd/test_codec_json.c]=test_streams # every value of a stream is now read, as in Go
)

# passes SOURCE [TEST...]: the unit test compiles without a warning, and exactly the named tests fail.
passes() {
    local source=$1 program failing main=()
    shift
    program=$(basename "$source" .c)
    [ ! -e tests/support/unit_main.c ] || main=(tests/support/unit_main.c) # It finds the tests by the program's name.
    cc -std=c17 -D_GNU_SOURCE -Wall -Wextra -Wno-missing-field-initializers -Werror -I tests -I tests/support -o "$program" \
        "$source" "${main[@]}" "${flags[@]}" -lm || return 1
    "./$program" >output 2>&1
    failing=$(sed -n 's/^Suite .*, Test \([a-z_0-9]*\) had failures:$/\1/p' output | xargs)
    grep -q "^[1-9][0-9]* passed, $# failed\$" output && [ "$failing" = "$*" ] || { tail -n 30 output && return 1; }
}

# A test that is still in the tree unchanged runs anyway, and one that several releases have runs once.
declare -A seen
for source in tests/unit/codec/test_*.c; do seen[$(cksum <"$source")]=1; done
root=$PWD
for release in "${releases[@]}"; do
    mkdir "$work/$release"
    git -C "$root" archive "$release" examples tests | tar -x -C "$work/$release"
    cd "$work/$release" || exit
    for source in tests/unit/{,codec/}test_{codec_*,event_data,capture}.c; do
        [ -e "$source" ] || continue # Since 0.5.0 these tests are in codec/.
        digest=$(cksum <"$source")
        # A test that includes a private header is no user's program.
        if [ -z "${seen[$digest]:-}" ] && ! grep -q '#include "\(codec\|base\)/' "$source"; then
            read -ra expected <<<"${corrected[$release/${source##*/}]:-${corrected[${source##*/}]:-}}"
            check "$release: $source" passes "$source" "${expected[@]}"
        fi
        seen[$digest]=1
    done
    check "$release: the examples configure" quietly cmake -S examples -B build -G Ninja -DCMAKE_PREFIX_PATH="$work/usr"
    check "$release: the examples build" quietly cmake --build build -j 2
    check "$release: an example runs" grep -q '^20 PUBLISH topic=a/2 qos=2' <<<"$(build/mqtt_print <tests/golden/wire/mqtt-publisher.bin)"
done
finish
