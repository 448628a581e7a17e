/* SPDX-License-Identifier: MIT */
#include "fuse/cache/own_descriptor.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/thread.h"
#include "fuse/cache/layer.h"
#include "fuse/cache/permission_recheck.h"
#include "fuse/caller/inquiry.h"
#include "fuse/request/request.h"

#define NAME_PREFIX "inode."

enum { ASK_TRIES = 32 };

struct opening {
    struct inquiry inquiry;
    struct list_link link; /* in the mount's list, until it is answered */
    _Atomic(pid_t) thread; /* while it opens the file by its special name, or asks */
    uint64_t nodeid;
    uint64_t ino;
    dev_t device;
    bool is_directory;
    char mountpoint[PATH_MAX];
    char path[PATH_MAX]; /* of a directory, below that; empty if it is unknown */
    int fd;

    /* own_descriptor_open() */
    own_descriptor_fn *done;
    void *ctx;

    /* own_descriptor_renew_group() */
    struct request *request;
    request_fn *then;
    bool was_reached;
    bool has_gid;
    uint32_t gid;
};

/* The process's, since an abandoned thread may outlive the mount. */
static atomic_uint openings;

/* ---- The thread ---- */

static bool look(int fd, int sync, struct statx *st)
{
    const bool has_answer = statx(fd, "", AT_EMPTY_PATH | sync, STATX_GID | STATX_CTIME, st) == 0;
    inquiry_note_progress();
    return has_answer;
}

/*
 * The cached name would keep a removed file's space in use (file/kept.h). So it is looked up again,
 * in vain, which makes the kernel drop it.
 */
static int open_file(struct opening *o)
{
    char path[PATH_MAX + 32];
    snprintf(path, sizeof(path), "%s/.raft/" NAME_PREFIX "%d", o->mountpoint, gettid());
    o->thread = gettid();
    const int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    o->thread = 0;
    const int again = fd < 0 ? -1 : open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (again >= 0)
        close(again);
    return fd;
}

/* No user may lead this thread into another filesystem, which could keep it for ever. */
static int open_directory(const struct opening *o)
{
    const struct open_how how = {.flags = O_PATH | O_CLOEXEC,
                                 .resolve = RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV};
    const int root = open(o->mountpoint, O_PATH | O_CLOEXEC);
    if (root < 0)
        return -1;
    const int fd = (int)syscall(SYS_openat2, root, o->path, &how, sizeof(how));
    close(root);
    return fd;
}

/* Something else may have been mounted on top, or have taken a directory's name. */
static void open_inode(struct inquiry *inquiry)
{
    struct opening *o = (struct opening *)inquiry;
    struct statx st;
    const int fd = o->is_directory ? open_directory(o) : open_file(o);
    if (fd < 0)
        return;
    if (look(fd, AT_STATX_DONT_SYNC, &st) && st.stx_ino == o->ino &&
        makedev(st.stx_dev_major, st.stx_dev_minor) == o->device)
        o->fd = fd;
    else
        close(fd);
}

/* Each change has another ctime. An answer that the kernel takes voids all older ones. */
static void renew_group(struct inquiry *inquiry)
{
    struct opening *o = (struct opening *)inquiry;
    struct statx answer, kept;
    open_inode(inquiry);
    o->thread = gettid();
    for (int tries = 0; o->fd >= 0 && !o->has_gid && tries < ASK_TRIES; tries++) {
        if (!look(o->fd, AT_STATX_FORCE_SYNC, &answer) || !look(o->fd, AT_STATX_DONT_SYNC, &kept))
            break;
        o->gid = kept.stx_gid;
        o->has_gid = kept.stx_ctime.tv_sec == answer.stx_ctime.tv_sec &&
                     kept.stx_ctime.tv_nsec == answer.stx_ctime.tv_nsec;
    }
    o->thread = 0;
    o->was_reached = o->fd >= 0;
    if (o->fd >= 0)
        close(o->fd);
    o->fd = -1;
}

static void destroy(struct inquiry *inquiry)
{
    const struct opening *o = (struct opening *)inquiry;
    if (o->fd >= 0)
        close(o->fd);
    openings--;
}

/* ---- Paths ---- */

/* It is built from its end. */
struct ascent {
    uint64_t parent; /* 0: there is no name, or no room for it */
    size_t start;
    char text[PATH_MAX];
};

