#!/usr/bin/env python3
"""test_commands_why.py BUILD: traces, unfinished messages, backoff, the log of changes and the commands for scripts,
on one server and on three."""
import base64
import json
import re
import signal
import socket
import subprocess
import sys
import time
import urllib.request

sys.dont_write_bytecode = True
from test_commands import GO, MIDGE, NO_REPLY, NOT_FOUND, REFUSED, USAGE, Client, main  # noqa: E402

ACCOUNTS = """no_auth_user: admin
accounts {
  SHOP {
    jetstream: on
    users: [{user: admin, password: p}
      {user: till, password: p, permissions {publish {allow: ["orders.>", "jobs.>", "old.>"], deny: "orders.secret"}}}
      {user: meter, password: p, permissions {publish: "orders.>", subscribe {deny: ">"}}}
      {user: limited, password: p, permissions {subscribe {deny: "jobs.>"}}}
      GRANTED
      {user: puller, password: p, permissions {publish: "$JS.API.CONSUMER.MSG.NEXT.JOBS.mail",
                                               subscribe {deny: "jobs.mail.hr"}}}]
    mappings {"old.*": "orders.$1", "moved": "nowhere"}
    exports: [{stream: "news.>"}, {stream: "sensor.>"}, {service: open, allow_trace: true}, {service: closed},
              {service: "$JS.API.CONSUMER.MSG.NEXT.JOBS.mail", response_type: stream}]
  }
  OTHER {
    users: [{user: other, password: p}]
    imports: [{stream {account: SHOP, subject: "news.>"}}, {stream {account: SHOP, subject: "sensor.>"}, prefix: shop}
      {service {account: SHOP, subject: open}}, {service {account: SHOP, subject: closed}}
      {service {account: SHOP, subject: "$JS.API.CONSUMER.MSG.NEXT.JOBS.mail"}, to: "shop.CONSUMER.MSG.NEXT.JOBS.mail"}]
  }
  SYS {users: [{user: sys, password: p}]}
}
system_account: SYS
"""
GRANTED = '{user: granted, password: p, permissions {use_consumer: "JOBS.mail", publish: "jobs.>", inbox: _INBOX_g}}'


def login(user):
    return ["--user", user, "--password", "p"]


def serve(p, count, more="", programs=(), monitors=()):
    """Starts the servers, and returns their client ports. The commands use the last one."""
    routes, ports, own = [p.port() for _ in range(count)], [], p.program
    for i, route in enumerate(routes):
        urls = json.dumps([f"nats://127.0.0.1:{r}" for r in routes])
        cluster = f"cluster {{name: c, listen: 127.0.0.1:{route}, routes: {urls}}}\n" if count > 1 else ""
        p.program = programs[i] if programs else own
        accounts = ACCOUNTS.replace("GRANTED", GRANTED if p.program == MIDGE else "")
        config = f"jetstream {{store_dir: js{i}}}\n{cluster}{accounts}{more if i == 0 else ''}"
        http = f"http: 127.0.0.1:{monitors[i]}\n" if monitors else ""
        ports.append(p.serve(http + config, f"n{i}")[1])
    p.program = own
    while count > 1 and len(re.findall("meta leader|current", attempt(p, "cluster", "info", *login("sys")).stdout)) < 3:
        time.sleep(0.1)
    return ports


def attempt(p, *args, code=None):
    r = subprocess.run([MIDGE, *map(str, args)], cwd=p.dir, env=p.env, stdin=subprocess.DEVNULL, capture_output=True,
                       text=True, timeout=120)
    assert code in (None, r.returncode), r
    return r


def until(check):
    while not (result := check()):
        time.sleep(0.05)
    return result


def on_one_and_three(test):
    """Runs the test on one midge and on three."""
    def variant(count):
        return lambda p: test(p, count) if p.program == MIDGE else None
    globals()[f"test_{test.__name__}_on_one"], globals()[f"test_{test.__name__}_on_three"] = variant(1), variant(3)


def add_queue(p, count, *options, limits=()):
    p.run("stream", "add", "JOBS", "--subjects", "jobs.>", "--retention", "workqueue", "--replicas", count, *limits)
    p.run("stream", "add", "DEAD", "--subjects", "dead", "--replicas", count)
    p.run("consumer", "add", "JOBS", "mail", "--filter", "jobs.mail.>", *options)


def publish(p, *names):
    for name in names:
        p.run("pub", "-J", f"jobs.mail.{name}", name)


def pull(client):
    """Takes one job, and returns its ack subject."""
    return client.request("$JS.API.CONSUMER.MSG.NEXT.JOBS.mail", b"1")[0]


def pending(p, *options):
    return [json.loads(line) for line in p.run("consumer", "pending", "JOBS", "mail", "--json", *options).splitlines()]


