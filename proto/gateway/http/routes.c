/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a request is admitted, and finds its handler. */
#include "proto/base/text.h"
#include "proto/gateway/http/http.h"

#include <arpa/inet.h>
#include <ctype.h>

#define READS      " consistency n r pr sloppy lww notfound_ok explain Shoal-Context "
#define WRITES     " consistency n r pr w pw dw sloppy explain Shoal-Context Idempotency-Key "
#define CHANGES    WRITES "ttl_ms key_ttl_ms expires_ms force "
#define CONDITIONS " If-Match If-None-Match "
#define PAGES      " consistency r return_body prefix cursor "
#define QUERIES    "where missing order_by at_least above at_most below starts_with "

/* HEAD is served like GET. Every route accepts timeout_ms, and all but commit and snapshot
 * accept base64. */
static const struct route {
    const char *collection;
    llhttp_method_t method;
    void (*handler)(struct http_request *request);
    const char *accepted;
    enum shoal_type type;
} routes[] = {
    {"keys", HTTP_GET, http_key_get, READS, 0},
    {"keys", HTTP_PUT, http_key_put, WRITES "lww return_body overwrite ttl_ms force ", 0},
    {"keys", HTTP_DELETE, http_key_delete, WRITES "lww return_body ", 0},
    {"registers", HTTP_GET, http_register_get, CONDITIONS, 0},
    {"registers", HTTP_PUT, http_register_write, CONDITIONS "Idempotency-Key ttl_ms force ", 0},
    {"registers", HTTP_DELETE, http_register_write, CONDITIONS "Idempotency-Key ", 0},
    {"registers", HTTP_POST, http_register_write, CONDITIONS "Idempotency-Key ttl_ms ", 0},
    {"registers", HTTP_PATCH, http_register_write, CONDITIONS "Idempotency-Key ttl_ms ", 0},
    {"counters", HTTP_GET, http_typed_get, READS, SHOAL_TYPE_COUNTER},
    {"counters", HTTP_POST, http_typed_change, CHANGES, SHOAL_TYPE_COUNTER},
    {"sets", HTTP_GET, http_typed_get, READS, SHOAL_TYPE_SET},
    {"sets", HTTP_POST, http_typed_change, CHANGES, SHOAL_TYPE_SET},
    {"maps", HTTP_GET, http_typed_get, READS, SHOAL_TYPE_MAP},
    {"maps", HTTP_POST, http_typed_change, CHANGES, SHOAL_TYPE_MAP},
    {"locks", HTTP_POST, http_lock, " ttl_ms wait_ms holder lease Idempotency-Key ", 0},
    {"locks", HTTP_PATCH, http_lock, " ttl_ms lease Idempotency-Key ", 0},
    {"locks", HTTP_DELETE, http_lock, " lease Idempotency-Key ", 0},
    {"wait", HTTP_GET, http_wait,
     " consistency n r pr sloppy lww notfound_ok wait_ms version registers ", 0},
    {"list", HTTP_GET, http_list, PAGES "registers ", 0},
    {"scan", HTTP_GET, http_scan, PAGES "after before reverse limit registers " QUERIES, 0},
    {"follow", HTTP_POST, http_follow, " consistency prefix return_body limit wait_ms registers ",
     0},
    {"indexes", HTTP_GET, http_index_list, " ", 0},
    {"indexes", HTTP_PUT, http_index_change, " field ", 0},
    {"indexes", HTTP_DELETE, http_index_change, " field ", 0},
    {"batch", HTTP_POST, http_batch,
     " consistency n r pr w pw dw sloppy lww notfound_ok overwrite ttl_ms registers "
     "Idempotency-Key ",
     0},
    {"commit", HTTP_POST, http_commit, " Idempotency-Key ", 0},
    {"snapshot", HTTP_POST, http_snapshot, " ", 0},
};
/* A body up to this size is received before the token is checked, because it has usually arrived
 * with its head anyway. */
enum { UNCHECKED_BODY_SIZE_MAX = 4 << 10 };
static const char without_key[] = " list scan follow batch indexes ";

struct bytes http_split(struct bytes *rest, char separator)
{
    const uint8_t *at = rest->data ? memchr(rest->data, separator, rest->size) : NULL;
    const struct bytes first = bytes_of(rest->data, at ? (size_t)(at - rest->data) : rest->size);

    *rest = at ? bytes_of(at + 1, rest->size - first.size - 1) : bytes_of(NULL, 0);
    return first;
}

struct bytes http_trim(struct bytes text)
{
    if (!text.data)
        return text;
    while (text.size > 0 && isblank(text.data[0]))
        text = bytes_of(text.data + 1, text.size - 1);
    while (text.size > 0 && isblank(text.data[text.size - 1]))
        text.size--;
    return text;
}

static bool is(struct bytes text, const char *word)
{
    return bytes_equal(text, bytes_of_string(word));
}

/* Whether the host is an IP address, localhost, or a name that the operator has configured. An
 * attacker cannot make such a host resolve to the gateway. */
