/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/escape.h"
#include "base/level.h"
#include "fuse/caller/credentials.h"
#include "fuse/file/deferred.h"
#include "fuse/file/propose.h"
#include "fuse/special/special.h"
#include "fuse/special/txn_directories.h"
#include "fuse/special/txn_text.h"
#include "fuse/special/txn_turns.h"

enum {
    HEAD_BYTES = 64,
    NO_GROWTH_BYTES = 64 * 1024, /* a longer command would use up the reserve of a full disk */
};

/* Of the WRITE that has completed `commit`. */
enum commit_state {
    COMMIT_NONE, /* it has not come, or is answered */
    COMMIT_RUNS,
    COMMIT_HANDED_OVER, /* it comes again, without its text (suspension.h) */
};

static const char over_allowance[] = "open special files hold too much memory (at most 64 MiB for "
                                     "one user, 256 MiB for all); close some";

struct txn_file {
    uid_t uid; /* the opener's */
    gid_t gid;
    struct txn_text text;
    struct txn_turns turns;
    struct txn_flight flight;
    struct allowance allowance;
    enum commit_state commit;
    bool names_directory; /* it is counted in mount->directory_txns */
    int error;            /* which every further write returns */

    /* The outcome, once there is one. */
    struct array output;
    int read_error; /* ESTALE or ENOBUFS, if the results are lost */
    size_t cursor;
    uint64_t read_start; /* file offsets of the previous read */
    uint64_t read_end;
};

/* A WRITE's or an IOCTL's. Queries run on other threads, which cannot find the file by its handle.
 */
struct txn_request {
    struct request request;
    const struct txn_text *text;
    struct command_caller caller; /* of `commit` */
    uint32_t umask;
    struct array steps; /* of a query: the text's, and the caller's rewrites */
    uint64_t session;   /* likewise */
};

struct txn_file *txn_file_open(struct mount *m, uid_t uid, gid_t gid)
{
    struct txn_file *file = memory_zalloc(sizeof(*file));
    file->uid = uid;
    file->gid = gid;
    allowance_open(&file->allowance, &m->allowances, uid);
    return file;
}

void txn_file_close(struct txn_file *file)
{
    if (!file)
        return;
    txn_text_free(&file->text);
    array_free(&file->output);
    allowance_close(&file->allowance);
    memory_free(file);
}

/* r->handle is another one while the request waits for a turn; r->fuse is freed by the reply. */
static struct txn_file *file_of(const struct request *r)
{
    return handle_find(r->mount, r->fi.fh)->txn;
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
    allowance_charge(&file->allowance, held_bytes(file));
}

/* ---- The outcome ---- */

static void print(struct txn_file *file, const char *text)
{
    array_append(&file->output, text, strlen(text));
}

static void print_path(struct txn_file *file, struct slice path)
{
    escape_encode(array_extend(&file->output, escape_length(path.data, path.bytes)), path.data,
                  path.bytes);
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
        print_path(file, step.path);
        if (step.kind == STEP_RENAME) {
            print(file, " to ");
            print_path(file, step.argument);
        }
        print(file, ": ");
    }
    print(file, why);
    print(file, "\n");
}

static void fail(struct request *r, int error, uint64_t line, const char *why)
{
    note_error(file_of(r), error, line, why);
    update_charge(file_of(r));
    request_reply(r, error);
}

static bool reads_only(const struct request *r)
{
    return !(file_of(r)->text.kinds & STEPS_CHANGING);
}

static void reply_taken(struct request *r)
{
    if (r->opcode == FUSE_IOCTL)
        request_reply_ioctl(r);
    else
        request_reply_written(r);
}

static const char *explain_too_much(const struct request *r)
{
    unsigned kinds = file_of(r)->text.kinds;
    if (!(kinds & STEPS_OF_TREES))
        return "the results exceed 1 MiB";
    return reads_only(r) && (kinds & 1u << STEP_LIST)
               ? "the results exceed 32 MiB"
               : "it exceeds a limit: 10000 names, 1 MiB of results, or 64 KiB in an attribute";
}

