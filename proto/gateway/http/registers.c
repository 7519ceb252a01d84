/* SPDX-License-Identifier: Apache-2.0
 *
 * Registers, with the conditional requests of RFC 9110, section 13. A register's version is its
 * ETag. The nodes check the usual conditions themselves. For any other condition, the gateway reads
 * the version, checks the condition, and writes only if the version is still the same.
 *
 * A proxy that compresses an answer makes its ETag weak: "17" becomes W/"17". The version is still
 * exact, so If-Match accepts that, although the RFC asks for a strong comparison. */
#include "proto/gateway/http/http.h"
#include "proto/wire/rpc.h"

#include <inttypes.h>
#include <stdio.h>

enum { ATTEMPTS_MAX = 16 };

/* What a header's list of entity tags says. */
struct tags {
    bool given, malformed, any, matches;
    unsigned count;
    uint64_t first; /* the first tag as a version; 0: it is not a valid version */
};

static uint64_t version_of(struct bytes digits)
{
    int64_t version;

    return text_to_integer(digits, &version) && digits.data[0] > '0' &&
                   (uint64_t)version <= RPC_TIME_MAX
               ? (uint64_t)version
               : 0;
}

/* Compares the tags with a version, which is 0 for an absent register. */
static struct tags read_tags(const struct http_request *request, enum http_field field,
                             uint64_t version)
{
    struct bytes rest = buffer_bytes(&request->tags[field - FIELD_IF_MATCH]);
    struct tags tags = {.given = request->fields[field].data != NULL};

    while (rest.size > 0) {
        struct bytes inside = rest, before = http_split(&inside, '"');
        bool weak;
        uint64_t tag;

        if (!inside.data || memchr(before.data, ',', before.size)) {
            before = http_trim(http_split(&rest, ','));
            tags.any |= text_is(before, "*");
            tags.malformed |= before.size > 0 && !text_is(before, "*");
            continue;
        }
        weak = bytes_equal(http_trim(before), bytes_of_string("W/"));
        tag = version_of(http_split(&inside, '"'));
        tags.malformed |= !inside.data || (!weak && http_trim(before).size > 0);
        tags.matches |= version && tag == version;
        if (tags.count++ == 0)
            tags.first = tag;
        rest = inside;
    }
    tags.matches |= tags.any && version;
    tags.malformed |= tags.given && tags.any == (tags.count > 0);
    return tags;
}

static bool conditions_are_well_formed(struct http_request *request)
{
    return !(read_tags(request, FIELD_IF_MATCH, 0).malformed ||
             read_tags(request, FIELD_IF_NONE_MATCH, 0).malformed) ||
           HTTP_BAD(request,
                    "If-Match and If-None-Match take * or ETags, with their double quotes");
}

static bool if_match_holds(const struct http_request *request, uint64_t version)
{
    return !request->fields[FIELD_IF_MATCH].data ||
           read_tags(request, FIELD_IF_MATCH, version).matches;
}

static bool conditions_hold(const struct http_request *request, uint64_t version)
{
    return if_match_holds(request, version) &&
           !read_tags(request, FIELD_IF_NONE_MATCH, version).matches;
}

static void add_etag(struct http_request *request, uint64_t version)
{
    char text[24];

    (void)snprintf(text, sizeof(text), "\"%" PRIu64 "\"", version);
    if (version)
        http_header(request, "ETag", bytes_of_string(text));
}

static void fail_condition(struct http_request *request, uint64_t version)
{
    json_t *error = http_json_error("conflict", "the condition does not hold");

    http_set_number(error, "version", version);
    http_answer_json(request, 412, error);
}

struct shoal_register_request http_register_request(const struct http_request *request,
                                                    enum shoal_method method)
{
    const struct shoal_options *options = &request->options.plain;
    struct shoal_register_request made = {.method = method,
                                          .bucket = request->bucket,
                                          .key = request->key,
                                          .options.timeout_ms = options->timeout_ms};

    if (method == SHOAL_REGISTER_GET)
        return made;
    made.options.ttl_ms = options->ttl_ms;
    made.options.force = request->options.force;
    memcpy(made.options.retry_of, options->request_id, SHOAL_REQUEST_ID_SIZE);
    return made;
}

static void on_get(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    const struct shoal_register found = shoal_register_of(reply);

    add_etag(request, found.version);
    if (found.expires_ms)
        http_header_number(request, "Shoal-Expires-Ms", found.expires_ms);
    if (reply->failed)
        http_fail(request, reply);
    else if (!found.exists)
        http_refuse(request, 404, "not_found", "the register has no value");
    else if (!if_match_holds(request, found.version))
        fail_condition(request, found.version);
    else if (!conditions_hold(request, found.version))
        http_answer(request, 304, NULL, shoal_view(NULL, 0));
    else
        http_answer(request, 200, HTTP_BYTES, found.value);
}

static void submit_get(struct http_request *request,
                       void (*done)(struct gateway_call *call, struct shoal_reply *reply))
{
    struct shoal_register_request get = http_register_request(request, SHOAL_REGISTER_GET);

    request->call.done = done;
    GATEWAY_SUBMIT(&request->call, shoal_register_submit, &get);
}

