/* SPDX-License-Identifier: MIT */
/*
 * replayer_answers.c - shows the replayer names as they were before a change, and changes nothing.
 *
 * Its call succeeds only if the kernel has looked the names up first and was shown them as they
 * were. Otherwise the kernel knows them as they are now, and would take what is there for removed
 * or replaced. It holds the directory's lock from that lookup until the call is done.
 *
 * Denying a name that the kernel has cached makes it drop the dentry: with a directory, what is
 * mounted there and the working directories beneath it; with an open file, the path that /proc
 * shows. Such a name is *in use*, and is answered as it is. The call then fails or never arrives.
 *
 * A daemon that is not root may lack the permission for a call. That is then repeated, and its
 * GETATTRs are answered with a *widened* mode. The kernel has one inode for all callers, so another
 * request may pass by that mode, and is rechecked (cache/permission_recheck.h). Since that is not
 * exact for all callers, a mount that other users can reach widens only the daemon's own files.
 */
#include "fuse/inotify/replayer_answers.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/thread.h"
#include "fuse/cache/layer.h"
#include "fuse/cache/permission_recheck.h"
#include "fuse/file/entry_replies.h"
#include "fuse/file/handle.h"
#include "fuse/inotify/relay.h"
#include "fuse/inotify/replayer.h"
#include "fuse/nodeid.h"

enum { AS_IT_IS = 1, SCRATCH_SECONDS = 24 * 3600 };

static struct replay current_replay(struct mount *m)
{
    pthread_mutex_lock(&m->relay->lock);
    struct replay replay = m->relay->replay;
    pthread_mutex_unlock(&m->relay->lock);
    return replay;
}

static void note_reached(struct mount *m)
{
    pthread_mutex_lock(&m->relay->lock);
    m->relay->replay.reached = true;
    pthread_mutex_unlock(&m->relay->lock);
}

/* The store does not know a stale inode, and its kernel ID takes no translation. */
static bool answer_stale(struct mount *m, fuse_req_t req)
{
    const struct replay replay = current_replay(m);
    if (!replay.stale_id)
        return false;
    const struct fuse_entry_param entry = {.ino = replay.stale_id,
                                           .attr = {.st_ino = replay.change.ino,
                                                    .st_mode = replay.change.attr.mode,
                                                    .st_nlink = 1,
                                                    .st_uid = m->owner_uid,
                                                    .st_gid = m->owner_gid}};
    pthread_mutex_lock(&m->relay->lock);
    m->relay->replay.name_shown = true;
    pthread_mutex_unlock(&m->relay->lock);
    fuse_reply_entry(req, &entry);
    return true;
}

/* The name is not cached, so only the replayer finds it. The store could not answer a GETATTR. */
bool replayer_answers_scratch(fuse_req_t req, uint64_t parent, const char *name)
{
    struct mount *m = fuse_req_userdata(req);
    if (parent == NODEID_SCRATCH && relay_is_replayer(m->relay, fuse_req_ctx(req)->pid))
        return answer_stale(m, req);
    if (!nodeid_is_special(parent) || !relay_is_replayer(m->relay, fuse_req_ctx(req)->pid) ||
        strcmp(name, REPLAYER_SCRATCH_NAME) != 0)
        return false;
    const struct fuse_entry_param entry = {.ino = NODEID_SCRATCH,
                                           .attr = {.st_ino = NODEID_SCRATCH,
                                                    .st_mode = S_IFDIR | 0700,
                                                    .st_nlink = 2,
                                                    .st_uid = m->owner_uid,
                                                    .st_gid = m->owner_gid},
                                           .attr_timeout = SCRATCH_SECONDS};
    if (current_replay(m).handshake)
        note_reached(m);
    fuse_reply_entry(req, &entry);
    return true;
}

/* ---- Names ---- */

/* A file that was opened before `index` is open under another name, as a rotated log is. */
bool replayer_answers_is_in_use(struct mount *m, const struct store_attr *attr, uint64_t index)
{
    pthread_mutex_lock(&m->cache->notifier.lock);
    bool used = S_ISDIR(attr->mode) && kernel_cache_has(&m->cache->notifier.cache, attr->ino);
    pthread_mutex_unlock(&m->cache->notifier.lock);
    pthread_mutex_lock(&m->files->open_lock);
    const struct inode *inode = inode_find(m, attr->ino);
    used = used || (inode && inode->opens > 0 && inode->named_index && inode->named_index >= index);
    pthread_mutex_unlock(&m->files->open_lock);
    return used;
}

