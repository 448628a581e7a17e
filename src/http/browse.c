/* SPDX-License-Identifier: MIT */
/* browse.c - /api/keys/KEY: a file's value or a directory's entries, read-only. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "access/base64.h"
#include "access/txn_client.h"
#include "access/volume_statfs.h"
#include "base/text.h"
#include "formats/names.h"
#include "http/client_limits.h"
#include "http/consul/parameters.h"
#include "http/consul/readout.h"
#include "http/consul/session_id.h"
#include "http/mount.h"
#include "http/request.h"
#include "http/tree.h"

enum { ATTEMPTS = 100, ATTRIBUTE_BYTES = 64 };

/* Copied to the thread that reads. */
struct browsing {
    bool stale;   /* from this node's replica, without a quorum */
    bool details; /* the entries' sizes and times */
    char key[KEY_BYTES];
};

struct entry {
    char *name;
    mode_t mode;
};

static const char *type_name(mode_t mode)
{
    if (S_ISREG(mode))
        return "file";
    if (S_ISDIR(mode))
        return "directory";
    return S_ISLNK(mode) ? "symlink" : "other";
}

static json_t *base64(const struct array *value)
{
    struct array text = {0};
    base64_encode(&text, value->data, value->bytes);
    json_t *string = json_stringn(text.data, text.bytes);
    array_free(&text);
    return string;
}

/* A value beyond the limit is left out, never truncated. */
static void add_value(json_t *result, const struct array *value, off_t size)
{
    if (value->bytes > LIMIT_VALUE_BYTES) {
        json_int_t bytes = (json_int_t)value->bytes;
        json_object_set_new(result, "size", json_integer(size > bytes ? size : bytes));
        json_object_set_new(result, "encoding", json_null());
        json_object_set_new(result, "value", json_null());
        return;
    }
    bool text = key_is_text(value->data, value->bytes);
    json_object_set_new(result, "size", json_integer((json_int_t)value->bytes));
    json_object_set_new(result, "encoding", json_string(text ? "utf-8" : "base64"));
    json_object_set_new(result, "value",
                        text ? json_stringn(value->data, value->bytes) : base64(value));
}

/* Its length, or -errno. One that is absent, or too long to be valid, is empty. */
static int read_attribute(const struct tree_file *file, const char *name,
                          char text[ATTRIBUTE_BYTES])
{
    ssize_t bytes = getxattr(file->link, name, text, ATTRIBUTE_BYTES - 1);
    text[bytes < 0 ? 0 : bytes] = '\0';
    if (bytes >= 0)
        return (int)bytes;
    return errno == ENODATA || errno == EOPNOTSUPP || errno == ERANGE ? 0 : -errno;
}

/* 0 or -errno. An attribute that is absent or invalid leaves the number as it is. */
static int read_number(const struct tree_file *file, const char *name, uint64_t *number)
{
    char text[ATTRIBUTE_BYTES];
    int bytes = read_attribute(file, name, text);
    if (bytes < 0)
        return bytes;
    parameters_parse_number(text, (size_t)bytes, number);
    return 0;
}

/* A string, since JavaScript would round a number of 64 bits. */
static json_t *number_text(uint64_t number)
{
    return json_sprintf("%" PRIu64, number);
}

/* What the page needs to change the file through /v1/kv, and to ask there for its holder. */
static int describe_consul_key(const struct tree_file *file, const char *path, uint64_t revision,
                               json_t *result)
{
    char text[ATTRIBUTE_BYTES], key[KEY_BYTES];
    struct item item = {.revision = revision};
    int status = read_number(file, XATTR_FREED, &item.freed);
    if (status == 0)
        status = read_number(file, XATTR_FLAGS, &item.flags);
    if (status < 0)
        return status;
    int bytes = read_attribute(file, XATTR_SESSION, text);
    if (bytes < 0)
        return bytes;
    readout_note_freed(&item, text, (size_t)bytes);
    bool has_session = session_id_is_valid(text, (size_t)bytes);
    *(char *)mempcpy(key, path, scope_key_bytes(path)) = '\0';
    json_t *name = *key && !consul_is_session_path(path) ? reply_string(key) : json_null();
    json_object_set_new(result, "consul",
                        json_pack("{s:o, s:o, s:o, s:b}", "key", name, "index",
                                  number_text(readout_modify_index(&item)), "flags",
                                  number_text(item.flags), "has_session", has_session));
    return 0;
}

static int describe_volume(const struct tree_file *file, json_t *result)
{
    struct statvfs st;
    if (fstatvfs(file->fd, &st) < 0)
        return -errno;
    json_int_t block = (json_int_t)st.f_frsize;
    json_t *volume = json_null();
    if (volume_statfs_has_quotas(&st))
        volume = json_pack(
            "{s:I, s:I, s:I, s:I}", "bytes", (json_int_t)(st.f_blocks - st.f_bfree) * block,
            "quota", (json_int_t)st.f_blocks * block, "files",
            (json_int_t)(st.f_files - st.f_ffree), "max_files", (json_int_t)st.f_files);
    json_object_set_new(result, "volume", volume);
    return 0;
}

