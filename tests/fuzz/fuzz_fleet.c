/* SPDX-License-Identifier: MIT */
/*
 * A line written to .raft/volumes or .raft/clients. A refusal has a reason; what is accepted is a
 * valid command, and parses to the same after it was formatted again.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fuse/special/fleet_text.h"
#include "fuzz.h"

typedef bool parse_fn(struct fleet_request *request, const char *data, size_t bytes,
                      char why[FLEET_WHY_BYTES]);

static void print_place(FILE *out, uint64_t parent, const char *name, size_t bytes)
{
    char escaped[ESCAPE_BYTES * COMMAND_NAME_BYTES];
    const char *end = escape_encode(escaped, name, bytes);
    fprintf(out, " %" PRIu64 " %.*s", parent, (int)(end - escaped), escaped);
}

static void print_volume(FILE *out, const struct command *c)
{
    if (c->op == COMMAND_MOVE_VOLUME) {
        fputs("move", out);
        print_place(out, c->parent, c->name, c->name_bytes);
        print_place(out, c->new_parent, c->new_name, c->new_name_bytes);
        return;
    }
    const char *verb = c->op == COMMAND_CREATE_VOLUME ? "create" : "set";
    fprintf(out, "%s %" PRIu64, c->op == COMMAND_REMOVE_VOLUME ? "remove" : verb, c->ino);
    if (c->size)
        fprintf(out, " quota=%" PRIu64, c->size);
    if (c->offset)
        fprintf(out, " max_files=%" PRIu64, c->offset);
    if (c->mode & COMMAND_CACHED)
        fprintf(out, " cached=%s", c->mode & COMMAND_CACHED_YES ? "yes" : "no");
    if (c->mode & ~(uint32_t)COMMAND_CACHED)
        fprintf(out, " symlinks=%s", c->mode & COMMAND_SYMLINKS_ANY ? "any" : "inside");
    if (c->size > STORE_MAX_QUOTA || c->offset > STORE_MAX_QUOTA)
        abort();
}

static void print_client(FILE *out, const struct command *c)
{
    bool adds = c->op == COMMAND_ADD_CREDENTIAL;
    fprintf(out, "%s %.*s", adds ? "add" : "remove", c->name_bytes, c->name);
    if (adds)
        fprintf(out, " %" PRIu64 " %s ", c->ino, c->mode ? "rw" : "ro");
    for (uint32_t i = 0; i < c->data_bytes; i++)
        fprintf(out, "%02x", ((const uint8_t *)c->data)[i]);
    if (!store_is_credential_name(c->name, c->name_bytes))
        abort();
}

static void check(parse_fn *parse, void (*print)(FILE *, const struct command *), const char *line,
                  size_t bytes)
{
    static uint32_t groups[COMMAND_MAX_GROUPS];
    struct fleet_request request, again;
    char why[FLEET_WHY_BYTES] = "", text[FLEET_LINE_BYTES] = "";
    bool valid = parse(&request, line, bytes, why);
    if (valid == (why[0] != '\0'))
        abort();
    if (!valid)
        return;
    FILE *out = fmemopen(text, sizeof(text), "w");
    print(out, &request.command);
    if (fclose(out) != 0 || !parse(&again, text, strlen(text), why))
        abort();
    struct buf *first = command_encode(&request.command), *second = command_encode(&again.command);
    if (!first || !second || !command_decode(&again.command, groups, first->data, first->bytes))
        abort();
    fuzz_expect(first->data, first->bytes, second->data, second->bytes);
    buf_unref(first);
    buf_unref(second);
}

void fuzz_one(const uint8_t *input, size_t bytes)
{
    check(fleet_text_parse_volume, print_volume, (const char *)input, bytes);
    check(fleet_text_parse_client, print_client, (const char *)input, bytes);
}
