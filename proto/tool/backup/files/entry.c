/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/files/entry.h"

#include "proto/base/memory.h"
#include "proto/client/lib/answers/wanted.h"
#include "proto/model/object.h"

bool backup_entry_next(struct shoal_bytes *rest, struct backup_entry *ret_entry)
{
    struct wanted keys[] = {{.name = "key_ttl_ms", .type = PACKED_UINT},
                            {.name = "key_expires_ms", .type = PACKED_UINT},
                            {.name = "damaged", .type = PACKED_BOOL}};
    struct shoal_page page = {.rest = *rest};

    if (!wanted_read(rest, keys, ARRAY_SIZE(keys)) ||
        !shoal_page_next_typed(&page, &ret_entry->listed, &ret_entry->typed))
        return false;
    ret_entry->key_ttl_ms = keys[0].value.number;
    ret_entry->key_expires_ms = keys[1].value.number;
    ret_entry->damaged = keys[2].value.number != 0;
    return ret_entry->listed.bucket.size <= SHOAL_BUCKET_SIZE_MAX &&
           ret_entry->listed.key.size <= SHOAL_KEY_SIZE_MAX;
}

bool backup_entry_is_unwritten(const struct backup_entry *entry)
{
    struct wanted version = {.name = "version", .type = PACKED_UINT};
    struct shoal_bytes values = entry->listed.rest;

    return wanted_read(&values, &version, 1) && version.found && version.value.number == 0;
}

static struct shoal_bytes copy_to(uint8_t **at, struct shoal_bytes view)
{
    return shoal_view(bytes_copy_to(at, bytes_of(view.data, view.size)).data, view.size);
}

/* Sets the key's version, counts and size. Returns false if the entry would not be valid in an
 * export. */
static bool measure(const struct backup_entry *entry, struct export_key *key)
{
    struct shoal_entry listed = entry->listed;
    struct shoal_typed typed = entry->typed;
    size_t largest = 0;

    key->version = shoal_entry_version(&listed);
    key->size = sizeof(*key) + listed.bucket.size + listed.key.size;
    for (struct shoal_value value; shoal_entry_next(&listed, &value); key->value_count++) {
        key->size += sizeof(value) + value.bytes.size;
        largest = MAX(largest, value.bytes.size);
    }
    for (struct shoal_item item; shoal_typed_next(&typed, &item); key->item_count++) {
        key->size += sizeof(struct export_item) + item.name.size + item.value.size;
        largest = MAX(largest, item.value.size);
    }
    if (entry->damaged)
        return key->value_count + key->item_count + key->version == 0;
    if (listed.bucket.size == 0 || listed.key.size == 0 || listed.rest.size > 0 ||
        largest > SHOAL_VALUE_SIZE_MAX)
        return false;
    if (key->version)
        return key->version >> 53 == 0 && key->value_count <= 1 && key->item_count == 0;
    return key->value_count + key->item_count > 0 && key->value_count <= OBJECT_VERSIONS_MAX &&
           key->item_count <= OBJECT_ITEMS_MAX;
}

struct export_key *backup_entry_key(const struct backup_entry *entry)
{
    struct export_key head = {.key_ttl_ms = entry->key_ttl_ms,
                              .key_expires_ms = entry->key_expires_ms,
                              .unedited = true},
                      *key;
    struct shoal_entry listed = entry->listed;
    struct shoal_typed typed = entry->typed;
    uint8_t *at;

    if (!measure(entry, &head))
        return NULL;
    key = mem_alloc(head.size);
    *key = head;
    key->items = (struct export_item *)(void *)&key->values[key->value_count];
    at = (uint8_t *)&key->items[key->item_count];
    key->bucket = copy_to(&at, listed.bucket);
    key->key = copy_to(&at, listed.key);
    for (unsigned i = 0; i < key->value_count && shoal_entry_next(&listed, &key->values[i]); i++)
        key->values[i].bytes = copy_to(&at, key->values[i].bytes);
    for (unsigned i = 0; i < key->item_count && shoal_typed_next(&typed, &key->items[i].item);
         i++) {
        struct shoal_item *item = &key->items[i].item;

        item->name = copy_to(&at, item->name);
        item->value = copy_to(&at, item->value);
    }
    return key;
}

static void pack_names(const struct shoal_entry *listed, struct buffer *buffer)
{
    pack_entry_bin(buffer, "bucket", bytes_of(listed->bucket.data, listed->bucket.size));
    pack_entry_bin(buffer, "key", bytes_of(listed->key.data, listed->key.size));
}

void backup_entry_pack_damaged(const struct backup_entry *entry, struct buffer *buffer)
{
    pack_map(buffer, 3);
    pack_names(&entry->listed, buffer);
    pack_entry_bool(buffer, "damaged", true);
}

void backup_entry_pack_register(const struct backup_entry *entry, struct shoal_register found,
                                uint64_t absent_version, struct buffer *buffer)
{
    const struct shoal_entry *listed = &entry->listed;
    struct map_writer map;

    pack_map(buffer, 3);
    pack_names(listed, buffer);
    pack_entry_array(buffer, "values", 1);
    map = pack_map_open(buffer);
    if (found.exists)
        pack_bin(pack_key(&map, "value"), bytes_of(found.value.data, found.value.size));
    else
        pack_nil(pack_key(&map, "value"));
    pack_uint(pack_key(&map, "version"), found.exists ? found.version : absent_version);
    if (found.expires_ms != 0)
        pack_uint(pack_key(&map, "expires_ms"), found.expires_ms);
    pack_map_close(&map);
}
