#!/usr/bin/env python3
"""test_commands.py BUILD: runs the client commands of BUILD/midge against that server, and against $NATS_SERVER.

With --all as a second argument the cluster case runs on the Go server too."""
import base64
import binascii
import contextlib
import fcntl
import json
import os
import pty
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
MIDGE = str(Path(sys.argv[1]).resolve() / "midge")
GO = os.environ.get("NATS_SERVER")
SEED = "SUAAOBYHA4DQOBYHA4DQOBYHA4DQOBYHA4DQOBYHA4DQOBYHA4DQOBZ5FE"
NKEY = "UDVEU3DD4KOFECV66VIHWEZOYX4ZKR3WV27L464SIIPOU2IUI3JCYSJF"
REFUSED, USAGE, UNREACHABLE, NOT_FOUND, NO_REPLY = 1, 2, 3, 4, 5


class Place:
    """A directory with servers in it, and the environment of the commands."""

    def __init__(self, program, directory):
        self.program, self.dir, self.processes, self.holders = program, Path(directory), [], []
        self.env = {k: v for k, v in os.environ.items() if not k.startswith("NATS_")}
        self.env.update(XDG_CONFIG_HOME=directory, NATS_TIMEOUT="60s")

    def port(self):
        holder = socket.socket()
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        self.holders.append(holder)
        return holder.getsockname()[1]

    def serve(self, config="", name="s", port=None):
        port = port or self.port()
        log = self.dir / f"{name}.log"
        log.unlink(missing_ok=True)
        (self.dir / f"{name}.conf").write_text(f"listen: 127.0.0.1:{port}\nserver_name: {name}\n{config}\n")
        server = subprocess.Popen([self.program, "-c", f"{name}.conf", "-l", log], cwd=self.dir)
        self.processes.append(server)
        while not (log.exists() and "Server is ready" in log.read_text()):
            assert server.poll() is None
            time.sleep(0.02)
        self.env["NATS_URL"] = f"127.0.0.1:{port}"
        return server, port

    def run(self, *args, code=0, stdin=b"", env=None):
        """Returns stdout after a success, and otherwise stderr, which must be one line."""
        r = subprocess.run([MIDGE, *map(str, args)], cwd=self.dir, env={**self.env, **(env or {})}, input=stdin,
                           capture_output=True, timeout=120)
        assert r.returncode == code, (args, r)
        assert code == 0 or r.stderr.count(b"\n") == 1 + ("edit" in args), (args, r)
        return (r.stdout if code == 0 else r.stderr).decode("latin-1")

    def json(self, *args):
        return json.loads(self.run(*args, "--json"))

    def start(self, *args, ready=True):
        p = subprocess.Popen([MIDGE, *args], cwd=self.dir, env=self.env, stdout=subprocess.PIPE,
                             stderr=subprocess.PIPE)
        self.processes.append(p)
        assert not ready or re.search(b"subscribed|answering", p.stderr.readline())
        return p

    def close(self):
        for p in self.processes:
            p.kill()
            p.communicate()
        for holder in self.holders:
            holder.close()


class Client:
    """A NATS connection with one request at a time."""

    def __init__(self, port, login=None):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.file = self.socket.makefile("rb")
        self.inbox = f"_INBOX.{self.socket.getsockname()[1]}"
        options = json.dumps({"verbose": False, **(login or {})})
        self.socket.sendall(f"CONNECT {options}\r\nSUB {self.inbox} 1\r\n".encode())

    def send(self, subject, body, reply=""):
        self.socket.sendall(f"PUB {subject} {reply} {len(body)}\r\n".encode() + body + b"\r\n")

    def receive(self):
        """Returns the next message's reply subject and payload."""
        while (words := self.file.readline().decode().split())[0] != "MSG":
            if words[0] == "PING":
                self.socket.sendall(b"PONG\r\n")
        return "".join(words[3:-1]), self.file.read(int(words[-1]) + 2)[:-2]

    def request(self, subject, body):
        self.send(subject, body, self.inbox)
        return self.receive()

    def call(self, subject, value):
        reply = json.loads(self.request(subject, json.dumps(value).encode())[1])
        assert "error" not in reply, (subject, reply)
        return reply


def test_messages(p):
    p.serve("max_payload: 4096")
    sub = p.start("sub", "a.>", "b", "--count", "3")
    p.run("pub", "a.1", "n{{Count}}", "--count", "2", "-H", "K: v{{Count}}")
    p.run("--server", p.env["NATS_URL"], "pub", "b", "--reply", "r", stdin=b"\x1b[2J\xff\xc3\xa4\n")
    assert sub.communicate()[0].decode() == \
        "[#1] a.1\nK: v1\n\nn1\n[#2] a.1\nK: v2\n\nn2\n[#3] b, reply to r\n\\x1b[2J\\xffä\n"
    p.start("reply", "echo")
    assert p.run("request", "echo", "\x1b", "--raw") == "\x1b\n"
    assert p.run("request", "echo", stdin=b"piped") == "piped\n"
    assert "no responders" in p.run("request", "nobody", code=NO_REPLY)
    p.start("sub", "silent")
    assert "no reply" in p.run("request", "silent", "--timeout", "1s", code=NO_REPLY)
    assert "at most 4096" in p.run("pub", "a", stdin=b"x" * 5000, code=REFUSED)
    assert "JetStream" in p.run("stream", "ls", code=NO_REPLY)
    for wrong in (["pub", "a.*", "x"], ["pub", "a b", "x"], ["pub", "a", "x", "y"], ["pub"],
                  ["pub", "a", "x", "-H", "a:b\r\nc:d"], ["stream", "info", "a.b"],
                  ["stream", "add", "S", "--max-age", "soon"]):
        p.run(*wrong, code=USAGE)
    assert "--subjects?" in p.run("stream", "add", "S", "--subjcts", "a", code=USAGE)
    assert "purge?" in p.run("stream", "prge", "S", code=USAGE)
    assert "`midge stream`?" in p.run("straem", code=1)
    assert "--dead-letter" in p.run("consumer", "add", "--complete").split()


def test_streams_and_consumers(p):
    p.serve("jetstream { store_dir: js }")
    config = p.json("stream", "add", "S", "--subjects", "s.>,t", "--max-age", "1d12h", "--max-bytes", "1.5MB",
                    "--metadata", "a=b", "--defaults")["config"]
    assert (config["subjects"], config["max_age"], config["max_bytes"]) == (["s.>", "t"], 36 * 3600 * 10**9, 1572864)
    p.run("pub", "-J", "s.a", "m{{Count}}", "--count", "12")
    assert "no stream" in p.run("pub", "-J", "u", "x", code=NO_REPLY)
    assert p.run("stream", "view", "S", "--raw").split() == [f"m{i}" for i in range(1, 11)]
    assert p.run("stream", "view", "S", "--raw", "--id", "11").split() == ["m11", "m12"]
    assert p.run("stream", "view", "S", "2", "--raw", "--since", "1h").split() == ["m1", "m2"]
    assert p.run("stream", "get", "S", "--last-for", "s.a", "--raw") == "m12"
    assert re.search(r"^S +s\.>, t +1 +12 ", p.run("stream", "ls"), re.M) and p.json("stream", "ls") == ["S"]
    assert re.search(r"Maximum age: +36h\n", p.run("stream", "info", "S"))
    p.run("stream", "edit", "S", "--description", "d")
    assert "--force" in p.run("stream", "edit", "S", "--max-msgs", "5", code=USAGE)
    config = p.json("stream", "info", "S")["config"]
    assert (config["description"], config["metadata"]["a"], config["max_bytes"]) == ("d", "b", 1572864)

    p.run("consumer", "add", "S", "C", "--pull", "--filter", "s.a", "--deliver", "3", "--max-deliver", "4")
    assert p.run("consumer", "next", "S", "C", "--count", "2", "--raw") == "m3\nm4\n"
    assert p.run("consumer", "next", "S", "C", "--nak").startswith("[5] s.a, delivery 1")
    assert p.run("consumer", "next", "S", "C").startswith("[5] s.a, delivery 2")
    assert p.json("consumer", "info", "S", "C")["ack_floor"]["stream_seq"] == 5
    p.run("consumer", "pause", "S", "C", "1h")
    assert "paused" in p.run("consumer", "ls", "S")
    p.run("consumer", "next", "S", "C", "--timeout", "1s", code=NO_REPLY)
    p.run("consumer", "resume", "S", "C")
    p.run("consumer", "reset", "S", "C", "--sequence", "4", "-f")
    p.run("consumer", "edit", "S", "C", "--max-pending", "7")
    assert p.run("consumer", "next", "S", "C", "--raw") == "m4\n"
    assert re.search(r"Maximum pending: +7\n", p.run("consumer", "info", "S", "C"))

    for destroys in (["stream", "purge", "S"], ["stream", "rm", "S"], ["stream", "rmm", "S", "1"],
                     ["consumer", "rm", "S", "C"], ["consumer", "reset", "S", "C"]):
        assert "--force" in p.run(*destroys, code=USAGE)
    p.run("stream", "purge", "S", "--seq", "0", "-f", code=USAGE)
    for answer, code in ((b"n\n", REFUSED), (b"y\n", 0)):
        master, terminal = pty.openpty()
        os.write(master, answer)
        r = subprocess.run([MIDGE, "stream", "purge", "S", "--keep", "2"], env=p.env, stdin=terminal,
                           capture_output=True)
        assert r.returncode == code and p.json("stream", "info", "S")["state"]["messages"] == (12 if code else 2)
        os.close(master)
        os.close(terminal)
    p.run("consumer", "rm", "S", "C", "-f")
    p.run("consumer", "info", "S", "C", code=NOT_FOUND)
    p.run("stream", "rm", "S", "-f")
    assert "stream not found" in p.run("stream", "view", "S", code=NOT_FOUND)


def test_edits_that_destroy(p):
    p.serve("jetstream { store_dir: js }")
    for name in "limits", "interest":
        p.run("stream", "add", name, "--subjects", f"{name}.*", "--retention", name)
        p.run("consumer", "add", name, "C")
        p.run("pub", "-J", f"{name}.a", "x")
        p.run("consumer", "edit", name, "C", "--filter", f"{name}.b", code=USAGE if name == "interest" else 0)
        p.run("consumer", "edit", name, "C", "--inactive-threshold", "1s", code=USAGE)
        p.run("stream", "purge", name, "--subject", f"{name}.b", "--subject", f"{name}.a", "-f", code=USAGE)
        assert p.json("stream", "info", name)["state"]["messages"] == 1
    p.run("consumer", "edit", "interest", "C", "--filter", "interest.>", "-f")
    p.run("consumer", "edit", "interest", "C", "--max-pending", "7")
    p.run("consumer", "edit", "interest", "C", "--filter", "")


def test_dependent_settings(p):
    p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "S", "--subjects", "s")
    assert "may be empty only" in p.run("stream", "update", "S", "--subjects", "", "-f", code=USAGE)
    p.run("stream", "add", "T", "--subjects", "", "--source", "S")
    assert p.json("stream", "edit", "S", "--max-age", "1m", "-f")["config"]["duplicate_window"] == 60 * 10**9


def test_ping_during_pause(p):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        p.start("pub", "a", "x", "--count", "2", "--sleep", "1h", "-s", f"127.0.0.1:{listener.getsockname()[1]}",
                ready=False)
        with listener.accept()[0] as s, s.makefile("rb") as lines:
            s.settimeout(60)
            s.sendall(b"INFO {}\r\n")
            for _ in "login", "first message":
                assert b"PING\r\n" in lines
                s.sendall(b"PONG\r\n")
            s.sendall(b"PING\r\n")
            assert lines.readline() == b"PONG\r\n"


