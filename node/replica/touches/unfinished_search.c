/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/touches/unfinished_search.h"

#include "node/replica/replica.h"
#include "proto/base/memory.h"

enum { VISITED_PER_TICK = 1 << 18, READS_PER_TICK = 256 };

bool replica_knows_transactions(const struct replica *replica)
{
    return replica->files.features & feature_bit(FEATURE_TRANSACTIONS);
}

bool unfinished_search_is_done(const struct replica *replica)
{
    const struct unfinished_search *search = &replica->unfinished_search;

    return search->visited_all && search->reading == 0;
}

/* It holds the key's lock, so no write can have replaced the record. A record that cannot be read
 * gives this owner no vote either. */
static void take_record(void *owner, struct replica_op *op, int outcome,
                        const struct store_record *found)
{
    struct replica *replica = owner;

    assert(op->exclusive && replica->unfinished_search.reading > 0);
    replica->unfinished_search.reading--;
    if (outcome == 0 && register_is_record(found->object))
        touches_note(&replica->touches, found);
}

static void read_next(struct replica *replica, struct unfinished_search *search)
{
    CLEANUP(buffer_fini) struct buffer found = {0};
    size_t count;

    search->visited_all = store_find_partly_expiring(replica->store, &search->position,
                                                     VISITED_PER_TICK, READS_PER_TICK, &found);
    count = found.size / sizeof(struct store_key);
    if (count == 0)
        return;
    search->reading = (unsigned)count;
    search->ops = mem_alloc(count * sizeof(*search->ops));
    for (size_t i = 0; i < count; i++) {
        search->ops[i] = (struct replica_op){.key = ((struct store_key *)(void *)found.data)[i],
                                             .exclusive = true,
                                             .run = take_record,
                                             .owner = replica};
        replica_begin(replica, &search->ops[i]);
    }
}

void unfinished_search_tick(struct replica *replica)
{
    struct unfinished_search *search = &replica->unfinished_search;

    if (replica->env->phase != NODE_SERVING || search->reading > 0)
        return;
    unfinished_search_fini(replica);
    if (!search->begun)
        search->visited_all = !replica_knows_transactions(replica);
    search->begun = true;
    if (!search->visited_all)
        read_next(replica, search);
}

void unfinished_search_fini(struct replica *replica)
{
    mem_free(TAKE(replica->unfinished_search.ops));
}
