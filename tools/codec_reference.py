#!/usr/bin/env python3
"""codec_reference.py write|check: makes docs/codec-reference.md of the public headers, or checks that it is current.

A header's first comment introduces its chapter. Each group of declarations becomes a section, with the comment before
it as its text. Both modes fail if a comment names a file that is not installed with the library.
"""
import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
HEADERS = ROOT / "runtime/include/midge"
PAGE = ROOT / "docs/codec-reference.md"
FIRST = ("reader writer refusal client mqtt mqtt_reason topic user_property headers subject memory slice codec"
         " version").split()
INSTALLED_PAGES = {"codec-library.md", "codec-reference.md"}

COMMENT = re.compile(r"/\*.*?\*/", re.S)
# Include guards, includes, C++ linkage with its overloads, and the bodies of inline functions.
BOILERPLATE = re.compile(r"""^\#ifndef\ MIDGE_\w+_H\n\#define\ \w+\n | ^\#endif\n\Z | ^\#include\ <midge/.*?\n
                             | ^\#ifdef\ __cplusplus\n(?:extern|\}).*?^\#endif\n
                             | ^\#ifndef\ CODEC_DECLARATIONS_ONLY\n\n.*?^\#endif\n""", re.S | re.M | re.X)
DECLARED = re.compile(r"""^CODEC_(?:API|INLINE)\b[^(;]*?(\w+)[(;] | ^(?:typedef\ )?((?:struct|enum)\ \w+)\ \{
                          | ^\#define\ (CODEC_\w+)""", re.M | re.X)


def prose(comment: str) -> str:
    """Returns a comment as Markdown. Its indented lines stay code."""
    lines = [re.sub(r"^ \* ?", "", line) for line in comment[2:-2].strip().split("\n")]
    result: list[str] = []
    for line in lines:
        is_code = line.startswith("    ") and (not result or result[-1] == "" or result[-1].startswith("    "))
        if not is_code:
            parts = line.strip().split("`")
            parts[::2] = [re.sub(r"([*<\[])", r"\\\1", part) for part in parts[::2]]
            line = "`".join(parts)
        result.append(line.rstrip())
    return "\n".join(result)


def groups(text: str) -> Iterator[tuple[str, str]]:
    """Yields each comment that begins in the first column, or "", with the declarations that follow it."""
    for chunk in re.split(r"(?<=[;/\w)}])\n\n+(?=[^\s}])|\n(?=/\*)", text.strip()):
        comment = COMMENT.match(chunk.strip())
        yield (comment[0], chunk.strip()[comment.end():].strip()) if comment else ("", chunk.strip())


def chapter(path: Path) -> tuple[str, str]:
    """Returns a header's first sentence and its chapter."""
    text = path.read_text()
    head = COMMENT.match(text)
    assert head is not None, f"{path.name} does not begin with a comment"
    introduction = prose(head[0]).removeprefix(f"{path.name}: ")
    introduction = introduction[0].upper() + introduction[1:]
    parts = [f"## {path.name}", introduction]
    for comment, code in groups(BOILERPLATE.sub("", text[head.end():])):
        names = list(dict.fromkeys("".join(match) for match in DECLARED.findall(code)))
        if names:
            parts.append("### " + ", ".join(f"`{name}`" for name in names))
        if comment and not comment.startswith("/* --"):
            parts.append(prose(comment))
        if names:
            parts.append("```c\n" + re.sub(r"^CODEC_(API|INLINE) ", "", unindent(code), flags=re.M) + "\n```")
    return re.split(r"[.:]\s", introduction + " ")[0].replace("\n", " "), "\n\n".join(parts)


def unindent(code: str) -> str:
    """Puts each function's declaration on one line."""
    return re.sub(r"^CODEC_(?:API|INLINE) [^;]*;", lambda m: re.sub(r"\s*\n\s*", " ", m[0]), code, flags=re.M)


def missing_files(path: Path) -> Iterator[str]:
    for comment in COMMENT.findall(path.read_text()):
        for name in re.findall(r"\b(?:docs|grammar|runtime|tests)/[\w./-]*|[\w-]+\.(?:md|rl|re|[ch])\b(?!\+)", comment):
            if name not in INSTALLED_PAGES and not (HEADERS / name).is_file():
                yield f"{path.name} names {name}, which is not installed"


def main() -> None:
    if sys.argv[1:] not in (["write"], ["check"]):
        sys.exit("usage: codec_reference.py write|check")
    paths = sorted(HEADERS.glob("*.h"), key=lambda p: (FIRST.index(p.stem) if p.stem in FIRST else len(FIRST), p))
    problems = [problem for path in paths for problem in missing_files(path)]
    everything = (HEADERS / "all.h").read_text()
    problems += [f"all.h lacks {p.name}" for p in paths if p.stem != "all" and f"<midge/{p.name}>" not in everything]
    chapters = {path: chapter(path) for path in paths}
    page = "\n\n".join([
        "# The codec library's reference",
        "This page is generated from the headers. [The manual](codec-library.md) is the place to start.",
        "| Header | Covers |\n| --- | --- |\n" +
        "\n".join(f"| [{path.name}](#{path.stem}h) | {summary} |" for path, (summary, _) in chapters.items()),
        *(text for _, text in chapters.values())]) + "\n"
    declared = {"".join(match) for path in paths for match in DECLARED.findall(path.read_text())}
    problems += [f"the reference lacks {name}" for name in sorted(declared) if f"`{name}`" not in page]
    if sys.argv[1] == "write":
        PAGE.write_text(page)
    elif PAGE.read_text() != page:
        problems.append(f"{PAGE.name} is out of date: run tools/codec_reference.py write")
    print(*problems, f"{int(not problems)} passed, {len(problems)} failed", sep="\n")
    sys.exit(1 if problems else 0)


if __name__ == "__main__":
    main()
