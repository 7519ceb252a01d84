/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches the owners' records of each register. Whenever a record, a vote or an epoch changes, it
 * tries every quorum that a proposer could reach. Random gets would miss most of these. */
#include "node/machine.h"
#include "node/store/private.h"
#include "proto/base/bits.h"
#include "tests/sim/world/cluster.h"

#include <inttypes.h>
#include <stdio.h>

void register_checker_start(struct sim_cluster *cluster)
{
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        struct register_key *held = &cluster->register_checker.keys[key];
        struct store_key *at = &held->at;

        at->space = STORE_OWN;
        at->bucket = bytes_of_string("");
        at->key = register_name(ledger_bucket(register_names[key]),
                                ledger_key_bytes(register_names[key]), held->name);
        at->position = ring_position(cluster->ring_seed, at->bucket, at->key);
        at->partition = layout_partition(cluster->membership.epoch->from, at->position);
    }
}

void register_checker_fini(struct register_checker *checker)
{
    for (struct register_key *held = checker->keys; held < checker->keys + REGISTER_KEYS; held++) {
        history_fini(&held->history);
        map_fini(&held->writes);
        map_fini(&held->stamps);
        map_fini(&held->emptied);
        for (unsigned i = 0; i < DRIVER_NODES; i++) {
            buffer_fini(&held->copies[i].bytes);
            buffer_fini(&held->copies[i].unsynced);
        }
    }
}

static uint64_t position_of(const struct sim_cluster *cluster, unsigned key)
{
    return cluster->register_checker.keys[key].at.position;
}

unsigned register_owner(const struct sim_cluster *cluster, unsigned key, unsigned nth)
{
    return membership_owner(cluster, epoch_read_layout(cluster->membership.epoch),
                            position_of(cluster, key), nth);
}

unsigned register_owners(const struct sim_cluster *cluster, unsigned key)
{
    return membership_owners(cluster, epoch_read_layout(cluster->membership.epoch),
                             position_of(cluster, key));
}

/* Without a version, a state has begun again after a purge. */
static uint64_t rank_of(const struct register_key *held, const struct register_view *view)
{
    return 2 * (view->version ? view->version : held->purged_version) + !view->has_value;
}

static uint64_t stamp_of(const struct register_record *record)
{
    return merkle_hash(record->step, bytes_of(&record->ballot, sizeof(record->ballot))) | 1;
}

/* When the value expired that an owner has taken out of this record. 0: none has. */
static uint64_t emptied_ms(const struct register_key *held, const struct register_record *record)
{
    return (uintptr_t)map_get(&held->emptied, merkle_hash(stamp_of(record), record->state) | 1);
}

static bool is_running(const struct sim_cluster *cluster, const struct register_key *held,
                       unsigned index)
{
    const struct machine *machine = &cluster->driver.machines[index];

    return machine->running && held->copies[index].part &&
           held->copies[index].life == machine->life;
}

/* --- limits --------------------------------------------------------------------------------- */

static void excuse_one(struct sim_cluster *cluster, unsigned key, enum excuse why)
{
    struct register_key *held = &cluster->register_checker.keys[key];

    if (held->excused_us)
        return;
    excuse_count(why);
    held->excused_us = cluster->heap.now_us;
    if (cluster->options.log)
        printf("%11.6f register %s is excused: %s\n", (double)cluster->heap.now_us / 1e6,
               ledger_key_name(register_names[key]), excuse_name(why));
}

/* A register that loses an intent or a decision can leave the others with half a transaction. */
static void excuse(struct sim_cluster *cluster, unsigned key, enum excuse why)
{
    const unsigned shared = cluster->options.transactions ? cluster->registers.style.keys : 0;

    excuse_one(cluster, key, why);
    for (unsigned other = 0; key < shared && other < shared; other++)
        excuse_one(cluster, other, EXCUSE_TRANSACTION_TORN);
}

/* Every quorum then has a majority of the owners in another region. */
static bool are_one_of_several_sites(const struct sim_cluster *cluster, unsigned losers,
                                     unsigned owners)
{
    const struct sites *sites = &cluster->checker.sites;
    const unsigned site = sites->machines[sites_find(sites, BITS_FIRST(losers))];

    return sites->count > 0 && !(losers & ~site) && owners & ~site;
}

