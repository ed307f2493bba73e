#!/usr/bin/env python3
"""`./build.sh bench service`: the same jobs on midge and on the Go server, under the same trouble.

    service.py [--seconds 15] [--midge PROGRAM] [--go PROGRAM] [--list] [JOB | CONDITION | JOB/CONDITION]...

The servers have default settings. A trouble that comes and goes takes the middle third of a run. Each row has the work
that was completed, the errors, and the longest time without completed work. The aim is 90 % of the Go server's work,
with no more errors and no much longer pause. The last column says where midge misses it. The clients are Python, so on
a healthy system they can be the limit. Linux only; a full disk needs root, to mount a tmpfs.
"""
import argparse
import asyncio
import os
import signal
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from service_world import HOST, TIMEOUT, Client, Message, Refused, Work, World, is_error

CERTS = Path("build/certs").resolve()
CHUNK, READING = os.urandom(128 << 10), 500


class Meter:
    def __init__(self) -> None:
        self.work = self.errors = 0
        self.pause, self.last = 0.0, time.monotonic()
        self.started = asyncio.Event()

    def start(self) -> None:
        self.last = time.monotonic()
        self.started.set()

    def done(self, work: int = 1) -> None:
        now = time.monotonic()
        self.work, self.pause, self.last = self.work + work, max(self.pause, now - self.last), now

    async def repeat(self, step: Callable[[], Work], work: int = 1) -> None:
        await self.started.wait()
        while True:
            try:
                await step()
                if work:
                    self.done(work)
            except (Refused, OSError, EOFError, asyncio.TimeoutError):
                self.errors += 1
                await asyncio.sleep(0.25)


# ---- Jobs. Each sets its streams up, and spawns tasks that wait for the meter's start. ----

async def requests(w: World, meter: Meter) -> None:
    """16 requesters of one service."""
    client, service = await w.connect(w.near), await w.connect(w.far if w.replicas == 1 else w.servers[1])
    service.subscribe(b"ask", lambda m: service.publish(m.reply, m.data))
    await client.insist("INFO")
    await asyncio.sleep(2)
    for _ in range(16):
        w.spawn(meter.repeat(lambda: client.request(b"ask", b"question")))


async def queue(w: World, meter: Meter) -> None:
    """8 workers that publish a job, fetch one, and have its ack confirmed."""
    client = await w.connect(w.near)
    await w.create(client, subjects=["job"], retention="workqueue")
    await client.insist("CONSUMER.CREATE.S.C", stream_name="S", config={"durable_name": "C", "ack_policy": "explicit"})
    pull = f"{w.api}.CONSUMER.MSG.NEXT.S.C".encode()
    fetches = [await w.connect(w.near) for _ in range(8)]

    def worker(c: Client) -> Callable[[], Work]:
        jobs: asyncio.Queue[Message] = asyncio.Queue()
        c.subscribe(c.inbox + b"_jobs", jobs.put_nowait)

        async def step() -> None:
            await c.request(b"job", b"work")
            c.publish(pull, b'{"batch":1,"expires":4000000000}', c.inbox + b"_jobs")
            job = await asyncio.wait_for(jobs.get(), TIMEOUT)
            if job.has_status:
                raise Refused("no job")
            await c.request(job.reply, b"+ACK")
        return step

    for c in fetches:
        w.spawn(meter.repeat(worker(c)))


async def bucket(w: World, meter: Meter) -> None:
    """8 writers of a bucket. The work is the updates that its 4 watchers get."""
    client = await w.connect(w.near)
    await w.create(client, subjects=["key.*"], max_msgs_per_subject=1, discard="new")
    for i in range(4):
        client.subscribe(b"watch.%d" % i, lambda m: None if m.has_status else meter.done())
        await client.insist(f"CONSUMER.CREATE.S.W{i}", stream_name="S",
                            config={"durable_name": f"W{i}", "ack_policy": "none", "deliver_subject": f"watch.{i}"})
    for _ in range(8):
        w.spawn(meter.repeat(lambda: client.request(b"key." + os.urandom(1).hex().encode(), b"value"), work=0))


async def pipeline(w: World, meter: Meter, data: list[bytes], count: int) -> None:
    """Keeps 4,000 publishes in flight, as nats.go does. One whose ack does not come frees its place after a while."""
    client, window = await w.connect(w.near), asyncio.Semaphore(4000)
    await w.create(client, subjects=["bulk"], discard="new")

    def on_ack(m: Message) -> None:
        window.release()
        if is_error(m):
            meter.errors += 1
        else:
            meter.done()

    async def send() -> None:
        await meter.started.wait()
        for n in range(count):
            if window.locked():
                try:
                    await asyncio.wait_for(window.acquire(), TIMEOUT)
                except asyncio.TimeoutError:
                    meter.errors += 1
            else:
                await window.acquire()
            client.publish(b"bulk", data[n % len(data)], b"acks")
            await client.writer.drain()

    client.subscribe(b"acks", on_ack)
    await asyncio.sleep(2)
    w.spawn(send())


