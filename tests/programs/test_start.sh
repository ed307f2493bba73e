#!/usr/bin/env bash
# test_start.sh BUILD LIBRARY: what a start takes from its environment and its disk. LIBRARY is odd_disk.c.
cd "$(dirname "$0")/../.." || exit
. tests/programs/check.sh
build=$(realpath "$1") library=$2 work=$build/start-test lines=
rm -rf "$work"
mkdir -p "$work"
unset MIDGE_LOOPS GOMAXPROCS
export ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0

# Each event loop has one epoll descriptor.
# shellcheck disable=SC2317 # called through check
has_loops() { # has_loops COUNT VARIABLE=VALUE...
    local want=$1 found
    shift
    rm -f "$work/log"
    env "$@" "$build/midge" -a 127.0.0.1 -p -1 >"$work/log" 2>&1 &
    pids+=($!)
    wait_for 'Server is ready' "$work/log" >/dev/null
    found=$(find "/proc/${pids[0]}/fd" -lname '*eventpoll*' | wc -l)
    stop_all
    [ "$found" = "$want" ] || { echo "$found loops" && false; }
}
check 'GOMAXPROCS=1 gives one loop' has_loops 1 GOMAXPROCS=1
check 'GOMAXPROCS=5 gives five loops' has_loops 5 GOMAXPROCS=5
check 'MIDGE_LOOPS overrides GOMAXPROCS' has_loops 3 GOMAXPROCS=5 MIDGE_LOOPS=3
check 'loops fit the limit on memory' has_loops 4 GOMAXPROCS=64 GOMEMLIMIT=64MiB
check 'the log says so' grep -q 'Using 4 loops instead of 64, to fit the limit of 64 MiB of memory' "$work/log"
check 'loops fit the limit on descriptors' has_loops 3 GOMAXPROCS=64 prlimit --nofile=256
check 'MIDGE_LOOPS overrides the limits' has_loops 6 MIDGE_LOOPS=6 GOMEMLIMIT=64MiB

mkdir "$work/empty volume"
ln -s "empty volume" "$work/link"
printf '%s\n' "none / ext4 defaults" "none /proc proc defaults" "none ${work// /\\040}/empty\\040volume ext4 nofail" >"$work/fstab"
start_with_fstab() { # start_with_fstab CONFIGURATION [AWAITED_LINE]
    rm -f "$work/log"
    echo "$1" >"$work/midge.conf"
    LIBMOUNT_FSTAB=$work/fstab "$build/midge" -a 127.0.0.1 -p -1 -c "$work/midge.conf" >"$work/log" 2>&1 &
    pids+=($!)
    wait_for "${2:-Server is ready}|\[FTL\]" "$work/log" >/dev/null
    stop_all
}
start_with_fstab "jetstream { store_dir: '$work/link/new/store' }"
check 'a store on a volume that is not mounted is refused' grep -q 'FTL.*empty volume", which is in fstab' "$work/log"
check 'nothing is written there' test ! -e "$work/link/new"
start_with_fstab "jetstream { store_dir: '$work/empty volume 2', tier { url: 'file://$work/link/tier' } }" 'tier (cannot|is ready)'
check 'a store beside that volume starts' test -d "$work/empty volume 2/jetstream"
check 'a tier on that volume is not used' grep -q 'tier cannot be used.*is in fstab' "$work/log"
check 'nothing is written there either' test ! -e "$work/link/tier"
mkdir "$work/link/jetstream"
start_with_fstab "jetstream { store_dir: '$work/empty volume' }"
check 'an empty directory is no store' grep -q 'FTL.*which is in fstab' "$work/log"
cp -a "$work/empty volume 2/jetstream" "$work/link/"
start_with_fstab "jetstream { store_dir: '$work/empty volume' }"
check 'a store that exists there is used' grep -q 'Server is ready' "$work/log"
check 'that start warns' grep -q 'WRN.*is in fstab but is not mounted' "$work/log"

start_on_odd_disk() { # start_on_odd_disk DIRECTORY_ERROR [ADDRESS]
    rm -f "$work/log"
    DIRECTORY_ERROR=$1 LD_PRELOAD=$library "$build/midge" -a "${2:-127.0.0.1}" -p -1 -js -sd "$work/$1" >"$work/log" 2>&1 &
    pids+=($!)
    wait_for 'Server is ready|\[FTL\]' "$work/log" >/dev/null
    port=$(sed -n 's/.*Listening for client connections on .*:\([0-9]*\).*/\1/p' "$work/log")
}

# shellcheck disable=SC2317 # called through check
answers() { # answers SUBJECT BODY TEXT
    say 3 "PUB $1 reply ${#2}\r\n$2\r\n"
    heard 3 '^\{' && { [[ $REPLY == *"$3"* ]] || { echo "$REPLY" && false; }; }
}

start_on_odd_disk EINVAL
check 'the server starts although the fsync of a directory gives EINVAL' grep -q 'Server is ready' "$work/log"
open_client 3 "$port"
say 3 'CONNECT {"verbose":false}\r\nSUB reply 1\r\n'
create() { echo "{\"name\":\"S\",\"subjects\":[\"s\"],\"max_bytes\":$1}"; }
check 'a stream above 75 % of the free disk is refused' \
    answers "\$JS.API.STREAM.CREATE.S" "$(create 3072000001)" 'insufficient storage resources'
