#!/usr/bin/env python3
"""The load of `./build.sh bench cloud-disk`: a cluster of three on disks like a cloud's network volumes.

    cloud_disk.py [--fsync-ms 2] [--rtt-ms 0] [--seconds 2] [--rounds 3] [--baseline PROGRAM] [--go-syncs] [LOAD...]

delay_syncs.py adds the time to every fsync, and relays add the round trip between the servers. All clusters run side
by side, and take turns in each round: midge with `replica_ack: synced` and `written`, the Go server with its defaults,
and the baseline with its defaults. --go-syncs gives the Go server `sync_interval: always`.
The `written` cluster also has a sync interval, which only its streams with one
replica use. The clients connect to the stream's leader. A cell has the median of the operations a second and its ratio
to the Go server's; for requests that arrive at random, the mean time to a PubAck. Without a round trip, the last
column has the plain publishes on bench_replicator, which shows the machine's limit for `written`, or with
--go-syncs for `synced`. Linux only.
"""
import argparse
import contextlib
import json
import os
import signal
import socket
import statistics
import subprocess
import tempfile
import time

import growth

DELAY_SYNCS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "delay_syncs.py")
QUEUE, BUCKET = {"retention": "workqueue"}, {"max_msgs_per_subject": 1, "discard": "new"}
# The title, the replicas, more of the stream's configuration, and the load, clients, amount and size of bench_cloud.
LOADS = {"r3-1": ("3 replicas, 1 in flight", 3, {}, "publish", 1, 1),
         "r3-16": ("3 replicas, 16 clients", 3, {}, "publish", 16, 1),
         "r3-64": ("3 replicas, 64 clients", 3, {}, "publish", 64, 1),
         "r3-512": ("3 replicas, 512 in flight", 3, {}, "publish", 1, 512),
         "r3-jobs": ("3 replicas, 16 workers: publish, fetch, confirmed ack", 3, QUEUE, "jobs", 16, 1),
         "r3-128k": ("3 replicas, 8 of 128 KiB in flight", 3, {}, "publish", 1, 8, 128 << 10),
         "r3-37": ("3 replicas, 37 clients with 3,000 bytes", 3, {}, "publish", 37, 1, 3000),
         "r3-jobs-3": ("3 replicas, 3 workers with 40 bytes", 3, QUEUE, "jobs", 3, 1, 40),
         "r3-20k": ("3 replicas, 3 clients with 20 of 20,000 bytes in flight", 3, {}, "publish", 3, 20, 20000),
         "r3-swaps": ("3 replicas, 16 clients: compare-and-set", 3, BUCKET, "swaps", 16, 1),
         "r3-random": ("3 replicas, 2,000 a second at random", 3, {}, "random", 1, 2000),
         "r1-1": ("1 replica, 1 in flight", 1, {}, "publish", 1, 1),
         "r1-16": ("1 replica, 16 clients", 1, {}, "publish", 16, 1),
         "r1-random": ("1 replica, 2,000 a second at random", 1, {}, "random", 1, 2000)}


def free_ports(count):
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [s.getsockname()[1] for s in sockets]


def start(stack, command, stdout=None):
    process = subprocess.Popen(command, stdout=stdout, stderr=subprocess.DEVNULL, preexec_fn=os.setpgrp)
    stack.callback(process.wait)
    stack.callback(os.killpg, process.pid, signal.SIGKILL)
    return process


class Member(growth.Server):
    def __init__(self, process, directory):
        self.process, self.directory = process, directory

    def try_api(self, what, **body):
        """Returns the reply, or None while the cluster cannot serve the request."""
        self.inbox = b"reply.%d" % time.monotonic_ns()  # The reply to an earlier try may still come.
        self.connect()
        with self.socket, self.reader, contextlib.suppress(TimeoutError):
            self.socket.settimeout(2)
            self.send(b"$JS.API." + what.encode(), json.dumps(body).encode() if body else b"")
            reply = json.loads(self.receive()[1])
            return None if "error" in reply else reply


