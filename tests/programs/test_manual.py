#!/usr/bin/env python3
"""test_manual.py [BUILD]: checks the manual against the tree. test_guides.py runs its commands.
test_manual.py --installed DIRECTORY: checks only the pages that were installed there.

- Every link, and every path of the repository in backquotes, leads somewhere.
- Source files that the internals name by a partial path exist, and lie where the heading of their table says.
- The architecture page names every directory of runtime/ and server/, the headers in MAPS every file of their
  directory, and the index of the internals every page of docs/differences/.
- The index links to every page, and every known defect has an ID of its own and its three lines.
- The error codes and the quoted log lines have the server's texts. UPDATE=1 rewrites docs/error-list.md.
- An installation has the whole manual, no page for contributors, and no broken link.
- With BUILD, every `conf` block passes that server's `midge -t`.
- Every `./build.sh COMMAND` exists, and the chart matches its table.
"""
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TOP = ("cmake", "docs", "examples", "fuzz", "grammar", "runtime", "server", "tests", "tools")
MAPS = ("runtime/store/file/fs_private.h", "runtime/fabric/leaf/leaf_private.h",
        *(f"runtime/store/file/{part}/{part}.h" for part in ("state", "load", "query", "write", "change", "recovery")),
        *(f"runtime/jetstream/node/{header}.h" for header in (
            "handler", "clustered/clustered", "requests/requests", "recovery/recovery", "control/control",
            "consumers/hosted_consumer", "replica/replica", "hosted/hosted", "core/node_state")))
SOURCE = re.compile(r"`(\w[\w/]*\.[ch])`")
FENCE = re.compile(r"^ *```(\w*)\n(.*?)^ *```\n", re.M | re.S)
LOG_QUOTE = re.compile(r"\b(?:log (?:says|warns|line)|logs|logged)\b(?:, with|, for example,)?"
                       r"[^`.|,]{0,40}`([^`]+ [^`]+)`")
DEFECT = r"[A-Z]{4,}-\d+"
CLOSED_DEFECTS = "tests/programs/closed_defects.txt"
ONLY_IN_MIDGE = ("ORDER-", "TIER-", "TOOL-")  # The Go server has no such feature to compare.
FOR_CONTRIBUTORS = ("spec", "differences", "internals", "CONTRIBUTING.md")
counts = {"passed": 0, "failed": 0, "skipped": 0}


def check(holds: bool, what: str) -> None:
    counts["passed" if holds else "failed"] += 1
    if not holds:
        print("FAIL", what)


def pages() -> list[Path]:
    return sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), ROOT / "tests/README.md",
                   ROOT / "tests/scenarios/README.md"])


def anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.*)$", FENCE.sub("", page.read_text()), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def path_exists(path: str) -> bool:
    """A path may be a glob, and may have NAME for any name."""
    return any(ROOT.glob(path.rstrip("/").replace("NAME", "*")))


def links(page: Path) -> list[str]:
    """Returns the targets of a page's links, without URLs."""
    prose = re.sub(r"`[^`\n]*`", "", FENCE.sub("", page.read_text()))
    return [link for link in re.findall(r"\]\(([^)\s]+)\)", prose) if not re.match(r"[a-z]+:", link)]


def check_links(page: Path, top: Path) -> None:
    for link in links(page):
        file, _, anchor = link.partition("#")
        target = (page.parent / file).resolve() if file else page
        check(target.is_relative_to(top) and target.exists() and (not anchor or anchor in anchors(target)),
              f"{page.relative_to(top)}: link to {link}")


def check_installed(directory: Path) -> None:
    installed = sorted(directory.rglob("*.md"))
    check(len(installed) > 0, f"{directory} has no page")
    for page in installed:
        check_links(page, directory)
    for name in FOR_CONTRIBUTORS:
        check(not (directory / name).exists(), f"{name} is installed")


def check_installation(work: Path) -> None:
    subprocess.run(["cmake", f"-DTO={work}", "-P", ROOT / "cmake/install_pages.cmake"], check=True,
                   stdout=subprocess.DEVNULL, env={**os.environ, "DESTDIR": ""})
    check_installed(work)
    for page in sorted([*ROOT.glob("docs/*.md"), *ROOT.glob("docs/defects/*.md")]):
        name = page.relative_to(ROOT / "docs")
        text, copy = page.read_text(), (work / name).read_text()
        check(FENCE.findall(copy) == FENCE.findall(text) and copy.count("\n") == text.count("\n"),
              f"the installed {name} differs in more than its links")
        within = {link for link in links(page) if re.match(r"(defects/)?[\w-]+\.md", link)}
        check(within <= set(links(work / name)), f"the installed {name} has lost a link within the manual")


