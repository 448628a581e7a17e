/* SPDX-License-Identifier: MIT */
#include "http/tokens.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/escape.h"
#include "base/memory.h"
#include "http/token_text.h"

struct token {
    char secret[TOKEN_BYTES]; /* padded with zeros */
    size_t bytes;
    bool writes;
    char name[LABEL_BYTES + 1];
    char *prefix;
    char *typed; /* the prefix as the file has it; "" if there is none */
    size_t line;
};

struct tokens {
    size_t count;
    struct token all[TOKENS_MAX];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct tokens *current;
static _Atomic unsigned generation;
static _Atomic bool outdated;

/* The token's position plus one, or 0. No branch depends on a secret. */
static size_t search(const struct tokens *tokens, const char *token, size_t bytes)
{
    char padded[TOKEN_BYTES] = {0};
    size_t found = 0;
    if (bytes > TOKEN_BYTES)
        return 0;
    memcpy(padded, token, bytes);
    for (size_t i = 0; i < tokens->count; i++) {
        volatile size_t differs = tokens->all[i].bytes ^ bytes; /* volatile: no early exit */
        for (size_t k = 0; k < TOKEN_BYTES; k++)
            differs |= (unsigned char)(tokens->all[i].secret[k] ^ padded[k]);
        found |= (i + 1) & -(size_t)(differs == 0);
    }
    return found;
}

static const char *decode_prefix(char *word, char key[KEY_BYTES])
{
    size_t bytes = strlen(word);
    if (!escape_decode(word, &bytes))
        return "a backslash in the prefix must be followed by three octal digits";
    size_t slash = bytes > 0 && *word == '/';
    return key_from_path(word + slash, bytes - slash, key);
}

static const char *parse_prefix(const char *word, char key[KEY_BYTES])
{
    char *decoded = memory_strdup(word);
    const char *why = decode_prefix(decoded, key);
    memory_free(decoded);
    return why;
}

static const char blanks[] = " \t\r";

/* The words after the access, in any order. Each stays NULL if the line lacks it. */
static const char *parse_rest(char **save, const char **prefix, const char **name)
{
    static const char keyword[] = "name=";
    for (const char *word; (word = strtok_r(nullptr, blanks, save));) {
        const bool is_name = strncasecmp(word, keyword, strlen(keyword)) == 0;
        if (*word == '#') /* were it taken for a comment, the token might get the whole tree */
            return "a comment needs a line of its own; in a prefix, write a leading # as \\043";
        if (is_name ? *name : *prefix)
            return "too many words for TOKEN ro|rw [PREFIX [name=NAME]]; in a prefix, write a "
                   "space as \\040";
        *(is_name ? name : prefix) = is_name ? word + strlen(keyword) : word;
    }
    if (*name && !*prefix) /* 0.9.0 took it for the prefix, so the token's rights would widen */
        return "name= alone may be a name or a prefix: write / name=NAME for the whole tree, or "
               "begin the prefix with /";
    return !*name || label_is_valid(*name, strlen(*name)) ? nullptr : "a name has " LABEL_RULE;
}

static bool is_anonymous(const struct token *token)
{
    return token->bytes == strlen(TOKEN_ANONYMOUS) && strcmp(token->secret, TOKEN_ANONYMOUS) == 0;
}

static const char *parse_line(struct tokens *tokens, char *line, size_t number)
{
    char *save, key[KEY_BYTES] = "";
    char *secret = strtok_r(line, blanks, &save);
    if (!secret || *secret == '#')
        return NULL;
    if (strcasecmp(secret, TOKEN_ANONYMOUS) == 0)
        strcpy(secret, TOKEN_ANONYMOUS);
    const char *access = strtok_r(NULL, blanks, &save), *prefix = nullptr, *name = nullptr;
    size_t bytes = strlen(secret);
    if (!access || (strcasecmp(access, "ro") != 0 && strcasecmp(access, "rw") != 0))
        return "expected TOKEN ro|rw [PREFIX [name=NAME]]";
    const char *why = parse_rest(&save, &prefix, &name);
    if (!why && prefix)
        why = parse_prefix(prefix, key);
    if (why)
        return why;
    if (name && strstr(name, secret) && strcmp(secret, TOKEN_ANONYMOUS) != 0)
        return "the name has the token in it, and logs would show it";
    if (bytes > TOKEN_BYTES)
        return "the token is longer than 256 characters";
    for (size_t i = 0; i < bytes; i++)
        if ((unsigned char)secret[i] <= ' ' || (unsigned char)secret[i] > '~')
            return "the token has a character that is not printable ASCII";
    if (search(tokens, secret, bytes))
        return "an earlier line has the same token";
    if (tokens->count == TOKENS_MAX)
        return "more than 1,000 tokens";
    struct token *token = &tokens->all[tokens->count++];
    memcpy(token->secret, secret, bytes);
    token->bytes = bytes;
    token->writes = strcasecmp(access, "rw") == 0;
    snprintf(token->name, sizeof(token->name), "%s",
             name                  ? name
             : is_anonymous(token) ? TOKEN_ANONYMOUS
                                   : "");
    token->prefix = memory_strdup(key);
    token->typed = memory_strdup(prefix ? prefix : "");
    token->line = number;
    return NULL;
}

static struct tokens *parse_lines(const char *text, size_t bytes, char why[TOKENS_WHY_BYTES])
{
    struct tokens *tokens = memory_zalloc(sizeof(*tokens));
    for (size_t at = 0, number = 1; at < bytes; number++) {
        const char *end = memchr(text + at, '\n', bytes - at);
        size_t length = end ? (size_t)(end - text) - at : bytes - at;
        char *line = memcpy(memory_zalloc(length + 1), text + at, length);
        const char *fault =
            strlen(line) < length
                ? "a NUL byte, or text that cannot be decoded: save the file as UTF-8"
                : parse_line(tokens, line, number);
        memory_free(line);
        if (fault) {
            snprintf(why, TOKENS_WHY_BYTES, "line %zu: %s", number, fault);
            tokens_free(tokens);
            return NULL;
        }
        at += length + 1;
    }
    return tokens;
}

struct tokens *tokens_parse(const char *text, size_t bytes, char why[TOKENS_WHY_BYTES])
{
    struct array lines = token_text_normalize(text, bytes);
    struct tokens *tokens = parse_lines(lines.data, lines.bytes, why);
    array_free(&lines);
    return tokens;
}

void tokens_free(struct tokens *tokens)
{
    for (size_t i = 0; tokens && i < tokens->count; i++) {
        memory_free(tokens->all[i].prefix);
        memory_free(tokens->all[i].typed);
    }
    memory_free(tokens);
}

static bool has_any(const char *text, const char *const *parts)
{
    while (*parts && !strstr(text, *parts))
        parts++;
    return *parts != NULL;
}

/* Checks the prefix as typed, so an escape, or omitting the leading slash, avoids the warning. */
static const char *doubt_about(const struct token *token, const char *mount_key)
{
    /* No-break space, zero-width space, byte order mark; typographic quotes. */
    static const char *const invisible[] = {"\xc2\xa0", "\xe2\x80\x8b", "\xef\xbb\xbf", NULL};
    static const char *const quotes[] = {"\"", "\xe2\x80\x98", "\xe2\x80\x9c", NULL};
    const char *typed = token->typed;
    if (*typed == '/' && *mount_key && key_is_within(token->prefix, mount_key))
        return "the prefix begins with the mount point, but is taken from the mount's root: "
               "write only the part after the mount point";
    if (strchr(typed, '*'))
        return "a * in the prefix is no wildcard, but part of a name: a prefix covers everything "
               "beneath it, so leave the * out";
    if (*typed == '\'' || has_any(typed, quotes))
        return "quotes in the prefix are part of a name: leave them out";
    if (has_any(typed, invisible))
        return "the prefix has an invisible character, which is part of a name: type it again";
    return NULL;
}

const char *tokens_doubt(const struct tokens *tokens, size_t k, const char *mount, size_t *line)
{
    char mount_key[KEY_BYTES];
    mount += strspn(mount, "/");
    if (key_from_path(mount, strlen(mount), mount_key))
        *mount_key = '\0';
    *line = tokens->all[k].line;
    return doubt_about(&tokens->all[k], mount_key);
}

size_t tokens_count(const struct tokens *tokens)
{
    return tokens->count;
}

size_t tokens_find_shorter(const struct tokens *tokens, size_t bytes)
{
    for (size_t i = 0; i < tokens->count; i++)
        if (tokens->all[i].bytes < bytes && !is_anonymous(&tokens->all[i]))
            return tokens->all[i].line;
    return 0;
}

void tokens_install(struct tokens *tokens)
{
    pthread_mutex_lock(&lock);
    struct tokens *previous = current;
    current = tokens;
    generation++;
    outdated = false;
    pthread_mutex_unlock(&lock);
    tokens_free(previous);
}

/* False: the two have no key in common. */
static bool narrow(struct token *token, const struct token *limit)
{
    token->writes = token->writes && limit->writes;
    if (key_is_within(limit->prefix, token->prefix)) {
        memory_free(token->prefix);
        token->prefix = memory_strdup(limit->prefix);
    }
    return key_is_within(token->prefix, limit->prefix);
}

void tokens_restrict(const struct tokens *limit)
{
    size_t kept = 0;
    pthread_mutex_lock(&lock);
    for (size_t i = 0; i < current->count; i++) {
        struct token token = current->all[i];
        size_t found = search(limit, token.secret, token.bytes);
        if (found && narrow(&token, &limit->all[found - 1])) {
            current->all[kept++] = token;
        } else {
            memory_free(token.prefix);
            memory_free(token.typed);
        }
    }
    current->count = kept;
    generation++;
    pthread_mutex_unlock(&lock);
}

void tokens_mark_outdated(void)
{
    outdated = true;
}

bool tokens_are_outdated(void)
{
    return outdated;
}

bool tokens_is_current(const struct grant *grant)
{
    return grant->generation == generation;
}

bool tokens_find(const char *token, size_t bytes, struct grant *grant)
{
    pthread_mutex_lock(&lock);
    size_t found = current ? search(current, token, bytes) : 0;
    if (found) {
        grant->generation = generation;
        grant->line = current->all[found - 1].line;
        grant->writes = current->all[found - 1].writes;
        memcpy(grant->name, current->all[found - 1].name, sizeof(grant->name));
        snprintf(grant->prefix, sizeof(grant->prefix), "%s", current->all[found - 1].prefix);
    }
    pthread_mutex_unlock(&lock);
    return found;
}
