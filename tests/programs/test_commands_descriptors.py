#!/usr/bin/env python3
"""test_commands_descriptors.py BUILD: a server whose clients have all the descriptors that they may take."""
import select
import socket
import sys
import time

sys.dont_write_bytecode = True
from test_commands import MIDGE, Client, main  # noqa: E402

LIMIT = 512
STREAMS = 44  # Their files take more than half of the reserve, which is an eighth of the limit.


def test_busy_streams_leave_descriptors_for_a_probe(p):
    if p.program != MIDGE:
        return
    p.program = p.dir / "limited"
    p.program.write_text(f'#!/bin/sh\nulimit -n {LIMIT} && exec "{MIDGE}" "$@"\n')
    p.program.chmod(0o755)
    http = p.port()
    config = f"http: 127.0.0.1:{http}\njetstream {{ store_dir: js }}"

    def publish():
        for n in range(STREAMS):
            client.call(f"S{n}", 0)
    server, port = p.serve(config)
    client = Client(port)
    for n in range(STREAMS):
        client.call(f"$JS.API.STREAM.CREATE.S{n}", {"name": f"S{n}"})
    publish()
    server.terminate()
    server.wait()
    port = p.serve(config)[1]
    client = Client(port)
    p.holders += [socket.create_connection(("127.0.0.1", port)) for _ in range(LIMIT)]
    while "too many open files" not in (p.dir / "s.log").read_text():
        time.sleep(0.02)
    publish()
    with socket.create_connection(("127.0.0.1", http)) as probe:
        probe.sendall(b"GET /healthz HTTP/1.0\r\n\r\n")
        for _ in range(300):
            publish()
            if select.select([probe], [], [], 0.1)[0]:
                break
        assert select.select([probe], [], [], 0)[0] and b" 200 " in probe.recv(100)


if __name__ == "__main__":
    sys.exit(main(globals()))
