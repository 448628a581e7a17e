/* SPDX-License-Identifier: MIT */
#include "ctl/history/step.h"

#include <stdio.h>
#include <string.h>

#include "base/stretch.h"
#include "formats/consul_files.h"

void step_start(struct step *step, const struct history_path *h, struct history_line *line)
{
    *step = (struct step){.index = line->index, .file = *h, .source = *h};
    step->time_ns = history_line_time_ns(line);
    step->is_file = line->path[strlen(line->path) - 1] != '/' && strcmp(line->kind, "forget") != 0;
    snprintf(step->author, sizeof(step->author), "%s %s %s", line->node, line->user,
             line->label ? line->label : "");
    bool is_renamed = line->other && strcmp(line->kind, "moved_to") == 0;
    snprintf(step->source.path, sizeof(step->source.path), "%s",
             is_renamed ? history_decode_path(line->other) : "");
    step->deletes = strcmp(line->kind, "delete") == 0 ||
                    consul_replaces_directory(step->source.path, line->path);
}

bool step_is_soon_after(const struct step *later, const struct step *earlier, uint64_t ms)
{
    return later->time_ns < earlier->time_ns + stretched(ms) * 1000000;
}

bool step_follows(const struct step *later, const struct step *earlier, uint64_t ms)
{
    return strcmp(later->author, earlier->author) == 0 && step_is_soon_after(later, earlier, ms);
}

bool step_is_unrecorded(const struct history_line *line)
{
    return strcmp(line->kind, "gap") == 0 || strcmp(line->kind, "dropped") == 0;
}
