#!/usr/bin/env python3
"""`./build.sh bench instructions`: the instructions that the server needs for a message, in the main loads.

    instructions.py [--midge PROGRAM] [--baseline PROGRAM] [--profiles DIRECTORY] [LOAD]...

callgrind counts all threads of all servers, without the kernel, the start and the set-up. The client sends a fixed
window of messages and waits for all results, so the counts depend little on the machine's load. With a baseline, the
exit code is 1 if a load takes over 3 % more. --profiles keeps the files for callgrind_annotate. Linux only.
"""
import argparse
import asyncio
import json
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Awaitable, Callable
from pathlib import Path

from service_world import HOST, Client, Message, Server, World

SMALL, KIB = b"x" * 128, bytes(range(256)) * 4
LARGE = 128 * 1024
PATIENCE, TOLERANCE, STORED = 120, 1.03, 10_000
# The user of the loads whose names end in "-lists".
LISTS = """no_auth_user: u, authorization { users: [{ user: u, permissions {
    publish: ["s.>", ask, replies, "_INBOX.>", "$JS.API.>"], subscribe: ["s.>", ask, replies, "_INBOX.>"] } }] }"""
CALLGRIND = ["valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no", "--callgrind-out-file=counts"]

Round = Callable[[], Awaitable[int]]  # Plays one window, and returns the number of its messages.


class Inbox:
    """A subscription that collects the reply subjects of its messages."""

    def __init__(self, client: Client, subject: bytes) -> None:
        self.queue: asyncio.Queue[Message] = asyncio.Queue()
        client.subscribe(subject, self.queue.put_nowait)

    async def take(self, count: int) -> list[Message]:
        async def collect() -> list[Message]:
            return [await self.queue.get() for _ in range(count)]

        messages = await asyncio.wait_for(collect(), PATIENCE)
        if any(m.has_status or b'"error":{' in m.data[:120] for m in messages):
            raise RuntimeError(f"the server refused a message: {messages}"[:500])
        return messages


def send(client: Client, messages: list[tuple[bytes, bytes, bytes]]) -> None:
    client.writer.write(b"".join(b"PUB %s %s %d\r\n%s\r\n" % (to, reply, len(data), data)
                                 for to, reply, data in messages))


def exchange(client: Client, subject: Callable[[int], bytes], data: bytes, window: int) -> Round:
    """Sends requests. `subject` gets a running number."""
    replies, sent = Inbox(client, b"replies"), 0

    async def play() -> int:
        nonlocal sent
        send(client, [(subject(sent + i), b"replies", data) for i in range(window)])
        sent += window
        return len(await replies.take(window))
    return play


async def core(w: World) -> Round:
    publisher, subscriber = await w.connect(w.near), await w.connect(w.near)
    inbox = Inbox(subscriber, b"s.*")
    await subscriber.insist("INFO")

    async def play() -> int:
        send(publisher, [(b"s.%d" % (i % 10), b"", SMALL) for i in range(250)])
        return len(await inbox.take(250))
    return play


HEADERS = (b"NATS/1.0\r\nContent-Type: application/json\r\nCorrelation-Id: 3f2c8a1e-77d0-4b6a-9c55-0e41d2b7a9f3\r\n"
           b"Producer: checkout-service\r\nNats-Msg-Id: order-%09d\r\n\r\n")


def with_headers(is_stored: bool) -> Callable[[World], Awaitable[Round]]:
    """Sends bursts with four headers, to a subscriber or to a stream that acknowledges them."""
    async def set_up(w: World) -> Round:
        publisher, subscriber, sent = await w.connect(w.near), await w.connect(w.near), 0
        if is_stored:
            await w.create(publisher, subjects=["s.*"])
        inbox = Inbox(subscriber, b"replies" if is_stored else b"s.*")
        await subscriber.insist("INFO")

        async def play() -> int:
            nonlocal sent
            for sent in range(sent + 1, sent + 251):
                block = HEADERS % sent
                publisher.writer.write(b"HPUB s.%d %s%d %d\r\n%s%s\r\n" % (
                    sent % 10, b"replies " * is_stored, len(block), len(block) + len(SMALL), block, SMALL))
            return len(await inbox.take(250))
        return play
    return set_up