async def large_object(w: World, meter: Meter) -> None:
    """An object of 1 GiB, in 8,192 chunks. After its end, the pause says nothing."""
    await pipeline(w, meter, [os.urandom(len(CHUNK)) for _ in range(64)], 8192)  # Equal chunks would compress.


async def bulk_import(w: World, meter: Meter) -> None:
    """Messages of 200 bytes, as fast as they are acknowledged."""
    await pipeline(w, meter, [CHUNK[:200]], 1 << 40)


async def copy(w: World, meter: Meter, backlog: int, config: dict[str, object]) -> None:
    """The site stores 50 readings a second. The work is those that the hub has copied."""
    site, hub = await w.connect(w.near, "$JS.site.API"), await w.connect(w.far)
    await w.create(site, "R", subjects=["reading"])
    await hub.insist("STREAM.NAMES")
    await (await w.connect(w.near)).insist("INFO")
    for _ in range(backlog):
        site.publish(b"reading", os.urandom(READING))
    await w.create(hub, **config)

    async def read() -> None:
        site.publish(b"reading", os.urandom(READING))
        await asyncio.sleep(0.02 - time.monotonic() % 0.02)

    async def watch() -> None:
        nonlocal hub
        await asyncio.sleep(0.1)
        if w.far.process.returncode is not None:
            return
        if hub.reader.at_eof() or hub.writer.is_closing():
            hub = await w.connect(w.far)
        if (copied := (await hub.insist("STREAM.INFO.S"))["state"]["last_seq"]) > meter.work:
            meter.done(copied - meter.work)

    w.spawn(meter.repeat(read, work=0))
    w.spawn(meter.repeat(watch, work=0))


ORIGIN = {"name": "R", "external": {"api": "$JS.site.API"}}


async def source(w: World, meter: Meter) -> None:
    await copy(w, meter, 0, {"sources": [ORIGIN]})


async def mirror(w: World, meter: Meter) -> None:
    await copy(w, meter, 4000, {"mirror": ORIGIN})


async def mirror_gets(w: World, meter: Meter) -> None:
    """4 readers of the site's mirror of a bucket."""
    hub, site = await w.connect(w.near), await w.connect(w.near, "$JS.site.API")
    await w.create(hub, subjects=["key"], allow_direct=True)
    await hub.request(b"key", b"value")
    await w.create(site, allow_direct=True, mirror={"name": "S", "external": {"api": w.api}})
    await site.insist("STREAM.MSG.GET.S", seq=1)
    for _ in range(4):
        w.spawn(meter.repeat(lambda: site.request(b"$JS.API.DIRECT.GET.S.key")))


async def devices(w: World, meter: Meter) -> None:
    """20 MQTT devices that publish with QoS 1, and connect again after an error."""
    await (await w.connect(w.near)).insist("STREAM.NAMES")
    links: dict[int, tuple[asyncio.StreamReader, asyncio.StreamWriter]] = {}

    async def exchange(n: int, packet: bytes, reply: bytes) -> None:
        reader, writer = links[n]
        writer.write(packet)
        try:
            if await asyncio.wait_for(reader.readexactly(len(reply)), 4 * TIMEOUT) != reply:
                raise Refused("an unexpected MQTT packet")
        except (Refused, OSError, EOFError, asyncio.TimeoutError):
            links.pop(n)[1].close()
            raise

    async def publish(n: int) -> None:
        if n not in links:
            links[n] = await asyncio.open_connection(HOST, w.near.mqtt_port)
            w.exits.callback(links[n][1].transport.abort)
            await exchange(n, b"\x10\x0e\0\4MQTT\4\2\0\x3c\0\2%02d" % n, b"\x20\2\0\0")
        await exchange(n, b"\x32\x07\0\1t\0\1on", b"\x40\2\0\1")

    def device(n: int) -> Callable[[], Work]:
        return lambda: publish(n)

    for _ in range(10):  # The first login creates the streams.
        try:
            await publish(0)
            break
        except (Refused, OSError, EOFError, asyncio.TimeoutError):
            await asyncio.sleep(1)
    for n in range(20):
        w.spawn(meter.repeat(device(n)))


JOBS = {"requests": requests, "queue": queue, "bucket": bucket, "object": large_object, "import": bulk_import,
        "source": source, "mirror": mirror, "mirror-gets": mirror_gets, "devices": devices}


# ---- Conditions ----

