/* SPDX-License-Identifier: MIT */
#include "raft/net/keyring.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/text.h"

enum { FILE_BYTES = 64 * 1024 };

struct keyring {
    char *path;             /* NULL: no file */
    atomic_bool is_regular; /* that file, when the keys were read */
    atomic_bool is_of_client;
    atomic_uint_fast64_t version;
    pthread_mutex_t lock;
    struct keys keys;
};

static int fail(int status, const char *path, const char *reason, char why[KEYRING_WHY_BYTES])
{
    snprintf(why, KEYRING_WHY_BYTES, "the key file %s cannot be used: %s", path, reason);
    return status;
}

/* Reads the whole file, up to FILE_BYTES. */
static ssize_t read_all(int fd, char text[FILE_BYTES])
{
    size_t have = 0;
    ssize_t n = 1;
    while (n > 0 && have < FILE_BYTES) {
        n = read(fd, text + have, FILE_BYTES - have);
        if (n < 0)
            return -errno;
        have += (size_t)n;
    }
    return (ssize_t)have;
}

static int read_file(const char *path, int fd, struct keys *keys, bool *is_of_client,
                     char why[KEYRING_WHY_BYTES])
{
    static const char client[] = "# raftfs client ";
    struct stat st;
    char reason[KEYS_WHY_BYTES];
    if (fstat(fd, &st) < 0)
        return fail(-errno, path, strerror(errno), why);
    if (S_ISREG(st.st_mode) && st.st_mode & S_IRWXO)
        return fail(-EPERM, path, "it is world-readable or world-writable: chmod 600 it", why);
    char *text = memory_alloc(FILE_BYTES);
    ssize_t bytes = read_all(fd, text);
    int status = 0;
    if (bytes < 0)
        status = fail((int)bytes, path, strerror((int)-bytes), why);
    else if (bytes == FILE_BYTES)
        status = fail(-EFBIG, path, "it is too large for a key file", why);
    else if (!keys_parse(keys, text, (size_t)bytes, reason))
        status = fail(-EINVAL, path, reason, why);
    *is_of_client = status == 0 && bytes >= (ssize_t)strlen(client) &&
                    memcmp(text, client, strlen(client)) == 0;
    explicit_bzero(text, FILE_BYTES);
    memory_free(text);
    return status;
}

int keyring_reread(struct keyring *ring, char why[KEYRING_WHY_BYTES])
{
    struct keys keys;
    int fd = open(ring->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return fail(-errno, ring->path, strerror(errno), why);
    struct stat st;
    bool is_of_client = false;
    int status = read_file(ring->path, fd, &keys, &is_of_client, why);
    bool is_regular = fstat(fd, &st) == 0 && S_ISREG(st.st_mode);
    close(fd);
    if (status == 0) {
        ring->is_regular = is_regular;
        ring->is_of_client = is_of_client;
        pthread_mutex_lock(&ring->lock);
        ring->keys = keys;
        pthread_mutex_unlock(&ring->lock);
        ring->version++;
    }
    explicit_bzero(&keys, sizeof(keys));
    return status;
}

static bool are_in_use(struct keyring *ring, const struct keys *keys)
{
    pthread_mutex_lock(&ring->lock);
    bool same = keys->count == ring->keys.count &&
                memcmp(keys->list, ring->keys.list, keys->count * sizeof(keys->list[0])) == 0;
    pthread_mutex_unlock(&ring->lock);
    return same;
}

int keyring_check(struct keyring *ring, char why[KEYRING_WHY_BYTES])
{
    struct keys keys = {0};
    if (!ring->is_regular)
        return 0;
    int fd = open(ring->path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return fail(-errno, ring->path, strerror(errno), why);
    int status = read_file(ring->path, fd, &keys, &(bool){false}, why);
    close(fd);
    if (status == 0 && !are_in_use(ring, &keys)) {
        snprintf(why, KEYRING_WHY_BYTES, "the key file %s was edited, but not reloaded",
                 ring->path);
        status = -ESTALE;
    }
    explicit_bzero(&keys, sizeof(keys));
    return status;
}

int keyring_open(struct keyring **out, const char *path, char why[KEYRING_WHY_BYTES])
{
    struct keyring *ring = memory_zalloc(sizeof(*ring));
    pthread_mutex_init(&ring->lock, NULL);
    ring->keys.count = 1;
    ring->path = path ? memory_strdup(path) : NULL;
    int status = path ? keyring_reread(ring, why) : 0;
    if (status < 0)
        keyring_close(ring);
    else
        *out = ring;
    return status;
}

void keyring_close(struct keyring *ring)
{
    pthread_mutex_destroy(&ring->lock);
    explicit_bzero(&ring->keys, sizeof(ring->keys));
    memory_free(ring->path);
    memory_free(ring);
}

uint64_t keyring_get(struct keyring *ring, struct keys *keys)
{
    uint64_t version = ring->version; /* read first: a newer one is noticed next time */
    pthread_mutex_lock(&ring->lock);
    *keys = ring->keys;
    pthread_mutex_unlock(&ring->lock);
    return version;
}

bool keyring_is_of_client(const struct keyring *ring)
{
    return ring->is_of_client;
}

uint64_t keyring_version(const struct keyring *ring)
{
    return ring->version;
}

void keyring_describe(struct keyring *ring, char out[KEYRING_TEXT_BYTES])
{
    struct text t = {.out = out, .bytes = KEYRING_TEXT_BYTES};
    struct keys keys;
    char name[KEY_NAME_BYTES];
    keyring_get(ring, &keys);
    text_add(&t,
             keys_take_none(&keys) ? "anyone who reaches this node's port" : "nodes with a key");
    for (unsigned i = 0; i < keys.count; i++) {
        key_name(&keys.list[i], name);
        text_add(&t, "%s%s", i ? ", " : " (", name);
    }
    text_add(&t, ")");
    explicit_bzero(&keys, sizeof(keys));
}

const char *keyring_path(const struct keyring *ring)
{
    return ring->path;
}

const char *keyring_left_open(struct keyring *ring)
{
    pthread_mutex_lock(&ring->lock);
    bool open = keys_take_none(&ring->keys);
    pthread_mutex_unlock(&ring->lock);
    return open ? ring->path : NULL;
}
