# SPDX-License-Identifier: MIT
"""A minute of tests/faults/soak.py, which describes it."""
import subprocess
import sys

import pytest

from commands import SOURCE

pytestmark = pytest.mark.long


@pytest.mark.rare_paths
@pytest.mark.repeats
@pytest.mark.parametrize("seconds", ["30", "60"])
def test_a_mixed_workload_survives_one_fault_after_another(seconds):
    argv = [sys.executable, f"{SOURCE}/tests/faults/soak.py", "--seed", "1", "--seconds", seconds]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as run:
        try:
            output = run.communicate()[0]
        finally:
            run.terminate()  # it unmounts
    assert run.returncode == 0 and "\npassed: " in output, output
