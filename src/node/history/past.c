/* SPDX-License-Identifier: MIT */
#include "node/history/past.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/escape.h"
#include "base/text.h"
#include "formats/consul_files.h"
#include "node/history/path_tree.h"
#include "node/history/renames.h"
#include "node/history/scan.h"
#include "node/history/timeline.h"
#include "node/history/traces.h"
#include "node/history/value_files.h"

/* A record that is to be undone. */
struct step {
    uint64_t index; /* at which it is undone */
    uint64_t seq;
    enum record_kind kind;
    uint16_t flags;
    struct path_node *node;
    struct path_node *other; /* of a directory's rename */
    struct path_state before;
};

struct past {
    const struct past_source *source;
    const struct history_query *query;
    struct archive *archive;
    uint64_t index;
    struct gap gap;  /* the first after `index` that matters */
    bool is_lacking; /* nothing is recorded of the path */
    struct path_tree tree;
    struct path_node *top; /* the query's path */
    struct path_state now; /* of that */
    struct array steps;
    bool has_renames;
    int error; /* of the store */
};

static const struct path_state absent = {.knowledge = PATH_KNOWN, .until = UINT64_MAX};

/* ---- The store ---- */

/* A file that no longer exists is not an error: the history has a record of it. */
static bool succeeds(struct past *p, int status)
{
    if (status < 0 && status != -ENOENT && status != -ENOTDIR && status != -ESTALE &&
        status != -ENODATA && p->error == 0)
        p->error = status;
    return status == 0;
}

static bool look_up(struct past *p, const char *path, struct store_attr *attr)
{
    struct store *store = p->source->store;
    int status = store_getattr(store, STORE_ROOT_INO, attr);
    for (size_t bytes; status == 0 && *path == '/'; path += bytes) {
        bytes = strcspn(++path, "/");
        status = store_lookup(store, attr->ino, path, bytes, attr);
    }
    return succeeds(p, status);
}

static struct path_state read_state(struct past *p, const struct store_attr *attr)
{
    struct store *store = p->source->store;
    struct array *xattrs = &p->tree.xattrs;
    struct path_state state = absent;
    struct buf *names = NULL, *value;
    state.xattrs = xattrs->bytes;
    if (attr->has_xattrs && succeeds(p, store_listxattr(store, attr->ino, true, &names))) {
        const char *name = (const char *)names->data, *end = name + names->bytes;
        for (; name < end; name += strlen(name) + 1) {
            if (!succeeds(p, store_getxattr(store, attr->ino, name, &value)))
                continue;
            memcpy(record_add_xattr(xattrs, name, strlen(name), value->bytes), value->data,
                   value->bytes);
            buf_unref(value);
        }
        buf_unref(names);
    }
    state.version =
        (struct record_version){.ino = attr->ino,
                                .revision = store_revision(attr),
                                .size_bytes = S_ISDIR(attr->mode) ? 0 : attr->size_bytes,
                                .mode = attr->mode,
                                .uid = attr->uid,
                                .gid = attr->gid,
                                .xattr_bytes = (uint32_t)(xattrs->bytes - state.xattrs)};
    return state;
}

struct found {
    struct path_node *node;
    struct store_attr attr;
};

struct listing {
    struct path_tree *tree;
    struct path_node *dir;
    struct array found; /* and not looked at yet */
};

static bool on_name(void *ctx, const char *name, size_t name_bytes, uint64_t cookie,
                    const struct store_attr *attr)
{
    struct listing *l = ctx;
    const struct found found = {path_tree_child(l->tree, l->dir, name, name_bytes), *attr};
    (void)cookie;
    array_append(&l->found, &found, sizeof(found));
    return true;
}

