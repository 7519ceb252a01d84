/* SPDX-License-Identifier: Apache-2.0 */
#include "node/control/machine.h"
#include "node/machine.h"
#include "node/store/private.h"
#include "proto/base/bits.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

static unsigned machine_of(const struct sim_cluster *cluster, uint64_t id)
{
    unsigned index = 0;

    while (cluster->driver.machines[index].id != id)
        index++;
    assert(index < cluster->driver.nodes);
    return index;
}

static uint64_t position_of(const struct sim_cluster *cluster, unsigned key)
{
    return sim_position(cluster, ledger_bucket(key), ledger_key_bytes(key));
}

unsigned membership_owner(const struct sim_cluster *cluster, const struct layout *layout,
                          uint64_t position, unsigned nth)
{
    struct preflist list;
    unsigned region = 0;

    while (nth >= layout->regions[region].owner_count)
        nth -= layout->regions[region++].owner_count;
    layout_preflist(layout, region, layout_partition(layout, position), &list);
    return machine_of(cluster, layout->members[list.member[nth]].id);
}

unsigned membership_owners(const struct sim_cluster *cluster, const struct layout *layout,
                           uint64_t position)
{
    unsigned owners = 0;

    for (unsigned i = 0; i < layout->owner_count; i++)
        owners |= 1U << membership_owner(cluster, layout, position, i);
    return owners;
}

static unsigned owners_of(const struct sim_cluster *cluster, const struct layout *layout,
                          unsigned key)
{
    return membership_owners(cluster, layout, position_of(cluster, key));
}

static bool is_new_in(const struct epoch *epoch, uint64_t id)
{
    return epoch->number > 1 &&
           epoch->from->members[layout_find(epoch->from, id)].rev == epoch->number;
}

/* A new member that began in the epoch of members that were then given up. It must change over. */
static bool is_misled(const struct membership *membership, unsigned node)
{
    return membership->seen[node].is_new &&
           membership->seen[node].number == membership->epoch->number &&
           membership->seen[node].digest != membership->epoch->digest;
}

static void publish_informed(struct sim_cluster *cluster)
{
    const struct membership *membership = &cluster->membership;

    cluster->faults.informed = cluster->driver.members;
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        if (cluster->driver.machines[i].store_harmed &&
            membership->seen[i].number < membership->epoch->changed)
            cluster->faults.informed &= ~(1U << i);
    }
}

/* Clients go on asking a machine that was given up. They leave a drained one in time. */
void membership_publish(struct sim_cluster *cluster)
{
    const struct membership *membership = &cluster->membership;
    const struct epoch *epoch = membership->epoch;
    unsigned present = 0, outdated = 0, owning = 0, staying = 0;

    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const struct machine *machine = &cluster->driver.machines[i];
        const int index = layout_find(epoch->from, machine->id);
        const uint64_t number = membership->seen[i].number;

        present |= (unsigned)!machine->retired << i;
        outdated |= (unsigned)(machine->store_harmed && number > 0 && number + 1 < epoch->number)
                    << i;
        outdated |= (unsigned)is_misled(membership, i) << i;
        if (index < 0 || epoch->from->members[index].weight == 0)
            continue;
        if (cluster->regions.closed >> i & 1 || cluster->regions.leaving >> machine->site & 1)
            continue;
        owning |= 1U << i;
        staying |= (unsigned)!epoch->goals[index].leaving << i;
    }
    cluster->driver.members = membership->listed & ~membership->given_up;
    publish_informed(cluster);
    cluster->workload.targets = present & membership->ever_listed;
    if (cluster->workload.faultless)
        cluster->workload.targets = staying ? staying : owning;
    checker_set_outsiders(&cluster->checker, (membership->given_up | outdated) & present,
                          membership->given_up & membership->listed & present);
}

