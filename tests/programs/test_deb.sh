#!/usr/bin/env bash
# test_deb.sh BUILD [ROOT]: the Debian packages of what lies built in BUILD: what is in them, and that lintian has nothing to
# say where it is installed. With ROOT, the folder of a Debian made by debootstrap (as root), they are installed there; the
# server starts, reloads, stops as a lame duck, and is purged.
#     debootstrap --variant=minbase --include=iproute2,libcrypt1,libcurl4,libpcap0.8,libsodium23,libssl3,libuv1,systemd,zlib1g \
#         bookworm ROOT
cd "$(dirname "$0")/../.." || exit
. tests/programs/check.sh
. tests/programs/consumer.sh
command -v dpkg-buildpackage >/dev/null && command -v dh >/dev/null || skip 'needs dpkg-dev and debhelper'
git rev-parse -q --verify HEAD >/dev/null 2>&1 || export DEBFULLNAME=tests DEBEMAIL=tests@example.org
build=$(realpath "$1") work=$(mktemp -d "$1/deb-test.XXXXXX")
work=$(realpath "$work")
trap 'stop_all; rm -rf "$work"' EXIT
export DIST_DIR=$work

check 'the packages are made' tools/deb.sh BUILD="$build" >"$work/list"
server=$(ls "$work"/midge_*.deb) library=$(ls "$work"/libmidge-codec[0-9]*.deb) headers=$(ls "$work"/libmidge-codec-dev_*.deb)
# With -q, grep would end a pipeline early, and SIGPIPE would fail it.
has() { dpkg-deb -c "$1" | awk '{ print $6 }' | grep -x "\./$2" >/dev/null; }
for file in usr/bin/midge usr/bin/midge-store etc/midge/midge.conf lib/systemd/system/midge.service usr/lib/sysusers.d/midge.conf \
    usr/share/man/man1/midge.1.gz usr/share/bash-completion/completions/midge usr/share/zsh/vendor-completions/_midge \
    usr/share/fish/vendor_completions.d/midge.fish usr/share/doc/midge/operations.md \
    usr/share/midge/monitoring/alerts.yml usr/share/midge/monitoring/grafana.json; do
    check "midge has $file" has "$server" "$file"
done
for package in "$server" "$headers" "$work"/libmidge-dev_*.deb; do
    name=$(dpkg-deb -f "$package" Package)
    dpkg-deb -x "$package" "$work/pages-$name"
    check "the pages of $name have no broken link" tests/programs/test_manual.py --installed "$work/pages-$name/usr/share/doc/$name"
done
check 'the library is in its package' has "$library" 'usr/lib/.*libmidge-codec\.so\.[0-9.]*'
check 'and the headers in theirs' has "$headers" usr/include/midge/client.h
for package in "$work"/libmidge[0-9]*.deb "$work"/libmidge-dev_*.deb; do dpkg-deb -x "$package" "$work/embed"; done
embeds() { # The examples of libmidge-dev build against the two packages, and run.
    local examples=$work/embed/usr/share/doc/libmidge-dev/examples
    PKG_CONFIG_PATH=$(find "$work/embed" -name pkgconfig) make -s -C "$examples" &&
        "$examples/notes" "$work/notes" packed >"$work/out" && "$examples/fixture" >>"$work/out" &&
        grep -qx '1: packed' "$work/out" && grep -qx 'server 2 answers' "$work/out"
}
check 'C and C++ programs embed the packaged server' embeds
check "the library's package is named after its SONAME" has "$library" "usr/lib/.*libmidge-codec\.so\.$(dpkg-deb -f "$library" Package | tr -dc 0-9)"
dpkg-deb -x "$library" "$work/codec" && dpkg-deb -x "$headers" "$work/codec"
check_consumer 'the codec packages' "$work/consumer" -DCMAKE_PREFIX_PATH="$work/codec/usr"
names_program() { dpkg-deb --fsys-tarfile "$server" | tar -xO ./lib/systemd/system/midge.service | grep '^ExecStart=/usr/bin/midge -c /etc/midge/midge.conf$' >/dev/null; }
check 'the unit starts what the package has' names_program
no_libsystemd() { ! dpkg-deb -f "$server" Depends | grep libsystemd >/dev/null; }
check 'the server does not need libsystemd' no_libsystemd
is_valid() { "$build/midge" -t -c cmake/package/midge.conf 2>"$work/err" || ! cat "$work/err"; }
check 'its configuration is valid' is_valid
if command -v lintian >/dev/null; then
    # A build for /usr/local has no folder for its architecture; that of `./build.sh build deb` has.
    silent() { [ -z "$(lintian --allow-root --suppress-tags pkg-config-unavailable-for-cross-compilation "$work"/*.deb | tee /dev/stderr)" ]; }
    check 'lintian has nothing to say' silent
