/* SPDX-License-Identifier: MIT */
#include "store/apply/events.h"

#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "store/apply/session_table.h"
#include "store/tables/paths.h"

enum { MOST_NAMES = 16 }; /* of one inode, that are told: it may have thousands */

static uint64_t node_of(struct txn *t, uint64_t session)
{
    const struct session *found = session_table_find(t->sessions, session);
    return found ? found->incarnation : 0;
}

/* Behind the command's other ones. No path: that of the root directory, or there is none. */
static void add(struct txn *t, struct store_result *r, enum store_event_kind kind, uint64_t node,
                const struct path *path, bool is_dir)
{
    uint32_t dirs = path ? path->dir_count : 0;
    size_t path_bytes = path ? PATH_MAX - path->start : 1;
    struct store_event *event =
        memory_alloc(sizeof(*event) + dirs * sizeof(event->dirs[0]) + path_bytes);
    *event = (struct store_event){
        .index = t->index, .kind = kind, .node = node, .is_dir = is_dir, .dir_count = dirs};
    char *text = (char *)&event->dirs[dirs];
    if (path)
        memcpy(event->dirs, path->dirs, dirs * sizeof(event->dirs[0]));
    memcpy(text, path ? path->text + path->start : "", path_bytes);
    event->path = text;
    struct store_event **at = &r->events;
    while (*at)
        at = &(*at)->next;
    *at = event;
}

static void add_name(struct txn *t, struct store_result *r, enum store_event_kind kind,
                     uint64_t dir, struct name name, bool is_dir)
{
    struct path path;
    if (paths_of_name(t->sql, dir, name, &path))
        add(t, r, kind, t->node, &path, is_dir);
}

/* The inode has changed: by which of its names the caller knows it is not in the command. */
static void add_inode(struct txn *t, struct store_result *r, enum store_event_kind kind)
{
    struct path_entry entry = {0};
    bool is_dir = S_ISDIR(r->attr.mode);
    if (r->attr.ino == STORE_ROOT_INO)
        add(t, r, kind, t->node, NULL, true);
    for (int i = 0; i < MOST_NAMES && paths_next_name(t->sql, r->attr.ino, &entry); i++)
        add_name(t, r, kind, entry.dir, (struct name){entry.text, entry.bytes}, is_dir);
}

static void note_create(struct txn *t, const struct command *c, struct name name,
                        struct store_result *r)
{
    if (r->attr.ino == c->ino)
        add_name(t, r, STORE_EVENT_CREATE, c->parent, name, false);
    else if (c->flags & (COMMAND_WITH_DATA | COMMAND_TRUNCATE))
        add_inode(t, r, STORE_EVENT_MODIFY);
}

static void note_setattr(struct txn *t, const struct command *c, struct store_result *r)
{
    bool data = r->attr.version == t->index;
    bool skipped = c->if_version && !data;
    if (!skipped)
        add_inode(t, r, data ? STORE_EVENT_MODIFY : STORE_EVENT_ATTRIB);
}

/*
 * What stands under the old name now has come the other way, in exchange. If that is the same inode
 * still, both were its names, and nothing has happened.
 */
static void note_rename(struct txn *t, const struct command *c, struct name name,
                        struct store_result *r)
{
    struct dentry other;
    struct inode inode;
    struct name new_name = {c->new_name, c->new_name_bytes};
    bool is_dir = S_ISDIR(r->attr.mode), exchanged = tree_find(t, c->parent, name, &other);
    if (exchanged && other.ino == r->attr.ino)
        return;
    add_name(t, r, STORE_EVENT_MOVED_FROM, c->parent, name, is_dir);
    add_name(t, r, STORE_EVENT_MOVED_TO, c->new_parent, new_name, is_dir);
    if (!exchanged || !tree_get(t, other.ino, &inode))
        return;
    is_dir = S_ISDIR(inode.attr.mode);
    add_name(t, r, STORE_EVENT_MOVED_FROM, c->new_parent, new_name, is_dir);
    add_name(t, r, STORE_EVENT_MOVED_TO, c->parent, name, is_dir);
}

void events_note_expired(struct txn *t, uint64_t dir, struct name name)
{
    struct path path;
    if (t->told && paths_of_name(t->sql, dir, name, &path))
        add(t, t->told, STORE_EVENT_DELETE, 0, &path, false);
}

void events_note(struct txn *t, const struct command *c, struct store_result *r)
{
    struct name name = {c->name, c->name_bytes};
    bool is_dir = S_ISDIR(r->attr.mode);
    switch (c->op) {
    case COMMAND_CREATE:
        note_create(t, c, name, r);
        break;
    case COMMAND_MKDIR:
    case COMMAND_SYMLINK:
    case COMMAND_MKNOD:
    case COMMAND_LINK:
        add_name(t, r, STORE_EVENT_CREATE, c->parent, name, is_dir);
        break;
    case COMMAND_WRITE:
    case COMMAND_FALLOCATE:
        add_inode(t, r, STORE_EVENT_MODIFY);
        break;
    case COMMAND_SETATTR:
        note_setattr(t, c, r);
        break;
    case COMMAND_SETXATTR:
    case COMMAND_REMOVEXATTR:
        add_inode(t, r, STORE_EVENT_ATTRIB);
        break;
    case COMMAND_UNLINK:
    case COMMAND_RMDIR:
        add_name(t, r, STORE_EVENT_DELETE, c->parent, name, is_dir);
        break;
    case COMMAND_RENAME:
        note_rename(t, c, name, r);
        break;
    case COMMAND_SESSION: /* it takes the place of the node's last one */
        if (r->unlocked)
            add(t, r, STORE_EVENT_SESSION_END, c->incarnation, NULL, false);
        break;
    case COMMAND_END_LEASE:
        if (r->ended_session)
            add(t, r, STORE_EVENT_SESSION_END, node_of(t, r->ended_session), NULL, false);
        break;
    case COMMAND_NAMELESS:
    case COMMAND_DISCARD:
    case COMMAND_LOCK:
    case COMMAND_UNLOCK:
    case COMMAND_EXPIRE:
    case COMMAND_RENEW:
    case COMMAND_END_REWRITE:
        break;
    }
}

void store_free_events(struct store_event *events)
{
    while (events) {
        struct store_event *next = events->next;
        memory_free(events);
        events = next;
    }
}
