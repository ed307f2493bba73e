"""One real server of a topology: its ports, its process, its log, and whether it has work to do."""
import ctypes
import json
import os
import random
import re
import signal
import socket
import subprocess
import threading

import conf

PR_SET_PDEATHSIG = 1
LIBC = ctypes.CDLL(None)
THREAD_STATUS = re.compile(rb"State:\s(.).*\nvoluntary_ctxt_switches:\s(\d+)", re.DOTALL)
reservations = []


def reserve_port():
    """Returns a free TCP port. A UDP socket on the same number keeps other tests away, as in process.c."""
    for _ in range(1000):
        port, holder = random.randrange(10000, 32000), socket.socket(type=socket.SOCK_DGRAM)
        try:
            holder.bind(("127.0.0.1", port))
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            holder.close()
            continue
        reservations.append(holder)
        return port
    raise OSError("no free port")


class Node:
    def __init__(self, name):
        self.name = name
        self.port, self.http, self.routes, self.links = (reserve_port() for _ in range(4))
        self.process = self.reader = None
        self.ready = threading.Event()

    def configure(self, config):
        with open(self.name + ".conf", "w") as file:
            file.write(conf.write({**config, "server_name": self.name, "listen": f"127.0.0.1:{self.port}",
                                   "http": f"127.0.0.1:{self.http}"}))

    def start(self, program, flags):
        """Starts the server, which is killed when this process ends."""
        self.process = subprocess.Popen([program, "-c", self.name + ".conf", *flags], stderr=subprocess.PIPE,
                                        preexec_fn=lambda: LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL))

    def follow_log(self):
        """Copies the server's log to stderr, without its ready line: the topology says when all are ready."""
        def copy():
            for line in self.process.stderr:
                if line.endswith(b"Server is ready\n"):
                    self.ready.set()
                else:
                    os.write(2, line)
        self.reader = threading.Thread(target=copy, daemon=True)
        self.reader.start()

    def get(self, page):
        """Returns a page of the monitoring port."""
        with socket.create_connection(("127.0.0.1", self.http), timeout=60) as sock:
            sock.sendall(f"GET /{page} HTTP/1.0\r\n\r\n".encode())
            return json.loads(sock.makefile("rb").read().partition(b"\r\n\r\n")[2])

    def sleep_counts(self):
        """Returns how often each thread has gone to sleep, or None if one is runnable or waits for the disk."""
        counts = []
        tasks = f"/proc/{self.process.pid}/task"
        try:
            for task in os.listdir(tasks):
                with open(f"{tasks}/{task}/status", "rb", buffering=0) as file:
                    state, count = THREAD_STATUS.search(file.read(4096)).groups()
                if state in b"RD":
                    return None
                counts.append(count)
        except (FileNotFoundError, ProcessLookupError):  # a thread has just ended
            return None
        return counts
