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
@pytest.mark.repeats
@pytest.mark.parametrize("seeds", [1, 2])
def test_local_readers_get_whole_values_while_their_node_has_a_leader(seeds):
    check_restarts(10 * seeds, "--phase", "restarts", "--seed", "1", "--count", str(seeds), "--local",
                   "--workload", "values")


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("seeds", [1, 2])
def test_no_program_in_turns_notices_restarts(seeds):
    check_restarts(10 * seeds, "--phase", "restarted-turns", "--seed", "2", "--count", str(seeds))


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("each", [2, 5, 10])
def test_no_concurrent_workload_notices_restarts(each):
    check_restarts(8 * each, "--phase", "restarts", "--seed", "1", "--restarts", str(each))
