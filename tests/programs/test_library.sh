#!/usr/bin/env bash
# test_library.sh BUILD: libmidge-codec as other programs use it. Installs into a clean folder of BUILD, compares what is
# exported with what the headers declare, compiles the examples against what was installed, and runs them.
cd "$(dirname "$0")/../.." || exit
. tests/programs/check.sh
. tests/programs/consumer.sh
needs gcc g++ make
build=$(realpath "$1") work=$build/library-test prefix=$build/library-test/usr
rm -rf "$work"
mkdir -p "$work/c" "$work/cmake"

# ---- install ----

check 'install' tools/install.sh BUILD="$build" PREFIX=/usr DESTDIR="$work" >"$work/install.log"
for file in bin/midge bin/midge-decode bin/midge-capture bin/midge-store lib/libmidge-codec.a lib/libmidge-codec.so \
    lib/pkgconfig/midge-codec.pc lib/cmake/midge-codec/midge-codec-config.cmake share/doc/midge/codec-library.md \
    share/doc/midge/codec-reference.md \
    share/doc/midge/examples/publish.c share/man/man1/midge-decode.1 share/man/man1/midge-store.1; do
    check "installed: $file" test -e "$prefix/$file"
done
check 'the installed manual has no broken link' tests/programs/test_manual.py --installed "$prefix/share/doc/midge"
check "the library's guide links to the rest of it" grep -qF '](CHANGELOG.md)' "$prefix/share/doc/midge/codec-library.md"
check 'the name nats-server is left to the Go server' test ! -e "$prefix/bin/nats-server"
nothing_outside() { ! grep -qv "^$prefix/" "$work/install.log"; }
check 'nothing lies outside of DESTDIR and PREFIX' nothing_outside

finds_its_tools() { [ "$(printf 'PING\r\n' | "$prefix/bin/midge" decode)" = 'PING offset=0' ]; }
check 'midge finds its tools where it lies' finds_its_tools

# ---- symbols ----

library=$prefix/lib/libmidge-codec.so
headers=("$prefix"/include/midge/*.h)
printf '#include <midge/%s>\n' "${headers[@]##*/}" >"$work/all.c"
# The compiler's own list of the functions that the headers declare (the inline ones too), and the tables.
gcc -std=c17 -DCODEC_EXPORT_INLINES -I "$prefix/include" -aux-info "$work/all.x" -fsyntax-only "$work/all.c"
{
    sed -n '/include\/midge\//s/^[^(]*[ *]\([a-z0-9_]*\) (.*/\1/p' "$work/all.x"
    sed -n 's/^CODEC_API extern const .*[ *]\([a-z0-9_]*\);/\1/p' "${headers[@]}"
} | sort -u >"$work/declared"
nm -D --defined-only "$library" | awk '{ print $3 }' | sort >"$work/exported"
readelf -sW "$prefix/lib/libmidge-codec.a" | awk '$5 == "GLOBAL" && $7 != "UND" { print $6, $8 }' | sort >"$work/static"
check 'the headers declare something' test "$(wc -l <"$work/declared")" -gt 100
check 'shared library: exported is what is declared' same "$work/declared" "$work/exported"
check 'static library: visible is what is declared' same "$work/declared" <(sed -n 's/^DEFAULT //p' "$work/static")
check 'static library: internal symbols have the prefix too' test -z "$(grep -v ' codec_' "$work/static" | tee /dev/stderr)"

needed() { readelf -d "$library" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p' | grep -v '^ld-linux'; }
check 'it needs the C library alone' test "$(needed)" = libc.so.6
# (Not into `grep -q`: it leaves at the first match, and who still writes into the pipe then fails.)
soname() { grep -q 'SONAME.*\[libmidge-codec\.so\.[0-9.]*\]' <<<"$(readelf -d "$library")"; }
check 'it has a versioned SONAME' soname
check 'and the file of that name is there' test -e "$prefix/lib/$(readelf -d "$library" |
    sed -n 's/.*(SONAME).*\[\(.*\)\]/\1/p')"

