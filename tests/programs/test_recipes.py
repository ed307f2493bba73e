#!/usr/bin/env python3
"""Finds the forgotten steps of the recipes in CONTRIBUTING.md that neither the compiler nor a unit test would notice.

It reads the sources as text. So it shows that a name is used or tested somewhere, not that the use is right.
"""
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
counts = {"passed": 0, "failed": 0}


def check(holds, what):
    counts["passed" if holds else "failed"] += 1
    if not holds:
        print("FAIL", what)


def text_of(*globs, without=()):
    """Returns the text of the files that match a glob, and none of the patterns `without`."""
    paths = [path for glob in globs for path in sorted(ROOT.glob(glob)) if not any(map(path.match, without))]
    assert paths, f"no file matches {globs}"
    return "\n".join(path.read_text(errors="replace") for path in paths)


def code_of(*globs, without=()):
    return re.sub(r'("(?:\\.|[^"\\\n])*")|/\*.*?\*/', r"\1", text_of(*globs, without=without), flags=re.S)


def find(pattern, text):
    """Returns all matches. There must be one, or the sources have changed their form and nothing would be checked."""
    found = re.findall(pattern, text, re.S)
    assert found, f"nothing matches {pattern}"
    return found


def members_used(code):
    return set(find(r"(?:\.|->)(\w+)", code))


def members_of(struct, header):
    body = find(rf"struct {struct} \{{(.*?)\n\}};", code_of(header))[0]
    return find(r"(\w+)(?:\[\w+\])?[,;]", body)


def check_configuration_keys(scenarios):
    config = code_of("server/config/*.c", without=["options_diff*"])
    in_rows = set(find(r"OPT_FIELD(?:_SET)?\(\s*\w+,\s*(?:\w+\.)*(\w+)", config))
    stored = in_rows | members_used(config)
    for member in members_of("options", "server/config/options.h"):
        check(member in stored, f"struct options: no row or setter stores {member}")
    used = members_used(code_of("server/**/*.[ch]", "runtime/**/*.[ch]", without=["options_diff*"]))
    ignored = find(r'OPT_FIELD\w*\(\w+, (\w+)(?:(?!OPT_KEY).)*no effect', config)
    for member in sorted(in_rows.difference(ignored)):
        check(member in used, f"no code reads the configuration field {member}, and its row does not say 'no effect'")
    tests = scenarios + text_of("tests/**/*.[ch]", "tests/*/*.sh", "tests/**/*.mjs")
    tested = set(find(r"\w+", tests.replace("\\n", " ").lower()))
    for names in sorted(set(find(r'OPT_KEY\(\s*"([^"]+)"', config))):
        check(not tested.isdisjoint(names.split()), f"no test sets the configuration key {names}")


def check_stream_fields(scenarios):
    rows = set(find(r"FIELD\w*\(S, (\w+)", code_of("runtime/jetstream/config/stream_config.c")))
    for member in members_of("stream_config", "runtime/jetstream/config/stream_config.h"):
        if member != "memory" and not member.startswith("has_"):
            check(member in rows, f"struct stream_config: {member} has no JSON row")
            check(f'"{member}"' in scenarios, f"no scenario has the stream field {member}")


def check_publish_rules():
    body = find(r" rules\[\] = \{(.*?)\n\};", text_of("runtime/jetstream/stream/admit.c"))[0]
    rows = find(r"\{(\w+), (\w+)[^}]*\},([^\n]*)", body)
    for rule, path, remark in rows:
        has_twin = any(other == rule and other_path != path for other, other_path, _ in rows)
        check(path == "BOTH" or has_twin or remark != "", f"the publish rule {rule} is only for {path} messages")


def check_endpoints(scenarios):
    routes = code_of("runtime/jetstream/api/routes.c")
    for name in find(r"\nvoid start_(\w+)\(", code_of("runtime/jetstream/api/*.h")):
        check(re.search(rf"\b(start_)?{name}\b", routes), f"the API handler start_{name} has no row in routes.c")
    for subject in sorted(set(find(r'"([A-Z_]+(?:\.[A-Z_]+)*)[.*>]*"', routes))):
        check(re.search(rf"\$JS\.API\.{re.escape(subject)}\b", scenarios), f"no scenario requests $JS.API.{subject}")


def check_stream_kinds():
    """The rules are in "Kinds and traits" of docs/internals/jetstream.md."""
    jetstream = ROOT / "runtime/jetstream"
    rules = [  # the directories, what their files may not have, the files that may, and what to use instead
        ("", r"""(?:starts|eq|eq_str|cmp)\([^;\n]*(?:"\$MQTT_\w*"|"KV_"|"OBJ_"|QUEUES_STREAM)\)"""
         r"""|name(?:\.ptr)?\[0\] [!=]= '\$'""",
         r"config/stream_traits\.c", "config/stream_traits.h"),
        ("stream", r'#include "tier/', r"stream/tiering\.c", "stream/tiering.h"),
        ("node", r'#include "tier/(?!service\.h|intake\.h)', "$", "stream/tiering.h"),
    ]
    for directories, pattern, allowed, advice in rules:
        names = [str(path.relative_to(jetstream)) for path in sorted(jetstream.rglob("*.[ch]"))]
        found = [name for name in names if re.match(directories, name) and not re.match(allowed, name)
                 and re.search(pattern, code_of(f"runtime/jetstream/{name}"))]
        check(not found, f"these files of runtime/jetstream must use {advice}: {' '.join(found)}")


SCENARIOS = text_of("tests/scenarios/**/*.scn")
check_configuration_keys(SCENARIOS)
check_stream_fields(SCENARIOS)
check_publish_rules()
check_stream_kinds()
check_endpoints(SCENARIOS)
print(f"{counts['passed']} passed, {counts['failed']} failed")
sys.exit(counts["failed"] > 0)
