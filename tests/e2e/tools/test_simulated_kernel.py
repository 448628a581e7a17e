# SPDX-License-Identifier: MIT
"""The kernel of the mount's simulator sends the requests that Linux sends.

Both run the cases of tests/mount_sim/drift, whose side.h describes the logs. Each call must have the
same result, and the same requests in the same order, with all their fields. IDs are compared by the
order of their first use. What depends on timing is left out: FORGET, the INTERRUPT of a request that
does not wait, and the root's attributes, which the kernel caches. A RELEASE may come later than in the
model, because a daemon that reads /proc holds the file for a moment.
"""
import collections
import dataclasses
import difflib
import mmap
import os
import pathlib
import re
import subprocess

import pytest
from cluster import PLAIN
from preload import preload
from surroundings import KERNEL
from waiting import PATIENCE_S, eventually

SOURCE = pathlib.Path(__file__).parents[2] / "mount_sim"
BUILT = os.path.abspath(f"{os.path.dirname(PLAIN)}/../tests/mount_sim")
ROOT = "0x1"

# Each field that has an ID, and its kind.
IDS = {"node": "node", "newdir": "node", "oldnodeid": "node", "pid": "task", "process": "task",
       "fh": "handle", "owner": "owner"}


@dataclasses.dataclass
class Request:
    opcode: str
    fields: dict
    case: str

    def __str__(self):
        return " ".join([self.opcode, *(f"{name}={value}" for name, value in self.fields.items())])


def parse(log):
    """The lines of the calls, and the requests of their tasks."""
    lines, tasks, nodes, waits, case = [], set(), set(), set(), ""
    for line in log.split("\n")[:-1]:  # the daemon may be writing the last one
        first, _, rest = line.partition(" ")
        if first == "case":
            case = rest
        elif first == "task":
            tasks.add(rest)
        elif first == "=":
            lines.append(f"{case}: {rest}")
        else:
            opcode, *words = rest.split()
            fields = dict(word.split("=", 1) for word in words)
            if opcode == "SETLKW":
                waits.add(first)
            if opcode == "INTERRUPT":
                counts = fields.pop("unique") in waits
            elif opcode in ("GETATTR", "GETXATTR") and fields["node"] == ROOT:
                counts = False
            elif opcode.startswith("RELEASE"):
                counts = fields["node"] in nodes
            else:
                counts = fields["pid"] in tasks and opcode != "STATFS"
            if counts:
                nodes.add(fields["node"])
                lines.append(Request(opcode, fields, case))
    return lines


def is_release(line):
    return isinstance(line, Request) and line.opcode.startswith("RELEASE")


def number_ids(requests):
    """Linux reuses lock owners, so each case has its own. A RELEASE introduces no ID."""
    numbers, case_of = collections.defaultdict(dict), {}
    for request in sorted(requests, key=is_release):
        case = case_of.setdefault(request.fields["node"], request.case)
        for name, value in request.fields.items():
            kind = IDS.get(name) or (name == "offset" and "READDIR" in request.opcode and "cookie")
            if kind and value != "0":
                known = numbers[kind, case if kind == "owner" else ""]
                if not is_release(request):
                    known.setdefault(value, len(known) + 1)
                request.fields[name] = f"{kind}{known.get(value, '')}"


def digest(log):
    """All lines but RELEASEs; and each RELEASE, with the number of those lines that came before it."""
    lines = list(adapt(parse(log)))
    number_ids([line for line in lines if isinstance(line, Request)])
    others, releases = [], []
    for line in lines:
        if is_release(line):
            releases.append((str(line), len(others)))
        else:
            others.append(str(line))
    return others, sorted(releases)


def adapt(lines):
    """Leaves out what is known to differ between kernels. The model is Linux 6.6 or later, with pages of
    4 KiB, fs.protected_hardlinks and no security module. The cases avoid the page cache of older ones."""
    protects_links = pathlib.Path("/proc/sys/fs/protected_hardlinks").read_text().strip() == "1"
    for line in lines:
        if isinstance(line, Request):
            opcode, name = line.opcode, line.fields.get("name", "")
            if opcode == "GETXATTR" and name.startswith("security.") and name != "security.capability":
                continue
            if opcode == "GETATTR" and line.case == "links" and not protects_links:
                continue
            if opcode == "FLUSH" and line.case == "special_files" and KERNEL < (5, 16):  # no FOPEN_NOFLUSH
                continue
            if KERNEL < (5, 11) and is_about_set_ids(line):
                continue
            if is_release(line) and KERNEL >= (7, 0):  # 7.3 names the thread, and the model does not
                del line.fields["pid"]
            if ("READDIR" in opcode or name == "system.posix_acl_access") and mmap.PAGESIZE != 4096:
                del line.fields["size"]
        yield line


def is_about_set_ids(request):
    """Without HANDLE_KILLPRIV_V2, the kernel clears those bits itself, and asks for the mode first."""
    return request.case in ("attributes", "another_user") and request.opcode in (
        "GETATTR", "SETATTR", "OPEN", "CREATE")


def test_every_call_of_the_model_has_a_case():
    def calls(*files):
        return {call for file in files for call in re.findall(r"\b(sys_\w+)\(", (SOURCE / file).read_text())}

    declared = calls("kernel/system_calls.h", "kernel/task.h")
    assert "sys_open" in declared
    assert declared - calls("drift/cases.c") == {"sys_fork", "sys_clone_thread", "sys_exit"}  # in side.h


@pytest.mark.common_paths
def test_the_model_sends_what_linux_sends(cluster):
    simulated = subprocess.run([f"{BUILT}/mount_sim", "--drift"], check=True, stdout=subprocess.PIPE,
                               text=True, timeout=PATIENCE_S).stdout
    expected, expected_releases = digest(simulated)
    assert any(line.startswith("INTERRUPT") for line in expected) and expected_releases

    log = pathlib.Path(f"{cluster.top}/requests")
    log.touch()
    node = cluster.add()
    preload(node, "../mount_sim/drift/log_requests", REQUEST_LOG=str(log))
    cluster.start_all()
    held = [os.open(node.path(name), os.O_RDONLY) for name in (".raft", ".status")]
    try:
        subprocess.run([f"{BUILT}/drift/real_side", node.mount, log], check=True, env={},
                       timeout=PATIENCE_S)
        differences = "\n".join(difflib.unified_diff(expected, digest(log.read_text())[0], "model", "Linux",
                                                     lineterm=""))
        if differences:
            pytest.fail(differences)
        releases = eventually("the last RELEASE", lambda: digest(log.read_text())[1],
                              lambda found: len(found) >= len(expected_releases))
    finally:
        for fd in held:
            os.close(fd)
    assert [text for text, _ in releases] == [text for text, _ in expected_releases]
    assert [real for real, model in zip(releases, expected_releases) if real < model] == []