static void load_subtree(struct past *p, struct path_node *top)
{
    struct listing l = {.tree = &p->tree};
    struct found found = {.node = top};
    struct array path = {0};
    if (!top->loaded && look_up(p, path_tree_path(top, &path), &found.attr))
        array_append(&l.found, &found, sizeof(found));
    while (l.found.bytes && p->error == 0) {
        l.found.bytes -= sizeof(found);
        memcpy(&found, l.found.data + l.found.bytes, sizeof(found));
        if (found.node->loaded)
            continue;
        found.node->loaded = true;
        found.node->state = read_state(p, &found.attr);
        l.dir = found.node;
        if (S_ISDIR(found.attr.mode))
            succeeds(p, store_readdir(p->source->store, found.attr.ino, 0, on_name, &l));
    }
    array_free(&l.found);
    array_free(&path);
}

/* ---- Steps ---- */

static struct path_state state_of(struct past *p, const struct record_version *version,
                                  const struct record_parts *parts, uint64_t run)
{
    struct path_state state = {.knowledge = PATH_KNOWN,
                               .run = version->data_bytes ? run : 0,
                               .version = *version,
                               .xattrs = p->tree.xattrs.bytes};
    array_append(&p->tree.xattrs, parts->xattrs, version->xattr_bytes);
    return state;
}

static struct step *add_step(struct past *p, const struct record *r, uint64_t run)
{
    struct step step = {.seq = r->head.seq,
                        .kind = r->head.kind,
                        .flags = r->head.flags,
                        .node = path_tree_node(&p->tree, r->path),
                        .before = state_of(p, &r->head.before, &r->before, run)};
    step.before.until = r->head.first;
    /* Records from format 2 may merge changes across renames, which must be undone first. */
    step.index =
        r->head.kind < RECORD_FORGET && r->head.first > p->index ? r->head.first : r->head.index;
    if (r->head.kind == RECORD_APPEND && r->head.before.size_bytes <= STORE_VALUE_BYTES)
        step.before.run = run;
    if (r->head.kind >= RECORD_FORGET || (r->head.first <= p->index && (step.flags & RECORD_TORN)))
        step.before.knowledge = PATH_UNKNOWN;
    return memcpy(array_extend(&p->steps, sizeof(step)), &step, sizeof(step));
}

/* Oldest first: where a rename has taken a part of the subtree, that place matters from then on. */
static void follow_renames(struct past *p)
{
    struct array copies = {0}, sorted = {0};
    size_t count = renames_read(p->archive, p->index, &copies, &sorted);
    for (size_t i = 0; i < count; i++) {
        const struct record *next = (const struct record *)sorted.data + i;
        bool renames = next->head.kind != RECORD_FORGET;
        if (!path_tree_concerns(&p->tree, next->path) &&
            !(renames && path_tree_concerns(&p->tree, next->other)))
            continue;
        struct step *step = add_step(p, next, 0);
        if (!renames)
            continue;
        p->has_renames = true;
        step->other = path_tree_node(&p->tree, next->other);
        path_tree_watch(step->node);
        path_tree_watch(step->other);
        load_subtree(p, step->node);
        load_subtree(p, step->other);
    }
    array_free(&copies);
    array_free(&sorted);
}

/* Whether a rename after `index` makes the loaded subtrees useless. */
static bool was_renamed_since(struct past *p, uint64_t index)
{
    struct array copies = {0}, sorted = {0};
    bool renamed = false;
    size_t count = renames_read(p->archive, index, &copies, &sorted);
    for (size_t i = 0; i < count && !renamed; i++)
        renamed = path_tree_concerns(&p->tree, ((const struct record *)sorted.data)[i].path);
    array_free(&copies);
    array_free(&sorted);
    return renamed;
}

/* follow_renames() has not seen which runs have the content of an exchanged file. */
static void note_run(struct past *p, size_t rename_steps, const struct record *r, uint64_t run)
{
    for (size_t i = 0; r->head.before.data_bytes && i < rename_steps; i++)
        if (((struct step *)p->steps.data)[i].seq == r->head.seq)
            ((struct step *)p->steps.data)[i].before.run = run;
}

