#!/usr/bin/env python3
"""The load of `./build.sh bench growth`: how a server's processor time grows from a size N to 10 N.

    growth.py --list
    growth.py --server PROGRAM [--loops N] SHAPE...     prints lines of shape, metric and value
    growth.py --server PROGRAM --check-memory           fails if memory is wasted, or stays after a burst

`cpu_s` is the server's processor time for the job at 10 N. `growth` is that time over the time at N, divided by the
factor by which the job itself grows, so 1 is ideal. Linux only.
"""
import argparse
import contextlib
import glob
import json
import os
import socket
import subprocess
import sys
import tempfile
import time

SECOND = 10 ** 9
VALUE = b"v" * 100


class Server:
    """A server with JetStream, and one connection to it."""

    inbox = b"reply"

    def __init__(self, program, loops, directory, disk="2GB"):
        with open(f"{directory}/conf", "w") as file:
            file.write(f'listen: "127.0.0.1:-1"\nports_file_dir: "{directory}"\n'
                       f'jetstream {{ store_dir: "{directory}", max_memory_store: 2GB, max_file_store: {disk} }}\n')
        self.directory, self.measured, self.figures = directory, 0.0, {}
        self.process = subprocess.Popen([program, "-c", f"{directory}/conf"], stderr=subprocess.DEVNULL,
                                        env={**os.environ, **({"GOMAXPROCS": str(loops)} if loops else {})})

    def port(self):
        if self.process.poll() is not None:
            sys.exit("the server has ended")
        for path in glob.glob(f"{self.directory}/*.ports"):
            with open(path) as file, contextlib.suppress(ValueError):  # it may be half written
                return int(json.load(file)["nats"][0].rpartition(":")[2])

    def connect(self):
        self.socket = socket.create_connection(("127.0.0.1", wait_for(self.port)), timeout=120)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.reader = self.socket.makefile("rb")
        self.socket.sendall(b'CONNECT {"verbose":false,"headers":true}\r\nSUB %s 1\r\n' % self.inbox)

    def receive(self):
        """Returns the reply subject and the payload of the next message."""
        while True:
            line = self.reader.readline().split()
            if not line or line[0] == b"-ERR":
                sys.exit(f"the server has closed the connection: {line}")
            if line[0] == b"PING":
                self.socket.sendall(b"PONG\r\n")
            if line[0] in (b"MSG", b"HMSG"):
                return line[3], self.reader.read(int(line[-1]) + 2)[:-2]

    def send(self, subject, body):
        self.socket.sendall(b"PUB %s %s %d\r\n%s\r\n" % (subject, self.inbox, len(body), body))

    def api(self, what, **body):
        self.send(b"$JS.API." + what.encode(), json.dumps(body).encode() if body else b"")
        reply = json.loads(self.receive()[1])
        if "error" in reply:
            sys.exit(f"{what}: {reply['error']}")
        return reply

    def stream(self, name="S", action="CREATE", **config):
        self.api(f"STREAM.{action}.{name}", name=name, subjects=[name.lower() + ".>"], **config)

    def consumer(self, **config):
        self.api("CONSUMER.CREATE.S.C", stream_name="S", config={"name": "C", "ack_policy": "none", **config})

    def publish(self, subjects, value=VALUE):
        """Publishes a message on each subject, and waits for a reply to every thousandth."""
        subjects = list(subjects)
        for at in range(0, len(subjects), 1000):
            *others, last = subjects[at:at + 1000]
            self.socket.sendall(b"".join(b"PUB %s %d\r\n%s\r\n" % (s, len(value), value) for s in others))
            self.send(last, value)
            self.receive()

    def pull(self, count):
        """Returns the ack subjects of so many deliveries."""
        acks = []
        while len(acks) < count:
            batch = min(count - len(acks), 5000)
            self.send(b"$JS.API.CONSUMER.MSG.NEXT.S.C", b'{"batch":%d}' % batch)
            acks += [self.receive()[0] for _ in range(batch)]
        return acks

    def resident_mib(self):
        with open(f"/proc/{self.process.pid}/statm") as file:
            return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2 ** 20

    @contextlib.contextmanager
    def job(self):
        clock = ~self.process.pid << 3 | 2  # the processor time of that process, as clock_getcpuclockid makes it
        before = time.clock_gettime(clock)
        yield
        self.measured = time.clock_gettime(clock) - before


def wait_for(condition):
    deadline = time.monotonic() + 200
    while not (result := condition()):
        if time.monotonic() > deadline:
            sys.exit("a condition was not met in 200 seconds")
        time.sleep(0.05)
    return result


@contextlib.contextmanager
def running(options):
    with tempfile.TemporaryDirectory(prefix="midge-growth-") as directory:
        server = Server(options.server, options.loops, directory)
        try:
            server.connect()
            yield server
        finally:
            server.process.kill()
            server.process.wait()


def keys(count, of=None):
    return (b"s.%d.x" % (i % (of or count)) for i in range(count))


