/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/whole/due.h"

#include "proto/model/transaction_state.h"

enum { BATCH_BYTES = 1 << 20, VERSION_SIZE = 8 };

static bool spill(struct due *due)
{
    const struct layer_item item = {.position = due->spilled.position + 1,
                                    .size = (uint32_t)due->batch.size};

    if (!layer_add(&due->spilled, &item))
        return false;
    stream_write(&due->spilled.data, buffer_bytes(&due->batch));
    buffer_clear(&due->batch);
    map_fini(&due->offsets);
    return true;
}

/* Returns the version of the batch's entry for this name, or NULL if it finds none. */
static uint8_t *find_version(const struct due *due, struct bytes name)
{
    const size_t end = map_get_number(&due->offsets, digest64(name));
    const size_t size = 4 + name.size + VERSION_SIZE;
    uint8_t *entry = end >= size ? due->batch.data + end - size : NULL;

    if (!entry || bytes_load32(entry) != name.size ||
        !bytes_equal(bytes_of(entry + 4, name.size), name))
        return NULL;
    return entry + 4 + name.size;
}

bool due_add(struct due *due, struct bytes name, uint64_t version)
{
    uint8_t *known = find_version(due, name);

    if (known) {
        bytes_store64(known, MAX(bytes_load64(known), version));
        return true;
    }
    guest_append(&due->batch, name, version);
    map_set_number(&due->offsets, digest64(name), (uint32_t)due->batch.size);
    due->count++;
    return due->batch.size < BATCH_BYTES || spill(due);
}

bool due_begin_round(struct due *due, struct due_round *round)
{
    round->dir = due->spilled.dir;
    if (!layer_finish(&due->spilled))
        return false;
    round->layer = due->spilled.layer;
    round->last_batch = due->batch;
    due->batch = (struct buffer){0};
    due_clear(due);
    return stack_open(&round->stack, round->dir,
                      (struct layer_span){0, round->layer.weight > 0, &round->layer}, true);
}

bool due_round_next(struct due_round *round, struct bytes *ret_batch)
{
    buffer_fini(&round->batch);
    if (stack_next(&round->stack)) {
        for (struct bytes piece; (piece = stack_entries(&round->stack)).size > 0;)
            buffer_append(&round->batch, piece.data, piece.size);
    } else {
        round->batch = round->last_batch;
        round->last_batch = (struct buffer){0};
    }
    *ret_batch = buffer_bytes(&round->batch);
    return !round->stack.failed;
}

void due_round_fini(struct due_round *round)
{
    stack_close(&round->stack);
    if (round->layer.weight > 0)
        dir_remove_layer(round->dir, &round->layer);
    buffer_fini(&round->batch);
    buffer_fini(&round->last_batch);
}

void due_clear(struct due *due)
{
    layer_writer_fini(&due->spilled);
    buffer_fini(&due->batch);
    map_fini(&due->offsets);
    *due = (struct due){.spilled.dir = due->spilled.dir};
}
