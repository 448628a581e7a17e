#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""cycles.py SOURCES LIMIT [TARGET] - fails if more than LIMIT modules of SOURCES use each other in one cycle.

A module is NAME.c with NAME.h. A cycle is a strongly connected component: none of its modules can
be understood without the others. The uses are includes or, with TARGET, the calls between its objects.
"""
import pathlib
import re
import sys

import layers

Graph = dict[str, set[str]]


def read_includes(sources: pathlib.Path) -> Graph:
    graph: Graph = {}
    for path in sources.rglob("*.[ch]"):
        module = str(path.relative_to(sources).with_suffix(""))
        used = re.findall(rf'^#include "{sources.name}/(.+)\.h"', path.read_text(), re.M)
        graph.setdefault(module, set()).update(set(used) - {module})
    assert any(graph.values()), "no include was found"
    return graph


def read_calls(sources: pathlib.Path, target: str) -> Graph:
    graph: Graph = {str(path.relative_to(sources).with_suffix("")): set() for path in sources.rglob("*.c")}
    for user, used, _ in layers.calls(sources, target):
        graph[str(user.with_suffix(""))].add(str(used.with_suffix("")))
    assert any(graph.values()), "no call was found"
    return graph


def reachable(graph: Graph, start: str) -> set[str]:
    seen, pending = {start}, [start]
    while pending:
        found = graph[pending.pop()] - seen
        seen |= found
        pending += found
    return seen


def main() -> int:
    sources, limit = pathlib.Path(sys.argv[1]), int(sys.argv[2])
    graph = read_calls(sources, sys.argv[3]) if len(sys.argv) > 3 else read_includes(sources)
    reach = {module: reachable(graph, module) for module in graph}
    cycles = [{other for other in reach[module] if module in reach[other]} for module in sorted(graph)]
    largest = max(cycles, key=len)
    print(f"the largest cycle has {len(largest)} modules, and may have {limit}:")
    for module in sorted(largest):
        print(f"  {module} uses", *sorted(graph[module] & largest))
    return 1 if len(largest) > limit else 0


if __name__ == "__main__":
    sys.exit(main())
