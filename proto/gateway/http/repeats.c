/* SPDX-License-Identifier: Apache-2.0
 *
 * Idempotency-Key. The gateway remembers nothing: it turns the key into a request id, by which the
 * nodes recognise a repeat. Every gateway must compute the same id, also during an upgrade. */
#include "proto/base/hash.h"
#include "proto/client/lib/answers/wanted.h"
#include "proto/client/lib/reply.h"
#include "proto/gateway/http/http.h"

#include <inttypes.h>
#include <stdio.h>

constexpr uint64_t DAY_MS = 86400000;

/* It has no character that JSON escapes, so that people can copy it from the raw answer. */
#define KEY_RECIPE                                                                                 \
    "In a shell, `printf %%012x $(date +%%s)000; od -An -N10 -tx1 /dev/urandom | tr -d ' '` "      \
    "makes one"

static uint64_t time_of(const uint8_t id[static SHOAL_REQUEST_ID_SIZE])
{
    return bytes_load_big64(id) >> 16;
}

/* The key must begin with the current time, because the nodes remember writes only for a while and
 * must know the age of an id. */
bool http_read_idempotency_key(struct http_request *request, struct bytes text)
{
    struct shoal_options *options = &request->options.plain;
    const uint64_t now_ms = shoal_unix_ms(NULL);
    uint64_t id_ms;
    size_t size;
    int r;

    /* The case counts, because Python writes an unset variable as `None`. */
    if (bytes_equal(text, bytes_of_string("none")) ||
        bytes_equal(text, bytes_of_string("\"none\"")))
        return true;
    r = sodium_hex2bin(options->request_id, SHOAL_REQUEST_ID_SIZE, (const char *)text.data,
                       text.size, "-\"", &size, NULL);
    id_ms = time_of(options->request_id);
    if (r || size != SHOAL_REQUEST_ID_SIZE || id_ms > now_ms + DAY_MS || id_ms + DAY_MS < now_ms) {
        return HTTP_BAD(request,
                        "an Idempotency-Key is a new UUID of version 7: 12 hexadecimal digits with "
                        "the present time in Unix milliseconds, then 20 random ones. " KEY_RECIPE);
    }
    options->set |= SHOAL_OPTION_REQUEST_ID | SHOAL_OPTION_RETRY;
    options->retry = true; /* another gateway may have sent it */
    return true;
}

bool http_allow_add(struct http_request *request)
{
    return http_may_be_repeated(request) ||
           HTTP_BAD(request, "an add to a register needs the header Idempotency-Key, because HTTP "
                             "libraries repeat requests by themselves, and it would count twice. "
                             "Give each write a new UUID of version 7. " KEY_RECIPE
                             ". To accept the risk instead, send Idempotency-Key: none");
}

/* --- ids --- */

/* Mixes one part of a request into the mask, if that part is given. So a write without condition,
 * bounds, context or expiry has the same id as at a gateway of release 0.4, which ignored those
 * parts. */
static uint64_t add_part(uint64_t mask, char part, bool given, uint64_t value)
{
    return given ? prng_mix(prng_mix(mask + (uint8_t)part) ^ value) : mask;
}

uint64_t http_register_mask(const struct shoal_register_request *write)
{
    const struct shoal_register_options *options = &write->options;
    const bool touches = write->method == SHOAL_REGISTER_TOUCH;
    uint64_t mask = prng_mix(digest64(http_bytes(write->value)) ^ write->method);

    mask = prng_mix(mask ^ (touches ? options->ttl_ms : (uint64_t)write->amount));
    mask = add_part(mask, 'e', options->condition == SHOAL_IF_EXISTS, 0);
    mask = add_part(mask, 'm', options->condition == SHOAL_IF_MATCH, options->version);
    mask = add_part(mask, 't', !touches && options->ttl_ms, options->ttl_ms);
    mask = add_part(mask, '<', options->has_min, (uint64_t)options->min);
    return add_part(mask, '>', options->has_max, (uint64_t)options->max);
}

