# SPDX-License-Identifier: MIT
"""services_jobs.py SERVICE DATA PORT - one service of services.py, and its user.

Each service keeps the numbers 1, 2, 3... in the directory DATA. The working directory is outside
the mount, and has the rest. This program prints, among what the service itself logs:

  pid PID      the process that uses DATA
  found N      at the start, the service's own check passed, and it had the numbers up to N
  stored N     it has acknowledged N
  failed ...   it gave an error. Like most services, this one goes on and reopens nothing
  wrong ...    it does not show exactly the numbers so far

It exits when the service does. It imports nothing of the tests, since another user runs a copy.
"""
import abc
import http.server
import json
import os
import pathlib
import shutil
import socket
import sqlite3
import subprocess
import sys
import threading
import time
import urllib.request


def say(line: str) -> None:
    os.write(1, f"\n{line}\n".encode())  # a server may be in the middle of a line


class Service(abc.ABC):
    pause_s = 0.5
    server: "subprocess.Popen[bytes] | None" = None

    def __init__(self, data: str, port: int) -> None:
        self.data, self.port = data, port
        self.start(is_new=not os.listdir(data))

    @abc.abstractmethod
    def start(self, is_new: bool) -> None:
        """Also checks the data."""

    @abc.abstractmethod
    def add(self, number: int) -> None:
        """After an error it is called with the same number, which may be stored already."""

    @abc.abstractmethod
    def numbers(self) -> list[int]:
        """In order."""

    def has_exited(self) -> bool:
        return self.server is not None and self.server.poll() is not None

    def wait_a_little(self) -> None:
        assert not self.has_exited(), "the server has exited"
        time.sleep(self.pause_s)

    def serve(self, *argv: str) -> None:
        self.server = subprocess.Popen(argv)
        while True:
            try:
                return self.probe()
            except OSError:
                self.wait_a_little()

    def probe(self) -> None:
        socket.create_connection(("127.0.0.1", self.port)).close()

    def get(self, path: str) -> bytes:
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/{path}") as reply:
            return bytes(reply.read())


class Sqlite(Service):
    def start(self, is_new: bool) -> None:
        self.db = sqlite3.connect(f"{self.data}/db", isolation_level=None)
        assert self.db.execute("PRAGMA journal_mode=WAL").fetchall() == [("wal",)]
        assert self.db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        self.db.execute("PRAGMA wal_autocheckpoint=20")
        self.db.execute("CREATE TABLE IF NOT EXISTS t(n INTEGER PRIMARY KEY, filler)")

    def add(self, number: int) -> None:
        self.db.execute("REPLACE INTO t VALUES (?, randomblob(200))", (number,))

    def numbers(self) -> list[int]:
        return [n for n, in self.db.execute("SELECT n FROM t ORDER BY n")]


class Lmdb(Service):
    writemap = False

    def start(self, is_new: bool) -> None:
        import lmdb
        self.env = lmdb.open(self.data, writemap=self.writemap)

    def add(self, number: int) -> None:
        with self.env.begin(write=True) as txn:
            txn.put(b"%08d" % number, b"%100d" % number)

    def numbers(self) -> list[int]:
        with self.env.begin() as txn:
            return [int(value) for _, value in txn.cursor()]


class MappedLmdb(Lmdb):
    writemap = True


class Mariadb(Service):
    def start(self, is_new: bool) -> None:
        import pymysql  # type: ignore
        options = ["--no-defaults", f"--tmpdir={os.getcwd()}", "--skip-name-resolve",
                   "--innodb-log-file-size=8M"]
        if is_new:  # a copy, without the views of `sys`, saves thousands of commits
            subprocess.run(["mariadb-install-db", *options, f"--datadir={os.getcwd()}/new",
                            "--auth-root-authentication-method=normal"], check=True)
            shutil.rmtree("new/sys")
            subprocess.run(["cp", "-r", "new/.", self.data], check=True)
        self.serve("mariadbd", *options, f"--datadir={self.data}", "--skip-networking",
                   f"--socket={os.getcwd()}/socket",
                   "--innodb-max-dirty-pages-pct-lwm=0.001")  # so it also writes pages, not only its log
        connection = pymysql.connect(unix_socket="socket", user="root", database="test", autocommit=True)
        self.db = connection.cursor()
        self.db.execute("CREATE TABLE IF NOT EXISTS t(n INT PRIMARY KEY, filler TEXT)")
        self.db.execute("CHECK TABLE t EXTENDED")
        assert [row[2:] for row in self.db] == [("status", "OK")]

    def probe(self) -> None:
        with socket.socket(socket.AF_UNIX) as s:
            s.connect("socket")

    def add(self, number: int) -> None:
        self.db.execute("REPLACE INTO t VALUES (%s, REPEAT('x', 200))", (number,))

    def numbers(self) -> list[int]:
        self.db.execute("SELECT GROUP_CONCAT(n ORDER BY n SEPARATOR ' ') FROM t")
        return [int(n) for n in (self.db.fetchone()[0] or "").split()]