def test_view_reads_in_batches(p):
    p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "S", "--subjects", "s.*")
    for subject, count in ("s.a", 3000), ("s.b", 1), ("s.a", 50), ("s.b", 700):
        p.run("pub", "-Jq", subject, "x", "--count", count)
    gone = 2, 3, 1024, 3751
    for seq in gone:
        p.run("stream", "rmm", "S", seq, "--force")

    def seen(*flags):
        return [json.loads(line)["seq"] for line in p.run("stream", "view", "S", "--json", *flags).splitlines()]

    stored = [seq for seq in range(1, 3752) if seq not in gone]
    assert seen("--count", -1) == stored
    assert seen("--count", 1500) == stored[:1500]
    assert seen("--count", -1, "--subject", "s.b") == [3001, *range(3052, 3751)]


def test_view_after_lost_connection(p):
    server, port = p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "S")
    p.run("pub", "-J", "S", "--count", "5", stdin=b"x" * 500000)
    view = p.start("stream", "view", "S", "--raw", ready=False)
    assert view.stdout.peek(1)
    server.terminate()
    server.wait()
    p.serve("jetstream { store_dir: js }", port=port)
    assert len(view.stdout.read()) == 5 * 500001 and view.wait() == 0


def test_dead_letters(p):
    p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "Q", "--subjects", "q.*", "--retention", "work")
    p.run("stream", "rmm", "Q", "9", "-f", code=NOT_FOUND)
    assert "not in a cluster" in p.run("cluster", "step-down", "Q", code=REFUSED)
    if p.program != MIDGE:
        p.run("consumer", "add", "Q", "w")
        assert "midge server" in p.run("consumer", "redrive", "Q", "w", code=REFUSED)
        return
    p.run("stream", "add", "DEAD", "--subjects", "dead")
    p.run("consumer", "add", "Q", "w", "--order-by", "token:2", "--dead-letter", "dead", "--stop-key", "true")
    for key in "abc":
        p.run("pub", "-J", f"q.{key}", key)
    p.run("consumer", "next", "Q", "w", "--term", "--count", "3")
    while p.json("consumer", "info", "Q", "w")["midge_dead_letter"].get("held") != 3:
        time.sleep(0.05)
    assert p.run("consumer", "release", "Q", "w", "--key", "", "-f").endswith(": 0\n")
    assert p.json("consumer", "redrive", "Q", "w", "--key", "")["redriven"] == 0
    assert p.json("consumer", "redrive", "Q", "w", "--key", "b") == {"redriven": 1, "left": 0}
    assert p.json("consumer", "redrive", "Q", "w", "--count", "1")["redriven"] == 1
    assert sorted(p.run("consumer", "next", "Q", "w", "--raw", "--count", "2").split()) == ["a", "b"]
    assert p.run("consumer", "release", "Q", "w", "-f").endswith(": 1\n")
    p.run("stream", "rm", "DEAD", "-f")
    assert "--from-stream" in p.run("consumer", "redrive", "Q", "w", code=REFUSED)


def test_new_settings_are_pinned(p):
    p.program = MIDGE
    tier = f"tier {{ url: 'file://{p.dir}/tier' }}"
    p.serve(f"jetstream {{ store_dir: js, {tier} }}")

    def settings(*words):
        metadata = p.json(*words)["config"]["metadata"]
        return {key[len("midge."):]: value for key, value in metadata.items() if key.startswith("midge.")}

    def update_as_a_worker(name, metadata):
        config = {"durable_name": name, "ack_policy": "explicit", "metadata": metadata}
        p.run("request", f"$JS.API.CONSUMER.CREATE.S.{name}", json.dumps({"stream_name": "S", "config": config}))
        return settings("consumer", "info", "S", name)

    assert settings("stream", "add", "S", "--subjects", "s") == {}
    assert settings("stream", "add", "T", "--tier") == {"tier.upload_interval": "5m"}
    assert settings("stream", "edit", "T", "--no-tier", "-f") == {}
    whole = {"dead_letter": "dead"}
    for _ in range(2):
        assert settings("consumer", "add", "S", "new", "--dead-letter", "dead") == whole
    assert update_as_a_worker("new", {}) == whole
    assert "dead_letter" not in settings("consumer", "edit", "S", "new", "--metadata", "midge.dead_letter=")
    assert settings("consumer", "add", "S", "loose", "--order-by", "subject", "--no-pin")["pin"] == "false"
    assert update_as_a_worker("loose", {}) == {}
    pinned = {"dead_letter": "dead", "expire_after": "auto", "pin": "true"}
    assert update_as_a_worker("old", {"midge." + key: value for key, value in pinned.items()}) == pinned
    assert settings("consumer", "add", "S", "old", "--dead-letter", "dead") == pinned
    assert "pin" not in settings("consumer", "edit", "S", "old", "--metadata", "midge.pin=")
    assert settings("consumer", "edit", "S", "old", "--metadata", "midge.dead_letter=") == {"expire_after": "auto"}


def test_buckets(p):
    server, port = p.serve("jetstream { store_dir: js }")
    p.run("kv", "add", "b", "--history", "3")
    assert p.json("kv", "ls", "b") == []
    p.run("kv", "put", "b", "k.1", "one")
    p.run("kv", "put", "b", "gone", "x")
    p.run("kv", "put", "b", "k.1", stdin=b"\0two")
    p.run("kv", "del", "b", "gone", "-f")
    assert p.run("kv", "get", "b", "k.1", "--raw") == "\0two"
    assert p.run("kv", "get", "b", "k.1", "--raw", "--revision", "1") == "one"
    for missing in (["b", "gone"], ["b", "never"], ["c", "k"], ["b", "k.1", "--revision", "2"]):
        p.run("kv", "get", *missing, code=NOT_FOUND)
    assert p.json("kv", "ls", "b") == ["k.1"] and p.json("kv", "ls") == ["b"] and p.json("stream", "ls") == []
    watch = p.start("kv", "watch", "b", "k.*", "--count", "2", ready=False)
    assert watch.stdout.readline().endswith(b"PUT b > k.1: \\x00two\n")
    server.terminate()
    server.wait()
    p.serve("jetstream { store_dir: js }", port=port)
    p.run("kv", "put", "b", "k.2", "after")
    assert watch.communicate()[0].endswith(b"PUT b > k.2: after\n")
    p.run("kv", "del", "b", "-f")
    p.run("kv", "put", "b", "k", "v", code=NOT_FOUND)


def test_replaced_bucket(p):
    server, port = p.serve("jetstream { store_dir: js }")
    p.run("kv", "add", "b")
    p.run("kv", "put", "b", "old", "v")
    watch = p.start("kv", "watch", "b", "--count", "2", ready=False)
    assert watch.stdout.readline().endswith(b"old: v\n")
    watch.send_signal(signal.SIGSTOP)
    server.kill()
    server.wait()
    p.serve("jetstream { store_dir: empty }", port=port)
    p.run("kv", "add", "b")
    for key in "first", "second":
        p.run("kv", "put", "b", key, "v")
    watch.send_signal(signal.SIGCONT)
    assert watch.communicate()[0].endswith(b"first: v\n")


def test_bucket_under_server_limits(p):
    p.serve('jetstream { store_dir: js, limits { max_request_batch: 2, duplicate_window: "30s" } }')
    for name, ttl, window in ("short", "10s", 10), ("b", "1h", 30):
        p.run("kv", "add", name, "--ttl", ttl)
        assert p.json("stream", "info", f"KV_{name}")["config"]["duplicate_window"] == window * 10**9
    for key in "abcde":
        p.run("kv", "put", "b", key, "v")
    assert p.json("kv", "ls", "b") == list("abcde")
    assert p.run("kv", "watch", "b", "--count", "5").count("PUT") == 5


def test_keys_that_change_while_listed(p):
    _, port = p.serve("jetstream { store_dir: js }")
    p.run("kv", "add", "b", "--history", "5")
    for key in "changed", "gone":
        p.run("kv", "put", "b", key, "1")
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        ls = p.start("kv", "ls", "b", "-s", f"127.0.0.1:{proxy.getsockname()[1]}", ready=False)
        # The command may end with a reply unread, which resets its connection.
        with proxy.accept()[0] as client, socket.create_connection(("127.0.0.1", port)) as server, \
                contextlib.suppress(ConnectionError):
            changed = False
            while data := (source := select.select([client, server], [], [])[0][0]).recv(65536):
                if b"MSG.NEXT" in data and not changed:
                    p.run("kv", "put", "b", "changed", "2")
                    p.run("kv", "del", "b", "gone", "-f")
                    changed = True
                (server if source is client else client).sendall(data)
    # The list is that of the moment when the command began.
    assert changed and ls.communicate()[0] == b"changed\ngone\n" and ls.returncode == 0


def test_refusal_before_unreachable_server(p):
    _, port = p.serve("authorization { token: secret }")
    urls = f"127.0.0.1:{port},127.0.0.1:{p.port()}"
    assert "Authorization Violation" in p.run("pub", "a", "b", "-s", urls, code=UNREACHABLE)


def test_info_shows_why_a_copy_has_stopped(p):
    p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "FAR", "--mirror", "S@elsewhere")
    assert re.search(r"Mirror of: +S at \$JS\.elsewhere\.API, lag 0", p.run("stream", "info", "FAR"))
    if p.program != MIDGE:
        return
    p.run("stream", "add", "S")
    p.run("pub", "-J", "S", "x", "--count", 2)
    p.run("stream", "add", "FULL", "--source", "S", "--max-msgs", 1, "--discard", "new")
    deadline = time.monotonic() + 60
    while "midge_problem" not in (source := p.json("stream", "info", "FULL")["sources"][0]):
        assert time.monotonic() < deadline
        time.sleep(0.1)
    assert source["midge_problem"] in p.run("stream", "info", "FULL")


def test_mirrored_bucket(p):
    p.serve("jetstream { store_dir: js }")
    p.run("kv", "add", "b")
    p.run("kv", "put", "b", "k.1", "v")
    renaming = {"name": "KV_b", "subject_transforms": [{"src": "$KV.b.>", "dest": "$KV.renamed.>"}]}
    for name, origin in ("copy", "KV_b"), ("renamed", json.dumps(renaming)):
        p.run("stream", "add", f"KV_{name}", "--mirror", origin)
        while p.json("stream", "info", f"KV_{name}")["state"]["messages"] == 0:
            time.sleep(0.05)
        assert p.run("kv", "get", name, "k.1", "--raw") == "v" and p.json("kv", "ls", name) == ["k.1"]
    assert "mirror" in p.run("kv", "del", "copy", "k.1", "-f", code=REFUSED)


def cutting_proxy(port, after):
    """Forwards one connection, and closes it after so many bytes from the server. Returns its port."""
    listener = socket.create_server(("127.0.0.1", 0))

    def forward(source, sink, left):
        try:
            while left > 0 and (data := source.recv(65536)):
                sink.sendall(data)
                left -= len(data)
            sink.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass  # the other direction has cut the connection

    def serve():
        with listener, listener.accept()[0] as client, socket.create_connection(("127.0.0.1", port)) as server:
            threading.Thread(target=forward, args=(client, server, 1 << 60), daemon=True).start()
            forward(server, client, after)
    threading.Thread(target=serve, daemon=True).start()
    return listener.getsockname()[1]


