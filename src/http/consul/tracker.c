/* SPDX-License-Identifier: MIT */
#include "http/consul/tracker.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "base/number.h"
#include "http/consul/batch.h"
#include "http/consul/holders.h"
#include "http/mount.h"
#include "http/tree.h"

enum {
    TREE_BYTES = 16 * 1024 * 1024,
    FLOOD_EVENTS = 200000, /* more than the daemon retains */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    uint64_t missed; /* the last index of the last gap */
    uint64_t newest;
    uint64_t stored;   /* all events up to this index are */
    uint64_t sessions; /* the last change of a file directly in their directory */
    struct change_tree tree;
} known = {.tree.limit_bytes = TREE_BYTES};

/* ---- What is known ---- */

/*
 * Events in a directory are hidden once it is removed, and while its permissions deny listing it.
 * So both count as changes of all beneath it.
 */
static enum change_kind kind_of_directory(const struct event *event)
{
    if (strcmp(event->kind, "create") == 0)
        return CHANGE_MKDIR;
    return strcmp(event->kind, "attrib") == 0 ? CHANGE_ATTRIBUTES : CHANGE_SUBTREE;
}

static void store_change(const struct event *event)
{
    char name[KEY_BYTES + 1];
    if (consul_is_session_path(event->path)) { /* it changes no key or prefix */
        holders_note_event(event->kind, event->path);
        if (scope_parent_bytes(event->path) == strlen(scope_sessions()))
            raise_to(&known.sessions, event->index);
        return;
    }
    if (!event->directory) {
        change_tree_add(&known.tree, event->path, scope_key_bytes(event->path), CHANGE_KEY,
                        event->index);
        return;
    }
    enum change_kind kind = kind_of_directory(event);
    snprintf(name, sizeof(name), "%s%s", event->path, *event->path ? "/" : "");
    change_tree_add(&known.tree, name, strlen(name), kind, event->index);
    if (kind == CHANGE_SUBTREE) /* it may hold the key of its own name */
        change_tree_add(&known.tree, event->path, strlen(event->path), CHANGE_KEY, event->index);
}

struct change_marks tracker_marks(const struct scope *scope)
{
    pthread_mutex_lock(&lock);
    struct change_marks marks = {.changed = known.missed};
    change_tree_find(&known.tree, scope->key, scope->kind == SCOPE_PREFIX, &marks);
    if (consul_is_session_path(scope->key)) {
        raise_to(&marks.changed, known.sessions);
        raise_to(&marks.affected, known.sessions);
    }
    if (scope->kind == SCOPE_SUBTREE) {
        char beneath[KEY_BYTES + 1];
        snprintf(beneath, sizeof(beneath), "%s/", scope->key);
        change_tree_find(&known.tree, beneath, true, &marks);
    }
    pthread_mutex_unlock(&lock);
    return marks;
}

uint64_t tracker_newest(void)
{
    pthread_mutex_lock(&lock);
    uint64_t newest = known.newest;
    pthread_mutex_unlock(&lock);
    return newest;
}

void tracker_check_log(uint64_t newest, uint64_t read_index)
{
    if (newest <= read_index)
        return;
    pthread_mutex_lock(&lock);
    if (known.newest >= newest) { /* else another thread was first, and this is the new log */
        known.missed = known.newest = known.stored = known.sessions = 0;
        change_tree_clear(&known.tree);
    }
    pthread_mutex_unlock(&lock);
}

/* ---- Reading events ---- */

int tracker_open(struct events *events, int root)
{
    pthread_mutex_lock(&lock);
    uint64_t from = known.stored + 1;
    pthread_mutex_unlock(&lock);
    return events_open(events, root, from);
}

int tracker_read(struct events *events)
{
    struct event event;
    uint64_t last = 0;
    int status = 0;
    /* Lines that stayed in the buffer would not wake poll(2). */
    for (int count = 0; count < FLOOD_EVENTS || events->taken < events->text.bytes; count++) {
        status = events_next(events, &event);
        if (status < 0)
            break;
        uint64_t before = event.index ? event.index - 1 : 0;
        last = event.path ? event.index : before;
        pthread_mutex_lock(&lock);
        if (event.path)
            store_change(&event);
        else
            raise_to(&known.missed, before);
        raise_to(&known.newest, last);
        raise_to(&known.stored, before); /* more events may have this one's index */
        pthread_mutex_unlock(&lock);
    }
    if (status != -EAGAIN)
        return status;
    pthread_mutex_lock(&lock);
    raise_to(&known.stored, last);
    pthread_mutex_unlock(&lock);
    return 0;
}

static struct reply catch_up(int root, void *unused)
{
    (void)unused;
    struct events events;
    int status = tracker_open(&events, root);
    if (status == 0) {
        status = tracker_read(&events);
        events_close(&events);
    }
    return status < 0 ? mount_failure(".raft/events", -status) : (struct reply){0};
}

struct reply tracker_sync(bool stale, uint64_t *log_index)
{
    static const struct scope root = {.kind = SCOPE_KEY};
    struct reading reading;
    uint64_t newest = tracker_newest();
    struct reply refusal = batch_read(&reading, &root, READOUT_NAMES, stale);
    *log_index = reading.index;
    batch_release(&reading);
    if (refusal.status)
        return refusal;
    tracker_check_log(newest, *log_index);
    return mount_call(MOUNT_KEYS, catch_up, NULL, 0);
}

/* ---- Permissions ---- */

static bool hides_events(int root, const char *directory)
{
    struct tree_file file;
    if (tree_find(root, directory, &file) < 0)
        return false; /* the read reports why, and its creation is an event */
    bool hides = S_ISDIR(file.stat.st_mode) &&
                 faccessat(AT_FDCWD, file.link, R_OK, AT_EACCESS) < 0 && errno == EACCES;
    close(file.fd);
    return hides;
}

static struct reply check_ancestors(int root, void *path)
{
    char directory[KEY_BYTES] = "";
    for (const char *end = path; end; end = *end ? strchr(end + 1, '/') : NULL) {
        *(char *)mempcpy(directory, path, (size_t)(end - (const char *)path)) = '\0';
        if (hides_events(root, directory))
            return reply_line(
                403,
                "Permission denied: to see changes, the user that runs raftfs-http must be "
                "able to list /%s",
                directory);
    }
    return (struct reply){0};
}

struct reply tracker_check_visible(const struct scope *scope)
{
    return mount_call(MOUNT_KEYS, check_ancestors, (void *)scope->path, strlen(scope->path) + 1);
}
