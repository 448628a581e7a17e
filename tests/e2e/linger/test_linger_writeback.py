# SPDX-License-Identifier: MIT
"""Who hears of a failed writeback (src/fuse/file/writeback_errors.h), also across a crash."""
import os

import pytest

from cluster import PATIENCE_S, readable, until_done
from dirty_pages import allow_dirty_pages
from failed_writebacks import (LOCK, MAP, OPEN, REWRITE, STORE, UNMAP, USE, USE_WITHOUT_SYNC, fail_writeback,
                               store_and_exit, sync_twice)
from lingering import crash, drain_requests, take_over
from restarts import proc_text, restart
from waiting import eventually

START_WRITEBACK = "libc.sync_file_range(fd, ctypes.c_long(0), ctypes.c_long(0), 2)"  # does not wait


@pytest.fixture
def node(lone):
    allow_dirty_pages(lone)
    lone.write("f", "old")
    return lone


@pytest.mark.on_clients
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
@pytest.mark.old_kernel
def test_only_the_mapper_gets_the_error(node, program):
    reader, writer = (program(node.mount, f"fd = open('f', {mode})") for mode in ("O_RDONLY", "O_WRONLY"))
    mapper = program(node.mount, MAP)
    for fault, error in ("refuse", "ENOSPC"), ("lose", "ETIMEDOUT"):
        fail_writeback(node, mapper, fault)
        assert reader("pread(fd, 3, 0), close(dup(fd)), fsync(fd)") == (b"old", None, None)
        writer.do("pwrite(fd, b'o', 0); close(dup(fd)); fsync(fd)")
        program(node.mount, f"{OPEN}; {USE}")
        assert [mapper("msync()"), mapper("msync()")] == [error, None]


@pytest.mark.old_kernel
def test_an_open_that_causes_the_writeback_gets_no_error(node, program):
    mapper, later = program(node.mount, MAP), program(node.mount)
    fail_writeback(node, mapper, then="pass")
    later.do(f"{OPEN}; {USE}")
    assert mapper("msync()") == "ENOSPC"


def test_each_mapper_gets_the_error(node, program):
    """The kernel writes the page back through the second one's handle."""
    first, second = program(node.mount, MAP), program(node.mount, MAP)
    fail_writeback(node, first)
    assert [first("close(fd)"), second("close(fd)")] == ["ENOSPC", None]
    assert [first("msync()"), second("msync()")] == ["ENOSPC", "ENOSPC"]


def test_a_close_reports_the_error_and_releases_the_lock(node, program):
    """Any earlier close by the mapper would release it. Its mapping keeps a RELEASE from doing so."""
    mapper = program(node.mount, f"{MAP}; fcntl.lockf(fd, fcntl.LOCK_EX)")
    try_lock = "fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)"
    fail_writeback(node, mapper, then="pass")
    other = program(node.mount, f"{OPEN}; close(dup(fd))")
    assert other(try_lock) == "EAGAIN"
    assert mapper("close(fd)") == "ENOSPC"
    assert other(try_lock) is None
    assert node.read(".raft/local/f") == "new"


@pytest.mark.old_kernel
def test_a_mapping_that_ends_leaves_the_error_to_the_next_fsync(node, program):
    mapper = program(node.mount, f"{MAP}; close(fd)")
    fail_writeback(node, mapper, then=f"{UNMAP}; close(open('f', O_RDONLY))")
    node.hear("so the program may have missed the error")
    stranger = program(node.mount, f"{OPEN}; {USE_WITHOUT_SYNC}")
    assert sync_twice(stranger) + sync_twice(mapper) == ["ENOSPC", None, None, None]


@pytest.mark.on_clients
@pytest.mark.old_kernel
@pytest.mark.parametrize("then", ["pass", "close(fd)"], ids=["open", "closed"])
def test_a_program_that_exits_leaves_the_error_to_the_next_fsync(node, program, then):
    """The exit closes the descriptor, and ignores the result."""
    mapper = program(node.mount, f"{MAP}; {then}")
    os.getxattr(node.path(".status"), "trusted.raftfs.refuse")
    store_and_exit(mapper)
    assert sync_twice(program(node.mount, f"{OPEN}; {USE_WITHOUT_SYNC}")) == ["ENOSPC", None]


@pytest.mark.long
@pytest.mark.old_kernel
def test_a_mapping_that_ends_during_its_writeback_leaves_the_error(start_pair, program):
    """Older kernels write through the handle of the latest mapping, and release the other one at once."""
    node, other = start_pair()
    allow_dirty_pages(node)
    node.write("f", "old")
    mapper = program(node.mount, f"{MAP}; close(fd)")
    later = program(node.mount, MAP)
    os.getxattr(node.path(".status"), "trusted.raftfs.land")
    mapper.do("ctypes.string_at(page, 3)")
    other.pause()
    mapper.start(f"{STORE} and {UNMAP}")
    eventually("the end of munmap, or its wait", lambda: readable(mapper.process.stdout, 0) or
               "\nState:\tD" in proc_text(f"/proc/{mapper.process.pid}/status"))
    drain_requests(node)
    other.resume()
    assert mapper.result() == 0
    assert sync_twice(mapper) + [later("msync()")] == ["ETIMEDOUT", None, "ETIMEDOUT"]