fi
# The program is stripped, and yet profiles have its names.
dpkg-deb -x "$server" "$work/server"
start_server "$work/server/usr/bin/midge" "$work/midge.log" --profile -1 || finish
profiles=$(sed -n 's/.*profiling port: //p' "$work/midge.log")
names_functions() {
    exec 4<>"/dev/tcp/127.0.0.1/$profiles"
    printf 'GET /debug/pprof/goroutine?debug=1 HTTP/1.0\r\n\r\n' >&4
    grep -q 'stacks_of_threads+0x' <<<"$(cat <&4)"
}
check 'profiles name functions' names_functions
stop_all

completes() { # completes WORD... WANTED: the last word is completed to it
    bash -c 'PATH=$1:$PATH; . cmake/package/midge.bash; shift; want=${*: -1}; set -- "${@:1:$#-1}"
        compopt() { :; }; COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)); _midge midge; [[ " ${COMPREPLY[*]} " == *" $want "* ]]' _ "$build" "$@"
}
check 'completion of options' completes midge --conf --config
check 'of signals' completes midge -sl re reload
check 'of tools' completes midge st store
check 'and of their commands' completes midge store ve verify
[ -n "${2:-}" ] || finish

# ---- in a clean Debian ----

root=$(realpath "$2")
cp "$server" "$root/tmp/midge.deb"
# Its own processes and network: nothing there can meet a server of this machine.
inside() {
    unshare --mount --pid --net --uts --ipc --fork --mount-proc="$root/proc" \
        sh -c 'ip link set lo up && exec chroot "$1" /bin/sh -euc "$2"' sh "$root" "$1"
}
check 'it installs' inside 'dpkg -i /tmp/midge.deb >/tmp/log 2>&1 || { cat /tmp/log; exit 1; }'
check 'with a user of its own' inside 'id midge >/dev/null && test "$(stat -c %U:%G:%a /etc/midge/midge.conf)" = root:midge:640'
check 'it is enabled' test -L "$root/etc/systemd/system/multi-user.target.wants/midge.service"

# What the unit does, without a systemd of its own: the folders, the user, and the signals for reload and stop.
cat >"$root/tmp/life.sh" <<'TEXT'
set -eu
install -d -o midge -g midge -m 750 /var/lib/midge /var/log/midge
run() {
    setpriv --reuid=midge --regid=midge --init-groups --no-new-privs --inh-caps=-all \
        /usr/bin/midge -c /etc/midge/midge.conf >>/tmp/midge.log 2>&1 &
    pid=$!
    for i in $(seq 600); do ! grep -q 'Server is ready' /tmp/midge.log || return 0; sleep 0.1; done
    cat /tmp/midge.log; exit 1
}
client() { exec 3<>/dev/tcp/127.0.0.1/4222; printf 'CONNECT {"verbose":false,"protocol":1}\r\nSUB in 1\r\n%bPING\r\n' "$1" >&3; }
heard() { while IFS= read -r -t 60 line <&3; do case $line in $1) return 0 ;; esac; done; echo "never heard: $1"; exit 1; }
: >/tmp/midge.log
run
body='{"name":"S","subjects":["s"]}'
client "PUB \$JS.API.STREAM.CREATE.S in ${#body}\r\n$body\r\n"
heard '*"did_create":true*'
printf 'PUB s in 4\r\nkept\r\n' >&3
heard '*"stream":"S","seq":1*'
kill -HUP $pid
for i in $(seq 600); do ! grep -q 'Reloaded server configuration' /tmp/midge.log || break; sleep 0.1; done
grep -q 'Reloaded server configuration' /tmp/midge.log
kill -USR2 $pid
heard 'INFO*"ldm":true*'
exec 3>&-
wait $pid
: >/tmp/midge.log
run
client 'PUB $JS.API.STREAM.INFO.S in 0\r\n\r\n'
heard '*"messages":1,*'
kill -TERM $pid
wait $pid
TEXT
check 'the server starts, reloads, stops as a lame duck, and has kept its message' inside 'bash /tmp/life.sh'
check 'it is purged' inside 'dpkg -P midge >/tmp/log 2>&1 || { cat /tmp/log; exit 1; }'
check 'its streams are kept' test -d "$root/var/lib/midge/jetstream/\$G/streams/S"
check 'it is purged without streams' inside 'rm -r /var/lib/midge/jetstream/*/streams/S; { dpkg -i /tmp/midge.deb && dpkg -P midge; } >/tmp/log 2>&1'
left() { find "$root/etc" "$root/usr" "$root/var" "$root/lib/systemd" -name '*midge*' -not -path '*/dpkg/*' -not -path '*/log/dpkg.log'; }
nothing_left() { [ -z "$(left | tee /dev/stderr)" ] && ! grep -q midge "$root/etc/passwd" "$root/etc/group"; }
check 'and leaves nothing behind' nothing_left
rm -f "$root"/tmp/{midge.deb,life.sh,log,midge.log}
finish
