#!/usr/bin/env python3
"""test_commands_replacing.py BUILD: what a command replaces is kept until its successor works."""
import contextlib
import itertools
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

sys.dont_write_bytecode = True
from test_commands import MIDGE, REFUSED, main  # noqa: E402
from test_commands_risks import attempt  # noqa: E402

JETSTREAM = "jetstream { store_dir: js }"
DENYING = """jetstream { store_dir: %s }
no_auth_user: u
accounts { T { jetstream: on, users: [{user: u, password: p,
                                      permissions { publish { deny: "$JS.API.STREAM.%s" } }}] } }"""


def fill(p, name, text, count=2):
    attempt(p, "stream", "rm", name, "-f")
    p.run("stream", "add", name)
    p.run("pub", "-Jq", name, text, "--count", count)


def payloads(p, name):
    return attempt(p, "stream", "view", name, "--raw").stdout.split()


def interrupted(p, port, step, number, *args, at=b"PUB ", closes_output=False):
    """Runs a command through a proxy, and signals it after its `step`th request with the text `at` has reached the
    server. Returns whether the command got that far."""
    def forward(source, sink, count):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
                if count is not None and at in data and next(count) == step:
                    if closes_output:
                        command.stdout.close()
                    reached.set()
                    command.send_signal(number)
            sink.shutdown(socket.SHUT_WR)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                p.holders += client, server
                started.wait()
                for ends in (client, server, requests), (server, client, None):
                    threading.Thread(target=forward, args=ends, daemon=True).start()

    requests, started, reached = itertools.count(), threading.Event(), threading.Event()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        command = p.start(*args, "-s", f"127.0.0.1:{listener.getsockname()[1]}", ready=False)
        started.set()
        command.wait() if closes_output else command.communicate()
        command.stdout = None
        listener.shutdown(socket.SHUT_RDWR)
    return reached.is_set()


def test_a_restore_is_interrupted_at_each_request(p):
    """A kill leaves each old stream on the server or in the saved copy. The backup has the new one."""
    if p.program != MIDGE:
        return
    p.serve(JETSTREAM)
    fill(p, "S", "new")
    p.run("account", "backup", "b")
    outcomes = set()
    for step in itertools.count():
        server, port = p.serve(f"jetstream {{ store_dir: js{step} }}")  # An interrupted restore holds its name.
        fill(p, "S", "old")
        reached = interrupted(p, port, step, signal.SIGKILL, "account", "restore", "b", "--replace", "-f")
        found, saved = payloads(p, "S"), list(p.dir.glob("midge-replaced-*"))
        outcomes.add(" ".join(found))
        if found not in (["old"] * 2, ["new"] * 2):
            p.serve(f"jetstream {{ store_dir: back{step} }}")
            p.run("account", "restore", *saved)
            assert found == [] and payloads(p, "S") == ["old"] * 2, step
        server.kill()
        if not reached:
            break
        for directory in saved:
            shutil.rmtree(directory)
    assert outcomes == {"old old", "", "new new"} and found == ["new"] * 2 and not saved


def test_a_recovery_is_interrupted_at_each_request(p):
    """The tier lacks the consumer. A kill leaves it on the server or in the saved copy, until the recovery is done."""
    if p.program != MIDGE:
        return

    def state():
        return payloads(p, "S") == ["old"] * 2, attempt(p, "consumer", "info", "S", "C").returncode == 0

    old, recovered, outcomes = (True, True), (True, False), set()
    for step in itertools.count():
        (p.dir / f"tier{step}").mkdir()
        server, port = p.serve(f"jetstream {{ store_dir: js{step}, tier {{ url: 'file://{p.dir}/tier{step}' }} }}")
        p.run("stream", "add", "S", "--tier-upload-interval", "100ms")
        p.run("consumer", "add", "S", "C")
        p.run("pub", "-Jq", "S", "old", "--count", 2)
        while '"messages":2,' not in "".join(attempt(p, "tier", "ls", "S", "-c", "s.conf", "--json").stdout.split()):
            time.sleep(0.05)
        reached = interrupted(p, port, step, signal.SIGKILL, "tier", "recover", "S", "-c", "s.conf", "--replace", "-f",
                              "--keep-in", ".")
        found, saved = state(), list(p.dir.glob("midge-replaced-*"))
        outcomes.add(found)
        if found != old and (saved or found != recovered):
            attempt(p, "stream", "rm", "S", "-f")
            p.run("account", "restore", *saved)
            assert state() == old, step
        server.kill()
        if not reached:
            break
        for directory in saved:
            shutil.rmtree(directory)
    assert outcomes == {old, (False, False), recovered} and found == recovered and not saved, outcomes


