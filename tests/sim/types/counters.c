/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns counters into sets of increments. A *part* is one state of a share, or a base. A share's
 * new state adds increments that were on their way. A new base must equal what some earlier record
 * had of its epochs. */
#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/model/solo.h"
#include "tests/sim/world/cluster.h"

struct part {
    uint64_t since, count, total;
    struct add_set increments;
};

struct reading {
    struct sim_cluster *cluster;
    struct types_key *held;
    unsigned key, item;
    uint64_t expires_ms;
    unsigned gained;   /* increments that were new */
    const char *wrong; /* NULL: nothing is */
};

static uint64_t name_part(const struct reading *reading, uint64_t a, uint64_t b, uint64_t c,
                          uint64_t d)
{
    const uint64_t numbers[] = {reading->item, reading->expires_ms, a, b, c, d};
    uint64_t hash = 0;

    for (unsigned i = 0; i < ARRAY_SIZE(numbers); i++)
        hash = prng_next(&(struct prng){hash ^ numbers[i]});
    return hash | 1;
}

static const struct part *keep_part(struct reading *reading, uint64_t name, const struct part *part)
{
    struct part *copy = mem_copy(part, sizeof(*part));

    map_set(&reading->held->parts, name, copy);
    return copy;
}

uint64_t types_sum(const struct types_key *key, const struct add_set *increments)
{
    uint64_t sum = 0;

    ADDS_FOR_EACH(add, increments)
    sum += key->adds[add].amount;
    return sum;
}

static bool fits_window(const struct rpc_options *options, uint64_t expires_ms)
{
    if (options->ttl_ms == 0)
        return expires_ms == options->expires_ms;
    return expires_ms > 0 && expires_ms % options->ttl_ms == 0;
}

/* False: the share has not grown by increments of this counter that were on their way. */
static bool gain(struct reading *reading, struct part *part, const struct share *share)
{
    struct types_key *held = reading->held;
    const uint64_t bits = (share->total - part->total) & ((UINT64_C(1) << TYPES_AMOUNT_BITS) - 1);

    BITS_FOR_EACH (slot, bits) {
        const unsigned number = held->pending[slot];
        const struct types_add *add = &held->adds[number - (number > 0)];

        if (number == 0 || add->item != reading->item ||
            !fits_window(&held->ops[add->op].options, reading->expires_ms))
            return false;
        part->count++;
        part->total += add->amount;
    }
    if (part->count != share->count || part->total != share->total)
        return false;
    BITS_FOR_EACH (slot, bits) {
        const unsigned add = held->pending[slot] - 1;

        held->pending[slot] = 0;
        held->adds[add].epoch = share->epoch;
        held->adds[add].actor = share->actor;
        held->adds[add].expires_ms = reading->expires_ms;
        adds_put(&part->increments, add);
        types_note_applied(reading->cluster, reading->key, add, NULL);
        reading->gained++;
    }
    reading->cluster->types_checker.joined += BITS_COUNT(bits) - 1;
    return true;
}

static const struct part *read_share(struct reading *reading, const struct share *share)
{
    const struct part *known = NULL;
    struct part part = {0};

    for (uint64_t count = MIN(share->count, TYPES_ADDS); count > 0 && !known; count--)
        known = map_get(&reading->held->parts,
                        name_part(reading, 0, share->epoch, share->actor, count));
    if (known && known->count == share->count && known->total == share->total)
        return known;
    if (known)
        part = *known;
    if (part.count < share->count && gain(reading, &part, share))
        return keep_part(reading, name_part(reading, 0, share->epoch, share->actor, share->count),
                         &part);
    reading->wrong = "a share counts an increment twice, or has lost one";
    return NULL;
}

