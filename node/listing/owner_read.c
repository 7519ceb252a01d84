/* SPDX-License-Identifier: Apache-2.0
 *
 * What list_read.c and scan_read.c share: an owner reads some records, and then replies. */
#include "node/listing/private.h"
#include "proto/base/memory.h"
#include "proto/model/typed.h"

/* Removes the values from the encoded object, and points `bytes` at the result in the scratch
 * buffer. Returns false if the object is malformed. Items keep their names and counters, which
 * decide whether the key exists and what a drop removes. */
static bool strip_values(struct listing *listing, struct bytes *bytes)
{
    struct object *object = &listing->object;

    if (!object_decode(object, *bytes))
        return false;
    for (unsigned i = 0; i < object->version_count; i++) {
        struct version *version = &object->versions[i];

        if (!version_is_item(version))
            version->value.size = 0;
        else if (version->type == ITEM_VALUE)
            version->value.size -= item_payload(version).size;
    }
    buffer_clear(&listing->env->scratch);
    object_encode(object, &listing->env->scratch);
    *bytes = buffer_bytes(&listing->env->scratch);
    return true;
}

/* Like strip_values, for a register. It removes the promise and the receipts, which a listing does
 * not need, and the value unless `keeps_value` is set. If the register has no state, the result is
 * empty. */
static bool strip_register(struct listing *listing, bool keeps_value, struct bytes *bytes)
{
    struct buffer *stripped = &listing->env->scratch;
    struct register_record record;
    struct register_view view;

    if (!register_decode(*bytes, &record))
        return false;
    buffer_clear(stripped);
    if (register_view_of(record.state, &view)) {
        struct register_state state = {.has_value = view.has_value,
                                       .version = view.version,
                                       .expires_ms = view.expires_ms,
                                       .value = keeps_value ? view.value : bytes_of(NULL, 0)};

        record.promised = record.ballot;
        record.state = bytes_of(NULL, 0);
        register_encode(&record, stripped);
        register_state_save(&state, &(struct register_rules){0}, stripped);
    }
    *bytes = buffer_bytes(stripped);
    return true;
}

bool owner_read_add(struct listing *listing, struct owner_read *read, struct slice_record record)
{
    if (read->query.registers) {
        if (!strip_register(listing, read->query.values, &record.object))
            return false;
        if (record.object.size == 0)
            return true;
    } else if (!read->query.values && !strip_values(listing, &record.object)) {
        return false;
    }
    if (read->slice.size + record.object.size > SLICE_SIZE_MAX)
        return false;
    slice_append(&read->slice, &record);
    return true;
}

static void charge(struct listing *listing, struct owner_read *read, uint64_t bytes)
{
    read->charged += bytes;
    listing->env->peer_bytes += bytes;
}

struct owner_read *owner_read_new(struct listing *listing, struct owner_reads *queue, uint64_t link,
                                  const struct message *message, unsigned records_max)
{
    const size_t size = sizeof(struct owner_read) + records_max * sizeof(struct owner_op);
    struct owner_read *read = mem_alloc(size);

    *read = (struct owner_read){.queue = queue,
                                .epoch = epoch_ref(listing->cluster->epoch),
                                .link = link,
                                .call = message->id,
                                .begun_ms = listing->env->now_ms};
    TAILQ_INSERT_TAIL(queue, read, in_queue);
    buffer_append_u64(&read->slice, UINT64_MAX);
    charge(listing, read, size);
    return read;
}

void owner_read_fetch(struct listing *listing, struct owner_read *read, struct replica_op op,
                      uint64_t size)
{
    struct owner_op *fetch = &read->ops[read->waiting++];

    *fetch = (struct owner_op){op, read};
    fetch->op.owner = listing;
    fetch->op.key.bucket = fetch->op.key.key = bytes_of(NULL, 0);
    fetch->op.key.nameless = true;
    charge(listing, read, size);
    replica_begin(listing->replica, &fetch->op);
}

static void read_free(struct listing *listing, struct owner_read *read)
{
    TAILQ_REMOVE(read->queue, read, in_queue);
    assert(listing->env->peer_bytes >= read->charged);
    listing->env->peer_bytes -= read->charged;
    epoch_free(read->epoch);
    buffer_fini(&read->names);
    buffer_fini(&read->partitions);
    buffer_fini(&read->last);
    buffer_fini(&read->slice);
    mem_free(read->changes);
    mem_free(read->reporting);
    mem_free(read);
}

void owner_read_end(struct listing *listing, struct owner_read *read, struct message reply)
{
    assert(read->waiting == 0);
    reply.id = read->call;
    peers_send(listing->peers, read->link, &reply,
               reply.outcome == MESSAGE_DONE ? replica_after(listing->replica, false)
                                             : (struct after){0});
    read_free(listing, read);
}

void owner_reads_fini(struct listing *listing, struct owner_reads *queue)
{
    for (struct owner_read *read = TAILQ_FIRST(queue), *next; read; read = next) {
        next = TAILQ_NEXT(read, in_queue);
        read_free(listing, read);
    }
}
