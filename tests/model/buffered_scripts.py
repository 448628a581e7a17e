# SPDX-License-Identifier: MIT
"""buffered_scripts.py - shell scripts of the phase `buffered`, which end by making a stamp.

Each has a session and a directory of its own, and copies files there with commands that exit at once.
So no process of it is left that has made a lost change. It waits at *gates*: local files that the
driver keeps locked until that stage of the round.
"""
import contextlib
import fcntl
import os
import signal
import subprocess

from data import Violation, fill

CONTENT = fill(2, 3000)
GATES = "fault", "injected", "healed", "settled"
FILES = "fault.1", "fault.2", "injected.1", "injected.2"

# Their parameters are the directory of the gates, and a directory outside the volume.
COPY = f'for f in {" ".join(FILES)}; do flock -s "$1/${{f%.*}}" true; cp "$1/source" $f; done'
SHELL = f'{COPY}; flock -s "$1/healed" true; touch stamp'
MAKEFILE = f"""
stamp: {" ".join(FILES)}
\tflock -s $(GATES)/healed true
\ttouch stamp
{" ".join(FILES)}:
\tflock -s $(GATES)/$(basename $@) true
\tcp $(GATES)/source $@
"""
JOBS = {
    "shell": SHELL,
    "make": 'make -s -j -f "$1/Makefile" GATES="$1"',
    "namespace": f"unshare --pid --fork sh -ec '{SHELL}' sh \"$1\"",
}
STRANGER = f'flock -s "$1/settled" true; {COPY}; touch stamp; rmdir "$2"'


class Scripts:
    """The jobs write during the fault. The stranger runs at that time too, but writes only afterwards."""

    def __init__(self, control: str, volume: str, outside: str) -> None:
        """`outside` is a directory of the same mount, in no volume."""
        self.directory = f"{control}/gates"
        os.mkdir(self.directory)
        for name, content in ("source", CONTENT), ("Makefile", MAKEFILE.encode()):
            with open(f"{self.directory}/{name}", "wb") as f:
                f.write(content)
        self.gates = {name: open(f"{self.directory}/{name}", "wb") for name in GATES}
        for gate in self.gates.values():
            fcntl.flock(gate, fcntl.LOCK_EX)
        os.mkdir(f"{outside}/stranger")
        self.processes = {name: self._start(name, text, volume, f"{outside}/stranger")
                          for name, text in {**JOBS, "stranger": STRANGER}.items()}
        self.errors: dict[str, str] = {}

    def _start(self, name: str, text: str, volume: str, removed: str) -> "subprocess.Popen[str]":
        process = subprocess.Popen(["sh", "-ec", f"mkdir {name}; cd {name}; sync .; echo; {text}", "sh",
                                    self.directory, removed], cwd=volume, text=True, start_new_session=True,
                                   stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert process.stdout
        if (line := process.stdout.readline()) != "\n":
            raise Violation(f"the script {name} cannot start: {line}")
        return process

    def announce(self, stage: str) -> None:
        if stage in self.gates:
            fcntl.flock(self.gates[stage], fcntl.LOCK_UN)

    def finish(self, *names: str) -> None:
        for name in names:
            said = self.processes[name].communicate()[0]
            if self.processes[name].returncode:
                self.errors[name] = said

    def check(self, volume: str) -> int:
        """Returns how many of them lack a file."""
        incomplete = 0
        for name in self.processes:
            missing = [file for file in FILES if not has_content(f"{volume}/{name}/{file}")]
            if missing and os.path.exists(f"{volume}/{name}/stamp"):
                raise Violation(f"the script {name} has made its stamp without {' and '.join(missing)}")
            incomplete += bool(missing)
        return incomplete

    def close(self) -> None:
        for process in self.processes.values():
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
        for gate in self.gates.values():
            gate.close()


def has_content(path: str) -> bool:
    with contextlib.suppress(FileNotFoundError), open(path, "rb") as f:
        return f.read() == CONTENT
    return False