void register_checker_lost(struct sim_cluster *cluster, unsigned machine, bool wiped)
{
    const struct epoch *epoch = cluster->membership.epoch;

    for (unsigned key = 0; key < REGISTER_KEYS && epoch; key++) {
        struct register_key *held = &cluster->register_checker.keys[key];
        const unsigned from = membership_owners(cluster, epoch->from, held->at.position);
        const unsigned to = membership_owners(cluster, epoch->to, held->at.position);

        if (!((from | to) >> machine & 1) ||
            !(wiped || driver_lost_sync(&cluster->driver, machine)))
            continue;
        held->losers |= 1U << machine;
        if (BITS_COUNT(held->losers) > 1 &&
            !are_one_of_several_sites(cluster, held->losers, from & to))
            excuse(cluster, key, EXCUSE_REGISTER_SECOND_LOSS);
        if (BITS_COUNT(from) == 1 || BITS_COUNT(to) == 1)
            excuse(cluster, key, EXCUSE_REGISTER_ONLY_COPY);
    }
}

/* A loss is repaired when no data moves, and all owners vote for good. */
static void forgive_losses(struct sim_cluster *cluster, unsigned key)
{
    struct register_key *held = &cluster->register_checker.keys[key];
    const unsigned owners = register_owners(cluster, key);

    if (cluster->membership.epoch->stage != EPOCH_STABLE || owners & ~cluster->driver.members)
        return;
    for (unsigned i = 0; i < DRIVER_NODES; i++) {
        const struct register_copy *copy = &held->copies[i];

        if (owners >> i & 1 &&
            !(is_running(cluster, held, i) && copy->votes && copy->asked == owners &&
              !copy->part->node->replica.votes.catching_up))
            return;
    }
    held->losers = 0;
}

/* After a kill, damage that leaves no trace of the last synced write goes unnoticed. */
static void check_unnoticed_damage(struct sim_cluster *cluster, struct register_key *held,
                                   const struct register_copy *copy)
{
    struct store_status status;

    store_status(copy->part->node->replica.store, &status);
    if (status.corrupt_bytes == 0 && status.torn_bytes == 0 && copy->readable &&
        rank_of(held, &copy->view) < copy->synced_rank)
        excuse(cluster, (unsigned)(held - cluster->register_checker.keys), EXCUSE_REGISTER_LOG_END);
}

/* A time that is far behind is no excuse by itself. A write from before the purge must have been
 * tried since, or the owner must take a purged value for one that has not expired. */
static void watch_clock(struct sim_cluster *cluster, const struct driver_part *part)
{
    struct register_checker *checker = &cluster->register_checker;
    const struct machine *machine = part->machine;
    const uint64_t wall_ms = part->node->env.wall_ms;

    checker->behind_ms = cluster->checker.time_behind_ms;
    checker->ahead_ms = cluster->checker.time_ahead_ms;
    if (checker->ahead_ms - checker->behind_ms < cluster->driver.config.purge_delay_ms)
        return;
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        struct register_key *held = &checker->keys[key];

        if (!(held->copies[machine->index].asked >> machine->index & 1))
            continue;
        held->was_set_back |= wall_ms <= held->purged_ms + cluster->driver.config.purge_delay_ms;
        if ((held->was_set_back && held->tried_old_id) || wall_ms <= held->purged_expiry_ms)
            excuse(cluster, key, EXCUSE_REGISTER_TIME_SET_BACK);
    }
}

/* --- quorums -------------------------------------------------------------------------------- */

/* The owners that would reply to this proposer, by bit. */
static unsigned repliers(const struct sim_cluster *cluster, const struct register_key *held,
                         const struct register_copy *proposer)
{
    const struct node *from = proposer->part->node;
    struct message request = {0};
    unsigned machines = 0;

    cluster_stamp(from->cluster.epoch, &request);
    for (unsigned i = 0; i < DRIVER_NODES; i++) {
        const struct node *to;

        if (!((proposer->asked | proposer->other) >> i & 1) || !is_running(cluster, held, i) ||
            !held->copies[i].readable)
            continue;
        to = held->copies[i].part->node;
        if (!to->cluster.is_out && cluster_epoch_for(&to->cluster, &request) &&
            cluster_listens_to(&to->cluster, from->env.config.node_id) &&
            cluster_listens_to(&from->cluster, to->env.config.node_id))
            machines |= 1U << i;
    }
    return machines;
}

static bool is_quorum(const struct sim_cluster *cluster, const struct register_key *held,
                      unsigned proposer, unsigned machines)
{
    const struct sites *sites = &cluster->checker.sites;
    const struct register_copy *own = &held->copies[proposer];
    unsigned voters = 0;

    for (unsigned i = 0; i < DRIVER_NODES; i++)
        voters |= (unsigned)(machines >> i & 1 && held->copies[i].votes) << i;
    return machines >> proposer & 1 && sites_have_majority(sites, own->asked, voters) &&
           sites_have_majority(sites, own->other, machines);
}