static void add_steps_below(struct past *p, const char *path, size_t rename_steps)
{
    struct array records = {0};
    struct record r;
    struct scan scan = {.archive = p->archive, .path = path, .from_index = p->index + 1};
    while (scan_next(&scan) && archive_get(p->archive, scan.id, &records)) {
        bool is_first = true;
        record_for_each (&r, &records) {
            if (r.head.index <= p->index)
                continue;
            if (r.head.flags & RECORD_SUBTREE)
                note_run(p, rename_steps, &r, scan.id);
            else if (is_first || p->has_renames) /* else the first one overrides it */
                add_step(p, &r, scan.id);
            is_first = false;
        }
    }
    scan_end(&scan);
    array_free(&records);
}

static void add_steps(struct past *p)
{
    struct array path = {0};
    size_t rename_steps = p->steps.bytes / sizeof(struct step);
    for (struct path_node *node = p->tree.root; node;
         node = path_tree_next(p->tree.root, node, node->above_watched && !node->watched))
        if (node->watched)
            add_steps_below(p, path_tree_path(node, &path), rename_steps);
    array_free(&path);
}

/* ---- Undoing them ---- */

static int compare_steps(const void *a, const void *b)
{
    const struct step *x = a, *y = b;
    if (x->index != y->index)
        return x->index < y->index ? 1 : -1;
    return (x->seq < y->seq) - (x->seq > y->seq);
}

static void undo_steps(struct past *p)
{
    size_t count = p->steps.bytes / sizeof(struct step);
    uint64_t swapped = 0; /* the seq of a rename's first record; either may be missing */
    if (count)
        qsort(p->steps.data, count, sizeof(struct step), compare_steps);
    for (size_t i = 0; i < count; i++) {
        const struct step *step = (const struct step *)p->steps.data + i;
        struct path_node *node = step->node;
        if (step->other && step->seq != swapped) {
            path_tree_swap(&p->tree, node, step->other);
            swapped = step->seq - (step->flags & RECORD_SECOND ? 1 : 0);
        }
        bool forgotten = node->state.forgotten;
        node->dropped = node->dropped || step->kind == RECORD_DROPPED;
        node->state = step->before;
        node->state.forgotten = forgotten;
        if (node->dropped)
            node->state.knowledge = PATH_UNKNOWN;
        for (struct path_node *n = node; n && step->kind == RECORD_FORGET;
             n = path_tree_next(node, n, true))
            n->state.forgotten = true;
    }
}

static bool is_certain(const struct past *p, const struct path_state *state)
{
    return state->knowledge == PATH_KNOWN && !state->forgotten &&
           (p->gap.first == 0 || (p->gap.first > p->index && state->until < p->gap.first));
}

/* A gap hides the path's next change, but not the one before. */
static void use_earlier_record(struct past *p)
{
    struct array records = {0};
    struct record r;
    uint64_t seq = 0, run = timeline_find_before(p->archive, p->query->path, p->index, &seq);
    if (run && archive_get(p->archive, run, &records))
        record_for_each (&r, &records)
            if (r.head.seq == seq)
                p->top->state = state_of(p, &r.head.after, &r.after, run);
    array_free(&records);
}

static bool is_same_version(const struct record_version *a, const struct record_version *b)
{
    return a->ino == b->ino && a->revision == b->revision && a->mode == b->mode &&
           a->uid == b->uid && a->gid == b->gid && a->xattr_bytes == b->xattr_bytes;
}

static int read_content(const struct past_source *source, uint64_t run, uint64_t ino,
                        uint64_t revision, struct array *out);

struct comparison {
    struct past *past;
    struct array present; /* its content, once that is needed */
    uint64_t run;
    struct array records; /* of that run */
};

/* Content that was not kept equals only itself. */
static bool had_present_content(struct comparison *c, const struct record *r)
{
    const struct past_source *source = c->past->source;
    const struct record_version *old = &r->head.before, *now = &c->past->now.version;
    struct array value = {0};
    if (now->size_bytes == 0 || (old->ino == now->ino && old->revision == now->revision))
        return true;
    if (!c->present.bytes && read_content(source, 0, now->ino, now->revision, &c->present) != 0)
        return false;
    array_append(&value, r->before.data, old->data_bytes);
    bool is_same = (record_has_data(old) ||
                    read_content(source, c->run, old->ino, old->revision, &value) == 0) &&
                   value.bytes == c->present.bytes &&
                   memcmp(value.data, c->present.data, value.bytes) == 0;
    array_free(&value);
    return is_same;
}

