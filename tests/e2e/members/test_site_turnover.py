# SPDX-License-Identifier: MIT
"""Machines with the same options and one DNS name come and go, and no operator acts."""
import itertools
import os

import pytest

from clients import PATIENT
from cluster import PATIENCE_S
from same_options import swap_soon, voters
from untidy_site import ALL, PORT
from writers import Writer

pytestmark = pytest.mark.release
MACHINES = 5
OPTIONS = ["-addr", f"0.0.0.0:{PORT}", "-bootstrap-expect", "3", "-o", "voters=3,remove_after=10s", *PATIENT]


class FileWriter(Writer):
    """Each value goes to a file of its own, so that no later write hides a lost one."""

    def write(self, value):
        self.key = f"{self.node.name}.{value}"
        super().write(value)
        self.stop.wait(0.05)

    def finish(self):
        self.stop.set()
        self.join(PATIENCE_S)
        assert not self.is_alive() and self.failed is None, (self.key, self.failed)


def wait_healthy(site):
    while any(machine.status()["health"] != "ok" for machine in site.nodes):
        for machine in site.nodes:
            machine.wait_healthy()


@pytest.mark.parametrize("ends", [("stop", "kill"), ("kill", "stop")], ids="-".join)
def test_all_machines_are_replaced_twice(site, ends):
    writers = {}

    def boot():
        (machine,) = site.machines(1)
        swap_soon(machine)
        machine.start(ALL, OPTIONS)

    def write_everywhere():
        for machine in site.nodes:
            if machine not in writers:
                writers[machine] = FileWriter(machine, None)
                writers[machine].start()
            writers[machine].wait_progress(2)
            assert writers[machine].failed is None

    try:
        for _ in range(MACHINES):
            boot()
        wait_healthy(site)
        cluster = site.nodes[0].status()["cluster"]
        for end in itertools.chain(*([end] * MACHINES for end in ends)):
            write_everywhere()
            oldest = site.nodes[0]
            getattr(oldest, end)()
            writers[oldest].finish()
            site.scrap(oldest)
            boot()
            wait_healthy(site)
        write_everywhere()
    finally:
        for writer in writers.values():
            writer.stop.set()
    for writer in writers.values():
        writer.finish()

    site.wait_equal()
    for machine in site.nodes:
        status = machine.status()
        assert status["cluster"] == cluster and len(voters(status)) == 3
        assert machine.members() == {m.name: m.address for m in site.nodes}
    reader = site.nodes[-1]
    written = {f"{m.name}.{i}": str(i) for m, writer in writers.items() for i in range(1, writer.done + 1)}
    assert written.keys() <= set(os.listdir(reader.mount))
    assert {key: reader.read(key) for key in written} == written
