#!/usr/bin/env python3
"""large.py PROGRAM LOAD MESSAGES: measures requests on a large stream, with one loop. Linux only.

    stream      messages of 960 bytes on 1,000 subjects
    entities    messages of 400 bytes, ten on each subject
    bucket      keys with values of 100 bytes

It prints the processor time of each operation and the bytes that it read. The stall is the most processor time that one
thread used while a publish to another stream waited. All three also hold on a busy machine.
"""
import contextlib
import copy
import glob
import json
import os
import signal
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

from growth import SECOND, VALUE, Server


class Bench:
    def __init__(self, program: str, directory: str) -> None:
        self.program, self.directory = program, directory
        self.start()

    def start(self) -> None:
        for path in glob.glob(f"{self.directory}/*.ports"):
            os.unlink(path)
        self.server = Server(self.program, 1, self.directory, "100GB")
        self.server.connect()
        self.other = copy.copy(self.server)
        self.other.inbox = b"other"
        self.other.connect()

    def costs(self) -> tuple[float, int]:
        pid = self.server.process.pid
        return time.clock_gettime(~pid << 3 | 2), int(Path(f"/proc/{pid}/io").read_text().split()[1])

    def thread_times(self) -> dict[str, int]:
        times = {}
        for path in glob.glob(f"/proc/{self.server.process.pid}/task/*/schedstat"):
            with contextlib.suppress(OSError):  # The thread has ended.
                times[path] = int(Path(path).read_text().split()[0])
        return times

    def report(self, name: str, before: tuple[float, int], more: str = "") -> None:
        seconds, read = self.costs()
        print(f"{name:36} {seconds - before[0]:7.3f} s {(read - before[1]) / 2 ** 20:9.1f} MiB {more}", flush=True)

    def fill(self, count: int, subject: Callable[[int], bytes], size: int, **config: object) -> None:
        self.server.stream(duplicate_window=SECOND // 10, **config)
        for at in range(0, count, 5000):
            *others, last = map(subject, range(at, min(count, at + 5000)))
            tail = b" %d\r\n%s\r\n" % (size, b"v" * size)
            self.server.socket.sendall(b"".join(b"PUB " + s + tail for s in others))
            self.server.publish([last], b"v" * size)
        self.report("fill", (0, 0))

    def restart(self, how: signal.Signals) -> None:
        time.sleep(2)
        self.server.process.send_signal(how)
        self.server.process.wait()
        self.start()
        self.server.send(b"s.new", VALUE)
        if "error" in json.loads(self.server.receive()[1]):
            sys.exit("the stream has not started")
        self.report(f"start after {how.name}", (0, 0))
        self.other.stream("SMALL", storage="memory", max_msgs=10)

    def measure(self, name: str, operation: Callable[[], object]) -> None:
        results = []
        worker = threading.Thread(target=lambda: results.append(operation()))
        before, stall = self.costs(), 0
        worker.start()
        while worker.is_alive():
            times = self.thread_times()
            self.other.publish([b"small.x"])
            stall = max(stall, *(now - times.get(path, now) for path, now in self.thread_times().items()))
            time.sleep(0.002)
        if not results:
            sys.exit(f"{name} has failed")
        self.report(name, before, f"stall {stall / 1e6:.0f} ms")


def stream(b: Bench, count: int) -> None:
    b.fill(count, lambda i: b"s.%d" % (i % 1000), 960)
    b.restart(signal.SIGKILL)
    b.restart(signal.SIGINT)
    b.measure("a filtered consumer in the middle", lambda: b.server.consumer(
        filter_subject="s.1", deliver_policy="by_start_sequence", opt_start_seq=count // 2))
    b.measure("purge of the first half", lambda: b.server.api("STREAM.PURGE.S", seq=count // 2))
    b.measure("purge of one subject", lambda: b.server.api("STREAM.PURGE.S", filter="s.7"))


def entities(b: Bench, count: int) -> None:
    b.fill(count, lambda i: b"s.%d" % (i * 7919 % (count // 10)), 400)
    b.restart(signal.SIGINT)
    b.server.consumer(filter_subject="s.77")
    b.measure("load of one entity", lambda: b.server.pull(10))
    b.measure("purge of one entity", lambda: b.server.api("STREAM.PURGE.S", filter="s.42"))


def bucket(b: Bench, count: int) -> None:
    def key(i: int) -> bytes:
        return b"s.r%d.%08x.f%d" % (i % 100, i * 2654435761 % 2 ** 32, i % 7)

    b.fill(count, key, len(VALUE), max_msgs_per_subject=1)
    b.restart(signal.SIGKILL)
    b.restart(signal.SIGINT)
    b.measure("the first 500 overwrites", lambda: b.server.publish(key(i * 104729 % count) for i in range(500)))
    b.measure("50,000 overwrites", lambda: b.server.publish(key(i * 7919 % count) for i in range(50000)))
    b.measure("a watch of *.*.field", lambda: b.server.consumer(
        filter_subject="s.*.*.f3", deliver_policy="last_per_subject"))
    b.measure("deletion", lambda: b.server.api("STREAM.DELETE.S"))


def main() -> None:
    loads = {load.__name__: load for load in (stream, entities, bucket)}
    if len(sys.argv) != 4 or sys.argv[2] not in loads:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory(prefix="midge-large-") as directory:
        bench = Bench(sys.argv[1], directory)
        try:
            loads[sys.argv[2]](bench, int(sys.argv[3]))
        finally:
            bench.server.process.kill()
            bench.server.process.wait()


if __name__ == "__main__":
    main()
