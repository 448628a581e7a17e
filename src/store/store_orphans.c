/* SPDX-License-Identifier: MIT */
/*
 * store_orphans.c - store.h's calls for removed files that this node still uses. They pass on to
 * orphans/orphans.h, with a reader where it needs rows of the tree.
 */
#include <errno.h>
#include <sys/stat.h>

#include "store/orphans/orphans.h"
#include "store/sqlite/waiting.h"
#include "store/store_state.h"

uint32_t store_orphan_mode(struct store *s, uint64_t ino)
{
    struct store_attr attr;
    return orphans_getattr(s->orphans, ino, &attr) ? attr.mode : 0;
}

bool store_is_orphan(struct store *s, uint64_t ino)
{
    return store_orphan_mode(s, ino) != 0;
}

bool store_is_removed_directory(struct store *s, uint64_t ino)
{
    return S_ISDIR(store_orphan_mode(s, ino));
}

int store_orphan_apply(struct store *s, const struct command *c, struct store_attr *attr)
{
    int error;
    enum command_content content = command_content(c);
    if (content == COMMAND_KEEPS_CONTENT || content == COMMAND_RESIZES) /* these read no rows */
        return orphans_apply(s->orphans, NULL, c, attr);
    struct sql *sql = query_begin_saved(s, &error);
    return sql ? query_end(s, sql, orphans_apply(s->orphans, sql, c, attr)) : error;
}

void store_orphan_mark(struct store *s, uint64_t ino, bool marked)
{
    orphans_mark(s->orphans, ino, marked);
}

int store_orphan_release(struct store *s, uint64_t ino)
{
    struct store_attr attr;
    if (!waiting_is_allowed() && orphans_getattr(s->orphans, ino, &attr))
        return -EAGAIN; /* it may have a file to be removed */
    orphans_release(s->orphans, ino);
    return 0;
}
