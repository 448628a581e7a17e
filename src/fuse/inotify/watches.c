/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/watches.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"
#include "fuse/nodeid.h"

enum {
    LINK_BYTES = 64,
    LINE_BYTES = 512,
    DEVICE_MINOR_BITS = 20, /* the kernel's own dev_t */
};

void watches_init(struct watches *w, unsigned major, unsigned minor)
{
    w->device = (uint64_t)major << DEVICE_MINOR_BITS | minor;
    map_init(&w->inodes);
}

static void remove_unfound(struct watches *w)
{
    map_for_each (link, &w->inodes) {
        struct watch *watch = map_entry(link, struct watch, link);
        if (watch->found) {
            watch->found = false;
        } else {
            map_remove(&w->inodes, link);
            memory_free(watch);
        }
    }
}

void watches_free(struct watches *w)
{
    remove_unfound(w); /* between scans, that is all */
    map_close(&w->inodes);
}

bool watches_inode(const struct watches *w, uint64_t ino)
{
    return map_find(&w->inodes, ino);
}

static void add_inode(struct watches *w, uint64_t ino)
{
    if (ino == 0 || nodeid_is_local(ino) || nodeid_is_special(ino))
        return;
    struct watch *watch = map_entry(map_find(&w->inodes, ino), struct watch, link);
    if (!watch) {
        watch = memory_alloc(sizeof(*watch));
        watch->is_new = true;
        map_insert(&w->inodes, ino, &watch->link);
    } else if (!watch->found) {
        watch->is_new = false;
    }
    watch->found = true;
}

/* An inotify descriptor has a line for each watch: "inotify wd:1 ino:2a sdev:2b mask:...". */
static void read_watches(struct watches *w, int process, const char *descriptor)
{
    char path[LINK_BYTES], line[LINE_BYTES];
    snprintf(path, sizeof(path), "fdinfo/%.16s", descriptor);
    int fd = openat(process, path, O_RDONLY | O_CLOEXEC);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "r");
    while (file && fgets(line, sizeof(line), file)) {
        unsigned long long ino, device;
        if (sscanf(line, "inotify wd:%*x ino:%llx sdev:%llx", &ino, &device) == 2 &&
            device == w->device)
            add_inode(w, ino);
    }
    if (file)
        fclose(file);
    else if (fd >= 0)
        close(fd);
}

static bool is_inotify(int descriptors, const char *name)
{
    static const char inotify[] = "anon_inode:inotify";
    char target[LINK_BYTES];
    ssize_t bytes = readlinkat(descriptors, name, target, sizeof(target));
    return bytes == sizeof(inotify) - 1 && memcmp(target, inotify, sizeof(inotify) - 1) == 0;
}

static void scan_process(struct watches *w, int process)
{
    int fd = openat(process, "fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    struct dirent *entry;
    while (dir && (entry = readdir(dir)))
        if (entry->d_name[0] != '.' && is_inotify(fd, entry->d_name))
            read_watches(w, process, entry->d_name);
    if (dir)
        closedir(dir);
    else if (fd >= 0)
        close(fd);
}

void watches_scan(struct watches *w)
{
    DIR *proc = opendir("/proc");
    struct dirent *entry;
    while (proc && (entry = readdir(proc))) {
        if (entry->d_name[0] < '1' || entry->d_name[0] > '9')
            continue;
        int process = openat(dirfd(proc), entry->d_name, O_PATH | O_DIRECTORY | O_CLOEXEC);
        if (process < 0)
            continue;
        scan_process(w, process);
        close(process);
    }
    if (proc)
        closedir(proc);
    remove_unfound(w);
}
