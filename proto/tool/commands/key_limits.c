/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/commands/key_limits.h"

#include "proto/base/base.h"

#include <inttypes.h>

static const struct {
    const char *name, *setting, *unit;
    uint64_t usual;
} table[LIMIT_COUNT] = {
    [LIMIT_VALUE_BYTES] = {"value_bytes", "value_bytes_max", "bytes in one value", 1 << 20},
    [LIMIT_OBJECT_BYTES] = {"object_bytes", "object_bytes_max", "bytes of values", 8 << 20},
    [LIMIT_SIBLINGS] = {"siblings", "siblings_max", "siblings", 100},
};

struct key_limits key_limits_of_json(const json_t *map)
{
    struct key_limits limits;

    for (unsigned i = 0; i < LIMIT_COUNT; i++) {
        const double told = json_number_value(json_object_get(map, table[i].name));

        limits.of[i] = told >= 1 && told <= 0x1p53 ? (uint64_t)told : table[i].usual;
    }
    return limits;
}

json_t *key_limits_json(const struct key_limits *limits)
{
    json_t *map = NULL;

    for (unsigned i = 0; i < LIMIT_COUNT; i++) {
        if (limits->of[i] == table[i].usual)
            continue;
        map = map ? map : json_object();
        (void)json_object_set_new(map, table[i].name, json_integer((json_int_t)limits->of[i]));
    }
    return map;
}

void key_limits_add_value(struct key_limits *used, size_t size)
{
    used->of[LIMIT_VALUE_BYTES] = MAX(used->of[LIMIT_VALUE_BYTES], (uint64_t)size);
    used->of[LIMIT_OBJECT_BYTES] += size;
    used->of[LIMIT_SIBLINGS]++;
}

enum key_limit key_limits_exceeded(const struct key_limits *limits, const struct key_limits *used,
                                   const struct key_limits *source)
{
    for (unsigned i = 0; i < LIMIT_COUNT; i++) {
        if (used->of[i] > limits->of[i] && (!source || limits->of[i] < source->of[i]))
            return (enum key_limit)i;
    }
    return LIMIT_COUNT;
}

const char *key_limits_explain(const struct key_limits *limits, const struct key_limits *used,
                               enum key_limit passed, char text[static KEY_LIMITS_TEXT_SIZE])
{
    assert(passed < LIMIT_COUNT);
    (void)snprintf(text, KEY_LIMITS_TEXT_SIZE,
                   "the key would have %" PRIu64 " %s, but %s is %" PRIu64
                   "; --force stores it anyway",
                   used->of[passed], table[passed].unit, table[passed].setting, limits->of[passed]);
    return text;
}
