/* SPDX-License-Identifier: MIT */
#include "fuse/special/audit.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/report.h"
#include "base/utf8.h"

enum { ACT_BYTES = 700 }; /* a longer text is cut, so that the line keeps its outcome */

static void report(fuse_req_t req, const char *act, size_t bytes, const char *outcome)
{
    char shown[ACT_BYTES + ESCAPE_BYTES + 1], *end = shown;
    size_t at = 0;
    while (at < bytes && end < shown + ACT_BYTES) {
        uint32_t code;
        const size_t length = utf8_decode(act + at, bytes - at, &code);
        const bool is_plain = length && utf8_is_printable(code);
        if (is_plain)
            end = mempcpy(end, act + at, length);
        else
            end += sprintf(end, "\\%03o", (unsigned char)act[at]);
        at += is_plain ? length : 1;
    }
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    report_info("audit: uid %u, pid %d: %.*s%s: %s", caller->uid, caller->pid, (int)(end - shown),
                shown, at < bytes ? "..." : "", outcome);
}

void audit_log(fuse_req_t req, int status, const char *format, ...)
{
    char act[2 * ACT_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(act, sizeof(act), format, args);
    va_end(args);
    const bool is_open = status == -ETIMEDOUT || status == -EINTR;
    report(req, act, strlen(act),
           status == 0 ? "done"
           : is_open   ? "no answer, but it may take effect"
                       : strerror(-status));
}

/* Its own outcome keeps such a line from passing for one of audit_log(). */
void audit_write(fuse_req_t req, const char *data, size_t bytes)
{
    report(req, data, bytes - (bytes && data[bytes - 1] == '\n'), "announced");
    fuse_reply_write(req, bytes);
}
