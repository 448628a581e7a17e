# SPDX-License-Identifier: MIT
"""execute.py JOB - runs one job, and appends its result to the journal. Ninja starts it for main.py.

The job's output and report are in build/results/JOB. After a failure that folder moves to
build/results/failed, where no later run removes it.
"""
import contextlib
import ctypes
import dataclasses
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import journal
from job import RESULTS, TOP, Job, Load, inputs_hashes, with_needs
from jobs import JOBS
from reports import Count, count_tests

PLAN = RESULTS / "plan.json"
PR_SET_PDEATHSIG = 1
COMPUTING_NICENESS = 10  # a tenth of a normal share; with less, another busy program would starve it
CLEAN_UP_S = 90  # a test waits 60 s for a call on the mount of a node that was interrupted too


@dataclasses.dataclass(frozen=True)
class Plan:
    """What main.py tells the jobs of a run."""
    run: str
    journal: str
    commit: str
    inputs: dict[str, str]  # each job's hash when the run began, and so before its builds
    seed: int
    last_start: float | None  # as time.monotonic()
    no_mounts: str | None  # the reason
    console: int  # a descriptor, since ninja would hold the output back


def end_with_parent() -> None:
    """So that even kill -9 of the runner ends its jobs, which then unmount."""
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)


def run_command(job: Job, seed: int, folder: Path) -> int:
    if job.load is Load.COMPUTES:
        os.nice(COMPUTING_NICENESS)
    # bash would exec its last command, and meson, as a group's leader, ends only one test at SIGINT.
    script = f"seed={seed} report={shlex.quote(str(folder / 'report'))}\n{job.command}\nexit"
    with open(folder / "output", "w") as output:
        print(script, file=output, flush=True)
        process = subprocess.Popen(["bash", "-euo", "pipefail", "-c", script], cwd=TOP, stdout=output,
                                   stderr=output, preexec_fn=os.setpgrp)
    try:
        return process.wait()
    except KeyboardInterrupt:
        interrupt(job, process)
        sys.exit(1)


def interrupt(job: Job, process: subprocess.Popen[bytes]) -> None:
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.SIG_IGN)
    with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
        os.killpg(process.pid, signal.SIGINT)
        with contextlib.suppress(OSError):  # the terminal may be gone
            print(f"== {job.name}: interrupted; it has {CLEAN_UP_S} s to unmount")
        process.wait(CLEAN_UP_S)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)  # also the nodes that it has left


def keep_failure(folder: Path) -> Path:
    failures = RESULTS / "failed"
    failures.mkdir(exist_ok=True)
    prefix = f"{folder.name}.{time.strftime('%Y%m%d-%H%M%S', time.gmtime())}."
    return folder.replace(tempfile.mkdtemp(prefix=prefix, dir=failures))


def has_passed_here(job: Job, inputs: str) -> bool:
    """Then what it made for other jobs is in this checkout. The journal may come from another."""
    stamp = RESULTS / job.name / "inputs"
    return stamp.exists() and stamp.read_text() == inputs


def execute(job: Job, plan: Plan) -> journal.Record:
    inputs = plan.inputs[job.name]
    folder = RESULTS / job.name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    began = time.monotonic()
    if job.mounts and plan.no_mounts:
        count = Count(skipped=[f"the whole job: {plan.no_mounts}"])
    else:
        count = count_tests(folder / "report", run_command(job, plan.seed, folder))
    wall_s, times = time.monotonic() - began, os.times()
    if inputs_hashes([job])[job.name] != inputs:
        inputs = "changed"
    if count.failed:
        folder = keep_failure(folder)
    else:
        (folder / "inputs").write_text(inputs)
    return journal.Record(
        job=job.name, ended=time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime()), run=plan.run,
        commit=plan.commit, inputs=inputs, seed=plan.seed,
        wall_s=round(wall_s, 1), cpu_s=round(times.children_user + times.children_system, 1),
        output=str(folder.relative_to(TOP)), **dataclasses.asdict(count))


def main() -> int:
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.default_int_handler)
    end_with_parent()
    plan = Plan(**json.loads(PLAN.read_text()))
    sys.stdout = sys.stderr = open(plan.console, "w", buffering=1, errors="replace")
    job = next(job for job in with_needs(JOBS) if job.name == sys.argv[1])
    if plan.last_start is not None and time.monotonic() > plan.last_start:
        return 1
    print(f"== {job.name}: started; its output is in build/results/{job.name}/output")
    record = execute(job, plan)
    journal.append(Path(plan.journal), record)
    output = (TOP / record.output / "output").read_text(errors="replace") if record.failed else ""
    print(f"{output}== {job.name}: {'FAILED' if record.failed else 'ended'} after {record.wall_s:.0f} s")
    return int(bool(record.failed))


if __name__ == "__main__":
    sys.exit(main())
