# SPDX-License-Identifier: MIT
"""Installs what is missing, builds, tests and counts. README.md here describes the runs.

  short      tests each feature once, in one build; the default
  long       every other kind of test
  all        both, as CI does
  quick, lint, unit, sim, e2e, shipped, kernel
             parts of those
  release    what a release needs besides CI, in under two hours
  deep       all other searches, kernels and packages, in most of a day
  status     lists the results of those two, and runs nothing

`release` and `deep` continue with the jobs that have no result for today's source. With names,
either runs those jobs, and all jobs of those parts.

A job that fails stops only those that need it, and no test is retried. The summary names each
failed and each skipped test, and its last line is the count. The exit status is 0 if all
passed, 1 after a failure, 2 for bad usage, and 3 if jobs are left.
"""
import argparse
import dataclasses
import fcntl
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import textwrap
import time
from pathlib import Path

import journal
import packages
import summary
from execute import PLAN, Plan, end_with_parent, has_passed_here
from job import RESULTS, TOP, Job, Load, inputs_hashes, tree_hash, with_needs
from jobs import ENVIRONMENT, JOBS, LONG_PACKAGES, PRECONDITIONS, SHORT_PACKAGES
from journal import State

sys.path.append(str(TOP / "tests/e2e/support"))

import mounting  # noqa: E402

RUNS = "short long all quick lint unit sim e2e shipped kernel release deep status".split()
RESUMABLE = "release", "deep"


def duration(text: str) -> float:
    units = {"h": 3600, "m": 60, "s": 1}
    part = r"(\d+(?:\.\d+)?)\s*(h(?:ours?)?|m(?:in(?:utes?)?)?|s(?:ec(?:onds?)?)?)\s*"
    if not re.fullmatch(f"(?:{part})+", text := text.strip().lower()):
        raise argparse.ArgumentTypeError(f"{text!r} is no duration: write 2h, 90m or 1h30m")
    return sum(float(number) * units[unit[0]] for number, unit in re.findall(part, text))


