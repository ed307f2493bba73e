#!/usr/bin/env python3
"""test_commands_looking.py BUILD: a command that reads changes nothing. Also the commands that show or try things."""
import gzip
import json
import os
import pty
import re
import subprocess
import sys
import time

sys.dont_write_bytecode = True
from test_commands import MIDGE, NOT_FOUND, REFUSED, USAGE, Client, main  # noqa: E402

JETSTREAM = "jetstream { store_dir: js }"
ACCOUNTS = JETSTREAM + """
accounts { APP { jetstream: on, users: [{user: app, password: p},
                 {user: puller, password: p, permissions { publish { deny: "$JS.API.STREAM.MSG.GET.*" } }}] }
           SYS { users: [{user: sys, password: p}] } }
system_account: SYS"""


def state_of(client):
    """Returns what all streams hold, and where their durable consumers stand."""
    found = {}
    for stream in client.call("$JS.API.STREAM.LIST", {})["streams"]:
        name = stream["config"]["name"]
        found[name] = stream["config"], {k: v for k, v in stream["state"].items() if k != "consumer_count"}
        for c in client.call(f"$JS.API.CONSUMER.LIST.{name}", {})["consumers"]:
            if "durable_name" in c["config"]:
                found[name, c["name"]] = [c[k] for k in ("config", "delivered", "ack_floor", "num_pending")]
    return found


def orphan(p, name):
    """Leaves an interest stream with its messages, and without consumers."""
    p.run("stream", "backup", name, f"b/{name}", "--no-consumers")
    p.run("stream", "rm", name, "-f")
    p.run("stream", "restore", f"b/{name}")


def test_reading_changes_nothing(p):
    client = Client(p.serve(JETSTREAM)[1])
    kinds = {"L": ("limits", "*"), "I": ("interest", "*"), "ORPHANS": ("interest", "*"), "HALF": ("interest", "*"),
             "Q": ("workqueue", "*"), "QHALF": ("workqueue", "a"), "SEALED": ("limits", "*")}
    for name, (retention, wanted) in kinds.items():
        p.run("stream", "add", name, "--subjects", f"{name}.*", "--retention", retention)
        p.run("consumer", "add", name, "C", "--filter", f"{name}.{wanted}")
        for n, subject in enumerate("ababb", 1):
            client.request(f"{name}.{subject}", b"%d" % n)
    p.run("stream", "seal", "SEALED", "-f")
    p.run("apply", "-", stdin=b"buckets { B { retention: interest, consumers { C {} } } }\n"
                              b"object_stores { B { retention: interest, consumers { C {} } } }")
    p.run("kv", "put", "B", "k", "v")
    p.run("object", "put", "B", "--name", "o", stdin=b"data")
    for name in "ORPHANS", "HALF", "KV_B", "OBJ_B":
        orphan(p, name)
    p.run("consumer", "add", "HALF", "C", "--filter", "HALF.a")
    before = state_of(client)
    if p.program == MIDGE:
        assert [before[name][1]["messages"] for name in kinds] == [5] * len(kinds)
    for name in kinds:
        if before[name][1]["messages"] < 5:  # The Go server removes some by itself.
            continue
        for options, expected in ((["--all"], "12345"), ([f"{name}.a"], "13"), (["--last"], "5"), (["--new"], ""),
                                  (["--last-per-subject"], "35"), (["--start-sequence", 4], "45"),
                                  (["--since", "1h"], "12345")):
            assert p.run("sub", "--stream", name, *options, "-rT").replace("\n", "") == expected, (name, options)
        assert p.run("sub", "--stream", name, "-r", "--count", 1) == "1\n"
        assert p.run("sub", "--stream", name, "-r", "--last", "--wait", "1ms") == "5\n"
        for command in (["view"], ["get", 1], ["info"], ["subjects"], ["backup", f"copy/{name}"],
                        ["edit", "--max-msgs", 1, "--dry-run"]):
            p.run("stream", command[0], name, *command[1:])
        p.run("consumer", "ls", name)
        assert state_of(client) == before, name
    (p.dir / "f").write_text(p.run("export"))
    for command in ("stream ls", "stream report", "consumer info Q C", "kv ls", "kv ls B", "kv get B k", "kv info B",
                    "kv history B k", "kv watch B --count 1", "object ls B", "object info B o", "object get B o -O -",
                    "object watch B --count 1", "account info", "account backup all", "apply f --check", "health"):
        p.run(*command.split())
        assert state_of(client) == before, command


