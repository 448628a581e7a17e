# SPDX-License-Identifier: MIT
"""One DNS name for all machines, on the untidy site."""
import pytest

from cluster import until_done, write_until_done
from same_options import stays_new, swap_soon, wait_health
from untidy_site import ALL, PORT

pytestmark = pytest.mark.release


def start(machines, *options, listen="0.0.0.0"):
    for machine in machines:
        machine.spawn(ALL, ["-addr", f"{listen}:{PORT}", *options])
    for machine in machines:
        machine.hear("serves")


def wait_members(machines):
    names = {m.name for m in machines}
    for machine in machines:
        machine.wait("these members", lambda s: s["health"] == "ok" and names == {
            key.removeprefix("member.") for key in s if key.startswith("member.")})


@pytest.mark.parametrize("listen", ["0.0.0.0", "[::]"])
def test_the_cure_that_health_names_works(site, listen):
    machines = site.machines(3)
    start(machines, "-bootstrap", listen=listen)
    for machine in machines:
        wait_health(machine, f"{ALL} leads to several machines", "-bootstrap-expect")
    stays_new(machines)
    for machine in machines:
        machine.stop()
        start([machine], "-bootstrap-expect", "3", listen=listen)
    site.wait_whole()
    start(site.machines(1), listen=listen)
    wait_members(site.nodes)


def test_five_machines_are_replaced_twice_over(site):
    def add(count):
        machines = site.machines(count)
        for machine in machines:
            swap_soon(machine)
        start(machines, "-bootstrap-expect", "3", "-o", "voters=3,remove_after=10s")
        wait_members(site.nodes)

    add(5)
    for k in range(10):
        old = site.nodes[0]
        write_until_done(old, f"key{k}", "value")
        assert until_done(lambda: site.nodes[1].read(f"key{k}")) == "value"  # the rewrite has ended
        old.kill() if k % 2 else old.stop()
        site.scrap(old)
        add(1)
    assert [site.nodes[-1].read(f"key{k}") for k in range(10)] == ["value"] * 10
