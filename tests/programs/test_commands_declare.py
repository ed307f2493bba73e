#!/usr/bin/env python3
"""test_commands_declare.py BUILD: midge export and midge apply. With --all it tries 40 seeds instead of 2."""
import difflib
import json
import os
import pty
import random
import re
import select
import socket
import subprocess
import sys

sys.dont_write_bytecode = True
from test_commands import MIDGE, REFUSED, USAGE, Client, main  # noqa: E402

JETSTREAM = "jetstream { store_dir: js }"
SECOND = 10**9
FILE = """WEEK: "7d"
streams {
  COPY { mirror: ORDERS }
  ALL { sources: [COPY, { name: ORDERS, filter_subject: "orders.eu" }] }
  ORDERS {
    subjects: ["orders.*", "returns"]
    max_age: $WEEK
    max_bytes: 10MB
    metadata { owner: shop, version: 2 }
    consumers {
      worker { filter_subject: "orders.eu", max_deliver: 5, backoff: ["1s", "120m"] }
    }
  }
}
buckets { config { history: 5, ttl: "1h", max_value_size: "1.5KB" } }
object_stores { files { } }
"""


def write(p, text):
    (p.dir / "f.conf").write_bytes(text if isinstance(text, bytes) else text.encode())
    return "f.conf"


def apply(p, text, *options, code=0):
    return p.run("apply", write(p, text), *options, code=code)


def config(p, stream):
    return p.json("stream", "info", stream)["config"]


def test_a_file_is_applied_once(p):
    p.serve(JETSTREAM)
    assert apply(p, FILE, "--dry-run").endswith("6 to create, 0 to update, 0 unchanged\n")
    assert p.json("stream", "ls", "--all") == []
    done = apply(p, FILE)
    assert done.index("stream ORDERS") < done.index("worker") < done.index("stream COPY") < done.index("stream ALL")
    assert apply(p, FILE) == "0 created, 0 updated, 6 unchanged\n"
    orders, bucket = config(p, "ORDERS"), config(p, "KV_config")
    assert (orders["max_age"], orders["max_bytes"]) == (7 * 86400 * SECOND, 10 << 20)
    assert (bucket["max_msgs_per_subject"], bucket["max_age"], bucket["max_msg_size"]) == (5, 3600 * SECOND, 1536)
    worker = p.json("consumer", "info", "ORDERS", "worker")["config"]
    assert (worker["ack_policy"], worker["backoff"]) == ("explicit", [SECOND, 7200 * SECOND])
    p.run("kv", "put", "config", "k", "v")
    p.run("object", "put", "files", "--name", "o", stdin=b"data")
    exported = p.run("export")
    assert '    max_age: "7d"\n' in exported and "history: 5" in exported and "max_msgs:" not in exported


def test_a_bucket_has_the_keys_of_its_sources(p):
    p.serve(JETSTREAM)
    text = "buckets { eu { }, all { sources: [KV_eu] } }"
    apply(p, text)
    p.run("kv", "put", "eu", "k", "v")
    while p.json("stream", "info", "KV_all")["state"]["messages"] == 0:
        pass
    assert p.run("kv", "get", "all", "k", "--raw").strip() == "v"
    assert "2 unchanged" in apply(p, text) and "2 unchanged" in apply(p, p.run("export"))


def test_a_dry_run_fails_where_the_edit_would(p):
    p.serve(JETSTREAM)
    apply(p, "streams { S { subjects: [s], consumers { c { } } } }")
    for command, change in ((["stream", "edit", "S"], {"storage": "memory"}),
                            (["consumer", "edit", "S", "c"], {"deliver_policy": "new"})):
        current = p.json(command[0], "info", *command[2:])["config"]
        (p.dir / "c.json").write_text(json.dumps(current | change))
        for options in (["--dry-run"], ["-f"]):
            assert "can not" in p.run(*command, "--config", "c.json", *options, code=1)
        p.run(*command, "--description", "new", "--dry-run")


def test_spellings_mean_the_same(p):
    p.serve(JETSTREAM)
    apply(p, FILE)
    commented = "// head\n" + FILE.replace("\n", " # 120m, \"note\"\n")
    as_json = p.json("export")
    (p.dir / "part.conf").write_text(FILE)
    for text in (FILE.replace("\n", "\r\n"), "\ufeff" + FILE, commented, "\ufeff" + commented.replace("\n", "\r\n"),
                 FILE.encode("utf-16"), FILE.replace('"orders.*", "returns"', '"returns", "orders.*"'),
                 FILE.replace('"1h"', str(3600 * SECOND)), "include part.conf", json.dumps(as_json),
                 "\ufeff\r\n" + json.dumps(as_json, indent=1).replace("\n", "\r\n").replace("*", "\\u002a")):
        assert apply(p, text) == "0 created, 0 updated, 6 unchanged\n", text
    assert "6 unchanged" in p.run("apply", "-", stdin=FILE.encode())
    assert "1 unchanged" in apply(p, json.dumps({"streams": [{**config(p, "ORDERS"), "placement": None}]}))


