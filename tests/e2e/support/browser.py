# SPDX-License-Identifier: MIT
"""browser.py - headless Chromium, driven through chromedriver by the WebDriver protocol."""
import base64
import contextlib
import http.client
import json
import os
import shutil
import signal
import subprocess

from cluster import PATIENCE_S, free_port
from web import until

FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
         "--disable-background-networking", "--disable-component-update", "--disable-dev-shm-usage",
         "--no-proxy-server", "--remote-debugging-pipe",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
MARKUP = "<img src=x onerror=alert(1)>"
TAB, ENTER, ESCAPE = "\ue004", "\ue007", "\ue00c"


class Browser:
    def __init__(self, top):
        self.home = f"{top}/browser"
        self.port = free_port()
        self.session = ""
        self.driver = None

    def __enter__(self):
        chromium, driver = shutil.which("chromium"), shutil.which("chromedriver")
        assert chromium and driver, "install these Debian packages first: chromium chromium-driver"
        os.mkdir(self.home)
        self.driver = subprocess.Popen([driver, f"--port={self.port}"], start_new_session=True,
                                       stdout=subprocess.DEVNULL, env={**os.environ, "HOME": self.home})
        flags = FLAGS + [f"--user-data-dir={self.home}/profile"]
        if os.geteuid() == 0:
            flags.append("--no-sandbox")  # Chromium does not start as root otherwise
        try:
            until("chromedriver's start", self.is_ready)
            created = self.call("POST", "/session", capabilities={"alwaysMatch": {
                "goog:chromeOptions": {"binary": chromium, "args": flags},
                "goog:loggingPrefs": {"browser": "ALL"}}})
        except BaseException:
            self.__exit__()
            raise
        self.session = f"/session/{created['sessionId']}"
        return self

    def __exit__(self, failure=None, *_):
        try:
            if self.session and failure:  # the page does not say why a request failed
                print(*(entry["message"] for entry in self.log()), sep="\n")
            if self.session:
                self.call("DELETE", "")
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.driver.pid, signal.SIGKILL)
            self.driver.wait()

    def is_ready(self):
        assert self.driver.poll() is None
        with contextlib.suppress(ConnectionError):
            return self.call("GET", "/status")["ready"]

    def call(self, method, path, **body):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port,
                                                           timeout=3 * PATIENCE_S)) as connection:
            connection.request(method, self.session + path, json.dumps(body) if method == "POST" else None)
            response = connection.getresponse()
            value = json.load(response)["value"]
        assert response.status == 200, value
        return value

    def open(self, url):
        self.call("POST", "/url", url=url)

    def run(self, script, *args):
        return self.call("POST", "/execute/sync", script=script, args=args)

    def text(self, selector):
        """What a reader sees in the elements, with single spaces; "" if they are hidden."""
        return " ".join(self.run("""return [...document.querySelectorAll(arguments[0])]
            .filter((e) => e.checkVisibility()).map((e) => e.innerText).join(" ")""", selector).split())

    def wait(self, selector, *texts):
        return until(f"{texts} in {selector}", lambda: self.text(selector),
                     lambda seen: all(text in seen for text in texts))

    def click(self, selector, text=""):
        """Finds and clicks in one step, since the page may replace the element at any time."""
        until(f"a click on {text!r} in {selector}", lambda: self.run("""
            const found = [...document.querySelectorAll(arguments[0])]
                .find((e) => e.checkVisibility() && e.innerText.includes(arguments[1]));
            found?.click();
            return Boolean(found)""", selector, text))

    def type(self, selector, text):
        (found,) = self.call("POST", "/element", using="css selector", value=selector).values()
        self.call("POST", f"/element/{found}/value", text=text)

    def press(self, keys):
        """Types wherever the focus is."""
        self.call("POST", "/actions", actions=[{"type": "key", "id": "keyboard", "actions": [
            {"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]}])

    def value(self, selector):
        return self.run("return document.querySelector(arguments[0]).value", selector)

    def answer(self, choice):
        """Accepts or dismisses the page's question, and returns it."""
        question = self.call("GET", "/alert/text")
        self.call("POST", f"/alert/{choice}")
        return question

    def emulate(self, width, height, scheme):
        self.call("POST", "/goog/cdp/execute", cmd="Emulation.setDeviceMetricsOverride",
                  params={"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})
        self.call("POST", "/goog/cdp/execute", cmd="Emulation.setEmulatedMedia",
                  params={"features": [{"name": "prefers-color-scheme", "value": scheme}]})

    def fit(self, width, height):
        """Neither the page nor an open dialog scrolls sideways."""
        self.emulate(width, height, "light")
        until("a page that fits", lambda: self.run("""return innerWidth === arguments[0] &&
            [...document.querySelectorAll("html, dialog")].every((e) => e.scrollWidth <= e.clientWidth)""",
                                                   width))

    def count_injected(self):
        """The elements that MARKUP would make, if it were taken as HTML."""
        return self.run("return document.querySelectorAll('[onerror]').length")

    def screenshot(self, path):
        with open(path, "wb") as f:
            f.write(base64.b64decode(self.call("GET", "/screenshot")))

    def log(self):
        """The console's entries since the last call."""
        return self.call("POST", "/se/log", type="browser")

    def errors(self):
        """Exceptions and policy violations so far; not failed requests."""
        return [entry for entry in self.log() if entry["level"] == "SEVERE" and entry["source"] != "network"]