def trace(p, *args, code=0):
    return attempt(p, "trace", *args, code=code).stdout


@on_one_and_three
def the_list_names_states_and_workers(p, count):
    ports = serve(p, count)
    add_queue(p, count, "--wait", "1h", "--max-deliver", "2")
    publish(p, *"abcdef")
    workers = [Client(ports[i % count], {"name": f"w{i}"}) for i in range(3)]
    acks = [pull(workers[i % 3]) for i in range(6)]
    workers[0].request(acks[3], b'-NAK {"delay":3600000000000}')
    workers[0].request(acks[4], b"-NAK")
    workers[0].request(pull(workers[0]), b"-NAK")
    workers[0].request(acks[1], b"-NAK")
    pull(workers[2])
    workers[0].request(acks[5], b"-NAK")
    rows = pending(p)
    assert [(r["stream_seq"], r["subject"][-1], r["state"], r["deliveries"]) for r in rows] == [
        (1, "a", "with_worker", 1), (2, "b", "with_worker", 2), (3, "c", "with_worker", 1), (4, "d", "delayed", 1),
        (5, "e", "exhausted", 2), (6, "f", "due", 1)], rows
    assert [(r["worker"]["name"], r["worker"]["server"]) for r in rows[:3]] == [
        ("w0", "n0"), ("w2", f"n{2 % count}"), ("w2", f"n{2 % count}")], rows
    assert all(r["stored"][:19] <= r["since"][:19] < r["until"] for r in rows[:4]), rows
    assert [r["stream_seq"] for r in pending(p, "--state", "exhausted")] == [5]
    assert [r["stream_seq"] for r in pending(p, "--from", 3, "--count", 2)] == [3, 4]
    assert re.search(r"^1 +jobs.mail.a .* with_worker .* w0, connection \d+ at n0, user admin",
                     p.run("consumer", "pending", "JOBS", "mail"), re.M)
    assert p.json("consumer", "info", "JOBS", "mail")["delivered"]["consumer_seq"] == 8
    p.run("consumer", "pending", "JOBS", "none", code=NOT_FOUND)
    if count > 1:
        p.run("cluster", "step-down", "JOBS", "mail")
        assert [r["state"] for r in pending(p)] == [r["state"] for r in rows]


@on_one_and_three
def the_list_needs_only_the_right_to_pull(p, count):
    ports = serve(p, count)
    add_queue(p, count, "--wait", "1h")
    publish(p, "a", "hr")
    worker = Client(ports[0], {"name": "private"})
    pull(worker), pull(worker)
    for options in login("granted"), login("puller"), [*login("other"), "--js-api-prefix", "shop"]:
        rows = pending(p, *options)
        assert [r.get("subject") for r in rows] == ["jobs.mail.a", None if "puller" in options else "jobs.mail.hr"]
        assert set(rows[0]["worker"]) - {"server_id_prefix"} == {"server", "cid"}, rows
    assert "Permissions Violation" in p.run("consumer", "pending", "JOBS", "mail", *login("till"), code=REFUSED)
    assert "Permissions Violation" in p.run("consumer", "skip", "JOBS", "mail", 1, "-f", *login("puller"), code=REFUSED)
    p.run("consumer", "skip", "JOBS", "mail", 1, "-f", *login("granted"))
    assert [r["stream_seq"] for r in pending(p)] == [2]


def test_the_list_through_a_leaf_node(p):
    if p.program != MIDGE:
        return
    hub = p.port()
    user = '{user: leaf, password: p, permissions {use_consumer: "JOBS.mail"}}'
    _, port = p.serve(f"jetstream {{store_dir: js, domain: hub}}\nleafnodes {{listen: 127.0.0.1:{hub}}}\n"
                      f"no_auth_user: a\naccounts {{A {{jetstream: on, users: [{{user: a, password: p}}, {user}]}}}}")
    add_queue(p, 1, "--wait", "1h")
    publish(p, "a")
    pull(Client(port))
    p.serve(f'leafnodes {{remotes: [{{url: "nats://leaf:p@127.0.0.1:{hub}"}}]}}', "leaf")
    until(lambda: attempt(p, "consumer", "info", "JOBS", "mail", "--js-domain", "hub").returncode == 0)
    assert [r["subject"] for r in pending(p, "--js-domain", "hub")] == ["jobs.mail.a"]
    p.run("consumer", "skip", "JOBS", "mail", 1, "-f", "--js-domain", "hub")
    assert pending(p, "--js-domain", "hub") == []


