/* SPDX-License-Identifier: MIT */
/* What raftfs-http decodes. Each input is tried as a URL, as a name to show, as a token file and as
 * base64. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "access/base64.h"
#include "base/escape.h"
#include "base/memory.h"
#include "fuzz.h"
#include "http/tokens.h"

static void try_url(const char *input, size_t bytes)
{
    char *url = memcpy(memory_zalloc(bytes + 1), input, bytes);
    char key[KEY_BYTES], framed[KEY_BYTES + 2];
    if (!key_from_url(url, key) && *key) {
        snprintf(framed, sizeof(framed), "/%s/", key);
        if (strstr(framed, "//") || strstr(framed, "/./") || strstr(framed, "/../") ||
            key_is_within(key, ".raft") || key_is_within(key, ".status"))
            abort();
    }
    memory_free(url);
}

static void try_name(const char *input, size_t bytes)
{
    char *text = key_to_text(input, bytes);
    size_t length = strlen(text);
    if (!key_is_text(text, length) || strpbrk(text, "\r\n\x1b\x7f") ||
        !escape_decode(text, &length) || length != bytes)
        abort();
    fuzz_expect(text, length, input, bytes);
    memory_free(text);
}

static void try_tokens(const char *input, size_t bytes)
{
    char why[TOKENS_WHY_BYTES] = "";
    struct tokens *tokens = tokens_parse(input, bytes, why);
    if ((tokens != NULL) != (*why == '\0') || (tokens && tokens_find_shorter(tokens, 1)))
        abort();
    tokens_free(tokens);
}

static void try_base64(const char *input, size_t bytes)
{
    struct array text = {0}, data = {0};
    base64_decode(&data, input, bytes);
    data.bytes = 0;
    base64_encode(&text, input, bytes);
    if (!base64_decode(&data, text.data, text.bytes) || data.bytes != bytes)
        abort();
    if (bytes)
        fuzz_expect(data.data, data.bytes, input, bytes);
    array_free(&text);
    array_free(&data);
}

void fuzz_one(const uint8_t *input, size_t bytes)
{
    try_url((const char *)input, bytes);
    try_name((const char *)input, bytes);
    try_tokens((const char *)input, bytes);
    try_base64((const char *)input, bytes);
}
