/* SPDX-License-Identifier: MIT */
/* fault_text.c - parses faults and events. */
#include "schedule/fault_text.h"

#include <string.h>

#include "base/text.h"
#include "machine/clock.h"
#include "machine/daemon.h"

static bool take_event_word(struct words *line, const char *what, char out[EVENT_WORD_BYTES])
{
    struct word word;
    if (!words_take(line, what, &word))
        return false;
    if (word.bytes >= EVENT_WORD_BYTES)
        return words_refuse(line, "'%s' is too long for %s", word.text, what);
    if (strcmp(word.text, "*") != 0)
        memcpy(out, word.text, word.bytes + 1);
    return true;
}

bool fault_text_parse_event(struct words *line, struct trigger *out)
{
    int64_t count;
    *out = (struct trigger){.count = 1};
    if (!take_event_word(line, "the event's subject", out->subject) ||
        !take_event_word(line, "the event's verb", out->verb))
        return false;
    if (words_are_left(line) && *line->rest != '#' &&
        !take_event_word(line, "the event's object", out->object))
        return false;
    if (!words_are_left(line) || *line->rest != '#')
        return words_end(line);
    line->rest++;
    if (!words_take_number(line, "the event's count", &count))
        return false;
    out->count = (unsigned)count;
    return count > 0 ? words_end(line) : words_refuse(line, "events are counted from 1");
}

const struct fault_type *fault_text_type(const char *name)
{
    for (const struct fault_type *type = fault_types; type < fault_types + FAULT_KINDS; type++)
        if (strcmp(type->name, name) == 0)
            return type;
    return NULL;
}

static bool refuse_kind(struct words *line, const char *name)
{
    struct text text = {line->error, sizeof(line->error), 0};
    text_add(&text, "'%s' is none of the faults:", name);
    for (const struct fault_type *type = fault_types; type < fault_types + FAULT_KINDS; type++)
        text_add(&text, " %s", type->name);
    return false;
}

static bool take_target(struct words *line, int *node)
{
    if (words_skip(line, "there"))
        *node = FAULT_AT_EVENT;
    else if (words_skip(line, "leader"))
        *node = FAULT_AT_LEADER;
    else
        return words_take_node(line, NODES, node);
    return true;
}

bool fault_text_parse(struct words *line, struct fault *out)
{
    struct word kind;
    int64_t length_us = 0, delay_us = 0;
    if (!words_take(line, "the kind of fault", &kind))
        return false;
    const struct fault_type *type = fault_text_type(kind.text);
    if (!type)
        return refuse_kind(line, kind.text);
    *out = (struct fault){.kind = (enum fault_kind)(type - fault_types)};
    if (!type->strikes_all && !take_target(line, &out->node))
        return false;
    if (type->has_length && !words_skip(line, "for"))
        return words_refuse(line, "%s needs `for DURATION`", type->name);
    if ((type->has_length && !words_take_duration(line, &length_us)) ||
        (words_skip(line, "delayed") && !words_take_duration(line, &delay_us)))
        return false;
    out->length_ms = (uint32_t)(length_us / MS);
    out->delay_us = (uint32_t)delay_us;
    if (words_skip(line, "when"))
        return fault_text_parse_event(line, &out->when);
    if (out->node == FAULT_AT_EVENT)
        return words_refuse(line, "`there` needs `when EVENT`");
    return words_end(line);
}