@on_one_and_three
def metrics_show_late_and_lost_work(p, count):
    monitors = [p.port() for _ in range(count)]
    ports = serve(p, count, monitors=monitors)

    def values(name):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        pages = "".join(opener.open(f"http://127.0.0.1:{m}/metrics").read().decode() for m in monitors)
        return [float(value) for value in re.findall(rf"^jetstream_{name}{{.*}} (\S+)$", pages, re.M)]

    add_queue(p, count, "--wait", "1h", "--dead-letter", "dead", limits=("--max-msgs", 2))
    p.run("stream", "edit", "DEAD", "--subjects", "dead,other", "-f")
    p.run("pub", "-J", "other", "no dead letter")
    until(lambda: values("stream_dead_letters") == [0] * count)
    assert (values("consumer_oldest_waiting_seconds"), values("consumer_missed_messages")) == ([0], [])
    publish(p, *"abc")
    until(lambda: values("consumer_missed_messages") == [1])
    assert 0 < until(lambda: max(values("consumer_oldest_waiting_seconds"))) < 600
    pull(Client(ports[0]))
    p.run("consumer", "dead-letter", "JOBS", "mail", 2, "-f")
    until(lambda: values("stream_dead_letters") == [1] * count)


@on_one_and_three
def skips_and_dead_letters_say_what_happened(p, count):
    ports = serve(p, count)
    add_queue(p, count, "--wait", "1h")
    publish(p, *"abcd")
    worker = Client(ports[0])
    acks = [pull(worker) for _ in range(3)]
    p.run("consumer", "skip", "JOBS", "mail", 1, code=USAGE)
    assert p.json("consumer", "skip", "JOBS", "mail", 1, "-f")["result"] == "skipped"
    assert "finished already" in p.run("consumer", "skip", "JOBS", "mail", 1, "-f", code=REFUSED)
    assert "not reached" in p.run("consumer", "skip", "JOBS", "mail", 4, "-f", code=REFUSED)
    assert "no midge.dead_letter" in p.run("consumer", "dead-letter", "JOBS", "mail", 2, "-f", code=REFUSED)
    p.run("consumer", "edit", "JOBS", "mail", "--dead-letter", "dead")
    p.run("consumer", "dead-letter", "JOBS", "mail", 2, "-f", "--reason", "poison")
    until(lambda: p.json("stream", "info", "JOBS")["state"]["messages"] == 2)
    assert "Midge-Dead-Letter-Detail: poison" in p.run("stream", "get", "DEAD", 1)
    worker.request(acks[2], b"-NAK")
    pull(worker)
    assert json.loads(worker.request(acks[2], b"+SKIP")[1])["result"] == "delivered_again"
    p.run("stream", "rm", "DEAD", "-f")
    p.run("consumer", "dead-letter", "JOBS", "mail", 3, "-f")
    assert [r["state"] for r in pending(p)] == ["awaits_dead_letter"]
    assert "already" in p.run("consumer", "skip", "JOBS", "mail", 3, "-f", code=REFUSED)


@on_one_and_three
def a_trace_finds_each_mistake(p, count):
    mqtt = p.port()
    ports = serve(p, count, f"mqtt {{listen: 127.0.0.1:{mqtt}}}")
    add_queue(p, count, "--wait", "1h", "--max-pending", 1, limits=["--max-msgs", 2])
    billing = Client(ports[0], {"name": "billing"})
    billing.socket.sendall(b"SUB orders.new 2\r\n")
    lamp = socket.create_connection(("127.0.0.1", mqtt), timeout=60)
    lamp.sendall(b"\x10\x10\0\x04MQTT\x04\x02\0\0\0\x04lamp" + b"\x82\x0d\0\x01\0\x08cmd/lamp\0")
    assert lamp.makefile("rb").read(9)[4] == 0x90
    until(lambda: "named billing" in attempt(p, "trace", "orders.new").stdout)
    assert "old.new becomes orders.new" in trace(p, "old.new")
    assert "moved becomes nowhere" in trace(p, "moved", code=NO_REPLY)
    assert re.search(r"MQTT subscriber: +cmd.lamp", until(lambda: attempt(p, "trace", "cmd.lamp").stdout))
    assert "orders.new (subscriber billing)" in trace(p, "order.new", code=NO_REPLY)
    assert "jobs.> (stream JOBS)" in trace(p, "job.mail.a", code=NO_REPLY)
    assert re.search(r"no consumer matches jobs.email.a.*jobs.mail.> \(consumer mail\)", trace(p, "jobs.email.a"), re.S)
    assert "export and an import" in trace(p, "orders.new", *login("other"), code=NO_REPLY)
    other = Client(ports[-1], {"user": "other", "pass": "p"})
    other.socket.sendall(b"SUB news.> 2\r\n")
    until(lambda: "to account OTHER" in attempt(p, "trace", "news.x").stdout)
    assert "no worker is pulling" in trace(p, "jobs.mail.a")
    assert p.json("stream", "info", "JOBS")["state"]["last_seq"] == 0
    publish(p, *"abc")
    hung = Client(ports[0], {"name": "hung"})
    pull(hung)
    p.run("consumer", "pause", "JOBS", "mail", "1h")
    report = trace(p, "jobs.mail.a")
    for finding in ("reached max_msgs (2)", "removed 1 messages", "is paused", "reached max_ack_pending",
                    "message 2 is", "worker: hung"):
        assert finding in report, (finding, report)
    assert p.json("trace", "jobs.mail.a")["streams"][0]["consumers"][0]["matches"]
    trace(p, "orders.new", "real", "--deliver")
    assert billing.receive()[1].endswith(b"real")


