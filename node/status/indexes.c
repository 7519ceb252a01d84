/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers the method `indexes`: the declared secondary indexes, what this loop has of each, and
 * the declarations and drops that wait. */
#include "node/status/status.h"

/* Packs two entries of a map. */
static void pack_name(const struct declared_index *declared, struct buffer *buffer)
{
    struct index_field fields[INDEX_FIELDS_MAX];
    const unsigned count = index_fields_decode(declared_fields(declared), fields);

    pack_entry_bin(buffer, "bucket", declared_bucket(declared));
    pack_entry_array(buffer, "fields", count);
    for (unsigned i = 0; i < count; i++)
        pack_str_bytes(buffer, fields[i].text);
}

static void pack_index(const struct node *node, const struct declared_index *declared,
                       struct buffer *buffer)
{
    static const char *const states[] = {[SORTED_BUILDING] = "building",
                                         [SORTED_READY] = "ready",
                                         [SORTED_TOO_LARGE] = "memory_full"};
    const struct secondary_report report = secondary_report(&node->replica, declared);

    pack_map(buffer, 8);
    pack_name(declared, buffer);
    pack_entry_str(buffer, "state", states[report.state]);
    pack_entry_uint(buffer, "percent", report.percent);
    pack_entry_uint(buffer, "bytes", report.bytes);
    pack_entry_uint(buffer, "entries", report.counts.entries);
    pack_entry_uint(buffer, "without_term", report.counts.without_term);
    pack_entry_uint(buffer, "too_many_terms", report.counts.too_many_terms);
}

/* An empty `bucket` stands for all. */
static bool is_shown(const struct auth_token *token, struct bytes bucket,
                     const struct declared_index *index)
{
    return auth_sees(token, declared_bucket(index)) &&
           (bucket.size == 0 || bytes_equal(bucket, declared_bucket(index)));
}

/* Returns how many changes it has packed. */
static unsigned pack_changes(const struct changes *wanted, const struct auth_token *token,
                             struct bytes bucket, struct buffer *buffer)
{
    unsigned count = 0;

    for (unsigned i = 0; i < wanted->count; i++) {
        const struct change *change = &wanted->at[i];

        if (!change_names_index(change) || !is_shown(token, bucket, &change->index))
            continue;
        pack_map(buffer, 3);
        pack_name(&change->index, buffer);
        pack_entry_str(buffer, "change", change->kind == CHANGE_INDEX ? "declaration" : "drop");
        count++;
    }
    return count;
}

static void pack_awaited_members(const struct epoch_progress *progress, struct buffer *buffer)
{
    unsigned count = 0;

    for (unsigned i = 0; i < progress->count; i++)
        count += progress_holds_up_changes(&progress->waiting[i]);
    pack_entry_array(buffer, "waiting_for", count);
    for (unsigned i = 0; i < progress->count; i++)
        if (progress_holds_up_changes(&progress->waiting[i]))
            pack_str(buffer, progress->waiting[i].name);
}

void status_pack_indexes(const struct node *node, const struct client *client, struct bytes bucket,
                         struct buffer *buffer)
{
    const struct indexes *declared = &node->cluster.epoch->indexes;
    const struct auth_token *token = client_token(&node->clients, client);
    CLEANUP(buffer_fini) struct buffer shown = {0};
    CLEANUP(buffer_fini) struct buffer changes = {0};
    const unsigned waiting = pack_changes(&node->wanted, token, bucket, &changes);
    unsigned count = 0;

    for (unsigned i = 0; i < declared->count; i++) {
        if (!is_shown(token, bucket, &declared->at[i]))
            continue;
        pack_index(node, &declared->at[i], &shown);
        count++;
    }
    pack_map(buffer, waiting > 0 ? 3 : 1);
    pack_entry_array(buffer, "indexes", count);
    pack_raw(buffer, buffer_bytes(&shown));
    if (waiting == 0)
        return;
    pack_entry_array(buffer, "waiting", waiting);
    pack_raw(buffer, buffer_bytes(&changes));
    pack_awaited_members(&node->progress, buffer);
}
