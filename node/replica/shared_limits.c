/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/private.h"

/* When the free memory is divided, each loop counts one more key for so many bytes of its equal
 * share. That is about a sixteenth of the keys that fit there, so an empty loop gets a part too. */
enum { BYTES_FOR_EXTRA_KEY = 1024 };

struct shared_use shared_use_of_loop(const struct replica *replica)
{
    struct store_status store;

    store_status(replica->store, &store);
    return (struct shared_use){.keys = store.keys,
                               .dead_keys = store.dead_keys,
                               .key_memory = store_key_memory(replica->store),
                               .hint_memory = store_hint_memory(replica->store),
                               .sorted_memory = sorted_memory(&replica->sorted),
                               .tls_memory = replica->env->tls.memory_bytes,
                               .hint_bytes = store.hint_bytes,
                               .unsynced_bytes = store_unsynced_bytes(replica->store)};
}

struct shared_use shared_use_of_node(const struct replica *replica)
{
    struct shared_use use = shared_use_of_loop(replica);

    shared_use_add(&use, &replica->env->other_loops);
    return use;
}

uint64_t shared_key_memory(const struct replica *replica)
{
    return store_key_memory(replica->store) + replica->env->other_loops.key_memory;
}

bool shared_purge_frees_memory(const struct replica *replica)
{
    const struct shared_use use = shared_use_of_node(replica);

    return store_purge_frees_memory(
        &(struct store_status){.keys = use.keys, .dead_keys = use.dead_keys});
}

static uint64_t left_of(uint64_t limit, uint64_t used)
{
    return limit - MIN(limit, used);
}

/* The free memory is divided by the number of keys, because sorted indexes grow with that. A part
 * does not depend on the other loops' sorted indexes. Otherwise, a new index that is too large for
 * one loop would make the others drop indexes that are in use.
 *
 * A store loads its sorted indexes before its keys, so it may use all free memory until it is open.
 */
uint64_t shared_part_of_loop(const struct replica *replica)
{
    const struct env *env = replica->env;
    const struct shared_use *others = &env->other_loops;
    const uint64_t most = left_of(env->node_key_bytes, others->key_memory);
    const uint64_t extra = env->node_key_bytes / env->config.loops / BYTES_FOR_EXTRA_KEY + 1;
    struct shared_use own;
    double part;

    if (!replica->open || env->config.loops == 1)
        return left_of(most, others->sorted_memory);
    own = shared_use_of_loop(replica);
    part =
        (double)(own.keys + extra) / (double)(own.keys + others->keys + extra * env->config.loops);
    return MIN(most, own.key_memory) + (uint64_t)(part * (double)left_of(most, own.key_memory));
}

/* Notices of expiry must not use this, because they are not dropped when memory runs out. Several
 * loops could take the same free memory at once, and leave none for new keys. */
uint64_t shared_limit_for_sorting(const struct replica *replica)
{
    const struct env *env = replica->env;
    const uint64_t unused =
        left_of(env->node_key_bytes, env->other_loops.key_memory + env->other_loops.sorted_memory);

    return MAX(shared_part_of_loop(replica), MIN(env->limits.key_bytes, unused));
}

/* A loop always keeps its own share of the unsynced bytes, so that a burst at another loop does not
 * fail its writes. The sum can therefore exceed the limit, and so one that the operator has set
 * stays divided. */
void shared_limit_store(struct replica *replica)
{
    const struct env *env = replica->env;
    const struct store_options *share = &env->config.store;
    const struct shared_use *others = &env->other_loops;
    const uint64_t count = env->config.loops - 1;
    const uint64_t unsynced = left_of(count * share->unsynced_bytes_max, others->unsynced_bytes);
    struct store_memory_limits memory = env->limits.store;

    if (memory.keys > 0)
        memory.keys = MAX(left_of(env->node_key_bytes, others->key_memory), UINT64_C(1));
    store_limit_memory(replica->store, memory);
    store_extend_limits(replica->store, env->config.chosen.unsynced ? 0 : unsynced,
                        (int64_t)(count * share->hint_bytes_max) - (int64_t)others->hint_bytes);
}
