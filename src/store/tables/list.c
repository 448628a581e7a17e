/* SPDX-License-Identifier: MIT */
#include "store/tables/list.h"

#include <stddef.h>

#define TABLE_ADDRESS(name) &name##_table,

const struct table *const table_list[] = {TABLE_LIST(TABLE_ADDRESS) NULL};
