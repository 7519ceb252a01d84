/* SPDX-License-Identifier: Apache-2.0
 *
 * Each new record of a typed key: learns the dots of its elements and values, and checks that it
 * lacks none of them without a reason. counters.c does the same for its counters. */
#include "proto/base/memory.h"
#include "repair/merkle.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

static uint64_t dot_hash(struct dot dot)
{
    return prng_next(&(struct prng){dot.actor.run ^ dot.counter << 32}) + dot.actor.e;
}

const struct types_mint *types_mint_of(const struct types_key *key, struct dot dot)
{
    const uintptr_t number = (uintptr_t)map_get(&key->dots, dot_hash(dot));

    return number > 0 ? &key->mints[number - 1] : NULL;
}

unsigned types_add_of_value(const struct types_key *key, unsigned item, struct bytes value)
{
    struct reader reader = {.rest = value};
    const uint32_t add = reader_u32(&reader);

    return value.size == 4 && add < key->add_count && key->adds[add].item == item ? add
                                                                                  : TYPES_ADDS;
}

/* An element's id begins like that of its request, with a millisecond of its own. */
static unsigned add_of(const struct types_key *key, const struct version *version)
{
    const int item = types_item_find(version->type, item_name(version));

    if (!version_is_item(version))
        return types_add_of_value(key, 0, version->value);
    if (version->type == ITEM_VALUE)
        return types_add_of_value(key, (unsigned)item, item_payload(version));
    for (unsigned add = key->add_count; add-- > 0;) {
        const struct request_id *id = &key->ops[key->adds[add].op].options.request_id;

        if ((int)key->adds[add].item == item &&
            memcmp(id->bytes, version->request_id.bytes, 6) == 0)
            return add;
    }
    return TYPES_ADDS;
}

void types_note_applied(struct sim_cluster *cluster, unsigned key, unsigned add,
                        const struct add_set *replaces)
{
    struct types_key *held = &cluster->types_checker.keys[key];
    const unsigned item = held->adds[add].item;

    held->adds[add].applied = true;
    if (held->blind[item].open == 0 && held->blind[item].until_us < cluster->heap.now_us)
        return;
    adds_put(&held->removable, add);
    if (replaces)
        adds_join(&held->removable, replaces);
}

/* An element or a field's value replaces those of its name that its coordinator had. */
static void learn_mint(struct sim_cluster *cluster, unsigned key, const struct object *object,
                       const struct version *version)
{
    struct types_key *held = &cluster->types_checker.keys[key];
    struct types_mint mint = {
        .dot = version->dot, .add = add_of(held, version), .expires_ms = version->expires_ms};

    for (unsigned i = 0; i < held->mint_count && version_is_item(version); i++) {
        const struct types_mint *former = &held->mints[i];

        if (held->adds[former->add].item != held->adds[mint.add].item ||
            !version_vector_covers(&object->clock, former->dot))
            continue;
        adds_put(&mint.replaces, former->add);
        adds_join(&mint.replaces, &former->replaces);
    }
    types_check_replaces(cluster, key, &mint);
    if (held->mint_count % 64 == 0)
        held->mints = mem_resize(held->mints, held->mint_count + 64, sizeof(mint));
    held->mints[held->mint_count++] = mint;
    /* NOLINTNEXTLINE(performance-no-int-to-ptr) */
    map_set(&held->dots, dot_hash(mint.dot), (void *)(uintptr_t)held->mint_count);
    adds_put(&held->minted, mint.add);
    adds_join(&held->replaced, &mint.replaces);
    types_note_applied(cluster, key, mint.add, &mint.replaces);
}

/* True: one of them is new. */
static bool check_values(struct sim_cluster *cluster, unsigned machine, unsigned key,
                         const struct object *object)
{
    struct types_key *held = &cluster->types_checker.keys[key];
    const unsigned known = held->mint_count;
    struct add_set present = {0};

    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];
        const struct types_mint *mint = types_mint_of(held, version->dot);
        unsigned add;

        if (version_is_counter(version) || version->type == ITEM_LIFETIME)
            continue;
        add = add_of(held, version);
        if (add == TYPES_ADDS || (mint && mint->add != add)) {
            types_broken(cluster, key, "node %u stores %s", machine,
                         mint ? "a second item under one dot" : "an item that nobody added");
            return false;
        }
        if (!mint)
            learn_mint(cluster, key, object, version);
        adds_put(&present, add);
        adds_join(&present, &types_mint_of(held, version->dot)->replaces);
    }
    adds_join(&present, &held->removable);
    for (unsigned i = 0; i < known; i++) {
        const struct types_mint *mint = &held->mints[i];

        if (!adds_have(&present, mint->add) && version_vector_covers(&object->clock, mint->dot) &&
            !types_may_be_gone(cluster, key, mint->add))
            types_broken(cluster, key, "node %u drops add %u, which no remove has seen", machine,
                         mint->add);
    }
    return held->mint_count > known;
}