def test_backups(p):
    _, port = p.serve("jetstream { store_dir: js }")
    body = os.urandom(300000)
    p.run("stream", "add", "S")
    p.run("pub", "-J", "S", "--count", "5", stdin=body)
    p.run("consumer", "add", "S", "C")
    p.run("consumer", "next", "S", "C", "--raw")
    p.run("stream", "backup", "S", "cut", "-s", f"127.0.0.1:{cutting_proxy(port, 400000)}", code=UNREACHABLE)
    assert [f.name for f in (p.dir / "cut").iterdir()] == ["stream.tar.s2.partial"]
    assert "no complete backup" in p.run("stream", "restore", "cut", code=REFUSED)
    p.run("stream", "backup", "S", "in/here")
    assert sorted(f.name for f in (p.dir / "in/here").iterdir()) == ["backup.json", "stream.tar.s2"]
    p.run("stream", "backup", "S", "in/here", code=USAGE)
    other_backup = os.open(p.dir / "in/here", os.O_RDONLY)
    fcntl.flock(other_backup, fcntl.LOCK_EX)
    assert "another backup" in p.run("stream", "backup", "S", "in/here", "-f", code=REFUSED)
    os.close(other_backup)
    p.run("stream", "restore", "in/here", code=REFUSED)
    p.program = MIDGE if p.program == GO else GO or MIDGE  # the other kind of server restores it
    p.serve("jetstream { store_dir: other }", name="other")
    assert "5 messages" in p.run("stream", "restore", "in/here")
    assert p.run("stream", "get", "S", "5", "--raw") == body.decode("latin-1")
    assert p.json("consumer", "info", "S", "C")["ack_floor"]["stream_seq"] == 1
    p.run("stream", "rm", "S", "-f")
    os.truncate(p.dir / "in/here/stream.tar.s2", 500000)
    p.run("stream", "restore", "in/here", code=REFUSED)


def test_a_configuration_that_grows_by_its_escapes_is_restored(p):
    """The server writes each ">" with six bytes, which takes this configuration above max_payload."""
    subjects = [f"t.{i}.>" for i in range(600)] + [r"a\u003e"]
    p.serve("jetstream { store_dir: js }\nmax_payload: 8KB")
    p.run("request", "$JS.API.STREAM.CREATE.S", json.dumps({"name": "S", "subjects": subjects}, separators=(",", ":")))
    p.run("stream", "backup", "S", "b")
    p.run("stream", "rm", "S", "-f")
    p.run("stream", "restore", "b")
    assert p.json("stream", "info", "S")["config"]["subjects"] == subjects


def plain_archive(state, count):
    """Returns an archive of so many small messages in one uncompressed S2 chunk."""
    def entry(name, seq, data):
        assert len(data) < 128
        return bytes([len(name), 2 * bool(seq), seq, 0, len(data)]) + name + data
    plain = (b"NATSARC1" + entry(b"state.json", 0, json.dumps(state).encode()) +
             b"".join(entry(b"S", seq + 1, b"x") for seq in range(count)) + entry(b"", 0, b""))
    crc = 0xffffffff
    for byte in plain:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    crc ^= 0xffffffff
    masked = ((crc >> 15 | crc << 17) + 0xa282ead8) & 0xffffffff
    return b"\xff\6\0\0S2sTwO\1" + (len(plain) + 4).to_bytes(3, "little") + masked.to_bytes(4, "little") + plain


def test_an_edited_backup_is_restored(p):
    """`nats backup edit` leaves zeros in the archive for the totals that it does not know in advance."""
    p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "S")
    p.run("pub", "-J", "S", "--count", "3", "x")
    p.run("stream", "backup", "S", "b")
    for last in (3, 0):
        p.run("stream", "rm", "S", "-f")
        state = {"messages": 0, "bytes": 0, "first_seq": 1, "last_seq": last}
        (p.dir / "b/stream.tar.s2").write_bytes(plain_archive(state, 2))
        assert "another backup" in p.run("stream", "restore", "b", code=REFUSED)
        (p.dir / "b/stream.tar.s2").write_bytes(plain_archive(state, 3))
        assert "3 messages" in p.run("stream", "restore", "b")


def test_a_restore_counts_the_empty_streams_of_mqtt(p):
    p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "$MQTT_out", "--subjects", "out")
    p.run("account", "backup", "b")
    p.run("stream", "rm", "$MQTT_out", "-f")
    p.run("stream", "add", "$MQTT_out", "--subjects", "out")
    assert "$MQTT_out: 0 messages\nRestored 1 streams" in p.run("account", "restore", "b")


def test_a_restore_replaces_the_unused_streams_of_mqtt(p):
    for name in ("old", "new"):
        p.serve(f"jetstream {{ store_dir: {name} }}", name=name)
        p.run("stream", "add", "$MQTT_rmsgs", "--subjects", "retained")
        if name == "old":
            p.run("pub", "-J", "retained", "x")
            p.run("account", "backup", "b")
    p.run("account", "restore", "b")
    assert p.json("stream", "info", "$MQTT_rmsgs")["state"]["messages"] == 1


def test_both_names_of_the_archive(p):
    p.serve("jetstream { store_dir: js }")
    old, new = p.dir / "b/stream.tar.s2", p.dir / "b/stream.arc.s2"
    p.run("stream", "add", "S")
    p.run("pub", "-J", "S", "--count", "3", "x")
    p.run("stream", "backup", "S", "b")
    p.run("stream", "rm", "S", "-f")
    new.write_bytes(old.read_bytes())
    assert "has both" in p.run("stream", "restore", "b", code=REFUSED)
    old.unlink()
    assert "3 messages" in p.run("stream", "restore", "b")
    p.run("stream", "backup", "S", "b", "-f")
    assert old.exists() and not new.exists()


def test_checked_backup_of_a_damaged_stream(p):
    p.program = MIDGE  # The Go server leaves the messages out.
    server, _ = p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "S")
    p.run("pub", "-J", "S", "--count", "40", stdin=b"x" * 300000)
    p.run("stream", "backup", "S", "copy", "--check")
    intact = (p.dir / "copy/stream.tar.s2").read_bytes()
    server.terminate()
    server.wait()
    with open(p.dir / "js/jetstream/$G/streams/S/msgs/1.blk", "r+b") as block:
        block.seek(400000)
        block.write(b"damage")
    p.serve("jetstream { store_dir: js }")
    for _ in range(2):  # The first backup finds the damage, and the second knows of it.
        assert "message 2 is damaged" in p.run("stream", "backup", "S", "copy", "-f", "--check", code=REFUSED)
    assert (p.dir / "copy/stream.tar.s2").read_bytes() == intact
    advice = p.run("stream", "backup", "S", "rest", code=REFUSED)
    p.run(*advice.split("first run: midge ")[1].split(), "-f")
    assert "39 messages" in p.run("stream", "backup", "S", "rest")
    p.run("stream", "purge", "S", "--seq", "5", "-f")
    p.run("stream", "backup", "S", "purged", "--check")


def test_bad_archives_are_refused_by_name(p):
    p.serve("jetstream { store_dir: js }")
    for name, count in (("S", "3"), ("T", "4")):
        p.run("stream", "add", name)
        p.run("pub", "-J", name, "--count", count, "x")
        p.run("stream", "backup", name, name)
    p.run("stream", "rm", "S", "-f")
    archive = p.dir / "S/stream.tar.s2"
    good = archive.read_bytes()
    foreign = (p.dir / "T/stream.tar.s2").read_bytes()
    for bad in (b"", good[:-1], good[:40] + b"damage" + good[46:], b"some text", foreign):
        archive.write_bytes(bad)
        assert "S/stream.tar.s2" in p.run("stream", "restore", "S", code=REFUSED)
    archive.write_bytes(good)
    assert "3 messages" in p.run("stream", "restore", "S")


def test_go_server_restores_a_backup_that_has_followed_its_stream(p):
    restorer, p.program = p.program, MIDGE
    port = p.serve("jetstream { store_dir: js }")[1]
    writer, reader, padding = Client(port), Client(port), os.urandom(100000).hex()
    p.run("kv", "add", "B")
    for key in range(20):
        writer.call(f"$KV.B.{key}", padding)
    begun = writer.call("$JS.API.STREAM.SNAPSHOT.KV_B",
                        {"deliver_subject": reader.inbox, "chunk_size": 65536, "window_size": 65536})
    chunks = [reader.receive()]
    for key in 0, 19, 10:
        writer.call(f"$KV.B.{key}", key)
    while chunks[-1][1]:
        if chunks[-1][0]:
            reader.send(chunks[-1][0], b"")
        chunks.append(reader.receive())
    (p.dir / "stream.tar.s2").write_bytes(b"".join(data for _, data in chunks))
    (p.dir / "backup.json").write_text(json.dumps({"config": begun["config"], "state": begun["state"]}))
    p.program = restorer
    p.serve("jetstream { store_dir: other }", name="other")
    assert "20 messages" in p.run("stream", "restore", ".")
    assert [p.run("kv", "get", "B", key, "--raw") for key in (0, 19, 10)] == ["0", "19", "10"]


def small_account(p):
    """Backs the streams A, B and C up to b. Returns the server's port."""
    port = p.serve("jetstream { store_dir: js }")[1]
    p.run("account", "backup", "b", code=NOT_FOUND)
    for name in "ABC":
        p.run("stream", "add", name)
        p.run("consumer", "add", name, "reader")
        p.run("pub", "-J", name, "--count", "3", stdin=os.urandom(100000))
    p.run("account", "backup", "b")
    return port


def test_order_of_an_account_backup(p):
    p.program = MIDGE
    p.serve("jetstream { store_dir: js }")
    for stream in ("A --subjects dead.> --retention workqueue", "B", "C --source B", "E --retention workqueue",
                   "D --retention workqueue --source E", "F --retention interest", "G --mirror F", "OBJ_x", "Z"):
        p.run("stream", "add", *stream.split())
    p.run("consumer", "add", "B", "worker", "--dead-letter", "dead.b")
    assert re.findall(r"] (\w+):", p.run("account", "backup", "b")) == [*"EDCBAGFZ", "OBJ_x"]
    restored = re.findall(r"] (\w+):", p.run("account", "restore", "b", "--replace", "-f"))
    assert restored == [*"ABCEDFG", "OBJ_x", "Z"]


def test_a_restore_creates_large_streams_first_and_reserves_last(p):
    p.serve("jetstream { store_dir: js, max_file_store: 3000000 }")
    for stream in ("C", "D", "A --max-bytes 1000000", "B --max-bytes 2000000"):
        p.run("stream", "add", *stream.split())
    p.run("pub", "-J", "D", "m")
    p.run("account", "backup", "b")
    assert re.findall(r"] (\w+):", p.run("account", "restore", "b", "--replace", "-f")) == [*"DCBA"]


def test_a_restore_repeats_a_chunk_without_responders(p):
    p.program = MIDGE
    p.serve("jetstream { store_dir: js }\n"
            "mappings { '$JS.SNAPSHOT.RESTORE.>': [{destination: 'nobody.>', weight: 40}] }")
    for name in "ABCDEFGH":
        p.run("stream", "add", name)
    p.run("account", "backup", "b")
    assert "Restored 8 streams" in p.run("account", "restore", "b", "--replace", "-f")


