/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/cuts/cuts.h"

#include "node/replica/private.h"
#include "node/store/places.h"
#include "proto/base/memory.h"
#include "proto/wire/cut.h"

/* The waiting reports of each kind of cut may take this much, or an eighth of the room for
 * buffers. */
enum { WAITING_BYTES_MAX = 32 << 20, WAITING_PART = 8 };

/* Whether this loop is one of the owners that reads ask. */
static bool owns(const struct replica *replica, unsigned partition)
{
    const struct node_config *config = &replica->env->config;
    const struct cluster *cluster = replica->cluster;

    return cluster->self_member >= 0 && partition % config->loops == config->loop &&
           layout_owns(cluster->layout, partition, (unsigned)cluster->self_member);
}

static bool owns_position(const struct replica *replica, uint64_t position)
{
    return owns(replica, layout_partition(replica->cluster->layout, position));
}

static unsigned count_of(const struct cuts *cuts, enum cut_kind kind)
{
    unsigned count = 0;

    for (unsigned i = 0; i < cuts->count; i++)
        count += cuts->at[i]->kind == kind;
    return count;
}

/* --- the end --- */

/* A process that stood still during its pause owes no rest for that. */
static void end_pause(struct replica *replica, struct cut *cut)
{
    const uint64_t end_us = MIN(replica->env->now_us, MAX(cut->until_ms * 1000, cut->paused_us));
    struct cuts *cuts = &replica->cuts;

    assert(cut->is_paused && cuts->paused_count > 0);
    cut->is_paused = false;
    cuts->paused_count--;
    cuts->rested_us[cut->kind] = MAX(cuts->rested_us[cut->kind], cut->paused_us) +
                                 CUT_PAUSE_SHARE * (end_us - cut->paused_us);
    map_fini(&cut->homes);
    replica_list_move(&replica->starting, &cuts->delayed);
}

/* The last cut takes its place in the array, so loops over the cuts go backward. */
void cut_end(struct replica *replica, struct cut *cut)
{
    struct cuts *cuts = &replica->cuts;
    unsigned at = 0;

    while (cuts->at[at] != cut)
        at++;
    assert(at < cuts->count);
    cuts->at[at] = cuts->at[--cuts->count];
    if (cut->is_paused)
        end_pause(replica, cut);
    reports_fini(replica, &cut->reports);
    buffer_fini(&cut->choice);
    mem_free(cut);
}

static bool is_over(const struct replica *replica, const struct cut *cut)
{
    return cut->reports.failed || cut->vote_losses != replica->votes.losses ||
           replica->env->now_ms >= cut->until_ms || replica->env->phase != NODE_SERVING;
}

/* --- the pause --- */

bool cuts_may_take_part(const struct replica *replica)
{
    if (replica->cluster->is_out || replica->disk_failed || !intents_are_known(&replica->intents))
        return false;
    for (unsigned partition = 0; partition < replica->env->config.partitions; partition++) {
        if (owns(replica, partition) &&
            !replica_votes_on_registers(replica, &(struct store_key){.partition = partition}))
            return false;
    }
    return true;
}

uint32_t cuts_rest_ms(const struct replica *replica, enum cut_kind kind)
{
    const uint64_t now_us = replica->env->now_us;

    return (uint32_t)MIN((MAX(replica->cuts.rested_us[kind], now_us) - now_us + 999) / 1000,
                         UINT32_MAX);
}

/* A backup that was killed has not ended its cut, and must not keep the next ones out. */
static bool make_room(struct replica *replica, enum cut_kind kind)
{
    struct cuts *cuts = &replica->cuts;
    struct cut *idlest = NULL;

    for (unsigned i = 0; i < cuts->count; i++) {
        struct cut *cut = cuts->at[i];

        if (cut->kind == kind && !cut->is_paused && (!idlest || cut->until_ms < idlest->until_ms))
            idlest = cut;
    }
    if (count_of(cuts, kind) == CUTS_PER_KIND && idlest &&
        replica->env->now_ms + CUT_IDLE_MS >= idlest->until_ms + CUT_YIELDS_MS)
        cut_end(replica, idlest);
    return count_of(cuts, kind) < CUTS_PER_KIND;
}

/* Pauses may overlap, so that two backups do not defeat each other. But they run out together. */
static uint64_t end_of_pause_ms(const struct replica *replica, const struct cut_order *order)
{
    uint64_t until_ms = replica->env->now_ms + order->pause_ms;

    for (unsigned i = 0; i < replica->cuts.count; i++) {
        const struct cut *cut = replica->cuts.at[i];

        if (cut->kind == order->kind && cut->is_paused)
            until_ms = MIN(until_ms, cut->until_ms);
    }
    return until_ms;
}

struct cut *cuts_pause(struct replica *replica, const struct cut_order *order)
{
    struct cuts *cuts = &replica->cuts;
    struct env *env = replica->env;
    const uint64_t until_ms = end_of_pause_ms(replica, order);
    struct cut *cut;

    if (cuts_rest_ms(replica, order->kind) > CUT_REST_OWED_MS || !make_room(replica, order->kind))
        return NULL;
    cut = cuts->at[cuts->count++] = mem_alloc(sizeof(*cut));
    *cut = (struct cut){.id = order->id,
                        .kind = order->kind,
                        .vote_losses = replica->votes.losses,
                        .is_paused = true,
                        .paused_us = env->now_us,
                        .until_ms = until_ms};
    buffer_append(&cut->choice, order->choice.data, order->choice.size);
    cut->reports.choice = buffer_bytes(&cut->choice);
    cuts->paused_count++;
    env->counters.backup_pauses++;
    return cut;
}

