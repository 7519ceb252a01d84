/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers the method `indexes`: the declared secondary indexes, and what this loop has of each. */
#include "node/status/status.h"

static void pack_index(const struct node *node, const struct declared_index *declared,
                       struct buffer *buffer)
{
    static const char *const states[] = {[SORTED_BUILDING] = "building",
                                         [SORTED_READY] = "ready",
                                         [SORTED_TOO_LARGE] = "memory_full"};
    const struct secondary_report report = secondary_report(&node->replica, declared);
    struct index_field fields[INDEX_FIELDS_MAX];
    const unsigned count = index_fields_decode(declared_fields(declared), fields);

    pack_map(buffer, 8);
    pack_entry_bin(buffer, "bucket", declared_bucket(declared));
    pack_entry_array(buffer, "fields", count);
    for (unsigned i = 0; i < count; i++)
        pack_str_bytes(buffer, fields[i].text);
    pack_entry_str(buffer, "state", states[report.state]);
    pack_entry_uint(buffer, "percent", report.percent);
    pack_entry_uint(buffer, "bytes", report.bytes);
    pack_entry_uint(buffer, "entries", report.counts.entries);
    pack_entry_uint(buffer, "without_term", report.counts.without_term);
    pack_entry_uint(buffer, "too_many_terms", report.counts.too_many_terms);
}

void status_pack_indexes(const struct node *node, const struct client *client, struct bytes bucket,
                         struct buffer *buffer)
{
    const struct indexes *declared = &node->cluster.epoch->indexes;
    const struct auth_token *token = client_token(&node->clients, client);
    CLEANUP(buffer_fini) struct buffer shown = {0};
    unsigned count = 0;

    for (unsigned i = 0; i < declared->count; i++) {
        const struct bytes its_bucket = declared_bucket(&declared->at[i]);

        if (!auth_sees(token, its_bucket) || (bucket.size > 0 && !bytes_equal(bucket, its_bucket)))
            continue;
        pack_index(node, &declared->at[i], &shown);
        count++;
    }
    pack_map(buffer, 1);
    pack_entry_array(buffer, "indexes", count);
    pack_raw(buffer, buffer_bytes(&shown));
}
