#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""
on_clients.py [run.py's options] - the model test on three rw clients of one volume.

Faults hit their three members, which are also partitioned; in the phase `lingering`, the clients are
killed instead. The phases with fencing, lapses and restarts are left out: they need the mounts to be members.
"""
import collections
import itertools
import os
import random
import sys
import tempfile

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
    def __init__(self, options: str, patience: float, rare_seed: int | None, level: int,
                 stretched: bool) -> None:
        self.rare_seed = rare_seed
        self.stretched = stretched
        self.local = "consistency=local" in options
        self.lingers = "linger=" in options
        self.patience = patience
        self.top = tempfile.mkdtemp(prefix="raftfs-model-")
        os.chmod(self.top, 0o755)
        self.pool = []
        self.numbers = itertools.count()
        self.counts = collections.Counter()
        fleet = Fleet(self.top)
        self.cluster = Mounts(fleet)
        own = [option for option in options.split(",")
               if option.startswith(("timeout=", "consistency=", "linger="))]
        try:
            fleet.add_namespaces(NODES)
            fleet.start_all(["-o", options])
            fleet.ctl("volume", "create", "model", "--symlinks", "any")
            for k in range(NODES):
                client = fleet.new_client(fleet.credential(f"client{k}", "model", "rw"), [fleet.nodes[k]])
                client.environment[RARE] = "" if rare_seed is None else str(rare_seed + k)
                client.start(options=["-o", ",".join(own)])
                client.wait_healthy()
        except BaseException:
            self.discard()
            raise


def inject(fault: Fault, mounts: Mounts, rng: random.Random) -> None:
    if fault.action == "linger":
        fault.hit(mounts, rng.sample(mounts.nodes, {"two": 2, "all": NODES}.get(fault.victims, 1)))
    else:
        inject_into_members(fault, mounts.fleet, rng)
    for client in mounts.nodes:
        client.wait_healthy()


if __name__ == "__main__":
    ACTIONS[:] = "kill", "pause", "partition"
    del run.PHASES["fencing"], run.PHASES["lapses"], run.PHASES["restarts"], run.PHASES["restarted-turns"]
    setattr(Fault, "inject", inject)
    setattr(run, "Rig", ClientRig)
    sys.exit(run.main())