@on_one_and_three
def a_trace_shows_only_what_the_user_may_see(p, count):
    ports = serve(p, count)
    add_queue(p, count)
    p.run("consumer", "add", "JOBS", "hidden", "--filter", "jobs.hidden")
    spy = Client(ports[-1], {"name": "private"})
    spy.socket.sendall(b"SUB orders.* 2\r\nSUB _INBOX.*.* 3\r\n")
    spy.request(spy.inbox, b"")
    assert 'refused: deny entry "orders.secret"' in trace(p, "orders.secret", *login("till"), code=REFUSED)
    assert 'refused: deny entry "orders.secret"' in trace(p, "old.secret", *login("till"), code=REFUSED)
    assert "refused: not in the allow list" in trace(p, "order.new", *login("meter"), code=REFUSED)
    for user in "till", "meter":
        report = p.json("trace", "orders.new", *login(user))
        assert report["rule"] == 'allow entry "orders.>"' and report["taken"]
        assert not re.search(r"private|orders\.\*", json.dumps(report)), report
    assert spy.request(spy.inbox, b"nothing before")[1] == b"nothing before"
    assert "JOBS" not in trace(p, "jobs.hidden", *login("till"))
    report = trace(p, "jobs.mail.a", *login("granted"))
    assert re.search(r"Consumer: +mail", report) and "hidden" not in report
    assert "orders" not in trace(p, "order.new", *login("other"), code=NO_REPLY)


def outcome(p, *args):
    r = attempt(p, "trace", *args, "--json")
    result = json.loads(r.stdout)["outcome"]
    assert r.returncode == {"refused": REFUSED, "not_taken": NO_REPLY}.get(result, 0), r
    return result


@on_one_and_three
def a_trace_says_only_what_it_knows_about_imports(p, count):
    ports = serve(p, count)
    Client(ports[0], {"user": "other", "pass": "p"}).socket.sendall(b"SUB sensor.> 2\r\n")
    report = trace(p, "sensor.x", code=NO_REPLY)
    assert "No import" not in report and "`prefix`" in report, report
    assert "nothing takes it there" in trace(p, "open", *login("other"), code=NO_REPLY)
    assert outcome(p, "closed", *login("other")) == "unknown"
    responder = Client(ports[0])
    responder.socket.sendall(b"SUB open 2\r\n")
    until(lambda: outcome(p, "open", *login("other")) == "taken")


def a_trace_agrees_with_a_publish(p, count):
    ports = serve(p, count)
    cases = {"msgs": {"max_msgs": 1}, "bytes": {"max_bytes": 150}, "roomy": {"max_bytes": 300},
             "per": {"max_msgs_per_subject": 1, "discard_new_per_subject": True},
             "replaces": {"max_msgs": 1, "max_msgs_per_subject": 1}, "size": {"max_msg_size": 80}}
    for name, limits in cases.items():
        subject = f"jobs.{name}"
        (p.dir / "s.json").write_text(json.dumps({"subjects": [subject], "discard": "new", **limits}))
        p.run("stream", "add", name, "--config", "s.json", "--replicas", count)
        p.run("pub", "-J", subject, "x" * 80)
        until(lambda: all(outcome(p, subject, "-s", f"127.0.0.1:{port}") != "not_taken" for port in ports))
        for body in "x" * 80, "x" * 81:
            [said] = {outcome(p, subject, body, "-s", f"127.0.0.1:{port}") for port in ports}
            restricted = outcome(p, subject, body, *login("till")) if p.program == MIDGE else "unknown"
            happened = "refused" if attempt(p, "pub", "-J", subject, body).returncode else "taken"
            assert said == happened or (p.program == GO and said == "unknown"), (name, len(body), said)
            assert restricted in (happened, "unknown"), (name, len(body), restricted)


on_one_and_three(a_trace_agrees_with_a_publish)


def test_a_trace_of_a_go_server_does_not_contradict_a_publish(p):
    if p.program == GO:
        a_trace_agrees_with_a_publish(p, 1)


