#!/usr/bin/env python3
"""bench_speed.py [LOAD...]: the loads on midge, the Go server, Redis, mosquitto and the machine's limit, in one run.

`./build.sh bench speed` builds the load generators and calls this. The servers take turns in each round, and the
median of the rounds counts. Redis plays the durable loads and mosquitto those of MQTT, if they are installed.
Environment: ROUNDS (3), SECONDS_EACH (2), LOOPS, MIDGE, NATS_SERVER, and BASELINE for an earlier midge. Prints the
first tables of docs/performance.md, and writes them to build/bench/speed.md.
"""
import collections
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
from typing import NamedTuple

BENCH = pathlib.Path("build/release/bench")


class Row(NamedTuple):
    title: str
    generator: str
    load: str
    go_load: str = ""  # what the Go server plays, if that differs
    metric: str = "rate"


RATES = [
    Row("Publish 16 B, no subscriber", "nats-load", "publish-16"),
    Row("Fan-out to 1", "nats-load", "fanout-1"),
    Row("Fan-out to 8", "nats-load", "fanout-8"),
    Row("Fan-out to 1,000", "nats-load", "fanout-1000"),
    Row("Fan-out of 64 KiB to 4", "nats-load", "fanout-64k-4"),
    Row("8 pairs", "nats-load", "pairs-8"),
    Row("Queue group of 8", "nats-load", "queue-2x8"),
    Row("Wildcards, 10,000 subjects", "nats-load", "wildcards"),
    Row("TLS fan-out to 1", "nats-load", "tls-fanout-1"),
    Row("TLS handshakes with X25519, for each processor second", "nats-load", "tls-handshakes"),
    Row("TLS handshakes with P-384, for each processor second", "nats-load", "tls-handshakes-p384"),
    Row("Memory stream, 512 in flight", "js-load", "publish-512-memory"),
    Row("File stream, 1 in flight, neither fsyncs", "js-load", "one-128-lazy"),
    Row("File stream, 1 in flight, both fsync", "js-load", "one-128-durable"),
    Row("File stream, 1 in flight, only midge fsyncs", "js-load", "one-128-durable", "one-128-lazy"),
    Row("File stream, 512 in flight, only midge fsyncs", "js-load", "publish-512-durable", "publish-512-lazy"),
    Row("Pull in batches of 100", "js-load", "pull-100-lazy"),
    Row("Push with acks", "js-load", "push-lazy"),
    Row("Direct get, 64 in flight, 100,000 keys", "js-load", "kv-get-lazy"),
    Row("3 replicas, 512 in flight, only midge fsyncs", "cluster-load", "r3-512-durable", "r3-512-lazy"),
    Row("3 replicas, 1 in flight, only midge fsyncs", "cluster-load", "r3-one-durable", "r3-one-lazy"),
    Row("Across a route, 16 B", "fabric-load", "route-16"),
    Row("Across a route, 1 KiB", "fabric-load", "route-1k"),
    Row("MQTT, QoS 0 to 16 subscribers", "mqtt-load", "fanout-qos0-16"),
    Row("MQTT, QoS 1 from 8 publishers", "mqtt-load", "publish-qos1-8"),
]
COSTS = [
    Row("MiB just after the start", "nats-load", "idle-2000", metric="rss_at_start_mib"),
    Row("KiB for each idle connection", "nats-load", "idle-2000", metric="rss_kib_per_connection"),
    Row("KiB for each idle MQTT client", "mqtt-load", "idle-clients", metric="kib_per_client"),
    Row("MiB with a million subscriptions", "nats-load", "subscriptions-1m", metric="rss_mib"),
    Row("Processor µs of 3 servers for a replicated message", "cluster-load", "r3-512-durable", "r3-512-lazy",
        "cpu_s_per_million"),
    Row("Processor ms a second for 100 idle replicated streams", "cluster-load", "r3-idle", metric="cpu_ms_per_s"),
    Row("ms that a publisher waits when the leader is killed", "cluster-load", "r3-death", metric="ms_without_answer"),
]
LATENCIES = [
    Row("Request and reply, 4,000 a second", "nats-load", "latency-request"),
    Row("The same beside a flood of messages", "nats-load", "latency-request-bulk"),
    Row("Durable publish, 1,000 a second", "js-load", "latency-publish-durable"),
    Row("The same beside 512 in flight to another stream", "js-load", "latency-publish-bulk-durable"),
]
SCALING = ("pairs-8", "queue-2x8", "fanout-1000")  # loads that midge also plays with each of LOOP_COUNTS
LOOP_COUNTS = {"1 loop": "1", "2 loops": "2"}

Results = dict[tuple[str, str, str], list[float]]  # by server, load and metric


def output(generator: str, *arguments: str) -> list[str]:
    return subprocess.run([BENCH / generator, *arguments], check=True, stdout=subprocess.PIPE,
                          text=True).stdout.splitlines()


