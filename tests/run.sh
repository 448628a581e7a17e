#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# run.sh [RUN] - installs what is missing, builds, tests and counts. `run.sh --help` lists the runs.
#
# The runner is in tests/runner/. It and the tests use the system's Python, which has pytest.
set -euo pipefail
python=/usr/bin/python3

if [ ! -x $python ]; then
    if [[ $EUID != 0 || -z $(type -P apt-get) ]]; then
        echo "run.sh: $python is missing: install Python 3.10 or later (Debian's package python3)" >&2
        exit 1
    fi
    apt-get -q -o Acquire::Retries=5 update || true # an unrelated source may be down
    DEBIAN_FRONTEND=noninteractive apt-get -q -o Acquire::Retries=5 -o DPkg::Lock::Timeout=300 \
        install -y --no-install-recommends python3
fi
exec $python "$(dirname "$0")/runner/main.py" "$@"
