/* SPDX-License-Identifier: MIT */
#include "fuse/special/history_files.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "base/array.h"
#include "formats/level.h"
#include "fuse/file/propose.h"
#include "fuse/special/special.h"

enum { SLOTS = 1024, LOG_LINES = 10000, MOST_LOG_LINES = 100000 };

struct history_name {
    uint64_t nodeid;
    size_t text_bytes; /* of a file that has been opened, plus one */
    const char *file;  /* its name after the @, stored after `path`; "" for a directory */
    char path[];
};

/* ---- Names ---- */

static bool skip(const char **text, const char *word)
{
    size_t bytes = strlen(word);
    bool matches = strncmp(*text, word, bytes) == 0;
    *text += matches ? bytes : 0;
    return matches;
}

static bool take_number(const char **text, uint64_t *number)
{
    char *end;
    if (!isdigit((unsigned char)**text))
        return false;
    errno = 0;
    *number = strtoull(*text, &end, 10);
    *text = end;
    return errno == 0 && *number <= INT64_MAX;
}

static bool take_when(const char **text, struct history_query *query)
{
    query->when = skip(text, "previous") ? HISTORY_PREVIOUS
                  : skip(text, "ns")     ? HISTORY_AT_TIME
                                         : HISTORY_AT_INDEX;
    return query->when == HISTORY_PREVIOUS ||
           take_number(text, query->when == HISTORY_AT_TIME ? &query->time_ns : &query->index);
}

static bool take_range(const char **text, struct history_query *query)
{
    query->lines = LOG_LINES;
    query->index = INT64_MAX;
    if (skip(text, ".") && !take_number(text, &query->lines))
        return false;
    if (query->lines > MOST_LOG_LINES)
        query->lines = MOST_LOG_LINES;
    return query->lines > 0 && (!skip(text, ".") || take_number(text, &query->index));
}

static bool parse(const char *file, struct history_query *query)
{
    bool valid = true;
    if (skip(&file, "log")) {
        query->kind = HISTORY_LOG;
        valid = take_range(&file, query);
    } else if (skip(&file, "value.")) {
        query->kind = HISTORY_VALUE;
        valid = take_number(&file, &query->run) && skip(&file, ".") &&
                take_number(&file, &query->ino) && skip(&file, ".") &&
                take_number(&file, &query->revision);
    } else if (skip(&file, "forget")) {
        query->kind = HISTORY_FORGET;
    } else {
        query->kind = skip(&file, "changes.") ? HISTORY_CHANGES : HISTORY_VERSION;
        valid = take_when(&file, query);
    }
    return valid && *file == '\0';
}

static struct history_name *find(const struct mount *m, uint64_t nodeid)
{
    struct history_name *name = m->history_names ? m->history_names[nodeid % SLOTS] : NULL;
    return name && name->nodeid == nodeid ? name : NULL;
}

static uint64_t remember(struct mount *m, const char *path, const char *file, uint64_t flags)
{
    size_t path_bytes = strlen(path) + 1, file_bytes = strlen(file) + 1;
    struct history_name *name = memory_zalloc(sizeof(*name) + path_bytes + file_bytes);
    memcpy(name->path, path, path_bytes);
    name->file = memcpy(name->path + path_bytes, file, file_bytes);
    name->nodeid =
        HISTORY_FILES_ROOT | flags |
        (XXH3_64bits(name->path, path_bytes + file_bytes) & (HISTORY_FILES_WRITABLE - 1));
    if (!m->history_names)
        m->history_names = memory_zalloc(SLOTS * sizeof(struct history_name *));
    memory_free(m->history_names[name->nodeid % SLOTS]);
    m->history_names[name->nodeid % SLOTS] = name;
    return name->nodeid;
}

int history_files_lookup(struct mount *m, uint64_t parent, const char *name, uint64_t *nodeid)
{
    struct history_query query = {0};
    const struct history_name *dir = find(m, parent);
    if (!dir && parent != HISTORY_FILES_ROOT)
        return -ESTALE;
    const char *above = dir ? dir->path : "";
    if (name[0] == '@' && name[1] != '@') {
        if (!parse(name + 1, &query))
            return -ENOENT;
        *nodeid = remember(m, above, name + 1,
                           HISTORY_FILES_FILE |
                               (query.kind == HISTORY_FORGET ? HISTORY_FILES_WRITABLE : 0));
        return 0;
    }
    if (snprintf(query.path, sizeof(query.path), "%s/%s", above, name + (name[0] == '@')) >=
        PATH_MAX)
        return -ENAMETOOLONG;
    *nodeid = remember(m, query.path, "", 0);
    return 0;
}

