/* SPDX-License-Identifier: MIT */
/*
 * main.c - raftfs-http: a status page, probes and keys over HTTP, from a mount.
 *
 *     main.c       the command line, its files, and signals
 *     listener.c   the socket
 *     server.c     connections, TLS and headers: all that knows libmicrohttpd
 *     certificate.c  the TLS certificate, its renewal and its expiry
 *     entropy.c    avoids a leak in GnuTLS's random numbers
 *     routes.c     the table of paths; authentication
 *       probes.c     /health and /metrics
 *       monitor.c    /api/status and its history; rates.c computes the write rates
 *       browse.c     /api/keys/
 *       changes.c    /api/changes
 *       page/        the page, which polls those three
 *       consul/      Consul's key-value API, under /v1/; kv.c has the overview
 *     events.c     reads .raft/events
 *     tree.c       from a key to its file
 *     mount.c      calls on the mount, with a deadline
 *     token_file.c  loads the tokens and follows edits; tokens.c and token_text.c parse them
 *     setting_file.c, key.c, reply.c, base64.c, client_limits.h
 *
 * The program knows only what the mount's files say, and has only its user's rights.
 */
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/build.h"
#include "base/report.h"
#include "base/spelling.h"
#include "host/service.h"
#include "host/unit_conf.h"
#include "http/certificate.h"
#include "http/consul/blocking.h"
#include "http/consul/parameters.h"
#include "http/consul/privacy.h"
#include "http/consul/session.h"
#include "http/listener.h"
#include "http/monitor.h"
#include "http/mount.h"
#include "http/request.h"
#include "http/server.h"
#include "http/setting_file.h"
#include "http/token_file.h"

enum { EXIT_USAGE = 2 };

static const char help[] =
    "usage: raftfs-http -m DIR [-listen HOST:PORT] [-tokens FILE] [-sessions DIR]\n"
    "                   [-datacenter NAME] [-tls-cert FILE -tls-key FILE | -no-tls]\n"
    "                   [-public] [-check]\n"
    "\n"
    "Serves a raftfs mount's status page, /health and /metrics; with a token, also its keys,\n"
    "through Consul's key-value API.\n"
    "\n"
    "  -m DIR              the mount point; it need not be mounted yet\n"
    "  -listen HOST:PORT   where to listen (default 127.0.0.1:8500)\n"
    "  -tokens FILE        lines of TOKEN|anonymous ro|rw [PREFIX [name=NAME]]; edits are loaded\n"
    "  -sessions DIR       keep Consul's sessions in DIR/.#sessions (default: the mount's root)\n"
    "  -public             let the umask or default ACL give other users access to new keys\n"
    "  -datacenter NAME    the datacenter that Consul's clients may name (default dc1)\n"
    "  -tls-cert FILE      serve HTTPS with this certificate chain (PEM); SIGHUP reloads it\n"
    "  -tls-key FILE       its private key (PEM)\n"
    "  -no-tls             accept tokens in clear beyond loopback, as behind a proxy\n"
    "  -check              check the options and their files, and exit\n"
    "  -help, -version\n"
    "\n"
    "See raftfs-http(8).\n";

struct options {
    const char *mount, *listen, *tokens, *sessions, *certificate, *private_key;
    bool is_public, no_tls, only_checks;
};

[[noreturn]] static void usage_error(const char *what, const char *detail)
{
    fprintf(stderr, "raftfs-http: %s%s; see raftfs-http -help\n", what, detail);
    exit(EXIT_USAGE);
}

[[noreturn]] static void refuse_option(const char *word, const struct option *known)
{
    static const char *const equivalents[][2] = {
        {"mount", "m"},      {"mountpoint", "m"},  {"addr", "listen"},          {"bind", "listen"},
        {"port", "listen"},  {"cert", "tls-cert"}, {"certificate", "tls-cert"}, {"key", "tls-key"},
        {"dc", "datacenter"}};
    char name[SPELLING_NAME_BYTES];
    spelling_option_name(word, name);
    const struct option *nearest = spelling_nearest_option(name, known);
    const char *meant = nearest ? nearest->name : NULL;
    for (size_t i = 0; i < sizeof(equivalents) / sizeof(equivalents[0]); i++)
        if (strcasecmp(name, equivalents[i][0]) == 0)
            meant = equivalents[i][1];
    if (!meant)
        usage_error("unknown option ", word);
    fprintf(stderr, "raftfs-http: unknown option %s; did you mean -%s?\n", word, meant);
    exit(EXIT_USAGE);
}

