#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""services.py - real services go through upgrades and outages, and must not notice.

Each is started once, as an ordinary user on a bind mount. The three members have the Helm chart's
options and its standalone keepers. A *round* has these events:

  a restart in place of each node
  planned stops of the services' node, with gaps of 1 and 30 s
  the death of a leader elsewhere
  20 s without a quorum
  a partition of the services' node for 20 s

That node follows in odd rounds and leads in even ones. No service may get an error, lose anything or
exit. After the last round its daemon gets kill -9. Each service must then go on, exit or be named
as fenced. Started again, on that node and then on another, it must find all that it acknowledged.

Needs root, /dev/fuse, and the programs that `tests/run.sh release services` installs. RAFTFS names
the daemon.
"""
import argparse
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

import services_jobs  # noqa: E402
from clients import Fleet  # noqa: E402
from cluster import LEVEL_HIGHEST, PATIENCE_S, Node, Timeout, free_port, run  # noqa: E402
from commands import CTL  # noqa: E402
from kills import NOBODY, let_users_mount  # noqa: E402
from kills_trial import LIBC, unshare_mounts  # noqa: E402
from lingering import crash, remove_tree, resume, standalone_keeper, wait_keeper  # noqa: E402
from released import LEVELS, PREVIOUS, released  # noqa: E402
from restarts import install, restart  # noqa: E402
from watchdog import abort_mounts  # noqa: E402

MOUNT_OPTIONS = "linger=15min,stop=linger,timeout=30"
CHART_OPTIONS = f"voters=3,remove_after=1h,{MOUNT_OPTIONS}"
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
VOLUME = "apps"
OUTAGE_S = 20
MNT_DETACH = 2
# A service may only log an error, and go on.
ERROR = re.compile(r"^(failed |wrong |error:|fatal:)|\[ERROR\]|level=error|input/output error"
                   r"|connection timed out|stale file handle|read-only file system|not connected", re.I)
# After kill -9 only: the kernel gives the file's next user the error of a fenced process's last
# writeback (docs/reference/locks.md, "Limits of fencing").
LEFT_BEHIND = "queries.active: input/output error"


class Job:
    """A process of services_jobs.py, and its output."""

    def __init__(self, top: str, name: str, node: Node, source: str) -> None:
        self.name, self.node = name, node
        self.follows_fenced = False
        home = tempfile.mkdtemp(prefix=f"{name}-", dir=top)
        os.chown(home, NOBODY, NOBODY)
        self.data, self.log = f"{home}/data", pathlib.Path(home, "log")
        os.mkdir(self.data)
        run("mount", "--bind", source, self.data)
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [*AS_NOBODY, sys.executable, f"{top}/bin/jobs.py", name, self.data, str(free_port())],
                cwd=home, env={**os.environ, "HOME": home, "PATH": f"{top}/bin:{os.environ['PATH']}"},
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def __str__(self) -> str:
        return f"{self.name} on {self.node.name}"

    def lines(self) -> list[str]:
        return [line for line in self.log.read_text(errors="replace").splitlines() if line]

    def last(self, word: str) -> int:
        return max((int(line.split()[1]) for line in self.lines() if line.startswith(f"{word} ")), default=0)

    def has_stored(self, number: int) -> bool:
        """Without an error so far."""
        stored = self.last("stored")
        errors = [line for line in self.lines() if ERROR.search(line)]
        if self.follows_fenced and errors and LEFT_BEHIND in errors[0]:
            del errors[0]
        assert not errors, f"{self} got errors: {errors[:5]}"
        assert self.process.poll() is None, f"{self} has exited"
        return stored >= number

    def fate(self, number: int) -> str:
        """After a crash; empty while it is undecided. What a fenced process reads proves nothing."""
        if self.process.poll() is not None:
            return "exits"
        if self.last("stored") >= number:
            assert not any(line.startswith("wrong ") for line in self.lines()), f"{self} has wrong data"
            return "goes on"
        words = f"process {self.last('pid')} is fenced"
        if any(words in line for line in self.node.lines) and "fenced" in self.node.status()["health"]:
            return "is named"
        return ""

    def kill(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait(PATIENCE_S)
        wait(f"the end of {self}", lambda: all(
            state[0] == "Z" for state in
            run("ps", "-L", "-o", "stat=", "--sid", str(self.process.pid), check=False).stdout.split()))
        run("umount", "--lazy", "--no-canonicalize", self.data)


def wait(what: str, condition: Callable[[], object]) -> None:
    end = time.monotonic() + 5 * PATIENCE_S
    while not condition():
        if time.monotonic() > end:
            raise Timeout(f"{what} does not happen")
        time.sleep(0.2)


class Trial:
    def __init__(self, top: str, args: argparse.Namespace) -> None:
        self.top, self.args, self.began = top, args, time.monotonic()
        self.fleet = Fleet(top)
        self.keepers = contextlib.ExitStack()
        self.new_programs: dict[Node, str] = {}
        self.jobs: list[Job] = []

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.began:5.0f} s  {text}", flush=True)

    # ---- Nodes and services -----------------------------------------------------------------

    def copy_programs(self) -> None:
        """The clone, and so what was unpacked or built in it, may be closed to other users."""
        os.chmod(self.top, 0o755)
        os.mkdir(f"{self.top}/bin")
        programs = {"jobs.py": services_jobs.__file__}
        if "prometheus" in self.args.services:
            programs["prometheus"] = shutil.which("prometheus") or sys.exit("prometheus is not in PATH")
        if self.args.upgrade:
            programs["released"] = released(PREVIOUS)
        for name, path in programs.items():
            os.chmod(shutil.copyfile(path, f"{self.top}/bin/{name}"), 0o755)

    def start_node(self, node: Node, options: str, join: str | None = None) -> None:
        wrapper = AS_NOBODY if self.args.unprivileged else []
        if self.args.upgrade:
            self.new_programs[node], node.program = node.program, f"{self.top}/bin/{node.name}"
            install(node.program, f"{self.top}/bin/released")
        os.mkdir(node.data, 0o700)
        if self.args.unprivileged:
            options += ",allow_other"
            for path in node.data, node.mount, f"{node.data}.key":
                os.chown(path, NOBODY, NOBODY)
        self.keepers.enter_context(standalone_keeper(node, wrapper))
        argv = node.argv(join, ["-o", options])
        at = argv.index(node.program)
        node.start_argv = [*argv[:at], *wrapper, *argv[at:]]
        node.restart()
        wait_keeper(node, "standalone")

    def start_nodes(self) -> None:
        self.fleet.add_namespaces(3)
        first, second, self.bystander = self.fleet.nodes
        options = CHART_OPTIONS + ",keep_free=20%" * (not self.args.upgrade)  # 0.6.0 lacks it
        for node in self.fleet.nodes:
            node.environment["WATCHDOG_USEC"] = "120000000"
            self.start_node(node, options, None if node is first else first.address)
        self.fleet.wait_whole()
        first.wait_level(LEVELS[PREVIOUS] if self.args.upgrade else LEVEL_HIGHEST)
        self.fleet.ctl("volume", "create", VOLUME)
        if self.args.on != "member":
            key = self.fleet.credential("client1", VOLUME, "rw")
            self.start_node(self.fleet.new_client(key), MOUNT_OPTIONS)
        self.nodes = self.fleet.nodes + self.fleet.clients
        members = {"member": [first], "client": [], "several": [first, second]}[self.args.on]
        self.hosts = self.fleet.clients + members

    def start_job(self, name: str, node: Node) -> Job:
        source = node.path(name if node in self.fleet.clients else f"{VOLUME}/{name}")
        self.jobs.append(Job(self.top, name, node, source))
        return self.jobs[-1]

    def start_jobs(self) -> None:
        for i, name in enumerate(self.args.services):
            path = self.bystander.path(f"{VOLUME}/{name}")
            os.mkdir(path)
            os.chown(path, NOBODY, NOBODY)
            self.start_job(name, self.hosts[i % len(self.hosts)])
        self.wait_stored(self.next_numbers())
        locks = self.fleet.ctl("locks")
        for name in set(self.args.services) - {"php", "git"}:
            assert f"/{VOLUME}/{name}/" in locks, f"{name} holds no lock"

    def wait_stored(self, numbers: dict[Job, int]) -> None:
        for job, number in numbers.items():
            wait(f"progress of {job}", lambda: job.has_stored(number))

    def wait_progress(self) -> None:
        """
        The first of the two numbers may have been under way. A push takes long on a busy machine, so
        it is awaited only once a round.
        """
        self.wait_stored({job: job.last("stored") + 2 * (job.name != "git") for job in self.jobs})

    def next_numbers(self) -> dict[Job, int]:
        return {job: job.last("stored") + 1 for job in self.jobs}

    def wait_healthy(self) -> None:
        self.fleet.wait_whole()
        for node in self.nodes:
            node.wait("health", lambda s: s["health"] == "ok")

    # ---- Events -----------------------------------------------------------------------------

    @contextlib.contextmanager
    def event(self, what: str, leader: Node) -> Iterator[None]:
        self.say(what)
        run(CTL, "-m", leader.mount, "lead", leader.name)
        yield
        self.wait_progress()
        self.wait_healthy()

    def upgrade(self) -> None:
        with self.event("the upgrade", self.bystander):
            for node, program in self.new_programs.items():
                install(node.program, program)
                restart(node)
                run(CTL, "-m", node.mount, "wait")
                self.wait_progress()
            self.bystander.wait_level()

    def outage(self, node: Node) -> None:
        self.fleet.cut(node)
        time.sleep(OUTAGE_S)
        self.fleet.mend(node)

    def round(self, number: int) -> None:
        host, bystander = self.hosts[number % len(self.hosts)], self.bystander
        leader = bystander if number % 2 or host in self.fleet.clients else host
        self.say(f"round {number}: {host.name}, with the leader {leader.name}")
        with self.event("restarts in place", leader):
            for node in self.nodes:
                restart(node)
                run(CTL, "-m", node.mount, "wait")
        for gap_s in 1, 30:
            with self.event(f"a planned stop of {gap_s} s", leader):
                host.stop()
                time.sleep(gap_s)
                resume(host)
        with self.event("the death of a leader", bystander):
            bystander.kill()
            self.wait_progress()
            bystander.restart()
        with self.event("no quorum", leader):
            bystander.kill()
            self.outage(self.fleet.others(host)[0])
            bystander.restart()
        with self.event("a partition", leader):
            self.outage(host)

    def move(self, jobs: list[Job], node: Node) -> list[Job]:
        """Kills them, and starts them there."""
        for job in jobs:
            self.jobs.remove(job)
            job.kill()
        wait("the release of their locks", lambda: not any(
            f"/{VOLUME}/{job.name}/" in self.fleet.ctl("locks") for job in jobs))
        started = [self.start_job(job.name, node) for job in jobs]
        for old, new in zip(jobs, started):
            new.follows_fenced = old.node is node
        self.wait_stored(dict.fromkeys(started, 1))
        for old, new in zip(jobs, started):
            found, stored = new.last("found"), old.last("stored")
            assert found in (stored, stored + 1), f"{new} finds {found} numbers of {stored}"
        return started

    def kill_daemon(self, host: Node) -> None:
        self.say(f"kill -9 of {host.name}")
        crash(host)
        jobs = [job for job in self.jobs if job.node is host]
        for job, number in [(job, job.last("stored") + 2) for job in jobs]:
            wait(f"progress, the exit or the naming of {job}", lambda: job.fate(number))
            self.say(f"{job} {job.fate(number)}, after {job.last('stored')} numbers")
        self.move(self.move(jobs, host), self.bystander)
        self.wait_healthy()

    def run(self) -> None:
        self.copy_programs()
        self.start_nodes()
        self.start_jobs()
        if self.args.upgrade:
            self.upgrade()
        for number in range(1, self.args.rounds + 1):
            numbers = self.next_numbers()
            self.round(number)
            self.wait_stored(numbers)
        self.wait_stored(self.next_numbers())
        for host in self.hosts:
            self.kill_daemon(host)

    # ---- The end ----------------------------------------------------------------------------

    def describe(self) -> None:
        for job in self.jobs:
            lines = [line[:500] for line in job.lines() if not line.startswith("stored ")]
            print(f"---- {job}:", *lines[-40:], sep="\n")
        print(self.fleet.describe(), flush=True)

    def close(self, has_passed: bool) -> None:
        """A service cannot exit while it waits for its mount."""
        with contextlib.ExitStack() as stack:  # in reverse order, and also after an error
            stack.callback(self.fleet.close)
            stack.callback(self.end_nodes)
            for job in self.jobs:
                stack.callback(job.kill)
            if not has_passed:
                self.fleet.nodes, self.fleet.clients = self.fleet.nodes + self.fleet.clients, []
                abort_mounts(self.fleet)

    def end_nodes(self) -> None:
        """The keepers go last, or the daemons would replace them."""
        with self.keepers:
            for node in self.fleet.clients + self.fleet.nodes:
                if node.process:
                    node.kill()


def isolate_mounts() -> None:
    """Other tests must not wait for a mount that lingers here, nor have their own kept alive."""
    unshare_mounts()
    for line in reversed(pathlib.Path("/proc/self/mounts").read_text(errors="replace").splitlines()):
        _, point, kind, *_ = line.split()
        if kind == "fuse.raftfs" or point.startswith(f"{tempfile.gettempdir()}/raftfs-e2e-"):
            LIBC.umount2(os.fsencode(point), MNT_DETACH)  # it may be gone already
    os.makedirs("/run/netns", exist_ok=True)
    run("mount", "-t", "tmpfs", "tmpfs", "/run/netns")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--services", nargs="+", choices=services_jobs.SERVICES,
                        default=list(services_jobs.SERVICES), help="default: all")
    parser.add_argument("--rounds", type=int, default=10, help="default: %(default)s")
    parser.add_argument("--on", choices=["member", "client", "several"], default="member",
                        help="where they run; several: on two members and a client, which take turns")
    parser.add_argument("--upgrade", action="store_true",
                        help="start on the previous release, and upgrade in place before the rounds")
    parser.add_argument("--unprivileged", action="store_true", help="run the daemons as the services' user")
    args = parser.parse_args()
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        parser.error("mounting needs root and /dev/fuse")
    if args.rounds < 0:
        parser.error("--rounds must not be negative")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # unmount on the way out
    isolate_mounts()
    if args.unprivileged:
        let_users_mount()
        pathlib.Path("/dev/shm/fuse.conf").write_text("user_allow_other\n")
        run("mount", "--bind", "/dev/shm/fuse.conf", "/etc/fuse.conf")
    trial, has_passed = Trial(tempfile.mkdtemp(prefix="raftfs-services-"), args), False
    try:
        trial.run()
        has_passed = True
    except (Exception, KeyboardInterrupt):
        trial.describe()
        raise
    finally:
        trial.close(has_passed)
        remove_tree(trial.top)
    print(f"passed: {' '.join(args.services)}")


if __name__ == "__main__":
    main()
