/* SPDX-License-Identifier: MIT */
#include "csi/server.h"

#include <arpa/inet.h>
#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/list.h"
#include "base/report.h"
#include "base/thread.h"
#include "base/timeout_cap.h"
#include "csi/volume.h"

enum {
    MOST_CONNECTIONS = 256, /* further ones wait to be accepted */
    MOST_STREAMS = 1024,    /* of a connection; more than its calls that may wait for the mount */
    MOST_RUNNING = 128,     /* of a method; external-provisioner has 100 workers */
    REQUEST_BYTES = 64 * 1024,
    PREFIX_BYTES = 5, /* of a message: whether it is compressed, and its length */
    RETRY_MS = 1000,  /* to accept, and to look for late calls */
};

#define CONTENT_TYPE "application/grpc"

struct connection {
    int fd;
    nghttp2_session *session;
    struct list calls;
};

/* Freed when its stream has closed and it does not run. */
struct call {
    struct connection *connection; /* NULL: the stream has closed */
    struct list_link in_connection;
    int32_t stream;
    char path[128];
    bool is_grpc;
    bool too_large;
    bool running;
    bool is_answered; /* although it runs */
    uint64_t started_us;
    struct array data; /* the request; later, the response */
    size_t sent;

    /* Its thread's, while it runs. */
    struct method *method;
    ProtobufCMessage *request;
    struct reply reply;
};

static struct method *const *services;
static int finished[2]; /* a pipe: each thread returns its call to the loop, as a pointer */

static void release(struct call *call)
{
    if (call->connection || call->running)
        return;
    if (call->request)
        protobuf_c_message_free_unpacked(call->request, NULL);
    array_free(&call->data);
    array_free(&call->reply.message);
    memory_free(call);
}

static void close_call(struct call *call)
{
    list_remove(&call->in_connection);
    call->connection = NULL;
    release(call);
}

/* ---- Responses ---- */

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
}