def test_a_reader_follows_queues(p):
    client = Client(p.serve(JETSTREAM)[1])
    for name, retention in ("Q", "workqueue"), ("I", "interest"):
        p.run("stream", "add", name, "--retention", retention)
        p.run("consumer", "add", name, "C")
        client.request(name, b"old")
        orphan(p, name)
        reader = p.start("sub", "--stream", name, "-r", "--count", "2", ready=False)
        assert reader.stdout.readline() == b"old\n"
        if name == "I":  # Once nothing can be lost, a consumer takes over, and so sees what the stream does not keep.
            p.run("stream", "purge", name, "-f")
            while p.json("consumer", "ls", name) == []:
                time.sleep(0.05)
        client.request(name, b"new")
        assert reader.stdout.readline() == b"new\n" and reader.wait() == 0


def test_a_reader_of_replicated_streams(p):
    if p.program != MIDGE and "--all" not in sys.argv:  # The Go server's elections take seconds.
        return
    routes, monitor = [p.port() for _ in range(2)], p.port()
    for i in range(2):
        p.serve(f"jetstream {{ store_dir: n{i} }}\ncluster {{ name: c, listen: 127.0.0.1:{routes[i]}, routes: "
                f"[nats://127.0.0.1:{routes[1 - i]}] }}" + f"\nhttp: 127.0.0.1:{monitor}" * i, f"n{i}")
    p.run("health", f"http://127.0.0.1:{monitor}", "--wait", "60s")
    for name, replicas in ("interest", 2), ("limits", 1):
        p.run("stream", "add", name, "--retention", name, "--replicas", 2)
        p.run("consumer", "add", name, "C")
        p.run("pub", "-J", name, "m")
        assert p.run("sub", "--stream", name, "-rT") == "m\n"
        assert p.json("stream", "info", name)["state"]["messages"] == 1
        before = set(p.json("consumer", "ls", name))
        assert p.start("sub", "--stream", name, "-r", ready=False).stdout.readline() == b"m\n"
        reader, = set(p.json("consumer", "ls", name)) - before
        assert 1 + len(p.json("consumer", "info", name, reader)["cluster"].get("replicas", [])) == replicas


def test_a_reader_without_gets(p):
    p.serve(ACCOUNTS)
    p.env.update(NATS_USER="app", NATS_PASSWORD="p")
    p.run("stream", "add", "I", "--retention", "interest")
    p.run("consumer", "add", "I", "C")
    p.run("pub", "-J", "I", "m")
    assert p.run("sub", "--stream", "I", "-rT", "--user", "puller") == "m\n"
    orphan(p, "I")
    assert "MSG.GET.I" in p.run("sub", "--stream", "I", "-rT", "--user", "puller", code=REFUSED)
    p.run("consumer", "add", "I", "LATE", "--deliver", "new")
    assert "MSG.GET.I" in p.run("sub", "--stream", "I", "-rT", "--user", "puller", code=REFUSED)
    assert p.json("stream", "info", "I")["state"]["messages"] == 1


