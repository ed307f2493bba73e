#!/usr/bin/env python3
"""The load of `./build.sh bench slow-disk`: publishes on a disk whose fsync takes some milliseconds.

    slow_disk.py [--fsync-ms 4] [--seconds 4] [--midge PROGRAM] [--go PROGRAM] [LOAD...]

delay_syncs.py delays every fsync and synchronous write of the server, and lets any number of them run at once. Each
load runs on each server with `sync_interval: always` and with an interval. A row has the median and the 99th percentile
of the time to a PubAck, the publishes a second, and the syncs for each publish. Linux only.
"""
import argparse
import json
import os
import random
import signal
import subprocess
import tempfile
import time

import growth

DELAY_SYNCS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "delay_syncs.py")
KEYS, HISTORY = [b"s.user.%d" % i for i in range(60000)], 5


class Server(growth.Server):
    """A server whose syncs are delayed, and one connection with many requests in flight."""

    def __init__(self, program, directory, interval, delay_ms):
        with open(f"{directory}/conf", "w") as file:
            file.write(f'listen: "127.0.0.1:-1"\nports_file_dir: "{directory}"\npid_file: "{directory}/pid"\n'
                       f'jetstream {{ store_dir: "{directory}", max_file_store: 4GB, sync_interval: "{interval}" }}\n')
        self.directory = directory
        self.process = subprocess.Popen(
            [DELAY_SYNCS, str(delay_ms), f"{directory}/syncs", program, "-c", f"{directory}/conf"],
            start_new_session=True)

    def syncs(self):
        return os.path.getsize(f"{self.directory}/syncs")

    def play(self, workers, seconds):
        """Runs generators side by side. Each yields a subject and a body, and gets the reply's ack subject."""
        times, sent, end = [], {}, time.monotonic() + seconds

        def advance(n, ack):
            subject, body = workers[n].send(ack)
            sent[n] = time.monotonic(), not subject.startswith(b"$JS.")
            self.socket.sendall(b"PUB %s w.%d %d\r\n%s\r\n" % (subject, n, len(body), body))

        for n in range(len(workers)):
            self.socket.sendall(b"SUB w.%d %d\r\n" % (n, n + 10))
        for n in range(len(workers)):
            advance(n, None)
        while sent:
            line = self.reader.readline().split()
            if line[0] == b"PING":
                self.socket.sendall(b"PONG\r\n")
            if line[0] not in (b"MSG", b"HMSG"):
                continue
            body, n, now = self.reader.read(int(line[-1]) + 2), int(line[2]) - 10, time.monotonic()
            if b'"error"' in body:
                raise SystemExit(f"the server has refused a request: {body[:300]!r}")
            began, is_publish = sent.pop(n)
            times += [now - began] if is_publish else []
            if now < end:
                advance(n, line[3])
        return sorted(times)


def publisher(subjects, value=growth.VALUE):
    while True:
        yield random.choice(subjects), value


def work_queues(server):
    """20 work queues, each with a worker that publishes a job, fetches it and has its ack confirmed."""
    def worker(name):
        while True:
            yield name.lower() + b".job", growth.VALUE
            ack = yield b"$JS.API.CONSUMER.MSG.NEXT.%s.C" % name, b"1"
            yield ack, b"+ACK"

    for i in range(20):
        server.stream(f"Q{i}", retention="workqueue")
        server.api(f"CONSUMER.CREATE.Q{i}.C", stream_name=f"Q{i}",
                   config={"durable_name": "C", "ack_policy": "explicit"})
    return [worker(b"Q%d" % i) for i in range(20)]


def busy_streams(server):
    """64 publishers of 4 KiB on 300 streams."""
    for i in range(300):
        server.stream(f"S{i}")
    return [publisher([b"s%d.x" % i for i in range(300)], b"v" * 4096) for _ in range(64)]


def fill_bucket(program, directory):
    """Runs without fsyncs, because the Go server would need one for each of these 300,000 values."""
    server = Server(program, directory, "2m", 0.001)
    try:
        server.connect()
        server.stream(max_msgs_per_subject=HISTORY)
        server.publish(KEYS * HISTORY)
    finally:
        with open(f"{directory}/pid") as file:
            os.kill(int(file.read()), signal.SIGTERM)
        server.process.wait()


def history_bucket(server):
    """16 writers of a bucket with 60,000 keys, whose history of 5 is full."""
    server.api("STREAM.INFO.S")
    return [publisher(KEYS) for _ in range(16)]


def consumer_churn(server):
    """4 publishers, while 8 clients create and delete durables on their stream."""
    def churn(name):
        config = json.dumps({"stream_name": "S", "config": {"durable_name": name.decode(), "deliver_policy": "new"}})
        while True:
            yield b"$JS.API.CONSUMER.CREATE.S." + name, config.encode()
            yield b"$JS.API.CONSUMER.DELETE.S." + name, b""

    server.stream()
    return [publisher([b"s.x"]) for _ in range(4)] + [churn(b"C%d" % i) for i in range(8)]


LOADS = {"work-queues": work_queues, "busy-streams": busy_streams, "history-bucket": history_bucket,
         "consumer-churn": consumer_churn}


def measure(program, interval, load, options):
    with tempfile.TemporaryDirectory(prefix="midge-slow-disk-") as directory:
        if load is history_bucket:
            fill_bucket(program, directory)
        server = Server(program, directory, interval, options.fsync_ms)
        try:
            server.connect()
            workers = load(server)
            syncs, began = server.syncs(), time.monotonic()
            times = server.play(workers, options.seconds)
            seconds, syncs = time.monotonic() - began, server.syncs() - syncs
        finally:
            os.killpg(server.process.pid, signal.SIGKILL)
            server.process.wait()
    return (f"{times[len(times) // 2] * 1000:.1f} | {times[len(times) * 99 // 100] * 1000:.1f} | "
            f"{len(times) / seconds:,.0f} | {syncs / len(times):.2f}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--midge", default="build/release/midge")
    parser.add_argument("--go", default=os.environ.get("NATS_SERVER", "build/peer/nats-server"))
    parser.add_argument("--fsync-ms", type=float, default=4)
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("loads", nargs="*", help=", ".join(LOADS))
    options = parser.parse_args()
    print("| Load | Server | `sync_interval` | Median, ms | p99, ms | Publishes a second | Syncs a publish |")
    print("| --- | --- | --- | ---: | ---: | ---: | ---: |")
    for name in options.loads or LOADS:
        for interval in ("always", "2m"):
            for server, program in (("midge", options.midge), ("Go", options.go)):
                figures = measure(program, interval, LOADS[name], options)
                print(f"| {name} | {server} | {interval} | {figures} |", flush=True)


if __name__ == "__main__":
    main()
