# SPDX-License-Identifier: MIT
from buffering import program  # noqa: F401