def test_translate(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "S", "--subjects", "s.*")
    p.run("consumer", "add", "S", "C")
    subject, text = "s.$(touch${IFS}hit)'\"", os.urandom(200000).hex()
    p.run("pub", "-J", subject, stdin=gzip.compress(text.encode()))
    for command in ["stream", "view", "S"], ["stream", "get", "S", 1], ["sub", "--stream", "S", "-T"]:
        assert p.run(*command, "--raw", "--translate", "gzip -d").strip() == text
    script = """printf '%s|' {{Subject}} '{{Subject}}' "{{Subject}}" """
    assert p.run("stream", "get", "S", 1, "--raw", "--translate", script) == f"{subject}|" * 3
    assert not (p.dir / "hit").exists()
    failed = p.start("consumer", "next", "S", "C", "--translate", "false", ready=False)
    assert b"not acknowledged" in failed.communicate()[1] and failed.returncode == REFUSED
    p.run("kv", "add", "B")
    p.run("kv", "put", "B", "k", "abc")
    assert p.run("kv", "get", "B", "k", "--raw", "--translate", "tr a-z A-Z") == "ABC"
    p.run("kv", "get", "B", "k", "--translate", "false", code=REFUSED)


def test_buckets_are_edited_reverted_and_compacted(p):
    p.serve(JETSTREAM)
    p.run("kv", "add", "B", "--history", 5, "--marker-ttl", "1m", "--storage", "f")
    for key, value in ("a", "1"), ("a", "2"), ("gone", "3"):
        p.run("kv", "put", "B", key, value)
    p.run("kv", "revert", "B", "a", 1, code=USAGE)
    p.run("kv", "revert", "B", "a", 3, "-f", code=NOT_FOUND)
    assert "revision 4" in p.run("kv", "revert", "B", "a", 1, "-f") and p.run("kv", "get", "B", "a", "-r") == "1"
    p.run("kv", "del", "B", "gone", "-f")
    p.run("kv", "compact", "B", code=USAGE)
    p.run("kv", "compact", "B", "-f")
    assert [e["operation"] for e in p.json("kv", "history", "B", "gone")] == ["DEL"]
    p.run("kv", "compact", "B", "-f", "--older-than", "0s")
    assert p.json("stream", "subjects", "KV_B") == {"$KV.B.a": 3}
    assert "at least 2 of its 3" in p.run("kv", "edit", "B", "--history", 1, code=USAGE)
    p.run("kv", "edit", "B", "--history", 9, "--description", "d")
    assert re.search(r"Description: +d\n.*History: +9", p.run("kv", "info", "B"), re.S)
    p.run("kv", "create", "B", "brief", "x", "--ttl", "1d")
    assert "Nats-TTL: 24h" in p.run("stream", "get", "KV_B", "--last-for", "$KV.B.brief")
    first = p.json("kv", "get", "B", "brief")["seq"]
    for change, ttl in (["put", "B", "brief", "y", "--ttl", "2d"], "48h"), (["del", "B", "brief", "-f"], "24h"):
        p.run("kv", *change)
        p.run("kv", "revert", "B", "brief", first, "-f")
        assert f"Nats-TTL: {ttl}" in p.run("stream", "get", "KV_B", "--last-for", "$KV.B.brief")


def test_infos_show_optional_settings(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "S", "--republish-source", "S", "--republish-destination", "r", "--deny-purge")
    p.run("consumer", "add", "S", "C", "--backoff", "1s,7m", "--inactive-threshold", "9h")
    assert re.search(r"Republish: +S to r\n +Options: +deny_purge\n", p.run("stream", "info", "S"))
    assert re.search(r"Backoff: +1s, 7m\w*\n +Inactive threshold: +9h", p.run("consumer", "info", "S", "C"))


def test_an_edit_without_a_change_prints_json(p):
    p.serve(JETSTREAM)
    for words in ("stream", "S"), ("consumer", "S", "C"):
        p.run(words[0], "add", *words[1:], "--description", "d")
        assert p.json(words[0], "edit", *words[1:], "--description", "d")["config"]["description"] == "d"


