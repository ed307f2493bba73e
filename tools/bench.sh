#!/usr/bin/env bash
# bench.sh [--baseline MIDGE] [jetstream | cluster | mqtt | fabric | identity | growth] [NAME...]: midge and the Go server under the same
# loads, in turn, several rounds; or a micro-benchmark.
#
# NAME is a load of nats-load, or after one of these words of js-load, cluster-load, mqtt-load, fabric-load,
# identity-load or growth.py (all without a name), or bench_NAME of build/release/bench. With a baseline, an earlier midge plays, too: git worktree and build.sh
# make one. Under the loads of MQTT that is mosquitto, where it is installed.
# Environment: ROUNDS (5), SECONDS_EACH (2), LOOPS (midge's default), MIDGE and NATS_SERVER (the two programs);
# MESSAGES (200000) and STREAMS (1000) that JetStream reads and starts with.
# Writes build/bench/raw.tsv, table.md and ratios.svg. The median of the rounds counts. Measure on a quiet machine.
# `bench.sh speed` runs bench_speed.py instead: the headline loads, with Redis and the limit of the machine beside them.
# `bench.sh slow-disk` runs tests/bench/slow_disk.py: four loads with an fsync of 4 ms.
# `bench.sh cloud-disk` runs tests/bench/cloud_disk.py: a cluster with an fsync of 2 ms, in both modes of replica_ack.
# `bench.sh service` runs tests/bench/service.py: the same jobs on both servers, on bad links and through outages.
# `bench.sh wide` runs tests/bench/wide.py: thousands of streams and consumers, and rarer operations, at two sizes.
# `bench.sh instructions` runs tests/bench/instructions.py, which counts instructions with valgrind.
# `bench.sh page` measures all of docs/performance.md, and writes build/bench/page.md.
# `bench.sh costs` runs bench_costs.sh, which measures all of docs/internals/costs.md.
# `bench.sh chart` measures nothing: it redraws docs/performance.svg from the tables in docs/performance.md.
set -euo pipefail
cd "$(dirname "$0")/.."
rounds=${ROUNDS:-5} seconds=${SECONDS_EACH:-2}
midge=${MIDGE:-build/release/midge} go=${NATS_SERVER:-build/peer/nats-server}
out=build/bench load=build/release/bench/nats-load baseline='' third=baseline

die() {
    printf 'bench: %s\n' "$*" >&2
    exit 1
}

if [ "${1:-}" = chart ]; then
    awk -f tools/chart.awk docs/performance.md >docs/performance.svg
    exit
fi
[ "${1:-}" != costs ] || exec tools/bench_costs.sh
if [ "${1:-}" = --baseline ]; then
    baseline=${2:-}
    [ -x "$baseline" ] || die "no program at '$baseline'"
    shift 2
fi
if [ "${1:-}" = service ]; then
    [ -n "${MIDGE:-}" ] || ./build.sh build release programs
    [ -x "$go" ] || tests/prepare.sh
    tests/certs.sh build/certs
    exec tests/bench/service.py --midge "$midge" --go "$go" "${@:2}"
fi
if [ "${1:-}" = wide ]; then
    [ -n "${MIDGE:-}" ] || ./build.sh build release programs
    [ -x "$go" ] || tests/prepare.sh
    exec tests/bench/wide.py --midge "$midge" --go "$go" --baseline "$baseline" "${@:2}"
fi
if [ "${1:-}" = instructions ]; then
    [ -n "${MIDGE:-}" ] || ./build.sh build release programs
    tools/deps.sh bench
    exec tests/bench/instructions.py --midge "$midge" --baseline "$baseline" "${@:2}"
fi
if [[ ${1:-} =~ ^(page|speed|slow-disk|cloud-disk)$ ]]; then
    [ -n "${MIDGE:-}" ] || ./build.sh build release programs
    ./build.sh build release {nats,js,cluster,fabric,mqtt,limit,keys,libnats}-load tier-libnats bench_cloud bench_replicator
    [ -x "$go" ] || tests/prepare.sh
    tests/certs.sh build/certs
    MIDGE=$(realpath "$midge")
    export MIDGE BASELINE=$baseline
    [ "$1" != speed ] || exec tools/bench_speed.py "${@:2}"
    [ "$1" != slow-disk ] || exec tests/bench/slow_disk.py --midge "$midge" --go "$go" "${@:2}"
    [ "$1" != cloud-disk ] || exec tests/bench/cloud_disk.py --midge "$midge" --go "$go" "${@:2}"
    tools/deps.sh test bench
    tests/prepare.sh
    mkdir -p "$out"
    NODE_PATH=$PWD/build/npm/node_modules SERVER_UNDER_TEST=$(realpath "$midge")
    export NODE_PATH SERVER_UNDER_TEST
    {
        tools/bench_page.py
        for words in '--fsync-ms 0' '--fsync-ms 2' '--fsync-ms 0 --go-syncs'; do
            printf '\ncloud-disk %s\n\n' "$words"
            read -ra disk <<<"$words"
            tests/bench/cloud_disk.py --midge "$midge" --go "$go" "${disk[@]}" --seconds "$seconds" --rounds "$rounds"
        done
        tests/bench/wide.py --midge "$midge" --go "$go" --sizes 1
        tests/bench/mqtt_fleet.py "$(PATH=$PATH:/usr/sbin command -v mosquitto)" "$midge"
        build/release/bench/keys-load --server "$midge" --go "$go" rate stuck
        LOOPS=2 node tests/tier/bench.mjs 512
        node tests/bench/oidc_logins.mjs
        for program in "$midge" "$go"; do
            echo "$program"
            SERVER_UNDER_TEST=$(realpath "$program")
            node tests/bench/edge.mjs
        done
    } | tee "$out/page.md"
    exit
