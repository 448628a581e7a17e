/* SPDX-License-Identifier: MIT */
/*
 * answers.c - nothing that the repeater asks for is done.
 *
 * Its call succeeds only if the kernel has asked for the names before, and was shown them as they
 * were: else it knows them as they are now, and would take what is there for removed or replaced.
 * It holds the directory's lock from that question on until the call is done.
 *
 * To deny a name that the kernel knows makes it drop that: with a directory, what is mounted there
 * and the working directories beneath it; with an open file, the path that /proc shows. Such a
 * name is answered as it is. The call then fails, or does not reach us, and the relay has
 * IN_ATTRIB raised instead.
 */
#include "fuse/inotify/answers.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "fuse/file/entry.h"
#include "fuse/file/handle.h"
#include "fuse/inotify/repeater.h"

enum { AS_IT_IS = 1 };

static struct repeated repeated_now(struct mount *m)
{
    pthread_mutex_lock(&m->relay.lock);
    struct repeated now = m->relay.now;
    pthread_mutex_unlock(&m->relay.lock);
    return now;
}

/* ---- Names ---- */

static bool is_in_use(struct mount *m, const struct store_attr *attr)
{
    pthread_mutex_lock(&m->notifier.lock);
    bool used = S_ISDIR(attr->mode) && kernel_cache_has(&m->notifier.cache, attr->ino);
    pthread_mutex_unlock(&m->notifier.lock);
    pthread_mutex_lock(&m->open_lock);
    const struct inode *inode = inode_find(m, attr->ino);
    used = used || (inode && inode->opens > 0);
    pthread_mutex_unlock(&m->open_lock);
    return used;
}

/*
 * Attributes of an inode that is gone are made up. They name the repeater as its owner, so that it
 * may remove it from a sticky directory.
 */
static int show(struct request *r, uint64_t ino, bool directory)
{
    int status = store_getattr(r->mount->store, ino, &r->attr);
    if (status == -ESTALE) {
        r->attr = (struct store_attr){.ino = ino,
                                      .mode = directory ? S_IFDIR | 0700 : S_IFREG | 0600,
                                      .uid = r->mount->owner_uid,
                                      .gid = r->mount->owner_gid,
                                      .nlink = directory ? 2 : 1};
        return 0;
    }
    return status;
}

static bool is_place(const struct foreign_place *place, const struct request *r)
{
    return place->dir == r->nodeid && strcmp(place->name, r->name) == 0;
}

static int find(struct request *r, const struct foreign_place *place, struct store_attr *attr)
{
    return store_lookup(r->mount->store, place->dir, place->name, strlen(place->name), attr);
}

/*
 * The kernel moves a directory that it knows, with mounts and working directories, to the name
 * under which it is shown. So it is shown only if the call leaves it where the tree has it, `ends`.
 */
static int show_if_harmless(struct request *r, uint64_t ino, bool directory,
                            const struct foreign_place *ends)
{
    struct store_attr there;
    int status = store_getattr(r->mount->store, ino, &there);
    if (status == 0 && S_ISDIR(there.mode) && there.nlink > 0 && is_in_use(r->mount, &there)) {
        status = find(r, ends, &there);
        if (status != -EAGAIN && (status < 0 || there.ino != ino))
            return AS_IT_IS;
    }
    return status == -EAGAIN ? status : show(r, ino, directory);
}

/* 0: r->attr is there; -ENOENT: nothing; AS_IT_IS. */
static int look_query(struct request *r)
{
    struct repeated now = repeated_now(r->mount);
    const struct foreign *c = &now.change;
    bool is_to = foreign_moves(c) && is_place(&c->to, r);
    struct store_attr present = {0};
    int status = find(r, is_to ? &c->to : &c->at, &present);
    if (status == -EAGAIN)
        return status;
    if (is_to && !now.at_shown)
        return AS_IT_IS;
    bool moved_back = is_to && present.ino == c->ino && S_ISDIR(present.mode);
    if (status == 0 && !moved_back && is_in_use(r->mount, &present))
        return AS_IT_IS;
    if (is_to)
        return c->replaced ? show_if_harmless(r, c->replaced, c->directory, &c->at) : -ENOENT;
    status = show_if_harmless(r, c->ino, c->directory, foreign_moves(c) ? &c->to : &c->at);
    return status == 0 && c->kind == FOREIGN_MADE ? -ENOENT : status;
}