static bool is_own_host(const struct gateway_settings *settings, struct bytes authority)
{
    const struct bytes host = http_split(&authority, ':');
    const char *const lists[] = {"localhost", settings->http, settings->hosts};
    char text[256] = "";
    uint32_t ip;

    if (!host.data || host.size >= sizeof(text)) /* only HTTP/1.0 may omit Host; no browser does */
        return !host.data;
    memcpy(text, host.data, host.size);
    if (text[0] == '[' || inet_pton(AF_INET, text, &ip) == 1)
        return true;
    for (unsigned i = 0; i < ARRAY_SIZE(lists); i++) {
        for (struct bytes rest = bytes_of_string(lists[i] ? lists[i] : ""); rest.size > 0;) {
            struct bytes name = http_trim(http_split(&rest, ','));

            if (text_is(http_split(&name, ':'), text))
                return true;
        }
    }
    return false;
}

/* Refuses requests from web pages. A browser's headers reveal those, except for a plain GET to the
 * page's own host. A page can reach the gateway that way if its name is made to resolve to it (DNS
 * rebinding). But it then has no token, and fails the check of the certificate. */
static bool keep_out_web_pages(struct http_request *request, struct bytes host)
{
    const struct bytes site = request->fields[FIELD_FETCH_SITE];

    if (request->fields[FIELD_ORIGIN].data || (site.data && !is(site, "none")))
        return http_refuse(request, 403, "browser",
                           "the gateway does not serve web pages' requests");
    if (request->gateway->guarded || request->call.connection->encrypted ||
        is_own_host(request->gateway->settings, host))
        return true;
    return http_refuse(request, 421, "unknown_host",
                       "the gateway does not know the name in Host: use its address, or start it "
                       "with --hosts");
}

/* Takes the token from the password of Basic authentication, which is all that many tools can send.
 * No challenge may offer this scheme, because a browser would then ask for the token and keep it.
 */
static enum gateway_login log_in_basic(struct gateway_connection *connection, struct bytes encoded)
{
    CLEANUP(buffer_fini) struct buffer decoded = {0};
    struct bytes password;

    if (!http_decode_base64(encoded, &decoded) || decoded.size == 0 ||
        !memchr(decoded.data, ':', decoded.size))
        return GATEWAY_LOGIN_MALFORMED;
    password = buffer_bytes(&decoded);
    (void)http_split(&password, ':'); /* the user name is ignored */
    return gateway_login(connection, http_trim(password));
}

static bool log_in(struct http_request *request)
{
    struct bytes token = request->fields[FIELD_AUTHORIZATION];
    const struct bytes scheme = token.data ? http_split(&token, ' ') : bytes_of_string("Bearer");
    enum gateway_login login = GATEWAY_LOGIN_MALFORMED;

    if (text_is(scheme, "Bearer"))
        login = gateway_login(request->call.connection, http_trim(token));
    else if (text_is(scheme, "Basic"))
        login = log_in_basic(request->call.connection, http_trim(token));
    if (login == GATEWAY_LOGIN_FULL)
        return http_refuse(request, 503, "overloaded", "too many different tokens are in use");
    return login == GATEWAY_LOGIN_OK ||
           http_refuse(request, 401, "unauthorized", HTTP_TOKEN_ADVICE);
}

static bool admit_unless_spare(struct http_request *request)
{
    if (!request->call.connection->spare)
        return true;
    request->call.connection->counters->refused++;
    return http_refuse(request, 503, "overloaded", "too many connections");
}

static void on_ping(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);

    request->admitted = !reply->failed;
    if (reply->failed)
        http_fail(request, reply);
}

bool http_admit(struct http_request *request)
{
    struct gateway_connection *connection = request->call.connection;
    struct shoal_request ping = {.method = SHOAL_PING};

    if (request->admitted || connection->calls > 0)
        return request->admitted;
    if (request->declared <= UNCHECKED_BODY_SIZE_MAX &&
        !request->fields[FIELD_TRANSFER_ENCODING].data)
        return request->admitted = true;
    if (!admit_unless_spare(request) || !log_in(request))
        return false;
    request->admitted = gateway_token_is_proven(connection) ||
                        !(request->gateway->guarded || request->gateway->needs_guard);
    if (!request->admitted) {
        request->call.done = on_ping;
        GATEWAY_SUBMIT(&request->call, shoal_submit, &ping);
    }
    return request->admitted;
}

/* Answers /metrics, /healthz and /readyz, which show no data and need no token. Returns false for
 * any other path. */
static bool serve_monitoring(struct http_request *request, struct bytes path)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    const struct gateway *gateway = request->gateway;
    const bool ready =
        gateway->nodes_answer && !gateway->stopping && (gateway->guarded || !gateway->needs_guard);

    if (is(path, "metrics")) {
        gateway_metrics(gateway, &text);
        http_answer(request, 200, "text/plain; version=0.0.4; charset=utf-8", http_view(&text));
    } else if (is(path, "healthz") || (is(path, "readyz") && ready)) {
        http_answer(request, 200, "text/plain", shoal_text("ok\n"));
    } else if (is(path, "readyz")) {
        http_refuse(request, 503, "not_ready",
                    gateway->stopping        ? "the gateway stops"
                    : gateway->other_cluster ? GATEWAY_OTHER_CLUSTER
                                             : "no node answers");
    }
    return request->answered;
}

