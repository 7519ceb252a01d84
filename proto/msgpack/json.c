/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/msgpack/json.h"

#include "proto/base/base64.h"
#include "proto/msgpack/tree.h"

#include <stdio.h>

enum { DEPTH_MAX = 16 };

json_t *json_bytes(struct bytes bytes)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    base64_encode(bytes, &text); /* It always allocates, and Jansson makes no string of NULL. */
    return json_stringn_nocheck((const char *)text.data, text.size);
}

json_t *json_text(struct bytes text)
{
    json_t *json = json_stringn((const char *)text.data, text.size);

    return json ? json : json_bytes(text);
}

/* Converts a scalar to JSON. An array or a map becomes an empty one, which the caller fills. */
static json_t *json_of_object(const msgpack_object *object)
{
    switch (object->type) {
    case MSGPACK_OBJECT_BOOLEAN:
        return json_boolean(object->via.boolean);
    case MSGPACK_OBJECT_POSITIVE_INTEGER:
        return json_integer((json_int_t)MIN(object->via.u64, INT64_MAX));
    case MSGPACK_OBJECT_NEGATIVE_INTEGER:
        return json_integer((json_int_t)object->via.i64);
    case MSGPACK_OBJECT_FLOAT32:
    case MSGPACK_OBJECT_FLOAT64:
        return json_real(object->via.f64);
    case MSGPACK_OBJECT_STR:
        return json_text(bytes_of(object->via.str.ptr, object->via.str.size));
    case MSGPACK_OBJECT_BIN:
        return json_bytes(bytes_of(object->via.bin.ptr, object->via.bin.size));
    case MSGPACK_OBJECT_ARRAY:
        return json_array();
    case MSGPACK_OBJECT_MAP:
        return json_object();
    case MSGPACK_OBJECT_NIL:
    case MSGPACK_OBJECT_EXT:
        break;
    }
    return json_null();
}

/* A container that is being filled. */
struct frame {
    const msgpack_object *object;
    json_t *json;
    uint32_t next;
};

static uint32_t frame_size(const struct frame *frame)
{
    if (frame->object->type == MSGPACK_OBJECT_ARRAY)
        return frame->object->via.array.size;
    return frame->object->type == MSGPACK_OBJECT_MAP ? frame->object->via.map.size : 0;
}

/* Whether the number under this key is an identifier. Those are written as hex strings, because
 * many JSON readers keep only 53 bits of a number. */
static bool names_something(const char *key)
{
    static const char *const names[] = {"id", "digest", "layout", "store_id", "position"};

    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        if (strcmp(key, names[i]) == 0)
            return true;
    }
    return false;
}

/* Converts the container's next child, adds it to `frame->json`, and returns the new JSON value. */
static json_t *add_child(struct frame *frame, const msgpack_object **ret_child)
{
    char key[256] = "?";
    struct bytes name;
    json_t *json;

    if (frame->object->type == MSGPACK_OBJECT_ARRAY) {
        *ret_child = &frame->object->via.array.ptr[frame->next++];
        json = json_of_object(*ret_child);
        (void)json_array_append_new(frame->json, json);
        return json;
    }
    if (unpack_bytes(&frame->object->via.map.ptr[frame->next].key, &name))
        (void)snprintf(key, sizeof(key), "%.*s", (int)MIN(name.size, sizeof(key) - 1),
                       (const char *)name.data);
    *ret_child = &frame->object->via.map.ptr[frame->next++].val;
    if ((*ret_child)->type == MSGPACK_OBJECT_POSITIVE_INTEGER && names_something(key))
        json = json_sprintf("%016llx", (unsigned long long)(*ret_child)->via.u64);
    else
        json = json_of_object(*ret_child);
    (void)json_object_set_new(frame->json, key, json); /* refuses keys that are not UTF-8 */
    return json_object_get(frame->json, key);
}

json_t *packed_json(struct bytes packed)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked;
    struct frame stack[DEPTH_MAX];
    unsigned depth = 1;
    json_t *root;

    if (!unpack(&unpacked, packed, &scan_answer))
        return json_null();
    root = json_of_object(&unpacked.root);
    stack[0] = (struct frame){.object = &unpacked.root, .json = root};
    while (depth > 0) {
        struct frame *frame = &stack[depth - 1];
        const msgpack_object *child;
        json_t *json;

        if (frame->next == frame_size(frame)) {
            depth--;
            continue;
        }
        json = add_child(frame, &child);
        if (json && (json_is_array(json) || json_is_object(json)) && depth < DEPTH_MAX)
            stack[depth++] = (struct frame){.object = child, .json = json};
    }
    return root;
}
