#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""layers.py SOURCES LIBRARY - fails if a folder of src/fuse/ includes or calls one above it.

Calls go up only through request/hooks.h. Every file may include mount_state.h, which includes
nearly all headers, so the includes alone prove little: the library's symbols show the calls.
The files that lie loose in src/fuse/ serve all layers, and are not ranked.
"""
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

LAYERS = [["ops"], ["special", "inotify"], ["lock"], ["file", "cache"], ["request"], ["caller"]]
DEPTH = {folder: depth for depth, layer in enumerate(LAYERS) for folder in layer}

Use = tuple[str, str, str]  # the user's folder, the used folder, and a description


def includes(sources: pathlib.Path) -> Iterator[Use]:
    for path in sorted(sources.glob("*/*.[ch]")):
        for folder, header in re.findall(r'^#include "fuse/(\w+)/(.+)"', path.read_text(), re.M):
            yield path.parent.name, folder, f"{path.parent.name}/{path.name} includes {folder}/{header}"


def calls(sources: pathlib.Path, library: str) -> Iterator[Use]:
    objects = {f"{path.parent.name}_{path.name}.o": path for path in sources.glob("*/*.c")}
    listing = subprocess.run(["nm", "--print-file-name", "--extern-only", library], check=True,
                             stdout=subprocess.PIPE, text=True).stdout
    symbols = [(objects[name], kind, symbol) for name, kind, symbol
               in re.findall(r"([\w.]+\.o):\w* +(\w) (\S+)$", listing, re.M) if name in objects]
    missing = set(objects.values()) - {path for path, _, _ in symbols}
    assert not missing, f"{library} has no symbols of {missing}"
    defined = {symbol: path.parent.name for path, kind, symbol in symbols if kind in "TDRB"}
    for path, kind, symbol in symbols:
        if kind == "U" and symbol in defined:
            folder = path.parent.name
            yield folder, defined[symbol], f"{folder}/{path.name} uses {symbol} of {defined[symbol]}/"


def main() -> int:
    sources = pathlib.Path(sys.argv[1])
    unranked = {path.parent.name for path in sources.glob("*/*.[ch]")} ^ set(DEPTH)
    assert not unranked, f"LAYERS and {sources} differ in {unranked}"
    faults = []
    for uses in list(includes(sources)), list(calls(sources, sys.argv[2])):
        assert any(DEPTH[user] < DEPTH[used] for user, used, _ in uses), "no use was found"
        faults += [text for user, used, text in uses if DEPTH[used] < DEPTH[user]]
    for text in faults:
        print(f"{text}, which is above it: add a hook to request/hooks.h, or move the code")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
