# SPDX-License-Identifier: MIT
"""programs.py - unchanged programs that were written for Consul, against raftfs-http."""
import base64
import contextlib
import http.server
import json
import os
import pathlib
import subprocess
import threading

from cluster import PATIENCE_S, free_port
from real_consul import environment, running
from transactions import commit, revision
from web import APP_TOKEN, TOKEN, Client, Server, until


def consul_command(server: Server) -> None:
    node = server.node
    settings = {"CONSUL_HTTP_ADDR": f"127.0.0.1:{server.port}", "CONSUL_HTTP_TOKEN": TOKEN}

    def kv(*argv: str, text: str = "", status: int = 0) -> str:
        done = subprocess.run(["consul", "kv", *argv], input=text, text=True, capture_output=True,
                              env=environment(**settings), timeout=PATIENCE_S)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    assert "No key exists" in kv("get", "app/port", status=1)
    kv("put", "-flags=42", "app/port", "5432")
    kv("put", "app/db/", "")
    kv("put", "app/db/name", "-", text="two\nlines")
    assert (node.read("app/port"), kv("get", "app/port")) == ("5432", "5432\n")
    index = str(revision(node.path("app/port")))
    detailed = dict(line.split()[:2] for line in kv("get", "-detailed", "app/port").splitlines())
    assert (detailed["Flags"], detailed["ModifyIndex"]) == ("42", index)
    kv("put", "-cas", f"-modify-index={index}", "-flags=42", "app/port", "5433")
    assert "CAS failed" in kv("put", "-cas", f"-modify-index={index}", "app/port", "late", status=1)
    assert kv("get", "-keys", "app/") == "app/db/\napp/port\n"
    assert kv("get", "-recurse", "-stale", "app") == "app/db/:\napp/db/name:two\nlines\napp/port:5433\n"
    kv("put", "app/port/x", "beneath")
    assert (kv("get", "app/port"), node.read("app/port/.#value")) == ("5433\n", "5433")
    assert "read-only" in kv("put", f"-token={APP_TOKEN}", "app/port", "", status=1)

    exported = kv("export", "app")
    assert [entry["key"] for entry in json.loads(exported)] == [
        "app/db/", "app/db/name", "app/port", "app/port/x"]
    kv("delete", "app/port")
    kv("delete", "-recurse", "app")
    assert os.listdir(node.mount) == []
    kv("import", "-", text=exported)
    assert kv("export") == exported
    kv("delete", "app/port/x")

    for options in ["-type=key", "-key=app/port"], ["-type=keyprefix", "-prefix=app/"]:
        log = pathlib.Path(f"{server.log_path}.watch")
        with running(["consul", "watch", *options, "cat"], str(log), **settings):
            for value in "one", "two", "three":
                node.write("app/port", value)
                until(f"a report of {value}", log.read_text,
                      lambda text: base64.b64encode(value.encode()).decode() in text)
            lines = log.read_text().count("\n")
            os.unlink(node.path("app/port"))
            until("a report of the deletion", log.read_text, lambda text: text.count("\n") > lines)
            assert "app/port" not in log.read_text().splitlines()[-1]
    kv("delete", "-recurse", "")


class Backend(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(204)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


def traefik(server: Server) -> None:
    """Its routes follow the keys, with a read-only token for only their prefix."""
    proxy, rule = Client(free_port()), "app/http/routers/web/rule"

    def wait_for(path: str, status: int) -> None:
        def ask() -> int:
            with contextlib.suppress(ConnectionError):
                return int(proxy.ask(path).status)
            return 0
        until(f"{status} for {path}", ask, lambda got: got == status)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Backend) as backend:
        threading.Thread(target=backend.serve_forever, daemon=True).start()
        server.put("app/http/services/web/loadbalancer/servers/0/url",
                   f"http://127.0.0.1:{backend.server_port}")
        server.put("app/http/routers/web/service", "web")
        server.put(rule, "Path(`/one`)")
        with running(["traefik", "--global.checknewversion=false", "--global.sendanonymoususage=false",
                      f"--entrypoints.web.address=127.0.0.1:{proxy.port}",
                      "--providers.providersthrottleduration=100ms", "--providers.consul.rootkey=app",
                      f"--providers.consul.endpoints=127.0.0.1:{server.port}",
                      f"--providers.consul.token={APP_TOKEN}"], f"{server.log_path}.traefik"):
            wait_for("/one", 204)
            server.put(rule, "Path(`/two`)")
            wait_for("/two", 204)
            wait_for("/one", 404)
            commit(server.node.mount, f"put {rule} Path(`/three`)")
            wait_for("/three", 204)
            os.rename(server.node.path("app/http/routers"), server.node.path("routers"))
            wait_for("/three", 404)
            os.rename(server.node.path("routers"), server.node.path("app/http/routers"))
            wait_for("/three", 204)
        backend.shutdown()
    server.delete("?recurse")
