#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""health_names.py ROOT - fails if the table of health conditions disagrees with the manual or with its users.

The manual shows a name in the first column of a table, or after the word "condition". A condition must be
explained and checked for just those who report it: members, clients or both.
"""
import re
import sys
from collections.abc import Iterator
from pathlib import Path

TABLE = "src/daemon/health_conditions.h"
MANUAL = "docs/reference/health.md"


def read(root: Path, *patterns: str) -> str:
    return "".join(path.read_text() for pattern in patterns for path in root.glob(pattern))


def documented(text: str) -> set[str]:
    tables = re.findall(r"^\| condition \|.*\n((?:\|.*\n)+)", text, re.M)
    cells = [row.split("|")[1] for table in tables for row in table.splitlines()[1:]]
    assert all("`" in cell for cell in cells), f"a row of {MANUAL} has no name"
    return {*re.findall(r"`(.*?)`", "".join(cells)), *re.findall(r"\bcondition\s+`(\w+)`", text)}


def differences(place: str, found: set[str], expected: set[str]) -> Iterator[str]:
    yield from (f"{name} is missing from {place}" for name in expected - found)
    yield from (f"{name} is in {place}, but not in {TABLE}, or not for them" for name in found - expected)


def faults(root: Path) -> Iterator[str]:
    rows = re.findall(r'X\(HEALTH_(\w+), "(\w+)", (\w+)\)', read(root, TABLE))
    names = [name for _, name, _ in rows]
    assert names and names == sorted(names), f"sort {TABLE}"
    yield from (f"HEALTH_{constant} has the name {name}"
                for constant, name, _ in rows if constant.lower() != name)

    before, section, after = re.split(r"(?s)(\n## Messages of a client\n.*?)(?=\n## )", read(root, MANUAL))
    for who, others, manual, sources in [("members", "CLIENT", before + after, "src/node/**/*.c"),
                                         ("clients", "MEMBER GUARD", section, "src/client/*.c")]:
        expected = {name for _, name, reporter in rows if reporter not in others.split()}
        yield from differences(f"{MANUAL} for {who}", documented(manual), expected)
        constants = re.findall(r"\bHEALTH_(\w+)", read(root, sources, "src/daemon/health_conditions.c"))
        yield from differences(f"the checks of {who}", {c.lower() for c in constants} & set(names), expected)

    # These cannot include the table.
    asked = re.findall(r'(?:status_file_has_condition\(\s*\w+,\s*|\bcondition=~?\\?)"([\w |]+)',
                       read(root, "src/ctl/**/*.c", "examples/*.yml", "examples/*.json", "docs/**/*.md"))
    assert asked, "no use of a name was found"
    unknown = set(re.findall(r"\w+", " ".join(asked))) - set(names)
    yield from (f"raftfsctl or an example asks for {name}, which is not in {TABLE}" for name in unknown)


def main() -> int:
    found = sorted(faults(Path(sys.argv[1])))
    print(*found, sep="\n")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
