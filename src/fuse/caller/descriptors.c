/* SPDX-License-Identifier: MIT */
#include "fuse/caller/descriptors.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/kcmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/array.h"
#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/proc.h"
#include "fuse/caller/process.h"

enum {
    INFO_BYTES = 256,
    AT_EACH_END = 32,
    USUAL_COUNT = 256,
    KERNEL_MINOR_BITS = 20, /* fdinfo shows the kernel's own dev_t */
};

/* ---- One descriptor ---- */

/*
 * Asks for no attribute, so that FUSE, NFS and Ceph send no request. 9p and the shared-disk
 * filesystems may still ask their servers, but only root mounts those. 0 or a negative errno.
 */
static int follow_link(pid_t thread, int number, struct file_id *file)
{
    char path[PROC_PATH_BYTES];
    struct statx st;
    snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int)thread, number);
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &st) < 0)
        return -errno;
    *file = (struct file_id){makedev(st.stx_dev_major, st.stx_dev_minor), st.stx_ino,
                             S_ISREG(st.stx_mode)};
    return 0;
}

bool descriptors_probe(pid_t thread, int number, struct file_id *file)
{
    return process_phase_often(thread) == PROCESS_LIVES && follow_link(thread, number, file) == 0;
}

/* The link's own mode shows how the file is open. */
bool descriptors_writes(pid_t thread, int number)
{
    char path[PROC_PATH_BYTES];
    struct statx st;
    snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int)thread, number);
    return statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_MODE, &st) == 0 &&
           (st.stx_mode & S_IWUSR);
}

static uint64_t read_field(const char *text, const char *key, int base, uint64_t missing)
{
    const char *at = strstr(text, key);
    return at ? strtoull(at + strlen(key), NULL, base) : missing;
}

/* A mount has the same id in every process that sees it. */
struct mount_search {
    uint64_t id;
    dev_t device; /* 0: not found */
};

static bool take_mount(void *ctx, const char *line)
{
    struct mount_search *search = ctx;
    unsigned long long id;
    unsigned major, minor;
    if (sscanf(line, "%llu %*u %u:%u", &id, &major, &minor) == 3 && id == search->id)
        search->device = makedev(major, minor);
    return !search->device;
}

/* The process may have left the mount's namespace or root since it opened the file. */
static dev_t find_device(pid_t thread, uint64_t mount_id)
{
    struct mount_search search = {.id = mount_id};
    proc_read_lines(thread, "mountinfo", take_mount, &search);
    if (!search.device)
        proc_read_lines(getpid(), "mountinfo", take_mount, &search);
    return search.device;
}

static bool read_info(pid_t thread, struct descriptor *d, uint64_t *mount_id)
{
    char name[PROC_PATH_BYTES], text[INFO_BYTES];
    snprintf(name, sizeof(name), "fdinfo/%d", d->number);
    if (!proc_read(thread, name, text, sizeof(text)))
        return false;
    d->position = read_field(text, "pos:", 10, 0);
    d->flags = (int)read_field(text, "\nflags:", 8, 0);
    d->file.ino = read_field(text, "\nino:", 10, d->file.ino);
    *mount_id = read_field(text, "\nmnt_id:", 10, UINT64_MAX);
    return true;
}

/* Without CAP_DAC_OVERRIDE, another user's links are closed although fdinfo is not. */
static void add_if_wanted(struct descriptors *list, struct array *found, int number,
                          struct file_filter filter)
{
    struct descriptor d = {.number = number};
    uint64_t mount_id;
    int status = list->executes ? -EAGAIN : follow_link(list->thread, number, &d.file);
    if (status == -ENOENT || (status == 0 && !filter.wants(filter.ctx, d.file)))
        return;
    if (!read_info(list->thread, &d, &mount_id) || (d.flags & O_PATH) ||
        !filter.wants(filter.ctx, d.file))
        return;
    if (status < 0)
        d.file.device = find_device(list->thread, mount_id);
    if (status < 0 && !filter.wants(filter.ctx, d.file))
        return;
    array_append(found, &d, sizeof(d));
    list->items = (struct descriptor *)(void *)found->data;
    list->count++;
}

/* ---- A process's ---- */