def test_a_restore_outlives_the_reader_of_its_output(p):
    """Ctrl-C also ends the `tee` of a pipeline, and `head` ends by itself."""
    port = p.serve(JETSTREAM)[1]
    for name in "ABC":
        fill(p, name, "new")
    p.run("account", "backup", "b")
    for name in "ABC":
        fill(p, name, "old")
    restore = "account", "restore", "b", "--replace", "-f"
    for number, options, left in (signal.SIGINT, [], "old"), (0, ["--no-keep"], "new"):
        assert interrupted(p, port, 0, number, *restore, *options, at=b"STREAM.DELETE.", closes_output=True)
        assert [payloads(p, name) for name in "ABC"] == [[left] * 2] * 3 and not list(p.dir.glob("midge-replaced-*"))


def test_an_object_is_interrupted_at_each_request(p):
    port = p.serve(JETSTREAM)[1]
    p.run("object", "add", "B")
    (p.dir / "o").write_text("n" * 3000)
    for number in signal.SIGKILL, signal.SIGINT:
        for step in itertools.count():
            p.run("object", "put", "B", "--name", "o", "-f", stdin=b"old")
            reached = interrupted(p, port, step, number, "object", "put", "B", "o", "-f", "--chunk-size", "1KB")
            assert p.run("object", "get", "B", "o", "-O", "-") in ("old", "n" * 3000)
            if not reached:
                break
        assert step > 2


def test_backups_are_interrupted_at_each_change_of_a_file(p):
    if p.program != MIDGE:  # The steps are the command's own, so one server is enough.
        return
    if not shutil.which("strace"):
        print("SKIP interrupted backups: they need strace")
        return
    p.serve(JETSTREAM)
    fill(p, "S", "old")
    p.run("stream", "backup", "S", "stream")
    p.run("account", "backup", "account")
    fill(p, "S", "new", 1)
    for (kind, *name), call in itertools.product((["stream", "S"], ["account"]), ("rename", "unlink", "link", "rmdir")):
        calls = f"?{call},?{call}at,?{call}at2"
        for step in itertools.count(1):
            directory = f"{kind}-{call}-{step}"
            shutil.copytree(p.dir / kind, p.dir / directory)
            run = subprocess.run(["strace", "-o", "/dev/null", "-e", f"inject={calls}:signal=KILL:when={step}",
                                  MIDGE + "-cli", kind, "backup", *name, directory, "-f"], cwd=p.dir,
                                 env={**p.env, "ASAN_OPTIONS": "detect_leaks=0"}, capture_output=True)
            assert "intact" in p.run(kind, "verify", directory), directory
            p.run(kind, "backup", *name, directory, "-f")
            assert any("with 2 messages" in attempt(p, "stream", "verify", kept).stdout
                       for kept in p.dir.glob(f"{directory}.kept/*/S")), directory
            assert run.returncode in (0, -signal.SIGKILL), run
            if run.returncode == 0:
                break


