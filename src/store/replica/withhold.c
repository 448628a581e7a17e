/* SPDX-License-Identifier: MIT */
#include "store/replica/withhold.h"

#include <sys/stat.h>

#include "base/debug_assert.h"
#include "store/apply/apply.h"
#include "store/apply/change_set.h"
#include "store/tables/inode.h"
#include "store/tables/volumes.h"
#include "store/tables/withheld.h"

enum {
    /* A rewrite ends beyond STORE_VALUE_BYTES, but a mark does not stop other writers. */
    MOST_BYTES = 16 * STORE_VALUE_BYTES,

    /*
     * A directory's mtime is that much early for each withheld name. It then changes as the name
     * shows, which programs that cache listings rely on.
     */
    EARLY_NS = 1000,
};

static bool is_own(const struct redo *p, const struct effect *e)
{
    return p->self && e->node == p->self;
}

static bool is_row(const struct effect *e)
{
    return e->kind == EFFECT_ADD || e->kind == EFFECT_UPDATE;
}

static struct store_attr attr_of(const struct effect *row)
{
    struct inode inode;
    inode_table_from_fields(row->numbers, &inode);
    return inode.attr;
}

static bool is_withheld(struct txn *t, uint64_t ino)
{
    return t->withholds && withheld_bytes(t->sql, ino) > 0;
}

static bool has_no_value(struct txn *t, uint64_t ino)
{
    struct inode shown;
    return is_withheld(t, ino) && (!tree_get(t, ino, &shown) || shown.attr.size_bytes == 0);
}

static void count_mark(struct redo *p, int sign)
{
    const struct store_volume *before = volumes_get(p->t, p->volume);
    if (!before)
        return;
    struct store_volume after = *before;
    after.marks += (uint64_t)sign;
    volumes_update(p->t, &after);
}

/* ---- Effects of this file's making ---- */

/* It is by the node of `cause`, but no kernel has seen it. */
static struct effect caused_by(const struct effect *cause, enum effect_kind kind, uint64_t ino)
{
    return (struct effect){
        .kind = kind, .flags = cause->flags | EFFECT_STEP, .node = cause->node, .numbers = {ino}};
}

static struct effect name_effect(const struct effect *cause, enum effect_kind kind, uint64_t parent,
                                 struct name name, struct dentry dentry)
{
    struct effect e = caused_by(cause, kind, dentry.ino);
    e.numbers[1] = parent;
    e.numbers[2] = dentry.cookie;
    e.name = name;
    return e;
}

static bool add_link(struct redo *p, const struct effect *cause, uint64_t parent, struct name name,
                     struct dentry dentry)
{
    const struct effect link = name_effect(cause, EFFECT_LINK, parent, name, dentry);
    return redo_effect(p, &link);
}

static bool update_row(struct redo *p, const struct effect *cause, const struct inode *inode)
{
    struct effect update = caused_by(cause, EFFECT_UPDATE, 0);
    inode_table_to_fields(inode, update.numbers);
    return redo_effect(p, &update);
}

/* ---- Stand-ins ---- */

/* Drops a stand-in's link. The inode is deleted with its last link, unless a rewrite keeps it. */
static bool drop_stand_in(struct redo *p, const struct effect *cause, uint64_t ino)
{
    struct inode inode;
    if (!tree_get(p->t, ino, &inode) || inode.attr.nlink == 0)
        return false;
    if (--inode.attr.nlink > 0 || inode.attr.rewriting || is_withheld(p->t, ino))
        return update_row(p, cause, &inode);
    const struct effect deletion = caused_by(cause, EFFECT_DELETE, ino);
    return redo_effect(p, &deletion);
}

