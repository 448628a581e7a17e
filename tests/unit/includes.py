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
    "load": ["base", "formats"],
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

# Only the store applies old log entries and reads old snapshots. All else may assume LEVEL_OLDEST.
OLD_LEVELS = pathlib.Path("store/tables/old_levels.h")


def find_old_levels(sources: pathlib.Path) -> list[str]:
    """Names the files outside the store that include OLD_LEVELS, directly or through headers."""
    assert (sources / OLD_LEVELS).exists(), f"{sources} has no {OLD_LEVELS}"
    includers: dict[pathlib.Path, list[pathlib.Path]] = {}
    for path in sorted(sources.glob("**/*.[ch]")):
        for name in re.findall(r'^\s*#\s*include\s*["<](.+?)[">]', path.read_text(), re.M):
            for header in {(path.parent / name).resolve(), (sources / name).resolve()}:
                includers.setdefault(header, []).append(path)
    faults = []
    reached = [sources / OLD_LEVELS]
    for header in reached:  # grows meanwhile
        for path in includers.get(header, []):
            if not path.is_relative_to(sources / "store"):
                faults.append(f"{path.relative_to(sources)} includes {header.relative_to(sources)}, "
                              f"but only store/ may see {OLD_LEVELS}")
            elif path not in reached:
                reached.append(path)
    return faults


def main() -> int:
    sources = pathlib.Path(sys.argv[1]).resolve()
    files = sorted(path.relative_to(sources) for path in sources.glob("*/**/*.[ch]"))
    unlisted = {path.parts[0] for path in files} ^ set(MAY_INCLUDE)
    assert not unlisted, f"MAY_INCLUDE and {sources} differ in {unlisted}"
    faults = [f"{path} includes {used}/{header}, but {path.parts[0]}/ must not depend on {used}/"
              for path in files
              for used, header in re.findall(r'^#include "(\w+)/(.+)"', (sources / path).read_text(), re.M)
              if used not in (path.parts[0], *MAY_INCLUDE[path.parts[0]])]
    faults += find_old_levels(sources)
    for text in faults:
        print(text)
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
