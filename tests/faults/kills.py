#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""kills.py - kills a daemon with -o linger under appenders, readers, lock holders, watchers and SQLite.

No acknowledged write may be lost or applied twice, no reader may get a mixed or stale value, no lock
may have two writers, and every program must go on, also in a container with a bind mount.

A *variant* is the daemon's place among three members, and any modifiers, joined by "+":

  leader, follower, client   the place
  local                      with -o consistency=local
  stop                       with -o stop=linger, and SIGTERM for every other kill
  nobody                     all of it as that user, and so without the container

The seed fixes each process's choices, but not their interleaving. Needs root and /dev/fuse. RAFTFS
names the daemon.
"""
import argparse
import os
import pathlib
import random
import signal
import stat
import sys
import tempfile
import traceback

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

import slices  # noqa: E402
from clients import Fleet  # noqa: E402
from cluster import PATIENCE_S, run  # noqa: E402
from kills_trial import LIBC, Trial, check, unshare_mounts  # noqa: E402
from lingering import LINGER, take_over  # noqa: E402
from watchdog import FUSECTL, abort_mounts  # noqa: E402

PLACES = {"leader", "follower", "client"}
MODIFIERS = {"local", "stop", "nobody"}
VARIANTS = ["leader", "follower", "client", "leader+local", "follower+local", "client+local", "leader+stop",
            "client+local+stop", "follower+nobody", "client+stop+nobody"]
NOBODY = 65534
PR_SET_DUMPABLE = 4


class Nodes:
    """A Stage of kills_trial.py."""

    def __init__(self, fleet: Fleet, variant: set[str]) -> None:
        self.fleet, self.variant, self.is_local = fleet, variant, "local" in variant
        patient = ["-o", f"timeout={PATIENCE_S}"]
        lingers = [*patient, "-o", LINGER + ",consistency=local" * self.is_local
                   + ",stop=linger" * ("stop" in variant)]
        first, self.other, self.victim = (fleet.add() for _ in range(3))
        first.start(options=patient)
        self.other.start(first.address, patient)
        self.victim.start(first.address, patient if "client" in variant else lingers)
        fleet.wait_whole()
        first.wait_level()
        key = fleet.volume("jobs", "rw")
        self.here, self.there = self.victim.path("jobs"), self.other.path("jobs")
        if "client" in variant:
            self.victim = fleet.client(key, options=lingers)
            self.here = self.victim.mount
        self.victim.wait("the volume", lambda _: os.path.isdir(self.here))

    def aim(self) -> None:
        if "client" in self.variant:
            return
        self.fleet.wait_whole()
        if (self.fleet.leader() is self.victim) != ("leader" in self.variant):
            self.fleet.ctl("lead", self.victim.name if "leader" in self.variant else self.other.name)

    def kill(self, rng: random.Random) -> None:
        if "stop" in self.variant and rng.random() < 0.5:
            self.victim.stop()
        else:
            self.victim.kill()

    def revive(self) -> None:
        take_over(self.victim)

    def abort(self) -> None:
        self.fleet.nodes += self.fleet.clients
        self.fleet.clients = []
        print(*abort_mounts(self.fleet), sep="\n")
        for node in self.fleet.nodes:
            print(f"---- {node.name}:", *node.lines[-30:], sep="\n")
            if node.process:  # a stop could wait for a quorum
                node.process.kill()
                node.process.wait()
                node.process = None


def let_users_mount() -> None:
    """On a machine as distributions set it up: every user may open /dev/fuse, and fusectl is mounted."""
    unshare_mounts()
    run("umount", "--all", "--lazy", "--no-canonicalize", "--types", "fuse.raftfs", check=False)  # others'
    if not os.path.ismount(FUSECTL):
        run("mount", "-t", "fusectl", "fusectl", FUSECTL)
    run("mount", "-t", "tmpfs", "tmpfs", "/dev/shm")
    os.mknod("/dev/shm/fuse", stat.S_IFCHR, os.stat("/dev/fuse").st_rdev)
    os.chmod("/dev/shm/fuse", 0o666)
    run("mount", "--bind", "/dev/shm/fuse", "/dev/fuse")


def become_nobody() -> None:
    let_users_mount()
    os.chdir("/")
    os.setgroups([])
    os.setgid(NOBODY)
    os.setuid(NOBODY)
    check(LIBC.prctl(PR_SET_DUMPABLE, 1))  # as after an exec


def run_variant(name: str, top: str, seed: int, kills: int) -> None:
    variant = set(name.split("+"))
    if "nobody" in variant:
        os.chown(top, NOBODY, NOBODY)
        become_nobody()
    fleet = Fleet(top)
    try:
        summary = Trial(Nodes(fleet, variant), seed, 2 * PATIENCE_S).run(kills)
        fleet.wait_equal()
    finally:
        fleet.close()
    print(f"passed: {name}: {summary}")


def passes(name: str, seed: int, kills: int) -> bool:
    """In a child, which may give up its privileges."""
    with tempfile.TemporaryDirectory(prefix="raftfs-kills-") as top:
        if (child := os.fork()) == 0:
            try:
                run_variant(name, top, seed, kills)
                os._exit(0)
            except BaseException:
                print(f"FAILED: {name} --seed {seed} --kills {kills}\n{traceback.format_exc()}")
            finally:
                os._exit(1)
        try:
            return os.waitpid(child, 0)[1] == 0
        except KeyboardInterrupt:
            os.kill(child, signal.SIGTERM)
            os.waitpid(child, 0)
            raise


def variant_name(name: str) -> str:
    words = set(name.split("+"))
    if len(words & PLACES) != 1 or words - PLACES - MODIFIERS:
        raise argparse.ArgumentTypeError(f"{name} is no variant: give one place, and any modifiers")
    return name


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("variants", nargs="*", type=variant_name, default=VARIANTS, metavar="VARIANT",
                        help=f"default: {' '.join(VARIANTS)}")
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6), help="default: random")
    parser.add_argument("--kills", type=int, default=50, help="for each variant (default: %(default)s)")
    parser.add_argument("--slice", **slices.OPTION)
    args = parser.parse_args()
    variants = [name for i, name in enumerate(args.variants) if args.slice.has(i)]
    if not variants:
        parser.error("there are more slices than variants")
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        parser.error("mounting needs root and /dev/fuse")
    if args.kills < 1:
        parser.error("--kills must be positive")
    sys.stdout = open(sys.stdout.fileno(), "w", buffering=1, closefd=False)  # children do not flush
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # unmount on the way out
    print(f"seed: {args.seed}")
    return int(not all([passes(name, args.seed, args.kills) for name in variants]))


if __name__ == "__main__":
    sys.exit(main())