check 'a stream of 75 % of the free disk is created' answers "\$JS.API.STREAM.CREATE.S" "$(create 3072000000)" did_create
check 'a publish is acknowledged' answers s x '"seq":1'
for name in net-0 js-0 store-0 log; do
    check "a thread is called midge-$name" grep -qx "midge-$name" "/proc/${pids[0]}"/task/*/comm
done
stop_all

# shellcheck disable=SC2317 # called through check
publishes_until() { # publishes_until TEXT
    local i
    for ((i = 0; i < 100; i++)); do
        answers s x '"seq"' || return
        ! grep -qF "$1" "$work/log" || return 0
    done
    false
}

# shellcheck disable=SC2317 # called through check
syncs_each_publish() {
    local i
    for ((i = 0; i < 20; i++)); do
        : >"$work/syncs"
        answers s x '"seq"' && test -s "$work/syncs" || return
    done
}
FUSE_SYNCS=$work/syncs start_on_odd_disk fuse
open_client 3 "$port"
say 3 'CONNECT {"verbose":false}\r\nSUB reply 1\r\n'
check 'a stream is created on FUSE' answers "\$JS.API.STREAM.CREATE.S" "$(create 100000)" did_create
check 'an fsync of the journal precedes each ack there' syncs_each_publish
stop_all

SLOW_WHILE=$work/slow-now start_on_odd_disk slow
open_client 3 "$port"
say 3 'CONNECT {"verbose":false}\r\nSUB reply 1\r\n'
check 'a stream is created before the disk gets slow' answers "\$JS.API.STREAM.CREATE.S" "$(create 100000)" did_create
touch "$work/slow-now"
check 'the server raises disk_slow' publishes_until 'Problem disk_slow: This server has a slow disk'
rm "$work/slow-now"
stop_all

# shellcheck disable=SC2317 # called through check
is_healthy_with_certificate_for() { # is_healthy_with_certificate_for DAYS
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days "$1" -subj /CN=localhost \
        -keyout "$work/key.pem" -out "$work/cert.pem" 2>/dev/null
    start_server "$build/midge" "$work/log" -m -1 --tls --tlscert "$work/cert.pem" --tlskey "$work/key.pem"
    open_client 4 "$(sed -n 's/.*Starting http monitor on .*:\([0-9]*\).*/\1/p' "$work/log")"
    say 4 'GET /healthz HTTP/1.0\r\n\r\n'
    local reply
    reply=$(cat <&4)
    stop_all
    [[ $reply == *'"ok"'* && $reply != *certificate_expiring* ]] || { echo "$reply" && false; }
}
check 'a new certificate for seven days is no problem' is_healthy_with_certificate_for 7

REFUSES_CALLS=1 start_on_odd_disk refused ::
check 'the server starts without getrandom, flock and IPv6' grep -q 'Server is ready' "$work/log"
open_client 3 "$port"
say 3 'CONNECT {"verbose":false}\r\nSUB reply 1\r\n'
check 'it creates a stream' answers "\$JS.API.STREAM.CREATE.S" "$(create 1000)" did_create
check 'it stores a message without fallocate' answers s x '"seq":1'
stop_all

# shellcheck disable=SC2317 # called through check
fails_with() { # fails_with TEXT COMMAND...
    local text=$1
    shift
    timeout 20 "$@" >"$work/out" 2>&1
    { [ $? = 1 ] && grep -qF -- "$text" "$work/out"; } || { cat "$work/out" && false; }
}
check 'a start that runs out of descriptors names MIDGE_LOOPS' \
    fails_with 'lower MIDGE_LOOPS' env MIDGE_LOOPS=64 prlimit --nofile=64 "$build/midge" -a 127.0.0.1 -p -1
store=$work/EINVAL
echo '{"member":true,"server":"n1","cluster":"east"}' >"$store/jetstream/.snap-staging/midge.owner"
check "a single server refuses a member's store" \
    fails_with "midge store make-single" "$build/midge" -a 127.0.0.1 -p -1 -js -sd "$store"
check 'a change refuses an option that it would ignore' \
    fails_with 'does not take' "$build/midge" store make-single --stream S "$store"
check 'an unknown ID is an error' fails_with 'nothing is set aside' "$build/midge" store discard "$store" ../streams
check 'make-single takes the store out of its cluster' "$build/midge" store make-single "$store"
start_on_odd_disk EINVAL
check 'the single server starts afterwards' grep -q 'Restored 1 messages' "$work/log"
check 'a change refuses the store of a running server' \
    fails_with 'in use' "$build/midge" store move-account "$store" "\$G" APP
stop_all
check 'move-account moves the streams' "$build/midge" store move-account "$store" "\$G" APP
check 'they are intact in the new account' "$build/midge" store verify --account APP --stream S "$store"

start_on_odd_disk EIO
check 'EIO from the fsync of a directory stops the start' grep -qi 'FTL.*input/output error' "$work/log"
finish
