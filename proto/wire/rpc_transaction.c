/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/rpc_transaction.h"

#include "proto/base/bits.h"
#include "proto/msgpack/read.h"
#include "proto/msgpack/write.h"
#include "proto/wire/rpc_options.h"

/* --- items --- */

enum field {
    FIELD_BUCKET,
    FIELD_KEY,
    FIELD_PUT,
    FIELD_ADD,
    FIELD_DELETE,
    FIELD_IF_MATCH,
    FIELD_IF_ABSENT,
    FIELD_IF_EXISTS,
    FIELD_MIN,
    FIELD_MAX,
    FIELD_TTL_MS,
    FIELD_KEEP_TTL,
    FIELD_HOT,
    FIELDS,
};

/* Sets of fields. */
enum {
    NAMES = 1 << FIELD_BUCKET | 1 << FIELD_KEY,
    CHANGES = 1 << FIELD_PUT | 1 << FIELD_ADD | 1 << FIELD_DELETE,
    CONDITIONS = 1 << FIELD_IF_MATCH | 1 << FIELD_IF_ABSENT | 1 << FIELD_IF_EXISTS,
    BOUNDS = 1 << FIELD_MIN | 1 << FIELD_MAX,
};

/* A flag may only be true, and no field may be nil, so that no condition is dropped in silence. */
static const struct {
    const char *name, *must_be;
} fields[FIELDS] = {
    [FIELD_BUCKET] = {"bucket", "a string of 1 to 255 bytes"},
    [FIELD_KEY] = {"key", "a string of 1 to 1024 bytes"},
    [FIELD_PUT] = {"put", "a string or bytes"},
    [FIELD_ADD] = {"add", "a signed 64-bit integer"},
    [FIELD_DELETE] = {"delete", "true"},
    [FIELD_IF_MATCH] = {"if_match", "a version, or 0 for an absent register"},
    [FIELD_IF_ABSENT] = {"if_absent", "true"},
    [FIELD_IF_EXISTS] = {"if_exists", "true"},
    [FIELD_MIN] = {"min", "a signed 64-bit integer"},
    [FIELD_MAX] = {"max", "a signed 64-bit integer"},
    [FIELD_TTL_MS] = {"ttl_ms", "a number of milliseconds, up to the limit that hello tells"},
    [FIELD_KEEP_TTL] = {"keep_ttl", "true"},
    [FIELD_HOT] = {"hot", "true"},
};
static_assert(BUCKET_SIZE_MAX == 255 && KEY_SIZE_MAX == 1024, "the messages name these limits");

static enum field field_named(struct bytes name)
{
    enum field field = FIELD_BUCKET;

    while (field < FIELDS && !bytes_equal(name, bytes_of_string(fields[field].name)))
        field++;
    return field;
}

static bool take_bytes(const struct packed *value, size_t min, size_t max, struct bytes *ret_bytes)
{
    if (!packed_is_bytes(value))
        return false;
    *ret_bytes = value->bytes;
    return value->bytes.size >= min && value->bytes.size <= max;
}

static bool take_number(const struct packed *value, uint64_t max, uint64_t *ret_number)
{
    if (value->type != PACKED_UINT)
        return false;
    *ret_number = value->number;
    return value->number <= max;
}

/* Returns false if the value does not suit the field. */
static bool take_value(enum field field, struct packed value, struct rpc_item *item)
{
    struct register_request *write = &item->write;

    packed_float_to_uint(&value);
    switch (field) {
    case FIELD_BUCKET:
        return take_bytes(&value, 1, BUCKET_SIZE_MAX, &item->bucket);
    case FIELD_KEY:
        return take_bytes(&value, 1, KEY_SIZE_MAX, &item->key);
    case FIELD_PUT:
        return take_bytes(&value, 0, SIZE_MAX, &write->value);
    case FIELD_ADD:
        return packed_to_int(&value, &write->amount);
    case FIELD_MIN:
        return packed_to_int(&value, &write->min);
    case FIELD_MAX:
        return packed_to_int(&value, &write->max);
    case FIELD_IF_MATCH:
        return take_number(&value, RPC_TIME_MAX, &write->match);
    case FIELD_TTL_MS:
        return take_number(&value, TTL_MS_MAX, &write->ttl_ms);
    case FIELD_DELETE:
    case FIELD_IF_ABSENT:
    case FIELD_IF_EXISTS:
    case FIELD_KEEP_TTL:
    case FIELD_HOT:
    case FIELDS:
        break;
    }
    return value.type == PACKED_BOOL && value.number == 1;
}

