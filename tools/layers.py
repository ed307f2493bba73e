#!/usr/bin/env python3
"""Checks who includes and who calls whom in runtime/ and server/: layers.py [ROOT]

Layers. A directory of runtime/ may include headers of its own and of the directories that stand before it in LAYERS.
The parts of runtime/fabric, of runtime/jetstream, of its node and of runtime/mqtt are ordered in the same way, and the
parts of server/ follow them. Nothing includes tests/. Lower parts may include the INTERFACES, which several parts
implement.

The parts of the file store, FILE_STORE, are ordered only among themselves, because store/ and store/file/ call each
other. Other code may include only those of their headers that do not bring in FILE_STORE_TYPES.

Calls. A file may name only the functions and global objects that its own or a lower layer defines. That covers calls,
addresses that are passed on, and declarations that avoid an include.

MQTT. The parts in MQTT_CALLERS reach runtime/mqtt, which is above them, only through the table in MQTT_HOOKS. So that
its logic does not move back, none of their files may have "mqtt" in its name, or spell one of MQTT's subjects or
headers. The exceptions are the MQTT_AWARE_RULES, which decide on the reserved subjects of all protocols in one place.

Private headers. A header named *_private.h may be included only by the files of its own directory, whether directly or
through other headers. That excludes the subdirectories too. Tests and fuzzers may include any header. A directory
of MQTT_CALLERS shares its private headers with the directory that implements its hooks.

The build cannot enforce these rules, because every module has all of runtime/ on its include path.
Exit status 1: findings.
"""
import functools
import pathlib
import re
import sys

# Lowest first. A subdirectory that is not listed belongs to its parent, but each of server/ must be listed.
LAYERS = (
    "include", "codec", "base", "net", "interest", "identity", "account", "store", "tier", "raft", "delivery",
    "websocket", "client", "fabric/link", "fabric/route", "fabric/gateway", "fabric/leaf", "fabric",
    "jetstream/config", "jetstream/consumer", "jetstream/stream", "jetstream/source",
    "jetstream/catalog", "jetstream/api", "jetstream/directory", "jetstream/raft_groups",
    "jetstream/group_log", "jetstream/assignments",
    "jetstream/node/core", "jetstream/node/handover", "jetstream/node/hosted", "jetstream/node/replica",
    "jetstream/node/consumers", "jetstream/node/backup", "jetstream/node/control", "jetstream/node/recovery",
    "jetstream/node/requests", "jetstream/node/clustered", "jetstream/node",
    "mqtt/delivery", "mqtt/leaf", "mqtt/queues", "mqtt/stream", "mqtt/node",
    "mqtt/format", "mqtt/core", "mqtt/retained", "mqtt/session", "mqtt/publish", "mqtt/upkeep", "mqtt/connection",
    "mqtt", "http",
    *(f"server/{part}" for part in ("process", "heap", "http_client", "s3", "oidc", "config", "console", "ocsp",
                                    "wiring", "operator", "monitor", "system")),
    "server",
    *(f"server/commands/{part}" for part in ("decode", "store", "cli", "creds")),
    "server/embed", "server/static",
)
FILE_STORE = (*(f"store/file/{part}" for part in ("state", "load", "query", "write", "change", "recovery")),
              "store/file")
FILE_STORE_TYPES = "store/file/state/types.h"
INCLUDE = re.compile(r'\s*#\s*include\s+["<]([^">]+)[">]')
PRIVATE = "_private.h"
INTERFACES = {"jetstream/node/node.h": "jetstream/node/core", "jetstream/node/view.h": "jetstream/node/core",
              "mqtt/mqtt.h": "mqtt/core", "fabric/fabric.h": "fabric/route", "fabric/view.h": "fabric/route",
              "server/commands/cli/table.h": "server/config"}
MQTT_HOOKS = "mqtt/hooks.h"  # It counts as a header of delivery.
MQTT_CALLERS = {"delivery": "mqtt/delivery", "fabric/leaf": "mqtt/leaf", "jetstream/stream": "mqtt/stream",
                "jetstream/node": "mqtt/node"}
MQTT_AWARE_RULES = ("delivery/api_guard.c", "delivery/stamp.c", "delivery/stamp_lines.c", "delivery/targets.h",
                    "delivery/targets_rules.c", "fabric/leaf/leaf_choice.c", "fabric/leaf/leaf_guard.c",
                    "fabric/leaf/leaf_rules.c", "fabric/leaf/leaf_rules_private.h")