@on_one_and_three
def a_trace_leaves_its_headers_out(p, count):
    serve(p, count)
    p.run("stream", "add", "S", "--subjects", "s", "--max-msg-size", 100, "--replicas", count)
    trace(p, "s", "x" * 100, "--deliver")
    trace(p, "s", "x", "--deliver", "-H", "K: v")
    first, second = p.json("stream", "get", "S", 1), p.json("stream", "get", "S", 2)
    assert "hdrs" not in first and base64.b64decode(second["hdrs"]) == b"NATS/1.0\r\nK: v\r\n\r\n", (first, second)


def test_a_trace_finds_a_full_account(p):
    if p.program != MIDGE:
        return
    p.serve("jetstream {store_dir: js}\nno_auth_user: a\n"
            "accounts {A {jetstream {max_file: 300, max_mem: 0}, users: [{user: a, password: p}]}}")
    p.run("stream", "add", "S", "--subjects", "s")
    assert [outcome(p, "s", "x" * size) for size in (400, 200, 200)] == ["refused", "taken", "taken"]
    p.run("pub", "-J", "s", "x" * 200)
    assert outcome(p, "s", "x" * 200) == "refused"


def test_a_trace_at_max_payload(p):
    p.serve("jetstream {store_dir: js}\nmax_payload: 4096")
    p.run("stream", "add", "S", "--subjects", "s")
    p.run("stream", "add", "T", "--subjects", "t", "--max-msg-size", 4095)
    assert outcome(p, "s", "x" * 4096) == "taken" and outcome(p, "t", "x" * 4096) == "refused"
    assert "4097 bytes" in p.run("trace", "s", "x" * 4097, code=REFUSED)
    trace(p, "s", "x" * 4096, "--deliver")
    until(lambda: p.json("stream", "info", "S")["state"]["bytes"] > 4096)


def test_a_trace_of_the_api_and_of_an_unrelated_subject(p):
    p.serve("jetstream {store_dir: js}")
    p.run("stream", "add", "A", "--subjects", "by.>")
    report = trace(p, "$JS.API.STREAM.DELETE.A")
    assert "by.>" not in report and (p.program == GO or "the server itself" in report), report
    assert "by.>" not in trace(p, "hr.salary.paid", code=NO_REPLY)
    assert "by.>" in trace(p, "bx.salary.paid", code=NO_REPLY)


def test_the_list_after_a_restart_of_the_workers_server(p):
    if p.program != MIDGE:
        return
    ports = serve(p, 3, "server_tags: [home]")
    p.env["NATS_URL"] = f"127.0.0.1:{ports[0]}"
    p.run("stream", "add", "JOBS", "--subjects", "jobs.>", "--tag", "home")
    p.run("consumer", "add", "JOBS", "mail", "--wait", "1h")
    publish(p, "a")
    worker = Client(ports[2], {"name": "real"})
    until(lambda: attempt(p, "consumer", "info", "JOBS", "mail", "-s", f"127.0.0.1:{ports[2]}").returncode == 0)
    pull(worker)
    before = pending(p)[0]["worker"]
    assert before["name"] == "real"
    p.processes[2].terminate()
    p.processes[2].wait()
    port = p.serve((p.dir / "n2.conf").read_text().split("\n", 2)[2], "n2")[1]
    p.env["NATS_URL"] = f"127.0.0.1:{ports[0]}"
    others = [Client(port, {"name": "innocent"}) for _ in range(before["cid"])]
    after = until(lambda: (w := pending(p)[0]["worker"]).keys() & {"name", "reason"} and w)
    assert others and "name" not in after and after["reason"] == "its server has restarted", after
    assert "innocent" not in trace(p, "jobs.mail.a")


def test_health_looks_again(p):
    if p.program != MIDGE:
        return
    p.serve("jetstream {store_dir: js}")
    p.run("stream", "add", "S", "--subjects", "s", "--max-msgs", 1, "--discard", "new")
    for _ in range(2):
        p.run("pub", "-J", "s", "x")
        assert "stream_full" in attempt(p, "health", code=0).stderr
        p.run("stream", "purge", "S", "-f")
        assert "stream_full" not in attempt(p, "health", code=0).stderr


def test_a_trace_on_either_server(p):
    ports = serve(p, 1)
    add_queue(p, 1)
    billing = Client(ports[0], {"name": "billing"})
    billing.socket.sendall(b"SUB orders.new 2\r\n")
    billing.request(billing.inbox, b"")
    assert re.search("old.new becomes orders.new.*named billing", trace(p, "old.new"), re.S)
    assert re.search(r"Stream: +JOBS.*Consumer: +mail", trace(p, "jobs.mail.a"), re.S)
    assert "orders.new (subscriber billing)" in trace(p, "order.new", code=NO_REPLY)
    attempt(p, "trace", "orders.secret", *login("till"), code=REFUSED)
    assert billing.request(billing.inbox, b"nothing before")[1] == b"nothing before"
    assert p.json("stream", "info", "JOBS")["state"]["last_seq"] == 0
    if p.program == GO:
        publish(p, "a")
        assert "Go server" in p.run("consumer", "pending", "JOBS", "mail", code=REFUSED)
        assert p.json("consumer", "info", "JOBS", "mail")["num_pending"] == 1


