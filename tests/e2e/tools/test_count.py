# SPDX-License-Identifier: MIT
"""The summary of tests/run.sh (tests/count.py) hides no failure and no skip."""
import os
import pathlib
import subprocess
import sys

import pytest

pytestmark = [pytest.mark.needs_no_mount, pytest.mark.long]

COUNT = pathlib.Path(__file__).resolve().parents[2] / "count.py"

CMOCKA = r"""
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
static void works(void **state) {}
static void needs_root(void **state) { print_message("not root\n"); skip(); }
static void gives_no_reason(void **state) { skip(); }
int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(works), cmocka_unit_test(needs_root), cmocka_unit_test(gives_no_reason)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
"""

MESON = """
project('sample', 'c')
test('cases', executable('cases', 'cases.c', dependencies: dependency('cmocka')))
test('crashes', find_program('sh'), args: ['-c', 'kill -SEGV $$'])
"""


def count(results, *phases):
    """The exit status and the lines printed; a phase is its name, and its status if it ended."""
    (results / "phases").write_text("".join(
        f"{name}\n" + "".join(f"{name}\t{s}\t1.0\t0,5\t0.1\n" for s in status)
        for name, *status in phases))
    done = subprocess.run([sys.executable, COUNT, results], capture_output=True, text=True)
    return done.returncode, done.stdout.splitlines()


def run_pytest(results, source):
    (results / "test_sample.py").write_text("import os, pytest\ndef test_good(): pass\n" + source)
    argv = [sys.executable, "-m", "pytest", "-p", "xdist.plugin", "-n", "1", "--junitxml", "e2e.xml",
            "test_sample.py"]
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}  # as in run.sh
    return "e2e", subprocess.run(argv, cwd=results, env=environment, capture_output=True).returncode


def test_skipped_cmocka_cases_and_crashed_programs_are_named(tmp_path):
    (tmp_path / "cases.c").write_text(CMOCKA)
    (tmp_path / "meson.build").write_text(MESON)
    subprocess.run(["meson", "setup", "build"], cwd=tmp_path, check=True)
    status = subprocess.run(["meson", "test", "-C", "build"], cwd=tmp_path).returncode
    (tmp_path / "build/meson-logs/testlog.json").rename(tmp_path / "unit.json")
    status, lines = count(tmp_path, ("unit", status))
    assert status == 1
    assert lines[-5:] == ["skipped: unit: cases: needs_root: not root",
                          "skipped: unit: cases: gives_no_reason",
                          "FAILED: unit: crashes (FAIL)", "skipped in all: 2", "1 passed, 1 failed"]


def test_a_skip_is_named_and_is_no_failure(tmp_path):
    e2e = run_pytest(tmp_path, "def test_other(): pytest.skip('no disk')")
    status, lines = count(tmp_path, ("lint", 0), ("debian13", 77), e2e)
    assert status == 0
    assert lines[-4:] == ["skipped: debian13: the whole phase",
                          "skipped: e2e: test_sample::test_other: no disk",
                          "skipped in all: 2", "2 passed, 0 failed"]


def test_a_worker_that_dies_is_a_failure(tmp_path):
    status, lines = count(tmp_path, run_pytest(tmp_path, "def test_dies(): os._exit(0)"))
    assert status == 1
    assert any(line.startswith("FAILED: e2e: test_sample::test_dies: ") for line in lines)


def test_a_failure_is_named_with_its_cause(tmp_path):
    status, lines = count(tmp_path, run_pytest(tmp_path, "def test_fails(): raise OSError('one\\ntwo')"))
    assert status == 1
    assert lines[-3].startswith("FAILED: e2e: test_sample::test_fails: OSError: one (")
    assert "test_sample.py:" in lines[-3]


@pytest.mark.parametrize("phase, report, failure", [
    (("e2e", 124), '<testsuite><testcase name="good"/></testsuite>', "exit status 124"),
    (("e2e", 137), None, "exit status 137"),
    (("e2e",), None, "did not end"),
    (("e2e", 0), "<testsuite/>", "ran no test"),
    (("e2e", 0), "<testsuite><testc", "cannot read"),
])
def test_a_runner_that_hangs_or_breaks_is_a_failure(tmp_path, phase, report, failure):
    if report:
        (tmp_path / "e2e.xml").write_text(report)
    status, lines = count(tmp_path, ("lint", 0), phase)
    assert status == 1
    assert lines[-3].startswith(f"FAILED: e2e: {failure}") and lines[-1].endswith(" passed, 1 failed")
