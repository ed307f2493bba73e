#!/usr/bin/env python3
"""Floods a server in a control group of 128 MiB with each kind of request and object, alone and mixed.

The kernel must not kill the server, a quiet client must keep working, and the store must open under the same limit
with every acknowledged message.

Usage: test_memory_floods.py BUILD_DIRECTORY. ONLY selects the floods whose name matches, SEED the random choices,
and FLOOD_SECONDS the length of a flood. The test makes a group below its own, and is skipped if it may not."""
import base64
import contextlib
import itertools
import json
import os
import random
import re
import resource
import select
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

MIDGE = Path(sys.argv[1]).resolve() / "midge"
LIMIT = 128 << 20
SEED = int(os.environ.get("SEED", 1))
SECONDS = float(os.environ.get("FLOOD_SECONDS", 12))
WAIT = 120
SOCKETS = 5000  # for one flood
SKIPPED = 77
CONFIG = """server_name: flooded
listen: "127.0.0.1:-1"
http: "127.0.0.1:-1"
log_file: "{dir}/log"
write_deadline: "100s"
jetstream {{ store_dir: "{dir}/store", max_memory_store: 8GB, max_file_store: 8GB }}
mqtt {{ listen: "127.0.0.1:-1" }}
leafnodes {{ listen: "127.0.0.1:-1" }}
websocket {{ listen: "127.0.0.1:-1", no_tls: true, compression: true, http_publish: true, handshake_timeout: "60s" }}
"""
PORTS = {"nats": "client connections on", "http": "http monitor on", "mqtt": "MQTT clients on",
         "leaf": "leafnode connections on", "ws": "websocket clients on"}
UPGRADE = (b"GET / HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
           b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Extensions: permessage-deflate\r\n\r\n")
CONNECT = b'CONNECT {"verbose":false,"headers":true}\r\n'
API = "$JS.API."


class Group:
    """A memory control group below that of this process."""

    def __init__(self):
        groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
        self.old = "memory" in groups
        parent = "/sys/fs/cgroup" + ("/memory" + groups["memory"] if self.old else groups[""])
        self.dir = Path(parent, f"midge-flood-{os.getpid()}")
        self.dir.mkdir()
        try:
            (self.dir / ("memory.limit_in_bytes" if self.old else "memory.max")).write_text(str(LIMIT))
            with contextlib.suppress(OSError):  # A kernel without swap lacks the file.
                (self.dir / ("memory.swappiness" if self.old else "memory.swap.max")).write_text("0")
        except OSError:
            self.dir.rmdir()
            raise


def pub(subject, body=b"", reply="r", header=""):
    body = json.dumps(body).encode() if isinstance(body, dict) else body
    head = f"NATS/1.0\r\n{header}\r\n".encode() if header else b""
    line = f"HPUB {subject} {reply} {len(head)}" if head else f"PUB {subject} {reply}"
    return f"{line} {len(head) + len(body)}\r\n".encode() + head + body + b"\r\n"


class Client:
    def __init__(self, server):
        self.socket = socket.create_connection(("127.0.0.1", server.ports["nats"]), WAIT)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(CONNECT.replace(b"}", b',"no_responders":true}') + b"SUB quiet 1\r\n")

    def request(self, subject, body=b""):
        """Returns the JSON of the reply, or an error for a status."""
        self.socket.sendall(pub(subject, body, "quiet"))
        while line := self.input.readline():
            if line.startswith((b"MSG ", b"HMSG ")):
                data = self.input.read(int(line.split()[-1]) + 2)
                return json.loads(data) if line.startswith(b"MSG ") else {"error": data}
            assert not line.startswith(b"-ERR"), line
        raise ConnectionError("the server has closed the quiet client")

    def must(self, subject, body=b""):
        reply = self.request(subject, body)
        assert "error" not in reply, (subject, reply)
        return reply


class Server:
    def __init__(self, directory, group):
        self.dir, self.peak = Path(directory), 0
        (self.dir / "log").write_text("")
        (self.dir / "conf").write_text(CONFIG.format(dir=directory))
        self.process = subprocess.Popen(
            ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', group.dir, MIDGE, "-c", self.dir / "conf"],
            env={**os.environ, "MIDGE_LOOPS": "2"})

    def __enter__(self):
        end = time.monotonic() + WAIT
        while "Server is ready" not in (log := (self.dir / "log").read_text()):
            if self.process.poll() is not None or time.monotonic() > end:
                self.__exit__(True)
                raise AssertionError("the server did not start")
            time.sleep(0.05)
        self.ports = {name: int(re.search(text + r" \S*:(\d+)", log)[1]) for name, text in PORTS.items()}
        return self

    def __exit__(self, failure=None, *_):
        if failure is not None:
            print("status", self.process.poll(), "peak", self.peak, (self.dir / "log").read_text()[-1500:])
        self.process.kill()
        self.process.wait()

    def measure(self):
        held = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())
        self.peak = max(self.peak, int(held[1]) >> 10 if held else 0)


