#!/usr/bin/env python3
"""Checks the layering of runtime/: layers.py [ROOT]

A directory may include headers of its own and of the directories that stand before it in LAYERS. The parts of
runtime/jetstream are ordered in the same way, and nothing in runtime/ includes server/ or tests/. The build cannot
enforce this, because every module has all of runtime/ on its include path. Exit status 1: findings.
"""
import pathlib
import re
import sys

# Lowest first. A subdirectory that is not listed belongs to its parent.
LAYERS = [
    "include", "codec", "base", "net", "interest", "identity", "account", "store", "raft", "delivery", "websocket",
    "client", "fabric", "jetstream/config", "jetstream/consumer", "jetstream/stream", "jetstream/source",
    "jetstream/meta", "jetstream/api", "jetstream/cluster", "jetstream/node", "mqtt",
]
INCLUDE = re.compile(r'\s*#\s*include\s+"([^"]+)"')


def layer_of(path: pathlib.Path, runtime: pathlib.Path) -> str | None:
    """Returns the entry of LAYERS that contains the file, or None."""
    return next((layer for layer in LAYERS if path.is_relative_to(runtime / layer)), None)


def check_file(path: pathlib.Path, root: pathlib.Path) -> list[str]:
    """Returns one finding for each include of a higher layer."""
    runtime = root / "runtime"
    name = path.relative_to(root)
    own = layer_of(path, runtime)
    if own is None:
        return [f"{name}: its directory is not in LAYERS of tools/layers.py"]
    findings = []
    for number, line in enumerate(path.read_text().splitlines(), 1):
        match = INCLUDE.match(line)
        if match is None:
            continue
        candidates = (base / match[1] for base in (path.parent, runtime, root, root / "tests"))
        header = next((c.resolve() for c in candidates if c.is_file()), None)
        if header is None:
            continue  # the compiler reports it
        other = layer_of(header, runtime)
        if other is None or LAYERS.index(other) > LAYERS.index(own):
            findings.append(f"{name}:{number}: {own} may not include {header.relative_to(root)}, which is above it")
    return findings


def main() -> int:
    root = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else ".").resolve()
    findings = [line for path in sorted((root / "runtime").rglob("*.[ch]")) for line in check_file(path, root)]
    for line in findings:
        print(line)
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
