/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/damage.h"

#include "node/store/private.h"
#include "proto/base/partition.h"

/* A damage marker has this value in its field `mint`. No real actor has it, because a run is 64
 * random bits and so is not 0. */
static const struct actor marker_mint = {.run = 0, .e = UINT32_MAX};

int store_damage_outcome(const struct log_record *record)
{
    assert(record->kind == LOG_UNREADABLE);
    return actor_compare(record->record.mint, marker_mint) == 0 ? STORE_E_DAMAGE_MARKER
                                                                : STORE_E_UNREADABLE;
}

struct store_key store_damage_key(struct store *store, struct log_location location,
                                  struct bytes bytes)
{
    struct buffer *copy = &store->read_buffer;
    struct log_record record;

    if (log_read_header(location, bytes, &record) == 0)
        return record.record.key;
    assert(bytes.data != copy->data); /* records in memory are whole */
    buffer_clear(copy);
    buffer_append(copy, bytes.data, MIN(bytes.size, LOG_HEADER_SIZE_MAX));
    if (log_correct_header(location, copy->data, copy->size) &&
        log_read_header(location, buffer_bytes(copy), &record) == 0)
        return record.record.key;
    return (struct store_key){0};
}

static struct store_key without_name(const struct store_key *key)
{
    return (struct store_key){.partition = key->partition, .position = key->position};
}

struct entry *store_nameless_marker(const struct store *store, const struct store_key *key)
{
    struct store_key marker = without_name(key);
    struct entry *entry;

    if (key->space != STORE_OWN || key->nameless)
        return NULL;
    entry = store_state_find(store, &marker);
    marker.position = key->position & ~partition_mask(store->options.partitions);
    return entry ? entry : store_state_find(store, &marker);
}

bool store_lacks(const struct store *store, const struct store_key *key)
{
    return !store_state_find(store, key) &&
           (store->unreadable == 0 || !store_nameless_marker(store, key));
}

uint64_t store_sequence(const struct store *store, const struct store_key *key)
{
    const struct entry *entry = store_state_find(store, key);

    return entry ? entry->sequence : UINT64_MAX;
}

void store_remove_nameless_marker(struct store *store, const struct store_key *key)
{
    struct entry *entry = store_nameless_marker(store, key);
    struct log_record removal = {.kind = LOG_ERASE, .record.key = without_name(key)};

    if (!entry || entry->position != key->position)
        return;
    store_state_append_removal(store, &removal);
    store_state_drop(store, entry);
}

int store_put_unreadable(struct store *store, const struct store_record *record,
                         uint64_t *ret_write)
{
    struct log_record mark = {.kind = LOG_UNREADABLE, .record = *record};
    uint64_t segment, offset;
    int r;

    assert(!store->recovery);
    mark.record.object = bytes_of(NULL, 0);
    r = store_check_room(store, &mark.record);
    if (r != 0)
        return r;
    *ret_write = store_writer_append(&store->writer, &mark, &segment, &offset);
    store_state_set(store, &mark, segment, offset);
    return 0;
}

int store_put_marker(struct store *store, const struct store_key *key, uint64_t *ret_write)
{
    const struct store_record marker = {.key = *key, .mint = marker_mint, .essential = true};
    struct index_cursor cursor = store_index_from(&store->index, key->position);

    assert(key->space == STORE_OWN && !key->nameless);
    *ret_write = 0;
    if (store_merkle_next(store, &cursor, key->position))
        return 0;
    return store_put_unreadable(store, &marker, ret_write);
}

/* An unconfirmed record does not count as damaged, because nobody may read it, and it may be the
 * leftover of a purged key. */
static bool is_damaged(const struct entry *entry)
{
    return (entry->flags & (ENTRY_UNREADABLE | ENTRY_HINT | ENTRY_UNCONFIRMED)) == ENTRY_UNREADABLE;
}

bool store_next_damaged(const struct store *store, uint64_t *position, unsigned work, bool named,
                        struct merkle_item *ret_item)
{
    const uint32_t nameless = store_state_fingerprint(store, &(struct store_key){0});
    struct index_cursor cursor = store_index_from(&store->index, *position);

    for (const struct entry *entry; (entry = store_merkle_next(store, &cursor, UINT64_MAX));) {
        if (is_damaged(entry) && !(named && entry->fingerprint == nameless)) {
            *position = entry->position + 1;
            *ret_item = store_merkle_item(entry);
            return true;
        }
        if (--work == 0) {
            *position = entry->position + 1;
            return false;
        }
    }
    *position = 0;
    return false;
}

bool store_is_damaged(const struct store *store, const struct merkle_item *item)
{
    const struct entry *entry =
        store_index_find(&store->index, item->position, false, item->fingerprint);

    return entry && is_damaged(entry);
}