class Flood:
    """The connections of one flood, which takes no refusal for a failure."""

    def __init__(self, server, seed):
        self.server, self.random, self.sockets = server, random.Random(seed), []
        self.end = time.monotonic() + SECONDS

    def turns(self, most=None):
        return itertools.takewhile(lambda _: time.monotonic() < self.end, range(most or 1 << 40))

    def send(self, peer, data):
        """Returns whether the server has taken the bytes."""
        try:
            peer.sendall(data)
            return True
        except OSError:
            return False

    def connect(self, port, data=b""):
        self.sockets.append(peer := socket.socket())
        peer.settimeout(2)
        if peer.connect_ex(("127.0.0.1", self.server.ports[port])) == 0:
            self.send(peer, data)
        return peer

    def drain(self, peer):
        ready = select.poll()
        ready.register(peer, select.POLLIN)
        with contextlib.suppress(OSError):
            while ready.poll(0) and time.monotonic() < self.end and peer.recv(1 << 20):
                pass

    def requests(self, make, burst=200, reads=True):
        """Sends bursts of make(n) over one connection, and over another one if the server closes that."""
        peer, numbers = None, itertools.count()
        for _ in self.turns():
            peer = peer or self.connect("nats", CONNECT + b"SUB r 1\r\n")
            if not self.send(peer, b"".join(make(next(numbers)) for _ in range(burst))):
                peer = None
            elif reads:
                self.drain(peer)
            time.sleep(0.005)

    def size(self):
        return self.random.choice([5000, 60000, 250000, 1000000])


def mqtt(kind, body):
    length, n = b"", len(body)
    while n > 127:
        length, n = length + bytes([n & 127 | 128]), n >> 7
    return bytes([kind]) + length + bytes([n]) + body


def text(value):
    return len(value).to_bytes(2) + value.encode()


def device(name, clean=False):
    return mqtt(0x10, text("MQTT") + bytes([4, 2 * clean, 0, 0]) + text(name))


def consumer(stream, name, **config):
    return (f"{API}CONSUMER.CREATE.{stream}.{name}",
            {"stream_name": stream, "config": {"durable_name": name, "ack_policy": "explicit", **config}})


def connections(f):
    for _ in f.turns(SOCKETS):
        f.connect(*f.random.choice([("nats", CONNECT), ("ws", UPGRADE), ("leaf", b""), ("http", b"")]))


def heads(f):
    head = b"GET / HTTP/1.1\r\nHost: x\r\n" + b"X: %s\r\n" % bytes(b"y" * 1000) * 60
    for _ in f.turns(SOCKETS):
        f.connect(f.random.choice(["ws", "http"]), head)


def uploads(f, port, begin, count=400):
    """Connects first, so that no refusal of a connection ends the flood."""
    for peer in [f.connect(port, begin(i)[0]) for i in f.turns(count)]:
        if time.monotonic() < f.end:
            f.send(peer, begin(0)[1](f.size()))


def nats_uploads(f):
    uploads(f, "nats", lambda _: (CONNECT, lambda n: b"PUB x %d\r\n" % n + bytes(n - 1)), 1000)


def http_uploads(f):
    post = b"POST /x?mode=publish HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n"
    uploads(f, "ws", lambda _: (post % 0, lambda n: post % n + bytes(n - 1)), 1000)


