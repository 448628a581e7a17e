# SPDX-License-Identifier: MIT
"""real_consul.py - Consul servers and raftfs-http side by side, for tools outside CI.

Everything listens on loopback, and neither checks for updates nor sends telemetry.
"""
import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile

from cluster import PATIENCE_S, RAFTFS, Cluster, free_port
from web import HTTP, Client, Server, until

NOBODY = 65534
CONDA = "micromamba create -y -p /tmp/{0} -c conda-forge {0}; PATH=$PATH:/tmp/{0}/bin"


def require(*programs):
    """Exits with instructions if anything is missing."""
    sources = {"patroni": "apt install patroni postgresql", "strace": "apt install strace",
               "tofu": CONDA.format("opentofu")}
    for program in programs:
        if not shutil.which(program):
            sys.exit(f"{program} is not in PATH. To get it:\n  {sources.get(program, CONDA.format(program))}")
    if os.geteuid() != 0 or not os.access(HTTP, os.X_OK):
        sys.exit(f"run this as root, with RAFTFS set to a daemon built with raftfs-http (now {RAFTFS})")


def environment(**more):
    """Without the caller's proxies, or its settings for another Consul."""
    return {"PATH": os.environ["PATH"], "CHECKPOINT_DISABLE": "1", **more}


@contextlib.contextmanager
def running(argv, log, **more):
    with open(log, "w") as out:
        process = subprocess.Popen(argv, stdout=out, stderr=out, env=environment(**more),
                                   cwd=os.path.dirname(log))
    try:
        yield process
    finally:
        process.kill()
        process.wait(PATIENCE_S)


@contextlib.contextmanager
def consul_cluster(count):
    """A Client for each server, with its `process`; the leader's is the first."""
    with tempfile.TemporaryDirectory(prefix="raftfs-consul-") as top, contextlib.ExitStack() as stack:
        all_ports = [{name: free_port() for name in ("http", "server", "serf_lan")} for _ in range(count)]
        clients = {}
        for i, ports in enumerate(all_ports):
            with open(f"{top}/{i}.json", "w") as f:
                json.dump({"node_name": f"consul{i}", "data_dir": f"{top}/{i}", "server": True,
                           "bootstrap_expect": count, "bind_addr": "127.0.0.1", "client_addr": "127.0.0.1",
                           "ports": {**ports, "dns": -1, "serf_wan": -1},
                           "retry_join": [f"127.0.0.1:{all_ports[0]['serf_lan']}"], "retry_interval": "1s",
                           "disable_update_check": True, "disable_anonymous_signature": True,
                           "performance": {"raft_multiplier": 1},
                           "limits": {"http_max_conns_per_client": 10000}}, f)
            client = clients[f"127.0.0.1:{ports['server']}"] = Client(ports["http"])
            client.process = stack.enter_context(
                running(["consul", "agent", "-config-file", f"{top}/{i}.json"], f"{top}/{i}.log"))

        def serve():
            with contextlib.suppress(ConnectionError):
                return all(client.get("absent?consistent").status == 404 for client in clients.values())

        until("a Consul leader", serve)
        leader = clients.pop(client.ask("/v1/status/leader").json)
        yield [leader, *clients.values()]


@contextlib.contextmanager
def raftfs_cluster(count):
    """A raftfs-http for each node, as an ordinary user, with its `node`; the leader's is the first."""
    with tempfile.TemporaryDirectory(prefix="raftfs-consul-") as top, contextlib.ExitStack() as stack:
        cluster = stack.enter_context(contextlib.closing(Cluster(top)))
        cluster.start(count)
        leader, servers = cluster.leader(), []
        os.chmod(top, 0o755)
        os.chown(leader.mount, NOBODY, NOBODY)
        program = shutil.copy(HTTP, top)
        for node in leader, *cluster.others(leader):
            node.wait_level()
            servers.append(Server(top, node.mount, program=program, user=NOBODY, group=NOBODY,
                                  extra_groups=[]))
            servers[-1].node = node
            servers[-1].start()
            stack.callback(servers[-1].stop)
        yield servers
