#!/usr/bin/env python3
"""bench_speed.py [LOAD...]: the loads on midge, the Go server, Redis, mosquitto and the machine's limit, in one run.

`./build.sh bench speed` builds the load generators and calls this. The name `aims` stands for the loads that have an
aim, and those of libnats. The servers take turns in each round, and the median of the rounds counts. Redis plays the
durable loads and mosquitto those of MQTT, if they are installed. Environment: ROUNDS (5), SECONDS_EACH (2), LOOPS,
MIDGE, NATS_SERVER, and BASELINE for an earlier midge. Prints its tables, and writes them to build/bench/speed.md.
The bare servers without TLS run for half as long, which shortens the whole run.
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
    aim: str = ""  # a multiple of the Go server's rate, unless it says otherwise


CPU = "cpu_s_per_million"
TLS_AIM = "3, or 0.8 of the limit"  # in messages for each processor second
TRAFFIC = [
    Row("TLS, 300 publishers to one of 4 subscribers", "nats-load", "typical-4", aim=TLS_AIM),
    Row("The same to one of 300", "nats-load", "typical-300", aim=TLS_AIM),
    Row("The same to a queue group of 30", "nats-load", "typical-queue"),
    Row("The same to all of 300", "nats-load", "typical-fanout"),
    Row("libnats: publish and receive", "libnats-load", "libnats-messages"),
    Row("libnats: publish, fetch and ack, only midge fsyncs", "libnats-load", "libnats-jobs"),
    Row("Bursts with a header", "nats-load", "headers", aim="7"),
    Row("The same with permissions and a mapping", "nats-load", "headers-guarded"),
    Row("The same across a route", "fabric-load", "route-headers"),
    Row("The same across a gateway", "fabric-load", "gateway-headers"),
    Row("The same to a leaf node", "fabric-load", "leaf-headers"),
    Row("3 replicas, 8 of 128 KiB in flight, only midge fsyncs", "cluster-load", "r3-128k-durable", "r3-128k-lazy",
        aim="2"),
    Row("3 replicas, one worker, only midge fsyncs, for 4 ms", "cluster-load", "r3-worker", aim="1"),
    Row("4 connections publish 16 B, no subscriber", "nats-load", "publish-16x4"),
    Row("Push without acks", "js-load", "ordered-lazy"),
]
SLOW_DISK = {"r3-worker": ["tests/bench/delay_syncs.py", "4", os.devnull]}  # what runs the generator of these loads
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
    Row("File stream, 1 in flight, both fsync", "js-load", "one-128-durable", aim="1.3; 1.1 of Redis"),
    Row("File stream, 1 in flight, only midge fsyncs", "js-load", "one-128-durable", "one-128-lazy"),
    Row("File stream, 512 in flight, only midge fsyncs", "js-load", "publish-512-durable", "publish-512-lazy"),
    Row("Pull in batches of 100", "js-load", "pull-100-lazy", aim="4.5"),
    Row("Push with acks", "js-load", "push-lazy", aim="4.5"),
    Row("Direct get, 64 in flight, 100,000 keys", "js-load", "kv-get-lazy", aim="4.5"),
    Row("3 replicas, 512 in flight, only midge fsyncs", "cluster-load", "r3-512-durable", "r3-512-lazy", aim="3"),
    Row("3 replicas, 1 in flight, only midge fsyncs", "cluster-load", "r3-one-durable", "r3-one-lazy", aim="1.1"),
    Row("Across a route, 16 B", "fabric-load", "route-16", aim="7"),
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
        CPU),
    Row("Processor ms a second for 100 idle replicated streams", "cluster-load", "r3-idle", metric="cpu_ms_per_s"),
    Row("ms that a publisher waits when the leader is killed", "cluster-load", "r3-death", metric="ms_without_answer"),
]
WRITES = [
    Row(f"{size}, {where}", "cluster-load", f"{load}-durable", f"{load}-lazy", metric, "at most 1.1")
    for size, load in (("128 B", "r3-512"), ("128 KiB", "r3-128k"))
    for where, metric in (("to files", "file_bytes"), ("without those deleted in the page cache", "disk_bytes"))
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
Run = tuple[str, str, str, str]  # server, program, generator and load


def output(generator: str, *arguments: str) -> list[str]:
    command = [*SLOW_DISK.get(arguments[-1], []), str(BENCH / generator), *arguments]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()


def midge_program() -> str:
    return os.environ.get("MIDGE", "build/release/midge")


def plan(rows: list[Row]) -> list[Run]:
    """Lists each run once."""
    midge = midge_program()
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
        if row.load.startswith("typical-"):
            runs += [("limit", "bare", row.generator, row.load)]
        if mosquitto and row.generator == "mqtt-load":
            runs += [("other", mosquitto, row.generator, row.load)]
        runs += [(name, midge, row.generator, row.load) for name in LOOP_COUNTS if row.load in SCALING]
    return list(dict.fromkeys(runs))


def measure(runs: list[Run], rounds: int) -> Results:
    results: Results = collections.defaultdict(list)
    seconds = os.environ.get("SECONDS_EACH", "2")
    for number in range(rounds):
        print(f"bench: round {number + 1} of {rounds}", file=sys.stderr)
        for server, program, generator, load in runs if number % 2 == 0 else reversed(runs):
            loops = LOOP_COUNTS.get(server, os.environ.get("LOOPS", "0"))
            length = str(float(seconds) / 2) if (server, generator) == ("limit", "limit-load") else seconds
            for line in output(generator, "--server", program, "--loops", loops, "--seconds", length, load):
                _, metric, value = line.split()
                results[server, load, metric].append(float(value))
    return results


def shown(value: float) -> str:
    """Rounds to three significant digits. A missing value is an empty cell."""
    return f"{float(f'{value:.3g}'):,.{int(value < 10)}f}" if value else ""


def samples(results: Results, server: str, row: Row, metric: str) -> list[float]:
    return results.get((server, row.go_load or row.load if server == "go" else row.load, metric), [0.0])


def ranges(results: Results, rows: list[Row]) -> list[str]:
    """Returns the lines of the tables that show each median with its range: rates, processor times and bytes."""
    def cell(server: str, row: Row, metric: str) -> str:
        values = samples(results, server, row, metric)
        middle, least, most = (shown(v) if v >= 1 else f"{v:.2g}"
                               for v in (statistics.median(values), min(values), max(values)))
        return f"{middle} ({least} to {most})" if any(values) else ""

    def ratio(server: str, row: Row, metric: str) -> str:
        own, other = (statistics.median(samples(results, name, row, metric)) for name in ("midge", server))
        return f"{other / own if metric == CPU else own / other:.2f}" if own and other else ""

    third = "Redis or mosquitto" if any(row.generator == "mqtt-load" for row in rows) else "Redis"
    names = {"go": "Go", "other": third, "limit": "Limit", "baseline": "Baseline"}
    lines = []
    for title, group, metric in (("Messages a second", TRAFFIC + RATES, "rate"),
                                 ("Processor µs for a message", TRAFFIC + RATES, CPU),
                                 ("Bytes that 3 replicas write for a message", WRITES, "")):
        chosen = [(row, metric or row.metric) for row in group if row in rows]
        others = [server for server in names if any(cell(server, *entry) for entry in chosen)]
        head = " {0} | {0} / midge |" if metric == CPU else " {0} | midge / {0} |"
        heads = "".join(head.format(names[server]) for server in others)
        lines += [f"| {title} | midge |{heads} Aim |", "| --- |" + " ---: |" * (2 * len(others) + 2)]
        for row, key in chosen:
            cells = [show(server, row, key) for server in others for show in (cell, ratio)]
            aim = row.aim if (row.aim == TLS_AIM) == (key == CPU) else ""
            lines.append(f"| {' | '.join([row.title, cell('midge', row, key), *cells, aim])} |")
        lines.append("")
    return lines


def tables(results: Results, rows: list[Row]) -> str:
    def median(server: str, row: Row, metric: str) -> float:
        return statistics.median(samples(results, server, row, metric))

    baseline = bool(os.environ.get("BASELINE"))
    servers = ["midge", "go", "other", "limit"] + ["baseline"] * baseline
    lines = ["| p50 / p99 / p99.9, in µs | midge | Go | Redis | Limit | Generator late, midge / Go |"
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
    every = "\n".join(ranges(results, rows) + lines).split("\n\n")
    return "\n\n".join(table for table in every if table.count("\n") > 1) + "\n"


def main(names: list[str]) -> None:
    rows = TRAFFIC + RATES + WRITES + LATENCIES + COSTS
    known = ["aims"] + [row.load for row in rows]
    if not set(names) <= set(known):
        sys.exit(f"bench: the loads of 'speed' are {' '.join(dict.fromkeys(known))}")
    rows = [row for row in rows if not names or row.load in names
            or ("aims" in names and (row.aim or row.generator == "libnats-load"))]
    rounds = int(os.environ.get("ROUNDS", "5"))
    text = (f"Medians of {rounds} rounds of {os.environ.get('SECONDS_EACH', '2')} s. "
            f"The load average before the run was {os.getloadavg()[0]:.1f}.\n\n")
    text += tables(measure(plan(rows), rounds), rows)
    pathlib.Path("build/bench").mkdir(exist_ok=True)
    pathlib.Path("build/bench/speed.md").write_text(text)
    print(text, end="")


if __name__ == "__main__":
    main(sys.argv[1:])
