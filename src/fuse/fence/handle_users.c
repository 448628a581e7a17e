/* SPDX-License-Identifier: MIT */
#include "fuse/fence/handle_users.h"

#include "base/array_items.h"
#include "fuse/file/handle.h"

enum standing standing_of(const struct scanned_process *p)
{
    return !p ? STRANGER : p->is_fenced ? FENCED : p->is_suspect ? SUSPECT : STRANGER;
}

static const struct scanned_process *opener_of(const struct process_scan *scan,
                                               const struct handle *h)
{
    return process_scan_find(scan, handle_opener(h));
}

static bool has_exited(const struct process_scan *scan, pid_t thread)
{
    return process_table_fact(scan->threads, thread, FACT_HAS_EXITED);
}

static bool is_orphaned(const struct process_scan *scan, const struct handle *h)
{
    const struct scanned_process *opener = opener_of(scan, h);
    return opener ? opener->is_zombie : h->opener && has_exited(scan, handle_opener(h));
}

/* ---- Hidden processes ---- */

/* Root's daemons change their user. */
static bool may_be_opened_for(const struct handle *h, uid_t user)
{
    return h->opener_user == user || h->opener_user == 0 || h->opener_user == HANDLE_NO_USER;
}

/* Until a descriptor of the handle is closed, all its heirs still descend from the opener. */
static bool may_have_escaped_to(const struct process_scan *scan, const struct handle *lost,
                                uid_t user)
{
    const struct scanned_process *opener = opener_of(scan, lost);
    if (opener && !opener->is_zombie)
        return lost->flushed && opener->user == user;
    return may_be_opened_for(lost, user);
}

static bool has_user(const struct array *users, uid_t user)
{
    array_for_each (const uid_t, listed, users)
        if (*listed == user)
            return true;
    return false;
}

static void add_hidden_users(struct handle_users *u, const struct handle *lost)
{
    for (size_t i = 0; i < u->scan->count; i++) {
        const struct scanned_process *p = &u->scan->processes[i];
        if (p->is_hidden && !has_user(&u->hidden_users, p->user) &&
            may_have_escaped_to(u->scan, lost, p->user) && !has_exited(u->scan, p->id))
            *array_add(uid_t, &u->hidden_users) = p->user;
    }
}

struct handle_users handle_users_begin(const struct process_scan *scan, const struct list *lost)
{
    struct handle_users u = {.scan = scan, .has_missing_holder = !scan->is_known};
    for (size_t i = 0; i < scan->count; i++)
        if (scan->processes[i].is_suspect)
            *array_add(size_t, &u.suspects) = i;
    list_for_each_entry (const struct handle, h, lost, fence.of_lost) {
        u.has_unlisted_holder |= h->opener && !opener_of(scan, h) && !is_orphaned(scan, h);
        if (!h->opener || process_scan_accounts_for(scan, h))
            continue;
        u.has_missing_holder |= !scan->shows_all_mappings && handle_reads(h);
        add_hidden_users(&u, h);
    }
    u.has_missing_holder |= u.has_unlisted_holder;
    return u;
}

void handle_users_end(struct handle_users *u)
{
    array_free(&u->suspects);
    array_free(&u->hidden_users);
}

/* ---- Who uses a handle ---- */

static bool may_have_inherited(const struct process_scan *scan, const struct scanned_process *p,
                               const struct handle *h)
{
    const struct scanned_process *opener = opener_of(scan, h);
    return is_orphaned(scan, h) || (opener && process_scan_descends(scan, p, opener->id));
}

static bool has_same_mode(const struct handle *a, const struct handle *b)
{
    return !((a->flags ^ b->flags) & O_ACCMODE);
}

/*
 * Whether the fenced processes have more handles like this one than they have opened. In
 * `flock a flock b cmd`, an open of `a` by cmd does not explain the descriptor that it has
 * inherited.
 */
static bool has_surplus(const struct process_scan *scan, const struct handle *h)
{
    size_t left = process_scan_count_fenced(scan, h);
    list_for_each_entry (const struct handle, other, &h->inode->handles, of_inode) {
        if (left == 0)
            break;
        left -= !other->released && has_same_mode(other, h) &&
                standing_of(opener_of(scan, other)) == FENCED;
    }
    return left > 0;
}

