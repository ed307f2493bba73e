#!/usr/bin/env python3
"""test_commands_inputs.py BUILD: commands end, and flags, --config and apply have the same defaults and checks."""
import base64
import hashlib
import json
import signal
import sys
import threading
import time

sys.dont_write_bytecode = True
from test_commands import MIDGE, REFUSED, USAGE, Client, main  # noqa: E402
from test_commands_declare import JETSTREAM, SECOND, apply, config  # noqa: E402
from test_commands_risks import attempt  # noqa: E402


def wait_for_messages(p, stream, count):
    while p.json("stream", "info", stream)["state"]["messages"] < count:
        time.sleep(0.02)


def test_a_view_of_audits_ends(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "AUDIT", "--subjects", "$JS.EVENT.ADVISORY.>", "--max-msgs", 500, "--discard", "new")
    p.run("stream", "add", "S")
    wait_for_messages(p, "AUDIT", 2)
    for options in [], ["--subject", "$JS.EVENT.ADVISORY.API"], ["--since", "1h"]:
        shown = p.run("stream", "view", "AUDIT", "--count", -1, "--json", *options).count("\n")
        assert 0 < shown <= p.json("stream", "info", "AUDIT")["state"]["messages"] < 50


def test_readers_stop_at_the_end_that_they_found(p):
    """Each message that is shown publishes another one."""
    p.serve(JETSTREAM)
    for retention in "limits", "workqueue":
        for n, command in enumerate((["stream", "view", "--count", -1], ["sub", "-T", "--stream"])):
            name = f"{retention}{n}"
            p.run("stream", "add", name, "--retention", retention, "--max-msgs", 40, "--discard", "new")
            p.run("pub", "-J", name, "old", "--count", 3)
            assert p.run(*command, name, "--raw", "--translate", f"cat; '{MIDGE}' pub -Jq {name} new") == "old\n" * 3


def test_last_values_end_and_miss_no_rewritten_key(p):
    """Each message that is shown adds a subject, and replaces its own message and one that is yet to come."""
    client = Client(p.serve(JETSTREAM)[1])
    for name, retention in ("L", "limits"), ("Q", "workqueue"):
        p.run("stream", "add", name, "--subjects", f"{name}.>", "--retention", retention, "--max-msgs-per-subject", 1)
        subjects = [f"{name}.{n}" for n in range(600)]
        for subject in subjects:
            client.request(subject, b"x" * 1000)
        reader = p.start("sub", "--stream", name, "--last-per-subject", "-T", "--json", ready=False)
        shown = []
        for n, line in zip(range(2000), reader.stdout):
            shown.append(json.loads(line)["subject"])
            for subject in f"{name}.new.{n}", shown[-1], subjects[-1 - n % 200]:
                client.request(subject, b"x" * 1000)
        assert sorted(shown) == sorted(subjects) and reader.wait() == 0


def test_a_list_of_keys_is_whole_under_traffic(p):
    client = Client(p.serve(JETSTREAM)[1])
    p.run("kv", "add", "b", "--storage", "memory")
    keys = [f"k{n}" for n in range(2000)]
    for key in keys:
        client.request(f"$KV.b.{key}", b"v")
    done = threading.Event()

    def rewrite():
        while not done.is_set():
            for key in reversed(keys):
                client.request(f"$KV.b.{key}", b"v")

    writer = threading.Thread(target=rewrite)
    writer.start()
    try:
        for _ in range(3):
            assert sorted(p.json("kv", "ls", "b")) == sorted(keys)
    finally:
        done.set()
        writer.join()


