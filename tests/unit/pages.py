#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""pages.py SOURCES - fails if a folder's page or a comment is out of date, or if a term has two definitions.

Each folder of PARTS begins with a README.md: an example, numbered rules, a table of its files, and its tests.
Those are paths from the repository's root, in backquotes, and may have * and {a,b} as in a shell.
A comment defines a term by writing it as *term*. The files of tests/lint.old are exempt from that.
A comment names a file by its path, or by an end of that path.
"""
import collections
import re
import sys
from collections.abc import Iterator
from pathlib import Path

PARTS = ["fuse", "node", "raft", "store"]
FOREIGN_FILES = {"os_unix.c", "sys/mount.h"}  # of SQLite and glibc


def expand_braces(pattern: str) -> list[str]:
    braces = re.fullmatch(r"(.*?)\{(.*?)\}(.*)", pattern)
    if not braces:
        return [pattern]
    return [path for word in braces[2].split(",") for path in expand_braces(braces[1] + word + braces[3])]


def test_faults(root: Path, page: Path, section: str) -> Iterator[str]:
    patterns = [path for quoted in re.findall(r"`(.*?)`", section) for path in expand_braces(quoted)]
    if not patterns:
        yield f"{page} names no test"
    for pattern in patterns:
        if not pattern.startswith("tests/") or not any(root.glob(pattern)):
            yield f"{page} names {pattern}, which is not in tests/"


def page_faults(root: Path, folder: Path) -> Iterator[str]:
    page = folder / "README.md"
    if not page.exists():
        yield f"{page} is missing"
        return
    text = page.read_text()
    if not re.search(r"\n\n    \S.*\n## Rules\n\n1\. .*\n## Files\n.*\n## Tests\n[^#]*$", text, re.S):
        yield f"{page} needs an example, `## Rules` as a numbered list, `## Files`, and `## Tests` at its end"
    files, _, tests = text.partition("\n## Files\n")[2].partition("\n## Tests\n")
    yield from test_faults(root, page, tests)
    rows = re.findall(r"^\|(.*?)\|", files, re.M)
    listed = {name for row in rows for name in re.findall(r"`(\w+)`", row)}
    present = {path.stem for path in folder.glob("*.[ch]")}
    yield from (f"{page} does not list {name}" for name in present - listed)
    yield from (f"{page} lists {name}, which does not exist" for name in listed - present)


def comments(path: Path) -> str:
    return re.sub(r"\s*\n *\* ", " ", " ".join(re.findall(r"/\*(.*?)\*/", path.read_text(), re.S)))


def file_name_faults(sources: Path) -> Iterator[str]:
    root = sources.parent
    patterns = ["*.md", *(f"{top}/**/*" for top in ("docs", "examples", "packaging", "src", "tests"))]
    paths = [path.relative_to(root).parts for pattern in patterns for path in root.glob(pattern)]
    known = FOREIGN_FILES | {"/".join(parts[i:]) for parts in paths for i in range(len(parts))}
    named = {(path, name) for path in sources.rglob("*.[ch]")
             for name in re.findall(r"(?<![\w*])\w[\w/.-]*\.(?:c|h|md|py|sh|sim)\b", comments(path))}
    assert named, "no file name was found"
    yield from (f"{path} names {name}, which does not exist" for path, name in named if name not in known)


def defined_terms(path: Path) -> set[str]:
    """In the singular."""
    terms = re.findall(r"(?<![\w*/])\*([A-Za-z][A-Za-z '-]*[a-z])\*(?![\w*])", comments(path))
    return {term.lower().removesuffix("s") for term in terms}


def term_faults(sources: Path) -> Iterator[str]:
    old = (sources.parent / "tests/lint.old").read_text().splitlines()
    files = collections.defaultdict(list)
    for path in sorted(sources.rglob("*.[ch]")):
        if (name := str(path.relative_to(sources.parent))) not in old:
            for term in defined_terms(path):
                files[term].append(name)
    assert files, "no term was found"
    for term, names in files.items():
        if len(names) > 1:
            yield f"*{term}* is defined in {' and '.join(names)}: define it once, or use plain words"


def main() -> int:
    sources = Path(sys.argv[1]).resolve()
    folders = {path.parent for part in PARTS for path in (sources / part).rglob("*.[ch]")}
    faults = [fault for folder in folders for fault in page_faults(sources.parent, folder)]
    faults += [*term_faults(sources), *file_name_faults(sources)]
    print(*sorted(faults), sep="\n")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
