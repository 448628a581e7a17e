/* SPDX-License-Identifier: MIT */
#include "csi/arguments.h"

#include "host/mount_calls.h"

bool arguments_text(ProtobufCBinaryData field, const char *what, char out[PATH_MAX],
                    struct reply *reply)
{
    if (field.len == 0 || field.len >= PATH_MAX)
        return reply_fail(reply, GRPC_INVALID_ARGUMENT, "the %s is %s", what,
                          field.len ? "too long" : "missing");
    for (size_t i = 0; i < field.len; i++)
        if (field.data[i] < ' ')
            return reply_fail(reply, GRPC_INVALID_ARGUMENT, "the %s has a control character", what);
    memcpy(out, field.data, field.len);
    out[field.len] = '\0';
    return true;
}

bool arguments_id(ProtobufCBinaryData field, char out[PATH_MAX], struct reply *reply)
{
    if (!arguments_text(field, "volume ID", out, reply))
        return false;
    for (const char *name = out;; name++) {
        size_t bytes = strcspn(name, "/");
        if (bytes > NAME_MAX || (bytes <= 2 && strspn(name, ".") == bytes))
            return reply_fail(reply, GRPC_INVALID_ARGUMENT,
                              "'%.400s' is not a volume ID: give the path as raftfsctl volume list "
                              "shows it, such as apps/web",
                              out);
        name += bytes;
        if (!*name)
            return true;
    }
}

static bool is_word(const char *text, size_t bytes, const char *word)
{
    return strlen(word) == bytes && memcmp(text, word, bytes) == 0;
}

/* One entry of mountOptions may hold several flags. A value may be a secret, and is not quoted. */
static bool add_flags(const char *text, uint64_t *attributes, struct reply *reply)
{
    for (size_t bytes; *text; text += bytes + (text[bytes] == ',')) {
        bytes = strcspn(text, ",");
        if (is_word(text, bytes, "ro"))
            *attributes |= MOUNT_ATTR_RDONLY;
        else if (is_word(text, bytes, "noexec"))
            *attributes |= MOUNT_ATTR_NOEXEC;
        else if (is_word(text, bytes, "noatime"))
            *attributes |= MOUNT_ATTR_NOATIME;
        else if (!is_word(text, bytes, "rw") && !is_word(text, bytes, "nosuid") &&
                 !is_word(text, bytes, "nodev"))
            return reply_fail(reply, GRPC_INVALID_ARGUMENT,
                              "the mount option '%.*s' is not supported: use ro, rw, noexec, "
                              "noatime, nosuid or nodev",
                              (int)strcspn(text, ",="), text);
    }
    return true;
}

bool arguments_capability(const Csi__Capability *capability, uint64_t *attributes,
                          struct reply *reply)
{
    if (capability && capability->block)
        return reply_fail(reply, GRPC_INVALID_ARGUMENT,
                          "raftfs has no block volumes: use volumeMode: Filesystem");
    if (!capability || !capability->mount || !capability->access)
        return reply_fail(reply, GRPC_INVALID_ARGUMENT,
                          "the volume capability is missing or incomplete");
    Csi__Capability__Mode mode = capability->access->mode;
    if (mode < CSI__CAPABILITY__MODE__SINGLE_NODE_WRITER ||
        mode > CSI__CAPABILITY__MODE__SINGLE_NODE_MULTI_WRITER)
        return reply_fail(reply, GRPC_INVALID_ARGUMENT, "access mode %d is unknown", (int)mode);
    if (mode == CSI__CAPABILITY__MODE__SINGLE_NODE_READER_ONLY ||
        mode == CSI__CAPABILITY__MODE__MULTI_NODE_READER_ONLY)
        *attributes |= MOUNT_ATTR_RDONLY;
    const Csi__Capability__Mount *mount = capability->mount;
    if (*mount->fs_type && strcmp(mount->fs_type, "raftfs") != 0)
        return reply_fail(reply, GRPC_INVALID_ARGUMENT,
                          "a raftfs volume cannot have the type '%.100s': leave fsType out",
                          mount->fs_type);
    for (size_t i = 0; i < mount->n_flags; i++)
        if (!add_flags(mount->flags[i], attributes, reply))
            return false;
    return true;
}

bool arguments_capabilities(Csi__Capability *const *all, size_t count, struct reply *reply)
{
    uint64_t attributes = 0;
    for (size_t i = 0; i < count; i++)
        if (!arguments_capability(all[i], &attributes, reply))
            return false;
    return count || reply_fail(reply, GRPC_INVALID_ARGUMENT, "the volume capabilities are missing");
}

bool arguments_no_keys(Csi__Pair *const *pairs, size_t count, const char *what, struct reply *reply)
{
    for (size_t i = 0; i < count; i++)
        if (!strstr(pairs[i]->key, ".k8s.io/") && !strstr(pairs[i]->key, ".kubernetes.io/"))
            return reply_fail(reply, GRPC_INVALID_ARGUMENT, "raftfs has no %s '%.100s': remove it",
                              what, pairs[i]->key);
    return true;
}
