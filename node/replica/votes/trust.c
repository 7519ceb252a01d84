/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/private.h"
#include "node/store/state_file.h"

static enum distrust distrust_at_start(const struct node_config *config,
                                       const struct state_file *file)
{
    if (!file->trusted)
        return DISTRUST_EARLIER;
    if (config->state_copied || (!file->clean && config->log_copied))
        return DISTRUST_COPIED;
    /* A snapshot of a running node's disk looks like a power loss. */
    if (!file->clean && !config->assume_no_rollback &&
        (!config->boot_id[0] || strcmp(file->boot_id, config->boot_id) != 0))
        return DISTRUST_CRASHED;
    return DISTRUST_NONE;
}

void trust_load(struct replica *replica, const struct state_file *file)
{
    assert(!replica->votes.repair);
    replica->trust.starts = file->starts;
    if (!replica->env->config.trust_store)
        replica->trust.distrust = distrust_at_start(&replica->env->config, file);
    peers_load_starts(replica->peers, file->peer_starts);
}

/* Sets env->start from the count of starts. Its low bits tell apart processes with the same count.
 * A read-only node cannot save a count, so it leaves env->start at 0, and does not vote on
 * registers. */
void trust_begin(struct replica *replica)
{
    struct env *env = replica->env;

    assert(env->incarnation != 0);
    if (env->config.read_only)
        return;
    env->start =
        (replica->trust.starts + 1) * INCARNATION_STEP + env->incarnation % INCARNATION_STEP;
    if (env->config.trust_store && env->config.loop == 0) {
        effects_log(env->effects, LOG_WARNING,
                    "store-trusted hint=\"if this store is a restored copy, registers can lose "
                    "writes; leave --trust-store out at the next start\"");
    }
}

/* Distrusts the store, because what looks like a torn write may be damage to a synced and
 * acknowledged one. With assume_no_rollback, a torn write after a machine crash is accepted,
 * because it is normal then. */
void trust_revoke_after_log_cut(struct replica *replica)
{
    assert(!replica->votes.repair);
    if (replica->trust.distrust != DISTRUST_NONE || replica->env->config.trust_store)
        return;
    if (replica->env->config.assume_no_rollback && replica->files.machine_crashed)
        return;
    replica->trust.distrust = DISTRUST_CUT;
    replica_save_state(replica, false);
}

static void distrust_all(struct replica *replica)
{
    replica->trust.distrust = DISTRUST_OLDER;
    replica->votes.losses++;
    votes_note(replica, (struct repair_event){.kind = REPAIR_DISTRUST});
}

/* Distrusts the store if a member's hello names a later start of this node, which reveals a
 * restore. The count of starts grows only after such a check. Otherwise a restored store could
 * overtake the members' count just by restarting. */
void trust_greeted(struct replica *replica, const struct message *hello)
{
    const struct env *env = replica->env;
    const uint64_t own = env->start / INCARNATION_STEP;
    const uint64_t known = hello->known_start / INCARNATION_STEP;
    const bool objects = known >= own && hello->known_start != env->start &&
                         !replica->trust.objected && !env->config.trust_store;

    if (env->phase == NODE_STOPPED || env->config.read_only ||
        cluster_is_stray(replica->cluster, hello->node_id) ||
        (!objects && replica->trust.starts >= MAX(own, known)))
        return;
    replica->trust.starts = MAX(replica->trust.starts, MAX(own, known));
    replica->trust.objected |= objects;
    if (objects && replica->trust.distrust == DISTRUST_NONE)
        distrust_all(replica);
    replica_save_state(replica, false);
}

/* Ends the distrust once the loop has partitions, and has compared or copied them all. A new epoch
 * is not enough, because a restored node may enter one before it has compared anything. */
void trust_tick(struct replica *replica)
{
    if (replica->trust.distrust == DISTRUST_NONE ||
        !repair_trusts_all(replica->votes.repair, replica->synced))
        return;
    replica->trust.distrust = DISTRUST_NONE;
    replica_save_state(replica, false);
}

unsigned trust_waiting(const struct replica *replica, enum distrust *ret_why)
{
    const struct cluster *cluster = replica->cluster;
    const bool is_asked =
        replica->votes.repair && cluster->layout->members[cluster->self_member].weight;
    unsigned count = 0;

    assert(replica->trust.distrust != DISTRUST_LOST);
    /* This includes partitions that were compared, but whose fetched records are not synced yet. */
    for (unsigned p = 0; is_asked && p < cluster->layout->parameters.partitions; p++)
        count += !repair_trusts(replica->votes.repair, p, replica->synced);
    *ret_why = count == 0                   ? DISTRUST_NONE
               : replica->votes.catching_up ? DISTRUST_LOST
                                            : replica->trust.distrust;
    return count;
}

#define COMPARE "; a partition votes when it was compared with all its other owners, so start those"
#define OR_TRUST                                                                                   \
    "; `shoald --trust-store` skips that, but loses writes unless this is the node's latest store"

const char *trust_explain(enum distrust distrust)
{
    static const char *const texts[] = {
        [DISTRUST_NONE] = "",
        [DISTRUST_EARLIER] = "the store was not compared since an upgrade, a change of loops or of "
                             "owners, or a doubtful start" COMPARE OR_TRUST,
        [DISTRUST_CUT] = "the last write in the log is unfinished or damaged" COMPARE OR_TRUST,
        [DISTRUST_CRASHED] =
            "the machine went down without a clean stop, or its disk is a "
            "snapshot" COMPARE OR_TRUST "; see also the setting assume_no_rollback",
        [DISTRUST_COPIED] = "the store's files are copies" COMPARE OR_TRUST,
        [DISTRUST_OLDER] = "a member knew a later start of this node" COMPARE OR_TRUST,
        [DISTRUST_LOST] = ("the store is new or has lost data" COMPARE),
    };

    assert(distrust < ARRAY_SIZE(texts));
    return texts[distrust];
}
