/* SPDX-License-Identifier: MIT */
#include "ctl/connections.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/json.h"

/* NULL: it cannot be read. */
static const char *load(const struct ctl *ctl)
{
    static bool loaded;
    static char *text;
    size_t capacity = 0;
    if (loaded)
        return text;
    loaded = true;
    int fd = ctl_open(ctl, ".raft/connections", O_RDONLY);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "r");
    if (!file || getdelim(&text, &capacity, '\0', file) < 0) {
        bool empty = file && feof(file);
        if (!empty)
            ctl_fail(CTL_DONE, "%s/.raft/connections: %s", ctl->mount, strerror(errno));
        free(text);
        text = empty ? strdup("") : NULL;
    }
    if (file)
        fclose(file);
    return text;
}

/* `fields`: ADDRESS lag=N version=TEXT. */
static void add_json(const char *fields)
{
    char address[160] = "", lag[24] = "", version[80] = "";
    sscanf(fields, "%159s lag=%23s version=%79[^\n]", address, lag, version);
    json_begin_object(NULL);
    json_add_string("address", address);
    json_add_number("lag", strtoull(lag, NULL, 10));
    json_add_string("version", version);
    json_end_object();
}

void connections_print(const struct ctl *ctl, const char *credential)
{
    const char *line = load(ctl);
    size_t name_bytes = strlen(credential);
    if (!line && ctl->json)
        json_add_null("connections");
    if (!line)
        return;
    if (ctl->json)
        json_begin_array("connections");
    for (const char *end; (end = strchr(line, '\n')); line = end + 1) {
        if (strncmp(line, credential, name_bytes) != 0 || line[name_bytes] != ' ')
            continue;
        const char *fields = line + name_bytes + 1;
        if (ctl->json)
            add_json(fields);
        else
            printf("  connected from %.*s\n", (int)(end - fields), fields);
    }
    if (ctl->json)
        json_end_array();
}
