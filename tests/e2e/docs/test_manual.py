# SPDX-License-Identifier: MIT
"""Every command of the manual pages is run, as it stands there.

Each page has a machine of its own: its processes, network and mounts, with what the package would
install, and systemctl.py for systemctl. The three nodes that raftfs(8) starts run there. A block
that follows the name of a file in /etc is put into that file.
"""
import os
import re
import subprocess

import pytest

from cluster import RAFTFS, run
from commands import SOURCE
from machine import run_on_machine

PAGES = f"{SOURCE}/docs/man"

# These two fail on a node that has just restarted and has not reached all members yet.
WHEN_HEALTHY = """
raftfsctl() {
    local mount=()
    if [ "$1" = -m ]; then mount=(-m "$2"); fi
    case " $* " in
    *" status "* | *" verify "*) until command raftfsctl "${mount[@]}" status; do sleep 0.1; done ;;
    esac
    command raftfsctl "$@"
}
"""


def blocks(page):
    """(file or None, text) for each literal block of a page."""
    found, file, text = [], None, None
    with open(f"{PAGES}/{page}") as f:
        for line in f.read().splitlines():
            if line == ".EX":
                text = []
            elif line == ".EE":
                found.append((file, "\n".join(text) + "\n"))
                text = file = None
            elif text is not None:
                text.append(line.replace(r"\-", "-").replace(r"\e", "\\"))
            elif line != ".PP":
                named = re.fullmatch(r"\.I (/etc/\S+)", line)
                file = named[1] if named else None
    return found


def three_nodes():
    return next(text for _, text in blocks("raftfs.8") if "-id node3" in text)


@pytest.mark.parametrize("page", sorted(os.listdir(PAGES)))
def test_every_command(page):
    first = three_nodes()
    script = WHEN_HEALTHY + first + "raftfsctl -m /mnt/node2 wait\n"
    script += "until grep -q 'quorum: yes 3/3' /mnt/node1/.status; do sleep 0.1; done\n"
    script += "until grep -q 'feature_level: [^0]' /mnt/node1/.status; do sleep 0.1; done\n"
    if page != "raftfs.8":
        script += "cd /mnt/node1\n"
    script += "echo raftfs-http:x:64999:64999::/:/bin/false >>/etc/passwd\n"  # as its package does
    for file, text in blocks(page):
        if file:
            script += f"cat >>{file} <<'END'\n{text}END\n"
        elif text != first:
            script += text
    run_on_machine(script)


@pytest.mark.needs_no_mount
@pytest.mark.parametrize("page", sorted(os.listdir(PAGES)))
def test_nothing_vanishes_in_the_c_locale(page):
    with open(f"{PAGES}/{page}") as f:
        assert [line for line in f if not line.isascii()] == []


def rendered(path):
    """The page as man(1) shows it, each paragraph on one line."""
    r = subprocess.run(["groff", "-t", "-man", "-Tascii", "-P-cbou", "-ww", "-rLL=2000n", path],
                       capture_output=True, text=True, check=True)
    assert r.stderr == ""
    return r.stdout


def documented(text):
    """Each option in a list whose entries start with a dash, and its default if that is one word."""
    entries = re.findall(r"^ {2,7}(?:-o |--?)([\w-]+)(.*(?:\n {8}.*)*)", text, re.M)
    defaults = {}
    for name, entry in entries:
        default = re.search(r"(?:\(default |Default: )([\w.:]*\w)(?:[);,]|\.(?!\S))", entry)
        defaults.setdefault(name, default and default[1])
    return defaults


@pytest.mark.needs_no_mount
def test_the_page_has_the_options_and_defaults_of_the_help():
    """The help is printed from the table of options."""
    in_help = documented(run(RAFTFS, "--help").stdout.split("\n\n")[-1])
    in_page = documented(rendered(f"{PAGES}/raftfs.8").split("\nOPTIONS\n")[1].split("\nSIGNALS\n")[0])
    assert in_help["timeout"] == "5"
    del in_page["OPTION"], in_help["o"]  # the entry for the options of FUSE
    del in_page["preflight"]  # only the daemon uses it
    assert in_page == in_help


def garbled(text):
    """Sentences that a font macro has run together, and macros that are printed as text."""
    return re.findall(r"\S*\.[A-Z][a-z]{2,}\S*|\b[A-Za-z]{22,}\b|\s\.(?:[BIR]{1,2}|[TIP]P)\s", text)


@pytest.mark.needs_no_mount
@pytest.mark.parametrize("page", sorted(os.listdir(PAGES)))
def test_the_rendered_page_can_be_read(page):
    assert garbled(rendered(f"{PAGES}/{page}")) == []


@pytest.mark.needs_no_mount
@pytest.mark.parametrize("line", [".BR next . Each one has", "It exits. .BR umount (8)"])
def test_a_garbled_sentence_is_noticed(tmp_path, line):
    (tmp_path / "page.1").write_text(f".TH page 1\n.SH NAME\n{line}\n")
    assert garbled(rendered(tmp_path / "page.1"))


@pytest.mark.needs_no_mount
@pytest.mark.parametrize("page", sorted(os.listdir(PAGES)))
def test_the_documents_that_it_names_exist(page):
    named = re.findall(r"[\w/]+\.md\b", rendered(f"{PAGES}/{page}"))
    assert named
    for name in named:
        assert os.path.exists(f"{SOURCE}/docs/{name.removeprefix('/usr/share/doc/raftfs/docs/')}"), name


def test_the_unit_and_the_chart_wait_for_a_stop_as_long_as_the_daemon_assumes():
    def number(path, pattern):
        with open(f"{SOURCE}/{path}") as file:
            return int(re.search(pattern, file.read())[1])

    grace_s = number("src/formats/deadlines.h", r"STOP_GRACE_S = (\d+);")
    assert 60 * number("src/system/raftfs@.service.in", r"TimeoutStopSec=(\d+)min") == grace_s
    for name in "members", "voters":
        assert number(f"packaging/chart/templates/{name}.yaml", r"GracePeriodSeconds: (\d+)") == grace_s