def test_the_list_of_consumers_names_their_problems(p):
    if p.program != MIDGE:
        return
    p.serve(JETSTREAM)
    p.run("stream", "add", "S")
    p.run("stream", "add", "DEAD")
    p.run("consumer", "add", "S", "C", "--order-by", "subject", "--dead-letter", "DEAD", "--stop-key", "true")
    p.run("pub", "-J", "S", "job")
    assert p.run("consumer", "ls", "S").endswith(" active\n")
    p.run("consumer", "next", "S", "C", "--term")
    while "midge_problems" not in p.json("consumer", "info", "S", "C"):
        time.sleep(0.05)
    assert p.run("consumer", "ls", "S").endswith(" key_stopped\n")


def test_streams_are_copied_and_sealed(p):
    p.serve(JETSTREAM + "\nmax_payload: -1" * (p.program != MIDGE))
    p.run("stream", "add", "S", "--subjects", "s.*", "--max-msgs", 7, "--allow-fast", "--subject-del-markers-ttl", "1m",
          "--republish-source", "s.>", "--republish-destination", "r.>", "--republish-headers")
    p.run("pub", "-J", "s.{{Count}}", "m", "--count", 2)
    assert p.json("stream", "subjects", "S") == {"s.1": 1, "s.2": 1}
    assert "--subjects" in p.run("stream", "copy", "S", "T", code=USAGE)
    p.run("stream", "add", "A", "--persist-mode", "async", "--max-msgs", 7)
    copy = p.json("stream", "copy", "A", "B", "--subjects", "b")["config"]
    assert (copy["max_msgs"], copy["persist_mode"], copy["subjects"]) == (7, "async", ["b"])
    p.run("stream", "seal", "B", code=USAGE)
    assert p.json("stream", "seal", "B", "-f")["config"]["sealed"]
    p.run("object", "add", "O")
    p.run("object", "put", "O", "--name", "o", stdin=b"x" * 300000)
    assert p.json("object", "info", "O", "o")["chunks"] == 3
    assert p.run("completion", "next", "--", "stream", "info").split()[-4:] == ["A", "B", "OBJ_O", "S"]
    assert p.run("completion", "next", "--", "object", "ls").split()[-2:] == ["-", "O"]
    assert p.run("completion", "next", "--", "--context", "x", "stream", "info").split()[-1] == "-"


def test_servers_are_listed(p):
    port = p.serve(ACCOUNTS)[1]
    client = Client(port, {"user": "app", "pass": "p", "name": "shop"})
    client.call("$JS.API.INFO", {})
    p.env.update(NATS_USER="sys", NATS_PASSWORD="p")
    assert re.search(r"^s +- +2\.\S+ +yes +2 ", p.run("server", "ls"), re.M)
    assert [c["name"] for c in p.json("server", "report", "connections", "--account", "APP")] == ["shop"]
    assert re.search(r"^APP +s +1 ", p.run("server", "report", "accounts"), re.M)
    assert re.search(r"^s ", p.run("server", "report", "jetstream"), re.M)
    assert "system account" in p.run("server", "ls", "--user", "app", code=REFUSED)
    assert p.run("server", "mapping", "a.*.*", "b.{{wildcard(2)}}.$1", "a.x.y") == "b.y.x\n"
    assert p.run("server", "mapping", "a.>", "b.>", stdin=b"a.1\na.2.3\n") == "b.1\nb.2.3\n"
    assert "does not match" in p.run("server", "mapping", "a.*", "b.$1", "c", code=REFUSED)
    p.run("server", "mapping", "a.*", "b.$2", "a.x", code=USAGE)
    master, terminal = pty.openpty()
    top = subprocess.Popen(["setsid", "-cw", MIDGE, "top"], env=p.env, stdin=terminal, stdout=terminal)
    assert os.read(master, 1)
    os.write(master, b"q")
    assert top.wait(60) == 0
    os.close(master)
    os.close(terminal)
    events = p.start("events", "--user", "app", "--filter", "api_audit", "--count", "1")
    client.call("$JS.API.STREAM.CREATE.S", {"name": "S"})
    assert events.communicate()[0].count(b"\n") == 1 and json.loads(p.run("server", "ls", "--json"))


if __name__ == "__main__":
    sys.exit(main(globals()))
