"""The servers, the link and the NATS client of service.py and instructions.py, on loopback and in one event loop."""
import asyncio
import contextlib
import itertools
import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any, NamedTuple

HOST, TIMEOUT = "127.0.0.1", 5.0
DELAY_SYNCS = str(Path(__file__).with_name("delay_syncs.py"))
Work = Coroutine[Any, Any, Any]


class Refused(Exception):
    """A request got an error, a status or no reply."""


class Message(NamedTuple):
    reply: bytes
    has_status: bool
    data: bytes


class Client:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, api: str) -> None:
        self.reader, self.writer, self.prefix = reader, writer, api
        self.inbox, self.numbers = b"_INBOX." + os.urandom(6).hex().encode(), itertools.count(1)
        self.handlers: dict[bytes, Callable[[Message], None]] = {}
        self.waiting: dict[bytes, asyncio.Future[Message]] = {}
        writer.write(b'CONNECT {"verbose":false,"pedantic":false,"headers":true,"no_responders":true}\r\n'
                     b"SUB %s.* 0\r\n" % self.inbox)

    async def read(self) -> None:
        while words := (await self.reader.readline()).split():
            if words[0] == b"PING":
                self.writer.write(b"PONG\r\n")
            if words[0] not in (b"MSG", b"HMSG"):
                continue
            has_headers = words[0] == b"HMSG"
            body = (await self.reader.readexactly(int(words[-1]) + 2))[:-2]
            m = Message(words[3] if len(words) == 5 + has_headers else b"",
                        has_headers and body.startswith(b"NATS/1.0 "), body[int(words[-2]) if has_headers else 0:])
            if words[2] != b"0":
                self.handlers[words[2]](m)
            elif (future := self.waiting.pop(words[1], None)) is not None and not future.done():
                future.set_result(m)

    def subscribe(self, subject: bytes, handler: Callable[[Message], None]) -> None:
        sid = b"%d" % next(self.numbers)
        self.handlers[sid] = handler
        self.writer.write(b"SUB %s %s\r\n" % (subject, sid))

    def publish(self, subject: bytes, data: bytes, reply: bytes = b"") -> None:
        if not self.writer.is_closing():
            self.writer.write(b"PUB %s %s %d\r\n%s\r\n" % (subject, reply, len(data), data))

    async def request(self, subject: bytes, data: bytes = b"") -> Message:
        reply = b"%s.%d" % (self.inbox, next(self.numbers))
        self.waiting[reply] = future = asyncio.get_running_loop().create_future()
        self.publish(subject, data, reply)
        try:
            m = await asyncio.wait_for(future, TIMEOUT)
        except asyncio.TimeoutError:
            raise Refused(f"no reply to {subject!r}") from None
        finally:
            self.waiting.pop(reply, None)
        if is_error(m):
            raise Refused(f"{subject!r}: {m.data[:200]!r}")
        return m

    async def api(self, call: str, **body: object) -> Any:
        return json.loads((await self.request(f"{self.prefix}.{call}".encode(), json.dumps(body).encode())).data)

    async def insist(self, call: str, **body: object) -> Any:
        """Repeats a call of the set-up for up to a minute."""
        end = time.monotonic() + 60
        while time.monotonic() < end:
            with contextlib.suppress(Refused):
                return await self.api(call, **body)
            await asyncio.sleep(0.3)
        return await self.api(call, **body)


def is_error(m: Message) -> bool:
    return m.has_status or b'"error":{' in m.data[:120]


