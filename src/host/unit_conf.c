/* SPDX-License-Identifier: MIT */
#include "host/unit_conf.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/report.h"

static const char byte_order_mark[] = "\xef\xbb\xbf";

/* The variable that this line was meant to set, but does not; NULL: none. */
static const char *ignored_variable(const char *line)
{
    static const char *const names[] = {"OPTIONS", "MOUNTPOINT"};
    const char *start = line + strspn(line, " \t"), *end = strchr(start, '=');
    if (!end || strcspn(start, "#;") < (size_t)(end - start))
        return NULL;
    while (end > start && isblank((unsigned char)end[-1]))
        end--;
    const char *word = end; /* the last one before the '=' */
    while (word > start && (isalnum((unsigned char)word[-1]) || strchr("_/-.", word[-1])))
        word--;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        size_t bytes = strlen(names[i]);
        if ((size_t)(end - word) == bytes && strncasecmp(word, names[i], bytes) == 0)
            return word == start && strncmp(word, names[i], bytes) == 0 ? NULL : names[i];
    }
    return NULL;
}

bool unit_conf_is_valid(const char *path)
{
    FILE *file = fopen(path, "re");
    if (!file)
        return true;
    char *line = NULL;
    size_t capacity = 0;
    const char *name = NULL;
    unsigned number = 0;
    while (!name && getline(&line, &capacity, file) > 0) {
        name = ignored_variable(line);
        number++;
    }
    if (name && strncmp(line, byte_order_mark, strlen(byte_order_mark)) == 0)
        report_error("%s, line %u: systemd ignores %s after a byte order mark; save the file as "
                     "UTF-8 without a BOM",
                     path, number, name);
    else if (name)
        report_error("%s, line %u: systemd ignores this setting; start the line with %s=, in upper "
                     "case and without `export`",
                     path, number, name);
    free(line);
    fclose(file);
    return !name;
}
