#!/usr/bin/env python3
"""test_recovery.py BUILD: runs the commands of docs/backup.md.

A cluster is backed up under load, destroyed, and restored on three servers and on one. Running servers are copied."""
import base64
import itertools
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
from test_commands import MIDGE, ROOT, Client, Place, on_alarm  # noqa: E402

PAGE = (ROOT / "docs/backup.md").read_text()
ACCOUNTS, = re.findall(r"^```conf\n(.*?)^```", PAGE, re.M | re.S)
BACK_UP, ALL_ACCOUNTS, RESTORE, RESTORE_ON_ONE, ONE_STREAM, COPY, FIRST_PASS, SECOND_PASS = re.findall(
    r"^```sh\n(.*?)^```", PAGE, re.M | re.S)
SHOP, FLEET = {"user": "shop", "pass": "a"}, {"user": "fleet", "pass": "c"}
KEYS, ROUNDS = 8, 24


class Device:
    """An MQTT 3.1.1 client with a lasting session."""

    def __init__(self, port, name):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.file = self.socket.makefile("rb")
        self.send(0x10, b"\0\x04MQTT\x04\xc0\0\0" + self.text(name) + self.text("fleet") + self.text("c"))
        kind, body = self.receive()
        assert (kind, body[1]) == (0x20, 0)
        self.present = body[0]

    @staticmethod
    def text(s):
        return bytes([0, len(s)]) + s.encode()

    def send(self, kind, body):
        self.socket.sendall(bytes([kind, len(body)]) + body)

    def receive(self):
        kind, size = self.file.read(2)
        return kind, self.file.read(size)

    def subscribe(self, topic):
        self.send(0x82, b"\0\x01" + self.text(topic) + b"\x01")
        assert self.receive() == (0x90, b"\0\x01\x01")

    def publish(self, topic, value):
        self.send(0x33, self.text(topic) + b"\0\x01" + str(value).encode())
        assert self.receive()[0] == 0x40

    def take(self):
        kind, body = self.receive()
        assert kind & 0xf6 == 0x32
        rest = body[2 + body[1]:]
        self.send(0x40, rest[:2])
        return int(rest[2:])

    def close(self):
        self.send(0xe0, b"")
        self.file.read()
        self.socket.close()


class Site:
    """Servers on empty disks."""

    def __init__(self, p, name, count):
        self.p, self.names = p, [f"{name}{i}" for i in range(count)]
        routes, self.monitors, self.servers = [p.port() for _ in self.names], [p.port() for _ in self.names], []
        for server, route, monitor in zip(self.names, routes, self.monitors):
            self.mqtt = p.port()
            config = f"{ACCOUNTS}jetstream {{ store_dir: {server} }}\nhttp: 127.0.0.1:{monitor}\n" \
                     f"mqtt {{ listen: 127.0.0.1:{self.mqtt} }}\n"
            if count > 1:
                config += f"cluster {{ name: {name}, listen: 127.0.0.1:{route}, " \
                          f"routes: {json.dumps([f'nats://127.0.0.1:{r}' for r in routes])} }}"
            process, self.port = p.serve(config, server)
            self.servers.append(process)
        self.await_health()

    def await_health(self):
        for monitor in self.monitors:
            self.p.run("health", f"http://127.0.0.1:{monitor}", "--wait", "60s")

    def destroy(self):
        for server, name in zip(self.servers, self.names):
            server.kill()
            server.wait()
            shutil.rmtree(self.p.dir / name)


def shell(p, commands, login=SHOP):
    env = {**p.env, "PATH": f"{Path(MIDGE).parent}:{p.env['PATH']}", "NATS_USER": login["user"],
           "NATS_PASSWORD": login["pass"]}
    subprocess.run(["sh", "-ec", commands], cwd=p.dir, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                   check=True)


