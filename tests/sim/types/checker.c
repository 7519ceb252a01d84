/* SPDX-License-Identifier: Apache-2.0
 *
 * The typed keys, what faults may have taken from them, and the report of a broken promise. */
#include "node/machine.h"
#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "tests/sim/world/cluster.h"

#include <stdarg.h>
#include <stdio.h>

enum { LINES_MAX = 300 };

const char types_bucket[] = "types";

struct bytes types_key_name(unsigned key)
{
    static const char *const names[TYPES_KEYS] = {"hits", "tags", "user"};

    return bytes_of_string(names[key]);
}

int types_key_find(const struct store_key *at)
{
    if (!bytes_equal(at->bucket, bytes_of_string(types_bucket)))
        return -1;
    for (unsigned key = 0; key < TYPES_KEYS; key++)
        if (bytes_equal(at->key, types_key_name(key)))
            return (int)key;
    return -1;
}

struct bytes types_item_name(unsigned item)
{
    static const char *const names[TYPES_NAMES] = {"", "a", "b", "a long name"};

    return bytes_of_string(names[item % TYPES_NAMES]);
}

int types_item_find(unsigned kind, struct bytes name)
{
    for (unsigned i = 0; i < TYPES_NAMES && kind <= ITEM_MAP_COUNTER; i++)
        if (bytes_equal(name, types_item_name(i)))
            return (int)types_item(kind, i);
    return -1;
}

unsigned types_owner(const struct sim_cluster *cluster, unsigned key, unsigned nth)
{
    return membership_owner(cluster, epoch_read_layout(cluster->membership.epoch),
                            cluster->types_checker.keys[key].at.position, nth);
}

unsigned types_owners(const struct sim_cluster *cluster, unsigned key)
{
    return membership_owners(cluster, epoch_read_layout(cluster->membership.epoch),
                             cluster->types_checker.keys[key].at.position);
}

void types_checker_start(struct sim_cluster *cluster)
{
    for (unsigned key = 0; key < TYPES_KEYS; key++) {
        struct store_key *at = &cluster->types_checker.keys[key].at;

        at->space = STORE_OWN;
        at->bucket = bytes_of_string(types_bucket);
        at->key = types_key_name(key);
        at->position = sim_position(cluster, at->bucket, at->key);
        at->partition = layout_partition(cluster->membership.epoch->from, at->position);
    }
}

void types_checker_fini(struct types_checker *checker)
{
    for (struct types_key *key = checker->keys; key < checker->keys + TYPES_KEYS; key++) {
        for (unsigned i = 0; i < key->op_count; i++)
            version_vector_fini(&key->ops[i].clock);
        mem_free(key->ops);
        mem_free(key->adds);
        mem_free(key->mints);
        map_free_values(&key->records);
        map_free_values(&key->parts);
        map_fini(&key->dots);
        buffer_fini(&key->tallies);
        buffer_fini(&key->versions);
        buffer_fini(&key->resets);
    }
}

/* --- faults --------------------------------------------------------------------------------- */

void types_checker_stepped(struct sim_cluster *cluster)
{
    struct types_checker *checker = &cluster->types_checker;

    checker->behind_ms = cluster->checker.time_behind_ms;
    checker->ahead_ms = cluster->checker.time_ahead_ms;
    BITS_FOR_EACH (machine, cluster->checker.outsiders)
        checker->wiped_us[machine] = cluster->heap.now_us;
}

void types_checker_note_owner(struct sim_cluster *cluster, const struct driver_part *loop)
{
    const struct machine *machine = loop->machine;
    const struct cluster *view = &loop->node->cluster;

    if (!cluster->types_checker.enabled || !cluster->membership.epoch ||
        machine->index >= DRIVER_NODES)
        return;
    for (unsigned key = 0; key < TYPES_KEYS; key++) {
        struct types_key *held = &cluster->types_checker.keys[key];
        uint64_t *since_ms = &held->owner_since_ms[machine->index];

        if (loop->number != MACHINE_LOOP + held->at.partition % machine->loops)
            continue;
        if (!view->epoch || view->self_member < 0 ||
            !layout_owns(view->epoch->from, held->at.partition, (unsigned)view->self_member))
            *since_ms = UINT64_MAX;
        else if (*since_ms == UINT64_MAX)
            *since_ms = driver_wall_ms(&cluster->driver);
    }
}

bool types_retry_met_move(const struct sim_cluster *cluster, unsigned key,
                          const struct types_op *op)
{
    const struct types_key *held = &cluster->types_checker.keys[key];
    const struct sites *sites = &cluster->checker.sites;
    const unsigned region = sites->count > 0 ? sites->machines[sites_find(sites, op->node)] : ~0U;
    const uint64_t sent_ms = request_id_unix_ms(&op->options.request_id);
    const int32_t w = op->options.w == RPC_QUORUM_ONE ? 1 : op->options.w;
    int32_t owners = 0, new_owners = 0;

    BITS_FOR_EACH (machine, types_owners(cluster, key) & region) {
        owners++;
        new_owners += held->owner_since_ms[machine] >= sent_ms;
    }
    if (op->attempts < 2 || op->add_count == 0 || !held->was_busy || new_owners == 0)
        return false;
    return new_owners >= (w > 0 ? MIN(w, owners) : w == RPC_QUORUM_ALL ? owners : owners / 2 + 1);
}

