/* SPDX-License-Identifier: MIT */
#include "ctl/keys/job_tree.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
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
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    const ssize_t bytes = read(fd, text, sizeof(text) - 1);
    close(fd);
    text[bytes > 0 ? bytes : 0] = '\0';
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

/* Each thread has children of its own. A parent dies last, so that they stay listed. */
static void kill_descendants(pid_t parent, int generations)
{
    char path[NAME_MAX + 64], word[16];
    snprintf(path, sizeof(path), "/proc/%d/task", (int)parent);
    DIR *threads = generations > 0 ? opendir(path) : nullptr;
    if (!threads)
        return;
    for (const struct dirent *entry; (entry = readdir(threads));) {
        snprintf(path, sizeof(path), "/proc/%d/task/%s/children", (int)parent, entry->d_name);
        FILE *children = fopen(path, "re");
        if (!children)
            continue;
        for (pid_t child; fscanf(children, "%15s", word) == 1 &&
                          (child = (pid_t)strtol(word, nullptr, 10)) > 0;) {
            kill_descendants(child, generations - 1);
            kill(child, SIGKILL);
        }
        fclose(children);
    }
    closedir(threads);
}

/* The second walk is for those that this process has adopted during the first. */
void job_tree_kill_promptly(pid_t group)
{
    kill(-group, SIGKILL);
    kill_descendants(getpid(), MOST_ANCESTORS);
    kill_descendants(getpid(), MOST_ANCESTORS);
}