def create(site):
    """ORDERS feeds the queue WORK, whose worker writes to DONE. INTAKE and EVENTS give their messages to copies."""
    for stream in ("ORDERS", "WORK --retention workqueue --source ORDERS", "DONE", "ORDERS_COPY --mirror ORDERS",
                   "INTAKE --retention workqueue", "ARCHIVE --source INTAKE", "EVENTS --retention workqueue",
                   "EVENTS_COPY --mirror EVENTS", "OBJ_files --subjects $O.files.C.>,$O.files.M.> --allow-rollup"):
        site.p.run("stream", "add", *stream.split(), "--replicas", "3")
    site.p.run("kv", "add", "stock", "--replicas", "3")
    site.p.run("consumer", "add", "WORK", "workers")
    for name in "asleep", "restless":
        device = Device(site.mqtt, name)
        device.subscribe(f"to/{name}")
        device.close()


def load(site, rounds, stop):
    """Appends each round's number after all its writes are acknowledged. The worker does every second round."""
    c, sensor = Client(site.port, SHOP), Device(site.mqtt, "sensor")
    for n in itertools.takewhile(lambda _: not stop.is_set(), itertools.count(1)):
        for subject in "ORDERS", "INTAKE", "EVENTS", f"$KV.stock.k{n % KEYS}", f"$O.files.C.{n}", f"$O.files.M.{n}":
            c.call(subject, n)
        if n % 2 == 0:
            ack, job = c.request("$JS.API.CONSUMER.MSG.NEXT.WORK.workers", b"1")
            c.call("DONE", int(job))
            c.request(ack, b"+ACK")
        sensor.publish("to/asleep", n)
        sensor.publish("to/restless", n)
        restless = Device(site.mqtt, "restless")
        while restless.take() != n:
            pass
        restless.close()
        rounds.append(n)


def values(p, stream):
    return [int(v) for v in p.run("stream", "view", stream, "--raw", "--count", "-1").split()]


def values_before_zero(p, stream):
    while 0 not in (found := values(p, stream)):
        time.sleep(0.1)
    return found[:found.index(0)]


def check(site, rounds):
    """A new message with the value 0 shows that each copy and each session goes on."""
    p, c, wanted = site.p, Client(site.port, SHOP), list(range(1, rounds + 1))
    for subject in "ORDERS", "INTAKE", "EVENTS":
        c.call(subject, 0)
    for stream in "ORDERS", "ORDERS_COPY", "ARCHIVE", "EVENTS_COPY":
        found = values_before_zero(p, stream)
        assert found[:rounds] == wanted and len(set(found)) == len(found), (stream, found)
        assert p.json("stream", "info", stream)["config"]["num_replicas"] == len(site.servers)
    jobs = values_before_zero(p, "WORK")
    assert set(jobs + values(p, "DONE")) >= set(wanted) and len(set(jobs)) == len(jobs) and jobs[0] > rounds // 2, jobs
    assert int(p.run("consumer", "next", "WORK", "workers", "--raw")) in jobs[:2]
    for n in wanted[-KEYS:]:
        entry = c.call("$JS.API.STREAM.MSG.GET.KV_stock", {"last_by_subj": f"$KV.stock.k{n % KEYS}"})
        assert int(base64.b64decode(entry["message"]["data"])) >= n
    assert values(p, "OBJ_files")[:2 * rounds] == sorted(2 * wanted)

    sensor, newcomer = Device(site.mqtt, "sensor"), Device(site.mqtt, "newcomer")
    newcomer.subscribe("to/asleep")
    assert newcomer.take() >= rounds
    for name in "asleep", "restless":
        sensor.publish(f"to/{name}", 0)
        device = Device(site.mqtt, name)
        found = list(iter(device.take, 0))
        assert device.present and (found[:rounds] == wanted if name == "asleep" else 1 not in found), found


def back_up(site):
    """Returns the number of rounds before the last backup."""
    rounds, stop = [], threading.Event()
    (site.p.dir / "secrets").mkdir()
    (site.p.dir / "secrets/shop").write_text("b")
    (site.p.dir / "secrets/fleet").write_text("d")
    with ThreadPoolExecutor() as pool:
        loading = pool.submit(load, site, rounds, stop)
        try:
            shell(site.p, BACK_UP)
            while (before := len(rounds)) < ROUNDS and not loading.done():
                time.sleep(0.05)
            shell(site.p, ALL_ACCOUNTS)
        finally:
            stop.set()
        loading.result()
    return before


