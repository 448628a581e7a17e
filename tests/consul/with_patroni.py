# SPDX-License-Identifier: MIT
"""with_patroni.py - a PostgreSQL primary and its synchronous standby, under Patroni."""
import contextlib
import glob
import importlib
import json
import os
import pathlib
import signal
from typing import Any

from cluster import free_port
from machines import Machines, fail_over, wait_for
from real_consul import NOBODY
from web import TOKEN


def stop_postgres(home: pathlib.Path) -> None:
    """It has left Patroni's process group."""
    pid_file = home / "data/postmaster.pid"
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        os.kill(int(pid_file.read_text().split()[0]), signal.SIGQUIT)
        wait_for("PostgreSQL's exit", lambda: not pid_file.exists())


def start(machines: Machines, machine: int) -> int:
    """Returns PostgreSQL's port."""
    home, port = machines.directory(f"patroni{machine}", NOBODY), free_port()
    api, database = f"127.0.0.1:{free_port()}", f"127.0.0.1:{port}"
    (home / "patroni.yml").write_text(json.dumps({
        "scope": "db", "name": f"pg{machine}", "watchdog": {"mode": "off"},
        "consul": {"host": machines.address(machine), "token": TOKEN},
        # A standby that reaches the primary's API does not promote, which would hide a broken lock.
        "restapi": {"listen": api, "connect_address": f"127.0.0.1:{free_port()}"},
        "bootstrap": {
            "dcs": {"ttl": 30, "loop_wait": 2, "retry_timeout": 10, "synchronous_mode": True,
                    "postgresql": {"use_pg_rewind": True}},
            "initdb": ["no-sync", {"auth": "trust"}]},
        "postgresql": {
            "listen": database, "connect_address": database, "data_dir": f"{home}/data",
            "bin_dir": max(glob.glob("/usr/lib/postgresql/*/bin")), "pgpass": f"{home}/pgpass",
            "basebackup": [{"checkpoint": "fast"}, "no-sync"],
            "parameters": {"unix_socket_directories": str(home), "fsync": "off", "shared_buffers": "16MB"},
            "authentication": {"superuser": {"username": "postgres"},
                               "replication": {"username": "replicator", "password": "unused"}}}}))
    machines.stack.callback(stop_postgres, home)
    machines.start(["patroni", "patroni.yml"], home)
    return port


def run(machines: Machines) -> str:
    psycopg2 = importlib.import_module("psycopg2")  # only Patroni brings it

    def query(machine: int, text: str) -> Any:
        """None after an error, or a warning that the standby may lack the change."""
        with contextlib.suppress(psycopg2.Error), contextlib.closing(psycopg2.connect(
                host="127.0.0.1", port=ports[machine], user="postgres", connect_timeout=10)) as connection:
            connection.autocommit = True
            cursor = connection.cursor()
            cursor.execute(text)
            return None if connection.notices else [row[0] for row in cursor.fetchall()]

    def is_primary(machine: int) -> bool:
        return bool(query(machine, "SELECT pg_is_in_recovery()") == [False])

    def is_standby(machine: int) -> bool:
        recorded = machines.servers[2].get("service/db/sync?raw")
        return recorded.status == 200 and json.loads(recorded.body).get("sync_standby") == f"pg{machine}"

    def insert(machine: int, number: int) -> bool:
        return bool(query(machine, f"INSERT INTO numbers VALUES ({number}) RETURNING n"))

    ports = [start(machines, 0)]
    wait_for("a primary", lambda: machines.servers[2].get("service/db/leader").status == 200)
    assert query(0, "CREATE TABLE numbers (n int); SELECT 1")
    ports.append(start(machines, 1))
    numbers = fail_over(machines, is_primary, insert, is_standby)
    for machine in 0, 1:
        wait_for("all rows", lambda: set(numbers) <= set(query(machine, "SELECT n FROM numbers") or ()))
    return f"both of Patroni's databases have all {len(numbers)} rows"
