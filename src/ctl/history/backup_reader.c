/* SPDX-License-Identifier: MIT */
#include "ctl/history/backup_reader.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "access/facts.h"
#include "base/escape.h"
#include "base/number.h"
#include "base/text.h"
#include "ctl/ctl.h"
#include "ctl/paths.h"
#include "formats/snapshot_files.h"

enum { NOT_EXECUTED = 127, LINE_BYTES = 80 };

/* ---- The child ---- */

static bool is_program(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 && S_ISREG(st.st_mode) && access(path, X_OK) == 0;
}

/* Beside raftfsctl; in a build, above its folder `ctl`. Otherwise execvp() is to search PATH. */
static const char *find_program(char path[PATH_MAX])
{
    static const char name[] = "raftfs";
    ssize_t bytes = readlink("/proc/self/exe", path, PATH_MAX - sizeof(name));
    char *slash = bytes > 0 ? memrchr(path, '/', (size_t)bytes) : NULL;
    if (!slash)
        return name;
    *slash = '\0';
    char *folder = basename(path);
    memcpy(strcmp(folder, "ctl") == 0 ? folder : stpcpy(slash, "/"), name, sizeof(name));
    return is_program(path) ? path : name;
}

/* What a terminal, timeout(1) or systemd signals to both is for the parent to act on. */
static void become_child(int socket, pid_t parent, char *const argv[])
{
    signal(SIGINT, SIG_IGN);
    signal(SIGQUIT, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
    signal(SIGTERM, SIG_IGN);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
        dup2(socket, STDIN_FILENO) >= 0 && dup2(socket, STDOUT_FILENO) >= 0)
        execvp(argv[0], argv);
    _exit(NOT_EXECUTED);
}

static int start(struct backup_reader *r, const char *file, const char *key)
{
    char program[PATH_MAX];
    char *const argv[] = {(char *)find_program(program), (char *)EXPORT_OPTION, (char *)file,
                          (char *)key, NULL};
    int pair[2];
    pid_t parent = getpid();
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
        return errno;
    r->answers = fdopen(pair[0], "r");
    r->child = r->answers ? fork() : -1;
    if (r->child == 0)
        become_child(pair[1], parent, argv);
    int error = r->child < 0 ? errno : 0;
    close(pair[1]);
    if (!r->answers)
        close(pair[0]);
    return error;
}

/* It ends with its input. Returns its exit status, or -1. */
static int stop(struct backup_reader *r)
{
    int status = 0;
    if (r->answers)
        fclose(r->answers);
    bool has_exited = r->child > 0 && waitpid(r->child, &status, 0) > 0 && WIFEXITED(status);
    r->answers = NULL;
    r->child = 0;
    return has_exited ? WEXITSTATUS(status) : -1;
}

/* ---- The listing ---- */

static void *keep(struct backup_reader *r, void *block)
{
    array_append(&r->owned, &block, sizeof(block));
    return block;
}

/* Unescapes the next word in place. NULL: there is none, or it is malformed. */
static const char *take_word(char **line, size_t *bytes)
{
    char *word = strsep(line, " ");
    *bytes = word ? strlen(word) : 0;
    if (!word || !escape_decode(word, bytes))
        return NULL;
    word[*bytes] = '\0';
    return word;
}

static const char *take_key(char **line)
{
    size_t bytes;
    const char *path = take_word(line, &bytes);
    return path && *path == '/' ? path + 1 : NULL;
}

static bool parse_entry(char *line, struct deploy_entry *e)
{
    enum { INODE, MODE, UID, GID, LINKS, RDEV, SIZE, STORED_BYTES, MTIME_NS, NUMBERS };
    uint64_t n[NUMBERS] = {0};
    const char *key = take_key(&line);
    for (int i = 0; line && i < NUMBERS; i++)
        n[i] = strtoull(line, &line, 10); /* which also negates */
    *e = (struct deploy_entry){.path = key,
                               .mode = (uint32_t)n[MODE],
                               .source_inode = n[INODE],
                               .bytes = n[SIZE],
                               .sets_owner = true,
                               .uid = (uint32_t)n[UID],
                               .gid = (uint32_t)n[GID],
                               .sets_xattrs = true,
                               .mtime_ns = (int64_t)n[MTIME_NS],
                               .rdev = n[RDEV],
                               .stored_bytes = n[STORED_BYTES],
                               .outside_links = (uint32_t)excess_of(n[LINKS], 1)};
    return key && line && !*line;
}