def open_world(w: World, condition: str) -> None:
    if condition == "gomemlimit":  # The Helm chart advises 80 % of the container's limit, here of 256 MiB.
        w.env = {"GOMEMLIMIT": "204MiB"}
    if condition in ("healthy", "suspended", "gomemlimit", "slow-disk", "hung-disk", "full-disk"):
        w.open_cluster({"slow-disk": 20, "hung-disk": 0.001}.get(condition), small_disk=condition == "full-disk")
    elif condition == "lost-region":
        w.open_regions()
    elif condition == "shared-link":
        w.open_site(CERTS, 0.06, 250e3)
    else:
        w.open_site(CERTS, int(condition.removeprefix("rtt-")) / 1000 if condition.startswith("rtt-") else 0.08)


async def start_upload(w: World) -> None:
    """Keeps two chunks in flight from the site to the hub."""
    site, hub = await w.connect(w.near), await w.connect(w.far)
    hub.subscribe(b"upload", lambda m: hub.publish(m.reply, b""))
    other = Meter()
    other.start()
    for _ in range(2):
        w.spawn(other.repeat(lambda: site.request(b"upload", os.urandom(len(CHUNK)))))


async def disturb(w: World, condition: str, third: float) -> None:
    if condition == "shared-link":
        await start_upload(w)
    await asyncio.sleep(third)
    if condition in ("suspended", "hung-disk"):  # With a hung disk, the process is the one that lets fsyncs go on.
        w.far.process.send_signal(signal.SIGSTOP)
    elif condition == "lost-hub":
        w.far.kill()
    elif condition == "full-disk":
        await asyncio.to_thread(w.far.fill_disk)
    elif condition == "lost-region":
        for server in w.remote:
            server.kill()
    elif condition == "dead-link":
        w.line.die_silently()
    await asyncio.sleep(third)
    if condition in ("suspended", "hung-disk"):
        w.far.process.send_signal(signal.SIGCONT)
    elif condition == "lost-hub":
        w.far.start()
    elif condition == "full-disk":
        w.far.filler.unlink()
    elif condition == "lost-region":
        for server in w.remote:
            server.start()
    await asyncio.sleep(third)


PAIRS = {"healthy": "requests queue bucket object import devices",
         "gomemlimit": "queue object import devices",
         "suspended": "requests queue bucket import devices",
         "slow-disk": "queue bucket object devices",
         "hung-disk": "queue bucket import",
         "full-disk": "queue bucket",
         "lost-region": "queue bucket",
         "rtt-80": "requests queue object mirror",
         "rtt-600": "requests bucket import source",
         "rtt-1400": "queue mirror",
         "shared-link": "requests source mirror",
         "dead-link": "requests queue source",
         "lost-hub": "source mirror-gets"}


async def measure(program: str, job: str, condition: str, seconds: float) -> Meter:
    with tempfile.TemporaryDirectory(prefix="midge-service-") as directory:
        w, meter = World(os.path.abspath(program), Path(directory)), Meter()
        try:
            open_world(w, condition)
            await JOBS[job](w, meter)
            meter.start()
            await disturb(w, condition, seconds / 3)
            if job != "object" or meter.work + meter.errors < 8192:
                meter.done(0)
        except Refused as refusal:
            print(f"{program} could not be set up for {job}/{condition}: {refusal}", flush=True)
            meter.errors += 1
        finally:
            await w.close()
        return meter


def shortfalls(midge: Meter, go: Meter) -> str:
    missed = {"work": midge.work < 0.9 * go.work, "errors": midge.errors > go.errors,
              "pause": midge.pause > 2 * go.pause + 1}
    return ", ".join(name for name, is_missed in missed.items() if is_missed)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--midge", default="build/release/midge")
    parser.add_argument("--go", default=os.environ.get("NATS_SERVER", "build/peer/nats-server"))
    parser.add_argument("--seconds", type=float, default=15)
    parser.add_argument("--list", action="store_true")
    parser.add_argument("names", nargs="*")
    options = parser.parse_args()
    pairs = [(job, condition) for condition, jobs in PAIRS.items() for job in jobs.split()
             if not options.names or {job, condition, f"{job}/{condition}"} & set(options.names)]
    if not pairs:
        parser.error("no pair has such a name; --list shows them")
    if options.list:
        print("\n".join("/".join(pair) for pair in pairs))
        return
    print("| Job | Condition | Work: midge | Go | Errors: midge | Go | Pause, s: midge | Go | Below the aim |")
    print("| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: | --- |")
    for job, condition in pairs:
        if condition == "full-disk" and os.geteuid() != 0:
            print(f"| {job} | {condition} | skipped: it needs root | | | | | | |")
            continue
        midge, go = (asyncio.run(measure(p, job, condition, options.seconds)) for p in (options.midge, options.go))
        print(f"| {job} | {condition} | {midge.work:,} | {go.work:,} | {midge.errors:,} | {go.errors:,} | "
              f"{midge.pause:.1f} | {go.pause:.1f} | {shortfalls(midge, go)} |", flush=True)


if __name__ == "__main__":
    main()
