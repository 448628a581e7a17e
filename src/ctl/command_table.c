/* SPDX-License-Identifier: MIT */
#include "ctl/command_table.h"

#include <limits.h>
#include <string.h>

/* clang-format off */
#define WHEN "an index from log, a duration ago such as 10m, or a time such as 09:30"
#define VOLUME_FLAGS {.flag = FLAG_QUOTA}, {.flag = FLAG_FILES}, {.flag = FLAG_SYMLINKS}, \
                     {.flag = FLAG_CACHED}, {.flag = FLAG_BUFFERED}
#define VIEW_FLAGS {.flag = FLAG_AT}, {.flag = FLAG_BACKUP, .style = STYLE_ALTERNATIVE}

const struct command command_table[] = {
    {.name = "get", .operands = "KEY…", .least = 1, .most = INT_MAX, .path = 1,
     .flags = {VIEW_FLAGS}, .check = ctl_check_view,
     .run = ctl_get, .traits = COMMAND_EXPLAINS_OUTAGE | COMMAND_VIEWS_BACKUP,
     .summary = "print values, all as of one moment",
     .example = "get --prefix app/"},
    /* It refuses a second prefix itself. */
    {.name = "get", .operands = "PREFIX", .least = 1, .most = INT_MAX, .path = 1,
     .flags = {{.flag = FLAG_PREFIX, .style = STYLE_REQUIRED}, VIEW_FLAGS},
     .check = ctl_check_view, .run = ctl_get,
     .traits = COMMAND_EXPLAINS_OUTAGE | COMMAND_VIEWS_BACKUP | COMMAND_SHOWS_FLAGS_FIRST,
     .summary = "print each key that starts with PREFIX, and on the next line its value"},

    {.name = "ls", .operands = "[PATH]", .most = 1, .path = 1,
     .flags = {{.flag = FLAG_LONG}, {.flag = FLAG_RECURSIVE}, VIEW_FLAGS},
     .check = ctl_check_view,
     .run = ctl_ls, .traits = COMMAND_EXPLAINS_OUTAGE | COMMAND_VIEWS_BACKUP,
     .summary = "list a directory: now, at an earlier moment, or in a backup",
     .example = "ls app -l --at 10m"},

    {.name = "put", .operands = "KEY [VALUE]", .least = 1, .most = 2, .path = 1,
     .flags = {{.flag = FLAG_PARENTS},
               {.flag = FLAG_TTL},
               {.flag = FLAG_IF_REVISION,
                .explanation = "only if the key has the revision N, which get -o json shows"},
               {.flag = FLAG_IF_ABSENT, .style = STYLE_ALTERNATIVE,
                .explanation = "only if the key does not exist"}},
     .before_flags = ctl_protect_value,
     .run = ctl_put, .traits = COMMAND_EXPLAINS_OUTAGE | COMMAND_HAS_SECRET,
     .summary = "set a value atomically (default: from standard input)",
     .example = "put -p app/port 5432"},

    {.name = "rm", .operands = "KEY…", .least = 1, .most = INT_MAX, .path = 1,
     .flags = {{.flag = FLAG_IF_REVISION,
                .explanation = "only if the first key has the revision N, which get -o json shows"}},
     .run = ctl_rm, .traits = COMMAND_EXPLAINS_OUTAGE,
     .summary = "delete keys, all or none",
     .example = "rm app/port"},

    {.name = "sync", .operands = "SRC DEST", .least = 2, .most = 2, .path = 2,
     .flags = {{.flag = FLAG_DELETE, .explanation = "also remove from DEST what SRC lacks"},
               {.flag = FLAG_DRY_RUN},
               {.flag = FLAG_ATOMIC},
               {.flag = FLAG_EXCLUDE, .style = STYLE_REPEATED,
                .explanation = "neither copy nor delete what matches, as in rsync"},
               {.flag = FLAG_NO_PERMS},
               {.flag = FLAG_OWNERS}},
     .run = ctl_sync, .traits = COMMAND_EXPLAINS_OUTAGE,
     .summary = "make the directory DEST in the mount equal to the local one SRC",
     .example = "sync ./conf app --delete --dry-run"},

    {.name = "txn", .operands = "[FILE]", .most = 1,
     .run = ctl_txn, .traits = COMMAND_EXPLAINS_OUTAGE,
     .summary = "run a transaction (default: from standard input); see raftfs-files(7)",
     .example = "txn changes.txt"},

    {.name = "log", .operands = "[PATH]", .most = 1, .path = 1,
     .origin = KEY_FROM_WORKING_DIRECTORY,
     .flags = {{.flag = FLAG_LINES}, {.flag = FLAG_SINCE}, {.flag = FLAG_UNTIL},
               {.flag = FLAG_USER}, {.flag = FLAG_NODE}},
     .run = ctl_log, .traits = COMMAND_NEEDS_MEMBER | COMMAND_MAY_BE_STALE,
     .catch_up = CATCH_UP_FOR_READS,
     .summary = "list who changed what, newest first",
     .example = "log /app -n 20"},

    {.name = "diff", .operands = "PATH", .least = 1, .most = 1, .path = 1,
     .origin = KEY_FROM_WORKING_DIRECTORY,
     .flags = {{.flag = FLAG_TO, .explanation = "compare with the value at WHEN: " WHEN},
               {.flag = FLAG_LAST, .style = STYLE_ALTERNATIVE,
                .explanation = "show the latest change in a directory, such as a sync or an rm -r"},
               {.flag = FLAG_BACKUP, .style = STYLE_ALTERNATIVE,
                .explanation = "compare with what this backup has"}},
     .check = ctl_check_moment,
     .run = ctl_diff, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_STATS,
     .summary = "compare with the previous value, or with an earlier one",
     .example = "diff /app/port --to 10m"},

    {.name = "undo", .operands = "PATH", .least = 1, .most = 1, .path = 1,
     .origin = KEY_FROM_WORKING_DIRECTORY,
     .flags = {{.flag = FLAG_TO, .explanation = "go back to WHEN: " WHEN},
               {.flag = FLAG_LAST, .style = STYLE_ALTERNATIVE,
                .explanation = "take back the latest change in a directory, such as a sync or an "
                               "rm -r"},
               {.flag = FLAG_DRY_RUN},
               {.flag = FLAG_DELETE,
                .explanation = "also remove the files that were created after WHEN"},
               {.flag = FLAG_SKIP_MISSING},
               {.flag = FLAG_EXCLUDE, .style = STYLE_REPEATED,
                .explanation = "neither restore nor delete what matches, as in rsync"}},
     .check = ctl_check_moment,
     .run = ctl_undo, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_STATS,
     .summary = "put the previous value back, or an earlier one; a directory needs --to or --last",
     .example = "undo /app/port"},

    {.name = "forget", .operands = "PATH", .least = 1, .most = 1, .path = 1,
     .origin = KEY_FROM_WORKING_DIRECTORY,
     .flags = {{.flag = FLAG_DRY_RUN,
                .explanation = "print what would be erased, and erase nothing"},
               {.flag = FLAG_VALUES}},
     .run = ctl_forget, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_READS,
     .summary = "remove a path, such as a deleted secret, from every member's history",
     .example = "forget /app/password"},

    {.name = "status",
     .run = ctl_status, .traits = COMMAND_TAKES_DATA_DIR,
     .summary = "show the cluster's health and its nodes",
     .example = "status -o json"},

    {.name = "members", .action = "list",
     .run = ctl_list_members, .traits = COMMAND_TAKES_DATA_DIR,
     .summary = "list the members: name, address, voter or nonvoter",
     .example = "members add node4 10.0.0.4:8001"},
    {.name = "members", .action = "add", .operands = "NAME HOST:PORT [voter|nonvoter]",
     .least = 2, .most = 3, .check = ctl_check_members,
     .run = ctl_members, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_REQUEST,
     .summary = "add the node that is waiting to join at that address"},
    {.name = "members", .action = "remove", .operands = "NAME", .least = 1, .most = 1,
     .check = ctl_check_members,
     .run = ctl_members, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_REQUEST,
     .summary = "remove a member"},
    {.name = "members", .action = "promote", .operands = "NAME", .least = 1, .most = 1,
     .check = ctl_check_members,
     .run = ctl_members, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_REQUEST,
     .summary = "make a member a voter"},
    {.name = "members", .action = "demote", .operands = "NAME", .least = 1, .most = 1,
     .check = ctl_check_members,
     .run = ctl_members, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_REQUEST,
     .summary = "make a member a nonvoter"},

    {.name = "volume", .action = "create", .operands = "PATH", .least = 1, .most = 1, .path = 1,
     .flags = {{.flag = FLAG_IF_ABSENT,
                .explanation = "leave an existing volume as it is, and succeed"},
               VOLUME_FLAGS},
     .check = ctl_check_volume,
     .run = ctl_volume, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_READS,
     .summary = "make a directory a volume: a tree with quotas, which clients can mount",
     .example = "volume create apps/web --quota 64M"},
    {.name = "volume", .action = "list",
     .run = ctl_volume, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_READS,
     .summary = "list the volumes, with their use and quotas"},
    {.name = "volume", .action = "set", .operands = "PATH", .least = 1, .most = 1, .path = 1,
     .flags = {VOLUME_FLAGS},
     .check = ctl_check_volume,
     .run = ctl_volume, .traits = COMMAND_NEEDS_MEMBER | COMMAND_NEEDS_FLAG,
     .catch_up = CATCH_UP_FOR_READS,
     .summary = "change a volume's quotas or options"},
    {.name = "volume", .action = "move", .operands = "PATH NEW_PATH", .least = 2, .most = 2,
     .path = 1,
     .run = ctl_volume_move, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_READS,
     .summary = "rename a volume, or a directory above one; its clients follow it"},
    {.name = "volume", .action = "remove", .operands = "PATH", .least = 1, .most = 1, .path = 1,
     .run = ctl_volume, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_READS,
     .summary = "make a volume an ordinary directory again"},

    {.name = "client", .action = "add", .operands = "NAME VOLUME ro|rw", .least = 3, .most = 3,
     .path = 2, .check = ctl_check_client,
     .run = ctl_client, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_READS,
     .summary = "print a new key that gives access to one volume",
     .example = "client add web1 apps/web ro > web1.key"},
    {.name = "client", .action = "list",
     .run = ctl_client, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_READS,
     .summary = "list the credentials, and their connected clients"},
    {.name = "client", .action = "remove", .operands = "NAME", .least = 1, .most = 1,
     .check = ctl_check_client,
     .run = ctl_client, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_READS,
     .summary = "revoke a credential"},

    {.name = "watch",
     .run = ctl_watch_status, .traits = COMMAND_TAKES_DATA_DIR,
     .summary = "print the status whenever it changes",
     .example = "watch proxy --exec 'nginx -s reload'"},
    {.name = "watch", .operands = "PATH", .least = 1, .most = 1, .path = 1,
     .run = ctl_watch,
     .summary = "print changes to a file or directory tree, made on any node"},
    {.name = "watch", .operands = "[PATH]", .most = 1, .path = 1,
     .flags = {{.flag = FLAG_SINCE, .style = STYLE_REQUIRED,
                .explanation = "start after this index, at a time such as 09:30, or a duration ago"}},
     .run = ctl_watch_since, .traits = COMMAND_NEEDS_MEMBER, .catch_up = CATCH_UP_FOR_STATS,
     .summary = "print the changes since WHEN from the history, and then live ones"},
    {.name = "watch", .operands = "[PATH]", .most = 1, .path = 1,
     .flags = {{.flag = FLAG_EXEC, .style = STYLE_REQUIRED}},
     .run = ctl_watch,
     .summary = "run COMMAND once at the start, and again after changes"},

    {.name = "wait",
     .flags = {{.flag = FLAG_TIMEOUT,
                .explanation = "give up after this time, with status 4 (default: never)"}},
     .run = ctl_wait, .traits = COMMAND_TAKES_DATA_DIR,
     .summary = "wait until this node has a quorum and has caught up",
     .example = "wait -t 30"},

    {.name = "lead", .operands = "NAME", .least = 1, .most = 1,
     .run = ctl_lead, .traits = COMMAND_NEEDS_MEMBER,
     .summary = "transfer leadership to the node NAME",
     .example = "lead node2"},

    {.name = "restart",
     .flags = {{.flag = FLAG_REREAD},
               {.flag = FLAG_TIMEOUT,
                .explanation = "stop waiting after this time, with status 4 (default: never); the "
                               "restart may still happen"}},
     .run = ctl_restart, .traits = COMMAND_TAKES_DATA_DIR,
     .summary = "replace this node's daemon by the installed binary; programs keep their open "
                "files and locks",
     .example = "restart -t 60"},

    {.name = "snapshot",
     .run = ctl_snapshot, .traits = COMMAND_NEEDS_MEMBER,
     .summary = "take a snapshot of this node now",
     .example = "snapshot"},

    {.name = "backup", .operands = "FILE", .least = 1, .most = 1,
     .run = ctl_backup, .traits = COMMAND_NEEDS_MEMBER,
     .summary = "take a snapshot and copy it to FILE (-: standard output)",
     .example = "backup backup.db"},

    {.name = "restore", .operands = "SOURCE PATH", .least = 2, .most = 2, .path = 2,
     .flags = {{.flag = FLAG_FROM}, {.flag = FLAG_MERGE}, {.flag = FLAG_DRY_RUN},
               {.flag = FLAG_FORCE}},
     .check = ctl_check_restore,
     .run = ctl_restore, .traits = COMMAND_NEEDS_MEMBER,
     .summary = "make PATH what it is in SOURCE: a backup file, a snapshot's name, or now",
     .example = "restore backup.db app --dry-run"},

    {.name = "verify",
     .flags = {{.flag = FLAG_TIMEOUT,
                .explanation = "time limit for the comparison (default: 15), and for the checks of "
                               "--deep (default: none)"}},
     .run = ctl_verify, .traits = COMMAND_NEEDS_MEMBER | COMMAND_TAKES_DATA_DIR,
     .summary = "compare the fingerprints of all replicas",
     .example = "verify --deep"},
    {.name = "verify",
     .flags = {{.flag = FLAG_DEEP, .style = STYLE_REQUIRED}, {.flag = FLAG_TIMEOUT}},
     .run = ctl_verify, .traits = COMMAND_NEEDS_MEMBER,
     .summary = "first have each node check its data against its fingerprint"},

    /* It refuses a data directory itself, with exit status 3. */
    {.name = "lock", .operands = "FILE -- COMMAND…", .least = 1, .most = INT_MAX, .path = 1,
     .flags = {{.flag = FLAG_TIMEOUT,
                .explanation = "wait this long for the lock, then exit with 124 (default: no "
                               "limit; 0: only if it is free)"}},
     .run = ctl_lock,
     .traits = COMMAND_TAKES_DATA_DIR | COMMAND_RUNS_PROGRAM | COMMAND_SHOWS_FLAGS_FIRST,
     .summary = "run a command here while holding a cluster-wide lock on FILE",
     .example = "lock -t 60 nightly -- ./report.sh"},

    {.name = "locks", .operands = "[PATH]", .most = 1, .path = 1,
     .run = ctl_locks,
     .summary = "list the holders of locks and their waiters, on all nodes",
     .example = "locks app/job.lock"},

    {.name = "help", .operands = "[COMMAND]", .traits = COMMAND_IS_HELP,
     .summary = "list all commands, or explain one and its options",
     .example = "help put"},

    {.name = NULL},
};
/* clang-format on */

const struct command *command_find(const char *name)
{
    const struct command *command = command_table;
    while (command && strcmp(command->name, name) != 0)
        command = command_next(command);
    return command;
}

const struct command *command_next_form(const struct command *form)
{
    return form[1].name && strcmp(form[1].name, form->name) == 0 ? form + 1 : NULL;
}

const struct command *command_next(const struct command *command)
{
    while (command_next_form(command))
        command++;
    return command[1].name ? command + 1 : NULL;
}

const struct flag_use *command_flag(const struct command *form, enum flag flag)
{
    for (size_t i = 0; i < COMMAND_FLAGS; i++)
        if (form->flags[i].flag == flag)
            return &form->flags[i];
    return NULL;
}

bool command_is_default(const struct command *form)
{
    return form->action && strcmp(form->action, "list") == 0;
}