static bool parse_volume(char *line, struct source_volume *volume)
{
    volume->key = take_key(&line);
    if (!volume->key || !line)
        return false;
    volume->settings =
        (struct deploy_volume){.quota_bytes = (uint64_t)facts_number(line, "quota"),
                               .quota_files = (uint64_t)facts_number(line, "max_files"),
                               .any_symlinks = text_is_listed("symlinks=any", line, " "),
                               .is_cached = text_is_listed("cached=yes", line, " "),
                               .is_buffered = text_is_listed("buffered=yes", line, " ")};
    return volume->settings.quota_bytes && volume->settings.quota_files;
}

/* NULL for "-". */
static const char *take_known(char **line)
{
    const char *word = strsep(line, " ");
    return word && strcmp(word, "-") != 0 ? word : NULL;
}

static bool parse_line(struct backup_reader *r, char *line, struct array *entries,
                       struct array *xattrs)
{
    struct deploy_entry *last =
        entries->bytes ? (struct deploy_entry *)(void *)(entries->data + entries->bytes) - 1 : NULL;
    const char *keyword = strsep(&line, " ");
    size_t bytes;
    if (strcmp(keyword, "entry") == 0)
        return parse_entry(line, array_extend(entries, sizeof(*last)));
    if (strcmp(keyword, "volume") == 0)
        return parse_volume(line, array_extend(&r->volumes, sizeof(struct source_volume)));
    if (strcmp(keyword, "backup") == 0) {
        r->cluster = take_known(&line);
        r->time = take_known(&line);
        return true;
    }
    if (strcmp(keyword, "journal") == 0)
        return (r->journal = take_key(&line)) != NULL;
    if (last && strcmp(keyword, "data") == 0)
        return (last->data = take_word(&line, &bytes)) != NULL && bytes == last->bytes;
    if (!last || strcmp(keyword, "xattr") != 0)
        return false;
    struct deploy_xattr *xattr = array_extend(xattrs, sizeof(*xattr));
    xattr->name = take_word(&line, &bytes);
    xattr->value = take_word(&line, &xattr->bytes);
    last->xattr_count++;
    return xattr->name && xattr->value;
}

static bool read_listing(struct backup_reader *r)
{
    struct array entries = {0}, xattrs = {0};
    char *line = NULL;
    size_t capacity = 0;
    ssize_t bytes;
    bool is_whole = false;
    bool is_valid = getline(&line, &capacity, r->answers) > 0 && strcmp(line, EXPORT_GREETING) == 0;
    while (is_valid && !is_whole && (bytes = getline(&line, &capacity, r->answers)) > 0) {
        is_valid = line[bytes - 1] == '\n';
        line[bytes - 1] = '\0';
        is_whole = is_valid && strcmp(line, "end") == 0;
        is_valid = is_valid &&
                   (is_whole || parse_line(r, keep(r, memory_strdup(line)), &entries, &xattrs));
    }
    free(line);
    r->entries = keep(r, entries.data);
    r->count = entries.bytes / sizeof(*r->entries);
    const struct deploy_xattr *next = keep(r, xattrs.data);
    for (size_t i = 0; next && i < r->count; next += r->entries[i++].xattr_count)
        r->entries[i].xattrs = next;
    return is_whole && r->count > 0;
}

static int compare_paths(const void *a, const void *b)
{
    return strcmp(((const struct deploy_entry *)a)->path, ((const struct deploy_entry *)b)->path);
}

static int compare_inodes(const void *a, const void *b)
{
    return compare_u64(&(*(struct deploy_entry *const *)a)->source_inode,
                       &(*(struct deploy_entry *const *)b)->source_inode);
}

