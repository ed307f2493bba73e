#!/usr/bin/env python3
"""test_commands_bench.py BUILD: what midge bench counts and leaves behind. No test asserts a speed."""
import json
import re
import signal
import subprocess
import sys

sys.dont_write_bytecode = True
from test_commands import GO, MIDGE, NO_REPLY, REFUSED, UNREACHABLE, USAGE, Client, main  # noqa: E402

JETSTREAM = "jetstream { store_dir: js }"
LOADS = ["pub", "sub", "request", "js pub sync", "js pub async", "js consume", "kv put", "kv get"]


def result(p, *args):
    [server] = p.json("bench", *args)
    [only] = server["results"]
    return only


def test_each_load_counts_its_messages(p):
    p.serve(JETSTREAM)
    for load in (*LOADS, "js fetch", "js ordered", "service request", "js consume --acks all --batch 7",
                 "js pub async --multisubject -H a:b --storage memory", "kv get --randomize 9 --batch 4",
                 "sub --multisubject --size 0", "pub --size 300KB", "sub --size 300KB"):
        r = result(p, *load.split(), "--msgs", 50, "--clients", 3)
        assert r["messages"] == (150 if load.startswith("sub") else 50), (load, r)
        latency = r["latency_ns"]
        assert 0 < latency["p50"] <= latency["p90"] <= latency["p99"] <= latency["p999"] <= latency["max"], load
    assert result(p, "js", "consume", "--duration", "1ms")["messages"] > 0
    assert p.json("stream", "ls", "--all") == []
    for wrong in "pub --clients 0", "pub --size 2MB", "js consume --msgs 9999 --maxbytes 1KB", "sub x --rounds 2":
        p.run("bench", *wrong.split(), code=USAGE)


def test_the_server_gets_what_is_counted(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "S", "--subjects", "s.*", "--storage", "memory")
    (p.dir / "body").write_text("body")
    subscriber = p.start("bench", "sub", "s", "--multisubject", "--msgs", "3000", "--json")
    watcher = p.start("sub", "--stream", "S", "--count", "3000", "--raw", ready=False)
    result(p, "pub", "s", "--msgs", 3000, "--multisubject", "--multisubjectmax", 3, "--payload", "body", "--clients", 2)
    assert json.loads(subscriber.communicate()[0])[0]["results"][0]["messages"] == 3000
    assert watcher.communicate()[0] == b"body\n" * 3000
    assert p.json("stream", "subjects", "S") == {f"s.{n:010}": 1000 for n in range(3)}
    responder = p.start("bench", "service", "serve", "q", "--msgs", "20", "--clients", "2")
    assert result(p, "service", "request", "q", "--msgs", 20)["messages"] == 20
    assert re.search(rb"^serve +20 ", responder.communicate()[0], re.M)
    assert "exists" in p.run("bench", "js", "pub", "sync", "--stream", "S", code=REFUSED)
    assert "overlap" in p.run("bench", "js", "pub", "sync", "s.a", code=REFUSED)
    assert p.json("stream", "info", "S")["state"]["messages"] == 3000


def test_message_ids(p):
    p.serve(JETSTREAM)
    watcher = p.start("sub", "midge.bench.*", "--count", "4")
    result(p, "js", "pub", "async", "--dedup", "-H", "N: a{{Count}}b", "--msgs", 4, "--clients", 2, "--size", 1)
    assert sorted(re.findall(rb"Nats-Msg-Id: 0*(\d)\nN: a0*\1b\n\n\w\n", watcher.communicate()[0])) == \
        [b"1", b"2", b"3", b"4"]
    for load in "js consume", "kv get":
        assert result(p, *load.split(), "-H", "Nats-Msg-Id:{{ID}}", "--msgs", 9)["messages"] == 9
    assert "duplicate" in p.run("bench", "js", "pub", "sync", "-H", "Nats-Msg-Id:x", "--msgs", 2, code=REFUSED)
    p.run("bench", "pub", "-H", "T:{{Time}}", code=USAGE)


