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

/*
 * Reading `stat` would wait for any process whose execve(2) waits for a stalled mount
 * (fuse/caller/caller.h). `status` takes no such lock, and escapes the newlines of a name.
 */
static bool read_process(pid_t pid, struct process *p)
{
    char path[64], text[512];
    snprintf(path, sizeof(path), "/proc/%d/status", (int)pid);
    FILE *file = fopen(path, "re");
    if (!file)
        return false;
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    fclose(file);
    const char *state = strstr(text, "\nState:"), *parent = strstr(text, "\nPPid:");
    p->group = getpgid(pid);
    return state && parent && sscanf(state, " State: %c", &p->state) == 1 &&
           sscanf(parent, " PPid: %d", &p->parent) == 1;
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
