/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a request within the memory budget. The size of a body is known from its head, so the body
 * is not read before there is room. The size of an answer is known only when a node has sent it. If
 * it does not fit then, the gateway drops it, waits for that much room, and reads the key again. */
#include "proto/gateway/http/http.h"

/* How often a body is in memory: in the HTTP request, in libshoal's request, and in the output of
 * its link. JSON is also there as a parsed tree. */
enum { VALUE_COPIES = 3, JSON_COPIES = 4 };

void http_count_memory(struct http_request *request)
{
    request->call.connection->held = sizeof(*request) + request->head_size + request->json_size +
                                     MAX(request->reserved, request->body.size);
    gateway_count_memory(request->call.connection);
}

bool http_try_reserve(struct http_request *request, size_t size)
{
    const bool holds_part = request->json || request->body.size > 0;

    if (size <= request->reserved)
        return true;
    http_count_memory(request);
    if (!gateway_has_room(request->call.connection, size - request->reserved,
                          holds_part ? GATEWAY_TO_FINISH : GATEWAY_TO_BEGIN))
        return false;
    request->reserved = size;
    http_count_memory(request);
    return true;
}

bool http_reserve(struct http_request *request, size_t size,
                  void (*resume)(struct http_request *request))
{
    request->wanted = 0;
    if (size > gateway_room_max(request->gateway)) {
        return http_refuse(
            request, 413, "too_large",
            "this request needs %zu MiB of the gateway's memory, and one request may "
            "have %zu; start the gateway with a higher --max-memory-mib",
            (size >> 20) + 1, gateway_room_max(request->gateway) >> 20);
    }
    if (http_try_reserve(request, size))
        return true;
    if (gateway_has_waited_too_long(request->call.connection)) {
        return http_refuse(request, 503, "overloaded", HTTP_MEMORY_IS_FULL);
    }
    request->wanted = size;
    request->resume = resume;
    return false;
}

bool http_reserve_body(struct http_request *request, size_t size)
{
    const size_t copies = request->parser.method == HTTP_POST ? JSON_COPIES : VALUE_COPIES;

    return http_reserve(request, copies * MIN(size, (size_t)GATEWAY_REQUEST_SIZE_MAX), NULL);
}

/* The answer to a write is always kept, because the write cannot be repeated to get it again. */
bool http_reserve_answer(struct http_request *request, size_t size)
{
    struct buffer headers = request->headers;
    bool fits;

    if (!request->reread || request->call.connection->gone)
        return true;
    /* Set the answer's headers aside. If the answer does not fit, they must appear neither in a
     * refusal nor in the answer to the repeated read. */
    request->headers = (struct buffer){0};
    fits = http_reserve(request, size, request->reread);
    if (fits)
        request->headers = headers;
    else
        buffer_fini(&headers);
    return fits;
}