class Server:
    def __init__(self, world: "World", name: str, config: str, sync_ms: float | None = None,
                 small_disk: bool = False) -> None:
        self.port, self.mqtt_port, self.directory = world.port(), world.port(), world.directory / name
        self.filler = self.directory / "js" / "filler"
        self.filler.parent.mkdir(parents=True)
        if small_disk:
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=512m", "tmpfs", self.filler.parent], check=True)
            world.exits.callback(subprocess.run, ["umount", "--lazy", self.filler.parent], check=True)
        (self.directory / "conf").write_text(
            f'server_name: {name}\nlisten: "{HOST}:{self.port}"\n{config}\n'
            f'mqtt {{ listen: "{HOST}:{self.mqtt_port}" }}')
        self.command = [*world.launcher, world.program, "-c", "conf", "-l", "log"]
        if sync_ms is not None:
            self.command = [DELAY_SYNCS, str(sync_ms), "syncs", *self.command]
        self.env = {**os.environ, **world.env}
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self.command, cwd=self.directory, env=self.env, start_new_session=True)

    def fill_disk(self) -> None:
        with contextlib.suppress(OSError), open(self.filler, "wb", buffering=0) as file:
            while True:
                file.write(bytes(1 << 20))

    def kill(self) -> None:
        if self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()


class Line:
    """A TCP proxy with a round-trip time, and a rate in bytes a second for each direction."""
    BUFFER = 4 << 20

    def __init__(self, world: "World", to: int, rtt: float, rate: float) -> None:
        self.world, self.to, self.rtt, self.rate, self.port = world, to, rtt, rate, world.port()
        self.near_ends: list[asyncio.StreamWriter] = []
        self.dead: set[asyncio.StreamWriter] = set()

    async def serve(self) -> None:
        async with await asyncio.start_server(lambda *near: self.world.spawn(self.join(*near)), HOST, self.port) as s:
            await s.serve_forever()

    async def join(self, reader: asyncio.StreamReader, near: asyncio.StreamWriter) -> None:
        self.near_ends.append(near)
        with contextlib.closing(near), contextlib.suppress(OSError):
            await asyncio.sleep(self.rtt / 2)
            far_reader, far = await asyncio.open_connection(HOST, self.to)
            with contextlib.closing(far):
                await asyncio.gather(self.carry(reader, far, near), self.carry(far_reader, near, near))

    async def carry(self, reader: asyncio.StreamReader, to: asyncio.StreamWriter, near: asyncio.StreamWriter) -> None:
        pieces: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()
        self.world.spawn(self.deliver(pieces, to, near))
        free, data = 0.0, b"first"
        while data:
            data = await reader.read(16384)
            free = max(free, time.monotonic()) + len(data) / self.rate
            pieces.put_nowait((free + self.rtt / 2, data))
            await asyncio.sleep(free - time.monotonic() - self.BUFFER / self.rate)
        await asyncio.sleep(3600 if near in self.dead else free + self.rtt - time.monotonic())

    async def deliver(self, pieces: "asyncio.Queue[tuple[float, bytes]]", to: asyncio.StreamWriter,
                      near: asyncio.StreamWriter) -> None:
        while True:
            due, data = await pieces.get()
            await asyncio.sleep(due - time.monotonic())
            if near in self.dead or to.is_closing():
                return
            if not data:
                return to.close()
            to.write(data)

    def die_silently(self) -> None:
        """Resets the connections at the site, as a router with a new address does. The hub notices nothing."""
        self.dead.update(self.near_ends)
        for near in self.near_ends:
            near.transport.abort()


