#!/usr/bin/env python3
"""Floods a real server under `ulimit -v` and `ulimit -d`. It must slow or refuse the load, and stay up.

Usage: test_memory_limits.py BUILD_DIRECTORY. ONLY selects the cases whose name has that text. With CGROUP, the
directory of a control group that has a memory limit, the floods run in that group instead."""
import contextlib
import json
import os
import re
import resource
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

MIDGE = Path(sys.argv[1]).resolve() / "midge"
MIB = 1 << 20
WAIT = 120
CONFIG = """listen: "127.0.0.1:-1"
max_payload: 64MB
max_pending: 1GB
write_deadline: "100s"
log_file: "{dir}/log"
jetstream {{ store_dir: "{dir}/store", max_memory_store: 8GB, max_file_store: 8GB }}
"""


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), WAIT)
        self.input = self.socket.makefile("rb")
        self.send(b'CONNECT {"verbose":false}\r\n')

    def send(self, data):
        self.socket.sendall(data)

    def publish(self, subject, payload, reply=""):
        self.send(f"PUB {subject} {reply} {len(payload)}\r\n".encode() + payload + b"\r\n")

    def next(self):
        """Returns the next payload, PONG or error line. Raises ConnectionError if the server has closed."""
        while line := self.input.readline():
            if line.startswith(b"MSG "):
                return self.input.read(int(line.split()[-1]) + 2)[:-2]
            if line.startswith((b"PONG", b"-ERR")):
                return line
            if line.startswith(b"PING"):
                self.send(b"PONG\r\n")
        raise ConnectionError("the server has closed the connection")

    def ping(self):
        self.send(b"PING\r\n")
        return self.next().startswith(b"PONG")

    def request(self, subject, payload):
        self.publish(subject, payload, "reply")
        return json.loads(self.next())

    def close(self):
        self.input.close()
        self.socket.close()


class Server:
    def __init__(self, directory, limit):
        self.dir, self.clients = Path(directory), []
        (self.dir / "log").write_text("")
        (self.dir / "conf").write_text(CONFIG.format(dir=directory))

        def prepare():
            resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
            limit()
        with open(self.dir / "stderr", "w") as stderr:
            self.process = subprocess.Popen([MIDGE, "-c", self.dir / "conf"], stderr=stderr, preexec_fn=prepare,
                                            env={**os.environ, "MIDGE_LOOPS": "2"})

    def __enter__(self):
        end = time.monotonic() + WAIT
        while "Server is ready" not in self.log():
            if self.process.poll() is not None or time.monotonic() > end:
                self.__exit__()
                raise AssertionError("the server did not start")
            time.sleep(0.02)
        self.port = int(re.search(r"client connections on [\d.]+:(\d+)", self.log())[1])
        self.admin = self.connect()
        self.admin.send(b"SUB reply 1\r\n")
        return self

    def __exit__(self, failure=None, *_):
        self.process.kill()
        self.process.wait()
        for client in self.clients:
            client.close()
        if failure is not None:
            print(self.log()[-2000:], (self.dir / "stderr").read_text())

    def log(self):
        return (self.dir / "log").read_text()

    def connect(self):
        self.clients.append(Client(self.port))
        return self.clients[-1]

    def add_stream(self, storage):
        config = {"name": "S", "subjects": ["s.>"], "storage": storage}
        assert "error" not in self.admin.request("$JS.API.STREAM.CREATE.S", json.dumps(config).encode())

    def stored(self):
        return self.admin.request("$JS.API.STREAM.INFO.S", b"")["state"]["messages"]


