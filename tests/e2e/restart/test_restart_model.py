# SPDX-License-Identifier: MIT
"""Restarts in place under load: tests/model/restart_phase.py describes it."""
import subprocess
import sys

import pytest

from commands import SOURCE

pytestmark = pytest.mark.rare_paths


def check_restarts(restarts, *arguments):
    argv = [sys.executable, f"{SOURCE}/tests/model/run.py", *arguments]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as run:
        try:
            output = run.communicate()[0]
        finally:
            run.terminate()  # it unmounts
    assert run.returncode == 0 and f" {restarts} restarts" in output, output


@pytest.mark.long
def test_local_readers_get_whole_values_while_their_node_has_a_leader():
    check_restarts(20, "--phase", "restarts", "--seed", "1", "--count", "2", "--local",
                   "--workload", "values")


@pytest.mark.long
def test_no_program_in_turns_notices_restarts():
    check_restarts(20, "--phase", "restarted-turns", "--seed", "2", "--count", "2")


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("each", [5, 10])
def test_no_concurrent_workload_notices_restarts(each):
    check_restarts(8 * each, "--phase", "restarts", "--seed", "1", "--restarts", str(each))
