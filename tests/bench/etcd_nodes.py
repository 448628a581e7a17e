# SPDX-License-Identifier: MIT
"""etcd_nodes.py - three nodes of etcd 3.5 on loopback, as three_nodes.py has them of raftfs.

$RAFTFS_ETCD is the directory for etcd35.sh (build/etcd).
"""
import json
import os
import pathlib
import subprocess

from three_nodes import NODES, PROXY

from cluster import free_port
from links import start_proxy

HERE = pathlib.Path(__file__).resolve().parent


class EtcdNodes:
    """
    Peers always use TLS, as raftfs's do with their key; `tls` and `ports` are for clients. `leader` and
    `follower` are raftfs-bench's targets, without TLS.
    """

    def __init__(self, top: pathlib.Path, round_trip_ms: float = 0, tls: bool = False) -> None:
        unpacked = os.environ.get("RAFTFS_ETCD", HERE.parents[1] / "build/etcd")
        programs = subprocess.check_output([HERE / "etcd35.sh", unpacked], text=True).rstrip("\n")
        self.ports = [free_port() for _ in range(NODES)]
        listening = [free_port() for _ in range(NODES)]
        advertised = [free_port() for _ in range(NODES)] if round_trip_ms else listening
        links = [f"{port}:{target}" for port, target in zip(advertised, listening)]
        self.proxies = [start_proxy(PROXY, round_trip_ms, *links)] if round_trip_ms else []
        peers = [f"https://127.0.0.1:{port}" for port in advertised]
        urls = [f"{'https' if tls else 'http'}://127.0.0.1:{port}" for port in self.ports]
        self.nodes = [subprocess.Popen(
            [f"{programs}/etcd", "--name", f"e{k}", "--data-dir", top / f"etcd{k}", *["--auto-tls"] * tls,
             "--initial-cluster", ",".join(f"e{i}={peer}" for i, peer in enumerate(peers)),
             "--listen-peer-urls", f"https://127.0.0.1:{listening[k]}", "--peer-auto-tls",
             "--initial-advertise-peer-urls", peers[k],
             "--listen-client-urls", urls[k], "--advertise-client-urls", urls[k], "--log-level", "error"],
            stderr=subprocess.DEVNULL) for k in range(NODES)]
        # The nodes sign their own certificates.
        ctl = [f"{programs}/etcdctl", *["--insecure-transport=false", "--insecure-skip-tls-verify"] * tls,
               "--endpoints", ",".join(urls), "--command-timeout=60s", "--dial-timeout=60s", "endpoint"]
        try:
            subprocess.run([*ctl, "health"], check=True, capture_output=True)
            roles = {node["Status"]["leader"] == node["Status"]["header"]["member_id"]: node["Endpoint"]
                     for node in json.loads(subprocess.check_output([*ctl, "status", "-w", "json"]))}
            self.leader, self.follower = (f"etcd:{roles[leads].split('//')[1]}" for leads in (True, False))
            self.leader_pid = self.nodes[urls.index(roles[True])].pid
        except BaseException:
            self.close()
            raise

    def pids(self) -> list[int]:
        return [node.pid for node in self.nodes]

    def close(self) -> None:
        for process in *self.nodes, *self.proxies:
            process.kill()
            process.communicate()