void types_checker_lost(struct sim_cluster *cluster, unsigned machine, bool wiped,
                        uint64_t since_us)
{
    struct types_checker *checker = &cluster->types_checker;

    if (wiped)
        checker->wiped_us[machine] = cluster->heap.now_us;
    if (checker->doubted >> machine & 1)
        since_us = 1; /* After a failed sync, older writes may be unsynced too. */
    for (unsigned key = 0; key < TYPES_KEYS && since_us > 0; key++) {
        for (unsigned i = 0; i < checker->keys[key].op_count; i++) {
            struct types_op *op = &checker->keys[key].ops[i];

            if ((wiped || op->options.dw == 0) && (op->state != OP_DONE || op->end_us >= since_us))
                op->unsynced |= 1U << machine;
        }
    }
}

unsigned types_losers(const struct sim_cluster *cluster, const struct types_op *op)
{
    unsigned losers = op->unsynced;

    for (unsigned i = 0; i < DRIVER_NODES; i++)
        losers |= (unsigned)(cluster->types_checker.wiped_us[i] >= op->begin_us) << i;
    return losers;
}

bool types_may_have_expired(const struct sim_cluster *cluster, uint64_t expires_ms)
{
    return expires_ms > 0 && expires_ms <= driver_wall_ms(&cluster->driver) +
                                               (uint64_t)cluster->types_checker.ahead_ms;
}

/* One wrong clock may hide an item, but must not destroy it. */
static bool may_be_dropped(const struct sim_cluster *cluster, uint64_t expires_ms)
{
    return expires_ms > 0 && expires_ms <= checker_agreed_ms(&cluster->checker);
}

/* An element or a value whose `expires_ms` has passed replaces others, and is never stored. */
static bool may_be_replaced_unseen(const struct sim_cluster *cluster, const struct types_key *key,
                                   const struct types_add *add)
{
    for (const struct types_add *other = key->adds; other < key->adds + key->add_count; other++) {
        const struct types_op *op = &key->ops[other->op];

        if (other->item == add->item && op->state != OP_REFUSED &&
            may_be_dropped(cluster, op->options.expires_ms) &&
            (op->state != OP_DONE || op->attempts > 1 || op->end_us >= key->ops[add->op].begin_us))
            return true;
    }
    return false;
}

bool types_may_be_gone(struct sim_cluster *cluster, unsigned key, unsigned add)
{
    struct types_key *held = &cluster->types_checker.keys[key];

    if (adds_have(&held->removable, add))
        return true;
    for (unsigned i = 0; i < held->mint_count && adds_have(&held->minted, add); i++) {
        if (!may_be_dropped(cluster, held->mints[i].expires_ms))
            continue;
        adds_put(&held->removable, held->mints[i].add);
        adds_join(&held->removable, &held->mints[i].replaces);
    }
    if (adds_have(&held->minted, add) && may_be_replaced_unseen(cluster, held, &held->adds[add]))
        adds_put(&held->removable, add);
    return adds_have(&held->removable, add) || may_be_dropped(cluster, held->adds[add].expires_ms);
}

/* --- the report ----------------------------------------------------------------------------- */

static void print_op(const struct sim_cluster *cluster, const struct types_key *key,
                     const struct types_op *op)
{
    static const char *const states[] = {"open", "done", "refused", "unknown"};
    static const char *const kinds[] = {"plain", "counter", "element", "value", "map counter"};

    printf("  %9.6f-%9.6f node %u %s", (double)op->begin_us / 1e6, (double)op->end_us / 1e6,
           op->node, op->method == RPC_GET ? "get" : "write");
    for (unsigned i = 0; i < op->add_count; i++)
        printf(" add %u (%s %u, epoch %llu)", op->first_add + i, kinds[op->items[i] / TYPES_NAMES],
               op->items[i] % TYPES_NAMES, (unsigned long long)key->adds[op->first_add + i].epoch);
    if (op->options.ttl_ms > 0 || op->options.expires_ms > 0)
        printf(" expires");
    if (op->removes)
        printf(" removes items %x, %s", op->removes, op->blind ? "blind" : "saw");
    ADDS_FOR_EACH(add, &op->seen)
    if (!adds_have(&op->seen, (add + 1) % TYPES_ADDS) || add == 0 || !adds_have(&op->seen, add - 1))
        printf("%c%u", add > 0 && adds_have(&op->seen, add - 1) ? '-' : ' ', add);
    printf(": %s %s, %u attempts, %u owners, %u fallbacks, losers %x\n", states[op->state],
           op->error ? rpc_error_text(op->error) : "", op->attempts, op->owners, op->fallbacks,
           types_losers(cluster, op));
}

void types_broken(struct sim_cluster *cluster, unsigned key, const char *format, ...)
{
    const struct types_key *held = &cluster->types_checker.keys[key];
    char text[512];
    va_list arguments;

    if (cluster->checker.failed || held->excused)
        return;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    checker_broken(&cluster->checker, 19, -1, "%s/%s: %s", types_bucket,
                   (const char *)types_key_name(key).data, text);
    for (unsigned i = MAX(held->op_count, LINES_MAX) - LINES_MAX; i < held->op_count; i++)
        print_op(cluster, held, &held->ops[i]);
    (void)fflush(stdout);
}
