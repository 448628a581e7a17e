/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn/file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/escape.h"
#include "base/thread.h"
#include "fuse/cache/notify.h"
#include "fuse/file/handle.h"
#include "fuse/request/fair_share.h"
#include "fuse/special/special.h"
#include "fuse/special/txn/commit.h"

enum { HEAD_BYTES = 64 };

/* Of the WRITE that has completed `commit`. */
enum commit_state {
    COMMIT_NONE, /* it has not come, or is answered */
    COMMIT_RUNS,
    COMMIT_HANDED_OVER, /* it comes again, without its text (continuity/suspension.h) */
};

enum text_step {
    TEXT_ADMISSION,
    TEXT_PARSING,
    TEXT_CACHES,
    TEXT_REPLY,
};

static const char *const text_steps[] = {
    [TEXT_ADMISSION] = "admission",
    [TEXT_PARSING] = "text",
    [TEXT_CACHES] = "kernel's caches",
    [TEXT_REPLY] = "reply",
};

static const struct flow text_flow;

static const char over_allowance[] = "open special files hold too much memory (at most 64 MiB for "
                                     "one user, 256 MiB for all); close some";

struct txn_file {
    uid_t uid; /* the opener's */
    gid_t gid;
    struct txn_text text;
    struct allowance allowance;
    enum commit_state commit;
    int error; /* which every further write returns */

    /* The outcome, once there is one. */
    struct array output;
    int read_error; /* ESTALE or ENOBUFS, if the results are lost */
    size_t cursor;
    uint64_t read_start; /* file offsets of the previous read */
    uint64_t read_end;
};

struct txn_file *txn_file_open(struct mount *m, uid_t uid, gid_t gid)
{
    struct txn_file *file = memory_zalloc(sizeof(*file));
    file->uid = uid;
    file->gid = gid;
    user_allowance_open(&file->allowance, &m->requests->allowances, uid, ALLOWANCE_TEXTS);
    return file;
}

void txn_file_close(struct txn_file *file)
{
    if (!file)
        return;
    txn_text_free(&file->text);
    array_free(&file->output);
    user_allowance_close(&file->allowance);
    memory_free(file);
}

/* r->handle is another one while the request waits for a turn; r->fuse is freed by the reply. */
static struct txn_file *file_of(const struct request *r)
{
    return handle_find(r->mount, r->fi.fh)->special.txn;
}

static size_t held_bytes(const struct txn_file *file)
{
    return file->text.steps.bytes + file->text.line.bytes + file->output.bytes;
}

/* The text is needless once there is an outcome. */
static void update_charge(struct txn_file *file)
{
    if (file->output.bytes && file->commit == COMMIT_NONE)
        txn_text_free(&file->text);
    user_allowance_charge(&file->allowance, held_bytes(file));
}

/* ---- The outcome ---- */

static void print(struct txn_file *file, const char *text)
{
    array_append(&file->output, text, strlen(text));
}

/* Line 0 is the current one. A write after `commit` fails, but leaves the outcome as it is. */
static void note_error(struct txn_file *file, int error, uint64_t line, const char *why)
{
    char head[HEAD_BYTES];
    struct bytes_reader steps = bytes_reader(file->text.steps.data, file->text.steps.bytes);
    struct step step;
    file->error = error;
    if (file->output.bytes)
        return;
    snprintf(head, sizeof(head), "error %" PRIu64 " %s ", line ? line : file->text.lines + 1,
             strerrorname_np(-error));
    print(file, head);
    while (line && steps_next(&steps, &step)) {
        if (step.line != line)
            continue;
        escape_append(&file->output, step.path.data, step.path.bytes);
        if (step.kind == STEP_RENAME) {
            print(file, " to ");
            escape_append(&file->output, step.argument.data, step.argument.bytes);
        }
        print(file, ": ");
    }
    print(file, why);
    print(file, "\n");
}

static void fail(struct request *r, int error, uint64_t line, const char *why)
{
    if (error == -EROFS && request_leave_to_successor(r))
        return;
    note_error(file_of(r), error, line, why);
    update_charge(file_of(r));
    request_reply(r, error);
}

