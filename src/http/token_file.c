/* SPDX-License-Identifier: MIT */
#include "http/token_file.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/thread.h"
#include "http/setting_file.h"
#include "http/token_text.h"
#include "http/tokens.h"

constexpr uint64_t POLL_US = 500 * 1000;
constexpr uint64_t SETTLE_US = 2 * 1000 * 1000;
constexpr size_t SHORTEST_TOKEN = 16;

/* Differs after any change of content, mode or owner. All zero: the file cannot be found. */
struct version {
    dev_t device;
    ino_t inode;
    off_t bytes;
    struct timespec changed;
};

static const char *file_path, *mount_path;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* one load at a time, and what follows */
static struct version tried;                             /* by the last load, even if it failed */
static bool was_read;                                    /* by that load; if not, it is retried */
static struct array loaded;                              /* the text of the current tokens */

static struct version find_version(void)
{
    struct stat st;
    if (stat(file_path, &st) < 0)
        return (struct version){};
    return (struct version){st.st_dev, st.st_ino, st.st_size, st.st_ctim};
}

static bool is_same(struct version a, struct version b)
{
    return a.device == b.device && a.inode == b.inode && a.bytes == b.bytes &&
           a.changed.tv_sec == b.changed.tv_sec && a.changed.tv_nsec == b.changed.tv_nsec;
}

/* The mount may be missing or hung, so its path is not resolved. */
static void warn_of_prefixes(const struct tokens *tokens)
{
    char directory[PATH_MAX] = "", mount[2 * PATH_MAX];
    if (*mount_path != '/' && !getcwd(directory, sizeof(directory)))
        *directory = '\0';
    snprintf(mount, sizeof(mount), "%s/%s", directory,
             mount_path + (strncmp(mount_path, "./", 2) == 0 ? 2 : 0));
    for (size_t k = 0, line; k < tokens_count(tokens); k++) {
        const char *doubt = tokens_doubt(tokens, k, mount, &line);
        if (doubt)
            report_warn("%s, line %zu: %s", file_path, line, doubt);
    }
}

static bool install(const struct array *text)
{
    char why[TOKENS_WHY_BYTES];
    struct tokens *tokens = tokens_parse(text->data, text->bytes, why);
    if (!tokens) {
        report_error("%s, %s", file_path, why);
        return false;
    }
    size_t line = tokens_find_shorter(tokens, SHORTEST_TOKEN);
    if (line) {
        report_error("%s, line %zu: a token of fewer than %zu characters could be guessed: replace "
                     "it, as with the output of openssl rand -hex 16",
                     file_path, line, SHORTEST_TOKEN);
        tokens_free(tokens);
        return false;
    }
    warn_of_prefixes(tokens);
    size_t count = tokens_count(tokens);
    tokens_install(tokens);
    loaded.bytes = 0;
    array_append(&loaded, text->data, text->bytes);
    report_info("tokens loaded from %s: %zu", file_path, count);
    return true;
}

static bool load(struct array *text)
{
    tried = find_version();
    was_read = setting_file_read(file_path, true, text);
    return was_read && install(text);
}

/* A file that is refused only for its mode or a short token still revokes. */
static void refuse(const struct array *text)
{
    char why[TOKENS_WHY_BYTES];
    struct array lines =
        text->bytes ? token_text_normalize(text->data, text->bytes) : (struct array){};
    bool is_complete = lines.bytes > 0 && lines.data[lines.bytes - 1] == '\n';
    struct tokens *limit = is_complete ? tokens_parse(text->data, text->bytes, why) : nullptr;
    if (limit)
        tokens_restrict(limit);
    tokens_mark_outdated();
    report_warn("tokens not reloaded: the previous ones remain valid%s",
                limit ? ", but only as far as the file still grants them" : "");
    tokens_free(limit);
    array_free(&lines);
}

bool token_file_open(const char *path, const char *mount)
{
    file_path = path;
    mount_path = mount;
    struct array text = {};
    bool done = load(&text);
    array_free(&text);
    return done;
}

void token_file_reload(void)
{
    struct array text = {};
    pthread_mutex_lock(&lock);
    if (!load(&text))
        refuse(&text);
    pthread_mutex_unlock(&lock);
    array_free(&text);
}

/* ---- The thread `tokens` ---- */

/* False after a message. The text that is in use already may be in any form. */
static bool check_complete(const struct array *text)
{
    if (text->bytes == loaded.bytes &&
        (text->bytes == 0 || memcmp(text->data, loaded.data, text->bytes) == 0))
        return true;
    struct array lines = token_text_normalize(text->data, text->bytes);
    bool complete = lines.bytes > 0 && (lines.data[lines.bytes - 1] == '\n' ||
                                        !lines.data[lines.bytes - 1]); /* the parser says why not */
    if (!complete)
        report_error("%s %s, so it may be half written: complete it, or load it as it is with "
                     "SIGHUP (systemctl reload)",
                     file_path, lines.bytes ? "lacks its last newline" : "is empty");
    array_free(&lines);
    return complete;
}

/* A failure to read is reported once for each version. */
static void load_edit(struct version settled)
{
    struct array text = {}, why = {};
    bool is_read = setting_file_try(file_path, true, &text, &why);
    bool is_news = is_read || !is_same(settled, tried);
    if (is_news && is_same(settled, find_version())) { /* else the next edit has begun */
        tried = settled;
        was_read = is_read;
        if (!is_read)
            report_error("%s", why.data);
        if (!is_read || !check_complete(&text) || !install(&text))
            refuse(&text);
    }
    array_free(&text);
    array_free(&why);
}

static void *poll_file(void *unused)
{
    struct version last = {};
    for (uint64_t since_us = clock_mono_us();; clock_sleep_us(POLL_US)) {
        struct version now = find_version();
        if (!is_same(now, last))
            since_us = clock_mono_us();
        last = now;
        pthread_mutex_lock(&lock);
        if (!(was_read && is_same(now, tried)) && clock_mono_us() - since_us >= SETTLE_US)
            load_edit(now);
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

void token_file_follow(void)
{
    thread_start_detached("tokens", poll_file, nullptr);
}
