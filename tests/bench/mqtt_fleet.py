#!/usr/bin/env python3
"""A fleet of lasting MQTT sessions: mqtt_fleet.py [--sessions N] [--servers 1,3] PROGRAM...

All devices connect at once and subscribe with QoS 1. They leave, get a message each, and come back for it. Then each
sends messages to the next one. At last they leave and get another message, all servers are killed, and the devices
come back for it. A program whose name ends in "mosquitto" runs alone, keeps nothing on disk, and is not killed.

Prints the processor time of all servers together. Exits with 1 if a device is refused or a message is lost.
"""
import argparse
import ctypes
import pathlib
import resource
import selectors
import socket
import subprocess
import sys
import tempfile
import time

SILENCE = 120  # seconds without any packet after which a phase has failed
REST = 20  # seconds in which a server frees its caches
CONNACK, PUBLISH, PUBACK, SUBACK = 2, 3, 4, 9
TALKERS, BURST, BURSTS = 1000, 10, 5


def text(s):
    return len(s).to_bytes(2, "big") + s.encode()


def packet(first, body):
    assert len(body) < 128
    return bytes([first, len(body)]) + body


def connect_packet(name, clean):
    return packet(0x10, text("MQTT") + bytes([4, 2 if clean else 0, 0, 0]) + text(name))


def publish_packet(device, packet_id, payload):
    return packet(0x32, text(f"site/{device}/set") + packet_id.to_bytes(2, "big") + payload)


class Broker:
    def __init__(self, program, count, directory):
        self.program, self.directory, self.processes = program, pathlib.Path(directory), []
        self.holders = [socket.socket() for _ in range(2 * count)]  # They keep the ports through a restart.
        for s in self.holders:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            s.bind(("127.0.0.1", 0))
        ports = [s.getsockname()[1] for s in self.holders]
        self.ports, self.routes = ports[:count], ports[count:]
        self.durable = not program.endswith("mosquitto")

    def configuration(self, i):
        if not self.durable:
            return f"allow_anonymous true\nset_tcp_nodelay true\nlog_type error\nlistener {self.ports[i]} 127.0.0.1\n"
        routes = ", ".join(f'"nats://127.0.0.1:{p}"' for p in self.routes)
        cluster = f'cluster {{ name: fleet, listen: "127.0.0.1:{self.routes[i]}", routes: [{routes}] }}\n'
        return (f'server_name: s{i}\nlisten: "127.0.0.1:-1"\njetstream {{ store_dir: "{self.directory}/{i}" }}\n'
                f'mqtt {{ listen: "127.0.0.1:{self.ports[i]}" }}\n' + (cluster if len(self.ports) > 1 else ""))

    def start(self):
        for i in range(len(self.ports)):
            path = self.directory / f"{i}.conf"
            path.write_text(self.configuration(i))
            with open(self.directory / "log", "a") as log:
                self.processes.append(subprocess.Popen([self.program, "-c", path], stdout=log, stderr=log))
        deadline = time.monotonic() + SILENCE
        while not all(self.serves(port) for port in self.ports):
            assert time.monotonic() < deadline, "the servers do not start"
            time.sleep(0.2)

    @staticmethod
    def serves(port):
        try:
            with socket.create_connection(("127.0.0.1", port), SILENCE) as s, s.makefile("rb") as replies:
                s.sendall(connect_packet(f"probe{port}", False) + publish_packet("none", 1, b""))
                return replies.read(8)[3:] == b"\0\x40\2\0\1"
        except OSError:
            return False

    def kill(self):
        for p in self.processes:
            p.kill()
        for p in self.processes:
            p.wait()
        self.processes = []

    def processor_time(self):
        total, clock = 0.0, ctypes.c_int()
        for p in self.processes:
            assert ctypes.CDLL(None).clock_getcpuclockid(p.pid, ctypes.byref(clock)) == 0
            total += time.clock_gettime(clock.value)
        return total

    def settle(self):
        """Waits until the servers have finished what the last phase left them."""
        for _ in range(40):
            before = self.processor_time()
            time.sleep(0.3)
            if self.processor_time() - before < 0.01:
                return

    def memory(self):
        pages = max(int(pathlib.Path(f"/proc/{p.pid}/statm").read_text().split()[1]) for p in self.processes)
        return pages * resource.getpagesize() / 2 ** 20


