/* SPDX-License-Identifier: MIT */
/* output.c - errors and progress, on standard error, and text that is safe for a terminal. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "base/utf8.h"
#include "ctl/ctl.h"

static bool progress_shown;

static void append_printable(struct array *out, const char *text, size_t bytes, bool keeps_layout)
{
    for (size_t length; bytes; text += length, bytes -= length) {
        uint32_t code;
        length = utf8_decode(text, bytes, &code);
        if (length &&
            (utf8_is_printable(code) || (keeps_layout && (code == '\n' || code == '\t')))) {
            array_append(out, text, length);
        } else {
            text_append(out, "\\%03o", (unsigned char)*text);
            length = 1;
        }
    }
    array_append(out, "", 1);
}

const char *ctl_printable(struct array *out, const char *text)
{
    out->bytes = 0;
    append_printable(out, text, strlen(text), false);
    return out->data;
}

void ctl_print_value(const char *data, size_t bytes)
{
    struct array shown = {};
    if (!isatty(STDOUT_FILENO)) {
        fwrite(data, 1, bytes, stdout);
        return;
    }
    append_printable(&shown, data, bytes, true);
    fputs(shown.data, stdout);
    array_free(&shown);
}

void ctl_report(const char *label, const char *suffix, const char *format, va_list args)
{
    struct array shown = {0};
    char *message;
    if (vasprintf(&message, format, args) < 0)
        message = nullptr;
    ctl_progress("%s", "");
    fprintf(stderr, "raftfsctl: %s%s%s\n", label, ctl_printable(&shown, message ? message : format),
            suffix);
    array_free(&shown);
    free(message);
}

int ctl_fail(int status, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    ctl_report("", status == CTL_USAGE ? " (see raftfsctl --help)" : "", format, args);
    va_end(args);
    return status;
}

void ctl_progress(const char *format, ...)
{
    char line[256];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    if (!isatty(STDERR_FILENO) || (!line[0] && !progress_shown))
        return;
    struct array shown = {0};
    fprintf(stderr, "\r\033[K%s", ctl_printable(&shown, line));
    array_free(&shown);
    fflush(stderr);
    progress_shown = line[0] != '\0';
}