void history_files_stat(struct mount *m, uint64_t nodeid, struct stat *stat)
{
    const struct history_name *name = find(m, nodeid);
    if (!(nodeid & HISTORY_FILES_FILE)) {
        stat->st_mode = S_IFDIR | 0700;
        stat->st_nlink = 2;
        stat->st_size = 0;
        return;
    }
    stat->st_mode = S_IFREG | (nodeid & HISTORY_FILES_WRITABLE ? 0600 : 0400);
    if (name && name->text_bytes > (size_t)stat->st_size)
        stat->st_size = (off_t)name->text_bytes - 1;
    stat->st_blocks = stat->st_size / 512 + 1; /* or cp(1) would look for holes */
}

void history_files_free(struct mount *m)
{
    for (int i = 0; m->history_names && i < SLOTS; i++)
        memory_free(m->history_names[i]);
    memory_free(m->history_names);
}

/* ---- Opening ---- */

struct open_request {
    struct request request;
    struct history_query query;
};

static int read_query(const struct request *r, struct query_result *result)
{
    const struct backend *backend = r->mount->backend;
    struct array text = {0};
    if (!r->query.may_wait)
        return -EAGAIN;
    int status =
        backend->read_history(backend->ctx, &request_state(r, struct open_request)->query, &text);
    if (status == 0 && text.bytes > INT32_MAX)
        status = -EFBIG;
    if (status == 0)
        result->value = buf_copy(text.bytes ? text.data : "", (uint32_t)text.bytes);
    array_free(&text);
    return status;
}

static void reply_opened(struct request *r, const void *text, size_t bytes)
{
    struct handle *handle;
    int status = r->status ? r->status : special_open(r->fuse, r->nodeid, r->fi.flags, &handle);
    if (status != 0) {
        request_reply(r, status);
        return;
    }
    special_set_text(handle, text, bytes);
    struct history_name *name = find(r->mount, r->nodeid);
    if (name)
        name->text_bytes = bytes + 1;
    r->fi.fh = handle->id.key;
    r->fi.direct_io = true;
    if (!request_reply_open(r))
        special_close(handle);
}

static void reply_read(struct request *r)
{
    const struct buf *text = r->result.value;
    reply_opened(r, text ? (const void *)text->data : "", text ? text->bytes : 0);
}

static void ask(struct request *r)
{
    request_ask(r, read_query, reply_read);
}

/* The text of @forget is its path, which the write needs. */
void history_files_open(fuse_req_t req, uint64_t nodeid, struct fuse_file_info *fi)
{
    struct open_request *op = request_new_with(struct open_request, req, nodeid);
    struct request *r = &op->request;
    const struct history_name *name = find(r->mount, nodeid);
    r->opcode = 0; /* not to be counted */
    r->fi = *fi;
    if (!name || !parse(name->file, &op->query)) {
        request_reply(r, -ESTALE);
        return;
    }
    snprintf(op->query.path, sizeof(op->query.path), "%s", name->path);
    r->unreached = ask; /* without a quorum, what this node has applied */
    if (op->query.kind == HISTORY_FORGET)
        reply_opened(r, name->path[0] ? name->path : "/", name->path[0] ? strlen(name->path) : 1);
    else if (op->query.kind == HISTORY_VALUE)
        ask(r);
    else
        request_look(r, ask);
}

/* ---- Forgetting ---- */

/* The query returns once this node's archive has been rewritten. */
static void reply_forgotten(struct request *r)
{
    request_reply_written(r);
}

static void on_forgotten(struct request *r, int status, const struct store_result *result)
{
    (void)result;
    if (status < 0)
        request_reply(r, status);
    else
        request_ask(r, read_query, reply_forgotten);
}

static void send_forget(struct request *r)
{
    char path[COMMAND_TARGET_BYTES];
    const struct fuse_ctx *caller = fuse_req_ctx(r->fuse);
    size_t bytes = special_read(handle_of(r->fuse, &r->fi), 0, sizeof(path), path);
    struct command command = {.op = COMMAND_FORGET_HISTORY,
                              .caller = {.uid = caller->uid, .gid = caller->gid},
                              .data = path,
                              .data_bytes = (uint32_t)bytes};
    propose(r, &command, SUBMIT_TREE, on_forgotten);
}

void history_files_write(fuse_req_t req, uint64_t nodeid, size_t bytes,
                         const struct fuse_file_info *fi)
{
    struct open_request *op = request_new_with(struct open_request, req, nodeid);
    op->query = (struct history_query){.kind = HISTORY_LOG, .lines = 1, .index = INT64_MAX};
    op->request.fi = *fi;
    op->request.bytes = bytes;
    request_await_level(&op->request, LEVEL_HISTORY, send_forget);
}