static bool is_cached_as(const struct request *r, uint64_t ino)
{
    struct notifier *n = &r->mount->cache->notifier;
    pthread_mutex_lock(&n->lock);
    bool cached = kernel_cache_has_name(&n->cache, (struct kernel_name){r->nodeid, r->name}, ino);
    pthread_mutex_unlock(&n->lock);
    return cached;
}

/*
 * Attributes of an inode that is gone are made up. They name the replayer as its owner, so that it
 * may remove it from a sticky directory. Older kernels cut a link's cached target to its size.
 */
static int show(const struct request *r, uint64_t ino, uint32_t mode, struct store_attr *attr)
{
    int status = store_getattr(r->mount->store, ino, attr);
    if (status == -ESTALE) {
        *attr = (struct store_attr){.ino = ino,
                                    .mode = (mode & S_IFMT ? mode & S_IFMT : S_IFREG) | 0700,
                                    .size_bytes = S_ISLNK(mode) ? PATH_MAX - 1 : 0,
                                    .uid = r->mount->owner_uid,
                                    .gid = r->mount->owner_gid};
        return 0;
    }
    return status;
}

static bool is_asked(const struct store_name *name, const struct request *r)
{
    return name->dir == r->nodeid && strcmp(name->text, r->name) == 0;
}

static int find(const struct request *r, const struct store_name *name, struct store_attr *attr)
{
    return store_lookup(r->mount->store, name->dir, name->text, name->bytes, attr);
}

/*
 * The kernel moves a directory that it knows, with mounts and working directories, to the name
 * under which it is shown. So it is shown only if the call leaves it where the tree has it, `ends`.
 */
static int show_if_harmless(const struct request *r, uint64_t ino, uint32_t mode,
                            const struct store_name *ends, struct store_attr *attr)
{
    struct store_attr there;
    int status = store_getattr(r->mount->store, ino, &there);
    if (status == 0 && S_ISDIR(there.mode) && there.nlink > 0 &&
        replayer_answers_is_in_use(r->mount, &there, 0)) {
        status = find(r, ends, &there);
        if (status != -EAGAIN && (status < 0 || there.ino != ino))
            return AS_IT_IS;
    }
    return status == -EAGAIN ? status : show(r, ino, mode, attr);
}

/*
 * The kernel takes a link off an inode that loses a name, and raises IN_DELETE_SELF at 0. The
 * store has taken that link off already.
 */
static int restore_link(struct store_attr *attr, int status, bool loses_name)
{
    if (status == 0 && (loses_name || attr->nlink == 0))
        attr->nlink++;
    return status;
}

/* 0: result->attr is there; -ENOENT: nothing; AS_IT_IS. */
static int lookup_query(const struct request *r, struct query_result *result)
{
    struct replay replay = current_replay(r->mount);
    const struct store_change *c = &replay.change;
    bool is_from = is_asked(&c->from, r), is_to = store_change_is_rename(c) && !is_from;
    struct store_attr present = {0};
    int status = find(r, is_from ? &c->from : &c->name, &present);
    if (status == -EAGAIN)
        return status;
    if ((is_to && !replay.from_shown) || (store_change_is_of_inode(c) && present.ino == c->ino))
        return AS_IT_IS;
    bool moved_back = is_to && present.ino == c->ino && S_ISDIR(present.mode);
    bool exchanged = is_from && c->kind == STORE_CHANGE_EXCHANGE && present.ino == c->other &&
                     S_ISDIR(present.mode) && !is_cached_as(r, present.ino);
    if (status == 0 && !moved_back && !exchanged &&
        replayer_answers_is_in_use(r->mount, &present, c->index))
        return AS_IT_IS;
    if (is_to && !c->other)
        return -ENOENT;
    status = is_to ? show_if_harmless(r, c->other, c->other_mode, &c->from, &result->attr)
                   : show_if_harmless(r, c->ino, c->attr.mode, &c->name, &result->attr);
    if (status == 0 && c->kind == STORE_CHANGE_LINK)
        return -ENOENT;
    return restore_link(&result->attr, status,
                        c->kind == (is_to ? STORE_CHANGE_MOVE : STORE_CHANGE_UNLINK));
}

static void note_shown(struct request *r)
{
    struct relay *relay = r->mount->relay;
    pthread_mutex_lock(&relay->lock);
    if (is_asked(&relay->replay.change.from, r))
        relay->replay.from_shown = true;
    else
        relay->replay.name_shown = true;
    pthread_mutex_unlock(&relay->lock);
}

