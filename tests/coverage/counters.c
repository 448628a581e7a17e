/* SPDX-License-Identifier: MIT */
/*
 * Keeps gcov's counters in a shared mapping of a file. run.py links this into each program of the
 * coverage build.
 *
 * libgcov writes its counters at exit, so it would lose those of a daemon that is killed, calls
 * _exit(), or has given up its rights. A mapping needs nothing after the start.
 *
 * RAFTFS_COVERAGE names a directory. All processes of one program and one test file count in the
 * same file there, BUILD_ID.TEST_FILE.
 *
 * RAFTFS_COVERAGE_DUMP names such a file. The program then only has libgcov add it to the .gcda
 * files under GCOV_PREFIX. Otherwise libgcov is not told of the counters, since it would clear them
 * at fork and exec.
 *
 * The calls are raw, so that a preloaded fault library neither counts nor fails them.
 */
#include <alloca.h>
#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#define BUILD_ID_BYTES 20

/* From counters.ld. */
extern char counters_begin[], counters_end[];
extern const struct {
    Elf64_Nhdr header;
    char owner[4];
    unsigned char id[BUILD_ID_BYTES];
} build_id_note;

void __gcov_dump(void); /* only GCC has its header */
void __real___gcov_init(void *object);
void __wrap___gcov_init(void *object);
typeof(posix_spawn) __real_posix_spawn;
typeof(posix_spawn) __wrap_posix_spawn __attribute__((weak)); /* mount_sim has its own */
typeof(syscall) __real_syscall __attribute__((weak));         /* only mount_sim wraps it */

void __wrap___gcov_init(void *object)
{
    if (getenv("RAFTFS_COVERAGE_DUMP"))
        __real___gcov_init(object);
}

/* "NAME=VALUE" in the environment, or NULL. */
static char *entry_of(const char *name)
{
    char *value = getenv(name);

    return value ? value - strlen(name) - 1 : NULL;
}

/* The daemon gives its keeper, flusher and replayer an empty environment. */
int __wrap_posix_spawn(pid_t *child, const char *path, const posix_spawn_file_actions_t *actions,
                       const posix_spawnattr_t *attributes, char *const argv[], char *const given[])
{
    size_t count = 0;

    while (given[count])
        count++;
    char **environment = alloca((count + 3) * sizeof(*given));
    memcpy(environment, given, count * sizeof(*given));
    environment[count] = entry_of("RAFTFS_COVERAGE");
    environment[count + 1] = entry_of("PYTEST_CURRENT_TEST");
    environment[count + 2] = NULL;
    return __real_posix_spawn(child, path, actions, attributes, argv, environment);
}

static long map_counters(const char *path)
{
    long size = counters_end - counters_begin, result = -1;
    typeof(syscall) *call = __real_syscall ? __real_syscall : syscall;
    long fd = call(SYS_openat, AT_FDCWD, path, O_RDWR | O_CREAT | O_NOFOLLOW, 0666);

    if (fd < 0)
        return -1;
    call(SYS_fchmod, fd, 0666); /* for the test's other users; only the first may */
    if (call(SYS_ftruncate, fd, size) == 0)
        result = call(SYS_mmap, counters_begin, size, PROT_READ | PROT_WRITE,
                      MAP_SHARED | MAP_FIXED, fd, 0L);
    call(SYS_close, fd);
    return result;
}

/* A process that cannot reach the directory, as in a container, is not counted. */
static void record(const char *directory)
{
    const char *test = getenv("PYTEST_CURRENT_TEST") ?: ""; /* TOPIC/FILE::TEST */
    const char *end = strchrnul(test, ':'), *slash = memrchr(test, '/', end - test);
    const char *file = slash ? slash + 1 : test;
    char id[2 * BUILD_ID_BYTES + 1], path[PATH_MAX];

    for (size_t i = 0; i < BUILD_ID_BYTES; i++)
        snprintf(id + 2 * i, 3, "%02x", build_id_note.id[i]);
    snprintf(path, sizeof(path), "%s/%s.%.*s", directory, id, (int)(end - file), file);
    map_counters(path);
    errno = 0;
}

/* After the constructors that call __gcov_init(), whose priority is 100 or 101. */
__attribute__((constructor(102))) static void start(void)
{
    const char *recorded = getenv("RAFTFS_COVERAGE_DUMP"), *directory = getenv("RAFTFS_COVERAGE");

    if (recorded) {
        if (map_counters(recorded) == -1) {
            perror(recorded);
            _exit(1);
        }
        __gcov_dump();
        _exit(0);
    }
    if (directory)
        record(directory);
}
