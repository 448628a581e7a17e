# SPDX-License-Identifier: MIT
"""What nodes advertise on machines with several addresses, and how they bear slow DNS."""
import re

import pytest

from cluster import run, until_done
from same_options import wait_health
from untidy_site import CLIENT_PORT, PORT

pytestmark = pytest.mark.long
ANY, ANY6 = ["-addr", f"0.0.0.0:{PORT}"], ["-addr", f"[::]:{PORT}"]
CLIENTS = ["-client-addr", f"0.0.0.0:{CLIENT_PORT}"]


def by_ipv4(machine):
    return machine.address


def by_ipv6(machine):
    return f"[{machine.ipv6}]:{PORT}"


def by_name(machine):
    return f"{machine.name}:{PORT}"


def wait_addresses(machines, address_of=by_ipv4):
    expected = {m.name: address_of(m) for m in machines}
    for machine in machines:
        machine.wait_quorum(len(machines))
        machine.wait("the addresses", lambda _: machine.members() == expected)
        assert machine.status()["address"] == address_of(machine)


def new_client(site, member, connect):
    member.wait_level()
    member.ctl("volume", "create", "v")
    return site.client(member.ctl("client", "add", "c", "v", "rw"), connect)


@pytest.mark.repeats
@pytest.mark.parametrize("listen, listed, advertised", [
    (ANY, by_name, by_ipv4), (ANY, by_ipv4, by_ipv4), (ANY6, by_ipv4, by_ipv4), (ANY6, by_ipv6, by_ipv6),
    (ANY6, by_name, by_ipv6)], ids=["names", "ipv4", "mapped", "ipv6", "ipv6-names"])
def test_the_same_options_advertise_the_shared_network(site, listen, listed, advertised):
    machines = site.machines(3, listed=False)
    for machine in machines:
        machine.start(",".join(map(listed, machines)), [*listen, "-bootstrap", "-o", "voters=3"])
    site.list_in_dns(machines)
    wait_addresses(machines, advertised)

    site.list_in_dns([])  # a member needs no name to keep its address
    machines[1].ctl("restart")
    machines[2].stop()
    machines[2].restart()
    for machine in machines[1:]:
        assert machine.status()["address"] == advertised(machine)
    wait_addresses(machines, advertised)


@pytest.mark.repeats
@pytest.mark.parametrize("listen, joined, advertised", [
    (ANY, by_ipv4, by_ipv4), (ANY6, by_ipv4, by_ipv4), (ANY6, by_ipv6, by_ipv6)],
    ids=["ipv4", "mapped", "ipv6"])
def test_a_first_node_and_its_clients_learn_the_shared_network(site, listen, joined, advertised):
    first, second, third = machines = site.machines(3)
    first.start(options=listen + CLIENTS)
    second.start(joined(first), listen + CLIENTS)
    third.start(joined(second), listen + CLIENTS)
    wait_addresses(machines, advertised)

    client = new_client(site, first, f"{third.ipv4}:{CLIENT_PORT}")
    client.start()
    client.wait("the members' addresses", lambda s: all(
        s.get(f"member.{m.name}", "").endswith(f" client_addr={m.ipv4}:{CLIENT_PORT}") for m in machines))
    client.write("key", "value")
    third.kill()
    client.wait("another member", lambda s: s["health"] == "ok" and s["connected"].split()[0] != third.name)
    assert client.read("key") == "value"


@pytest.mark.release
def test_a_node_that_listens_on_ipv4_and_joins_by_ipv6(site):
    first, second = machines = site.machines(2)
    first.start(options=[*ANY6, "-advertise", first.address])
    second.start(by_ipv6(first), ANY)
    wait_addresses(machines)


@pytest.mark.release
def test_a_first_node_does_not_take_a_floating_address(site):
    first, second = machines = site.machines(2)
    first.host.run("ip", "address", "add", "192.168.56.200/32", "dev", "eth1")
    first.start(options=ANY)
    second.start(f"192.168.56.200:{PORT}", ANY)
    wait_addresses(machines)


