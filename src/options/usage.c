/* SPDX-License-Identifier: MIT */
#include "options/usage.h"

#include <stdio.h>
#include <string.h>

#include "options/message.h"
#include "options/table.h"

constexpr int HELP_COLUMN = 22;

static const char head[] =
    "usage: raftfs [options] MOUNTPOINT\n"
    "       raftfs [options] -nomount\n"
    "       raftfs -connect HOST:PORT[,…] -key FILE [options] MOUNTPOINT\n"
    "       raftfs --new-key > FILE\n"
    "       raftfs --recover [--force] [--cut-log] -data DIR\n"
    "       raftfs --restore FILE -data DIR [-id NAME] [-addr HOST:PORT]\n"
    "       raftfs --check-backup FILE [-data DIR]\n"
    "       raftfs --check-conf FILE\n"
    "       raftfs --keeper DIR\n"
    "\n"
    "Runs one node of a cluster and mounts its Raft-replicated filesystem. See raftfs(8).\n"
    "\n";

static const char tail[] =
    "  -o id=… addr=… advertise=… join=… data=… key=… client-addr=… connect=…\n"
    "                      the options above in fstab form; join= and connect= may be repeated\n"
    "  -o …                FUSE mount options (allow_other, ro, fsname=…)\n"
    "  --help, --version\n";

/* An option that runs no node is shown with two dashes. */
static const char *prefix_of(const struct option_row *row)
{
    return row->form == FORM_O ? "-o " : row->check_change == change_never ? "--" : "-";
}

/* In characters of UTF-8. */
static int width_of(const char *text)
{
    int width = 0;
    for (; *text; text++)
        width += (*text & 0xc0) != 0x80;
    return width;
}

static void print_row(const struct option_row *row)
{
    char label[OPTIONS_FORM_BYTES];
    const char *separator = row->form == FORM_O ? "=" : " ";
    snprintf(label, sizeof(label), "  %s%s%s%s", prefix_of(row), row->name,
             row->operand ? separator : "", row->operand ? row->operand : "");
    int column = width_of(label);
    printf("%s", label);
    if (column >= HELP_COLUMN) {
        printf("\n");
        column = 0;
    }
    for (const char *line = row->help; *line; line += *line == '\n', column = 0) {
        const int bytes = (int)strcspn(line, "\n");
        printf("%*s%.*s\n", HELP_COLUMN - column, "", bytes, line);
        line += bytes;
    }
}

int options_print_usage(void)
{
    printf("%s", head);
    for (const struct option_row *row = option_rows; row->name; row++)
        if (row->help)
            print_row(row);
    return options_print("%s", tail);
}