class Device:
    def __init__(self, port, name):
        self.socket = socket.create_connection(("127.0.0.1", port), SILENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(connect_packet(name, False))
        self.name, self.input, self.payloads, self.acks = name, b"", set(), 0
        self.present, self.subscribed = None, False

    def read(self):
        data, replies = self.socket.recv(65536), b""
        assert data, f"{self.name} was disconnected"
        self.input += data
        while len(self.input) >= 2 and len(self.input) >= 2 + self.input[1]:
            end = 2 + self.input[1]
            kind, body, self.input = self.input[0] >> 4, self.input[2:end], self.input[end:]
            if kind == CONNACK:
                assert body[1] == 0, f"{self.name} was refused"
                self.present = body[0] == 1
            elif kind == SUBACK:
                assert body[2] == 1, f"the subscription of {self.name} was refused"
                self.subscribed = True
            elif kind == PUBLISH:
                replies += packet(0x40, body[2 + body[1]:4 + body[1]])
                self.payloads.add(body[4 + body[1]:])
            self.acks += kind == PUBACK
        if replies:
            self.socket.sendall(replies)


def wait(devices, is_done):
    with selectors.DefaultSelector() as waiting:
        for d in devices:
            if not is_done(d):
                waiting.register(d.socket, selectors.EVENT_READ, d)
        while waiting.get_map():
            events = waiting.select(SILENCE)
            assert events, f"{len(waiting.get_map())} devices wait in vain"
            for key, _ in events:
                key.data.read()
                if is_done(key.data):
                    waiting.unregister(key.fileobj)


def arrive(broker, count, visit):
    """Each visit takes a device to another server."""
    fleet = [Device(broker.ports[(i + visit) % len(broker.ports)], f"device{i}") for i in range(count)]
    wait(fleet, lambda d: d.present is not None)
    assert all(d.present == (visit > 0) for d in fleet), "a session is lost"
    return fleet


def leave_and_get(broker, fleet, payload):
    for d in fleet:
        d.socket.sendall(b"\xe0\0")
        d.socket.close()
    broker.settle()
    sender = Device(broker.ports[0], "sender")
    for first in range(0, len(fleet), 500):
        last = min(first + 500, len(fleet))
        sender.socket.sendall(b"".join(publish_packet(i, 1 + i - first, payload) for i in range(first, last)))
        wait([sender], lambda d: d.acks == last)
    sender.socket.close()


def talk(fleet):
    for burst in range(BURSTS):
        numbers = range(1 + burst * BURST, 1 + (burst + 1) * BURST)
        for i, d in enumerate(fleet):
            d.socket.sendall(b"".join(publish_packet((i + 1) % len(fleet), n, b"%16d" % n) for n in numbers))
        wait(fleet, lambda d: d.acks == numbers[-1] and len(d.payloads) == 1 + numbers[-1])


def play(broker, count):
    def report(what, since, each):
        broker.settle()
        print(f"  {what}: {(broker.processor_time() - since) / each * 1e6:.1f} us", flush=True)

    broker.start()
    since = broker.processor_time()
    fleet = arrive(broker, count, 0)
    for i, d in enumerate(fleet):
        d.socket.sendall(packet(0x82, b"\0\1" + text(f"site/{i}/#") + b"\1"))
    wait(fleet, lambda d: d.subscribed)
    report("first connection and subscription", since, count)
    at_once = broker.memory()
    time.sleep(REST)
    print(f"  memory of the largest server: {at_once:.1f} MiB, and {broker.memory():.1f} MiB after {REST} s")
    leave_and_get(broker, fleet, b"first")
    since = broker.processor_time()
    fleet = arrive(broker, count, 1)
    wait(fleet, lambda d: b"first" in d.payloads)
    report("reconnect with a waiting message", since, count)
    since, started, messages = broker.processor_time(), time.monotonic(), len(fleet[:TALKERS]) * BURST * BURSTS
    talk(fleet[:TALKERS])
    report(f"QoS 1 between devices, at {messages / (time.monotonic() - started):.0f} a second", since, messages)
    leave_and_get(broker, fleet, b"second")
    if broker.durable:
        broker.kill()
        broker.start()
        fleet = arrive(broker, count, 2)
        wait(fleet, lambda d: b"second" in d.payloads)
        report("start after kill -9, and reconnect", 0, count)
        for d in fleet:
            d.socket.close()
    print(f"  {count} sessions: none refused, no message lost")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sessions", type=int, default=10000)
    parser.add_argument("--servers", default="1,3")
    parser.add_argument("programs", nargs="+")
    args = parser.parse_args()
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    for program in args.programs:
        for count in [1] if program.endswith("mosquitto") else map(int, args.servers.split(",")):
            print(f"{program}, servers: {count}", flush=True)
            with tempfile.TemporaryDirectory() as directory:
                broker = Broker(program, count, directory)
                try:
                    play(broker, args.sessions)
                except (AssertionError, OSError) as error:
                    sys.exit(f"{(broker.directory / 'log').read_text()[-3000:]}\nfailed: {error}")
                finally:
                    broker.kill()


if __name__ == "__main__":
    main()