/* The choice follows from the client's token, so no client can use a cut of other buckets. */
struct cut *cuts_find(struct replica *replica, const struct cut_order *order)
{
    for (unsigned i = 0; i < replica->cuts.count; i++) {
        struct cut *cut = replica->cuts.at[i];

        if (cut->id != order->id || !bytes_equal(buffer_bytes(&cut->choice), order->choice) ||
            is_over(replica, cut))
            continue;
        if (!cut->is_paused)
            cut->until_ms = replica->env->now_ms + CUT_IDLE_MS;
        return cut;
    }
    return NULL;
}

void cut_pause_homes(struct cut *cut, struct bytes homes)
{
    struct bytes name;

    assert(cut->is_paused);
    for (struct reader reader = {.rest = homes}; cut_names_next(&reader, &name);)
        map_set_number(&cut->homes, digest64(name), 1);
}

static bool covers(const struct cut *cut, struct bytes name)
{
    return choice_has_register(buffer_bytes(&cut->choice), name) ||
           (cut->homes.count > 0 && map_get_number(&cut->homes, digest64(name)));
}

bool cuts_pause_covers(const struct cuts *cuts, struct bytes name)
{
    for (unsigned i = 0; cuts->paused_count > 0 && i < cuts->count; i++) {
        if (cuts->at[i]->is_paused && covers(cuts->at[i], name))
            return true;
    }
    return false;
}

/* --- after the pause --- */

static void report(struct replica *replica, struct cut *cut, const struct store_key *key,
                   bool is_home)
{
    const uint64_t room = MIN(WAITING_BYTES_MAX, replica->env->limits.room / WAITING_PART);

    if (cut->reports.failed || !owns_position(replica, key->position))
        return;
    reports_add(replica, &cut->reports, key, is_home);
    if (reports_waiting_bytes(&cut->reports) * count_of(&replica->cuts, cut->kind) > room)
        cut->reports.failed = true;
}

static void report_each(struct replica *replica, struct cut *cut, struct bytes names,
                        bool are_homes)
{
    struct key_preflist preflist;
    struct bytes name;

    for (struct reader reader = {.rest = names}; cut_names_next(&reader, &name);) {
        if (!are_homes && !choice_has_register(buffer_bytes(&cut->choice), name))
            continue;
        cluster_preflist(replica->cluster, replica->cluster->epoch, bytes_of(NULL, 0), name,
                         &preflist);
        report(replica, cut,
               &(struct store_key){
                   .partition = preflist.partition, .position = preflist.position, .key = name},
               are_homes);
    }
}

void cut_make(struct replica *replica, struct cut *cut, struct bytes homes)
{
    report_each(replica, cut, homes, true);
    end_pause(replica, cut);
    cut->until_ms = replica->env->now_ms + CUT_IDLE_MS;
}

void cut_report_names(struct replica *replica, struct cut *cut, struct bytes names)
{
    assert(!cut->is_paused);
    report_each(replica, cut, names, false);
}

/* Writers wait for the end of a pause. The proof does not depend on that, because a write that has
 * not waited ends this loop's part in the cut. */
void cuts_note_write(struct replica *replica, const struct store_key *key)
{
    for (unsigned i = replica->cuts.count; i-- > 0;) {
        struct cut *cut = replica->cuts.at[i];

        if (!covers(cut, key->key))
            continue;
        if (cut->is_paused)
            cut_end(replica, cut);
        else
            report(replica, cut, key, false);
    }
}

/* If a purged tombstone had no report, an older value that another owner has reported would win.
 * A purge cannot wait for a pause, so it is reported then too. */
void cuts_note_erasure(struct replica *replica, const struct merkle_item *item)
{
    const struct store_key key = {
        .position = item->position, .fingerprint = item->fingerprint, .nameless = true};

    if (!store_may_have_register(replica->store, &key))
        return;
    for (unsigned i = 0; i < replica->cuts.count; i++)
        report(replica, replica->cuts.at[i], &key, false);
}

/* --- for the loop --- */

void cuts_step(struct replica *replica)
{
    for (unsigned i = replica->cuts.count; i-- > 0;) {
        struct cut *cut = replica->cuts.at[i];

        reports_check_places(replica, &cut->reports);
        if (is_over(replica, cut))
            cut_end(replica, cut);
        else if (reports_want_reading(&cut->reports))
            reports_read_ahead(replica, &cut->reports);
    }
}

bool cuts_have_work(const struct cuts *cuts)
{
    for (unsigned i = 0; i < cuts->count; i++) {
        if (reports_want_reading(&cuts->at[i]->reports))
            return true;
    }
    return false;
}

uint64_t cuts_wake_ms(const struct cuts *cuts)
{
    uint64_t wake_ms = UINT64_MAX;

    for (unsigned i = 0; i < cuts->count; i++)
        wake_ms = MIN(wake_ms, cuts->at[i]->until_ms);
    return wake_ms;
}

uint64_t cuts_memory(const struct replica *replica)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < replica->cuts.count; i++)
        bytes += reports_memory(replica, &replica->cuts.at[i]->reports);
    return bytes;
}

void cuts_fini(struct replica *replica)
{
    assert(replica->cuts.delayed.count == 0);
    while (replica->cuts.count > 0)
        cut_end(replica, replica->cuts.at[0]);
    reports_free_batches(&replica->cuts.batches);
}
