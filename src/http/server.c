/* SPDX-License-Identifier: MIT */
#include "http/server.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <microhttpd.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/list.h"
#include "base/memory.h"
#include "base/report.h"
#include "http/certificate.h"
#include "http/client_limits.h"
#include "http/request.h"

enum {
    STACK_BYTES = 512 * 1024,
    SPARE_DESCRIPTORS = 400, /* for the calls on the mount */
    DRAIN_MS = 3000,
    NUMBER_BYTES = 24,
};

/* Its current request; the connection's thread. */
struct exchange {
    bool keeps_body;
    bool unread_body; /* it was refused by its length */
    bool writes;      /* it is counted in `writing` */
    unsigned refusal; /* the status to answer once the body has arrived, or 0 */
    size_t body_bytes;
    size_t held_bytes; /* its part of `held` */
    struct array body;
};

struct client {
    struct list_link link;
    int fd; /* the library closes it after on_connection() has removed the client */
    _Atomic uint64_t deadline_us;
    struct exchange exchange;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* the list */
static struct list clients;
static bool is_plain_loopback;
static unsigned connection_limit;
static _Atomic size_t held; /* bytes of bodies and replies in transit */
static _Atomic unsigned writing;
static thread_local bool starting;

/* ---- Connections ---- */

static void renew_deadline(struct client *client)
{
    client->deadline_us = clock_mono_us() + (uint64_t)LIMIT_TRANSFER_MS * 1000;
}

static void on_connection(void *unused, struct MHD_Connection *connection, void **context,
                          enum MHD_ConnectionNotificationCode code)
{
    (void)unused;
    struct client *client = *context;
    pthread_mutex_lock(&lock);
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        *context = client = memory_zalloc(sizeof(*client));
        client->fd =
            MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        renew_deadline(client);
        list_push_back(&clients, &client->link);
    } else if (client) {
        list_remove(&client->link);
        memory_free(client);
        *context = NULL;
    }
    pthread_mutex_unlock(&lock);
}

void server_expire(void)
{
    uint64_t now_us = clock_mono_us();
    pthread_mutex_lock(&lock);
    list_for_each_entry (struct client, client, &clients, link)
        if (client->deadline_us < now_us)
            shutdown(client->fd, SHUT_RDWR);
    pthread_mutex_unlock(&lock);
}

unsigned server_blocking_limit(void)
{
    return connection_limit / 4 * 3;
}

void server_drain(void)
{
    for (int waited_ms = 0; writing > 0 && waited_ms < DRAIN_MS; waited_ms++)
        usleep(1000);
}

/* ---- Requests ---- */

struct parameter {
    const char *name;
    const char *value; /* NULL: not found yet */
};

/* The library would ignore case, and not decode: a missed `cas` makes a write unconditional. */
static enum MHD_Result match_parameter(void *ctx, enum MHD_ValueKind kind, const char *name,
                                       const char *value)
{
    (void)kind;
    struct parameter *wanted = ctx;
    char decoded[64];
    if ((size_t)snprintf(decoded, sizeof(decoded), "%s", name) < sizeof(decoded) &&
        MHD_http_unescape(decoded) == strlen(wanted->name) && strcmp(decoded, wanted->name) == 0)
        wanted->value = value ? value : "";
    return wanted->value ? MHD_NO : MHD_YES;
}

const char *request_parameter(const struct request *request, const char *name)
{
    struct parameter wanted = {.name = name};
    MHD_get_connection_values(request->connection, MHD_GET_ARGUMENT_KIND, match_parameter, &wanted);
    return wanted.value;
}

const char *request_header(const struct request *request, const char *name)
{
    return MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, name);
}

bool server_suspects_rebinding(const char *host)
{
    if (!is_plain_loopback || !host) /* a browser always sends one */
        return false;
    char name[INET6_ADDRSTRLEN + 1];
    const bool is_ipv6 = host[0] == '[';
    host += is_ipv6;
    snprintf(name, sizeof(name), "%.*s", (int)strcspn(host, is_ipv6 ? "]" : ":"), host);
    return strcasecmp(name, "localhost") != 0 &&
           inet_pton(is_ipv6 ? AF_INET6 : AF_INET, name, &(struct in6_addr){}) != 1;
}

/* Handlers decode for themselves: the library would pass on %00 as the end of the path. */
static size_t keep_escapes(void *unused, struct MHD_Connection *connection, char *text)
{
    (void)unused;
    (void)connection;
    return strlen(text);
}

