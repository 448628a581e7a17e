/* SPDX-License-Identifier: MIT */
#include "http/key.h"

#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/memory.h"

static const char too_long[] = "the key is longer than 4,095 bytes";

static bool equals(const char *name, size_t bytes, const char *word)
{
    return bytes == strlen(word) && memcmp(name, word, bytes) == 0;
}

bool key_is_special(const char *name, size_t bytes)
{
    return equals(name, bytes, ".raft") || equals(name, bytes, ".status") ||
           equals(name, bytes, ".leader");
}

static const char *check_name(const char *name, size_t bytes, bool in_root)
{
    if (bytes == 0)
        return "the key has an empty component (// or a leading /)";
    if (equals(name, bytes, ".") || equals(name, bytes, ".."))
        return "the key has the component . or ..";
    if (bytes > NAME_MAX)
        return "the key has a component longer than 255 bytes";
    if (in_root && key_is_special(name, bytes))
        return "special files are not keys";
    return NULL;
}

const char *key_from_path(const char *path, size_t bytes, char key[KEY_BYTES])
{
    if (memchr(path, '\0', bytes))
        return "the key contains a NUL byte";
    for (size_t at = 0; at < bytes;) {
        const char *slash = memchr(path + at, '/', bytes - at);
        size_t name_bytes = slash ? (size_t)(slash - path) - at : bytes - at;
        const char *why = check_name(path + at, name_bytes, at == 0);
        if (why)
            return why;
        at += name_bytes + 1;
    }
    if (bytes > 0 && path[bytes - 1] == '/')
        bytes--;
    if (bytes >= KEY_BYTES)
        return too_long;
    memcpy(key, path, bytes);
    key[bytes] = '\0';
    return NULL;
}

static int hex_digit(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    return c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

const char *key_percent_decode(const char *url, char *out, size_t capacity, size_t *bytes)
{
    for (*bytes = 0; *url; url++) {
        char byte = *url;
        if (byte == '%') {
            int high = hex_digit(url[1]), low = high < 0 ? -1 : hex_digit(url[2]);
            if (low < 0)
                return "% must be followed by two hexadecimal digits";
            byte = (char)(high * 16 + low);
            url += 2;
        }
        if (*bytes == capacity)
            return too_long;
        out[(*bytes)++] = byte;
    }
    return NULL;
}

const char *key_from_url(const char *url, char key[KEY_BYTES])
{
    char path[KEY_BYTES];
    size_t bytes;
    const char *why = key_percent_decode(url, path, sizeof(path), &bytes);
    return why ? why : key_from_path(path, bytes, key);
}

bool key_is_within(const char *key, const char *prefix)
{
    size_t n = strlen(prefix);
    return n == 0 || (strncmp(key, prefix, n) == 0 && (key[n] == '\0' || key[n] == '/'));
}

size_t key_next_character(const char *data, size_t bytes, uint32_t *code)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    const unsigned char *in = (const unsigned char *)data;
    *code = in[0];
    if (in[0] < 0x80)
        return 1;
    size_t length = in[0] >= 0xf0 ? 4 : in[0] >= 0xe0 ? 3 : 2;
    if (in[0] < 0xc0 || in[0] > 0xf4 || length > bytes)
        return 0;
    *code &= 0xffu >> (length + 1);
    for (size_t i = 1; i < length; i++) {
        if ((in[i] & 0xc0) != 0x80)
            return 0;
        *code = *code << 6 | (in[i] & 0x3fu);
    }
    bool surrogate = *code >= 0xd800 && *code <= 0xdfff;
    return *code < least[length] || *code > 0x10ffff || surrogate ? 0 : length;
}

bool key_is_text(const char *data, size_t bytes)
{
    for (size_t at = 0, length; at < bytes; at += length) {
        uint32_t code;
        length = key_next_character(data + at, bytes - at, &code);
        if (length == 0 || code == 0)
            return false;
    }
    return true;
}

static bool is_shown(uint32_t code)
{
    bool control = code < ' ' || (code >= 0x7f && code <= 0x9f);
    bool reorders = code == 0x61c || code == 0x200e || code == 0x200f ||
                    (code >= 0x2028 && code <= 0x202e) || (code >= 0x2066 && code <= 0x2069);
    return !control && !reorders && code != '\\';
}

char *key_to_text(const char *data, size_t bytes)
{
    char *text = memory_alloc(ESCAPE_BYTES * bytes + 1), *out = text;
    for (size_t at = 0; at < bytes;) {
        uint32_t code;
        size_t length = key_next_character(data + at, bytes - at, &code);
        if (length > 0 && is_shown(code)) {
            out = mempcpy(out, data + at, length);
            at += length;
        } else {
            out += sprintf(out, "\\%03o", (unsigned char)data[at++]);
        }
    }
    *out = '\0';
    return text;
}