def test_omissions_keep_and_losses_need_force(p):
    p.serve(JETSTREAM)
    apply(p, FILE)
    p.run("pub", "-J", "returns", "x", "--count", 3)
    text = 'streams { ORDERS { description: "d", metadata { team: a }, consumers { worker { max_deliver: 6 } } } }'
    assert 'Would update stream ORDERS\n    description: unset -> "d"\n    metadata.team: unset -> "a"\nWould' \
        in apply(p, text, "--dry-run")
    assert [json.loads(line)["changes"] for line in apply(p, text, "--json").splitlines()][1] == \
        [{"field": "max_deliver", "from": 5, "to": 6}]
    orders = config(p, "ORDERS")
    assert orders["max_bytes"] == 10 << 20 and {"owner", "version", "team"} <= set(orders["metadata"])
    assert len(p.json("stream", "ls", "--all")) == 5
    for risky in 'max_msgs: 1', 'max_age: "1m"', "retention: interest", "sealed: true", \
                 'consumers { worker { inactive_threshold: "1h" } }':
        assert "--force" in apply(p, f"streams {{ NEW {{}}, ORDERS {{ {risky} }} }}", code=USAGE)
    apply(p, "buckets { small { max_bucket_size: 1MB } }")
    assert "--force" in apply(p, "buckets { small { discard: old } }", code=USAGE)
    assert "NEW" not in p.json("stream", "ls") and config(p, "ORDERS") == orders
    assert "may remove messages" in apply(p, "streams { ORDERS { max_msgs: 1 } }", "--dry-run")
    apply(p, 'streams { ORDERS { max_msgs: 1, max_age: "1m" } }', "--force")
    assert p.json("stream", "info", "ORDERS")["state"]["messages"] == 1
    apply(p, 'streams { RETURNS { subjects: returns }, ORDERS { subjects: "orders.*" }, COPY { mirror {} } }')
    assert config(p, "RETURNS")["subjects"] == ["returns"] and "mirror" not in config(p, "COPY")


def dry_run_notes(p):
    run = p.start("apply", p.dir / "f.conf", "--dry-run", ready=False)
    return run.communicate()[1].decode("latin-1")


def test_a_dry_run_names_edits_of_omitted_fields(p):
    p.serve(JETSTREAM)
    apply(p, FILE)
    assert dry_run_notes(p) == ""
    p.run("stream", "edit", "ORDERS", "--max-msgs", 7, "--force")
    assert re.fullmatch(r".*stream ORDERS keeps what the file omits: max_msgs is 7, and stays so\n", dry_run_notes(p))


def test_mistakes_are_named_and_change_nothing(p):
    p.serve(JETSTREAM)
    apply(p, FILE)
    before = p.run("export")
    for stream, line, text in (
            ("ORDERS", "max_agee: 0", "did you mean max_age"), ("ORDERS", "max_age: 120m", "in quotes"),
            ("ORDERS", "max_age: 2h", "in quotes"), ("ORDERS", "max_age: 3600", "in quotes"),
            ("ORDERS", 'max_age: "soon"', "duration"), ("ORDERS", "storage: memory", "storage type"),
            ("ORDERS", "storage: disk", "cannot be"), ("ORDERS", "first_seq: 9", "first_seq"),
            ("ORDERS", "max_msgs: many", "number"), ("ORDERS", "metadata { k: 5m }", "in quotes"),
            ("ORDERS", "replicas: 3", "needs a cluster"), ("ORDERS", "name: OTHER", "name"),
            ("ORDERS", "placement { clutser: a }", "did you mean cluster"),
            ("ORDERS", "consumers { worker { ack_policy: all } }", "can not be updated"),
            ("ORDERS", "consumers { new { backoff: [1m] } }", "in quotes"),
            ("ORDERS", 'consumers { "a.b" {} }', "not a valid name"),
            ("X", 'subjects: "orders.us"', "overlaps with stream ORDERS"), ("X", "replicas: 9", "maximum replicas"),
            ("COPY", "mirror: NEW", "mirror"), ("ORDERS", "sources: ALL", "cycle")):
        error = apply(p, f'streams {{\n NEW {{}}\n {stream} {{\n description: "d"\n {line}\n }}\n}}', "-f", code=USAGE)
        assert "f.conf:5: " in error and text in error and "nothing was changed" in error, (line, error)
    assert "f.conf:3: " in apply(p, '{"streams": {"NEW": {},\n"X": {\n"subject": "x"}}}', code=USAGE)
    assert "did you mean streams" in apply(p, "stream { X {} }", code=USAGE)
    assert "twice" in apply(p, "streams { KV_b {} }\nbuckets { b {} }", code=USAGE)
    assert "twice" in apply(p, "streams { X {} }\nstreams { Y {} }", code=USAGE)
    assert "f.conf:3: " in apply(p, "streams {\nX {}\nX { max_msgs: 1 }\n}", code=USAGE)
    apply(p, "streams { X {", code=USAGE)
    assert "empty" in apply(p, "", code=USAGE)
    assert "swap" in apply(p, 'streams { ORDERS { subjects: "$KV.config.>" } }\n'
                           "buckets { config { subjects: returns } }",
                           code=USAGE)
    assert p.run("export") == before