static const struct part *read_base(struct reading *reading, const struct tally_base *base)
{
    const struct types_key *held = reading->held;
    const struct types_counter *tallies = (const struct types_counter *)held->tallies.data;
    const uint64_t name = name_part(reading, base->through, base->since, base->count, base->total);
    const struct part *known = map_get(&held->parts, name);

    for (size_t i = held->tallies.size / sizeof(*tallies); !known && i-- > 0;) {
        struct part part = {.since = base->since};

        if (tallies[i].item != reading->item || tallies[i].expires_ms != reading->expires_ms)
            continue;
        ADDS_FOR_EACH(add, &tallies[i].added)
        {
            if (held->adds[add].epoch < base->since || held->adds[add].epoch > base->through)
                continue;
            adds_put(&part.increments, add);
            part.count++;
            part.total += held->adds[add].amount;
        }
        if (part.count == base->count && part.total == base->total) {
            known = keep_part(reading, name, &part);
            reading->cluster->types_checker.folds++;
        }
    }
    if (!known)
        reading->wrong = "a base holds other increments than those of its epochs";
    return known;
}

static void read_tally(struct reading *reading, const struct counter_tally *tally,
                       struct add_set *increments)
{
    const struct part *part = tally->base.through > 0 ? read_base(reading, &tally->base) : NULL;

    if (part)
        adds_join(increments, &part->increments);
    for (unsigned i = 0; i < tally->count; i++) {
        part = read_share(reading, &tally->shares[i]);
        if (part)
            adds_join(increments, &part->increments);
    }
}

static struct types_counter read_counter(struct reading *reading, const struct counter *counter)
{
    struct types_counter sets = {.item = reading->item, .expires_ms = reading->expires_ms};

    read_tally(reading, &counter->added, &sets.added);
    for (unsigned i = 0; i < counter->reset_count; i++)
        read_tally(reading, &counter->resets[i].seen, &sets.reset);
    return sets;
}

static struct reading reading_of(struct sim_cluster *cluster, unsigned key,
                                 const struct version *version)
{
    return (struct reading){.cluster = cluster,
                            .held = &cluster->types_checker.keys[key],
                            .key = key,
                            .item = (unsigned)types_item_find(version->type, item_name(version)),
                            .expires_ms = version->expires_ms};
}

/* False: version `first` is no counter, or an earlier version belongs to the same one. */
static bool join_versions(const struct object *object, unsigned first, struct counter *counter)
{
    const struct version *like = &object->versions[first];

    counter_clear(counter);
    for (unsigned i = 0; i < object->version_count && kind_is_counter(like->type); i++) {
        const struct version *version = &object->versions[i];

        if (version->type != like->type || version->expires_ms != like->expires_ms ||
            !bytes_equal(item_name(version), item_name(like)))
            continue;
        if (i < first)
            return false;
        counter_join_encoded(counter, item_payload(version));
    }
    return kind_is_counter(like->type);
}

void types_read_counters(struct sim_cluster *cluster, unsigned key, const struct object *object,
                         struct buffer *ret_counters)
{
    CLEANUP(counter_fini) struct counter counter = {0};

    for (unsigned i = 0; i < object->version_count; i++) {
        struct reading reading = reading_of(cluster, key, &object->versions[i]);
        struct types_counter sets;

        if (!join_versions(object, i, &counter))
            continue;
        sets = read_counter(&reading, &counter);
        buffer_append(ret_counters, &sets, sizeof(sets));
    }
}

/* --- rescues --------------------------------------------------------------------------------- */

static bool is_solo_twin(uint64_t twin_run, struct bytes runs)
{
    const struct actor twin = {.run = twin_run, .e = UINT32_MAX};

    for (size_t at = 0; at < runs.size; at += 8)
        if (twin_may_be_of(twin, bytes_load64(runs.data + at)))
            return true;
    return false;
}

/* The actor's increments that no reset has taken become one share of that epoch. */
static void move_shares(struct reading *reading, const struct counter *counter, uint64_t actor,
                        uint64_t epoch)
{
    const struct types_counter sets = read_counter(reading, counter);
    struct part moved = {0};
    uint64_t name;

    for (unsigned i = 0; i < counter->added.count; i++) {
        const struct share *share = &counter->added.shares[i];
        const struct part *part = share->actor == actor ? read_share(reading, share) : NULL;

        if (part)
            adds_join(&moved.increments, &part->increments);
    }
    adds_take(&moved.increments, &sets.reset);
    ADDS_FOR_EACH(add, &moved.increments)
    {
        reading->held->adds[add].epoch = reading->held->adds[add].rescue_epoch = epoch;
        moved.count++;
    }
    moved.total = types_sum(reading->held, &moved.increments);
    name = name_part(reading, 0, epoch, actor, moved.count);
    if (!map_get(&reading->held->parts, name))
        (void)keep_part(reading, name, &moved);
}

