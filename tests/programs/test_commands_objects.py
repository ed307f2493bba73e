#!/usr/bin/env python3
"""test_commands_objects.py BUILD: midge object. With --all the large object has 2 GiB instead of 80 MiB."""
import base64
import hashlib
import json
import os
import queue
import random
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
from test_commands import MIDGE, NOT_FOUND, REFUSED, USAGE, Client, main, pausing_proxy  # noqa: E402

JETSTREAM = "jetstream { store_dir: js, max_file_store: 10GB }"
MIB = 1 << 20


def stored(p, bucket="B"):
    return p.json("stream", "info", f"OBJ_{bucket}")["state"]["messages"]


def test_files_go_in_and_out(p):
    p.serve(JETSTREAM)
    p.run("object", "add", "B", "--description", "files", "--compress")
    (p.dir / "out").mkdir()
    for size in 0, 1, 1000, 3000, 3001:
        data = random.Random(size).randbytes(size)
        (p.dir / "f").write_bytes(data)
        p.run("obj", "put", "B", "./f", "--chunk-size", 1000, "-f", "-H", "A: 1", "-H", "A: 2")
        p.run("obj", "get", "B", "f", "-O", "out", "-f")
        assert (p.dir / "out/f").read_bytes() == data and stored(p) == 1 + (size + 999) // 1000
    assert os.listdir(p.dir / "out") == ["f"]
    assert "--force" in p.run("object", "put", "B", "f", code=USAGE) + p.run("object", "get", "B", "f", code=USAGE)
    p.run("object", "put", "B", "--name", "a\x1b ä", stdin=b"piped")
    assert p.run("object", "get", "B", "a\x1b ä", "-O", "-") == "piped"
    assert p.run("object", "get", "B", "f", "-O", "/dev/null") == ""
    assert re.search(r"^a\\x1b .* 5 B .*\nf +2.9 KiB", p.run("object", "ls", "B"), re.M)
    assert p.json("object", "ls") == ["B"] and "files" in p.run("object", "info", "B")
    assert re.search(r"Chunks: +4\n.*Header: +A: 1, 2\n", p.run("object", "info", "B", "f"), re.S)
    watcher = p.start("object", "watch", "B", "--count", "3", ready=False)
    assert b"PUT B > f: 2.9 KiB" in watcher.stdout.readline()
    p.run("object", "del", "B", "f", "-f")
    assert watcher.stdout.read().endswith(b"DEL B > f\n")
    assert [o["size"] for o in p.json("object", "ls", "B")] == [5] and stored(p) == 3
    for absent in ["get", "B", "f", "-f"], ["del", "B", "f", "-f"], ["put", "none", "f"], ["ls", "none"]:
        p.run("object", *absent, code=NOT_FOUND)
    p.run("object", "put", "B", "out", code=REFUSED)
    p.run("object", "seal", "B", "-f")
    assert "sealed" in p.run("object", "put", "B", "f", code=REFUSED)
    p.run("object", "rm", "B", "-f")
    assert p.run("object", "ls") == "No buckets\n"


def test_names_choose_no_directory(p):
    p.serve(JETSTREAM)
    p.run("object", "add", "B")
    target = p.dir / "a/b"
    target.mkdir(parents=True)
    (p.dir / "kept").write_text("kept")
    (target / "link").symlink_to(p.dir / "kept")
    for name in "../up", str(p.dir / "absolute"), "link", "..", "x/":
        p.run("object", "put", "B", "--name", name, stdin=b"new")
        p.run("object", "get", "B", name, "-O", target, "-f", code=USAGE if name in ("..", "x/") else 0)
    assert sorted(os.listdir(target)) == ["absolute", "link", "up"] and os.listdir(p.dir / "a") == ["b"]
    assert (p.dir / "kept").read_text() == "kept" and not (p.dir / "absolute").exists()


def test_a_named_link_is_followed(p):
    p.serve(JETSTREAM)
    p.run("object", "add", "B")
    p.run("object", "put", "B", "--name", "f", stdin=b"new")
    (p.dir / "target").write_text("old")
    for link, target in ("link", "target"), ("output", "/proc/self/fd/1"), ("dangling", "none"):
        (p.dir / link).symlink_to(target)
    p.run("object", "get", "B", "f", "-O", "link", "-f")
    p.run("object", "get", "B", "f", "-O", "dangling", "-f", code=REFUSED)
    with open(p.dir / "target", "ab") as out:
        subprocess.run([MIDGE, "object", "get", "B", "f", "-O", "output"], cwd=p.dir, env=p.env, stdout=out, check=True)
    assert (p.dir / "target").read_text() == "newnew"
    assert all((p.dir / link).is_symlink() for link in ("link", "output", "dangling"))


