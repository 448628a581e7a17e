/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/removals.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/thread.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/inotify/relay.h"
#include "fuse/mount_state.h"
#include "fuse/nodeid.h"

/* Its text follows it in the array. */
struct listed_name {
    uint64_t dir;
    uint32_t type; /* S_IFMT */
    uint8_t bytes;
};

struct name_list {
    uint64_t dir; /* that is being listed */
    struct array names;
};

static void add_directory(void *directories, uint64_t nodeid, struct kernel_name name)
{
    (void)name;
    if (!nodeid_is_own(nodeid))
        array_append(directories, &nodeid, sizeof(nodeid));
}

static bool add_name(void *ctx, const char *text, size_t bytes, uint64_t cookie,
                     const struct store_attr *attr)
{
    struct name_list *list = ctx;
    const struct listed_name name = {list->dir, attr->mode & S_IFMT, (uint8_t)bytes};
    (void)cookie;
    array_append(&list->names, &name, sizeof(name));
    array_append(&list->names, text, bytes);
    return true;
}

/* A directory that cannot be listed still gets the relay's IN_ATTRIB. */
struct array removals_list_names(struct mount *m)
{
    debug_assert_thread("apply");
    struct name_list list = {0};
    struct array directories = {0};
    add_directory(&directories, STORE_ROOT_INO, (struct kernel_name){0});
    notify_list_directories(m, add_directory, &directories);
    for (size_t at = 0; at < directories.bytes; at += sizeof(list.dir)) {
        memcpy(&list.dir, directories.data + at, sizeof(list.dir));
        (void)store_readdir(m->store, list.dir, 0, add_name, &list);
    }
    array_free(&directories);
    return list.names;
}

/*
 * The inode that had the name may have another one now, and after a restore its number may be that
 * of another file. So the replayer removes an inode with a number that no file has (nodeid.h).
 */
void removals_report(struct mount *m, struct array *names)
{
    debug_assert_thread("apply");
    struct listed_name name;
    struct store_attr attr;
    struct store_change change = {
        .kind = STORE_CHANGE_UNLINK, .index = store_applied_index(m->store), .ino = NODEID_SCRATCH};
    for (size_t at = 0; at < names->bytes; at += sizeof(name) + name.bytes) {
        memcpy(&name, names->data + at, sizeof(name));
        const char *text = names->data + at + sizeof(name);
        if (store_lookup(m->store, name.dir, text, name.bytes, &attr) != -ENOENT)
            continue;
        change.ino++;
        change.attr.mode = name.type;
        change.name = (struct store_name){.dir = name.dir, .bytes = name.bytes};
        memcpy(change.name.text, text, name.bytes);
        relay_changes(m->relay, &change, 1);
    }
    array_free(names);
}
