# SPDX-License-Identifier: MIT
"""summary.py - prints the end of a run, and `status`. Neither hides a failure or a skip."""
import collections

from job import Job
from journal import Record, State


def print_run(records: list[Record], lost: list[Job], left: list[Job]) -> int:
    """
    Returns the exit status. The `lost` jobs should have ended, and count as failures. Those that are
    `left` are for the next run to continue with.
    """
    print(f"\n{'job':32}  wall s   CPU s  passed  failed  skipped")
    for r in records:
        print(f"{r.job:32}{r.wall_s:8.0f}{r.cpu_s:8.0f}{r.passed:8}{len(r.failed):8}{len(r.skipped):9}")
    passed = sum(r.passed for r in records)
    skipped = [f"{r.job}: {test}" for r in records for test in r.skipped]
    failed = [f"{r.job}: {test}" for r in records for test in r.failed]
    failed += [f"{job.name}: did not end" for job in lost]
    for line in skipped:
        print(f"skipped: {line}")
    for r in records:
        if r.failed:
            print(f"the output of {r.job}, with seed {r.seed}: {r.output}/output")
    for line in failed:
        print(f"FAILED: {line}")
    if left:
        print(f"left for the next run: {' '.join(job.name for job in left)}")
    print(f"skipped in all: {len(skipped)}")
    print(f"{passed} passed, {len(failed)} failed")
    return 1 if failed else 3 if left else 0 if passed else 1


def remark(state: State, r: Record, commit: str) -> str:
    remarks = [f"{'FAILED' if r.failed else 'passed'} with other inputs"] if state is State.VOID else []
    remarks += ["another commit"] if r.commit != commit else []
    remarks += [f"{len(r.skipped)} skipped"] if r.skipped else []
    remarks += [f"seed {r.seed}, {r.output}/output"] if r.failed else []
    return "; ".join(remarks)


def print_status(verdicts: dict[Job, tuple[State, Record | None]], required: list[Job], commit: str) -> int:
    """Returns the exit status: 0 if no job has failed, and the required have passed with today's inputs."""
    states = {job: state for job, (state, _) in verdicts.items()}
    runs = {run: [job for job in verdicts if job.is_in(run)] for run in ("deep", "release")}
    print(f"{'job':32}{'state':9}{'run':9}{'commit':16}{'ended (UTC)':19}  wall s")
    for run, jobs in runs.items():
        for job in jobs:
            state, r = verdicts[job]
            details = f"{r.commit:16}{r.ended:19}{r.wall_s:8.0f}  {remark(state, r, commit)}" if r else ""
            print(f"{job.name:32}{state.value:9}{run:9}{details}".rstrip())
    for run, jobs in runs.items():
        if counts := collections.Counter(states[job] for job in jobs):
            print(f"Of {len(jobs)} jobs of {run}: {', '.join(f'{counts[s]} {s.value}' for s in State)}.")
    if State.FAILED in states.values():
        return 1
    return 0 if all(states[job] is State.PASSED for job in required) else 3
