/* SPDX-License-Identifier: MIT */
#include "fuse/caller/open_callers_file.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/proc.h"
#include "fuse/caller/system_call.h"

struct reopening {
    struct inquiry inquiry;
    pid_t thread;
    struct file_id file;
    bool is_open;
    callers_file_fn *done;
    void *ctx;
    int fd;
};

static bool is_wanted(const void *ctx, struct file_id file)
{
    const struct file_id *wanted = ctx;
    return file.ino == wanted->ino && file.device == wanted->device;
}

/* Another thread may have given the number to another file since it was found. */
static int open_if_wanted(const struct reopening *q, int number)
{
    char name[PROC_PATH_BYTES];
    struct statx st;
    snprintf(name, sizeof(name), "fd/%d", number);
    int fd = proc_open(q->thread, name, O_PATH);
    if (fd < 0)
        return -1;
    if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) == 0 &&
        is_wanted(&q->file, (struct file_id){.device = makedev(st.stx_dev_major, st.stx_dev_minor),
                                             .ino = st.stx_ino}))
        return fd;
    close(fd);
    return -1;
}

/* False: the thread has descriptors that were not searched. */
static bool search(struct reopening *q, enum descriptors_range range)
{
    struct descriptors found =
        descriptors_find(q->thread, range, (struct file_filter){is_wanted, &q->file});
    for (int i = 0; i < found.count && q->fd < 0; i++)
        q->fd = open_if_wanted(q, found.items[i].number);
    descriptors_free(&found);
    return found.extent != DESCRIPTORS_PARTIAL;
}

static void ask(struct inquiry *inquiry)
{
    struct reopening *q = (struct reopening *)inquiry;
    if (search(q, DESCRIPTORS_ENDS) || q->fd >= 0)
        return;
    const struct system_call call = system_call_read(q->thread);
    q->fd = open_if_wanted(q, call.descriptor); /* of fstat, lseek, flock or fcntl */
    if (q->fd < 0 && (q->is_open || call.kind == SYSTEM_CALL_UNKNOWN))
        search(q, DESCRIPTORS_ALL);
}

static void answered(struct inquiry *inquiry, bool known)
{
    struct reopening *q = (struct reopening *)inquiry;
    const int fd = known ? q->fd : -1;
    if (known)
        q->fd = -1;
    q->done(q->ctx, fd);
}

static void destroy(struct inquiry *inquiry)
{
    const struct reopening *q = (struct reopening *)inquiry;
    if (q->fd >= 0)
        close(q->fd);
}

void open_callers_file(struct inbox *inbox, uid_t user, pid_t thread, struct file_id file,
                       bool is_open, callers_file_fn *done, void *ctx)
{
    struct reopening *q = memory_alloc(sizeof(*q));
    *q = (struct reopening){.inquiry = {.ask = ask, .answered = answered, .destroy = destroy},
                            .thread = thread,
                            .file = file,
                            .is_open = is_open,
                            .done = done,
                            .ctx = ctx,
                            .fd = -1};
    inquiry_start(&q->inquiry, inbox, user);
}