def test_a_discarded_job_never_runs(p):
    p.program = MIDGE
    p.serve(JETSTREAM)
    p.run("stream", "add", "DEAD", "--subjects", "dead")
    p.run("stream", "add", "Q", "--subjects", "q.*", "--retention", "workqueue")
    p.run("consumer", "add", "Q", "w", "--order-by", "subject", "--stop-key", "true", "--dead-letter", "dead")

    def held():
        return p.json("consumer", "info", "Q", "w")["midge_dead_letter"].get("held", 0)

    for n, key in enumerate("abcd"):
        p.run("pub", "-J", f"q.{key}", key)
        p.run("consumer", "next", "Q", "w", "--term")
        while held() <= n:
            time.sleep(0.02)
    p.run("pub", "-J", "q.a", "after a")
    assert "was released" in p.run("stream", "rmm", "DEAD", 1, "-f") and held() == 3
    assert p.run("consumer", "next", "Q", "w", "--raw") == "after a\n"
    p.run("request", "$JS.API.STREAM.MSG.DELETE.DEAD", '{"seq":2}')
    p.run("stream", "purge", "DEAD", "--seq", 4, "-f")
    run = attempt(p, "consumer", "redrive", "Q", "w")
    assert run.stdout.endswith(": 1\n") and "expired: 2" in run.stderr and held() == 2, run
    assert p.run("consumer", "next", "Q", "w", "--raw") == "d\n"
    assert p.json("consumer", "redrive", "Q", "w", "--key", "q.c", "--without-letter")["redriven"] == 1
    assert p.run("consumer", "next", "Q", "w", "--raw") == "c\n"


def test_the_last_message_may_be_gone(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "Q", "--subjects", "q,q.*", "--retention", "workqueue")
    for subject in "q.a", "q", "q.b":
        p.run("pub", "-J", subject, subject)
    p.run("stream", "rmm", "Q", 3, "-f")
    assert p.run("stream", "view", "Q", "--raw") == "q.a\nq\n"
    assert p.run("sub", "--stream", "Q", "--last", "-rT") == "q\n"


def test_a_reader_ends_while_a_publisher_goes_on(p):
    client = Client(p.serve(JETSTREAM)[1])
    p.run("stream", "add", "S")
    p.run("pub", "-Jq", "S", "old", "--count", 600)
    done = threading.Event()

    def publish():
        while not done.is_set():
            client.request("S", b"new")

    publisher = threading.Thread(target=publish)
    reader = p.start("sub", "--stream", "S", "-T", "--raw", "--translate", "cat", ready=False)
    first = reader.stdout.readline()
    publisher.start()
    rest = reader.stdout.read()
    done.set()
    publisher.join()
    assert first + rest == b"old\n" * 600


def test_an_error_of_a_service_fails_the_request(p):
    p.serve()
    p.start("reply", "quote", "body", "-H", "Nats-Service-Error: database is down",
            "-H", "Nats-Service-Error-Code: 500")
    for options in [], ["--raw"], ["--json"]:
        run = attempt(p, "request", "quote", "x", "--count", 2, *options)
        assert run.returncode == REFUSED and run.stderr.count("database is down (500)") == 2 and run.stdout, run


def test_files_of_the_nats_tool(p):
    p.serve(JETSTREAM)
    stream = {"Name": "S", "SUBJECTS": ["s"], "allow_rollup": False, "max_age": "1h",
              "sources": [{"name": "O", "filter": ""}]}
    run = attempt(p, "stream", "add", "--config", "-", stdin="\ufeff" + json.dumps(stream, indent=1))
    assert run.returncode == 0 and "allow_rollup is unknown" in run.stderr and "filter is unknown" in run.stderr, run
    assert (config(p, "S")["subjects"], config(p, "S")["max_age"]) == (["s"], 3600 * SECOND)
    assert "max_mgs" in p.run("stream", "add", "T", "--config", "-", stdin=b'{"max_mgs": 5}', code=REFUSED)
    (p.dir / "nats/context").mkdir(parents=True)
    (p.dir / "nats/context/c.json").write_text(json.dumps({"URL": p.env.pop("NATS_URL")}))
    assert p.json("context", "ls")[0]["url"] == p.json("context", "info", "c")["url"] != ""
    assert p.json("--context", "c", "stream", "ls") == ["S"]


