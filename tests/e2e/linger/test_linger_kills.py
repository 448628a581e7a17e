# SPDX-License-Identifier: MIT
"""A sample of tests/faults/kills.py, which describes it."""
import subprocess
import sys

import pytest

from commands import SOURCE


@pytest.mark.long
@pytest.mark.rare_paths
@pytest.mark.parametrize("variant, kills", [("leader", 3), ("client+local+stop+nobody", 3)])
def test_programs_outlive_kills(variant, kills):
    argv = [sys.executable, f"{SOURCE}/tests/faults/kills.py", "--seed", "1", "--kills", str(kills), variant]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as run:
        try:
            output = run.communicate()[0]
        finally:
            run.terminate()  # it unmounts
    assert run.returncode == 0 and f"passed: {variant}: {kills} kills" in output, output