/* Returns the set of the item's fields. If that is 0, `why` says what is wrong. */
static unsigned read_fields(struct reader *items, unsigned allowed, unsigned index,
                            struct rpc_item *item, struct rpc_refusal *why)
{
    struct packed map, value;
    struct bytes name;
    unsigned given = 0;

    if (!packed_next(items, &map) || map.type != PACKED_MAP)
        return !rpc_refuse(why, RPC_BAD_REQUEST, "item %u must be a map", index);
    for (uint64_t i = 0; i < map.number; i++) {
        enum field field;

        if (!packed_bytes(items, &name) || !packed_next(items, &value))
            return !rpc_refuse(why, RPC_BAD_REQUEST, "item %u must have strings as keys", index);
        field = field_named(name);
        if (!((allowed & ~given) >> field & 1)) {
            return !rpc_refuse(why, RPC_BAD_REQUEST, "item %u has the %s field '%s'", index,
                               given >> field & 1 ? "repeated" : "unknown", rpc_quote(name).text);
        }
        if (!take_value(field, value, item)) {
            return !rpc_refuse(why, RPC_BAD_REQUEST, "'%s' of item %u must be %s",
                               fields[field].name, index, fields[field].must_be);
        }
        given |= 1U << field;
    }
    if ((given & NAMES) != NAMES)
        return !rpc_refuse(why, RPC_BAD_REQUEST, "item %u needs 'bucket' and 'key'", index);
    return given;
}

/* Says why an item of a commit cannot have this set of fields, or returns NULL. */
static const char *check_combination(unsigned given)
{
    if (!(given & (CHANGES | CONDITIONS)))
        return "needs a change ('put', 'add' or 'delete') or a condition";
    if (BITS_COUNT(given & CHANGES) > 1)
        return "may have only one of 'put', 'add' and 'delete'";
    if (BITS_COUNT(given & CONDITIONS) > 1)
        return "may have only one of 'if_match', 'if_absent' and 'if_exists'";
    if (given & BOUNDS && !(given & 1 << FIELD_ADD))
        return "may have 'min' and 'max' only with 'add'";
    if (given & 1 << FIELD_TTL_MS && !(given & (1 << FIELD_PUT | 1 << FIELD_ADD)))
        return "may have 'ttl_ms' only with 'put' or 'add'";
    if (given & 1 << FIELD_KEEP_TTL && (!(given & 1 << FIELD_PUT) || given & 1 << FIELD_TTL_MS))
        return "may have 'keep_ttl' only with 'put', and not with 'ttl_ms'";
    return NULL;
}

static enum register_action action_of(unsigned given)
{
    if (given & 1 << FIELD_PUT)
        return REGISTER_PUT;
    if (given & 1 << FIELD_ADD)
        return REGISTER_ADD;
    return given & 1 << FIELD_DELETE ? REGISTER_DELETE : REGISTER_CHECK;
}

int rpc_item_decode(struct reader *items, enum rpc_method method, unsigned index,
                    struct rpc_item *ret_item, struct rpc_refusal *why)
{
    const bool reads = method == RPC_REGISTER_SNAPSHOT;
    struct register_request *write = &ret_item->write;
    const char *fault;
    unsigned given;