def test_a_file_has_the_defaults_and_checks_of_apply(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "S")
    for name, given, policy in ("A", {}, "explicit"), ("B", {"ack_policy": "none"}, "none"):
        p.run("consumer", "add", "S", name, "--config", "-", stdin=json.dumps(given).encode())
        edited = {"durable_name": name, "description": "d"}
        p.run("consumer", "edit", "S", name, "--config", "-", stdin=json.dumps(edited).encode())
        assert p.json("consumer", "info", "S", name)["config"]["ack_policy"] == policy
    for command, given, field in (
            (["consumer", "add", "S", "C"], {"ack_wait": 30}, "ack_wait"),
            (["consumer", "edit", "S", "A"], {"backoff": [SECOND, 60]}, "backoff"),
            (["stream", "add", "T"], {"consumer_limits": {"inactive_threshold": 3600}}, "inactive_threshold"),
            (["stream", "edit", "S", "-f"], {"Max_Age": 86400}, "max_age")):
        run = attempt(p, *command, "--config", "-", stdin=json.dumps(given))
        assert run.returncode == USAGE and f"{field} is in nanoseconds" in run.stderr, run
    run = attempt(p, "consumer", "add", "S", "D", "--config", "-", stdin='{"ack_wait": "1m", "backoff": ["1s"]}')
    assert run.returncode == 0 and "replaces its ack_wait" in run.stderr, run
    apply(p, 'streams { FAR { mirror: "S@hub" } }')
    assert (config(p, "FAR")["mirror"]["name"], config(p, "FAR")["mirror"]["external"]["api"]) == ("S", "$JS.hub.API")


COPIES = """buckets {
  all {}
  spare { mirror: KV_all }
  second { mirror: KV_spare }
  through { sources: [KV_spare] }
  some { sources: [{ name: KV_all, filter_subject: "$KV.all.*.7" }] }
  part { mirror { name: KV_spare, filter_subject: "$KV.all.invoice.>" } }
}
object_stores { files {}, mirrored { mirror: OBJ_files }, sourced { sources: [OBJ_mirrored] } }"""


def test_copies_of_buckets_are_usable(p):
    p.serve(JETSTREAM)
    apply(p, "buckets { all {} }\nobject_stores { files {} }")
    p.run("kv", "put", "all", "invoice.7", "open")
    p.run("kv", "put", "all", "note", "private")
    p.run("object", "put", "files", "--name", "report", stdin=b"figures")
    apply(p, COPIES)
    p.run("kv", "add", "flagged", "--source", "spare")
    p.run("object", "add", "flagged", "--mirror", "files")
    for bucket in "spare", "second", "through", "flagged", "some", "part":
        keys = ["invoice.7"] + ["note"] * (bucket not in ("some", "part"))
        wait_for_messages(p, f"KV_{bucket}", len(keys))
        assert p.json("kv", "ls", bucket) == keys and p.run("kv", "get", bucket, keys[0], "--raw") == "open"
    for store in "mirrored", "sourced", "flagged":
        wait_for_messages(p, f"OBJ_{store}", 2)
        assert p.run("object", "get", store, "report", "--output", "-") == "figures"
    assert "is a mirror" in p.run("kv", "put", "second", "k", "v", code=REFUSED)
    for text in COPIES, p.run("export"):
        assert apply(p, text).startswith("0 created, 0 updated")


def test_a_promoted_bucket_takes_writes(p):
    p.serve(JETSTREAM)
    apply(p, "buckets { a {}, b { mirror: KV_a } }\nobject_stores { files {}, spare { mirror: OBJ_files } }")
    p.run("kv", "put", "a", "k", "v")
    p.run("object", "put", "files", "--name", "old", stdin=b"1")
    wait_for_messages(p, "KV_b", 1)
    wait_for_messages(p, "OBJ_spare", 2)
    run = attempt(p, "stream", "edit", "KV_b", "--mirror", "", "--subjects", "elsewhere")
    assert run.returncode == USAGE and "no longer finds them" in run.stderr, run
    run = attempt(p, "apply", "-", stdin="buckets { b { mirror {} } }")
    assert run.returncode == 0 and "new revisions" in run.stderr, run
    assert p.run("kv", "get", "b", "k", "--raw") == "v"
    p.run("kv", "put", "b", "k", "new")
    p.run("stream", "edit", "OBJ_spare", "--mirror", "")
    p.run("object", "put", "spare", "--name", "new", stdin=b"2")
    assert [p.run("object", "get", "spare", name, "--output", "-") for name in ("old", "new")] == ["1", "2"]
    p.run("stream", "copy", "KV_b", "COPY", "--subjects", "copy")
    p.run("stream", "backup", "KV_b", "saved")
    p.run("kv", "del", "b", "-f")
    p.run("stream", "restore", "saved")


