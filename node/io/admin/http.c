/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway uses llhttp, because it needs bodies, chunks and keep-alive. This port needs none of
 * them, and asks for no token. So it has a parser of its own, which refuses all that, and keeps
 * llhttp out of the process that holds the data. On Debian 12, llhttp is compiled into the program,
 * where the system's security updates do not reach it. tests/fuzz/fuzz_http.c fuzzes this file. */
#include "node/io/admin/http.h"

#include "proto/base/text.h"

#include <stdio.h>
#include <time.h>

enum { HEADER_SIZE_MAX = 512, DATE_SIZE = 64 };

/* The state of parsing a request's line and headers. */
struct head {
    struct bytes rest;
    unsigned headers, hosts;
    bool http_1_0;
};

static bool is_token(uint8_t byte)
{
    static const char others[] = "!#$%&'*+-.^_`|~";

    return (byte >= '0' && byte <= '9') || (byte >= 'a' && byte <= 'z') ||
           (byte >= 'A' && byte <= 'Z') || (byte && strchr(others, byte));
}

static struct bytes take_bytes(struct bytes *rest, size_t size)
{
    struct bytes taken = bytes_of(rest->data, size);

    rest->data += size;
    rest->size -= size;
    return taken;
}

static size_t token_size(struct bytes bytes)
{
    size_t size = 0;

    while (size < bytes.size && is_token(bytes.data[size]))
        size++;
    return size;
}

static bool equals_text(struct bytes bytes, const char *text)
{
    return bytes_equal(bytes, bytes_of_string(text));
}

/* Takes a line off `rest`, and drops its CRLF. Returns HTTP_E_MORE if the line is incomplete, and
 * then *ret_line has its beginning. Returns HTTP_E_REFUSED if the line has a forbidden byte. */
static int take_line(struct bytes *rest, bool target, struct bytes *ret_line)
{
    size_t size = 0;

    while (size < rest->size && rest->data[size] != '\r') {
        uint8_t byte = rest->data[size++];
        bool printable = byte >= ' ' && byte != 0x7f && (byte < 0x7f || !target);

        if (!printable && (byte != '\t' || target))
            return HTTP_E_REFUSED;
    }
    if (size + 1 < rest->size && rest->data[size + 1] != '\n')
        return HTTP_E_REFUSED;
    if (size + 1 >= rest->size) {
        *ret_line = *rest;
        return HTTP_E_MORE;
    }
    *ret_line = take_bytes(rest, size);
    (void)take_bytes(rest, 2);
    return 0;
}

/* "/path?query", or "http://host/path?query" as a proxy sends it. */
static bool parse_target(struct bytes target, struct bytes *ret_path)
{
    static const char scheme[] = "http://";
    const uint8_t *query;

    if (target.size > strlen(scheme) && bytes_begin_with_text(target, scheme)) {
        const uint8_t *path;

        (void)take_bytes(&target, strlen(scheme));
        path = memchr(target.data, '/', target.size);
        if (!path)
            return false;
        (void)take_bytes(&target, (size_t)(path - target.data));
    }
    if (target.size == 0 || target.data[0] != '/')
        return false;
    query = memchr(target.data, '?', target.size);
    *ret_path = bytes_of(target.data, query ? (size_t)(query - target.data) : target.size);
    return true;
}

/* METHOD SP target SP HTTP/1.x */
static enum http_status parse_request_line(struct bytes line, struct head *head,
                                           struct http_request *request)
{
    struct bytes method = take_bytes(&line, token_size(line));
    const uint8_t *end;
    struct bytes target;

    if (method.size == 0 || line.size == 0 || line.data[0] != ' ')
        return HTTP_BAD_REQUEST;
    (void)take_bytes(&line, 1);
    end = line.size ? memchr(line.data, ' ', line.size) : NULL;
    if (!end)
        return HTTP_BAD_REQUEST;
    target = take_bytes(&line, (size_t)(end - line.data));
    (void)take_bytes(&line, 1);
    if (line.size != 8 || memcmp(line.data, "HTTP/", 5) != 0 || line.data[6] != '.' ||
        line.data[5] < '0' || line.data[5] > '9' || line.data[7] < '0' || line.data[7] > '9')
        return HTTP_BAD_REQUEST;
    if (line.data[5] != '1')
        return HTTP_VERSION_UNKNOWN;
    head->http_1_0 = line.data[7] == '0';
    request->head = equals_text(method, "HEAD");
    if (!request->head && !equals_text(method, "GET"))
        return HTTP_METHOD_NOT_ALLOWED;
    return parse_target(target, &request->path) ? HTTP_OK : HTTP_BAD_REQUEST;
}

static struct bytes trimmed(struct bytes value)
{
    while (value.size > 0 && (value.data[0] == ' ' || value.data[0] == '\t'))
        (void)take_bytes(&value, 1);
    while (value.size > 0 &&
           (value.data[value.size - 1] == ' ' || value.data[value.size - 1] == '\t'))
        value.size--;
    return value;
}

/* A page's script can change the value of Accept-Language, but the browser always adds the header.
 */
static bool is_browser_header(struct bytes name, struct bytes value)
{
    if (text_is(name, "user-agent"))
        return equals_text(take_bytes(&value, token_size(value)), "Mozilla");
    return text_is(name, "accept-language") || text_is(name, "origin") || text_is(name, "referer");
}