/* `names` is the path behind the collection. Its `data` is NULL if the path ends there. */
static const struct route *find_route(struct http_request *request, struct bytes collection,
                                      struct bytes names)
{
    CLEANUP(buffer_fini) struct buffer allowed = {0};
    const unsigned method = request->parser.method == HTTP_HEAD ? HTTP_GET : request->parser.method;

    for (const struct route *route = routes; route < routes + ARRAY_SIZE(routes); route++) {
        const char *name =
            route->method == HTTP_GET ? "GET, HEAD" : llhttp_method_name(route->method);

        if (!is(collection, route->collection) ||
            (route->handler == http_index_change && !names.data))
            continue;
        if (route->method == method)
            return route;
        buffer_append(&allowed, ", ", allowed.size ? 2 : 0);
        text_append(&allowed, name);
    }
    if (allowed.size == 0) {
        http_refuse(request, 404, "unknown_path",
                    "paths are /v1/keys|registers|counters|sets|maps|locks|wait/BUCKET/KEY, "
                    "/v1/list|scan|follow|batch|indexes/BUCKET and /v1/commit|snapshot");
        return NULL;
    }
    http_header(request, "Allow", buffer_bytes(&allowed));
    http_refuse(request, 405, "bad_request", "this path takes %.*s%s", (int)allowed.size,
                (const char *)allowed.data,
                method == HTTP_DELETE && http_words_contain(" counters sets maps ", collection)
                    ? "; delete the key under /v1/keys"
                    : "");
    return NULL;
}

/* Whether its path has a bucket or a key. A transaction has its names in the body instead. */
static bool has_names(const struct route *route)
{
    return route->handler != http_commit && route->handler != http_snapshot;
}

static bool read_names(struct http_request *request, const struct route *route, struct bytes path)
{
    const bool has_key = !http_words_contain(without_key, bytes_of_string(route->collection));

    if (!has_names(route)) {
        return path.size == 0 ||
               HTTP_BAD(request, "the path is /v1/%s; each item names its own bucket",
                        route->collection);
    }
    if (route->handler == http_index_list && !path.data)
        return true; /* It lists the indexes of all buckets. */
    if (!http_read_name(request, http_split(&path, '/'), &request->bucket) ||
        !http_read_name(request, path, &request->key))
        return false;
    if (request->bucket.size == 0 || has_key != (request->key.size > 0))
        return HTTP_BAD(request, "the path is /v1/%s/BUCKET%s", route->collection,
                        has_key ? "/KEY" : "");
    if (request->bucket.size > SHOAL_BUCKET_SIZE_MAX || request->key.size > SHOAL_KEY_SIZE_MAX)
        return HTTP_BAD(request, "a bucket has at most 255 bytes, and a key 1,024");
    return true;
}

static bool read_body(struct http_request *request, const struct route *route)
{
    const struct bytes coding = request->fields[FIELD_CONTENT_ENCODING];

    if ((coding.data && !text_is(coding, "identity")) || request->fields[FIELD_CONTENT_RANGE].data)
        return http_refuse(request, 415, "bad_request", "send the body whole and not encoded");
    if (route->method == HTTP_POST && route->handler != http_lock)
        return http_read_json(request);
    return (route->method == HTTP_PUT && route->handler != http_index_change) ||
           request->body.size == 0 ||
           HTTP_BAD(request, "this request takes no body; its options are query parameters");
}

void http_route(struct http_request *request)
{
    struct bytes query = request->target, path = http_split(&query, '?');
    struct bytes host = request->fields[FIELD_HOST], collection;
    const unsigned method = request->parser.method;
    const struct route *route;

    request->keep_alive &= !request->call.connection->spare;
    if (!host.data && request->parser.http_minor > 0) {
        HTTP_BAD(request, "the header Host is missing");
        return;
    }
    if (http_split(&path, '/').size > 0) { /* http://host/path */
        (void)http_split(&path, '/');
        host = http_split(&path, '/');
    }
    if (((method == HTTP_GET || method == HTTP_HEAD) && serve_monitoring(request, path)) ||
        !admit_unless_spare(request) || !keep_out_web_pages(request, host))
        return;
    collection = is(http_split(&path, '/'), "v1") ? http_split(&path, '/') : bytes_of(NULL, 0);
    route = find_route(request, collection, path);
    if (!route || !http_read_options(request, query, route->accepted, has_names(route)) ||
        !read_names(request, route, path) || !log_in(request) || !read_body(request, route))
        return;
    request->type = route->type;
    request->reread = route->method == HTTP_GET ? route->handler : NULL;
    route->handler(request);
}
