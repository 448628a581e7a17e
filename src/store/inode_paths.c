/* SPDX-License-Identifier: MIT */
#include "store/inode_paths.h"

#include <sys/stat.h>

#include "store/tables/dentry.h"
#include "store/tables/inode.h"

struct step {
    struct map_link link;   /* by inode number */
    struct store_name name; /* `dir` is DENTRY_NOWHERE for a file until its name is found */
};

static struct step *find_step(const struct inode_paths *p, uint64_t ino)
{
    return map_entry(map_find(&p->steps, ino), struct step, link);
}

void inode_paths_init(struct inode_paths *p, struct sql *sql)
{
    *p = (struct inode_paths){.sql = sql};
    map_init(&p->steps);
}

void inode_paths_close(struct inode_paths *p)
{
    map_free_all(&p->steps, offsetof(struct step, link));
    array_free(&p->path);
}

void inode_paths_add(struct inode_paths *p, uint64_t ino)
{
    struct inode inode;
    while (ino != STORE_ROOT_INO && !find_step(p, ino) && inode_table_get(p->sql, ino, &inode)) {
        struct step *step = memory_zalloc(sizeof(*step));
        map_insert(&p->steps, ino, &step->link);
        if (!S_ISDIR(inode.attr.mode)) {
            p->unnamed_files++;
            return;
        }
        ino = step->name.dir = inode.dotdot;
    }
}

static void set_name(struct step *step, struct name name)
{
    step->name.bytes = name.bytes;
    memcpy(step->name.text, name.text, name.bytes);
}

static void name_files(struct inode_paths *p)
{
    const struct store_name start = {.dir = STORE_ROOT_INO};
    sqlite3_stmt *s = dentry_table_list_after(p->sql, &start, UINT32_MAX);
    while (p->unnamed_files > 0 && sql_step(p->sql, s)) {
        struct step *step = find_step(p, sql_u64(s, 2));
        if (!step || step->name.dir != DENTRY_NOWHERE)
            continue;
        step->name.dir = sql_u64(s, 0);
        set_name(step, tree_name_column(s, 1));
        inode_paths_add(p, step->name.dir);
        p->unnamed_files--;
    }
    sql_done(s);
    p->unnamed_files = 0;
}

static void name_entries(struct inode_paths *p, uint64_t parent)
{
    sqlite3_stmt *s = dentry_table_list_names(p->sql, parent);
    while (sql_step(p->sql, s)) {
        struct step *step = find_step(p, sql_u64(s, 1));
        if (step && step->name.bytes == 0)
            set_name(step, tree_name_column(s, 0));
    }
    sql_done(s);
}

void inode_paths_scan(struct inode_paths *p)
{
    if (p->unnamed_files > 0)
        name_files(p);
    map_for_each (link, &p->steps) {
        const struct step *step = map_entry(link, struct step, link);
        if (step->name.dir != DENTRY_NOWHERE && step->name.bytes == 0)
            name_entries(p, step->name.dir);
    }
}

const char *inode_paths_get(struct inode_paths *p, uint64_t ino, size_t most_bytes)
{
    size_t bytes = 0;
    if (p->unnamed_files > 0)
        name_files(p);
    for (uint64_t at = ino; at != STORE_ROOT_INO;) {
        struct step *s = find_step(p, at);
        if (!s || s->name.dir == DENTRY_NOWHERE)
            return NULL;
        if (s->name.bytes == 0)
            name_entries(p, s->name.dir);
        bytes += s->name.bytes + 1u;
        if (bytes - 1 > most_bytes)
            return NULL;
        at = s->name.dir;
    }
    p->path.bytes = 0;
    char *at = (char *)array_extend(&p->path, bytes + 1) + bytes;
    *at = '\0';
    for (struct step *s = find_step(p, ino); s; s = find_step(p, s->name.dir)) {
        at -= s->name.bytes;
        memcpy(at, s->name.text, s->name.bytes);
        *--at = '/';
    }
    return bytes ? at + 1 : at;
}