/* The process shows the handle's file. Whether it may have that through this very handle. */
static bool may_use(const struct process_scan *scan, const struct scanned_process *p,
                    const struct handle *h, bool with_surplus)
{
    const bool has_descriptor = process_scan_has_file(scan, p, h, false);
    bool has_inherited = false;
    list_for_each_entry (const struct handle, other, &h->inode->handles, of_inode) {
        if (other->released || (has_descriptor && !has_same_mode(other, h)))
            continue;
        if (standing_of(opener_of(scan, other)) < standing_of(p))
            has_inherited = has_inherited || may_have_inherited(scan, p, other);
        else if (!(with_surplus && has_descriptor && p->is_fenced))
            return false;
    }
    /* A descriptor that it has neither opened nor inherited has come over a socket. */
    return has_inherited ? may_have_inherited(scan, p, h) : has_descriptor;
}

/* Whether a stranger has the file, and none of those is an ancestor of `heir`, if there is one. */
static bool is_shown_by_stranger(const struct process_scan *scan, const struct handle *h,
                                 const struct scanned_process *heir)
{
    bool is_shown = false;
    for (size_t i = 0; i < scan->count; i++) {
        const struct scanned_process *p = &scan->processes[i];
        if (p->is_suspect || !process_scan_has_file(scan, p, h, true))
            continue;
        if (heir && process_scan_descends(scan, heir, p->id))
            return false;
        is_shown = true;
    }
    return is_shown;
}

/* It is hidden, exiting or in munmap(2), and may be writing back pages that it had inherited. */
static bool may_map_unseen(const struct process_scan *scan, const struct scanned_process *p,
                           const struct handle *h)
{
    if (!h->inode->paged || p->shows_mappings || !may_have_inherited(scan, p, h))
        return false;
    if (!is_orphaned(scan, h))
        return true;
    return (!p->is_hidden || may_be_opened_for(h, p->user)) && !is_shown_by_stranger(scan, h, p);
}

enum standing handle_users_worst(const struct handle_users *u, const struct handle *h,
                                 bool for_pages)
{
    enum standing worst = standing_of(opener_of(u->scan, h));
    const bool with_surplus = worst != FENCED && has_surplus(u->scan, h);
    array_for_each (const size_t, suspect, &u->suspects) {
        const struct scanned_process *p = &u->scan->processes[*suspect];
        if (standing_of(p) <= worst)
            continue;
        if (process_scan_has_file(u->scan, p, h, for_pages)
                ? may_use(u->scan, p, h, with_surplus)
                : for_pages && may_map_unseen(u->scan, p, h))
            worst = standing_of(p);
    }
    return worst;
}

bool handle_users_is_abandoned(const struct handle_users *u, const struct handle *h)
{
    return is_orphaned(u->scan, h) && !is_shown_by_stranger(u->scan, h, NULL);
}

static bool may_be_hidden_holders(const struct handle_users *u, const struct handle *h)
{
    array_for_each (const uid_t, user, &u->hidden_users)
        if (may_be_opened_for(h, *user))
            return handle_users_is_abandoned(u, h);
    return false;
}

enum answer handle_users_are_fenced(const struct handle_users *u, const struct handle *h)
{
    const struct scanned_process *opener = opener_of(u->scan, h);
    if (handle_users_worst(u, h, handle_may_be_mapped(h)) == FENCED)
        return ANSWER_YES;
    const bool is_unknown =
        is_orphaned(u->scan, h)
            ? u->has_missing_holder || may_be_hidden_holders(u, h)
            : !opener || opener->is_blocked ||
                  (opener->is_hidden && has_user(&u->hidden_users, opener->user));
    return is_unknown ? ANSWER_UNKNOWN : ANSWER_NO;
}

/* One that waits for the lock has opened the file itself. */
enum answer handle_users_has_descriptor(const struct process_scan *scan,
                                        const struct scanned_process *p, const struct handle *h)
{
    const struct scanned_process *opener = opener_of(scan, h);
    if (!process_scan_has_file(scan, p, h, false))
        return p == opener && p->is_hidden ? ANSWER_UNKNOWN : ANSWER_NO;
    if (opener && (opener == p || process_scan_descends(scan, p, opener->id)))
        return ANSWER_YES;
    list_for_each_entry (const struct handle, other, &h->inode->handles, of_inode)
        if (other != h && !other->released && opener_of(scan, other) == p)
            return ANSWER_NO;
    return ANSWER_YES;
}