struct descriptors descriptors_find(pid_t thread, enum descriptors_range range,
                                    struct file_filter filter)
{
    struct proc_listing numbers;
    struct array found = {0};
    enum process_phase phase = process_phase(thread);
    struct descriptors list = {
        .thread = thread, .extent = DESCRIPTORS_COMPLETE, .executes = phase == PROCESS_EXECUTES};
    if (!proc_listing_open(&numbers, proc_open(thread, "fdinfo", O_RDONLY | O_DIRECTORY))) {
        list.extent = phase == PROCESS_EXITS ? DESCRIPTORS_COMPLETE : DESCRIPTORS_HIDDEN;
        return list;
    }
    const int lowest = range == DESCRIPTORS_MOST ? USUAL_COUNT : AT_EACH_END;
    int number = proc_listing_next(&numbers);
    for (int searched = 0; number >= 0; searched++) {
        if (range == DESCRIPTORS_ALL || searched != lowest)
            add_if_wanted(&list, &found, number, filter);
        else if (proc_listing_skip_to_last(&numbers, number, AT_EACH_END))
            list.extent = DESCRIPTORS_PARTIAL;
        number = proc_listing_next(&numbers);
    }
    proc_listing_close(&numbers);
    return list;
}

struct descriptors descriptors_find_at(pid_t thread, int number, struct file_filter filter)
{
    struct descriptors list = {.thread = thread,
                               .extent = DESCRIPTORS_PARTIAL,
                               .executes = process_phase(thread) == PROCESS_EXECUTES};
    add_if_wanted(&list, &(struct array){0}, number, filter);
    return list;
}

void descriptors_free(struct descriptors *list)
{
    memory_free(list->items);
    list->items = NULL;
    list->count = 0;
}

enum file_order descriptors_compare(pid_t a, int number_in_a, pid_t b, int number_in_b)
{
    static const enum file_order orders[] = {FILE_ORDER_SAME, FILE_ORDER_LESS, FILE_ORDER_GREATER};
    inquiry_note_progress();
    const long result = syscall(SYS_kcmp, a, b, KCMP_FILE, number_in_a, number_in_b);
    return result >= 0 && result <= 2 ? orders[result] : FILE_ORDER_UNKNOWN;
}

bool descriptors_are_apart(pid_t a, pid_t b)
{
    inquiry_note_progress();
    return syscall(SYS_kcmp, a, b, KCMP_FILES, 0, 0) > 0;
}

/* ---- Watches ---- */

struct watch_search {
    uint64_t device;
    void (*found)(void *ctx, uint64_t ino);
    void *ctx;
};

/* An inotify descriptor has a line for each watch: "inotify wd:1 ino:2a sdev:2b mask:...". */
static bool take_watch(void *ctx, const char *line)
{
    const struct watch_search *search = ctx;
    unsigned long long ino, device;
    if (sscanf(line, "inotify wd:%*x ino:%llx sdev:%llx", &ino, &device) == 2 &&
        device == search->device)
        search->found(search->ctx, ino);
    return true;
}

static bool is_inotify(int links, int number)
{
    static const char inotify[] = "anon_inode:inotify";
    char name[PROC_PATH_BYTES], target[sizeof(inotify)];
    snprintf(name, sizeof(name), "%d", number);
    ssize_t bytes = readlinkat(links, name, target, sizeof(target));
    return bytes == sizeof(inotify) - 1 && memcmp(target, inotify, sizeof(inotify) - 1) == 0;
}

void descriptors_find_watches(pid_t process, dev_t device, void (*found)(void *ctx, uint64_t ino),
                              void *ctx)
{
    struct proc_listing numbers;
    struct watch_search search = {(uint64_t)major(device) << KERNEL_MINOR_BITS | minor(device),
                                  found, ctx};
    if (!proc_listing_open(&numbers, proc_open(process, "fd", O_RDONLY | O_DIRECTORY)))
        return;
    int number = proc_listing_next(&numbers);
    if (number >= 0 && process_phase(process) == PROCESS_EXECUTES)
        number = -1;
    for (char name[PROC_PATH_BYTES]; number >= 0; number = proc_listing_next(&numbers)) {
        if (!is_inotify(numbers.fd, number))
            continue;
        snprintf(name, sizeof(name), "fdinfo/%d", number);
        proc_read_lines(process, name, take_watch, &search);
    }
    proc_listing_close(&numbers);
}