/* Removes whatever the name shows. */
static bool clear_name(struct redo *p, const struct effect *cause, uint64_t parent,
                       struct name name, bool is_stand_in)
{
    struct dentry shown;
    if (!tree_find(p->t, parent, name, &shown))
        return is_stand_in;
    const struct effect unlink = name_effect(cause, EFFECT_UNLINK, parent, name, shown);
    return redo_effect(p, &unlink) && (!is_stand_in || drop_stand_in(p, cause, shown.ino));
}

/* The target has been a withheld name, so what it shows is a stand-in. */
static bool rename_over_stand_in(struct redo *p, const struct effect *e)
{
    struct dentry shown;
    bool replaces = tree_find(p->t, e->numbers[1], withheld_name_of(e), &shown);
    return redo_effect(p, e) && (!replaces || drop_stand_in(p, e, shown.ino));
}

/* A transaction deletes at its end, so the inode may have gone with its stand-in by then. */
static bool redo_deletion(struct redo *p, const struct effect *e)
{
    struct inode inode;
    if (!tree_get(p->t, e->numbers[0], &inode))
        return true;
    inode.attr.nlink = (uint32_t)withheld_count_stand_ins(p->t->sql, inode.attr.ino);
    inode.attr.rewriting = false;
    return inode.attr.nlink ? update_row(p, e, &inode) : redo_effect(p, e);
}

/* Redoes an effect on an inode that shows, allowing for the withheld names. */
static bool redo_shown(struct redo *p, const struct effect *e)
{
    struct inode inode;
    struct effect adjusted = *e;
    if (p->t->withholds && e->kind == EFFECT_DELETE)
        return redo_deletion(p, e);
    if (p->t->withholds && e->kind == EFFECT_UPDATE) {
        struct store_attr *attr = &inode.attr;
        inode_table_from_fields(e->numbers, &inode);
        if (S_ISDIR(attr->mode))
            attr->mtime_ns = (int64_t)((uint64_t)attr->mtime_ns -
                                       EARLY_NS * withheld_count_names(p->t->sql, attr->ino));
        else
            attr->nlink += (uint32_t)withheld_count_stand_ins(p->t->sql, attr->ino);
        inode_table_to_fields(&inode, adjusted.numbers);
    }
    return redo_effect(p, &adjusted);
}

/* ---- Revealing ---- */

static bool is_free(struct txn *t, uint64_t parent, struct name name)
{
    struct inode dir;
    struct dentry dentry;
    return apply_get_dir(t, parent, &dir) == 0 && !tree_find(t, parent, name, &dentry);
}

/* Watchers are owed a move, so the file passes through its old name if that is free. */
static bool reveal_name(struct redo *p, uint64_t ino, const struct effect *e)
{
    struct inode dir;
    struct name name = withheld_name_of(e);
    const struct dentry dentry = {ino, e->numbers[2]};
    uint64_t parent = e->numbers[1];
    withheld_remove_name(p->t->sql, parent, name);
    bool moves = e->kind == EFFECT_RENAME && is_free(p->t, e->numbers[0], e->name);
    bool fits = moves
                    ? add_link(p, e, e->numbers[0], e->name, dentry) && rename_over_stand_in(p, e)
                    : clear_name(p, e, parent, name, true) && add_link(p, e, parent, name, dentry);
    if (!fits || !tree_get(p->t, parent, &dir))
        return false;
    dir.attr.mtime_ns = (int64_t)((uint64_t)dir.attr.mtime_ns + EARLY_NS);
    return update_row(p, e, &dir);
}

/* Later changes must not be merged into the records of earlier ones. */
static void seal_changes(struct txn *t)
{
    (void)change_set_mark(t);
}

static bool get_withheld(struct bytes_reader *r, struct effect *e)
{
    bool sound = volume_record_get_effect(r, e);
    e->flags |= EFFECT_STEP;
    return sound;
}

