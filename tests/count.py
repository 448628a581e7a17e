#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""count.py DIR - sums up a run of tests/run.sh, and exits 1 unless it passed.

DIR/phases has a line `NAME` for each phase that began, and `NAME STATUS WALL USER SYSTEM` (seconds,
with the locale's decimal sign) when it ended, separated by tabs. A phase that runs tests leaves a
report: DIR/NAME.json (meson's test log) or DIR/NAME.xml (JUnit, from pytest). Any other phase
counts as one test.

A phase that failed or never ended counts as a failure even if its report names none: its runner may
have crashed or hung. Each failed or skipped test is named. A cmocka program counts as one test, and
each case that it skipped as a skipped test besides. The last line is `N passed, N failed`.
"""
import dataclasses
import json
import re
import sys
from pathlib import Path
from xml.etree import ElementTree

SKIP_STATUS = 77  # as in automake and meson
CAUSE_CHARACTERS = 300
CMOCKA_SKIP = re.compile(r"^\[ RUN      \] (\S+)\n((?:(?!\[ RUN ).*\n)*?)\[  SKIPPED \] \1$", re.M)


@dataclasses.dataclass
class Count:
    passed: int = 0
    failed: list[str] = dataclasses.field(default_factory=list)
    skipped: list[str] = dataclasses.field(default_factory=list)


def read_meson(report: Path) -> Count:
    count = Count()
    for test in map(json.loads, report.read_text().splitlines()):
        name = test["name"].rpartition(" / ")[2]
        if test["result"] == "OK":
            count.passed += 1
        elif test["result"] == "SKIP":
            count.skipped.append(name)
        else:
            count.failed.append(f"{name} ({test['result']})")
        for case, output in CMOCKA_SKIP.findall(test.get("stdout", "")):
            count.skipped.append(" ".join([f"{name}: {case}:", *output.split()]).rstrip(":"))
    return count


def cause(fault: ElementTree.Element) -> str:
    """In one line, for whoever sees only the end of the output: the message, and where the test was."""
    message = fault.get("message", "").partition("\n")[0][:CAUSE_CHARACTERS]
    place = re.search(r"^\S+\.py:\d+", fault.text or "", re.M)
    return f"{message} ({place[0]})" if place else message


def read_junit(report: Path) -> Count:
    count = Count()
    for case in ElementTree.parse(report).iter("testcase"):
        name = f"{case.get('classname')}::{case.get('name')}"
        if faults := case.findall("failure") + case.findall("error"):
            count.failed.append(f"{name}: {cause(faults[0])}")
        elif (skip := case.find("skipped")) is not None:
            count.skipped.append(f"{name}: {skip.get('message')}")
        else:
            count.passed += 1
    return count


def read_report(results: Path, phase: str) -> Count | None:
    for suffix, read in (".json", read_meson), (".xml", read_junit):
        report = results / (phase + suffix)
        if report.exists():
            try:
                return read(report)
            except (ValueError, KeyError, ElementTree.ParseError) as e:
                return Count(failed=[f"cannot read {report}: {e!r}"])
    return None


def count_phase(results: Path, phase: str, status: int | None) -> Count:
    count = read_report(results, phase)
    if count is None and status == SKIP_STATUS:
        return Count(skipped=["the whole phase"])
    count = count or Count(passed=int(status == 0))
    if status != 0 and not count.failed:
        count.failed.append("did not end" if status is None else f"exit status {status}")
    if count == Count():
        count.failed.append("ran no test")
    return count


def main() -> int:
    if len(sys.argv) != 2:
        sys.exit("usage: count.py DIR, where tests/run.sh left its results (build/results)")
    results = Path(sys.argv[1])
    lines = [line.split("\t") for line in (results / "phases").read_text().splitlines()]
    total = Count()
    print(f"\n{'phase':28}  wall s   CPU s  passed  failed  skipped")
    for phase, end in {name: end for name, *end in lines}.items():
        count = count_phase(results, phase, int(end[0]) if end else None)
        wall, user, system = [float(time.replace(",", ".")) for time in end[1:]] or (0, 0, 0)
        print(f"{phase:28}{wall:8.0f}{user + system:8.0f}"
              f"{count.passed:8}{len(count.failed):8}{len(count.skipped):9}")
        total.passed += count.passed
        total.failed += [f"{phase}: {name}" for name in count.failed]
        total.skipped += [f"{phase}: {name}" for name in count.skipped]
    for label, names in ("skipped", total.skipped), ("FAILED", total.failed):
        for name in names:
            print(f"{label}: {name}")
    print(f"skipped in all: {len(total.skipped)}")
    print(f"{total.passed} passed, {len(total.failed)} failed")
    return 0 if total.passed and not total.failed else 1


if __name__ == "__main__":
    sys.exit(main())
