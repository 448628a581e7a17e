# SPDX-License-Identifier: MIT
"""The page loses no text, key, token or place. A proxy delays and fails requests."""
import contextlib
import http.server
import os
import signal
import threading

import pytest

from browser import ENTER, ESCAPE, TAB, Browser
from commands import ctl_ok
from web import APP_TOKEN, APP_WRITER, TOKEN, TOKENS, until

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("own_network")]


class Relay(http.server.BaseHTTPRequestHandler):
    def relay(self):
        proxy = self.server
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.command != "GET":
            proxy.passes_changes.wait()
        reply = proxy.target.ask(self.path, None, self.command, self.headers.items(), body or None)
        with contextlib.suppress(ConnectionError):  # the page was left
            if self.path.startswith(proxy.failing):
                self.send_error(502)
                return
            self.send_response(reply.status)
            self.send_header("Content-Type", reply.headers.get("Content-Type", "text/plain"))
            self.end_headers()
            self.wfile.write(reply.body)

    do_GET = do_PUT = do_DELETE = relay

    def log_message(self, *_):
        pass


@pytest.fixture
def proxy(server):
    """It replaces the answers for paths that start with one of `failing`."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Relay) as proxy:
        proxy.target, proxy.failing, proxy.passes_changes = server, (), threading.Event()
        proxy.origin = f"http://127.0.0.1:{proxy.server_port}/"
        proxy.passes_changes.set()
        threading.Thread(target=proxy.serve_forever).start()
        yield proxy
        proxy.passes_changes.set()
        proxy.shutdown()


@pytest.fixture
def browser(node, proxy, top):
    os.mkdir(node.path("app"))
    node.write("app/port", "5432")
    with Browser(top) as browser:
        browser.open(f"{proxy.origin}#token={APP_WRITER}")
        browser.wait("#content", "port")
        yield browser
        assert browser.errors() == []


def edit_port(browser, text):
    browser.click("#content button", "port")
    browser.click("#actions button", "Edit")
    browser.type("#value", text)


def await_closed(browser):
    until("the dialog's end", lambda: browser.text("#editor"), lambda text: text == "")


def set_tokens(server, text):
    with open(server.tokens, "w") as f:
        f.write(text)
    server.process.send_signal(signal.SIGHUP)


def test_the_editor_outlives_its_token(browser, node, server, proxy):
    edit_port(browser, "1")
    set_tokens(server, TOKENS.replace(f"{APP_WRITER} RW", f"{APP_WRITER} ro"))
    browser.wait("#editor-login", "read-only")
    set_tokens(server, TOKENS.replace(f"{APP_WRITER} RW app\n", ""))
    browser.wait("#editor-login", "unknown token")
    browser.press("2")
    assert browser.text("#editor .actions :enabled") == "Cancel"
    browser.open(f"{proxy.origin}#token={APP_TOKEN}")
    browser.wait("#editor-login", "read-only")
    browser.type("#editor-token", TOKEN + ENTER)
    browser.wait("#confirm:enabled", "Save")
    browser.click("#confirm:enabled")
    await_closed(browser)
    assert node.read("app/port") == "543212"


def test_a_pending_save_is_shown_and_loses_no_later_text(browser, node, proxy):
    edit_port(browser, "1")
    proxy.passes_changes.clear()
    browser.click("#confirm")
    browser.press("2" + ESCAPE)  # a question would fail the next command
    assert "Saving" in browser.text("#editor-status") and browser.text("#editor button:enabled") == ""
    proxy.passes_changes.set()
    browser.wait("#editor-status", "The earlier text was saved", "not saved yet")
    assert (node.read("app/port"), browser.value("#value")) == ("54321", "543212")

    proxy.failing = ("/v1/kv",)
    browser.click("#confirm:enabled")
    browser.wait("#editor-messages", "HTTP 502", "may still take effect")
    browser.press(ESCAPE)
    assert "may still take effect" in browser.answer("dismiss")
    proxy.failing = ()
    browser.click("#confirm:enabled")  # on top of its own first save
    await_closed(browser)

    browser.wait("#content pre", "543212")
    browser.click("#actions button", "Edit")
    browser.press("3")
    proxy.failing = ("/v1/kv",)
    browser.click("#confirm:enabled")
    browser.wait("#editor-status", "may still take effect")
    assert node.read("app/port") == "5432123"
    proxy.failing = ()
    browser.press("4")
    browser.click("#confirm:enabled")  # its own unconfirmed change is no conflict
    await_closed(browser)
    assert node.read("app/port") == "54321234"


def test_overwriting_and_discarding_are_deliberate(browser, node):
    browser.click("#actions button", "New key")
    browser.press("port" + ENTER)
    browser.wait("#editor-error", "exists already")
    browser.press(ENTER)
    assert browser.text("#editor-status") == "" and browser.text("#theirs pre") == "5432"
    assert node.read("app/port") == "5432"
    browser.press(TAB + "mine" + TAB + ENTER)
    assert "Discard" in browser.answer("dismiss")

    browser.press(TAB)
    node.write("app/port", "newer")
    browser.press(ENTER)
    browser.wait("#theirs pre", "newer")
    browser.press(ENTER)
    assert browser.text("#editor-status") == "" and node.read("app/port") == "newer"
    browser.press(TAB * 3 + ENTER)
    await_closed(browser)
    assert node.read("app/port") == "mine"


def test_the_place_and_the_token_are_kept(browser, node, proxy):
    def place():
        return browser.run("""return [document.activeElement.dataset.key,
            document.getElementById("filter").value, document.querySelector("#content .rows")?.scrollTop]""")

    for i in range(40):
        node.write(f"app/key{i:02}", "v")
    browser.wait("#content", "key39")
    browser.type("#filter", "key" + TAB * 31)
    before = place()
    assert before[:2] == ["app/key30", "key"] and before[2] > 0
    node.write("app/key30", "longer")
    os.unlink(node.path("app/key39"))
    browser.wait("#content", "key30 6 B", "39 of 40 names")
    assert place() == before

    browser.press(ENTER)
    browser.wait("#content pre", "longer")
    assert place()[0] == "app/key30"
    browser.call("POST", "/back")
    until("the same place", place, lambda seen: seen == before)

    proxy.failing = ("/api",)
    browser.wait("#stale", "Not current", "HTTP 502")
    assert place() == before
    browser.call("POST", "/refresh")
    browser.wait("#login-error", "tried again", "HTTP 502")
    proxy.failing = ()
    browser.wait("#content", "key30")

    ctl_ok(node, "volume", "create", "app/volume", "--quota", "1M")
    browser.emulate(360, 500, "light")
    browser.wait("#volumes", "app/volume")
    browser.run("document.getElementById('quotas').scrollIntoView({ block: 'end' })")
    browser.click("#volumes button", "app/volume")
    browser.wait("#content", "Empty")
    assert browser.run(
        "return document.getElementById('content').getBoundingClientRect().bottom <= innerHeight")