@pytest.mark.release
def test_a_member_keeps_its_address_while_the_host_has_it(site):
    first, second, third = machines = site.machines(3)
    first.start(options=ANY)
    second.start(first.address, ANY)
    own, third.address = third.address, f"192.168.56.200:{PORT}"
    third.host.run("ip", "address", "add", "192.168.56.200/32", "dev", "eth1")
    third.start(first.address, ["-addr", third.address])
    wait_addresses(machines)
    third.stop()
    third.start(first.address, ANY)
    wait_addresses(machines)

    third.stop()
    third.host.run("ip", "address", "del", "192.168.56.200/32", "dev", "eth1")
    third.address = own
    third.restart()
    wait_addresses(machines)


def test_the_advice_for_a_machines_own_name_works(site):
    first, second = machines = site.machines(2)
    first.start(options=["-addr", by_name(first)])
    first.hear("resolves to a loopback address")
    advice = re.search("give (-addr .*)", "\n".join(first.lines))[1]
    wait_health(first, "resolves to a loopback address", advice)
    second.start(by_name(first), [*ANY, "-advertise", by_name(second)])
    wait_health(second, "not a member yet", "check its -addr")
    first.stop()
    first.start(options=advice.split())
    wait_addresses(machines, by_name)


def test_the_advice_of_a_restore_does_not_fix_the_first_address(site, top):
    old, first, second = site.machines(3)
    old.start(options=ANY)
    old.write("key", "value")
    old.ctl("backup", f"{top}/backup.db")
    said = run(*first.host.enter, first.program, "--restore", f"{top}/backup.db", "-data", first.data,
               *first.own_options, *ANY).stderr
    assert f"10.0.2.15:{PORT} is only this host's first address" in said
    first.own_options = []
    first.start(options=re.search("start this node with:(.*)", said)[1].split())
    second.start(first.address, ANY)
    wait_addresses([first, second])
    assert second.read("key") == "value"


def test_health_names_a_forgotten_addr(site):
    first, second = machines = site.machines(2)
    join = f"{first.address},{second.address}"
    for machine in machines:
        machine.start(join, ["-bootstrap"])
    for machine in machines:
        wait_health(machine, "not a member yet", f"listens on 127.0.0.1:{PORT}", "give -addr")
        machine.stop()
    for machine in machines:
        machine.start(join, ["-bootstrap", *ANY])
    wait_addresses(machines)
    for machine in machines:  # a member that runs would refuse it, and name -addr too
        machine.stop()
    second.start()
    wait_health(second, "no quorum", "give -addr")


@pytest.mark.repeats
@pytest.mark.parametrize("listen, moves", [(ANY6, False), (ANY, False), (ANY6, True)],
                         ids=["returns", "second-address", "moves"])
def test_a_member_restarts_while_dns_is_slow(site, listen, moves):
    first, _, third = machines = site.machines(3)
    for machine in machines:
        machine.start(None if machine is first else by_name(first), [*listen, "-advertise", by_name(machine)])
    wait_addresses(machines, by_name)
    first.write("key", "value")
    site.delay_dns(5)  # the default, and longer than a handshake may take
    third.stop()
    third.start(options=["-addr", f"{third.ipv4}:8002"] if moves else [*listen, "-advertise", by_name(third)])
    assert until_done(lambda: third.read("key")) == "value"
    site.wait_whole()


def test_a_client_connects_while_dns_is_slow(site):
    (member,) = site.machines(1)
    member.start(options=ANY + CLIENTS)  # not on the name's first address, which is IPv6
    client = new_client(site, member, f"{member.name}:{CLIENT_PORT}")
    site.delay_dns(9)  # longer than any attempt lasts
    member.write("v/key", "value")
    client.start()
    client.wait_healthy()
    assert client.read("key") == "value"
