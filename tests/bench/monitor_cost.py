#!/usr/bin/env python3
"""monitor_cost.py [--connections N] [--streams N] PROGRAM: what it costs a server to be looked at.

With that many idle connections and streams: the processor time of each of the main endpoints, and how long a client
waits for its PONG while somebody reads /connz without a pause, and while he reads /healthz, which costs nothing.
Who reads gets what processor time is left, and the client whose PONG counts is served first: as on machines of their
own. Needs root. Measure on a quiet machine. Where a process may not open so many files: roomy.sh.
"""
import argparse
import contextlib
import glob
import http.client
import json
import multiprocessing
import os
import re
import resource
import socket
import subprocess
import sys
import tempfile
import time

PAGE = ["/varz", "/connz?auth=1&limit=12&sort=pending", "/accstatz?unused=1", "/jsz?streams=1&consumers=1&limit=100",
        "/routez", "/gatewayz", "/leafz", "/healthz"]
PER_ADDRESS = 5000  # connections from one address to one port: with more the kernel looks long for a free port
SETTLED = 4  # seconds; a server sends its first PING after two


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


class Client:
    """One connection: lines out, lines in."""

    def __init__(self, port: int, source: str = "127.0.0.1"):
        self.socket = socket.socket()
        self.socket.setsockopt(socket.IPPROTO_IP, 24, 1)  # IP_BIND_ADDRESS_NO_PORT: ports count for each address
        self.socket.bind((source, 0))
        self.socket.connect(("127.0.0.1", port))
        self.rest = b""

    def say(self, text: str) -> None:
        self.socket.sendall(text.encode())

    def line(self) -> str:
        while b"\r\n" not in self.rest:
            more = self.socket.recv(65536)
            if not more:
                raise EOFError("the server has closed a connection")
            self.rest += more
        line, self.rest = self.rest.split(b"\r\n", 1)
        return line.decode()

    def until(self, start: str) -> str:
        while not (line := self.line()).startswith(start):
            if line.startswith("-ERR"):
                raise RuntimeError(line)
        return line


def cpu_ms(pid: int) -> float:
    total = 0
    for path in glob.glob(f"/proc/{pid}/task/*/schedstat"):
        with contextlib.suppress(FileNotFoundError), open(path, encoding="ascii") as stat:
            total += int(stat.read().split()[0])
    return total / 1e6


def get(port: int, path: str) -> int:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    connection.request("GET", path)
    size = len(connection.getresponse().read())
    connection.close()
    return size


def make_streams(port: int, count: int) -> None:
    client = Client(port)
    client.say('CONNECT {"verbose":false}\r\nSUB in 1\r\n')
    for i in range(count):
        body = json.dumps({"name": f"S{i}", "subjects": [f"s{i}"], "storage": "memory"})
        client.say(f"PUB $JS.API.STREAM.CREATE.S{i} in {len(body)}\r\n{body}\r\n")
        client.until("MSG")
        answer = client.line()
        if '"did_create":true' not in answer:
            raise RuntimeError(answer)
    client.socket.close()


def read_connections(port: int, path: str) -> None:
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    while True:
        get(port, path)


def round_trips(port: int, seconds: float) -> list[float]:
    client = Client(port)
    client.say('CONNECT {"verbose":false}\r\nPING\r\n')
    client.until("PONG")
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    times = []
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        begin = time.perf_counter()
        client.say("PING\r\n")
        client.until("PONG")
        times.append((time.perf_counter() - begin) * 1000)
        time.sleep(0.0005)
    os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
    client.socket.close()
    return sorted(times)


def measure(pid: int, port: int, monitor: int, options: argparse.Namespace) -> None:
    total = 0.0
    for path in PAGE:
        get(monitor, path)
        begin = cpu_ms(pid)
        size = sum(get(monitor, path) for _ in range(options.rounds)) // options.rounds
        cost = (cpu_ms(pid) - begin) / options.rounds
        total += cost
        print(f"{cost:8.2f} ms CPU {size:10} bytes  {path}")
    print(f"{total:8.2f} ms CPU for all of these")
    paths = ("/healthz", "/connz", f"/connz?limit={options.connections}")
    times: dict[str, list[float]] = {path: [] for path in paths}
    for _ in range(options.rounds):
        for path in paths:
            reader = multiprocessing.Process(target=read_connections, args=(monitor, path), daemon=True)
            reader.start()
            times[path] += round_trips(port, 1)
            reader.kill()
            reader.join()
    for path in paths:
        p99 = sorted(times[path])[len(times[path]) * 99 // 100]
        print(f"{p99:8.3f} ms p99 of a PONG while {path} is read all the time")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--connections", type=int, default=10000)
    parser.add_argument("--streams", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("program")
    options = parser.parse_args()
    files = options.connections + 1000
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, max(files, resource.getrlimit(resource.RLIMIT_NOFILE)[1])))
    with tempfile.TemporaryDirectory() as folder:
        port, monitor = free_port(), free_port()
        with open(f"{folder}/conf", "w", encoding="utf-8") as config:
            config.write(f"""
listen: "127.0.0.1:{port}"
http: "127.0.0.1:{monitor}"
max_connections: {files}
jetstream {{ store_dir: "{folder}" }}
""")
        command = [options.program, "-c", f"{folder}/conf"]
        with open(f"{folder}/log", "w", encoding="utf-8") as log, subprocess.Popen(command, stderr=log) as server:
            try:
                while not re.search("Server is ready", open(f"{folder}/log", encoding="utf-8").read()):
                    if server.poll() is not None:
                        return 1
                    time.sleep(0.05)
                make_streams(port, options.streams)
                idle = []
                for i in range(options.connections):
                    idle.append(Client(port, f"127.0.0.{2 + i // PER_ADDRESS}"))
                    idle[-1].say('CONNECT {"verbose":false}\r\nPING\r\n')
                for client in idle:
                    client.until("PONG")
                time.sleep(SETTLED)
                print(f"{options.program}: {options.connections} connections, {options.streams} streams", flush=True)
                measure(server.pid, port, monitor, options)
                for client in idle:
                    client.socket.close()
            finally:
                server.kill()
    return 0


if __name__ == "__main__":
    sys.exit(main())
