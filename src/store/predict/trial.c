/* SPDX-License-Identifier: MIT */
#include "store/predict/trial.h"

#include <assert.h>
#include <stddef.h>

#include "store/apply/apply.h"
#include "store/store_state.h"
#include "store/tables/content.h"
#include "store/tables/draft.h"

enum { MOST_PARENTS = 64 }; /* each may take a query, and the loop serves no request meanwhile */

static struct trial *trial_of(struct txn *t)
{
    return (struct trial *)((char *)t - offsetof(struct trial, txn));
}

/* ---- Inodes ---- */

/* A file is often closed after its removal, and the end of a rewrite succeeds in any case. */
static bool is_predictable(const struct trial *trial, const struct store_attr *attr,
                           bool is_pending)
{
    return attr->volume == trial->txn.volume.id && !attr->has_xattrs &&
           (attr->nlink > 0 || (is_pending && trial->op == COMMAND_END_REWRITE));
}

static void load_inode(struct trial *trial, uint64_t ino, struct trial_inode *inode)
{
    const struct pending_inode *pending = pending_find_inode(&trial->store->pending, ino);
    *inode = (struct trial_inode){.ino = ino};
    if (pending)
        inode->state = pending->state;
    const int status = pending ? 0 : store_getattr(trial->store, ino, &inode->state.attr);
    if (status == 0 && is_predictable(trial, &inode->state.attr, pending != NULL)) {
        inode->before = inode->state.attr;
        return;
    }
    inode->state = (struct pending_state){.has_chunks = true};
    if (status != -ESTALE)
        draft_give_up(&trial->txn);
}

static struct trial_inode *inode_of(struct txn *t, uint64_t ino)
{
    struct trial *trial = trial_of(t);
    for (uint32_t i = 0; i < trial->inode_count; i++)
        if (trial->inodes[i].ino == ino)
            return &trial->inodes[i];
    assert(trial->inode_count < TRIAL_INODES);
    struct trial_inode *inode = &trial->inodes[trial->inode_count++];
    load_inode(trial, ino, inode);
    return inode;
}

static bool get_inode(struct txn *t, uint64_t ino, struct inode *inode)
{
    const struct pending_state *state = &inode_of(t, ino)->state;
    inode->attr = state->attr;
    inode->dotdot = state->dotdot;
    inode->writer = 0;
    inode->head_bytes = 0;
    content_count_holes(inode);
    return state->attr.ino != 0;
}

static void put_inode(struct txn *t, const struct inode *inode)
{
    struct trial_inode *own = inode_of(t, inode->attr.ino);
    own->state.attr = inode->attr;
    own->state.dotdot = inode->dotdot;
    own->is_changed = true;
}

/* A descriptor that is still open sees it as the orphan that it will be. */
static void remove_inode(struct txn *t, const struct inode *inode)
{
    struct trial_inode *own = inode_of(t, inode->attr.ino);
    own->state.attr.nlink = 0;
    own->state.attr.ctime_ns = t->stamp;
    own->is_changed = true;
}

static uint64_t *get_claim(struct txn *t, uint64_t ino)
{
    return &inode_of(t, ino)->state.claim;
}

/* ---- Names ---- */

static uint64_t find_name(struct txn *t, uint64_t dir, struct name name)
{
    struct store_attr attr;
    assert(trial_of(t)->name_count == 0); /* rules check everything first */
    const int status = store_lookup(trial_of(t)->store, dir, name.text, name.bytes, &attr);
    if (status != 0 && status != -ENOENT)
        draft_give_up(t);
    return status == 0 ? attr.ino : 0;
}

static void bind_name(struct txn *t, uint64_t dir, struct name name, uint64_t ino)
{
    struct trial *trial = trial_of(t);
    assert(trial->name_count < TRIAL_NAMES);
    trial->names[trial->name_count++] = (struct trial_name){dir, name, ino};
}

struct emptiness {
    const struct pending *pending;
    uint64_t dir;
    bool is_empty;
};

static bool is_removed(void *ctx, const char *name, size_t name_bytes, uint64_t cookie,
                       const struct store_attr *attr)
{
    struct emptiness *e = ctx;
    (void)cookie, (void)attr;
    e->is_empty = pending_find_name(e->pending, e->dir, (struct name){name, (uint8_t)name_bytes});
    return e->is_empty;
}

