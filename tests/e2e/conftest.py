# SPDX-License-Identifier: MIT
import collections
import faulthandler
import os
import signal
import sys
import tempfile
import zlib

import pytest

import slices
from cached_cluster import BufferedCluster, CachedCluster
from client_cluster import ClientCluster
from clients import Fleet
from cluster import (PATIENCE_S, RAFTFS, RARE, SOAK_S, STRETCH, STRETCH_FACTOR, Cluster, Timeout, rare_seed,
                     release_ports)
from lingering import remove_tree
from links import Links
from mounting import obstacle
from released import IN_CI, SHORT
from schedule import costly, longest_ranks, make_scheduler, name_of, processor_seconds, start_longest_first
from untidy_site import Site

MOST_S = 10 * PATIENCE_S + SOAK_S  # for one test: five times what the longest takes
GIVEN_RARE_SEED = os.environ.get(RARE)  # for all tests; if it is empty, none has a seed
# These examine the log's files, disk space or stored data, or count work.
REAL_SEGMENTS = {"recovery", "storage", "tools", "upgrade", "test_adding.py", "test_user_disk.py"}

# These feed hostile input or disk errors to a daemon.
SANITIZED_FILES = {"test_lying_clients.py", "test_disk_errors.py", "test_failed_syncs.py",
                   "test_unreadable.py"}


def missing():
    """Why mounts cannot be tried here, or None."""
    if reason := obstacle():
        return reason
    if not os.access(RAFTFS, os.X_OK):
        return f"{RAFTFS} is not built"
    return None


def mark_further_parameters(items):
    """The short run takes a test's first parameter that is not `long`."""
    seen = set()
    for item in items:
        test = item.nodeid.partition("[")[0]
        if item.get_closest_marker("release"):
            item.add_marker(pytest.mark.long)
        if item.get_closest_marker("long") or item.get_closest_marker("each_parameter"):
            continue
        if test in seen:
            item.add_marker(pytest.mark.long)
        seen.add(test)


def mark_repeats(items):
    """Of a test with `repeats`, the long run takes the parameters that it names, or else its first."""
    tests = collections.defaultdict(list)
    for item in items:
        if item.get_closest_marker("repeats") and item.get_closest_marker("long"):
            tests[item.nodeid.partition("[")[0]].append(item)
    for repeats in tests.values():
        named = repeats[0].get_closest_marker("repeats").args
        kept = [item for item in repeats if item.callspec.id in named] or repeats[:1]
        for item in repeats:
            if item not in kept:
                item.add_marker(pytest.mark.release)


def mark_sanitized(items):
    """
    ASan makes a daemon cost three times as much, so CI has it in a sixth of the tests, but not in the
    longest. An odd remainder selects tests whose first node runs RAFTFS (cluster.next_program()).
    """
    longest = longest_ranks()
    for item in items:
        is_sampled = zlib.crc32(item.nodeid.encode()) % 6 == 1 and name_of(item) not in longest
        if is_sampled or item.path.name in SANITIZED_FILES:
            item.add_marker(pytest.mark.sanitized)


def pytest_addoption(parser):
    parser.addoption("--on-clients", action="store_true",
                     help="run the tests on rw clients instead of members, except those marked members_only")
    parser.addoption("--slice", **slices.OPTION)


def pytest_generate_tests(metafunc):
    places = []
    if metafunc.definition.get_closest_marker("on_clients"):
        places.append(pytest.param("clients", marks=pytest.mark.long))
    for kind in "cached", "buffered":
        if mark := metafunc.definition.get_closest_marker(f"in_{kind}_volume"):
            places.append(pytest.param(kind, marks=getattr(pytest.mark, mark.kwargs.get("run", "release"))))
    if places and not metafunc.config.option.on_clients:
        metafunc.parametrize("cluster", ["members", *places], indirect=True)


@pytest.hookimpl(tryfirst=True)  # before -m selects
def pytest_collection_modifyitems(config, items):
    mark_further_parameters(items)
    mark_repeats(items)
    mark_sanitized(items)
    for item in costly(items):
        item.add_marker(pytest.mark.release)
    items[:] = [item for item in items if config.option.slice.has(zlib.crc32(item.nodeid.encode()))]
    start_longest_first(items)
    reason = missing()
    for item in items:
        if reason and "needs_no_mount" not in item.keywords:
            item.add_marker(pytest.mark.skip(reason=reason))
        if config.option.on_clients and (mark := item.get_closest_marker("members_only")):
            item.add_marker(pytest.mark.skip(reason=mark.args[0]))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config, log):
    return make_scheduler(config, log)


