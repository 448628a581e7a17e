/* SPDX-License-Identifier: MIT */
/* The text of a key file: any input gives keys or an error message. */
#include <stdlib.h>
#include <string.h>

#include "fuzz.h"
#include "raft/net/keys.h"

void fuzz_one(const uint8_t *input, size_t bytes)
{
    struct keys keys;
    char why[KEYS_WHY_BYTES] = "";
    bool good = keys_parse(&keys, (const char *)input, bytes, why);
    if (keys.count > KEYS_MAX || good != (why[0] == '\0') || (good && keys.count == 0))
        abort();
}