/* A write of a counter takes the idle twins out of the clock, if there are too many. */
static void check_clock(struct sim_cluster *cluster, unsigned key, const struct object *object)
{
    const unsigned knob = cluster->driver.config.counter_idle_max;
    unsigned idle = 0;

    for (unsigned i = 0; i < object->clock.count; i++)
        idle += actor_holds_counters(object->clock.at[i].actor);
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        idle -= version_is_counter(version) &&
                (i == 0 || actor_compare(version[-1].dot.actor, version->dot.actor) != 0);
    }
    if (idle > (knob ? knob : COUNTER_IDLE_MAX))
        types_broken(cluster, key, "a clock keeps %u twins that have no counter", idle);
}

static void print_tally(const struct counter_tally *tally)
{
    printf(" [%llu-%llu]:%llu", (unsigned long long)tally->base.since,
           (unsigned long long)tally->base.through, (unsigned long long)tally->base.count);
    for (unsigned i = 0; i < tally->count; i++) {
        printf(" %llu/%04x:%llu", (unsigned long long)tally->shares[i].epoch,
               (unsigned)(tally->shares[i].actor & 0xffff),
               (unsigned long long)tally->shares[i].count);
    }
}

static void print_record(const struct sim_cluster *cluster, unsigned machine, unsigned key,
                         const struct object *object)
{
    CLEANUP(counter_fini) struct counter counter = {0};

    printf("%11.6f node %u stores %s/%s clock", (double)cluster->heap.now_us / 1e6, machine,
           types_bucket, (const char *)types_key_name(key).data);
    for (unsigned i = 0; i < object->clock.count; i++)
        printf(" %04x:%llu", (unsigned)(object->clock.at[i].actor.run & 0xffff),
               (unsigned long long)object->clock.at[i].counter);
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        printf(" (%04x:%llu", (unsigned)(version->dot.actor.run & 0xffff),
               (unsigned long long)version->dot.counter);
        if (version->expires_ms > 0)
            printf(" until %.3f",
                   (double)(int64_t)(version->expires_ms - cluster->checker.epoch_ms) / 1e3);
        if (!version_is_counter(version) || !counter_decode(&counter, item_payload(version))) {
            printf(" add %u)", add_of(&cluster->types_checker.keys[key], version));
            continue;
        }
        printf(" item %d", types_item_find(version->type, item_name(version)));
        print_tally(&counter.added);
        for (unsigned k = 0; k < counter.reset_count; k++) {
            printf(" reset in %llu", (unsigned long long)counter.resets[k].epoch);
            print_tally(&counter.resets[k].seen);
        }
        printf(")");
    }
    printf("\n");
}

bool types_checker_stored(struct sim_cluster *cluster, unsigned machine, unsigned key,
                          struct bytes record)
{
    struct types_key *held = &cluster->types_checker.keys[key];
    const uint64_t hash = merkle_hash(held->at.position, record);
    struct object *object = &cluster->checker.decoded;
    struct types_record *copy;
    unsigned types, increments;

    if (!object_decode(object, record)) {
        types_broken(cluster, key, "node %u stores a record that cannot be decoded", machine);
        return false;
    }
    if (cluster->options.log)
        print_record(cluster, machine, key, object);
    if (map_get(&held->records, hash))
        return false;
    copy = mem_alloc(sizeof(*copy) + record.size);
    copy->size = record.size;
    memcpy(copy->bytes, record.data, record.size);
    map_set(&held->records, hash, copy);
    held->was_busy |= ids_are_full((struct ids){object->dead, object->dead_count});
    types = object_types(object, 0);
    cluster->types_checker.collisions += (types & (types - 1)) != 0;
    increments = types_check_counters(cluster, machine, key, object);
    if (increments > 0)
        check_clock(cluster, key, object);
    return check_values(cluster, machine, key, object) || increments > 0;
}
