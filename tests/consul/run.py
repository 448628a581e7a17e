#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""run.py - Consul's own command and Traefik against raftfs-http, and a comparison with Consul.

`tests/run.sh release consul` runs it. It needs root, RAFTFS (a build's daemon), and `consul` and
`traefik` in PATH. The comparison knows the differences from Consul 1.7.3 that docs/reference/consul.md lists,
and fails at any other.
"""
import argparse
import pathlib
import random
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

import compare  # noqa: E402
import programs  # noqa: E402
from real_consul import consul_cluster, raftfs_cluster, require  # noqa: E402


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--requests", type=int, default=3000, help="random ones to compare")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    options = parser.parse_args()
    require("consul", "traefik")
    with raftfs_cluster(1) as (ours,):
        programs.consul_command(ours)
        print("ok: consul kv get, put, delete, export and import; consul watch", flush=True)
        programs.traefik(ours)
        print("ok: Traefik's Consul provider", flush=True)
        with consul_cluster(1) as (theirs,):
            print(f"comparing {options.requests} requests, --seed {options.seed}", flush=True)
            counts = compare.run(ours, theirs, random.Random(options.seed), options.requests)
    print("ok:", ", ".join(f"{count} {what}" for what, count in sorted(counts.items())))


if __name__ == "__main__":
    main()