MQTT_LITERAL = re.compile(r'".*(?:\$MQTT\.|Nmqtt-)')
NOT_CODE = re.compile(r"""/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'""", re.DOTALL)
# clang-format begins a definition in the first column, and puts a function's opening brace on its own line.
# A name without a prefix is skipped, because parameters have such names too.
DEFINITION = re.compile(r"^(static )?(?:__attribute__\(\(\w+\)\) )?(?:\w[^\n;{}=(]*[ *])?([a-z]\w*_\w+)"
                        r"(?:\([^;{}]*\)\n\{|(?:\[\w*\])* =)", re.MULTILINE)
GENERATOR = re.compile(r"^[A-Z_]+\((\w+)", re.MULTILINE)  # a macro that defines static functions with that prefix
# A call or a declaration, or a name of INTERFACES. The address of any other function needs a declaration.
USE = re.compile(r"(?<![.\w])(?<!->)(?:\w+(?=\()|js_(?:node|view)_\w+)")


def path_of(name: str, runtime: pathlib.Path) -> pathlib.Path:
    """Returns the place of an entry of LAYERS or INTERFACES."""
    return (runtime.parent if name.startswith("server") else runtime) / name


@functools.cache
def layer_of(path: pathlib.Path, runtime: pathlib.Path, order: tuple[str, ...] = LAYERS) -> str | None:
    """Returns the innermost entry of `order` that contains the file, or None."""
    if order is LAYERS and path == runtime / MQTT_HOOKS:
        return "delivery"
    inside = [layer for layer in order if path.is_relative_to(path_of(layer, runtime))]
    layer = max(inside, key=len, default=None)
    return None if layer == "server" and path.parent != path_of(layer, runtime) else layer


@functools.cache
def layer_of_header(path: pathlib.Path, runtime: pathlib.Path) -> str | None:
    """Returns the lowest layer that may include the header, or None."""
    interface = (layer for name, layer in INTERFACES.items() if path == path_of(name, runtime))
    return next(interface, layer_of(path, runtime))


@functools.cache
def includes(path: pathlib.Path, root: pathlib.Path) -> list[tuple[int, pathlib.Path]]:
    """Returns the line number and the header of each include that names a file of the tree."""
    found = []
    for number, line in enumerate(path.read_text().splitlines(), 1):
        match = INCLUDE.match(line)
        if match is None:
            continue
        bases = [root / "runtime", root, root / "tests", root / "tests/support"]
        candidates = (base / match[1] for base in ([path.parent] if match[0].endswith('"') else []) + bases)
        header = next((c.resolve() for c in candidates if c.is_file()), None)
        if header is not None:
            found.append((number, header))
    return found


def check_layers(path: pathlib.Path, root: pathlib.Path) -> list[str]:
    """Returns one finding for each include of a higher layer."""
    runtime = root / "runtime"
    name = path.relative_to(root)
    own = layer_of_header(path, runtime)
    if own is None:
        return [f"{name}: its directory is not in LAYERS of tools/layers.py"]
    findings = []
    for number, header in includes(path, root):
        other = layer_of_header(header, runtime)
        if other is None or LAYERS.index(other) > LAYERS.index(own):
            findings.append(f"{name}:{number}: {own} may not include {header.relative_to(root)}, which is above it")
    return findings


@functools.cache
def code_of(path: pathlib.Path) -> str:
    """Returns the file without comments and literals. All lines keep their numbers."""
    return NOT_CODE.sub(lambda match: "\n" * match[0].count("\n"), path.read_text())


def check_calls(files: list[pathlib.Path], root: pathlib.Path, order: tuple[str, ...]) -> list[str]:
    """Returns one finding for each line that names a definition of a higher layer. The public headers in include/
    declare the codec's functions, and are skipped."""
    runtime = root / "runtime"
    layers = {path: order.index(entry) for path in files
              if (entry := layer_of(path, runtime, order)) is not None and entry != "include"}
    owners: dict[str, pathlib.Path] = {}  # the lowest file that offers each name
    for path in sorted(layers, key=lambda p: -layers[p]):
        owners |= {name: path for static, name in DEFINITION.findall(code_of(path))
                   if not static or path.suffix == ".h"}
    owners.pop("mqtt_hooks", None)
    findings = []
    for path, layer in layers.items():
        own = {name for _, name in DEFINITION.findall(code_of(path))}
        generated = tuple(f"{prefix}_" for prefix in GENERATOR.findall(code_of(path)))
        for number, line in enumerate(code_of(path).splitlines(), 1):
            findings += [f"{path.relative_to(root)}:{number}: {order[layer]} may not use {name} of "
                         f"{owners[name].relative_to(root)}, which is above it"
                         for name in (re.findall(r"\w+", line) if line.startswith("extern ") else USE.findall(line))
                         if name in owners and layers[owners[name]] > layer
                         and name not in own and not name.startswith(generated)]
    return findings


