/* SPDX-License-Identifier: MIT */
#include "fuse/epoch.h"

#include <assert.h>
#include <errno.h>
#include <linux/fuse.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/report.h"
#include "fuse/file/handle.h"
#include "fuse/inotify/answers.h"
#include "fuse/mount_state.h"
#include "fuse/nodeid.h"
#include "fuse/special/special.h"

struct carried {
    struct map_link by_nodeid;
    struct map_link by_id;
};

static void carry(struct epoch *e, uint64_t nodeid, uint64_t id)
{
    struct carried *c = memory_alloc(sizeof(*c));
    map_insert(&e->carried, nodeid, &c->by_nodeid);
    map_insert(&e->carried_ids, id, &c->by_id);
}

static void drop(struct epoch *e, struct map_link *by_nodeid)
{
    struct carried *c = map_entry(by_nodeid, struct carried, by_nodeid);
    map_remove(&e->carried, &c->by_nodeid);
    map_remove(&e->carried_ids, &c->by_id);
    memory_free(c);
}

void epoch_init(struct epoch *e)
{
    pthread_mutex_init(&e->lock, NULL);
    map_init(&e->carried);
    map_init(&e->carried_ids);
}

void epoch_free(struct epoch *e)
{
    map_for_each (link, &e->carried)
        drop(e, link);
    map_close(&e->carried);
    map_close(&e->carried_ids);
    handover_free(&e->held);
    pthread_mutex_destroy(&e->lock);
}

/* The same in every epoch, as a nodeid and as a kernel ID. */
static bool is_fixed(uint64_t id)
{
    return nodeid_is_own(id) || nodeid_ino(id) <= ANSWERS_SCRATCH_INO;
}

/* ---- From the kernel ---- */

/* False: the ID was stale, and is 0 now. */
static bool translate(const struct epoch *e, uint64_t *id)
{
    if (is_fixed(*id))
        return true;
    if (nodeid_ino(*id) > e->base) {
        *id -= e->base;
        return true;
    }
    const struct carried *c = map_entry(map_find(&e->carried_ids, *id), struct carried, by_id);
    *id = c ? c->by_nodeid.key : 0;
    return c != NULL;
}

static bool translate_body(const struct epoch *e, struct fuse_in_header *in)
{
    void *body = in + 1;
    switch (in->opcode) {
    case FUSE_RENAME:
        return translate(e, &((struct fuse_rename_in *)body)->newdir);
    case FUSE_RENAME2:
        return translate(e, &((struct fuse_rename2_in *)body)->newdir);
    case FUSE_LINK:
        return translate(e, &((struct fuse_link_in *)body)->oldnodeid);
    case FUSE_COPY_FILE_RANGE:
        return translate(e, &((struct fuse_copy_file_range_in *)body)->nodeid_out);
    case FUSE_BATCH_FORGET: {
        struct fuse_batch_forget_in *batch = body;
        struct fuse_forget_one *forgets = (void *)(batch + 1);
        for (uint32_t i = 0; i < batch->count; i++)
            translate(e, &forgets[i].nodeid);
        return true;
    }
    default:
        return true;
    }
}

bool epoch_concerns(const struct fuse_in_header *in)
{
    if (nodeid_is_own(in->nodeid))
        return special_is_txn(in->nodeid);
    switch (in->opcode) {
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
        return false;
    case FUSE_GETATTR:
    case FUSE_GETXATTR:
    case FUSE_STATFS:
        return in->nodeid != STORE_ROOT_INO;
    case FUSE_LOOKUP:
        return !nodeid_is_reserved(in->nodeid, (const char *)(in + 1));
    default:
        return true; /* INTERRUPT too, which must not overtake its request */
    }
}

void epoch_hold(struct epoch *e, const struct fuse_in_header *in)
{
    const struct handover_request record = {0};
    handover_add(&e->held, HANDOVER_REQUEST, record);
    handover_add_data(&e->held, in, in->len);
}

void epoch_answer(struct mount *m, const struct fuse_in_header *in, int status)
{
    const struct fuse_out_header out = {.len = sizeof(out), .error = status, .unique = in->unique};
    if (write(fuse_session_fd(m->session), &out, sizeof(out)) < 0 && errno != ENOENT)
        report_debug("the kernel has refused a FUSE message: %s", strerror(errno));
}

