#!/usr/bin/env python3
"""test_commands_everyday.py BUILD: the table of commands, and the commands for looking at a server.

UPDATE=1 rewrites the man page."""
import json
import os
import re
import subprocess
import sys

sys.dont_write_bytecode = True
from test_commands import MIDGE, NO_REPLY, NOT_FOUND, REFUSED, ROOT, UNREACHABLE, USAGE, Client, main  # noqa: E402

JETSTREAM = "jetstream { store_dir: js }"
ACCOUNTS = """jetstream { store_dir: js }
accounts { APP { jetstream { max_file: 10MB, max_streams: 3 }, users: [{user: app, password: p}] }
           SYS { users: [{user: sys, password: p}] } }
system_account: SYS"""


def test_one_table(p):
    if p.program != MIDGE:
        return
    page = ROOT / "docs/man/midge-cli.1"
    made = subprocess.run([MIDGE + "-cli", "--help-man"], capture_output=True, text=True, check=True).stdout
    if os.environ.get("UPDATE"):
        page.write_text(made)
    assert page.read_text() == made, "run this test with UPDATE=1"
    assert not re.search(r"^(It shares .*)\n\.PP\n\1", made, re.M)
    usage = p.run("--help")
    for words in re.findall(r"^\.SS midge((?: [a-z][a-z\\-]*)+)", made, re.M):
        *group, name = words.replace("\\", "").split()
        assert p.run("help", *group, name).startswith(" ".join(["usage: midge", *group, name]))
        assert name in p.run("completion", "next", "--", *group).split()
        assert group or re.search(rf"^    {name} ", usage, re.M)
    assert "mean" not in p.run("stop", code=1) and "`midge sub`" in p.run("subs", code=1)
    assert "--server" not in p.run("context", "ls", "--help") and "--server" in p.run("context", "add", "--help")


def test_completion(p):
    def offered(*words):
        script = 'source <("$1" completion bash); compopt() { :; }; COMP_WORDS=("$@") COMP_CWORD=$(($# - 1));' \
                 '_midge "$1"; echo "${COMPREPLY[*]}"'
        return subprocess.run(["bash", "-c", script, "_", MIDGE, *words], env=p.env, capture_output=True, text=True,
                              check=True).stdout.split()

    p.run("context", "add", "prod")
    assert offered("ob") == ["object"] and offered("sto") == ["store"] and "--config" in offered("--conf")
    assert offered("-s", "host", "str", "su") == ["subjects"] and offered("store", "ve") == ["verify"]
    assert offered("s", "add", "S", "--storage", "") == ["file", "memory"]
    assert offered("kv", "get", "--rev") == ["--revision"] and offered("--context", "") == ["prod"]
    assert offered("-sl", "rel") == ["reload"]
    for shell, name in ("zsh", "_midge"), ("fish", "midge.fish"):
        assert p.run("completion", shell) == (ROOT / "cmake/package" / name).read_text()


def test_templates_and_short_options(p):
    p.serve(JETSTREAM + "\nmax_payload: 4096")
    p.run("s", "new", "S", "--subjects", "s")
    assert p.run("pub", "-JqHa:b", "s", "{{Time}} {{ Random 10 12 }} {{Random 0 0}}{{Cnt}} {{Request}} {{x}}") == ""
    assert re.fullmatch(r"1?\d:\d\d[AP]M \w{10,12} 1 {{Request}} {{x}}", p.run("str", "get", "S", 1, "--raw"))
    p.run("pub", "s", "{{Random 9 1}}", code=USAGE)
    assert "-x" in p.run("pub", "-Jx", "s", "m", code=USAGE)
    p.start("reply", "q", "<{{Request}}>")
    assert p.run("req", "q", "{{x}}") == "<{{x}}>\n" and p.run("req", "q", "") == "<>\n"
    p.run("kv", "add", "B")
    for command in ["pub", "s"], ["kv", "put", "B", "k"]:
        with open("/dev/zero", "rb") as endless:
            r = subprocess.run([MIDGE, *command], env=p.env, stdin=endless, capture_output=True)
        assert r.returncode == REFUSED and b"at most 4096" in r.stderr


