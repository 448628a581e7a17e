/* SPDX-License-Identifier: MIT */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/keeper/ledger.h"
#include "fuse/keeper/protocol.h"
#include "host/degraded.h"

static struct ledger *ledger;

static int create(void **state)
{
    (void)state;
    ledger = ledger_create();
    return ledger ? 0 : -1;
}

static int destroy(void **state)
{
    (void)state;
    ledger_close(ledger);
    return 0;
}

static struct ledger_inode *add_inode(uint64_t nodeid)
{
    struct ledger_inode *entry = ledger_add(ledger, LEDGER_INODES);
    ledger_publish(&entry->nodeid, nodeid);
    return entry;
}

/* Keepers and daemons of other releases depend on each of these numbers. */
static void the_format_is_that_of_version_1(void **state)
{
    (void)state;
    static const ptrdiff_t tables[LEDGER_TABLES] = {0x10000,   0x5810000,  0xd810000,
                                                    0xe810000, 0x1e810000, 0x3e810000};
    struct stat st;
    assert_int_equal(ledger->head->version, 1);
    for (int i = 0; i < LEDGER_TABLES; i++)
        assert_int_equal(ledger->tables[i] - (char *)ledger->head, tables[i]);
    assert_int_equal(fstat(ledger->fd, &st), 0);
    assert_int_equal(st.st_size, 0x60810000);
    assert_int_equal(offsetof(struct ledger_head, cluster), 64);
    assert_int_equal(offsetof(struct ledger_head, init), 176);
    assert_int_equal(offsetof(struct ledger_head, snapshots), 4528);
    assert_int_equal(offsetof(struct ledger_request, in), 72);
    assert_int_equal(offsetof(struct ledger_handle, view), 56);
    assert_int_equal(offsetof(struct keeper_message, socket_ino), 32);
}

static void another_mapping_has_the_published_entries(void **state)
{
    (void)state;
    struct ledger_inode *removed = add_inode(10);
    add_inode(20);
    ledger_add(ledger, LEDGER_INODES);
    add_inode(30);
    ledger_remove(ledger, LEDGER_INODES, removed);
    assert_ptr_equal(add_inode(40), removed);
    uint64_t digits = 0;
    struct ledger *other = ledger_open(ledger->fd);
    ledger_for_each (const struct ledger_inode, entry, other, LEDGER_INODES)
        digits = digits * 100 + entry->nodeid;
    ledger_close(other);
    assert_int_equal(digits, 402030);
}

static void another_version_or_size_is_refused(void **state)
{
    (void)state;
    ledger->head->version++;
    assert_null(ledger_open(ledger->fd));
    assert_int_equal(errno, EPROTO);
    ledger->head->version--;
    assert_int_equal(ftruncate(ledger->fd, 1 << 20), 0);
    assert_null(ledger_open(ledger->fd));
}

static void a_full_table_is_noted_and_reported(void **state)
{
    (void)state;
    char text[DEGRADED_BYTES];
    while (ledger_add(ledger, LEDGER_REQUESTS))
        assert_false(ledger->head->has_overflowed);
    assert_true(ledger->head->has_overflowed);
    assert_true(degraded_reason(FEATURE_LEDGER, text));
    assert_non_null(strstr(text, "131072 unanswered requests"));
}

/* Passes a request of `bytes` through a socket, which stands for /dev/fuse. */
static struct ledger_request *pass(uint32_t opcode, uint32_t bytes, uint32_t open_flags)
{
    char sent[2 * LEDGER_RAW_BYTES], got[sizeof(sent)];
    const struct fuse_in_header in = {.len = bytes, .opcode = opcode, .unique = 2};
    struct ledger_request *entry;
    int ends[2];
    for (size_t i = 0; i < sizeof(sent); i++)
        sent[i] = (char)i;
    memcpy(sent, &in, sizeof(in));
    memcpy(sent + sizeof(in), &open_flags, sizeof(open_flags));
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends), 0);
    assert_int_equal(write(ends[1], sent, bytes), bytes);
    assert_int_equal(ledger_read(ledger, ends[0], got, sizeof(got), &entry), bytes);
    assert_memory_equal(got, sent, bytes);
    close(ends[0]);
    close(ends[1]);
    return entry;
}

static void only_requests_that_need_a_reply_use_an_entry(void **state)
{
    (void)state;
    assert_null(pass(FUSE_FORGET, 48, 0));
    assert_null(pass(FUSE_INTERRUPT, 48, 0));
    assert_non_null(pass(FUSE_WRITE, 2 * LEDGER_RAW_BYTES, 0));
    assert_int_equal(ledger->head->used[LEDGER_REQUESTS], 1);
}

static void no_change_is_repeatable(void **state)
{
    (void)state;
    static const uint32_t changes[] = {
        FUSE_WRITE,   FUSE_SETATTR,  FUSE_CREATE,      FUSE_MKNOD,     FUSE_MKDIR,
        FUSE_SYMLINK, FUSE_LINK,     FUSE_UNLINK,      FUSE_RMDIR,     FUSE_RENAME,
        FUSE_RENAME2, FUSE_SETXATTR, FUSE_REMOVEXATTR, FUSE_FALLOCATE, FUSE_COPY_FILE_RANGE,
        FUSE_TMPFILE};
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++)
        assert_false(ledger_is_repeatable(pass(changes[i], 80, 0)));
    assert_false(ledger_is_repeatable(pass(FUSE_OPEN, 48, O_RDWR | O_TRUNC)));
    assert_false(ledger_is_repeatable(pass(FUSE_LOOKUP, LEDGER_RAW_BYTES + 1, 0)));
    assert_true(ledger_is_repeatable(pass(FUSE_OPEN, 48, O_WRONLY | O_TRUNC)));
    assert_true(ledger_is_repeatable(pass(FUSE_LOOKUP, LEDGER_RAW_BYTES, 0)));
}

static void assert_resident(const char *start, size_t bytes)
{
    const size_t page_bytes = (size_t)getpagesize();
    unsigned char state;
    for (const char *at = start - (uintptr_t)start % page_bytes; at < start + bytes;
         at += page_bytes) {
        assert_int_equal(mincore((void *)at, 1, &state), 0);
        assert_true(state & 1);
    }
}

/* With a kill pending, a page fault in the kernel's copy would fail the request. */
static void a_read_needs_no_page_fault(void **state)
{
    (void)state;
    enum { BYTES = 1 << 20, ENTRIES = 100 };
    struct ledger_request *entry;
    char *out = mmap(NULL, BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    const int empty = open("/dev/null", O_RDONLY | O_CLOEXEC);
    for (int i = 0; i < ENTRIES; i++) { /* some of them lie across two pages */
        ledger->next_request = NULL;
        assert_int_equal(ledger_read(ledger, empty, out, BYTES, &entry), 0);
        assert_resident(ledger->next_request->raw, LEDGER_RAW_BYTES);
    }
    assert_resident(out, BYTES);
    close(empty);
    munmap(out, BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, create, destroy)
        T(the_format_is_that_of_version_1),
        T(another_mapping_has_the_published_entries),
        T(another_version_or_size_is_refused),
        T(a_full_table_is_noted_and_reported),
        T(only_requests_that_need_a_reply_use_an_entry),
        T(no_change_is_repeatable),
        T(a_read_needs_no_page_fault),
    };
    return cmocka_run_group_tests_name("ledger", tests, NULL, NULL);
}
