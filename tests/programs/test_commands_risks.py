#!/usr/bin/env python3
"""test_commands_risks.py BUILD: what apply, add and edit say before a change.

With --all it tries 40 seeds instead of 3. tests/clients/console/risks.mjs compares them with the console."""
import base64
import collections
import json
import os
import pty
import random
import re
import resource
import subprocess
import sys
import time

sys.dont_write_bytecode = True
from test_commands import MIDGE, USAGE, Client, main  # noqa: E402

JETSTREAM = "jetstream { store_dir: js }"
DIFFERS = 6


def attempt(p, *args, stdin="", answer=None, **options):
    """Runs a command. With an `answer` its standard input is a terminal on which that is typed."""
    options.update(cwd=p.dir, env=p.env, capture_output=True, text=True, timeout=120)
    if answer is None:
        return subprocess.run([MIDGE, *map(str, args)], input=stdin, **options)
    master, terminal = pty.openpty()
    os.write(master, answer.encode() + b"\n")
    try:
        return subprocess.run([MIDGE, *map(str, args)], stdin=terminal, **options)
    finally:
        os.close(master)
        os.close(terminal)


class World:
    """Two origins and a stream T that copies them. Each payload is unique."""

    def __init__(self, p, client, rng, prefix):
        self.p, self.client, self.rng, self.count = p, client, rng, 0
        self.origins, self.target = [prefix + "A", prefix + "B"], prefix + "T"
        self.names = [*self.origins, self.target]
        for name, retention in zip(self.names, ("limits", rng.choice(["limits", "workqueue", "interest"]), "limits")):
            self.api(f"STREAM.CREATE.{name}", name=name, subjects=[f"{name}.*"], retention=retention,
                     **rng.choice([{}, {"max_msgs": 14}, {"max_msgs": 14, "discard": "new"}]))
            if retention == "interest" or rng.random() < 0.5:
                p.run("consumer", "add", name, "C", "--filter", f"{name}.{rng.choice('ab*')}")

    def api(self, subject, **body):
        return json.loads(self.client.request("$JS.API." + subject, json.dumps(body).encode())[1])

    def publish(self):
        for name in self.names * 2:
            self.count += 1
            subject = f"{name}.{self.rng.choice('ab')}"
            self.client.request(subject, f"{subject} {self.count}".encode())

    def unwanted(self, contents):
        """Returns the payloads that an interest stream has not removed yet, although no consumer or source wants
        them. A server removes them at a time of its choice."""
        found, sources = set(), self.api(f"STREAM.INFO.{self.target}")["config"].get("sources", [])
        for name in self.names:
            readers = [s for s in sources if s["name"] == name] + \
                [c["config"] for c in self.api(f"CONSUMER.LIST.{name}")["consumers"]]
            filters = {r.get("filter_subject", "*")[-1] for r in readers}
            if self.api(f"STREAM.INFO.{name}")["config"]["retention"] == "interest" and not filters & {"*", ">"}:
                found |= {m for m in contents[name] if m.split()[0].decode()[-1] not in filters}
        return found

    def is_copying(self, info):
        full = info["config"]["discard"] == "new" and info["state"]["messages"] >= info["config"]["max_msgs"] > 0
        return not full and not info["config"].get("sealed") and \
            any(s["active"] < 0 or s["lag"] > 0 for s in info.get("sources", []))

    def contents(self):
        """Waits until the sources rest. Returns the payloads of each stream."""
        states, deadline = None, time.monotonic() + 3  # A source that waits for room keeps its lag.
        while states != (states := [self.api(f"STREAM.INFO.{name}")["state"] for name in self.names]) or \
                (self.is_copying(self.api(f"STREAM.INFO.{self.target}")) and time.monotonic() < deadline):
            time.sleep(0.02)
        found = {}
        for name in self.names:
            found[name], seq = collections.Counter(), 1
            while m := self.api(f"STREAM.MSG.GET.{name}", seq=seq, next_by_subj=">").get("message"):
                found[name][base64.b64decode(m["data"])] += 1
                seq = m["seq"] + 1
        return found

    def draw_change(self, name):
        rng = self.rng
        if name == self.target and rng.random() < 0.6:
            return {"sources": [{"name": o, **rng.choice([{}, *({"filter_subject": f"{o}.{s}"} for s in "ab")])}
                                for o in self.origins if rng.random() < 0.7]}
        key, values = rng.choice([
            ("max_msgs", [-1, 3, 14, 100]), ("max_msgs", [-1, 100]), ("max_bytes", [-1, 300, 10**6]),
            ("max_msgs_per_subject", [-1, 2, 50]), ("discard", ["old", "new"]), ("retention", ["limits", "interest"]),
            ("description", ["a", "b"]), ("max_age", [0, 3600 * 10**9]), ("compression", ["s2", "none"]),
            (rng.choice(["deny_purge", "deny_delete", "allow_msg_ttl", "allow_rollup_hdrs", "allow_direct"]), [True])])
        return {key: rng.choice(values)}

    def edit(self):
        """Makes a random change. Returns the run, its change, and whether a setting cannot be changed back."""
        rng, name = self.rng, self.rng.choice([*self.names, self.target])
        before, change = self.api(f"STREAM.INFO.{name}")["config"], self.draw_change(name)
        (self.p.dir / "edit.json").write_text(json.dumps({**before, **change}))
        command = ["stream", "edit", name, "--config", "edit.json"]
        if "error" not in self.api(f"CONSUMER.INFO.{name}.C") and rng.random() < 0.25:
            subject = f"{name}.{rng.choice('ab*')}"
            change = {"consumers": {"C": {"filter_subject": subject}}}
            command = ["consumer", "edit", name, "C", "--filter", subject]
        (self.p.dir / "apply.json").write_text(json.dumps({"streams": {name: change}}))
        run = attempt(self.p, *rng.choice([command, ["apply", "apply.json"]]), answer=rng.choice([None, "y", "y"]))
        final = False
        if run.returncode == 0 and any(value is True for value in change.values()):
            final = "error" in self.api(f"STREAM.UPDATE.{name}", **before)
        return run, change, final