static void learn_owners(struct sim_cluster *cluster, const struct epoch *epoch)
{
    regions_note_epoch(cluster, epoch);
    if (cluster->regions.founded == 0)
        checker_layout_has(&cluster->checker,
                           MIN(epoch->from->owner_count, epoch->to->owner_count));
    for (unsigned key = 0; key < LEDGER_KEYS; key++)
        cluster->checker.other_owners[key] |=
            (uint16_t)(owners_of(cluster, epoch->from, key) | owners_of(cluster, epoch->to, key));
}

/* A new owner that tombstones have filled may finish its copy later, provided that it has no vote,
 * and that no member stops being an owner of the key. */
static bool copies_later(struct sim_cluster *cluster, const struct epoch *epoch, unsigned key,
                         unsigned index)
{
    const struct machine *machine = &cluster->driver.machines[index];
    const unsigned partition = layout_partition(
        epoch->to, sim_position(cluster, ledger_bucket(key), ledger_key_bytes(key)));
    const struct node *node = machine->parts[MACHINE_LOOP + partition % machine->loops].node;

    if (owners_of(cluster, epoch->from, key) & cluster->membership.listed &
        ~owners_of(cluster, epoch->to, key))
        return false;
    return excused(
        EXCUSE_COPY_DEFERRED,
        machine->has_deferred &&
            (!driver_serving(machine) ||
             !replica_votes(&node->replica, &(struct store_key){.partition = partition})));
}

/* When a single region loses one of three owners for good, a majority is both of the others. So one
 * that tombstones have filled during this move need not fetch the other's writes first. */
static bool is_clogged_one_of_two(const struct sim_cluster *cluster, const struct epoch *epoch,
                                  unsigned key, unsigned index)
{
    const unsigned owners = owners_of(cluster, epoch->to, key);
    const unsigned survivors = owners_of(cluster, epoch->from, key) & cluster->membership.listed;
    const bool was_clogged =
        cluster->driver.machines[index].clogged_in == cluster->membership.epoch->changed;

    return excused(EXCUSE_COPY_DEFERRED, was_clogged && epoch->to->region_count == 1 &&
                                             BITS_COUNT(owners) == 2 && owners == survivors);
}

/* When regions are added or removed, the owners that copy need the writes of all regions. */
static void check_copied(struct sim_cluster *cluster, const struct epoch *epoch)
{
    const bool from_all = epoch_changes_regions(epoch);
    const unsigned heirs = regions_heirs(cluster, epoch);

    cluster->regions.changes += from_all;
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        const unsigned added =
            owners_of(cluster, epoch->to, key) & (heirs | ~owners_of(cluster, epoch->from, key));

        for (unsigned i = 0; i < cluster->driver.nodes; i++) {
            if (added >> i & 1 && !copies_later(cluster, epoch, key, i) &&
                !is_clogged_one_of_two(cluster, epoch, key, i))
                checker_copied(&cluster->checker, key, i, cluster->membership.entered_us, from_all);
        }
    }
}

static void check_left_empty(struct sim_cluster *cluster, const struct machine *machine)
{
    if (!driver_serving(machine) || machine->started_us >= cluster->membership.entered_us)
        return; /* a power loss may bring back records that it has handed over */
    for (unsigned loop = 0; loop < machine->loops; loop++) {
        const struct node *node = machine->parts[MACHINE_LOOP + loop].node;

        if (handover_keys(&node->background) + node_hint_count(node) > 0)
            checker_broken(&cluster->checker, 1, -1, "node %u leaves with records", machine->index);
    }
}

static void print_owners(const struct sim_cluster *cluster, const struct epoch *epoch)
{
    printf("%11.6f epoch %llu, %s, members %02x, owners", (double)cluster->heap.now_us / 1e6,
           (unsigned long long)epoch->number, epoch_stage_names[epoch->stage],
           cluster->membership.listed);
    for (unsigned key = 0; key < LEDGER_KEYS; key++)
        printf(" %s %02x>%02x", ledger_key_name(key), owners_of(cluster, epoch->from, key),
               owners_of(cluster, epoch->to, key));
    printf("\n");
}

