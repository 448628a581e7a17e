/* SPDX-License-Identifier: MIT */
#include "fuse/keeper/ledger_updates.h"

#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/debug_assert.h"
#include "base/thread.h"
#include "fuse/continuity/epoch.h"
#include "fuse/keeper/ledger.h"
#include "fuse/mount_state.h"
#include "fuse/mount_types.h"

static_assert((int)LEDGER_SNAPSHOTS == (int)BROWSER_TREES, "each number has an entry");

uint64_t ledger_updates_pid_namespace(void)
{
    struct stat st;
    return stat("/proc/self/ns/pid", &st) == 0 ? st.st_ino : 0;
}

uint64_t ledger_updates_options_hash(const struct mount_options *options)
{
    const char *text = options->intended_options;
    if (!text)
        text = options->fuse_options;
    return XXH3_64bits(text, strlen(text));
}

static void record_carried(struct mount *m)
{
    struct handover h = {0};
    struct handover_carried record;
    ledger_for_each (struct ledger_carried, old, m->ledger, LEDGER_CARRIED)
        ledger_remove(m->ledger, LEDGER_CARRIED, old);
    epoch_save_carried(m->epoch, &h);
    handover_for_each (cursor, &h, HANDOVER_CARRIED, record) {
        struct ledger_carried *entry = ledger_add(m->ledger, LEDGER_CARRIED);
        if (entry)
            *entry = (struct ledger_carried){.nodeid = record.nodeid, .id = record.id};
    }
    handover_free(&h);
}

void ledger_updates_begin(struct mount *m, const struct mount_options *options)
{
    debug_assert_thread("main");
    if (!m->ledger)
        return;
    struct ledger_head *head = m->ledger->head;
    head->pid_namespace = ledger_updates_pid_namespace();
    head->options_hash = ledger_updates_options_hash(options);
    head->caches_names = options->cache_names;
    head->mounted_ns = m->mounted_ns;
    head->replayer = (uint64_t)m->ledger_updates->inherited_replayer;
    snprintf(head->mountpoint, sizeof(head->mountpoint), "%s", m->mountpoint);
    for (unsigned tree = 0; tree < BROWSER_TREES; tree++)
        ledger_updates_note_snapshot(m, tree, 0);
    record_carried(m);
}

void ledger_updates_note_init(struct mount *m, const struct fuse_in_header *init)
{
    debug_assert_thread("loop");
    if (m->ledger && init->len <= sizeof(m->ledger->head->init))
        memcpy(m->ledger->head->init, init, init->len);
    else if (m->ledger)
        m->ledger->head->has_overflowed = true;
}

void ledger_updates_note_counters(struct mount *m)
{
    if (!m->ledger)
        return;
    struct ledger_head *head = m->ledger->head;
    head->handle_counter = m->counters.handle;
    head->txn_nodeid = m->counters.txn_nodeid;
    ledger_publish(&head->handle_at_loss, m->counters.handle_at_loss);
}

/* While an epoch changes the cluster is 0, so what it stands for may be stored in any order. */
void ledger_updates_note_progress(struct mount *m)
{
    debug_assert_thread("loop");
    if (!m->ledger)
        return;
    struct ledger_head *head = m->ledger->head;
    const struct backend_numbering numbering = m->backend->numbering(m->backend->ctx);
    const uint64_t changed_index = m->ledger_updates->changed_index;
    head->changed_index = changed_index > m->ledger_updates->inherited_index
                              ? changed_index
                              : m->ledger_updates->inherited_index;
    ledger_updates_note_counters(m);
    pthread_mutex_lock(&m->epoch->lock);
    head->epoch_base = m->epoch->base;
    head->epoch_highest = m->epoch->highest;
    pthread_mutex_unlock(&m->epoch->lock);
    head->volume = numbering.volume;
    head->boot = numbering.boot;
    head->key = numbering.key;
    ledger_publish(&head->cluster, numbering.cluster);
}

/* Its indexes may be lower than the last epoch's. */
void ledger_updates_note_epoch(struct mount *m)
{
    debug_assert_thread("loop");
    m->ledger_updates->changed_index = store_applied_index(m->store);
    m->ledger_updates->inherited_index = 0;
    if (m->ledger)
        record_carried(m);
}

void ledger_updates_note_snapshot(struct mount *m, unsigned tree, unsigned more_lookups)
{
    if (!m->ledger)
        return;
    struct ledger_snapshot *entry = &m->ledger->head->snapshots[tree];
    const struct browser_number number = browser_describe(m->browser, tree);
    entry->id = number.id;
    entry->made_ns = number.made_ns;
    ledger_publish(&entry->lookups, (uint64_t)number.lookups + more_lookups);
}