/* The handlers of these need no nodeid, and free what is left of a stale file. */
static bool cleans_up(const struct mount *m, const struct fuse_in_header *in)
{
    if (in->opcode == FUSE_RELEASE)
        return handle_find(m, ((const struct fuse_release_in *)(in + 1))->fh) != NULL;
    return in->opcode == FUSE_FORGET || in->opcode == FUSE_RELEASEDIR;
}

bool epoch_admit(struct mount *m, struct fuse_in_header *in)
{
    struct epoch *e = &m->epoch;
    if (e->state >= EPOCH_DRAINING && epoch_concerns(in)) {
        epoch_hold(e, in);
        return false;
    }
    if ((translate(e, &in->nodeid) && translate_body(e, in)) || cleans_up(m, in))
        return true;
    epoch_answer(m, in, in->opcode == FUSE_FLUSH || in->opcode == FUSE_RELEASE ? 0 : -ESTALE);
    return false;
}

/* ---- To the kernel ---- */

static uint64_t kernel_id(struct epoch *e, uint64_t nodeid)
{
    const struct carried *c = map_entry(map_find(&e->carried, nodeid), struct carried, by_nodeid);
    if (c)
        return c->by_id.key;
    uint64_t number = nodeid_ino(nodeid) + e->base;
    if (number >= NODEID_LOCAL)
        report_fatal("this mount has used up its node IDs; start the client again");
    if (number > e->highest)
        e->highest = number;
    return nodeid_tree(nodeid) | number;
}

uint64_t epoch_kernel_id(struct mount *m, uint64_t nodeid)
{
    if (is_fixed(nodeid))
        return nodeid;
    pthread_mutex_lock(&m->epoch.lock);
    uint64_t id = kernel_id(&m->epoch, nodeid);
    pthread_mutex_unlock(&m->epoch.lock);
    return id;
}

bool epoch_reply_entry(fuse_req_t req, struct fuse_entry_param entry,
                       const struct fuse_file_info *fi)
{
    entry.ino = epoch_kernel_id(fuse_req_userdata(req), entry.ino);
    return (fi ? fuse_reply_create(req, &entry, fi) : fuse_reply_entry(req, &entry)) == 0;
}

/* ---- Changing ---- */

void epoch_advance(struct mount *m, const struct map *carried)
{
    struct epoch *e = &m->epoch;
    assert(e->state == EPOCH_DRAINED);
    pthread_mutex_lock(&e->lock);
    map_for_each (link, &e->carried)
        if (!map_find(carried, link->key))
            drop(e, link);
    map_for_each (link, carried)
        if (!is_fixed(link->key) && !map_find(&e->carried, link->key))
            carry(e, link->key, kernel_id(e, link->key));
    e->base = e->highest;
    pthread_mutex_unlock(&e->lock);

    struct handover held = e->held;
    struct handover_request record;
    e->held = (struct handover){0};
    e->state = EPOCH_SERVING;
    handover_for_each (cursor, &held, HANDOVER_REQUEST, record)
        if (m->channel.open && epoch_admit(m, (void *)cursor.data))
            channel_serve(m, cursor.data, cursor.data_bytes);
    handover_free(&held);
}

/* ---- A restart in place ---- */

void epoch_save(const struct epoch *e, struct handover *h)
{
    assert(e->state < EPOCH_DRAINING);
    map_for_each (link, &e->carried) {
        const struct handover_carried record = {
            .nodeid = link->key, .id = map_entry(link, struct carried, by_nodeid)->by_id.key};
        handover_add(h, HANDOVER_CARRIED, record);
    }
}

void epoch_restore(struct epoch *e, const struct handover *h)
{
    struct handover_carried record;
    handover_for_each (cursor, h, HANDOVER_CARRIED, record)
        carry(e, record.nodeid, record.id);
    struct handover_kernel_inode known; /* 0.3.0 has not noted the highest ID */
    handover_for_each (cursor, h, HANDOVER_KERNEL_INODE, known)
        if (!is_fixed(known.nodeid))
            kernel_id(e, known.nodeid);
}
