#!/usr/bin/env python3
"""Checks tools/deps.sh and tests/prepare.sh on systems that are imitated by a PATH with mock package managers."""
import pathlib
import shutil
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
REAL_TOOLS = "bash env dirname awk grep sed find cut sort head tail ls mkdir rm mv ln chmod dpkg".split()
PACKAGES = """[build]
libone-dev run:libone-dev one-devel one-dev - https://example.org/one
[test] optional
gone run:gone
extra run:extra
[clone] optional
git run:git
[js] optional
- script:tools/node.sh
[lint]
- script:tools/node.sh
"""
# This release has no package "gone". Installing a package creates a program of its name.
APT_INSTALL = """[ "$1" = install ] || exit 0
case " $* " in *" gone "*) exit 100;; esac
for word; do case $word in -* | install) ;; *) : >"$PATH/$word"; chmod +x "$PATH/$word";; esac; done"""
APT_DOWNLOAD = """for word; do
    case $word in nats-server=*) echo "${word#*=}" >"nats-server_${word#*=}_any.deb";; esac
done"""
UNPACK = """read -r version <"$2"; mkdir -p "$3/usr/sbin"
printf '#!/bin/sh\\necho nats-server: v%s\\n' "${version%-*}" >"$3/usr/sbin/nats-server"
chmod +x "$3/usr/sbin/nats-server" """
# The machine's own apt sources stay out of the test.
SOURCES = f'case "$*" in *from=*) echo mock;; *) exec {shutil.which("awk")} "$@";; esac'
ROOT, USER = {"id": "echo 0"}, {"id": "echo 1000"}
results: list[bool] = []


def run(command, mocks, directories=(), **env):
    with tempfile.TemporaryDirectory() as directory:
        top = pathlib.Path(directory)
        for name in "bin", "cmake", "tools", "tests", *directories:
            (top / name).mkdir()
        (top / "cmake/packages.txt").write_text(PACKAGES)
        for name in command[0], "tools/node.sh":
            shutil.copy(TOP / name, top / name)
        for name in REAL_TOOLS:
            if name not in mocks and shutil.which(name):
                (top / "bin" / name).symlink_to(shutil.which(name))
        for name, script in mocks.items():
            (top / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
            (top / "bin" / name).chmod(0o755)
        return subprocess.run(command, cwd=top, env={"PATH": f"{top}/bin", "HOME": directory, **env}, text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def expect(title, ran, status, *parts, without=None):
    ok = ran.returncode == status and all(p in ran.stdout for p in parts) and not (without and without in ran.stdout)
    results.append(ok)
    if not ok:
        print(f"FAIL {title}: status {ran.returncode}", *ran.stdout.splitlines(), sep="\n  | ")


def deps(mocks, **env):
    return run(["tools/deps.sh", "build", "test"], mocks, **env)


def go_server(*versions):
    listing = "".join(f"echo 'nats-server | {version} | mock'\n" for version in versions)
    return run(["tests/prepare.sh", "go"],
               {"apt-get": APT_DOWNLOAD, "apt-cache": listing, "dpkg-deb": UNPACK, "awk": SOURCES})


APT = {"apt-get": APT_INSTALL}
expect("an unknown optional package keeps out no other", deps(ROOT | APT), 0, "apt-get install gone\n")
expect("CI demands all", deps(ROOT | APT | {"libone-dev": ""}, MIDGE_REQUIRE_PEERS="1"), 1, "required", "gone")
expect("optional packages need no root", deps(USER | APT | {"libone-dev": ""}), 0, "apt-get install gone extra\n")
expect("nor a working sudo", deps(USER | APT | {"libone-dev": "", "sudo": "exit 1"}), 0, without="installing")
expect("a required package does", deps(USER | APT), 1, "apt-get install libone-dev\n")
BUSY = f"""[ -d "$HOME/$1" ] || {{ mkdir "$HOME/$1"; echo 'E: Could not get lock /mock.' >&2; exit 100; }}
{APT_INSTALL}"""
expect("a busy apt is awaited", deps(ROOT | {"apt-get": BUSY, "sleep": ""}), 0, "waiting up to", "lock /mock",
       without="cannot update")
expect("root is not told to become root", deps(ROOT | {"apt-get": "echo E: broken >&2; exit 100"}), 1, "E: broken",
       "run: apt-get install libone-dev", without="as root")
expect("Fedora", deps(ROOT | {"dnf": ""}), 1, "dnf install one-devel\n", without="apt-get")
expect("Alpine", deps(ROOT | {"apk": ""}), 1, "apk add one-dev\n")
expect("Arch", deps(ROOT | {"pacman": ""}), 1, "pacman -S gone extra\n", "get libone from https://example.org/one")
expect("another system", deps(ROOT), 1, "dnf install one-devel", "apk add one-dev")
expect("a clone gets git", run(["tools/deps.sh", "clone"], ROOT | APT, [".git"]), 0, "installing git")
expect("a tarball does not", run(["tools/deps.sh", "clone"], ROOT | APT), 0, without="git")
OLD_NODE = {"node": "echo v18.20.4", "npm": "echo npm ran", "dpkg-query": "printf installed"}
NEW_NODE = OLD_NODE | {"node": "echo v26.0.0"}
TOO_OLD = "Node.js 26 or later is needed", "is v18.20.4", "https://nodejs.org"
LINT = ["tools/deps.sh", "lint"]
expect("Debian's Node.js is too old", run(LINT, ROOT | APT | OLD_NODE), 1, *TOO_OLD, without="install")
expect("a missing Node.js is not installed", run(LINT, ROOT | APT), 1, "none is on the PATH", without="install")
expect("Node.js needs npm", run(LINT, ROOT | APT | {"node": "echo v26.0.0"}), 1, "npm is not on the PATH")
expect("Node.js 26 suffices", run(LINT, ROOT | APT | NEW_NODE), 0, without="Node.js")
expect("Node.js can be optional", run(["tools/deps.sh", "js"], ROOT | APT | OLD_NODE), 0, "optional", *TOO_OLD)
expect("an old Node.js gets no clients", run(["tests/prepare.sh", "gate"], OLD_NODE), 1, *TOO_OLD, without="installing")
expect("an old Node.js skips a test", run(["tests/needs.sh", "node"], OLD_NODE), 77, "SKIP", *TOO_OLD)
expect("a recent Node.js runs it", run(["tests/needs.sh", "node"], NEW_NODE), 0, "v26.0.0", without="SKIP")
if shutil.which("dpkg"):
    expect("the pinned Go server comes first", go_server("2.16.0-1", "2.15.1-2"), 0, "is v2.15.1", without="no longer")
    expect("then the nearest later one", go_server("2.16.0-1", "2.15.10-1", "2.15.3-1", "2.15.0-1"), 0,
           "no longer has the pinned", "is v2.15.3")
    expect("never an earlier one", go_server("2.15.0-1"), 1, "no nats-server 2.15.1 or later")
else:
    print("SKIP the choice of the Go server: dpkg is not installed")
print(f"{sum(results)} passed, {results.count(False)} failed")
sys.exit(not all(results))