/* It must not have /dev/fuse open, or the mount of a killed daemon would wait for it. */
int ledger_updates_spawn(struct mount *m, char *const argv[], int input, pid_t *child)
{
    char *environment[] = {NULL};
    const int mark = ledger_open_for_child(m->ledger);
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_RDWR, 0);
    posix_spawn_file_actions_adddup2(&actions, input < 0 ? STDERR_FILENO : input, STDIN_FILENO);
    posix_spawn_file_actions_adddup2(&actions, mark < 0 ? STDERR_FILENO : mark, STDOUT_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    int error = posix_spawn(child, "/proc/self/exe", &actions, NULL, argv, environment);
    posix_spawn_file_actions_destroy(&actions);
    if (mark >= 0)
        close(mark);
    return -error;
}

/* ---- Requests ---- */

ssize_t ledger_updates_read(struct mount *m, int fd, void *out, size_t bytes)
{
    debug_assert_thread("loop");
    struct ledger_request *entry = NULL;
    ssize_t got = m->ledger ? ledger_read(m->ledger, fd, out, bytes, &entry) : read(fd, out, bytes);
    if (entry)
        map_insert(&m->ledger_updates->requests, entry->in.unique, &entry->link);
    return got;
}

static void add_request(struct mount *m, const struct fuse_in_header *in, uint64_t kernel_id,
                        uint64_t attempt)
{
    debug_assert_thread("loop");
    struct ledger_request *entry = m->ledger ? ledger_add(m->ledger, LEDGER_REQUESTS) : NULL;
    if (!entry)
        return;
    entry->view.version = 0;
    memcpy(entry->raw, in, in->len < sizeof(entry->raw) ? in->len : sizeof(entry->raw));
    entry->in.nodeid = kernel_id;
    ledger_publish(&entry->attempt, attempt);
    map_insert(&m->ledger_updates->requests, in->unique, &entry->link);
}

void ledger_updates_add_repeated(struct mount *m, const struct fuse_in_header *in)
{
    add_request(m, in, in->nodeid, LEDGER_REPEATED);
}

/* They have nodeids. Only changes have another one in their body, and those are not repeated. */
void ledger_updates_add_handed_over(struct mount *m, const struct handover *h)
{
    debug_assert_thread("main");
    struct handover_request record;
    handover_for_each (cursor, h, HANDOVER_REQUEST, record) {
        const struct fuse_in_header *in = (const void *)cursor.data;
        if (m->ledger && in->opcode != FUSE_INTERRUPT)
            add_request(m, in, epoch_kernel_id(m, in->nodeid), LEDGER_FIRST_TRY);
    }
}

static struct ledger_request *find_request(struct mount *m, uint64_t unique)
{
    return map_entry(map_find(&m->ledger_updates->requests, unique), struct ledger_request, link);
}

void ledger_updates_note_read(struct mount *m, const struct ledger_view *view)
{
    debug_assert_thread("loop");
    struct ledger_request *entry = find_request(m, m->intake.request->unique);
    if (entry)
        ledger_set_view(&entry->view, *view);
}

/* It is recorded as one with O_RDWR, which no release repeats (ledger_is_repeatable()). */
void ledger_updates_note_truncation(struct mount *m, uint64_t unique)
{
    debug_assert_thread("loop");
    struct ledger_request *entry = m->ledger ? find_request(m, unique) : nullptr;
    if (!entry)
        return;
    struct fuse_open_in *open = (void *)(entry->raw + sizeof(entry->in));
    open->flags = (open->flags & ~(uint32_t)O_ACCMODE) | O_RDWR;
}

struct ledger_request *ledger_updates_end_request(struct mount *m, struct fuse_out_header *out,
                                                  bool *is_withheld)
{
    debug_assert(!out->unique || thread_acts_as("loop")); /* any thread sends notifications */
    struct ledger_request *entry = out->unique && m->ledger ? find_request(m, out->unique) : NULL;
    *is_withheld = false;
    if (!entry)
        return NULL;
    map_remove(&m->ledger_updates->requests, &entry->link);
    ledger_updates_note_progress(m);
    if (out->error == -ENOTCONN && m->ledger_updates->leaves_mount) {
        *is_withheld = ledger_is_repeatable(entry);
        out->error = -ETIMEDOUT;
    }
    if (out->error)
        ledger_note_failure(m->ledger, entry);
    return entry;
}

void ledger_updates_note_left(struct mount *m)
{
    ledger_for_each (struct ledger_request, r, m->ledger, LEDGER_REQUESTS)
        r->attempt = LEDGER_FIRST_TRY;
}