static int describe_file(const struct tree_file *file, const char *path, json_t *result)
{
    /* First, so that it is never newer than the flags and the value. */
    uint64_t revision = 0;
    int status = read_number(file, "user.raftfs.revision", &revision);
    if (status == 0)
        status = describe_consul_key(file, path, revision, result);
    if (status < 0)
        return status;
    int fd = open(file->link, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    struct array value = {0};
    status = text_read(&value, fd, LIMIT_VALUE_BYTES + 1);
    close(fd);
    if (status == 0) {
        json_object_set_new(result, "revision", revision ? number_text(revision) : json_null());
        json_object_set_new(result, "mtime", json_integer(file->stat.st_mtime));
        add_value(result, &value, file->stat.st_size);
    }
    array_free(&value);
    return status;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct entry *)a)->name, ((const struct entry *)b)->name);
}

static bool is_listed(const char *name, bool in_root)
{
    return strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
           !(in_root && name_is_reserved(name, strlen(name)));
}

/*
 * From the replica, which is at least as new as the listing and needs no barrier for each name. An
 * entry that was removed since, or whose directory cannot be searched, has null.
 */
static void add_details(json_t *entry, int replica_dir, const char *name)
{
    struct stat st;
    bool known = replica_dir >= 0 && fstatat(replica_dir, name, &st, AT_SYMLINK_NOFOLLOW) == 0;
    json_object_set_new(entry, "size",
                        known && S_ISREG(st.st_mode) ? json_integer(st.st_size) : json_null());
    json_object_set_new(entry, "mtime", known ? json_integer(st.st_mtime) : json_null());
}

static int describe_directory(int root, const struct browsing *b, const struct tree_file *file,
                              json_t *result)
{
    DIR *dir = opendir(file->link);
    if (!dir)
        return -errno;
    struct entry *entries = memory_alloc(LIMIT_ENTRIES * sizeof(*entries));
    size_t count = 0;
    const struct dirent *next;
    for (errno = 0; (next = readdir(dir)); errno = 0) {
        if (!is_listed(next->d_name, *b->key == '\0'))
            continue;
        if (count == LIMIT_ENTRIES)
            break;
        entries[count++] = (struct entry){memory_strdup(next->d_name), DTTOIF(next->d_type)};
    }
    int status = next ? 0 : -errno;
    json_object_set_new(result, "truncated", json_boolean(next != NULL));
    closedir(dir);
    qsort(entries, count, sizeof(*entries), by_name);
    json_t *all = json_array();
    int replica_dir = b->details ? tree_open_local(root, b->key, S_IFDIR) : -1;
    for (size_t i = 0; i < count; i++) {
        json_t *entry = json_pack("{s:o, s:s}", "name", reply_string(entries[i].name), "type",
                                  type_name(entries[i].mode));
        if (b->details)
            add_details(entry, replica_dir, entries[i].name);
        json_array_append_new(all, entry);
        memory_free(entries[i].name);
    }
    if (replica_dir >= 0)
        close(replica_dir);
    memory_free(entries);
    json_object_set_new(result, "entries", all);
    return status;
}

static int describe(int root, const struct browsing *b, struct reply *reply)
{
    const char *key = b->key;
    struct tree_file file;
    int status = (b->stale ? tree_find_local : tree_find)(root, key, &file);
    if (status < 0)
        return status;
    mode_t mode = file.stat.st_mode;
    json_t *result = json_pack("{s:o, s:s}", "key", reply_string(key), "type", type_name(mode));
    if (S_ISREG(mode))
        status = describe_file(&file, key, result);
    else if (S_ISDIR(mode))
        status = describe_directory(root, b, &file, result);
    if (status == 0 && (S_ISREG(mode) || S_ISDIR(mode)))
        status = describe_volume(&file, result);
    close(file.fd);
    if (status == 0)
        *reply = reply_json(result);
    else
        json_decref(result);
    return status == -ENOENT ? -ESTALE : status; /* the inode is gone; the key may not be */
}

/* A transaction never falls back, and what is read after it is at least as new. 0 or -errno. */
static int rule_out_fallback(int root)
{
    struct facts facts;
    int status = mount_read_facts(root, &facts);
    bool may_fall_back = status == 0 && strcmp(facts_get(&facts, "consistency"), "fallback") == 0;
    return may_fall_back ? txn_barrier(root) : status;
}

static struct reply read_key(int root, void *argument)
{
    const struct browsing *b = argument;
    struct reply reply = {0};
    int status = b->stale ? 0 : rule_out_fallback(root);
    if (status < 0)
        return tree_failure(-status);
    status = -ESTALE; /* another node replaced or removed the file after the lookup */
    for (int attempt = 0; status == -ESTALE && attempt < ATTEMPTS; attempt++)
        status = describe(root, b, &reply);
    return status < 0 ? tree_failure(-status) : reply;
}

struct reply serve_keys(const struct request *request)
{
    struct browsing b = {.stale = parameters_has(request, "stale"),
                         .details = parameters_has(request, "details")};
    const char *why = key_from_url(request->rest, b.key);
    if (why)
        return reply_line(400, "%s", why);
    if (!key_is_within(b.key, request->grant.prefix))
        return reply_line(403, "the key is outside this token's prefix");
    return mount_call(MOUNT_KEYS, read_key, &b, sizeof(b));
}