fi
flags=(--loops "${LOOPS:-0}" --seconds "$seconds")
if [ "${1:-}" = jetstream ]; then
    load=build/release/bench/js-load
    flags+=(--messages "${MESSAGES:-200000}" --streams "${STREAMS:-1000}")
    shift
elif [ "${1:-}" = cluster ]; then
    load=build/release/bench/cluster-load
    shift
elif [ "${1:-}" = mqtt ]; then
    load=build/release/bench/mqtt-load
    if [ -z "$baseline" ] && baseline=$(PATH=$PATH:/usr/sbin command -v mosquitto); then third=mosquitto; fi
    shift
elif [ "${1:-}" = fabric ]; then
    load=build/release/bench/fabric-load
    shift
elif [ "${1:-}" = identity ]; then
    load=build/release/bench/identity-load
    shift
elif [ "${1:-}" = growth ]; then
    load=tests/bench/growth.py
    flags=(--loops "${LOOPS:-0}")
    shift
else
    flags+=(--certs build/certs)
fi

./build.sh gen # configures the release build
if [ $# -ge 1 ] && [ -f "tests/bench/bench_$1.c" ]; then
    ninja -C build/release "bench_$1" >&2
    program=build/release/bench/bench_$1
    shift
    exec "$program" "$@"
fi
targets=(gen)
[[ $load == *.py ]] || targets+=("$(basename "$load")")
[ -n "${MIDGE:-}" ] || targets+=(midge)
ninja -C build/release "${targets[@]}" >&2
[ -x "$go" ] || { [ -x tests/prepare.sh ] && tests/prepare.sh; } || true
[ -x "$go" ] || die "no Go server at $go (set NATS_SERVER)"
[ -x "$midge" ] || die "no midge at $midge"
tests/certs.sh build/certs
mkdir -p "$out"

names=("$@")
[ $# -gt 0 ] || mapfile -t names < <("$load" --list)
: >"$out/raw.tsv"
for ((round = 1; round <= rounds; round++)); do
    for name in "${names[@]}"; do
        printf 'bench: round %d of %d, %s\n' "$round" "$rounds" "$name" >&2
        # The one that goes first changes from round to round.
        order=(midge ${baseline:+baseline} go)
        [ $((round % 2)) = 1 ] || order=(go ${baseline:+baseline} midge)
        for server in "${order[@]}"; do
            case $server in midge) program=$midge ;; go) program=$go ;; *) program=$baseline ;; esac
            "$load" --server "$program" "${flags[@]}" "$name" |
                while read -r l metric value; do
                    printf '%s\t%d\t%s\t%s\t%s\n' "$server" "$round" "$l" "$metric" "$value"
                done >>"$out/raw.tsv" || {
                [ "$server" != midge ] || die "midge failed $name"
                printf 'bench: %s failed %s; its missing results are shown as 0\n' "$program" "$name" >&2
            }
        done
    done
done

# median.tsv: load, metric, midge, go, baseline; in the order of the first round.
awk -F'\t' '
    { key = $3 "\t" $4; n[key, $1]++; v[key, $1, n[key, $1]] = $5 + 0; if (!(key in seen)) { seen[key] = 1; order[++keys] = key } }
    function median(key, server,    i, j, t, c) {
        c = n[key, server]
        if (!c) return 0
        for (i = 1; i <= c; i++) a[i] = v[key, server, i]
        for (i = 2; i <= c; i++) for (j = i; j > 1 && a[j - 1] > a[j]; j--) { t = a[j]; a[j] = a[j - 1]; a[j - 1] = t }
        return c % 2 ? a[(c + 1) / 2] : (a[c / 2] + a[c / 2 + 1]) / 2
    }
    END {
        for (i = 1; i <= keys; i++)
            printf "%s\t%.6g\t%.6g\t%.6g\n", order[i], median(order[i], "midge"), median(order[i], "go"), median(order[i], "baseline")
        # An acknowledged message is on disk with midge, and costs no more than one that is not with the Go server.
        for (i = 1; i <= keys; i++) {
            other = order[i]
            if (sub(/-durable\trate$/, "-lazy\trate", other) && (other in seen)) {
                name = order[i]; sub(/-durable/, "-durable-to-lazy", name)
                printf "%s\t%.6g\t%.6g\t0\n", name, median(order[i], "midge"), median(other, "go")
            }
        }
    }