static ssize_t give_data(nghttp2_session *session, int32_t stream, uint8_t *out, size_t capacity,
                         uint32_t *flags, nghttp2_data_source *source, void *connection)
{
    struct call *call = source->ptr;
    (void)connection;
    size_t bytes = MIN(capacity, call->data.bytes - call->sent);
    memcpy(out, call->data.data + call->sent, bytes);
    call->sent += bytes;
    if (call->sent == call->data.bytes) {
        const nghttp2_nv trailer = header("grpc-status", "0");
        *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
        if (nghttp2_submit_trailer(session, stream, &trailer, 1) != 0)
            return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    return (ssize_t)bytes;
}

static int submit_message(struct call *call)
{
    const struct array *message = &call->reply.message;
    const uint32_t length = htonl((uint32_t)message->bytes);
    const nghttp2_nv headers[] = {header(":status", "200"), header("content-type", CONTENT_TYPE)};
    call->data.bytes = 0;
    array_append(&call->data, "", 1);
    array_append(&call->data, &length, sizeof(length));
    array_append(&call->data, message->data, message->bytes);
    return nghttp2_submit_response(call->connection->session, call->stream, headers, 2,
                                   &(nghttp2_data_provider){{.ptr = call}, give_data});
}

static int submit_error(struct call *call, const struct reply *reply)
{
    char status[16], why[3 * REPLY_WHY_BYTES] = "", *end = why;
    snprintf(status, sizeof(status), "%d", (int)reply->status);
    for (const unsigned char *c = (const unsigned char *)reply->why; *c; c++)
        end += *c > '~' || *c == '%' ? sprintf(end, "%%%02X", *c) : sprintf(end, "%c", *c);
    const nghttp2_nv headers[] = {header(":status", call->is_grpc ? "200" : "415"),
                                  header("content-type", CONTENT_TYPE),
                                  header("grpc-status", status), header("grpc-message", why)};
    return nghttp2_submit_response(call->connection->session, call->stream, headers, 4, NULL);
}

static void respond(struct call *call, const struct reply *reply)
{
    bool failed = reply->status != GRPC_OK;
    if (failed)
        report_warn("%s: %s", call->method ? strrchr(call->method->path, '/') + 1 : "request",
                    reply->why);
    if (call->connection && !call->is_answered &&
        (failed ? submit_error(call, reply) : submit_message(call)) != 0)
        nghttp2_session_terminate_session(call->connection->session, NGHTTP2_INTERNAL_ERROR);
    call->is_answered = true;
}

/* ---- Calls ---- */

static void *run_call(void *argument)
{
    struct call *call = argument;
    call->method->run(call->request, &call->reply);
    if (write(finished[1], &argument, sizeof(argument)) < 0)
        report_fatal("cannot return a call: %s", strerror(errno));
    return NULL;
}

static void answer_finished(void)
{
    void *returned;
    if (read(finished[0], &returned, sizeof(returned)) < 0)
        report_fatal("cannot take a call back: %s", strerror(errno));
    struct call *call = returned;
    call->running = false;
    call->method->running--;
    respond(call, &call->reply);
    release(call);
}

static struct method *find_method(const char *path)
{
    for (struct method *const *service = services; *service; service++)
        for (struct method *method = *service; method->path; method++)
            if (strcmp(method->path, path) == 0)
                return method;
    return NULL;
}

static bool decode(struct call *call)
{
    struct reply *reply = &call->reply;
    const uint8_t *data = (const uint8_t *)call->data.data;
    uint32_t length = 0;
    if (!call->is_grpc)
        return reply_fail(reply, GRPC_INTERNAL, "the content type is not " CONTENT_TYPE);
    call->method = find_method(call->path);
    if (!call->method)
        return reply_fail(reply, GRPC_UNIMPLEMENTED, "'%s' is not implemented", call->path);
    if (call->too_large)
        return reply_fail(reply, GRPC_RESOURCE_EXHAUSTED, "the request has more than %d bytes",
                          REQUEST_BYTES);
    if (call->data.bytes >= PREFIX_BYTES)
        memcpy(&length, data + 1, sizeof(length));
    if (call->data.bytes != PREFIX_BYTES + (uint64_t)ntohl(length))
        return reply_fail(reply, GRPC_INTERNAL, "the request is not exactly one message");
    if (data[0])
        return reply_fail(reply, GRPC_UNIMPLEMENTED, "compressed requests are not supported");
    call->request =
        protobuf_c_message_unpack(call->method->request, NULL, ntohl(length), data + PREFIX_BYTES);
    return call->request || reply_fail(reply, GRPC_INTERNAL, "the message is malformed");
}

static bool start(struct call *call)
{
    if (call->method->running == MOST_RUNNING)
        return reply_fail(&call->reply, GRPC_UNAVAILABLE,
                          "%d such calls are waiting for the mount; see raftfsctl status",
                          MOST_RUNNING);
    int error = thread_try_detached("call", run_call, call);
    if (error)
        return reply_errno(&call->reply, error, "start", "a thread", NULL);
    call->running = true;
    call->started_us = clock_mono_us();
    call->method->running++;
    return true;
}

/* ---- Late calls ---- */

enum quorum_check { CHECK_NONE, CHECK_RUNS, CHECK_FOUND_OUTAGE };

static _Atomic enum quorum_check quorum_check;

static void *check_quorum(void *unused)
{
    quorum_check = volume_lacks_quorum() ? CHECK_FOUND_OUTAGE : CHECK_NONE;
    return unused;
}

/* Returns whether a caller still waits. */
static bool answer_late_calls(struct connection *const *connections, size_t count)
{
    static uint64_t next_check_us;
    const uint64_t now_us = clock_mono_us();
    const bool is_outage = quorum_check == CHECK_FOUND_OUTAGE;
    bool has_waiting = false, has_late = false;
    struct reply reply = {0};
    for (size_t i = 0; i < count; i++)
        list_for_each_entry (struct call, call, &connections[i]->calls, in_connection) {
            if (!call->running || call->is_answered)
                continue;
            const bool is_late = now_us >= call->started_us + TIMEOUT_CAP_MS * 1000ull;
            has_waiting = true;
            has_late |= is_late;
            if (is_late && is_outage) {
                reply_errno(&reply, ETIMEDOUT, "finish", "the call", NULL);
                respond(call, &reply);
            }
        }
    if (is_outage) {
        quorum_check = CHECK_NONE;
    } else if (has_late && quorum_check == CHECK_NONE && now_us >= next_check_us) {
        next_check_us = now_us + RETRY_MS * 1000ull;
        quorum_check = CHECK_RUNS;
        if (thread_try_detached("quorum", check_quorum, NULL) != 0)
            quorum_check = CHECK_NONE;
    }
    return has_waiting || quorum_check != CHECK_NONE;
}

/* ---- nghttp2's callbacks ---- */

static int on_begin(nghttp2_session *session, const nghttp2_frame *frame, void *connection)
{
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0;
    struct call *call = memory_zalloc(sizeof(*call));
    call->connection = connection;
    call->stream = frame->hd.stream_id;
    list_push_back(&call->connection->calls, &call->in_connection);
    return nghttp2_session_set_stream_user_data(session, call->stream, call);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_bytes, const uint8_t *value, size_t value_bytes, uint8_t flags,
                     void *connection)
{
    struct call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    (void)name_bytes, (void)value_bytes, (void)flags, (void)connection; /* both end with a NUL */
    if (call && strcmp((const char *)name, ":path") == 0)
        snprintf(call->path, sizeof(call->path), "%s", (const char *)value);
    else if (call && strcmp((const char *)name, "content-type") == 0)
        call->is_grpc = strncmp((const char *)value, CONTENT_TYPE, strlen(CONTENT_TYPE)) == 0;
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *data,
                   size_t bytes, void *connection)
{
    struct call *call = nghttp2_session_get_stream_user_data(session, stream);
    (void)flags, (void)connection;
    if (call && call->data.bytes + bytes > REQUEST_BYTES)
        call->too_large = true;
    else if (call)
        array_append(&call->data, data, bytes);
    return 0;
}

/* nghttp2 delivers nothing of a stream after its END_STREAM. */
static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *connection)
{
    struct call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    (void)connection;
    bool ends = (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
                (frame->hd.flags & NGHTTP2_FLAG_END_STREAM);
    if (call && ends && !(decode(call) && start(call)))
        respond(call, &call->reply);
    return 0;
}

static int on_close(nghttp2_session *session, int32_t stream, uint32_t error, void *connection)
{
    struct call *call = nghttp2_session_get_stream_user_data(session, stream);
    (void)error, (void)connection;
    if (call)
        close_call(call);
    return 0;
}

static ssize_t on_send(nghttp2_session *session, const uint8_t *data, size_t bytes, int flags,
                       void *connection)
{
    (void)session, (void)flags;
    ssize_t sent = send(((struct connection *)connection)->fd, data, bytes, MSG_NOSIGNAL);
    if (sent < 0)
        return errno == EAGAIN ? NGHTTP2_ERR_WOULDBLOCK : NGHTTP2_ERR_CALLBACK_FAILURE;
    return sent;
}

/* ---- Connections ---- */

static struct connection *open_connection(int fd)
{
    static const nghttp2_settings_entry limit = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,
                                                 MOST_STREAMS};
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *option;
    struct connection *c = memory_zalloc(sizeof(*c));
    c->fd = fd;
    list_init(&c->calls);
    if (nghttp2_session_callbacks_new(&callbacks) != 0 || nghttp2_option_new(&option) != 0)
        report_fatal("out of memory");
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    nghttp2_session_callbacks_set_send_callback(callbacks, on_send);
    /* Some clients send the socket's path as :authority, which HTTP forbids. */
    nghttp2_option_set_no_http_messaging(option, 1);
    if (nghttp2_session_server_new2(&c->session, callbacks, c, option) != 0 ||
        nghttp2_submit_settings(c->session, 0, &limit, 1) != 0)
        report_fatal("out of memory");
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_option_del(option);
    return c;
}

