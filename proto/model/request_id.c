/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/request_id.h"

#include "proto/base/memory.h"

enum { NAME_AT = 6, VARIANT_AT = 14, TRACE_MARKER = 0xd5 /* in byte 1, after a 0 */ };

void request_id_stamp(struct request_id *id, uint64_t unix_ms)
{
    for (unsigned i = 0; i < 6; i++)
        id->bytes[i] = (uint8_t)(unix_ms >> (40 - 8 * i));
}

uint64_t request_id_unix_ms(const struct request_id *id)
{
    uint64_t unix_ms = 0;

    for (unsigned i = 0; i < 6; i++)
        unix_ms = unix_ms << 8 | id->bytes[i];
    return unix_ms;
}

struct request_id request_id_derive(const struct request_id *id,
                                    const uint8_t key[static HASH_KEY_SIZE], uint64_t content)
{
    uint8_t input[REQUEST_ID_SIZE + sizeof(content)];
    struct request_id derived = {0};

    memcpy(input, id->bytes, REQUEST_ID_SIZE);
    bytes_store64(input + REQUEST_ID_SIZE, content);
    memcpy(derived.bytes, id->bytes, NAME_AT);
    bytes_store64(derived.bytes + NAME_AT,
                  hash64(key, bytes_of(input, sizeof(input))) | 1); /* no id is all zeroes */
    return derived;
}

bool request_id_same_name(const struct request_id *a, const struct request_id *b)
{
    return memcmp(a->bytes + NAME_AT, b->bytes + NAME_AT, VARIANT_AT - NAME_AT) == 0;
}

uint16_t request_id_variant(const struct request_id *id)
{
    return (uint16_t)(id->bytes[VARIANT_AT] << 8 | id->bytes[VARIANT_AT + 1]);
}

void request_id_set_variant(struct request_id *id, uint16_t variant)
{
    id->bytes[VARIANT_AT] = (uint8_t)(variant >> 8);
    id->bytes[VARIANT_AT + 1] = (uint8_t)variant;
}

struct request_id request_id_trace(const struct request_id *id, uint64_t serial)
{
    struct request_id trace = *id;

    request_id_stamp(&trace, (uint64_t)TRACE_MARKER << 32 | MIN(serial, UINT32_MAX));
    return trace;
}

struct request_id request_id_of_epoch(uint64_t epoch)
{
    struct request_id id = {{0, TRACE_MARKER}};

    bytes_store64(id.bytes + 8, epoch);
    return id;
}

uint64_t request_id_epoch(const struct request_id *id)
{
    return bytes_load64(id->bytes) == TRACE_MARKER << 8 ? bytes_load64(id->bytes + 8) : 0;
}

static bool is_trace(const struct request_id *id)
{
    return id->bytes[0] == 0 && id->bytes[1] == TRACE_MARKER;
}

/* Where `id` is, or would be inserted. */
static unsigned find(struct ids ids, const struct request_id *id)
{
    return LOWER_BOUND(i, ids.count, request_id_compare(&ids.at[i], id) < 0);
}

/* Returns the list's traces (ids of replaced first attempts). They are adjacent, and most lists
 * have nothing else. */
static struct ids traces_of(struct ids ids)
{
    static const struct request_id lowest = {{0, TRACE_MARKER}}, beyond = {{0, TRACE_MARKER + 1}};
    unsigned first;

    if (ids.count == 0 || (is_trace(&ids.at[0]) && is_trace(&ids.at[ids.count - 1])))
        return ids;
    first = find(ids, &lowest);
    return (struct ids){ids.at + first, find(ids, &beyond) - first};
}

uint32_t ids_latest_serial(struct ids ids)
{
    const struct ids traces = traces_of(ids);

    return traces.count > 0 ? (uint32_t)(bytes_load_big64(traces.at[traces.count - 1].bytes) >> 16)
                            : 0;
}

bool ids_have(struct ids ids, const struct request_id *id)
{
    if (ids.count == 0 || request_id_compare(&ids.at[ids.count - 1], id) < 0)
        return false;
    return request_id_compare(&ids.at[find(ids, id)], id) == 0;
}

bool ids_have_trace(struct ids ids, const struct request_id *id)
{
    const struct ids traces = traces_of(ids);

    for (unsigned i = 0; i < traces.count; i++) {
        if (request_id_same_name(&traces.at[i], id) &&
            request_id_variant(&traces.at[i]) == request_id_variant(id))
            return true;
    }
    return false;
}

unsigned ids_attempts(struct ids ids, const struct request_id *id)
{
    unsigned attempts = 0;

    for (unsigned i = 0; i < ids.count; i++) {
        if (request_id_same_name(&ids.at[i], id))
            attempts |= is_trace(&ids.at[i]) ? ATTEMPT_FIRST : ATTEMPT_RETRY;
    }
    return attempts;
}

bool ids_cover(struct ids ids, struct ids others)
{
    const struct ids traces = traces_of(ids);
    unsigned at = 0;

    if (traces.count > REQUEST_TRACES_MAX) /* nodes before 0.2 do not limit them */
        return false;
    for (unsigned i = 0; i < others.count; i++) {
        const struct request_id *id = &others.at[i];
        int order = 1;

        while (at < ids.count && (order = request_id_compare(&ids.at[at], id)) < 0)
            at++;
        if (order == 0) {
            at++;
            continue;
        }
        if (at == 0 && ids.count == REQUEST_IDS_MAX)
            continue;
        if (!is_trace(id) || traces.count < REQUEST_TRACES_MAX || &ids.at[at] != traces.at)
            return false;
    }
    return true;
}

bool ids_are_full(struct ids ids)
{
    return ids.count >= REQUEST_IDS_MAX || traces_of(ids).count >= REQUEST_TRACES_MAX;
}

static struct ids view(struct id_set set)
{
    return (struct ids){*set.at, *set.count};
}

void id_set_add(struct id_set set, const struct request_id *id)
{
    unsigned index = find(view(set), id);

    if (index < *set.count && request_id_compare(&(*set.at)[index], id) == 0)
        return;
    if (*set.count == *set.capacity) {
        *set.capacity = MAX(*set.capacity * 2, 4U);
        *set.at = mem_resize(*set.at, *set.capacity, sizeof(**set.at));
    }
    memmove(*set.at + index + 1, *set.at + index, (*set.count - index) * sizeof(**set.at));
    (*set.at)[index] = *id;
    (*set.count)++;
}

void id_set_join(struct id_set set, struct ids others)
{
    for (unsigned i = 0; i < others.count; i++)
        id_set_add(set, &others.at[i]);
}

void id_set_join_retries(struct id_set set, struct ids others)
{
    for (unsigned i = 0; i < others.count; i++) {
        if (!is_trace(&others.at[i]))
            id_set_add(set, &others.at[i]);
    }
}

static void erase(struct id_set set, unsigned first, unsigned count)
{
    *set.count -= count;
    memmove(*set.at + first, *set.at + first + count, (*set.count - first) * sizeof(**set.at));
}

void id_set_cut(struct id_set set, unsigned traces_max)
{
    const struct ids traces = traces_of(view(set));

    if (traces.count > traces_max)
        erase(set, (unsigned)(traces.at - *set.at), traces.count - traces_max);
    if (*set.count > REQUEST_IDS_MAX)
        erase(set, 0, *set.count - REQUEST_IDS_MAX);
}
