# SPDX-License-Identifier: MIT
"""kills_under_unit.py NODE OTHER KILLS - the trial of tests/faults/kills.py, under a real systemd.

Each kill takes the whole cgroup of raftfs@NODE, as systemd-oomd does, and systemd starts the next
daemon. The mounts are /mnt/NODE and /mnt/OTHER. cases.sh runs this, beside copies of what it imports.
"""
import os
import random
import select
import subprocess
import sys
import time

from kills_trial import Trial

PATIENCE_S = 120


class Unit:
    """A Stage of kills_trial.py."""

    def __init__(self, node: str, other: str) -> None:
        self.unit, self.mount, self.is_local = f"raftfs@{node}", f"/mnt/{node}", False
        self.here, self.there = f"{self.mount}/jobs", f"/mnt/{other}/jobs"
        os.mkdir(self.here)

    def show(self, name: str) -> str:
        return subprocess.check_output(["systemctl", "show", "--value", "--property", name, self.unit],
                                       text=True).strip()

    def aim(self) -> None:
        self.pid = self.show("MainPID")

    def kill(self, rng: random.Random) -> None:
        with open(os.pidfd_open(int(self.pid))) as ends:
            subprocess.run(["systemctl", "kill", "--signal", "KILL", self.unit], check=True)
            assert select.select([ends], [], [], PATIENCE_S)[0], "the daemon does not exit"

    def revive(self) -> None:
        end = time.monotonic() + PATIENCE_S
        while self.show("MainPID") == self.pid or self.show("SubState") != "running":
            assert time.monotonic() < end, "no daemon comes"
            time.sleep(0.2)

    def abort(self) -> None:
        subprocess.run(["umount", "--force", "--lazy", "--no-canonicalize", self.mount])


if __name__ == "__main__":
    print(Trial(Unit(sys.argv[1], sys.argv[2]), 1, PATIENCE_S).run(int(sys.argv[3])))