def one_stream(name, fields, **consumers):
    blocks = "\n".join(f"{c} {{ {body} }}" for c, body in consumers.items())
    return f'streams {{ {name} {{ subjects: "{name}.*"\n{fields}\nconsumers {{\n{blocks}\n}} }} }}'


def only(subject):
    return f'filter_subject: "{subject}"'


def test_an_inherited_expiry_needs_force(p):
    p.serve(JETSTREAM)
    apply(p, one_stream("S", "", c="max_deliver: 5"))
    limits = 'consumer_limits { inactive_threshold: "1h" }'
    assert apply(p, one_stream("S", limits, c="max_deliver: 5"), "--dry-run").endswith("1 to update, 1 unchanged\n")
    changed = one_stream("S", limits, c="max_deliver: 6")
    assert 'inactive_threshold: unset -> "1h"' in apply(p, changed, "--dry-run")
    assert "--force" in apply(p, changed, code=USAGE)
    apply(p, changed, "-f")
    assert "2 unchanged" in apply(p, changed)


def test_no_step_removes_what_the_end_state_keeps(p):
    p.serve(JETSTREAM)
    interest = "retention: interest"
    for name, (fields, before), after in (
            ("A", ("", {}), {"c": ""}), ("B", ("", {"c": only("B.a")}), {"c": only("B.*")}),
            ("C", (interest, {"c": ""}), {"c": only("C.a"), "d": only("C.b")}),
            ("D", (interest, {"c": only("D.a"), "d": only("D.b")}), {"c": only("D.b"), "d": only("D.a")})):
        apply(p, one_stream(name, fields, **before))
        for subject in "ab":
            p.run("pub", "-J", f"{name}.{subject}", "x", "--count", 3)
        text = one_stream(name, interest + ', description: "d"', **after)
        apply(p, text, "-f")
        assert p.json("stream", "info", name)["state"]["messages"] == 6, name
        assert apply(p, text).startswith("0 created, 0 updated"), name


def apply_while_publishing(p, port, text, subject):
    """Publishes before each request of an apply, which goes through a relay. Returns the number of acks."""
    (p.dir / "f.conf").write_text(text)
    publisher, acks = Client(port), 0
    with socket.create_server(("127.0.0.1", 0)) as relay:
        run = p.start("apply", "f.conf", "-s", f"127.0.0.1:{relay.getsockname()[1]}", ready=False)
        with relay.accept()[0] as near, socket.create_connection(("127.0.0.1", port)) as far:
            while data := (ready := select.select([near, far], [], [])[0][0]).recv(65536):
                if ready is near and b"PUB $JS.API." in data and \
                        publisher.call("$JS.API.STREAM.NAMES", {"subject": subject})["streams"]:
                    acks += "seq" in publisher.call(subject, "x")
                (far if ready is near else near).sendall(data)
    assert run.wait() == 0, run.communicate()
    return acks


def test_an_interest_stream_takes_messages_only_after_its_consumers_exist(p):
    port = p.serve(JETSTREAM)[1]

    def stream(name, subjects, consumers):
        return f"{name} {{ subjects: {subjects}, retention: interest, consumers {{ {consumers} }} }}"

    def stored():
        return sum(p.json("stream", "info", name)["state"]["messages"] for name in p.json("stream", "ls"))

    old = stream("OLD", "[a]", "w {}")
    apply(p, f"streams {{ {stream('OLD', '[a, b]', 'w {}')} }}")
    for subject, streams in (
            ("b", old + "\n" + stream("NEW", "[b]", "w { filter_subject: b, deliver_policy: new }")),
            ("c", stream("NEW", "[b, c]", "v { filter_subject: c }")),
            ("d", stream("NEW", "[b, c, d]", "v { filter_subjects: [c, d] }"))):
        before, text = stored(), f"streams {{ {streams}\nLAST_{subject} {{}} }}"
        acks = apply_while_publishing(p, port, text, subject)
        assert stored() - before == acks > 0, subject
        assert apply(p, text).startswith("0 created, 0 updated"), subject