/* Takes over the reply. */
static enum MHD_Result send_reply(struct MHD_Connection *connection, struct reply reply)
{
    const struct reply_consul *consul = &reply.consul;
    char index[NUMBER_BYTES], contact[NUMBER_BYTES];
    snprintf(index, sizeof(index), "%" PRIu64, consul->index);
    snprintf(contact, sizeof(contact), "%" PRIu64, consul->last_contact_ms);
    const char *known_leader = consul->known_leader ? "true" : "false";
    const char *const headers[][2] = {
        {"Content-Type", reply.type},
        {"Cache-Control", "no-store"},
        {"X-Content-Type-Options", "nosniff"},
        {"Referrer-Policy", "no-referrer"},
        {"Content-Security-Policy",
         "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
         "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"},
        {"Allow", reply.allow},
        {"X-Consul-Index", consul->index ? index : NULL},
        {"X-Consul-Knownleader", consul->present ? known_leader : NULL},
        {"X-Consul-Lastcontact", consul->present ? contact : NULL},
    };
    struct MHD_Response *response =
        MHD_create_response_from_buffer_with_free_callback(reply.bytes, reply.body, memory_free);
    if (!response) {
        reply_free(&reply);
        return MHD_NO;
    }
    bool good = true;
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++)
        if (headers[i][1])
            good = good && MHD_add_response_header(response, headers[i][0], headers[i][1]);
    good = good && MHD_queue_response(connection, reply.status, response);
    MHD_destroy_response(response);
    return good ? MHD_YES : MHD_NO;
}

static struct reply refuse(unsigned status)
{
    if (status == MHD_HTTP_TOO_MANY_REQUESTS)
        return reply_line(status, "512 MiB of bodies and replies are in transit: try again");
    /* At the words "too large", Terraform and OpenTofu split their state. */
    return reply_line(status, "Request body too large: at most 1 MiB, and 512 KiB for a value");
}

/* False: that much more is beyond the limit of all requests together. */
static bool hold(struct exchange *exchange, size_t bytes)
{
    exchange->held_bytes += bytes;
    size_t all = atomic_fetch_add(&held, bytes) + bytes;
    return all <= LIMIT_HELD_BYTES || exchange->held_bytes <= LIMIT_SMALL_BYTES;
}

static void release(struct exchange *exchange)
{
    held -= exchange->held_bytes;
    exchange->held_bytes = 0;
    array_free(&exchange->body);
}

/* An unwanted body is read too: closing a socket with unread data could discard the reply. */
static void receive(struct exchange *exchange, const char *data, size_t bytes)
{
    exchange->body_bytes += bytes;
    if (exchange->body_bytes > LIMIT_BODY_BYTES)
        exchange->refusal = 413;
    else if (!exchange->refusal && exchange->keeps_body && !hold(exchange, bytes))
        exchange->refusal = MHD_HTTP_TOO_MANY_REQUESTS;
    if (exchange->refusal)
        release(exchange);
    else if (exchange->keeps_body)
        array_append(&exchange->body, data, bytes);
}

static struct reply answer(struct client *client, struct request *request)
{
    struct exchange *exchange = &client->exchange;
    if (exchange->refusal)
        return refuse(exchange->refusal);
    /* A reload has made the token valid since the body was discarded. */
    if (!exchange->keeps_body && exchange->body_bytes > 0 && request_needs_body(request))
        return reply_line(403, "the token was unknown when the request began");
    request->body = exchange->body;
    request->socket = client->fd;
    exchange->writes = !request_only_reads(request);
    writing += exchange->writes;
    client->deadline_us = UINT64_MAX;
    struct reply reply = request_route(request);
    renew_deadline(client);
    release(exchange);
    if (hold(exchange, reply.bytes) || (exchange->writes && !reply.consul.present))
        return reply; /* the outcome of a change is never withheld */
    release(exchange);
    reply_free(&reply);
    return refuse(MHD_HTTP_TOO_MANY_REQUESTS);
}

/* Called after the headers, for each part of the body, and at the end. */
static enum MHD_Result on_request(void *unused, struct MHD_Connection *connection, const char *url,
                                  const char *method, const char *version, const char *body,
                                  size_t *body_bytes, void **context)
{
    (void)unused;
    (void)version;
    struct request request = {.connection = connection, .method = method, .path = url};
    struct client *client = *context;
    if (!client) {
        *context = client =
            MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
        renew_deadline(client); /* the time that it was idle is not taken from its body's */
        const char *length = request_header(&request, "Content-Length");
        client->exchange.unread_body = length && strtoull(length, NULL, 10) > LIMIT_BODY_BYTES;
        if (client->exchange.unread_body)
            return send_reply(connection, refuse(413));
        client->exchange.keeps_body = request_needs_body(&request);
        return MHD_YES;
    }
    if (*body_bytes == 0)
        return send_reply(connection, answer(client, &request));
    receive(&client->exchange, body, *body_bytes);
    *body_bytes = 0;
    return MHD_YES;
}