static const char *explain(const struct request *r, int error)
{
    switch (-error) {
    case ECANCELED:
        return "the condition is false";
    case ELOOP:
        return "symbolic links are not followed";
    case ENXIO:
        return "not a regular file";
    case ETXTBSY:
        return "it is running on this node; put another file and rename it";
    case E2BIG:
        return explain_too_much(r);
    case EROFS:
        return "no quorum; nothing was changed";
    case ETIMEDOUT:
        return reads_only(r) ? "no answer from a quorum"
                             : "no answer from a quorum; the transaction may have been applied";
    case EINTR:
        return reads_only(r) ? "interrupted" : "interrupted; the transaction may have been applied";
    case EIO:
        return "the process has lost a lock, or this node's disk has failed";
    default:
        return strerror(-error);
    }
}

static void succeed(struct request *r, const struct store_result *result)
{
    struct txn_file *file = file_of(r);
    char head[HEAD_BYTES];
    bool covered = !result->output || allowance_covers(&file->allowance, result->output->bytes);
    if (!covered && reads_only(r)) {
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
    txn_turns_free(&file->turns);
    if (!reads_only(r))
        handle_note_transaction(r->mount, result->offset, r->caller);
    notify_drain(r, reply_taken);
}

/* ---- Waiting for rewrites ---- */

static void attempt(struct request *r);

static void await_turn(struct request *r)
{
    if (!txn_turns_hold(&file_of(r)->turns, r, await_turn))
        attempt(r);
}

static void take_turn(struct request *r, uint64_t ino)
{
    txn_turns_take(&file_of(r)->turns, r, ino);
    await_turn(r);
}

/* ---- Reading without a command ---- */

static int read_query(const struct request *r, struct query_result *result)
{
    const struct txn_request *op = request_state(r, struct txn_request);
    const struct command command = {.session = op->session,
                                    .caller = op->caller,
                                    .data = op->steps.data,
                                    .data_bytes = (uint32_t)op->steps.bytes};
    struct store_result outcome;
    if (store_is_suspect(r->store))
        return -EUCLEAN;
    int status = store_read_transaction(r->store, &command, &outcome);
    result->attr = outcome.attr;
    result->value = outcome.output;
    result->number = outcome.offset;
    return status;
}

static void on_read(struct request *r)
{
    if (r->status == 0)
        succeed(r, &(struct store_result){.offset = r->result.number, .output = r->result.value});
    else if (r->status == TRANSACTION_BLOCKED)
        take_turn(r, r->result.attr.ino);
    else
        fail(r, r->status, r->result.number, explain(r, r->status));
}

static void read_replica(struct request *r)
{
    struct txn_request *op = request_state(r, struct txn_request);
    const struct backend *backend = r->mount->backend;
    op->session = backend->session(backend->ctx);
    op->steps.bytes = 0;
    array_append(&op->steps, op->text->steps.data, op->text->steps.bytes);
    txn_turns_add_held(&file_of(r)->turns, &op->steps);
    request_ask(r, read_query, on_read);
}

static void read_when_current(struct request *r)
{
    if (file_of(r)->text.kinds & TXN_TEXT_STALE)
        read_replica(r);
    else
        request_confirm(r, read_replica);
}

/* A node that may not change the tree has no turn, and can only look again. */
static void poll_replica(struct request *r)
{
    txn_turns_free(&file_of(r)->turns);
    r->handle = handle_find(r->mount, r->fi.fh);
    request_park(r, NULL, read_replica);
    waiter_poll(&r->waiter, &r->mount->timers, TIMER_10_MS);
}

/* ---- Commands ---- */

static void on_result(struct request *r, int status, const struct store_result *result)
{
    struct txn_turns *turns = &file_of(r)->turns;
    txn_turns_answered(turns);
    txn_executables_answered(&file_of(r)->flight);
    if (status == 0 && reads_only(r))
        read_replica(r);
    else if (status == 0)
        succeed(r, result);
    else if (reads_only(r) && (status == -EROFS || status == -EACCES || status == -EPERM))
        poll_replica(r);
    else if (status == REWRITES_QUEUED)
        txn_turns_await(turns, r, attempt);
    else if (status == TRANSACTION_BLOCKED && result->attr.ino)
        take_turn(r, result->attr.ino);
    else if (status == TRANSACTION_BLOCKED)
        attempt(r); /* a replayed result, and the file is gone */
    else
        fail(r, status, result ? result->offset : 0, explain(r, status));
}

/* The command of a transaction that only reads has no steps: it just takes the turn. */
static void attempt(struct request *r)
{
    const struct txn_request *op = request_state(r, struct txn_request);
    struct txn_file *file = file_of(r);
    struct txn_text *text = &file->text;
    size_t parsed_bytes = text->steps.bytes, sent_from = reads_only(r) ? parsed_bytes : 0;
    bool creates = text->kinds & (1u << STEP_PUT | 1u << STEP_MKDIR | 1u << STEP_MKDIRS);
    bool grows = (text->kinds & STEPS_GROWING) || parsed_bytes - sent_from > NO_GROWTH_BYTES;
    struct command command = {.op = grows ? COMMAND_TRANSACTION : COMMAND_TRANSACTION_NO_GROWTH,
                              .caller = op->caller,
                              .mode = creates ? op->umask : 0};
    r->handle = handle_find(r->mount, r->fi.fh);
    txn_turns_add(&file->turns, &command, &text->steps);
    if (txn_text_has(text, STEP_PUT))
        txn_executables_add(r->mount, &file->flight, &text->steps);
    command.data = text->steps.data + sent_from;
    command.data_bytes = (uint32_t)(text->steps.bytes - sent_from);
    text->steps.bytes = parsed_bytes;
    struct submit_options options = propose_options(r);
    options.passed_fence = reads_only(r);
    options.lease = reads_only(r) ? 0 : options.lease;
    propose_with(r, &command, &options, on_result);
}

/* ---- Committing ---- */

static bool has_name(struct slice path, const char *name, bool anywhere)
{
    struct slice rest = anywhere ? path : steps_last_name(path), one;
    while (steps_next_name(&rest, &one))
        if (one.bytes == strlen(name) && memcmp(one.data, name, one.bytes) == 0)
            return true;
    return false;
}

/* Directories are resolved only when the command is applied, so any of them may be meant. */
static bool may_name(struct request *r, const char *name)
{
    const struct array *encoded = &file_of(r)->text.steps;
    struct bytes_reader steps = bytes_reader(encoded->data, encoded->bytes);
    struct step step;
    if (file_of(r)->names_directory)
        return true;
    while (steps_next(&steps, &step))
        if (has_name(step.path, name, step.kind == STEP_MKDIRS) ||
            (step.kind == STEP_RENAME && has_name(step.argument, name, false)))
            return true;
    return false;
}

static void await_deferred(struct request *r)
{
    if (deferred_hold_paths(r, may_name, await_deferred))
        return;
    if (reads_only(r))
        read_when_current(r);
    else
        attempt(r);
}

static int directories_query(const struct request *r, struct query_result *result)
{
    return txn_directories_find(r->store, request_state(r, struct txn_request)->text, result);
}

static void on_directories_found(struct request *r)
{
    if (r->status < 0) {
        fail(r, r->status, 0, explain(r, r->status));
        return;
    }
    file_of(r)->names_directory = r->result.number;
    r->mount->directory_txns += file_of(r)->names_directory;
    await_deferred(r);
}

static void find_directories(struct request *r)
{
    const struct txn_text *text = request_state(r, struct txn_request)->text;
    if ((text->kinds & STEPS_REMOVING) || txn_text_has(text, STEP_RENAME))
        request_ask(r, directories_query, on_directories_found);
    else
        await_deferred(r);
}

static void on_rights(void *ctx, int status, const struct command_caller *caller, uint32_t umask)
{
    struct txn_request *op = ctx;
    if (status < 0) {
        fail(&op->request, status, 0,
             status == -EPERM
                 ? "the writer has other credentials than the opener, or has changed them since"
                 : "/proc has not shown the writer's credentials in time; try again");
        return;
    }
    op->caller = *caller;
    op->umask = umask;
    find_directories(&op->request);
}

/*
 * Not propose_as_caller(): where it cannot read the caller's groups it relies on the kernel's
 * permission check, and the kernel has checked none of these paths.
 */
static void ask_rights(struct request *r)
{
    caller_ask_writer(r->fuse, special_opener(r->handle), on_rights,
                      request_state(r, struct txn_request));
}

static bool level_suffices(const struct request *r)
{
    bool of_trees = !reads_only(r) && (file_of(r)->text.kinds & STEPS_OF_TREES);
    return store_level(r->mount->store) >= (of_trees ? LEVEL_TREE_STEPS : LEVEL_TRANSACTIONS);
}

static void check_level(struct request *r)
{
    if (level_suffices(r))
        ask_rights(r);
    else if (store_level(r->mount->store) < LEVEL_TRANSACTIONS)
        fail(r, -EOPNOTSUPP, 0,
             "transactions need feature level 2: every member must have run raftfs 0.2.0 or later");
    else
        fail(r, -EOPNOTSUPP, 0,
             "this needs feature level 3: every member must have run raftfs 0.3.0 or later");
}

static void fail_without_quorum(struct request *r)
{
    fail(r, -EROFS, 0, explain(r, -EROFS));
}

/* A wait leaves no outcome if its deadline or a fatal signal ends it, or if it is handed over. */
static void on_replied(struct request *r)
{
    struct txn_file *file = file_of(r);
    if (file->output.bytes == 0 && r->status < 0)
        note_error(file, r->status, 0,
                   r->status == -ETIMEDOUT && r->wait == REQUEST_PARKED
                       ? "a rewrite that it has waited for did not end; nothing was changed"
                       : explain(r, r->status));
    caller_close(&request_state(r, struct txn_request)->caller);
    array_free(&request_state(r, struct txn_request)->steps);
    r->mount->directory_txns -= file->names_directory;
    file->names_directory = false;
    txn_turns_free(&file->turns);
    file->commit = file->output.bytes ? COMMIT_NONE : COMMIT_HANDED_OVER;
    update_charge(file);
}

static void commit(struct request *r)
{
    file_of(r)->commit = COMMIT_RUNS;
    r->data = NULL; /* it is parsed, and need not be kept */
    r->cleanup = on_replied;
    if (!reads_only(r) && r->opcode == FUSE_IOCTL) {
        fail(r, -EROFS, 0, "the mount is read-only; nothing was changed");
    } else if (!reads_only(r) && (file_of(r)->text.kinds & TXN_TEXT_STALE)) {
        fail(r, -EINVAL, 0, "stale applies only to a transaction that changes nothing");
    } else if (level_suffices(r)) {
        ask_rights(r);
    } else {
        r->unreached = fail_without_quorum;
        request_look(r, check_level); /* this replica may only be lagging */
    }
}

static void take_text(struct request *r)
{
    struct txn_file *file = file_of(r);
    bool was_committed = file->text.committed;
    int error = txn_text_parse(&file->text, r->data, r->bytes);
    bool commits = file->text.committed && !was_committed;
    /* The last few bytes must not fail a text that was accepted. */
    bool covered = was_committed || allowance_covers(&file->allowance, held_bytes(file)) ||
                   (commits && r->bytes <= ALLOWANCE_SMALL_BYTES);
    update_charge(file);
    if (error)
        fail(r, error, 0, file->text.why);
    else if (!covered)
        fail(r, -ENOBUFS, 0, over_allowance);
    else if (commits)
        commit(r);
    else
        reply_taken(r);
}

void txn_file_write(fuse_req_t req, const char *data, size_t bytes, const struct fuse_file_info *fi)
{
    const struct fuse_ctx *writer = fuse_req_ctx(req);
    struct handle *handle = handle_of(req, fi);
    struct txn_file *file = handle->txn;
    struct txn_request *op = request_new_with(struct txn_request, req, handle->nodeid);
    struct request *r = &op->request;
    op->text = &file->text;
    r->handle = handle;
    r->fi = *fi;
    r->data = data;
    r->bytes = bytes;
    if (file->commit == COMMIT_RUNS) /* the kernel serializes writes, but not ioctls */
        request_reply(r, -EBUSY);
    else if (file->error)
        request_reply(r, file->error);
    else if (file->uid != 0 && (writer->uid != file->uid || writer->gid != file->gid))
        fail(r, -EPERM, 0, "the file was opened by another user or group");
    else if (file->commit == COMMIT_HANDED_OVER)
        commit(r);
    else
        take_text(r);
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
    if (file->read_error) {
        fuse_reply_err(req, file->read_error);
        return;
    }
    if (offset > file->read_start && offset < file->read_end)
        file->cursor -= file->read_end - offset;
    size_t left = file->output.bytes - file->cursor, got = bytes < left ? bytes : left;
    fuse_reply_buf(req, got ? file->output.data + file->cursor : "", got);
    file->cursor += got;
    file->read_start = offset;
    file->read_end = offset + got;
}

/* ---- A restart in place ---- */

void txn_file_save(const struct handle *handle, struct handover *h)
{
    const struct txn_file *file = handle->txn;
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
        allowance_open(&file->allowance, &m->allowances, file->uid);
        update_charge(file);
        handle_find(m, record.handle)->txn = file;
    }
}