static bool repeats_present(void *ctx, uint64_t run, uint64_t seq)
{
    struct comparison *c = ctx;
    const struct past *p = c->past;
    struct record r;
    if (!p->archive->db || (run != c->run && !archive_get(p->archive, run, &c->records)))
        return false;
    c->run = run;
    const struct record_version *old = &r.head.before, *now = &p->now.version;
    record_for_each (&r, &c->records)
        if (r.head.seq == seq)
            return old->mode == now->mode && old->uid == now->uid && old->gid == now->gid &&
                   old->size_bytes == now->size_bytes && !old->lacks_xattrs &&
                   old->xattr_bytes == now->xattr_bytes &&
                   (!now->xattr_bytes ||
                    memcmp(r.before.xattrs, p->tree.xattrs.data + p->now.xattrs,
                           now->xattr_bytes) == 0) &&
                   had_present_content(c, &r);
    return false;
}

/* Sets p->index. A gap after the last recorded change may hide a later one. */
static void find_previous(struct past *p)
{
    struct last_change last = timeline_last_change(p->archive, p->query->path);
    bool hidden =
        last.later_gap.first && !(last.is_own && is_same_version(&last.after, &p->now.version));
    p->is_lacking = last.first == 0 || hidden;
    p->index = last.first ? last.first - 1 : 0;
    p->gap = last.later_gap;
    if (p->query->when != HISTORY_DIFFERENT || p->is_lacking || !p->now.version.mode)
        return;
    struct comparison c = {.past = p};
    uint64_t index =
        timeline_skip_repeats(p->archive, p->query->path, last.index, repeats_present, &c);
    if (index < p->index && p->archive->db) {
        p->gap = archive_gap_after(p->archive, index);
        p->is_lacking = p->gap.first && p->gap.first <= p->index;
        p->index = index;
    }
    array_free(&c.present);
    array_free(&c.records);
}

static void settle_gap(struct past *p)
{
    assert(p->top);
    struct path_state *state = &p->top->state;
    p->gap = archive_gap_after(p->archive, p->index);
    if (state->knowledge == PATH_KNOWN && !state->forgotten && !is_certain(p, state) &&
        p->gap.first > p->index)
        use_earlier_record(p);
    if (is_certain(p, state) && !S_ISDIR(state->version.mode))
        p->gap = (struct gap){0}; /* nothing was below it */
}

/* The store is read first: whatever changes after that has a record when the archive is read. */
static int reconstruct(struct past *p)
{
    const struct history_query *query = p->query;
    struct store_attr attr;
    p->top = path_tree_node(&p->tree, query->path);
    path_tree_watch(p->top);
    p->now = p->top->state = look_up(p, query->path, &attr) ? read_state(p, &attr) : absent;
    p->source->catch_up(p->source->ctx);
    if (!p->archive->db)
        return -EIO;
    uint64_t through = p->archive->through;
    if (query->when == HISTORY_PREVIOUS || query->when == HISTORY_DIFFERENT)
        find_previous(p);
    else
        p->index = query->when == HISTORY_AT_TIME ? timeline_index_at(p->archive, query->time_ns)
                                                  : query->index;
    if (!p->archive->db)
        return -EIO;
    if (p->index > through)
        return -ERANGE;
    if (p->is_lacking) {
        p->top->state.knowledge = PATH_UNKNOWN;
        return p->error;
    }
    follow_renames(p);
    if (p->has_renames)
        p->source->catch_up(p->source->ctx);
    if (!p->archive->db)
        return -EIO;
    if (was_renamed_since(p, through))
        return -EBUSY;
    add_steps(p);
    undo_steps(p);
    traces_mark(p->archive, p->index, &p->tree);
    for (const struct path_node *above = p->top; above; above = above->parent)
        p->top->state.forgotten = p->top->state.forgotten || above->state.forgotten;
    settle_gap(p);
    return p->error;
}

