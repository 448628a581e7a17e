/* SPDX-License-Identifier: MIT */
/*
 * A log entry's kind, then its payload: a command or a configuration. Decoding and encoding must
 * give the same bytes.
 */
#include <stdlib.h>

#include "base/buf.h"
#include "fuzz.h"
#include "raft/raft.h"
#include "store/apply/acl.h"

static void expect_same(const void *encoded, size_t encoded_bytes, const uint8_t *data,
                        size_t bytes)
{
    fuzz_expect(encoded, encoded_bytes, data, bytes);
    if (encoded_bytes != bytes)
        abort();
}

static void on_acl(const void *value, size_t bytes)
{
    static struct acl acl;
    static uint8_t out[ACL_BYTES];
    uint32_t mode = 0644;
    if (!acl_decode(&acl, value, bytes) || bytes == 0) /* which means that there is none */
        return;
    expect_same(out, acl_encode(&acl, out), value, bytes);
    acl_from_mode(&acl, mode);
    acl_inherit(&acl, &mode);
}

static void on_command(const uint8_t *data, size_t bytes)
{
    static uint32_t groups[COMMAND_MAX_GROUPS];
    struct command command;
    if (!command_decode(&command, groups, data, bytes))
        return;
    struct buf *again = command_encode(&command);
    if (!again)
        abort();
    expect_same(again->data, again->bytes, data, bytes);
    buf_unref(again);
    if (command.op == COMMAND_SETXATTR)
        on_acl(command.data, command.data_bytes);
}

static void on_config(const uint8_t *data, size_t bytes)
{
    static struct raft_config config;
    static uint8_t out[RAFT_MAX_CONFIG_BYTES];
    if (raft_config_decode(&config, data, bytes))
        expect_same(out, raft_config_encode(&config, out, sizeof(out)), data, bytes);
}

void fuzz_one(const uint8_t *input, size_t bytes)
{
    if (bytes > 0 && *input == RAFT_ENTRY_COMMAND)
        on_command(input + 1, bytes - 1);
    else if (bytes > 0 && *input == RAFT_ENTRY_CONFIG)
        on_config(input + 1, bytes - 1);
}