async def request(w: World) -> Round:
    service = await w.connect(w.near)
    service.subscribe(b"ask", lambda m: service.publish(m.reply, m.data))
    await service.insist("INFO")
    return exchange(await w.connect(w.near), lambda n: b"ask", SMALL, 1)


def orders(size: int) -> bytes:
    """Lines of JSON, which S2 shrinks to about a third."""
    dice, text = random.Random(1), bytearray()
    while len(text) < size:
        text += json.dumps({"id": dice.getrandbits(40), "customer": f"c-{dice.randrange(10**5)}",
                            "state": dice.choice(["open", "paid", "shipped"]), "items": dice.randrange(1, 9),
                            "total": dice.randrange(10**5) / 100}).encode() + b"\n"
    return bytes(text[:size])


def publish(window: int, data: bytes = KIB, **config: object) -> Callable[[World], Awaitable[Round]]:
    async def set_up(w: World) -> Round:
        client = await w.connect(w.near)
        await w.create(client, subjects=["s.*"], **config)
        return exchange(client, lambda n: b"s.%d" % (n % 1000), data, window)
    return set_up


async def filled_stream(w: World) -> Client:
    client = await w.connect(w.near)
    await w.create(client, subjects=["s.*"], allow_direct=True)
    filler = await w.connect(w.near)
    await exchange(filler, lambda n: b"s.%d" % n, SMALL, STORED)()
    filler.writer.close()  # It would get the replies of the load, too.
    return client


async def pull(w: World) -> Round:
    client = await filled_stream(w)
    await client.insist("CONSUMER.CREATE.S.C", stream_name="S", config={"durable_name": "C", "ack_policy": "explicit"})
    jobs = Inbox(client, b"jobs")

    async def play() -> int:
        client.publish(b"$JS.API.CONSUMER.MSG.NEXT.S.C", b'{"batch":100,"expires":%d}' % (PATIENCE * 10**9), b"jobs")
        send(client, [(m.reply, b"", b"+ACK") for m in await jobs.take(100)])
        return 100
    return play


async def push(w: World) -> Round:
    client = await filled_stream(w)
    await client.insist("CONSUMER.CREATE.S.C", stream_name="S",
                        config={"durable_name": "C", "ack_policy": "none", "deliver_subject": "out"})

    async def play() -> int:
        return len(await Inbox(client, b"out").take(STORED))
    return play


async def direct_get(w: World) -> Round:
    return exchange(await filled_stream(w), lambda n: b"$JS.API.DIRECT.GET.S.s.%d" % (n * 7919 % STORED), b"", 100)


async def mqtt(w: World) -> Round:
    await (await w.connect(w.near)).insist("INFO")
    reader, writer = await asyncio.open_connection(HOST, w.near.mqtt_port)
    w.exits.callback(writer.transport.abort)
    writer.write(b"\x10\x0d\0\4MQTT\4\2\0\0\0\1d")
    if await asyncio.wait_for(reader.readexactly(4), PATIENCE) != b"\x20\2\0\0":
        raise RuntimeError("the server refused the device")

    async def play() -> int:
        writer.write(b"".join(b"\x32\x45\0\1t\0%c%s" % (i + 1, SMALL[:64]) for i in range(20)))
        await asyncio.wait_for(reader.readexactly(20 * 4), PATIENCE)
        return 20
    return play


def inbox_request(window: int) -> Callable[[World], Awaitable[Round]]:
    """Names a new reply subject for each request, as client libraries do. Each side sends its window in one write."""
    async def set_up(w: World) -> Round:
        service, client, sent = await w.connect(w.near), await w.connect(w.near), 0
        requests, replies = Inbox(service, b"ask"), Inbox(client, b"_INBOX.requester.*")
        await service.insist("INFO")

        async def play() -> int:
            nonlocal sent
            send(client, [(b"ask", b"_INBOX.requester.%d" % (sent + i), SMALL) for i in range(window)])
            sent += window
            send(service, [(m.reply, b"", m.data) for m in await requests.take(window)])
            return len(await replies.take(window))
        return play
    return set_up


