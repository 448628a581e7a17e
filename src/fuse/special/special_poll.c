/* SPDX-License-Identifier: MIT */
/* special_poll.c - poll(2) on special files, and waking those who wait in it. */
#include <poll.h>

#include "base/thread.h"
#include "fuse/special/event_file.h"
#include "fuse/special/layer.h"
#include "fuse/special/special_internal.h"

static struct list *polled(struct mount *m, bool of_events)
{
    return of_events ? &m->special->polled_events : &m->special->polled_others;
}

unsigned special_poll(struct handle *handle, struct fuse_pollhandle *ph)
{
    debug_assert_thread("loop");
    struct special_file *file = handle->special.file;
    if (ph && file->poll)
        fuse_pollhandle_destroy(file->poll);
    else if (ph)
        list_push_back(polled(handle->mount, special_is_events(file->nodeid)), &file->of_polled);
    if (ph)
        file->poll = ph;
    if (handle->special.reader)
        return event_file_is_ready(handle->mount, handle->special.reader) ? POLLIN | POLLRDNORM : 0;
    bool changed = file->seen != handle->mount->counters.state;
    return POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM | (changed ? POLLPRI | POLLERR : 0);
}

/* The kernel only wakes up who polls, so this waits for nothing. One notification uses one up. */
static void wake_poller(struct special_file *file)
{
    if (!file->poll)
        return;
    fuse_lowlevel_notify_poll(file->poll);
    fuse_pollhandle_destroy(file->poll);
    file->poll = NULL;
    list_remove(&file->of_polled);
}

static void wake_pollers(struct mount *m, bool of_events)
{
    list_for_each (link, polled(m, of_events))
        wake_poller(list_entry(link, struct special_file, of_polled));
}

void special_note_health_change(struct mount *m)
{
    debug_assert_thread("loop");
    list_for_each_entry (struct special_file, file, &m->special->files, link) {
        if (file->nodeid != SPECIAL_STATUS)
            continue;
        file->seen = 0;
        wake_poller(file);
    }
}

void special_note_state_change(struct mount *m)
{
    debug_assert_thread("loop");
    m->counters.state++;
    wake_pollers(m, false);
}

void special_wake_event_pollers(struct mount *m)
{
    wake_pollers(m, true);
}

void special_wake_all_pollers(struct mount *m)
{
    debug_assert_thread("loop");
    wake_pollers(m, false);
    wake_pollers(m, true);
}
