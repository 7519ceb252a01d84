/* SPDX-License-Identifier: Apache-2.0 */
#include "node/machine.h"
#include "proto/model/solo.h"
#include "tests/sim/world/cluster.h"

enum solo_stage {
    SOLO_STORED,    /* it is in the store that its node serves */
    SOLO_REPLACED,  /* that store was set aside or wiped; the next start shows which */
    SOLO_RETURNING, /* its node has started with an old store */
};

struct solo_put { /* one that has not arrived yet */
    unsigned machine, key, partition, value;
    struct dot dot;
    enum solo_stage stage;
    enum excuse excuse; /* the first reason for which it need not arrive */
};

static struct solo_put *put_at(const struct sim_cluster *cluster, size_t index)
{
    const struct buffer *puts = &cluster->solo_puts;

    return index < puts->size / sizeof(struct solo_put) ? (struct solo_put *)puts->data + index
                                                        : NULL;
}

/* The next put from `*index` on that the machine must still deliver. NULL: there is none. */
static struct solo_put *next_owed(const struct sim_cluster *cluster, unsigned machine,
                                  size_t *index)
{
    for (struct solo_put *put; (put = put_at(cluster, (*index)++));)
        if (put->machine == machine && put->excuse == EXCUSE_NONE)
            return put;
    return NULL;
}

static bool is_marked(const struct node *node, struct dot dot)
{
    return solo_runs_have(buffer_bytes(&node->replica.solo_runs), dot.actor.run);
}

/* The node's own new store counts, too, because the node may be the key's only owner. */
static void forget_arrived(struct sim_cluster *cluster, unsigned machine, unsigned key, bool owns,
                           const struct object *object)
{
    size_t index = 0, kept = 0;

    for (const struct solo_put *put; (put = put_at(cluster, index++));) {
        if (put->key != key || !version_vector_covers(&object->clock, put->dot) ||
            (put->machine == machine && !(owns && put->stage == SOLO_RETURNING)))
            *put_at(cluster, kept++) = *put;
    }
    cluster->solo_puts.size = kept * sizeof(struct solo_put);
}

void solo_puts_stored(struct sim_cluster *cluster, unsigned machine, const struct store_key *at,
                      const struct object *object)
{
    const struct node *node =
        driver_part_of(&cluster->driver.machines[machine], at->partition)->node;
    const struct ledger *ledger = &cluster->checker.ledger;
    const unsigned key = (unsigned)ledger_key_find(at->bucket, at->key);

    forget_arrived(cluster, machine, key, at->space == STORE_OWN, object);
    for (unsigned i = 0; node && i < object->version_count; i++) {
        struct solo_put put = {.machine = machine,
                               .key = key,
                               .partition = at->partition,
                               .dot = object->versions[i].dot};
        const struct mint *mint =
            is_marked(node, put.dot) ? ledger_mint_find(ledger, key, put.dot) : NULL;

        if (!mint || mint->at_us != cluster->heap.now_us)
            continue;
        put.value = ledger_dot_find(ledger, key, put.dot);
        buffer_append(&cluster->solo_puts, &put, sizeof(put));
    }
}

static bool is_member_without_weight(const struct cluster *view)
{
    return view->epoch && view->self_member >= 0 &&
           view->epoch->goals[view->self_member].weight == 0;
}

void solo_puts_stepped(struct sim_cluster *cluster, const struct driver_part *part)
{
    const struct node *node = part->node;
    size_t index = 0;

    for (struct solo_put *put; (put = next_owed(cluster, part->machine->index, &index));) {
        if (!node->replica.open || driver_part_of(part->machine, put->partition) != part)
            continue;
        if (put->stage == SOLO_STORED && !is_marked(node, put->dot))
            put->excuse = EXCUSE_SOLO_CONTACT;
        else if (put->stage == SOLO_REPLACED && node->env.config.old_store_bytes == 0)
            put->excuse = EXCUSE_SOLO_STORE_LOST;
        else if (put->stage == SOLO_REPLACED)
            put->stage = SOLO_RETURNING;
        else if (put->stage == SOLO_RETURNING && is_member_without_weight(&node->cluster))
            put->excuse = EXCUSE_SOLO_WEIGHT_0;
    }
}

void solo_puts_lost(struct sim_cluster *cluster, unsigned machine, bool wiped, bool silent)
{
    size_t index = 0;

    for (struct solo_put *put; (put = next_owed(cluster, machine, &index));) {
        if (wiped && !silent && put->stage == SOLO_STORED)
            put->stage = SOLO_REPLACED;
        else if (wiped)
            put->excuse = EXCUSE_SOLO_STORE_LOST;
        else if (!(cluster->checker.ledger.values[put->value].synced >> machine & 1))
            put->excuse = EXCUSE_COPIES_LOST;
    }
}

void solo_puts_damaged(struct sim_cluster *cluster, unsigned machine, unsigned keys)
{
    size_t index = 0;

    for (struct solo_put *put; (put = next_owed(cluster, machine, &index));)
        if (keys >> put->key & 1)
            put->excuse = EXCUSE_COPIES_LOST;
}

void solo_puts_given_up(struct sim_cluster *cluster, unsigned machine)
{
    size_t index = 0;

    for (struct solo_put *put; (put = next_owed(cluster, machine, &index));)
        if (put->stage != SOLO_STORED)
            put->excuse = EXCUSE_SOLO_GIVEN_UP_TWICE;
}

/* The ledger judges a put whose node has kept its store, and one that another node has stored, too.
 */
void solo_puts_judge(struct sim_cluster *cluster)
{
    struct checker *checker = &cluster->checker;
    size_t index = 0;

    for (const struct solo_put *put; (put = put_at(cluster, index++));) {
        const struct value *value = &checker->ledger.values[put->value];
        const struct op *op = &checker->ledger.ops[value->op];

        if (op->state != OP_DONE || value->mint_count > 1 || (op->lww && op->attempts > 1) ||
            !(value->lost >> put->machine & 1) || checker_expired(checker, put->value) ||
            excused(put->excuse, put->excuse != EXCUSE_NONE) ||
            excused(EXCUSE_SOLO_REMOVED, !driver_is_member(&cluster->driver, put->machine)))
            continue;
        checker_broken(checker, 23, (int)put->key,
                       "value %u, which node %u acknowledged alone, has never arrived", put->value,
                       put->machine);
    }
}