alone() { # each header by itself, in C and in C++
    local h
    for h in "${headers[@]}"; do
        gcc -std=c17 -Wall -Wextra -Wpedantic -Werror -I "$prefix/include" -fsyntax-only -x c "$h" || return 1
        g++ -std=c++17 -Wall -Wextra -pedantic-errors -Werror -I "$prefix/include" -fsyntax-only -x c++ "$h" || return 1
    done
}
check 'every header stands alone, in C and in C++' alone 2>&1
own_names() { # own_names COMPILER...
    printf '#define CODEC_NO_SHORT_NAMES\n#include <midge/all.h>\nstruct slice { int slice_make, SLICE_EMPTY; };
int slice(void), slice_str(void);\n' | "$@" -Wall -Werror -I "$prefix/include" -fsyntax-only -
}
check 'the short names can be turned off, in C' own_names gcc -x c
check 'and in C++' own_names g++ -x c++
check 'C++ needs no cast for an error' g++ -I "$prefix/include" -include midge/client.h -fsyntax-only -x c++ - \
    <<<'const char *f(codec_error e) { return e.kind ? codec_server_error_text(e.kind) : codec_client_error_text(e.kind); }'
# Clang knows extensions that gcc lets pass.
together() { { echo '#include <valarray>'$'\n''using namespace std;' && cat "$work/all.c"; } | "$clang" -x c++ -std=c++17 -pedantic-errors -I "$prefix/include" -fsyntax-only -; }
if clang=$(tools/llvm.sh clang); then
    check 'all headers together are pedantic C++17, also after "using namespace std"' together
else
    echo 'SKIP the headers as pedantic C++: clang is not installed'
fi

# ---- the examples: pkg-config and make, CMake ----

cp -r "$prefix/share/doc/midge/examples/." "$work/c"
export PKG_CONFIG_PATH=$prefix/lib/pkgconfig
with_make() { make -C "$work/c" CFLAGS='-O2 -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Werror' >"$work/make.log"; }
with_cmake() {
    cmake -S "$work/c" -B "$work/cmake" -G Ninja -DCMAKE_PREFIX_PATH="$prefix" >"$work/cmake.log" &&
        ninja -C "$work/cmake" publish >>"$work/cmake.log"
}
check 'examples: pkg-config' with_make
check 'examples: the CMake package' with_cmake
with_static() { # the static library needs no more flags
    gcc -std=c17 -D_DEFAULT_SOURCE -I "$prefix/include" -o "$work/publish-static" "$work/c/publish.c" \
        "$prefix/lib/libmidge-codec.a" && ! grep -q libmidge <<<"$(ldd "$work/publish-static")"
}
check 'examples: the static library' with_static
links_one_protocol() { # even without --gc-sections
    gcc -I "$prefix/include" -o "$work/subjects-static" examples/subjects.c "$prefix/lib/libmidge-codec.a" &&
        ! nm "$work/subjects-static" | grep -E 'codec_(mqtt|http|ws|raft|proxy|fabric|json|server)_'
}
check 'a program links only the protocol that it uses' links_one_protocol
is_shared() { grep -q "libmidge-codec.so.* => $prefix" <<<"$(ldd "$work/c/publish")"; }
check 'examples use the installed library' is_shared

# ---- the manual's first program, built by the manual's command ----

manual=$prefix/share/doc/midge/codec-library.md
mkdir "$work/manual"
awk '/^```c$/ { inside = ++blocks == 1; next } /^```/ { inside = 0 } inside' "$manual" >"$work/manual/subjects.c"
check 'the manual shows examples/subjects.c' same <(sed 1d examples/subjects.c) "$work/manual/subjects.c"
as_the_manual_says() { (cd "$work/manual" && eval "$(grep -m 1 '^cc subjects.c' "$manual")"); }
check 'the command of the manual builds it' as_the_manual_says
subjects=$work/manual/subjects
check 'subjects: PUB and HPUB' prints_subjects "$subjects"
bytes() { head -c "$1" /dev/zero | tr '\0' x; }
large_traffic() {
    printf 'CONNECT {"jwt":"%s"}\r\n' "$(bytes 9000)"
    for size in 1048576 9000000 65520; do printf 'PUB s%s %s\r\n' $size $size && bytes $size && printf '\r\n'; done
}
check 'subjects: a long CONNECT and large messages' test "$(large_traffic | "$subjects" | xargs)" = 's1048576 s9000000 s65520'
fails_on() { ! printf '%b' "$1" | "$subjects" >/dev/null 2>&1; }
check 'subjects: input that ends inside a payload' fails_on 'PUB a 5\r\nab'
check 'subjects: or inside a line' fails_on 'PUB a'

