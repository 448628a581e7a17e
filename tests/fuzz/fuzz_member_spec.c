/* SPDX-License-Identifier: MIT */
/* What is written to .raft/members/NAME. What it says, written as that file shows it, says the
 * same. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "fuzz.h"
#include "node/requests/wish.h"

void fuzz_one(const uint8_t *input, size_t bytes)
{
    static const char *const roles[] = {"", "voter", "nonvoter"};
    char *line = memory_alloc(bytes + 1), text[2 * RAFT_ADDRESS_BYTES];
    struct wish wish, again;
    memcpy(line, input, bytes);
    line[bytes] = '\0';
    if (wish_parse(&wish, line)) {
        snprintf(text, sizeof(text), "%s %s", wish.address, roles[wish.role]);
        if (!wish_parse(&again, text) || again.role != wish.role ||
            strcmp(again.address, wish.address) != 0)
            abort();
    }
    memory_free(line);
}