def test_cluster_info_shows_no_counts_for_an_error(p):
    p.program = MIDGE
    p.serve("jetstream { store_dir: js }\naccounts { $SYS { users: [{user: s, password: s}]\n"
            "mappings { '$SYS.REQ.SERVER.PING.JSZ': '$SYS.REQ.ACCOUNT.NONE.INFO' } } }")
    assert re.search(r"error: .+ - +- +- +-$", p.run("cluster", "info", "--user", "s", "--password", "s"))


def pausing_proxy(port, marker, action, after=b""):
    """Forwards one connection, and calls `action` before it first passes `marker` to the server, once it has passed
    `after`. Returns its port."""
    listener = socket.create_server(("127.0.0.1", 0))

    def forward(source, sink, pending):
        is_armed = not after
        with contextlib.suppress(OSError):  # the other direction has ended the connection
            while data := source.recv(65536):
                if pending and is_armed and marker in data:
                    pending.pop()()
                is_armed = is_armed or after in data
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)

    def serve():
        with listener, listener.accept()[0] as client, socket.create_connection(("127.0.0.1", port)) as server:
            threading.Thread(target=forward, args=(server, client, []), daemon=True).start()
            forward(client, server, [action])
    threading.Thread(target=serve, daemon=True).start()
    return listener.getsockname()[1]


def test_redrive_during_an_account_backup(p):
    p.program = MIDGE
    port = p.serve("jetstream { store_dir: js }")[1]
    p.run("stream", "add", "Q", "--retention", "work")
    p.run("stream", "add", "DEAD")
    p.run("consumer", "add", "Q", "w", "--dead-letter", "DEAD")
    p.run("pub", "-J", "Q", "job", "--count", "2")
    p.run("consumer", "next", "Q", "w", "--term", "--count", "2")
    while p.json("stream", "info", "Q")["state"]["messages"] > 0:
        time.sleep(0.05)

    def back_up(meanwhile, code):
        proxy = pausing_proxy(port, b"STREAM.SNAPSHOT.DEAD", lambda: p.run(*meanwhile.split()),
                              after=b"deliver_subject")
        return p.run("account", "backup", "b", "-f", "-s", f"127.0.0.1:{proxy}", code=code)
    back_up("stream rmm DEAD 1 -f", 0)
    earlier = p.run("account", "verify", "b")
    assert "Q > w has redriven" in back_up("consumer redrive Q w", REFUSED)
    assert p.run("account", "verify", "b") == earlier
    assert "Q: 1 messages" in p.run("account", "backup", "b", "-f")


def move_a_job_during_a_backup(p, *limits):
    """Moves a job from the queue B to A between their backups. Returns the exit code and stderr."""
    port = p.serve("jetstream { store_dir: js }")[1]
    for name in "AB":
        p.run("stream", "add", name, "--retention", "work", *limits)
        p.run("consumer", "add", name, "w")
    p.run("pub", "-J", "B", "job")

    def move():
        p.run("pub", "-J", "A", "job")
        p.run("consumer", "next", "B", "w", "--ack")
    proxy = pausing_proxy(port, b"STREAM.INFO.B", move, after=b"deliver_subject")
    command = p.start("account", "backup", "b", "-s", f"127.0.0.1:{proxy}", ready=False)
    return command.wait(), command.stderr.read().decode()


def test_a_job_that_moves_during_an_account_backup_is_saved(p):
    code, said = move_a_job_during_a_backup(p)
    if p.program != MIDGE:
        assert code == 0 and "the server offers no lease" in said
        return
    assert (code, said) == (0, "") and p.json("stream", "info", "B")["state"]["messages"] == 0
    p.run("account", "restore", "b", "--replace", "-f")
    assert "job" in p.run("consumer", "next", "B", "w")


def test_an_account_backup_fails_if_its_lease_has_lapsed(p):
    p.program = MIDGE
    code, said = move_a_job_during_a_backup(p, "--max-msgs", 1)
    assert code == REFUSED and "from stream B to A" in said
    p.run("account", "backup", "b", "--no-lease")


def test_an_account_backup_renews_its_leases_and_saves_a_tight_queue_first(p):
    p.program = MIDGE
    port = p.serve("jetstream { store_dir: js }")[1]
    p.run("stream", "add", "A", "--retention", "work")
    p.run("stream", "add", "B", "--retention", "work", "--max-msgs", 10)
    renewals = []
    proxy = pausing_proxy(port, b"PUB $JS.SNAPSHOT.ACK.lease.", lambda: renewals.append(1))
    said = p.run("account", "backup", "b", "-s", f"127.0.0.1:{proxy}")
    assert renewals and re.search(r"\bB\b.*\bA\b", said, re.S), said


def test_a_restore_names_an_offline_stream_in_its_way(p):
    p.program = MIDGE
    p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "A")
    p.run("account", "backup", "b")
    p.serve("jetstream { store_dir: other }\nmappings { '$JS.API.STREAM.INFO.A': offline }")
    p.run("stream", "add", "A")
    p.start("reply", "offline", '{"error":{"code":500,"err_code":10194,"description":"stream is offline: why"}}')
    assert "stream is offline: why" in p.run("account", "restore", "b", code=REFUSED)


def test_a_backup_replaces_no_other_account(p):
    p.serve("jetstream { store_dir: js }\naccounts { %s }" % ", ".join(
        f"{name} {{ jetstream: on, users: [{{user: {name}, password: p}}] }}" for name in ("PROD", "TEST", "NEW")))

    def run(account, *args, code=0):
        return p.run(*args, "--user", account, "--password", "p", code=code)
    for account in "PROD", "TEST":
        run(account, "stream", "add", "S")
        run(account, "pub", "-J", "S", account)
    run("TEST", "account", "backup", "b")
    assert "is of account TEST" in run("PROD", "account", "restore", "b", "--replace", "-f", code=REFUSED)
    run("PROD", "account", "restore", "b", "--replace", "-f", "--from-account", "NEW", code=REFUSED)
    assert run("PROD", "stream", "view", "S", "--raw") == "PROD\n"
    run("NEW", "account", "restore", "b", "--replace", "-f")
    run("PROD", "account", "restore", "b", "--replace", "-f", "--from-account", "TEST")
    assert run("PROD", "stream", "view", "S", "--raw") == "TEST\n"
    record = p.dir / "b/S/account.json"  # Release 0.6.0 wrote no account.
    record.write_text(record.read_text().replace(',"account":"TEST"', ""))
    run("PROD", "account", "restore", "b", "--replace", "-f")


def test_a_repeated_restore_does_not_pass_over_a_purged_stream(p):
    small_account(p)
    p.run("account", "restore", "b", "--replace", "-f")
    p.run("stream", "purge", "A", "-f")
    p.run("stream", "rm", "B", "-f")
    assert p.run("account", "restore", "b", code=REFUSED).endswith(": A\n")


def test_interrupted_account_backup(p):
    port, b = small_account(p), p.dir / "b"
    first = p.run("account", "verify", "b")
    p.run("stream", "rm", "C", "-f")
    p.run("account", "backup", "b", code=USAGE)
    for directory in "b", "new":
        p.run("account", "backup", directory, "-f", "-s", f"127.0.0.1:{cutting_proxy(port, 150000)}", code=UNREACHABLE)
    assert p.run("account", "verify", "b") == first
    assert "interrupted" in p.run("account", "restore", "new", code=REFUSED)
    p.run("account", "backup", "new")
    second = p.run("account", "verify", "new")
    shutil.copytree(p.dir / "new", b / ".complete")
    (b / "A/backup.json").unlink()
    assert p.run("account", "verify", "b") == second
    (p.dir / "new/.moving").mkdir()
    (p.dir / "new/B").rename(p.dir / "new/.moving/B")
    assert p.run("account", "verify", "new") == second
    for directory in "b", "new":
        p.run("account", "backup", directory, "-f")
        assert sorted(os.listdir(p.dir / directory)) == ["A", "B"]
    assert "no part of" in p.run("account", "backup", ".", "-f", code=REFUSED)


def test_bad_account_backups_change_nothing(p):
    small_account(p)
    p.run("account", "backup", "later")
    created = p.json("stream", "info", "A")["created"]
    for name in "stream.tar.s2", "backup.json", "account.json":
        file = p.dir / "b/C" / name
        good = file.read_bytes()
        foreign = (p.dir / "later/B" / name).read_bytes()
        for bad in good[:-2], good[:40] + bytes([good[40] ^ 1]) + good[41:], foreign, None:
            file.write_bytes(bad) if bad else file.unlink()
            assert f"b/C/{name}" in p.run("account", "verify", "b", code=REFUSED)
            assert f"b/C/{name}" in p.run("account", "restore", "b", "--replace", "-f", code=REFUSED)
        file.write_bytes(good)
    shutil.rmtree(p.dir / "b/C")
    assert "b/C is missing" in p.run("account", "restore", "b", "--replace", "-f", code=REFUSED)
    assert p.json("stream", "info", "A")["created"] == created
    assert "2 streams" in p.run("account", "restore", "b", "--replace", "-f", "--skip", "C")
    for record in p.dir.glob("later/*/account.json"):  # The `nats` tool writes none.
        record.unlink()
    assert "3 streams" in p.run("account", "restore", "later", "--replace", "-f")


def test_account_restore_beside_existing_streams(p):
    port = small_account(p)
    assert p.run("account", "restore", "b", code=REFUSED).endswith(": A, B, C\n")
    p.run("account", "restore", "b", "--replace", code=USAGE)
    for name in "ABC":
        p.run("stream", "rm", name, "-f")
    p.run("stream", "add", "C")
    p.run("consumer", "add", "C", "reader")
    p.run("pub", "-J", "C", "--count", "3", "other")
    assert p.run("account", "restore", "b", code=REFUSED).endswith(": C\n") and p.json("stream", "ls") == ["C"]
    p.run("stream", "restore", "b/A")
    p.run("pub", "-J", "A", "newer")
    if p.program == MIDGE:  # An interrupted restore holds its name.
        Client(port).call("$JS.API.STREAM.RESTORE.B", json.loads((p.dir / "b/B/backup.json").read_text()))
    assert "A: was restored already, and has 4 messages\n[2/2] B: 3" in p.run("account", "restore", "b", "--skip", "C")


def test_mistaken_names_delete_nothing(p):
    small_account(p)
    created = p.json("stream", "info", "A")["created"]
    assert "--skip a" in p.run("account", "restore", "b", "--replace", "-f", "--skip", "a", code=NOT_FOUND)
    assert p.json("stream", "info", "A")["created"] == created
    p.run("stream", "backup", "A", "days/monday")
    assert "days/monday" in p.run("account", "backup", "days", "-f", code=REFUSED)
    p.run("stream", "verify", "days/monday")


def test_store_commands_expire_nothing_after_a_crash(p):
    p.program = MIDGE
    server = p.serve("jetstream { store_dir: js }")[0]
    p.run("stream", "add", "S", "--max-age", "1d")
    p.run("pub", "-J", "S", "m", "--count", "5", "-H", "Nats-Msg-Id: {{Count}}")
    server.kill()
    server.wait()
    p.run("store", "repair", "js", "repaired")
    assert subprocess.run([MIDGE, "store", "move-account", "js", "$G", "APP", "--stream", ""], cwd=p.dir,
                          capture_output=True).returncode == 1
    p.run("store", "move-account", "js", "$G", "APP")
    for store in "repaired", "js":
        assert len(p.run("store", "dump", store).splitlines()) == 5


