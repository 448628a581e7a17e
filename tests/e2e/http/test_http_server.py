# SPDX-License-Identifier: MIT
"""The command line, TLS, and the limits of connections and requests. Little of it needs a mount."""
import contextlib
import os
import signal
import socket
import subprocess

import pytest

from blocked_logs import fill_pipe
from cluster import PATIENCE_S, free_port, readable, run
from commands import fails
from web import HTTP, TOKEN, Server, until


@pytest.fixture
def server(serve, top):
    return serve(f"{top}/absent")


def connect(server):
    return socket.create_connection(("127.0.0.1", server.port), PATIENCE_S)


def is_closed(connection):
    try:
        return connection.recv(1) == b""
    except ConnectionError:
        return True


def test_errors_at_startup(server, top):
    assert run(HTTP, "-version").stdout.startswith("raftfs-http ")
    assert "-tokens FILE" in run(HTTP, "--help").stdout
    start = [HTTP, "-m", top, "-listen", f"127.0.0.1:{free_port()}"]
    fails([HTTP], 2, "-m DIR is required")
    fails([*start, "-tokens"], 2, "-tokens needs a value")
    fails([*start, "-unknown"], 2, "unknown option -unknown")
    fails([*start, "extra"], 2, "unexpected argument extra")
    fails([*start, "-tls-cert", "file"], 2, "together")
    fails([*start, "-datacenter", 'a"b'], 2, "lower-case letters")
    for address in "8500", ":8500", "127.0.0.1:", "127.0.0.1:65536", "::1:80", "127.0.0.1:http":
        fails([HTTP, "-m", top, "-listen", address], 2, "HOST:PORT")
    fails([HTTP, "-m", top, "-listen", f"127.0.0.1:{server.port}"], 1, "Address already in use")
    fails([*start, "-tokens", f"{top}/absent"], 2, "cannot open")
    fails([*start, "-tokens", top], 2, "not a regular file")
    with open(server.tokens, "w") as f:
        f.write(f"\n{TOKEN} readonly\n")
    assert TOKEN not in fails([*start, "-tokens", server.tokens], 2, "line 2", "expected TOKEN ro|rw")


def test_a_setting_without_effect_in_the_units_file_stops_the_start(serve, top):
    conf = f"{top}/web.conf"
    environment = {**os.environ, "RAFTFS_UNIT_CONF": conf}

    def write(line_end):
        with open(conf, "w") as f:
            f.write(f"MOUNTPOINT={top}\nOPTIONS=-tokens tokens{line_end}  -tls-cert a -tls-key b\n")

    write("\n")
    r = subprocess.run([HTTP, "-m", top, "-listen", "127.0.0.1:0"], env=environment, capture_output=True,
                       text=True, timeout=PATIENCE_S)
    assert r.returncode == 2 and "line 3: this line (-tls-cert, -tls-key) has no effect" in r.stderr, r
    write(" \\\n")
    assert "no effect" not in serve(top, env=environment).log()


def test_health_says_that_tokens_were_not_reloaded(serve, node):
    def reload(text):
        with open(server.tokens, "w") as f:
            f.write(text)
        server.process.send_signal(signal.SIGHUP)

    server = serve(node.mount)
    server.wait("/health", 200)
    reload("another-0123456789 wr\n")
    server.hear("tokens not reloaded")
    reply = server.ask("/health")
    assert reply.status == 503 and "revoked tokens may still work" in reply.text
    server.wait("/health?quorum", 200)
    reload("another-0123456789 rw\n")
    server.wait("/health", 200)
    assert server.get("key").status == 403


def test_paths_methods_and_headers(server):
    for path, kind in [("/", "text/html"), ("/page.js", "text/javascript"), ("/page.css", "text/css"),
                       ("/keys.js", "text/javascript"), ("/editor.js", "text/javascript"),
                       ("/icon.svg", "image/svg+xml")]:
        reply, head = server.ask(path), server.ask(path, method="HEAD")
        assert reply.status == 200 and reply.headers["Content-Type"].startswith(kind)
        assert "default-src 'none'" in reply.headers["Content-Security-Policy"]
        assert reply.headers["X-Content-Type-Options"] == "nosniff"
        assert (head.status, int(head.headers["Content-Length"])) == (200, len(reply.body))
    for path in "/absent", "/health/", "/healthy", "/api/keysx", "/page.js%00", "/v10", "//":
        assert server.ask(path).status == 404
    for method, path, status in [
            ("GET", "/v1/kv/key?raw", 500), ("PUT", "/v1/kv/key", 500), ("DELETE", "/v1/kv/?recurse", 500),
            ("GET", "/v1/session/list", 500), ("GET", "/api/keys/key", 503), ("GET", "/health", 503),
            ("GET", "/v1/kv/key?index=1", 500), ("GET", "/v1/status/leader", 503), ("GET", "/v1/txn", 405),
            ("POST", "/v1/kv/key", 405), ("PUT", "/v1/catalog/register", 501), ("GET", "/v1/agent/join", 501),
            ("PUT", "/v1/kv/key?acquire=a", 500), ("PUT", "/v1/kv/key?release=a", 500)]:
        assert server.ask(path, TOKEN, method, body=b"v" if method == "PUT" else None).status == status
    assert server.txn({"KV": {"Verb": "get", "Key": "key"}}).status == 500


