#!/usr/bin/env python3
"""bench_page.py: describes the machine, and prints the first tables of docs/performance.md.

`./build.sh bench page` calls this before the page's other loads. It plays a selection of the loads of bench_speed.py
on midge and the Go server, and takes the same environment.
"""
import json
import os
import pathlib
import re
import statistics
import subprocess
import tempfile

from bench_speed import COSTS, CPU, Results, Row, measure, midge_program, plan, samples, shown

# Each JetStream load has a name that ends in "-durable", for `sync_interval: always`, and one that ends in "-lazy".
PUBLISHES = [
    ("1 replica, 1 in flight", "js-load", "one-128"),
    ("1 replica, 512 in flight", "js-load", "publish-512"),
    ("3 replicas, 1 in flight", "cluster-load", "r3-one"),
    ("3 replicas, 512 in flight", "cluster-load", "r3-512"),
    ("3 replicas, 8 of 128 KiB in flight", "cluster-load", "r3-128k"),
]
RATES = {
    "Nothing is stored": [
        Row("TLS, 300 publishers to one of 4 subscribers", "nats-load", "typical-4"),
        Row("libnats publishes and receives", "libnats-load", "libnats-messages"),
        Row("Bursts of 16 bytes without a subscriber", "nats-load", "publish-16"),
        Row("Bursts of 16 bytes with a header", "nats-load", "headers"),
        Row("Fan-out of 64 KiB to 4 subscribers", "nats-load", "fanout-64k-4"),
        Row("1 KiB across a route", "fabric-load", "route-1k"),
        Row("MQTT with QoS 0 to 16 subscribers", "mqtt-load", "fanout-qos0-16"),
    ],
    "Both servers fsync": [Row(title, generator, f"{load}-durable") for title, generator, load in PUBLISHES],
    "Neither server fsyncs": [
        Row("1 replica, 512 in flight", "js-load", "publish-512-lazy"),
        Row("Pull in batches of 100", "js-load", "pull-100-lazy"),
        Row("Push with acks", "js-load", "push-lazy"),
        Row("Direct get, 64 in flight", "js-load", "kv-get-lazy"),
    ],
    "Only midge fsyncs": [
        Row("1 replica, 512 in flight", "js-load", "publish-512-durable", "publish-512-lazy"),
        Row("3 replicas, 8 of 128 KiB in flight", "cluster-load", "r3-128k-durable", "r3-128k-lazy"),
        Row("libnats publishes, fetches and acks jobs", "libnats-load", "libnats-jobs"),
        Row("MQTT with QoS 1 from 8 publishers", "mqtt-load", "publish-qos1-8"),
    ],
}
LATENCIES = [
    Row("Request and reply, 4,000 a second", "nats-load", "latency-request"),
    Row("The same beside a flood of messages", "nats-load", "latency-request-bulk"),
    Row("1,000 publishes a second; both servers fsync", "js-load", "latency-publish-durable"),
    Row("The same; only midge fsyncs", "js-load", "latency-publish-durable", "latency-publish-lazy"),
]
OTHER_COSTS = [
    Row("MiB under the TLS traffic of the first table", "nats-load", "typical-4", metric="rss_mib"),
    *(row for row in COSTS if row.metric != CPU),
    *(Row(f"Bytes that 3 replicas write to the disk for {size}", "cluster-load", f"{load}-durable", f"{load}-lazy",
          "disk_bytes") for size, load in (("128 bytes", "r3-512"), ("128 KiB", "r3-128k"))),
    Row("TLS handshakes with X25519 for each processor second (more is better)", "nats-load", "tls-handshakes"),
    Row("The same with P-384", "nats-load", "tls-handshakes-p384"),
]


def fsync_us() -> float:
    """Returns the time of one durable append in the directory that the load generators use."""
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        lines = subprocess.check_output([midge_program(), "store", "bench", directory, "-f", "json"], text=True)
    rates = {line["what"]: line["per_second"] for line in map(json.loads, lines.splitlines())}
    return 1e6 / float(rates["durable append, one by one"])


def machine() -> str:
    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.M)
    system = subprocess.check_output(["df", "--output=fstype", "/tmp"], text=True).split()[-1]
    return (f"{os.cpu_count()} cores of {model[1] if model else os.uname().machine}, Linux {os.uname().release}, "
            f"{system}. The load average is {os.getloadavg()[0]:.1f}.")


def medians(results: Results, row: Row, metric: str) -> list[float]:
    return [statistics.median(samples(results, server, row, metric)) for server in ("midge", "go")]


def rate_table(results: Results, title: str, rows: list[Row]) -> list[str]:
    lines = [f"| {title} | midge | Go | midge / Go | Range | Processor µs: midge; Go |", "| --- |" + " ---: |" * 5]
    for row in rows:
        own, other = medians(results, row, "rate")
        ratios = [a / b for a, b in zip(*(samples(results, server, row, "rate") for server in ("midge", "go")))]
        cpu = "; ".join(shown(value) if value >= 1 else f"{value:.2g}" for value in medians(results, row, CPU))
        lines.append(f"| {row.title} | {shown(own)} | {shown(other)} | {times(own / other)} | "
                     f"{times(min(ratios))} to {times(max(ratios))} | {cpu} |")
    return lines


def times(ratio: float) -> str:
    return f"{ratio:.{2 if ratio < 1 else 1 if ratio < 10 else 0}f}"


def latency_table(results: Results) -> list[str]:
    lines = ["| Median; 99th percentile, in µs | midge | Go |", "| --- | ---: | ---: |"]
    for row in LATENCIES:
        pairs = zip(medians(results, row, "p50_us"), medians(results, row, "p99_us"))
        lines.append(f"| {row.title} | " + " | ".join(f"{shown(p50)}; {shown(p99)}" for p50, p99 in pairs) + " |")
    return lines


def cost_table(results: Results) -> list[str]:
    return ["| Cost | midge | Go |", "| --- | ---: | ---: |"] + [
        f"| {row.title} | {' | '.join(map(shown, medians(results, row, row.metric)))} |" for row in OTHER_COSTS]


def main() -> None:
    rounds = int(os.environ.get("ROUNDS", "5"))
    print(machine(), flush=True)
    before = fsync_us()
    rows = [row for group in (*RATES.values(), LATENCIES, OTHER_COSTS) for row in group]
    results = measure([run for run in plan(rows) if run[0] in ("midge", "go")], rounds)
    print(f"A durable append took {shown(before)} µs before the rounds, and {shown(fsync_us())} µs after them.")
    print(f"Medians of {rounds} rounds of {os.environ.get('SECONDS_EACH', '2')} s.")
    tables = [rate_table(results, title, group) for title, group in RATES.items()]
    for table in (*tables, latency_table(results), cost_table(results)):
        print("", *table, sep="\n")


if __name__ == "__main__":
    main()
