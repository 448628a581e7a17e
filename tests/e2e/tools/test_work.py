# SPDX-License-Identifier: MIT
"""What real programs cost in Raft commands and FUSE requests, which do not depend on the machine."""
import json
import pathlib
import subprocess
import sys

import pytest

from cluster import PATIENCE_S, RAFTFS

pytestmark = pytest.mark.long

BENCH = pathlib.Path(__file__).resolve().parents[2] / "bench"

# At a scale of 0.02: 16 files in 25 directories, 40 empty files, and 5 MiB. The most commands and
# requests; a slow machine may send the end of each rewrite as a command of its own.
MOST = {
    "untar": (230, 1100),
    "git add": (210, 3600),
    "git status": (4, 1100),
    "touch": (85, 300),
    "ls -l": (1, 700),
    "sed -i": (15, 170),
    "rm -rf": (150, 1600),
    "cp": (10, 30),
    "cat": (1, 20),
    "cp inside": (10, 35),
}


@pytest.mark.common_paths
def test_real_work_costs_no_more_commands_and_requests():
    out = subprocess.run([sys.executable, BENCH / "work.py", f"{RAFTFS} -o timeout=60", "--scale", "0.02",
                          "--rounds", "1", "--json"], stdout=subprocess.PIPE, check=True,
                         timeout=4 * PATIENCE_S).stdout
    figures = [json.loads(line) for line in out.splitlines()]
    assert {(f["work"], f["target"]) for f in figures} == {
        (work, target) for work in MOST for target in ("bindfs", "1 leader", "1 follower")}
    for f in figures:
        commands, requests = MOST[f["work"]]
        assert f["commands"] <= commands and f["requests"] <= requests, f
        assert f["mean_s"] > 0 and (f["requests"] > 0) == (f["target"] != "bindfs"), f
