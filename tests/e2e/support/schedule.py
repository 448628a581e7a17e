#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""schedule.py [REPORT...] - the order in which tests run, and how workers share them.

A run ends with its last test, so the longest start first, and a worker takes one test at a time.
longest.txt names them, longest first. CI also leaves them out of its sample for ASan. A line whose
test is gone is ignored. Run as a program, this rewrites the file from JUnit reports.

costly.txt names parameters for which CI has no time, so that only `release` runs them. Each of these
tests has another parameter in CI. That file is edited by hand.
"""
import os
import pathlib
import sys
from xml.etree import ElementTree

LONGEST = pathlib.Path(__file__).with_name("longest.txt")
COSTLY = LONGEST.with_name("costly.txt")
LISTED_S = 15  # shorter tests leave no processor idle for long
QUEUED = 2  # a worker starts a test only once it knows the next one


def processor_seconds() -> float:
    """Of this worker and the children that it has waited for. Reports have each test's, as `cpu`."""
    return sum(os.times()[:4])


def name_of(item):
    return f"{item.path.stem}::{item.name}"


def costly(items):
    names = set(COSTLY.read_text().splitlines())
    return [item for item in items if name_of(item) in names and item.get_closest_marker("long")]


def longest_ranks():
    return {name: rank for rank, name in enumerate(LONGEST.read_text().splitlines())}


def start_longest_first(items):
    ranks = longest_ranks()
    items.sort(key=lambda item: ranks.get(name_of(item), len(ranks)))


def make_scheduler(config, log):
    """pytest-xdist's own gives the first worker a long row of consecutive tests: all the longest."""
    from xdist.scheduler import LoadScheduling

    class OneAtATime(LoadScheduling):
        def _send_tests(self, node, num):
            super()._send_tests(node, min(num, QUEUED - len(self.node2pending[node])))

    return OneAtATime(config, log)


def main(reports: list[str]) -> None:
    if not reports:
        sys.exit("usage: schedule.py build/results/{e2e,e2e-long,e2e-asan}/report.xml")
    seconds = {f"{case.get('classname').rpartition('.')[2]}::{case.get('name')}": float(case.get("time"))
               for report in reports for case in ElementTree.parse(report).iter("testcase")}
    names = sorted(seconds, key=seconds.get, reverse=True)
    LONGEST.write_text("".join(f"{name}\n" for name in names if seconds[name] >= LISTED_S))


if __name__ == "__main__":
    main(sys.argv[1:])