def test_random_edits_never_surprise(p):
    if p.program != MIDGE:  # The Go server's sources take seconds to attach.
        return
    client, tally = Client(p.serve(JETSTREAM)[1]), collections.Counter()
    for seed in range(40 if "--all" in sys.argv else 3):
        world, announced = World(p, client, random.Random(seed), f"S{seed}"), False
        for step in range(14):
            world.publish()
            before = world.contents()
            unwanted = world.unwanted(before)
            run, change, final = world.edit()
            after = world.contents()
            asked, warned = "[y/N]" in run.stderr, "warning" in run.stderr
            lost = set().union(*before.values()) - set().union(*after.values()) - unwanted
            repeated = [m for m, n in after[world.target].items() if n > max(1, before[world.target][m])]
            context = seed, step, change, run, lost, repeated, final
            assert not lost or asked, context
            assert not final or asked or warned, context
            # A full stream copies again only when a later edit has made room.
            announced |= run.returncode == 0 and "second time" in run.stdout + run.stderr
            assert not repeated or announced, context
            announced &= any(s["lag"] > 0 for s in world.api(f"STREAM.INFO.{world.target}").get("sources", []))
            assert run.returncode == 0 or not (lost or repeated), context
            # A lower limit or a new policy removes later messages, even if it has removed none yet.
            later = asked and not {"sources", "consumers"} & set(change) and "may remove" in run.stdout + run.stderr
            harm = bool(lost or repeated or final) or any(before[n] - after[n] for n in world.names)
            tally.update(edits=1, lost=bool(lost), repeated=bool(repeated), final=final,
                         asked=asked and run.returncode == 0, idle=asked and run.returncode == 0 and not harm,
                         later=later and run.returncode == 0 and not harm)
    print(f"{tally['edits']} edits: {tally['lost']} lost messages, {tally['repeated']} repeated some, and "
          f"{tally['final']} were final. Of {tally['asked']} questions, {tally['idle']} were followed by no harm at "
          f"once; {tally['later']} of those were about a limit or a policy that removes messages later.")
    assert tally["lost"] > 0 and tally["asked"] > tally["idle"]


def test_a_script_is_warned_and_a_terminal_is_asked(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "S")
    file = "streams { S { deny_purge: true } }"
    (p.dir / "f").write_text(file)
    for command in ["apply", "f"], ["stream", "edit", "S", "--deny-purge"]:
        refused = attempt(p, *command, answer="n")
        assert refused.returncode == 1 and "deny_purge cannot be turned off" in refused.stdout + refused.stderr
    warned = attempt(p, "apply", "f")
    assert warned.returncode == 0 and "warning: stream S: deny_purge" in warned.stderr
    assert attempt(p, "apply", "f", answer="n").stderr == ""
    p.run("stream", "add", "I", "--subjects", "i.*", "--retention", "interest")
    p.run("consumer", "add", "I", "C", "--filter", "i.a")
    p.run("consumer", "edit", "I", "C", "--filter", "i.*")
    p.run("pub", "-J", "i.b", "m", "--count", 4)
    assert "up to 4 messages" in p.run("consumer", "edit", "I", "C", "--filter", "i.a", code=USAGE)