/* A machine is awaited from the members' first wish to remove it, until it is taken back or an
 * operator has removed it. After a cancel, it is awaited again if the members remove it after all.
 */
static void follow_returns(struct sim_cluster *cluster, const struct epoch *epoch)
{
    struct membership *membership = &cluster->membership;

    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const uint64_t id = cluster->driver.machines[i].id;
        const unsigned bit = 1U << i;

        if (epoch_awaits_return(epoch, id))
            membership->awaited |= membership->cancelled & bit;
        if (!(membership->awaited & bit))
            continue;
        cluster->absences.removals += epoch_awaits_return(epoch, id) && membership->listed & bit;
        if (epoch_has_member(epoch, id) && !(membership->listed & bit)) {
            cluster->absences.returns++;
            membership->given_up &= ~bit;
            membership->awaited &= ~bit;
            membership->cancelled &= ~bit;
            memset(&membership->seen[i], 0, sizeof(membership->seen[i]));
        } else if (!epoch_has_member(epoch, id) && !epoch_awaits_return(epoch, id)) {
            membership->awaited &= ~bit;
        }
    }
}

static void adopt(struct sim_cluster *cluster, struct epoch *epoch)
{
    struct membership *membership = &cluster->membership;

    if (epoch->stage == EPOCH_SWITCHING)
        check_copied(cluster, epoch);
    membership->changes += membership->epoch && membership->epoch->stage == EPOCH_SWITCHING;
    for (unsigned i = 0; i < epoch->changes.count; i++)
        membership->changes += epoch->changes.at[i].kind == CHANGE_REPLACE;
    follow_returns(cluster, epoch);
    epoch_free(membership->epoch);
    membership->epoch = epoch_ref(epoch);
    regions_note_epoch(cluster, epoch);
    sites_note_epoch(&cluster->checker.sites, epoch->number, cluster->heap.now_us);

    membership->listed = 0;
    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        membership->listed |= (unsigned)epoch_has_member(epoch, cluster->driver.machines[i].id)
                              << i;
    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        if ((cluster->driver.members & ~membership->listed) >> i & 1)
            check_left_empty(cluster, &cluster->driver.machines[i]);
    membership->entered_us = cluster->heap.now_us;
    membership->ever_listed |= membership->listed;
    regions_note_removal(cluster);
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        cluster->checker.owners[key] = (uint16_t)owners_of(cluster, epoch_read_layout(epoch), key);
        cluster->first_owner[key] =
            membership_owner(cluster, epoch_read_layout(epoch), position_of(cluster, key), 0);
    }
    if (epoch->changed != epoch->number)
        return;
    if (cluster->options.log)
        print_owners(cluster, epoch);
    operator_notice(cluster);
}

void membership_begin(struct sim_cluster *cluster)
{
    struct epoch *epoch = cluster->driver.machines[0].parts[MACHINE_CONTROL].control->epoch;

    memcpy(cluster->ring_seed, epoch->from->parameters.ring_seed, sizeof(cluster->ring_seed));
    learn_owners(cluster, epoch);
    adopt(cluster, epoch);
}

void membership_forget(struct sim_cluster *cluster, unsigned machine)
{
    memset(&cluster->membership.seen[machine], 0, sizeof(cluster->membership.seen[machine]));
    cluster->faults.informed &= ~(1U << machine);
}

void membership_give_up(struct sim_cluster *cluster, unsigned machine)
{
    if (cluster->membership.given_up >> machine & 1)
        return;
    cluster->membership.given_up |= 1U << machine;
    excuse_count(EXCUSE_GIVEN_UP);
    solo_puts_given_up(cluster, machine);
    checker_given_up(&cluster->checker, machine);
    register_checker_lost(cluster, machine, true);
    types_checker_lost(cluster, machine, true, 0);
    membership_publish(cluster);
}

