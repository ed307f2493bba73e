#!/usr/bin/env bash
# test_identity.sh BUILD: runs the commands of "Operator mode with JWTs" in docs/security.md as written, in an empty
# directory and on a free port.
cd "$(dirname "$0")/../.." || exit
. tests/programs/check.sh
needs node
build=$(realpath "$1") work=$build/identity-test manual=$PWD/docs/security.md modules=$PWD/build/npm/node_modules
[ -d "$modules/@nats-io/transport-node" ] || skip 'no JavaScript client under build/npm, run tests/prepare.sh'
rm -rf "$work"
mkdir -p "$work"
ln -s "$modules" "$work/node_modules"
port=$(node -e 's = require("net").createServer().listen(0, "127.0.0.1", () => { console.log(s.address().port); s.close() })')
PATH=$build:$PATH
export NATS_URL=127.0.0.1:$port

serve() { # what another terminal does
    midge -c midge.conf 2>"$work/server.log" &
    pids+=($!)
    wait_for 'Server is ready' "$work/server.log" >/dev/null
}

listen() { # the same for `midge sub`
    midge sub "$@" >"$work/sub.out" 2>"$work/sub.log" &
    pids+=($!)
    wait_for subscribed "$work/sub.log" >/dev/null
}

# commands TITLE: those of that part.
commands() {
    sed -n "/^### $1/,/^### /p" "$manual" | sed -n '/^```sh$/,/^```$/{/^```/!p}' |
        sed "s/4222/$port/g; s/^midge -c midge.conf$/serve/; s/^midge sub /listen /"
}

commands 'Create an operator' >"$work/first.sh"
commands 'Revoke a user' >"$work/second.sh"
cd "$work" || exit
set -e
# shellcheck source=/dev/null
. "$work/first.sh" >"$work/first.out"
set +e
check 'the server and the subscriber run' test ${#pids[@]} = 2
midge pub orders.placed.8 last --creds orders/shop.creds --quiet
check 'billing hears what orders exports' wait_for orders.placed.8 "$work/sub.out" >/dev/null
check 'and nothing else' test "$(grep -o 'orders\.[a-z.0-9]*' "$work/sub.out" | xargs)" = 'orders.placed.7 orders.placed.8'

cat >"$work/stay.mjs" <<END
import { connect, credsAuthenticator } from "@nats-io/transport-node";
import { readFileSync } from "node:fs";
for (const name of ["shop", "clerk"]) {
    const authenticator = credsAuthenticator(readFileSync(\`$work/acme/orders/\${name}.creds\`));
    const nc = await connect({ servers: "127.0.0.1:$port", authenticator, reconnect: false });
    nc.closed().then(() => console.log(name, "is out"));
    console.log(name, "is in");
}
END
node "$work/stay.mjs" >"$work/stay.out" &
pids+=($!)
check 'both users of orders come in' wait_for 'clerk is in' "$work/stay.out" >/dev/null
set -e
# shellcheck source=/dev/null
. "$work/second.sh" >"$work/second.out"
set +e
check 'the server takes the changed account' grep -q '^account orders was pushed to 1 server$' "$work/second.out"
check 'who was revoked is out at once' wait_for 'clerk is out' "$work/stay.out" >/dev/null
check 'the other one stays' test "$(grep -c 'shop is out' "$work/stay.out")" = 0

refuses() { ! midge creds -d "$work/acme" "$@" 2>/dev/null; }
check 'a rule that is no subject is refused' refuses user orders bad --publish 'a..b'
check 'a rule of three words is refused' refuses user orders bad --subscribe 'a b c'
check 'a refused user leaves no file' test ! -e "$work/acme/orders/bad.creds"
check 'a bad export is refused' refuses account late --export-stream 'a..b'
check 'a refused account leaves no directory' test ! -e "$work/acme/late"
check 'days and queue names are taken' midge creds -d "$work/acme" user orders good --expires 30d --subscribe 'a q'
midge creds -d "$work/acme" account late --disk 1G --import-stream 'orders:nothing.>' >/dev/null 2>"$work/late.err"
check 'an import without an export is warned of' grep -q 'orders exports no stream' "$work/late.err"
midge creds show "$work/acme/late/account.jwt" >"$work/late.out"
check 'a size takes a unit' grep -q 1000000000 "$work/late.out"
finish