def test_a_restore_is_judged_as_a_creation(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "RECENT", "--source", "JOBS", "--max-msgs", 2)
    p.run("stream", "backup", "RECENT", "recent")
    p.run("stream", "rm", "RECENT", "-f")
    p.run("stream", "add", "JOBS", "--retention", "workqueue")
    p.run("pub", "-J", "JOBS", "m", "--count", 10)
    assert "10 messages out of JOBS" in p.run("stream", "restore", "recent", code=USAGE)
    assert attempt(p, "stream", "restore", "recent", answer="n").returncode == 1 and p.json("stream", "ls") == ["JOBS"]
    p.run("stream", "backup", "JOBS", "jobs")
    p.run("stream", "rm", "JOBS", "-f")
    fewer = attempt(p, "stream", "restore", "jobs", "--config", "-", stdin='{"name": "JOBS", "max_msgs": 3}')
    assert "only 3 of the backup's 10" in fewer.stderr or (p.program != MIDGE and "with 3 " not in fewer.stdout), fewer
    p.run("stream", "restore", "recent", "--force")


def test_a_restore_counts_the_messages_of_its_backup(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "RECENT", "--subjects", "own", "--source", "JOBS", "--max-msgs", 12)
    p.run("pub", "-J", "own", "m", "--count", 5)
    p.run("stream", "backup", "RECENT", "recent")
    p.run("stream", "rm", "RECENT", "-f")
    p.run("stream", "add", "JOBS", "--retention", "workqueue")
    p.run("pub", "-J", "JOBS", "m", "--count", 10)
    assert "may not keep them all" in p.run("stream", "restore", "recent", code=USAGE)


def test_a_restore_judges_an_external_origin_with_the_name_of_a_stream_in_the_backup(p):
    p.serve("""jetstream { store_dir: js }
no_auth_user: site
accounts {
  HUB { jetstream: on, users: [{user: hub, password: p}], exports: [{service: "$JS.API.STREAM.INFO.*"}] }
  SITE { jetstream: on, users: [{user: site, password: p}],
         imports: [{service: {account: HUB, subject: "$JS.API.STREAM.INFO.*"}, to: "hub.STREAM.INFO.*"}] } }""")
    hub = "--user", "hub", "--password", "p"
    p.run("stream", "add", "JOBS")
    p.run("stream", "add", "RECENT", "--config", "-", "-f", stdin=b"""{"name": "RECENT", "max_msgs": 2,
          "sources": [{"name": "JOBS", "external": {"api": "hub", "deliver": "d"}}]}""")
    p.run("account", "backup", "b")
    for name in "RECENT", "JOBS":
        p.run("stream", "rm", name, "-f")
    p.run("stream", "add", "JOBS", "--retention", "workqueue", *hub)
    p.run("pub", "-J", "JOBS", "m", "--count", 10, *hub)
    assert "10 messages out of JOBS" in p.run("account", "restore", "b", code=USAGE)


def test_the_restore_of_an_account_is_judged_too(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "RECENT", "--source", "JOBS", "--max-msgs", 2)
    p.run("account", "backup", "b")
    p.run("stream", "rm", "RECENT", "-f")
    p.run("stream", "add", "JOBS", "--retention", "workqueue")
    p.run("pub", "-J", "JOBS", "m", "--count", 10)
    assert "10 messages out of JOBS" in p.run("account", "restore", "b", code=USAGE)
    assert p.json("stream", "ls") == ["JOBS"]
    p.run("account", "restore", "b", "--force")


def test_questions_say_what_is_removed(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "I", "--retention", "interest")
    p.run("consumer", "add", "I", "C")
    p.run("pub", "-J", "I", "m", "--count", 3)
    assert "the stream's 3 messages?" in attempt(p, "consumer", "rm", "I", "C", answer="n").stderr
    p.run("consumer", "add", "I", "D")
    assert "no other consumer needs" in p.run("consumer", "rm", "I", "C", code=USAGE)
    assert "purge all messages on subject I except the last 1 from stream I?" in \
        attempt(p, "stream", "purge", "I", "--subject", "I", "--keep", 1, answer="n").stderr
    assert "before sequence 2" in p.run("stream", "purge", "I", "--seq", 2, code=USAGE)
    p.run("kv", "add", "B")
    p.run("kv", "put", "B", "a", "1")
    p.run("kv", "edit", "B", "--max-bucket-size", "1MB")


