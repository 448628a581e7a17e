#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The soak: a mixed workload on three nodes with -o snapshot=50, under one fault after another.

Nodes are killed, paused, partitioned, wiped, stopped and restarted in place. soak_worker.py has the
workload, and checks each result. After each fault every worker must make progress. From time to time,
and at the end, every node must be healthy and pass `raftfsctl verify --deep`. No node may exit by
itself, or find anything to repair.

The seed gives the faults and each worker's operations, but not their timing. Needs root, /dev/fuse and
network namespaces. RAFTFS names the daemon.
"""
import argparse
import collections
import contextlib
import multiprocessing
import os
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import time
import traceback
from multiprocessing.connection import Connection

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

from cluster import PATIENCE_S, RAFTFS, Cluster, Node, until_done  # noqa: E402
from corruption import scrub  # noqa: E402
from restarts import try_restart  # noqa: E402
from soak_worker import LAYOUT, Worker, balances  # noqa: E402
from transactions import commit  # noqa: E402
from waiting import eventually  # noqa: E402
from watchdog import abort_mounts, watchdog  # noqa: E402

OPTIONS = ["-o", "snapshot=50,timeout=2,lock_lease=3"]
WORKERS = 6
FAULTS = ["kill", "kill two", "kill all", "pause", "partition", "wipe", "stop", "restart in place"]
OUTAGES_S = [0.05, 0.4, 1.2, 4.5]  # the longest outlasts `timeout`, `lock_lease` and the leader's log
ROUNDS_PER_CHECK = 3  # a round has each fault once


def serve(worker: Worker, pause_s: float, pipe: Connection) -> None:
    """In the worker's process. Replies to each message after its next success; "end" ends it."""
    os.setsid()  # another worker's lost lock must not concern this one
    try:
        while True:
            asked = pipe.poll(worker.rng.uniform(0, 2 * pause_s))
            if not worker.step():
                time.sleep(pause_s)
            elif asked and pipe.recv() == "end":
                break
            elif asked:
                pipe.send(None)
        for node in worker.nodes:
            until_done(lambda: worker.check_own(node))
        pipe.send(worker.counts)
    except Exception:
        pipe.send(f"{worker.name} on {worker.home.name}: {traceback.format_exc()}")


