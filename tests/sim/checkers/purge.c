/* SPDX-License-Identifier: Apache-2.0
 *
 * Purges. The ledger keeps the clock entries that the nodes forget, and the other checks add them
 * to what they see. A dot that was dead when its key was purged must never be stored or shown
 * again. */
#include "tests/sim/checkers/parts.h"

static bool is_over(const struct version *version, uint64_t wall_ms)
{
    return version->stamp >> 16 < wall_ms &&
           ((version->flags & VERSION_DELETED) ||
            (version->expires_ms > 0 && version->expires_ms <= wall_ms));
}

bool checker_all_over(const struct object *object, uint64_t wall_ms)
{
    for (unsigned i = 0; i < object->version_count; i++)
        if (!is_over(&object->versions[i], wall_ms))
            return false;
    return true;
}

uint64_t checker_agreed_ms(const struct checker *checker)
{
    int64_t most_ms = 0, second_ms = 0;
    const uint64_t wall_ms = checker->epoch_ms + *checker->now_us / 1000;

    for (unsigned i = 0; i < LEDGER_NODES; i++) {
        second_ms = MAX(second_ms, MIN(most_ms, checker->ahead_ms[i]));
        most_ms = MAX(most_ms, checker->ahead_ms[i]);
    }
    return wall_ms + (uint64_t)(checker->sole_member ? most_ms : second_ms);
}

bool checker_expired(const struct checker *checker, unsigned value)
{
    const struct value *put = &checker->ledger.values[value];
    const uint64_t wall_ms = checker_agreed_ms(checker);

    /* The attempts of a put are one write, so it may end with any of them. */
    for (unsigned i = 0; i < put->mint_count; i++)
        if (put->mints[i].expires_ms > 0 && put->mints[i].expires_ms <= wall_ms)
            return true;
    return false;
}

/* Returns whether the actor has a live version. */
static bool bury_dots(struct ledger *ledger, unsigned key, const struct object *object,
                      struct dot dot)
{
    bool any = false;

    for (; dot.counter > 0; dot.counter--) {
        struct mint *mint = ledger_mint_find(ledger, key, dot);
        const bool lives = checker_dot_lives(object, dot);

        any |= lives;
        if (mint && !lives)
            mint->purged = true;
    }
    return any;
}

void checker_purged(struct checker *checker, unsigned key, const struct object *object, bool erased,
                    uint64_t wall_ms)
{
    checker->purges_checked++;
    checker->ledger.key[key].purged_us = *checker->now_us;
    if (erased && !checker_all_over(object, wall_ms))
        checker_broken(checker, 1, (int)key,
                       "a key is purged that has a value or a future timestamp");
    for (unsigned i = 0; i < object->clock.count; i++) {
        if (actor_is_mark(object->clock.at[i].actor))
            continue;
        if (!bury_dots(&checker->ledger, key, object, object->clock.at[i]) || erased)
            version_vector_add(&checker->ledger.key[key].purged, object->clock.at[i]);
    }
}

void checker_not_purged(struct checker *checker, unsigned key, unsigned number,
                        const struct dot *dot)
{
    const struct value *value = &checker->ledger.values[number];

    for (unsigned i = 0; i < value->mint_count; i++)
        if (!value->mints[i].purged && (!dot || dot_compare(value->mints[i].dot, *dot) == 0))
            return;
    if (value->mint_count > 0)
        checker_broken(checker, 2, (int)key, "value %u is %s after its purge", number,
                       dot ? "stored" : "shown");
}

void checker_on_disk(struct checker *checker, unsigned key, unsigned machine,
                     const struct object *object)
{
    for (unsigned i = 0; i < object->version_count; i++)
        version_vector_add(&checker->on_disk[key][machine], object->versions[i].dot);
}

void checker_on_disks(const struct checker *checker, unsigned key, struct version_vector *ret_clock)
{
    const unsigned owners =
        checker->owners[key] & ~(unsigned)(checker->outsiders | checker->doomed);

    for (unsigned i = 0; i < LEDGER_NODES; i++)
        if (owners >> i & 1)
            version_vector_join(ret_clock, &checker->on_disk[key][i]);
}

/* For a value that was put once, the ledger also knows the copies in hints. */
static bool has_copy(const struct checker *checker, unsigned key, struct dot dot)
{
    const struct ledger *ledger = &checker->ledger;
    const unsigned number = ledger_dot_find(ledger, key, dot);
    const struct value *value = &ledger->values[number];
    const unsigned owners =
        checker->owners[key] & ~(unsigned)(checker->outsiders | checker->doomed);

    for (unsigned i = 0; i < LEDGER_NODES; i++)
        if (owners >> i & 1 && version_vector_covers(&checker->on_disk[key][i], dot))
            return true;
    return number != 0 && value->mint_count == 1 &&
           (value->written & ~(value->lost | ledger->ops[value->op].lost));
}

static bool is_before_a_horizon(const struct checker *checker, const struct op *read)
{
    const unsigned owners = checker_ever_owners(checker, read->key);

    for (unsigned i = 0; i < LEDGER_NODES; i++)
        if (read->context.epoch < checker->horizons[i] && owners >> i & 1)
            return true;
    return false;
}

/* The answer counts only one region, so the disks must show what the owners elsewhere said. */
static bool all_owners_lack(const struct checker *checker, const struct op *read, struct dot dot)
{
    if (checker->sites.count == 0)
        return read->owners >= (int)(checker->n_max - checker->copies_lacking);
    return read->owners >= read->reach.at[read->reach.site].fewest &&
           !(version_vector_covers(&read->on_disks, dot) && has_copy(checker, read->key, dot));
}

/* A read may lack a destroyed write. All owners together can tell that, or one by its horizon. */
bool checker_context_met(const struct checker *checker, const struct op *read)
{
    const struct ledger *ledger = &checker->ledger;

    for (unsigned i = 0; i < read->context.clock.count; i++) {
        const struct dot dot = read->context.clock.at[i];
        const unsigned value = ledger_dot_find(ledger, read->key, dot);
        const bool destroyed =
            value ? ledger->values[value].lost || ledger->ops[ledger->values[value].op].lost
                  : checker->any_lost;
        const bool known =
            all_owners_lack(checker, read, dot) ||
            (is_before_a_horizon(checker, read) && !has_copy(checker, read->key, dot));

        if (!version_vector_covers(&read->covers.clock, dot) &&
            !excused(EXCUSE_COPIES_LOST, destroyed && known))
            return false;
    }
    return true;
}
