/* SPDX-License-Identifier: Apache-2.0
 *
 * The `version` for gets that wait for a change: a digest of what the get shows. A context cannot
 * serve as one, because a delete and an expiry leave the version vector as it was. All nodes must
 * compute the same number, so the digest may never change. */
#include "node/requests/reading.h"
#include "proto/base/memory.h"
#include "proto/model/expiry.h"
#include "proto/model/trimming.h"
#include "proto/wire/typed_answer.h"

/* Appends a data type's value to the digest's input. Its dots would not do, because compacting a
 * counter changes them. */
static void append_type(const struct object *object, enum data_type type, uint64_t wall_ms,
                        struct buffer *described)
{
    CLEANUP(items_fini) struct items items = {0};

    items_of(&items, object, wall_ms);
    buffer_append_u8(described, (uint8_t)type);
    items_render(&items, type, described);
}

static uint64_t version_of(const struct requests *requests, const struct request *request)
{
    const struct object *object = &request->read_quorum.merged;
    const uint64_t wall_ms = requests->env->wall_ms;
    CLEANUP(mem_freep)
    const struct version **shown =
        mem_alloc((object->version_count + 1) * sizeof(struct version *));
    CLEANUP(buffer_fini) struct buffer described = {0};
    const unsigned count = object_shown(object, wall_ms, request->options.lww, shown);

    if (count == 0)
        return 0;
    for (unsigned i = 0; i < count; i++) {
        if (version_is_item(shown[i])) {
            append_type(object, version_data_type(shown[i]), wall_ms, &described);
            continue;
        }
        buffer_append_u8(&described, DATA_PLAIN);
        buffer_append_u64(&described, shown[i]->dot.actor.run);
        buffer_append_u32(&described, shown[i]->dot.actor.e);
        buffer_append_u64(&described, shown[i]->dot.counter);
    }
    return hash64(requests->cluster->layout->parameters.tree_key, buffer_bytes(&described)) %
               (RPC_TIME_MAX - 1) +
           1;
}

/* Whether the key has changed since the request's context was read. A context does not say whether
 * its reader saw values. So a key without values counts as changed, unless the context is empty. */
static bool outdates_context(const struct request *request, uint64_t version)
{
    const struct version_vector *seen = &request->context.clock;

    if (version == 0)
        return seen->count > 0;
    return !trimming_descends(seen, &request->read_quorum.merged.clock);
}

void get_pack_version(const struct requests *requests, const struct request *request,
                      struct map_writer *map)
{
    const uint64_t version = version_of(requests, request);

    pack_uint(pack_key(map, "version"), version);
    pack_bool(pack_key(map, "changed"), request->has_context && outdates_context(request, version));
    pack_uint(pack_key(map, "next_expiry_ms"),
              object_next_expiry_ms(&request->read_quorum.merged, requests->env->wall_ms));
}
