/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/cuts/intents.h"

#include "node/replica/replica.h"
#include "proto/base/memory.h"
#include "proto/model/transaction_state.h"
#include "proto/wire/cut.h"

enum { VISITED_PER_TICK = 1 << 18, READS_PER_TICK = 256 };

struct pending_intent {
    struct store_key key;
    struct bytes home;
    uint8_t names[];
};

bool replica_knows_transactions(const struct replica *replica)
{
    return replica->files.features & feature_bit(FEATURE_TRANSACTIONS);
}

static uint64_t slot_of(const struct store_key *key)
{
    return map_key(digest64(key->key) ^ key->position);
}

void intents_note(struct intents *intents, const struct store_record *record)
{
    const struct bytes state = register_state_of(record->object);
    struct pending_intent *pending;
    struct register_view view;
    struct intent intent;
    uint8_t *at;

    if (intents->pending.count > 0)
        mem_free(map_remove(&intents->pending, slot_of(&record->key)));
    if (!register_state_has_intent(state) || !register_view_of(state, &view) ||
        !intent_decode(view.intent, &intent) || !register_action_writes(intent.action))
        return;
    pending = mem_alloc(sizeof(*pending) + record->key.key.size + intent.home.size);
    at = pending->names;
    pending->key.position = record->key.position;
    pending->key.key = bytes_copy_to(&at, record->key.key);
    pending->home = bytes_copy_to(&at, intent.home);
    map_set(&intents->pending, slot_of(&record->key), pending);
}

/* A register that has moved away was erased without its name. */
static void forget_erased(struct intents *intents, const struct store *store)
{
    MAP_FOR_EACH (struct pending_intent, pending, &intents->pending) {
        if (store_size(store, &pending->key) == 0)
            mem_free(map_remove(&intents->pending, slot_of(&pending->key)));
    }
}

void intents_list_homes(struct replica *replica, struct bytes choice, struct buffer *homes)
{
    CLEANUP(map_fini) struct map listed = {0};

    assert(intents_are_known(&replica->intents));
    forget_erased(&replica->intents, replica->store);
    MAP_FOR_EACH (struct pending_intent, pending, &replica->intents.pending) {
        if (!choice_has_register(choice, pending->key.key) ||
            map_get_number(&listed, digest64(pending->home)))
            continue;
        map_set_number(&listed, digest64(pending->home), 1);
        cut_names_append(homes, pending->home);
    }
}

/* --- the search --- */

bool intents_are_known(const struct intents *intents)
{
    return intents->search.visited_all && intents->search.reading == 0;
}

/* It has the key's lock, so no write can have replaced the record. A record that cannot be read
 * cannot become a former state either. */
static void take_record(void *owner, struct replica_op *op, int outcome,
                        const struct store_record *found)
{
    struct intents *intents = owner;

    assert(op->exclusive && intents->search.reading > 0);
    intents->search.reading--;
    if (outcome == 0 && register_is_record(found->object))
        intents_note(intents, found);
}

static void read_next(struct replica *replica, struct intents *intents)
{
    CLEANUP(buffer_fini) struct buffer found = {0};
    size_t count;

    intents->search.visited_all = store_find_partly_expiring(
        replica->store, &intents->search.position, VISITED_PER_TICK, READS_PER_TICK, &found);
    count = found.size / sizeof(struct store_key);
    if (count == 0)
        return;
    intents->search.reading = (unsigned)count;
    intents->search.ops = mem_alloc(count * sizeof(struct replica_op));
    for (size_t i = 0; i < count; i++) {
        intents->search.ops[i] =
            (struct replica_op){.key = ((struct store_key *)(void *)found.data)[i],
                                .exclusive = true,
                                .run = take_record,
                                .owner = intents};
        replica_begin(replica, &intents->search.ops[i]);
    }
}

void intents_tick(struct replica *replica)
{
    struct intents *intents = &replica->intents;

    if (replica->env->phase != NODE_SERVING || intents->search.reading > 0)
        return;
    mem_free(TAKE(intents->search.ops));
    if (!intents->search.begun)
        intents->search.visited_all = !replica_knows_transactions(replica);
    intents->search.begun = true;
    if (!intents->search.visited_all)
        read_next(replica, intents);
}

void intents_fini(struct intents *intents)
{
    map_free_values(&intents->pending);
    mem_free(TAKE(intents->search.ops));
}
