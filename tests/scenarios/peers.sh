#!/usr/bin/env bash
# peers.sh midge|go RUNNER MIDGE [runner flags] FILE...: plays scenarios with midge beside the Go server of NATS_SERVER.
# The first word says which of them is the main server; the other one is the `other` of the scenarios.
# With the word only-go, all servers are Go servers.
set -euo pipefail
first=$1 runner=$2 midge=$3
shift 3
go=${NATS_SERVER:-build/peer/nats-server}
case $first in
midge) exec "$runner" --server "$midge" --other "$go" --loops 2 "$@" ;;
go) exec "$runner" --server "$go" --other "$midge" --loops 2 "$@" ;;
only-go) exec "$runner" --server "$go" "$@" ;;
*) echo "usage: peers.sh midge|go|only-go RUNNER MIDGE ..." >&2 && exit 2 ;;
esac
