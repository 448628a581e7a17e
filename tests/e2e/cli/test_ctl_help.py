# SPDX-License-Identifier: MIT
"""raftfsctl's help agrees with what it accepts, with its manual page and with the shells' completion."""
import pathlib
import re
import shlex
import subprocess
from typing import NamedTuple

import pytest

from commands import SOURCE, ctl, ctl_json, ctl_ok

pytestmark = pytest.mark.needs_no_mount

COMPLETION = f"{SOURCE}/src/system/completion"
COMMON = {"-m", "-t", "-o", "--yes", "-h", "--help", "--version"}
NOWHERE = "/dev/null/mount"  # a line that is accepted ends with status 3
SAMPLES = {"HOST:PORT": "host.invalid:1", "ro|rw": "ro", "inside|any": "any"}


def flags_in(text):
    return set(re.findall(r"(?<![\w-])(?:--[a-z][a-z-]+|-[a-zA-Z]\b)", text))


def entries(text):
    """Each term at the margin, and its description, without their line breaks."""
    found = {}
    for entry in re.findall(r"^  (\S.*(?:\n   .*)*)", text, re.M):
        term, _, description = re.sub(r"\n {6}(?=\S)", " ", entry).replace("\n", " ").partition("  ")
        found[term] = " ".join(description.split())
    return found


class Form(NamedTuple):
    words: str  # the command and its action
    flags: set[str]  # without the common ones
    shortest: list[str]  # a command line


def form_of(synopsis):
    needed = re.sub(r" \[.*?\]+…?", "", synopsis).replace("…", "").split()
    words = re.match(r"[a-z]+( [a-z]+)?", synopsis.replace("[list]", "list"))[0]
    return Form(words, flags_in(synopsis) - COMMON, [SAMPLES.get(word, word) for word in needed])


def flags_by_command(synopses):
    found = {}
    for form in map(form_of, synopses):
        found.setdefault(form.words, set()).update(form.flags)
    return found


@pytest.fixture(scope="module")
def topics():
    return {topic["command"]: topic for topic in ctl_json(None, "help")}


@pytest.fixture(scope="module")
def synopses(topics):
    return [synopsis for topic in topics.values() for synopsis in entries(topic["usage"])]


@pytest.fixture(scope="module")
def terms(topics):
    """The term that explains each flag, such as "-p, --parents" for both of those."""
    return {flag: term for topic in topics.values() for term in entries(topic["options"])
            for flag in flags_in(term) - COMMON}


def test_each_flag_that_a_page_shows_is_explained_there(topics):
    for name, topic in topics.items():
        page = ctl_ok(None, "help", name)
        explained = {term: text for term, text in entries(page).items() if term.startswith("-")}
        assert all(len(text.split()) >= 3 for text in explained.values()), page
        shown = flags_in(topic["usage"] + re.sub("'.*'", "", topic["example"])) | COMMON
        assert shown <= flags_in(" ".join(explained)), page
        assert all(flags_in(term) & shown for term in explained), page
        assert topic["options"] in page and max(map(len, page.splitlines())) <= 80, page


def test_a_flag_is_explained_as_each_command_means_it(topics):
    for name, term, said in [
            ("put", "--if-absent", "key"), ("volume", "--if-absent", "existing volume"),
            ("sync", "--delete", "what SRC lacks"), ("undo", "--delete", "created after"),
            ("diff", "--to WHEN", "compare"), ("undo", "--to WHEN", "go back"),
            ("lock", "-t SECONDS", "124"), ("verify", "-t SECONDS", "default: 15")]:
        assert said in entries(topics[name]["options"])[term]


def typed(flag, terms):
    return [flag, *(SAMPLES.get(word, "7") for word in terms[flag].split() if word[0] != "-")]


def test_help_has_every_flag_of_the_table(terms):
    table = pathlib.Path(SOURCE, "src/ctl/flag_table.c").read_text()
    names = {f"--{name}" for name in re.findall(r'\.name *= *"(.+?)"', table)}
    letters = {f"-{letter}" for letter in re.findall(r"\.letter *= *'(.)'", table)}
    assert names | letters == {*terms, *COMMON}


def test_a_command_accepts_the_flags_that_it_shows(synopses, terms):
    for form in map(form_of, synopses):
        for flag in form.flags:
            needs_mount = flag != "--backup" or form.words == "diff"
            ctl(NOWHERE, *form.shortest, *typed(flag, terms), status=3 if needs_mount else 1)


@pytest.mark.release
def test_a_command_refuses_the_flags_that_it_does_not_show(synopses, terms):
    shown = flags_by_command(synopses)
    for words, form in {form.words: form for form in map(form_of, synopses)}.items():
        others = {terms[flag] for flag in terms} - {terms[flag] for flag in shown[words]}
        for flag in (re.match(r"[\w-]+", term)[0] for term in others if words != "help"):
            if (words, flag) != ("sync", "--at"):  # short for --atomic
                said = ctl(NOWHERE, *typed(flag, terms), *form.shortest, status=2).stderr
                assert f" {flag} applies only to " in said


def test_each_example_is_accepted(topics):
    for name, topic in topics.items():
        words = shlex.split(topic["example"].partition(" > ")[0])
        ctl(NOWHERE, *words[1:], status=0 if name == "help" else 3)


def test_the_manual_has_the_same_commands_and_flags(synopses, terms):
    page = subprocess.run(["groff", "-man", "-Tascii", "-P-cbou", "-rLL=2000n", "-rIN=3n"], text=True,
                          input=pathlib.Path(SOURCE, "docs/man/raftfsctl.1").read_text(),
                          capture_output=True, check=True).stdout

    def headings(section):
        text = re.search(rf"^{section}\n(.*?)^\S", page, re.M | re.S)[1]
        return re.findall(r"^   (\S+(?: \S+)*)", text, re.M)

    assert flags_by_command(headings("COMMANDS")) == flags_by_command(synopses)
    assert flags_in(" ".join(headings("OPTIONS"))) == COMMON
    assert set(terms) <= flags_in(page)


def test_bash_completes_the_flags_of_each_command(synopses):
    script = """
        source "$0"
        raftfsctl() { :; }
        findmnt() { echo /; }
        for line; do
            read -ra COMP_WORDS <<<"raftfsctl $line -"
            COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
            _raftfsctl
            echo "offered: ${COMPREPLY[*]}"
        done
    """
    shown = flags_by_command(synopses)
    lines = [f"{words} operand" for words in shown]
    r = subprocess.run(["bash", "-c", script, f"{COMPLETION}/raftfsctl.bash", *lines], cwd="/",
                       capture_output=True, text=True)
    assert r.stderr == "", r
    assert dict(zip(shown, (flags_in(line) - COMMON for line in r.stdout.splitlines()))) == shown


def test_zsh_knows_the_same_commands_and_flags(topics, synopses):
    """By its text, since the tests do not install zsh."""
    script = pathlib.Path(COMPLETION, "_raftfsctl").read_text()
    assert set(re.findall(r"^    '([a-z]+):", script, re.M)) == set(topics)
    offered = flags_in(" ".join(re.findall(r"compadd -- (-[^;\n]*)", script)))
    assert offered - COMMON == flags_in(" ".join(synopses)) - COMMON
