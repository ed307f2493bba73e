#!/usr/bin/env python3
"""backup.py MIDGE SERVER GIGABYTES: backs one stream of SERVER up with MIDGE's commands, and restores it. Linux only.

The messages have 1,000 bytes that do not compress. Each step gets a newly started server. It prints the elapsed time,
and the processor time and peak resident memory of the server and of the command. It needs twice the size in $TMPDIR.
"""
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from growth import Server

SIZE, BATCH = 1000, 5000


def start(program: str, directory: Path) -> Server:
    directory.mkdir(exist_ok=True)
    for path in directory.glob("*.ports"):
        path.unlink()
    server = Server(program, 2, str(directory), "100GB")
    server.connect()
    return server


def stop(server: Server) -> None:
    server.process.terminate()
    server.process.wait()


def peak(pid: int) -> int:
    """Returns MiB, or 0 after the process has ended."""
    words = Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()
    return int(words[0]) // 1024 if words else 0


def measure(midge: str, server: Server, verb: str, backup: Path) -> None:
    began, most = time.monotonic(), 0
    command = subprocess.Popen([midge, "account", verb, backup, "--no-context", "--timeout", "60s", "-s",
                                f"127.0.0.1:{server.socket.getpeername()[1]}"])
    while (ended := os.wait4(command.pid, os.WNOHANG))[0] == 0:
        time.sleep(0.05)
        most = max(most, peak(command.pid))
    pid, usage = server.process.pid, ended[2]
    print(f"{verb}: {time.monotonic() - began:.1f} s; server {time.clock_gettime(~pid << 3 | 2):.1f} s,",
          f"{peak(pid)} MiB; command {usage.ru_utime + usage.ru_stime:.1f} s, {most} MiB", flush=True)
    stop(server)
    if ended[1] != 0:
        sys.exit(f"the {verb} has failed")


def main() -> None:
    midge, program, gigabytes = sys.argv[1:]
    dice = random.Random(1)
    batch = b"".join(b"PUB s.%d %d\r\n%s\r\n" % (i % 100, SIZE, dice.randbytes(SIZE)) for i in range(BATCH - 1))
    with tempfile.TemporaryDirectory(prefix="midge-backup.") as directory:
        store, backup = Path(directory, "store"), Path(directory, "backup")
        server = start(program, store)
        server.stream()
        for _ in range(int(float(gigabytes) * 1e9 / SIZE / BATCH)):
            server.socket.sendall(batch)
            server.publish([b"s.0"], dice.randbytes(SIZE))
        stop(server)
        measure(midge, start(program, store), "backup", backup)
        shutil.rmtree(store)
        measure(midge, start(program, store), "restore", backup)


if __name__ == "__main__":
    main()