def test_a_promoted_bucket_keeps_its_history(p):
    client = Client(p.serve(JETSTREAM)[1])
    p.run("kv", "add", "a", "--history", 5)
    keys = [f"key.{n}" for n in range(300)]
    for key in keys + ["k", "gone", "k"]:
        client.request(f"$KV.a.{key}", key.encode())
    p.run("kv", "create", "a", "made", "1")
    p.run("kv", "del", "a", "gone", "-f")
    for name in "b", "c":
        p.run("kv", "add", name, "--mirror", "a", "--history", 5)
        wait_for_messages(p, f"KV_{name}", 305)
    p.run("stream", "edit", "KV_b", "--mirror", "")
    assert p.json("kv", "ls", "b") == keys + ["k", "made"]
    assert [entry["operation"] for entry in p.json("kv", "history", "b", "gone")] == ["PUT", "DEL"]
    assert p.json("stream", "info", "KV_b")["state"]["messages"] == 305

    # Another tool promotes this one. A client writes before the entries are adopted, and a limit interrupts that.
    promoted = dict(p.json("stream", "info", "KV_c")["config"], mirror=None, subjects=["$KV.c.>"], max_msgs=400)
    client.call("$JS.API.STREAM.UPDATE.KV_c", promoted)
    p.run("kv", "put", "c", "k", "newer")
    p.run("stream", "edit", "KV_c", "--max-msgs", 320, "-f")
    assert "`midge kv adopt c` continues" in p.run("kv", "adopt", "c", "-f", code=REFUSED)
    p.run("stream", "edit", "KV_c", "--max-msgs", -1)
    p.run("kv", "adopt", "c", "-f")
    assert sorted(p.json("kv", "ls", "c")) == sorted(keys + ["k", "made"])
    assert p.run("kv", "get", "c", "k", "--raw") == "newer"
    assert p.json("stream", "info", "KV_c")["state"]["messages"] == 304


def test_a_promoted_store_keeps_its_objects(p):
    client = Client(p.serve(JETSTREAM)[1])
    p.run("object", "add", "files")
    p.run("object", "put", "files", "--name", "report", "--chunk-size", 4, stdin=b"all the figures")
    mirror = dict(name="OBJ_spare", mirror={"name": "OBJ_files"}, allow_rollup_hdrs=True, allow_direct=True)
    client.call("$JS.API.STREAM.CREATE.OBJ_spare", mirror)
    wait_for_messages(p, "OBJ_spare", 5)
    p.run("stream", "edit", "OBJ_spare", "--mirror", "")
    assert p.run("object", "get", "spare", "report", "--output", "-") == "all the figures"


def test_a_digest_in_lower_case(p):
    client = Client(p.serve(JETSTREAM)[1])
    p.run("object", "add", "files")
    client.request("$O.files.C.N", b"data")
    for content, code in (b"data", 0), (b"else", REFUSED):
        digest = "sha-256=" + base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode()
        client.call("$O.files.M.b2xk", dict(name="old", bucket="files", nuid="N", size=4, chunks=1, digest=digest))
        p.run("object", "get", "files", "old", "--output", "-", code=code)


def test_a_short_command_leaves_no_pin(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "S")
    p.run("pub", "-J", "S", "m", "--count", 3)
    apply(p, "streams { S { consumers { C { priority_policy: pinned_client, priority_groups: [main] } } } }")
    for command, code in ((["next", "S", "C"], 0), (["work", "S", "C", "--count", 1, "true"], 0),
                          (["next", "S", "C", "--translate", "false"], REFUSED)):
        assert attempt(p, "consumer", *command).returncode == code
        assert not any(g.get("pinned_client_id") for g in p.json("consumer", "info", "S", "C")["priority_groups"])
    for command in (["next", "S", "C", "--count", "-1", "--timeout", "1h"], ["next", "S", "C", "--wait", "1h"],
                    ["work", "S", "C", "echo", "done"]):
        p.run("pub", "-J", "S", "m")
        puller = p.start("consumer", *command, ready=False)
        puller.stdout.readline()
        puller.terminate()
        assert puller.wait() == -signal.SIGTERM
        assert not any(g.get("pinned_client_id") for g in p.json("consumer", "info", "S", "C")["priority_groups"])


if __name__ == "__main__":
    sys.exit(main(globals()))