static void close_connection(struct connection *c)
{
    nghttp2_session_del(c->session);
    list_for_each (link, &c->calls)
        close_call(list_entry(link, struct call, in_connection));
    close(c->fd);
    memory_free(c);
}

/* False: the connection is over. */
static bool exchange(struct connection *c, short events)
{
    uint8_t data[16 * 1024];
    if (events & ~POLLOUT) {
        ssize_t bytes = read(c->fd, data, sizeof(data));
        if (bytes == 0 || (bytes < 0 && errno != EAGAIN) ||
            (bytes > 0 && nghttp2_session_mem_recv(c->session, data, (size_t)bytes) < 0))
            return false;
    }
    return nghttp2_session_send(c->session) == 0 &&
           (nghttp2_session_want_read(c->session) || nghttp2_session_want_write(c->session));
}

void server_run(int listener, int stop, struct method *const *all)
{
    enum { STOP, FINISHED, LISTENER, FIRST };
    struct connection *connections[MOST_CONNECTIONS];
    struct pollfd fds[FIRST + MOST_CONNECTIONS];
    size_t count = 0;
    bool accept_failed = false;
    services = all;
    if (pipe(finished) < 0)
        report_fatal("cannot create a pipe: %s", strerror(errno));
    for (;;) {
        const bool retries = answer_late_calls(connections, count) || accept_failed;
        bool accepts = count < MOST_CONNECTIONS && !accept_failed;
        fds[STOP] = (struct pollfd){stop, POLLIN, 0};
        fds[FINISHED] = (struct pollfd){finished[0], POLLIN, 0};
        fds[LISTENER] = (struct pollfd){accepts ? listener : -1, POLLIN, 0};
        for (size_t i = 0; i < count; i++) {
            short events = nghttp2_session_want_write(connections[i]->session) ? POLLOUT : POLLIN;
            fds[FIRST + i] = (struct pollfd){connections[i]->fd, events, 0};
        }
        if (poll(fds, FIRST + count, retries ? RETRY_MS : -1) < 0 && errno != EINTR)
            report_fatal("cannot wait for requests: %s", strerror(errno));
        if (fds[STOP].revents)
            return;
        if (fds[FINISHED].revents)
            answer_finished();
        for (size_t i = count; i-- > 0;) {
            if (!exchange(connections[i], fds[FIRST + i].revents)) {
                close_connection(connections[i]);
                connections[i] = connections[--count];
            }
        }
        int fd = fds[LISTENER].revents ? accept4(listener, NULL, NULL, SOCK_NONBLOCK) : -1;
        accept_failed = fds[LISTENER].revents && fd < 0 && errno != EAGAIN;
        if (accept_failed)
            report_warn("cannot accept a connection: %s", strerror(errno));
        if (fd >= 0)
            connections[count++] = open_connection(fd);
    }
}