def wait_for_letters(p, stream, **counts):
    while not counts.items() <= p.json("consumer", "info", stream, "C")["midge_dead_letter"].items():
        time.sleep(0.02)


def test_jobs_without_a_dead_letter_are_not_given_up_unasked(p):
    if p.program != MIDGE:
        return
    p.serve(JETSTREAM)
    for stream, retention in ("Q", "workqueue"), ("I", "interest"), ("L", "limits"):
        p.run("stream", "add", stream, "--retention", retention)
        p.run("consumer", "add", stream, "C", "--dead-letter", "typo")
        p.run("pub", "-J", stream, "job", "--count", 5)
        p.run("consumer", "next", stream, "C", "--term", "--count", 5)
        run = attempt(p, "consumer", "edit", stream, "C", "--dead-letter", "")
        assert run.returncode == (0 if stream == "L" else USAGE) and "gives up 5 messages" in run.stderr, run
    for value in '""', "null":  # A file cannot remove the key, so all five jobs reach DEAD below.
        attempt(p, "apply", "-", stdin='{"streams": {"Q": {"consumers": {"C": {"metadata": '
                '{"midge.dead_letter": %s}}}}}}' % value)
    # The consumer keeps the subject if a whole configuration omits it.
    run = attempt(p, "consumer", "edit", "Q", "C", "--config", "-",
                  stdin='{"durable_name": "C", "ack_policy": "explicit", "description": "d"}')
    assert run.returncode == 0 and "dead_letter" not in run.stderr, run
    p.run("consumer", "edit", "Q", "C", "--dead-letter", "dead")
    p.run("stream", "add", "DEAD", "--subjects", "dead")
    wait_for_letters(p, "Q", pending=0, stored=5)
    assert "warning" not in attempt(p, "consumer", "edit", "Q", "C", "--dead-letter", "").stderr
    p.run("consumer", "edit", "I", "C", "--dead-letter", "", "--force")


def test_a_reset_says_what_it_skips_and_removes(p):
    p.serve(JETSTREAM)
    for stream, retention, says, left in (
            ("L", "limits", "skips up to 6 messages without an ack\n", 10),
            ("Q", "workqueue", "skips up to 6 messages without an ack, which stay in the work queue", 10),
            ("I", "interest", "removes up to 6 messages before sequence 7", 4)):
        p.run("stream", "add", stream, "--retention", retention)
        p.run("consumer", "add", stream, "C")
        p.run("pub", "-J", stream, "m", "--count", 10)
        assert attempt(p, "consumer", "reset", stream, "C", "--force").stderr == ""
        assert says in p.run("consumer", "reset", stream, "C", "--sequence", 7, code=USAGE)
        p.run("consumer", "reset", stream, "C", "--sequence", 7, "--force")
        while p.json("stream", "info", stream)["state"]["messages"] != left:
            time.sleep(0.02)
    assert "the next" not in attempt(p, "consumer", "reset", "L", "C", "--sequence", 11, "--force").stderr
    assert "the next 19 messages" in attempt(p, "consumer", "reset", "L", "C", "--sequence", 30, "--force").stderr


def test_a_release_says_that_a_body_is_lost(p):
    if p.program != MIDGE:
        return
    p.serve(JETSTREAM)
    p.run("stream", "add", "DEAD", "--max-msg-size", "2KB")
    p.run("stream", "add", "Q", "--retention", "workqueue")
    p.run("consumer", "add", "Q", "C", "--dead-letter", "DEAD")
    assert attempt(p, "consumer", "release", "Q", "C", "--force").stderr == ""
    p.run("pub", "-J", "Q", "x" * 3000)
    p.run("consumer", "next", "Q", "C", "--term")
    wait_for_letters(p, "Q", held=1)
    assert "1 held messages, and the body of each is lost" in p.run("consumer", "release", "Q", "C", code=USAGE)