def check_references(page: Path) -> None:
    name = page.relative_to(ROOT)
    text = page.read_text()
    prose = FENCE.sub("", text)
    check_links(page, ROOT)
    # The specifications cite the Go server's tree, which has a server/ too.
    tops = [top for top in TOP if top != "server" or page.parent.name != "spec"]
    for span in re.findall(r"`([^`\n]+)`", prose):
        for path in re.findall(rf"(?:^| )((?:{'|'.join(tops)})/[\w./*\[\]-]*)", span):
            check(path_exists(path), f"{name}: path {path}")
    usage = (ROOT / "build.sh").read_text()
    for command in set(re.findall(r"\./build\.sh ([a-z]+)", text)) - {"help"}:
        check(re.search(rf"^  {command}\b", usage, re.M) is not None, f"{name}: ./build.sh {command}")


def check_comments() -> None:
    """Comments in the source refer to pages, too."""
    for top in ("runtime", "server", "tests", "tools", "cmake"):
        for file in (ROOT / top).rglob("*"):
            if file.suffix in (".c", ".h", ".sh", ".mjs", ".cmake"):
                for path in set(re.findall(r"\bdocs/[\w/-]+\.md", file.read_text(errors="replace"))):
                    check(path_exists(path), f"{file.relative_to(ROOT)}: path {path}")


def check_chart() -> None:
    drawn = subprocess.check_output(["awk", "-f", "tools/chart.awk", "docs/performance.md"], cwd=ROOT, text=True)
    check("<rect x=" in drawn and drawn == (ROOT / "docs/performance.svg").read_text(),
          "docs/performance.svg is stale: run ./build.sh bench chart")


def check_index() -> None:
    for index in (ROOT / "docs/index.md", ROOT / "docs/defects/README.md"):
        for page in sorted(set(index.parent.glob("*.md")) - {index}):
            check(f"]({page.name})" in index.read_text(), f"{index.relative_to(ROOT)} has no link to {page.name}")


def check_defects() -> None:
    """A warning cannot vanish unnoticed: each number up to a prefix's highest is either an entry or closed."""
    entries: list[str] = []
    for page in sorted(ROOT.glob("docs/defects/*.md")):
        text = page.read_text()
        entries += re.findall(rf"^\| ({DEFECT}) \|", text, re.M)
        for name, body in re.findall(rf"^#+ ({DEFECT}): .*\n((?:(?!#).*\n)*)", text, re.M):
            entries.append(name)
            compares = not name.startswith(ONLY_IN_MIDGE)
            reach = ["Reach"] if page.name == "data.md" else []
            for line in (*reach, "Sign", "Way around", *(["Go server"] if compares else [])):
                check(f"- **{line}:** " in body, f"{page.relative_to(ROOT)}: {name} lacks the line '{line}'")
    rows = [line.split() for line in (ROOT / CLOSED_DEFECTS).read_text().splitlines() if not line.startswith("#")]
    closed = {f"{prefix}-{number}" for prefix, *numbers in rows for number in numbers}
    known = {*entries, *closed}
    for name in sorted(set(entries)):
        check(entries.count(name) == 1, f"several defects have the ID {name}")
        check(name not in closed, f"{name} is the ID of a closed defect")
    for prefix in sorted({name.partition("-")[0] for name in known}):
        highest = max(int(name.partition("-")[2]) for name in known if name.startswith(f"{prefix}-"))
        missing = [name for n in range(1, highest) if (name := f"{prefix}-{n}") not in known]
        check(not missing, f"{missing}: neither a known defect, nor in {CLOSED_DEFECTS}")


def check_quoted_log_lines() -> None:
    """A reader searches the log for these texts. Numbers and words in capitals stand for values."""
    source = "".join(file.read_text(errors="replace") for top in ("runtime", "server")
                     for file in (ROOT / top).rglob("*.[ch]"))
    source = re.sub(r'"[\s\\]*"', "", source).replace('\\"', '"')
    quotes = 0
    for page in sorted([*ROOT.glob("docs/*.md"), *ROOT.glob("docs/defects/*.md")]):
        prose = " ".join(FENCE.sub("", page.read_text()).split())
        for quote in LOG_QUOTE.findall(prose):
            quotes += 1
            parts = re.split(r" ?(?:\d+|\b[A-Z]{4,}\b|\.\.\.) ?", quote)
            check(all(part in source for part in parts), f"{page.relative_to(ROOT)}: no log line has '{quote}'")
    check(quotes > 0, "the manual quotes no log line")