class World:
    """Applications run on `near`. Their streams and services are on `far`, or led by it."""
    near: Server
    far: Server
    line: Line

    def __init__(self, program: str, directory: Path) -> None:
        self.program, self.directory, self.replicas, self.api = program, directory, 1, "$JS.API"
        self.env: dict[str, str] = {}
        self.launcher: list[str] = []  # a command that runs each server
        self.servers: list[Server] = []
        self.remote: list[Server] = []  # the servers of another region
        self.tasks: list[asyncio.Task[Any]] = []
        self.exits = contextlib.ExitStack()

    def port(self) -> int:
        """The socket keeps other programs off the port, and does not listen."""
        holder = self.exits.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind((HOST, 0))
        return int(holder.getsockname()[1])

    def spawn(self, work: Work) -> None:
        self.tasks.append(asyncio.create_task(work))

    def open_cluster(self, sync_ms: float | None = None, small_disk: bool = False,
                     more: Callable[[int], str] = lambda i: "") -> None:
        ports = [self.port() for _ in range(3)]
        routes = ", ".join(f'"nats://{HOST}:{port}"' for port in ports)
        for i, port in enumerate(ports):
            config = ('jetstream { store_dir: js }\n'
                      f'cluster {{ name: c, listen: "{HOST}:{port}", routes: [{routes}] }}\n{more(i)}')
            self.servers.append(Server(self, f"s{i}", config, sync_ms if i == 2 else None, small_disk and i == 2))
        self.near, self.far, self.replicas = self.servers[0], self.servers[2], 3

    def open_regions(self) -> None:
        """A cluster of three with the applications and their streams, and a gateway to one of two servers."""
        gateways, routes = [self.port() for _ in range(5)], [self.port() for _ in range(2)]

        def urls(ports: list[int]) -> str:
            return ", ".join(f'"nats://{HOST}:{port}"' for port in ports)

        def gateway(i: int) -> str:
            return (f'gateway {{ name: {"c" if i < 3 else "d"}, listen: "{HOST}:{gateways[i]}", gateways: ['
                    f'{{ name: c, urls: [{urls(gateways[:3])}] }}, {{ name: d, urls: [{urls(gateways[3:])}] }}] }}\n'
                    'accounts { APP { jetstream: true, users: [{ user: app }] }, SYS {} }\n'
                    'system_account: SYS\nno_auth_user: app')

        self.open_cluster(more=gateway)
        for i, port in enumerate(routes):
            self.remote.append(Server(self, f"r{i}", 'jetstream { store_dir: js }\n'
                                      f'cluster {{ name: d, listen: "{HOST}:{port}", routes: [{urls(routes)}] }}\n'
                                      + gateway(3 + i)))
        self.servers += self.remote

    def open_site(self, certs: Path, rtt: float, rate: float = 12.5e6) -> None:
        """The timeouts of the handshake are raised where the Go server would not connect with its defaults."""
        port, patient = self.port(), rtt > 1
        self.line, self.api = Line(self, port, rtt, rate), "$JS.hub.API"
        self.spawn(self.line.serve())
        timeout = "timeout: 10" if patient else ""
        self.servers.append(Server(self, "hub", f"""jetstream {{ store_dir: js, domain: hub }}
            leafnodes {{ listen: "{HOST}:{port}", no_advertise: true
                tls {{ cert_file: "{certs}/server.pem", key_file: "{certs}/server-key.pem", {timeout} }} }}"""))
        self.servers.append(Server(self, "site", f"""jetstream {{ store_dir: js, domain: site }}
            leafnodes {{ remotes: [{{ url: "tls://{HOST}:{self.line.port}", {'first_info_timeout: "5s"' * patient}
                tls {{ ca_file: "{certs}/ca.pem", {timeout} }} }}] }}"""))
        self.far, self.near = self.servers

    async def connect(self, server: Server, api: str = "") -> Client:
        for _ in range(300):
            with contextlib.suppress(OSError):
                reader, writer = await asyncio.open_connection(HOST, server.port)
                self.exits.callback(writer.transport.abort)
                client = Client(reader, writer, api or self.api)
                self.spawn(client.read())
                return client
            await asyncio.sleep(0.1)
        raise Refused(f"{server.directory.name} does not listen")

    async def create(self, client: Client, name: str = "S", **config: object) -> None:
        """Creates a stream, and makes `far` its leader."""
        await client.insist(f"STREAM.CREATE.{name}", name=name, num_replicas=self.replicas, **config)
        for _ in range(100 if self.replicas > 1 else 0):
            if (await client.insist(f"STREAM.INFO.{name}"))["cluster"].get("leader") == self.far.directory.name:
                return
            with contextlib.suppress(Refused):
                await client.api(f"STREAM.LEADER.STEPDOWN.{name}", placement={"preferred": self.far.directory.name})
            await asyncio.sleep(0.5)

    async def close(self) -> None:
        for server in self.servers:
            server.kill()
        while [task for task in self.tasks if task.cancel()]:  # wait_for can swallow a cancellation.
            await asyncio.sleep(0.01)
        ends = await asyncio.gather(*self.tasks, return_exceptions=True)
        self.exits.close()
        for end in ends:
            if isinstance(end, Exception) and not isinstance(end, (OSError, EOFError)):
                raise end
