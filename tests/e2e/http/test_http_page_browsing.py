# SPDX-License-Identifier: MIT
"""The page's addresses, listings and stale reads, and the API beneath them."""
import os

import pytest

from browser import ESCAPE, Browser
from cluster import until_done, write_until_done
from web import APP_TOKEN, APP_WRITER, until

ODD = "50% \\ #?\u00fc"


def fill(node):
    until_done(lambda: os.makedirs(node.path(f"app/{ODD}"), exist_ok=True))
    write_until_done(node, "app/Port", "5432")
    write_until_done(node, f"app/{ODD}/host", "x" * 2048)
    until_done(lambda: os.utime(node.path("app/Port"), (0, 1_000_000_000)))


def test_a_listing_has_details_on_request(node, server):
    fill(node)
    os.symlink("/etc/passwd", node.path("app/link"))
    for query in "details", "details&stale":
        directory, file, link = server.key(f"app?{query}").json["entries"]
        assert file == {"name": "Port", "type": "file", "size": 4, "mtime": 1_000_000_000}
        assert (directory["size"], link["size"]) == (None, None) and directory["mtime"] and link["mtime"]
    for key in "", "app", "app/Port", "app/link":
        assert server.key(f"{key}?stale").json == server.key(key).json
    for key, status in ("app/absent", 404), ("app/link/x", 403), (".raft/local", 400), ("../x", 400):
        assert server.key(f"{key}?stale").status == server.key(key).status == status
    assert server.key("other?stale", APP_TOKEN).status == 403


def check_addresses(browser, origin):
    browser.click("#content button", "50%")
    browser.click("#content button", "host")
    browser.wait("#content pre", "xxx")
    browser.call("POST", "/refresh")
    browser.wait("#content pre", "xxx")
    browser.call("POST", "/back")
    browser.wait("#content li", "host 2 KiB")
    browser.call("POST", "/back")
    browser.wait("#content li", "Port")
    browser.call("POST", "/forward")
    browser.wait("#content li", "host")
    for address, shown in (("app/Port", "5432"), ("app/../../x", "Port"), ("app/absent", "no such key"),
                           ("%ff", "Port"), ("other", "outside this token's prefix"), ("app/", "Port"),
                           (f"app/{ODD}/host", "xxx"), ("app/x\\..\\Port", "no such key"), ("app", "Port"),
                           ("app/x/\\056\\056/Port", "no such key"), ("%zz", "This token can read app")):
        browser.open(f"{origin}#/{address}")
        browser.wait("#content", shown)
    browser.click("#content button", "app")


def check_link(browser, origin):
    """The keys are at the end of the page, so a link to one must scroll there."""
    browser.emulate(800, 500, "light")
    browser.open("about:blank")
    browser.open(f"{origin}#/app/%20two%20%20spaces")
    browser.wait("#content", "no such key")
    assert browser.run("return document.getElementById('crumbs').innerText").endswith("/ two  spaces")
    until("a key in view", lambda: browser.run(
        "return document.getElementById('content').getBoundingClientRect().bottom <= innerHeight"))
    browser.click("#crumbs button", "app")


def check_filter(browser):
    browser.wait("#content li", "Port 4 B 2001-09-09 01:46:40")
    browser.type("#filter", " pOR")
    browser.wait("#content .note", "1 of 2 names match")
    assert browser.text("#content button") == "Port"
    browser.fit(360, 740)
    browser.click("#content button", "Port")
    browser.wait("#content pre", "5432")
    browser.click("#crumbs button", "app")
    browser.wait("#content .note", "1 of 2 names match")
    browser.type("#filter", "\b" * 4)
    browser.wait("#content", "50%", "Port")


def check_escape(browser):
    def is_closed():
        return browser.text("#editor") == ""

    def asks_before_reload():
        return browser.run("return !dispatchEvent(new Event('beforeunload', { cancelable: true }))")

    browser.click("#content button", "Port")
    browser.click("#actions button", "Edit")
    browser.type("#value", ESCAPE)
    until("the end of an untouched edit", is_closed)
    browser.click("#actions button", "Edit")
    assert not asks_before_reload()
    browser.type("#value", "1")
    assert asks_before_reload()
    for answer in "dismiss", "dismiss", "accept":
        assert "1" in browser.run("return document.getElementById('value').value") and not is_closed()
        browser.type("#value", ESCAPE)
        assert "Discard" in browser.answer(answer)
    until("the end of a discarded edit", is_closed)
    assert not asks_before_reload()


@pytest.mark.long
@pytest.mark.usefixtures("own_network")
def test_keys_are_browsed_by_address_and_in_an_outage(cluster, serve, top):
    cluster.start(2, ["-o", "timeout=2"])
    node, other = cluster.nodes
    node.wait_level()
    fill(node)
    origin = f"http://127.0.0.1:{serve(node.mount).port}/"
    with Browser(top) as browser:
        browser.open(f"{origin}#token={APP_WRITER}")
        check_addresses(browser, origin)
        check_link(browser, origin)
        check_filter(browser)
        check_escape(browser)

        other.kill()
        node.wait("the loss of the quorum", lambda s: s["leader"] == "-")
        browser.wait("#stale, #content pre", "Possibly stale", "5432")  # it was open before the outage
        browser.open(f"{origin}#/app/absent")
        browser.wait("#content", "no such key, but it may be stale")
        browser.click("#crumbs button", "app")
        browser.wait("#content li", "Port 4 B")
        browser.click("#content button", "Port")
        browser.wait("#stale, #content pre", "Possibly stale", "5432")
        assert browser.text("#actions") == ""
        other.restart()
        browser.wait("#actions", "Edit")
        assert browser.text("#stale") == "" and browser.errors() == []
