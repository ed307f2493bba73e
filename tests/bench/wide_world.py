"""Servers and clients for wide.py. Everything listens on 127.0.0.1. Linux only."""
import contextlib
import http.client
import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

HOST = "127.0.0.1"
PATIENCE = 300  # seconds


def wait_until(condition: Callable[[], object], pause: float = 0.05) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"a condition was not met in {PATIENCE} seconds")
        time.sleep(pause)


def free_port() -> int:
    with socket.create_server((HOST, 0)) as listener:
        return int(listener.getsockname()[1])


def dial(port: int) -> socket.socket:
    connection = socket.create_connection((HOST, port), timeout=PATIENCE)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


class Server:
    """One server, which can be stopped and started again."""

    def __init__(self, program: str, directory: Path, name: str, jetstream: str, more: str) -> None:
        self.program, self.name, self.config = program, name, directory / f"{name}.conf"
        self.port, self.http, self.ended_seconds = free_port(), free_port(), 0.0
        self.process: subprocess.Popen[bytes] | None = None
        self.config.write_text(
            f'server_name: {name}\nlisten: "{HOST}:{self.port}"\nhttp: "{HOST}:{self.http}"\nping_interval: "1h"\n'
            f'jetstream {{ store_dir: "{directory / name}", max_file_store: 20GB, sync_interval: "2m",\n'
            f"  limits {{ default_max_consumers: 1000000 }}\n  {jetstream} }}\n{more}\n")

    def launch(self) -> None:
        self.process = subprocess.Popen([self.program, "-c", self.config], stderr=subprocess.DEVNULL)

    def is_healthy(self) -> bool:
        if self.process is None or self.process.poll() is not None:
            raise RuntimeError(f"the server {self.name} has ended")
        with contextlib.suppress(ConnectionError):
            return b'"ok"' in self.page("healthz")
        return False

    def start(self) -> None:
        self.launch()
        wait_until(self.is_healthy, 0.2)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self.process is None:
            return
        before = self.seconds()
        if self.process.returncode is None:
            os.kill(self.process.pid, how)
            os.waitid(os.P_PID, self.process.pid, os.WEXITED | os.WNOWAIT)
        self.ended_seconds = before if how == signal.SIGKILL else self.seconds()
        self.process.wait()
        self.process = None

    def seconds(self) -> float:
        """Returns the processor time of all its runs."""
        if self.process is None or self.process.returncode is not None:
            return self.ended_seconds
        return self.ended_seconds + time.clock_gettime(~self.process.pid << 3 | 2)

    def resident_mib(self) -> float:
        if self.process is None:
            return 0
        return int(Path(f"/proc/{self.process.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 2**20

    def page(self, path: str) -> bytes:
        with contextlib.closing(http.client.HTTPConnection(HOST, self.http, timeout=PATIENCE)) as connection:
            connection.request("GET", "/" + path)
            return connection.getresponse().read()


@dataclass
class Message:
    subject: bytes
    reply: bytes
    headers: bytes
    data: bytes


Request = tuple[str, bytes]


def api(endpoint: str, **body: object) -> Request:
    return "$JS.API." + endpoint, json.dumps(body).encode() if body else b""


class Client:
    """A NATS connection with one inbox."""

    def __init__(self, server: Server) -> None:
        self.socket = dial(server.port)
        self.reader = self.socket.makefile("rb", 1 << 18)
        self.inbox = f"inbox.{server.name}.{self.socket.getsockname()[1]}"
        self.socket.sendall(b'CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\n'
                            b"SUB %s 1\r\n" % self.inbox.encode())

    def close(self) -> None:
        self.reader.close()
        self.socket.close()

    def frame(self, request: Request) -> bytes:
        subject, data = request
        return b"PUB %s %s %d\r\n%s\r\n" % (subject.encode(), self.inbox.encode(), len(data), data)

    def receive(self) -> Message:
        while True:
            words = self.reader.readline().split()
            if not words or words[0] == b"-ERR":
                raise ConnectionError(f"the server has closed the connection: {words}")
            if words[0] == b"PING":
                self.socket.sendall(b"PONG\r\n")
            if words[0] in (b"MSG", b"HMSG"):
                sizes = 1 if words[0] == b"MSG" else 2
                body, head = self.reader.read(int(words[-1]) + 2)[:-2], int(words[-2]) if sizes == 2 else 0
                return Message(words[1], words[3] if len(words) == 4 + sizes else b"", body[:head], body[head:])

    def receive_success(self) -> Message:
        m = self.receive()
        if m.headers[9:10] in (b"4", b"5") or b'"error":{' in m.data[:120]:
            raise RuntimeError(f"a request has failed: {m.headers!r} {m.data[:200]!r}")
        return m

    def pipeline(self, requests: Sequence[Request], window: int) -> None:
        """Sends the requests, of which between half and all of `window` await their replies."""
        step, waiting = max(1, window // 2), 0
        for at in range(0, len(requests), step):
            batch = requests[at:at + step]
            self.socket.sendall(b"".join(map(self.frame, batch)))
            waiting += len(batch)
            while waiting > (window - step if at + step < len(requests) else 0):
                self.receive_success()
                waiting -= 1

    def ask(self, request: Request) -> Any:
        self.socket.sendall(self.frame(request))
        return json.loads(self.receive_success().data or b"{}")

    def add_stream(self, name: str = "S", subjects: str = "s.>", **config: object) -> None:
        self.ask(api(f"STREAM.CREATE.{name}", name=name, subjects=[subjects], **config))


@dataclass
class Cost:
    microseconds: float  # of all servers' processor time, for one operation
    elapsed: float
    mib: float


class World:
    """The servers of one load, and the costs of its parts. Both kinds of server acknowledge before the fsync."""

    def __init__(self, program: str, is_go: bool, directory: Path, commands: str) -> None:
        self.program, self.is_go, self.directory, self.commands = program, is_go, directory, commands
        self.servers: list[Server] = []
        self.clients: list[Client] = []
        self.costs: dict[str, Cost] = {}

    def start(self, count: int = 1, jetstream: str = "", more: str = "") -> Server:
        """Starts one server or a cluster, and returns the first server."""
        jetstream += "" if self.is_go else "\nreplica_ack: written"
        ports = [free_port() for _ in range(count)]
        routes = json.dumps([f"nats://{HOST}:{port}" for port in ports])
        for i, port in enumerate(ports):
            cluster = f'\ncluster {{ name: C, listen: "{HOST}:{port}", routes: {routes} }}' if count > 1 else ""
            self.servers.append(Server(self.program, self.directory, f"n{i}", jetstream, more + cluster))
            self.servers[-1].launch()
        wait_until(lambda: all(server.is_healthy() for server in self.servers))
        if count > 1:  # The meta leader places replicas only on servers whose statistics it has.
            time.sleep(2)
        return self.servers[0]

    def connect(self, server: Server | None = None) -> Client:
        self.clients.append(Client(server or self.servers[0]))
        if len(self.servers) > 1:  # The other servers have to learn of the inbox.
            time.sleep(0.2)
        return self.clients[-1]

    def command(self, *words: str) -> None:
        """Runs one of midge's client commands, whichever kind the server is."""
        subprocess.run([self.commands, *words, "--no-context", "--timeout", "60s", "-s",
                        f"{HOST}:{self.servers[0].port}"], cwd=self.directory, check=True, stdin=subprocess.DEVNULL,
                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def seconds(self) -> float:
        return sum(server.seconds() for server in self.servers)

    def settle(self) -> None:
        """Waits up to 20 seconds until one server has used less than 3% of a core for a second."""
        for _ in range(20):
            before = self.seconds()
            time.sleep(1)
            if self.seconds() - before < 0.03 or len(self.servers) > 1:
                return

    @contextlib.contextmanager
    def part(self, name: str, operations: int, settles: bool = False) -> Iterator[None]:
        """Measures the block. With `settles` the processor time includes the work that the servers have deferred."""
        seconds, began = self.seconds(), time.monotonic()
        yield
        elapsed = time.monotonic() - began
        if settles:
            self.settle()
        self.costs[name] = Cost((self.seconds() - seconds) / operations * 1e6, elapsed,
                                max(server.resident_mib() for server in self.servers))

    def end(self) -> None:
        for client in self.clients:
            client.close()
        for server in self.servers:
            server.stop(signal.SIGKILL)
