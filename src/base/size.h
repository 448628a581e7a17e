/* SPDX-License-Identifier: MIT */
/*
 * size.h - sizes as people type them. As in coreutils, 64M and 64MiB are binary, and 64MB is
 * decimal. 64Mi is binary too, as in Kubernetes.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_BASE_SIZE_H
#define RAFTFS_BASE_SIZE_H

#include <ctype.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* In bytes. 0: it is no size, or above `most`. */
static inline uint64_t size_parse(const char *text, uint64_t most)
{
    static const char units[] = "KMGTP";
    char *end;
    text += strspn(text, " ");
    double size = strtod(text, &end);
    if (end == text || strspn(text, "0123456789.") != (size_t)(end - text))
        return 0;
    end += strspn(end, " ");
    const char *unit = *end ? strchr(units, toupper((unsigned char)*end)) : NULL;
    const char *suffix = unit ? end + 1 : end;
    bool decimal = strcasecmp(suffix, "B") == 0;
    bool binary = unit && (strcasecmp(suffix, "iB") == 0 || strcasecmp(suffix, "i") == 0);
    if (*suffix && !decimal && !binary)
        return 0;
    for (const char *u = units; unit && u <= unit; u++)
        size *= decimal ? 1000 : 1024;
    return size <= (double)most ? (uint64_t)size : 0;
}

#endif
