# SPDX-License-Identifier: MIT
"""tests/run.sh hides no failure and no skip, and resumes. A copy of it runs tables of small jobs."""
import fcntl
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys

import pytest

from waiting import PATIENCE_S, eventually

pytestmark = [pytest.mark.needs_no_mount, pytest.mark.long]

TESTS = pathlib.Path(__file__).resolve().parents[2]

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


class Checkout:
    """Its jobs are given as rows of jobs.py. `src` is a file, and `ran` lists the jobs that say so."""

    def __init__(self, top, *rows, packages="", obstacle=None):
        self.top = top
        shutil.copytree(TESTS / "runner", top / "tests/runner", ignore=shutil.ignore_patterns("__pycache__"))
        shutil.copy(TESTS / "run.sh", top / "tests")
        (top / "packaging").mkdir()
        shutil.copy(TESTS.parent / "packaging/compiler.sh", top / "packaging")
        (top / "tests/e2e/support").mkdir(parents=True)
        (top / "tests/e2e/support/mounting.py").write_text(
            f"ADVICE = 'Advice.'\nobstacle = lambda: {obstacle!r}")
        (top / "tests/runner/jobs.py").write_text(f"""from job import Job, Load
ENVIRONMENT = {{"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}}
SHORT_PACKAGES = LONG_PACKAGES = {packages!r}
PRECONDITIONS = [("with-tool", "test -e tool", "install the tool")]
def job(name, command="true", runs="release/part", **more):
    return Job(name, f"echo {{name}} >>ran; {{command}}", runs, **{{"inputs": "src", **more}})
BUILD = job("build", "test ! -e broken", "")
JOBS = [{", ".join(rows)}]""")
        (top / "src").write_text("1")
        (top / "ran").touch()

    def start(self, *arguments, **options):
        return subprocess.Popen([self.top / "tests/run.sh", *arguments], stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True, **options)

    def run(self, *arguments, **options):
        """The exit status, and the lines printed."""
        with self.start(*arguments, **options) as process:
            lines = process.communicate(timeout=PATIENCE_S)[0].splitlines()
        print(*lines, sep="\n")
        return process.returncode, lines

    def ran(self):
        """Since the last call."""
        names = (self.top / "ran").read_text().split()
        (self.top / "ran").write_text("")
        return names

    def states(self):
        return dict(line.split()[:2] for line in self.run("status")[1][1:] if not line.startswith("Of "))


def pytest_row(top, source):
    (top / "test_sample.py").write_text("import os, pytest\ndef test_good(): pass\n" + source)
    command = f'{sys.executable} -m pytest -p xdist.plugin -n 1 --junitxml "$report.xml" test_sample.py'
    return f"job('e2e', {command!r}, 'short')"


def test_skipped_cmocka_cases_and_crashed_programs_are_named(tmp_path):
    (tmp_path / "cases.c").write_text(CMOCKA)
    (tmp_path / "meson.build").write_text(MESON)
    command = 'meson setup build/sample; meson test -C build/sample --logbase "$report"'
    status, lines = Checkout(tmp_path, f"job('unit', {command!r}, 'short')").run()
    assert status == 1
    assert lines[-6:-4] == ["skipped: unit: cases: needs_root: not root",
                            "skipped: unit: cases: gives_no_reason"]
    assert lines[-3:] == ["FAILED: unit: crashes (FAIL)", "skipped in all: 2", "1 passed, 1 failed"]


def test_a_skip_is_named_and_is_no_failure(tmp_path):
    checkout = Checkout(tmp_path, "job('lint', runs='short')", "job('packages', runs='short', mounts=True)",
                        pytest_row(tmp_path, "def test_other(): pytest.skip('no disk')"),
                        obstacle="no device")
    status, lines = checkout.run()
    assert status == 0 and checkout.ran() == ["lint", "e2e"]
    assert "no device. Advice." in lines[0]
    assert lines[-4:] == ["skipped: packages: the whole job: no device",
                          "skipped: e2e: test_sample::test_other: no disk",
                          "skipped in all: 2", "2 passed, 0 failed"]
    assert checkout.run("release") == (1, ["run.sh: the release run cannot mount here: no device. Advice."])


