# SPDX-License-Identifier: MIT
"""client_scenarios.py - the life of a client, for the sweep. See scenarios.py and client_trial.py.

Each is two scenarios: the fault hits the client in client-NAME, and its member in server-NAME.
"""
import errno
import functools
import os
import shutil
import signal
import time

from client_trial import CONSTANT, SECRET, ClientTrial, State
from cluster import Node, run
from commands import ctl_ok
from key_files import new_key, put_keys
from scenarios import Scenario, flip_page, pages
from trial import VOLUME

CREDENTIAL = "machine"


# ---- Prepared data directories ----

def found(t: ClientTrial) -> None:
    t.start(t.leader)
    t.spawn(t.server, t.leader)
    t.start(t.server)
    t.leader.wait_level()


def sync_server(t: ClientTrial) -> None:
    t.do("catching up", lambda: os.listdir(t.server.mount))


def prepare(t: ClientTrial, access: str) -> None:
    t.cluster_key.touch(0o600)
    t.cluster_key.write_text(new_key())
    found(t)
    ctl_ok(t.leader, "volume", "create", VOLUME)
    for name, data in ("constant", CONSTANT), ("rewritten", b"old"), ("appended", b""), ("lock", b""):
        t.put(t.leader, f"{VOLUME}/{name}", data)
    t.put(t.leader, "secret", SECRET)
    t.set_generation(0)
    put_keys(t.client, ctl_ok(t.leader, "client", "add", CREDENTIAL, VOLUME, access))
    t.client_key.with_suffix(f".{access}").touch()
    sync_server(t)
    t.start(t.client)
    t.until("the client's health", lambda: t.is_healthy(t.client) and t.is_current())
    for node in reversed(t.nodes):
        t.end(node, Node.stop)


TEMPLATES = {access: functools.partial(prepare, access=access) for access in ("ro", "rw")}


# ---- Before the fault ----

def start_members(t: ClientTrial) -> None:
    t.start(t.leader, t.server)
    sync_server(t)


def without_replica(t: ClientTrial) -> None:
    shutil.rmtree(t.client.data)
    start_members(t)


def behind(t: ClientTrial) -> None:
    start_members(t)
    t.advance()
    sync_server(t)


def connected(t: ClientTrial) -> None:
    start_members(t)
    t.start(t.client)
    t.catch_up()


def locking(t: ClientTrial) -> None:
    connected(t)
    t.until("a lock", t.take_lock)


def behind_the_records(t: ClientTrial) -> None:
    """A member keeps its records in memory."""
    locking(t)
    t.client.pause()
    t.end(t.server, Node.stop)
    t.advance()
    start_members(t)
    t.end(t.server, Node.stop)
    start_members(t)


def with_bad_page(t: ClientTrial) -> None:
    store = f"{t.client.data}/store.db"
    flip_page(store, pages(store)["body"][1])
    t.corrupted = True
    start_members(t)


def restored(t: ClientTrial) -> None:
    """The client has a generation that the backup lacks."""
    backup = f"{t.cluster.top}/backup.db"
    t.local = True
    connected(t)
    ctl_ok(t.leader, "backup", backup)
    t.advance()
    t.until("catching up", t.is_current)
    t.client.pause()
    for node in t.server, t.leader:
        t.end(node)
        shutil.rmtree(node.data)
    run(t.leader.program, "--restore", backup, "-id", t.leader.name, "-addr", t.leader.address,
        "-data", t.leader.data)
    t.states.append(State(0, time.monotonic()))
    found(t)
    t.advance()
    sync_server(t)


# ---- Actions ----

def start(t: ClientTrial) -> None:
    t.start(t.client)
    t.client.resume()
    t.catch_up()


def fetch(t: ClientTrial) -> None:
    start(t)
    t.until("a copy", lambda: t.plan.fired or t.status(t.client)["copies_received"] != "0")


def repair(t: ClientTrial) -> None:
    fetch(t)
    t.corrupted = False


def follow(t: ClientTrial) -> None:
    start(t)
    t.rewrite()
    t.advance()
    t.catch_up()
    assert t.plan.fired or t.status(t.client)["copies_received"] == "0"


def replace_key(t: ClientTrial) -> None:
    def revoke() -> None:
        ctl_ok(t.leader, "client", "remove", CREDENTIAL)
        t.advance()

    def is_refused() -> bool:
        """It gets no later change, and makes none."""
        t.check_local_view()
        assert t.seen == 0, "a change after the revocation"
        if " key in " not in t.status(t.client)["health"]:
            return False
        try:
            t.append()
        except OSError as e:
            if e.errno not in (errno.EROFS, errno.ETIMEDOUT):
                raise
            return True
        raise AssertionError("a write after the revocation")

    def grant() -> None:
        put_keys(t.client, ctl_ok(t.leader, "client", "add", CREDENTIAL, VOLUME, "rw"))
        t.client.process.send_signal(signal.SIGHUP)

    t.start(t.client)
    t.once("revoke", revoke)
    if "grant" not in t.steps:
        t.until("the refusal", is_refused)
    t.once("grant", grant)
    t.catch_up()


def restart(t: ClientTrial) -> None:
    """Of the victim, with changes on their way in both directions."""
    t.start(t.victim)
    t.advance()
    t.once("signal", lambda: t.victim.process.send_signal(signal.SIGUSR2))
    t.catch_up()
    t.until("the restart", lambda: t.exits or t.has_said(t.victim, "restarted in place")
            or t.status(t.victim)["restart_failures"] != "0")
    t.advance()
    t.catch_up()


LIFE = {
    "copy": Scenario("ro", without_replica, fetch),
    "follow": Scenario("ro", behind, follow),
    "recopy": Scenario("rw", behind_the_records, fetch),
    "repair": Scenario("ro", with_bad_page, repair, corrupts=True),
    "rekey": Scenario("rw", connected, replace_key),
    "restore": Scenario("rw", restored, fetch),
    "restart": Scenario("rw", locking, restart),
}
SCENARIOS = {f"{victim}-{name}": scenario._replace(trial=ClientTrial)
             for victim in ("client", "server") for name, scenario in LIFE.items()}