def test_a_failed_restore_puts_the_old_streams_back(p):
    p.serve(JETSTREAM)
    p.run("stream", "add", "A")
    p.run("pub", "-J", "A", stdin=b"x" * 500000)
    fill(p, "B", "new")
    p.run("account", "backup", "b")
    p.serve("jetstream { store_dir: small, max_file_store: 200KB }", "small")
    for name in "AB":
        fill(p, name, "old")
        p.run("consumer", "add", name, "C")
    p.run("consumer", "next", "A", "C")
    assert "no writable" in p.run("account", "restore", "b", "--replace", "-f", "--keep-in", "x", code=REFUSED)
    run = attempt(p, "account", "restore", "b", "--replace", "-f")
    assert run.returncode == REFUSED and "as they were" in run.stdout, run
    assert payloads(p, "A") == payloads(p, "B") == ["old"] * 2 and not list(p.dir.glob("midge-replaced-*"))
    assert p.json("consumer", "info", "A", "C")["num_pending"] == 1


def test_nothing_is_deleted_that_cannot_be_saved(p):
    p.serve(DENYING % ("first", "none"))
    fill(p, "A", "new")
    p.run("account", "backup", "b")
    p.serve(DENYING % ("other", "SNAPSHOT.A"))
    fill(p, "A", "old")
    assert "--no-keep" in p.run("account", "restore", "b", "--replace", "-f", code=REFUSED)
    assert payloads(p, "A") == ["old"] * 2 and not list(p.dir.glob("midge-replaced-*"))
    p.run("account", "restore", "b", "--replace", "-f", "--no-keep")
    assert payloads(p, "A") == ["new"] * 2


def test_a_backup_keeps_what_it_does_not_continue(p):
    p.serve(JETSTREAM)
    fill(p, "S", "m")
    for change, lacks in ((lambda: None, None), (lambda: p.run("pub", "-J", "S", "m"), None),
                          (lambda: fill(p, "S", "m", 9), "3 messages that stream S had"),
                          (lambda: p.run("consumer", "add", "S", "C"), None),
                          (lambda: p.run("consumer", "rm", "S", "C", "-f"), "consumer C of stream S"),
                          (lambda: p.run("stream", "purge", "S", "--keep", 1, "-f"), None),
                          (lambda: p.run("stream", "purge", "S", "-f"), "all 1 messages"), (lambda: None, None)):
        change()
        for command in ["account", "backup", "account"], ["stream", "backup", "S", "stream"]:
            run = attempt(p, *command, "-f")
            assert run.returncode == 0 and (lacks in run.stderr if lacks else run.stderr == ""), (lacks, run)
            if lacks:
                p.run("stream", "verify", run.stderr.split()[-1])


def test_a_backup_is_kept_after_its_sequences_were_used_again(p):
    p.serve(JETSTREAM)
    fill(p, "S", "monday")
    p.run("account", "backup", "monday")
    commands = ["account", "backup", "account", "-f"], ["stream", "backup", "S", "stream", "-f"]
    p.run("pub", "-Jq", "S", "tuesday", "--count", 2)
    for command in commands:
        p.run(*command)
    for count, removed in (2, None), (4, 4):
        p.run("account", "restore", "monday", "--replace", "-f")
        p.run("pub", "-Jq", "S", "later", "--count", count)
        if removed:
            p.run("stream", "rmm", "S", removed, "-f")
        for command in commands:
            said = attempt(p, *command).stderr
            assert "set back" in said and "with 4 messages" in p.run("stream", "verify", said.split()[-1]), said
    p.run("account", "restore", "account", "--replace", "-f")
    p.run("pub", "-J", "S", "continued")
    assert [attempt(p, *command).stderr for command in commands] == ["", ""]


