/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the actor for the dot of a new version. No dot may ever name two values, so a process
 * adds dots only under actors that it created itself, and each actor belongs to one record. */
#include "node/replica/private.h"
#include "proto/model/solo.h"

static bool replica_may_mint(const struct replica *replica, const struct store_record *record)
{
    return record && record->mint.e != 0 && record->mint.run == replica->run;
}

static void draw_run(struct replica *replica)
{
    replica->run = prng_next(&replica->env->prng) ^ (replica->run * UINT64_C(0x9e3779b97f4a7c15));
    replica->next_e = 0;
}

static void begin_solo_run(struct replica *replica)
{
    draw_run(replica);
    buffer_append_u64(&replica->solo_runs, replica->run);
    replica_save_state(replica, false);
}

static void replica_new_run(struct replica *replica)
{
    if (replica_is_solo(replica))
        begin_solo_run(replica);
    else
        draw_run(replica);
}

/* A cluster of two never removes a member by itself, so it need not mark solo writes. Silent links
 * are closed, because delayed bytes on them could later look like contact with a cluster that has
 * removed this node. */
bool replica_go_solo(struct replica *replica)
{
    if (replica->cluster->layout->member_count < 3 || replica->env->config.give_up_after_ms == 0 ||
        replica->env->config.read_only || peers_reach_member(replica->peers))
        return false;
    if (!replica_is_solo(replica))
        peers_close_all(replica->peers);
    if (!solo_runs_have(buffer_bytes(&replica->solo_runs), replica->run))
        begin_solo_run(replica);
    return true;
}

/* The driver saves store/state before it sends any later message (node/base/effect.h). */
void replica_end_solo(struct replica *replica)
{
    buffer_fini(&replica->solo_runs);
    replica_save_state(replica, false);
}

/* Reuses the record's actor if this run created it, and otherwise creates one. */
struct actor replica_actor_for(struct replica *replica, const struct store_record *record)
{
    if (replica_may_mint(replica, record)) {
        assert(record != NULL);
        return record->mint;
    }
    if (replica->next_e == ACTOR_E_MAX)
        replica_new_run(replica);
    return (struct actor){.run = replica->run, .e = ++replica->next_e};
}

unsigned replica_minters(const struct object *object, struct actor mint)
{
    return (version_vector_counter(&object->clock, mint) > 0 ? 1U : 0) |
           (version_vector_counter(&object->clock, twin_of(mint, TWIN_ITEMS)) > 0 ? 2U : 0) |
           (version_vector_counter(&object->clock, twin_of(mint, TWIN_COUNTERS)) > 0 ? 4U : 0);
}

static inline bool is_ahead(const struct version_vector *clock, const struct version_vector *other,
                            struct actor actor)
{
    return version_vector_counter(clock, actor) > version_vector_counter(other, actor);
}

static bool twin_is_ahead(const struct version_vector *clock, const struct version_vector *other,
                          struct actor mint)
{
    return is_ahead(clock, other, twin_of(mint, TWIN_ITEMS)) ||
           is_ahead(clock, other, twin_of(mint, TWIN_COUNTERS));
}

/* Detects that the store has lost data. Only this record raises its actor's counter, so no peer
 * should have a higher one. If one has, all records get new actors, and all partitions stop
 * voting. */
void replica_detect_lost_history(struct replica *replica, const struct store_record *record,
                                 const struct object *local, const struct version_vector *incoming)
{
    if (!replica_may_mint(replica, record))
        return;
    if (!is_ahead(incoming, &local->clock, record->mint) &&
        !(local->typed && twin_is_ahead(incoming, &local->clock, record->mint)))
        return;
    replica_new_run(replica);
    replica->env->counters.evidence++;
    effects_log(replica->env->effects, LOG_ERROR,
                "store-lost-history partition=%u hint=\"the data directory is older than it "
                "should be; this node compares all its partitions with their other owners\"",
                record->key.partition);
    votes_lose_all(replica);
}
