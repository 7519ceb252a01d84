/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/trimming.h"

#include "node/replica/write.h"
#include "proto/base/memory.h"
#include "tests/sim/world/cluster.h"

enum {
    SECOND_US = 1000000,
    PAUSE_US_MAX = 150000, /* of a client: the keys stay busy, and the run is cheap */
    STORMS = 2,
    CALM_US_MAX = 15 * SECOND_US,
};

static struct sim_cluster *running;

void trimming_draw(struct sim_cluster *cluster)
{
    struct driver_config *config = &cluster->driver.config;

    running = cluster;
    if (!cluster->options.trimming)
        return;
    if (cluster->options.scripted) {
        config->idle_entries_min = 1;
        return;
    }
    config->idle_entries_min = 1 + (uint32_t)(prng_mix(cluster->options.seed) % 3);
    config->epoch_ms = 100U << prng_mix(~cluster->options.seed) % 3;
    cluster->workload.style.rests = false;
    cluster->workload.style.keys = MIN(cluster->workload.style.keys, 3U);
    cluster->workload.style.pause_us_max = PAUSE_US_MAX;
    cluster->types.style.period_us = 0;
}

static bool run_until_trimmed(struct sim_cluster *cluster)
{
    const uint64_t until_us = cluster->heap.now_us + CALM_US_MAX;
    const unsigned trimmed = cluster->trimming.trimmed;

    while (cluster->trimming.trimmed == trimmed && cluster->heap.now_us < until_us) {
        if (!cluster_run(cluster, cluster->heap.now_us + SECOND_US / 10))
            return false;
    }
    return true;
}

/* Nothing is trimmed until the cluster has been well for several epochs. So the faults come in
 * storms, and each storm begins when the nodes have just dropped an entry. */
bool trimming_age(struct sim_cluster *cluster)
{
    if (!cluster->options.trimming)
        return true;
    workload_start(&cluster->workload);
    types_start(cluster);
    for (unsigned i = 0; i < STORMS; i++) {
        if (!run_until_trimmed(cluster))
            return false;
        faults_start(&cluster->faults);
        faults_hasten(&cluster->faults);
        if (!cluster_run(cluster, cluster->heap.now_us + prng_below(&cluster->prng, 4 * SECOND_US)))
            return false;
        faults_end(&cluster->faults);
    }
    if (!run_until_trimmed(cluster))
        return false;
    workload_stop(&cluster->workload);
    types_stop(cluster);
    return true;
}

static uint64_t key_of_mark(struct actor mark)
{
    return mark.run << 32 | mark.e;
}

bool trimming_has_marked(const struct trimming_checker *trimming, struct dot entry)
{
    return map_get(&trimming->marked, key_of_mark(mark_of(entry)));
}

static void learn_marks(struct trimming_checker *trimming, const struct version_vector *clock)
{
    for (unsigned i = 0; i < clock->count; i++) {
        const struct actor mark = mark_of(clock->at[i]);

        if (version_vector_counter(clock, mark) > 0 &&
            !map_get(&trimming->marked, key_of_mark(mark)))
            map_set(&trimming->marked, key_of_mark(mark),
                    mem_copy(&clock->at[i], sizeof(struct dot)));
    }
}

/* The other checkers treat an obsolete entry like a purged one: every reader knows it. */
static void add_obsolete(struct sim_cluster *cluster, int key, struct dot entry)
{
    struct trimming_checker *trimming = &cluster->trimming;

    trimming->trimmed += !version_vector_covers(&trimming->obsolete, entry);
    version_vector_add(&trimming->obsolete, entry);
    if (key >= 0)
        version_vector_add(&cluster->checker.ledger.key[key].purged, entry);
}

/* The linker sends the nodes' calls here (--wrap). */
void real_find_obsolete(const struct replica *replica, struct trimmed_write *write,
                        const struct object *object,
                        const struct context *context) __asm__("__real_replica_find_obsolete");
void watched_find_obsolete(const struct replica *replica, struct trimmed_write *write,
                           const struct object *object,
                           const struct context *context) __asm__("__wrap_replica_find_obsolete");

void watched_find_obsolete(const struct replica *replica, struct trimmed_write *write,
                           const struct object *object, const struct context *context)
{
    real_find_obsolete(replica, write, object, context);
    for (unsigned i = 0; i < write->obsolete.count; i++) {
        if (!actor_holds_counters(write->obsolete.at[i].actor)) /* These are never dropped so. */
            add_obsolete(running, ledger_key_find(write->key->bucket, write->key->key),
                         write->obsolete.at[i]);
    }
}

static void learn_obsolete(struct sim_cluster *cluster, int key, const struct version_vector *clock)
{
    struct trimming_checker *trimming = &cluster->trimming;

    for (unsigned i = 0; i < clock->count; i++) {
        const struct dot *entry;

        if (!actor_is_mark(clock->at[i].actor) || clock->at[i].counter % 2 == 0)
            continue;
        entry = map_get(&trimming->marked, key_of_mark(clock->at[i].actor));
        if (!entry) {
            checker_broken(&cluster->checker, 26, key, "a final mark was never pending");
            return;
        }
        add_obsolete(cluster, key, *entry);
    }
}

void trimming_stored(struct sim_cluster *cluster, unsigned machine,
                     const struct store_record *record)
{
    struct trimming_checker *trimming = &cluster->trimming;
    struct object *object = &cluster->checker.decoded;
    const int key = ledger_key_find(record->key.bucket, record->key.key);

    if (!object_decode(object, record->object))
        return; /* The key's own checker reports it. */
    trimming->longest = MAX(trimming->longest, object->clock.count);
    if (version_vector_may_have_marks(&object->clock)) {
        const size_t known = trimming->marked.count + trimming->trimmed;

        learn_marks(trimming, &object->clock);
        learn_obsolete(cluster, key, &object->clock);
        /* A fault does the most harm while only one node has a new mark. */
        if (cluster->options.trimming && trimming->marked.count + trimming->trimmed > known &&
            prng_chance(&cluster->faults.prng, 100000))
            faults_hasten(&cluster->faults);
    }
    if (cluster->checker.outsiders >> machine & 1)
        return; /* Nobody takes its records. */
    for (unsigned i = 0; i < object->version_count; i++) {
        if (version_vector_covers(&trimming->obsolete, object->versions[i].dot))
            checker_broken(&cluster->checker, 26, key,
                           "node %u stores a value whose entry was trimmed", machine);
    }
}

void trimming_fini(struct trimming_checker *trimming)
{
    MAP_FOR_EACH (struct dot, entry, &trimming->marked)
        mem_free(entry);
    map_fini(&trimming->marked);
    version_vector_fini(&trimming->obsolete);
}