# ---- Python ----

if python3 -c 'import cffi' 2>/dev/null; then
    from_python() { python3 "$work/c/subjects.py" "$prefix"; }
    check 'subjects.py' prints_subjects from_python
    check 'cffi drives the library' tests/programs/codec_binding.py "$prefix"
else
    check 'cffi is installed, as the gate requires' test -z "${MIDGE_REQUIRE_PEERS:-}"
    echo 'SKIP the library from Python: cffi is not installed'
fi

# ---- the MQTT printer ----

golden=tests/golden/wire
{
    "$work/c/mqtt_print" <$golden/mqtt-subscriber.bin
    "$work/c/mqtt_print" server 4 <$golden/mqtt-server.bin
    "$work/c/mqtt_print" <$golden/mqtt-publisher.bin
} >"$work/mqtt.txt"
check 'mqtt_print: the golden bytes' same tests/programs/mqtt_print.txt "$work/mqtt.txt"
# they are what the capture has
events() { "$prefix/bin/midge-decode" -f json "$@"; }
events $golden/mqtt.cap | grep '"connection":1,"from":"dialer"' | sed 's/,"connection".*/}/' >"$work/one.json"
events --from dialer $golden/mqtt-subscriber.bin | same "$work/one.json" - >"$work/one.diff"
check 'mqtt_print: the bytes are those of the capture' test ! -s "$work/one.diff"
truncated() { head -c 40 "$golden"/mqtt-subscriber.bin | "$work/c/mqtt_print" >/dev/null 2>"$work/err"; [ $? = 2 ]; }
check 'mqtt_print: input that ends inside a packet' truncated
malformed() { printf '\020\001' | cat - "$golden"/mqtt-publisher.bin | "$work/c/mqtt_print" >/dev/null 2>"$work/err"; [ $? = 2 ]; }
check 'mqtt_print: malformed input' malformed
check 'mqtt_print: says where' grep -q '^offset 3: the packet ends inside a field' "$work/err"
large_packet() { head -c 20 $golden/mqtt-publisher.bin && printf '\060\203\200\300\001\000\001t' && bytes "$1" && printf '\300\000'; }
check 'mqtt_print: a payload of 3 MiB' test "$(large_packet 3145728 | "$work/c/mqtt_print" | tail -n 1)" = '3145756 PINGREQ'
cut_short() { large_packet 3000000 | "$work/c/mqtt_print" >/dev/null 2>&1; [ "${PIPESTATUS[1]}" = 2 ]; }
check 'mqtt_print: input that ends inside it' cut_short

# ---- publish and rewrite, with midge ----

printf 'max_payload: 4MB\nserver_name: s\nmqtt { listen: "127.0.0.1:-1" }\njetstream { store_dir: "%s" }\n' "$work/store" >"$work/midge.conf"
start_server "$prefix/bin/midge" "$work/midge.log" -c "$work/midge.conf" || finish
open_client 5 "$port"
say 5 'CONNECT {"verbose":false,"headers":true}\r\nSUB > 1\r\nPING\r\n'
lines=
check 'subscriber' heard 5 '^PONG'
for program in c/publish cmake/publish publish-static; do
    check "publish ($program)" "$work/$program" 127.0.0.1 "$port" greet.world "hello from $program"
    check 'the subscriber has it' heard 5 "^hello from $program\$"
done
check 'as it was sent' grep -q '^MSG greet.world 1 20$' <<<"$lines"
refused() { ! "$work/c/publish" 127.0.0.1 "$port" 'two words' x 2>/dev/null; }
check 'publish: what is no subject is refused' refused