def plan(rows: list[Row]) -> list[tuple[str, str, str, str]]:
    """Lists each run once, as server, program, generator and load."""
    midge = os.environ.get("MIDGE", "build/release/midge")
    midges = {"midge": midge, "baseline": os.environ.get("BASELINE")}
    yardsticks = {"limit": "bare", "other": shutil.which("redis-server")}
    mosquitto = shutil.which("mosquitto") or shutil.which("mosquitto", path="/usr/sbin")
    limited = output("limit-load", "--list")
    runs = []
    for row in rows:
        runs += [(name, path, row.generator, row.load) for name, path in midges.items() if path]
        runs += [("go", os.environ.get("NATS_SERVER", "build/peer/nats-server"), row.generator,
                  row.go_load or row.load)]
        runs += [(name, path, "limit-load", row.load) for name, path in yardsticks.items()
                 if path and row.load in limited]
        if mosquitto and row.generator == "mqtt-load":
            runs += [("other", mosquitto, row.generator, row.load)]
        runs += [(name, midge, row.generator, row.load) for name in LOOP_COUNTS if row.load in SCALING]
    return list(dict.fromkeys(runs))


def measure(rows: list[Row], rounds: int) -> Results:
    results: Results = collections.defaultdict(list)
    runs = plan(rows)
    seconds = os.environ.get("SECONDS_EACH", "2")
    for number in range(rounds):
        print(f"bench: round {number + 1} of {rounds}", file=sys.stderr)
        for server, program, generator, load in runs if number % 2 == 0 else reversed(runs):
            loops = LOOP_COUNTS.get(server, os.environ.get("LOOPS", "0"))
            for line in output(generator, "--server", program, "--loops", loops, "--seconds", seconds, load):
                _, metric, value = line.split()
                results[server, load, metric].append(float(value))
    return results


def shown(value: float) -> str:
    """Rounds to three significant digits. A missing value is an empty cell."""
    return f"{float(f'{value:.3g}'):,.{int(value < 10)}f}" if value else ""


def tables(results: Results, rows: list[Row]) -> str:
    def median(server: str, row: Row, metric: str) -> float:
        load = row.go_load or row.load if server == "go" else row.load
        return statistics.median(results.get((server, load, metric), [0.0]))

    baseline = bool(os.environ.get("BASELINE"))
    lines = ["| Load | midge | Go | midge / Go | Redis or mosquitto | Limit | Share of the limit |"
             + " midge / baseline |" * baseline, "| --- |" + " ---: |" * (6 + baseline)]
    for row in (row for row in RATES if row in rows):
        midge, go, redis, limit, old = (median(s, row, "rate") for s in ("midge", "go", "other", "limit", "baseline"))
        cells = [row.title, shown(midge), shown(go), f"{midge / go:.{1 + (midge < go)}f}", shown(redis), shown(limit),
                 f"{100 * midge / limit:.0f}%" if limit else ""] + ([f"{midge / old:.2f}"] if baseline else [])
        lines.append(f"| {' | '.join(cells)} |")
    servers = ["midge", "go", "other", "limit"] + ["baseline"] * baseline
    lines += ["", "| p50 / p99 / p99.9, in µs | midge | Go | Redis | Limit | Generator late, midge / Go |"
              + " baseline |" * baseline, "| --- |" + " ---: |" * (len(servers) + 1)]
    for row in (row for row in LATENCIES if row in rows):
        cells = [" / ".join(filter(None, (shown(median(server, row, f"{p}_us")) for p in ("p50", "p99", "p999"))))
                 for server in servers]
        cells.insert(4, " / ".join(shown(median(server, row, "late_us")) for server in ("midge", "go")))
        lines.append(f"| {row.title} | {' | '.join(cells)} |")
    lines += ["", f"| Messages a second | {' | '.join(LOOP_COUNTS)} | Gain |", "| --- |" + " ---: |" * 3]
    for row in (row for row in RATES if row in rows and row.load in SCALING):
        one, two = (median(server, row, "rate") for server in LOOP_COUNTS)
        lines.append(f"| {row.title} | {shown(one)} | {shown(two)} | {two / one:.2f} |")
    servers.remove("limit")
    lines += ["", "| Cost | midge | Go | mosquitto |" + " baseline |" * baseline, "| --- |" + " ---: |" * len(servers)]
    for row in (row for row in COSTS if row in rows):
        lines.append(f"| {row.title} | {' | '.join(shown(median(server, row, row.metric)) for server in servers)} |")
    return "\n".join(lines) + "\n"


def main(names: list[str]) -> None:
    known = [row.load for row in RATES + LATENCIES + COSTS]
    if not set(names) <= set(known):
        sys.exit(f"bench: the loads of 'speed' are {' '.join(dict.fromkeys(known))}")
    rows = [row for row in RATES + LATENCIES + COSTS if not names or row.load in names]
    text = tables(measure(rows, int(os.environ.get("ROUNDS", "3"))), rows)
    pathlib.Path("build/bench").mkdir(exist_ok=True)
    pathlib.Path("build/bench/speed.md").write_text(text)
    print(text, end="")


if __name__ == "__main__":
    main(sys.argv[1:])
