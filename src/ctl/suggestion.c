/* SPDX-License-Identifier: MIT */
#include "ctl/suggestion.h"

#include <string.h>

static const char undo[] = "use raftfsctl undo PATH, with --last or --to WHEN for a directory";
static const char check[] = "use raftfs --check-backup FILE";
static const char restore[] = "use raftfsctl restore FILE PATH for one directory, or raftfs "
                              "--restore FILE -data DIR, which creates a new cluster";

static const struct equivalent {
    const char *name;
    const char *next; /* NULL: any */
    const char *advice;
} equivalents[] = {
    {"list", NULL, "use raftfsctl ls PATH, or raftfsctl get --prefix PREFIX"},
    {"cat", NULL, "use raftfsctl get KEY"},
    {"set", NULL, "use raftfsctl put KEY VALUE"},
    {"kv", NULL, "use raftfsctl get, put or rm"},
    {"del", NULL, "use raftfsctl rm KEY"},
    {"delete", NULL, "use raftfsctl rm KEY"},
    {"remove", NULL, "use raftfsctl rm KEY, or raftfsctl members remove NAME"},
    {"history", NULL, "use raftfsctl log PATH"},
    {"rollback", NULL, undo},
    {"revert", NULL, undo},
    {"lslocks", NULL, "use raftfsctl locks"},
    {"unlock", NULL, "end the process that holds the lock; raftfsctl locks names it"},
    {"health", NULL, "use raftfsctl status"},
    {"endpoint", NULL, "use raftfsctl status"},
    {"leader", NULL, "raftfsctl status shows the leader, and raftfsctl lead NAME changes it"},
    {"move-leader", NULL, "use raftfsctl lead NAME"},
    {"member", NULL, "use raftfsctl members"},
    {"backup", "restore", restore},
    {"backup", "check", check},
    {"backup", "verify", check},
    {"backup", "status", check},
    {"backup", "list", "backups are ordinary files, so use ls where you keep them"},
    {"backup", "create", "use raftfsctl backup FILE"},
    {"backup", "save", "use raftfsctl backup FILE"},
    {"backup", "help", "use raftfsctl help backup"},
    {"check-conf", NULL, "use raftfs --check-conf FILE"},
    {"snapshot", "save", "use raftfsctl backup FILE"},
    {"snapshot", "restore", restore},
    {"snapshot", "status", check},
    {"snapshot", "inspect", check},
    {"check-backup", NULL, check},
    {"version", NULL, "use raftfsctl --version"},
};

const char *suggestion_equivalent(const char *name, const char *next)
{
    for (size_t i = 0; i < sizeof(equivalents) / sizeof(equivalents[0]); i++) {
        const struct equivalent *e = &equivalents[i];
        if (strcasecmp(e->name, name) == 0 && (!e->next || (next && !strcasecmp(e->next, next))))
            return e->advice;
    }
    return NULL;
}

const char *suggestion_option(const char *name)
{
    static const char *const options[][2] = {
        {"json", "-o json"},       {"format", "-o json"},   {"output", "-o json"},
        {"write-out", "-o json"},  {"mount", "-m DIR"},     {"mountpoint", "-m DIR"},
        {"mount-point", "-m DIR"}, {"endpoints", "-m DIR"}, {"timeout", "-t SECONDS"},
        {"lines", "-n LINES"},     {"limit", "-n LINES"},   {"y", "--yes"},
        {"recurse", "--prefix"},   {"rev", "--at INDEX"},   {"revision", "--at INDEX"},
    };
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++)
        if (strcasecmp(options[i][0], name) == 0)
            return options[i][1];
    return NULL;
}