def test_move_account_keeps_the_notes_of_an_encrypted_stream(p):
    p.program = MIDGE
    jetstream = "jetstream { store_dir: js, key: secret }\n"
    server, port = p.serve(jetstream)
    p.run("stream", "add", "S", "--retention", "interest")
    for name, memory in ("mem", True), ("file", False):
        config = {"durable_name": name, "ack_policy": "explicit", "mem_storage": memory,
                  "filter_subject": "S" if memory else "other"}
        reply = Client(port).call(f"$JS.API.CONSUMER.CREATE.S.{name}", {"stream_name": "S", "config": config})
        assert "error" not in reply
    p.run("pub", "-J", "S", "m", "--count", "5")
    server.terminate()
    server.wait()
    p.run("store", "move-account", "--key", "secret", "js", "$G", "APP")
    p.serve(jetstream + "no_auth_user: a\naccounts { APP { jetstream: on, users: [{user: a, password: a}] } }")
    assert p.json("stream", "info", "S")["state"]["messages"] == 5


def test_edit_asks_before_it_removes_a_source_that_lags(p):
    p.program = MIDGE
    p.serve("jetstream { store_dir: js }")
    for name in "A", "B":
        p.run("stream", "add", name)
    p.run("pub", "-J", "A", "m", "--count", "5")
    p.run("stream", "add", "S", "--source", "A", "--max-msgs", "1", "--discard", "new")
    while p.json("stream", "info", "S")["sources"][0]["lag"] == 0:
        time.sleep(0.05)
    assert "--force" in p.run("stream", "edit", "S", "--source", "B", code=USAGE)
    p.run("stream", "edit", "S", "--source", "A", "--source", "B")
    p.run("stream", "edit", "S", "--source", "A")
    assert [s["name"] for s in p.json("stream", "info", "S")["config"]["sources"]] == ["A"]


def test_replace_checks_before_it_deletes(p):
    small_account(p)
    created = p.json("stream", "info", "A")["created"]
    p.run("stream", "rm", "C", "-f")
    p.run("stream", "add", "NEWER", "--subjects", "C")
    replace = "account", "restore", "b", "--replace", "-f"
    assert "NEWER\"; no stream was deleted" in p.run(*replace, code=REFUSED)
    assert p.json("stream", "info", "A")["created"] == created
    cases = [("enabled", "$JS.API.STREAM.RESTORE.C", "RESTORE.C"), ("enabled", "$JS.SNAPSHOT.>", "SNAPSHOT"),
             ("{ max_ack_pending: 5 }", "x", "max_ack_pending"), ("{ max_file: 200KB }", "x", "max_storage"),
             ("{ max_bytes_required: true }", "x", "max bytes")]
    for i, (limits, denied, cause) in enumerate(cases if p.program == MIDGE else []):
        p.serve(f"jetstream {{ store_dir: js{i} }}\nno_auth_user: u\naccounts {{ T {{ jetstream: {limits}\n"
                f"users: [{{ user: u, password: p, permissions {{ publish {{ deny: '{denied}' }} }} }}] }} }}", f"t{i}")
        p.run("stream", "add", "A", "--max-bytes", "1000")
        assert re.search(f"{cause}.*no stream was deleted", p.run(*replace, "--from-account", "$G", code=REFUSED))
        assert p.json("stream", "ls") == ["A"]


def test_replace_deletes_nothing_if_it_cannot_read_the_limits(p):
    p.program = MIDGE
    p.serve("jetstream { store_dir: js }\nmappings { '$JS.API.INFO': failing }")
    p.start("reply", "failing", '{"error":{"code":503,"err_code":10008,"description":"unavailable"}}')
    p.run("stream", "add", "A")
    p.run("account", "backup", "b")
    p.run("pub", "-J", "A", "newer")
    assert "limits of the account: unavailable" in p.run("account", "restore", "b", "--replace", "-f", code=REFUSED)
    assert p.json("stream", "info", "A")["state"]["messages"] == 1


def test_a_finished_restore_is_not_resumed(p):
    small_account(p)
    assert "Deleted stream C" in p.run("account", "restore", "b", "--replace", "-f", "--chunk-size", "3KB")
    p.run("account", "backup", "later", "--chunk-size", "2KB")
    assert p.run("account", "restore", "later", code=REFUSED).endswith(": A, B, C\n")
    p.run("stream", "purge", "B", "-f")
    assert p.run("account", "restore", "b", code=REFUSED).endswith(": B\n")


def test_restore_within_the_limits_of_a_tenant(p):
    p.program = MIDGE
    port = p.serve("jetstream { store_dir: js }\nno_auth_user: u\naccounts { $SYS { users: [{ user: s, password: p }] }"
                   "\nT { jetstream: { max_mem: 20000 }, users: [{ user: u, password: p }] } }")[1]
    c = Client(port)
    c.call("$JS.API.STREAM.CREATE.a\x1bb", {"name": "a\x1bb", "subjects": ["a"], "storage": "memory"})
    for _ in range(1000):
        c.request("a", b"1")
    p.run("account", "backup", "b")
    assert "1000 messages" in p.run("account", "restore", "b", "--replace", "-f")
    subject = c.call("$JS.API.STREAM.RESTORE.B", {"config": {"name": "B"}})["deliver_subject"]
    Client(port, {"user": "s", "pass": "p"}).call("$JS.API.ACCOUNT.PURGE.T", {})
    assert b"error" in c.request(subject, b"")[1]


def test_restore_with_fewer_replicas(p):
    p.program = MIDGE  # The Go server refuses the consumer.
    routes = [p.port() for _ in range(2)]
    for i, route in enumerate(routes):
        monitor = p.port()
        p.serve(f"http: 127.0.0.1:{monitor}\njetstream {{ store_dir: js{i} }}\ncluster {{ name: c, "
                f"listen: 127.0.0.1:{route}, routes: {json.dumps([f'nats://127.0.0.1:{r}' for r in routes])} }}",
                f"n{i}")
    p.run("health", f"http://127.0.0.1:{monitor}", "--wait", "60s")
    p.run("stream", "add", "S", "--replicas", "2")
    p.run("consumer", "add", "S", "C", "--replicas", "2")
    p.run("stream", "backup", "S", "copy")
    server, _ = p.serve("jetstream { store_dir: single }")
    p.run("stream", "restore", "copy", "--replicas", "1")
    server.terminate()
    server.wait()
    p.serve("jetstream { store_dir: single }")
    assert p.json("consumer", "info", "S", "C")["config"]["num_replicas"] == 1


def test_verify_reads_consumers(p):
    server, _ = p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "S")
    p.run("consumer", "add", "S", "C")
    server.terminate()
    server.wait()
    p.run("store", "verify", "js")
    for text in ("junk", '{"Name":"C",', ""):
        (p.dir / "js/jetstream/$G/streams/S/obs/C/meta.inf").write_text(text)
        r = subprocess.run([MIDGE, "store", "verify", p.dir / "js"], capture_output=True)
        assert r.returncode == 2 and b"DAMAGE  obs/C" in r.stdout, r


def test_logins(p):
    subprocess.run([ROOT / "tests/certs.sh", p.dir / "certs", "few"], check=True)
    _, port = p.serve('authorization { users: [{user: u, password: "p@ss", permissions: {publish: ok}},'
                      f" {{nkey: {NKEY}}}] }}")
    (p.dir / "seed").write_text(SEED + "\n")
    assert "Authorization Violation" in p.run("pub", "ok", "x", "--user", "u", "--password", "no", code=UNREACHABLE)
    p.run("pub", "ok", "x", "-s", f"127.0.0.1:{p.port()},nats://u:p%40ss@127.0.0.1:{port}")
    p.run("pub", "ok", "x", "--nkey", "seed")
    p.run("pub", "ok", "x", "--creds", "seed", code=USAGE)
    assert p.run("health") == "ok\n"
    user = {"NATS_USER": "u", "NATS_PASSWORD": "p@ss"}
    assert "Permissions Violation" in p.run("pub", "no", "x", env=user, code=REFUSED)
    assert "Permissions Violation" in p.run("stream", "ls", env=user, code=REFUSED)
    (p.dir / "nats/context").mkdir(parents=True)
    context = {"url": p.env.pop("NATS_URL"), "user": "u", "password": "p@ss"}
    (p.dir / "nats/context/c.json").write_text(json.dumps(context))
    p.run("pub", "ok", "x", "--context", "c")
    p.run("pub", "ok", "x", "--context", "d", code=USAGE)
    (p.dir / "nats/context.txt").write_text("c")
    p.run("pub", "ok", "x")
    assert "does not offer TLS" in p.run("pub", "ok", "x", "--tlsca", "certs/ca.pem", code=UNREACHABLE)
    (p.dir / "nats/context.txt").unlink()

    for name in ("ca.pem", "server.pem", "client-key.pem"):  # as a paste may leave them
        (p.dir / "certs" / name).write_text((p.dir / "certs" / name).read_text().replace("\n", "\n\n"))
    (p.dir / "roots").mkdir()
    (p.dir / "roots/any-name.crt").symlink_to("../certs/ca.pem")
    for first in ([], ["--tlsfirst"]):
        p.serve("authorization { token: t }\ntls { cert_file: certs/server.pem, key_file: certs/server-key.pem,"
                f" ca_file: certs/ca.pem, verify: true, timeout: 60, handshake_first: {bool(first)} }}",
                f"t{len(first)}")
        mine = ["--tlscert", "certs/client.pem", "--tlskey", "certs/client-key.pem", "--token", "t", *first]
        p.run("pub", "a", "x", "--tlsca", "certs/ca.pem", *mine)
        p.run("pub", "a", "x", *mine, env={"SSL_CERT_DIR": f"/nonexistent:{p.dir}/roots"})
        assert "certificate" in p.run("pub", "a", "x", *mine, code=UNREACHABLE)

    assert "cannot connect" in p.run("health", "-s", f"127.0.0.1:{p.port()}", code=UNREACHABLE)


def test_connection_options_before_the_command(p):
    p.serve("jetstream { store_dir: js }\nauthorization { user: stream, password: p }")
    url, p.env["NATS_URL"] = p.env["NATS_URL"], f"127.0.0.1:{p.port()}"
    p.run("--user", "stream", "--password", "p", "-s", url, "stream", "add", "S")
    for n, front in enumerate((["--user=stream", "--password=p", f"--server={url}"],
                               ["-user", "stream", "-password=p", "-server", url, "-no-context"],
                               [f"-s{url}", "--timeout", "1m", "--user", "stream", "--password", "p"],
                               ["--no-tlsfirst", f"-s=stream:p@{url}", "--"])):
        p.run(*front, "account", "backup", f"b{n}")
        assert (p.dir / f"b{n}/S/backup.json").exists()
    options = re.findall(r"--([a-z-]+) ([A-Z]*) ", p.run("health", "--help").split("Connection:")[1])
    assert len(options) > 15
    for name, value in options:
        for front in ([f"--{name}", "1s"], [f"-{name}", "1s"], [f"--{name}=1s"]) if value else ([f"--{name}"],):
            assert p.run(*front, "kv", "get", "--help").startswith("usage: midge kv get"), front
    assert "has no accounts" in p.run("--timeout", "1m", "-s", url, "creds", "push", code=NOT_FOUND)


