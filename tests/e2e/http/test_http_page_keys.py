# SPDX-License-Identifier: MIT
"""The page's editor, locks and volumes in Chromium. One node, so that no election fails a change."""
import os
import urllib.parse
from typing import Any

import pytest

from browser import ENTER, MARKUP, Browser
from cluster import Node
from commands import ctl_ok
from web import APP_TOKEN, APP_WRITER, until

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("own_network")]

NAME = f"{MARKUP} \\101%41?cas=0#\u00fc"
SHOWN = NAME.replace("\\", "\\134")
FLAGS = 2**64 - 1


class Page:
    def __init__(self, browser: Any, server: Any, node: Node) -> None:
        self.browser, self.server, self.node = browser, server, node

    def put(self, key: str, value: bytes, query: str = "") -> None:
        assert self.server.put(f"app/{urllib.parse.quote(key)}{query}", value).json is True

    def entry(self, key: str) -> Any:
        return self.server.get(f"app/{urllib.parse.quote(key)}").json[0]

    def value(self, key: str) -> Any:
        return self.server.get(f"app/{urllib.parse.quote(key)}").values.get(f"app/{key}")

    def show(self, *names: str) -> None:
        self.browser.click("#crumbs button", "app")
        for name in names:
            self.browser.click("#content button", name)

    def begin(self, action: str, **fields: str) -> None:
        self.browser.click("#actions button", action)
        self.enter(**fields)

    def enter(self, **fields: str) -> None:
        for field, text in fields.items():
            self.browser.run("""const field = document.getElementById(arguments[0]);
                field.value = arguments[1];
                field.dispatchEvent(new Event("input"))""", field, text)

    def refused(self, button: str, why: str) -> None:
        self.browser.click("#editor .actions :enabled", button)
        self.browser.wait("#editor-error", why)

    def confirm(self, button: str, then_shown: str) -> None:
        self.browser.click("#editor .actions :enabled", button)
        until("the dialog's end", lambda: self.browser.text("#editor"), lambda text: text == "")
        until(f"the key {then_shown}", lambda: self.browser.text("#crumbs button"),
              lambda text: text == then_shown)


def create(page: Page) -> None:
    page.begin("New key", name="a/../b")
    page.refused("Save", "without an empty part")
    page.enter(name=".#value")
    page.refused("Save", "is reserved")
    page.enter(name="port", value="mine")
    page.refused("Save", "app/port exists already. Nothing was saved")
    page.enter(name="port/beneath")
    page.refused("Save", "app/port exists already (file)")
    page.enter(name="port")  # its value is no longer shown, so "Save" must not overwrite it
    page.refused("Save", "app/port exists already. Nothing was saved")
    assert page.browser.text("#theirs pre") == "5432"
    page.enter(name="", value="")  # the other name's base must not be used
    page.browser.type("#name", f" db/{NAME} ")
    page.browser.type("#value", f"</textarea>{MARKUP}\n")
    page.confirm("Save", f"app db {SHOWN}")
    assert page.node.read(f"app/db/{NAME}") == f"</textarea>{MARKUP}\n" and page.value("port") == b"5432"


def edit_with_conflicts(page: Page) -> None:
    key = f"db/{NAME}"
    page.put(key, b"one\r\ntwo\r\n", f"?flags={FLAGS}")
    page.browser.wait("#content pre", "one two")
    page.begin("Edit", value="\ufeffone\n\U0001f600\n")
    page.confirm("Save", f"app db {SHOWN}")
    assert page.value(key) == "\ufeffone\r\n\U0001f600\r\n".encode() and page.entry(key)["Flags"] == FLAGS

    page.browser.wait("#content pre", "\U0001f600")
    page.begin("Edit", value="mine")
    for button, theirs in ("Save", f"first {MARKUP}"), ("Overwrite", f"second {MARKUP}"):
        page.put(key, theirs.encode(), "?flags=7")
        page.refused(button, "changed meanwhile. Nothing was saved")
        page.browser.wait("#theirs pre", theirs)
        assert page.value(key) == theirs.encode()
    assert page.browser.run("return document.getElementById('value').value") == "mine"
    assert page.browser.count_injected() == 0
    page.browser.fit(360, 740)
    page.confirm("Overwrite", f"app db {SHOWN}")
    assert page.value(key) == b"mine" and page.entry(key)["Flags"] == 7

    page.browser.wait("#content pre", "mine")
    page.begin("Edit", value="x" * (512 * 1024 + 1))
    page.refused("Save", "at most 512 KiB")
    page.enter(value="again")
    os.unlink(page.node.path(f"app/{key}"))
    page.refused("Save", "deleted meanwhile")
    assert page.value(key) is None
    page.confirm("Create it again", f"app db {SHOWN}")
    page.browser.wait("#content pre", "again")