def recover(p):
    p.env.update(NATS_USER=SHOP["user"], NATS_PASSWORD=SHOP["pass"])
    site = Site(p, "old", 3)
    create(site)
    rounds = back_up(site)
    for name, count, commands in ("new", 3, RESTORE), ("single", 1, RESTORE_ON_ONE):
        site.destroy()
        site = Site(p, name, count)
        if count == 1:
            assert "--replicas 1" in p.run("account", "restore", "backups/shop", code=1)
        for _ in "restores", "finds all restored":
            shell(p, commands)
            shell(p, commands.replace("shop", "fleet"), FLEET)
        site.await_health()
        check(site, rounds)
    orders = values(p, "ORDERS")
    shell(p, ONE_STREAM)
    assert values(p, "ORDERS") == orders
    site.servers[0].terminate()
    site.servers[0].wait()
    shell(p, COPY.replace("/var/lib/midge", site.names[0]))
    p.serve(f"{ACCOUNTS}jetstream {{ store_dir: backups/store }}")
    assert values(p, "ORDERS") == orders


def move(p, store, second_pass):
    """The second pass follows a raised limit. Returns what `midge store verify` has said of the copy."""
    server, _ = p.serve(f"{ACCOUNTS}jetstream {{ store_dir: {store} }}")
    p.run("stream", "add", "LOG", "--max-msgs", "1")
    shell(p, FIRST_PASS.replace("/var/lib/midge", store).replace("moved", f"{store}.moved"))
    p.run("stream", "edit", "LOG", "--max-msgs", "10")
    for n in range(1, 4):
        p.run("pub", "--jetstream", "LOG", str(n))
    server.terminate()
    server.wait()
    shell(p, second_pass.replace("/var/lib/midge", store).replace("moved", f"{store}.moved"))
    report = p.run("store", "verify", f"{store}.moved")
    p.serve(f"{ACCOUNTS}jetstream {{ store_dir: {store}.moved }}")
    assert values(p, "LOG") == [1, 2, 3]
    return report


def copy_twice(p):
    assert "journal" not in move(p, "exact", SECOND_PASS)
    assert "Nothing is set aside" in p.run("store", "set-aside", "exact.moved")
    assert "midge.journal.01 is left over" in move(p, "lax", SECOND_PASS.replace(" --delete", ""))
    assert "leftover" in p.run("store", "set-aside", "lax.moved")


def copy_once(p):
    _, port = p.serve(f"{ACCOUNTS}jetstream {{ store_dir: busy }}")
    p.run("stream", "add", "KEYS", "--max-msgs-per-subject", "1")
    c = Client(port, SHOP)
    c.call("KEYS", 1)
    shutil.copytree(p.dir / "busy", p.dir / "backup")
    for _ in range(100):
        c.call("KEYS", "Values of this size bypass the journal." * 3000)
    shutil.copy(p.dir / "busy/jetstream/midge.journal.01", p.dir / "backup/jetstream")
    verified = subprocess.run([MIDGE, "store", "verify", "backup"], cwd=p.dir, capture_output=True, text=True)
    assert verified.returncode == 2 and "KEYS lacks writes that the journal relies on" in verified.stdout, verified
    p.serve(f"{ACCOUNTS}jetstream {{ store_dir: backup }}")
    assert len(p.run("stream", "view", "KEYS", "--raw", "--count", "-1").splitlines()) == 1


def main():
    signal.signal(signal.SIGALRM, on_alarm)
    signal.alarm(240)
    has_rsync = shutil.which("rsync") is not None
    assert has_rsync or not os.environ.get("MIDGE_REQUIRE_PEERS"), "rsync is missing"
    with tempfile.TemporaryDirectory(prefix="midge-recovery.") as directory:
        p = Place(MIDGE, directory)
        try:
            recover(p)
            copy_once(p)
            if has_rsync:
                copy_twice(p)
        except BaseException:
            for log in sorted(p.dir.glob("*.log")):
                print(log.name, *re.findall(r".*\[(?:WRN|ERR)\].*", log.read_text())[-8:], sep="\n")
            raise
        finally:
            p.close()
    print(f"{2 + has_rsync} passed, 0 failed, {1 - has_rsync} skipped")


if __name__ == "__main__":
    main()