static bool reveal_names(struct redo *p, uint64_t ino)
{
    struct effect e;
    struct array names = {0};
    bool fits = true;
    withheld_list_names(p->t->sql, ino, &names);
    for (struct bytes_reader r = bytes_reader(names.data, names.bytes); fits && bytes_left(&r);) {
        fits = get_withheld(&r, &e) && reveal_name(p, ino, &e);
        seal_changes(p->t);
    }
    array_free(&names);
    return fits;
}

/* The names come as soon as there is a row, as they do on a member. */
bool withhold_reveal(struct redo *p, uint64_t ino)
{
    debug_assert(sql_applies(p->t->sql) && p->t->is_replica);
    struct effect e;
    struct array effects = {0};
    bool fits = true, named = false;
    withheld_take(p->t->sql, ino, &effects);
    if (effects.bytes == 0)
        return true;
    count_mark(p, -1);
    seal_changes(p->t);
    struct bytes_reader r = bytes_reader(effects.data, effects.bytes);
    while (fits && bytes_left(&r)) {
        fits = get_withheld(&r, &e) && redo_shown(p, &e);
        if (fits && !named && is_row(&e)) {
            named = true;
            fits = reveal_names(p, ino);
        }
    }
    seal_changes(p->t);
    array_free(&effects);
    p->t->withholds = withheld_any(p->t->sql);
    return fits;
}

/* ---- Names ---- */

/* A name as the volume has it. */
struct place {
    uint64_t parent;
    struct name name;
    struct dentry dentry; /* ino 0: there is none */
    bool is_withheld;
    bool has_no_value; /* its file */
};

static struct place find_place(struct txn *t, uint64_t parent, struct name name)
{
    struct place place = {.parent = parent, .name = name};
    place.is_withheld = withheld_find_name(t->sql, parent, name, &place.dentry);
    if (!place.is_withheld)
        tree_find(t, parent, name, &place.dentry);
    place.has_no_value = has_no_value(t, place.dentry.ino);
    return place;
}

static bool vacate(struct redo *p, const struct effect *cause, const struct place *place)
{
    withheld_remove_name(p->t->sql, place->parent, place->name);
    return clear_name(p, cause, place->parent, place->name, place->is_withheld);
}

/* Half an exchange. A directory cannot have two names, so it leaves no stand-in. */
static bool give(struct redo *p, const struct effect *cause, const struct place *from,
                 const struct place *to)
{
    struct inode inode;
    const struct dentry dentry = {from->dentry.ino, to->dentry.cookie};
    struct effect e = name_effect(cause, EFFECT_LINK, to->parent, to->name, dentry);
    if (from->has_no_value) {
        e.flags |= EFFECT_PARTIAL;
        withheld_put_name(p->t->sql, dentry.ino, &e);
        return true;
    }
    if (!tree_get(p->t, dentry.ino, &inode) || !vacate(p, cause, to))
        return false;
    if (S_ISDIR(inode.attr.mode)) {
        e.kind = EFFECT_RENAME;
        e.numbers[0] = from->parent;
        e.name = from->name;
        e.data = to->name.text;
        e.data_bytes = to->name.bytes;
    }
    return redo_effect(p, &e);
}

static bool redo_rename(struct redo *p, const struct effect *e)
{
    if (e->data_bytes == 0 || e->data_bytes > COMMAND_NAME_BYTES)
        return false;
    const struct place from = find_place(p->t, e->numbers[0], e->name);
    const struct place to = find_place(p->t, e->numbers[1], withheld_name_of(e));
    bool exchanges = e->numbers[3];
    if (is_own(p, e))
        return withhold_reveal(p, from.dentry.ino) && withhold_reveal(p, to.dentry.ino) &&
               redo_effect(p, e);
    if (exchanges && (from.has_no_value || to.has_no_value))
        return to.dentry.ino && give(p, e, &from, &to) && give(p, e, &to, &from);
    if (from.has_no_value) {
        struct effect withheld = *e;
        withheld.flags |= EFFECT_PARTIAL;
        withheld_put_name(p->t->sql, from.dentry.ino, &withheld);
        return vacate(p, e, &from);
    }
    if (!to.is_withheld)
        return redo_effect(p, e);
    withheld_remove_name(p->t->sql, to.parent, to.name);
    return rename_over_stand_in(p, e);
}