def test_an_interest_stream_keeps_what_it_copies_at_first(p):
    p.serve(JETSTREAM)
    apply(p, "streams { O {} }")
    p.run("pub", "-J", "O", "x", "--count", 3)
    for name, origin in ("M", "mirror: O"), ("S", "sources: [O]"):
        text = f"streams {{ {name} {{ {origin}, retention: interest, consumers {{ a {{}}, b {{}} }} }} }}"
        assert apply(p, text, "--dry-run").endswith("3 to create, 0 to update, 0 unchanged\n")
        assert [json.loads(line)["action"] for line in apply(p, text, "--json").splitlines()] == \
            ["prepare", "create", "create", "create"]
        for consumer in "ab":
            assert p.run("consumer", "next", name, consumer, "--count", 3, "--raw") == "x\n" * 3
        assert config(p, name)["retention"] == "interest" and "3 unchanged" in apply(p, text)


def test_a_repeat_completes_a_prepared_stream(p):
    for name, fields, subjects in ("A", "subjects: [a]", ["a"]), ("B", "", ["B"]), ("C", "sources: [A]", None):
        text = f"streams {{ {name} {{ retention: interest\n{fields}\nconsumers {{ c {{ WRONG }} }} }} }}"
        (p.dir / "f.conf").write_text(text.replace("WRONG", "max_batch: 9"))
        limited = p.serve("jetstream { store_dir: %s, limits { max_request_batch: 5 } }" % name, name=name)[0]
        run = p.start("apply", "f.conf", ready=False)
        assert (run.communicate()[0], run.returncode) == (f"Prepared stream {name}\n".encode(), REFUSED)
        apply(p, text.replace("WRONG", "max_batch: 5"))
        assert config(p, name).get("subjects") == subjects
        limited.kill()


def test_consumers_and_their_stream_change_together(p):
    p.serve(JETSTREAM)
    apply(p, one_stream("S", "", c=""))
    for limit, own in (50, "max_ack_pending: 50"), (90, "max_ack_pending: 90"):
        fields = f"consumer_limits {{ max_ack_pending: {limit} }}"
        apply(p, one_stream("S", fields, c=own, new=""))
        assert "3 unchanged" in apply(p, one_stream("S", fields, c=own, new=""))
    queue = "retention: workqueue"
    apply(p, one_stream("Q", queue, c=""))
    apply(p, one_stream("Q", queue, a=only("Q.a"), c=only("Q.c")))
    before = p.run("export")
    for text, error in (
            (one_stream("Q", queue, a=only("Q.c"), c=only("Q.a")), "swap"), (one_stream("Q", queue, d=""), "overlap"),
            (one_stream("N", queue, a="", b=only("N.b")), "overlap"),
            (one_stream("N", queue, a="ack_policy: all"), "ack"),
            (one_stream("N", queue, a="deliver_policy: new"), "deliver"),
            (one_stream("N", "max_consumers: 1", a="", b=""), "max_consumers"),
            (one_stream("S", "consumer_limits { max_ack_pending: 10 }"), "higher max_ack_pending")):
        assert error in apply(p, text, "-f", code=USAGE), text
    assert p.run("export") == before


def settings(p, *item):
    metadata = p.json(item[0], "info", *item[1:])["config"].get("metadata", {})
    return {key[len("midge."):]: value for key, value in metadata.items() if key.startswith("midge.")}


def metadata(**keys):
    return "metadata { %s }" % ", ".join(f'"midge.{key}": "{value}"' for key, value in keys.items())


