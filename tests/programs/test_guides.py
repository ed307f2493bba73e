#!/usr/bin/env python3
"""test_guides.py BUILD [--builds] [PAGE...]: runs the commands of the guides on the programs in BUILD.

The `sh` blocks of a page run in order, in one shell and an empty directory. Each must succeed, and print the `text`
block that follows it. There, "..." stands for any text. The examples' ports are replaced by free ones.

A comment before a block changes that:
  <!-- file: NAME -->   The block is saved as NAME.
  <!-- not run -->      The block is left out. Another test should cover it.
  <!-- end of test -->  The rest of the page is left out.

Compiling takes minutes, so `./build.sh run` and `./build.sh install` use what BUILD has, and the blocks that fuzz are
left out. With --builds, only the blocks that fuzz or use the installed codec library run, through the real build.sh.
"""
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(sys.argv[1]).resolve()
BUILDS = "--builds" in sys.argv
# Each page, with the programs and files that it needs besides midge.
PAGES: dict[str, tuple[str, ...]] = {
    "README.md": ("cc",),
    "docs/getting-started.md": (),
    "docs/jetstream.md": (),
    "docs/publishing.md": (),
    "docs/consumers.md": (),
    "docs/clients.md": ("cc", "/usr/include/nats/nats.h"),
    "docs/workers.md": ("node", "build/npm/node_modules/@nats-io/jetstream"),
    "docs/buckets.md": ("node", "build/npm/node_modules/@nats-io/kv"),
    "docs/mirrors.md": (),
    "docs/mqtt-websocket.md": ("mosquitto_pub", "mosquitto_sub"),
    "docs/http.md": ("curl",),
    "docs/tiered-storage.md": (),
    "docs/security.md": (),
    "docs/grants.md": (),
    "docs/oidc.md": ("openssl",),
    "docs/operations.md": ("curl",),
    "docs/upgrading.md": (),
    "docs/errors.md": (),
    "docs/troubleshooting.md": (),
    "docs/fuzzing.md": (),
}
BLOCK = re.compile(r"(?:^<!-- ([^\n]*) -->\n)?^```(\w*)\n(.*?)^```\n", re.M | re.S)
PORT = re.compile(r"\b(?:[468]22\d|7422|1883|808\d)\b")
counts = {"passed": 0, "failed": 0, "skipped": 0}

# `./build.sh check` and `test` are what runs this program, and tests/prepare.sh has installed the npm packages.
PRELUDE = """
build_sh() {
    case $1 in
    run)
        shift
        midge "$@" -p 4222 -l run.log &
        export NATS_URL=127.0.0.1:4222
        until grep -qs 'Server is ready' run.log; do kill -0 $! || return; sleep 0.1; done ;;
    install) "$ROOT/build.sh" "${@/#PREFIX=/PREFIX=$PWD/}" $PREBUILT ;;
    fuzz) "$ROOT/build.sh" "$@" ;;
    check | test) ;;
    *) return 1 ;;
    esac
}
npm() {
    for word; do [[ $word != @* || -d $ROOT/build/npm/node_modules/$word ]] || return; done
    ln -s "$ROOT/build/npm/node_modules" .
}
mkdir build
ln -s "$ROOT/examples" "$ROOT/fuzz" .
ln -s "$ROOT/build/fuzz" build/
trap 'kill $(jobs -p) 2>/dev/null; wait' EXIT
"""


@dataclass
class Step:
    commands: str
    output: str = ""


def check(holds: bool, what: str) -> None:
    counts["passed" if holds else "failed"] += 1
    if not holds:
        print("FAIL", what)


def read_steps(page: Path) -> list[Step]:
    steps: list[Step] = []
    takes_output = False
    for note, language, text in BLOCK.findall(page.read_text().partition("<!-- end of test -->")[0]):
        if note.startswith("file: "):
            steps.append(Step(f"cat >{note.removeprefix('file: ')} <<'END_OF_FILE'\n{text}END_OF_FILE\n"))
        elif language == "sh" and note != "not run":
            steps.append(Step(text))
        elif language == "text" and takes_output:
            steps[-1].output = text
        takes_output = language == "sh" and not note
    return [step for step in steps if is_selected(step)]