@on_one_and_three
def backoff_delays_a_plain_nak(p, count):
    serve(p, count)
    add_queue(p, count, "--backoff", "1h,1d", "--wait", "45s")
    config = p.json("consumer", "info", "JOBS", "mail")["config"]
    assert (config["metadata"]["midge.backoff"], config["ack_wait"]) == ("1h0m0s,24h0m0s", 45 * 10**9)
    assert "backoff" not in config
    publish(p, "a", "b")
    p.run("consumer", "next", "JOBS", "mail", "--nak")
    assert p.run("consumer", "next", "JOBS", "mail", "--raw") == "b\n"
    assert [r["state"] for r in pending(p)] == ["delayed"]
    assert "midge.backoff" not in p.json("consumer", "edit", "JOBS", "mail", "--backoff", "none")["config"]["metadata"]


def test_backoff_beside_a_go_server(p):
    if p.program != GO:
        return
    ports = serve(p, 3, programs=[GO, MIDGE, MIDGE])
    p.run("stream", "add", "S", "--replicas", 3)
    for i, port in enumerate(ports[:2]):
        r = attempt(p, "consumer", "add", "S", f"c{i}", "--backoff", "1s,1m", "--json", "-s", f"127.0.0.1:{port}",
                    code=0)
        config = json.loads(r.stdout)["config"]
        assert "NAK" in r.stderr and config["backoff"] == [10**9, 60 * 10**9] and "midge.backoff" not in r.stdout


@on_one_and_three
def the_log_names_who_has_changed_something(p, count):
    ports = serve(p, count)
    p.run("stream", "add", "S", "--subjects", "s", "--replicas", count)
    p.run("consumer", "add", "S", "C")
    p.run("consumer", "add", "S", "E", "--ephemeral", "--inactive-threshold", "1h")
    p.run("pub", "-J", "s", "x", "--count", 3)
    p.run("stream", "backup", "S", "saved")
    client = Client(ports[0])
    client.call("$JS.API.STREAM.UPDATE.S", p.json("stream", "info", "S")["config"])
    client.request("$JS.API.STREAM.PURGE.NONE", b"")
    for command in ("stream edit S --description d", "consumer edit S C --max-pending 5", "consumer pause S C 1h",
                    "consumer resume S C", "consumer reset S C --sequence 2 -f", "stream rmm S 1 -f",
                    "stream purge S -f",
                    "consumer rm S E -f", "consumer rm S C -f", "stream rm S -f", "stream restore saved"):
        p.run(*command.split(), "--connection-name", 'ops "1"')

    def lines():
        return re.findall(r"JetStream change: (.*)", "".join(f.read_text() for f in p.dir.glob("n?.log")))

    who = r' by user "admin" of account "SHOP", connection \d+ named "ops \\"1\\"" from "127.0.0.1" at server "n\d"$'
    consumer, stream = 'consumer "C" of stream "S" in account "SHOP"', 'stream "S" in account "SHOP"'
    wanted = sorted([f"update of {stream}", f"update of {consumer}", f"pause of {consumer}", f"resume of {consumer}",
                     f"reset request for {consumer} (to sequence 2)", f"message delete in {stream} (sequence 1)",
                     f"purge of {stream} (messages: 2)", f"delete of {consumer}", f"delete of {stream}",
                     f"restore of {stream}"])
    until(lambda: any(line.startswith("restore") for line in lines()))
    assert sorted(re.sub(who, "", line) for line in lines()) == wanted, lines()
    client.send("$JS.API.STREAM.PURGE.S", b'{"filter":"s"}')
    until(lambda: any(' on "s" (messages: 3)' in line for line in lines()))
    for _ in range(200):
        client.call("$JS.API.STREAM.PURGE.S", {})
    p.run("stream", "rm", "S", "-f")
    until(lambda: sum(line.startswith("delete of stream") for line in lines()) == 2)
    assert len(lines()) < 60