/*
 * A lingering close: a client that is still sending would get EPIPE instead of the reply. It ends
 * when the client closes, or at server_expire().
 */
static void linger(const struct client *client)
{
    char discarded[16 * 1024];
    struct pollfd readable = {.fd = client->fd, .events = POLLIN};
    shutdown(client->fd, SHUT_WR);
    while (poll(&readable, 1, -1) > 0 && recv(client->fd, discarded, sizeof(discarded), 0) > 0)
        continue;
}

static void on_completed(void *unused, struct MHD_Connection *connection, void **context,
                         enum MHD_RequestTerminationCode code)
{
    (void)unused;
    (void)connection;
    struct client *client = *context;
    if (!client)
        return;
    if (client->exchange.unread_body && code == MHD_REQUEST_TERMINATED_COMPLETED_OK)
        linger(client);
    release(&client->exchange);
    writing -= client->exchange.writes;
    client->exchange = (struct exchange){0};
    if (code == MHD_REQUEST_TERMINATED_COMPLETED_OK)
        renew_deadline(client);
}

/* ---- Startup ---- */

__attribute__((format(printf, 2, 0))) static void on_message(void *unused, const char *format,
                                                             va_list args)
{
    (void)unused;
    char text[512];
    if (!starting)
        return;
    vsnprintf(text, sizeof(text), format, args);
    report_error("%.*s", (int)strcspn(text, "\n"), text);
}

/* A connection needs a descriptor, and a blocking query a second one. */
static unsigned affordable_connections(void)
{
    const rlim_t wanted = 2 * LIMIT_CONNECTIONS + SPARE_DESCRIPTORS, fewest = 4;
    struct rlimit files = {0};
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max < wanted ? files.rlim_max : wanted;
    setrlimit(RLIMIT_NOFILE, &files);
    rlim_t count = files.rlim_cur > SPARE_DESCRIPTORS + 2 * fewest
                       ? (files.rlim_cur - SPARE_DESCRIPTORS) / 2
                       : fewest;
    if (count < LIMIT_CONNECTIONS)
        report_warn("only %u connections fit the limit of open files: raise it to %u (ulimit -n)",
                    (unsigned)count, (unsigned)wanted);
    return (unsigned)count;
}

bool server_start(int listener, bool is_loopback, bool tls)
{
    static struct MHD_Daemon *daemon; /* runs until the process exits */
    is_plain_loopback = is_loopback && !tls;
    connection_limit = affordable_connections();
    struct MHD_OptionItem of_tls[] = {
        {MHD_OPTION_HTTPS_CERT_CALLBACK2, 0, (void *)certificate_retrieve},
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)"NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"},
        {MHD_OPTION_END, 0, NULL},
    };
    struct MHD_OptionItem options[] = {
        {MHD_OPTION_LISTEN_SOCKET, listener, NULL},
        {MHD_OPTION_CONNECTION_LIMIT, connection_limit, NULL},
        {MHD_OPTION_THREAD_STACK_SIZE, STACK_BYTES, NULL},
        {MHD_OPTION_CONNECTION_MEMORY_LIMIT, LIMIT_HEADER_BYTES, NULL},
        {tls ? MHD_OPTION_ARRAY : MHD_OPTION_END, 0, of_tls},
        {MHD_OPTION_END, 0, NULL},
    };
    unsigned flags = MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC |
                     MHD_USE_ERROR_LOG | (tls ? MHD_USE_TLS : 0);
    list_init(&clients);
    starting = true;
    daemon = MHD_start_daemon(flags, 0, NULL, NULL, on_request, NULL,            //
                              MHD_OPTION_EXTERNAL_LOGGER, on_message, NULL,      //
                              MHD_OPTION_NOTIFY_CONNECTION, on_connection, NULL, //
                              MHD_OPTION_NOTIFY_COMPLETED, on_completed, NULL,   //
                              MHD_OPTION_UNESCAPE_CALLBACK, keep_escapes, NULL,  //
                              MHD_OPTION_ARRAY, options, MHD_OPTION_END);
    starting = false;
    return daemon != NULL;
}