class Cluster:
    def __init__(self, stack, program, keys, options):
        ports = free_ports(6)
        listening, advertised = ports[:3], ports[3:] if options.rtt_ms else ports[:3]
        routes = ", ".join(f'"nats://127.0.0.1:{port}"' for port in advertised)
        self.members = {}
        for i in range(3):
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="midge-cloud-disk-"))
            with open(f"{directory}/conf", "w") as file:
                file.write(f'server_name: s{i}\nlisten: "127.0.0.1:-1"\nports_file_dir: "{directory}"\n'
                           f'cluster {{ name: c, listen: "127.0.0.1:{listening[i]}", routes: [{routes}]\n'
                           f'  advertise: "127.0.0.1:{advertised[i]}" }}\n'
                           f'jetstream {{ store_dir: "{directory}", max_file_store: 8GB, {keys} }}\n')
            if options.rtt_ms:
                start(stack, [options.load, "relay", *map(str, (int(options.rtt_ms * 500), advertised[i], ports[i]))])
            delay = [DELAY_SYNCS, str(options.fsync_ms), f"{directory}/syncs"] if options.fsync_ms else []
            self.members[f"s{i}"] = Member(start(stack, [*delay, program, "-c", f"{directory}/conf"]), directory)

    def api(self, what, **body):
        return growth.wait_for(lambda: self.members["s0"].try_api(what, **body))

    def leader_of(self, what):
        return growth.wait_for(lambda: self.api(what)["cluster"].get("leader"))

    def measure(self, load, options):
        """Returns the operations a second, and their mean time in milliseconds."""
        _, replicas, config, kind, *numbers = load
        self.api("STREAM.CREATE.S", name="S", subjects=["s.>"], num_replicas=replicas, **config)
        if kind == "jobs":
            self.api("CONSUMER.CREATE.S.C", stream_name="S", config={"durable_name": "C", "ack_policy": "explicit"})
            self.leader_of("CONSUMER.INFO.S.C")
        port = self.members[self.leader_of("STREAM.INFO.S")].port()
        figures = subprocess.check_output([options.load, kind, *map(str, (port, options.seconds, *numbers))])
        growth.wait_for(lambda: self.members["s0"].try_api("STREAM.DELETE.S") or not self.api("STREAM.NAMES")["total"])
        return [float(figure) for figure in figures.split()]


def measure_bare(load: tuple, options: argparse.Namespace) -> list[float]:
    """Returns the same two figures for the bare replicator, or zeros for a load that it cannot play."""
    _, replicas, _, kind, *numbers = load
    if kind != "publish" or options.rtt_ms or (options.go_syncs and replicas == 1):
        return [0, 0]
    with contextlib.ExitStack() as stack:
        directory, port = stack.enter_context(tempfile.TemporaryDirectory(prefix="midge-cloud-disk-")), free_ports(1)[0]
        delay = [DELAY_SYNCS, str(options.fsync_ms), f"{directory}/syncs"] if options.fsync_ms else []
        mode = ["synced"] if options.go_syncs else []
        process = start(stack, [*delay, options.bare, str(port), directory, str(replicas), *mode], subprocess.PIPE)
        stack.enter_context(process.stdout).readline()
        figures = subprocess.check_output([options.load, kind, *map(str, (port, options.seconds, *numbers))])
    return [float(figure) for figure in figures.split()]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--midge", default="build/release/midge")
    parser.add_argument("--go", default=os.environ.get("NATS_SERVER", "build/peer/nats-server"))
    parser.add_argument("--baseline", default=os.environ.get("BASELINE"))
    parser.add_argument("--load", default="build/release/bench/bench_cloud")
    parser.add_argument("--bare", default="build/release/bench/bench_replicator")
    parser.add_argument("--go-syncs", action="store_true")
    parser.add_argument("--fsync-ms", type=float, default=2)
    parser.add_argument("--rtt-ms", type=float, default=0)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("loads", nargs="*", help=", ".join(LOADS))
    options = parser.parse_args()
    sides = {"Go": (options.go, "sync_interval: always" if options.go_syncs else ""),
             **({"Baseline": (options.baseline, "")} if options.baseline else {}),
             "midge, default": (options.midge, ""),
             "midge, `written` or `2m`": (options.midge, 'replica_ack: written, sync_interval: "2m"')}
    print(f"| Load | {' | '.join(sides)} | Bare |\n| --- |{' ---: |' * (len(sides) + 1)}")
    with contextlib.ExitStack() as stack:
        clusters = [Cluster(stack, program, keys, options) for program, keys in sides.values()]
        for load in (LOADS[name] for name in options.loads or LOADS):
            rounds = [[*(cluster.measure(load, options) for cluster in clusters), measure_bare(load, options)]
                      for _ in range(options.rounds)]
            rates, times = ([statistics.median(r[k] for r in side) for side in zip(*rounds)] for k in (0, 1))
            ratios = [f"{rate:,.0f} ({rate / rates[0]:.2f})" if rate else "" for rate in rates[1:]]
            cells = ([f"{ms:.2f} ms" if ms else "" for ms in times] if load[3] == "random" else
                     [f"{rates[0]:,.0f}", *ratios])
            print(f"| {load[0]} | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