/* ---- Content ---- */

static bool store_has_content(struct store *store, uint64_t ino, uint64_t revision,
                              struct store_attr *attr)
{
    return store_getattr(store, ino, attr) == 0 && store_revision(attr) == revision &&
           attr->size_bytes <= STORE_VALUE_BYTES && (S_ISREG(attr->mode) || S_ISLNK(attr->mode));
}

static bool read_from_store(struct store *store, uint64_t ino, uint64_t revision, struct array *out)
{
    struct store_attr attr;
    struct buf *target;
    if (!store_has_content(store, ino, revision, &attr))
        return false;
    if (S_ISLNK(attr.mode)) {
        if (store_readlink(store, ino, &target) != 0)
            return false;
        array_append(out, target->data, strnlen((const char *)target->data, target->bytes));
        buf_unref(target);
        return true;
    }
    size_t got, bytes = attr.size_bytes;
    if (store_read(store, ino, 0, bytes, array_extend(out, bytes), &got, &attr) == 0 &&
        got == bytes && store_revision(&attr) == revision)
        return true;
    out->bytes = 0;
    return false;
}

static bool holds(const struct record_version *version, uint64_t ino, uint64_t revision)
{
    return version->ino == ino && version->revision == revision && record_has_data(version);
}

static bool read_from_item(struct archive *a, uint64_t id, uint64_t ino, uint64_t revision,
                           struct array *out)
{
    struct array records = {0};
    struct record r;
    bool found = false;
    archive_get(a, id, &records);
    for (struct bytes_reader in = bytes_reader(records.data, records.bytes);
         !found && record_next(&in, &r);) {
        bool is_before = holds(&r.head.before, ino, revision);
        found = is_before || holds(&r.head.after, ino, revision);
        if (found)
            array_append(out, is_before ? r.before.data : r.after.data,
                         is_before ? r.head.before.data_bytes : r.head.after.data_bytes);
    }
    array_free(&records);
    return found;
}

static bool read_value(struct archive *a, uint64_t ino, uint64_t revision, struct array *out)
{
    uint64_t id = archive_find_value(a, ino, revision);
    return value_files_get(a, id, out) || read_from_item(a, id, ino, revision, out);
}

/* Only appends lie between two revisions of a file. */
struct growth {
    uint64_t from;
    uint64_t to;
    uint64_t from_bytes;
};

static int compare_growths(const void *a, const void *b)
{
    uint64_t x = ((const struct growth *)a)->from, y = ((const struct growth *)b)->from;
    return (x > y) - (x < y);
}

/* The longest one from `revision` that the records at and below `path` prove. It may be empty. */
static struct growth find_growth(struct archive *a, const char *path, uint64_t ino,
                                 uint64_t revision)
{
    struct growth all = {.from = revision, .to = revision};
    struct array records = {0}, found = {0};
    struct record r;
    struct scan scan = {.archive = a, .path = path, .from_index = revision / STORE_ORDINALS};
    while (scan_next(&scan) && archive_get(a, scan.id, &records))
        record_for_each (&r, &records) {
            const struct record_version *v = &r.head.before;
            const struct growth one = {v->revision, r.head.after.revision, v->size_bytes};
            if (r.head.kind == RECORD_APPEND && v->ino == ino && v->revision >= revision)
                array_append(&found, &one, sizeof(one));
        }
    scan_end(&scan);
    struct growth *each = (void *)found.data;
    size_t count = found.bytes / sizeof(*each);
    if (count)
        qsort(each, count, sizeof(*each), compare_growths);
    for (size_t i = 0; i < count && each[i].from <= all.to; i++) {
        all.from_bytes = each[0].from_bytes;
        all.to = each[i].to > all.to ? each[i].to : all.to;
    }
    array_free(&records);
    array_free(&found);
    return all;
}