def test_a_command_that_did_not_run_fails(p):
    p.env["NATS_URL"] = f"127.0.0.1:{p.port()}"
    for line in ("--timeout 5s health", "--tiemout 5s health", "--timeout 5s helth", "--user a helth", "--password p",
                 "--user a --pass p stream ls", "--json stream ls", "-c s.conf tier ls", "-v account backup b",
                 "-h localhost pub a b", "pub -h K:v a b", "--help_tls health", "version health", "help strem",
                 "bench pub a", "nats stream ls", "--token t bench", "--timeout 5s store verify .", "--user a stream",
                 "-t -c s.conf --strict", "--signal reload --pid"):
        r = subprocess.run([MIDGE, *line.split()], cwd=p.dir, env=p.env, capture_output=True, timeout=60)
        assert r.returncode > 0 and r.stderr, (line, r)
    assert "did you mean health" in p.run("--timeout", "5s", "helth", code=USAGE)
    assert "only connection options" in p.run("-c", "s.conf", "tier", "ls", code=REFUSED)
    for line in "help stream add", "--help stream add", "-h stream add", "--user a help stream add":
        assert p.run(*line.split()).startswith("usage: midge stream add"), line
    for tool in "store", "creds", "decode", "capture":
        assert p.run("help", tool) == p.run(tool, "--help")


def test_the_servers_flags_keep_their_meaning(p):
    for line in "-s version", "-s -v", "-s=true -v", "--user stream --tlscert pub -v", "-sd health -sl kv -v":
        assert p.run(*line.split()).startswith("nats-server: v"), line
    assert p.run("--user", "a", "help").lstrip().startswith("Usage:")


def test_habits_of_the_nats_tool(p):
    p.serve(f"jetstream {{ store_dir: js }}\nauthorization {{ users: [{{user: u, password: p}}, {{nkey: {NKEY}}}] }}")
    (p.dir / "seed").write_text(SEED)
    p.env.update(NATS_CONTEXT="./context", HOME=str(p.dir), SECRET="p", SEED=SEED)
    for context in ({"nkey": "$HOME/seed"}, {"nkey": "${HOME}/seed"}, {"nkey": "env://SEED"},
                    {"user": "u", "password": "env://SECRET"}):
        (p.dir / "context").write_text(json.dumps(context))
        p.run("stream", "add", "S")
    p.run("pub", "-J", "S", "{{TimeStamp}} {{ .Count }} {{Other}} {{Count}", "-H", "Nats-Msg-Id:{{ID}}", "--count", "2")
    assert re.fullmatch(r"[-\d]{10}T[:\d]{8}Z 2 {{Other}} {{Count}", p.run("stream", "get", "S", "2", "--raw"))
    (p.dir / "c.json").write_text('{"durable_name": "C",\n}')
    assert "line 2, column 1" in p.run("consumer", "add", "S", "--config", "c.json", code=USAGE)
    (p.dir / "c.json").write_text(json.dumps({"durable_name": "C", "ack_policy": "explicit", "priority_groups": ["g"],
                                              "priority_policy": "pinned_client"}))
    config = p.json("consumer", "add", "S", "--config", "c.json", "--sample", "10", "--backoff", "linear",
                    "--backoff-steps", "2", "--backoff-max", "3m")["config"]
    waits = config["metadata"].get("midge.backoff") or config["backoff"]  # The latter on the Go server.
    assert config["sample_freq"] == "10" and waits in ("1m0s,2m0s", [60 * 10**9, 120 * 10**9])
    assert p.run("consumer", "next", "S", "C", "--count", "2").count("delivery 1") == 2


def test_user_with_rights_to_some_keys(p):
    allowed = ["$KV.B.my.>", *(f"$JS.API.{s}" for s in (
        "STREAM.INFO.KV_B", "DIRECT.GET.KV_B.$KV.B.my.>", "CONSUMER.CREATE.KV_B.*.$KV.B.my.>",
        "CONSUMER.MSG.NEXT.KV_B.*", "CONSUMER.DELETE.KV_B.*"))]
    p.serve("jetstream { store_dir: js }\nno_auth_user: u\nauthorization { users: [{user: admin, password: p},"
            f" {{user: u, password: p, permissions: {{publish: {json.dumps(allowed)}}}}}] }}")
    p.run("health")
    p.run("kv", "add", "B", "--user", "admin", "--password", "p")
    p.run("kv", "put", "B", "my.key", "value")
    assert p.run("kv", "get", "B", "my.key") == "B > my.key, revision 1\nvalue\n"
    assert p.run("kv", "ls", "B", "my.>") == "my.key\n"
    p.run("kv", "del", "B", "my.key", "-f")
    for key, code in ("my.key", NOT_FOUND), ("my.other", NOT_FOUND), ("theirs", REFUSED):
        p.run("kv", "get", "B", key, code=code)


def test_health_completes_the_handshake(p):
    p.program = MIDGE
    subprocess.run([ROOT / "tests/certs.sh", p.dir / "certs", "few"], check=True)
    for n, more in enumerate(("", "handshake_first: true", "verify: true, ca_file: certs/ca.pem")):
        p.serve("debug: true\ntls { cert_file: certs/server.pem, key_file: certs/server-key.pem, timeout: 60\n"
                f"{more} }}", f"s{n}")
        p.run("health")
        while "connection closed" not in (log := (p.dir / f"s{n}.log").read_text()):
            time.sleep(0.02)
        assert "[ERR]" not in log, log


def test_blocked_output(p):
    p.program = MIDGE
    p.serve('jetstream { store_dir: js }\ndebug: true\nping_interval: "1s"\nping_max: 1')
    p.run("stream", "add", "S")
    p.run("consumer", "add", "S", "C")
    p.run("pub", "-J", "S", "--count", "2", stdin=b"x" * 500000)
    blocked = p.start("consumer", "next", "S", "C", "--count", "2", "--raw", ready=False)
    while "Stale" not in (p.dir / "s.log").read_text():
        time.sleep(0.1)
    assert len(blocked.stdout.read()) == 2 * 500001 and blocked.wait() == 0


def test_pull_during_an_election(p):
    server = Client(p.serve()[1], {"headers": True})
    server.socket.sendall(b"SUB $JS.API.> 2\r\n")
    server.request(server.inbox, b"")
    taker = p.start("consumer", "next", "S", "C", "--raw", ready=False)
    server.send(server.receive()[0], b'{"config":{"ack_policy":"none"}}')
    for status in b"NATS/1.0 409 Leadership Change\r\n\r\n", b"NATS/1.0 503\r\n\r\n":
        inbox = server.receive()[0].encode()
        server.socket.sendall(b"HPUB %s %d %d\r\n%s\r\n" % (inbox, len(status), len(status), status))
    server.send(server.receive()[0], b"job")
    assert taker.communicate()[0] == b"job\n"


def test_least_privilege(p):
    def creds(line, code=0):
        return p.run("creds", *line.split(), code=code)

    def ask(account, code=0):
        return p.run("request", "find", "x", "--creds", f"{account}/app.creds", code=code)

    creds("operator Acme")
    creds("account A --export-service find --private --response-type stream")
    creds("user A service --subscribe find --allow-responses=3 --response-ttl 1m")
    creds("account B")
    (p.dir / "b.jwt").write_text(creds("activate A B find --expires 1h"))
    creds("account B --import-service A:find --token b.jwt")
    for wrong in ("account C --import-service A:find --token b.jwt", "account C --token b.jwt", "activate A B other"):
        creds(wrong, code=1)
    for wrong in ("account C --private", "account C --export-service e --response-type many",
                  "user A x --response-ttl 1m", "user A x --allow-responses=0"):
        creds(wrong, code=USAGE)
    creds("account C --import-service A:find")
    creds("user B app")
    creds("user C app")
    assert '"response_type": "Stream"' in creds("show A/account.jwt")
    assert re.search(r'"max": 3,\s+"ttl": 60000000000\n', creds("show A/service.creds"))
    p.serve(creds("config --resolver accounts"))
    p.start("reply", "find", "--creds", "A/service.creds")
    assert ask("B") == "x\n" and "no responders" in ask("C", NO_REPLY)
    p.run("pub", "find", "x", "--creds", "A/service.creds", code=REFUSED)
    stale = (p.dir / "A/account.jwt").read_text()
    creds("deactivate A B find")
    creds("account A --remove-export find --export-service find --private")
    creds("push A")
    assert "no responders" in ask("B", NO_REPLY)
    (p.dir / "b.jwt").write_text(creds("activate A B find"))
    creds("account B --import-service A:find --token b.jwt")
    creds("push B")
    assert ask("B") == "x\n"
    (p.dir / "A/account.jwt").write_text(stale)
    for _ in range(4):  # Each edit adds at least a second to the issue time.
        creds("account A --connections 9")
    assert "have revoked" in creds("push A", code=1)
    assert "user app of B" in creds("revoke A " + (p.dir / "B/app.pub").read_text(), code=1)


def test_revoking_a_fleet(p):
    raw = [bytes([20 << 3]) + n.to_bytes(32, "big") for n in range(3000)]
    keys = [base64.b32encode(key + binascii.crc_hqx(key, 0).to_bytes(2, "little")).decode() for key in raw]
    p.run("creds", "operator", "Acme")
    p.run("creds", "account", "A")
    p.run("creds", "revoke", "A", *keys[:2000])
    p.run("creds", "revoke", "A", *keys[1000:])
    assert p.run("creds", "show", "A/account.jwt").count("\nrevoked ") == len(keys)


def test_tools_escape_names(p):
    server, _ = p.serve("jetstream { store_dir: js }")
    name = "a\x1b[2J\u202e"
    p.run("request", "$JS.API.STREAM.CREATE." + name, json.dumps({"name": name}))
    server.terminate()
    server.wait()
    p.run("creds", "operator", name)
    for command in ("store ls js", "store info js", "store verify js", "creds show operator.jwt"):
        out = p.run(*command.split())
        assert "a\\x1b[2J\\xe2\\x80\\xae" in out and out.isascii() and "\x1b" not in out, (command, out)


