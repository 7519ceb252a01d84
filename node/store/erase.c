/* SPDX-License-Identifier: Apache-2.0
 *
 * Removals. A key leaves the index at once. A record in the log hides its older records from the
 * next start. */
#include "node/store/private.h"

static int check_erasable(const struct store *store)
{
    assert(!store->recovery);
    if (store->failed || store->options.read_only)
        return STORE_E_FAILED;
    return store_stalled(store) ? STORE_E_FULL : 0;
}

void store_state_append_removal(struct store *store, struct log_record *record)
{
    uint64_t segment, offset;

    assert(log_is_removal(record->kind));
    store->removal_write = store_writer_append(&store->writer, record, &segment, &offset);
    store_segments_find(&store->segments, segment)->removals += log_record_size(&record->record);
}

void store_state_renew_removal(struct store *store, const struct log_record *record)
{
    CLEANUP(buffer_fini) struct buffer list = {0};
    struct log_record renewed = {.kind = record->kind, .record = record->record};

    assert(log_is_removal(record->kind));
    for (struct reader reader = {.rest = record->record.object};
         reader.rest.size >= LOG_PURGED_SIZE;) {
        const uint8_t *key = reader.rest.data;
        const uint64_t position = reader_u64(&reader);

        if (!store_index_find(&store->index, position, false, reader_u32(&reader)))
            buffer_append(&list, key, LOG_PURGED_SIZE);
    }
    renewed.record.object = buffer_bytes(&list);
    if (record->kind == LOG_PURGE ? list.size > 0 : !store_state_find(store, &record->record.key))
        store_state_append_removal(store, &renewed);
}

/* Returns the write that the caller of an erasure must wait for, or 0. Even a key that was absent
 * already may be so only because of a removal that is not synced yet. */
static uint64_t write_to_await(const struct store *store)
{
    assert(store->removal_write <= store->writer.last_number);
    return store->removal_write > store->writer.synced ? store->writer.last_number : 0;
}

int store_erase(struct store *store, const struct store_key *key, uint64_t *ret_write)
{
    struct entry *entry = store_state_find(store, key);
    const int r = check_erasable(store);

    assert(!key->nameless);
    if (r != 0)
        return r;
    if (entry) {
        store_state_append_removal(
            store, &(struct log_record){.kind = LOG_ERASE, .record = {.key = *key}});
        store_state_drop(store, entry);
    }
    *ret_write = write_to_await(store);
    return 0;
}

int store_erase_items(struct store *store, const struct merkle_item *items, unsigned count,
                      uint64_t *ret_write)
{
    CLEANUP(buffer_fini) struct buffer list = {0};
    const int r = check_erasable(store);

    if (r != 0)
        return r;
    for (unsigned i = 0; i < count; i++) {
        struct entry *entry =
            store_index_find(&store->index, items[i].position, false, items[i].fingerprint);

        if (!entry || store_merkle_item(entry).hash != items[i].hash)
            continue;
        buffer_append_u64(&list, entry->position);
        buffer_append_u32(&list, entry->fingerprint);
        store_sorted_note_erasure(store, entry);
        store_state_drop(store, entry);
    }
    if (list.size > 0) {
        store_state_append_removal(
            store,
            &(struct log_record){.kind = LOG_PURGE, .record = {.object = buffer_bytes(&list)}});
    }
    *ret_write = write_to_await(store);
    return 0;
}