def test_consumers_follow_the_settings_of_their_stream(p):
    if p.program != MIDGE:
        return
    p.serve(JETSTREAM)
    consumers = {"plain": "", "pinned": metadata(pin="true"), "own": metadata(dead_letter="own"),
                 "auto": metadata(expire_after="auto"), "other": "ack_policy: all"}
    for n, keys in enumerate((
            {}, {"dead_letter": "dead"}, {"dead_letter": "failed", "order_by": "subject", "expire_after": "1h"},
            {"dead_letter": "failed", "order_by": "token:2", "expire_after": "2h", "stop_key": "true",
             "look_ahead": 9, "max_pending_per_key": 2})):
        text = one_stream("S", metadata(**keys), **consumers)
        if n == 3:  # An interrupted apply has changed only the stream.
            apply(p, one_stream("S", metadata(**keys)))
        assert p.start("apply", "--check", write(p, text), ready=False).wait() == 6
        apply(p, text, "-f")
        assert "6 unchanged" in apply(p, text, "--check") and dry_run_notes(p) == ""
        apply(p, one_stream(f"FRESH{n}", metadata(**keys), **consumers))
        assert "6 unchanged" in apply(p, one_stream(f"FRESH{n}", metadata(**keys), **consumers), "--check")
        for name in consumers:
            fresh = settings(p, "consumer", f"FRESH{n}", name)
            if name == "own" and keys:  # The server pins a new value that differs from the stream's.
                assert fresh.pop("pin") == "true"
            assert settings(p, "consumer", "S", name) == fresh, (keys, name)
    apply(p, one_stream("S", metadata(dead_letter="last", consumers="pinned"), plain="", pinned=""))
    assert [settings(p, "consumer", "S", name)["dead_letter"] for name in ("plain", "pinned")] == ["failed", "last"]
    assert "S > plain keeps its midge.dead_letter, although" in dry_run_notes(p)


def test_a_dead_letter_subject_on_a_stream_reaches_its_consumers(p):
    if p.program != MIDGE:
        return
    client, plain = Client(p.serve(JETSTREAM)[1]), {"metadata": {"midge.dead_letter": "dead"}}
    flag = ["--metadata", "midge.dead_letter=dead"]
    apply(p, one_stream("FILE", metadata(dead_letter="dead")))
    p.run("stream", "add", "FLAG", *flag)
    p.run("stream", "add", "JSON", "--config", "-", stdin=json.dumps(plain).encode())
    p.run("stream", "add", "EDIT")
    p.run("stream", "edit", "EDIT", *flag)
    for name in "FILE", "FLAG", "JSON", "EDIT":
        p.run("consumer", "add", name, "c")
        assert settings(p, "consumer", name, "c") == {"dead_letter": "dead"}, name
    client.call("$JS.API.STREAM.CREATE.OLD", {"name": "OLD", **plain})
    p.run("stream", "add", "OLD", *flag)
    apply(p, one_stream("OLD", metadata(dead_letter="dead")))
    assert settings(p, "stream", "OLD") == {"dead_letter": "dead"}


def test_a_change_that_orphans_dead_letters_is_warned_of(p):
    if p.program != MIDGE:
        return

    def warns(*args):
        done = subprocess.run([MIDGE, *args], cwd=p.dir, env=p.env, capture_output=True, text=True, check=True)
        return "the dead-letter subject of consumer JOBS > c" in done.stderr

    def file_warns(text):
        (p.dir / "dead.conf").write_text("streams {%s}" % text)
        return warns("apply", "dead.conf", "--dry-run")
    p.serve(JETSTREAM)
    p.run("stream", "add", "DEAD", "--subjects", "dead.>,other")
    p.run("stream", "add", "JOBS")
    p.run("consumer", "add", "JOBS", "c", "--dead-letter", "dead.mail")
    moved = 'DEAD {subjects: ["failed.>"]}'
    assert file_warns(moved) and warns("stream", "edit", "DEAD", "--subjects", "failed.>", "--dry-run")
    assert not file_warns('DEAD {subjects: ["dead.*"]}') and not file_warns(moved + ', NEW {subjects: ["dead.>"]}')
    assert not file_warns(moved + ', JOBS {consumers {c {metadata {"midge.dead_letter": "failed.mail"}}}}')


def test_the_go_server_gets_no_setting_that_it_would_ignore(p):
    if p.program == MIDGE:
        return
    client = Client(p.serve(JETSTREAM)[1])
    text = one_stream("S", metadata(dead_letter="dead"), c="")
    assert "f.conf:2: stream S: the setting midge.dead_letter needs a midge" in apply(p, text, code=USAGE)
    assert "needs a midge" in p.run("stream", "add", "S", "--metadata", "midge.order_by=subject", code=REFUSED)
    client.call("$JS.API.STREAM.CREATE.S", {"name": "S", "metadata": {"midge.dead_letter": "dead"}})
    apply(p, text)
    assert "2 unchanged" in apply(p, text)


