/* SPDX-License-Identifier: MIT */
#include "node/requests/wish.h"

#include <stdio.h>
#include <string.h>

#include "backend.h"

static bool add_word(struct wish *wish, const char *word)
{
    if (strcmp(word, "voter") == 0 || strcmp(word, "nonvoter") == 0) {
        bool first = wish->role == ROLE_ANY;
        wish->role = *word == 'v' ? ROLE_VOTER : ROLE_NONVOTER;
        return first;
    }
    bool first = wish->address[0] == '\0';
    snprintf(wish->address, sizeof(wish->address), "%s", word);
    return first && raft_net_is_address(word, strlen(word));
}

bool wish_parse(struct wish *wish, const char *line)
{
    char copy[BACKEND_TEXT_BYTES], *save = NULL;
    *wish = (struct wish){0};
    snprintf(copy, sizeof(copy), "%s", line);
    char *word = strtok_r(copy, " \t\n", &save);
    bool good = word != NULL;
    for (; good && word; word = strtok_r(NULL, " \t\n", &save))
        good = add_word(wish, word);
    return good;
}