class Soak:
    def __init__(self, top: str, seed: int) -> None:
        self.cluster = Cluster(top)
        self.seed = seed
        self.rng = random.Random(seed)
        self.workers: list[tuple[multiprocessing.Process, Connection]] = []
        self.counts: collections.Counter[str] = collections.Counter()
        self.history: collections.deque[str] = collections.deque(maxlen=10)

    def start(self, pause_s: float) -> None:
        self.cluster.add_namespaces(3)
        for node in self.cluster.nodes:
            node.never_said += ["(?<!no )corrupt", "differs from", "rolled back"]
        self.cluster.start_all(OPTIONS)
        for node in self.cluster.nodes:
            node.wait_level()
        first = self.cluster.nodes[0]
        until_done(lambda: os.path.exists(first.path("own")) or commit(first.mount, *LAYOUT))
        for number in range(WORKERS):
            ours, theirs = multiprocessing.Pipe()
            worker = Worker(self.cluster.nodes, number, self.seed)
            process = multiprocessing.Process(target=serve, args=(worker, pause_s, theirs))
            process.start()
            self.workers.append((process, ours))

    def ask_workers(self, message: str) -> None:
        for _, pipe in self.workers:
            with contextlib.suppress(BrokenPipeError):  # it has failed, and its reply says why
                pipe.send(message)
        for number, (_, pipe) in enumerate(self.workers):
            assert pipe.poll(PATIENCE_S), f"worker {number} makes no progress"
            reply = pipe.recv()
            assert not isinstance(reply, str), reply
            self.counts.update(reply)

    def inject(self, fault: str) -> None:
        nodes = self.rng.sample(self.cluster.nodes, 3)
        if self.rng.random() < 0.4:
            leader = self.cluster.leader()
            nodes.sort(key=lambda n: n is not leader)
        victims = nodes[:{"kill two": 2, "kill all": 3}.get(fault, 1)]
        outage_s = self.rng.choice(OUTAGES_S)
        self.history.append(f"{time.strftime('%T')} {fault}: {[n.name for n in victims]}, {outage_s} s")
        self.counts["faults"] += 1
        if fault == "pause":  # not Node.pause(): a thread that waits for a page stops only afterwards
            nodes[0].process.send_signal(signal.SIGSTOP)
            time.sleep(outage_s)
            nodes[0].resume()
        elif fault == "partition":
            self.cluster.cut(nodes[0])
            time.sleep(outage_s)
            self.cluster.mend(nodes[0])
        elif fault == "restart in place":
            done = try_restart(nodes[0].mount)
            assert done.returncode == 0, done
        else:
            self.take_down(fault, victims, outage_s, nodes[-1])

    @staticmethod
    def take_down(fault: str, victims: list[Node], outage_s: float, other: Node) -> None:
        for node in victims:
            node.stop() if fault == "stop" else node.kill()
        time.sleep(outage_s)
        for node in victims:
            if fault == "wipe":
                shutil.rmtree(node.data)
                node.start_argv = node.argv(other.address, OPTIONS)
            node.respawn()
        for node in victims:
            node.hear("serves")

    def settle(self) -> None:
        """A second wipe before the first node votes again would be the loss of a majority."""
        for node in self.cluster.nodes:
            assert node.process.poll() is None, f"{node.name} has exited"
            node.wait("three voters", lambda s: s["quorum"] == "yes 3/3" and s["state"] != "learner"
                      and [v.split()[1] for k, v in s.items() if k.startswith("member.")] == ["voter"] * 3)
        self.ask_workers("progress")

    def check_replicas(self) -> None:
        for node in self.cluster.nodes:
            node.wait("health", lambda s: s["health"] == "ok" or s["health"].startswith("degraded"))
            node.check_output()
        scrub(self.cluster.nodes[0])

    def check_files(self, node: Node) -> None:
        until_done(lambda: balances(node.mount))
        counter = int(until_done(lambda: node.read("counter")))
        assert self.counts["increments"] <= counter <= self.counts["increments begun"], (counter, self.counts)
        assert counter > 0 or not self.counts["lost locks"], "every lock was lost"
        places = until_done(lambda: os.listdir(node.path("places")))
        assert len(places) == 1 and until_done(lambda: node.read(f"places/{places[0]}/content")) == "kept"
        eventually("expiry", lambda: not until_done(lambda: os.listdir(node.path("expiring"))))

    def run(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        faults: list[str] = []
        while time.monotonic() < end:
            faults = faults or self.rng.sample(FAULTS, len(FAULTS))
            with watchdog(self.cluster, 4 * PATIENCE_S, "a fault"):
                time.sleep(self.rng.uniform(0.5, 3))
                self.inject(faults.pop())
                self.settle()
                if self.counts["faults"] % (ROUNDS_PER_CHECK * len(FAULTS)) == 0:
                    self.check_replicas()
                    print(f"{time.strftime('%T')} {self.counts['faults']} faults", flush=True)
        with watchdog(self.cluster, 4 * PATIENCE_S, "the last check"):
            self.ask_workers("end")
            for node in self.cluster.nodes:
                self.check_files(node)
            self.check_replicas()
            self.cluster.close()

    def discard(self) -> None:
        """Works in any state."""
        abort_mounts(self.cluster)
        for process, _ in self.workers:
            process.kill()
            process.join()
        for node in self.cluster.nodes:
            if node.process:
                node.process.kill()
                node.process.wait()
                node.process = None
        self.cluster.close()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60, help="how long (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6), help="default: random")
    parser.add_argument("--pause", type=float, default=0.25, metavar="SECONDS",
                        help="a worker's mean pause between operations (default: %(default)s)")
    args = parser.parse_args()
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        parser.error("mounting needs root and /dev/fuse")
    if not os.access(RAFTFS, os.X_OK):
        parser.error(f"{RAFTFS} is not executable; build it, or set RAFTFS to the daemon")
    if args.seconds <= 0 or args.pause < 0:
        parser.error("--seconds must be positive, and --pause not negative")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # unmount on the way out
    print(f"seed: {args.seed}", flush=True)
    top = tempfile.mkdtemp(prefix="raftfs-soak-")
    soak, keeps_data = Soak(top, args.seed), False
    try:
        soak.start(args.pause)
        soak.run(args.seconds)
    except (AssertionError, OSError):
        keeps_data = True
        with watchdog(soak.cluster, PATIENCE_S, "reading .status"):
            print(soak.cluster.describe(), "---- The last faults:", *soak.history, traceback.format_exc(),
                  f"FAILED: --seed {args.seed}; the data directories are in {top}", sep="\n", flush=True)
        return 1
    finally:
        soak.discard()
        if not keeps_data:
            shutil.rmtree(top)
    print(f"passed: {', '.join(f'{n} {what}' for what, n in sorted(soak.counts.items()))}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
