#!/usr/bin/env python3
"""Runs clang-tidy over C files: tidy.py [--shallow] BUILD-FOLDER FILE...

With --shallow, it leaves out the analyzer, which takes four fifths of the time.

A file that passed before is left out as long as it, what it includes, its flags, the checks and the tool are the same:
an empty file in the user's cache, named by a hash of all these, stands for each pass, in whatever checkout. The cache
also lists what each file includes, so that a pass is found without the preprocessor. Exit status 1: findings.
"""
import concurrent.futures
import functools
import hashlib
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys

TIDY = "clang-tidy-22"
PASSED = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "midge/tidy")
SHALLOW = sys.argv[1:2] == ["--shallow"]
# With this bound instead of its 225,000, the analyzer takes a third of its time. A far lower one gives false findings.
BOUND = [f"--extra-arg={word}" for word in ("-Xclang", "-analyzer-config", "-Xclang", "max-nodes=50000")]
ANALYZER = ["--checks=-clang-analyzer-*"] if SHALLOW else BOUND


def read_commands(folder: str) -> str:
    """Returns the build's compile commands without the flags of the stored profile (cmake/optimize.cmake)."""
    commands = pathlib.Path(folder, "compile_commands.json").read_text()
    return re.sub(r"(?: -fprofile-use .*?)? -Wno-coverage-mismatch", "", commands)


def flags_by_file(folder: str) -> dict[str, list[str]]:
    """What the preprocessor must know about each file that the build compiles; no path tells which checkout this is."""
    flags = {}
    here = os.getcwd()
    commands = read_commands(folder)
    for entry in json.loads(commands.replace(f"{here}/", "").replace(f"-I{here} ", "-I. ")):
        words = shlex.split(entry["command"])
        flags[os.path.relpath(entry["file"])] = [w for w in words if re.match("-[DIUf]|-std=", w)]
    return flags


def clang_commands(folder: str) -> str:
    """A folder with the build's compile commands, but for the flags that gcc alone knows."""
    commands = read_commands(folder)
    to = pathlib.Path("build/lint/tidy")
    to.mkdir(parents=True, exist_ok=True)
    gcc_only = r" -mmem(cpy|set)-strategy=\S+| -include \S+/cmake_pch\.h"
    (to / "compile_commands.json").write_text(re.sub(gcc_only, "", commands))
    return str(to)


@functools.cache
def rules(folder: str) -> bytes:
    """The checks that hold for the files of one folder, and the tool."""
    config = subprocess.run([TIDY, "--dump-config", f"{folder}/x.c"], check=True, stdout=subprocess.PIPE).stdout
    version = subprocess.run([TIDY, "--version"], check=True, stdout=subprocess.PIPE).stdout
    return config + version + " ".join(ANALYZER).encode()


def digest(*parts: bytes) -> str:
    return hashlib.sha256(b"\0".join(parts)).hexdigest()


@functools.cache
def content(path: str) -> bytes:
    """Names a file's text. Comments count, because they may hold NOLINT."""
    return digest(pathlib.Path(path).read_bytes()).encode() if os.path.exists(path) else b"absent"


def reports_only_scoped_buffers(output: str, file: str) -> bool:
    """The analyzer does not follow gnu::cleanup, so it takes the buffer of a SCOPED_ variable for a leak."""
    errors = re.findall(r": error: (.*)", output)
    leaks = [re.match(r"Potential leak of memory pointed to by '(\w+)\.", error) for error in errors]
    source = pathlib.Path(file).read_text()
    return bool(leaks) and all(leak and re.search(rf"SCOPED_\w+ ([^;]*, )?{leak[1]}\b", source) for leak in leaks)


def check(folder: str | None, file: str, flags: list[str]) -> str:
    """What clang-tidy finds in one file; empty when it passes. `folder` has its compile command, if there is one."""
    source = digest(rules(os.path.dirname(file)), " ".join([*flags, file]).encode(), content(file))
    listing = PASSED / f"{source}.includes"

    def mark(includes: list[str]) -> pathlib.Path:
        return PASSED / digest(source.encode(), *(name.encode() + content(name) for name in includes))
    if listing.exists() and (passed := mark(listing.read_text().split())).exists():
        listing.touch()
        passed.touch()
        return ""
    made = subprocess.run(["clang-22", "-M", *flags, file], check=True, text=True, stdout=subprocess.PIPE).stdout
    includes = [word for word in made.split()[1:] if word != "\\"]
    passed = mark(includes)
    if not passed.exists():
        command = ["-p", folder] if folder else ["--", *flags]
        run = subprocess.run([TIDY, "--quiet", *ANALYZER, file, *command], text=True, capture_output=True)
        if run.returncode != 0 and not reports_only_scoped_buffers(run.stdout, file):
            return run.stdout or run.stderr
    listing.write_text("\n".join(includes))
    passed.touch()
    return ""


def main() -> int:
    folder, *files = sys.argv[1 + SHALLOW:]
    PASSED.mkdir(parents=True, exist_ok=True)
    flags = flags_by_file(folder)
    commands = clang_commands(folder)
    # Flags for the files that this configuration does not compile.
    other = ["-std=c23", "-D_GNU_SOURCE", "-I.", "-Iruntime", "-Iruntime/include", "-Iserver/embed/include",
             "-Itests", "-Itests/support"]
    bad = 0
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        # The largest first: no long one is left for the end.
        jobs = [pool.submit(check, commands if f in flags else None, f, flags.get(f, other))
                for f in sorted(files, key=os.path.getsize, reverse=True)]
        for job in concurrent.futures.as_completed(jobs):
            if found := job.result():
                print(found, end="", flush=True)
                bad += 1
    print(f"clang-tidy: {len(files)} files, {bad} with findings", file=sys.stderr)
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main())