/* Reads as much of a file's start as a version may have. Returns its revision, or 0. */
static uint64_t read_start(struct store *store, uint64_t ino, struct array *out)
{
    struct store_attr attr;
    size_t got = 0;
    if (store_getattr(store, ino, &attr) != 0 || !S_ISREG(attr.mode))
        return 0;
    size_t bytes = attr.size_bytes < STORE_VALUE_BYTES ? attr.size_bytes : STORE_VALUE_BYTES;
    int status = store_read(store, ino, 0, bytes, array_extend(out, bytes), &got, &attr);
    out->bytes = status == 0 ? got : 0;
    return status == 0 ? store_revision(&attr) : 0;
}

/* `out` has the start of the revision `stored`. True: it now has the revision `growth.from`. */
static bool cut_later_revision(struct archive *a, uint64_t ino, struct growth growth,
                               uint64_t stored, struct array *out)
{
    if (growth.to == growth.from)
        return false;
    if (stored < growth.from || stored > growth.to) {
        struct array value = {0};
        uint64_t kept = archive_run(
            a,
            archive_query(
                a,
                "SELECT revision FROM item WHERE kind & 1 AND ino=? AND revision>? AND revision<=?",
                "nnn", ino, growth.from, growth.to));
        if (!kept || !read_value(a, ino, kept, &value)) {
            array_free(&value);
            return false;
        }
        array_free(out);
        *out = value;
    }
    if (out->bytes < growth.from_bytes)
        return false;
    out->bytes = growth.from_bytes;
    return true;
}

/* The appends are usually all at the path of `run`. Only a rename makes it search the rest. */
static bool read_before_appends(const struct past_source *source, uint64_t run, uint64_t ino,
                                uint64_t revision, struct array *out)
{
    struct archive *a = source->archive;
    struct array records = {0};
    struct record r;
    uint64_t stored = read_start(source->store, ino, out);
    source->catch_up(source->ctx);
    bool found = false;
    if (a->db && archive_get(a, run, &records)) {
        struct bytes_reader in = bytes_reader(records.data, records.bytes);
        found = record_next(&in, &r) &&
                cut_later_revision(a, ino, find_growth(a, r.path, ino, revision), stored, out);
    }
    array_free(&records);
    return found ||
           (a->db && cut_later_revision(a, ino, find_growth(a, "", ino, revision), stored, out));
}

/* Content moves from the store to the archive, so it is looked for in that order. */
static int read_content(const struct past_source *source, uint64_t run, uint64_t ino,
                        uint64_t revision, struct array *out)
{
    struct archive *a = source->archive;
    if ((run && read_from_item(a, run, ino, revision, out)) ||
        read_from_store(source->store, ino, revision, out))
        return 0;
    source->catch_up(source->ctx);
    bool found = a->db && read_value(a, ino, revision, out);
    return found || (run && read_before_appends(source, run, ino, revision, out)) ? 0 : -ENODATA;
}

static int read_version(struct past *p, struct array *out)
{
    const struct path_state *state = &p->top->state;
    const struct record_version *version = &state->version;
    if (!is_certain(p, state))
        return -ENODATA;
    if (version->mode == 0 || S_ISDIR(version->mode))
        return version->mode ? -EISDIR : -ENOENT;
    if (version->size_bytes == 0)
        return 0;
    return read_content(p->source, state->run, version->ino, version->revision, out);
}

/* ---- The list of changes ---- */

static void print_content(struct past *p, const struct path_state *state, const char *path,
                          struct array *text)
{
    const struct record_version *v = &state->version;
    struct store_attr attr;
    if (v->size_bytes == 0)
        text_append(text, "- ");
    else if (state->run || archive_find_value(p->archive, v->ino, v->revision) ||
             store_has_content(p->source->store, v->ino, v->revision, &attr))
        text_append(text, "@value.%" PRIu64 ".%" PRIu64 ".%" PRIu64 " ", state->run, v->ino,
                    v->revision);
    else if (look_up(p, path, &attr) && attr.ino == v->ino && store_revision(&attr) == v->revision)
        text_append(text, "unchanged ");
    else
        text_append(text, "missing ");
}