/* Until now, `outside_links` counts all other names. */
static void join_hard_links(struct backup_reader *r)
{
    struct deploy_entry **linked = memory_alloc(r->count * sizeof(void *));
    size_t count = 0;
    for (size_t i = 0; i < r->count; i++)
        if (r->entries[i].outside_links && !S_ISDIR(r->entries[i].mode))
            linked[count++] = &r->entries[i];
    qsort(linked, count, sizeof(void *), compare_inodes);
    for (size_t first = 0, end = 0; first < count; first = end) {
        while (end < count && linked[end]->source_inode == linked[first]->source_inode)
            end++;
        for (size_t i = first; end - first > 1 && i < end; i++) {
            linked[i]->next_link = linked[i + 1 < end ? i + 1 : first];
            linked[i]->outside_links =
                (uint32_t)excess_of(linked[i]->outside_links, end - first - 1);
        }
    }
    memory_free(linked);
}

static void join_volumes(struct backup_reader *r)
{
    struct source_volume *all = (void *)r->volumes.data;
    for (size_t i = 0; i < r->volumes.bytes / sizeof(*all); i++) {
        struct deploy_entry *entry = backup_reader_find(r, all[i].key);
        if (entry && S_ISDIR(entry->mode))
            entry->volume = &all[i].settings;
    }
}

/* ---- Contents ---- */

static bool ask(struct backup_reader *r, const char *verb, const struct deploy_entry *entry,
                uint64_t offset, size_t bytes)
{
    char line[LINE_BYTES];
    int length = snprintf(line, sizeof(line), "%s %" PRIu64 " %" PRIu64 " %zu\n", verb,
                          entry->source_inode, offset, bytes);
    return send(fileno(r->answers), line, (size_t)length, MSG_NOSIGNAL) == length;
}

static int read_content(void *ctx, const struct deploy_entry *entry, uint64_t offset, char *out,
                        size_t bytes)
{
    struct backup_reader *r = ctx;
    for (size_t done = 0, piece; done < bytes; done += piece) {
        piece = min_of(bytes - done, EXPORT_READ_BYTES);
        if (!ask(r, "read", entry, offset + done, piece) ||
            fread(out + done, 1, piece, r->answers) != piece)
            return -EIO;
    }
    return 0;
}

static int seek_content(void *ctx, const struct deploy_entry *entry, uint64_t offset,
                        uint64_t range[2])
{
    struct backup_reader *r = ctx;
    char line[LINE_BYTES], *rest;
    if (!ask(r, "seek", entry, offset, 0) || !fgets(line, sizeof(line), r->answers))
        return -EIO;
    range[0] = strtoull(line, &rest, 10);
    range[1] = strtoull(rest, &rest, 10);
    bool advances = range[0] < range[1] || range[0] == entry->bytes;
    return *rest == '\n' && offset <= range[0] && advances && range[1] <= entry->bytes ? 0 : -EIO;
}

/* ---- The reader ---- */

int backup_reader_open(struct backup_reader *r, const char *command, const char *file,
                       const char *key)
{
    const char *outcome = strcmp(command, "restore") == 0 ? "; nothing was changed" : "";
    int error = start(r, file, key);
    if (error)
        return ctl_fail(CTL_FAILED, "%s: cannot start raftfs: %s", command, strerror(error));
    if (!read_listing(r)) {
        int status = stop(r);
        if (status == NOT_EXECUTED || status == CTL_USAGE)
            return ctl_fail(CTL_FAILED,
                            "%s: this needs the program raftfs, of the same release, beside "
                            "raftfsctl or in PATH%s",
                            command, outcome);
        return ctl_fail(CTL_FAILED, "%s: %s cannot be read%s", command, paths_shown(file), outcome);
    }
    qsort(r->entries, r->count, sizeof(*r->entries), compare_paths);
    join_hard_links(r);
    join_volumes(r);
    r->contents = (struct deploy_reader){.read = read_content, .seek = seek_content, .ctx = r};
    return CTL_DONE;
}

struct deploy_entry *backup_reader_find(const struct backup_reader *r, const char *key)
{
    return bsearch(&(struct deploy_entry){.path = key}, r->entries, r->count, sizeof(*r->entries),
                   compare_paths);
}

void backup_reader_close(struct backup_reader *r)
{
    stop(r);
    for (size_t i = 0; i < r->owned.bytes / sizeof(void *); i++)
        memory_free(((void **)r->owned.data)[i]);
    array_free(&r->owned);
    array_free(&r->volumes);
    *r = (struct backup_reader){0};
}