' "$out/raw.tsv" >"$out/median.tsv"

# A target is what the ratio (x) or the number of midge (=) must reach.
awk -F'\t' -v rounds="$rounds" -v seconds="$seconds" -v baseline="$baseline" -v third="$third" '
    function js_target(load, metric) {
        if (metric == "rate" && load ~ /^publish.*-to-lazy$/) return ">= 1x"
        if (metric == "rate" && load ~ /^publish-128-durable$/) return ">= 40x"
        if (metric == "rate" && load ~ /^(publish-(128|16k)-lazy|pull-100-|push-|ordered-)/) return ">= 3x"
        if (metric == "rate" && load ~ /^one-.*-lazy$/) return ">= 1.5x"
        if (metric == "rate" && load ~ /^queue-/) return ">= 2.5x"
        if (metric == "rate" && load ~ /^kv-get-/) return ">= 2x"
        if (metric == "start_s" && load ~ /^start-messages/) return "<= 0.3x"
        return metric ~ /^(cpu_s_per_million|rss_mib)$/ ? "<= 0.4x" : ""
    }
    function cluster_target(load, metric) {
        if (metric == "rate" && load == "r3-512-durable-to-lazy") return ">= 1x"
        if (metric == "rate" && load == "r3-512-durable") return ">= 10x"
        if (metric == "cpu_ms_per_s") return "<= 0.3x"
        return metric == "ms_without_answer" ? "<= 1x" : ""
    }
    function fabric_target(load, metric) {
        if (metric == "rate") return ">= 2.5x"
        if (metric == "cpu_s_per_million") return "<= 0.35x"
        if (metric == "p50_us") return "<= 0.7x"
        return metric == "remote_rss_mib" ? "<= 150=" : ""
    }
    function identity_target(load, metric) {
        if (metric == "rate") return ">= 1.5x"
        if (metric == "cpu_us_per_login") return "<= 0.67x"
        return metric ~ /^all_used_|_mib$/ || (metric == "start_s" && load !~ /-configured$/) ? "<= 0.5x" : ""
    }
    function target(load, metric) {
        if (load ~ /^growth-/) return metric == "growth" ? "<= 1.5=" : "<= 1x"
        if (load ~ /^(nkey|accounts)-/) return identity_target(load, metric)
        if (load ~ /^r3-/) return cluster_target(load, metric)
        if (load ~ /^(route|gateway|leaf)-/) return fabric_target(load, metric)
        if (load ~ /-(durable|lazy|memory)$/) return js_target(load, metric)
        if (load ~ /-qos[01]-/) return metric == "rate" ? ">= 2x" : ""
        if (metric == "kib_per_client") return "<= 3="
        if (metric == "rate" && load ~ /^(publish|fanout)/) return ">= 3x"
        if (metric == "rate" && load ~ /^(pairs|queue|wildcards)/) return ">= 2x"
        if (metric == "cpu_s_per_million" && load ~ /^(publish|fanout|pairs|queue|wildcards)/) return "<= 0.3x"
        if (metric == "p50_us" && load == "request-1") return "<= 0.7x"
        if (metric == "p50_us" && load == "import-1") return "<= 0.6x"
        if (metric == "p99_us" && load == "request-1") return "<= 1x"
        if (metric == "rss_kib_per_connection") return "<= 5="
        if (metric == "rss_at_start_mib") return "<= 1x"
        if (metric == "rss_mib" && load ~ /^subscriptions/) return "<= 200="
        return ""
    }
    function verdict(t, ratio, own,    number, subject) {
        if (t == "") return ""
        number = t; gsub(/[<>=x ]/, "", number)
        subject = t ~ /x$/ ? ratio : own
        return (t ~ /^>/ ? subject >= number + 0 : subject <= number + 0) ? "met" : "short"
    }
    BEGIN {
        printf "Median of %d rounds of %s s each.\n\n", rounds, seconds
        print "| load | metric | midge | Go | midge / Go | target | |" (baseline ? " " third " | midge / " third " | |" : "")
        print "| --- | --- | ---: | ---: | ---: | --- | --- |" (baseline ? " ---: | ---: | --- |" : "")
    }
    { ratio = $4 > 0 ? $3 / $4 : 0; t = target($1, $2); shown = t; sub(/=$/, "", shown)
      printf "| %s | %s | %.4g | %.4g | %.2f | %s | %s |", $1, $2, $3, $4, ratio, shown, verdict(t, ratio, $3)
      before = $5 > 0 ? $3 / $5 : 0
      if (baseline && $5 == 0) printf " - | - | |"
      else if (baseline) printf " %.4g | %.3f | %s |", $5, before, $2 == "rate" ? (third == "mosquitto" ? "" : before >= 0.97 ? "kept" : "slower") : ""
      print "" }
' "$out/median.tsv" | tee "$out/table.md"

awk -f tools/chart.awk "$out/table.md" >"$out/ratios.svg"
printf 'bench: wrote %s\n' "$out/raw.tsv $out/table.md $out/ratios.svg" >&2