void http_register_get(struct http_request *request)
{
    if (conditions_are_well_formed(request))
        submit_get(request, on_get);
}

static void on_write(struct gateway_call *call, struct shoal_reply *reply);

static void submit_write(struct http_request *request)
{
    request->call.done = on_write;
    GATEWAY_SUBMIT(&request->call, shoal_register_submit, &request->write);
}

static void write_if_unchanged(struct http_request *request, uint64_t version)
{
    if (request->write.method == SHOAL_REGISTER_TOUCH && version == 0) {
        http_refuse(request, 404, "not_found", "the register has no value");
    } else if (!conditions_hold(request, version)) {
        add_etag(request, version);
        fail_condition(request, version);
    } else if (request->attempts++ == ATTEMPTS_MAX) {
        http_refuse(request, 503, "overloaded", "other clients keep changing the register");
    } else {
        request->write.options.condition = SHOAL_IF_MATCH;
        request->write.options.version = version;
        submit_write(request);
    }
}

static void on_read(struct gateway_call *call, struct shoal_reply *reply)
{
    if (reply->failed)
        http_fail(http_request_of(call), reply);
    else
        write_if_unchanged(http_request_of(call), shoal_register_of(reply).version);
}

static void on_write(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    const struct shoal_register result = shoal_register_of(reply);
    const enum shoal_method method = request->write.method;

    if (reply->failed && strcmp(reply->code, "conflict") == 0 &&
        (method != SHOAL_REGISTER_ADD || !conditions_hold(request, result.version) ||
         (request->attempts > 0 && result.version != request->write.options.version))) {
        write_if_unchanged(request, result.version);
        return;
    }
    if (request->attempts > 0)
        http_forget_id(reply);
    if (method != SHOAL_REGISTER_DELETE)
        add_etag(request, result.version);
    if (reply->failed) {
        http_toggle_id(request->id_mask, reply->request_id);
        http_fail(request, reply);
    } else if (method == SHOAL_REGISTER_ADD) {
        http_answer_json(request, 200,
                         json_pack("{s:o,s:I}", "count", http_json_count(result.sum), "version",
                                   (json_int_t)result.version));
    } else {
        http_answer(request, 204, NULL, shoal_view(NULL, 0));
    }
}

static bool read_addition(struct http_request *request, struct shoal_register_request *add)
{
    const json_t *min = json_object_get(request->json, "min");
    const json_t *max = json_object_get(request->json, "max");

    add->options.has_min = min != NULL;
    add->options.has_max = max != NULL;
    return http_read_object(request, request->json, " add min max") &&
           http_read_integer(request, json_object_get(request->json, "add"), "add", &add->amount) &&
           (!min || http_read_integer(request, min, "min", &add->options.min)) &&
           (!max || http_read_integer(request, max, "max", &add->options.max));
}

/* Translates If-Match and If-None-Match into the condition of a register's write. Returns false if
 * the nodes have no equivalent condition. */
static bool translate_conditions(const struct http_request *request,
                                 struct shoal_register_options *options)
{
    const struct tags match = read_tags(request, FIELD_IF_MATCH, 0);
    const struct tags none = read_tags(request, FIELD_IF_NONE_MATCH, 0);

    if (none.given) {
        options->condition = SHOAL_IF_MATCH; /* version 0 means that the register is absent */
        return none.any && !match.given && request->write.method != SHOAL_REGISTER_TOUCH;
    }
    if (match.given)
        options->condition = match.any ? SHOAL_IF_EXISTS : SHOAL_IF_MATCH;
    options->version = match.first;
    return !match.given || match.any || (match.count == 1 && match.first);
}

void http_register_write(struct http_request *request)
{
    static const enum shoal_method methods[] = {[HTTP_PUT] = SHOAL_REGISTER_PUT,
                                                [HTTP_DELETE] = SHOAL_REGISTER_DELETE,
                                                [HTTP_POST] = SHOAL_REGISTER_ADD,
                                                [HTTP_PATCH] = SHOAL_REGISTER_TOUCH};
    struct shoal_register_request *write = &request->write;
    bool translated;

    *write = http_register_request(request, methods[request->parser.method]);
    if (write->method == SHOAL_REGISTER_PUT)
        write->value = http_view(&request->body);
    if (!conditions_are_well_formed(request) ||
        (write->method == SHOAL_REGISTER_ADD &&
         !(read_addition(request, write) && http_allow_add(request))))
        return;
    translated = translate_conditions(request, &write->options);
    request->id_mask = http_register_mask(write);
    http_toggle_id(request->id_mask, write->options.retry_of);
    if (write->method == SHOAL_REGISTER_TOUCH && !http_has_option(request, "ttl_ms"))
        HTTP_BAD(request, "PATCH sets the expiry, and needs ttl_ms; 0 is never");
    else if (translated)
        submit_write(request);
    else if (http_has_idempotency_key(request))
        HTTP_BAD(request, "with an Idempotency-Key, the condition is one ETag or *");
    else
        submit_get(request, on_read);
}