def is_selected(step: Step) -> bool:
    fuzzes = re.search(r"build(\.sh |/)fuzz", step.commands) is not None
    installs = "./build.sh install" in step.commands
    if BUILDS:
        return fuzzes or installs
    # A program without a sanitizer cannot link a library that has one.
    sanitized = re.search(r"^MIDGE_SANITIZE:\w+=\w", (BUILD / "CMakeCache.txt").read_text(), re.M) is not None
    return not fuzzes and not (installs and sanitized)


def reserve_port() -> socket.socket:
    """The socket is bound but does not listen: the server can take its port, and the kernel gives it to no other."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder


def run_script(script: str, work: Path) -> None:
    env = {name: value for name, value in os.environ.items() if not name.startswith("NATS_")}
    env.update(PATH=f"{BUILD}:{env['PATH']}", XDG_CONFIG_HOME=str(work), no_proxy="127.0.0.1", ROOT=str(ROOT),
               WORK=str(work), PREBUILT="" if BUILDS else f"BUILD={BUILD}")
    with (work / "stderr").open("w") as errors:
        shell = subprocess.Popen(["bash", "-c", script], cwd=work, env=env, stdin=subprocess.DEVNULL, stderr=errors,
                                 start_new_session=True)
        try:
            shell.wait(1500 if BUILDS else 240)
        except subprocess.TimeoutExpired:
            os.killpg(shell.pid, signal.SIGKILL)
            shell.wait()
            check(False, f"the commands of {work.name} did not end")


def run_page(name: str, steps: list[Step], work: Path) -> None:
    script = PRELUDE
    for i, step in enumerate(steps):
        commands = step.commands.replace("./build.sh", "build_sh")
        script += f'{{\n{commands}}} >"$WORK/{i}.out" || touch "$WORK/{i}.failed"\n'
    holders = {port: reserve_port() for port in set(PORT.findall(script))}
    free = {port: str(holder.getsockname()[1]) for port, holder in holders.items()}

    def on_free_ports(text: str) -> str:
        return PORT.sub(lambda port: free[port[0]], text)

    work.mkdir()
    run_script(on_free_ports(script), work)
    for holder in holders.values():
        holder.close()
    errors = (work / "stderr").read_text(errors="replace")
    check(not re.search(r"(ERROR|WARNING|SUMMARY): \w+Sanitizer|runtime error:", errors), f"{name}:\n{errors}")
    for i, step in enumerate(steps):
        out = work / f"{i}.out"
        got = out.read_text() if out.exists() else "(not run)\n"
        expected = ".*".join(map(re.escape, on_free_ports(step.output).replace("...\n", "...").split("...")))
        check(not (work / f"{i}.failed").exists(), f"{name}:\n{step.commands}failed:\n{errors[-4000:]}")
        check(re.fullmatch(expected, got, re.S) is not None,
              f"{name}:\n{step.commands}printed:\n{got}instead of:\n{step.output}{errors[-4000:]}")


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="midge-guides.") as work:
        for name in [word for word in sys.argv[2:] if word != "--builds"] or PAGES:
            steps = read_steps(ROOT / name)
            missing = [need for need in PAGES[name] if not shutil.which(need) and not (ROOT / need).exists()]
            if steps and missing and not os.environ.get("MIDGE_REQUIRE_PEERS"):
                counts["skipped"] += 1
                print(f"SKIP {name} needs {', '.join(missing)}")
            elif steps:
                run_page(name, steps, Path(work) / Path(name).stem)
    print("{passed} passed, {failed} failed, {skipped} skipped".format(**counts))
    return 1 if counts["failed"] or not counts["passed"] else 0


if __name__ == "__main__":
    sys.exit(main())
