/* SPDX-License-Identifier: MIT */
#include "node/identity/renamed.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "node/identity/datadir.h"

/* The alphabetically first sibling directory that is named after its node. */
static bool find_other(const char *parent, const char *name, char other[RAFT_NAME_BYTES])
{
    DIR *d = opendir(parent);
    other[0] = '\0';
    for (struct dirent *e; d && (e = readdir(d));) {
        char path[DATADIR_PATH_BYTES], owner[RAFT_NAME_BYTES];
        snprintf(path, sizeof(path), "%s/%s", parent, e->d_name);
        if (strcmp(e->d_name, name) == 0 || (*other && strcmp(e->d_name, other) > 0))
            continue;
        if (datadir_owner(path, owner) && strcmp(owner, e->d_name) == 0)
            memcpy(other, owner, sizeof(owner));
    }
    if (d)
        closedir(d);
    return *other != '\0';
}

int renamed_check(const char *data_dir, const char *name, char why[NODE_WHY_BYTES])
{
    char parent[DATADIR_PATH_BYTES], other[RAFT_NAME_BYTES], owner[RAFT_NAME_BYTES];
    snprintf(parent, sizeof(parent), "%s", data_dir);
    char *slash = strrchr(parent, '/');
    if (!slash || strcmp(slash + 1, name) != 0 || datadir_owner(data_dir, owner))
        return 0;
    *slash = '\0';
    if (!find_other(parent, name, other))
        return 0;
    snprintf(why, NODE_WHY_BYTES,
             "this host is called %s, which has no data directory in %s, but %s has one. If the "
             "host was renamed, start this node with -id %s; to create another node, with -id %s",
             name, parent, other, other, name);
    return -EEXIST;
}
