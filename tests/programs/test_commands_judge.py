#!/usr/bin/env python3
"""test_commands_judge.py BUILD: the numbers that a command announces are what the server then removes.

With --all it tries 300 seeds instead of 40."""
import calendar
import collections
import json
import os
import pty
import random
import re
import subprocess
import sys
import time

sys.dont_write_bytecode = True
from test_commands import MIDGE, USAGE, Client, main  # noqa: E402
from test_commands_inputs import wait_for_messages  # noqa: E402
from test_commands_risks import JETSTREAM, attempt  # noqa: E402

UNITS = {"B": 1, "KiB": 1024}


def confirm(p, command, meanwhile):
    """Runs a command on a terminal, and agrees to each question. Calls `meanwhile` while the first one is open.
    Returns the text before each question."""
    master, terminal = pty.openpty()
    asker = subprocess.Popen([MIDGE, *command], cwd=p.dir, env=p.env, stdin=terminal, stdout=subprocess.PIPE,
                             stderr=subprocess.STDOUT)
    questions, text = [], b""
    while more := asker.stdout.read1():
        text += more
        if text.endswith(b"[y/N] "):
            if not questions:
                meanwhile()
            questions.append(text.decode())
            text = b""
            os.write(master, b"y\n")
    asker.communicate()
    os.close(master)
    os.close(terminal)
    assert asker.returncode == 0, (questions, text)
    return questions


def judge_one_change(p, client, rng, name):
    """Changes one limit or the policy of a random stream. Returns the name of what has happened."""
    def state():
        return client.call(f"$JS.API.STREAM.INFO.{name}", {})["state"]

    def publish(count):
        for _ in range(count):
            client.request(f"{name}.{rng.choice('abc')}", b"x" * rng.randrange(40))

    config = {"name": name, "subjects": [f"{name}.*"], "storage": rng.choice(["file", "memory"]),
              "discard": rng.choice(["old", "new"])}
    client.call(f"$JS.API.STREAM.CREATE.{name}", config)
    publish(rng.randrange(2, 14))
    if rng.random() < 0.3:
        client.call(f"$JS.API.STREAM.MSG.DELETE.{name}", {"seq": 2})
    change = rng.choice([{"max_msgs": rng.choice([1, 5, 9, 50])}, {"max_bytes": rng.choice([100, 400, 900])},
                         {"max_msgs_per_subject": rng.choice([1, 3])}])
    if config["discard"] == "new" and "max_msgs_per_subject" not in change and rng.random() < 0.5:
        config |= change
        client.call(f"$JS.API.STREAM.UPDATE.{name}", config)
        change = {"discard": "old"}
    (p.dir / "edit.json").write_text(json.dumps(config | change))
    (p.dir / "apply.json").write_text(json.dumps({"streams": {name: change}}))
    seen = [state()]

    def meanwhile():
        publish(rng.choice([0, 0, 8]))
        seen.append(state())

    command = rng.choice([["stream", "edit", name, "--config", "edit.json"], ["apply", "apply.json"]])
    questions = confirm(p, command, meanwhile)
    before, after, said = seen[-1], state(), questions[-1] if questions else ""
    gone, gone_bytes = before["messages"] - after["messages"], before["bytes"] - after["bytes"]
    context = name, config, change, questions, before, after
    # A second question is spared only if the number has grown by at most a tenth.
    margin = 0 if len(questions) > 1 or seen[0] == before else 0.1
    if m := re.search(r"max_msgs removes (\d+) of", said):
        assert int(m[1]) <= gone <= int(m[1]) * (1 + margin), context
    elif m := re.search(r"max_bytes removes (?:at least )?([\d.]+) (\w+) of", said):
        least = float(m[1]) * UNITS[m[2]]
        assert gone_bytes >= least * 0.95 and (gone_bytes > 0) == (least > 0), context
    elif m := re.search(r"removes at least (\d+) of .* at most (\d+)", said):
        assert int(m[1]) <= gone <= int(m[2]) * (1 + margin), context
    else:
        assert gone == 0, context
    if "keeps all its" in said:
        assert b"error" in client.request(f"{name}.a", b"x")[1], context
        return "refuses"
    return "asked again" if len(questions) > 1 else "removed" if gone else "nothing"


def test_random_limits_remove_what_was_announced(p):
    client = Client(p.serve(JETSTREAM)[1])
    seeds = range(300 if "--all" in sys.argv else 40)
    tally = collections.Counter(judge_one_change(p, client, random.Random(seed), f"S{seed}") for seed in seeds)
    assert len(tally) == 4, tally