static enum http_status parse_header(struct bytes line, struct head *head,
                                     struct http_request *request)
{
    struct bytes name = take_bytes(&line, token_size(line));

    if (name.size == 0 || line.size == 0 || line.data[0] != ':')
        return HTTP_BAD_REQUEST; /* this includes folded lines, which are obsolete and ambiguous */
    (void)take_bytes(&line, 1);
    line = trimmed(line);
    if (text_is(name, "host")) {
        head->hosts++;
        request->host = line;
    }
    request->browser = request->browser || is_browser_header(name, line);
    if (text_is(name, "transfer-encoding") ||
        (text_is(name, "content-length") && !equals_text(line, "0")))
        return HTTP_BODY_NOT_ALLOWED;
    if (++head->headers > HTTP_HEADERS_MAX)
        return HTTP_TOO_LARGE;
    return head->hosts > 1 ? HTTP_BAD_REQUEST : HTTP_OK;
}

static int refuse_with(enum http_status status, enum http_status *ret_status)
{
    *ret_status = status;
    return HTTP_E_REFUSED;
}

/* Whether these bytes can be the beginning of a request line. */
static bool may_begin(struct bytes begun)
{
    size_t method = token_size(begun);

    return method == begun.size || (method > 0 && begun.data[method] == ' ') ||
           (begun.size == 1 && begun.data[0] == '\r');
}

int http_parse(struct bytes bytes, struct http_request *ret_request, enum http_status *ret_status)
{
    struct head head = {.rest = bytes_of(bytes.data, MIN(bytes.size, HTTP_HEAD_SIZE_MAX))};
    struct http_request request = {0};
    enum http_status status;
    struct bytes line;
    bool first = true;
    int r;

    /* One empty line before the request is ignored, as RFC 9112, 2.2 asks. */
    if (bytes_begin_with_text(head.rest, "\r\n"))
        (void)take_bytes(&head.rest, 2);
    while ((r = take_line(&head.rest, first, &line)) == 0 && (line.size > 0 || first)) {
        status =
            first ? parse_request_line(line, &head, &request) : parse_header(line, &head, &request);
        if (status != HTTP_OK)
            return refuse_with(status, ret_status);
        first = false;
    }
    if (r == HTTP_E_REFUSED || (r == HTTP_E_MORE && first && !may_begin(line)))
        return refuse_with(HTTP_BAD_REQUEST, ret_status);
    if (r == HTTP_E_MORE)
        return bytes.size >= HTTP_HEAD_SIZE_MAX ? refuse_with(HTTP_TOO_LARGE, ret_status) : r;
    if (head.hosts == 0 && !head.http_1_0)
        return refuse_with(HTTP_BAD_REQUEST, ret_status);
    *ret_request = request;
    return 0;
}

const char *http_status_text(enum http_status status)
{
    switch (status) {
    case HTTP_OK:
        return "OK";
    case HTTP_BAD_REQUEST:
        return "Bad Request";
    case HTTP_FORBIDDEN:
        return "Forbidden";
    case HTTP_NOT_FOUND:
        return "Not Found";
    case HTTP_METHOD_NOT_ALLOWED:
        return "Method Not Allowed";
    case HTTP_BODY_NOT_ALLOWED:
        return "Content Too Large";
    case HTTP_TOO_LARGE:
        return "Request Header Fields Too Large";
    case HTTP_UNAVAILABLE:
        return "Service Unavailable";
    case HTTP_VERSION_UNKNOWN:
        return "HTTP Version Not Supported";
    }
    return "";
}

/* Formats the date as in RFC 9110, 5.6.7, whatever the locale. */
static void date_text(uint64_t now_s, char ret_text[static DATE_SIZE])
{
    static const char days[][4] = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
    static const char months[][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                     "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    const time_t now = (time_t)now_s;
    struct tm parts = {0};

    (void)gmtime_r(&now, &parts);
    (void)snprintf(ret_text, DATE_SIZE, "%s, %02d %s %04d %02d:%02d:%02d GMT", days[parts.tm_wday],
                   parts.tm_mday, months[parts.tm_mon], parts.tm_year + 1900, parts.tm_hour,
                   parts.tm_min, parts.tm_sec);
}

void http_answer_append(const struct http_answer *answer, struct buffer *buffer)
{
    bool method = answer->status == HTTP_METHOD_NOT_ALLOWED;
    char head[HEADER_SIZE_MAX], date[DATE_SIZE];
    int size;

    date_text(answer->now_s, date);
    size = snprintf(head, sizeof(head),
                    "HTTP/1.1 %d %s\r\nDate: %s\r\nContent-Type: %s\r\nContent-Length: %zu\r\n"
                    "Cache-Control: no-store\r\n%sConnection: close\r\n\r\n",
                    answer->status, http_status_text(answer->status), date, answer->type,
                    answer->body.size, method ? "Allow: GET, HEAD\r\n" : "");
    assert(size > 0 && size < HEADER_SIZE_MAX);
    buffer_append(buffer, head, (size_t)size);
    if (!answer->head)
        buffer_append(buffer, answer->body.data, answer->body.size);
}
