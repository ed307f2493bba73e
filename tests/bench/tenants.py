#!/usr/bin/env python3
"""tenants.py SERVER...: measures what one tenant's flood costs another tenant, on each server in turn.

For each load it prints the quiet tenant's worst wait, and the most processor time that the server spent during one
wait. The second figure also holds on a busy machine. Then it measures a storm of bcrypt logins and, on midge, how
closely a flood keeps to its rate limit. ONLY=TEXT selects loads by name.
"""
import ctypes
import json
import multiprocessing
import os
import resource
import selectors
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

LOGINS = 2000


class Client:
    def __init__(self, port: int, user: str) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.tail = b""
        self.exchange(b'CONNECT {"verbose":false,"user":"%s","pass":"p"}\r\nSUB r 0\r\n' % user.encode())

    def wait_for(self, text: bytes, count: int = 1) -> None:
        while count > 0:
            data = self.socket.recv(1 << 20)
            if not data:
                raise ConnectionError("the server has closed the connection")
            count -= (self.tail + data).count(text)
            self.tail = (self.tail + data)[1 - len(text):]
        self.tail = b""

    def exchange(self, data: bytes, text: bytes = b"PONG\r\n", count: int = 1) -> None:
        """Sends while it reads. Without `text` it ends with a PING."""
        sender = threading.Thread(target=self.socket.sendall, args=(data + b"PING\r\n" * (text == b"PONG\r\n"),))
        sender.start()
        self.wait_for(text, count)
        sender.join()


def api(subject: str, body: object = None) -> bytes:
    data = b"" if body is None else json.dumps(body).encode()
    return b"PUB $JS.API.%s r %d\r\n%s\r\n" % (subject.encode(), len(data), data)


def subs(pattern: bytes, count: int) -> bytes:
    return b"".join(b"SUB %s %d\r\n" % (pattern.replace(b"N", b"%d" % i), i + 1) for i in range(count))


def small_messages(c: Client) -> None:
    c.exchange(b"PUB a 16\r\n0123456789abcdef\r\n" * 4_000_000)


def wildcards(c: Client) -> None:
    c.exchange(subs(b"a.N.*.>", 200_000))
    c.socket.close()
    time.sleep(1)


def infos(c: Client) -> None:
    c.exchange(api("STREAM.CREATE.S", {"name": "S"}), b"MSG r")
    c.exchange(api("STREAM.INFO.S") * 30_000)
    time.sleep(1)


def subject_lists(c: Client) -> None:
    c.exchange(api("STREAM.CREATE.S", {"name": "S", "subjects": ["s.*"], "storage": "memory"}), b"MSG r")
    for start in range(0, 50_000, 5000):
        c.exchange(b"".join(b"PUB s.%d r 0\r\n\r\n" % i for i in range(start, start + 5000)), b"MSG r", 5000)
    c.exchange(api("STREAM.INFO.S", {"subjects_filter": ">"}) * 200, b"MSG r", 200)


def new_streams(c: Client) -> None:
    c.exchange(b"".join(api(f"STREAM.CREATE.S{i}", {"name": f"S{i}"}) for i in range(2000)), b"MSG r", 2000)


def fan_out(count: int) -> Callable[[Client], None]:
    def load(c: Client) -> None:
        c.exchange(subs(b"a", count))
        c.exchange(b"PUB a 0\r\n\r\n" * 2000)
    return load


LOADS: dict[str, Callable[[Client], None]] = {
    "4 million small messages": small_messages, "200,000 wildcard subscriptions, and their end": wildcards,
    "30,000 stream infos": infos, "200 lists of 50,000 subjects": subject_lists, "2,000 new streams": new_streams,
    **{f"2,000 messages to {n:,} subscriptions": fan_out(n) for n in (1000, 5000, 10000)}}


@contextmanager
def server(program: str, noisy: str = "password: p") -> Iterator[tuple[int, int]]:
    """Yields the port and the clock of the server's processor time."""
    with tempfile.TemporaryDirectory() as directory, socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        port, log = holder.getsockname()[1], Path(directory, "log")
        Path(directory, "conf").write_text(
            f"listen: 127.0.0.1:{port}\nmax_pending: 1GB\njetstream {{ store_dir: js }}\naccounts {{\n"
            f"N {{ jetstream: on, users: [{{user: n, {noisy}}}, {{user: sink, password: p}}] }}\n"
            f'Q {{ jetstream: on, users: [{{user: q, password: p}}, {{user: h, password: "{hashed("p")}"}}] }} }}\n')
        process = subprocess.Popen([os.path.abspath(program), "-c", "conf", "-l", log], cwd=directory)
        try:
            while process.poll() is None and not (log.exists() and "Server is ready" in log.read_text()):
                time.sleep(0.05)
            yield port, ~process.pid << 3 | 2
        finally:
            process.kill()
            process.wait()


