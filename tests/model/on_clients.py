#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""
on_clients.py [run.py's options] - the model test on three rw clients of one volume.

Faults hit their three members, which are also partitioned; in the phase `lingering`, the clients are
killed instead. The phases with fencing, lapses, buffering and restarts need members, and are left out.
"""
import random
import sys

import run  # first: it sets the import path
from clients import Fleet
from cluster import RARE, Cluster
from nemesis import ACTIONS, Fault
from rig import NODES, Rig

inject_into_members = Fault.inject


class Mounts(Cluster):
    """The clients, where the model expects members."""

    def __init__(self, fleet: Fleet) -> None:
        super().__init__(fleet.top)
        self.fleet = fleet
        self.nodes = fleet.clients

    def wait_equal(self) -> None:
        self.fleet.wait_equal()

    def close(self) -> None:
        self.fleet.close()


class ClientRig(Rig):
    def start(self, options: str) -> None:
        if self.volume_flags:
            sys.exit("--buffered and --cached have no effect on clients")
        fleet = Fleet(self.top)
        self.cluster = Mounts(fleet)
        own = [option for option in options.split(",")
               if option.startswith(("timeout=", "consistency=", "linger="))]
        fleet.add_namespaces(NODES)
        fleet.start_all(["-o", options])
        fleet.ctl("volume", "create", "model", "--symlinks", "any")
        for k in range(NODES):
            client = fleet.new_client(fleet.credential(f"client{k}", "model", "rw"), [fleet.nodes[k]])
            client.environment[RARE] = "" if self.rare_seed is None else str(self.rare_seed + k)
            client.start(options=["-o", ",".join(own)])
            client.wait_healthy()


def inject(fault: Fault, mounts: Mounts, rng: random.Random) -> None:
    if fault.action == "linger":
        fault.hit(mounts, rng.sample(mounts.nodes, {"two": 2, "all": NODES}.get(fault.victims, 1)))
    else:
        inject_into_members(fault, mounts.fleet, rng)
    for client in mounts.nodes:
        client.wait_healthy()


if __name__ == "__main__":
    ACTIONS[:] = "kill", "pause", "partition"
    for phase in "fencing", "lapses", "buffered", "restarts", "restarted-turns":
        del run.PHASES[phase]
    setattr(Fault, "inject", inject)
    setattr(run, "Rig", ClientRig)
    sys.exit(run.main())