def slow_subscribers(server):
    for i in range(16):
        subscriber = server.connect()
        subscriber.send(f"SUB slow.{i} 1\r\n".encode())
        assert subscriber.ping()
    publisher = server.connect()
    for i in range(400 * MIB // 12000):
        publisher.publish(f"slow.{i % 16}", bytes(12000))
    assert publisher.ping()
    assert "closes a slow consumer" in server.log()


def memory_stream(server):
    server.add_stream("memory")
    for count in range(400 * MIB // 60000):
        if "error" in (ack := server.admin.request("s.x", bytes(60000))):
            break
    assert ack["error"]["err_code"] == 10023, ack
    assert count * 60000 > 32 * MIB and server.stored() == count
    assert server.admin.request("$JS.API.STREAM.PURGE.S", b"")["purged"] == count
    end = time.monotonic() + WAIT
    while "error" in server.admin.request("s.x", b"again"):
        assert time.monotonic() < end, "the freed memory still counts"
        time.sleep(0.05)


def file_stream(server):
    server.add_stream("file")
    publisher, count = server.connect(), 300 * MIB // 250000
    publisher.send(b"SUB ack 1\r\n")
    sender = threading.Thread(target=lambda: [publisher.publish("s.x", bytes(250000), "ack") for _ in range(count)])
    sender.start()
    acks = [publisher.next() for _ in range(count)]
    sender.join()
    assert server.stored() == sum(b'"seq"' in ack and b"error" not in ack for ack in acks) > 0


def subscriptions(server):
    client, refusals = server.connect(), []
    reader = threading.Thread(target=lambda: refusals.append(client.next()))
    reader.start()
    with contextlib.suppress(ConnectionError):
        for batch in range(400):
            client.send(b"".join(b"SUB %d.%d.%s %d\r\n" % (batch, i, b"x" * 1000, batch * 1000 + i)
                                 for i in range(1000)))
            if refusals:
                break
        client.send(b"PING\r\n")
    reader.join()
    assert refusals[0].startswith(b"-ERR"), refusals


def unfinished_payloads(server):
    """Each announced payload takes its address space at once, and the last ones take what the first have left."""
    for size, count in (60 * MIB, 8), (4 * MIB, 30), (MIB // 4, 60), (20000, 300), (100, 300):
        for _ in range(count):
            with contextlib.suppress(ConnectionError):
                server.connect().send(f"PUB x {size}\r\n".encode() + bytes(50))
        assert server.admin.ping()


def huge_requests(server):
    server.add_stream("file")
    requests = [("s.x", b"%s"),
                ("$JS.API.STREAM.CREATE.T", b'{"name":"T","subjects":["%s"]}'),
                ("$JS.API.STREAM.PURGE.S", b'{"filter":"%s"}'),
                ("$JS.API.STREAM.INFO.S", b'{"subjects_filter":"%s"}'),
                *[("$JS.API.CONSUMER.CREATE.S", b'{"stream_name":"S","config":{"%s":"%%s"}}' % field)
                  for field in (b"name", b"deliver_subject", b"filter_subject")]]
    for text in b"x" * (60 * MIB), b"x" * (12 * MIB), b"s." + b"x." * (2 * MIB) + b"*":
        for subject, payload in requests:
            client = server.connect()
            with contextlib.suppress(ConnectionError):
                client.publish(subject, payload % text, "nobody")
                client.ping()
            server.stored()


def survives(flood, limit):
    with tempfile.TemporaryDirectory() as directory, Server(directory, limit) as server:
        flood(server)
        assert server.admin.ping() and server.process.poll() is None


def subscribe_batch(client, batch):
    client.send(b"".join(b"SUB %d.%d.%s %d\r\n" % (batch, i, b"x" * 1000, batch * 1000 + i) for i in range(100)))


def restart_after_failure():
    """The limit falls below what the server has mapped, so that the blocks of new subscriptions fail."""
    with tempfile.TemporaryDirectory() as directory:
        with Server(directory, lambda: None) as server:
            server.add_stream("file")
            client, acknowledged = server.connect(), 0
            with contextlib.suppress(ConnectionError):
                for batch in range(10000):
                    acknowledged += "error" not in server.admin.request("s.x", b"%d" % batch)
                    if batch == 200:
                        resource.prlimit(server.process.pid, resource.RLIMIT_AS, (MIB, MIB))
                    if batch >= 200:
                        subscribe_batch(client, batch)
            # If a connection's buffer fails first, the server closes only that connection.
            for _ in range(20):
                with contextlib.suppress(ConnectionError):
                    client = server.connect()
                    for batch in range(10000):
                        subscribe_batch(client, batch)
            assert server.process.wait(WAIT) == -signal.SIGABRT
            assert len(re.findall(r"\[FTL\] Out of memory: cannot allocate \d+ bytes", server.log())) == 1
            assert (server.dir / "stderr").read_text().count("Out of memory") == 1
        with Server(directory, lambda: None) as server:
            assert acknowledged > 200 and acknowledged <= server.stored() <= acknowledged + 1


def restart_under_the_same_limit():
    """A start after a kill syncs the files of all streams, for which it would like many threads."""
    def limit():
        resource.setrlimit(resource.RLIMIT_DATA, (100 * MIB, 100 * MIB))
    with tempfile.TemporaryDirectory() as directory:
        for turn in range(4):
            with Server(directory, limit) as server:
                assert server.admin.request("$JS.API.INFO", b"")["streams"] == turn * 30
                for i in range(turn * 30, turn * 30 + 30 if turn < 3 else 0):
                    server.admin.request(f"$JS.API.STREAM.CREATE.S{i}", b'{"name":"S%d"}' % i)
                    assert server.admin.request(f"S{i}", b"x")["seq"] == 1


def main():
    limits = {"ulimit -v": lambda: resource.setrlimit(resource.RLIMIT_AS, (256 * MIB, 256 * MIB)),
              "ulimit -d": lambda: resource.setrlimit(resource.RLIMIT_DATA, (192 * MIB, 192 * MIB))}
    if "CGROUP" in os.environ:
        limits = {"cgroup": lambda: Path(os.environ["CGROUP"], "cgroup.procs").write_text(str(os.getpid()))}
    floods = slow_subscribers, memory_stream, file_stream, subscriptions, unfinished_payloads, huge_requests
    cases = {f"{name}: {flood.__name__}": lambda f=flood, limit=limit: survives(f, limit)
             for name, limit in limits.items() for flood in floods}
    cases["restart_after_failure"] = restart_after_failure
    cases["restart_under_the_same_limit"] = restart_under_the_same_limit
    passed = failed = 0
    for name, case in cases.items():
        if os.environ.get("ONLY", "") not in name:
            continue
        try:
            case()
            passed += 1
        except (AssertionError, OSError, KeyError) as error:
            print("FAIL", name, repr(error), flush=True)
            failed += 1
    print(f"{passed} passed, {failed} failed")
    return failed > 0


if __name__ == "__main__":
    sys.exit(main())
