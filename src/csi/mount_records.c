/* SPDX-License-Identifier: MIT */
#include "csi/mount_records.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/capability.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/report.h"
#include "base/text.h"
#include "base/thread.h"
#include "host/mountinfo.h"

enum { COMPARE_MS = 5000, TEXT_BYTES = PATH_MAX + sizeof(MOUNT_RECORD_READ_ONLY) };

struct entry {
    struct bind bind;
    bool has_intent;
    bool is_recorded;
};

static const char *node_name;
static bool keeps_records;
static pthread_mutex_t intents_lock = PTHREAD_MUTEX_INITIALIZER;
static struct list intents = {{&intents.head, &intents.head}};

/* ---- Names ---- */

bool mount_records_are_kept(void)
{
    return keeps_records;
}

const char *mount_records_node(void)
{
    return node_name;
}

void mount_records_directory(const struct facts *status, char dir[MOUNT_RECORD_DIR_BYTES])
{
    snprintf(dir, MOUNT_RECORD_DIR_BYTES, CLAIM_MOUNTS "/%s@%s", facts_get(status, "id"),
             node_name);
    for (char *slash = dir + strlen(CLAIM_MOUNTS "/"); (slash = strchr(slash, '/'));)
        *slash = '_';
}

/* Paths that differ only beyond NAME_MAX share a record, which errs on the safe side. */
void mount_records_name(const char *id, char name[NAME_MAX + 1])
{
    struct text t = {.out = name, .bytes = NAME_MAX + 1};
    if (claim_is_id(id)) {
        text_add(&t, "%s", id + strlen(CLAIMS "/"));
        return;
    }
    text_add(&t, ".");
    for (const char *c = id; *c; c++)
        if (*c == '/' || *c == '%' || (c == id && *c == '.'))
            text_add(&t, "%%%02X", (unsigned)*c);
        else
            text_add(&t, "%c", *c);
}

static void format_record(const struct bind *bind, char text[TEXT_BYTES])
{
    snprintf(text, TEXT_BYTES, "%s%s", bind->target,
             bind->is_read_only ? MOUNT_RECORD_READ_ONLY : "");
}

/* ---- Intents and the mount table ---- */

void mount_records_begin_intent(struct intent *intent)
{
    pthread_mutex_lock(&intents_lock);
    list_push_back(&intents, &intent->link);
    pthread_mutex_unlock(&intents_lock);
}

void mount_records_end_intent(struct intent *intent)
{
    pthread_mutex_lock(&intents_lock);
    list_remove(&intent->link);
    pthread_mutex_unlock(&intents_lock);
}

static struct entry *find_entry(const struct array *entries, const char *name)
{
    struct entry *all = (void *)entries->data;
    for (size_t i = 0; i < entries->bytes / sizeof(*all); i++)
        if (strcmp(all[i].bind.name, name) == 0)
            return &all[i];
    return nullptr;
}

/* An entry has the oldest writable bind, or else the oldest. Intents must be added first. */
static void add_bind(struct array *entries, const struct bind *bind)
{
    struct entry *entry = find_entry(entries, bind->name);
    if (!entry)
        array_append(entries, &(struct entry){.bind = *bind, .has_intent = bind->is_intent},
                     sizeof(*entry));
    else if ((entry->bind.is_intent && !bind->is_intent) ||
             (entry->bind.is_read_only && !bind->is_read_only))
        entry->bind = *bind;
}

/*
 * False for the whole tree and the directory of all claims. A pod's subPath gets a record too,
 * since only a lookup could tell it from a static volume.
 */
static bool take_mount(const struct mountinfo *mount, struct bind *bind)
{
    if (!*mount->root)
        return false;
    const char *id = mount->root + 1;
    *bind = (struct bind){.is_read_only = mount->read_only};
    mount_records_name(id, bind->name);
    snprintf(bind->target, sizeof(bind->target), "%s", mount->dir);
    return strcmp(id, CLAIMS) != 0;
}

/* One entry for each volume. Free them also after a failure. */
static bool read_entries(const struct volume *v, struct array *entries, struct reply *reply)
{
    struct statx st;
    struct mountinfo mounts;
    struct bind bind;
    if (statx(v->root, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) < 0)
        return reply_errno(reply, errno, "find the mounts of", CLAIMS, nullptr);
    pthread_mutex_lock(&intents_lock);
    list_for_each_entry (struct intent, intent, &intents, link)
        add_bind(entries, &intent->bind);
    pthread_mutex_unlock(&intents_lock);
    const int status = mountinfo_open(&mounts);
    while (mountinfo_next(&mounts))
        if (mounts.device == makedev(st.stx_dev_major, st.stx_dev_minor) &&
            take_mount(&mounts, &bind))
            add_bind(entries, &bind);
    mountinfo_close(&mounts);
    return status == 0 || reply_errno(reply, -status, "find the mounts of", CLAIMS, nullptr);
}

bool mount_records_find_bind(const struct volume *v, struct bind *out, struct reply *reply)
{
    struct array entries = {0};
    char name[NAME_MAX + 1];
    mount_records_name(v->id, name);
    const bool known = read_entries(v, &entries, reply);
    const struct entry *entry = find_entry(&entries, name);
    *out = entry ? entry->bind : (struct bind){0};
    memory_free(entries.data);
    return known;
}

/* ---- Writing ---- */

static bool is_missing(const struct volume *v, const char *path)
{
    const int fd = volume_open_beneath(v->root, path, O_PATH);
    if (fd >= 0)
        close(fd);
    return fd < 0 && errno == ENOENT;
}

/* A false condition is no failure: another has done the work, or the next comparison does it. */
static bool update(const struct volume *v, struct txn_script *script, struct reply *reply)
{
    struct reply outcome = {0};
    return volume_transact(v, "record the mounts of", script, nullptr, &outcome) ||
           outcome.status == GRPC_ABORTED || reply_fail(reply, outcome.status, "%s", outcome.why);
}