def delete_with_a_conflict(page: Page) -> None:
    page.begin("Delete")
    page.put(f"db/{NAME}", b"newer")
    page.refused("Delete", "Nothing was deleted")
    assert page.browser.text("#theirs pre") == "newer" and page.value(f"db/{NAME}") == b"newer"
    page.confirm("Delete this value", "app")
    assert os.listdir(page.node.path("app")) == ["port"]


def not_editable(page: Page) -> None:
    page.node.write("app/large", "x" * (1024 * 1024 + 1))
    page.put("binary", b"\xff\0")
    page.put("mixed", b"a\r\nb\n")
    for name, why in ("large", "over 512 KiB"), ("binary", "Binary"), ("mixed", "mixed line endings"):
        page.show(name)
        page.browser.wait("#actions", why, "not editable")
        assert page.browser.text("#actions button") == "Delete"
    os.unlink(page.node.path("app/large"))


def lock(page: Page) -> None:
    session = page.server.new_session(APP_WRITER, Name=MARKUP + "x" * 200, TTL="1h")
    page.put("leader", b"held", f"?acquire={session}")
    page.put("leader/beneath", b"")
    page.show("leader/", ".#value")
    page.browser.wait("#holder", session, MARKUP, page.node.name, "TTL 1h")
    assert page.browser.count_injected() == 0
    page.browser.fit(360, 740)
    page.begin("Edit", value="edited")
    page.confirm("Save", "app leader .#value")
    assert page.value("leader") == b"edited" and page.server.holder("app/leader") == session

    page.put("copy", b"not held")
    os.setxattr(page.node.path("app/copy"), "user.consul.session", session.encode())
    page.show("copy")
    page.browser.wait("#content pre", "not held")
    assert page.browser.text("#holder") == ""

    page.show("leader/", ".#value")
    page.browser.wait("#holder", session)
    assert page.server.session(f"destroy/{session}").json is True
    until("a free key", lambda: page.browser.text("#holder, #content pre"), lambda text: text == "edited")


def large_freed_key(page: Page) -> None:
    """The session's end moves its ModifyIndex, but not its revision."""
    session = page.server.new_session(APP_WRITER)
    page.put("freed", b"", f"?acquire={session}")
    page.node.write("app/freed", "x" * (1024 * 1024 + 1))
    assert page.server.session(f"destroy/{session}").json is True
    page.show("freed")
    page.begin("Delete")
    page.confirm("Delete", "app")
    assert not os.path.exists(page.node.path("app/freed"))


def key_that_moves(page: Page) -> None:
    """Between its own file and its value file, as keys beneath it come and go."""
    page.put("moves", b"old")
    page.show("moves")
    page.begin("Edit", value="mine")
    page.put("moves/beneath", b"")
    page.put("moves", b"theirs")
    page.refused("Save", "changed meanwhile. Nothing was saved")
    assert page.browser.text("#theirs pre") == "theirs"
    page.confirm("Overwrite", "app moves .#value")
    assert page.value("moves") == b"mine"

    page.browser.wait("#content pre", "mine")
    page.begin("Delete")
    assert page.server.delete("app/moves/beneath").json is True
    page.put("moves", b"newer")
    page.refused("Delete", "Nothing was deleted")
    assert page.browser.text("#theirs pre") == page.node.read("app/moves") == "newer"
    page.confirm("Delete this value", "app")
    assert page.value("moves") is None


def full_volume(page: Page) -> None:
    page.show()
    ctl_ok(page.node, "volume", "set", "app", "--quota", "8K")
    page.browser.wait("#volume", "4 KiB of 8 KiB")
    page.begin("New key", name="more", value="x" * 9000)
    page.refused("Save", "nothing was changed")
    page.browser.type("#cancel", ENTER)
    assert "Discard" in page.browser.answer("accept")
    assert page.value("more") is None


def test_keys_are_created_edited_and_deleted(node: Node, server: Any, top: str) -> None:
    ctl_ok(node, "volume", "create", "app", "--quota", "2M", "--files", "50")
    node.write("app/port", "5432")
    with Browser(top) as browser:
        page = Page(browser, server, node)
        browser.open(f"http://127.0.0.1:{server.port}/#token={APP_TOKEN}")
        browser.wait("#volume", "4 KiB of 2 MiB", "1 of 50 files")
        assert browser.text("#actions") == ""
        page.show("port")
        browser.wait("#content pre", "5432")
        assert browser.text("#actions") == ""
        browser.click("#logout")
        browser.type("#token", f"{APP_WRITER}\n")
        for step in (create, edit_with_conflicts, delete_with_a_conflict, not_editable, lock, large_freed_key,
                     key_that_moves, full_volume):
            step(page)
        assert browser.errors() == []
