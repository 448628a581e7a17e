#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""services.py - real services go through upgrades and outages, and must not notice.

Each is started once, as an ordinary user on a bind mount. The three members have the Helm chart's
options and its standalone keepers. A *round* has these events:

  a restart in place of each node
  planned stops of the services' node, with gaps of 1 and 30 s
  the death of a leader elsewhere
  20 s without a quorum, or as long as --outage says
  a partition of the services' node for that time

That node follows in odd rounds and leads in even ones. It also runs *neighbours*, whose locks another
node takes whenever it is silent for long (services_neighbours.py). No service may get an error, lose
anything or exit.

After the last round the node's daemon gets kill -9. Each service must then go on, exit or be named
as fenced. Started again, on that node and then on another, it must find all that it acknowledged.

With --upgrade the nodes start on the previous release. Before the first round they are upgraded, with
-o max_level if its level is lower. They go back to it, and are upgraded for good, as the manual says.

With --buffered each service has a buffered volume to itself, which is delegated at every change.

Needs root, /dev/fuse, and the programs that `tests/run.sh release services` installs. RAFTFS names
the daemon.
"""
import argparse
import contextlib
import functools
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

import services_jobs  # noqa: E402
import services_neighbours  # noqa: E402
from clients import Fleet  # noqa: E402
from cluster import DELEGATE, LEVEL_HIGHEST, PATIENCE_S, Node, free_port, run  # noqa: E402
from commands import CTL  # noqa: E402
from kills import NOBODY, let_users_mount  # noqa: E402
from kills_trial import LIBC, unshare_mounts  # noqa: E402
from lingering import crash, remove_tree, resume, standalone_keeper, wait_keeper  # noqa: E402
from released import LEVELS, PREVIOUS, VERSIONS, released  # noqa: E402
from rereads import ConfFile  # noqa: E402
from restarts import install, restart  # noqa: E402
from waiting import eventually  # noqa: E402
from watchdog import abort_mounts  # noqa: E402

MOUNT_OPTIONS = "linger=15min,stop=linger,timeout=600"
CHART_OPTIONS = f"voters=3,remove_after=1h,{MOUNT_OPTIONS}"
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
VOLUME = "apps"
EPHEMERAL_VOLUME = "presence"
MNT_DETACH = 2
# A service may only log an error, and go on.
ERROR = re.compile(r"^(failed |wrong |error:|fatal:)|\[ERROR\]|level=error|input/output error"
                   r"|connection timed out|stale file handle|read-only file system|not connected", re.I)

wait = functools.partial(eventually, patience_s=5 * PATIENCE_S, pause_s=0.2)


def spawn(top: str, home: str, *argv: str) -> "subprocess.Popen[bytes]":
    """A program of TOP/bin, in a session of its own. Its output goes to HOME/log."""
    with open(f"{home}/log", "a") as log:
        return subprocess.Popen(
            [*AS_NOBODY, sys.executable, f"{top}/bin/{argv[0]}", *argv[1:]],
            cwd=home, env={**os.environ, "HOME": home, "PATH": f"{top}/bin:{os.environ['PATH']}"},
            stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)


def kill_session(leader: "subprocess.Popen[bytes]") -> None:
    """`raftfsctl lock` gives its command a process group of its own."""
    def is_empty() -> bool:
        threads = run("ps", "-L", "-o", "pid=,stat=", "--sid", str(leader.pid), check=False).stdout
        alive = {int(pid) for pid, state in map(str.split, threads.splitlines()) if state[0] != "Z"}
        for pid in alive:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return not alive

    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader.pid, signal.SIGKILL)
    wait(f"the end of the session {leader.pid}", is_empty)
    leader.wait(PATIENCE_S)


class Neighbour:
    """An instance of services_neighbours.py, and its output."""

    def __init__(self, top: str, kind: str, role: str, node: Node, directory: str) -> None:
        self.kind, self.role, self.node = kind, role, node
        home = tempfile.mkdtemp(prefix=f"{kind}-{role}-", dir=top)
        os.chown(home, NOBODY, NOBODY)
        self.log = pathlib.Path(home, "log")
        self.process = spawn(top, home, "neighbours.py", kind, node.mount, directory, role)

    def __str__(self) -> str:
        return f"the neighbour {self.kind} on {self.node.name}"

    def steps(self) -> int:
        return self.log.read_text(errors="replace").splitlines().count("active")

    def wait_steps(self, count: int) -> None:
        wait(f"progress of {self}", lambda: self.steps() >= count)


class Job:
    """A process of services_jobs.py, and its output."""

    def __init__(self, top: str, name: str, node: Node, source: str) -> None:
        self.name, self.node = name, node
        home = tempfile.mkdtemp(prefix=f"{name}-", dir=top)
        os.chown(home, NOBODY, NOBODY)
        self.data, self.log = f"{home}/data", pathlib.Path(home, "log")
        os.mkdir(self.data)
        run("mount", "--bind", source, self.data)
        self.process = spawn(top, home, "jobs.py", name, self.data, str(free_port()))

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
        kill_session(self.process)
        run("umount", "--lazy", "--no-canonicalize", self.data)


class Trial:
    def __init__(self, top: str, args: argparse.Namespace) -> None:
        self.top, self.args, self.began = top, args, time.monotonic()
        self.fleet = Fleet(top)
        self.keepers = contextlib.ExitStack()
        self.new_programs: dict[Node, str] = {}
        self.conf_files: dict[Node, tuple[ConfFile, str]] = {}  # with the first value of -o
        self.jobs: list[Job] = []
        self.neighbours: list[Neighbour] = []

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.began:5.0f} s  {text}", flush=True)

    # ---- Nodes and services -----------------------------------------------------------------

    def copy_programs(self) -> None:
        """The clone, and so what was unpacked or built in it, may be closed to other users."""
        os.chmod(self.top, 0o755)
        os.mkdir(f"{self.top}/bin")
        programs = {"jobs.py": services_jobs.__file__, "neighbours.py": services_neighbours.__file__,
                    "raftfsctl": CTL}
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
        if self.args.upgrade:
            self.conf_files[node] = ConfFile(node, f"-o {options}", join), options
        self.keepers.enter_context(standalone_keeper(node, wrapper))
        argv = node.argv(join, ["-o", options])
        at = argv.index(node.program)
        node.start_argv = [*argv[:at], *wrapper, *argv[at:]]
        node.restart()
        wait_keeper(node, "standalone")

    def start_nodes(self) -> None:
        self.fleet.add_namespaces(3)
        first, second, self.bystander = self.fleet.nodes
        options = CHART_OPTIONS + ",keep_free=20%"
        for node in self.fleet.nodes:
            node.environment["WATCHDOG_USEC"] = "120000000"
            node.environment[DELEGATE] = "1"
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

    def key_of(self, service: str) -> str:
        """Its directory on a member."""
        return f"buffered-{service}" if self.args.buffered else f"{VOLUME}/{service}"

    def start_job(self, name: str, node: Node) -> Job:
        source = node.path(name if node in self.fleet.clients else self.key_of(name))
        self.jobs.append(Job(self.top, name, node, source))
        return self.jobs[-1]

    def start_jobs(self) -> None:
        for i, name in enumerate(self.args.services):
            path = self.bystander.path(self.key_of(name))
            os.mkdir(path)
            os.chown(path, NOBODY, NOBODY)
            if self.args.buffered:
                self.fleet.ctl("volume", "create", self.key_of(name), "--buffered")
            self.start_job(name, self.hosts[i % len(self.hosts)])
        self.wait_stored(self.next_numbers())
        locks = self.fleet.ctl("locks")
        for name in set(self.args.services) - {"php", "git"}:
            assert f"/{self.key_of(name)}/" in locks, f"{name} holds no lock"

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

    # ---- Neighbours -------------------------------------------------------------------------

    def directory_of(self, kind: str, node: Node) -> str:
        if kind == "ephemeral":
            return str(node.path(EPHEMERAL_VOLUME))
        return str(node.path(("" if node in self.fleet.clients else f"{VOLUME}/") + f"neighbour-{kind}"))

    def prepare_neighbours(self) -> None:
        for kind in self.args.neighbours:
            path = self.directory_of(kind, self.bystander)
            if kind == "ephemeral":
                self.fleet.ctl("volume", "create", EPHEMERAL_VOLUME)
                os.setxattr(path, "user.raftfs.lease", b"")
            else:
                os.mkdir(path)
            os.chown(path, NOBODY, NOBODY)

    @contextlib.contextmanager
    def with_neighbours(self, host: Node) -> Iterator[None]:
        """They start anew, so that the near instances are the active ones. A client has only one volume."""
        kinds = [kind for kind in self.args.neighbours if kind != "ephemeral" or host in self.fleet.nodes]
        far = next(node for node in self.fleet.nodes if node not in (host, self.bystander))
        for role, node in ("near", host), ("far", far):
            for neighbour in self.neighbours:
                neighbour.wait_steps(1)
            self.neighbours += [Neighbour(self.top, kind, role, node, self.directory_of(kind, node))
                                for kind in kinds]
        yield
        while self.neighbours:
            kill_session(self.neighbours.pop().process)
        wait("the release of the neighbours' locks", lambda: "/neighbour-" not in self.fleet.ctl("locks"))
        for kind in kinds:
            services_neighbours.check(kind, self.directory_of(kind, far))

    def wait_takeovers(self) -> None:
        """While their node is silent. The first of the two steps may have been under way."""
        for neighbour, steps in [(n, n.steps()) for n in self.neighbours if n.role == "far"]:
            neighbour.wait_steps(steps + 2)

    # ---- Events -----------------------------------------------------------------------------

    @contextlib.contextmanager
    def event(self, what: str, leader: Node, host: Node | None = None) -> Iterator[None]:
        """With a host, the neighbours run there."""
        self.say(what)
        run(CTL, "-m", leader.mount, "lead", leader.name)
        with self.with_neighbours(host) if host else contextlib.nullcontext():
            yield
            self.wait_progress()
        self.wait_healthy()

    def replace_daemon(self, node: Node, program: str, member_options: str = "") -> str:
        """In place, with its first options and those. Returns the new version."""
        conf_file, options = self.conf_files[node]
        install(node.program, program)
        status = conf_file.reread(f"-o {options}{member_options if node in self.fleet.nodes else ''}")
        run(CTL, "-m", node.mount, "wait")
        self.wait_progress()
        return str(status["version"])

    def upgrade_and_go_back(self) -> None:
        level, version = LEVELS[PREVIOUS], VERSIONS[PREVIOUS]
        hold = f",max_level={level}" if level < LEVEL_HIGHEST else ""
        with self.event(f"the upgrade that keeps level {level}", self.bystander):
            for node, program in self.new_programs.items():
                assert not self.replace_daemon(node, program, hold).startswith(version)
        self.wait_stored(self.next_numbers())
        with self.event(f"the way back to {version}", self.bystander):
            for node in self.nodes:
                assert self.replace_daemon(node, f"{self.top}/bin/released").startswith(version)
        self.wait_stored(self.next_numbers())

    def upgrade(self) -> None:
        with self.event("the upgrade", self.bystander):
            for node, program in self.new_programs.items():
                install(node.program, program)
                restart(node)
                run(CTL, "-m", node.mount, "wait")
                self.wait_progress()
            self.bystander.wait_level()

    def round(self, number: int) -> None:
        host, bystander = self.hosts[number % len(self.hosts)], self.bystander
        leader = bystander if number % 2 or host in self.fleet.clients else host
        self.say(f"round {number}: {host.name}, with the leader {leader.name}")
        with self.event("restarts in place", leader, host):
            for node in self.nodes:
                restart(node)
                run(CTL, "-m", node.mount, "wait")
        for gap_s in 1, 30:
            with self.event(f"a planned stop of {gap_s} s", leader, host):
                host.stop()
                time.sleep(gap_s)
                if gap_s > 1:
                    self.wait_takeovers()
                resume(host)
        with self.event("the death of a leader", bystander, host):
            bystander.kill()
            self.wait_progress()
            bystander.restart()
        with self.event(f"no quorum for {self.args.outage} s", leader, host):
            other = self.fleet.others(host)[0]
            bystander.kill()
            self.fleet.cut(other)
            time.sleep(self.args.outage)
            self.fleet.mend(other)
            bystander.restart()
        with self.event(f"a partition of {self.args.outage} s", leader, host):
            self.fleet.cut(host)
            time.sleep(self.args.outage)
            self.wait_takeovers()
            self.fleet.mend(host)

    def move(self, jobs: list[Job], node: Node) -> list[Job]:
        """Kills them, and starts them there."""
        for job in jobs:
            self.jobs.remove(job)
            job.kill()
        wait("the release of their locks", lambda: not any(
            f"/{self.key_of(job.name)}/" in self.fleet.ctl("locks") for job in jobs))
        started = [self.start_job(job.name, node) for job in jobs]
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
        self.prepare_neighbours()
        if self.args.upgrade:
            self.upgrade_and_go_back()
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
        for neighbour in self.neighbours:
            lines = neighbour.log.read_text(errors="replace").splitlines()
            print(f"---- {neighbour}:", *[line for line in lines if line != "active"][-10:], sep="\n")
        print(self.fleet.describe(), flush=True)

    def close(self, has_passed: bool) -> None:
        """A service cannot exit while it waits for its mount."""
        with contextlib.ExitStack() as stack:  # in reverse order, and also after an error
            stack.callback(self.fleet.close)
            stack.callback(self.end_nodes)
            for job in self.jobs:
                stack.callback(job.kill)
            for neighbour in self.neighbours:
                stack.callback(kill_session, neighbour.process)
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
    parser.add_argument("--neighbours", nargs="*", choices=services_neighbours.KINDS,
                        default=list(services_neighbours.KINDS), help="default: all")
    parser.add_argument("--outage", type=int, default=20, metavar="SECONDS", help="default: %(default)s")
    parser.add_argument("--rounds", type=int, default=10, help="default: %(default)s")
    parser.add_argument("--on", choices=["member", "client", "several"], default="member",
                        help="where they run; several: on two members and a client, which take turns")
    parser.add_argument("--upgrade", action="store_true",
                        help="start on the previous release: upgrade, go back, and upgrade")
    parser.add_argument("--unprivileged", action="store_true", help="run the daemons as the services' user")
    parser.add_argument("--buffered", action="store_true", help="give each service a buffered volume")
    args = parser.parse_args()
    if args.buffered and args.on != "member":
        parser.error("--buffered needs --on member: nothing else buffers")
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        parser.error("mounting needs root and /dev/fuse")
    if args.rounds < 0 or args.outage < 0:
        parser.error("--rounds and --outage must not be negative")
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
