/* SPDX-License-Identifier: Apache-2.0
 *
 * What the tests of objects do to them, over and over. */
#pragma once

#include "proto/model/object.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SHOWN_MAX = 8 };

static const struct actor actor_a = {.run = 1, .e = 1};
static const struct actor actor_b = {.run = 2, .e = 1};
static const struct actor actor_c = {.run = 3, .e = 1};

static inline struct request_id id_of(unsigned number)
{
    return (struct request_id){{(uint8_t)(number >> 8), (uint8_t)number}};
}

/* A put as a coordinator does it; returns the dot. */
static inline struct dot put_version(struct object *object, const struct context *context,
                                     struct actor actor, struct version version)
{
    version.dot.actor = actor;
    version.dot.counter = object_next_counter(object, context, actor);
    assert_true(object_put(object, context, &version));
    return version.dot;
}

static inline struct dot put(struct object *object, const struct context *context,
                             struct actor actor, const char *value)
{
    static unsigned requests;

    return put_version(
        object, context, actor,
        (struct version){.request_id = id_of(++requests), .value = bytes_of_string(value)});
}

/* The live values in the order of dots, separated by spaces. */
static inline const char *live(const struct object *object)
{
    static char text[256];
    size_t size = 0;

    for (unsigned i = 0; i < object->version_count; i++) {
        struct bytes value = object->versions[i].value;

        assert_true(size + value.size + 2 < sizeof(text));
        if (i > 0)
            text[size++] = ' ';
        memcpy(text + size, value.data, value.size);
        size += value.size;
    }
    text[size] = '\0';
    return text;
}

static inline bool objects_equal(const struct object *a, const struct object *b)
{
    CLEANUP(buffer_fini) struct buffer bytes_a = {0};
    CLEANUP(buffer_fini) struct buffer bytes_b = {0};

    object_encode(a, &bytes_a);
    object_encode(b, &bytes_b);
    assert_int_equal(bytes_a.size, object_encoded_size(a));
    return bytes_equal(buffer_bytes(&bytes_a), buffer_bytes(&bytes_b));
}

/* One request put at A, whose coordinator died, and again at B. */
static inline void put_twice(struct object *first, struct object *second, struct request_id id)
{
    put_version(first, NULL, actor_a,
                (struct version){.request_id = id, .value = bytes_of_string("again")});
    put_version(second, NULL, actor_b,
                (struct version){
                    .request_id = id, .flags = VERSION_RETRY, .value = bytes_of_string("again")});
}