def test_an_error_that_msync_has_reported_is_not_left_behind(node, program):
    first, second = program(node.mount, MAP), program(node.mount, MAP)
    fail_writeback(node, first)
    assert first("msync()") == "ENOSPC"
    for mapper in first, second:
        mapper.process.communicate(timeout=PATIENCE_S)
    program(node.mount, f"{OPEN}; {USE}")


def test_a_mapper_can_sync_through_another_descriptor(node, program):
    first, second = program(node.mount, MAP), program(node.mount, f"{MAP}; early = open('f', O_WRONLY)")
    fail_writeback(node, first)
    assert sync_twice(first) == ["ENOSPC", None]
    assert [second("close(dup(early))"), second("fsync(early)"), second("fsync(early)")] == [
        None, "ENOSPC", None]
    assert [first("msync()"), second("msync()")] == ["ENOSPC", "ENOSPC"]


def test_a_daemonized_mapper_can_sync_through_another_descriptor(node, program):
    mapper = program(node.mount, f"{MAP}; fork() and _exit(0)")
    mapper.process.wait(PATIENCE_S)
    fail_writeback(node, mapper)
    assert sync_twice(mapper) + [mapper("msync()")] == ["ENOSPC", None, "ENOSPC"]


@pytest.mark.long
@pytest.mark.parametrize("event", [restart, crash])
def test_the_error_outlasts_the_daemon(node, program, event):
    mapper = program(node.mount, MAP)
    fail_writeback(node, mapper)
    event(node)
    program(node.mount, f"{OPEN}; {USE}")
    assert [mapper("close(fd)"), mapper("msync()"), mapper("msync()")] == ["ENOSPC", "ENOSPC", None]
    fail_writeback(node, mapper)
    event(node)
    mapper.process.communicate(timeout=PATIENCE_S)
    assert sync_twice(program(node.mount)) == ["ENOSPC", None]


@pytest.mark.long
@pytest.mark.on_clients
def test_a_fenced_service_leaves_no_error_to_its_successor(node, program):
    service = program(node.mount, f"{LOCK}; {MAP}; close(fd)")
    crash(node)
    idle = program(node.mount, OPEN)
    service.do(STORE)
    assert service("msync()") == "EIO"
    store_and_exit(service)
    assert idle("pread(fd, 3, 0)") == b"old"
    assert idle("fsync(fd)") == "EIO"  # since it could have been mapped
    idle.do("close(fd)")
    program(node.mount, f"{LOCK}; {OPEN}; {USE}")


@pytest.mark.long
def test_a_stale_mapping_leaves_no_error_to_its_successor(node, program):
    """The crash comes in the midst of a rewrite."""
    service = program(node.mount, f"{REWRITE}; close(fd); {STORE}")
    crash(node)
    program(node.mount, f"{OPEN}; {USE}")
    assert service("msync()") == "ESTALE"
    service.process.communicate(timeout=PATIENCE_S)
    drain_requests(node)
    program(node.mount, f"{OPEN}; {USE}")


@pytest.mark.long
def test_others_cease_to_see_the_stores_of_a_stale_mapping(node, program):
    service = program(node.mount, REWRITE)
    crash(node)
    # The takeover's invalidation would drop the viewer's page, which the service cannot read again.
    until_done(lambda: os.getxattr(node.path(".status"), "trusted.raftfs.current"))
    viewer = program(node.mount, "m = mmap.mmap(open('f', O_RDONLY), 0, prot=mmap.PROT_READ); m[0]")
    service.do("ctypes.string_at(page, 3)")
    service.do(STORE)
    assert service("msync()") == "ESTALE"
    eventually("the stored content", lambda: viewer("m[:]") == b"old")


@pytest.mark.long
@pytest.mark.parametrize("fails_first", [False, True])
def test_a_stale_mapping_that_ends_leaves_the_error_to_the_next_fsync(node, program, fails_first):
    mapper = program(node.mount, f"{REWRITE}; close(fd)")
    if fails_first:
        fail_writeback(node, mapper, then="close(open('f', O_WRONLY | O_APPEND))")
    crash(node)
    if not fails_first:
        store_and_exit(mapper)
    node.hear("so the program may have missed the error")
    assert sync_twice(program(node.mount)) == ["ENOSPC" if fails_first else "ESTALE", None]


@pytest.mark.long
def test_a_writeback_in_flight_at_a_crash_fails_only_for_the_mapper(start_pair, program):
    node, other = start_pair()
    allow_dirty_pages(node)
    node.write("f", "old")
    mapper = program(node.mount, MAP)
    other.pause()
    mapper.do(f"{STORE}; {START_WRITEBACK}")
    drain_requests(node)
    node.kill()
    other.resume()
    take_over(node)
    program(node.mount, f"{OPEN}; {USE}")
    assert mapper("msync()") == "ETIMEDOUT"


@pytest.mark.long
def test_a_writeback_that_the_dead_daemon_has_not_read_is_committed(node, program):
    mapper = program(node.mount, MAP)
    node.pause()
    mapper.do(f"{STORE}; {START_WRITEBACK}")
    crash(node)
    assert (mapper("msync()"), node.read(".raft/local/f")) == (None, "new")