[[noreturn, gnu::format(printf, 1, 2)]] static void print_and_exit(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    bool printed = vprintf(format, args) >= 0 && fflush(stdout) == 0;
    va_end(args);
    if (!printed)
        fprintf(stderr, "raftfs-http: standard output: %s\n", strerror(errno));
    exit(printed ? 0 : EXIT_FAILURE);
}

/* Consul's rule for the name. */
static void set_datacenter(const char *name)
{
    if (!*name || name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_")])
        usage_error("-datacenter needs a name of lower-case letters, digits, - and _, not ", name);
    parameters_set_datacenter(name);
}

static struct options parse_options(int argc, char **argv)
{
    static const struct option known[] = {{"m", required_argument, NULL, 'm'},
                                          {"listen", required_argument, NULL, 'l'},
                                          {"tokens", required_argument, NULL, 't'},
                                          {"tls-cert", required_argument, NULL, 'c'},
                                          {"tls-key", required_argument, NULL, 'k'},
                                          {"help", no_argument, NULL, 'h'},
                                          {"version", no_argument, NULL, 'v'},
                                          {"sessions", required_argument, NULL, 's'},
                                          {"datacenter", required_argument, NULL, 'd'},
                                          {"no-tls", no_argument, NULL, 'n'},
                                          {"check", no_argument, NULL, 'C'},
                                          {"public", no_argument, NULL, 'p'},
                                          {0}};
    struct options o = {.listen = "127.0.0.1:8500"};
    for (int option; (option = getopt_long_only(argc, argv, ":", known, NULL)) != -1;) {
        switch (option) {
        case 'm':
            o.mount = optarg;
            break;
        case 'l':
            o.listen = optarg;
            break;
        case 't':
            o.tokens = optarg;
            break;
        case 's':
            o.sessions = optarg;
            break;
        case 'd':
            set_datacenter(optarg);
            break;
        case 'c':
            o.certificate = optarg;
            break;
        case 'k':
            o.private_key = optarg;
            break;
        case 'p':
            o.is_public = true;
            break;
        case 'n':
            o.no_tls = true;
            break;
        case 'C':
            o.only_checks = true;
            break;
        case 'h':
            print_and_exit("%s", help);
        case 'v':
            print_and_exit("raftfs-http %s\n", build_text);
        case ':':
            usage_error(argv[optind - 1], " needs a value");
        default:
            refuse_option(argv[optind - 1], known);
        }
    }
    if (optind < argc)
        usage_error("unexpected argument ", argv[optind]);
    if (!o.mount || !*o.mount)
        usage_error("-m DIR is required", "");
    /* Neither systemd nor a shell expands the tilde in -m=~/x. */
    if (*o.mount == '~' && access(o.mount, F_OK) < 0)
        usage_error("-m: nothing is expanded here: write the full path, not ", o.mount);
    if (!o.certificate != !o.private_key)
        usage_error("-tls-cert and -tls-key must be given together", "");
    if (o.certificate && o.no_tls)
        usage_error("-no-tls contradicts -tls-cert: give only one", "");
    return o;
}

/*
 * The mount may be missing, so an absolute path is compared as text. The last name is always
 * SESSIONS_NAME, by which other servers and raftfsctl know to leave the directory alone.
 */
static void set_sessions(const char *mount, const char *argument)
{
    static char key[KEY_BYTES];
    const char *path = argument;
    size_t bytes = strlen(mount);
    while (bytes > 0 && mount[bytes - 1] == '/')
        bytes--;
    if (*path == '/' && strncmp(path, mount, bytes) == 0 && path[bytes] == '/')
        path += bytes + strspn(path + bytes, "/");
    else if (strncmp(path, "./", 2) == 0)
        path += 2;
    if (*argument == '~' || key_from_path(path, strlen(path), key) ||
        strlen(key) + sizeof(SESSIONS_NAME) >= KEY_BYTES)
        usage_error("-sessions needs a directory in the mount, such as app, not ", argument);
    const char *slash = strrchr(key, '/');
    if (strcmp(slash ? slash + 1 : key, SESSIONS_NAME) != 0)
        snprintf(key + strlen(key), KEY_BYTES - strlen(key), "%s" SESSIONS_NAME, *key ? "/" : "");
    scope_set_sessions(key);
}

static bool load_certificate(const struct options *o)
{
    struct array chain = {0}, key = {0};
    bool loaded = setting_file_read(o->certificate, false, &chain) &&
                  setting_file_read(o->private_key, true, &key) &&
                  certificate_install(o->certificate, &chain, &key);
    array_free(&chain);
    array_free(&key);
    return loaded;
}

/* Returns 0, or the exit status. It reports every refusal, so that one correction is enough. */
static int load_settings(const struct options *o, struct listener *listener)
{
    bool good = !o->tokens || token_file_open(o->tokens, o->mount);
    good = (!o->certificate || load_certificate(o)) && good;
    if (!listener_resolve(listener))
        return good ? EXIT_FAILURE : EXIT_USAGE;
    if (o->tokens && !o->certificate && !o->no_tls && !listener->loopback) {
        report_error(
            "tokens and keys would cross the network unencrypted on %s: give -tls-cert and "
            "-tls-key, or -no-tls if a proxy or tunnel encrypts them",
            o->listen);
        good = false;
    }
    return good ? 0 : EXIT_USAGE;
}

static void reload(const struct options *o)
{
    if (o->tokens)
        token_file_reload();
    if (o->certificate && !load_certificate(o)) {
        certificate_mark_outdated();
        report_warn("certificate not reloaded: the previous one is still served");
    }
}

static void wait_for_stop(const sigset_t *signals, const struct options *o)
{
    for (;;) {
        int signal = sigtimedwait(signals, NULL, &(struct timespec){.tv_sec = 1});
        if (signal == SIGTERM || signal == SIGINT)
            return;
        if (signal == SIGHUP)
            reload(o);
        certificate_check_expiry();
        server_expire();
    }
}

int main(int argc, char **argv)
{
    static struct listener listener;
    memory_init();
    report_set_node("http");
    if (unit_conf_open(argv) != UNIT_CONF_GOOD) { /* what has no effect may be -tls-cert */
        report_error("not started: correct the conf file");
        return EXIT_USAGE;
    }
    struct options o = parse_options(argc, argv);
    if (!listener_parse(&listener, o.listen))
        usage_error("-listen needs HOST:PORT or [IPV6]:PORT, not ", o.listen);
    if (o.sessions)
        set_sessions(o.mount, o.sessions);

    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    signal(SIGPIPE, SIG_IGN);
    report_start_writer();
    json_set_alloc_funcs(memory_alloc, memory_free);
    json_object_seed(0);

    int status = load_settings(&o, &listener);
    if (status != 0 || o.only_checks)
        return status;
    if (!listener_open(&listener))
        return EXIT_FAILURE;
    if (o.tokens)
        token_file_follow();
    privacy_init(o.is_public);
    mount_init(o.mount);
    monitor_start(blocking_note_outage, session_note_facts);
    if (o.tokens)
        changes_record();
    if (!server_start(listener.fd, listener.loopback, o.certificate != NULL)) {
        report_error("cannot start the server");
        report_flush();
        _exit(EXIT_FAILURE);
    }
    bool ipv6 = strchr(listener.host, ':');
    report_info("serves %s at %s://%s%s%s:%s/", o.mount, o.certificate ? "https" : "http",
                ipv6 ? "[" : "", listener.host, ipv6 ? "]" : "", listener.port);
    service_ready();
    wait_for_stop(&signals, &o);

    /* A call that is blocked on the mount can outlive even _exit(), and would keep the port. */
    shutdown(listener.fd, SHUT_RDWR);
    server_drain();
    report_flush();
    _exit(0);
}