static bool redo_name(struct redo *p, const struct effect *e)
{
    uint64_t ino = e->numbers[0];
    if (e->kind == EFFECT_RENAME)
        return redo_rename(p, e);
    if (is_own(p, e))
        return withhold_reveal(p, ino) && redo_effect(p, e);
    if (e->kind == EFFECT_LINK && has_no_value(p->t, ino)) {
        withheld_put_name(p->t->sql, ino, e);
        return true;
    }
    const struct place place = find_place(p->t, e->numbers[1], e->name);
    return place.is_withheld ? e->kind == EFFECT_UNLINK && vacate(p, e, &place) : redo_effect(p, e);
}

/* ---- Files ---- */

/* Effects on content and extended attributes come before the row that has the mark. */
static bool begins_rewrite(struct txn *t, const struct effect *first, struct bytes_reader rest)
{
    struct inode shown;
    struct effect e = *first;
    if (!is_row(&e) && (e.kind < EFFECT_WRITE || e.kind > EFFECT_REMOVE_XATTR))
        return false;
    while (!is_row(&e) || e.numbers[0] != first->numbers[0])
        if (!volume_record_get_effect(&rest, &e))
            return false;
    return attr_of(&e).rewriting && !(tree_get(t, e.numbers[0], &shown) && shown.attr.rewriting);
}

static bool ends_rewrite(const struct effect *e)
{
    return e->kind == EFFECT_DELETE || e->kind == EFFECT_REWRITE_END ||
           (is_row(e) && !attr_of(e).rewriting);
}

/* Gives the previous value those changes of a withheld row that do not wait. */
static bool follow_row(struct redo *p, const struct effect *e)
{
    struct inode shown;
    const struct store_attr attr = attr_of(e);
    if (!tree_get(p->t, attr.ino, &shown))
        return true;
    uint32_t nlink = attr.nlink + (uint32_t)withheld_count_stand_ins(p->t->sql, attr.ino);
    bool narrows = shown.attr.mode & ~attr.mode;
    if (nlink == shown.attr.nlink && !narrows)
        return true;
    shown.attr.nlink = nlink;
    shown.attr.mode &= attr.mode;
    shown.attr.ctime_ns = attr.ctime_ns;
    if (narrows)
        apply_follow_mode(p->t, &shown);
    struct effect report = caused_by(e, EFFECT_CLASSIFY, attr.ino);
    report.numbers[1] = STORE_CHANGE_ATTRIB;
    return update_row(p, e, &shown) && (!narrows || redo_effect(p, &report));
}

bool withhold_or_redo(struct redo *p, const struct effect *e, const struct bytes_reader *rest)
{
    debug_assert(sql_applies(p->t->sql) && p->t->is_replica);
    struct txn *t = p->t;
    if (e->kind == EFFECT_LINK || e->kind == EFFECT_UNLINK || e->kind == EFFECT_RENAME)
        return t->withholds ? redo_name(p, e) : redo_effect(p, e);
    uint64_t bytes = t->withholds ? withheld_bytes(t->sql, e->numbers[0]) : 0;
    if (bytes && (is_own(p, e) || ends_rewrite(e) || bytes > MOST_BYTES))
        return withhold_reveal(p, e->numbers[0]) && redo_shown(p, e);
    if (!bytes && (!rest || is_own(p, e) || !begins_rewrite(t, e, *rest)))
        return redo_shown(p, e);
    if (!t->withholds)
        withheld_create(t->sql);
    t->withholds = true;
    if (!bytes)
        count_mark(p, 1);
    withheld_add(t->sql, t->index, e);
    return e->kind != EFFECT_UPDATE || follow_row(p, e);
}
