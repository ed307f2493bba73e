#!/usr/bin/env python3
"""test_commands_unrecovered.py BUILD: backups and restores of an account in which a stream or consumer is lost."""
import json
import os
import re
import shutil
import sys

sys.dont_write_bytecode = True
from test_commands import MIDGE, REFUSED, Client, main  # noqa: E402

CONFIG = "jetstream { store_dir: js }"


class Account:
    """A single server with the streams KEPT and LOST, and their backup in the directory b. LOST has three messages
    and the consumer w."""

    def __init__(self, p, *flags):
        self.p, self.lost = p, p.dir / "js/jetstream/$G/streams/LOST"
        self.start()
        p.run("stream", "add", "KEPT")
        p.run("stream", "add", "LOST", *flags)
        p.run("consumer", "add", "LOST", "w")
        for n in range(3):
            self.client.call("LOST", n)
        p.run("account", "backup", "b")

    def start(self):
        self.server, port = self.p.serve(CONFIG)
        self.client = Client(port)

    def restart(self, damage):
        self.server.terminate()
        self.server.wait()
        damage(self.lost)
        self.start()

    def api(self, request, **body):
        return self.client.call(f"$JS.API.{request}", body)

    def error(self, request, **body):
        return json.loads(self.client.request(f"$JS.API.{request}", json.dumps(body).encode())[1])["error"]["err_code"]


def empty_metadata(stream):
    os.truncate(stream / "meta.inf", 0)


def no_checksum(stream):
    (stream / "meta.sum").unlink()


def no_metadata(stream):
    (stream / "meta.inf").unlink()


def unusable_store(stream):
    shutil.rmtree(stream / "msgs")
    (stream / "msgs").touch()


def check_backup_fails(p, damage):
    a = Account(p)
    before = p.run("account", "verify", "b")
    a.restart(damage)
    assert "LOST" in p.run("account", "backup", "b", "-f", code=REFUSED)
    assert p.run("account", "verify", "b") == before
    assert "Backed up 1 streams" in p.run("account", "backup", "other", "--skip", "LOST")
    for request in "STREAM.NAMES", "STREAM.LIST":
        assert a.api(request)["missing"] == ["LOST"], a.api(request)
        assert "missing" not in a.api(request, subject="KEPT")
    return a


def test_backup_fails_for_unreadable_metadata(p):
    if p.program != MIDGE:
        return
    a = check_backup_fails(p, empty_metadata)
    names = a.api("STREAM.NAMES")
    assert (names["total"], names["streams"], names["offline"]) == (1, ["KEPT"], {"LOST": "could not be recovered"})
    assert a.api("STREAM.CREATE.LOST", name="LOST")["state"]["messages"] == 3
    assert "Backed up 2 streams" in p.run("account", "backup", "b", "-f")


def test_create_replaces_damaged_metadata(p):
    if p.program != MIDGE:
        return
    a = Account(p)
    a.restart(lambda stream: (stream / "meta.inf").write_text("{"))
    a.api("STREAM.CREATE.LOST", name="LOST")
    a.restart(lambda _: None)
    assert a.api("STREAM.INFO.LOST")["state"]["messages"] == 3


def test_backup_fails_for_a_missing_checksum(p):
    if p.program == MIDGE:
        check_backup_fails(p, no_checksum)


def test_backup_fails_for_an_unusable_store_until_its_delete(p):
    if p.program != MIDGE:
        return
    check_backup_fails(p, unusable_store)
    p.run("stream", "rm", "LOST", "-f")
    assert "Backed up 1 streams" in p.run("account", "backup", "b", "-f")


def test_an_unreadable_stream_can_be_deleted(p):
    if p.program != MIDGE:
        return
    a = Account(p)
    a.restart(empty_metadata)
    p.run("stream", "rm", "LOST", "-f")
    assert not a.lost.exists() and "missing" not in a.api("STREAM.NAMES")
    assert a.error("STREAM.DELETE.LOST") == 10059


def test_create_opens_an_unusable_store_again(p):
    if p.program != MIDGE:
        return
    a = Account(p)
    config = a.api("STREAM.INFO.LOST")["config"]
    a.restart(lambda stream: ((stream / "msgs").rename(p.dir / "msgs"), (stream / "msgs").touch()))
    for _ in range(2):
        assert a.error("STREAM.CREATE.LOST", **config) == 10077
        assert a.error("STREAM.CREATE.LOST", **dict(config, max_msgs=1)) == 10058
    (a.lost / "msgs").unlink()
    (p.dir / "msgs").rename(a.lost / "msgs")
    assert a.api("STREAM.CREATE.LOST", **config)["state"]["messages"] == 3
    assert a.api("CONSUMER.INFO.LOST.w")["num_pending"] == 3
    assert "missing" not in a.api("STREAM.NAMES")