/* It is only a shortcut to the file @value, so it does not wait for the archive to catch up. */
static void print_data(struct past *p, const struct path_state *state, struct array *text)
{
    constexpr uint64_t most_file_bytes = 16 << 10;
    constexpr size_t most_text_bytes = 16 << 20;
    const struct record_version *v = &state->version;
    if (v->size_bytes == 0 || v->size_bytes > most_file_bytes || text->bytes > most_text_bytes)
        return;
    struct array data = {};
    if (((state->run && read_from_item(p->archive, state->run, v->ino, v->revision, &data)) ||
         read_from_store(p->source->store, v->ino, v->revision, &data) ||
         read_value(p->archive, v->ino, v->revision, &data)) &&
        data.bytes == v->size_bytes) {
        text_append(text, "data ");
        escape_append(text, data.data, data.bytes);
        text_append(text, "\n");
    }
    array_free(&data);
}

static void print_state(struct past *p, const struct path_state *state, const char *path,
                        struct array *text)
{
    const struct record_version *v = &state->version;
    bool is_known = is_certain(p, state) && !v->lacks_xattrs;
    if (!is_known || v->mode == 0) {
        text_append(text, is_known ? "absent " : "unknown ");
    } else {
        text_append(text, "entry %" PRIo32 " %" PRIu32 " %" PRIu32 " %" PRIu64 " ", v->mode, v->uid,
                    v->gid, v->size_bytes);
        print_content(p, state, path, text);
    }
    timeline_add_path(text, path, false);
    text_append(text, "\n");

    const char *name;
    const void *value;
    size_t bytes;
    struct bytes_reader in = bytes_reader(p->tree.xattrs.data + state->xattrs, v->xattr_bytes);
    while (is_known && record_next_xattr(&in, &name, &value, &bytes)) {
        text_append(text, "xattr ");
        escape_append(text, name, strlen(name));
        text_append(text, " ");
        escape_append(text, value, bytes);
        text_append(text, "\n");
    }
    if (is_known && p->query->with_data)
        print_data(p, state, text);
}

static int print_changes(struct past *p, struct array *text)
{
    struct array path = {0};
    text_append(text, "index %" PRIu64 "\nthrough %" PRIu64 "\n", p->index, p->archive->through);
    if (p->gap.first)
        text_append(text, "gap %" PRIu64 " %" PRIu64 "\n", p->gap.first, p->gap.last);
    else if (p->is_lacking)
        text_append(text, "none\n");
    for (struct path_node *node = p->top; node;) {
        const struct path_state *state = &node->state;
        bool is_changed = state->knowledge != PATH_UNTOUCHED || state->forgotten;
        if (is_changed)
            print_state(p, state, path_tree_path(node, &path), text);
        /* What was no directory had nothing below it. */
        bool is_leaf = state->forgotten || (is_certain(p, state) && !S_ISDIR(state->version.mode));
        node = path_tree_next(p->top, node, !is_leaf);
    }
    array_free(&path);
    return p->error;
}

int past_read(const struct past_source *source, const struct history_query *query,
              struct array *text)
{
    if (store_is_suspect(source->store))
        return -ENODATA;
    if (query->kind == HISTORY_VALUE)
        return read_content(source, query->run, query->ino, query->revision, text);
    struct past p = {.source = source, .query = query, .archive = source->archive};
    path_tree_init(&p.tree);
    int status = reconstruct(&p);
    if (status == 0 && consul_is_session_path(query->path))
        p.top->state.knowledge = PATH_UNKNOWN; /* it has no records, and would seem unchanged */
    if (status == 0)
        status = query->kind == HISTORY_VERSION ? read_version(&p, text) : print_changes(&p, text);
    path_tree_free(&p.tree);
    array_free(&p.steps);
    return status;
}
