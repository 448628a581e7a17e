/* SPDX-License-Identifier: MIT */
#include "node/admin/member_spec.h"

#include <stdio.h>
#include <string.h>

#include "backend.h"

static bool add_word(struct member_spec *spec, const char *word)
{
    if (strcmp(word, "voter") == 0 || strcmp(word, "nonvoter") == 0) {
        bool first = spec->role == ROLE_ANY;
        spec->role = *word == 'v' ? ROLE_VOTER : ROLE_NONVOTER;
        return first;
    }
    bool first = spec->address[0] == '\0';
    snprintf(spec->address, sizeof(spec->address), "%s", word);
    return first && raft_net_is_address(word, strlen(word));
}

bool member_spec_parse(struct member_spec *spec, const char *line)
{
    char copy[BACKEND_TEXT_BYTES], *save = NULL;
    *spec = (struct member_spec){0};
    snprintf(copy, sizeof(copy), "%s", line);
    char *word = strtok_r(copy, " \t\n", &save);
    bool good = word != NULL;
    for (; good && word; word = strtok_r(NULL, " \t\n", &save))
        good = add_word(spec, word);
    return good;
}
