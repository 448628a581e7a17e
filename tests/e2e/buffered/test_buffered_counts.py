# SPDX-License-Identifier: MIT
"""What real programs cost in a buffered volume, in commits and FUSE requests (tests/bench/writes.py).

Stretched deadlines keep a slow program's batches whole, and its delegation. Overload can still add commits,
so these are not in CI.
"""
import json
import pathlib
import subprocess
import sys

import pytest

from cluster import PATIENCE_S, RAFTFS
from surroundings import KERNEL

pytestmark = [pytest.mark.release, pytest.mark.common_paths]

WRITES = pathlib.Path(__file__).resolve().parents[2] / "bench/writes.py"
# For 200 files. A plain volume takes from 224 (rm) to 1,300 (rsync).
MOST_COMMITS = {"tar": 40, "cp": 40, "rsync": 40, "clone": 80, "checkout": 40, "rm": 25, "stream": 40}
MOST_CACHED_REQUESTS = {"tar": 2500, "cp": 2000, "rsync": 4100, "rm": 600, "stream": 1100}
if KERNEL < (7, 3):
    # Each change of a directory outdates its mode too (fuse_dir_changed), so the next walk sends a GETATTR.
    MOST_CACHED_REQUESTS["rsync"] += 2 * 200  # it creates and renames
    MOST_CACHED_REQUESTS["rm"] += 200


def measure(target: str, programs: list[str], *options: str) -> dict[str, dict[str, float]]:
    out = subprocess.run([sys.executable, WRITES, f"{RAFTFS} -o timeout=60", "--rounds", "1", "--json",
                          "--on", target, "--programs", *programs, *options],
                         stdout=subprocess.PIPE, check=True, timeout=10 * PATIENCE_S).stdout
    figures = {figure["name"]: figure for figure in map(json.loads, out.splitlines())}
    return {program: figures[f"writes {program}, {target}"] for program in programs}


@pytest.mark.parametrize("volumes, programs, options", [
    (1, list(MOST_COMMITS), []),
    (4, ["tar", "cp", "rsync", "rm", "stream"], []),
    # Git replaces files while it writes, so in one session each would wait for the others' changes.
    (4, ["clone", "checkout"], ["--setsid"]),
], ids=["1", "4", "4-sessions"])
def test_programs_take_few_commits(volumes: int, programs: list[str], options: list[str]) -> None:
    for program, figure in measure("buffered", programs, "--volumes", str(volumes), *options).items():
        assert 0 < figure["commits"] <= volumes * MOST_COMMITS[program], program


def test_a_build_takes_few_commits() -> None:
    """A plain volume takes about 550."""
    assert 0 < measure("buffered", ["gcc"])["gcc"]["commits"] <= 60


def test_programs_take_few_requests_in_a_cached_volume() -> None:
    for program, figure in measure("cached", list(MOST_CACHED_REQUESTS)).items():
        assert 0 < figure["commits"] <= MOST_COMMITS[program], program
        assert 0 < figure["requests"] <= MOST_CACHED_REQUESTS[program], program


def test_each_value_of_one_file_takes_one_commit() -> None:
    """The stream takes the delegation."""
    assert 100 <= measure("buffered", ["stream", "echo"])["echo"]["commits"] <= 120