def test_a_worker_that_dies_is_a_failure(tmp_path):
    status, lines = Checkout(tmp_path, pytest_row(tmp_path, "def test_dies(): os._exit(0)")).run()
    assert status == 1
    assert any(line.startswith("FAILED: e2e: test_sample::test_dies: ") for line in lines)


def test_a_failure_is_named_with_its_cause(tmp_path):
    row = pytest_row(tmp_path, "def test_fails(): raise OSError('one\\ntwo')")
    status, lines = Checkout(tmp_path, row).run()
    assert status == 1
    assert lines[-3].startswith("FAILED: e2e: test_sample::test_fails: OSError: one (")
    assert "test_sample.py:" in lines[-3]


@pytest.mark.parametrize("end, report, failure", [
    ("exit 124", '<testsuite><testcase name="good"/></testsuite>', "exit status 124"),
    ("kill -9 $$", None, "killed by signal 9"),
    ("kill -9 $PPID", None, "did not end"),
    ("true", "<testsuite/>", "ran no test"),
    ("true", "<testsuite><testc", "cannot read"),
])
def test_a_runner_that_hangs_or_breaks_is_a_failure(tmp_path, end, report, failure):
    command = f'echo {shlex.quote(report)} >"$report.xml"; {end}' if report else end
    status, lines = Checkout(tmp_path, f"job('e2e', {command!r}, 'short')", "job('lint', runs='short')").run()
    assert status == 1
    assert lines[-3].startswith(f"FAILED: e2e: {failure}") and lines[-1].endswith(" passed, 1 failed")


def test_needs_come_first_and_jobs_that_must_be_alone_last(tmp_path):
    checkout = Checkout(tmp_path, "job('guest', runs='long', load=Load.ALONE, needs=(BUILD,))",
                        "job('unit', runs='short', load=Load.COMPUTES, needs=(BUILD,))", "job('other')")
    for _ in range(2):  # only the release run resumes
        assert checkout.run("all")[1][-1] == "3 passed, 0 failed"
        assert checkout.ran() == ["build", "unit", "guest"]
    (tmp_path / "broken").touch()
    status, lines = checkout.run("all")
    assert (status, lines[-1], checkout.ran()) == (1, "0 passed, 3 failed", ["build"])


def test_a_job_that_computes_runs_beside_one_that_waits(tmp_path):
    os.mkfifo(tmp_path / "meeting")
    checkout = Checkout(tmp_path, "job('e2e', 'cat meeting', 'short')",
                        "job('sim', 'echo >meeting', 'short', load=Load.COMPUTES)")
    assert checkout.run()[1][-1] == "2 passed, 0 failed"


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM, signal.SIGINT])
def test_a_killed_run_ends_its_running_job_and_loses_only_that(tmp_path, number):
    stuck = "if [ -e hold ]; then flock held sh -c ': >stuck; exec sleep 600'; fi"
    checkout = Checkout(tmp_path, "job('first', needs=(BUILD,))", f"job('second', {stuck!r}, needs=(BUILD,))",
                        "job('third', needs=(BUILD,))")
    (tmp_path / "hold").touch()
    with checkout.start("release") as process:
        eventually("the second job", (tmp_path / "stuck").exists)
        process.send_signal(number)
        process.communicate(timeout=PATIENCE_S)
    assert process.returncode == (-number if number == signal.SIGKILL else 3)
    assert checkout.ran() == ["build", "first", "second"]
    with open(tmp_path / "held") as held:
        fcntl.flock(held, fcntl.LOCK_EX)  # the job's grandchild has ended too
    assert checkout.states() == {"first": "passed", "second": "missing", "third": "missing"}
    (tmp_path / "hold").unlink()
    status, lines = checkout.run("release")
    assert (status, lines[-1], checkout.ran()) == (0, "4 passed, 0 failed", ["build", "second", "third"])
    assert checkout.run("status")[0] == 0
    assert checkout.run("release")[0] == 0 and checkout.ran() == []


