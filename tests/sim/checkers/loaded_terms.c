/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/checkers/loaded_terms.h"

#include "node/store/private.h"
#include "proto/model/terms.h"
#include "tests/sim/world/disk.h"

static bool has(const struct names *names, struct bytes name)
{
    struct names_cursor cursor = names_seek(names, name);
    struct bytes found;

    return names_step(names, &cursor, false, &found) && bytes_equal(found, name);
}

static bool read_record(struct store *store, const struct disk *disk, const struct entry *entry,
                        struct codec *codec, struct log_record *ret_record)
{
    const struct log_location location = {
        .store_id = store->options.store_id, .segment = entry->segment, .offset = entry->offset};
    const uint32_t size = entry_disk_size(entry);
    struct bytes bytes = store_writer_find(&store->writer, entry->segment, entry->offset, size);

    return (bytes.size > 0 || disk_read(disk, entry->segment, entry->offset, size, &bytes)) &&
           log_decode_record(location, bytes, ret_record) == 0 && ret_record->kind == LOG_PUT &&
           (!ret_record->compressed || store_decompress(store, codec, ret_record));
}

/* Fills the empty `set`, and adds the keys that it has read to `keys`. */
static void rebuild(struct store *store, const struct disk *disk, struct sorted_set *set,
                    struct names *keys)
{
    CLEANUP(codec_fini) struct codec codec = {0};
    struct index_cursor cursor = {0};

    for (const struct entry *entry; (entry = store_index_next(&store->index, &cursor));) {
        struct log_record record;
        struct bytes key;

        if (entry->flags & ENTRY_HINT || !read_record(store, disk, entry, &codec, &record) ||
            !sorted_set_covers(set, &record.record.key, &key))
            continue;
        store_terms_put(store, set, key, record.record.object);
        names_add(keys, key, false);
    }
}

static const char *compare(const struct sorted_set *set, const struct sorted_set *rebuilt,
                           const struct names *keys)
{
    struct term_counts counts = {0};
    struct bytes name;

    for (struct names_cursor at = {0}; names_step(&rebuilt->names, &at, false, &name);) {
        if (!has(&set->names, name))
            return "a secondary index lacks an entry, or its back pointer";
    }
    for (struct names_cursor at = {0};
         names_step(&set->names, &at, false, &name) && name.data[0] < TERM_LIMIT;) {
        const size_t size = term_size_in(name);

        if (has(keys, bytes_of(name.data + size, name.size - size)) && !has(&rebuilt->names, name))
            return "a secondary index has a term that the key's record does not have";
        counts.entries += name.data[0] < TERM_REMARK_NONE;
        counts.without_term += name.data[0] == TERM_REMARK_NONE;
        counts.too_many_terms += name.data[0] == TERM_REMARK_TOO_MANY;
    }
    if (memcmp(&counts, &set->counts, sizeof(counts)) != 0)
        return "a secondary index has miscounted its entries";
    if (set->names.count != 2 * (counts.entries + counts.without_term + counts.too_many_terms))
        return "a secondary index has not as many back pointers as entries";
    return NULL;
}

const char *loaded_terms_check(struct store *store, const struct disk *disk, unsigned *compared)
{
    struct sorted_sets *sets = store->sorted.sets;
    const char *fault = NULL;

    for (unsigned i = 0; i < sets->count && !fault; i++) {
        const struct sorted_set *set = sets->at[i];
        struct sorted_set rebuilt = {.name = set->name};
        struct names keys = {0};

        if (!sorted_set_has_terms(set) || !set->whole)
            continue;
        rebuild(store, disk, &rebuilt, &keys);
        fault = compare(set, &rebuilt, &keys);
        sorted_set_clear(sets, &rebuilt);
        names_fini(&keys);
        ++*compared;
    }
    return fault;
}