def test_a_setting_that_stays_is_not_reported_as_unset(p):
    if p.program != MIDGE:
        return
    p.serve(JETSTREAM)
    p.run("stream", "add", "S", "--metadata", "midge.order_by=subject")
    p.run("consumer", "add", "S", "C", "--order-by", "token:1")
    assert '"token:1" -> "subject"' in attempt(p, "consumer", "edit", "S", "C", "--order-by", "").stderr
    run = attempt(p, "consumer", "edit", "S", "C", "--order-by", "", "--description", "d")
    assert run.returncode == 1 and "stream's metadata" in run.stderr, run
    assert "description" not in p.json("consumer", "info", "S", "C")["config"]
    p.run("stream", "edit", "S", "--metadata", "midge.consumers=other")
    assert "midge.order_by" not in p.json("consumer", "edit", "S", "C", "--order-by", "")["config"]["metadata"]


def test_a_copy_does_not_publish_the_history_again(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "O", "--republish-source", "O", "--republish-destination", "mail", "--deny-purge")
    for kind in "source", "mirror":
        run = attempt(p, "stream", "copy", "O", kind, f"--{kind}", "O")
        assert "copies the messages" in run.stdout and "republish" in run.stderr and "deny_purge" in run.stderr, run
        assert not {"republish", "subjects"} & set(p.json("stream", "info", kind)["config"])
    p.run("stream", "add", "I", "--retention", "interest")
    assert "drops what it copies" in attempt(p, "stream", "copy", "I", "J", "--source", "I").stderr
    plain = p.json("stream", "copy", "O", "P", "--subjects", "O2", "--republish-source", "O2", "--no-deny-purge")
    assert plain["config"]["republish"]["dest"] == "mail" and not plain["config"]["deny_purge"]


def test_a_source_is_judged_by_the_consumers_in_the_file(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "Q", "--subjects", "q.>", "--retention", "workqueue")
    p.run("consumer", "add", "Q", "w")
    p.run("pub", "-J", "q.a", "m", "--count", 2)
    p.run("pub", "-J", "q.b", "m", "--count", 3)
    file = 'streams { A { sources: [Q], max_msgs: 1 }, Q { consumers { w { filter_subject: "q.a" }, %s } } }'
    narrowed = attempt(p, "apply", "-", stdin=file % "")
    assert narrowed.returncode == USAGE and "up to 3 messages out of Q" in narrowed.stdout, narrowed
    split = attempt(p, "apply", "-", stdin=file % 'v { filter_subject: "q.b" }')
    assert (split.returncode, split.stderr) == (0, ""), split


def test_each_way_gives_the_same_settings(p):
    if p.program != MIDGE:
        return
    client = Client(p.serve(JETSTREAM)[1])
    file = 'streams { S { consumers { %s { metadata { "midge.dead_letter": dead } } } } }'
    plain = {"ack_policy": "explicit", "metadata": {"midge.dead_letter": "dead"}}

    def settings(name):
        return {k: v for k, v in p.json("consumer", "info", "S", name)["config"]["metadata"].items() if k[0] != "_"}
    p.run("apply", "-", stdin=(file % "file").encode())
    p.run("consumer", "add", "S", "flag", "--dead-letter", "dead")
    p.run("consumer", "add", "S", "json", "--config", "-", stdin=json.dumps(plain).encode())
    p.run("consumer", "add", "S", "later")
    p.run("apply", "-", stdin=(file % "later").encode())
    for name in "file", "flag", "json", "later":
        assert settings(name) == plain["metadata"]
        again = attempt(p, "apply", "-", "--check", stdin=file % name)
        assert (again.returncode, again.stderr) == (0, "")
    client.call("$JS.API.CONSUMER.CREATE.S.old", {"stream_name": "S", "config": {"durable_name": "old", **plain}})
    p.run("apply", "-", stdin=(file % "old").replace("metadata", "max_deliver: 3, metadata").encode())
    p.run("consumer", "add", "S", "old", "--dead-letter", "dead", "--max-deliver", 3)
    assert settings("old") == plain["metadata"]


