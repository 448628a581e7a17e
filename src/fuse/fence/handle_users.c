/* SPDX-License-Identifier: MIT */
#include "fuse/fence/handle_users.h"

#include "fuse/caller/process.h"
#include "fuse/file/handle.h"

enum standing standing_of(const struct scanned_process *p)
{
    return !p ? STRANGER : p->is_fenced ? FENCED : p->is_suspect ? SUSPECT : STRANGER;
}

bool handle_users_is_orphaned(const struct survey *s, const struct handle *h)
{
    const struct scanned_process *opener = process_scan_find(s->scan, handle_opener(h));
    return opener ? opener->is_zombie : h->opener && process_has_exited(handle_opener(h));
}

static bool may_have_inherited(const struct survey *s, const struct scanned_process *p,
                               const struct handle *h)
{
    return handle_users_is_orphaned(s, h) ||
           process_scan_descends(s->scan, p, process_id(handle_opener(h)));
}

/* The process shows the handle's file. Whether it may have that through this very handle. */
static bool may_use(const struct survey *s, const struct scanned_process *p, const struct handle *h)
{
    const bool has_descriptor = process_scan_has_file(s->scan, p, h, false);
    bool has_inherited = false;
    list_for_each_entry (const struct handle, other, &h->inode->handles, of_inode) {
        if (other->released || (has_descriptor && ((other->flags ^ h->flags) & O_ACCMODE)))
            continue;
        if (standing_of(process_scan_find(s->scan, handle_opener(other))) >= standing_of(p))
            return false;
        has_inherited = has_inherited || may_have_inherited(s, p, other);
    }
    /* A descriptor that it has neither opened nor inherited has come over a socket. */
    return has_inherited ? may_have_inherited(s, p, h) : has_descriptor;
}

bool handle_users_is_shown_by_stranger(const struct survey *s, const struct handle *h,
                                       const struct scanned_process *heir)
{
    bool is_shown = false;
    for (size_t i = 0; i < s->scan->count; i++) {
        const struct scanned_process *p = &s->scan->processes[i];
        if (p->is_suspect || !process_scan_has_file(s->scan, p, h, true))
            continue;
        if (heir && process_scan_descends(s->scan, heir, p->id))
            return false;
        is_shown = true;
    }
    return is_shown;
}

/* The process is exiting or in munmap(2), and may be writing back pages that it had inherited. */
static bool may_map_unseen(const struct survey *s, const struct scanned_process *p,
                           const struct handle *h)
{
    return h->inode->paged && !p->shows_mappings && may_have_inherited(s, p, h) &&
           !(handle_users_is_orphaned(s, h) && handle_users_is_shown_by_stranger(s, h, p));
}

enum standing handle_users_worst(const struct survey *s, const struct handle *h, bool for_pages)
{
    const size_t *suspects = (const void *)s->suspects.data;
    enum standing worst = standing_of(process_scan_find(s->scan, handle_opener(h)));
    for (size_t i = 0; i < s->suspects.bytes / sizeof(*suspects); i++) {
        const struct scanned_process *p = &s->scan->processes[suspects[i]];
        if (standing_of(p) <= worst)
            continue;
        if (process_scan_has_file(s->scan, p, h, for_pages) ? may_use(s, p, h)
                                                            : for_pages && may_map_unseen(s, p, h))
            worst = standing_of(p);
    }
    return worst;
}

struct array handle_users_list_suspects(const struct process_scan *scan)
{
    struct array suspects = {0};
    for (size_t i = 0; i < scan->count; i++)
        if (scan->processes[i].is_suspect)
            array_append(&suspects, &i, sizeof(i));
    return suspects;
}