def test_a_backup_is_kept_after_a_queue_has_finished_reused_sequences(p):
    p.program = MIDGE
    server = p.serve(JETSTREAM)[0]
    p.run("stream", "add", "Q", "--retention", "workqueue")
    p.run("consumer", "add", "Q", "w")
    commands = ["account", "backup", "account", "-f"], ["stream", "backup", "Q", "stream", "-f"]

    def work_and_back_up():
        """The queue finishes all its jobs and three more, and has a new one. Returns the warnings."""
        p.run("pub", "-Jq", "Q", "m", "--count", 3)
        p.run("consumer", "next", "Q", "w", "--count", p.json("stream", "info", "Q")["state"]["messages"])
        p.run("pub", "-J", "Q", "waits")
        return [attempt(p, *command).stderr for command in commands]

    def restart(meanwhile):
        server.terminate()
        server.wait()
        meanwhile()
        return p.serve(JETSTREAM)[0]

    p.run("account", "backup", "empty")
    assert work_and_back_up() == ["", ""]
    p.run("account", "restore", "empty", "--replace", "-f")
    p.run("pub", "-Jq", "Q", "m", "--count", 3)
    assert all("set back" in said for said in work_and_back_up())
    p.run("account", "restore", "account", "--replace", "-f")
    assert work_and_back_up() == ["", ""]
    server = restart(lambda: shutil.copytree(p.dir / "js", p.dir / "volume"))
    assert work_and_back_up() == ["", ""]
    server = restart(lambda: (shutil.rmtree(p.dir / "js"), (p.dir / "volume").rename(p.dir / "js")))
    p.run("pub", "-Jq", "Q", "m", "--count", 3)
    assert all("set back" in said for said in work_and_back_up())


def test_a_streams_backup_stays_out_of_an_accounts(p):
    p.serve(JETSTREAM)
    fill(p, "S", "m")
    p.run("account", "backup", "all/b")
    for directory in "all/b", "all/b/S", "all/b/new/", p.dir / "all/b/new/deeper":
        assert "backup of an account" in p.run("stream", "backup", "S", directory, "-f", code=REFUSED)
    for directory in "all/b/new", "all/b/S/new":
        assert "backup of an account" in p.run("account", "backup", directory, "-f", code=REFUSED)
    p.run("stream", "backup", "S", "all/beside")
    assert "intact" in p.run("account", "verify", "all/b")


def repair(p, server, store, damage, *options):
    """Stops the server, damages stream S, and puts the repaired store in its place. Returns what the command prints."""
    server.terminate()
    server.wait()
    damage(p.dir / store / "jetstream/$G/streams/S")
    run = attempt(p, "store", "repair", *options, store, "fixed")
    shutil.rmtree(p.dir / store)
    (p.dir / "fixed").rename(p.dir / store)
    return run.stdout + run.stderr


def change_a_digit(stream):
    (stream / "meta.inf").write_text((stream / "meta.inf").read_text().replace('"max_msgs":9', '"max_msgs":1'))


def test_a_repair_trusts_no_damaged_limit(p):
    if p.program != MIDGE:
        return
    for store, key, damage in (("plain", "", change_a_digit), ("sealed", "k", lambda s: (s / "meta.sum").unlink()),
                               ("wrong", "k", lambda s: (s / "meta.sum").write_text("0" * 16))):
        config = f"jetstream {{ store_dir: {store}{f', key: {key}' if key else ''} }}"
        server = p.serve(config)[0]
        p.run("stream", "add", "S", "--max-msgs", 9)
        p.run("pub", "-Jq", "S", "m", "--count", 3)
        said = repair(p, server, store, damage, *(["--key", key] if key else []))
        p.serve(config)
        assert payloads(p, "S") == ["m"] * 3 and (key or "max_msgs 1" in said), said
        assert p.json("stream", "info", "S")["config"]["max_msgs"] == (9 if key else -1)


def flip_a_byte(path):
    data = bytearray(path.read_bytes())
    data[30] ^= 1
    path.write_bytes(data)