def test_oversized_and_malformed_requests(server):
    def status_of(request):
        with connect(server) as connection, contextlib.suppress(ConnectionError):
            connection.sendall(request.encode())
            return connection.recv(100)[9:12].decode() or None

    start = f"PUT /v1/kv/a?token={TOKEN} HTTP/1.1\r\nHost: a\r\n"
    assert status_of(f"{start}Content-Length: {2**20 + 1}\r\n\r\n") == "413"
    assert status_of(f"{start}Content-Length: {TOKEN}\r\n\r\n") == "400"
    # The server closes these with data unread, so the client may get a reset instead of the reply.
    assert status_of(f"{start}X: {'x' * 40000}\r\n\r\n") in ("431", None)
    assert status_of(f"GET /{'x' * 40000} HTTP/1.1\r\n\r\n") in ("414", None)
    chunks = f"10000\r\n{'x' * 0x10000}\r\n" * 17
    assert status_of(f"{start}Transfer-Encoding: chunked\r\n\r\n{chunks}0\r\n\r\n") == "413"
    assert server.ask("/").status == 200


def test_a_client_that_sends_all_of_an_oversized_body_gets_the_reply(server):
    """OpenTofu does, and splits its state at these words. The body exceeds the sockets' buffers."""
    for size in 2**20 + 1, 2**26:
        reply = server.ask("/v1/txn", TOKEN, "PUT", body=bytes(size))
        assert reply.status == 413 and "too large" in reply.text


@pytest.mark.long
def test_slow_clients_delay_no_other_and_are_closed(serve, top):
    server = serve(f"{top}/absent", connections=256)
    assert "only 256 connections fit" in server.log()
    with contextlib.ExitStack() as stack:
        quick = stack.enter_context(contextlib.closing(server.connect()))

        def ask():
            quick.request("GET", "/")
            return quick.getresponse().read()

        assert ask()
        first = quick.sock
        slow = [stack.enter_context(connect(server)) for _ in range(255)]
        with connect(server) as one_too_many:
            one_too_many.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert is_closed(one_too_many)
        trickling = slow[0]
        trickling.sendall(b"GET / HTTP/1.1\r\nX: ")

        def trickle():
            assert ask()
            with contextlib.suppress(ConnectionError):
                trickling.sendall(b"x")
            return readable(trickling, 0.2)

        until("the end of a slow request", trickle)
        assert all(map(is_closed, slow))
        assert ask() and quick.sock is first  # older than the deadline, but each request was quick

    def is_served():
        with contextlib.suppress(ConnectionError):
            return server.ask("/").status == 200
    until("a free connection", is_served)


def test_tls(serve, top):
    for name in "own", "other":
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1",
            "-keyout", f"{top}/{name}.key", "-out", f"{top}/{name}.crt")
    server = serve(top, options=["-tls-cert", f"{top}/own.crt", "-tls-key", f"{top}/own.key"])
    assert f"https://127.0.0.1:{server.port}/" in server.log()

    def curl(scheme, *options):
        return run("curl", "-q", "-sf", "--noproxy", "*", "--cacert", f"{top}/own.crt", *options,
                   f"{scheme}://127.0.0.1:{server.port}/api/token?token={TOKEN}", check=False).stdout

    assert '"access":"rw"' in curl("https", "--tlsv1.3")
    assert '"access":"rw"' in curl("https", "--tls-max", "1.2")
    assert curl("https", "--tlsv1.0", "--tls-max", "1.1", "--ciphers", "DEFAULT@SECLEVEL=0") == ""
    assert curl("http") == ""
    for certificate, key in ("own.crt", "other.key"), ("own.key", "own.key"):
        r = subprocess.run([HTTP, "-m", top, "-listen", "127.0.0.1:0", "-tls-cert", f"{top}/{certificate}",
                            "-tls-key", f"{top}/{key}"], capture_output=True, text=True, timeout=PATIENCE_S)
        assert r.returncode == 2 and "check -tls-cert and -tls-key" in r.stderr, r


def test_a_prefix_that_is_typed_as_a_path_is_warned_of_and_keeps_its_meaning(serve, top):
    typed = {f"path-{TOKEN}": f"{top}/absent/app", f"star-{TOKEN}": "app/*", TOKEN: "/app"}
    lines = "".join(f"{token} rw {prefix}\r\n" for token, prefix in typed.items())
    server = serve(f"{top}/absent", tokens=f"\ufeff{lines}")
    warnings = [line for line in server.log().splitlines() if "warning" in line and ", line " in line]
    assert len(warnings) == 2, server.log()
    assert "line 1: the prefix begins with the mount point" in warnings[0]
    assert "line 2: a * in the prefix is no wildcard" in warnings[1]
    for token, prefix in typed.items():
        assert server.ask("/api/token", token).json["prefix"] == prefix.lstrip("/")


def test_a_blocked_log_holds_up_neither_requests_nor_the_stop(top):
    server = Server(top, f"{top}/absent")
    with subprocess.Popen(server.argv, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert any(" serves " in line for line in process.stderr)
            fill_pipe(f"/proc/{process.pid}/fd/2")
            with open(server.tokens, "w"):
                pass
            process.send_signal(signal.SIGHUP)  # it logs that
            until("the reload", lambda: server.key("k"), lambda reply: "unknown token" in reply.text)
            process.terminate()
            assert process.wait(PATIENCE_S) == 0
        finally:
            process.kill()
