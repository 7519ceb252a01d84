/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/compression/rewrite.h"

#include "node/store/private.h"
#include "node/store/upkeep/space.h"

/* Every read has to decompress the record, so compression must save at least an eighth. It must
 * also save two units of alignment, so that the padded record shrinks as well. */
struct bytes store_compress_object(struct store *store, struct dictionary *dictionary,
                                   struct bytes object)
{
    const size_t gain_min = MAX(object.size / 8, (size_t)2 * LOG_ALIGN);

    if (object.size <= 2 * gain_min)
        return bytes_of(NULL, 0);
    return codec_compress(&store->codec, dictionary, object, object.size - gain_min);
}

bool store_rewrite_expands(const struct store *store)
{
    return !store->options.compression && store->segments.saved > 0 &&
           store_space_allows_growth(store, store->segments.saved);
}

bool store_rewrite_wants(const struct store *store, const struct segment *segment)
{
    if (store->options.compression)
        return segment->shrinks && store_dictionaries_current(store);
    if (store->segments.saved > 0)
        return segment->saved > 0 && store_rewrite_expands(store);
    /* Dead records may still keep a dictionary alive. If all bits are set, the scrub has not yet
     * found out which dictionaries the segment needs. */
    return segment->dictionaries != 0 && segment->dictionaries != UINT32_MAX;
}

static bool must_expand(const struct store *store, const struct entry *entry,
                        const struct log_record *copy, size_t plain_size)
{
    if (store->compaction.expands)
        return true;
    /* A record keeps its retired dictionary until a full compaction has found a successor. */
    if (store->options.compression && entry->segment != store->full.renewed)
        return false;
    return (store_dictionaries_retired(store) &
            store_dictionaries_bit(store, copy->record.object)) &&
           store_space_allows_growth(store, plain_size);
}

void store_rewrite_record(struct store *store, const struct entry *entry, struct bytes plain,
                          struct log_record *copy)
{
    struct dictionary *dictionary = store_dictionaries_current(store);
    struct bytes compressed;

    assert(copy->kind == LOG_PUT);
    if (copy->compressed && must_expand(store, entry, copy, plain.size)) {
        copy->record.object = plain;
        copy->compressed = copy->keeps_crc = false;
    }
    if (!copy->compressed && dictionary &&
        (entry_is_compressed(entry) || entry_is_compressible(entry))) {
        compressed = store_compress_object(store, dictionary, plain);
        if (compressed.size == 0)
            return;
        copy->record.object = compressed;
        copy->compressed = true;
        copy->keeps_crc = false;
    }
}

void store_rewrite_tick(struct store *store)
{
    const struct segment *open = store_segments_find(&store->segments, store->writer.segment);

    if (open && store->compaction.state == COMPACTION_IDLE && store_rewrite_wants(store, open) &&
        store_space_allows_growth(store, 0))
        store_writer_close_segment(&store->writer);
}