def check_error_codes() -> None:
    table = (ROOT / "runtime/jetstream/config/error_table.h").read_text()
    texts = dict(re.findall(r'X\((\d+), \d+, \w+, "(.*)"\)', table))
    rows = re.findall(r"^\| (10\d{3}) \| `?(.*?)`? \|", (ROOT / "docs/errors.md").read_text(), re.M)
    check(len(rows) > 0, "docs/errors.md has no error codes")
    for code, text in rows:
        check(texts.get(code) == text.replace("Varies", "{err}"), f"docs/errors.md: {code} is not '{text}'")
    page = ROOT / "docs/error-list.md"
    heading, rule, _ = page.read_text().partition("| --- | --- | --- |\n")
    listed = heading + rule + "".join(f"| {code} | {status} | `{text}` |\n" for code, status, text
                                      in re.findall(r'X\((\d+), (\d+), \w+, "(.*)"\)', table.replace('\\"', '"')))
    if os.environ.get("UPDATE"):
        page.write_text(listed)
    check(bool(rule) and page.read_text() == listed, "docs/error-list.md is stale: run this test with UPDATE=1")


def check_configurations(build: Path, work: Path) -> None:
    subprocess.run([ROOT / "tests/certs.sh", work / "certs", "few"], check=True)
    found = 0
    for page in pages():
        for language, text in FENCE.findall(page.read_text()):
            if language != "conf":
                continue
            found += 1
            (work / "test.conf").write_text(text.replace("/etc/midge/", f"{work}/certs/"))
            run = subprocess.run([build / "midge", "-t", "-c", "test.conf"], cwd=work, capture_output=True,
                                 text=True, env={**os.environ, "JS_KEY": "example"})
            check(run.returncode == 0, f"{page.relative_to(ROOT)}: {run.stderr}{text}")
    check(found > 0, "the manual has no conf block")


def check_tree() -> None:
    page = (ROOT / "docs/internals/architecture.md").read_text()
    for directory in sorted({path.parent for top in ("runtime", "server") for path in (ROOT / top).rglob("*.[ch]")}):
        name = directory.relative_to(ROOT)
        check(f"`{name}/`" in page, f"docs/internals/architecture.md does not say what belongs in {name}/")


def check_source_names() -> None:
    """A table with a column such as "file in `node/`" names files relative to the one directory that ends so."""
    sources = [path for top in TOP for path in (ROOT / top).rglob("*.[ch]")]
    directories = {parent for path in sources for parent in path.parents if ROOT / "runtime" in parent.parents}
    for page in sorted(ROOT.glob("docs/internals/*.md")):
        name, text = page.relative_to(ROOT), page.read_text()
        for file in sorted(set(SOURCE.findall(text))):
            found = path_exists(file) or any(str(path).endswith(f"/{file}") for path in sources)
            check(found, f"{name}: file {file}")
        for base, rows in re.findall(r"^\|.*\b[Ff]iles? in `([\w/]+?)/?` \|\n((?:\|.*\n)+)", text, re.M):
            bases = [path for path in directories if str(path).endswith(f"/{base}")]
            for file in SOURCE.findall(rows):
                found = any((directory / file).exists() for directory in (*bases, ROOT))
                check(found, f"{name}: {file} is not in {base}/")


def check_maps() -> None:
    for header in MAPS:
        comment = (ROOT / header).read_text().partition("*/")[0]
        named = set(re.findall(r"(?<=  )\w+\.c\b", comment))
        present = {path.name for path in (ROOT / header).parent.glob("*.c")}
        check(present <= named, f"{header}: the map lacks {sorted(present - named)}")
        check(named <= present, f"{header}: the map names {sorted(named - present)}, which do not exist")
    index = (ROOT / "docs/internals/README.md").read_text()
    for page in sorted(ROOT.glob("docs/differences/*.md")):
        check(f"](../differences/{page.name})" in index,
              f"docs/internals/README.md lacks {page.name}: run ./build.sh parity differences")
        for line in page.read_text().partition("### Not shown")[0].splitlines():
            check(not line.startswith("- ") or re.search(r"Tests?: ", line) is not None,
                  f"{page.name}: a difference names no test: {line[:60]}")


def check_manual() -> None:
    for page in pages():
        check_references(page)
    check_comments()
    check_chart()
    check_index()
    check_defects()
    check_quoted_log_lines()
    check_error_codes()
    check_tree()
    check_source_names()
    check_maps()
    with tempfile.TemporaryDirectory(prefix="midge-manual.") as work:
        check_installation(Path(work).resolve())
    if len(sys.argv) > 1:
        with tempfile.TemporaryDirectory(prefix="midge-manual.") as work:
            check_configurations(Path(sys.argv[1]).resolve(), Path(work))


def main() -> int:
    if sys.argv[1:2] == ["--installed"]:
        check_installed(Path(sys.argv[2]).resolve())
    else:
        check_manual()
    print("{passed} passed, {failed} failed, {skipped} skipped".format(**counts))
    return 1 if counts["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
