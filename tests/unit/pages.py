#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""pages.py SOURCES - fails if a folder's page is out of date, or if a term has two definitions.

Each folder of SOURCES/fuse begins with a README.md: an example, numbered rules, and a table of all its files.
A comment defines a term by writing it as *term*. The files of tests/lint.old are left as they are.
"""
import collections
import re
import sys
from collections.abc import Iterator
from pathlib import Path


def page_faults(folder: Path) -> Iterator[str]:
    page = folder / "README.md"
    if not page.exists():
        yield f"{page} is missing"
        return
    text = page.read_text()
    if not re.search(r"\n\n    \S.*\n## Rules\n\n1\. .*\n## Files\n", text, re.S):
        yield f"{page} needs an example, then `## Rules` as a numbered list, then `## Files`"
    rows = re.findall(r"^\|(.*?)\|", text.partition("\n## Files\n")[2], re.M)
    listed = {name for row in rows for name in re.findall(r"`(\w+)`", row)}
    present = {path.stem for path in folder.glob("*.[ch]")}
    yield from (f"{page} does not list {name}" for name in present - listed)
    yield from (f"{page} lists {name}, which does not exist" for name in listed - present)


def defined_terms(path: Path) -> set[str]:
    """In the singular."""
    comments = re.sub(r"\s*\n *\* ", " ", " ".join(re.findall(r"/\*(.*?)\*/", path.read_text(), re.S)))
    terms = re.findall(r"(?<![\w*/])\*([A-Za-z][A-Za-z '-]*[a-z])\*(?![\w*])", comments)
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
    sources = Path(sys.argv[1])
    folders = {path.parent for path in (sources / "fuse").rglob("*.c")}
    faults = [*(fault for folder in folders for fault in page_faults(folder)), *term_faults(sources)]
    print(*sorted(faults), sep="\n")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