def test_contexts(p):
    _, port = p.serve(ACCOUNTS)
    del p.env["NATS_URL"]
    assert "No contexts" in p.run("ctx", "ls")
    p.run("context", "add", "app", "-s", f"127.0.0.1:{port}", "--user", "app", "--password", "p", "--select")
    assert p.json("account", "info")["user"]["account"] == "APP"
    p.run("context", "copy", "app", "sys", "--user", "sys", "--description", "\x1b[2J")
    assert p.json("--context", "sys", "account", "info")["user"]["account"] == "SYS"
    p.env["NATS_URL"] = f"nats://127.0.0.1:{port}"
    assert b"NATS_URL overrides" in p.start("--context", "sys", "rtt", ready=False).communicate()[1]
    del p.env["NATS_URL"]
    file = p.dir / "nats/context/app.json"
    assert file.stat().st_mode & 0o777 == 0o600
    file.write_text(json.dumps({**json.loads(file.read_text()), "color_scheme": "red"}))
    p.run("context", "save", "app", "--description", "mine")
    assert p.json("context", "info") == {"url": f"127.0.0.1:{port}", "user": "app", "password": "p",
                                         "color_scheme": "red", "description": "mine"}
    assert re.search(r"Password: +\(hidden\)", p.run("context", "info"))
    assert re.search(r"^app +yes .*\nsys .*\\x1b", p.run("context", "ls"), re.M)
    p.run("context", "select", "sys")
    p.run("context", "previous")
    assert (p.dir / "nats/context.txt").read_text() == "app"
    (p.dir / "ca.pem").write_text("")
    p.run("context", "add", "tls", "--tlsca", "ca.pem", "-s", "tls://u:secret@127.0.0.1:1")
    assert p.json("context", "info", "tls")["ca"] == str(p.dir.resolve() / "ca.pem")
    assert "secret" not in p.run("context", "ls") + p.run("context", "info", "tls")
    p.run("context", "add", "../x", code=USAGE)
    p.run("context", "add", "x", "-s", "ws://127.0.0.1:1", code=USAGE)
    p.run("context", "select", "none", code=NOT_FOUND)
    file.write_text("{")  # A broken context must not keep its own repair from running.
    p.run("context", "rm", "app", code=USAGE)
    p.run("context", "rm", "app", "-f")
    assert [(c["name"], c["selected"]) for c in p.json("context", "ls")] == [("sys", False), ("tls", False)]
    p.run("context", "select", "sys")
    p.run("context", "unselect")
    p.run("context", "info", code=NOT_FOUND)


def test_reports(p):
    p.serve(ACCOUNTS)
    p.env.update(NATS_USER="app", NATS_PASSWORD="p")
    p.run("stream", "add", "A", "--subjects", "a.*")
    p.run("stream", "add", "B", "--subjects", "b")
    p.run("stream", "add", "M", "--mirror", "absent")
    p.run("c", "add", "B", "C")
    for subject in "a.x", "a.y", "a.y":
        p.run("pub", "-J", subject, "m")
    assert re.search(r"Account: +APP\n.*Storage: +\d+ B of 10.0 MiB\n.*Streams: +3 of 3\n", p.run("a", "info"), re.S)
    assert "JetStream: " in p.run("account", "info", "--user", "sys")
    assert re.search(r"^A +file +0 +3 .*\nB +file +1 +0 .*^M +mirror +absent", p.run("stream", "report"), re.M | re.S)
    assert [s["config"]["name"] for s in p.json("stream", "report", "--consumers")] == ["B", "A", "M"]
    assert re.search(r"^C ", p.run("con", "report", "B"), re.M)
    assert list(p.json("stream", "subjects", "A").items()) == [("a.y", 2), ("a.x", 1)]
    assert p.run("stream", "subjects", "A", "--names", "--sort", "name") == "a.x\na.y\n"
    assert re.search(r"MESSAGES\na.x +1\n$", p.run("stream", "subjects", "A", "a.x"))
    assert p.run("stream", "subjects", "B") == "No subjects\n"
    p.run("stream", "subjects", "none", code=NOT_FOUND)


