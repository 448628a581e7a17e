#!/bin/sh
# SPDX-License-Identifier: MIT
# embed.sh FILE... - prints C that defines, for a file a.b, the array a_b and its size a_b_bytes.
set -eu

echo '#include "http/page.h"'
for file; do
    name=$(basename "$file" | tr . _)
    bytes=$(od -A n -v -t u1 "$file")
    echo "const unsigned char ${name}[] = {"
    echo "$bytes" | sed -E 's/ *([0-9]+)/\1,/g'
    echo "};"
    echo "const size_t ${name}_bytes = sizeof($name);"
done