static void prepend(void *ctx, struct kernel_name name, struct kernel_name_state *)
{
    struct ascent *a = ctx;
    const size_t bytes = strlen(name.text);
    if (a->parent || bytes >= a->start)
        return;
    a->parent = name.dir;
    a->start -= bytes + 1;
    a->text[a->start] = '/';
    memcpy(a->text + a->start + 1, name.text, bytes);
}

/* By the names that the kernel has, whose walk needs no directory's lock. */
static void find_directory(struct mount *m, uint64_t nodeid, char path[PATH_MAX])
{
    struct notifier *n = &m->cache->notifier;
    struct ascent a = {.start = PATH_MAX - 1};
    pthread_mutex_lock(&n->lock);
    for (; nodeid && nodeid != STORE_ROOT_INO; nodeid = a.parent) {
        a.parent = 0;
        kernel_cache_each_name(&n->cache, nodeid, prepend, &a);
    }
    pthread_mutex_unlock(&n->lock);
    if (!nodeid || snprintf(path, PATH_MAX, ".%s", a.text + a.start) >= PATH_MAX)
        path[0] = '\0';
}

/* ---- The loop ---- */

static struct opening *new_opening(const struct request *r, uint64_t ino, bool is_directory)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    struct opening *o = memory_alloc(sizeof(*o));
    *o = (struct opening){.inquiry = {.destroy = destroy, .is_stretched = true},
                          .nodeid = r->nodeid,
                          .ino = ino,
                          .device = m->device,
                          .is_directory = is_directory,
                          .fd = -1};
    snprintf(o->mountpoint, sizeof(o->mountpoint), "%s", m->mountpoint);
    if (is_directory)
        find_directory(m, r->nodeid, o->path);
    list_push_back(&m->cache->openings, &o->link);
    openings++;
    return o;
}

static void on_opened(struct inquiry *inquiry, bool known)
{
    struct opening *o = (struct opening *)inquiry;
    const int fd = known ? o->fd : -1;
    if (known)
        o->fd = -1;
    list_remove(&o->link);
    o->done(o->ctx, fd);
}

void own_descriptor_open(const struct request *r, own_descriptor_fn *done, void *ctx)
{
    struct opening *o = new_opening(r, r->result.attr.ino, false);
    o->inquiry.ask = open_inode;
    o->inquiry.answered = on_opened;
    o->done = done;
    o->ctx = ctx;
    inquiry_start(&o->inquiry, r->mount->inbox, r->raw->uid);
}

static void on_renewed(struct inquiry *inquiry, bool known)
{
    struct opening *o = (struct opening *)inquiry;
    list_remove(&o->link);
    if (known && o->has_gid)
        recheck_note_kept_group(o->request->mount, o->nodeid, o->gid);
    else if (known && !o->was_reached)
        recheck_note_unreachable(o->request->mount, o->nodeid);
    o->then(o->request);
}

/* An alias (file/inode.h) has no record, and so no doubt. */
void own_descriptor_renew_group(struct request *r, request_fn *then)
{
    struct notifier *n = &r->mount->cache->notifier;
    pthread_mutex_lock(&n->lock);
    const bool is_directory =
        r->nodeid == STORE_ROOT_INO || (kernel_cache_has(&n->cache, r->nodeid) &&
                                        S_ISDIR(kernel_cache_type(&n->cache, r->nodeid)));
    pthread_mutex_unlock(&n->lock);
    struct opening *o = new_opening(r, r->nodeid, is_directory);
    o->inquiry.ask = renew_group;
    o->inquiry.answered = on_renewed;
    o->request = r;
    o->then = then;
    inquiry_start(&o->inquiry, r->mount->inbox, r->raw->uid);
}

static uint64_t nodeid_of_thread(const struct mount *m, pid_t thread)
{
    debug_assert_thread("loop");
    if (!thread)
        return 0;
    list_for_each_entry (const struct opening, o, &m->cache->openings, link)
        if (o->thread == thread)
            return o->nodeid;
    return 0;
}

uint64_t own_descriptor_wanted(const struct mount *m, pid_t thread, const char *name)
{
    return strncmp(name, NAME_PREFIX, strlen(NAME_PREFIX)) == 0 ? nodeid_of_thread(m, thread) : 0;
}

bool own_descriptor_has_sent(const struct request *r)
{
    return r->opcode == FUSE_GETATTR && nodeid_of_thread(r->mount, r->caller) == r->nodeid;
}

bool own_descriptor_needs_requests(void)
{
    return openings > 0;
}