/* Tries the quorums in which this owner has the highest stamp. */
static void try_quorums(struct sim_cluster *cluster, unsigned key, unsigned proposer,
                        unsigned machines, unsigned highest)
{
    struct register_key *held = &cluster->register_checker.keys[key];
    const struct register_copy *top = &held->copies[highest];
    const uint64_t rank = rank_of(held, &top->view);
    unsigned not_newer = 0, agreeing = 0;

    for (unsigned i = 0; i < DRIVER_NODES; i++) {
        const struct register_copy *copy = &held->copies[i];
        const int order = register_compare_stamps(&copy->record, &top->record);

        not_newer |= (unsigned)(order <= 0) << i;
        agreeing |= (unsigned)(order == 0 && copy->synced && register_settled(&copy->record)) << i;
    }
    if (rank < held->shown_rank && is_quorum(cluster, held, proposer, machines & not_newer)) {
        register_broken(cluster, key,
                        "node %u could get version %" PRIu64
                        " from the nodes of mask %x, but version %" PRIu64 "%s was shown",
                        proposer, top->view.version, machines & not_newer, held->shown_rank / 2,
                        held->shown_rank % 2 ? " without a value" : "");
    } else if (top->record.step > 0 && stamp_of(&top->record) != held->chosen &&
               emptied_ms(held, &top->record) == 0 &&
               is_quorum(cluster, held, proposer, machines & agreeing)) {
        held->chosen = stamp_of(&top->record);
        held->shown_rank = rank;
        register_checker_chosen(cluster, key, &top->view);
        cut_checker_chosen(cluster, key, &top->record);
    }
}

static void try_proposers(struct sim_cluster *cluster, unsigned key)
{
    const struct register_key *held = &cluster->register_checker.keys[key];

    for (unsigned proposer = 0; proposer < DRIVER_NODES && !held->excused_us; proposer++) {
        const struct register_copy *copy = &held->copies[proposer];
        unsigned machines;

        if (!is_running(cluster, held, proposer) || !copy->votes || !(copy->asked >> proposer & 1))
            continue;
        machines = repliers(cluster, held, copy);
        for (unsigned i = 0; i < DRIVER_NODES; i++)
            if (machines >> i & 1)
                try_quorums(cluster, key, proposer, machines, i);
    }
}

bool register_has_reached(const struct sim_cluster *cluster, unsigned key, unsigned machines)
{
    const struct register_key *held = &cluster->register_checker.keys[key];
    const unsigned owners = register_owners(cluster, key) & machines;
    unsigned holders = 0;

    for (unsigned i = 0; i < DRIVER_NODES; i++) {
        const struct register_copy *copy = &held->copies[i];

        holders += owners >> i & 1 && copy->votes && copy->synced &&
                   copy->asked == register_owners(cluster, key) &&
                   stamp_of(&copy->record) == held->chosen &&
                   rank_of(held, &copy->view) == held->shown_rank;
    }
    return 2 * holders > BITS_COUNT(owners);
}

void register_checker_shown(struct sim_cluster *cluster, unsigned key, uint64_t rank)
{
    struct register_key *held = &cluster->register_checker.keys[key];
    const unsigned owners = cluster->checker.n_max - cluster->checker.copies_lacking;
    const struct sites *sites = &cluster->checker.sites;
    unsigned synced = 0;

    for (unsigned i = 0; i < DRIVER_NODES; i++)
        synced |= (unsigned)(held->copies[i].synced_rank >= rank) << i;
    if (!(sites->count > 0 ? sites_were_majority(sites, synced)
                           : 2 * BITS_COUNT(synced) > owners) &&
        !held->excused_us) {
        register_broken(cluster, key,
                        "version %" PRIu64 " is shown, but only %u nodes have synced it", rank / 2,
                        BITS_COUNT(synced));
    }
    if (rank <= held->shown_rank)
        return;
    held->shown_rank = rank;
    try_proposers(cluster, key);
}

/* --- records -------------------------------------------------------------------------------- */

static bool decode(struct bytes bytes, struct register_record *ret_record,
                   struct register_view *ret_view)
{
    *ret_view = (struct register_view){0};
    return register_decode(bytes, ret_record) &&
           (ret_record->step == 0 || register_view_of(ret_record->state, ret_view));
}