def test_credentials(p):
    p.run("creds", "operator", "O")
    p.run("creds", "account", "A", "--export-stream", "e", "--export-service", "f")
    p.run("creds", "user", "A", "ada", "--no-publish", "secret,admin", "--expires", "1h")
    p.run("creds", "user", "A", "eve", "--no-publish", "secret", "admin", code=USAGE)
    config = p.run("creds", "config", "--resolver", "accounts")
    assert f'"{p.dir}/accounts"' in config and "# A" not in config
    p.serve(config)
    p.run("pub", "a", "x", "--creds", "A/ada.creds")
    p.run("pub", "admin", "x", "--creds", "A/ada.creds", code=REFUSED)
    text = (p.dir / "A/ada.creds").read_text()
    jwt, seed = re.findall(r"^(?:ey|SU)\S+", text, re.M)
    for layout in (text.replace("\n", "\n    "), f"{jwt}\r\n{seed}\r\n", f"{seed}\n{jwt}"):
        (p.dir / "pasted.creds").write_text(layout)
        p.run("pub", "a", "x", "--creds", "pasted.creds")
    (p.dir / "pasted.creds").write_text(f"{jwt} {seed}\n{seed}\n")
    for wrong in (("--creds", "pasted.creds"), ("--token-file", "A/ada.creds"), ("--token", seed)):
        assert "private seed" in p.run("pub", "a", "x", *wrong, code=USAGE)
    assert "private seed" in p.run("pub", "a", "x", env={"NATS_JWT": text, "NATS_SEED": seed}, code=USAGE)
    before = p.run("creds", "ls", "A")
    p.run("creds", "renew", "A", "ada", "--expires", "30d")
    assert p.run("creds", "ls", "A") != before and p.run("creds", "ls", "A").split()[:5] == before.split()[:5]
    p.run("pub", "admin", "x", "--creds", "A/ada.creds", code=REFUSED)

    p.run("creds", "account", "B", "--import-stream", "A:e", "--import-service", "A:f", "--tag", "team:b")
    p.run("creds", "account", "B", "--remove-import", "A:e")
    p.run("creds", "account", "A", "--remove-export", "e")
    p.run("creds", "account", "A", "--remove-export", "e", code=1)
    shown = p.run("creds", "show", "A/account.jwt") + p.run("creds", "show", "B/account.jwt")
    assert not re.search(r"\be\b", shown) and len(re.findall(r"\bf\b", shown)) >= 2
    for user in ("bob", "cy", "dan"):
        p.run("creds", "user", "B", user)
    p.run("pub", "a", "x", "--creds", "B/bob.creds", code=UNREACHABLE)
    assert p.run("creds", "push").count("pushed to 1 server") == 3
    p.run("pub", "a", "x", "--creds", "B/bob.creds")
    for name in ("SYS", "B"):
        shutil.copytree(p.dir / name, p.dir / "old" / name)
    (p.dir / "B/bob.creds").rename(p.dir / "bob.creds")
    p.run("creds", "revoke", "B", "bob", re.search(r"cy +(U\w+)", p.run("creds", "ls"))[1])
    assert p.run("creds", "ls", "B").count("revoked") == 2
    assert "revoked" in p.run("creds", "renew", "B", "cy", "--expires", "1h", code=1)
    p.run("creds", "-d", ".", "push", "B")
    assert "newer" in p.run("creds", "push", "-d", "old", "B", code=REFUSED)
    for name in ("operator.seed", "operator.jwt"):
        shutil.copy(p.dir / name, p.dir / "old")
    p.run("creds", "-d", "old", "account", "B", "--connections", "9")
    assert "have revoked U" in p.run("creds", "push", "-d", "old", "B", code=REFUSED)
    for creds, code in (("bob.creds", UNREACHABLE), ("B/cy.creds", UNREACHABLE), ("B/dan.creds", 0)):
        p.run("pub", "a", "x", "--creds", creds, code=code)
    p.run("creds", "push", "B", "--creds", "B/dan.creds", code=NO_REPLY)
    (p.dir / "marked.creds").write_bytes(b"\xef\xbb\xbf" + (p.dir / "B/dan.creds").read_bytes())
    p.run("pub", "a", "x", "--creds", "marked.creds")


def test_concurrent_revocations(p):
    if p.program != MIDGE:
        return
    p.run("creds", "operator", "O")
    p.run("creds", "account", "A")
    for user in "abcd":
        p.run("creds", "user", "A", user)
    commands = [p.start("creds", "revoke", "A", user, ready=False) for user in "abcd"]
    assert [c.wait() for c in commands] == [0] * 4
    assert p.run("creds", "ls", "A").count("revoked") == 4


def serve_with_denials(p, config, **denied):
    users = [{"user": name, "password": "p", "permissions": {"publish": {"deny": subjects}}}
             for name, subjects in denied.items()]
    users.append({"user": "admin", "password": "p"})
    p.serve(f"{config}\nauthorization {{ users: {json.dumps(users)} }}\nno_auth_user: admin")
    return [["--user", name, "--password", "p"] for name in denied]


def test_redrive_from_forbidden_stream(p):
    if p.program != MIDGE:
        return
    logins = serve_with_denials(p, "jetstream { store_dir: js, domain: hub }", a=["$JS.API.STREAM.MSG.GET.AUDIT"],
                                b=["$JS.API.STREAM.MSG.DELETE.AUDIT"])
    for name in ("S", "DEAD", "AUDIT"):
        p.run("stream", "add", name)
    p.run("consumer", "add", "S", "c", "--dead-letter", "DEAD")
    for login in logins:
        for domain in ([], ["--from-domain", "hub"]):
            redrive = ["consumer", "redrive", "S", "c", *login, *domain]
            p.run(*redrive)
            p.run(*redrive, "--from-stream", "DEAD")
            p.run(*redrive, "--from-stream", "AUDIT", code=NO_REPLY)


def test_denials_cover_mqtt_subjects(p):
    if p.program != MIDGE:
        return
    port = p.port()
    app, viewer = serve_with_denials(p, f"jetstream {{ store_dir: js }}\nmqtt {{ listen: 127.0.0.1:{port} }}",
                                     app=["$JS.API.>", "a.b"], viewer=["$JS.API.*.DELETE.>"])
    with socket.create_connection(("127.0.0.1", port), timeout=60) as device:
        device.sendall(b"\x10\x0e\0\x04MQTT\x04\0\0\0\0\x02d1")
        assert device.recv(4) == b"\x20\x02\0\0"
        device.sendall(b"\x82\x08\0\x01\0\x03a/b\x01")
        assert device.recv(5) == b"\x90\x03\0\x01\x01"
    delete = p.json("stream", "info", "$MQTT_msgs")["state"]["midge_queues"]["address"] + ".delete"
    for subject in (delete, "$MQTT.sess.x", "$MQTT.msgs.a.b", "$MQTT.rmsgs.a.b"):
        assert "no responders" in p.run("request", subject, "x", *app, code=NO_REPLY)
    assert "$MQTT_msgs" in p.run("request", "$MQTT.msgs.a.c", "x", *app)
    assert "no responders" in p.run("request", delete, "x", *viewer, code=NO_REPLY)
    assert p.json("mqtt", "ls", *viewer)[0]["form"] == "queue"


def test_mqtt_through_import(p):
    p.serve()
    for command in (["ls"], ["rm", "d1", "-f"]):
        assert "their account" in p.run("mqtt", *command, "--js-api-prefix", "A.API", code=USAGE)


def test_health_without_an_account(p):
    if p.program != MIDGE:
        return
    p.run("creds", "operator", "O")
    key = p.run("creds", "account", "A", "--disk", "1M").split()[-1]
    p.run("creds", "user", "A", "u")
    routes, monitors = [p.port(), p.port()], [f"127.0.0.1:{p.port()}" for _ in range(2)]
    configs = [p.run("creds", "config", "--resolver", f"r{i}") + f"jetstream {{ store_dir: js{i} }}\n"
               f"http: {monitors[i]}\ncluster {{ name: c, listen: 127.0.0.1:{routes[i]}, "
               f"routes: [nats://127.0.0.1:{routes[1 - i]}] }}" for i in range(2)]

    def start():
        servers = [p.serve(configs[i], f"n{i}")[0] for i in range(2)]
        for monitor in monitors:
            p.run("health", f"http://{monitor}", "--wait", "60s")
        return servers
    servers = start()
    p.run("stream", "add", "S", "--replicas", "2", "--creds", "A/u.creds")
    for server in servers:
        server.terminate()
        server.wait()
    for i in range(2):
        (p.dir / f"r{i}/{key}.jwt").unlink()  # The resolver does this when the JWT expires.
    start()
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{monitors[0]}/healthz") as reply:
        assert key in json.load(reply)["midge_warning"]


def test_health_of_one_server_without_an_account(p):
    if p.program != MIDGE:
        return
    p.run("creds", "operator", "O")
    removed = p.run("creds", "config")
    key = p.run("creds", "account", "A").split()[-1]
    suspended = p.run("creds", "config")
    p.run("creds", "account", "A", "--disk", "1M")
    p.run("creds", "user", "A", "u")
    working, monitor = p.run("creds", "config"), f"127.0.0.1:{p.port()}"
    for config in (working, suspended, removed):
        server = p.serve(config + f"jetstream {{ store_dir: js }}\nhttp: {monitor}", "n")[0]
        p.run("health", f"http://{monitor}", "--wait", "30s")
        if config == working:
            p.run("stream", "add", "S", "--creds", "A/u.creds")
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{monitor}/healthz") as reply:
            assert (key in json.load(reply).get("midge_warning", "")) == (config != working)
        server.terminate()
        server.wait()


def test_purge_account(p):
    if p.program != MIDGE:
        return
    server, _ = p.serve("jetstream { store_dir: js }")
    p.run("stream", "add", "S", "--subjects", "s")
    server.terminate()
    server.wait()
    p.serve("jetstream { store_dir: js }\nno_auth_user: a\naccounts { $SYS { users: [{user: s, password: s}] }\n"
            "A { jetstream: on, users: [{user: a, password: a}] } }")
    purge, forgotten = ["cluster", "purge-account", "-f", "--user", "s", "--password", "s"], "js/jetstream/$G/streams/S"
    assert "move-account" in p.run(*purge, "$G", code=REFUSED) and (p.dir / forgotten).exists()
    assert "does not serve: 1" in p.run(*purge, "$G", "--unseen") and not (p.dir / forgotten).exists()
    p.run("stream", "add", "T", "--subjects", "t")
    p.run("pub", "-J", "t", "x")
    assert "stream T with 1 messages" in p.run(*purge, "A")


def test_cluster(p):
    routes, monitor, servers = [p.port() for _ in range(3)], p.port(), []
    for i, route in enumerate(routes):
        servers.append(p.serve(
            f"jetstream {{ store_dir: js{i} }}\ncluster {{ name: c, listen: 127.0.0.1:{route}, routes: "
            f"{json.dumps([f'nats://127.0.0.1:{r}' for r in routes])} }}\nno_auth_user: a\n"
            "accounts { A { jetstream: on, users: [{user: a, password: a}] }\n"
            "$SYS { users: [{user: s, password: s}] } }\n"
            f"server_tags: n{i}\n"
            + (f"http: 127.0.0.1:{monitor}" if i == 2 else ""), f"n{i}"))
    system = ["--user", "s", "--password", "s"]
    p.run("health", f"http://127.0.0.1:{monitor}", "--wait", "60s")
    while len(re.findall("meta leader|current", p.run("cluster", "info", *system))) < 3:
        time.sleep(0.1)
    p.run("cluster", "info", "-s", f"a:a@{p.env['NATS_URL']}", *system)
    p.run("stream", "add", "ONE")
    assert "no other replica" in p.run("cluster", "step-down", "ONE", code=REFUSED)
    if p.program != GO:
        p.run("cluster", "begin-again", "ONE", code=USAGE)
        assert "does not wait for a lost volume" in p.run("cluster", "begin-again", "ONE", "-f", code=REFUSED)
    p.run("stream", "rm", "ONE", "-f")
    p.run("stream", "add", "S", "--replicas", "3")
    assert p.run("stream", "info", "S").count("Replica:") == 2
    assert "system account" in p.run("cluster", "remove", "n0", "-f", code=REFUSED)
    p.run("cluster", "remove", "n0", *system, code=USAGE)
    p.run("cluster", "remove", "n9", "-f", *system, code=REFUSED)
    p.run("stream", "add", "PINNED", "--tag", "n0")
    refusal = p.run("cluster", "evacuate", "n0", *system, code=REFUSED)
    assert ("cannot check" if p.program == GO else "can take A > PINNED, A > S.") in refusal
    assert "--lose-data" in p.run("cluster", "remove", "n0", "-f", *system, code=REFUSED)
    servers[0][0].send_signal(signal.SIGKILL)
    while not re.search("meta leader.*^n0 .* offline", p.run("cluster", "info", *system), re.M | re.S):
        time.sleep(0.1)
    listed = p.json("cluster", "info", *system)
    assert [s["state"] for s in listed if s["server"]["name"] == "n0"] == ["offline"]
    refusal = p.run("cluster", "remove", "n0", "-f", *system, code=REFUSED)
    assert ("cannot check" if p.program == GO else "only copy of A > PINNED.") in refusal
    p.run("cluster", "evacuate", "n0", "--partial", *system)
    p.run("cluster", "remove", "n0", "-f", "--lose-data", *system)
    while "n0" in p.run("cluster", "info", *system):
        time.sleep(0.1)
    p.run("pub", "-J", "S", "x", "-H", "Nats-Msg-Id:1")