def test_sub_reads_streams(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "S", "--subjects", "s.*")
    for n, subject in enumerate(("s.a", "s.b", "s.a", "s.b", "s.b"), 1):
        p.run("pub", "-J", subject, n)
    for options, expected in ((["--stream", "S"], "12345"), (["s.a", "--all"], "13"), (["s.*", "--last"], "5"),
                              (["--stream", "S", "--last-per-subject"], "35"), (["s.*", "--new"], ""),
                              (["s.b", "--start-sequence", 3], "45"), (["s.*", "--since", "1h"], "12345")):
        assert p.run("sub", *options, "-rT").replace("\n", "") == expected, options
    follower = p.start("sub", "--stream", "S", "--last", "--count", "2", ready=False)
    assert follower.stdout.readline().startswith(b"[#1] s.b, sequence 5 at ")
    p.run("pub", "-J", "s.c", "new")
    assert follower.stdout.read().endswith(b"new\n") and follower.wait() == 0
    assert "0 of 1" in p.run("sub", "s.z", "--all", "--count", 1, "--wait", "1ms", code=NO_REPLY)
    p.run("sub", "other", "--all", code=NOT_FOUND)
    p.run("sub", "s.a", "--all", "--new", code=USAGE)
    p.run("sub", code=USAGE)
    assert p.json("stream", "info", "S")["state"]["messages"] == 6


def test_revisions_of_keys(p):
    p.serve(JETSTREAM)
    p.run("kv", "add", "B", "--history", 5)
    assert "revision 1" in p.run("kv", "create", "B", "k", "one")
    assert "exists already" in p.run("kv", "create", "B", "k", "x", code=REFUSED)
    assert "revision 2" in p.run("kv", "update", "B", "k", "two\x1b", 1)
    assert "not changed" in p.run("kv", "update", "B", "k", "x", 1, code=REFUSED)
    p.run("kv", "del", "B", "k", "-f")
    assert "revision 4" in p.run("kv", "create", "B", "k", stdin=b"four")
    assert [(e["revision"], e["operation"], e["data"]) for e in p.json("kv", "history", "B", "k")] == \
        [(1, "PUT", "b25l"), (2, "PUT", "dHdvGw=="), (3, "DEL", ""), (4, "PUT", "Zm91cg==")]
    assert re.search(r"^2 +PUT +\S+ +two\\x1b$", p.run("kv", "history", "B", "k"), re.M)
    assert re.search(r"Values: +4\n +History: +5\n", p.run("kv", "status", "B"))
    p.run("kv", "purge", "B", "k", code=USAGE)
    p.run("kv", "purge", "B", "k", "-f")
    assert [e["operation"] for e in p.json("kv", "history", "B", "k")] == ["PURGE"]
    p.run("kv", "history", "B", "none", code=NOT_FOUND)
    p.run("kv", "status", "none", code=NOT_FOUND)


