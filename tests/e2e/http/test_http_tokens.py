# SPDX-License-Identifier: MIT
"""Tokens that others could learn are refused, and an edit of their file takes effect."""
import os
import pathlib
import resource
import signal

import pytest

from certificates import Files
from cluster import run
from commands import fails
from network import isolated
from web import HTTP, TOKEN, Server

OTHER = "another-0123456789"


def write(path, text, encoding="utf-8"):
    path.touch(0o600)
    path.write_bytes(text.encode(encoding))


def test_secrets_that_others_could_learn_are_refused(top):
    tokens, tls = pathlib.Path(top, "tokens"), Files(top)
    tls.issue()
    with isolated():
        start = [HTTP, "-m", top, "-tokens", tokens, "-listen"]
        for check in [], ["-check"]:
            write(tokens, f"{TOKEN} rw\n{'x' * 15} ro\n")
            assert "xxx" not in fails([*start, "127.0.0.1:0", *check], 2, "line 2", "fewer than 16")
            write(tokens, f"{'x' * 16} ro\n")
            for secret in tokens, tls.key:
                for mode in 0o604, 0o602:
                    os.chmod(secret, mode)
                    fails([*start, "127.0.0.1:0", *tls.options, *check], 2, str(secret), "chmod o=", lines=2)
                os.chmod(secret, 0o640)
            for address in "0.0.0.0:0", "[::]:0", "[::ffff:0.0.0.0]:0":
                fails([*start, address, *check], 2, "-tls-cert", "-no-tls", lines=2)
        for address in "127.0.0.2:0", "[::1]:0", "[::ffff:127.0.0.1]:0":
            run(*start, address, "-check")
        run(*start, "0.0.0.0:0", *tls.options, "-check")
        run(HTTP, "-m", top, "-listen", "0.0.0.0:0", "-check")
        fails([HTTP, "-m", "~/m", "-check"], 2, "nothing is expanded")
        fails([*start, "0.0.0.0:0", *tls.options, "-no-tls"], 2, "only one")

        server = Server(top, top)
        server.argv += ["-listen", f"0.0.0.0:{server.port}", "-no-tls"]
        with server:
            assert server.ask("/api/token", TOKEN).status == 200
            run(*server.argv, "-check")  # while the port is taken


def test_an_edit_is_loaded_without_a_signal(serve, top):
    server = serve(f"{top}/absent")
    write(pathlib.Path(top, "new"), f"{OTHER} ro\r\n", "utf-16")
    os.rename(f"{top}/new", server.tokens)
    server.wait("/api/token", 403, token=TOKEN)
    assert server.ask("/api/token", OTHER).status == 200


@pytest.mark.long
def test_an_edit_that_could_not_be_read_is_tried_again(serve, top):
    server = serve(f"{top}/absent")
    limits = resource.prlimit(server.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(server.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    write(pathlib.Path(server.tokens), f"{OTHER} ro\n")
    server.hear("tokens not reloaded")
    resource.prlimit(server.process.pid, resource.RLIMIT_NOFILE, limits)
    server.wait("/api/token", 403, token=TOKEN)
    assert server.log().count("tokens not reloaded") == 1

    pathlib.Path(server.tokens).write_bytes("\ud800 ro\n".encode("utf-16", "surrogatepass"))
    server.hear("save the file as UTF-8")


def test_a_refused_file_revokes_but_grants_nothing(serve, top):
    server = serve(f"{top}/absent")
    tokens, added = pathlib.Path(server.tokens), "added-0123456789"
    write(tokens, f"{TOKEN} rw\n{OTHER} rw app\n")
    server.process.send_signal(signal.SIGHUP)
    server.wait("/api/token", 200, token=OTHER)
    before = server.ask("/api/token", OTHER).json
    tokens.chmod(0o644)
    write(tokens, f"{OTHER} rw\n{added} rw\n")
    server.wait("/api/token", 403, token=TOKEN)
    assert server.ask("/api/token", added).status == 403 and server.ask("/api/token", OTHER).json == before
    write(tokens, f"{OTHER} rw elsewhere\nshort rw\n")
    tokens.chmod(0o600)
    server.process.send_signal(signal.SIGHUP)
    server.wait("/api/token", 403, token=OTHER)


@pytest.mark.long
def test_a_file_that_may_be_half_written_is_reported_and_needs_a_signal(server):
    tokens = pathlib.Path(server.tokens)
    for text, said in [("", "is empty"), (f"{TOKEN} rw\nadmin rw\n", "fewer than 16"),
                       (f"{OTHER} rw", "last newline")]:
        write(tokens, text)
        server.hear(said)
        server.wait("/health", 503, "revoked tokens may still work")
        assert [server.ask("/api/token", t).status for t in (TOKEN, OTHER, "admin")] == [200, 403, 403]
    server.process.send_signal(signal.SIGHUP)
    server.wait("/health", 200)
    assert [server.ask("/api/token", token).status for token in (TOKEN, OTHER)] == [403, 200]

    tokens.chmod(0o644)
    server.wait("/health", 503)
    tokens.chmod(0o600)  # the text is the one that was loaded, so it needs no signal
    server.wait("/health", 200)
