/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the names of damaged keys for `status`. The index has no names, so it is searched in steps,
 * and each record that it shows as damaged is read. */
#include "node/replica/private.h"

enum {
    ENTRIES_PER_TICK = 1 << 16,
    REST_MS = 500, /* the pause after a search of the whole index */
};

static void add_name(void *owner, struct replica_op *op, int outcome, const struct store_record *)
{
    struct replica *replica = owner;
    struct damaged_names *names = &replica->damage.names;
    struct damaged_name *name = &names->at[names->count];

    assert(names->reading && names->count < DAMAGED_NAMES_MAX);
    names->reading = false;
    if (outcome != STORE_E_UNREADABLE)
        return;
    name->item =
        (struct merkle_item){.position = op->key.position, .fingerprint = op->key.fingerprint};
    name->bucket_size = replica->damage.unreadable_bucket.size;
    buffer_clear(&name->names);
    buffer_append(&name->names, replica->damage.unreadable_bucket.data, name->bucket_size);
    buffer_append(&name->names, replica->damage.unreadable_key.data,
                  replica->damage.unreadable_key.size);
    names->count++;
}

static void drop_repaired(struct replica *replica)
{
    struct damaged_names *names = &replica->damage.names;

    for (unsigned i = names->count; i-- > 0;) {
        const struct damaged_name name = names->at[i];

        if (store_is_damaged(replica->store, &name.item))
            continue;
        names->at[i] = names->at[--names->count];
        names->at[names->count] = name; /* keep its buffer for the next name */
    }
}

static bool is_listed(const struct damaged_names *names, const struct merkle_item *item)
{
    for (unsigned i = 0; i < names->count; i++)
        if (names->at[i].item.position == item->position)
            return true;
    return false;
}

void damaged_names_tick(struct replica *replica)
{
    struct damaged_names *names = &replica->damage.names;
    struct store_status status;
    struct merkle_item item;
    bool found;

    if (replica->env->phase != NODE_SERVING)
        return;
    drop_repaired(replica);
    store_status(replica->store, &status);
    if (names->reading || names->count >= MIN(status.unreadable, DAMAGED_NAMES_MAX) ||
        replica->env->now_ms < names->resume_ms)
        return;
    do {
        found = store_next_damaged(replica->store, &names->position, ENTRIES_PER_TICK, true, &item);
    } while (found && is_listed(names, &item) && names->position != 0);
    if (names->position == 0)
        names->resume_ms = replica->env->now_ms + REST_MS;
    if (!found || is_listed(names, &item))
        return;
    names->reading = true;
    names->read = (struct replica_op){
        .key = {.position = item.position, .fingerprint = item.fingerprint, .nameless = true},
        .run = add_name,
        .owner = replica};
    replica_begin(replica, &names->read);
}

void damaged_names_fini(struct damaged_names *names)
{
    for (unsigned i = 0; i < DAMAGED_NAMES_MAX; i++)
        buffer_fini(&names->at[i].names);
}