def test_a_killed_run_ends_the_tests_of_meson(tmp_path):
    """They are in sessions of their own, where only meson can reach them."""
    (tmp_path / "meson.build").write_text("""project('sample')
        foreach name : ['a', 'b']
          test(name, find_program('flock'),
            args: ['-s', '../../held', 'sh', '-c', 'echo >>../../stuck; exec sleep 600'])
        endforeach
        """)
    command = "meson setup build/sample; meson test -C build/sample --num-processes 2 -t 0"
    (tmp_path / "stuck").touch()
    with Checkout(tmp_path, f"job('unit', {command!r}, 'short')").start() as process:
        eventually("both tests", lambda: (tmp_path / "stuck").read_text() == "\n\n")
        process.kill()
        process.communicate(timeout=PATIENCE_S)
    with open(tmp_path / "held") as held:
        fcntl.flock(held, fcntl.LOCK_EX)


def test_a_release_does_not_start_without_what_a_job_requires(tmp_path):
    checkout = Checkout(tmp_path, "job('one')", "job('two', ': with-tool')")
    status, lines = checkout.run("release")
    assert (status, checkout.ran()) == (1, []) and re.search("install the tool.*: two$", lines[-1])
    (tmp_path / "tool").touch()
    assert checkout.run("release")[1][-1] == "2 passed, 0 failed"


def test_a_given_seed_runs_a_job_that_has_passed(tmp_path):
    checkout = Checkout(tmp_path, "job('search', 'echo $seed >>ran')")
    checkout.run("release")
    checkout.ran()
    assert checkout.run("release", env={**os.environ, "RAFTFS_SEED": "17"})[0] == 0
    assert checkout.ran() == ["search", "17"]


def test_a_failure_keeps_its_output_and_stands_until_the_inputs_change(tmp_path):
    checkout = Checkout(tmp_path, "job('flaky', 'echo try $(wc -l <ran) $seed; test $(wc -l <ran) != 1')")
    assert checkout.run("release", env={**os.environ, "RAFTFS_SEED": "17"})[0] == 1
    for arguments in ["release"], ["release", "--again", "flaky"], ["status"]:
        status, lines = checkout.run(*arguments)
        assert status == 1
        kept = re.search(r"seed 17. (\S+/output)", "\n".join(lines))[1]
        assert (tmp_path / kept).read_text().endswith("try 1 17\n")
    (tmp_path / "src").write_text("2")
    status, lines = checkout.run("status")
    assert status == 3 and "void" in lines[1] and "FAILED with other inputs" in lines[1]
    assert checkout.run("release")[0] == 0
    assert checkout.ran() == ["flaky"] * 3 and (tmp_path / kept).exists()


def test_a_change_voids_the_jobs_that_read_it_and_missing_ones_go_first(tmp_path):
    checkout = Checkout(tmp_path, "job('built', inputs='', needs=(BUILD,))", "job('chart', inputs='chart')",
                        "job('late', runs='release/last', load=Load.ALONE)")
    (tmp_path / "chart/templates").mkdir(parents=True)
    assert checkout.run("release", "part")[0] == 0 and sorted(checkout.ran()) == ["build", "built", "chart"]
    (tmp_path / "src").write_text("2")
    assert checkout.states() == {"built": "void", "chart": "passed", "late": "missing"}
    assert checkout.run("release")[0] == 0 and checkout.ran() == ["late", "build", "built"]
    (tmp_path / "chart/templates/new").touch()
    assert checkout.states() == {"built": "passed", "chart": "void", "late": "passed"}


def test_a_result_is_void_if_the_inputs_changed_while_the_job_ran(tmp_path):
    checkout = Checkout(tmp_path, "job('edited', 'echo 2 >src')")
    assert checkout.run("release")[0] == 3
    assert checkout.states() == {"edited": "void"}
    (tmp_path / "src").write_text("1")
    assert checkout.states() == {"edited": "void"}


def test_another_checkout_continues_a_journal_and_makes_again_what_a_job_needs(tmp_path):
    rows = "(PACKAGE := job('package'))", "job('use', needs=(PACKAGE,))", "job('other')"
    here, there = Checkout(tmp_path / "a", *rows), Checkout(tmp_path / "a b$c", *rows)
    journal = tmp_path / "journal"
    assert here.run("release", "package", "other", "--journal", journal)[0] == 0
    assert here.run("release", "--journal", shutil.copy(journal, tmp_path / "copy"))[0] == 0
    assert here.ran() == ["package", "other", "use"]
    with open(journal, "a") as f:
        f.write('{"job": "use", "ende')  # as after a power cut
    status, lines = there.run("release", "--journal", journal)
    assert (status, there.ran()) == (0, ["package", "use"]) and "line 3 of" in lines[0]
    assert here.run("status", "--journal", journal)[0] == 0