def test_a_repair_salvages_an_encrypted_stream_without_its_metadata(p):
    if p.program != MIDGE:
        return
    for name, cipher in ("inf", "aes"), ("key", "chacha"):
        config = f"jetstream {{ store_dir: {name}, key: k, cipher: {cipher} }}"
        server = p.serve(config)[0]
        p.run("stream", "add", "S")
        p.run("consumer", "add", "S", "C")
        p.run("pub", "-Jq", "S", "secret", "--count", 3)
        server.terminate()
        server.wait()
        flip_a_byte(p.dir / name / f"jetstream/$G/streams/S/meta.{name}")
        for options in ["--key", "wrong"], []:
            run = attempt(p, "store", "repair", *options, name, f"{name}{len(options)}")
            assert "0 of 1 streams" in run.stdout, run
        said = repair(p, server, name, lambda _: None, "--key", "k")
        assert "recreated" in said and "1 of 1 streams with 3 messages" in said, said
        assert not any(b"secret" in f.read_bytes() for f in (p.dir / name).rglob("*") if f.is_file())
        p.serve(config)
        assert payloads(p, "S") == ["secret"] * 3
        assert p.json("consumer", "info", "S", "C")["num_pending"] == 3


def test_a_repair_invents_no_metadata_for_a_member(p):
    if p.program == MIDGE:
        check_repair_of_a_member(p, "")


def test_a_repair_invents_no_encrypted_metadata_for_a_member(p):
    if p.program == MIDGE:
        check_repair_of_a_member(p, "key: k", "--key", "k")


def check_repair_of_a_member(p, key, *options):
    routes, monitors = [p.port() for _ in range(2)], [p.port() for _ in range(2)]
    configs = [f"jetstream {{ store_dir: n{i}\n{key} }}\nhttp: 127.0.0.1:{monitors[i]}\ncluster {{ name: c, listen: "
               f"127.0.0.1:{routes[i]}, routes: [nats://127.0.0.1:{routes[1 - i]}] }}" for i in range(2)]
    servers = [p.serve(config, f"n{i}")[0] for i, config in enumerate(configs)]
    p.run("health", f"http://127.0.0.1:{monitors[1]}", "--wait", "60s")
    fill(p, "S", "m")
    i = int(p.json("stream", "info", "S")["cluster"]["leader"][1])
    repair(p, servers[i], f"n{i}", lambda stream: (stream / "meta.inf").write_text("{"), *options)
    server = p.serve(configs[i], f"n{i}")[0]
    p.run("health", f"http://127.0.0.1:{monitors[i]}", "--wait", "60s")
    assert payloads(p, "S") == ["m"] * 2
    server.terminate()
    server.wait()
    p.run("store", "verify", *options, f"n{i}")


def test_a_restore_names_the_mirrors_that_it_stops(p):
    p.serve(JETSTREAM)
    fill(p, "S", "old")
    p.run("account", "backup", "b")
    for name, messages in ("LEVEL", 2), ("AHEAD", 4):
        p.run("stream", "add", name, "--mirror", "S")
        while p.json("stream", "info", name)["state"]["messages"] < messages:
            time.sleep(0.05)
        if name == "LEVEL":
            assert "will stop" not in attempt(p, "account", "restore", "b", "--replace", answer="n").stderr
            p.run("stream", "rm", name, "-f")
            p.run("pub", "-Jq", "S", "new", "--count", 2)
    result = attempt(p, "account", "restore", "b", "--replace", "-f")
    assert result.returncode == 0 and "mirror AHEAD will stop" in result.stderr, result


def test_a_stream_that_has_filled_its_server_can_be_restored(p):
    """The last message has taken the server above its limit."""
    if p.program != MIDGE:
        return
    p.serve("jetstream { store_dir: js, max_file_store: 1000000 }")
    p.run("stream", "add", "S")
    assert attempt(p, "pub", "-Jq", "S", "x" * 30000, "--count", 40).returncode != 0
    state = p.json("stream", "info", "S")["state"]
    assert state["bytes"] > 1000000
    p.run("stream", "backup", "S", "b")
    p.run("stream", "rm", "S", "-f")
    p.run("stream", "restore", "b")
    assert p.json("stream", "info", "S")["state"]["messages"] == state["messages"]
    p.run("stream", "rm", "S", "-f")
    fill(p, "T", "x" * 30000, 4)
    p.run("stream", "restore", "b", code=REFUSED)


