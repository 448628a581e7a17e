# SPDX-License-Identifier: MIT
"""nemesis.py - kills, pauses or partitions nodes while a workload runs, and brings them back."""
import random
import signal
import time
from typing import NamedTuple

from cluster import Cluster, Node

ACTIONS = ["kill", "kill", "pause"]  # "partition" needs nodes in network namespaces
KILLS = "kill", "linger"  # the latter with -o linger: the next daemon must take the mount over


class Fault(NamedTuple):
    action: str
    victims: str
    after_s: float
    for_s: float

    @staticmethod
    def draw(rng: random.Random, lingers: bool) -> "Fault":
        """The longest outlasts an election, `timeout` and `lock_lease`."""
        return Fault("linger" if lingers else rng.choice(ACTIONS),
                     rng.choice(("leader", "leader", "follower", "follower", "two", "all")),
                     round(rng.uniform(0.1, 0.5), 2), rng.choice((0.05, 0.4, 0.4, 1.2, 4.5)))

    def inject(self, cluster: Cluster, rng: random.Random) -> None:
        leader = cluster.leader()
        nodes = rng.sample(cluster.nodes, len(cluster.nodes))
        victims = {"leader": [leader], "follower": [n for n in nodes if n is not leader][:1],
                   "two": nodes[:2], "all": nodes}[self.victims]
        self.hit(cluster, victims)
        cluster.wait_whole()

    def hit(self, cluster: Cluster, victims: list[Node]) -> None:
        time.sleep(self.after_s)
        for node in victims:
            if self.action in KILLS:
                node.kill()
            elif self.action == "partition":
                cluster.cut(node)
            else:  # not Node.pause(): a thread that waits for a page stops only after the pause
                node.process.send_signal(signal.SIGSTOP)
        time.sleep(self.for_s)
        for node in victims:
            if self.action in KILLS:
                node.respawn()
            elif self.action == "partition":
                cluster.mend(node)
            else:
                node.resume()
        for node in victims:
            node.hear("serves")
            if self.action == "linger":
                node.hear("took over the lingering mount")