def test_release_and_deep_share_the_journal_and_the_parts(tmp_path):
    checkout = Checkout(tmp_path, "job('sample', runs='release/search')",
                        "job('search-1', runs='deep/search')", "job('kernel', runs='deep/kernels')")
    assert checkout.run("release")[0] == 0 and checkout.ran() == ["sample"]
    status, lines = checkout.run("status")
    assert status == 0 and lines[-2].startswith("Of 2 jobs of deep: 0 passed")
    assert lines[-1].startswith("Of 1 jobs of release: 1 passed")
    assert checkout.run("status", "search")[0] == 3
    assert checkout.run("deep", "--for", "0s")[0] == 3 and checkout.ran() == []
    assert checkout.run("release", "search")[0] == 0 and checkout.ran() == ["search-1"]
    assert checkout.run("deep")[0] == 0 and checkout.ran() == ["kernel"]
    assert checkout.run("deep", "--again", "search")[0] == 0 and checkout.ran() == ["sample", "search-1"]


def test_a_failure_of_the_deep_run_fails_the_status(tmp_path):
    checkout = Checkout(tmp_path, "job('sample')", "job('search', 'false', 'deep/search')")
    assert [checkout.run(run)[0] for run in ("release", "deep", "status")] == [0, 1, 1]


def test_no_job_starts_after_the_time_that_was_given(tmp_path):
    checkout = Checkout(tmp_path, "job('one')", "job('two')")
    assert checkout.run("release", "one", "--for", " 1H 30min")[0] == 0
    status, lines = checkout.run("release", "--for", "0s")
    assert (status, checkout.ran()) == (3, ["one"])
    assert lines[-3:] == ["left for the next run: two", "skipped in all: 0", "1 passed, 0 failed"]


@pytest.mark.parametrize("arguments, message", [
    ("shrot", "invalid choice"), ("release nothing", "no such part: nothing"),
    ("short part", "short has none"), ("release --for 2", "write 2h, 90m or 1h30m")])
def test_bad_usage_runs_nothing(tmp_path, arguments, message):
    checkout = Checkout(tmp_path, "job('one', runs='short release/part')")
    status, lines = checkout.run(*arguments.split())
    assert (status, checkout.ran()) == (2, []) and message in lines[-1]


def test_without_apt_it_names_what_is_missing(tmp_path):
    checkout = Checkout(tmp_path, "job('one', runs='short')",
                        packages="ninja-build meson libuv1-dev python3-pytest nginx:usr/sbin/nginx")
    (tmp_path / "bin").mkdir()
    for program in "bash", "dirname", "ninja":
        (tmp_path / "bin" / program).symlink_to(shutil.which(program))
    status, lines = checkout.run(env={"PATH": str(tmp_path / "bin")})
    assert status == 1 and "no apt-get" in lines[0]
    assert lines[1:] == ["  the program meson (Debian's meson)", "  the library libuv (Debian's libuv1-dev)"]
    for program in "meson", "pkg-config":
        (tmp_path / "bin" / program).symlink_to(shutil.which(program))
    status, lines = checkout.run(env={"PATH": str(tmp_path / "bin")})
    assert status == 1 and "needs GCC 16 or clang 19" in lines[0]
    assert checkout.run(env={"PATH": str(tmp_path / "bin"), "CC": "cc"})[1][-1] == "1 passed, 0 failed"


def test_the_real_table_is_sound():
    """Most of its jobs run only before a release, which is late to find a slip of the pen."""
    program = """
import re, subprocess
from job import TOP, with_needs
from jobs import JOBS
jobs = with_needs(JOBS)
assert len({job.name for job in jobs}) == len(jobs)
for job in jobs:
    subprocess.run(["bash", "-n", "-c", job.command], check=True)
    named = re.findall(r"(?<![/\\w])(?:tests|packaging)/[\\w/.-]+(?=[\\s:]|$)", job.command)
    for path in job.inputs.split() + named:
        assert (TOP / path).exists(), (job.name, path)
"""
    subprocess.run([sys.executable, "-c", program], cwd=TESTS / "runner", check=True)
