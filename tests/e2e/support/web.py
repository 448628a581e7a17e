# SPDX-License-Identifier: MIT
"""web.py - a raftfs-http process, and requests to it."""
import base64
import collections
import contextlib
import functools
import http.client
import json
import os
import signal
import subprocess

from cluster import PATIENCE_S, RAFTFS, free_port
from waiting import eventually

HTTP = os.path.abspath(f"{os.path.dirname(RAFTFS)}/http/raftfs-http")
TOKEN = "whole-tree-0123456789"
APP_TOKEN = "only-app-0123456789"
APP_WRITER = "writes-app-0123456789"
TOKENS = f"# for the tests\n\n{TOKEN} rw\n{APP_TOKEN} Ro app\n{APP_WRITER} RW app\n"

until = functools.partial(eventually, pause_s=0.05)  # slower, since each probe is a request


class Reply(collections.namedtuple("Reply", "status headers body")):
    @property
    def text(self):
        return self.body.decode()

    @property
    def json(self):
        assert self.headers["Content-Type"] == "application/json", self
        return json.loads(self.text)

    @property
    def consul_index(self):
        return int(self.headers["X-Consul-Index"])

    @property
    def values(self):
        """Of a GET of /v1/kv/, by key."""
        if self.status == 404:
            return {}
        return {entry["Key"]: base64.b64decode(entry["Value"] or "") for entry in self.json}


def operation(verb, key, value=None, **fields):
    """One of /v1/txn."""
    if value is not None:
        fields["Value"] = base64.b64encode(value).decode()
    return {"KV": {"Verb": verb, "Key": key, **fields}}


def send(server, path, index, token=TOKEN, wait="10m"):
    """A blocking query, for receive()."""
    connection = server.connect()
    connection.request("GET", f"/v1/kv/{path}{'&' if '?' in path else '?'}index={index}&wait={wait}",
                       headers={"X-Consul-Token": token})
    return connection


def receive(connection):
    with contextlib.closing(connection):
        response = connection.getresponse()
        return Reply(response.status, response.headers, response.read())


class Client:
    """Requests to a port on loopback."""

    def __init__(self, port):
        self.port = port

    def connect(self):
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)

    def ask(self, path, token=None, method="GET", headers=(), body=None):
        connection = self.connect()
        try:
            connection.request(method, path, body,
                               {**dict(headers), **({"Authorization": f"Bearer {token}"} if token else {})})
            response = connection.getresponse()
            return Reply(response.status, response.headers, response.read())
        finally:
            connection.close()

    def get(self, path, token=TOKEN):
        return self.ask(f"/v1/kv/{path}", token)

    def put(self, path, value=b"", token=TOKEN):
        return self.ask(f"/v1/kv/{path}", token, "PUT", body=value)

    def delete(self, path, token=TOKEN):
        return self.ask(f"/v1/kv/{path}", token, "DELETE")

    def txn(self, *operations, token=TOKEN):
        return self.ask("/v1/txn", token, "PUT", body=json.dumps(operations))

    def session(self, action, token=TOKEN, body=None):
        """`action` is the path beneath /v1/session/."""
        method = "GET" if action.startswith(("info", "list", "node")) else "PUT"
        return self.ask(f"/v1/session/{action}", token, method, body=body)

    def new_session(self, token=TOKEN, **fields):
        reply = self.session("create", token, json.dumps({"LockDelay": "0s", **fields}))
        assert reply.status == 200, reply
        return reply.json["ID"]

    def holder(self, key):
        return self.get(key).json[0].get("Session")


class Server(Client):
    def __init__(self, top, mount, options=(), tokens=TOKENS, program=HTTP, connections=None, **popen):
        super().__init__(free_port())
        self.tokens = f"{top}/tokens.{self.port}"
        self.log_path = f"{top}/http.{self.port}.log"
        with open(os.open(self.tokens, os.O_WRONLY | os.O_CREAT, 0o600), "w") as f:
            f.write(tokens)
        os.chown(self.tokens, popen.get("user", -1), -1)
        self.argv = [program, "-m", mount, "-listen", f"127.0.0.1:{self.port}",
                     "-tokens", self.tokens, *options]
        if connections:  # fewer than the limit, by too few descriptors
            self.argv[:0] = ["prlimit", f"--nofile={400 + 2 * connections}"]
        self.popen = popen
        self.process = None

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self):
        with open(self.log_path, "w") as log:
            self.process = subprocess.Popen(self.argv, stderr=log, **self.popen)
        self.hear(" serves ")

    def log(self):
        with open(self.log_path) as f:
            return f.read()

    def hear(self, what, times=1):
        until(what, self.log, lambda log: log.count(what) >= times or self.process.poll() is not None)
        assert self.process.poll() is None, self.log()

    def stop(self):
        self.process.send_signal(signal.SIGCONT)
        self.process.terminate()
        status = self.process.wait(PATIENCE_S)
        self.process = None
        assert status == 0, self.log()
        for never in "Sanitizer", "runtime error", TOKEN, APP_TOKEN, APP_WRITER:
            assert never not in self.log()

    def wait(self, path, status, text="", token=None):
        return until(f"{status} {text!r} for {path}", lambda: self.ask(path, token),
                     lambda reply: reply.status == status and text in reply.text)

    def wait_status(self, what, condition):
        return until(what, lambda: self.ask("/api/status").json, condition)

    def key(self, path, token=TOKEN):
        return self.ask(f"/api/keys/{path}", token)

    def threads(self):
        """How many have each name."""
        names = collections.Counter()
        for task in os.listdir(f"/proc/{self.process.pid}/task"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                with open(f"/proc/{self.process.pid}/task/{task}/comm") as f:
                    names[f.read().strip()] += 1
        return names

    def wait_blocked(self, count):
        until(f"{count} blocked queries", self.threads, lambda names: names["blocked"] == count)
