/* SPDX-License-Identifier: MIT */
/*
 * main.c - raftfs-csi: Kubernetes' volumes from a member's mount.
 *
 *     main.c         the command line, the socket and signals
 *     identity.c, controller.c, node.c     the methods
 *       arguments.c    checks their fields
 *       busy.c         one call at a time for a volume or a target
 *       claim.c        creates, expands and deletes; removal.c empties a directory
 *       in_use.c       heeds other hosts' mounts; mount_records.c records this host's
 *       target.c       bind mounts; group.c applies fsGroup
 *     volume.c       the mount, and what it says about a volume
 *     server.c       gRPC; reply.c has its statuses
 *
 * The driver has no state of its own: all is in the tree and in the table of mounts. So it may be
 * killed at any moment, and the caller's next attempt completes the work.
 */
#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/build.h"
#include "base/report.h"
#include "base/spelling.h"
#include "csi/mount_records.h"
#include "csi/services.h"
#include "csi/volume.h"

enum { EXIT_USAGE = 2, DRIVER_NAME_BYTES = 63, NODE_NAME_BYTES = 256 };

static const char help[] = "usage: raftfs-csi -m DIR -listen SOCKET -node NAME [OPTION...]\n"
                           "\n"
                           "Serves the volumes of a raftfs mount to Kubernetes, as a CSI driver.\n"
                           "\n"
                           "  -m DIR           a member's mount point; it need not be mounted yet\n"
                           "  -listen SOCKET   the path of the Unix socket to create\n"
                           "  -node NAME       this host's name in Kubernetes\n"
                           "  -name NAME       the driver's name (default raftfs.csi)\n"
                           "  -fs-group        apply a pod's fsGroup, in place of the kubelet\n"
                           "  -help, -version\n"
                           "\n"
                           "See raftfs-csi(8).\n";

struct options {
    const char *mount, *listen, *node, *name;
    bool fs_group;
};

[[noreturn, gnu::format(printf, 1, 2)]] static void usage_error(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fputs("raftfs-csi: ", stderr);
    vfprintf(stderr, format, args);
    fputs("; see raftfs-csi -help\n", stderr);
    va_end(args);
    exit(EXIT_USAGE);
}

[[noreturn]] static void refuse_option(const char *word, const struct option *known)
{
    char name[SPELLING_NAME_BYTES];
    spelling_option_name(word, name);
    const struct option *nearest = spelling_nearest_option(name, known);
    if (!nearest)
        usage_error("unknown option %s", word);
    fprintf(stderr, "raftfs-csi: unknown option %s; did you mean -%s?\n", word, nearest->name);
    exit(EXIT_USAGE);
}

[[noreturn]] static void exit_after_output(int printed)
{
    if (printed >= 0 && fflush(stdout) == 0)
        exit(0);
    fprintf(stderr, "raftfs-csi: standard output: %s\n", strerror(errno));
    exit(EXIT_FAILURE);
}

static bool is_driver_name(const char *name)
{
    size_t bytes = strlen(name);
    for (size_t i = 0; i < bytes; i++)
        if (!isalnum((unsigned char)name[i]) &&
            (i == 0 || i == bytes - 1 || !strchr(".-", name[i])))
            return false;
    return bytes > 0 && bytes <= DRIVER_NAME_BYTES;
}

static struct options parse_options(int argc, char **argv)
{
    static const struct option known[] = {
        {"m", required_argument, NULL, 'm'},    {"listen", required_argument, NULL, 'l'},
        {"node", required_argument, NULL, 'n'}, {"name", required_argument, NULL, 'd'},
        {"fs-group", no_argument, NULL, 'g'},   {"help", no_argument, NULL, 'h'},
        {"version", no_argument, NULL, 'v'},    {0}};
    struct options o = {.name = "raftfs.csi"};
    for (int option; (option = getopt_long_only(argc, argv, ":", known, NULL)) != -1;) {
        switch (option) {
        case 'm':
            o.mount = optarg;
            break;
        case 'l':
            o.listen = optarg;
            break;
        case 'n':
            o.node = optarg;
            break;
        case 'd':
            o.name = optarg;
            break;
        case 'g':
            o.fs_group = true;
            break;
        case 'h':
            exit_after_output(fputs(help, stdout));
        case 'v':
            exit_after_output(printf("raftfs-csi %s\n", build_text));
        case ':':
            usage_error("%s needs a value", argv[optind - 1]);
        default:
            refuse_option(argv[optind - 1], known);
        }
    }
    if (optind < argc)
        usage_error("unexpected argument %s", argv[optind]);
    if (!o.mount || !o.listen || !o.node || !*o.mount || !*o.node)
        usage_error("-m DIR, -listen SOCKET and -node NAME are required");
    if (strncmp(o.listen, "unix://", strlen("unix://")) == 0) /* as other drivers take it */
        o.listen += strlen("unix://");
    if (!*o.listen || strlen(o.listen) >= sizeof((struct sockaddr_un){0}.sun_path))
        usage_error("-listen needs a path of 1 to 107 bytes");
    if (strlen(o.node) > NODE_NAME_BYTES)
        usage_error("-node needs a name of at most %d bytes", NODE_NAME_BYTES);
    if (!is_driver_name(o.name))
        usage_error("-name needs up to %d letters and digits, with dots or dashes between them",
                    DRIVER_NAME_BYTES);
    return o;
}

/*
 * Replaces any earlier socket. One that accepts connections proves nothing: a killed driver keeps
 * it open for as long as one of its threads waits for the mount.
 */
static int listen_at(const char *path, struct stat *st)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    memcpy(address.sun_path, path, strlen(path));
    if (lstat(path, st) == 0 && !S_ISSOCK(st->st_mode))
        report_fatal("cannot listen at %s: it exists, and is not a socket", path);
    unlink(path);
    umask(077); /* a caller can delete volumes, and mount them anywhere */
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
        listen(fd, SOMAXCONN) < 0 || lstat(path, st) < 0)
        report_fatal("cannot listen at %s: %s", path, strerror(errno));
    return fd;
}

static int catch_stop(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    signal(SIGPIPE, SIG_IGN);
    int fd = signalfd(-1, &signals, SFD_CLOEXEC);
    if (fd < 0)
        report_fatal("cannot catch signals: %s", strerror(errno));
    return fd;
}

int main(int argc, char **argv)
{
    static struct method *const services[] = {identity_methods, controller_methods, node_methods,
                                              NULL};
    struct stat ours, found;
    struct rlimit files;
    memory_init();
    report_set_node("csi");
    struct options o = parse_options(argc, argv);
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) /* each waiting call holds several */
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    identity_set(o.name, o.node, o.fs_group);
    volume_set_mount(o.mount);
    int stop = catch_stop(), listener = listen_at(o.listen, &ours);
    report_start_writer();
    mount_records_start(o.node);
    report_info("serves %s as %s at %s", o.mount, o.name, o.listen);
    server_run(listener, stop, services);

    /* That tells the kubelet that the driver is gone. A successor's socket stays. */
    if (lstat(o.listen, &found) == 0 && found.st_dev == ours.st_dev && found.st_ino == ours.st_ino)
        unlink(o.listen);
    report_flush();
    _exit(0);
}
