#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""failover.py - programs that elect a leader or lock a state, through faults of raftfs.

Each keeps its lock through an election; Vault, Patroni and `consul lock` also through a restart of their
node, and the first two of its server with it. Then its server and node are killed, and then the next
holder's node is partitioned. There must never be two holders, and no acknowledged write may be lost.

`tests/run.sh release consul` runs it. It needs root, RAFTFS (a build's daemon), `consul`, `vault` and
`tofu` in PATH, and Debian's patroni and postgresql. It runs in a network namespace without a route
to anything else.
"""
import argparse
import contextlib
import pathlib
import shutil
import sys
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/support"))

import with_lock  # noqa: E402
import with_patroni  # noqa: E402
import with_tofu  # noqa: E402
import with_vault  # noqa: E402
from machines import Machines  # noqa: E402
from network import isolate  # noqa: E402
from real_consul import NOBODY, require  # noqa: E402

PROGRAMS = {"consul": with_lock.run, "vault": with_vault.run, "tofu": with_tofu.run,
            "patroni": with_patroni.run}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="*", metavar="PROGRAM", help=f"of {', '.join(PROGRAMS)}")
    parser.add_argument("--root", action="store_true", help="run servers and programs as root, but Patroni")
    options = parser.parse_args()
    names = options.programs or list(PROGRAMS)
    if not set(names) <= set(PROGRAMS):
        parser.error(f"the programs are {', '.join(PROGRAMS)}")
    require(*names)
    isolate()
    for name in names:
        top = tempfile.mkdtemp(prefix=f"raftfs-{name}-")
        print(f"{name}: if it fails, the logs stay in {top}", flush=True)
        with contextlib.ExitStack() as stack:
            print(f"ok: {PROGRAMS[name](Machines(top, stack, 0 if options.root else NOBODY))}", flush=True)
        shutil.rmtree(top)


if __name__ == "__main__":
    main()