static void reply_lookup(struct request *r)
{
    if (r->status == AS_IT_IS) {
        flow_resume(r);
        return;
    }
    if (r->status == 0 || r->status == -ENOENT)
        note_shown(r);
    if (r->status == 0)
        entry_reply(r, &r->result.attr);
    else
        request_reply(r, r->status);
}

void replayer_answers_lookup(struct request *r)
{
    debug_assert_thread("loop");
    struct replay replay = current_replay(r->mount);
    if (is_asked(&replay.change.name, r) || is_asked(&replay.change.from, r)) {
        request_ask(r, lookup_query, reply_lookup);
    } else {
        flow_resume(r);
    }
}

/* ---- Permissions ---- */

static bool is_written_by(const struct store_change *change, uint64_t ino)
{
    if (store_change_is_of_inode(change))
        return ino == change->ino;
    return ino == change->name.dir || ino == change->from.dir || ino == change->ino ||
           ino == change->other; /* a directory that moves gets another ".." */
}

static uint32_t missing_bits(const struct mount *m, const struct store_change *change,
                             const struct store_attr *attr)
{
    const uint32_t search = S_ISDIR(attr->mode) ? S_IXOTH : 0;
    const uint32_t needed = search | (is_written_by(change, attr->ino) ? S_IWOTH : 0);
    if (attr->uid == m->owner_uid)
        return needed * 0100 & ~attr->mode;
    return m->relay->is_private ? needed * 0011 & ~attr->mode : 0;
}

bool replayer_answers_widen_mode(struct request *r)
{
    debug_assert_thread("loop");
    struct relay *relay = r->mount->relay;
    if (!r->replays)
        return false;
    pthread_mutex_lock(&relay->lock);
    const uint32_t bits = relay->replay.may_widen
                              ? missing_bits(r->mount, &relay->replay.change, &r->result.attr)
                              : 0;
    relay->replay.widened = relay->replay.widened || bits;
    pthread_mutex_unlock(&relay->lock);
    r->result.attr.mode |= bits;
    if (bits)
        recheck_note_wider_mode(r->mount, r->nodeid, r->result.attr.mode);
    return bits;
}

/* ---- Changes ---- */

static int made_query(const struct request *r, struct query_result *result)
{
    struct replay replay = current_replay(r->mount);
    return restore_link(&result->attr,
                        show(r, replay.change.ino, replay.change.attr.mode, &result->attr), false);
}

static int attr_query(const struct request *r, struct query_result *result)
{
    return store_getattr(r->mount->store, r->ino, &result->attr);
}

/* Never -ESTALE: the operation would then change the private copy of a removed file. */
static void reply_changed(struct request *r)
{
    struct store_result result = {.attr = r->result.attr};
    r->changed(r, r->status == -ESTALE ? -ENOENT : r->status, &result);
}

/* Whether the kernel may take it for done. */
static bool is_expected(const struct replay *replay, enum command_op op)
{
    switch (op) {
    case COMMAND_CREATE:
    case COMMAND_MKDIR:
    case COMMAND_MKNOD:
    case COMMAND_SYMLINK:
        return replay->change.kind == STORE_CHANGE_LINK && replay->name_shown;
    case COMMAND_UNLINK:
    case COMMAND_RMDIR:
        return replay->change.kind == STORE_CHANGE_UNLINK && replay->name_shown;
    case COMMAND_RENAME:
        return replay->from_shown && replay->name_shown;
    case COMMAND_SETATTR:
    case COMMAND_FALLOCATE:
        return true;
    case COMMAND_WRITE:
    case COMMAND_LINK:
    case COMMAND_TMPFILE:
    case COMMAND_DISCARD:
    case COMMAND_SETXATTR:
    case COMMAND_REMOVEXATTR:
    case COMMAND_EXPIRE:
    case COMMAND_MOVE_VOLUME:
    case COMMAND_TRANSACTION:
    case COMMAND_TRANSACTION_NO_GROWTH:
    case COMMANDS_OF_NO_FILE:
        break;
    }
    return false;
}

void replayer_answers_change(struct request *r, const struct command *command)
{
    debug_assert_thread("loop");
    struct replay replay = current_replay(r->mount);
    if (!is_expected(&replay, command->op)) {
        r->changed(r, -EPERM, NULL);
        return;
    }
    note_reached(r->mount);
    if (command->op == COMMAND_SETATTR)
        request_ask(r, attr_query, reply_changed);
    else if (replay.change.kind == STORE_CHANGE_LINK)
        request_ask(r, made_query, reply_changed);
    else
        r->changed(r, 0, &(struct store_result){0});
}
