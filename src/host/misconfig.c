/* SPDX-License-Identifier: MIT */
#include "host/misconfig.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static char texts[MISCONFIG_FILES][MISCONFIG_BYTES];

bool misconfig_set(enum misconfig_file file, const char *text)
{
    char line[MISCONFIG_BYTES] = "";
    snprintf(line, sizeof(line), "%s", text);
    for (char *at = line; *at; at++)
        if ((unsigned char)*at < ' ')
            *at = ' ';
    pthread_mutex_lock(&lock);
    bool changed = strcmp(texts[file], line) != 0;
    memcpy(texts[file], line, sizeof(line));
    pthread_mutex_unlock(&lock);
    return changed;
}

bool misconfig_get(enum misconfig_file file, char out[MISCONFIG_BYTES])
{
    pthread_mutex_lock(&lock);
    memcpy(out, texts[file], MISCONFIG_BYTES);
    pthread_mutex_unlock(&lock);
    return out[0] != '\0';
}