def test_a_user_who_may_not_list_streams_applies_a_file(p):
    lists = 'publish { allow: "$JS.API.>", deny: [%s] }'
    users = {"plain": lists % '"$JS.API.STREAM.LIST"', "blind": lists % '"$JS.API.STREAM.LIST", "$JS.API.STREAM.NAMES"'}
    if p.program == MIDGE:
        users["granted"] = 'manage_stream: granted, manage_bucket: granted, subscribe: "granted.>", inbox: _INBOX_g'
    p.serve(JETSTREAM + "\nauthorization { users: [{ user: admin, password: p }\n%s] }" % "\n".join(
        f"{{ user: {user}, password: p, permissions {{ {rights} }} }}" for user, rights in users.items()))
    for user in users:
        p.env.update(NATS_USER="admin", NATS_PASSWORD="p")
        p.run("stream", "add", f"OTHER_{user}", "--subjects", f"{user}.taken.a")
        p.env["NATS_USER"] = user
        text = one_stream(user, "retention: interest", c="") + f"\nbuckets {{ {user} {{}} }}"
        assert apply(p, text).endswith("3 created, 0 updated, 0 unchanged\n")
        assert "3 unchanged" in apply(p, text, "--check") and "may not list streams" in dry_run_notes(p)
        write(p, text.replace(".*", ".>"))
        expected = "cannot check whether another" if user == "blind" else f"overlaps with stream OTHER_{user}"
        assert expected in dry_run_notes(p)


def test_an_inbox_is_learnt_on_a_server_with_a_default_user(p):
    if p.program != MIDGE:
        return
    p.serve(JETSTREAM + """
        no_auth_user: guest
        authorization { users: [{ user: guest, permissions { read_bucket: b, inbox: _INBOX_guest } }
            { user: owner, password: p, permissions { manage_bucket: b, inbox: _INBOX_owner } }] }""")
    p.run("kv", "add", "b", "--user", "owner", "--password", "p")
    assert p.json("kv", "ls") == ["b"]


def test_a_change_during_the_question_is_kept(p):
    p.serve(JETSTREAM)
    apply(p, one_stream("S", "", c=""))
    (p.dir / "f.conf").write_text(one_stream("S", 'max_age: "30d"'))
    for n, (command, item) in enumerate((
            (["apply", "f.conf"], ["stream", "S"]), (["stream", "edit", "S", "--max-msgs", "9"], ["stream", "S"]),
            (["consumer", "edit", "S", "c", "--inactive-threshold", "1h"], ["consumer", "S", "c"]))):
        for meanwhile in True, False:
            master, terminal = pty.openpty()
            asker = subprocess.Popen([MIDGE, *command], cwd=p.dir, env=p.env, stdin=terminal, stdout=subprocess.DEVNULL,
                                     stderr=subprocess.PIPE)
            while asker.stderr.read(1) not in (b"?", b""):
                pass
            if meanwhile:
                p.run(item[0], "edit", *item[1:], "--description", f"d{n}")
            os.write(master, b"y\n")
            assert (b"meanwhile" in asker.communicate()[1], asker.returncode) == (meanwhile, int(meanwhile))
            assert p.json(item[0], "info", *item[1:])["config"]["description"] == f"d{n}"
            os.close(master)
            os.close(terminal)


def test_an_absent_origin_is_mentioned(p):
    p.serve(JETSTREAM)
    r = subprocess.run([MIDGE, "apply", "-"], env=p.env, input=b"streams { M { mirror: TYPO } }", capture_output=True)
    assert r.returncode == 0 and b"TYPO, which does not exist" in r.stderr


def test_a_repeat_continues(p):
    p.serve("jetstream { store_dir: js, max_file_store: 10MB }")
    text = "streams {\nA {}\nB { max_bytes: 1GB }\nC {}\n}"
    (p.dir / "f.conf").write_text(text)
    r = subprocess.run([MIDGE, "apply", "f.conf"], cwd=p.dir, env=p.env, capture_output=True, text=True)
    assert (r.returncode, r.stdout) == (REFUSED, "Created stream A\n")
    assert "f.conf:3: stream B" in r.stderr and "a repeat continues" in r.stderr
    assert apply(p, text.replace("1GB", "1MB")).endswith("2 created, 0 updated, 1 unchanged\n")


def test_edit_compares_by_meaning(p):
    p.serve(JETSTREAM)
    stream = {"name": "S", "subjects": ["b", "a"], "max_msgs": 5, "metadata": {"k": "v"}}
    (p.dir / "s.json").write_text(json.dumps(stream, indent=2))
    (p.dir / "c.json").write_text(json.dumps({"durable_name": "C", "ack_policy": "all"}, indent=2))
    p.run("stream", "add", "--config", "s.json")
    p.run("consumer", "add", "S", "--config", "c.json")

    def changes(*args):
        return subprocess.run([MIDGE, *args], cwd=p.dir, env=p.env, capture_output=True, text=True, check=True).stderr

    assert changes("stream", "edit", "S", "--config", "s.json") == "midge: nothing would change\n"
    assert changes("consumer", "edit", "S", "C", "--config", "c.json") == "midge: nothing would change\n"
    (p.dir / "s.json").write_text(json.dumps({**stream, "subjects": ["a", "b", "c"]}, indent=2))
    assert changes("stream", "edit", "S", "--config", "s.json") == 'midge: subjects: ["b","a"] -> ["a","b","c"]\n'


