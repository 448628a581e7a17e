/* SPDX-License-Identifier: MIT */
/* routes.c - the table of paths, and the checks of method and token that precede every handler. */
#include <string.h>
#include <strings.h>

#include "http/page.h"
#include "http/request.h"

static struct reply serve_html(const struct request *request)
{
    (void)request;
    return reply_copy("text/html; charset=utf-8", index_html, index_html_bytes);
}

static struct reply serve_style(const struct request *request)
{
    (void)request;
    return reply_copy("text/css; charset=utf-8", page_css, page_css_bytes);
}

static struct reply serve_script(const struct request *request)
{
    (void)request;
    return reply_copy("text/javascript; charset=utf-8", page_js, page_js_bytes);
}

static struct reply serve_icon(const struct request *request)
{
    (void)request;
    return reply_copy("image/svg+xml", icon_svg, icon_svg_bytes);
}

static struct reply serve_token(const struct request *request)
{
    return reply_json(json_pack("{s:s, s:o}", "access", request->grant.writes ? "rw" : "ro",
                                "prefix", reply_string(request->grant.prefix)));
}

static struct reply serve_consul(const struct request *request)
{
    (void)request;
    return reply_line(501, "this version of raftfs-http does not implement Consul's API (/v1/); "
                           "read keys at /api/keys/, and write them through a mount");
}

enum {
    SUBTREE = 1 << 0, /* also the paths beneath it */
    TOKEN = 1 << 1,
    ANY_METHOD = 1 << 2, /* else GET and HEAD */
};

static const struct route {
    const char *path;
    unsigned flags;
    handler_fn *handler;
} routes[] = {
    {"/", 0, serve_html},
    {"/page.css", 0, serve_style},
    {"/page.js", 0, serve_script},
    {"/icon.svg", 0, serve_icon},
    {"/health", 0, serve_health},
    {"/metrics", 0, serve_metrics},
    {"/api/status", 0, serve_status},
    {"/api/token", TOKEN, serve_token},
    {"/api/changes", TOKEN, serve_changes},
    {"/api/keys", TOKEN | SUBTREE, serve_keys},
    {"/v1", SUBTREE | ANY_METHOD, serve_consul},
};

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

/* The sources have Consul's precedence. Returns NULL, or why access is denied. */
static const char *authenticate(struct request *request)
{
    static const char unknown[] = "unknown token";
    const char *token = request_parameter(request, "token");
    if (token && *token) {
        char decoded[TOKEN_BYTES];
        size_t bytes;
        if (key_percent_decode(token, decoded, sizeof(decoded), &bytes))
            return unknown;
        return tokens_find(decoded, bytes, &request->grant) ? NULL : unknown;
    }
    token = token_in_header(request);
    if (!token)
        return "a token is required: send it as Authorization: Bearer TOKEN";
    return tokens_find(token, strlen(token), &request->grant) ? NULL : unknown;
}

struct reply request_route(struct request *request)
{
    const struct route *route = find_route(request);
    if (!route)
        return reply_line(404, "no such page; see raftfs-http(8)");
    bool reads = strcmp(request->method, "GET") == 0 || strcmp(request->method, "HEAD") == 0;
    if (!reads && !(route->flags & ANY_METHOD))
        return reply_line(405, "only GET and HEAD are allowed here");
    const char *denied = route->flags & TOKEN ? authenticate(request) : NULL;
    return denied ? reply_line(403, "%s", denied) : route->handler(request);
}
