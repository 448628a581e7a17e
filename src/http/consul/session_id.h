/* SPDX-License-Identifier: MIT */
/*
 * session_id.h - a session's ID: a UUID in lower case. Its last eight digits identify the
 * sessions' directory, and the others are random. Pure; any thread.
 */
#ifndef RAFTFS_HTTP_CONSUL_SESSION_ID_H
#define RAFTFS_HTTP_CONSUL_SESSION_ID_H

#include <stddef.h>

enum { SESSION_ID_BYTES = 36, SESSION_IDENTITY_BYTES = 8 };

static inline bool session_id_has_dash_at(size_t i)
{
    return i == 8 || i == 13 || i == 18 || i == 23;
}

/* Only a valid ID may become part of a path. */
static inline bool session_id_is_valid(const char *text, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        bool is_digit = (text[i] >= '0' && text[i] <= '9') || (text[i] >= 'a' && text[i] <= 'f');
        if (session_id_has_dash_at(i) ? text[i] != '-' : !is_digit)
            return false;
    }
    return bytes == SESSION_ID_BYTES;
}

#endif
