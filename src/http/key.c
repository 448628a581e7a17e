/* SPDX-License-Identifier: MIT */
#include "http/key.h"

#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/memory.h"
#include "base/utf8.h"
#include "formats/names.h"

static const char too_long[] = "the key is longer than 4,095 bytes";

static bool equals(const char *name, size_t bytes, const char *word)
{
    return bytes == strlen(word) && memcmp(name, word, bytes) == 0;
}

static const char *check_name(const char *name, size_t bytes, bool in_root)
{
    if (bytes == 0)
        return "the key has an empty component (// or a leading /)";
    if (equals(name, bytes, ".") || equals(name, bytes, ".."))
        return "the key has the component . or ..";
    if (bytes > NAME_MAX)
        return "the key has a component longer than 255 bytes";
    if (in_root && name_is_reserved(name, bytes))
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

bool key_is_text(const char *data, size_t bytes)
{
    for (size_t at = 0, length; at < bytes; at += length) {
        uint32_t code;
        length = utf8_decode(data + at, bytes - at, &code);
        if (length == 0 || code == 0)
            return false;
    }
    return true;
}

char *key_to_text(const char *data, size_t bytes)
{
    char *text = memory_alloc(ESCAPE_BYTES * bytes + 1), *out = text;
    for (size_t at = 0; at < bytes;) {
        uint32_t code;
        size_t length = utf8_decode(data + at, bytes - at, &code);
        if (length > 0 && utf8_is_printable(code) && code != '\\') {
            out = mempcpy(out, data + at, length);
            at += length;
        } else {
            out += sprintf(out, "\\%03o", (unsigned char)data[at++]);
        }
    }
    *out = '\0';
    return text;
}
