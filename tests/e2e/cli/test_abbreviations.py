# SPDX-License-Identifier: MIT
"""A new option must not take an abbreviation from a released one. If it does, give that its own row."""
import os

import pytest

from cluster import RAFTFS, run

UNKNOWN = "--zzz"  # ends the program before it acts

# Of 0.8.0: the options, with = if they need a value; and the ambiguous prefixes that one of them has kept.
RELEASED = {
    "raftfs": ("id= addr= advertise= join= bootstrap bootstrap-expect= client-addr= connect= data= key= "
               "new-key nonvoter nomount recover force cut-log restore= check-backup= check-conf= "
               "help version",
               {"bootstrap"[:length]: "bootstrap" for length in range(1, 9)}
               | {"check-"[:length]: "check-backup=" for length in range(2, 7)}),
    "ctl/raftfsctl": ("help version exec= if-revision= if-absent parents delete dry-run to= last since= "
                      "skip-missing atomic exclude= no-perms quota= files= symlinks= cached deep yes prefix "
                      "ttl= reread buffered from= merge force",
                      {"e": "exec=", "ex": "exec=", "f": "files=", "p": "parents", "t": "to="}),
    "http/raftfs-http": ("m= listen= tokens= tls-cert= tls-key= help version sessions=", {}),
    "csi/raftfs-csi": ("m= listen= node= name= fs-group help version", {}),
}


def abbreviations(program, option):
    options, kept = RELEASED[program]
    name = option.rstrip("=")
    prefixes = [name[:length] for length in range(1, len(name))]
    return [prefix for prefix in prefixes if kept.get(prefix) == option
            or [other for other in options.split() if other.startswith(prefix)] == [option]]


def outcome(top, program, word, has_value):
    """raftfsctl says for which commands an option is. The output of --new-key differs, but not its length."""
    words = [word, *["x"] * has_value]
    command = "sync" if "--atomic".startswith(word) else "status"  # elsewhere --at is an option of its own
    before = ["-m", top, command, *["a", "b"] * (command == "sync")]
    words = [*before, *words] if program == "ctl/raftfsctl" else [*words, UNKNOWN]
    done = run(RAFTFS if program == "raftfs" else f"{os.path.dirname(RAFTFS)}/{program}", *words, check=False)
    assert f"unknown option {word}" not in done.stderr
    return done.returncode, len(done.stdout), done.stderr


@pytest.mark.needs_no_mount
@pytest.mark.each_parameter
@pytest.mark.parametrize("program", RELEASED)
def test_each_means_the_same_as_its_option(top, program):
    for option in RELEASED[program][0].split():
        name, has_value, _ = option.partition("=")
        expected = outcome(top, program, f"--{name}", bool(has_value))
        for dashes in ["--"] if program == "ctl/raftfsctl" else ["--", "-"]:
            for word in {dashes + prefix for prefix in abbreviations(program, option)}:
                if (program, word) != ("raftfs", "-f"):  # an option of its own
                    assert outcome(top, program, word, bool(has_value)) == expected, f"{word} is not --{name}"


@pytest.mark.needs_no_mount
def test_a_kept_abbreviation_takes_its_value_in_each_form(top):
    for words in ["--check", f"{top}/absent"], [f"-ch={top}/absent"], [f"--check-={top}/absent"]:
        done = run(RAFTFS, *words, check=False)
        assert done.returncode == 1 and f"{top}/absent" in done.stderr, done
    assert "--check needs a value" in run(RAFTFS, "--check", check=False).stderr
    assert "takes one file" in run(RAFTFS, "mount", "--check", "file", check=False).stderr