def check_kept(p, kept, *flags):
    """Replaces the backup, and returns the directories in `kept` that have one of LOST."""
    backup = p.start("account", "backup", "b/", "-f", *flags, ready=False)
    warning = backup.communicate()[1].decode()
    copies = sorted((p.dir / kept).glob("*/LOST"))
    assert backup.returncode == 0 and copies and "lacks stream LOST" in warning, warning
    assert (p.dir / warning.split()[-1]).samefile(copies[-1]), warning
    assert "of 1 streams" in p.run("account", "verify", "b")
    return copies


def test_skip_keeps_each_earlier_backup(p):
    a = Account(p)
    check_kept(p, "b.kept", "--skip", "LOST")
    assert os.listdir(p.dir / "b") == ["KEPT"]
    a.api("STREAM.PURGE.LOST")
    p.run("account", "backup", "b", "-f")
    first, second = check_kept(p, "b.kept", "--skip", "LOST")
    assert "with 3 messages" in p.run("stream", "verify", first)
    assert "with 0 messages" in p.run("stream", "verify", second)


def test_backup_fails_for_a_vanished_stream(p):
    if p.program != MIDGE:
        return
    a = check_backup_fails(p, shutil.rmtree)
    a.restart(lambda _: None)
    assert a.api("STREAM.NAMES")["offline"] == {"LOST": "its directory is missing"}
    assert "KEPT" in p.run("export")
    p.run("account", "restore", "b", "--skip", "KEPT")
    assert a.api("STREAM.INFO.LOST")["state"]["messages"] == 3
    p.run("account", "backup", "b", "-f")


def test_backup_of_a_vanished_stream_is_kept(p):
    a = Account(p)
    a.restart(shutil.rmtree)
    if p.program == MIDGE:
        p.run("stream", "rm", "LOST", "-f")
    (p.dir / "b.kept").touch()
    copy, = check_kept(p, "b/.kept")
    p.run("account", "backup", "b", "-f")
    p.run("stream", "restore", copy)
    assert a.api("STREAM.INFO.LOST")["state"]["messages"] == 3


def test_backup_fails_for_an_unreadable_consumer(p):
    if p.program != MIDGE:
        return
    a = Account(p, "--retention", "workqueue")
    for damage in lambda s: os.truncate(s / "meta.inf", 9), empty_metadata, no_checksum, no_metadata:
        a.restart(lambda stream: damage(stream / "obs/w"))
        assert "consumer 'w' could not be recovered" in p.run("account", "backup", "b", "-f", code=REFUSED)
        p.run("account", "backup", "other", "--no-consumers", "-f")
        p.run("consumer", "add", "LOST", "w")
        p.run("account", "backup", "b", "-f")


def test_create_loads_the_consumers(p):
    if p.program != MIDGE:
        return
    a = Account(p, "--retention", "interest")
    config = a.api("STREAM.INFO.LOST")["config"]
    a.restart(empty_metadata)
    a.api("STREAM.CREATE.LOST", **config)
    a.client.call("LOST", 3)
    assert a.api("STREAM.INFO.LOST")["state"]["messages"] == 4
    assert a.api("CONSUMER.INFO.LOST.w")["num_pending"] == 4
    assert "missing" not in a.api("STREAM.NAMES")


def test_create_keeps_the_messages_of_an_unreadable_consumer(p):
    if p.program != MIDGE:
        return
    a = Account(p, "--retention", "interest")
    a.restart(lambda stream: (empty_metadata(stream), os.truncate(stream / "obs/w/meta.inf", 9)))
    a.api("STREAM.CREATE.LOST", name="LOST", retention="interest")
    a.client.call("LOST", 3)
    assert a.api("STREAM.INFO.LOST")["state"]["messages"] == 4


def check_restore_sets_aside(p, damage):
    if p.program != MIDGE:
        return
    a = Account(p)
    a.restart(damage)
    assert "--replace sets" in p.run("account", "restore", "b", "--skip", "KEPT", code=REFUSED)
    p.run("account", "restore", "b", "--replace", "-f")
    for _ in range(2):
        assert a.api("CONSUMER.INFO.LOST.w")["num_pending"] == 3
        assert "missing" not in a.api("STREAM.NAMES")
        assert re.search(r"unrecovered .*LOST", p.run("store", "set-aside", "js"))
        a.restart(lambda _: None)


def test_restore_replaces_an_unreadable_stream(p):
    check_restore_sets_aside(p, empty_metadata)


def test_restore_replaces_an_unusable_store(p):
    check_restore_sets_aside(p, unusable_store)


if __name__ == "__main__":
    sys.exit(main(globals()))