def generate(client, rng):
    """Creates streams, buckets and consumers with random settings through the API."""
    def some(**choices):
        return {key: rng.choice(values) for key, values in choices.items() if rng.random() < 0.4}

    texts = ['a "b" \\ \'c\'', "ä\n\x1b[2J", "$HOME", "# x", "true", "120m", "", "include", "x.y"]
    durations = [3 * 86400 * SECOND, 5400 * SECOND, 600 * SECOND + 1]
    for n in range(12):
        name = rng.choice(["S%d", "S%d", "KV_b%d", "OBJ_o%d", "ä\"'%d", "%d", "KV_$%d"]) % n
        c = {"name": name, "subjects": [f"s{n}.>", f"t{n}"], **some(
            description=texts, max_age=durations, max_bytes=[1 << 20, 1234567], max_msgs=[7, 10**12],
            max_msgs_per_subject=[1, 64], max_msg_size=[1024, 999], storage=["memory"], discard=["new"],
            compression=["s2"], allow_direct=[True], deny_delete=[True], allow_rollup_hdrs=[True],
            allow_msg_ttl=[True], duplicate_window=[SECOND, 120 * SECOND], retention=["interest"],
            consumer_limits=[{"max_ack_pending": 50, "inactive_threshold": 9 * 86400 * SECOND}],
            metadata=[{rng.choice(texts): rng.choice(texts) for _ in range(3)}])}
        if n % 4 == 2:
            c.update(subjects=[], mirror={"name": "S99", **some(opt_start_time=["2020-01-02T03:04:05.5Z"])})
        elif n % 4 == 3:
            c["sources"] = [{"name": "S99", "subject_transforms": [{"src": "o.*", "dest": "p.{{wildcard(1)}}"}]},
                            {"name": "far", "external": {"api": "$JS.hub.API"}}]
            c.update(some(subjects=[[]]))
        else:
            c.update(some(first_seq=[100], republish=[{"src": f"s{n}.>", "dest": "again.>", "headers_only": True}]))
        client.call(f"$JS.API.STREAM.CREATE.{name}", c)
        for k in range(rng.randrange(3)):
            consumer = {"durable_name": rng.choice(["c%d", "'\"%d"]) % k, "ack_policy": "explicit", **some(
                description=texts, ack_policy=["all"] if "consumer_limits" in c else ["all", "none"],
                ack_wait=durations, max_deliver=[9],
                filter_subjects=[[f"s{n}.a"], [f"s{n}.b", f"t{n}"]], headers_only=[True], mem_storage=[True],
                backoff=[[SECOND, 90 * SECOND]], inactive_threshold=durations, metadata=[{"k": "v"}])}
            consumer.update(rng.choice([{}, {"deliver_policy": "new"}, {"max_bytes": 4096, "max_waiting": 3},
                                        {"deliver_policy": "by_start_time", "opt_start_time": "2021-01-01T00:00:00Z"},
                                        {"deliver_subject": f"push.{n}.{k}", "idle_heartbeat": 5 * SECOND}]))
            client.call(f"$JS.API.CONSUMER.CREATE.{name}.{consumer['durable_name']}",
                        {"stream_name": name, "config": consumer})
        if n == 5:
            client.call(f"$JS.API.STREAM.UPDATE.{name}", {**c, "sealed": True})
    client.call("$JS.API.STREAM.CREATE.S99", {"name": "S99", "subjects": ["o.*"], "retention": "workqueue"})