def test_lines_json_and_templates(p):
    p.serve("jetstream {store_dir: js}\nmax_payload: 4096")
    p.run("stream", "add", "S", "--subjects", "s.*")
    sub = p.start("sub", "s.*", "--json", "--count", "5")
    assert "4 messages" in p.run("pub", "s.{{Count}}", "--lines", stdin=b"\xef\xbb\xbfa\r\n\n{{Count}}\n\xff")
    assert p.json("pub", "-J", "s.x", "{{Time}}", "-H", "K: {{ID}}", "--no-templates")["seq"] == 5
    got = [json.loads(line) for line in sub.communicate()[0].splitlines()]
    assert [(m["subject"], m.get("text")) for m in got] == [
        ("s.1", "a"), ("s.2", ""), ("s.3", "{{Count}}"), ("s.4", None), ("s.x", "{{Time}}")]
    assert base64.b64decode(got[3]["data"]) == b"\xff" and got[4]["headers"] == {"K": ["{{ID}}"]}
    assert "line 2 is too long" in p.run("pub", "t", "--lines", stdin=b"a\n" + b"x" * 200000, code=REFUSED)
    p.run("pub", "t", "body", "--lines", code=USAGE)
    assert p.json("sub", "--stream", "S", "--last", "-T")["seq"] == 5
    p.run("consumer", "add", "S", "C")
    assert {"seq": 1, "deliveries": 1, "text": "a"}.items() <= p.json("consumer", "next", "S", "C").items()
    p.start("reply", "echo")
    assert p.json("request", "echo", "{{Count}}", "--no-templates")["text"] == "{{Count}}"
    p.run("kv", "add", "B")
    p.run("kv", "put", "B", "k", "v")
    assert {"key": "k", "operation": "PUT", "text": "v"}.items() <= p.json("kv", "watch", "B", "--count", 1).items()
    follower = subprocess.Popen([MIDGE, "pub", "s.slow", "--lines"], env=p.env, stdin=subprocess.PIPE,
                                stdout=subprocess.DEVNULL)
    p.processes.append(follower)
    follower.stdin.write(b"early\n")
    follower.stdin.flush()
    until(lambda: p.json("stream", "info", "S")["state"]["last_seq"] == 6)


def reset_and_unpin(p, count):
    serve(p, count)
    p.run("stream", "add", "S", "--subjects", "s", "--replicas", count)
    (p.dir / "c.json").write_text(json.dumps({"ack_policy": "explicit", "priority_groups": ["g"],
                                              "priority_policy": "pinned_client", "priority_timeout": 3600 * 10**9}))
    p.run("consumer", "add", "S", "C", "--config", "c.json", "--wait", "1h")
    p.run("pub", "-J", "s", "{{Count}}", "--count", 3)
    second = p.json("stream", "get", "S", 2)["time"]
    for when, seq in ("2999-01-01T00:00:00Z", 4), ("1h", 1), (second, 2):
        assert p.run("consumer", "reset", "S", "C", "--time", when, "-f").split()[-1] == str(seq), when
    p.run("consumer", "reset", "S", "C", "--time", "yesterday", "-f", code=USAGE)
    # A worker that is killed leaves its pin behind.
    killed = p.start("consumer", "next", "S", "C", "--raw", "--wait", "1h", ready=False)
    assert killed.stdout.readline() == b"2\n"
    killed.kill()
    p.run("consumer", "next", "S", "C", "--timeout", "1s", code=NO_REPLY)
    p.run("consumer", "unpin", "S", "C")
    assert p.run("consumer", "next", "S", "C", "--raw") == "3\n"


on_one_and_three(reset_and_unpin)


def test_reset_and_unpin_on_the_go_server(p):
    if p.program == GO:
        reset_and_unpin(p, 1)


JOB = """
import os, sys, time
body, env = sys.stdin.read(), os.environ
print(env["MIDGE_JOB_SUBJECT"], env["MIDGE_JOB_DELIVERIES"], env.get("MIDGE_JOB_HEADERS"), body, flush=True)
while body == "waits" and not os.path.exists("go-on"):
    time.sleep(0.02)
sys.exit(65 if body == "bad" else 1 if body == "flaky" and env["MIDGE_JOB_DELIVERIES"] == "1" else 0)
"""


@on_one_and_three
def a_worker_acks_by_the_exit_code(p, count):
    serve(p, count)
    add_queue(p, count, "--dead-letter", "dead", "--backoff", "10ms")
    work, program = ["consumer", "work", "JOBS", "mail"], ["--", sys.executable, "-c", JOB]
    p.run("pub", "-J", "jobs.mail.$(touch${IFS}x)", "`touch x`", "-H", "K: v")
    publish(p, "bad", "flaky")
    assert "cannot run" in p.run(*work, "--", "no-such-program", code=REFUSED)
    assert p.run(*work, "--count", 4, *program).splitlines() == [
        'jobs.mail.$(touch${IFS}x) 1 {"K":["v"]} `touch x`', "jobs.mail.bad 1 None bad", "jobs.mail.flaky 1 None flaky",
        "jobs.mail.flaky 2 None flaky"]
    until(lambda: p.json("stream", "info", "JOBS")["state"]["messages"] == 0)
    assert not (p.dir / "x").exists() and "Detail: exit code 65" in p.run("stream", "get", "DEAD", 1)

    p.run("consumer", "edit", "JOBS", "mail", "--wait", "3s", "--backoff", "1h")
    publish(p, "waits")
    worker = p.start(*work, *program, ready=False)
    first = until(lambda: pending(p))[0]
    until(lambda: pending(p)[0]["since"] > first["since"])
    worker.send_signal(signal.SIGTERM)
    (p.dir / "go-on").touch()
    assert worker.wait() == -signal.SIGTERM and pending(p) == []

    (p.dir / "go-on").unlink()
    publish(p, "waits")
    assert "signal 9" in attempt(p, *work, "--count", 1, "--max-time", "100ms", *program, code=0).stderr
    assert [r["state"] for r in pending(p)] == ["delayed"]
    p.run(*work, "--idle", "100ms", *program)