def fill(server, n):
    server.stream(max_msgs_per_subject=1)
    with server.job():
        server.publish(keys(n))


def overwrite(server, n):
    server.stream(max_msgs_per_subject=1)
    server.publish(keys(n))
    with server.job():
        server.publish(b"s.%d.x" % (i * 7919 % n) for i in range(50000))


def list_subjects(server, n):
    server.stream()
    server.publish(keys(n))
    with server.job():
        listed = 0
        while listed < n:
            listed += len(server.api("STREAM.INFO.S", subjects_filter=">", offset=listed)["state"]["subjects"])


def list_keys(server, n):
    server.stream(max_msgs_per_subject=5)
    server.publish(keys(n + n // 10, n))
    with server.job():
        server.consumer(deliver_policy="last_per_subject", filter_subject="s.>", headers_only=True)
        server.pull(n)


def acks(server, n):
    server.stream()
    server.publish(keys(2 * n, 2))
    server.consumer(filter_subject="s.0.x", ack_policy="all", max_ack_pending=-1, ack_wait=600 * SECOND)
    pending = server.pull(n)
    with server.job():
        for subject in pending[:2000]:
            server.send(subject, b"")
            server.receive()


def filters(server, n):
    server.stream()
    server.publish(keys(20000, 2 * n))
    with server.job():
        server.consumer(filter_subjects=[f"s.{2 * i}.*" for i in range(n)])
        server.pull(10000)


def rare_subject(server, n):
    server.stream()
    server.publish([b"s.rare", *keys(n, 100), b"s.rare"])
    with server.job():
        server.consumer(filter_subject="s.rare")
        server.pull(2)


def expiry(server, n):
    server.stream()
    server.publish(keys(n, 1000))
    with server.job():
        server.stream(action="UPDATE", max_age=SECOND, duplicate_window=SECOND)
        wait_for(lambda: server.api("STREAM.INFO.S")["state"]["messages"] == 0)


def fill_memory(server, n):
    """Fills a memory stream. The messages of another one lie between its messages, and stay."""
    server.stream(storage="memory")
    server.stream("KEPT", storage="memory")
    server.publish((b"s.%d" % i if i % 1000 else b"kept.%d" % i for i in range(n)), b"v" * 1000)


def burst(server, n):
    with server.job():
        fill_memory(server, n)
        server.api("STREAM.PURGE.S")
    time.sleep(5)
    server.figures["after_5_s_mib"] = server.resident_mib()


# For each shape: its function, N, and the factor by which its job grows from N to 10 N.
SHAPES = {"growth-" + f.__name__.replace("_", "-"): (f, n, factor) for f, n, factor in [
    (fill, 50000, 10), (overwrite, 20000, 1), (list_subjects, 50000, 10), (list_keys, 30000, 10), (acks, 10000, 1),
    (filters, 100, 1), (rare_subject, 50000, 1), (expiry, 50000, 10), (burst, 20000, 10)]}


def measure(options, name):
    shape, n, factor = SHAPES[name]
    seconds = []
    for size in (n, 10 * n):
        with running(options) as server:
            shape(server, size)
            seconds.append(server.measured)
    for metric, value in {"cpu_s": seconds[1], "growth": seconds[1] / seconds[0] / factor, **server.figures}.items():
        print(name, metric, f"{value:.6g}", flush=True)


def has_small_pages():
    """With larger pages, the gaps that an allocator leaves between its blocks are resident too."""
    with contextlib.suppress(OSError), open("/sys/kernel/mm/transparent_hugepage/enabled") as file:
        if "[always]" in file.read():
            return False
    return os.sysconf("SC_PAGE_SIZE") == 4096


def check_large_payloads(server):
    """A payload of 16 KiB in a memory stream takes four pages, not five."""
    server.stream(storage="memory")
    before = server.resident_mib()
    for _ in range(512):
        server.publish([b"s.large"] * 16, b"v" * 16384)
    assert server.api("STREAM.INFO.S")["state"]["messages"] == 8192
    wait_for(lambda: server.resident_mib() - before < 128 * 1.15)


def check_memory(options):
    if has_small_pages():
        with running(options) as server:
            check_large_payloads(server)
    with running(options) as server:
        before = server.resident_mib()
        fill_memory(server, 60000)
        grown = server.resident_mib() - before
        assert grown > 50, grown
        server.api("STREAM.PURGE.S")
        wait_for(lambda: server.resident_mib() - before < grown / 4)
    print("1 passed, 0 failed")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--check-memory", action="store_true")
    parser.add_argument("--server")
    parser.add_argument("--loops", type=int, default=0)
    parser.add_argument("shapes", nargs="*", metavar="SHAPE")
    options = parser.parse_args()
    if options.list:
        print("\n".join(SHAPES))
    elif options.server is None or not set(options.shapes) <= set(SHAPES):
        parser.error("name a server, and shapes of --list")
    elif options.check_memory:
        check_memory(options)
    for name in options.shapes:
        measure(options, name)


if __name__ == "__main__":
    main()