void types_note_rescue(struct sim_cluster *cluster, unsigned key, const struct object *object,
                       struct bytes solo_runs, uint64_t epoch)
{
    CLEANUP(counter_fini) struct counter counter = {0};

    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];
        struct reading reading = reading_of(cluster, key, version);
        const struct types_mint *mint = types_mint_of(reading.held, version->dot);

        if (mint && (solo_runs_have(solo_runs, version->dot.actor.run) ||
                     is_solo_twin(version->dot.actor.run, solo_runs)))
            reading.held->adds[mint->add].rescue_epoch = epoch;
        if (!version_is_counter(version) || !counter_decode(&counter, item_payload(version)))
            continue;
        for (unsigned k = 0; k < counter.added.count; k++)
            if (is_solo_twin(counter.added.shares[k].actor, solo_runs))
                move_shares(&reading, &counter, counter.added.shares[k].actor, epoch);
    }
}

/* --- checks --------------------------------------------------------------------------------- */

static void check_base(struct reading *reading, const struct tally_base *base)
{
    const uint64_t name = name_part(reading, base->through, UINT64_MAX, 0, 0);
    const struct part *first = map_get(&reading->held->parts, name);

    if (!first) {
        (void)keep_part(
            reading, name,
            &(struct part){.since = base->since, .count = base->count, .total = base->total});
    } else if (first->since != base->since || first->count != base->count ||
               first->total != base->total) {
        reading->wrong = "two bases that end in the same epoch differ";
    }
}

static void excuse(struct reading *reading)
{
    reading->cluster->types_checker.excused +=
        excused(EXCUSE_DESTROYED_INCREMENT, !reading->held->excused);
    reading->held->excused = true;
}

static bool names_twin_of(const struct version_vector *clock, uint64_t run)
{
    for (unsigned i = 0; i < clock->count; i++)
        if (actor_holds_counters(clock->at[i].actor) && clock->at[i].actor.run == run)
            return true;
    return false;
}

/* Whether a remove has seen the increment, with a context whose loss the version vector does not
 * show. The object has nothing of the increment's own actor, which may have been trimmed from the
 * context too. Of each other actor, the object has all that the context saw, or nothing. */
static bool was_seen_without_trace(const struct types_key *held, const struct object *object,
                                   unsigned add)
{
    const uint64_t actor = held->adds[add].actor;

    for (const struct types_op *op = held->ops; op < held->ops + held->op_count; op++) {
        bool lacks_actor =
            !names_twin_of(&op->clock, actor) && !names_twin_of(&object->clock, actor);
        bool has_trace = false;

        if (op->state == OP_REFUSED || !adds_have(&op->seen, add))
            continue;
        for (unsigned i = 0; i < op->clock.count; i++) {
            const struct dot dot = op->clock.at[i];
            const uint64_t own = version_vector_counter(&object->clock, dot.actor);

            if (!actor_holds_counters(dot.actor))
                continue;
            lacks_actor |= dot.actor.run == actor && own == 0;
            has_trace |= own > 0 && own < dot.counter;
        }
        if (lacks_actor && !has_trace)
            return true;
    }
    return false;
}

/* The exception of the manual, with all its conditions. Each of the `absent` increments was lost
 * with its nodes, has left no trace, and belongs to a folded epoch. And the base has enough other
 * increments to take their place. */