def test_a_user_with_long_permissions_restores_dead_letter_settings(p):
    if p.program != MIDGE:
        return
    api = ['"$JS.API.>"', '"$JS.SNAPSHOT.>"', *(f'"$JS.ACK.STREAM{i}.>"' for i in range(300))]
    rules = {"api": (api, []), "other": (api + ["other"], []), "denied": (api + ['"*"'], ["dead"]),
             "allowed": (api + ["dead"], [])}
    many = [f'"orders.region{i}.>"' for i in range(1000)]
    rules |= {"other-many": (api + many, []), "denied-many": (api + ['"*"'], many + ["dead"]),
              "allowed-many": (api + many[:500] + ["dead"], many[500:])}
    users = ", ".join(f"{{user: {name}, password: p, permissions {{ publish {{ allow: [{', '.join(allow)}], "
                      f"deny: [{', '.join(['never', *deny])}] }} }} }}" for name, (allow, deny) in rules.items())
    p.serve(f"{JETSTREAM}\nno_auth_user: u\n"
            f"accounts {{ T {{ jetstream: on, users: [{{user: u, password: p}}, {users}] }} }}")
    p.run("stream", "add", "S")
    p.run("consumer", "add", "S", "w", "--dead-letter", "dead")
    p.run("stream", "backup", "S", "b")
    p.run("stream", "rm", "S", "-f")
    for name in rules:
        result = attempt(p, "stream", "restore", "b", "--user", name, "--password", "p")
        if name.startswith("allowed"):
            assert result.returncode == 0, result
            p.run("stream", "rm", "S", "-f")
        else:
            assert "no permission to publish" in result.stderr, result


def test_an_account_restore_returns_each_stream_to_its_cluster(p):
    if p.program != MIDGE:
        return
    names = ("east", "west")
    gateways, ports = {name: p.port() for name in names}, {}
    remotes = ", ".join(f"{{name: {name}, url: 'nats://127.0.0.1:{port}'}}" for name, port in gateways.items())
    for name in names:
        route = f"127.0.0.1:{p.port()}"
        ports[name] = p.serve(
            f"jetstream {{ store_dir: {name} }}\nno_auth_user: u\n"
            "accounts { T { jetstream: on, users: [{user: u, password: p}] } }\n"
            f"cluster {{ name: {name}, listen: {route}, routes: ['nats://{route}'] }}\n"
            f"gateway {{ name: {name}, listen: 127.0.0.1:{gateways[name]}, gateways: [{remotes}] }}", name)[1]

    def clusters():
        return [p.json("stream", "info", name)["cluster"]["name"] for name in names]

    for name in names:  # A reply is lost until both gateways are open.
        assert any(attempt(p, "stream", "add", name, "--server", f"127.0.0.1:{ports[name]}", "--timeout", "2s")
                   .returncode == 0 for _ in range(60))
    assert clusters() == ["east", "west"]
    p.run("account", "backup", "b")
    for more, wanted in (([], ["east", "west"]), (["--cluster", ""], ["west", "west"])):
        for name in names:
            p.run("stream", "rm", name, "-f")
        p.run("account", "restore", "b", *more)
        assert clusters() == wanted and "placement" not in p.json("stream", "info", "east")["config"]


def test_an_object_stays_whole_without_the_right_to_purge(p):
    p.serve(DENYING % ("js", "PURGE.*"))
    p.run("object", "add", "B")
    p.run("object", "put", "B", "--name", "o", stdin=b"data")
    p.run("object", "del", "B", "o", "-f", code=REFUSED)
    assert p.run("object", "get", "B", "o", "-O", "-") == "data"


if __name__ == "__main__":
    sys.exit(main(globals()))