def test_every_member_is_repaired(p):
    if p.program == GO:
        return
    routes, monitors = [p.port() for _ in range(3)], [p.port() for _ in range(3)]

    def start(store):
        servers = [p.serve(f"jetstream {{ store_dir: {store}{i} }}\nhttp: 127.0.0.1:{monitors[i]}\n"
                           f"cluster {{ name: c, listen: 127.0.0.1:{routes[i]}, routes: "
                           f"{json.dumps([f'nats://127.0.0.1:{r}' for r in routes])} }}", f"n{i}")[0] for i in range(3)]
        for monitor in monitors:
            p.run("health", f"http://127.0.0.1:{monitor}", "--wait", "60s")
        return servers

    servers = start("js")
    p.run("stream", "add", "S", "--replicas", "3")
    p.run("pub", "-J", "S", "<message {{Count}}>", "--count", "9")
    blocks = [p.dir / f"js{i}/jetstream/$G/streams/S/msgs/1.blk" for i in range(3)]
    while not all(b.exists() and b"<message 9>" in b.read_bytes() for b in blocks):
        time.sleep(0.1)
    for i, server in enumerate(servers):
        server.terminate()
        server.wait()
        blocks[i].write_bytes(blocks[i].read_bytes().replace(b"<message %d>" % (1 + 4 * i), b"x" * 11))
        subprocess.run([MIDGE, "store", "repair", f"js{i}", f"new{i}"], cwd=p.dir, capture_output=True)
    start("new")
    for monitor in monitors:
        with urllib.request.urlopen(f"http://127.0.0.1:{monitor}/jsz") as page:
            assert json.load(page)["messages"] == 9


def test_mqtt_sessions(p):
    port = p.port()
    p.serve(f"jetstream {{ store_dir: js }}\nmqtt {{ listen: 127.0.0.1:{port} }}")
    assert p.json("mqtt", "ls") == []

    def connect(name, present):
        s = socket.create_connection(("127.0.0.1", port), timeout=60)
        s.sendall(b"\x10\x0e\0\x04MQTT\x04\0\0\0\0\x02" + name)
        assert s.recv(4, socket.MSG_WAITALL) == b"\x20\x02" + bytes([present, 0])
        return s
    with connect(b"d1", 0) as device:
        device.sendall(b"\x82\x08\0\x01\0\x03a/b\x01")
        assert device.recv(5) == b"\x90\x03\0\x01\x01"
        assert ("Go server" if p.program == GO else "is connected") in p.run("mqtt", "rm", "d1", "-f", code=REFUSED)
        device.sendall(b"\xe0\0")
        assert device.recv(1) == b""
    with connect(b"d2", 0) as device:
        device.sendall(b"\x32\x08\0\x03a/b\0\x01x")
        assert device.recv(4) == b"\x40\x02\0\x01"
    form = "consumers" if p.program == GO else "queue"
    while {"id": "d1", "queued": 1, "filters": ["a/b"], "dropped": 0, "form": form} not in p.json("mqtt", "ls"):
        time.sleep(0.1)
    if p.program == GO:
        return
    p.run("mqtt", "rm", "d1", "-f")
    p.run("mqtt", "rm", "d1", "-f", code=NOT_FOUND)
    assert p.json("consumer", "ls", "$MQTT_msgs") == []
    assert p.json("stream", "info", "$MQTT_msgs")["state"]["midge_queues"]["count"] == 0
    with connect(b"d1", 0) as device:
        device.sendall(b"\x82\x0e\0\x01\0\x09+/*/a.b/#\x01")
        assert device.recv(5) == b"\x90\x03\0\x01\x01"
        device.sendall(b"\xe0\0")
        assert device.recv(1) == b""
    p.run("stream", "purge", "$MQTT_sess", "-f")
    assert p.json("mqtt", "ls") == [{"id": "d1", "queued": 0, "filters": ["+/*/a.b/#"], "dropped": 0, "form": "orphan"}]
    p.run("mqtt", "rm", "d1", "-f")
    assert p.json("stream", "info", "$MQTT_msgs")["state"]["midge_queues"]["count"] == 0


def subscribed_device(port, present=0):
    """Connects the lasting session d1, which has a filter with QoS 1."""
    s = socket.create_connection(("127.0.0.1", port), timeout=60)
    s.sendall(b"\x10\x0e\0\x04MQTT\x04\0\0\0\0\x02d1")
    assert s.recv(4, socket.MSG_WAITALL) == b"\x20\x02" + bytes([present, 0])
    s.sendall(b"\x82\x08\0\x01\0\x03a/b\x01")
    assert s.recv(5) == b"\x90\x03\0\x01\x01"
    return s


def test_mqtt_rm_publishes_a_waiting_will(p):
    if p.program == GO:
        return
    port = p.port()
    p.serve(f"jetstream {{ store_dir: js }}\nmqtt {{ listen: 127.0.0.1:{port} }}")
    with subscribed_device(port, 0) as monitor, socket.create_connection(("127.0.0.1", port), timeout=60) as device:
        device.sendall(b"\x10\x22\0\4MQTT\5\4\0\0\5\x11\0\1\0\0\0\2d2\5\x18\0\1\0\0\0\3a/b\0\1w\xe0\1\4")
        while device.recv(64):
            pass
        p.run("mqtt", "rm", "d2", "-f")
        assert monitor.recv(64) == b"\x30\6\0\3a/bw"
    assert [s["id"] for s in p.json("mqtt", "ls")] == ["d1"]


def test_mqtt_rm_spares_a_connected_client_without_a_system_account(p):
    if p.program == GO:
        return
    port = p.port()
    p.serve(f"no_sys_acc: true\njetstream {{ store_dir: js }}\nmqtt {{ listen: 127.0.0.1:{port} }}")
    with subscribed_device(port):
        assert "is connected" in p.run("mqtt", "rm", "d1", "-f", code=REFUSED)
        assert [s["id"] for s in p.json("mqtt", "ls")] == ["d1"]
    p.run("mqtt", "rm", "d1", "-f")
    assert p.json("mqtt", "ls") == []


def test_mqtt_session_outlasts_its_domain(p):
    if p.program == GO:  # The Go server refuses logins after such a change.
        return
    port = p.port()
    for present, domain in (0, ", domain: a"), (1, ", domain: b"), (1, ""):
        server, _ = p.serve(f"jetstream {{ store_dir: js{domain} }}\nmqtt {{ listen: 127.0.0.1:{port} }}")
        subscribed_device(port, present).close()
        assert [s["id"] for s in p.json("mqtt", "ls")] == ["d1"]
        server.terminate()
        assert server.wait() == 0


def test_mqtt_rm_needs_a_reply_of_the_clients_server(p):
    if p.program == GO:
        return
    port, leaf_port = p.port(), p.port()
    _, hub = p.serve(f"jetstream {{ store_dir: js, domain: hub }}\nleafnodes {{ listen: 127.0.0.1:{leaf_port} }}")
    edge, _ = p.serve(f"mqtt {{ listen: 127.0.0.1:{port}, js_domain: hub }}\n"
                      f'leafnodes {{ remotes: [{{url: "nats://127.0.0.1:{leaf_port}"}}] }}', "edge")

    def succeeds(*args):
        return subprocess.run([MIDGE, *args, "--timeout", "2s"], env=p.env, capture_output=True).returncode == 0
    while not succeeds("stream", "ls", "--js-domain", "hub"):
        time.sleep(0.1)
    p.env["NATS_URL"] = f"127.0.0.1:{hub}"
    with subscribed_device(port):
        edge.send_signal(signal.SIGSTOP)
        p.run("mqtt", "rm", "d1", "-f", "--timeout", "2s", code=NO_REPLY)
        assert [s["id"] for s in p.json("mqtt", "ls")] == ["d1"]
        edge.kill()
        edge.wait()
    while p.json("mqtt", "ls") and not succeeds("mqtt", "rm", "d1", "-f"):
        time.sleep(0.1)
    assert p.json("mqtt", "ls") == []


def test_mqtt_groups(p):
    if p.program == GO:  # The Go server has no shared subscriptions.
        return
    port = p.port()
    p.serve(f"jetstream {{ store_dir: js, domain: edge }}\nmqtt {{ listen: 127.0.0.1:{port} }}")

    def visit(name, packet, reply):
        with socket.create_connection(("127.0.0.1", port), timeout=60) as s, s.makefile("rb") as replies:
            s.sendall(b"\x10\x0e\0\x04MQTT\x04\0\0\0\0\x02" + name + packet)
            assert replies.read(4 + len(reply)) == b"\x20\x02\0\0" + reply
            s.sendall(b"\xe0\0")
            assert replies.read() == b""

    def queued():
        return {s["id"]: s["queued"] for s in p.json("mqtt", "ls")}
    for name, group in (b"g1", b"g"), (b"g2", b"g"), (b"h1", b"h"):
        visit(name, b"\x82\x11\0\x01\0\x0c$share/" + group + b"/a/#\x01", b"\x90\x03\0\x01\x01")
    visit(b"pp", b"\x32\x08\0\x03a/b\0\x01x\x32\x06\0\x01a\0\x02y", b"\x40\x02\0\x01\x40\x02\0\x02")
    left = {"g1": 2, "g2": 2, "h1": 2, "pp": 0}
    while queued() != left:
        time.sleep(0.1)
    for name, consumers in ("g1", 4), ("g2", 2), ("h1", 0):
        p.run("mqtt", "rm", name, "-f")
        del left[name]
        assert queued() == left
        assert len(p.json("consumer", "ls", "$MQTT_msgs")) == consumers
    assert p.json("stream", "info", "$MQTT_sess")["state"]["messages"] == 1
    while p.json("stream", "info", "$MQTT_msgs")["state"]["messages"] > 0:
        time.sleep(0.1)


def on_alarm(*_):
    raise TimeoutError


def main(tests):
    """Runs the functions of that namespace whose names begin with test_, and with $ONLY those that contain it."""
    passed = failed = 0
    signal.signal(signal.SIGALRM, on_alarm)
    for program in filter(None, (MIDGE, GO)):
        for name, test in list(tests.items()):
            if os.environ.get("ONLY", "") not in name:
                continue
            # The Go server's elections take seconds, and have races of their own.
            if not name.startswith("test_") or (program == GO and test is test_cluster and "--all" not in sys.argv):
                continue
            with tempfile.TemporaryDirectory(prefix="midge-commands.") as directory:
                place = Place(program, directory)
                signal.alarm(180)
                try:
                    test(place)
                    passed += 1
                except (AssertionError, OSError, subprocess.SubprocessError):
                    print("FAIL", name, "on", program, traceback.format_exc(), flush=True)
                    failed += 1
                finally:
                    place.close()
    if not GO:
        print("SKIP the commands on the Go server: NATS_SERVER is not set, run tests/prepare.sh")
    print(f"{passed} passed, {failed} failed, {0 if GO else 1} skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(globals()))
