# SPDX-License-Identifier: MIT
"""journal.py - the results of jobs, and what they say about today's tree.

The journal is a text file with a line of JSON for each job that has ended. Lines are only appended,
and none depends on the machine, so another checkout can continue it. A job that is killed leaves none.
"""
import dataclasses
import enum
import json
import os
import sys
from pathlib import Path


@dataclasses.dataclass(frozen=True)
class Record:
    job: str
    ended: str  # in UTC
    run: str  # a random name, the same for all jobs of one start of run.sh
    commit: str  # with "-dirty" if there were changes besides
    inputs: str  # their hash, or "changed" if they did so while the run was in progress
    seed: int
    wall_s: float
    cpu_s: float
    passed: int
    failed: list[str]  # each test, with its cause
    skipped: list[str]
    output: str  # the folder, from the top directory


class State(enum.Enum):
    PASSED = "passed"
    FAILED = "failed"
    MISSING = "missing"  # it has never ended, or could test nothing where it ran
    VOID = "void"  # it has ended only with other inputs


def append(journal: Path, record: Record) -> None:
    with open(journal, "ab+", buffering=0) as f:
        size = os.fstat(f.fileno()).st_size
        torn = size and os.pread(f.fileno(), 1, size - 1) != b"\n"
        f.write(b"\n" * bool(torn) + json.dumps(dataclasses.asdict(record)).encode() + b"\n")
        os.fsync(f.fileno())


def read(journal: Path) -> list[Record]:
    records = []
    lines = journal.read_bytes().splitlines() if journal.exists() else []
    for number, line in enumerate(lines, 1):
        try:
            if line.strip():
                records.append(Record(**json.loads(line)))
        except (ValueError, TypeError):
            print(f"run.sh: line {number} of {journal} is damaged, and is ignored", file=sys.stderr)
    return records


def judge(job: str, inputs: str, records: list[Record]) -> tuple[State, Record | None]:
    """
    The job's state, and the record that decides it. A failure stands until the inputs change: if the
    job passes at another try, the test is flaky.
    """
    own = [r for r in records if r.job == job and (r.passed or r.failed)]
    if not own:
        return State.MISSING, None
    tries = [r for r in own if r.inputs == inputs] or [r for r in own if r.inputs == own[-1].inputs]
    record = next((r for r in tries if r.failed), tries[-1])
    return State.VOID if record.inputs != inputs else State.FAILED if record.failed else State.PASSED, record