# name: (set-up, servers, messages that count)
LOADS: dict[str, tuple[Callable[[World], Awaitable[Round]], int, int]] = {
    "core": (core, 1, 20_000),
    "core-headers": (with_headers(False), 1, 20_000),
    "request": (request, 1, 1000),
    "core-lists": (core, 1, 20_000),
    "request-lists": (request, 1, 1000),
    "inbox-request-lists": (inbox_request(8), 1, 2000),
    "inbox-request-1-lists": (inbox_request(1), 1, 1000),
    "publish-64-lists": (publish(64), 1, 6400),
    "publish-1": (publish(1), 1, 1000),
    "publish-64": (publish(64), 1, 6400),
    "publish-headers": (with_headers(True), 1, 6500),
    "bucket-64": (publish(64, max_msgs_per_subject=1), 1, 6400),
    "replicated-64": (publish(64), 3, 6400),
    "replicated-random": (publish(8, random.Random(1).randbytes(LARGE)), 3, 160),
    "replicated-json": (publish(8, orders(LARGE)), 3, 160),
    "pull": (pull, 1, STORED),
    "push": (push, 1, STORED),
    "direct-get": (direct_get, 1, STORED),
    "mqtt-qos1": (mqtt, 1, 2000),
}


async def control(w: World, command: list[str]) -> None:
    for server in w.servers:
        await asyncio.to_thread(subprocess.run, ["vgdb", f"--pid={server.process.pid}", *command], check=True,
                                capture_output=True, timeout=PATIENCE)


async def count(program: str, load: str, profiles: Path | None) -> float:
    set_up, servers, wanted = LOADS[load]
    with tempfile.TemporaryDirectory(prefix="midge-instructions-") as directory:
        w = World(os.path.abspath(program), Path(directory))
        w.launcher, w.env = CALLGRIND, {"MIDGE_LOOPS": "1"}
        try:
            if servers == 3:
                w.open_cluster()
            else:
                w.near = Server(w, "s0", "jetstream { store_dir: js }\n" + LISTS * load.endswith("-lists"))
                w.servers.append(w.near)
            play, messages = await set_up(w), 0
            await control(w, ["instrumentation", "on"])
            while messages < wanted:
                messages += await play()
            await control(w, ["dump"])
            files = [server.directory / "counts.1" for server in w.servers]
            for file in files if profiles is not None else []:
                shutil.copy(file, f"{profiles}/{load}.{file.parent.name}")
            return sum(int(re.findall(r"^totals: (\d+)", f.read_text(), re.MULTILINE)[0]) for f in files) / messages
        finally:
            await w.close()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--midge", default="build/release/midge")
    parser.add_argument("--baseline", default="")
    parser.add_argument("--profiles", type=Path)
    parser.add_argument("loads", nargs="*", metavar="LOAD", help=", ".join(LOADS))
    options = parser.parse_args()
    if unknown := set(options.loads) - set(LOADS):
        parser.error(f"unknown load: {', '.join(sorted(unknown))}")
    if options.profiles is not None:
        options.profiles.mkdir(parents=True, exist_ok=True)
    print("| Load | Instructions for a message |" + " Baseline | Change |" * bool(options.baseline))
    print("| --- | ---: |" + " ---: | ---: |" * bool(options.baseline))
    worse = False
    for load in options.loads or LOADS:
        now = asyncio.run(count(options.midge, load, options.profiles))
        row = f"| {load} | {now:,.0f} |"
        if options.baseline:
            before = asyncio.run(count(options.baseline, load, None))
            row += f" {before:,.0f} | {now / before - 1:+.1%} |"
            worse |= now > TOLERANCE * before
        print(row, flush=True)
    return int(worse)


if __name__ == "__main__":
    sys.exit(main())
