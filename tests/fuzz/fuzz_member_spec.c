/* SPDX-License-Identifier: MIT */
/* A line written to .raft/members/NAME parses alike after it was formatted and parsed again. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "fuzz.h"
#include "node/admin/member_spec.h"

void fuzz_one(const uint8_t *input, size_t bytes)
{
    static const char *const roles[] = {"", "voter", "nonvoter"};
    char *line = memory_alloc(bytes + 1), text[2 * RAFT_ADDRESS_BYTES];
    struct member_spec spec, again;
    memcpy(line, input, bytes);
    line[bytes] = '\0';
    if (member_spec_parse(&spec, line)) {
        snprintf(text, sizeof(text), "%s %s", spec.address, roles[spec.role]);
        if (!member_spec_parse(&again, text) || again.role != spec.role ||
            strcmp(again.address, spec.address) != 0)
            abort();
    }
    memory_free(line);
}
