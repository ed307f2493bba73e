#!/usr/bin/env python3
"""amalgamate.py TREE OUT VERSION: writes the codec library as OUT/midge-codec.c and OUT/midge-codec.h.

TREE is a source tree whose gen/ holds the generated parsers, as in a source tarball. The files are joined, each header
once. Where two files use the same name for something of their own, the later one gets the file's name as a suffix.
"""
import re
import sys
from pathlib import Path

OWN_INCLUDE = re.compile(r'^#include [<"]((?:midge|codec)/\w+\.h)[>"].*\n', re.M)
LINE_DIRECTIVE = re.compile(r"^#line .*\n", re.M)
MACRO = re.compile(r"^#\s*define\s+(\w+)", re.M)
OPAQUE = r"""/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'"""
# Comments, literals, directives, member accesses and numbers are single tokens, so that no name is found inside them.
TOKEN = re.compile(rf"{OPAQUE}|^#(?:\\\n|[^\n])*|(?:\.|->)\s*\w+|\w+|\S", re.S | re.M)
RENAMEABLE = re.compile(rf"{OPAQUE}|^#include[^\n]*|(?:\.|->)\s*\w+|\w+", re.S | re.M)

GENERATED_WARNINGS = """
/* Ragel and re2c write code that these warnings do not suit. */
#ifdef __GNUC__
#pragma GCC diagnostic ignored "-Wimplicit-fallthrough"
#pragma GCC diagnostic ignored "-Wsign-compare"
#pragma GCC diagnostic ignored "-Wunused-const-variable"
#pragma GCC diagnostic ignored "-Wunused-label"
#pragma GCC diagnostic ignored "-Wunused-variable"
#endif
"""


def private_names(text: str) -> set[str]:
    """Returns the static functions and variables, struct and enum tags, and enumerators at file scope."""
    tokens = [token for token in TOKEN.findall(text) if not token.startswith(("/*", "//", "#"))]
    names = set()
    depth = 0
    in_static = in_enum = False
    for before, token, after in zip([""] + tokens, tokens, tokens[1:]):
        if token in ("{", "("):
            depth += 1
        elif token in ("}", ")"):
            depth -= 1
            in_enum = in_enum and depth > 0
        elif depth == 1 and in_enum and before in ("{", ","):
            names.add(token)
        elif depth > 0:
            continue
        elif token == "static":
            in_static = True
        elif after == "{" and "enum" in (before, token):
            in_enum = True
            names |= {token} - {"enum"}
        elif after == "{" and before in ("struct", "union"):
            names.add(token)
        elif in_static and after in ("(", "[", "=", ";") and token != "__attribute__":
            names.add(token)
            in_static = False
    return names


def rename(text: str, names: set[str], suffix: str) -> str:
    def replace(match: re.Match[str]) -> str:
        name = match[0]
        if name not in names:
            return name
        return f"{name}_{suffix.upper() if name.isupper() else suffix}"
    return RENAMEABLE.sub(replace, text)


def join_headers(root: Path, directory: str) -> str:
    """Returns the headers of root/directory, each after those that it includes."""
    done: dict[str, str] = {}

    def add(name: str) -> None:
        if name in done or not name.startswith(directory):
            return
        text = (root / name).read_text()
        for included in OWN_INCLUDE.findall(text):
            add(included)
        done[name] = OWN_INCLUDE.sub("", text)

    for path in sorted((root / directory).glob("*.h")):
        add(f"{directory}/{path.name}")
    return "\n".join(done.values())


def join_sources(tree: Path, paths: list[Path], taken: set[str]) -> str:
    """Returns the sources, and adds their names to `taken`. Each file's macros end with it."""
    parts = []
    for path in paths:
        text = LINE_DIRECTIVE.sub("", OWN_INCLUDE.sub("", path.read_text()))
        names = private_names(text)
        text = rename(text, names & taken, f"{path.parent.name}_{path.stem}")
        taken |= names
        parts.append(f"\n/* ======== {path.relative_to(tree)} ======== */\n\n{text}")
        parts += [f"#undef {macro}\n" for macro in sorted(set(MACRO.findall(text)))]
    return "".join(parts)


def banner(name: str, version: str) -> str:
    return f"""/* {name}: the codec library of midge {version} as one generated file.
 * SPDX-License-Identifier: Apache-2.0
 *
 *     cc -O2 program.c midge-codec.c -ffunction-sections -fdata-sections -Wl,--gc-sections
 */
"""


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit("usage: amalgamate.py TREE OUT VERSION")
    tree, out, version = Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]
    public = join_headers(tree / "runtime/include", "midge")
    private = join_headers(tree / "runtime", "codec")
    # The server's own grammars implement headers of runtime/base.
    generated = sorted(path for path in (tree / "gen").glob("*.c") if '#include "base/' not in path.read_text())
    if not generated:
        sys.exit(f"amalgamate: {tree}/gen has no generated parsers")
    taken = private_names(public + private)
    sources = join_sources(tree, sorted((tree / "runtime/codec").glob("*.c")), taken)
    sources += GENERATED_WARNINGS + join_sources(tree, generated, taken)
    (out / "midge-codec.h").write_text(banner("midge-codec.h", version) + public)
    (out / "midge-codec.c").write_text(
        banner("midge-codec.c", version) + '#define CODEC_EXPORT_INLINES\n#include "midge-codec.h"\n\n' +
        private + sources)


if __name__ == "__main__":
    main()
