# SPDX-License-Identifier: MIT
"""
Three machines with the same options are started, killed, wiped and cut off at random, from before
their cluster exists. Then each is replaced by one with a new name, twice over. No operator's command
is given. There is never a second cluster, and no acknowledged write is lost.

The seed decides the steps; what they hit also depends on timing.
"""
import errno
import random
import re
import time

import pytest

from cluster import until_done, write_until_done
from same_options import join_list, swap_soon, wait_voters

OPTIONS = ["-bootstrap", "-o", "voters=3,timeout=0.5"]


def identity(node):
    try:
        with open(f"{node.data}/identity") as f:
            return dict(re.findall(r"(\w+) (.*)", f.read()))
    except FileNotFoundError:
        return {}


class Machines:
    def __init__(self, cluster, seed):
        cluster.add_namespaces(3)
        self.cluster = cluster
        self.random = random.Random(seed)
        self.nodes = list(cluster.nodes)
        self.join = join_list(self.nodes)
        self.cluster_ids = set()
        self.acknowledged = []
        self.writes = 0
        self.may_wipe = False

    def start(self, node):
        if not node.process:
            swap_soon(node)
            node.start(self.join, OPTIONS)

    def kill(self, node):
        if node.process:
            node.kill()

    def wipe(self, node):
        """One loss at a time, and not of the only copy of the first entry: more is a lost majority."""
        self.kill(node)
        self.check_one_cluster()
        replicated = any(identity(n).get("state") == "member" for n in self.nodes if n is not node)
        if self.may_wipe and (replicated or node is not self.nodes[0] or not self.cluster_ids):
            node.data += ".new"
            self.may_wipe = False

    def next_key(self):
        self.writes += 1
        return f"key{self.writes}"

    def write(self, node):
        key = self.next_key()
        try:
            if node.process:
                node.write(key, key)
                self.acknowledged.append(key)
        except OSError as e:
            assert e.errno in (errno.EROFS, errno.ETIMEDOUT), e

    def check_one_cluster(self):
        self.cluster_ids |= {identity(node).get("cluster", "0" * 16) for node in self.nodes} - {"0" * 16}
        assert len(self.cluster_ids) <= 1

    def disturb(self, steps, may_wipe):
        self.may_wipe = may_wipe
        weights = {self.start: 8, self.write: 4, self.kill: 1, self.wipe: 2,
                   self.cluster.cut: 1, self.cluster.mend: 3}
        for _ in range(steps):
            (step,) = self.random.choices(list(weights), list(weights.values()))
            node = self.random.choice(self.nodes)
            print(step.__name__, node.name)
            step(node)
            self.check_one_cluster()
            time.sleep(self.random.uniform(0, 0.4))  # the pace of the faults; nothing is awaited

    def heal(self):
        for node in self.nodes:
            self.cluster.mend(node)
            self.start(node)
        for node in self.nodes:
            node.wait("its own vote", lambda s: s["state"] != "learner")
            wait_voters(node, self.nodes)
        for node in self.nodes:
            key = self.next_key()
            write_until_done(node, key, key)
            self.acknowledged.append(key)
        self.check_one_cluster()
        reader = self.random.choice(self.nodes)
        for key in self.acknowledged:
            assert until_done(lambda key=key: reader.read(key)) == key

    def replace(self, k):
        old = self.nodes[k]
        self.kill(old)
        self.nodes[k] = self.cluster.add(address=old.address, netns=old.netns)
        self.nodes[k].outside = old.outside


@pytest.mark.long
@pytest.mark.parametrize("seed", [1, *(pytest.param(k, marks=pytest.mark.release) for k in range(2, 13))])
def test_one_cluster_outlives_all_its_machines(cluster, seed):
    machines = Machines(cluster, seed)
    for _ in range(2):
        machines.disturb(25, may_wipe=True)
        machines.heal()
    for _ in range(2):
        for k in machines.random.sample(range(3), 3):
            machines.replace(k)
            machines.disturb(5, may_wipe=False)
            machines.heal()
    assert len(machines.nodes[0].status()["standbys"].split()) == 6