def test_top_events_and_rtt(p):
    _, port = p.serve(ACCOUNTS)
    p.env.update(NATS_USER="app", NATS_PASSWORD="p")
    logins = p.start("events", "--user", "sys", "--filter", "WATCHED", "--short", "--count", "1")
    advisories = p.start("events", "--filter", "stream_action", "--json", "--count", "1")
    detailed = p.start("events", "--filter", "stream_action", "--count", "1")
    client = Client(port, {"user": "app", "pass": "p", "name": "watched\x1b"})
    client.call("$JS.API.STREAM.CREATE.S", {"name": "S"})
    assert re.search(rb"client_connect .*client.name=watched\\x1b", logins.communicate()[0])
    assert json.loads(advisories.communicate()[0])["stream"] == "S"
    assert b"\n  action: create\n" in detailed.communicate()[0]
    own, whole = p.run("top", "-r", 2, "-d", "1ms"), p.run("top", "s", "-r", 1, "--sort", "subs", "--user", "sys")
    assert own.count("Server s: ") == own.count("watched\\x1b") == 2
    assert "watched\\x1b" in whole
    assert "watched\x1b" in [c.get("name") for c in json.loads(p.run("top", "-r", 1, "--json"))["connections"]]
    for _ in range(500):
        client.send("earlier", b"x")
    client.call("$JS.API.INFO", {})
    busy = p.start("pub", "now", "x", "--count", "400", "--sleep", "100ms", "--connection-name", "busy", ready=False)
    while "busy" not in p.run("top", "-r", 1):
        assert busy.poll() is None
    last = p.run("top", "-r", 2, "-d", "1s", "--sort", "msgs_from").split("Server s: ")[-1]
    assert last.index("busy") < last.index("watched")
    busy.kill()
    p.run("events", "--filter", "(", code=USAGE)
    [rtt] = p.json("rtt", 3)
    assert rtt["name"] == "s" and 0 < rtt["min_ns"] <= rtt["average_ns"] <= rtt["max_ns"]
    p.run("rtt", "-s", f"127.0.0.1:{p.port()},127.0.0.1:{port}", code=UNREACHABLE)


def test_in_a_cluster(p):
    if p.program != MIDGE and "--all" not in sys.argv:  # The Go server's elections take seconds.
        return
    routes, monitors = [p.port() for _ in range(3)], [p.port() for _ in range(3)]
    for i, route in enumerate(routes):
        p.serve(f"jetstream {{ store_dir: js{i} }}\nhttp: 127.0.0.1:{monitors[i]}\ncluster {{ name: c, listen: "
                f"127.0.0.1:{route}, routes: {json.dumps([f'nats://127.0.0.1:{r}' for r in routes])} }}", f"n{i}")
    for monitor in monitors:
        p.run("health", f"http://127.0.0.1:{monitor}", "--wait", "60s")
    file = b"streams { S { replicas: 3, consumers { C {} } } }\nobject_stores { B { replicas: 3 } }"
    assert "3 created" in p.run("apply", "-", stdin=file)
    assert "3 unchanged" in p.run("apply", "-", stdin=p.run("export").encode())
    data = bytes(range(256)) * 2000
    p.run("object", "put", "B", "--name", "f", stdin=data)
    assert p.run("object", "get", "B", "f", "-O", "-").encode("latin-1") == data
    assert re.search(r"^S .* n\d \(leader\), n\d.*^LEADER", p.run("stream", "report", "--leaders"), re.M | re.S)
    assert p.run("top", "n0", "-r", 1).startswith("Server n0: ")
    assert len(p.json("bench", "--replicas", 3, "--msgs", 20)[0]["results"]) == 8
    assert p.json("stream", "ls", "--all") == ["OBJ_B", "S"]
    for count, result in (1, "2 created"), (3, "2 updated"):
        file = f"streams {{ T {{ replicas: {count}, consumers {{ C {{ replicas: {count} }} }} }} }}"
        assert result in p.run("apply", "-", "--timeout", "30s", stdin=file.encode())


def test_password_hashes(p):
    hashed = p.run("server", "passwd", "--cost", 4, stdin="pä ss\r\n".encode()).strip()
    made = subprocess.run([MIDGE, "server", "passwd", "-gc4"], capture_output=True, text=True, check=True)
    p.serve(f'authorization {{ users: [{{user: a, password: "{hashed}"}}, '
            f'{{user: b, password: "{made.stdout.strip()}"}}] }}')
    p.run("rtt", "--user", "a", "--password", "pä ss")
    p.run("rtt", "--user", "b", "--password", made.stderr.split()[-1])
    p.run("rtt", "--user", "a", "--password", "other", code=UNREACHABLE)
    for wrong in b"", b"x" * 73, b"a\0b", b"a\nb":
        p.run("server", "passwd", stdin=wrong, code=USAGE)


if __name__ == "__main__":
    sys.exit(main(globals()))