def test_a_shorter_age_is_counted(p):
    client = Client(p.serve(JETSTREAM)[1])
    p.run("stream", "add", "S")
    p.run("pub", "-J", "S", "old", "--count", 4)
    time.sleep(3)
    p.run("pub", "-J", "S", "new", "--count", 3)
    assert "removes 0 of its 7" in attempt(p, "stream", "edit", "S", "--max-age", "1h", "--dry-run").stderr
    # The limit falls just after the last old message. It is chosen again if the command was too slow for that.
    last_old = calendar.timegm(time.strptime(p.json("stream", "get", "S", 4)["time"][:19], "%Y-%m-%dT%H:%M:%S")) + 1
    for _ in range(20):
        age = f"{int((time.time() - last_old) * 1000)}ms"
        said = attempt(p, "stream", "edit", "S", "--max-age", age, "--dry-run").stderr
        if "removes 4 of its 7" in said:
            break
    assert "removes 4 of its 7" in said, said
    client.call("$JS.API.STREAM.MSG.DELETE.S", {"seq": 2})
    time.sleep(0.2)
    assert "removes 6 of its 6" in attempt(p, "stream", "edit", "S", "--max-age", "100ms", "--dry-run").stderr


def test_a_consumers_edit_is_judged_again(p):
    p.serve(JETSTREAM)
    for name in "E", "A":
        p.run("stream", "add", name, "--subjects", f"{name}.*", "--retention", "interest")
        p.run("consumer", "add", name, "C", "--filter", f"{name}.*")
        p.run("pub", "-J", f"{name}.old", "m")
        (p.dir / "f.conf").write_text('streams { A { consumers { C { filter_subject: "A.new" } } } }')
        command = ["consumer", "edit", "E", "C", "--filter", "E.new"] if name == "E" else ["apply", "f.conf"]
        questions = confirm(p, command, lambda: p.run("pub", "-J", f"{name}.old", "m", "--count", 9))
        assert [re.findall(r"up to (\d+) messages", text)[0] for text in questions] == ["1", "10"], questions


def test_a_source_that_returns_is_announced(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "O")
    p.run("pub", "-J", "O", "m")
    p.run("stream", "add", "S", "--subjects", "s", "--source", "O")
    wait_for_messages(p, "S", 1)
    p.run("stream", "edit", "S", "--config", "-", "-f", stdin=b'{"name": "S", "subjects": ["s"], "sources": []}')
    p.run("stream", "purge", "S", "-f")
    for source, repeats in ("O", True), ('{"name": "O", "opt_start_seq": 2}', False):
        assert ("second time" in attempt(p, "stream", "edit", "S", "--source", source, "--dry-run").stderr) == repeats


def test_another_transform_copies_again(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "O", "--subjects", "o.*")
    p.run("pub", "-J", "o.a", "m", "--count", 3)

    def source(src, dest):
        return {"name": "O", "subject_transforms": [{"src": src, "dest": dest}]}

    for n, (before, after, repeats) in enumerate((
            ({"name": "O"}, source("o.>", "x.>"), True), (source("o.>", "x.>"), source("o.>", "y.>"), True),
            (source("o.>", "x.>"), {"name": "O"}, True), (source("o.a", "x"), source("o.b", "y"), False))):
        p.run("stream", "add", f"S{n}", "--source", json.dumps(before))
        wait_for_messages(p, f"S{n}", 3)
        said = attempt(p, "stream", "edit", f"S{n}", "--source", json.dumps(after), "--dry-run").stderr
        assert ("second time" in said) == repeats, (before, after, said)


def test_unclaimed_messages_are_counted_by_filter(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "I", "--subjects", "i.*", "--retention", "interest")
    for name in "A", "A2":
        p.run("consumer", "add", "I", name, "--filter", "i.a")
    p.run("consumer", "add", "I", "B", "--filter", "i.b")
    p.run("pub", "-J", "i.a", "m", "--count", 5)
    p.run("pub", "-J", "i.b", "m", "--count", 3)
    p.run("stream", "add", "S")
    assert "warning" not in attempt(p, "stream", "edit", "S", "--source", "I", "--dry-run").stderr
    p.run("stream", "add", "Q", "--subjects", "q.*", "--retention", "workqueue")
    p.run("consumer", "add", "Q", "A", "--filter", "q.a")
    for subject, count in ("q.a", 5), ("q.b", 3), ("q.c", 2):
        p.run("pub", "-J", subject, "m", "--count", count)
    for subject, said in ("q.a", []), ("q.b", ["3"]), ("q.*", ["5"]):
        run = attempt(p, "stream", "edit", "S", "--source", json.dumps({"name": "Q", "filter_subject": subject}),
                      "--dry-run")
        assert re.findall(r"up to (\d+) messages out of Q", run.stderr) == said, run
    assert "5 messages out of Q" in p.run("stream", "edit", "S", "--source", "Q", code=USAGE)


def test_an_origin_that_cannot_be_seen_gets_a_question(p):
    p.serve(JETSTREAM)
    run = attempt(p, "stream", "add", "S", "--source", "JOBS@far", answer="n")
    assert run.returncode == 1 and "no info about JOBS" in run.stderr, run
    assert "max_msgs may discard" in p.run("stream", "add", "S", "--source", "JOBS@far", "--max-msgs", "1", code=USAGE)
    p.run("stream", "add", "S", "--source", "JOBS@far", "--max-age", "720h")


if __name__ == "__main__":
    sys.exit(main(globals()))
