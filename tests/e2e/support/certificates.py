# SPDX-License-Identifier: MIT
"""certificates.py - self-signed certificates with any dates, and HTTPS requests that accept them."""
import contextlib
import http.client
import ssl
import subprocess
import time

from cluster import PATIENCE_S
from web import Reply

DAY_S = 24 * 3600

# `openssl req` cannot set the dates, and `openssl ca` needs this.
CONFIGURATION = """
[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
unique_subject = no
default_md = sha256
policy = any
[any]
commonName = supplied
"""


class Files:
    """A certificate and its key in a directory."""

    def __init__(self, directory):
        self.directory = directory
        self.chain, self.key = f"{directory}/cert.pem", f"{directory}/key.pem"
        self.options = ["-tls-cert", self.chain, "-tls-key", self.key]
        for name, text in ("ca.conf", CONFIGURATION), ("index", ""):
            with open(f"{directory}/{name}", "w") as f:
                f.write(text)

    def issue(self, start_s=-60, expiry_s=90 * DAY_S, key=("ec", "-pkeyopt", "ec_paramgen_curve:P-256")):
        """Replaces both files; the dates count from now. Returns the certificate in DER."""
        self.start, self.expiry = int(time.time()) + start_s, int(time.time()) + expiry_s
        start, expiry = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(t)) for t in (self.start, self.expiry))
        for argv in (["req", "-newkey", *key, "-nodes", "-subj", "/CN=test", "-keyout", self.key,
                      "-out", "csr"],
                     ["ca", "-batch", "-notext", "-config", "ca.conf", "-selfsign", "-keyfile", self.key,
                      "-startdate", start, "-enddate", expiry, "-in", "csr", "-out", self.chain]):
            subprocess.run(["openssl", *argv], cwd=self.directory, check=True, capture_output=True)
        with open(self.chain) as f:
            return ssl.PEM_cert_to_DER_cert(f.read())


def connect(server, version=ssl.TLSVersion.MAXIMUM_SUPPORTED):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
    connection = http.client.HTTPSConnection("127.0.0.1", server.port, timeout=PATIENCE_S, context=context)
    connection.auto_open = False
    connection.connect()
    return connection


def request(connection, path):
    connection.request("GET", path)
    response = connection.getresponse()
    return Reply(response.status, response.headers, response.read())


def served(server, *version):
    """The certificate that a new connection gets."""
    with contextlib.closing(connect(server, *version)) as connection:
        return connection.sock.getpeercert(True)