"$work/c/rewrite" 0 127.0.0.1 "$port" team. company.team. >"$work/rewrite.log" &
pids+=($!)
middle=$(wait_for 'listening' "$work/rewrite.log" | sed 's/.* //')
open_client 6 "$middle"
say 6 'CONNECT {"verbose":false,"headers":true}\r\nSUB team.news 7\r\nSUB other 8\r\nPING\r\n'
check 'rewrite: session' heard 6 '^PONG'
lines=
say 5 'PUB company.team.news 3\r\nraw\r\n'
check 'rewrite: a message comes' heard 6 '^raw$'
check 'rewrite: under the client'\''s name' grep -q '^MSG team.news 7 3$' <<<"$lines"
lines=
say 6 'HPUB team.note 12 14\r\nNATS/1.0\r\n\r\nhi\r\nPUB other 2\r\nno\r\n'
check 'rewrite: a message goes' heard 5 '^no$'
check 'rewrite: under the server'\''s name' grep -q '^HMSG company.team.note 1 12 14$' <<<"$lines"
check 'rewrite: others as they are' grep -q '^MSG other 1 2$' <<<"$lines"
# a payload that comes in many reads
lines=
{
    printf 'PUB team.big 3000000\r\n'
    head -c 3000000 /dev/zero | tr '\0' x
    printf '\r\n'
} >&6
check 'rewrite: a large message' heard 5 '^MSG company.team.big 1 3000000$'
# The shell reads a socket one byte at a time, which on a busy machine makes it a slow consumer.
check 'rewrite: whole' cmp <(timeout 60 head -c 3000002 <&5) <(bytes 3000000 && printf '\r\n')
say 6 'PUB ask team.inbox 0\r\n\r\n'
check 'rewrite: reply subjects, too' heard 5 '^MSG ask 1 company.team.inbox 0$'
exec 6>&-

# ---- js_publish ----

stream='{"name":"S","subjects":["kept.>"],"max_msg_size":100}'
say 5 "UNSUB 1\r\nSUB in 2\r\nPUB \$JS.API.STREAM.CREATE.S in ${#stream}\r\n$stream\r\n"
check 'a stream' heard 5 '"did_create":true'
js_says() { [ "$("$work/c/js_publish" 127.0.0.1 "$port" "${@:2}" 2>&1)" = "$1" ]; } # js_says OUTPUT ARGUMENT...
check 'js_publish: an acknowledgement' js_says 'S 1' kept.a one
check 'js_publish: with an ID' js_says 'S 2' kept.a two id
check 'js_publish: a duplicate' js_says 'S 2 duplicate' kept.a two id
check 'js_publish: an API error' js_says 'js_publish: message size exceeds maximum allowed (10054)' kept.a "$(bytes 200)"
check 'js_publish: no stream' js_says 'js_publish: no stream listens on that subject' lost x

# ---- mqtt_subscribe ----

"$work/c/mqtt_subscribe" 127.0.0.1 "$(sed -n 's/.*Listening for MQTT clients on .*:\([0-9]*\).*/\1/p' "$work/midge.log")" 'home/#' >"$work/mqtt.log" &
pids+=($!)
check 'mqtt_subscribe: it subscribes' quietly wait_for '^subscribed' "$work/mqtt.log"
"$work/c/publish" 127.0.0.1 "$port" home.v1//2 warm
check 'mqtt_subscribe: a message, with its subject' quietly wait_for '^home/v1.2 home.v1//2 warm$' "$work/mqtt.log"

# ---- firewall, with nats.c ----

"$work/c/firewall" 0 127.0.0.1 "$port" 'secret.>' hunter2 '***' >"$work/firewall.log" &
pids+=($!)
middle=$(wait_for 'listening' "$work/firewall.log" | sed 's/.* //')
read -ra nats_flags < <(pkg-config --cflags --libs libnats)
check 'firewall: its clients build' gcc -o "$work/firewall_clients" tests/programs/firewall_clients.c "${nats_flags[@]}"
check 'firewall: it blocks subjects and changes payloads' "$work/firewall_clients" "nats://127.0.0.1:$middle" "nats://127.0.0.1:$port"
finish