/* Returns the key; REGISTER_KEYS: the record is wrong, which is reported. */
static unsigned identify(struct sim_cluster *cluster, const struct store_record *stored,
                         struct register_record *ret_record, struct register_view *ret_view)
{
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        if (bytes_equal(stored->key.key, cluster->register_checker.keys[key].at.key) &&
            stored->key.space == STORE_OWN && decode(stored->object, ret_record, ret_view))
            return key;
    }
    checker_broken(&cluster->checker, 4, -1,
                   "a node has a register that nobody wrote, or a hint of one");
    return REGISTER_KEYS;
}

static void print_record(const struct sim_cluster *cluster, unsigned machine, unsigned key,
                         const char *verb, const struct register_record *record)
{
    struct register_view view;

    if (!cluster->options.log)
        return;
    printf("%11.6f node %u %s register %s promised %" PRIu64 ".%" PRIu64 ".%02x stamp %" PRIu64
           ".%" PRIu64 ".%02x step %" PRIu64,
           (double)cluster->heap.now_us / 1e6, machine, verb, ledger_key_name(register_names[key]),
           record->promised.epoch, record->promised.round, (uint8_t)record->promised.run,
           record->ballot.epoch, record->ballot.round, (uint8_t)record->ballot.run, record->step);
    if (register_view_of(record->state, &view))
        printf(" version %" PRIu64 " %.*s", view.version, (int)view.value.size,
               (const char *)view.value.data);
    if (register_state_has_transaction(record->state))
        printf(" with%s%s", view.intent.size ? " intent" : "",
               view.decisions.size ? " decision" : "");
    printf("\n");
}

/* A stamp names one state, which an owner may empty once the value has expired. */
static void check_stamp(struct sim_cluster *cluster, unsigned machine, unsigned key,
                        const struct register_record *record, const struct register_view *view)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct register_key *held = &cluster->register_checker.keys[key];
    const uint64_t stamp = stamp_of(record), expired_ms = emptied_ms(held, record);
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map holds a number */
    void *state = (void *)(uintptr_t)(merkle_hash(0, record->state) | 1);
    const void *known = map_get(&held->stamps, stamp);
    struct register_view emptied = *view;

    if (expired_ms >
        driver_wall_ms(&cluster->driver) + (uint64_t)cluster->register_checker.ahead_ms + 1)
        register_broken(cluster, key, "node %u empties a value that has not expired", machine);
    if (known && known != state && expired_ms == 0)
        register_broken(cluster, key, "node %u stores a second state under one stamp", machine);
    if (known)
        return;
    map_set(&held->stamps, stamp, state);
    if (view->expires_ms == 0)
        return;
    emptied.has_value = false;
    emptied.expires_ms = emptied.value.size = 0;
    register_view_encode(&emptied, &bytes);
    map_set(&held->emptied, merkle_hash(stamp, buffer_bytes(&bytes)) | 1,
            (void *)(uintptr_t)view->expires_ms); /* NOLINT(performance-no-int-to-ptr) */
}

void register_checker_stored(struct sim_cluster *cluster, unsigned machine,
                             const struct store_record *stored, uint64_t write)
{
    struct register_record record;
    struct register_view view;
    const unsigned key = identify(cluster, stored, &record, &view);
    struct register_key *held = &cluster->register_checker.keys[key];

    if (key == REGISTER_KEYS)
        return;
    print_record(cluster, machine, key, "stores", &record);
    buffer_append_u64(&held->copies[machine].unsynced, write);
    buffer_append_u64(&held->copies[machine].unsynced, rank_of(held, &view));
    check_stamp(cluster, machine, key, &record, &view);
    register_settling_note_copy(key, machine, &view);
    cut_checker_stored(cluster, key, &record);
    registers_notice_stored(cluster);
}

void register_checker_purged(struct sim_cluster *cluster, unsigned machine,
                             const struct store_record *stored)
{
    struct register_record record;
    struct register_view view;
    const unsigned key = identify(cluster, stored, &record, &view);
    struct register_key *held = &cluster->register_checker.keys[key];

    if (key == REGISTER_KEYS)
        return;
    print_record(cluster, machine, key, "erases", &record);
    if (view.has_value && view.expires_ms == 0)
        register_broken(cluster, key, "node %u purges a value that never expires", machine);
    if (view.intent.size + view.decisions.size > 0)
        register_broken(cluster, key, "node %u purges an intent or a decision", machine);
    held->purged_version = MAX(held->purged_version, view.version);
    held->purged_expiry_ms =
        MAX(held->purged_expiry_ms, MAX(view.expires_ms, emptied_ms(held, &record)));
    held->purged_ms =
        MAX(held->purged_ms,
            MAX(view.expires_ms, register_latest_id_ms(view.forgotten_ms, view.receipts)));
    cluster->register_checker.purges++;
    registers_notice_purged(cluster, key);
}

