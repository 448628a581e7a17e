/* SPDX-License-Identifier: MIT */
/*
 * link.c - raftfs-link: a TCP proxy on 127.0.0.1 that delays, rate-limits and counts.
 *
 * A node listens at TARGET and advertises PORT, so all that its peers send it crosses the proxy.
 * Each direction of a connection is a *pipe*: what is read from one socket is written to the other
 * half a round trip later. A rate limits reading, so the sender feels it through TCP's window; it
 * is shared by the connections to one port, in small turns, as on a link with fair queueing.
 *
 * Unlike a real link it loses nothing, has no slow start, and accepts connections for a target that
 * is down, then closes them.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

static const char usage_text[] =
    "usage: raftfs-link [options] PORT:TARGET…\n"
    "\n"
    "Forwards connections to each PORT of 127.0.0.1 to the port TARGET there. Prints \"ready\"\n"
    "when it listens, and runs until it is killed. SIGUSR1 lifts the rate limit.\n"
    "\n"
    "  --round-trip-ms MS  delay each direction by half of this (0)\n"
    "  --rate BYTES        per second, of all connections to one PORT together (no limit)\n"
    "  --counters FILE     keep two 64-bit numbers there: bytes forwarded, and reads that got "
    "any\n";

enum {
    MAX_PORTS = 64,
    MAX_PIPES = 1024,
    READ_BYTES = 256 * 1024,
    TURN_BYTES = 4096,                   /* under a rate */
    MAX_QUEUED_BYTES = 16 * 1024 * 1024, /* in one pipe */
    SECOND_NS = 1000 * 1000 * 1000,
};

struct port {
    int fd;
    uint16_t target;
    uint64_t busy_until_ns; /* under a rate */
};

struct chunk {
    STAILQ_ENTRY(chunk) link;
    uint64_t due_ns;
    size_t bytes; /* 0: the end of the stream */
    size_t sent;
    char data[];
};

/* Pipes 2k and 2k + 1 are one connection: each writes to the other's socket. */
struct pipe {
    struct port *port; /* NULL: unused */
    int fd;
    bool ended;
    size_t queued_bytes;
    STAILQ_HEAD(, chunk) chunks;
};

struct counters {
    uint64_t bytes;
    uint64_t reads;
};

static struct port ports[MAX_PORTS];
static struct pipe pipes[MAX_PIPES];
static int port_count, pipe_count;
static uint64_t delay_ns, rate;
static volatile sig_atomic_t is_lifted;
static struct counters unshared, *counters = &unshared;

static void die(const char *what)
{
    fprintf(stderr, "raftfs-link: %s: %s\n", what, strerror(errno));
    exit(1);
}

static uint64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * SECOND_NS + (uint64_t)t.tv_nsec;
}