static void succeed(struct request *r, const struct store_result *result)
{
    struct txn_file *file = file_of(r);
    char head[HEAD_BYTES];
    bool covered =
        !result->output || user_allowance_covers(&file->allowance, result->output->bytes);
    if (!covered && !txn_text_changes(&file->text)) {
        fail(r, -ENOBUFS, 0, over_allowance);
        return;
    }
    snprintf(head, sizeof(head), "index %" PRIu64 "\n", result->offset);
    print(file, head);
    if (!covered)
        file->read_error = ENOBUFS;
    else if (result->output)
        array_append(&file->output, result->output->data, result->output->bytes);
    else if (file->text.kinds & STEPS_READING)
        file->read_error = ESTALE;
    update_charge(file);
    flow_start(r, &text_flow, TEXT_CACHES);
}

/* ---- Text ---- */

/* A wait leaves no outcome if its deadline or a fatal signal ends it, or if it is handed over. */
static void on_replied(struct request *r)
{
    struct txn_file *file = file_of(r);
    if (file->output.bytes == 0 && r->status < 0)
        note_error(file, r->status, 0,
                   r->status == -ETIMEDOUT && r->wait == REQUEST_PARKED
                       ? "a rewrite that it has waited for did not end; nothing was changed"
                       : txn_commit_explain(r, r->status));
    txn_commit_end(r);
    file->commit = file->output.bytes ? COMMIT_NONE : COMMIT_HANDED_OVER;
    update_charge(file);
}

static void commit(struct request *r)
{
    file_of(r)->commit = COMMIT_RUNS;
    r->data = NULL; /* it is parsed, and need not be kept */
    r->cleanup = on_replied;
    txn_commit_start(r, &file_of(r)->text, succeed, fail);
}

static int take_text(struct request *r)
{
    struct txn_file *file = file_of(r);
    bool was_committed = file->text.committed;
    uint64_t begun_us = clock_mono_us();
    int error = txn_text_parse(&file->text, r->data, r->bytes);
    file->text.parse_us += clock_mono_us() - begun_us;
    bool commits = file->text.committed && !was_committed;
    /* The last few bytes must not fail a text that was accepted. */
    bool covered = was_committed || user_allowance_covers(&file->allowance, held_bytes(file)) ||
                   (commits && r->bytes <= ALLOWANCE_SMALL_BYTES);
    update_charge(file);
    if (error)
        fail(r, error, 0, file->text.why);
    else if (!covered)
        fail(r, -ENOBUFS, 0, over_allowance);
    else if (commits)
        commit(r);
    else
        return TEXT_REPLY;
    return FLOW_ENDED;
}

static int take_write(struct request *r)
{
    const struct fuse_ctx *writer = fuse_req_ctx(r->fuse);
    struct txn_file *file = file_of(r);
    if (file->commit == COMMIT_RUNS) /* the kernel serializes writes, but not ioctls */
        request_reply(r, -EBUSY);
    else if (file->error)
        request_reply(r, file->error);
    else if (file->uid != 0 && (writer->uid != file->uid || writer->gid != file->gid))
        fail(r, -EPERM, 0, "the file was opened by another user or group");
    else if (file->commit == COMMIT_HANDED_OVER)
        commit(r);
    else
        return take_text(r);
    return FLOW_ENDED;
}

static int run_text(struct request *r, int step)
{
    switch ((enum text_step)step) {
    case TEXT_ADMISSION:
        if (r->opcode == FUSE_IOCTL) /* which always blocks */
            return FLOW_NEXT;
        fair_share_admit(r, ALLOWANCE_TRANSFERS, flow_resume);
        return FLOW_WAITS;
    case TEXT_PARSING: /* after `commit`, the flow of commit.h takes the request over */
        return take_write(r);
    case TEXT_CACHES: /* and gives it back here, if it succeeds */
        notify_drain(r, flow_resume);
        return FLOW_WAITS;
    case TEXT_REPLY:
        break;
    }
    if (r->opcode == FUSE_IOCTL)
        request_reply_ioctl(r);
    else
        request_reply_written(r);
    return FLOW_ENDED;
}

static void loop_text(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_text);
}

static const struct flow text_flow = {"transaction's text", text_steps, loop_text};

