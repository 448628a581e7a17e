# SPDX-License-Identifier: MIT
"""machines.py - three nodes with a raftfs-http each, their faults, and programs that run beside them."""
import concurrent.futures
import contextlib
import functools
import os
import pathlib
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence

from cluster import Cluster, write_until_done
from real_consul import environment
from waiting import eventually
from web import HTTP, Server, until

FAULTS = "kill", "partition"
FAILOVER_S = 180  # twice a TTL of 15 s, one more after an outage, a lock delay of 15 s, and a busy machine

wait_for = functools.partial(eventually, patience_s=FAILOVER_S, pause_s=0.3)


def keep_holding(holds: Callable[[], bool], cause: str) -> None:
    end = time.monotonic() + 10
    while time.monotonic() < end:
        assert holds(), f"{cause} has cost the holder its lock"
        time.sleep(0.3)


class Machines:
    """All that runs on machine N uses only server N."""

    def __init__(self, top: str, stack: contextlib.ExitStack, user: int) -> None:
        self.top, self.stack, self.user = pathlib.Path(top), stack, user
        self.top.chmod(0o755)
        self.cluster = stack.enter_context(contextlib.closing(Cluster(top)))
        self.cluster.add_namespaces(3)
        self.cluster.start_all()
        os.chown(self.cluster.leader().mount, user, user)
        self.servers = []
        program = shutil.copy(HTTP, top)
        for node in self.cluster.nodes:
            node.wait_level()
            self.servers.append(Server(top, node.mount, program=program, user=user, group=user,
                                       extra_groups=[]))
            self.servers[-1].start()
            stack.callback(self.servers[-1].stop)

    def address(self, machine: int) -> str:
        return f"127.0.0.1:{self.servers[machine].port}"

    def directory(self, name: str, user: int | None = None) -> pathlib.Path:
        path = self.top / name
        path.mkdir()
        os.chown(path, *[self.user if user is None else user] * 2)
        return path

    def start(self, argv: Sequence[str], home: pathlib.Path, **variables: str) -> "subprocess.Popen[bytes]":
        """As the owner of its home, to whose file `log` it writes."""
        user = home.stat().st_uid
        with open(home / "log", "a") as log:
            process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=home,
                                       env=environment(HOME=str(home), **variables), user=user, group=user,
                                       extra_groups=[], start_new_session=True)
        self.stack.callback(kill_group, process)
        return process

    @contextlib.contextmanager
    def fault(self, kind: str, machine: int) -> Iterator[None]:
        """Its node is the Raft leader when it fails."""
        node, server = self.cluster.nodes[machine], self.servers[machine]
        write_until_done(node, ".leader", node.name)
        began = time.monotonic()
        if kind == "kill":
            server.process.kill()
            server.process.wait()
            node.kill()
        else:
            self.cluster.cut(node)
        try:
            yield
            print(f"  {kind} of machine {machine}: ok after {time.monotonic() - began:.0f} s", flush=True)
        finally:
            if kind == "kill":
                node.restart()
                server.start()
            else:
                self.cluster.mend(node)
        self.cluster.wait_whole()
        until("reads", lambda: server.get("absent").status == 404)

    def survive_restart(self, machine: int, with_server: bool, holds: Callable[[], bool]) -> None:
        """As `systemctl restart` of the node's unit, or of both units: SIGTERM, and a new process."""
        node, server = self.cluster.nodes[machine], self.servers[machine]
        write_until_done(node, ".leader", node.name)
        if with_server:
            server.stop()
        node.stop()
        node.restart()
        if with_server:
            server.start()
        self.cluster.wait_whole()
        keep_holding(holds, "a restart")
        print(f"  restart of node {machine}{' and its server' * with_server}: ok", flush=True)

    def survive_election(self, holds: Callable[[], bool]) -> None:
        """The holder is not on machine 2, and keeps its lock when that fails."""
        with self.fault("kill", 2):
            keep_holding(holds, "an election")


def kill_group(process: "subprocess.Popen[bytes]") -> None:
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@contextlib.contextmanager
def writing(is_holder: Callable[[int], bool], write: Callable[[int, int], bool]) -> Iterator[list[int]]:
    """Writes numbers through machine 0 or 1, and lists those acknowledged. Fails at two holders."""
    acknowledged: list[int] = []
    stop = threading.Event()

    def watch() -> None:
        """In its own thread, since a write to a holder that is cut off waits until that steps down."""
        while not stop.wait(0.3):
            # The first is asked again, since it may have handed over between the two questions.
            assert not all(map(is_holder, (0, 1, 0))), "two holders"

    def work() -> None:
        number = 0
        while not stop.wait(0.3):
            holders = [machine for machine in (0, 1) if is_holder(machine)]
            number += 1
            if holders and write(holders[-1], number):
                acknowledged.append(number)

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        workers = pool.submit(watch), pool.submit(work)
        try:
            yield acknowledged
        finally:
            stop.set()
            for worker in workers:
                worker.result()


def fail_over(machines: Machines, is_holder: Callable[[int], bool], write: Callable[[int, int], bool],
              is_standby: Callable[[int], bool]) -> list[int]:
    """Takes a pair on machines 0 and 1 through each fault. Returns the acknowledged writes."""
    def settle() -> int:
        holder: int = wait_for("a holder with a standby", lambda: [
            machine for machine in (0, 1) if is_holder(machine) and is_standby(1 - machine)])[0]
        wait_for_writes()
        return holder

    def wait_for_writes() -> None:
        count = len(acknowledged)
        wait_for("writes", lambda: len(acknowledged) > count + 3)

    with writing(is_holder, write) as acknowledged:
        holder = settle()
        machines.survive_election(lambda: is_holder(holder))
        for with_server in False, True:
            machines.survive_restart(holder, with_server, lambda: is_holder(holder))
            wait_for_writes()
        for kind in FAULTS:
            with machines.fault(kind, holder):
                wait_for("a failover", lambda: is_holder(1 - holder))
                wait_for_writes()
            holder = settle()
    return acknowledged
