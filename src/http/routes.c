/* SPDX-License-Identifier: MIT */
/* routes.c - the table of paths, and the checks of method and token that precede every handler. */
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "http/page.h"
#include "http/refusals.h"
#include "http/request.h"
#include "http/server.h"

static struct reply serve_page(const struct request *request)
{
    static const char javascript[] = "text/javascript; charset=utf-8";
    const struct {
        const char *path, *type;
        const unsigned char *data;
        size_t bytes;
    } files[] = {
        {"/page.css", "text/css; charset=utf-8", page_css, page_css_bytes},
        {"/page.js", javascript, page_js, page_js_bytes},
        {"/keys.js", javascript, keys_js, keys_js_bytes},
        {"/editor.js", javascript, editor_js, editor_js_bytes},
        {"/icon.svg", "image/svg+xml", icon_svg, icon_svg_bytes},
    };
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
        if (strcmp(request->path, files[i].path) == 0)
            return reply_copy(files[i].type, files[i].data, files[i].bytes);
    return reply_copy("text/html; charset=utf-8", index_html, index_html_bytes);
}

static struct reply serve_token(const struct request *request)
{
    return reply_json(json_pack("{s:s, s:o}", "access", request->grant.writes ? "rw" : "ro",
                                "prefix", reply_string(request->grant.prefix)));
}

enum {
    SUBTREE = 1 << 0, /* also the paths beneath it */
    TOKEN = 1 << 1,
    /* 500 replaces 503, as in Consul. Patroni and Go's client give up a lock at any other error. */
    CONSUL = 1 << 2,
    KEYS = 1 << 3, /* the rest of the path is a key */
};

static const char reading[] = "GET, HEAD";

/* The first match counts. */
static const struct route {
    const char *path;
    const char *methods; /* as in the header Allow; NULL: any */
    unsigned flags;
    handler_fn *handler;
} routes[] = {
    {"/", reading, 0, serve_page},
    {"/page.css", reading, 0, serve_page},
    {"/page.js", reading, 0, serve_page},
    {"/keys.js", reading, 0, serve_page},
    {"/editor.js", reading, 0, serve_page},
    {"/icon.svg", reading, 0, serve_page},
    {"/health", reading, 0, serve_health},
    {"/metrics", reading, 0, serve_metrics},
    {"/api/status", reading, 0, serve_status},
    {"/api/token", reading, TOKEN, serve_token},
    {"/api/token/volumes", reading, TOKEN, serve_volumes},
    {"/api/changes", reading, TOKEN, serve_changes},
    {"/api/keys", reading, TOKEN | SUBTREE | KEYS, serve_keys},
    {"/v1/kv", "GET, HEAD, PUT, DELETE", TOKEN | CONSUL | SUBTREE | KEYS, serve_kv},
    {"/v1/txn", "PUT", TOKEN | CONSUL, serve_txn},
    {"/v1/session/create", "PUT", TOKEN | CONSUL, serve_session_create},
    {"/v1/session/destroy", "PUT", TOKEN | CONSUL | SUBTREE, serve_session_destroy},
    {"/v1/session/renew", "PUT", TOKEN | CONSUL | SUBTREE, serve_session_renew},
    {"/v1/session/info", reading, TOKEN | CONSUL | SUBTREE, serve_session_info},
    {"/v1/session/list", reading, TOKEN | CONSUL, serve_session_list},
    {"/v1/session/node", reading, TOKEN | CONSUL | SUBTREE, serve_session_node},
    {"/v1/status/leader", reading, 0, serve_leader},
    {"/v1/status/peers", reading, 0, serve_peers},
    {"/v1/agent/self", reading, 0, serve_agent},
    {"/v1", NULL, SUBTREE, serve_unknown},
};

static bool allows(const struct route *route, const char *method)
{
    return !route->methods || text_is_listed(method, route->methods, ", ");
}

static const struct route *find_route(struct request *request)
{
    for (size_t i = 0; i < sizeof(routes) / sizeof(routes[0]); i++) {
        size_t n = strlen(routes[i].path);
        if (strncmp(request->path, routes[i].path, n) != 0)
            continue;
        bool beneath = request->path[n] == '/' && (routes[i].flags & SUBTREE);
        if (beneath || request->path[n] == '\0') {
            request->rest = request->path + n + beneath;
            return &routes[i];
        }
    }
    return NULL;
}