def parse() -> argparse.Namespace:
    parts = " ".join(dict.fromkeys(part for job in JOBS for part in job.parts))
    epilog = textwrap.fill(f"The parts of release and deep: {parts}", 96, break_on_hyphens=False)
    parser = argparse.ArgumentParser(prog="tests/run.sh", description=__doc__, epilog=epilog,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("run", nargs="?", default="short", choices=RUNS, metavar="RUN")
    parser.add_argument("parts", nargs="*", metavar="PART", help="of release and deep, or the name of a job")
    parser.add_argument("--for", dest="seconds", type=duration, metavar="DURATION",
                        help="start no job after that long, as in 2h")
    parser.add_argument("--again", action="store_true", help="also run the jobs that have a result")
    parser.add_argument("--journal", type=Path, default=RESULTS / "journal", metavar="FILE",
                        help="where the results are kept (default: build/results/journal)")
    args = parser.parse_intermixed_args()
    if args.parts and args.run not in (*RESUMABLE, "status"):
        parser.error(f"only release, deep and status have parts, {args.run} has none")
    for part in args.parts:
        if not select("release", [part]):
            parser.error(f"no such part: {part}. `status` lists the jobs, and the parts are: {parts}")
    if not re.fullmatch(r"\d{0,18}", seed := os.environ.get("RAFTFS_SEED", "").strip()):
        parser.error(f"RAFTFS_SEED must be a number, not {seed!r}")
    # Each change of the product gets fresh seeds, and the slices of a search agree wherever they run.
    args.seed = int(seed) if seed else int.from_bytes(tree_hash("src"), "big") % 10 ** 9
    args.again |= bool(seed)
    return args


def select(run: str, parts: list[str]) -> list[Job]:
    if parts:
        return [job for job in JOBS if job.parts and {job.name, *job.parts} & {*parts}]
    runs = {"all": ("short", "long"), "status": RESUMABLE}.get(run, (run,))
    return [job for job in JOBS if any(map(job.is_in, runs))]


def head_commit() -> str:
    describe = ["git", "-C", str(TOP), "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"]
    found = shutil.which("git") and subprocess.run(describe, capture_output=True, text=True).stdout.strip()
    return found or "unknown"


def take_lock() -> int:
    """Runs share the builds. The jobs inherit the lock, so it lasts until the last has cleaned up."""
    RESULTS.mkdir(parents=True, exist_ok=True)
    lock = os.open(RESULTS / "lock", os.O_RDWR | os.O_CREAT, 0o644)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        print("run.sh: waiting for another run in this checkout to end", file=sys.stderr, flush=True)
        fcntl.flock(lock, fcntl.LOCK_EX)
    return lock


def run_ninja(jobs: list[Job], descriptors: list[int]) -> bool:
    """Ninja starts them in this order, as far as needs and pools allow. False if it was interrupted."""
    execute = shlex.join([sys.executable, str(TOP / "tests/runner/execute.py")]).replace("$", "$$")
    lines = [f"pool {load.name}\n  depth = 1" for load in Load]
    lines.append(f"rule job\n  command = exec {execute} $name")
    for job in jobs:  # no job makes its target, so each always runs
        needs = " ".join(f"{need.name}.job" for need in job.needs if need in jobs)
        lines.append(f"build {job.name}.job: job {needs}\n  name = {job.name}\n  pool = {job.load.name}")
    (RESULTS / "build.ninja").write_text("\n".join(lines) + "\n")
    # By default ninja would begin with a job that nothing needs, while the others wait for their builds.
    targets = [f"{job.name}.job" for job in jobs]
    with open(RESULTS / "ninja.log", "w") as log:
        ninja = subprocess.Popen(["ninja", "-k", "0", "-j", str(len(Load)), *targets], cwd=RESULTS,
                                 stdout=log, stdin=subprocess.DEVNULL, pass_fds=descriptors,
                                 preexec_fn=end_with_parent)
    try:
        return ninja.wait() in (0, 1)
    except KeyboardInterrupt:
        ninja.terminate()
        ninja.wait()
        return False


def stages(batches: list[list[Job]], resumes: bool) -> list[list[Job]]:
    """Each batch with what it needs, and the jobs that need the machine alone in a stage after the rest."""
    due = [job for batch in batches for job in batch]
    hashes = inputs_hashes(with_needs(due))
    placed = {job for job in with_needs(due) if resumes and job not in due and not job.is_preparation
              and has_passed_here(job, hashes[job.name])}
    result = []
    for batch in batches:
        jobs = [job for job in with_needs(batch) if job not in placed]
        jobs.sort(key=lambda job: not job.is_preparation)  # others wait for them
        placed.update(jobs)
        alone = [job for job in jobs if any(each.load is Load.ALONE for each in with_needs([job]))]
        result += [[job for job in jobs if job not in alone], alone]
    return result


def run_stages(in_order: list[list[Job]], plan: Plan, lock: int) -> dict[str, journal.Record]:
    PLAN.write_text(json.dumps(dataclasses.asdict(plan)))
    records: dict[str, journal.Record] = {}
    broken: set[Job] = set()
    for stage in in_order:
        jobs = [job for job in stage if broken.isdisjoint(with_needs([job]))]
        completed = not jobs or run_ninja(jobs, [lock, plan.console])
        records = {r.job: r for r in journal.read(Path(plan.journal)) if r.run == plan.run}
        broken.update(job for job in stage if job.name not in records or records[job.name].failed)
        if not completed:
            break
    return records


def verdicts(jobs: list[Job], file: Path) -> dict[Job, tuple[State, journal.Record | None]]:
    hashes, records = inputs_hashes(jobs), journal.read(file)
    return {job: journal.judge(job.name, hashes[job.name], records) for job in jobs}


def pending(jobs: list[Job], file: Path) -> list[list[Job]]:
    """Those that have never passed come first, so that changes between runs cannot starve them."""
    due = {job: record for job, (state, record) in verdicts(jobs, file).items()
           if state in (State.MISSING, State.VOID)}
    passed_before = [job for job, record in due.items() if record and not record.failed]
    return [[job for job in due if job not in passed_before], passed_before]


def check_preconditions(jobs: list[Job]) -> None:
    """A job that failed for such a reason would stand as failed."""
    for text, check, remedy in PRECONDITIONS:
        names = [job.name for job in jobs if text in job.command]
        if names and subprocess.run(["bash", "-c", check], cwd=TOP, capture_output=True).returncode:
            sys.exit(f"run.sh: {remedy}, or name only other parts. It is needed for: {' '.join(names)}")


def run(args: argparse.Namespace, chosen: list[Job], began: float) -> int:
    resumable = args.run in RESUMABLE
    if no_mounts := mounting.obstacle():
        if resumable:
            sys.exit(f"run.sh: the {args.run} run cannot mount here: {no_mounts}. {mounting.ADVICE}")
        print(f"run.sh: the tests that mount are skipped: {no_mounts}. {mounting.ADVICE}", flush=True)
    lock = take_lock()
    args.journal.touch()
    resumes = resumable and not args.again
    in_order = stages(pending(chosen, args.journal) if resumes else [chosen], resumes)
    jobs = [job for stage in in_order for job in stage]
    common = SHORT_PACKAGES if args.run in ("short", "quick") else LONG_PACKAGES
    packages.provide(list(dict.fromkeys(" ".join([common, *(job.packages for job in jobs)]).split())))
    os.environ.update(ENVIRONMENT)
    if resumable:
        check_preconditions(jobs)
    plan = Plan(run=os.urandom(4).hex(), journal=str(args.journal.resolve()), commit=head_commit(),
                inputs=inputs_hashes(jobs), seed=args.seed, no_mounts=no_mounts,
                last_start=None if args.seconds is None else began + args.seconds,
                console=os.dup(sys.stdout.fileno()))
    records = run_stages(in_order, plan, lock)
    unfinished = [job for job in jobs if job.name not in records]
    late = plan.last_start is not None and time.monotonic() > plan.last_start
    lost, left = ([], unfinished) if resumable or late else (unfinished, [])
    if resumable:  # its summary covers the earlier runs too, and a failure there stands
        for job, (state, record) in verdicts(chosen, args.journal).items():
            if record and state is not State.VOID:
                records[job.name] = record
            elif job not in left:  # its inputs have changed meanwhile
                left.append(job)
    if no_mounts and any(r.skipped for r in records.values()):
        print(f"\nThe tests that mount were skipped: {no_mounts}. {mounting.ADVICE}")
    listed = [records[job.name] for job in with_needs(chosen) if job.name in records]
    return summary.print_run(listed, lost, left)


def main() -> int:
    began = time.monotonic()
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background job ignores it
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    args = parse()
    chosen = select(args.run, args.parts)
    try:
        if args.run == "status":
            if not args.journal.exists():
                print(f"run.sh: there is no journal at {args.journal}", file=sys.stderr)
            required = chosen if args.parts else select("release", [])
            return summary.print_status(verdicts(chosen, args.journal), required, head_commit())
        return run(args, chosen, began)
    except OSError as e:
        sys.exit(f"run.sh: {e}")
    except KeyboardInterrupt:
        sys.exit("run.sh: interrupted")


if __name__ == "__main__":
    sys.exit(main())
