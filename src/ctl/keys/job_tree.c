/* SPDX-License-Identifier: MIT */
#include "ctl/keys/job_tree.h"

#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { MOST_ANCESTORS = 256 };

struct process {
    char state;
    pid_t parent;
    pid_t group;
};

/* The name, in parentheses, may contain anything. */
static bool read_process(pid_t pid, struct process *p)
{
    char path[64], text[512] = "";
    snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
    FILE *file = fopen(path, "re");
    if (!file)
        return false;
    size_t got = fread(text, 1, sizeof(text) - 1, file);
    fclose(file);
    const char *rest = got ? strrchr(text, ')') : NULL;
    return rest && sscanf(rest, ") %c %d %d", &p->state, &p->parent, &p->group) == 3;
}

static bool belongs(struct process p, pid_t group)
{
    for (int i = 0; i < MOST_ANCESTORS; i++) {
        if (p.group == group || p.parent == getpid())
            return true;
        if (p.parent <= 1 || !read_process(p.parent, &p))
            break;
    }
    return false;
}

/* The group comes last: a process whose parent has died may no longer be traced to it. */
int job_tree_signal(pid_t group, int signal)
{
    int count = 0;
    DIR *proc = opendir("/proc");
    if (!proc)
        return kill(-group, signal) == 0;
    for (const struct dirent *entry; (entry = readdir(proc));) {
        struct process p;
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid <= 0 || pid == getpid() || !read_process(pid, &p) || p.state == 'Z' ||
            !belongs(p, group))
            continue;
        count++;
        if (p.group != group)
            kill(pid, signal);
    }
    closedir(proc);
    kill(-group, signal);
    return count;
}
