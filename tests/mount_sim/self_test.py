#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""self_test.py MOUNT_SIM - runs are exact, and failures and bad input are reported as README.md says."""
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

PROGRAM = sys.argv.pop(1)

FALSE_CLAIM = """\
file a old
file b other

program idle on n3
    cat b
    run child

program child
    stat a

program reader on n2
    stat b
    cat a = "new"
"""

PROCESSES = """\
program shell on n1
    cat absent = ENOENT
    && put skipped x
    || put ran x
    close 5 = EBADF
    run strict = ENOENT
    fork victim
    after sleeps
    kill victim
    wait victim = EINTR
    run threads = ok
    stat skipped = ENOENT
    stat ran = 1
    cat shared = "ab"

program strict
    stop-on-error
    cat absent
    put skipped x

program victim
    setsid = ok
    alarm 1ms
    sleep 10s = EINTR
    mark sleeps
    after nothing
    put skipped x

program threads
    open 3 shared O_WRONLY|O_CREAT|O_CLOEXEC
    dup 3 4
    thread first
    wait first = ok
    thread endless
    exec
    write 3 x = EBADF
    write 4 b = 1

program first
    write 3 a

program endless
    await n3 installs
    put skipped x
"""


class SelfTest(unittest.TestCase):
    def run_with(self, *arguments: str, status: int = 0) -> str:
        done = subprocess.run([PROGRAM, *arguments], stdout=subprocess.PIPE, text=True)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def run_script(self, text: str, *arguments: str, status: int = 0) -> str:
        with tempfile.TemporaryDirectory() as directory:
            script = Path(directory, "test.sim")
            script.write_text(text)
            return self.run_with(*arguments, str(script), status=status)

    def test_a_seed_depends_on_no_other(self) -> None:
        alone = self.run_with("--digests", "1", "12").splitlines()
        shared = self.run_with("--digests", "--jobs", "2", "1", "12").splitlines()
        self.assertEqual(sorted(alone), sorted(shared))
        self.assertEqual(len({line.split()[0] for line in alone}), 13)

    def test_a_seeds_text_is_the_same_run(self) -> None:
        text = self.run_with("--print", "5")
        digest = self.run_with("--digest", "5", "1")
        self.assertEqual(self.run_script(text, "--digest", "--timings", "1"), digest)
        self.assertNotEqual(self.run_script(text, "--digest", "--timing", "1"), digest)

    def test_a_failure_is_shrunk_and_traced(self) -> None:
        output = self.run_script(FALSE_CLAIM, "--shrink", status=1)
        self.assertIn('line 13: reader\'s `cat a = "new"` gives "old"', output)
        self.assertIn('\ntiming 0\nfile a old\n\nprogram reader on n2\n    cat a = "new"\n\n', output)
        self.assertIn('reader\'s read of a on n2: "old" = 3', output)

    def test_programs_behave_as_in_a_shell(self) -> None:
        self.run_script(PROCESSES, "--timings", "5")

    def test_an_error_needs_a_cause(self) -> None:
        output = self.run_script("directory d\nprogram p on n1\n    unlink d\n", "--brief", status=1)
        self.assertIn("an error has no cause: p's unlink of d on n1 gives EISDIR", output)

    def test_an_event_that_never_comes_is_a_failure(self) -> None:
        output = self.run_script("program p on n1\n    await n2 installs\n", "--brief", status=1)
        self.assertIn("a program waits in vain: p in `await n2 installs`", output)

    def test_a_fault_that_never_begins_is_noted(self) -> None:
        text = "fault slow n1 for 1s when n1 {} CREATE\nprogram p on n1\n    put a x\n"
        note = "before one of its faults began"
        self.assertIn(note, self.run_script(text.format("propose"), "--timings", "2"))
        self.assertNotIn(note, self.run_script(text.format("receives"), "--timings", "2"))

    def test_line_ends_do_not_matter(self) -> None:
        text = '# A comment.\noption timeout 2s\n\nprogram p on n1\n    put a x\n    cat a = "x"\n'
        digests = {self.run_script(variant, "--digest", "--timings", "1")
                   for variant in (text, text.replace("\n", "\r\n"), text.rstrip())}
        self.assertEqual(len(digests), 1)

    def test_a_run_that_is_undecided_does_not_pass(self) -> None:
        text = "file a x\nprogram p on n1\n" + "    stat a\n" * 200
        self.assertIn("too many runs are undecided", self.run_script(text, "--timings", "1", status=1))

    def test_a_mistake_in_a_script_has_its_line(self) -> None:
        for line, error in (("    opne 3 a O_RDONLY", "there is no step 'opne'"),
                            ("    open 3 a", "is missing; the step is `open FD PATH FLAGS`"),
                            ("    open 3 a O_READ", "'O_READ' is not a known constant"),
                            ("    close 10", "descriptors are numbered from 0 to 9"),
                            ('    put a "b', "a quote is not closed"),
                            ("    cat a = EWRONG", "'EWRONG' is not ok, a number, an errno or data"),
                            ("    sleep 5", "'5' is not a duration"),
                            ("    run q", "there is no program q"),
                            ("program q", "q needs either `on NODE`, or a step that starts it"),
                            ("fault cut n4 for 1s", "the nodes are n1 to n3"),
                            ("fault cut n1", "cut needs `for DURATION`")):
            with self.subTest(line):
                output = self.run_script(f"program p on n1\n{line}\n", status=2)
                self.assertIn("test.sim:2: ", output)
                self.assertIn(error, output)


if __name__ == "__main__":
    unittest.main()