static bool make_private_directory(const struct volume *v, const char *path, struct reply *reply)
{
    struct txn_script script = {0};
    txn_if(&script, path, "absent");
    txn_line(&script, "mkdir", path);
    txn_line(&script, "chmod", path);
    txn_words(&script, "700");
    return update(v, &script, reply);
}

bool mount_records_prepare(const struct volume *v, struct reply *reply)
{
    return !is_missing(v, CLAIM_MOUNTS) || (make_private_directory(v, CLAIMS, reply) &&
                                            make_private_directory(v, CLAIM_MOUNTS, reply));
}

void mount_records_add_put(struct txn_script *script, const char *dir, const struct bind *bind,
                           uint64_t revision)
{
    char path[MOUNT_RECORD_PATH_BYTES], text[TEXT_BYTES];
    snprintf(path, sizeof(path), "%s/%s", dir, bind->name);
    format_record(bind, text);
    if (revision == 0)
        txn_if(script, path, "absent");
    else if (revision != MOUNT_RECORD_ANY_REVISION)
        txn_if(script, path, "revision %" PRIu64, revision);
    txn_if(script, CLAIM_MOUNTS, "exists");
    txn_line(script, "mkdirs", dir);
    txn_line(script, "put", path);
    txn_value(script, text, strlen(text));
}

/* Without a bind, it removes the record. */
static bool correct_record(const struct volume *v, const char *dir, const struct txn_result *record,
                           const struct bind *bind, struct reply *reply)
{
    struct txn_script script = {0};
    char text[TEXT_BYTES];
    if (bind) {
        format_record(bind, text);
        if (strcmp(text, record->data) == 0)
            return true;
        mount_records_add_put(&script, dir, bind, record->revision);
    } else {
        txn_if(&script, record->path, "revision %" PRIu64, record->revision);
        txn_line(&script, "delete", record->path);
    }
    return update(v, &script, reply);
}

static bool add_record(const struct volume *v, const char *dir, const struct bind *bind,
                       struct reply *reply)
{
    struct txn_script script = {0};
    if (!mount_records_prepare(v, reply))
        return false;
    mount_records_add_put(&script, dir, bind, 0);
    return update(v, &script, reply);
}

/* On a full disk writes fail and removals succeed, so only an outage ends the comparison. */
static void write_differences(const struct volume *v, const char *dir, struct reply *reply)
{
    struct txn_script script = {0};
    struct txn_reply results = {0};
    struct txn_result record;
    struct array entries = {0};
    bool has_directory = false;
    txn_line(&script, "list", dir);
    txn_words(&script, "values");
    const bool known =
        volume_transact(v, "look up", &script, &results, reply) && read_entries(v, &entries, reply);
    while (known && reply->status != GRPC_UNAVAILABLE && txn_next(&results, &record)) {
        has_directory |= record.kind == TXN_ENTRY;
        if (record.kind != TXN_VALUE)
            continue;
        struct entry *entry = find_entry(&entries, strrchr(record.path, '/') + 1);
        if (entry)
            entry->is_recorded = true;
        if (!entry || !entry->has_intent)
            correct_record(v, dir, &record, entry ? &entry->bind : nullptr, reply);
    }
    const struct entry *all = (void *)entries.data;
    for (size_t i = 0; reply->status == GRPC_OK && i < entries.bytes / sizeof(*all); i++)
        if (!all[i].is_recorded && !all[i].bind.is_intent)
            add_record(v, dir, &all[i].bind, reply);
    if (reply->status == GRPC_OK && has_directory && entries.bytes == 0) {
        txn_line(&script, "delete", dir); /* fails if a publish has just added a record */
        volume_transact(v, "remove", &script, nullptr, &(struct reply){0});
    }
    memory_free(entries.data);
    txn_reply_free(&results);
}

/* Such a host needs no transaction, whose open file would make a remount fail with EBUSY. */
static bool is_idle(const struct volume *v, const char *dir)
{
    struct array entries = {0};
    const bool has_no_bind = read_entries(v, &entries, &(struct reply){0}) && entries.bytes == 0;
    memory_free(entries.data);
    return has_no_bind && is_missing(v, dir);
}

/* Without a quorum it sends no request that would wait, which could delay the driver's exit. */
static void update_records(struct reply *reply)
{
    struct facts *status = memory_alloc(sizeof(*status));
    struct volume v;
    char dir[MOUNT_RECORD_DIR_BYTES];
    if (volume_open(&v, "this host", reply) && volume_read_status(&v, status, reply) &&
        !facts_is_client(status) && facts_has_quorum(status)) {
        mount_records_directory(status, dir);
        if (!is_idle(&v, dir))
            write_differences(&v, dir, reply);
    }
    volume_close(&v);
    memory_free(status);
}

static void *keep_records(void *unused)
{
    struct pollfd table = {.fd = open(MOUNTINFO_PATH, O_RDONLY | O_CLOEXEC), .events = POLLPRI};
    for (enum grpc_status last = GRPC_OK;; poll(&table, 1, COMPARE_MS)) {
        struct reply reply = {0};
        update_records(&reply);
        if (reply.status != last && reply.status != GRPC_OK && reply.status != GRPC_UNAVAILABLE)
            report_warn("other hosts may not know which claims are mounted here: %s", reply.why);
        last = reply.status;
    }
    return unused;
}

void mount_records_start(const char *node)
{
    node_name = node;
    keeps_records = prctl(PR_CAPBSET_READ, CAP_SYS_ADMIN) != 0;
    if (keeps_records)
        thread_start_detached("in-use", keep_records, nullptr);
}