def hashed(password: str) -> str:
    crypt = ctypes.CDLL("libcrypt.so.1").crypt
    crypt.restype = ctypes.c_char_p
    return str(crypt(password.encode(), b"$2a$11$abcdefghijklmnopqrstuu").decode())


def worst_wait(program: str, load: Callable[[Client], None]) -> str:
    """The quiet tenant has a connection for each of four loops, and makes a core and an API request on each."""
    with server(program) as (port, clock):
        quiet = [Client(port, "q") for _ in range(4)]
        flood = multiprocessing.get_context("fork").Process(target=lambda: load(Client(port, "n")))
        flood.start()
        wait = used = 0.0
        end = time.monotonic() + 120
        while flood.is_alive() and time.monotonic() < end:
            for c in quiet:
                info = api("INFO").replace(b" r ", b" q%d " % id(c))
                for request, reply in ((b"PING\r\n", b"PONG\r\n"), (info, b"MSG q")):
                    began, before = time.monotonic(), time.clock_gettime(clock)
                    c.socket.sendall(b"SUB q%d 1\r\n%s" % (id(c), request))
                    c.wait_for(reply)
                    wait, used = max(wait, time.monotonic() - began), max(used, time.clock_gettime(clock) - before)
            time.sleep(0.002)
        flood.kill()
        flood.join()
        return f"{wait * 1000:.0f} ms ({used * 1000:.0f} ms){'' if flood.exitcode == 0 else ', unfinished'}"


def login_storm(program: str) -> str:
    """A client that gets a timeout connects again, as the client libraries do."""
    with server(program, f'password: "{hashed("p")}"') as (port, _), selectors.DefaultSelector() as waiting:
        def connect() -> None:
            s = socket.create_connection(("127.0.0.1", port))
            s.sendall(b'CONNECT {"verbose":false,"user":"n","pass":"p"}\r\nPING\r\n')
            waiting.register(s, selectors.EVENT_READ, s)
        began, admitted, refused = time.monotonic(), [], 0
        for _ in range(LOGINS):
            connect()
        other = time.monotonic()
        try:
            Client(port, "h")
            result = f"another tenant in {time.monotonic() - other:.1f} s"
        except ConnectionError:
            result = "another tenant closed"
        while waiting.get_map() and time.monotonic() - began < 60:
            for key, _ in waiting.select(1):
                data = key.data.recv(65536, socket.MSG_DONTWAIT)
                if b"PONG" in data or b"-ERR" in data or not data:
                    waiting.unregister(key.data)
                    refused += b"Authorization" in data
                    if b"PONG" in data:
                        admitted.append(key.data)
                    elif b"Authorization" not in data:
                        key.data.close()
                        connect()
        return f"{len(admitted)} in after {time.monotonic() - began:.1f} s, {refused} refused; {result}"


def limited_rate(program: str, rate: int) -> str:
    with server(program, f"password: p, rate_limit: {{msgs: {rate}}}") as (port, _):
        sink, flood = Client(port, "sink"), Client(port, "n")
        sink.exchange(b"SUB a 1\r\n")

        def send() -> None:
            with suppress(ConnectionError):  # the server ends before it has read everything
                flood.socket.sendall(b"PUB a 0\r\n\r\n" * rate * 7)
        threading.Thread(target=send, daemon=True).start()
        sink.wait_for(b"MSG a", rate * 2)  # past the burst
        began = time.monotonic()
        sink.wait_for(b"MSG a", rate * 4)
        return f"{rate * 4 / (time.monotonic() - began):,.0f} a second"


def main() -> None:
    programs, only = sys.argv[1:], os.environ.get("ONLY", "")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    print("| load |", " | ".join(programs), "|")
    for name, load in LOADS.items():
        if only in name:
            print(f"| {name} |", " | ".join(worst_wait(p, load) for p in programs), "|", flush=True)
    if only in "bcrypt logins":
        print(f"| {LOGINS:,} bcrypt logins |", " | ".join(map(login_storm, programs)), "|", flush=True)
    for rate in (100, 10_000, 500_000) if only in "rate limit" else ():
        rates = (limited_rate(p, rate) if Path(p).name == "midge" else "no limits" for p in programs)
        print(f"| a rate limit of {rate:,} |", " | ".join(rates), "|", flush=True)


if __name__ == "__main__":
    main()
