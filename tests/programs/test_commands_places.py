#!/usr/bin/env python3
"""test_commands_places.py BUILD: a command knows where it acts, and reads contexts as the `nats` tool does."""
import base64
import json
import re
import socket
import sys

sys.dont_write_bytecode = True
from test_commands import NKEY, SEED, USAGE, main  # noqa: E402
from test_commands_risks import attempt  # noqa: E402

ACCOUNTS = """jetstream { store_dir: js }
accounts { PROD { jetstream: on, users: [{user: prod, password: p}, {nkey: %s}] }
           STAGING { jetstream: on, users: [{user: staging, password: s}] } }""" % NKEY


def save(p, name, **members):
    (p.dir / "nats/context").mkdir(parents=True, exist_ok=True)
    (p.dir / f"nats/context/{name}.json").write_text(json.dumps({"url": p.env["NATS_URL"], **members}))


def test_an_overridden_context_is_named_and_destroys_nothing(p):
    p.serve(ACCOUNTS)
    save(p, "staging", user="staging", password="s")
    purge = "--context", "staging", "stream", "purge", "S"
    p.run("--context", "staging", "stream", "add", "S")
    assert f"On server s ({p.env['NATS_URL']}), in account STAGING:" in attempt(p, *purge, answer="n").stderr
    assert attempt(p, *purge, "-f", answer="n").stderr == ""
    p.env.update(NATS_USER="prod", NATS_PASSWORD="p")
    p.run("stream", "add", "S")
    p.run("pub", "-J", "S", "m")
    note = "NATS_USER, NATS_PASSWORD override the login of the context staging"
    assert note in attempt(p, "--context", "staging", "stream", "ls").stderr
    (p.dir / "f").write_text("streams { S { max_msgs: 1 } }")
    for command in purge[2:], ("apply", "f"), ("stream", "edit", "S", "--max-msgs", 1), ("stream", "rm", "S"):
        for answer in None, "y":
            run = attempt(p, *purge[:2], *command, "-f", answer=answer)
            assert run.returncode == USAGE and note in run.stderr and "leads away" in run.stderr, run
    assert attempt(p, *purge[:2], "stream", "edit", "S", "--deny-purge").returncode == USAGE
    assert p.json("stream", "info", "S")["state"]["messages"] == 1
    # A variable may complete a context that has no login, and renew a password.
    save(p, "server")
    assert "in account PROD" in attempt(p, "--context", "server", *purge[2:], "-f", answer="n").stderr
    assert "Purged 1 messages" in p.run("--context", "server", *purge[2:], "-f")
    save(p, "expired", user="prod", password="old")
    p.run("--context", "expired", *purge[2:], "-f")
    p.env["NATS_SOCKS_PROXY"] = f"127.0.0.1:{p.port()}"
    assert "NATS_SOCKS_PROXY" in attempt(p, "rtt").stderr


def test_a_login_in_a_url_is_overridden_and_replaced(p):
    url = f"127.0.0.1:{p.serve(ACCOUNTS)[1]}"
    del p.env["NATS_URL"]
    in_url, staging = f"nats://prod:p@{url}", {"NATS_USER": "staging", "NATS_PASSWORD": "s"}

    def account(*options, **env):
        return json.loads(p.run(*options, "account", "info", "--json", env=env))["user"]["account"]

    p.run("context", "add", "prod", "-s", in_url, env=staging)
    assert p.json("context", "info", "prod") == {"url": in_url} and account("--context", "prod") == "PROD"
    assert account("--context", "prod", **staging) == account(NATS_URL=in_url, **staging) == "STAGING"
    assert account("-s", in_url, **staging) == account("--context", "prod", NATS_USER="prod") == "PROD"
    assert re.search(r"User: +prod\n.*Password: +\(hidden\)", p.run("context", "info", "prod"))
    p.run("context", "copy", "prod", "c", "--user", "staging", "--password", "s")
    assert p.json("context", "info", "c") == {"url": f"nats://{url}", "user": "staging", "password": "s"}
    p.run("context", "add", "c", "-s", in_url)
    assert p.json("context", "info", "c") == {"url": in_url}
    p.run("context", "add", "c", "--password", "new")
    assert p.json("context", "info", "c") == {"url": f"nats://{url}", "user": "prod", "password": "new"}
    p.run("context", "add", "c", "--seed", SEED)
    assert p.json("context", "info", "c") == {"url": f"nats://{url}", "user_seed": SEED}
    p.run("context", "add", "c", "--user", "staging", "--password", "s")
    p.run("context", "add", "d", env={"NATS_URL": in_url, **staging})
    assert account("--context", "c") == account("--context", "d") == "STAGING"
    p.run("context", "select", "c")
    p.env["NATS_URL"] = url
    assert "NATS_URL overrides the server of the context c" in attempt(p, "rtt").stderr
    assert "--no-context" in p.run("--context", "", "rtt", code=USAGE)