class QuietWorkerStart:
    """
    With --verbose, xdist first asks each worker for its version. If the worker's main thread has not
    finished with that question, execnet runs the tests on another thread, where signals cannot be handled.
    """

    def __init__(self, config):
        self.option = config.option

    @pytest.hookimpl(hookwrapper=True, optionalhook=True)
    def pytest_xdist_newgateway(self):
        verbose, self.option.verbose = self.option.verbose, 0
        yield
        self.option.verbose = verbose


def pytest_configure(config):
    config.pluginmanager.register(QuietWorkerStart(config))
    config.stderr = os.dup(sys.__stderr__.fileno())  # while tests run, what stands there is captured
    # A shell that runs this in the background has it ignore SIGINT, and all that it starts.
    signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    """Before any fixture starts a node."""
    item.processor_seconds = processor_seconds()
    seed = rare_seed(item.nodeid, "rare_paths" in item.keywords)
    seed = seed if GIVEN_RARE_SEED is None else GIVEN_RARE_SEED
    os.environ[RARE] = "" if "common_paths" in item.keywords else seed
    os.environ[STRETCH] = "1" if "real_deadlines" in item.keywords else str(STRETCH_FACTOR)
    os.environ[SHORT] = "" if item.get_closest_marker("long") else "1"
    os.environ[IN_CI] = "" if item.get_closest_marker("release") else "1"
    # A long test may start an earlier release, which cannot read small segments.
    os.environ["RAFTFS_SHRINK"] = "" if REAL_SEGMENTS & set(item.path.parts[-2:]) else os.environ[SHORT]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    """A call that even a signal does not end, such as one on a mount that hangs, ends the process."""
    faulthandler.dump_traceback_later(2 * MOST_S, exit=True, file=item.config.stderr)
    yield
    faulthandler.cancel_dump_traceback_later()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call():
    """A test that does not end fails where it stands, and the others go on."""
    def give_up(*_):
        raise Timeout(f"the test has not ended after {MOST_S} s")

    signal.signal(signal.SIGALRM, give_up)
    signal.alarm(MOST_S)
    yield
    signal.alarm(0)


@pytest.fixture(scope="module", autouse=True)
def kept_ports():
    """It ends after all other fixtures, so no node may outlive its test's file."""
    yield
    release_ports()


@pytest.fixture
def top():
    path = tempfile.mkdtemp(prefix="raftfs-e2e-")
    yield path
    remove_tree(path)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """Of a test that failed, what its nodes say: before any fixture ends them."""
    report = (yield).get_result()
    if report.when == "teardown" and hasattr(item, "processor_seconds"):
        report.user_properties.append(("cpu", f"{processor_seconds() - item.processor_seconds:.2f}"))
    if report.failed and os.environ.get(RARE):
        report.sections.append(("Forced rare paths", f"{RARE}={os.environ[RARE]}"))
    if report.failed and report.when != "teardown" and hasattr(item, "cluster"):
        report.sections.append(("Its nodes", item.cluster.describe()))


@pytest.fixture
def cluster(top, request):
    place = "clients" if request.config.option.on_clients else getattr(request, "param", None)
    kinds = {"clients": ClientCluster, "cached": CachedCluster, "buffered": BufferedCluster}
    request.node.cluster = c = kinds.get(place, Cluster)(top)
    yield c
    c.close()


@pytest.fixture
def fleet(top, request):
    """A cluster that serves clients, without members yet."""
    request.node.cluster = f = Fleet(top)
    yield f
    f.close()


@pytest.fixture
def site(top, request):
    """Machines on an untidy network, none of them yet. Only the long run has its DNS server."""
    request.node.cluster = s = Site(top)
    try:
        s.open()
        yield s
    finally:
        s.close()


@pytest.fixture
def three(cluster):
    cluster.start(3)
    return cluster


@pytest.fixture
def links(cluster):
    """links(count, round_trip_ms, rate) adds nodes whose traffic crosses a proxy."""
    made = []

    def make(*args, **kwargs):
        made.append(Links(cluster, *args, **kwargs))
        return made[-1]

    yield make
    for proxy in made:
        proxy.close()


@pytest.fixture
def csi(cluster):
    """A raftfs-csi on a single node."""
    from csi_driver import Driver  # only these tests need grpc
    cluster.start(1)
    with Driver(cluster.nodes[0]) as driver:
        yield driver