def update_at_random(client, rng):
    """Sends random updates, of which the server refuses some. They reach states that no creation does."""
    def api(subject, body):
        return json.loads(client.request("$JS.API." + subject, json.dumps(body).encode())[1])

    for name in "KV_origin", "OBJ_origin":
        client.call(f"$JS.API.STREAM.CREATE.{name}", {"name": name, "allow_direct": True})
        for suffix, copy in ("mirror", {"mirror": {"name": name}}), ("source", {"sources": [{"name": name}]}):
            client.call(f"$JS.API.STREAM.CREATE.{name}{suffix}", {"name": name + suffix, **copy})
    items = list(everything(client).items())
    for n in range(150):
        key, c = rng.choice(items)
        if isinstance(key, tuple):
            c |= rng.choice([{"max_ack_pending": rng.choice([5, 5000])}, {"inactive_threshold": 0}, {"backoff": None},
                             {"max_deliver": rng.choice([-1, 3])}, {"filter_subjects": None}, {"description": "new"},
                             {"ack_wait": 7 * SECOND}])
            api(f"CONSUMER.CREATE.{key[0]}.{key[1]}", {"stream_name": key[0], "config": c, "action": "update"})
            continue
        field, values = rng.choice([
            ("mirror", [None]), ("mirror", [None]), ("sources", [None, [{"name": "KV_origin"}]]),
            ("max_consumers", [-1, 1]),
            ("subjects", [None, [f"new{n}.>"]]), ("retention", ["limits", "interest"]), ("discard", ["old", "new"]),
            ("allow_direct", [True, False]), ("mirror_direct", [True, False]), ("max_msg_size", [-1, 100, 10**5]),
            ("consumer_limits", [{}, {"max_ack_pending": 2000}, {"inactive_threshold": 10 * 86400 * SECOND}]),
            ("max_age", [0, 86400 * SECOND]), ("subject_delete_marker_ttl", [0, 60 * SECOND]), ("first_seq", [0, 7]),
            ("allow_msg_schedules", [True]), ("allow_atomic", [True]), ("deny_purge", [True]), ("republish", [None]),
            ("sealed", [False, False, True]), ("allow_rollup_hdrs", [True, False]), ("max_msgs_per_subject", [-1, 3])])
        changed = c | {field: rng.choice(values)}
        if "error" not in api(f"STREAM.UPDATE.{key}", changed):
            c.update(changed)


def everything(client):
    """Returns the configurations as the server has them."""
    all = {}
    for stream in client.call("$JS.API.STREAM.LIST", {})["streams"]:
        name = stream["config"]["name"]
        all[name] = stream["config"]
        for consumer in client.call(f"$JS.API.CONSUMER.LIST.{name}", {})["consumers"]:
            if not consumer["name"].startswith("JS_") and "durable_name" in consumer["config"]:
                all[name, consumer["name"]] = consumer["config"]
    return all


def test_an_export_applies_to_the_same(p):
    for seed in range(40 if "--all" in sys.argv else 2):
        source, port = p.serve(f"jetstream {{ store_dir: from{seed} }}")
        client = Client(port)
        generate(client, random.Random(seed))
        client.call("$JS.API.CONSUMER.CREATE.S99.fleeting", {"stream_name": "S99", "config": {
            "name": "fleeting", "ack_policy": "explicit", "filter_subject": "none"}})
        client.call("$JS.API.STREAM.CREATE.$MQTT_msgs", {"name": "$MQTT_msgs"})
        options = ["--json"] * (seed % 2)
        exported, expected = p.run("export", *options), everything(client)
        del expected["$MQTT_msgs"]
        assert not re.search("fleeting|MQTT|_nats|JS_SRC|JS_MIRROR|\x1b", exported), exported
        target, port = p.serve(f"jetstream {{ store_dir: to{seed} }}", name="t")
        apply(p, exported.encode("latin-1"), "--force")  # Some sources have an origin that cannot be seen.
        assert p.run("export", *options) == exported, seed
        assert apply(p, exported.encode("latin-1")).startswith("0 created, 0 updated"), seed
        assert "keeps what" not in dry_run_notes(p), seed
        for key, got in everything(Client(port)).items():
            assert got == expected.pop(key), (seed, got)
        assert not expected, seed
        source.kill()
        target.kill()


def test_a_sealed_stream_with_schedules_or_a_counter_is_created(p):
    p.serve("jetstream { store_dir: data }")
    text = """streams { A { allow_msg_schedules: true, sealed: true, discard: new }
                        B { allow_msg_counter: true, sealed: true, discard: new } }"""
    apply(p, text)
    assert apply(p, text).startswith("0 created, 0 updated")
    assert p.run("export").count("sealed: true") == 2


def test_an_export_applies_after_updates(p):
    for seed in range(40 if "--all" in sys.argv else 3):
        source, port = p.serve(f"jetstream {{ store_dir: from{seed} }}")
        client, rng = Client(port), random.Random(seed)
        generate(client, rng)
        update_at_random(client, rng)
        exported = p.run("export")
        assert apply(p, exported.encode("latin-1")).startswith("0 created, 0 updated"), seed
        target, port = p.serve(f"jetstream {{ store_dir: to{seed} }}", name="t")
        apply(p, exported.encode("latin-1"), "--force")
        assert not (diff := "\n".join(difflib.unified_diff(exported.split("\n"), p.run("export").split("\n")))), diff
        source.kill()
        target.kill()


if __name__ == "__main__":
    sys.exit(main(globals()))
