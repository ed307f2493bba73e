#!/usr/bin/env bash
# test_foreign_files.sh BUILD: a server that runs as an ordinary user, beside files that root has left in its store.
# shellcheck disable=SC2317 # The functions are called through check.
cd "$(dirname "$0")/../.." || exit
. tests/programs/check.sh
needs setpriv
build=$(realpath "$1") user=54321
as_user=(setpriv --reuid "$user" --regid "$user" --clear-groups)
"${as_user[@]}" true 2>/dev/null || skip 'only root can run the server as another user'
work=$(mktemp -d)
trap 'stop_all; rm -rf "$work"' EXIT
cp "$build/midge" "$work"
chown "$user" "$work"
store=$work/jetstream streams=$work/jetstream/\$G/streams

start() { # start [COMMAND_PREFIX...]
    rm -f "$work/log"
    "$@" "$work/midge" -a 127.0.0.1 -p -1 -js -sd "$work" >"$work/log" 2>&1 &
    pids+=($!)
    wait_for 'Server is ready|\[FTL\]' "$work/log" >/dev/null
    port=$(sed -n 's/.*Listening for client connections on 127.0.0.1:\([0-9]*\).*/\1/p' "$work/log")
}
crash() {
    { kill -KILL "${pids[@]}" && wait "${pids[@]}"; } 2>/dev/null
    pids=()
}
cli() { [ -n "$port" ] && "$build/midge" "$@" -s "127.0.0.1:$port" --no-context >"$work/out" 2>&1; }
replies() { # replies SUBJECT BODY TEXT
    : >"$work/out"
    cli request "$1" "$2"
    grep -qF -- "$3" "$work/out" || { cat "$work/out" && false; }
}
api() { replies "\$JS.API.$1" "$2" "$3"; }
logs() { grep -qF -- "$1" "$work/log" || { cat "$work/log" && false; }; }
consumer='{"stream_name":"LOGS","config":{"durable_name":"c"}}'

start "${as_user[@]}"
check 'ORDERS is created' api STREAM.CREATE.ORDERS '{"name":"ORDERS"}' did_create
check 'LOGS is created' api STREAM.CREATE.LOGS '{"name":"LOGS"}' did_create
check 'its consumer is created' api CONSUMER.CREATE.LOGS.c "$consumer" '"created"'
stop_all
start
stop_all
mkdir -m 700 "$streams/../lost+found"
start "${as_user[@]}"
check 'the service starts after one run as root, and beside lost+found' replies ORDERS x '"seq":1'

mkdir -p "$streams/LOGS/obs/c/@eaDir/index"
check "a consumer with root's directory in it is deleted" api CONSUMER.DELETE.LOGS.c '' '"success":true'
check 'its name can be used again' api CONSUMER.CREATE.LOGS.c "$consumer" '"created"'
check 'LOGS is updated' api STREAM.UPDATE.LOGS '{"name":"LOGS","description":"new"}' '"description":"new"'
check 'LOGS takes a message' replies LOGS x '"seq":1'
crash

chown -R 0 "$streams/LOGS"
start "${as_user[@]}"
check "a stream of root's stops no other" replies ORDERS x '"seq":2'
check 'the log names its owner' logs "streams/LOGS\" belongs to user 0 (root), and the server runs as user $user"
chown -R "$user" "$streams/LOGS"
check 'it cannot be created again before the restart' api STREAM.CREATE.LOGS '{"name":"LOGS"}' 'permission denied'
stop_all
start "${as_user[@]}"
check 'it has its update after the repair' api STREAM.INFO.LOGS '' '"description":"new"'
check 'and its message' replies LOGS x '"seq":2'
crash

chown 0 "$store"/midge.journal.*
start "${as_user[@]}"
check "a journal of root's stops the start" logs '[FTL]'
check 'the error names the file' logs "$store/midge.journal.0"
check 'and the remedy' logs 'give it to that user with chown -R'
finish
