# SPDX-License-Identifier: MIT
"""The certificate is renewed while the server runs, and its expiry does not go unnoticed."""
import concurrent.futures
import os
import re
import signal
import ssl
import threading
import time

import pytest

from certificates import DAY_S, Files, connect, request, served
from cluster import run

RELOADED, KEPT = "certificate loaded from", "certificate not reloaded"


@pytest.fixture
def files(top):
    return Files(top)


def reload(server, expected):
    times = server.log().count(expected)
    server.process.send_signal(signal.SIGHUP)
    server.hear(expected, times + 1)


def test_a_renewal_keeps_connections(serve, node, files):
    old = files.issue()
    server = serve(node.mount, options=files.options)
    # Finding an RSA key can take longer than the server keeps a silent connection.
    new = files.issue(-DAY_S, 60 * DAY_S, key=["rsa:2048"])
    before = connect(server)
    assert before.sock.getpeercert(True) == old
    reload(server, RELOADED)
    for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
        assert served(server, version) == new
    metrics = request(before, "/metrics").text
    assert before.sock.getpeercert(True) == old
    before.close()
    assert "raftfs_quorum{" in metrics
    assert f"\nraftfs_http_certificate_start_timestamp_seconds {files.start}\n" in metrics
    assert f"\nraftfs_http_certificate_expiry_timestamp_seconds {files.expiry}\n" in metrics
    assert "warning" not in server.log()


def test_a_bad_certificate_is_not_taken(serve, node, files):
    def other_key():
        with open(files.key) as f:
            key = f.read()
        files.issue()
        with open(files.key, "w") as f:
            f.write(key)

    good = files.issue()
    server = serve(node.mount, options=files.options)
    connection = connect(server)
    for spoil, said in [(other_key, "do not match"),
                        (lambda: files.issue(-2 * DAY_S, -DAY_S), "is valid only from"),
                        (lambda: files.issue(DAY_S, 90 * DAY_S), "is valid only from"),
                        (lambda: os.truncate(files.chain, 200), "check -tls-cert"),
                        (lambda: os.truncate(files.chain, 0), "check -tls-cert"),
                        (lambda: os.unlink(files.key), "No such file")]:
        spoil()
        reload(server, KEPT)
        assert said in server.log().splitlines()[-2]
        assert served(server) == good
        health = request(connection, "/health")
        assert health.status == 503 and "certificate was not reloaded" in health.text
        assert request(connection, "/health?quorum").status == 200
    good = files.issue()
    reload(server, RELOADED)
    assert served(server) == good
    assert request(connection, "/health").status == 200
    connection.close()


@pytest.mark.needs_no_mount
@pytest.mark.each_parameter
@pytest.mark.parametrize("key", ["ed25519", "rsa-pss"])
def test_the_whole_chain_is_served(serve, top, files, key):
    def issue(name, *options):
        run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={name}",
            "-keyout", f"{top}/{name}.key", "-out", f"{top}/{name}.pem", *options)
        with open(f"{top}/{name}.pem") as f:
            return f.read()

    issue("root")
    middle = issue("middle", "-CA", f"{top}/root.pem", "-CAkey", f"{top}/root.key")
    leaf = issue("leaf", "-CA", f"{top}/middle.pem", "-CAkey", f"{top}/middle.key", "-newkey", key,
                 "-addext", "subjectAltName=IP:127.0.0.1")
    with open(files.chain, "w") as f:
        f.write(leaf + middle)
    os.rename(f"{top}/leaf.key", files.key)
    server = serve(top, options=files.options)
    for version in ["--tlsv1.3"], ["--tls-max", "1.2"]:
        run("curl", "-q", "-sSf", "--noproxy", "*", "--cacert", f"{top}/root.pem", *version,
            f"https://127.0.0.1:{server.port}/")


@pytest.mark.needs_no_mount
def test_expiry_is_logged(serve, top, files):
    expired = files.issue(-90 * DAY_S, -DAY_S)
    server = serve(top, options=files.options)
    assert "error: the certificate from" in server.log() and " expired at " in server.log()
    assert served(server) == expired

    files.issue(-60, DAY_S)  # short-lived, and so not late yet
    reload(server, RELOADED)
    served(server)
    assert " expires at " not in server.log()
    files.issue(-80 * DAY_S, 10 * DAY_S)
    reload(server, " expires at ")
    assert time.strftime("expires at %FT%TZ", time.gmtime(files.expiry)) in server.log()


@pytest.mark.needs_no_mount
def test_the_expiry_of_the_issuer_is_logged(serve, top, files):
    files.issue(-900 * DAY_S, 5 * DAY_S)
    issuer, key = f"{top}/issuer.pem", f"{top}/issuer.key"
    os.rename(files.chain, issuer)
    os.rename(files.key, key)
    run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=leaf", "-days", "90",
        "-config", "/dev/null", "-CA", issuer, "-CAkey", key, "-keyout", files.key, "-out", files.chain)
    with open(files.chain, "a") as chain, open(issuer) as f:
        chain.write(f.read())
    log = serve(top, options=files.options).log()
    assert time.strftime("expires at %FT%TZ (its issuer's expiry)", time.gmtime(files.expiry)) in log


@pytest.mark.long
@pytest.mark.needs_no_mount
def test_a_certificate_expires_while_it_is_served(serve, top, files):
    files.issue(-DAY_S, 3)
    serve(top, options=files.options).hear(" expired at ")


@pytest.mark.needs_no_mount
def test_handshakes_do_not_use_the_generator_that_leaks(serve, top, files):
    """A link option such as -fvisibility=hidden would undo src/http/entropy.c unnoticed."""
    leaks = run("pkg-config", "--atleast-version=3.8", "gnutls", check=False).returncode != 0
    issued = files.issue()
    server = serve(top, options=files.options,
                   env={**os.environ, "LD_DEBUG": "bindings", "LD_DEBUG_OUTPUT": f"{top}/bindings"})
    assert served(server) == issued
    with open(f"{top}/bindings.{server.process.pid}") as f:
        definers = re.findall(r"libgnutls\S+ \[0\] to (\S+) .* `gnutls_rnd'", f.read())
    assert (definers == [server.argv[0]]) == leaks, definers


@pytest.mark.needs_no_mount
def test_handshakes_during_reloads(serve, top, files):
    issued = {files.issue()}
    server = serve(top, options=files.options)
    done = threading.Event()

    def shake():
        seen = {served(server)}
        while not done.is_set():
            seen.add(served(server))
        return seen

    with concurrent.futures.ThreadPoolExecutor() as pool:
        clients = [pool.submit(shake) for _ in range(2)]
        try:
            for _ in range(5):
                issued.add(files.issue())
                reload(server, RELOADED)
        finally:
            done.set()
        assert all(client.result() <= issued for client in clients)