def test_damage_is_noticed(p):
    _, port = p.serve(JETSTREAM)
    p.run("object", "add", "B")
    record = json.loads(p.run("object", "put", "B", "--name", "f", "--json", stdin=b"data"))
    p.run("object", "put", "B", "--name", "other", stdin=b"other")
    (p.dir / "out").mkdir()
    (p.dir / "out/f").write_text("before")
    other_digest = "SHA-256=" + base64.urlsafe_b64encode(hashlib.sha256(b"x").digest()).decode()
    for change, text in ({"digest": other_digest}, "digest"), ({"size": 5}, "4 bytes"), ({"nuid": ">"}, "nuid"):
        Client(port).call("$O.B.M.Zg==", {**record, **change})
        assert text in p.run("object", "get", "B", "f", "-O", "out", "-f", code=REFUSED)
        assert os.listdir(p.dir / "out") == ["f"] and (p.dir / "out/f").read_text() == "before"
    p.run("object", "del", "B", "f", "-f")
    assert p.run("object", "get", "B", "other", "-O", "-") == "other"


def test_a_failed_put_leaves_nothing(p):
    p.serve(JETSTREAM)
    p.run("object", "add", "B", "--max-bucket-size", "8MB")
    p.run("object", "put", "B", "--name", "f", stdin=b"first")
    assert "maximum bytes" in p.run("object", "put", "B", "--name", "f", "-f", stdin=bytes(9 * MIB), code=REFUSED)
    put = subprocess.Popen([MIDGE, "object", "put", "B", "--name", "f", "-f"], env=p.env, stdin=subprocess.PIPE)
    put.stdin.write(bytes(4 * MIB))
    put.stdin.flush()
    assert stored(p) > 2
    put.send_signal(signal.SIGTERM)
    put.stdin.close()
    assert put.wait() == -signal.SIGTERM
    assert stored(p) == 2 and p.run("object", "get", "B", "f", "-O", "-") == "first"


def test_a_put_that_outlasts_the_ttl_fails(p):
    p.serve(JETSTREAM)
    p.run("object", "add", "B", "--ttl", "1s")
    put = subprocess.Popen([MIDGE, "object", "put", "B", "--name", "f"], env=p.env, stdin=subprocess.PIPE,
                           stderr=subprocess.PIPE)
    put.stdin.write(bytes(MIB))
    put.stdin.flush()
    while p.json("stream", "info", "OBJ_B")["state"]["first_seq"] < 2:
        time.sleep(0.1)
    error = put.communicate(b"the end")[1].decode()
    assert put.returncode == REFUSED and "longer than the TTL" in error and stored(p) == 0, error


def test_a_put_whose_chunks_are_purged_fails(p):
    p.serve(JETSTREAM)
    p.run("object", "add", "B")
    put = subprocess.Popen([MIDGE, "object", "put", "B", "--name", "f"], env=p.env, stdin=subprocess.PIPE,
                           stderr=subprocess.PIPE)
    put.stdin.write(bytes(4 * MIB))
    put.stdin.flush()
    while stored(p) == 0:
        time.sleep(0.1)
    p.run("stream", "purge", "OBJ_B", "-f")
    error = put.communicate(b"the end")[1].decode()
    assert put.returncode == REFUSED and "was not stored" in error and stored(p) == 0, error


def test_a_late_signal_orphans_no_chunks(p):
    _, port = p.serve(JETSTREAM)
    p.run("object", "add", "B")
    p.run("object", "put", "B", "--name", "f", stdin=b"old")
    (p.dir / "f").write_text("new")
    for command, marker, value, messages in (("put", b"PUB $O.B.C.", "old", 2), ("put", b"PUB $O.B.M.", "new", 2),
                                             ("del", b"PUB $O.B.M.", None, 1)):
        started = queue.Queue()
        proxy = pausing_proxy(port, marker, lambda: started.get().terminate())
        process = p.start("object", command, "B", "f", "-f", "-s", f"127.0.0.1:{proxy}", ready=False)
        started.put(process)
        assert process.wait() == -signal.SIGTERM and stored(p) == messages, (command, marker)
        assert value is None or p.run("object", "get", "B", "f", "-O", "-") == value


def peak_mib(process):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1]) / 1024


def test_memory_is_bounded(p):
    p.serve(JETSTREAM)
    p.run("object", "add", "B")
    count, block = 2048 if "--all" in sys.argv else 80, random.Random(1).randbytes(MIB - 8)
    put = subprocess.Popen([MIDGE, "object", "put", "B", "--name", "f"], env=p.env, stdin=subprocess.PIPE,
                           stdout=subprocess.DEVNULL)
    for n in range(count):
        put.stdin.write(b"%8d" % n + block)
    peaks = [peak_mib(put)]
    put.stdin.close()
    assert put.wait() == 0
    get = p.start("object", "get", "B", "f", "-O", "-", ready=False)
    for n in range(count):
        if n == count - 1:
            peaks.append(peak_mib(get))
        assert get.stdout.read(MIB) == b"%8d" % n + block
    assert get.stdout.read() == b"" and get.wait() == 0
    print(f"{count} MiB: put needed {peaks[0]:.1f} MiB, and get {peaks[1]:.1f} MiB")
    sanitized = re.search(rb"__[at]san_init", Path(MIDGE + "-cli").read_bytes())  # A sanitizer keeps freed memory.
    assert sanitized or max(peaks) < 64


if __name__ == "__main__":
    sys.exit(main(globals()))
