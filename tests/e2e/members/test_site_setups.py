# SPDX-License-Identifier: MIT
"""The set-ups of setup.md and membership.md, on the untidy site."""
import pathlib

import pytest

from cluster import until_done
from key_files import new_key, set_keys
from same_options import swap_soon, wait_health, wait_voters
from untidy_site import ALL, PORT
from waiting import eventually

pytestmark = pytest.mark.release


@pytest.fixture(params=["ipv4", "ipv6", "wildcard", "names"])
def start(request):
    """start(machine, members to join, options), with the addresses in one of the manual's forms."""
    def address(m):
        return {"ipv6": f"[{m.ipv6}]:{PORT}", "names": f"{m.host_name}:{PORT}"}.get(request.param, m.address)

    def start(machine, members=(), *options):
        listen = f"0.0.0.0:{PORT}" if request.param in ("wildcard", "names") else address(machine)
        advertise = ["-advertise", address(machine)] if request.param == "names" else []
        machine.start(",".join(map(address, members)), ["-addr", listen, *advertise, *options])

    start.address = address
    return start


def start_three(site, start):
    first, *others = machines = site.machines(3)
    start(first)
    for machine in others:
        start(machine, [first])
    site.wait_whole()
    first.write("key", "value")
    assert others[0].read("key") == "value"  # its rewrite has ended, so no kill leaves it to a deadline
    return machines


def check(machines, start):
    for machine in machines:
        machine.wait_quorum(len(machines))
        machine.wait_healthy()
        assert machine.members() == {m.name: start.address(m) for m in machines}
        assert machine.read("key") == "value"


def test_growing_to_five_and_shrinking_to_three(site, start):
    old = start_three(site, start)
    fourth, fifth = site.machines(2)
    start(fourth, old[:2])
    start(fifth, old[:2], "-nonvoter")
    assert until_done(lambda: fifth.read("key")) == "value"
    old[2].ctl("members", "promote", fifth.name)
    check(site.nodes, start)
    old[2].ctl("lead", fifth.name)
    for machine in old[:2]:
        fourth.ctl("members", "remove", machine.name)
        machine.reap()
        site.scrap(machine)
    check(site.nodes, start)


@pytest.mark.parametrize("name", ["same-name", "new-name"])
def test_replacing_a_dead_machine(site, start, name):
    dead, *others = start_three(site, start)
    dead.kill()
    site.scrap(dead)
    (new,) = site.machines(1)
    if name == "same-name":
        new.name = dead.name
    else:
        until_done(lambda: others[0].read("key"))
        others[0].ctl("members", "remove", dead.name)
    start(new, others, "-id", new.name)
    check(site.nodes, start)


def test_adding_a_node_whose_join_does_not_answer(site, start):
    first, _, _ = start_three(site, start)
    new, unused = site.machines(2)
    start(new, [unused])
    site.scrap(unused)
    first.ctl("members", "add", new.name, start.address(new), "voter")
    check(site.nodes, start)


def test_a_tie_breaker(site, start):
    first, second, third = site.machines(3)
    start(first)
    start(second, [first])
    start(third, [first], "-nomount")
    second.wait_quorum(3)
    second.write("key", "value")
    first.kill()
    assert until_done(lambda: second.read("key")) == "value"
    status, line = pathlib.Path(third.data, ".status"), f"\naddress: {start.address(third)}\n"
    eventually("its address", lambda: status.exists() and line in status.read_text())


def test_a_standby_takes_the_vote_of_a_dead_machine(site, start):
    *listed, standby = site.machines(4)
    for machine in site.nodes:
        swap_soon(machine)
    for machine in listed:
        start(machine, listed, "-bootstrap", "-o", "voters=3")
    wait_voters(listed[0], listed)
    listed[1].write("key", "value")
    start(standby, listed, "-bootstrap", "-o", "voters=3")
    assert until_done(lambda: standby.read("key")) == "value"
    dead = listed[0]
    dead.kill()
    site.scrap(dead)
    wait_voters(standby, site.nodes)
    wait_health(standby, dead.name)
    standby.ctl("members", "remove", dead.name)
    check(site.nodes, start)


def test_changing_the_cluster_key(site, start):
    machines = start_three(site, start)
    old, new = site.key, new_key()
    for keys in (old, new), (new, old), (new,):
        for machine in machines:
            set_keys(machine, *keys)
        check(machines, start)


@pytest.mark.parametrize("listen", ["0.0.0.0", "[::]"])
def test_one_name_for_all_nodes(site, listen):
    anywhere = ["-addr", f"{listen}:{PORT}"]
    for _ in range(3):
        site.machines(1)[0].start(ALL, [*anywhere, "-bootstrap-expect", "3"])
    site.wait_whole()
    site.nodes[0].write("key", "value")
    site.machines(1)[0].start(ALL, anywhere)
    site.wait_whole()

    for machine in site.nodes:
        machine.stop()
    site.renumber()
    for machine in site.nodes:
        machine.restart()
    site.wait_whole()
    expected = {m.name: m.address if listen == "0.0.0.0" else f"[{m.ipv6}]:{PORT}" for m in site.nodes}
    for machine in site.nodes:
        machine.wait("the new addresses", lambda _: machine.members() == expected)
        machine.wait_healthy()
        assert machine.read("key") == "value"
