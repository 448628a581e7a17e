# SPDX-License-Identifier: MIT
"""simulator.py - plants mutants in the mount's simulator. run.py describes their lines.

Each costs one compilation, one link, and the runs up to the first failure. That run is then repeated
without the mutant, and must pass.
"""
import collections
import enum
import os
import re
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

from planting import TOP, Mutant, NoVerdict, plant

PROGRAM = "tests/mount_sim/mount_sim"
SCRIPTS = TOP / "tests/mount_sim/scripts"
WORKLOADS = TOP / "tests/mount_sim/workloads/meson.build"
REASONS = "page-cache", "mappings", "real-disks"
SEEDS = 2000


class Result(enum.Enum):
    CAUGHT = "caught"
    CRASHES = "by a crash"
    EXCUSED = "excused"
    MISSED = "missed"


class Failure(NamedTuple):
    arguments: list[str]  # that repeat the run
    message: str

    @property
    def is_crash(self) -> bool:
        """An assertion of src/ counts as one."""
        return re.match("crash|assertion|a daemon reports: .*assertion", self.message) is not None


def is_valid(line: str) -> bool:
    match line.split():
        case []:
            return True
        case ["script", path]:
            return (SCRIPTS / path).is_file()
        case ["workload", name, *seeds] if len(seeds) <= 1:
            return f"'{name}':" in WORKLOADS.read_text() and all(map(str.isdigit, seeds))
        case ["never", reason, _, *_]:
            return reason in REASONS
    return False


def script_arguments(path: str) -> list[str]:
    return [os.path.relpath(SCRIPTS / path, TOP)]


def first_failure(program: Path, arguments: list[str]) -> Failure | None:
    done = subprocess.run([str(program), "--brief", *arguments], cwd=TOP, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors="replace")
    if found := re.search(r"^FAILED mount_sim (.*?): (.*)", done.stdout, re.MULTILINE):
        if found[2].startswith("simulator: "):
            raise NoVerdict(f"{found[1]}: {found[2]}")
        return Failure(found[1].split(), found[2])
    if done.returncode:
        raise NoVerdict(f"mount_sim exits with {done.returncode}: {done.stdout.strip()}")
    return None


def named_search(mutant: Mutant) -> list[str] | None:
    match (mutant.simulator or mutant.test).split():
        case ["script", path]:
            return script_arguments(path)
        case ["workload", name, *seeds]:
            return ["--workload", name, "1", *(seeds or [str(SEEDS)])]
    return None


def find_failure(build: Path, mutant: Mutant, searches: list[list[str]]) -> Failure:
    with tempfile.TemporaryDirectory(prefix="raftfs-mutant-") as directory:
        plant(mutant, build, [PROGRAM], Path(directory))
        for arguments in searches:
            if failure := first_failure(Path(directory) / PROGRAM, arguments):
                if first_failure(build / PROGRAM, failure.arguments):
                    raise NoVerdict(f"{' '.join(failure.arguments)} also fails without it")
                return failure
    raise NoVerdict("all runs pass")


def try_mutant(build: Path, mutant: Mutant, seeds: int) -> Result:
    if mutant.simulator.startswith("never "):
        print(f"{mutant.name}: excused: {mutant.simulator.removeprefix('never ')}", flush=True)
        return Result.EXCUSED
    named = named_search(mutant)
    try:
        failure = find_failure(build, mutant, [named] if named else [script_arguments(""), ["1", str(seeds)]])
    except NoVerdict as why:
        print(f"{mutant.name}: NOT CAUGHT: {why}", flush=True)
        return Result.MISSED
    how = "caught by a crash" if failure.is_crash else "caught"
    print(f"{mutant.name}: {how}: {' '.join(failure.arguments)}: {failure.message[:160]}", flush=True)
    return Result.CRASHES if failure.is_crash else Result.CAUGHT


def print_table(results: dict[Mutant, Result]) -> None:
    folders: dict[str, collections.Counter[Result]] = collections.defaultdict(collections.Counter)
    for mutant, result in results.items():
        folders[f"src/{Path(mutant.file).parent}"][result] += 1
    print(f"\n{'':24}", *(f"{title:>10}" for title in ("mutants", *(result.value for result in Result))))
    for folder, counts in (*sorted(folders.items()), ("all", collections.Counter(results.values()))):
        print(f"{folder:24}", *(f"{count:10}" for count in (counts.total(), *(counts[r] for r in Result))))


def hunt(build: Path, mutants: list[Mutant], seeds: int) -> int:
    """The exit status."""
    results = {mutant: try_mutant(build, mutant, seeds) for mutant in mutants
               if seeds or named_search(mutant)}
    print_table(results)
    escaped = [mutant.name for mutant, result in results.items()
               if result == Result.MISSED and named_search(mutant)]
    if escaped:
        print("FAILED: these have escaped the script or workload that they name:", *escaped)
    return int(bool(escaped))