static const char *token_in_header(const struct request *request)
{
    static const char scheme[] = "Bearer ";
    const char *token = request_header(request, "X-Consul-Token");
    if (token && *token)
        return token;
    token = request_header(request, "Authorization");
    if (!token || strncasecmp(token, scheme, strlen(scheme)) != 0)
        return NULL;
    token += strlen(scheme);
    return token + strspn(token, " ");
}

/* The sources have Consul's precedence. NULL: there is none. `?token=` is still encoded. */
static const char *find_token(const struct request *request, bool *is_encoded)
{
    const char *token = request_parameter(request, "token");
    *is_encoded = token && *token;
    token = *is_encoded ? token : token_in_header(request);
    return token && *token ? token : nullptr;
}

enum admission { ADMITTED, NO_GRANT, FOREIGN_HOST };

/* A wrong token gets nothing, not even what `anonymous` has. Anybody can send that word, too. */
static enum admission admit(struct request *request)
{
    char decoded[TOKEN_BYTES];
    bool is_encoded;
    const char *token = find_token(request, &is_encoded);
    token = token ? token : TOKEN_ANONYMOUS;
    size_t bytes = strlen(token);
    if (is_encoded && key_percent_decode(token, decoded, sizeof(decoded), &bytes))
        return NO_GRANT;
    token = is_encoded ? decoded : token;
    if (!tokens_find(token, bytes, &request->grant))
        return NO_GRANT;
    const bool is_anonymous =
        bytes == strlen(TOKEN_ANONYMOUS) && memcmp(token, TOKEN_ANONYMOUS, bytes) == 0;
    if (is_anonymous && server_suspects_rebinding(request_header(request, "Host")))
        return FOREIGN_HOST;
    return ADMITTED;
}

static struct reply refuse_host(const struct request *request, const struct route *route)
{
    refusals_add(request, REFUSAL_NO_TOKEN, route->path);
    return reply_line(403, "without a token, the Host header must be localhost or an IP address, "
                           "to prevent DNS rebinding: use one of them in the URL, or send a token");
}

/* Without a valid token the log gets only the route: a mistyped URL has its token in the path. */
static struct reply refuse_token(const struct request *request, const struct route *route)
{
    const bool has_token = find_token(request, &(bool){});
    refusals_add(request, has_token ? REFUSAL_UNKNOWN_TOKEN : REFUSAL_NO_TOKEN, route->path);
    return reply_line(403, has_token ? "unknown token"
                                     : "a token is required: send it as Authorization: Bearer "
                                       "TOKEN, or set CONSUL_HTTP_TOKEN");
}

/* Only the keys' routes have a path that an auditor needs. That of a session has its ID. */
static void note_denial(const struct request *request, const struct route *route)
{
    const char *token = find_token(request, &(bool){});
    const bool shows_path = (route->flags & KEYS) && token && !strstr(request->path, token);
    refusals_add(request, REFUSAL_DENIED, shows_path ? request->path : route->path);
}

bool request_needs_body(struct request *request)
{
    const struct route *route = strcmp(request->method, "PUT") == 0 ? find_route(request) : NULL;
    return route && allows(route, "PUT") && (route->flags & TOKEN) && admit(request) == ADMITTED;
}

/* A blocking query can outlast its token. */
static bool is_still_granted(struct request *request)
{
    if (tokens_is_current(&request->grant))
        return true;
    struct grant before = request->grant;
    return admit(request) == ADMITTED && key_is_within(before.prefix, request->grant.prefix);
}

struct reply request_route(struct request *request)
{
    const struct route *route = find_route(request);
    if (!route)
        return reply_line(404, "no such page; see raftfs-http(8)");
    if (!allows(route, request->method)) {
        struct reply reply = reply_line(405, "this path takes only %s", route->methods);
        reply.allow = route->methods;
        return reply;
    }
    if (!(route->flags & TOKEN))
        return route->handler(request);
    const enum admission admission = admit(request);
    if (admission == NO_GRANT)
        return refuse_token(request, route);
    if (admission == FOREIGN_HOST)
        return refuse_host(request, route);
    struct reply reply = route->handler(request);
    if (reply.status == 503 && (route->flags & CONSUL))
        reply.status = 500;
    if (request_only_reads(request) && !is_still_granted(request)) {
        reply_free(&reply);
        reply = reply_line(403, "the token was revoked or narrowed during the request");
    }
    if (reply.status == 403)
        note_denial(request, route);
    return reply;
}