/* The listing ends at the first name that stays, so it reads one row for each pending removal. */
static bool is_empty(struct txn *t, uint64_t dir)
{
    struct store *s = trial_of(t)->store;
    const struct pending_inode *pending = pending_find_inode(&s->pending, dir);
    struct emptiness e = {&s->pending, dir, true};
    if (pending && (pending->name_count > 0 || pending_is_new(pending)))
        return pending->name_count == 0;
    if (query_list_applied(s, dir, is_removed, &e) != 0)
        draft_give_up(t);
    return e.is_empty;
}

/* The walk ends at the volume's root: other nodes may move what is above, but not into it. */
static bool get_parent(struct txn *t, uint64_t dir, uint64_t *parent)
{
    struct trial *trial = trial_of(t);
    if (dir == t->volume.root)
        return false;
    if (++trial->parents_read <= MOST_PARENTS && store_parent(trial->store, dir, parent) == 0)
        return true;
    draft_give_up(t);
    return false;
}

/* ---- Chunks ---- */

static uint32_t chunks_up_to(uint64_t offset)
{
    return (uint32_t)((offset + STORE_CHUNK_BYTES - 1) / STORE_CHUNK_BYTES);
}

static bool read_runs(struct store *s, uint64_t ino, struct chunk_runs *runs)
{
    for (uint64_t data, hole = 0;;) {
        const int status = store_seek(s, ino, hole, false, &data);
        if (status)
            return status == -ENXIO;
        if (store_seek(s, ino, data, true, &hole) != 0 ||
            !chunk_runs_add(runs, (struct chunk_run){chunks_up_to(data), chunks_up_to(hole)}))
            return false;
    }
}

static struct pending_state *state_with_chunks(struct txn *t, uint64_t ino)
{
    struct pending_state *state = &inode_of(t, ino)->state;
    struct inode stored;
    if (state->has_chunks)
        return state;
    state->has_chunks = true;
    get_inode(t, ino, &stored);
    if (stored.holes == 0)
        state->assumed = chunks_up_to(stored.attr.size_bytes);
    else if (!read_runs(trial_of(t)->store, ino, &state->chunks))
        draft_give_up(t);
    if (state->assumed)
        chunk_runs_add(&state->chunks, (struct chunk_run){0, state->assumed});
    return state;
}

static bool is_stored(struct store *s, uint64_t ino, uint64_t chunk)
{
    const uint64_t offset = chunk * STORE_CHUNK_BYTES;
    uint64_t data;
    return store_seek(s, ino, offset, false, &data) == 0 && data == offset;
}

static bool fill_chunk(struct txn *t, const struct inode *inode, uint64_t chunk)
{
    struct pending_state *state = state_with_chunks(t, inode->attr.ino);
    const uint32_t n = (uint32_t)chunk;
    /* A file from feature level 0 may have uncounted holes. Filling one lowers a count above 0. */
    if (n < state->assumed && inode->holes > 0 &&
        !is_stored(trial_of(t)->store, inode->attr.ino, chunk))
        draft_give_up(t);
    if (chunk_runs_has(&state->chunks, n))
        return false;
    if (!chunk_runs_add(&state->chunks, (struct chunk_run){n, n + 1}))
        draft_give_up(t);
    return true;
}

static uint64_t cut_chunks(struct txn *t, const struct inode *inode, uint64_t first)
{
    struct pending_state *state = state_with_chunks(t, inode->attr.ino);
    if (state->assumed > first)
        state->assumed = (uint32_t)first;
    return chunk_runs_cut(&state->chunks, (uint32_t)first);
}

/* ---- Running ---- */

static struct draft draft = {.get = get_inode,
                             .put = put_inode,
                             .remove = remove_inode,
                             .find = find_name,
                             .bind = bind_name,
                             .is_empty = is_empty,
                             .get_parent = get_parent,
                             .fill = fill_chunk,
                             .cut = cut_chunks,
                             .claim = get_claim};

bool trial_run(struct trial *trial, const struct command *c, const struct store_volume *row,
               struct store_result *result)
{
    trial->no_database.error = 0;
    trial->txn = (struct txn){.sql = &trial->no_database,
                              .draft = &draft,
                              .index = store_applied_index(trial->store) + 1,
                              .session = c->session,
                              .stamp = (int64_t)c->time_ns,
                              .level = store_level(trial->store),
                              .volume = *row};
    trial->op = c->op;
    trial->parents_read = trial->inode_count = trial->name_count = 0;
    return apply_op(&trial->txn, c, result) == 0 && trial->no_database.error == 0;
}