static void note_shown(struct request *r)
{
    struct relay *relay = &r->mount->relay;
    pthread_mutex_lock(&relay->lock);
    if (is_place(&relay->now.change.at, r))
        relay->now.at_shown = true;
    else
        relay->now.to_shown = true;
    pthread_mutex_unlock(&relay->lock);
}

static void reply_look(struct request *r)
{
    if (r->status == AS_IT_IS) {
        r->then(r);
        return;
    }
    if (r->status == 0 || r->status == -ENOENT)
        note_shown(r);
    if (r->status == 0)
        entry_reply(r, &r->attr);
    else
        request_reply(r, r->status);
}

static void note_reached(struct mount *m)
{
    pthread_mutex_lock(&m->relay.lock);
    m->relay.now.reached = true;
    pthread_mutex_unlock(&m->relay.lock);
}

static bool changes_name(const struct foreign *change, const struct request *r)
{
    switch (change->kind) {
    case FOREIGN_MOVED:
    case FOREIGN_SWAPPED:
        return is_place(&change->at, r) || is_place(&change->to, r);
    case FOREIGN_MADE:
    case FOREIGN_REMOVED:
        return is_place(&change->at, r);
    default:
        return false;
    }
}

void answers_look(struct request *r, request_fn *otherwise)
{
    struct repeated now = repeated_now(r->mount);
    if (now.greets && r->nodeid == STORE_ROOT_INO && strcmp(r->name, REPEATER_HELLO) == 0) {
        note_reached(r->mount);
        request_reply(r, -ENOENT);
    } else if (changes_name(&now.change, r)) {
        r->then = otherwise;
        request_ask(r, look_query, reply_look);
    } else {
        otherwise(r);
    }
}

/* ---- Changes ---- */

static int made_query(struct request *r)
{
    struct repeated now = repeated_now(r->mount);
    return show(r, now.change.ino, now.change.directory);
}

static int attr_query(struct request *r)
{
    return store_getattr(r->mount->store, r->ino, &r->attr);
}

/* Never -ESTALE: the operation would then change the private copy of a removed file. */
static void tell(struct request *r)
{
    struct store_result result = {.attr = r->attr};
    r->changed(r, r->status == -ESTALE ? -ENOENT : r->status, &result);
}

/* Whether the kernel may take it for done. */
static bool is_repeated(const struct repeated *now, enum command_op op)
{
    switch (op) {
    case COMMAND_CREATE:
    case COMMAND_MKDIR:
    case COMMAND_MKNOD:
    case COMMAND_SYMLINK:
        return now->change.kind == FOREIGN_MADE && now->at_shown;
    case COMMAND_UNLINK:
    case COMMAND_RMDIR:
        return now->change.kind == FOREIGN_REMOVED && now->at_shown;
    case COMMAND_RENAME:
        return now->at_shown && now->to_shown;
    case COMMAND_SETATTR:
    case COMMAND_FALLOCATE:
        return true;
    default:
        return false;
    }
}

void answers_change(struct request *r, const struct command *command, request_changed_fn *changed)
{
    struct repeated now = repeated_now(r->mount);
    r->changed = changed;
    if (!is_repeated(&now, command->op)) {
        changed(r, -EPERM, NULL);
        return;
    }
    note_reached(r->mount);
    if (command->op == COMMAND_SETATTR)
        request_ask(r, attr_query, tell);
    else if (now.change.kind == FOREIGN_MADE)
        request_ask(r, made_query, tell);
    else
        changed(r, 0, &(struct store_result){0});
}