void txn_file_write(fuse_req_t req, const char *data, size_t bytes, const struct fuse_file_info *fi)
{
    debug_assert_thread("loop");
    struct handle *handle = handle_of(req, fi);
    struct request *r = txn_commit_new_request(req, handle->nodeid);
    r->handle = handle;
    r->fi = *fi;
    r->data = data;
    r->bytes = bytes;
    flow_start(r, &text_flow, TEXT_ADMISSION);
}

void txn_file_ioctl(fuse_req_t req, fuse_ino_t nodeid, unsigned command, void *argument,
                    struct fuse_file_info *fi, unsigned flags, const void *in, size_t in_bytes,
                    size_t out_bytes)
{
    const struct txn_piece *piece = in;
    (void)argument, (void)flags, (void)out_bytes;
    if (!special_is_txn(nodeid) || command != TXN_IOCTL_TEXT)
        fuse_reply_err(req, ENOSYS); /* as without this function: the kernel makes it ENOTTY */
    else if (in_bytes != sizeof(*piece) || piece->bytes > sizeof(piece->text))
        fuse_reply_err(req, EINVAL);
    else
        txn_file_write(req, piece->text, piece->bytes, fi);
}

/* ---- Results ---- */

void txn_file_read(struct txn_file *file, fuse_req_t req, uint64_t offset, size_t bytes)
{
    debug_assert_thread("loop");
    if (file->read_error) {
        fuse_reply_err(req, file->read_error);
        return;
    }
    if (offset > file->read_start && offset < file->read_end)
        count_down_by(file->cursor, file->read_end - offset);
    size_t left = file->output.bytes - file->cursor, got = bytes < left ? bytes : left;
    fuse_reply_buf(req, got ? file->output.data + file->cursor : "", got);
    file->cursor += got;
    file->read_start = offset;
    file->read_end = offset + got;
}

/* ---- A restart in place ---- */

void txn_file_save(const struct handle *handle, struct handover *h)
{
    const struct txn_file *file = handle->special.txn;
    const struct txn_text *text = &file->text;
    const struct handover_transaction record = {.handle = handle->id.key,
                                                .uid = file->uid,
                                                .gid = file->gid,
                                                .error = file->error,
                                                .kinds = text->kinds,
                                                .committed = text->committed,
                                                .lines = text->lines,
                                                .text_bytes = text->bytes,
                                                .in_comment = text->in_comment,
                                                .output_lost = file->read_error != 0,
                                                .output_refused = file->read_error == ENOBUFS,
                                                .cursor = file->cursor,
                                                .read_start = file->read_start,
                                                .read_end = file->read_end,
                                                .steps_bytes = text->steps.bytes,
                                                .line_bytes = text->line.bytes,
                                                .output_bytes = file->output.bytes};
    handover_add(h, HANDOVER_TRANSACTION, record);
    handover_add_data(h, text->steps.data, text->steps.bytes);
    handover_add_data(h, text->line.data, text->line.bytes);
    handover_add_data(h, file->output.data, file->output.bytes);
}

void txn_file_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_transaction record;
    handover_for_each (cursor, h, HANDOVER_TRANSACTION, record) {
        struct txn_file *file = memory_alloc(sizeof(*file));
        const char *line = cursor.data + record.steps_bytes;
        *file = (struct txn_file){.uid = (uid_t)record.uid,
                                  .gid = (gid_t)record.gid,
                                  .text = {.kinds = (unsigned)record.kinds,
                                           .committed = record.committed,
                                           .lines = (uint32_t)record.lines,
                                           .bytes = record.text_bytes,
                                           .in_comment = record.in_comment},
                                  .error = (int)record.error,
                                  .read_error = record.output_refused ? ENOBUFS
                                                : record.output_lost  ? ESTALE
                                                                      : 0,
                                  .cursor = record.cursor,
                                  .read_start = record.read_start,
                                  .read_end = record.read_end};
        array_append(&file->text.steps, cursor.data, record.steps_bytes);
        array_append(&file->text.line, line, record.line_bytes);
        array_append(&file->output, line + record.line_bytes, record.output_bytes);
        if (record.committed && record.output_bytes == 0)
            file->commit = COMMIT_HANDED_OVER;
        user_allowance_open(&file->allowance, &m->requests->allowances, file->uid, ALLOWANCE_TEXTS);
        update_charge(file);
        handle_find(m, record.handle)->special.txn = file;
    }
}