/* Only neighbouring epochs are in use, and established members agree on what a number names. */
static void check_entry(struct sim_cluster *cluster, unsigned node, const struct epoch *epoch)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const uint64_t number = cluster->membership.seen[i].number;

        if (!driver_is_member(&cluster->driver, i) || number == 0)
            continue;
        if (number == epoch->number && cluster->membership.seen[i].digest != epoch->digest &&
            !cluster->membership.seen[i].is_new && !cluster->membership.seen[node].is_new)
            checker_broken(&cluster->checker, 16, -1, "nodes %u and %u have different epochs %llu",
                           node, i, (unsigned long long)number);
        if (number + 1 < epoch->number && !cluster->driver.machines[i].store_harmed)
            checker_broken(&cluster->checker, 16, -1, "node %u is two epochs ahead of node %u",
                           node, i);
    }
}

/* A restored node may still want the removal of a member that has returned since. */
static void note_removals(struct sim_cluster *cluster, const struct changes *changes,
                          uint64_t number)
{
    const struct epoch *latest = cluster->membership.epoch;

    for (unsigned i = 0; i < changes->count; i++) {
        const struct change *change = &changes->at[i];
        const int index = layout_find(latest->from, change->id);
        const bool is_automatic = change->kind == CHANGE_REMOVE && change->value != 0;
        unsigned machine;

        /* An operator has cancelled the removal. The checkers have written the member off already,
         * so the operator must now remove it, like any lost member. */
        if (change->kind == CHANGE_KEEP && epoch_has_member(latest, change->id)) {
            const unsigned bit = 1U << machine_of(cluster, change->id);

            cluster->membership.cancelled |= cluster->membership.awaited & bit;
            cluster->membership.awaited &= ~bit;
        }
        if (!changes_remove_at(changes, i) ||
            (is_automatic && index >= 0 && latest->from->members[index].rev > number))
            continue;
        machine = machine_of(cluster, change->id);
        if (is_automatic && !(cluster->membership.given_up >> machine & 1))
            cluster->membership.awaited |= 1U << machine;
        membership_give_up(cluster, machine);
    }
}

void membership_on_step(void *context, const struct machine *machine)
{
    struct sim_cluster *cluster = context;
    struct membership *membership = &cluster->membership;
    const struct control *control = machine->parts[MACHINE_CONTROL].control;
    const unsigned node = machine->index;
    struct epoch *epoch = control->epoch;

    if (node >= DRIVER_NODES || !membership->epoch || !epoch ||
        (membership->seen[node].digest == epoch->digest &&
         membership->seen[node].wanted == control->wanted.digest))
        return;
    membership->seen[node].number = epoch->number;
    membership->seen[node].digest = epoch->digest;
    membership->seen[node].is_new = is_new_in(epoch, machine->id);
    membership->seen[node].wanted = control->wanted.digest;
    /* What a given-up node wants counts only once a member has adopted it. */
    if (!(membership->given_up >> node & 1))
        note_removals(cluster, &control->wanted, epoch->number);
    note_removals(cluster, &epoch->changes, epoch->number);
    if (epoch->changed == epoch->number)
        learn_owners(cluster, epoch);
    if (!(membership->given_up >> node & 1)) { /* such a node may be alone in its epoch */
        check_entry(cluster, node, epoch);
        if (epoch->number >= membership->epoch->number &&
            epoch->digest != membership->epoch->digest && !is_misled(membership, node))
            adopt(cluster, epoch);
    }
    membership_publish(cluster);
}

/* Such a record is not handed over. The owners confirm or reject it
 * (deploy/manual/operate/recovery.md). */
static bool is_unconfirmed(const struct driver_part *part, const struct merkle_item *item)
{
    const struct entry *entry = store_index_find(&part->node->replica.store->index, item->position,
                                                 false, item->fingerprint);

    return entry && entry->flags & ENTRY_UNCONFIRMED;
}