def test_likely_mistakes_get_a_warning(p):
    p.serve(JETSTREAM)
    p.run("apply", "-", stdin=b'streams { S { subjects: "s.*", consumers { old {} } } }')
    for file, warning in (
            ('streams { A { subjects: ["${PREFIX}.>"] } }', "not expanded"),
            ('streams { B { subjects: "orders.>,refunds.>" } }', "with a comma"),
            ('streams { S { consumers { old { filter_subject: "t.a" } } } }', "matches none"),
            ("streams { S { consumers { new {} } } }", "S > old is not in the file"),
            ("buckets { b { history: 0 } }", "unlimited"), ("buckets { c { history: 65 } }", "at most 64")):
        first, second = (attempt(p, "apply", "-", stdin=file) for _ in range(2))
        assert first.returncode == 0 and warning in first.stderr and second.stderr == "", (file, first, second)
    assert "matches none" in attempt(p, "consumer", "add", "S", "c", "--filter", "t.a").stderr
    if p.program == MIDGE:
        assert "no stream of this" in attempt(p, "consumer", "add", "S", "d", "--dead-letter", "dead").stderr
        assert attempt(p, "consumer", "add", "A", "d", "--dead-letter", "s.{{key}}").stderr == ""
    for file, hint in (("streams:\n  S:\n    max_msgs: 1\n", "YAML"), (p.run("stream", "info", "S", "-j"), "`config`"),
                       ("streams { N { storage: File } }", "it takes file, memory")):
        assert hint in p.run("apply", "-", stdin=file.encode(), code=USAGE)
    assert 'Would create stream N\n    max_age: "7d"\n' in \
        p.run("apply", "-", "--dry-run", stdin=b'streams { N { max_age: "168h" } }')


def test_a_setting_without_its_effect_gets_a_warning(p):
    p.serve(JETSTREAM)
    file = 'streams { Q { subjects: "q.*", retention: workqueue, consumers { C { %s } } } }'
    backoff = 'filter_subject: "q.a", backoff: ["1s", "5s"]'
    assert attempt(p, "apply", "-", stdin=file % f'{backoff}, ack_wait: "1s"').stderr == ""
    for settings in backoff, 'filter_subject: "q.a"':
        assert "replaces its ack_wait" in attempt(p, "apply", "-", stdin=file % f'{settings}, ack_wait: "9s"').stderr
    assert attempt(p, "consumer", "edit", "Q", "C", "--filter", "q.a,q.b").stderr.count("warning") == 0
    for subject in "q.c", "q.a", "q.d":
        p.run("pub", "-J", subject, "job")
    p.run("consumer", "next", "Q", "C")
    for filters, warns in ("q.a,q.d", False), ("q.a,q.c", True):
        run = attempt(p, "consumer", "edit", "Q", "C", "--filter", filters, "--dry-run")
        assert ("does not go back" in run.stderr) == warns, run
    assert "does not go back" in attempt(p, "apply", "-", stdin=file % 'filter_subjects: ["q.*"]').stderr


def test_check_and_several_files(p):
    p.serve(JETSTREAM)
    (p.dir / "a").write_text("streams { COPY { mirror: S } }")
    (p.dir / "b").write_text("streams { S { consumers { C {} } } }")
    assert attempt(p, "apply", "a", "b", "--check").returncode == DIFFERS and p.json("stream", "ls") == []
    assert p.run("apply", "a", "b").index("stream S") == len("Created ")
    assert "twice" in p.run("apply", "b", "b", code=USAGE)
    p.run("consumer", "add", "S", "extra")
    p.run("kv", "add", "other")
    assert p.run("apply", "a", "b", "--check") == "Not in the file: consumer S > extra\n" \
        "Not in the file: bucket other\n0 to create, 0 to update, 3 unchanged, 2 not in the file\n"
    assert json.loads(p.run("apply", "a", "b", "--check", "--json").splitlines()[0]) == \
        {"action": "undeclared", "stream": "S", "consumer": "extra"}


def test_long_lists_need_little_memory_and_work(p):
    if p.program != MIDGE:
        return
    p.serve(JETSTREAM)
    streams = {name: {"subjects": [f"{name}.{i}.>" for i in range(30000)]} for name in "AB"}
    streams["A"].update(metadata={f"k{i}": "v" for i in range(8000)},
                        consumers={"C": {"filter_subjects": [f"A.{i}.x" for i in range(20000)]}})
    streams.update({f"N{i}": {"max_msgs": i + 1} for i in range(3000)})
    (p.dir / "f").write_text(json.dumps({"streams": streams}))
    process = subprocess.Popen([MIDGE, "apply", "f", "--dry-run"], cwd=p.dir, env=p.env, stdout=subprocess.PIPE,
                               preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CPU, (120, 120)))
    with process.stdout:
        assert re.search(rb"3003 to create", process.stdout.read())
    _, process.returncode, usage = os.wait4(process.pid, 0)
    print(f"apply needed {usage.ru_maxrss >> 10} MiB and {usage.ru_utime:.1f} s")
    assert usage.ru_maxrss < 1 << 20


if __name__ == "__main__":
    sys.exit(main(globals()))