/* The mask leaves out the value, because the nodes compare that themselves. */
uint64_t http_plain_mask(const struct shoal_options *options)
{
    const bool adds_sibling = (options->set & SHOAL_OPTION_OVERWRITE) && !options->overwrite;
    const struct bytes context = http_bytes(options->context);
    uint64_t mask = add_part(0, 'c', context.size > 0, context.size ? digest64(context) : 0);

    mask = add_part(mask, 't', options->set & SHOAL_OPTION_TTL_MS, options->ttl_ms);
    mask = add_part(mask, 'k', options->set & SHOAL_OPTION_KEY_TTL_MS, options->ttl_ms);
    mask = add_part(mask, 'l', options->set & SHOAL_OPTION_LWW, options->lww);
    return add_part(mask, 's', adds_sibling, 0);
}

uint64_t http_change_mask(const struct shoal_change_request *change)
{
    return add_part(http_plain_mask(&change->options), 'x', change->has_expiry, change->expires_ms);
}

/* A sum does not depend on the order of the items, which a client may take from a hash table.
 * `hot` does not count, because naming the item that is marked anyway makes no other commit. */
uint64_t http_commit_mask(const struct shoal_commit_request *commit)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < commit->op_count; i++) {
        const struct shoal_op *op = &commit->ops[i];
        uint64_t mask = add_part(0, 'o', true, op->action);

        mask = add_part(mask, 'b', true, digest64(http_bytes(op->bucket)));
        mask = add_part(mask, 'k', true, digest64(http_bytes(op->key)));
        mask = add_part(mask, 'v', true, digest64(http_bytes(op->value)));
        mask = add_part(mask, 'a', true, (uint64_t)op->amount);
        mask = add_part(mask, 'c', op->condition != SHOAL_ALWAYS, op->condition);
        mask = add_part(mask, 'n', op->version != 0, op->version);
        mask = add_part(mask, 'l', op->ttl_ms != 0, op->ttl_ms);
        mask = add_part(mask, '<', op->has_min, (uint64_t)op->min);
        sum += add_part(mask, '>', op->has_max, (uint64_t)op->max);
    }
    return sum;
}

void http_toggle_id(uint64_t mask, uint8_t id[static SHOAL_REQUEST_ID_SIZE])
{
    if (!sodium_is_zero(id, SHOAL_REQUEST_ID_SIZE))
        bytes_store64(id + 8, bytes_load64(id + 8) ^ mask);
}

/* --- failures --- */

static bool has_detail(const struct shoal_reply *reply, const char *name)
{
    struct wanted detail = {.name = name, .type = PACKED_UINT};
    struct shoal_bytes details = reply->result;

    return wanted_read(&details, &detail, 1) && detail.found;
}

/* A write with an Idempotency-Key goes to the nodes as a retry, so all their errors say
 * `may_apply`. That is wrong if this request was never sent, or if its only attempt was refused
 * outright. */
bool http_may_apply(const struct http_request *request, const struct shoal_reply *reply)
{
    if (reply->may_apply != 1 || !http_has_idempotency_key(request))
        return reply->may_apply == 1;
    if (reply->attempts != 1)
        return reply->attempts > 1;
    return !http_words_contain(" bad_request unauthorized context_expired ",
                               bytes_of_string(reply->code)) &&
           !reply_has_reason(reply, REASON_RATE_LIMIT) && !has_detail(reply, "outright");
}

bool http_explain_key_refusal(const struct http_request *request, const struct shoal_reply *reply,
                              char ret_message[static HTTP_MESSAGE_SIZE])
{
    const bool too_old = strcmp(reply->code, "unknown") == 0 && has_detail(reply, "after_ms");
    const bool ahead = reply_has_reason(reply, REASON_ID_AHEAD);
    int64_t age_ms;

    if (!http_has_idempotency_key(request) || !(too_old || ahead))
        return false;
    age_ms = (int64_t)(shoal_unix_ms(gateway_handle(request->call.connection)) -
                       time_of(request->options.plain.request_id));
    if (ahead) {
        (void)snprintf(ret_message, HTTP_MESSAGE_SIZE,
                       "the time in the Idempotency-Key is %.1f s ahead of the cluster's clock; "
                       "correct the clock of the machine that made it",
                       (double)-age_ms / 1000);
    } else {
        (void)snprintf(ret_message, HTTP_MESSAGE_SIZE,
                       "the time in the Idempotency-Key is %.1f s ago, and the register has "
                       "forgotten writes of that age. If this is a repeat, read the register to "
                       "learn what happened; if it is not, correct the clock of the machine that "
                       "made the key",
                       (double)age_ms / 1000);
    }
    return true;
}