/* A former owner hands over within its region, or else to the first region that stays. */
static unsigned recipients_of(const struct sim_cluster *cluster, const struct driver_part *part)
{
    const struct epoch *epoch = part->node->cluster.epoch;
    const struct sites *sites = &cluster->checker.sites;
    unsigned site = part->machine->site;

    if (sites->count == 0)
        return ~0U;
    if (regions_copies(cluster, epoch->from, site) + regions_copies(cluster, epoch->to, site) ==
        0) {
        const char *name =
            epoch->to->regions[cluster_home_region(&part->node->cluster, epoch)].name;

        for (site = 0; strcmp(sites->names[site], name) != 0;)
            site++;
    }
    return sites->machines[site];
}

void membership_on_erasing(void *context, const struct driver_part *part,
                           const struct merkle_item *items, unsigned count)
{
    struct sim_cluster *cluster = context;
    const struct epoch *epoch = part->node->cluster.epoch;
    const unsigned node = part->machine->index;

    for (unsigned i = 0; i < count && epoch && node < DRIVER_NODES; i++) {
        struct log_record record;
        unsigned key, owners;

        if (is_unconfirmed(part, &items[i]) || !cluster_peek(part, &items[i], &record) ||
            record.record.key.bucket.size == 0 || types_key_find(&record.record.key) >= 0 ||
            cluster_ignores_key(&record.record.key) ||
            !object_decode(&cluster->checker.decoded, record.record.object))
            continue;
        key = (unsigned)ledger_key_find(record.record.key.bucket, record.record.key.key);
        owners =
            (uint16_t)(owners_of(cluster, epoch->from, key) | owners_of(cluster, epoch->to, key));
        if (owners >> node & 1)
            continue; /* a purge */
        if (cluster->options.log)
            printf("%11.6f node %u drops %s\n", (double)cluster->heap.now_us / 1e6, node,
                   ledger_key_name(key));
        cluster->stored_us = cluster->heap.now_us;
        checker_dropped(&cluster->checker, key, &cluster->checker.decoded,
                        owners & recipients_of(cluster, part) & ~cluster->membership.given_up);
    }
}

static const char *unfinished_on(const struct machine *machine, const struct epoch *epoch)
{
    if (machine->parts[MACHINE_CONTROL].control->wanted.count > 0)
        return "a change is still wanted";
    if (epoch->goals[layout_find(epoch->from, machine->id)].leaving)
        return "a drained member has not left";
    if (machine->parts[MACHINE_CONTROL].control->give_up.outlook.state != GIVE_UP_NOBODY)
        return "a member still counts as away";
    for (unsigned loop = 0; loop < machine->loops; loop++) {
        const struct node *node = machine->parts[MACHINE_LOOP + loop].node;

        if (node->cluster.layout->digest != epoch->from->digest || !cluster_settled(&node->cluster))
            return "the members do not agree on the layout";
        if (handover_keys(&node->background) > 0)
            return "a former owner still has keys";
    }
    return NULL;
}

const char *membership_unfinished(const struct sim_cluster *cluster)
{
    const struct epoch *epoch = cluster->membership.epoch;
    const char *left = NULL;

    if (cluster->membership.listed != cluster->driver.members)
        return "a member that was given up is not removed";
    if (epoch->stage != EPOCH_STABLE || epoch_has_queued_changes(epoch))
        return "data still moves";
    if (regions_idle_members(cluster))
        return "a region has members and no owners";
    for (unsigned i = 0; i < cluster->driver.nodes && !left; i++) {
        if (driver_is_member(&cluster->driver, i))
            left = unfinished_on(&cluster->driver.machines[i], epoch);
        else if (!cluster->driver.machines[i].retired)
            left = "a node has not joined, or does not know that it was removed";
    }
    return left;
}