def mqtt_uploads(f):
    uploads(f, "mqtt", lambda i: (device(f"u{i}", True), lambda n: mqtt(0x30, text("x") + bytes(n))[:-1]), 1000)


def compressed_uploads(f):
    """A deflate block that is stored, and whose frame never ends."""
    def frame(n):
        blocks = (b"\0\x00\x10\xff\xef" + bytes(4096)) * (n // 4101)
        return b"\xc2\xff" + (len(blocks) + 1).to_bytes(8) + bytes(4) + blocks
    uploads(f, "ws", lambda _: (UPGRADE, frame), 1000)


def subscriptions(f):
    f.requests(lambda n: b"SUB s.%d.%s %d\r\n" % (n, b"x" * 500, n + 2))


def slow_subscribers(f):
    for i in range(30):
        f.connect("nats", CONNECT + b"SUB slow.%d 1\r\n" % i)
    f.requests(lambda n: pub(f"slow.{n % 30}", bytes(12000), ""))


def streams(f):
    f.requests(lambda n: pub(f"{API}STREAM.CREATE.N{n}", {"name": f"N{n}", "storage": "memory"}))


def file_streams(f):
    f.requests(lambda n: pub(f"{API}STREAM.CREATE.F{n}", {"name": f"F{n}"}) + pub(f"F{n}", b"x"), 20)


def consumers(f):
    f.requests(lambda n: pub(*consumer("MANY", f"n{n}", mem_storage=True, description="x" * 2000)))


def pulls(f):
    f.requests(lambda n: pub(f"{API}CONSUMER.MSG.NEXT.MANY.c{n % 256}", b"1", "r"), 5000)


def lists(f):
    f.requests(lambda _: pub(API + f.random.choice(["CONSUMER.LIST.MANY", "CONSUMER.NAMES.MANY", "STREAM.LIST"])), 2000)


def subject_lists(f):
    f.requests(lambda _: pub(f"{API}STREAM.INFO.WIDE", {"subjects_filter": ">"}), 500)


def large_requests(f):
    f.requests(lambda _: pub(f"{API}STREAM.UPDATE.NONE", {"name": "NONE", "subjects": ["x"] * (f.size() // 5)}), 10)


def gets(f):
    f.requests(lambda n: pub(f"{API}STREAM.MSG.GET.LARGE", {"seq": n % 20 + 1}), 500)


def direct_gets(f):
    bodies = [{"seq": 1}, {"seq": 1, "batch": 20}, {"multi_last": ["large.*"]}]
    f.requests(lambda _: pub(f"{API}DIRECT.GET.LARGE", f.random.choice(bodies)), 1000, reads=False)


def unread_consumers(f):
    for i in f.turns(300):
        f.connect("nats", CONNECT + b"SUB d.%d 1\r\n" % i + pub(*consumer("LARGE", f"d{i}", deliver_subject=f"d.{i}")))


def memory_messages(f):
    f.requests(lambda n: pub(f"memory.{n}", bytes(f.size() // 100)))


def file_messages(f):
    f.requests(lambda _: pub("file.x", bytes(f.size())), 10)


def subjects(f):
    f.requests(lambda n: pub(f"file.{n}.{'x' * 500}"), 2000)


def message_ids(f):
    f.requests(lambda n: pub("file.x", b"", "r", f"Nats-Msg-Id: {n}{'x' * 2000}\r\n"), 500)


def short_message_ids(f):
    f.requests(lambda n: b"HPUB file.x 37 37\r\nNATS/1.0\r\nNats-Msg-Id: %010d\r\n\r\n\r\n" % n, 10000)


def batches(f):
    f.requests(lambda n: pub("file.x", bytes(30000), "r",
                             f"Nats-Batch-Id: b{n % 40}\r\nNats-Batch-Sequence: {n // 40 + 1}\r\n"), 40)


def sessions(f):
    for i in f.turns():
        filters = b"".join(text(f"t/{i}/{k}/{'x' * 200}") + b"\1" for k in range(200))
        f.connect("mqtt", device(f"s{i}") + mqtt(0x82, b"\0\1" + filters))
        if len(f.sockets) > 200:
            f.sockets.pop(0).close()
        time.sleep(0.001)


def retained_values(f):
    peer = None
    for i in f.turns():
        peer = peer or f.connect("mqtt", device(f"r{i}", True))
        peer = peer if f.send(peer, mqtt(0x31, text(f"r/{i}") + bytes(f.size() // 100))) else None


def monitoring(f):
    for _ in f.turns(2000):
        page = f.random.choice([b"jsz?consumers=true&config=true", b"connz?subs=detail", b"subsz?subs=1", b"metrics"])
        f.connect("http", b"GET /%s HTTP/1.1\r\nHost: localhost\r\n\r\n" % page)


FLOODS = [connections, heads, nats_uploads, http_uploads, mqtt_uploads, compressed_uploads, subscriptions,
          slow_subscribers, streams, file_streams, consumers, pulls, lists, subject_lists, gets, direct_gets,
          unread_consumers, memory_messages, file_messages, subjects, message_ids, batches, sessions, retained_values,
          monitoring, large_requests, short_message_ids]


def prepare(c):
    for name, config in {"LEDGER": {}, "MANY": {"max_consumers": 1 << 20}, "WIDE": {}, "LARGE": {"allow_direct": True},
                         "MEMORY": {"storage": "memory"}, "EMPTY": {},
                         "FILE": {"allow_atomic": True, "max_bytes": 1 << 30}}.items():
        c.must(f"{API}STREAM.CREATE.{name}", {"name": name, "subjects": [name.lower() + ".>"], **config})
    for i in range(256):
        c.must(*consumer("MANY", f"c{i}", mem_storage=True, max_waiting=1 << 20))
    for i in range(20):
        c.must(f"large.{i}", bytes(700000))
    c.socket.sendall(b"".join(pub(f"wide.{i}.{'x' * 100}", b"", "") for i in range(5000)))
    c.must("wide.last")
    c.must("ledger.x")


def run(group, floods, seed):
    with tempfile.TemporaryDirectory() as directory:
        acknowledged = {}
        with Server(directory, group) as server:
            quiet = Client(server)
            prepare(quiet)
            running = [Flood(server, f"{seed} {flood.__name__}") for flood in floods]
            threads = [threading.Thread(target=flood, args=[f]) for flood, f in zip(floods, running)]
            for thread in threads:
                thread.start()
            try:
                for n in running[0].turns():
                    # Only a stream with a backlog refuses a publish.
                    acknowledged[quiet.must("ledger.x", b"%d" % n)["seq"]] = b"%d" % n
                    server.measure()
                    time.sleep(0.02)
                    if n % 50 == 49:
                        quiet.must(f"{API}STREAM.PURGE.EMPTY")
            finally:
                for thread, f in zip(threads, running):
                    thread.join()
                for peer in itertools.chain.from_iterable(f.sockets for f in running):
                    peer.close()
            quiet.must(f"{API}STREAM.PURGE.MEMORY")
            quiet.must(f"{API}CONSUMER.DELETE.MANY.c0")
        with Server(directory, group) as again:
            c = Client(again)
            for seq, body in acknowledged.items():
                assert base64.b64decode(c.must(f"{API}STREAM.MSG.GET.LEDGER", {"seq": seq})["message"]["data"]) == body
    return f"{server.peak} MiB, {len(acknowledged)} acknowledged"


def main():
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    try:
        group = Group()
    except (OSError, KeyError) as error:
        print("skipped: cannot make a memory control group:", error)
        return SKIPPED
    mixer = random.Random(SEED)
    cases = [[flood] for flood in FLOODS] + [mixer.sample(FLOODS, 5) for _ in range(5)]
    crashes, failed = [], 0
    threading.excepthook = crashes.append
    try:
        for floods in cases:
            name = ("mixed: " if len(floods) > 1 else "alone: ") + " ".join(flood.__name__ for flood in floods)
            if not re.search(os.environ.get("ONLY", ""), name):
                continue
            try:
                print("ok", name, run(group, floods, SEED), flush=True)
                assert not crashes, crashes.pop().exc_value
            except (AssertionError, OSError) as error:
                print("FAIL", name, repr(error), flush=True)
                failed += 1
    finally:
        group.dir.rmdir()
    return failed > 0


if __name__ == "__main__":
    sys.exit(main())