class Exporter(http.server.BaseHTTPRequestHandler):
    text = b""

    def do_GET(self) -> None:
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + self.text)


class Prometheus(Service):
    """Its blocks are so short that it compacts them, and truncates its log, during the events."""

    def start(self, is_new: bool) -> None:
        exporter = http.server.HTTPServer(("127.0.0.1", 0), Exporter)
        threading.Thread(target=exporter.serve_forever, daemon=True).start()
        pathlib.Path("prometheus.yml").write_text(json.dumps({"scrape_configs": [{
            "job_name": "numbers", "scrape_interval": "1s",
            "static_configs": [{"targets": [f"127.0.0.1:{exporter.server_port}"]}]}]}))
        self.serve("prometheus", "--config.file=prometheus.yml", f"--storage.tsdb.path={self.data}",
                   f"--web.listen-address=127.0.0.1:{self.port}", "--storage.tsdb.min-block-duration=1m",
                   "--query.timeout=10m",  # a query may wait through an outage
                   "--storage.tsdb.use-lockfile")  # the default, except in Debian

    def probe(self) -> None:
        self.get("-/ready")

    def add(self, number: int) -> None:
        Exporter.text = b"number %d\n" % number
        while number not in self.numbers():
            self.wait_a_little()

    def numbers(self) -> list[int]:
        found = json.loads(self.get("api/v1/query?query=number[1d]"))["data"]["result"]
        return sorted({int(value) for series in found for _, value in series["values"]})


class Php(Service):
    """PHP truncates a session's file if it shrinks. A warning spoils the JSON."""
    PAGE = """<?php
        session_id('one');
        session_start();
        if ($n = (int)$_GET['n']) {
            $_SESSION['numbers'][$n] = $n;
            $_SESSION['filler'] = str_repeat('x', $n % 2 * 100);
            usleep(200000); // so that events find the session locked
        }
        session_write_close();
        echo json_encode(array_values($_SESSION['numbers'] ?? []));"""

    def start(self, is_new: bool) -> None:
        pathlib.Path("index.php").write_text(self.PAGE)
        self.serve("php", "-q", "-d", f"session.save_path={self.data}", "-d", "display_errors=1",
                   "-d", "html_errors=0", "-S", f"127.0.0.1:{self.port}")

    def visit(self, number: int) -> list[int]:
        page = self.get(f"?n={number}")
        assert page.startswith(b"["), page[:500]
        return list(json.loads(page))

    def add(self, number: int) -> None:
        self.visit(number)

    def numbers(self) -> list[int]:
        return self.visit(0)


class Git(Service):
    """Each push is a process, which exits at an error."""
    pause_s = 2
    has_failed = False

    def git(self, directory: str, *args: str) -> bytes:
        done = subprocess.run(["git", "-C", directory, "-c", "user.name=a", "-c", "user.email=a@example.org",
                               *args], stdout=subprocess.PIPE)
        self.has_failed = done.returncode != 0
        done.check_returncode()
        return done.stdout

    def has_exited(self) -> bool:
        return self.has_failed

    def start(self, is_new: bool) -> None:
        if is_new:
            self.git(self.data, "init", "--quiet", "--bare", "--initial-branch=main")
        for lock in "HEAD.lock", "refs/heads/main.lock":  # of a push that was killed, as on any disk
            pathlib.Path(self.data, lock).unlink(missing_ok=True)
        self.git(self.data, "fsck", "--strict")
        self.git(".", "clone", "--quiet", "--no-local", self.data, "clone")

    def add(self, number: int) -> None:
        pathlib.Path("clone/numbers").write_text("".join(f"{n + 1}\n" for n in range(number)))
        self.git("clone", "add", "numbers")
        self.git("clone", "commit", "--quiet", "--message", str(number))
        self.git("clone", "push", "--quiet", "origin", "HEAD:main")

    def numbers(self) -> list[int]:
        if not os.path.exists("clone/numbers"):
            return []
        return [int(n) for n in self.git(self.data, "show", "main:numbers").split()]


SERVICES: dict[str, type[Service]] = {
    "sqlite": Sqlite, "lmdb": Lmdb, "lmdb-writemap": MappedLmdb, "mariadb": Mariadb, "prometheus": Prometheus,
    "php": Php, "git": Git}


def report(word: str, numbers: list[int], count: int) -> None:
    if numbers != list(range(1, count + 1)):
        say(f"wrong numbers, instead of 1 to {count}: {numbers}")
    say(f"{word} {count}")


def main(name: str, data: str, port: str) -> None:
    service = SERVICES[name](data, int(port))
    say(f"pid {service.server.pid if service.server else os.getpid()}")
    found = service.numbers()
    count = len(found)
    report("found", found, count)
    while not service.has_exited():
        try:
            service.add(count + 1)
            report("stored", service.numbers(), count + 1)
            count += 1
        except Exception as e:
            say(f"failed {e!r}")
        time.sleep(service.pause_s)


if __name__ == "__main__":
    main(*sys.argv[1:])
