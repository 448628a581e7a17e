# SPDX-License-Identifier: MIT
"""reports.py - counts the tests of a job that has ended.

A job that runs tests leaves a report: meson's test log, or JUnit from pytest. Any other job counts as
one test. A job that failed counts as a failure even if its report names none: its runner may have
crashed or hung. A cmocka program counts as one test, and each case that it skipped as a skipped test besides.
"""
import dataclasses
import json
import re
from pathlib import Path
from xml.etree import ElementTree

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
    """In one line, for a reader who sees only the end of the output: the message, and where the test was."""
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


def read_report(stem: Path) -> Count | None:
    for suffix, read in (".json", read_meson), (".xml", read_junit):
        for report in stem.parent.glob(f"{stem.name}*{suffix}"):  # meson appends a wrapper's name
            try:
                return read(report)
            except (ValueError, KeyError, ElementTree.ParseError) as e:
                return Count(failed=[f"cannot read {report.name}: {e!r}"])
    return None


def count_tests(stem: Path, status: int) -> Count:
    count = read_report(stem) or Count(passed=int(status == 0))
    if status != 0 and not count.failed:
        count.failed.append(f"exit status {status}" if status > 0 else f"killed by signal {-status}")
    if count == Count():
        count.failed.append("ran no test")
    return count
