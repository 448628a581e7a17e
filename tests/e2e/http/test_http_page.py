# SPDX-License-Identifier: MIT
"""The page in Chromium, without a reload. Few tests, because starting the browser is expensive."""
import contextlib
import os
import re
import signal

import pytest

from browser import MARKUP, Browser
from cluster import RAFTFS, run, write_until_done
from commands import ctl
from web import APP_TOKEN, TOKEN, Server, until

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("own_network")]


def browse(browser, node):
    assert browser.text("#browser") == ""
    browser.type("#token", "wrong\n")
    browser.wait("#login-error", "unknown token")
    browser.type("#token", f"{APP_TOKEN}\n")
    browser.wait("#content", "port")

    name = os.fsdecode(MARKUP.encode() + b"\xff%#?")
    write_until_done(node, "apple", "outside")
    write_until_done(node, f"app/{name}", f"<b>{MARKUP}</b>")
    assert "apple" not in browser.wait("#changes", f"app/{MARKUP}\\377%#?")
    browser.click("#content button", MARKUP)
    browser.wait("#content pre", f"<b>{MARKUP}</b>")
    assert browser.run("return document.querySelectorAll('main img, main b').length") == 0
    write_until_done(node, f"app/{name}", "a new value " + "x" * 300)
    browser.wait("#content pre", "a new value")


def fits_a_phone_in_both_schemes(browser):
    backgrounds = set()
    for scheme in "light", "dark":
        browser.emulate(360, 740, scheme)
        until("a page that fits", lambda: browser.run(
            "return innerWidth === 360 && document.documentElement.scrollWidth <= 360"))
        until(f"the {scheme} scheme", lambda: browser.run(
            f"return matchMedia('(prefers-color-scheme: {scheme})').matches"))
        backgrounds.add(browser.run("return getComputedStyle(document.body).backgroundColor"))
    assert len(backgrounds) == 2


def test_the_page_through_an_election(cluster, serve, top):
    with Browser(top) as browser:  # first, so that its start does not starve the nodes
        cluster.start(3, ("-o", "timeout=30"))
        watched, first, third = cluster.nodes
        os.mkdir(watched.path("app"))
        watched.write("app/port", "5432")
        server = serve(watched.mount)
        origin = f"http://127.0.0.1:{server.port}/"
        browser.open(origin)
        browser.wait("#banner", "Healthy")
        browser.wait("#members", watched.status()["version"], "this node")
        browse(browser, third)
        fits_a_phone_in_both_schemes(browser)

        write_until_done(watched, ".leader", first.name)
        browser.wait("#timeline", f"{first.name} leads")
        first.kill()
        browser.wait("#banner", "Needs attention", f"{first.name} at {first.address} cannot be reached")
        browser.wait("#members", "down", "unknown")
        browser.wait("#members", "down", "leader")
        until("the new term", lambda: (browser.text("#timeline li:first-child"), watched.status()),
              lambda seen: f"{seen[1]['leader']} leads term {seen[1]['term']} " in seen[0])
        third.kill()
        browser.wait("#banner", "No quorum")
        browser.wait("#timeline", "Quorum lost", f"{first.name} leads")
        first.restart()
        third.restart()
        browser.wait("#banner", "Healthy")

        server.process.send_signal(signal.SIGSTOP)  # harder to notice than a closed port
        browser.wait("#banner", "Connection lost")
        assert browser.run("return document.querySelectorAll('#banner.good, #members .good').length") == 0
        assert browser.text("#facts dd").split() == ["unknown"] * 7
        assert browser.text(".figure").split() == ["unknown"] * 2
        server.process.send_signal(signal.SIGCONT)
        browser.wait("#banner", "Healthy")

        watched.kill()
        browser.wait("#banner", "Mount unavailable", "has exited")
        browser.wait("#changes-note", "Not current")
        watched.restart()
        browser.wait("#banner", "Healthy")

        browser.click("#logout")
        assert "a new value" not in browser.run("return document.body.textContent")
        browser.open(f"{origin}#token={APP_TOKEN}")
        browser.wait("#content", "port")
        assert browser.run("return location.href") == origin
        with open(server.tokens, "w"):
            pass
        server.process.send_signal(signal.SIGHUP)
        browser.wait("#login-error", "unknown token")

        assert browser.errors() == []
        loaded = browser.run("return performance.getEntriesByType('resource').map((entry) => entry.name)")
        assert loaded and all(url.startswith(origin) and APP_TOKEN not in url for url in loaded)


def test_the_long_index_of_a_restored_cluster_stays_on_one_line(cluster, serve, top):
    with Browser(top) as browser:
        cluster.start(1)
        ctl(cluster.nodes[0], "backup", f"{top}/backup.db")
        new = cluster.add()
        run(RAFTFS, "--restore", f"{top}/backup.db", "-data", new.data, "-id", new.name, "-addr", new.address)
        new.start()
        browser.open(f"http://127.0.0.1:{serve(new.mount).port}/")
        until("the index", lambda: re.search(r"Commit index \d+(,\d{3}){3}", browser.text("#facts")))
        for width in 1280, 900, 600, 360:
            browser.fit(width, 740)
            assert browser.run("""const cell = document.querySelectorAll("#facts dd")[4];
                const text = document.createRange();
                text.selectNodeContents(cell);
                return [new Set([...text.getClientRects()].map((line) => line.top)).size,
                        cell.scrollWidth <= cell.clientWidth]""") == [1, True], width


def test_a_client_has_a_view_of_its_own(fleet, top):
    with Browser(top) as browser, contextlib.ExitStack() as running:
        member, second, third = (fleet.add() for _ in range(3))
        for other in second, third:  # so that the client cannot move
            other.own_options = other.own_options[:other.own_options.index("-client-addr")]
        fleet.start_all(("-o", "timeout=30"))
        client = fleet.client(fleet.volume("web"), [member], ("-o", "consistency=local"))
        write_until_done(member, f"web/{MARKUP}", "value")
        inside, outside = servers = [Server(top, client.mount), Server(top, member.mount)]
        for server in servers:
            server.start()
            running.callback(server.stop)
        browser.open(f"http://127.0.0.1:{outside.port}/")
        browser.wait("#facts", "Clients here 1 ")

        browser.open(f"http://127.0.0.1:{inside.port}/#token={TOKEN}")
        browser.wait("#facts", f"Connected to {member.name}", "Access read-only", "Consistency local")
        browser.wait("#content", MARKUP)
        browser.wait("#volume", "4 KiB of", "files")
        until("no editor on a read-only client", lambda: browser.text("#actions"), lambda text: text == "")
        third.kill()
        assert "every member" not in browser.wait("#banner", "Client healthy", f"{third.name} is down")
        assert browser.text("#terms, #rate, #latency, #quotas") == "" and browser.count_injected() == 0
        browser.fit(360, 740)

        outside.wait_status("its one client", lambda status: status["clients"] == 1)
        member.kill()
        outside.wait_status("an unknown number", lambda status: status["clients"] is None)
        browser.wait("#banner", "Disconnected", "Serving the last known state")
        until("a growing age", lambda: browser.text("#facts"),
              lambda text: re.search(r"Connected to none Replica's age \d+ (s|min) ", text))
        assert browser.run("return document.querySelectorAll('#members .good').length") == 0
        assert browser.errors() == []
