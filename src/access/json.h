/* SPDX-License-Identifier: MIT */
/*
 * json.h - prints JSON on standard output, for `-o json`.
 *
 * Each call adds one value to the object or array that is open. `name` is the member's name in an
 * object, and NULL elsewhere. The end of the outermost value ends the line. What is not known is
 * null, never 0 or "".
 */
#ifndef RAFTFS_ACCESS_JSON_H
#define RAFTFS_ACCESS_JSON_H

#include <stddef.h>
#include <stdint.h>

void json_begin_object(const char *name);
void json_end_object(void);
void json_begin_array(const char *name);
void json_end_array(void);

void json_add_null(const char *name);
void json_add_bool(const char *name, bool value);
void json_add_number(const char *name, uint64_t value);
void json_add_number_if(const char *name, bool is_known, uint64_t value); /* else null */
void json_add_signed(const char *name, int64_t value);

/* Text for people; bytes that are not UTF-8 become U+FFFD. NULL gives null. */
void json_add_string(const char *name, const char *text);

/*
 * A path or a value, which must arrive exactly: if it is not UTF-8, the member is NAME_base64. NULL
 * gives null. Only in an object.
 */
void json_add_bytes(const char *name, const void *data, size_t bytes);

#endif
