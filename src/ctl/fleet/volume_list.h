/* SPDX-License-Identifier: MIT */
/* volume_list.h - the lines of .raft/volumes, read once and looked up by key. */
#ifndef RAFTFS_CTL_FLEET_VOLUME_LIST_H
#define RAFTFS_CTL_FLEET_VOLUME_LIST_H

#include "base/array.h"

struct listed_volume {
    const char *key;
    const char *words; /* the rest of its line, for facts_number() */
};

/* All zero at first. It owns all that it points to. */
struct volume_list {
    struct listed_volume *all; /* sorted by key */
    size_t count;
    struct array text;
};

/* 0, or a negative errno and an empty list. Only root and the node's user may, on a member. */
int volume_list_read(struct volume_list *list, int mount_fd);
void volume_list_free(struct volume_list *list);

/* NULL: there is none. */
const struct listed_volume *volume_list_find(const struct volume_list *list, const char *key);

/* The volume whose directory is above `key`, or NULL. */
const struct listed_volume *volume_list_find_above(const struct volume_list *list, const char *key);

#endif
