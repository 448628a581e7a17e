/* SPDX-License-Identifier: MIT */
/*
 * Hard links, in an exact deployment.
 *
 * The name of a wanted file that the walk meets first is planned like any other. Its other names
 * become links to that one, unless they are already.
 *
 * An inode with several names is never changed, since one of them may be outside the root. It stays
 * if it is as wanted, and has no more names than it should; otherwise it is replaced.
 */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/text.h"
#include "ctl/deploy/deploy_plan.h"

const struct first_link *deploy_find_first_link(const struct deploy *d,
                                                const struct deploy_entry *wanted)
{
    return map_entry(map_find(&d->plan->first_links, wanted->source_inode), struct first_link,
                     link);
}

static bool has_inode(struct deploy *d, const char *key, uint64_t ino)
{
    struct stat st;
    const char *name;
    int dir = deploy_open_parent(d, key, &name);
    bool has = dir >= 0 && fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && st.st_ino == ino;
    if (dir >= 0)
        close(dir);
    return has;
}

/* A failure counts as no, which costs only a copy of the file. */
static bool leads_to(struct deploy *d, const struct deploy_entry *wanted, uint64_t ino)
{
    struct array key = {0};
    text_append(&key, "%s%s%s", d->plan->root, *d->plan->root ? "/" : "", wanted->path);
    bool does = has_inode(d, key.data, ino);
    array_free(&key);
    return does;
}

bool deploy_is_kept_inode(struct deploy *d, const char *key, const struct found *found)
{
    return map_find(&d->plan->kept_inodes, found->ino) && has_inode(d, key, found->ino);
}

bool deploy_may_keep_inode(struct deploy *d, const struct deploy_entry *wanted,
                           const struct found *found)
{
    uint64_t allowed = 1 + (uint64_t)wanted->outside_links;
    if (map_find(&d->plan->kept_inodes, found->ino))
        return false; /* for another wanted file, with equal content */
    for (const struct deploy_entry *other = wanted->next_link;
         other && other != wanted && allowed < found->entry.links; other = other->next_link)
        allowed += leads_to(d, other, found->ino);
    return found->entry.links <= allowed;
}

void deploy_add_first_link(struct deploy *d, const struct deploy_entry *wanted, const char *key,
                           struct place *place, const struct found *kept)
{
    if (kept && kept->entry.links > 1)
        map_insert(&d->plan->kept_inodes, kept->ino, memory_alloc(sizeof(struct map_link)));
    if (!wanted->next_link)
        return;
    struct first_link *first = memory_alloc(sizeof(*first));
    *first = (struct first_link){.key = key, .place = place, .kept_ino = kept ? kept->ino : 0};
    map_insert(&d->plan->first_links, wanted->source_inode, &first->link);
}

int deploy_check_link(struct deploy *d, const struct first_link *first, struct place *place,
                      const char *key)
{
    int error = deploy_find_volume(d, first->place);
    if (error == 0)
        error = deploy_find_volume(d, place);
    if (error || first->place->volume == place->volume)
        return error;
    return deploy_fail(d, -EXDEV, key,
                       "that hard link would cross the boundary of a volume: restore the volume "
                       "and the paths beside it separately");
}

bool deploy_has_met_link(const struct deploy *d, uint64_t ino)
{
    return map_find(&d->plan->met_links, ino) != NULL;
}
