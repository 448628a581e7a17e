# SPDX-License-Identifier: MIT
"""job.py - what a row of the table (jobs.py) is, and the hash of its inputs."""
import dataclasses
import enum
import functools
import hashlib
import os
from collections.abc import Iterable, Iterator
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
RESULTS = TOP / "build/results"


class Load(enum.Enum):
    """One job that computes runs beside one that waits. Each uses all processors if it can."""
    COMPUTES = enum.auto()  # it has no deadline, and gets the time that the other leaves
    WAITS = enum.auto()  # for disks and timers, so it must not be delayed
    ALONE = enum.auto()  # any other job would make it fail or crawl


@dataclasses.dataclass(frozen=True, eq=False)
class Job:
    """
    The command is run by bash in the top directory. It may use $seed, and write a report of its tests
    to $report.json (meson's log) or $report.xml (JUnit). Without a report the job counts as one test.
    """
    name: str
    command: str
    runs: str = ""  # the runs that have it, as in "long sim"; with a part, as in "release/sim" or "deep/sim"
    load: Load = Load.WAITS
    needs: tuple["Job", ...] = ()  # they make files in build/ for it
    inputs: str = ""  # the files and folders whose change voids its result, besides those of its needs
    packages: str = ""  # Debian's, besides those of its run
    mounts: bool = False  # it is skipped where mounts are impossible

    @property
    def is_preparation(self) -> bool:
        """It is in no run of its own, and is repeated whenever a job needs it."""
        return not self.runs

    @property
    def parts(self) -> list[str]:
        return [run.partition("/")[2] for run in self.runs.split() if "/" in run]

    def is_in(self, run: str) -> bool:
        return any(each.partition("/")[0] == run for each in self.runs.split())


def with_needs(jobs: Iterable[Job]) -> list[Job]:
    """Each once, and after what it needs."""
    return list(dict.fromkeys(each for job in jobs for each in (*with_needs(job.needs), job)))


def files(path: Path) -> Iterator[Path]:
    if path.is_symlink() or path.is_file():
        yield path
    elif path.is_dir() and path.name != "__pycache__":
        for child in sorted(path.iterdir()):
            yield from files(child)


def tree_hash(name: str) -> bytes:
    """Of the working tree, committed or not. It is the same in every checkout."""
    digest = hashlib.sha256()
    for path in files(TOP / name):
        content = os.fsencode(os.readlink(path)) if path.is_symlink() else path.read_bytes()
        executable = path.lstat().st_mode & 0o100
        digest.update(b"%s\0%d %d\0%s" % (bytes(path.relative_to(TOP)), executable, len(content), content))
    return digest.digest()


def inputs_hashes(jobs: Iterable[Job]) -> dict[str, str]:
    """By the job's name. Each covers the commands too, so a change of the table voids only its rows."""
    cached_hash = functools.cache(tree_hash)
    hashes = {}
    for job in jobs:
        digest = hashlib.sha256()
        for part in with_needs([job]):
            digest.update(part.command.encode() + b"".join(map(cached_hash, part.inputs.split())))
        hashes[job.name] = digest.hexdigest()[:16]
    return hashes