static bool is_masked_loss(struct reading *reading, const struct object *object,
                           const struct counter *counter, const struct add_set *absent)
{
    const struct types_key *held = reading->held;
    struct add_set folded = {0};
    uint64_t count = 0;

    for (unsigned i = 0; i < counter->reset_count; i++) {
        struct counter_tally old = counter->resets[i].seen;

        while (old.count > 0 && old.shares[old.count - 1].epoch > counter->added.base.through)
            old.count--;
        read_tally(reading, &old, &folded);
    }
    ADDS_FOR_EACH(add, absent)
    {
        const struct types_op *op = &held->ops[held->adds[add].op];

        if (!types_losers(reading->cluster, op) || types_is_promised(reading->cluster, op) ||
            !adds_have(&folded, add) || !was_seen_without_trace(held, object, add))
            return false;
    }
    ADDS_FOR_EACH(add, &folded)
    count++;
    return count < counter->added.base.count ||
           (count == counter->added.base.count &&
            types_sum(held, &folded) == counter->added.base.total);
}

/* Resets take only increments that the counter has and that a remove has seen. */
static void check_value(struct reading *reading, const struct object *object,
                        const struct counter *counter, const struct types_counter *sets)
{
    const struct counter_value value = counter_value(counter);
    struct types_key *held = reading->held;
    struct add_set left = sets->added, unseen = sets->reset, absent = sets->reset;

    adds_take(&left, &sets->reset);
    adds_take(&unseen, &held->removable);
    adds_take(&absent, &sets->added);
    if (adds_next(&unseen, 0) < TYPES_ADDS)
        reading->wrong = "a reset takes an increment that no remove has seen";
    if (!reading->wrong && adds_next(&absent, 0) < TYPES_ADDS) {
        if (is_masked_loss(reading, object, counter, &absent))
            excuse(reading);
        reading->wrong = "a reset takes an increment that the counter does not have";
    }
    if (!reading->wrong && ((uint64_t)value.sum != types_sum(held, &left) ||
                            value.shows != (adds_next(&left, 0) < TYPES_ADDS)))
        reading->wrong = "a counter's value is not the sum of the increments that are left";
    adds_list(&held->resets, &sets->reset);
}

/* An expired window may begin anew on a node whose clock is behind. Outsiders have epochs of their
 * own, and what they write is judged when a member stores it. */
static unsigned report(const struct reading *reading, unsigned machine)
{
    if (reading->wrong && !types_may_have_expired(reading->cluster, reading->expires_ms) &&
        !(reading->cluster->checker.outsiders >> machine & 1))
        types_broken(reading->cluster, reading->key, "item %u on node %u: %s", reading->item,
                     machine, reading->wrong);
    return reading->gained;
}

static void learn_version(struct reading *reading, struct dot dot, const struct types_counter *sets)
{
    const uint64_t name = name_part(reading, UINT64_MAX, dot.actor.run, dot.counter, 0);
    const struct types_version version = {.dot = dot, .added = sets->added};

    if (map_get(&reading->held->parts, name))
        return;
    (void)keep_part(reading, name, &(struct part){0});
    buffer_append(&reading->held->versions, &version, sizeof(version));
}

unsigned types_check_counters(struct sim_cluster *cluster, unsigned machine, unsigned key,
                              const struct object *object)
{
    CLEANUP(counter_fini) struct counter counter = {0};
    unsigned gained = 0;

    for (unsigned i = 0; i < object->version_count; i++) {
        struct reading reading = reading_of(cluster, key, &object->versions[i]);
        struct types_counter sets;

        if (!version_is_counter(&object->versions[i]))
            continue;
        if (!counter_decode(&counter, item_payload(&object->versions[i])))
            reading.wrong = "a counter cannot be decoded";
        sets = read_counter(&reading, &counter);
        learn_version(&reading, object->versions[i].dot, &sets);
        check_value(&reading, object, &counter, &sets);
        if (counter.added.base.through > 0 && !(cluster->checker.outsiders >> machine & 1))
            check_base(&reading, &counter.added.base);
        gained += report(&reading, machine);
    }
    for (unsigned i = 0; i < object->version_count; i++) {
        struct reading reading = reading_of(cluster, key, &object->versions[i]);
        struct types_counter sets;

        if (!join_versions(object, i, &counter))
            continue;
        sets = read_counter(&reading, &counter);
        check_value(&reading, object, &counter, &sets);
        buffer_append(&reading.held->tallies, &sets, sizeof(sets));
        (void)report(&reading, machine);
    }
    return gained;
}