static struct sockaddr_in loopback(uint16_t port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

/* ---- Connections ---- */

static void open_pipe(int i, struct port *port, int fd)
{
    const int on = 1;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    pipes[i] = (struct pipe){.port = port, .fd = fd};
    STAILQ_INIT(&pipes[i].chunks);
    if (i >= pipe_count)
        pipe_count = i + 1;
}

static void close_pipe(struct pipe *p)
{
    for (struct chunk *c = STAILQ_FIRST(&p->chunks), *next; c; c = next) {
        next = STAILQ_NEXT(c, link);
        free(c);
    }
    close(p->fd);
    *p = (struct pipe){0};
}

static void accept_connection(struct port *port)
{
    struct sockaddr_in target = loopback(port->target);
    int in = accept(port->fd, NULL, NULL), out = socket(AF_INET, SOCK_STREAM, 0), i = 0;
    while (i < MAX_PIPES && pipes[i].port)
        i += 2;
    if (in < 0 || out < 0 || i == MAX_PIPES ||
        connect(out, (struct sockaddr *)&target, sizeof(target)) < 0) {
        if (in >= 0)
            close(in);
        if (out >= 0)
            close(out);
        return;
    }
    open_pipe(i, port, in);
    open_pipe(i + 1, port, out);
}

/* ---- Bytes ---- */

static void receive(struct pipe *p)
{
    static char buffer[READ_BYTES];
    ssize_t n = recv(p->fd, buffer, rate ? TURN_BYTES : READ_BYTES, MSG_DONTWAIT);
    if (n < 0 && errno == EAGAIN)
        return;
    size_t bytes = n > 0 ? (size_t)n : 0;
    uint64_t at_ns = now_ns();
    struct chunk *c = malloc(sizeof(*c) + bytes);
    if (!c)
        die("cannot queue");
    *c = (struct chunk){.due_ns = at_ns + delay_ns, .bytes = bytes};
    memcpy(c->data, buffer, bytes);
    STAILQ_INSERT_TAIL(&p->chunks, c, link);
    p->queued_bytes += bytes;
    p->ended = bytes == 0;
    counters->bytes += bytes;
    counters->reads += bytes > 0;
    if (!rate)
        return;
    /* Up to 50 ms that this process was late are made up for, so a busy machine keeps the rate. */
    uint64_t *busy_ns = &p->port->busy_until_ns, earliest_ns = at_ns - SECOND_NS / 20;
    *busy_ns = (*busy_ns > earliest_ns ? *busy_ns : earliest_ns) + bytes * SECOND_NS / rate;
}

/* False: the connection has ended. */
static bool deliver(struct pipe *p, int to)
{
    struct chunk *c;
    while ((c = STAILQ_FIRST(&p->chunks)) && c->due_ns <= now_ns()) {
        ssize_t n = send(to, c->data + c->sent, c->bytes - c->sent, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (n <= 0)
            return n < 0 && errno == EAGAIN;
        c->sent += (size_t)n;
        p->queued_bytes -= (size_t)n;
        if (c->sent == c->bytes) {
            STAILQ_REMOVE_HEAD(&p->chunks, link);
            free(c);
        }
    }
    return true;
}

/* ---- The loop ---- */

/* Whether that time has come; if not, the loop wakes up for it. */
static bool is_due(uint64_t at_ns, uint64_t time_ns, uint64_t *wake_ns)
{
    if (at_ns > time_ns && at_ns < *wake_ns)
        *wake_ns = at_ns;
    return at_ns <= time_ns;
}

static struct pollfd wanted(int i, uint64_t time_ns, uint64_t *wake_ns)
{
    const struct pipe *p = &pipes[i];
    const struct chunk *outgoing = STAILQ_FIRST(&pipes[i ^ 1].chunks);
    short events = 0;
    if (p->port && !p->ended && p->queued_bytes < MAX_QUEUED_BYTES &&
        is_due(p->port->busy_until_ns, time_ns, wake_ns))
        events |= POLLIN;
    if (outgoing && is_due(outgoing->due_ns, time_ns, wake_ns))
        events |= POLLOUT;
    return (struct pollfd){.fd = events ? p->fd : -1, .events = events};
}

static void run_once(void)
{
    static struct pollfd fds[MAX_PIPES + MAX_PORTS];
    uint64_t time_ns = now_ns(), wake_ns = time_ns + SECOND_NS - 1;
    int count = pipe_count;
    for (int i = 0; i < count; i++)
        fds[i] = wanted(i, time_ns, &wake_ns);
    for (int i = 0; i < port_count; i++)
        fds[count + i] = (struct pollfd){.fd = ports[i].fd, .events = POLLIN};
    struct timespec timeout = {.tv_nsec = (long)(wake_ns - time_ns)};
    if (ppoll(fds, (nfds_t)count + (nfds_t)port_count, &timeout, NULL) < 0 && errno != EINTR)
        die("cannot poll");
    for (int i = 0; i < count; i++) {
        if (pipes[i].port && (fds[i].events & POLLIN) && (fds[i].revents & ~POLLOUT))
            receive(&pipes[i]);
        if (pipes[i].port && !deliver(&pipes[i], pipes[i ^ 1].fd)) {
            close_pipe(&pipes[i]);
            close_pipe(&pipes[i ^ 1]);
        }
    }
    for (int i = 0; i < port_count; i++)
        if (fds[count + i].revents)
            accept_connection(&ports[i]);
}

/* ---- The command line ---- */

static void usage(void)
{
    fputs(usage_text, stderr);
    exit(2);
}

/* A number from 0 to `most` that ends at `end`; *text moves past that. */
static double number(const char **text, char end, double most)
{
    char *rest;
    double n = strtod(*text, &rest);
    if (rest == *text || *rest != end || !(n >= 0 && n <= most))
        usage();
    *text = rest + 1;
    return n;
}

static void listen_at(const char *pair)
{
    const int on = 1;
    const char *rest = pair;
    struct sockaddr_in address = loopback((uint16_t)number(&rest, ':', UINT16_MAX));
    struct port *port = &ports[port_count++];
    port->target = (uint16_t)number(&rest, '\0', UINT16_MAX);
    port->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (port->fd < 0 || setsockopt(port->fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0 ||
        bind(port->fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
        listen(port->fd, SOMAXCONN) < 0)
        die(pair);
}

static void share_counters(const char *path)
{
    int fd = open(path, O_RDWR | O_CREAT | O_TRUNC, 0644);
    if (fd < 0 || ftruncate(fd, sizeof(*counters)) < 0)
        die(path);
    counters = mmap(NULL, sizeof(*counters), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (counters == MAP_FAILED)
        die(path);
    close(fd);
}

static void lift(int signal)
{
    (void)signal;
    is_lifted = true;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"round-trip-ms", required_argument, NULL, 'd'},
                                            {"rate", required_argument, NULL, 'r'},
                                            {"counters", required_argument, NULL, 'c'},
                                            {0}};
    for (int option; (option = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        const char *text = optarg;
        if (option == 'd')
            delay_ns = (uint64_t)(number(&text, '\0', 1e6) * 1e6 / 2);
        else if (option == 'r')
            rate = (uint64_t)number(&text, '\0', 1e12);
        else if (option == 'c')
            share_counters(text);
        else
            usage();
    }
    if (optind == argc || argc - optind > MAX_PORTS)
        usage();
    while (optind < argc)
        listen_at(argv[optind++]);
    prctl(PR_SET_TIMERSLACK, 1); /* the default would add 50 us to each delay */
    signal(SIGUSR1, lift);
    puts("ready");
    fflush(stdout);
    for (;;) {
        rate = is_lifted ? 0 : rate;
        run_once();
    }
}