def test_references_are_resolved_and_never_shown(p):
    p.serve(ACCOUNTS)
    (p.dir / "password").write_text("s\n")
    embedded = base64.b64encode(SEED.encode()).decode()
    p.env["SECRET"] = "s"
    for members, account in (({"user": "staging", "password": f"file://{p.dir}/password"}, "STAGING"),
                             ({"user": "staging", "password": "env://SECRET"}, "STAGING"),
                             ({"user": "staging", "password": "data:;base64,cw=="}, "STAGING"),
                             ({"nkey": f"data:;base64,{embedded}"}, "PROD"),
                             ({"user_seed": f"data:;base64,{embedded}"}, "PROD")):
        save(p, "c", **members)
        assert p.json("--context", "c", "account", "info")["user"]["account"] == account
    for members, said in (({"token": "op://vault/hush"}, "op://"), ({"creds": "nsc://hush/a/u"}, "nsc://"),
                          ({"creds": f"data:;base64,{embedded}"}, "no JWT"), ({"creds": "data:,hush"}, "base64"),
                          ({"nkey": SEED}, "its contents"), ({"cert": "data:;base64,hush", "key": "k"}, "data:")):
        save(p, "c", **members)
        error = p.run("--context", "c", "rtt", code=USAGE)
        assert said in error and not any(secret in error for secret in ("hush", SEED, embedded)), error
    assert SEED not in p.run("context", "add", "d", "--nkey", SEED, code=USAGE)


def test_a_context_takes_the_variables(p):
    url = f"127.0.0.1:{p.serve(ACCOUNTS)[1]}"
    prod = {"NATS_USER": "prod", "NATS_PASSWORD": "p"}
    p.run("context", "add", "prod", env=prod)
    p.run("context", "add", "staging", "--user", "staging", env={"NATS_PASSWORD": "s"})
    p.run("context", "add", "staging", "--description", "d", env={**prod, "NATS_URL": "127.0.0.1:1"})
    assert p.json("context", "info", "prod") == {"url": url, "user": "prod", "password": "p"}
    assert p.json("context", "info", "staging") == {"url": url, "user": "staging", "password": "s", "description": "d"}
    p.run("context", "add", "t", "--token-file", p.dir / "token")
    assert p.json("context", "info", "t")["token"] == f"file://{p.dir}/token"


def test_a_token_goes_beside_the_contexts_keys(p):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        p.env.update(NATS_URL=f"127.0.0.1:{listener.getsockname()[1]}", NATS_CONTEXT="c", NATS_TOKEN="t")
        save(p, "c", user_jwt="a.b.c", user_seed=SEED, token="saved")
        p.start("rtt", ready=False)
        with listener.accept()[0] as s, s.makefile("rb") as lines:
            s.sendall(b'INFO {"nonce":"n"}\r\n')
            login = json.loads(lines.readline().split(b" ", 1)[1])
    assert (login["jwt"], login["auth_token"]) == ("a.b.c", "t") and login["sig"]


def test_a_login_in_a_url_replaces_the_contexts_keys(p):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        p.env.update(NATS_URL=f"127.0.0.1:{listener.getsockname()[1]}", NATS_CONTEXT="c")
        save(p, "c", user_jwt="a.b.c", user_seed=SEED)
        p.start("rtt", "-s", f"nats://ada:secret@{p.env['NATS_URL']}", ready=False)
        with listener.accept()[0] as s, s.makefile("rb") as lines:
            s.sendall(b'INFO {"nonce":"n"}\r\n')
            login = json.loads(lines.readline().split(b" ", 1)[1])
    assert (login["user"], login["pass"]) == ("ada", "secret") and not login.get("jwt") and not login.get("sig")


if __name__ == "__main__":
    sys.exit(main(globals()))
