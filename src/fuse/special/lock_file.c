/* SPDX-License-Identifier: MIT */
#include "fuse/special/lock_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/array.h"
#include "base/escape.h"
#include "base/text.h"
#include "base/thread.h"
#include "fuse/fence/fenced_processes.h"
#include "fuse/file/handle.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/wal_locks.h"
#include "fuse/request/request.h"
#include "fuse/special/special.h"
#include "store/lock_list.h"

enum { MOST_BYTES = 64 << 20 }; /* clients choose how many locks there are, and their paths */

enum locks_step {
    LOCKS_BARRIER,
    LOCKS_QUERY,
    LOCKS_REPLY,
};

static const char *const locks_steps[] = {
    [LOCKS_BARRIER] = "barrier",
    [LOCKS_QUERY] = "query",
    [LOCKS_REPLY] = "reply",
};

/*
 * Only the loop knows the members' names. So the query leaves a *draft*: for each line this record,
 * and the text up to the member's name.
 */
struct draft_line {
    uint64_t writer;
    bool of_member;
    size_t bytes;
};

static bool draft_lock(void *ctx, const struct store_listed_lock *l)
{
    struct array *draft = ctx;
    char end[24] = "EOF", user[16] = "", words[256];
    const char *path = l->path ? l->path : "";
    const char *held = l->lapsed ? "lapsed" : "held";
    if (l->lock.last < INT64_MAX)
        snprintf(end, sizeof(end), "%" PRIu64, l->lock.last);
    snprintf(words, sizeof(words),
             " inode=%" PRIu64 " state=%s kind=%s mode=%s start=%" PRIu64 " end=%s pid=%" PRIu32
             " %s=%s",
             l->ino, l->waiting ? "waiting" : held, l->whole ? "flock" : "fcntl",
             l->lock.exclusive ? "exclusive" : "shared", l->lock.first, end, l->lock.pid,
             l->of_client ? "client" : "node", l->client);
    if (l->has_user)
        snprintf(user, sizeof(user), " uid=%" PRIu32, l->user);
    if (l->lost)
        snprintf(words, sizeof(words),
                 " inode=%" PRIu64 " state=lost kind=- mode=- start=0 end=EOF pid=%" PRIu32
                 "%s %s=%s",
                 l->ino, l->lock.pid, user, l->of_client ? "client" : "node", l->client);
    size_t path_bytes = escape_length(path, strlen(path));
    const struct draft_line line = {l->writer, !l->of_client, 1 + path_bytes + strlen(words)};
    array_append(draft, &line, sizeof(line));
    array_append(draft, l->path ? "/" : "-", 1);
    escape_append(draft, path, strlen(path));
    array_append(draft, words, strlen(words));
    return draft->bytes <= MOST_BYTES;
}

static int list_query(const struct request *r, struct query_result *result)
{
    struct array draft = {0};
    if (!r->query.may_wait)
        return -EAGAIN;
    int status = store_list_locks(r->store, r->kept, r->bytes / sizeof(struct store_listed_lock),
                                  draft_lock, &draft);
    if (status == 0 && draft.bytes > MOST_BYTES)
        status = -EFBIG;
    if (status == 0)
        result->value = buf_copy(draft.bytes ? draft.data : "", (uint32_t)draft.bytes);
    array_free(&draft);
    return status;
}

static void finish_draft(const struct backend *backend, const struct buf *draft, struct array *text)
{
    char name[NAME_MAX + 1] = "";
    uint64_t named = 0;
    struct draft_line line;
    for (size_t at = 0; at < draft->bytes; at += sizeof(line) + line.bytes) {
        memcpy(&line, draft->data + at, sizeof(line));
        array_append(text, draft->data + at + sizeof(line), line.bytes);
        if (line.of_member && line.writer != named) {
            named = line.writer;
            if (!backend->writer(backend->ctx, named, name, sizeof(name)))
                name[0] = '\0';
        }
        text_append(text, "%s\n", line.of_member ? name : "");
    }
}

static void reply_listed(struct request *r)
{
    struct array text = {0};
    if (r->status == 0)
        finish_draft(r->mount->backend, r->result.value, &text);
    special_reply_text(r, text.data, text.bytes);
    array_free(&text);
}

static void add_lost(void *lost, struct fenced_process fenced)
{
    const struct store_listed_lock lock = {.lock.pid = (uint32_t)fenced.process,
                                           .ino = fenced.ino,
                                           .lost = true,
                                           .has_user = fenced.user != HANDLE_NO_USER,
                                           .user = fenced.user};
    array_append(lost, &lock, sizeof(lock));
}

static void add_local(void *own, uint64_t ino, const struct store_lock *local)
{
    const struct store_listed_lock lock = {.lock = *local, .ino = ino};
    array_append(own, &lock, sizeof(lock));
}

/* The locks that are in no store, as an array in r->kept. */
static void collect_own(struct request *r)
{
    const struct backend *backend = r->mount->backend;
    struct array own = {0};
    wal_locks_each(r->mount, add_local, &own);
    fenced_processes_each(r->mount, add_lost, &own);
    struct store_listed_lock *all = (void *)own.data;
    for (size_t i = 0; i < own.bytes / sizeof(*all); i++) {
        all[i].lapsed = r->mount->locks->has_lapsed;
        all[i].of_client = backend->is_client;
        all[i].writer = backend->own_writer(backend->ctx);
        if (backend->is_client)
            backend->writer(backend->ctx, all[i].writer, all[i].client, sizeof(all[i].client));
    }
    r->kept = own.data;
    r->bytes = own.bytes;
}

static int run_locks(struct request *r, int step)
{
    switch ((enum locks_step)step) {
    case LOCKS_BARRIER:
        request_confirm(r, flow_resume);
        return FLOW_WAITS;
    case LOCKS_QUERY:
        collect_own(r);
        request_ask(r, list_query, flow_resume);
        return FLOW_WAITS;
    case LOCKS_REPLY:
        break;
    }
    reply_listed(r);
    return FLOW_ENDED;
}

static void loop_locks(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_locks);
}

static const struct flow locks_flow = {"open of the locks", locks_steps, loop_locks};

void lock_file_open(fuse_req_t req, const struct fuse_file_info *fi)
{
    debug_assert_thread("loop");
    struct request *r = request_new(req, SPECIAL_LOCKS);
    r->fi = *fi;
    flow_start(r, &locks_flow, LOCKS_BARRIER);
}
