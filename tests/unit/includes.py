#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""includes.py SOURCES - fails if a folder of src/ includes one that it must not depend on.

docs/design/architecture.md describes the dependencies; layers.py checks those within five of its parts.
"""
import pathlib
import re
import sys

# What each folder may include besides its own headers. The parts may also include all of COMMON.
COMMON: dict[str, list[str]] = {
    "base": [],
    "disk": ["base"],
    "formats": ["base"],
    "load": ["base"],
    "host": ["base", "formats"],
}
PARTS: dict[str, list[str]] = {
    "raft": [],
    "store": [],
    "fuse": ["store"],
    "feed": ["raft", "store"],
    "daemon": ["fuse", "raft", "store"],
    "node": ["daemon", "feed", "fuse", "raft", "store"],
    "client": ["daemon", "feed", "fuse", "raft", "store"],
    "options": ["daemon", "raft"],
    "access": [],
    "ctl": ["access"],
    "http": ["access"],
    "csi": ["access"],
}
MAY_INCLUDE = COMMON | {part: [*used, *COMMON] for part, used in PARTS.items()}


def main() -> int:
    sources = pathlib.Path(sys.argv[1])
    files = sorted(path.relative_to(sources) for path in sources.glob("*/**/*.[ch]"))
    unlisted = {path.parts[0] for path in files} ^ set(MAY_INCLUDE)
    assert not unlisted, f"MAY_INCLUDE and {sources} differ in {unlisted}"
    faults = [f"{path} includes {used}/{header}, but {path.parts[0]}/ must not depend on {used}/"
              for path in files
              for used, header in re.findall(r'^#include "(\w+)/(.+)"', (sources / path).read_text(), re.M)
              if used not in (path.parts[0], *MAY_INCLUDE[path.parts[0]])]
    for text in faults:
        print(text)
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