    *ret_item = (struct rpc_item){.write = {.min = INT64_MIN, .max = INT64_MAX}};
    given = read_fields(items, reads ? NAMES : (1U << FIELDS) - 1, index, ret_item, why);
    if (given == 0)
        return RPC_E_REFUSED;
    if (reads)
        return 0;
    fault = check_combination(given);
    if (fault)
        return rpc_refuse(why, RPC_BAD_REQUEST, "item %u %s", index, fault);
    if (write->min > write->max)
        return rpc_refuse(why, RPC_BAD_REQUEST, "'min' of item %u is more than its 'max'", index);
    ret_item->hot = given & 1 << FIELD_HOT;
    write->action = action_of(given);
    write->keep_ttl = given & 1 << FIELD_KEEP_TTL;
    if (given & CONDITIONS)
        write->condition = given & 1 << FIELD_IF_EXISTS ? REGISTER_IF_EXISTS : REGISTER_IF_MATCH;
    return 0;
}

unsigned rpc_items_open(struct bytes packed, struct reader *ret_items, struct rpc_refusal *why)
{
    struct packed array;

    *ret_items = (struct reader){.rest = packed};
    if (!packed_next(ret_items, &array) || array.type != PACKED_ARRAY || array.number == 0)
        return !rpc_refuse(why, RPC_BAD_REQUEST, "a transaction needs an array of 1 or more items");
    if (array.number > RPC_TRANSACTION_ITEMS_MAX) {
        return !rpc_refuse(why, RPC_TOO_LARGE, "the transaction has %u items, but the limit is %d",
                           (unsigned)array.number, RPC_TRANSACTION_ITEMS_MAX);
    }
    if (packed.size > RPC_TRANSACTION_BYTES_MAX) {
        return !rpc_refuse(why, RPC_TOO_LARGE, "the transaction has %zu bytes, but the limit is %d",
                           packed.size, RPC_TRANSACTION_BYTES_MAX);
    }
    return (unsigned)array.number;
}

/* --- the result of a step --- */

enum { RESULT_COMMITTED = 1 << 0, RESULT_REPEATED = 1 << 1 };

/* The result is [verdict, flags, version, index or stored version, after_ms, shown]. */
void rpc_step_result_pack(const struct register_outcome *outcome, struct bytes shown,
                          struct buffer *buffer)
{
    pack_array(buffer, 6);
    pack_uint(buffer, outcome->verdict);
    pack_uint(buffer, (outcome->committed ? RESULT_COMMITTED : 0) |
                          (outcome->repeated ? RESULT_REPEATED : 0));
    pack_uint(buffer, outcome->version);
    pack_uint(buffer, outcome->index);
    pack_uint(buffer, outcome->after_ms);
    if (shown.size > 0)
        pack_raw(buffer, shown);
    else
        pack_map(buffer, 0);
}

bool rpc_step_result_read(struct bytes result, struct register_outcome *ret_outcome,
                          struct bytes *ret_shown)
{
    struct reader reader = {.rest = result};
    uint64_t verdict, flags;
    struct packed head;

    *ret_outcome = (struct register_outcome){0};
    if (!packed_next(&reader, &head) || head.type != PACKED_ARRAY || head.number != 6 ||
        !packed_uint(&reader, REGISTER_AGAIN, &verdict) || verdict == REGISTER_BLOCKED ||
        !packed_uint(&reader, UINT64_MAX, &flags) ||
        !packed_uint(&reader, UINT64_MAX, &ret_outcome->version) ||
        !packed_uint(&reader, UINT64_MAX, &ret_outcome->index) ||
        !packed_uint(&reader, UINT64_MAX, &ret_outcome->after_ms))
        return false;
    ret_outcome->verdict = (enum register_verdict)verdict;
    ret_outcome->committed = flags & RESULT_COMMITTED;
    ret_outcome->repeated = flags & RESULT_REPEATED;
    if (ret_outcome->committed && verdict != REGISTER_DONE)
        return false;
    *ret_shown = reader.rest;
    return packed_next(&reader, &head) && head.type == PACKED_MAP;
}
