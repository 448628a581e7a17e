/* SPDX-License-Identifier: MIT */
#include "http/server.h"

#include <microhttpd.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/list.h"
#include "base/memory.h"
#include "base/report.h"
#include "http/client_limits.h"
#include "http/request.h"

struct client {
    struct list_link link;
    int fd; /* the library closes it after on_connection() has removed the client */
    _Atomic uint64_t deadline_us;
    size_t body_bytes; /* of the current request; the connection's thread */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* the list */
static struct list clients;
static _Thread_local bool starting;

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

/* ---- Requests ---- */

const char *request_parameter(const struct request *request, const char *name)
{
    const char *value = NULL;
    if (MHD_lookup_connection_value_n(request->connection, MHD_GET_ARGUMENT_KIND, name,
                                      strlen(name), &value, NULL) != MHD_YES)
        return NULL;
    return value ? value : "";
}

const char *request_header(const struct request *request, const char *name)
{
    return MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, name);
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
    const char *const headers[][2] = {
        {"Content-Type", reply.type},
        {"Cache-Control", "no-store"},
        {"X-Content-Type-Options", "nosniff"},
        {"Referrer-Policy", "no-referrer"},
        {"Content-Security-Policy",
         "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
         "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"},
        {"Allow", reply.status == MHD_HTTP_METHOD_NOT_ALLOWED ? "GET, HEAD" : NULL},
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

/*
 * Called after the headers, for each part of the body, and at the end. No handler uses a body, but
 * it is read: closing a socket with unread data could discard the reply.
 */
static enum MHD_Result on_request(void *unused, struct MHD_Connection *connection, const char *url,
                                  const char *method, const char *version, const char *body,
                                  size_t *body_bytes, void **context)
{
    (void)unused;
    (void)version;
    (void)body;
    struct request request = {.connection = connection, .method = method, .path = url};
    struct client *client = *context;
    if (!client) {
        *context = client =
            MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
        client->body_bytes = 0;
        const char *length = request_header(&request, "Content-Length");
        if (length && strtoull(length, NULL, 10) > LIMIT_BODY_BYTES)
            return send_reply(connection, reply_line(413, "the body is larger than 1 MiB"));
        return MHD_YES;
    }
    if (*body_bytes) {
        client->body_bytes += *body_bytes;
        *body_bytes = 0;
        return client->body_bytes > LIMIT_BODY_BYTES ? MHD_NO : MHD_YES;
    }
    client->deadline_us = UINT64_MAX;
    struct reply reply = request_route(&request);
    renew_deadline(client);
    return send_reply(connection, reply);
}

static void on_completed(void *unused, struct MHD_Connection *connection, void **context,
                         enum MHD_RequestTerminationCode code)
{
    (void)unused;
    (void)connection;
    if (*context && code == MHD_REQUEST_TERMINATED_COMPLETED_OK)
        renew_deadline(*context);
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

bool server_start(int listener, const char *certificate, const char *private_key)
{
    static struct MHD_Daemon *daemon; /* runs until the process exits */
    struct MHD_OptionItem tls[] = {
        {MHD_OPTION_HTTPS_MEM_CERT, 0, (void *)certificate},
        {MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)private_key},
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)"NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"},
        {MHD_OPTION_END, 0, NULL},
    };
    struct MHD_OptionItem options[] = {
        {MHD_OPTION_LISTEN_SOCKET, listener, NULL},
        {MHD_OPTION_CONNECTION_LIMIT, LIMIT_CONNECTIONS, NULL},
        {MHD_OPTION_CONNECTION_MEMORY_LIMIT, LIMIT_HEADER_BYTES, NULL},
        {certificate ? MHD_OPTION_ARRAY : MHD_OPTION_END, 0, tls},
        {MHD_OPTION_END, 0, NULL},
    };
    unsigned flags = MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC |
                     MHD_USE_ERROR_LOG | (certificate ? MHD_USE_TLS : 0);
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
