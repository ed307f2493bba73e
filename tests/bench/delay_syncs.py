#!/usr/bin/env python3
"""Runs a program, and delays each of its fsyncs, fdatasyncs and synchronous writes (pwritev2).

    delay_syncs.py MILLISECONDS COUNT_FILE PROGRAM [ARGUMENT...]

Any number of calls may wait at once. COUNT_FILE grows by one byte for each. A seccomp filter reports only these calls,
so the others run at full speed. strace is no substitute: it stops a new thread at every call until its first sync.
Needs Linux 5.19 on x86-64 or arm64.
"""
import collections
import ctypes
import fcntl
import os
import platform
import select
import struct
import subprocess
import sys
import time

# The numbers of seccomp, and of fsync, fdatasync and pwritev2.
CALLS = {"x86_64": (317, (74, 75, 328)), "aarch64": (277, (82, 83, 287))}
PR_SET_NO_NEW_PRIVS, SET_MODE_FILTER, NEW_LISTENER, WAIT_KILLABLE_RECV = 38, 1, 8, 32
BPF_LOAD, BPF_JUMP_IF_EQUAL, BPF_RETURN, RET_ALLOW, RET_USER_NOTIF = 0x20, 0x15, 0x06, 0x7FFF0000, 0x7FC00000
NOTIF_RECV, NOTIF_SEND, NOTIF_SIZE, FLAG_CONTINUE = 0xC0502100, 0xC0182101, 80, 1


def listen():
    """Installs the filter for this process and its children, and returns the descriptor that reports their syncs."""
    seccomp, syncs = CALLS[platform.machine()]
    steps = [(BPF_LOAD, 0, 0, 0), *((BPF_JUMP_IF_EQUAL, len(syncs) - i, 0, call) for i, call in enumerate(syncs)),
             (BPF_RETURN, 0, 0, RET_ALLOW), (BPF_RETURN, 0, 0, RET_USER_NOTIF)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    libc = ctypes.CDLL(None, use_errno=True)
    if (libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 or
            (listener := libc.syscall(seccomp, SET_MODE_FILTER, NEW_LISTENER | WAIT_KILLABLE_RECV, program)) < 0):
        raise SystemExit(f"cannot install the seccomp filter: {os.strerror(ctypes.get_errno())}")
    return listener


def serve(listener, child, delay, count):
    waiting, ended = collections.deque(), os.pidfd_open(child.pid)
    while True:
        timeout = max(0, waiting[0][0] - time.monotonic()) if waiting else None
        ready = select.select([listener, ended], [], [], timeout)[0]
        if ended in ready:
            return child.wait()
        try:
            if ready:
                call = fcntl.ioctl(listener, NOTIF_RECV, bytes(NOTIF_SIZE))[:8]
                waiting.append((time.monotonic() + delay, call))
                count.write(b".")
            while waiting and waiting[0][0] <= time.monotonic():
                fcntl.ioctl(listener, NOTIF_SEND, waiting.popleft()[1] + struct.pack("qiI", 0, 0, FLAG_CONTINUE))
        except FileNotFoundError:
            pass  # A signal has interrupted the call.


def main():
    if len(sys.argv) < 4:
        raise SystemExit(__doc__)
    with open(sys.argv[2], "wb", buffering=0) as count:
        listener = listen()
        child = subprocess.Popen(sys.argv[3:], stderr=subprocess.DEVNULL)
        sys.exit(serve(listener, child, float(sys.argv[1]) / 1000, count))


if __name__ == "__main__":
    main()
