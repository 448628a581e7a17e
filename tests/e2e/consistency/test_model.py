# SPDX-License-Identifier: MIT
"""Fixed seeds of the model test in tests/model, which describes it."""
import pathlib
import subprocess
import sys

import pytest

RUN = pathlib.Path(__file__).resolve().parents[2] / "model/run.py"


@pytest.mark.parametrize("phase, consistency, first, count", [
    ("turns", "linearizable", 1, 10),
    ("turns", "local", 101, 4),
    ("concurrent", "linearizable", 16, 16),
    ("concurrent", "local", 104, 6),
    ("faults", "linearizable", 8, 6),
    ("faults", "linearizable", 15, 1),  # transactions
    ("fencing", "linearizable", 1, 3),
    ("watchers", "linearizable", 1, 3),
    ("watchers", "local", 101, 2),
])
@pytest.mark.rare_paths
def test_the_mounts_keep_the_contract(phase, consistency, first, count):
    argv = [sys.executable, RUN, "--phase", phase, "--seed", str(first), "--count", str(count)]
    with subprocess.Popen(argv + ["--local"] * (consistency == "local"), stdout=subprocess.PIPE,
                          text=True) as run:
        try:
            output = run.communicate()[0]
        finally:
            run.terminate()  # it unmounts
    assert run.returncode == 0, output
    assert f"{phase}: {count} seeds" in output