static void read_copy(struct register_copy *copy, const struct entry *entry)
{
    struct log_record found;

    buffer_clear(&copy->bytes);
    copy->hash = entry ? entry->hash : 0;
    copy->readable = !entry;
    if (entry && cluster_peek(copy->part,
                              &(struct merkle_item){.position = entry->position,
                                                    .fingerprint = entry->fingerprint},
                              &found)) {
        buffer_append(&copy->bytes, found.record.object.data, found.record.object.size);
        copy->readable = decode(buffer_bytes(&copy->bytes), &copy->record, &copy->view);
    }
    if (!entry || !copy->readable) {
        copy->record = (struct register_record){0};
        copy->view = (struct register_view){0};
    }
}

static void take_syncs(struct register_copy *copy)
{
    while (copy->unsynced.size > 0 && bytes_load64(copy->unsynced.data) <= copy->part->synced) {
        copy->synced_rank = MAX(copy->synced_rank, bytes_load64(copy->unsynced.data + 8));
        buffer_consume(&copy->unsynced, 2 * sizeof(uint64_t));
    }
}

/* False: nothing has changed. */
static bool update_copy(struct sim_cluster *cluster, struct register_key *held,
                        const struct driver_part *part)
{
    struct register_copy *copy = &held->copies[part->machine->index];
    const struct node *node = part->node;
    const struct epoch *epoch = node->cluster.epoch;
    const uint64_t digest = epoch->digest + cluster_settled(&node->cluster);
    const bool started = !is_running(cluster, held, part->machine->index);
    const bool damaged = started && part->machine->damaged_life > copy->life;
    const struct entry *entry;
    bool votes, changed = started;

    if (started) {
        copy->life = part->machine->life;
        copy->part = part;
        copy->at = held->at;
        store_set_fingerprint(node->replica.store, &copy->at);
        buffer_clear(&copy->unsynced);
    }
    entry = store_state_find(node->replica.store, &copy->at);
    if (started || copy->hash != (entry ? entry->hash : 0) ||
        (!copy->readable && copy->unsynced.size > 0)) {
        read_copy(copy, entry);
        changed = true;
    }
    if (damaged)
        check_unnoticed_damage(cluster, held, copy);
    if (started && entry && copy->readable)
        copy->synced_rank = MAX(copy->synced_rank, rank_of(held, &copy->view));
    take_syncs(copy);
    votes = copy->readable && !(entry && entry->flags & (ENTRY_UNREADABLE | ENTRY_UNCONFIRMED)) &&
            replica_votes_on_registers(&node->replica, &copy->at);
    changed |=
        votes != copy->votes || copy->synced != (copy->unsynced.size == 0) || digest != copy->epoch;
    if (votes != copy->votes && cluster->options.log) {
        printf("%11.6f node %u %s register %zu\n", (double)cluster->heap.now_us / 1e6,
               part->machine->index, votes ? "votes for" : "does not vote for",
               (size_t)(held - cluster->register_checker.keys));
    }
    if (digest != copy->epoch) {
        copy->asked = membership_owners(cluster, node->cluster.layout, held->at.position);
        copy->other = membership_owners(
            cluster, node->cluster.layout == epoch->from ? epoch->to : epoch->from,
            held->at.position);
    }
    copy->votes = votes;
    copy->synced = copy->unsynced.size == 0;
    copy->epoch = digest;
    return changed;
}

void register_checker_stepped(struct sim_cluster *cluster, const struct driver_part *part)
{
    if (!cluster->register_checker.enabled || !cluster->membership.epoch)
        return;
    watch_clock(cluster, part);
    if (!part->node->replica.open || !part->node->cluster.epoch)
        return;
    for (unsigned key = 0; key < cluster->registers.style.keys; key++) {
        struct register_key *held = &cluster->register_checker.keys[key];

        if (driver_part_of(part->machine, held->at.partition) != part)
            continue;
        if (update_copy(cluster, held, part)) {
            register_settling_note_copy(key, part->machine->index,
                                        &held->copies[part->machine->index].view);
            try_proposers(cluster, key);
        }
        if (held->losers)
            forgive_losses(cluster, key);
    }
}