@functools.cache
def brings_file_store_types(header: pathlib.Path, root: pathlib.Path) -> bool:
    """Returns whether the header is FILE_STORE_TYPES, or includes it through other headers of the file store."""
    return header == root / "runtime" / FILE_STORE_TYPES or (
        header.is_relative_to(root / "runtime" / FILE_STORE[-1])
        and any(brings_file_store_types(h, root) for _, h in includes(header, root)))


def check_file_store(path: pathlib.Path, root: pathlib.Path) -> list[str]:
    """Returns one finding for each include of a higher part of the file store, or of its inside from outside."""
    own = layer_of(path, root / "runtime", FILE_STORE)
    findings = []
    for number, header in includes(path, root):
        other = layer_of(header, root / "runtime", FILE_STORE)
        if own is None and other is not None and brings_file_store_types(header, root):
            findings.append(f"{path.relative_to(root)}:{number}: {header.relative_to(root)} is inside the file store")
        elif own is not None and other is not None and FILE_STORE.index(other) > FILE_STORE.index(own):
            findings.append(f"{path.relative_to(root)}:{number}: {own} may not include {header.relative_to(root)}, "
                            "which is above it")
    return findings


def check_mqtt(path: pathlib.Path, root: pathlib.Path) -> list[str]:
    """Returns one finding for each sign of MQTT's logic in a part that must leave that to the hooks."""
    runtime, name = root / "runtime", path.relative_to(root)
    room = next((room for part, room in MQTT_CALLERS.items() if path.is_relative_to(runtime / part)), None)
    if room is None or path in (runtime / rules for rules in MQTT_AWARE_RULES):
        return []
    advice = f"belongs in runtime/{room}, behind a hook of runtime/{MQTT_HOOKS}"
    if "mqtt" in path.name:
        return [f"{name}: a file for MQTT {advice}"]
    text = path.read_text()
    lines = (text.count("\n", 0, found.start()) + 1 for found in NOT_CODE.finditer(text)
             if MQTT_LITERAL.match(found[0]))
    return [f"{name}:{number}: a subject or header of MQTT {advice}" for number in lines]


def private_headers(header: pathlib.Path, root: pathlib.Path) -> list[pathlib.Path]:
    """Returns the private headers of its own directory that come with this header, itself included."""
    reached = [header]
    for path in reached:  # grows
        reached += [h for _, h in includes(path, root) if h.parent == header.parent and h not in reached]
    return [path for path in reached if path.name.endswith(PRIVATE)]


def check_private(path: pathlib.Path, root: pathlib.Path) -> list[str]:
    """Returns one finding for each include that brings in a private header of another directory."""
    runtime = root / "runtime"
    allowed = [path.parent, *(runtime / part for part, room in MQTT_CALLERS.items() if path.parent == runtime / room)]
    findings = []
    for number, header in includes(path, root):
        private = [] if header.parent in allowed else private_headers(header, root)
        if private:
            through = "" if private[0] == header else f"; it comes with {header.name}"
            findings.append(f"{path.relative_to(root)}:{number}: {private[0].relative_to(root)} is private to its "
                            f"directory{through}")
    return findings


def main() -> int:
    root = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else ".").resolve()
    runtime, server = (sorted((root / top).rglob("*.[ch]")) for top in ("runtime", "server"))
    findings = [line for path in runtime + server for line in check_layers(path, root)]
    findings += check_calls(runtime + server, root, LAYERS) + check_calls(runtime, root, FILE_STORE)
    findings += [line for path in runtime + server for line in check_file_store(path, root)]
    findings += [line for path in runtime + server for line in check_private(path, root)]
    findings += [line for path in runtime for line in check_mqtt(path, root)]
    for line in findings:
        print(line)
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
