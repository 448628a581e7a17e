/* SPDX-License-Identifier: MIT */
#include "ctl/help.h"

#include <stdio.h>

#include "access/json.h"
#include "base/array.h"

static const struct topic {
    const char *command;
    const char *example;
} topics[] = {
    {"get", "get --prefix app/"},
    {"put", "put -p app/port 5432"},
    {"rm", "rm app/port"},
    {"sync", "sync ./conf app --delete --dry-run"},
    {"txn", "txn changes.txt"},
    {"log", "log /app -n 20"},
    {"diff", "diff /app/port --to 10m"},
    {"undo", "undo /app/port"},
    {"forget", "forget /app/password"},
    {"status", "status -o json"},
    {"members", "members add node4 10.0.0.4:8001"},
    {"volume", "volume create apps/web --quota 64M"},
    {"client", "client add web1 apps/web ro > web1.key"},
    {"watch", "watch proxy --exec 'nginx -s reload'"},
    {"wait", "wait -t 30"},
    {"lead", "lead node2"},
    {"restart", "restart -t 60"},
    {"snapshot", "snapshot"},
    {"backup", "backup backup.db"},
    {"verify", "verify --deep"},
    {"lock", "lock -t 60 nightly -- ./report.sh"},
    {"locks", "locks app/job.lock"},
    {"help", "help put"},
};

enum { TOPICS = sizeof(topics) / sizeof(topics[0]) };

static bool begins_form(const char *line, const char *command)
{
    size_t bytes = strlen(command);
    return strncmp(line, "  ", 2) == 0 && strncmp(line + 2, command, bytes) == 0 &&
           strchr(" \n", line[2 + bytes]);
}

/* The lines of a command, with a NUL after them. */
static struct array find_forms(const char *usage, const char *command)
{
    struct array forms = {0};
    bool is_wanted = false;
    for (const char *line = usage, *end; (end = strchr(line, '\n')); line = end + 1) {
        if (strncmp(line, "   ", 3) != 0)
            is_wanted = begins_form(line, command);
        if (is_wanted)
            array_append(&forms, line, (size_t)(end + 1 - line));
    }
    array_append(&forms, "", 1);
    return forms;
}

static void print_topic(const char *usage, const struct topic *topic, bool json)
{
    char example[128];
    struct array forms = find_forms(usage, topic->command);
    snprintf(example, sizeof(example), "raftfsctl %s", topic->example);
    if (json) {
        json_begin_object(NULL);
        json_add_string("command", topic->command);
        json_add_string("usage", forms.data);
        json_add_string("example", example);
        json_end_object();
    } else {
        printf("usage: raftfsctl [OPTIONS] %s …\n\n%s\nExample:\n  %s\n\n"
               "raftfsctl --help has the common OPTIONS, and raftfsctl(1) the details.\n",
               topic->command, forms.data, example);
    }
    array_free(&forms);
}

bool help_print(const char *usage, const char *command, bool json)
{
    if (command) {
        const struct topic *topic = topics;
        while (topic < topics + TOPICS && strcmp(topic->command, command) != 0)
            topic++;
        if (topic < topics + TOPICS)
            print_topic(usage, topic, json);
        return topic < topics + TOPICS;
    }
    if (!json) {
        fputs(usage, stdout);
        return true;
    }
    json_begin_array(NULL);
    for (const struct topic *topic = topics; topic < topics + TOPICS; topic++)
        print_topic(usage, topic, true);
    json_end_array();
    return true;
}
