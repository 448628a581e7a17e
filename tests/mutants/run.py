#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Plants each bug of mutants.txt in a copy of a test build. The test that it names must catch it.

A mutant is a file of src/ with one piece of text replaced, which must occur once, blanks aside:

    mutant NAME FILE
    test KIND WORD...
    simulator KIND WORD...         (optional)
    - old text
    + new text

The kinds of tests:

    test unit MESON-TEST CASE      a cmocka case
    test pytest FILE::TEST         one test, so with its parameter if it has several
    test command PROGRAM WORD...   fails with the status 1 and a line that starts with FAILED
    test script FOLDER/NAME.sim    a script of tests/mount_sim/scripts

A mutant is caught if its test passes without it, and fails by an assertion with it. A crash of the
test, a skip and a failed build do not count. Commands search for races, so they get five runs.
Neither the sources nor BUILD are changed. BUILD must be up to date.

With --simulator, the mount's simulator must catch them instead of their tests. It runs all scripts
and then seeds, unless the mutant's test is a script or it has one of these lines:

    simulator script FOLDER/NAME.sim
    simulator workload NAME [SEEDS]    its seeds from 1 on
    simulator never REASON WORD...     the simulator lacks: page-cache, mappings or real-disks

There a crash counts, but is reported as such. The result is a table of the folders of src/. The
status is 1 only if a mutant escapes the script or workload that it names.
"""
import argparse
import fnmatch
import functools
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple
from xml.etree import ElementTree

import simulator
from planting import TOP, Mutant, NoVerdict, all_mutants, changed_source, link_copy, plant

INSTALLED = "src/raftfs", "src/ctl/raftfsctl", "src/http/raftfs-http", "src/csi/raftfs-csi"
SWEPT = "tests/faults/raftfs-small"
COMMAND_RUNS = 5


# ---- Testing. Each kind returns the assertion that failed, or None if the test passed. ----

def run(argv: list[str], copy: Path, **environment: str) -> "subprocess.CompletedProcess[str]":
    daemon = str(copy / INSTALLED[0])
    return subprocess.run(argv, cwd=TOP, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace",
                          env={**os.environ, "RAFTFS": daemon, "RAFTFS_PLAIN": daemon, **environment})


def judge(report: Path, selector: str, assertion: str, output: str) -> str | None:
    """By the one case of a JUnit report that the selector finds."""
    cases = ElementTree.parse(report).findall(f".//testcase{selector}") if report.exists() else []
    names = {case.get("name") for case in cases}  # pytest lists a failed test again if its teardown fails
    if len(names) != 1:
        raise NoVerdict(f"{len(names)} tests have run, not one\n{output}")
    failure = cases[0].find("failure")
    if failure is None and cases[0].find("error") is None and cases[0].find("skipped") is None:
        return None
    message = "" if failure is None else failure.get("message") or failure.text or ""
    if not re.search(assertion, message):
        raise NoVerdict(f"the test was skipped or has crashed: {message}\n{output}")
    return message


def meson_test(build: Path, name: str) -> dict[str, Any]:
    for test in json.loads((build / "meson-info/intro-tests.json").read_text()):
        if test["name"] == name:
            return {**test, "program": os.path.relpath(test["cmd"][0], build)}
    raise NoVerdict(f"meson has no test {name}")


def run_unit(build: Path, copy: Path, words: list[str]) -> str | None:
    test, report = meson_test(build, words[0]), copy / "report.xml"
    done = run([str(copy / test["program"]), *test["cmd"][1:]], copy, **test["env"],
               CMOCKA_MESSAGE_OUTPUT="xml", CMOCKA_XML_FILE=str(report))
    return judge(report, f"[@name='{words[1]}']", r"\.[ch]:\d+: error: Failure!", done.stdout)


def run_pytest(_: Path, copy: Path, words: list[str]) -> str | None:
    report = copy / "report.xml"
    done = run([sys.executable, "-m", "pytest", *words, f"--junitxml={report}", "-o", f"cache_dir={copy}"],
               copy, PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")
    return judge(report, "", r"^(assert |AssertionError|Failed: |waiting\.Timeout)", done.stdout)


def run_command(_: Path, copy: Path, words: list[str]) -> str | None:
    done = run(words, copy)
    failure = re.search(r"^FAILED.*\n.*", done.stdout, re.MULTILINE)
    if done.returncode != (1 if failure else 0):
        raise NoVerdict(f"the command exits with {done.returncode}\n{done.stdout}")
    return failure[0] if failure else None


def run_script(_: Path, copy: Path, words: list[str]) -> str | None:
    failure = simulator.first_failure(copy / simulator.PROGRAM, simulator.script_arguments(words[0]))
    if failure and failure.is_crash:
        raise NoVerdict(f"the script ends by a crash, and not by a wrong result: {failure.message}")
    return failure.message if failure else None


class Kind(NamedTuple):
    run: Callable[[Path, Path, list[str]], str | None]
    tries: int


KINDS = {"unit": Kind(run_unit, 1), "pytest": Kind(run_pytest, 1), "command": Kind(run_command, COMMAND_RUNS),
         "script": Kind(run_script, 1)}


@functools.cache  # mutants share the run without any
def failure_of(test: str, build: Path, mutant: Mutant | None) -> str | None:
    kind, *words = shlex.split(test)
    with tempfile.TemporaryDirectory(prefix="raftfs-mutant-") as directory:
        copy = Path(directory)
        copy.chmod(0o755)  # some tests run the programs as other users
        link_copy(build, copy)
        if mutant:
            programs = ([meson_test(build, words[0])["program"]] if kind == "unit" else
                        [simulator.PROGRAM] if kind == "script" else
                        [SWEPT] if words[0] == "tests/faults/sweep.py" else
                        [program for program in INSTALLED if (build / program).exists()])
            plant(mutant, build, programs, copy)
        runs = (KINDS[kind].run(build, copy, words) for _ in range(KINDS[kind].tries if mutant else 1))
        return next(filter(None, runs), None)


def is_caught(build: Path, mutant: Mutant) -> bool:
    try:
        if failure := failure_of(mutant.test, build, None):
            raise NoVerdict(f"its test fails without it: {failure}")
        if not (failure := failure_of(mutant.test, build, mutant)):
            raise NoVerdict("its test passes")
    except NoVerdict as why:
        print(f"{mutant.name}: NOT CAUGHT: {why}", flush=True)
        return False
    print(f"{mutant.name}: caught: {' '.join(failure.split())[:160]}", flush=True)
    return True


# ---- The list ----

def check(mutants: list[Mutant]) -> None:
    """Exits if a mutant no longer fits the sources, or names a test that is gone."""
    unit_tests = "".join(path.read_text() for path in TOP.glob("tests/unit/*/test_*.c"))
    for mutant in mutants:
        changed_source(mutant)
        match re.split(r" |::|\[", mutant.test):
            case ["unit", _, name]:
                exists = f" {name}(" in unit_tests
            case ["pytest", file, name, *_]:
                exists = (TOP / file).is_file() and f"def {name}(" in (TOP / file).read_text()
            case ["command", program, *_]:
                exists = os.access(TOP / program, os.X_OK)
            case ["script", path]:
                exists = (simulator.SCRIPTS / path).is_file()
            case _:
                exists = False
        if not exists:
            sys.exit(f"mutant {mutant.name}: there is no test '{mutant.test}'")
        if not simulator.is_valid(mutant.simulator):
            sys.exit(f"mutant {mutant.name}: no such script, workload or reason: {mutant.simulator}")
        if sum(other.name == mutant.name for other in mutants) > 1:
            sys.exit(f"mutant {mutant.name}: another has the same name")


def matches(mutant: Mutant, name: str) -> bool:
    return fnmatch.fnmatch(mutant.name, name) or fnmatch.fnmatch(mutant.file, name)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", nargs="?", type=Path, metavar="BUILD", help="such as build/none")
    parser.add_argument("names", nargs="*", metavar="NAME",
                        help="only these, or those in these files of src/; * and ? are wildcards")
    parser.add_argument("--list", action="store_true", help="print the names; needs no BUILD")
    parser.add_argument("--check", action="store_true",
                        help="only check that each mutant's text and test exist; needs no BUILD")
    parser.add_argument("--simulator", action="store_true",
                        help="plant them in the mount's simulator; without a NAME, those in src/fuse")
    parser.add_argument("--seeds", type=int, default=simulator.SEEDS, metavar="N",
                        help="with --simulator: how many to try for a mutant that names no script or "
                             "workload; 0 leaves those out (default: %(default)s)")
    args = parser.parse_intermixed_args()
    mutants = all_mutants()
    if args.check:
        check(mutants)
        return 0
    for name in args.names:
        if not any(matches(mutant, name) for mutant in mutants):
            parser.error(f"no mutant is named {name}")
    names = args.names or ["fuse/*" if args.simulator else "*"]
    chosen = [mutant for mutant in mutants if any(matches(mutant, name) for name in names)]
    if args.list:
        print(*(mutant.name for mutant in chosen), sep="\n")
        return 0
    if not args.build or not (args.build / "build.ninja").exists():
        parser.error("give a build directory, such as build/none")
    check(chosen)
    if args.simulator:
        return simulator.hunt(args.build.resolve(), chosen, args.seeds)
    caught = sum(is_caught(args.build.resolve(), mutant) for mutant in chosen)
    print(f"{caught} of {len(chosen)} mutants were caught")
    return int(caught < len(chosen))


if __name__ == "__main__":
    sys.exit(main())