def test_a_stall_is_charged_to_all_that_were_due(p):
    _, port = p.serve()
    responder = Client(port)
    responder.socket.sendall(b"SUB q 2\r\n")
    responder.request(responder.inbox, b"")
    bench = p.start("bench", "request", "q", "--msgs", "100", "--throughput", "1000000000", "--json", ready=False)
    for _ in range(100):
        responder.send(responder.receive()[0], b"")
    r = json.loads(bench.communicate()[0])[0]["results"][0]
    # All were due at the start, so the last one has waited for the whole run. Timed from its send, it would not.
    assert abs(r["latency_ns"]["max"] - r["seconds"] * 1e9) < 2000


def test_unconfirmed_work_is_a_failure(p):
    p.serve(JETSTREAM + '\nauthorization { users: [{user: u, password: p, permissions { publish { deny: "no" } }}] }')
    p.env.update(NATS_USER="u", NATS_PASSWORD="p")
    assert "Permissions Violation" in p.run("bench", "pub", "no", code=REFUSED)
    assert "Permissions Violation" in p.run("bench", "js", "pub", "async", "no", code=REFUSED)
    assert "no responders" in p.run("bench", "request", "nobody", code=NO_REPLY)
    assert "refused" in p.run("bench", "kv", "put", "--maxbytes", "2KB", "--randomize", 9999, "--msgs", 999,
                              code=REFUSED)
    p.run("bench", "--compare", f"127.0.0.1:{p.port()}", code=UNREACHABLE)
    assert p.json("stream", "ls", "--all") == []


def test_an_interrupt_deletes_the_stream(p):
    _, port = p.serve(JETSTREAM)
    for load, subject in ("js pub sync", "midge.bench.*"), ("kv put", "$KV.>"):
        watcher = Client(port)
        watcher.socket.sendall(f"SUB {subject} 2\r\nUNSUB 2 1\r\n".encode())
        watcher.request(watcher.inbox, b"")
        bench = subprocess.Popen([MIDGE, "bench", *load.split(), "--duration", "1h"], env=p.env,
                                 preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
        p.processes.append(bench)
        watcher.receive()
        assert len(p.json("stream", "ls", "--all")) == 1
        while bench.poll() is None:  # timeout(1) and impatient people repeat the signal.
            bench.send_signal(signal.SIGINT)
        assert bench.wait() == -signal.SIGINT and p.json("stream", "ls", "--all") == []


def test_compare(p):
    _, plain = p.serve(name="plain")
    tested, p.program = p.program, GO or MIDGE
    _, other = p.serve("jetstream { store_dir: other }", name="other")
    p.program = tested
    p.serve(JETSTREAM)
    a, b = p.json("bench", "--compare", f"127.0.0.1:{other}", "--msgs", 20, "--rounds", 2)
    assert (a["name"], b["name"]) == ("s", "other")
    for server, program in (a, tested), (b, GO or MIDGE):
        assert [(r["load"], r["messages"]) for r in server["results"]] == [(load, 20) for load in LOADS]
        assert server["fsync_before_ack"] == ("yes, by default" if program == MIDGE else "no, by default")
    assert p.json("stream", "ls", "--all") == p.json("stream", "ls", "--all", "-s", f"127.0.0.1:{other}") == []
    table = p.run("bench", "js", "pub", "sync", "--compare", f"127.0.0.1:{other}", "--msgs", 5)
    assert re.search(r"^A: .*fsync.*\nB: .*fsync.*\n\nLOAD .* A/B .*\njs pub sync ", table)
    without = p.json("bench", "--compare", f"127.0.0.1:{plain}", "--msgs", 5)
    assert [r["load"] for r in without[0]["results"]] == LOADS[:3]


def test_tls(p):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=s", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", "s.pem"],
                   cwd=p.dir, check=True, capture_output=True)
    _, plain = p.serve(name="plain")
    _, secure = p.serve("tls { cert_file: s.pem, key_file: key.pem }")
    both = "bench", "request", "--msgs", 5, "--tlsca", "s.pem", "-s", f"127.0.0.1:{plain}", "--compare"
    assert re.match(r"A: [\d.:]+, .*\nB: [\d.:]+ with TLS, ", p.run(*both, f"tls://127.0.0.1:{secure}"))
    assert "does not offer TLS" in p.run(*both, f"127.0.0.1:{secure}", code=3)
    for load in "pub", "sub", "request --batch 100":
        assert result(p, *load.split(), "--tlsca", "s.pem", "--msgs", 3000, "--size", "5KB")["messages"] == 3000


if __name__ == "__main__":
    sys.exit(main(globals()))