FAILING = """
import sys
body = sys.stdin.read()
sys.stderr.write("\u00e4" * 100000 + f"\\nno {body}\\r\\nX: y\\n")
sys.exit(65 if body == "bad" else 3)
"""


@on_one_and_three
def dead_letters_name_their_cause_and_are_chosen_by_it(p, count):
    serve(p, count)
    add_queue(p, count, "--dead-letter", "dead", "--max-deliver", 2, "--backoff", "1ms")
    publish(p, "bad", "disk", "route", "quota")
    work = attempt(p, "consumer", "work", "JOBS", "mail", "--count", 7, "--", sys.executable, "-c", FAILING, code=0)
    assert work.stderr.count("\u00e4") == 700000
    until(lambda: p.json("stream", "info", "JOBS")["state"]["messages"] == 0)
    letters = [base64.b64decode(p.json("stream", "get", "DEAD", n)["hdrs"]).decode() for n in range(1, 5)]
    assert re.search("Reason: terminated\r\n.*Detail: exit code 65: \u00e4+ no bad  X: y\r\n", letters[0]), letters[0]
    for letter, body in zip(letters[1:], ["disk", "route", "quota"]):
        assert re.search(f"Reason: max_deliver\r\n.*Detail: exit code 3: \u00e4+ no {body}  X: y\r\n", letter), letter

    redrive = ["consumer", "redrive", "JOBS", "mail"]
    for refused in ["--reason", ""], ["--end-seq", 0], ["--start-seq", 3, "--end-seq", 2]:
        p.run(*redrive, *refused, code=USAGE)
    assert "only a dead letter" in p.run(*redrive, "--reason", "expired", "--without-letter", code=REFUSED)
    assert p.json(*redrive, "--reason", "expired")["redriven"] == 0
    for choice, body in ((["--reason", "no route"], "route"), (["--start-seq", 2, "--end-seq", 3], "disk"),
                         (["--reason", "max_deliver"], "quota"), ([], "bad")):
        assert p.json(*redrive, *choice)["redriven"] == 1
        assert p.run("consumer", "next", "JOBS", "mail", "--raw").strip() == body


def test_health_names_the_problems_of_all_servers(p):
    if p.program != MIDGE:
        return
    ports = serve(p, 3)
    add_queue(p, 1, "--dead-letter", "nowhere")
    publish(p, "a")
    p.run("consumer", "work", "JOBS", "mail", "--count", 1, "--", "sh", "-c", "exit 65")

    def health(port, *flags):
        return attempt(p, "health", "-s", f"127.0.0.1:{port}", *flags, code=0).stderr
    until(lambda: "dead_letters_failing" in health(ports[0]))
    outputs = [health(port) for port in ports]
    assert [text.count("dead_letters_failing") for text in outputs] == [1, 1, 1], outputs
    assert sum("dead_letters_failing on n" in text for text in outputs) == 2 and "not reported" not in "".join(outputs)
    ids = [reply["server"]["id"] for reply in p.json("cluster", "info", *login("sys"))]
    for port in ports:
        assert "JOBS" not in health(port, *login("other"))
        for server in ids:
            for user, forged in ("limited", ""), ("other", " _INBOX.x SHOP"):
                reply = attempt(p, "request", "$SYS.REQ.USER.INFO", f"midge_problems_of {server}{forged}", "--timeout",
                                "100ms", "-s", f"127.0.0.1:{port}", *login(user))
                assert "JOBS" not in reply.stdout


def test_a_full_bucket_says_how_to_remove_a_key(p):
    serve(p, 1)
    p.run("kv", "add", "B", "--history", 5, "--max-bucket-size", 200)
    p.run("kv", "put", "B", "k", "v")
    p.run("kv", "put", "B", "other", "v" * 100)
    for command in "del", "purge":
        assert "midge stream purge KV_B --subject '$KV.B.k'" in p.run("kv", command, "B", "k", "-f", code=REFUSED)
    p.run("stream", "purge", "KV_B", "--subject", "$KV.B.k", "-f")
    p.run("kv", "get", "B", "k", code=NOT_FOUND)


if __name__ == "__main__":
    sys.exit(main(globals()))
