/* SPDX-License-Identifier: Apache-2.0
 *
 * The names of damaged keys in `status`. A loop's status holds as many as fit. Each entry has the
 * key's size in 2 bytes, the bucket's size in 1 byte, and then the bucket and the key as they are
 * stored. An empty key ends the list. */
#include "node/status/status.h"

void damaged_keys_observe(const struct node *node, struct loop_status *status)
{
    const struct damaged_names *names = &node->replica.damage.names;
    CLEANUP(buffer_fini) struct buffer list = {0};

    for (unsigned i = 0; i < names->count; i++) {
        const struct damaged_name *name = &names->at[i];

        if (name->names.size == 0 || !store_is_damaged(node->replica.store, &name->item) ||
            list.size + 3 + name->names.size > sizeof(status->damaged_keys))
            continue;
        buffer_append_u16(&list, (uint16_t)(name->names.size - name->bucket_size));
        buffer_append_u8(&list, (uint8_t)name->bucket_size);
        buffer_append(&list, name->names.data, name->names.size);
    }
    if (list.size > 0)
        memcpy(status->damaged_keys, list.data, list.size);
}

/* Returns how many it has appended. */
static unsigned pack_names(const struct loop_status *status, const struct auth_token *token,
                           struct buffer *buffer)
{
    struct reader reader = {.rest = bytes_of(status->damaged_keys, sizeof(status->damaged_keys))};
    unsigned count = 0;

    for (size_t key_size; (key_size = reader_u16(&reader)) > 0;) {
        struct bytes bucket = reader_bytes(&reader, reader_u8(&reader));
        struct bytes key = reader_bytes(&reader, key_size);
        const bool is_register = is_register_bucket(bucket);
        size_t map;

        if (is_register && !register_name_split(key, &bucket, &key))
            continue;
        if (token && !auth_reaches(token, bucket))
            continue;
        map = pack_map_begin(buffer);
        pack_entry_bin(buffer, "bucket", bucket);
        pack_entry_bin(buffer, "key", key);
        if (is_register)
            pack_entry_bool(buffer, "register", true);
        pack_map_end(buffer, map);
        count++;
    }
    return count;
}

void damaged_keys_pack(const struct node *node, const struct loop_status *own,
                       const struct client *client, struct buffer *buffer)
{
    CLEANUP(buffer_fini) struct buffer names = {0};
    unsigned count = 0;

    for (unsigned i = 0; client && i < node->env.config.loops; i++) {
        count += pack_names(i == node->env.config.loop ? own : &node->loops[i],
                            client_token(&node->clients, client), &names);
    }
    pack_entry_array(buffer, "damaged_keys", count);
    pack_raw(buffer, buffer_bytes(&names));
}
