/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/private.h"

/* The pause between two COMPAREs, which grows with the lag. */
enum { ASK_MS = 250, ASK_MS_MAX = 500, ASK_PART = 16 };

static void note_drop(struct drops *drops, uint64_t at_ms)
{
    at_ms = MAX(at_ms, UINT64_C(1));
    drops->first_ms = drops->first_ms ? MIN(drops->first_ms, at_ms) : at_ms;
    drops->last_ms = MAX(drops->last_ms, at_ms);
}

/* Regions may have been renumbered, so each gets the time of the oldest write that any region may
 * lack. */
void lag_start(struct replica *replica)
{
    const struct cluster *cluster = replica->cluster;
    struct drops all = {.age_unknown = true};

    if (replica->lag.owners_since_ms == 0) {
        replica->lag.hints_unrelayed = store_hints_count(replica->store, 0) > 0;
        replica->lag.started_behind = repair_any_behind(replica->votes.repair);
    }
    replica->lag.owners_since_ms = replica->env->now_ms;
    note_drop(&all, replica->env->now_ms);
    for (unsigned i = 0; i < REGIONS_MAX; i++) {
        if (replica->lag.drops[i].first_ms)
            note_drop(&all, replica->lag.drops[i].first_ms);
    }
    for (unsigned i = 0; i < REGIONS_MAX; i++) {
        const bool is_other = i < cluster->layout->region_count && i != cluster->region;

        replica->lag.drops[i] = is_other ? all : (struct drops){0};
    }
}

void lag_inherit(struct replica *replica)
{
    for (unsigned i = 0; i < replica->cluster->layout->region_count; i++) {
        if (i == replica->cluster->region)
            continue;
        note_drop(&replica->lag.drops[i], replica->env->now_ms);
        replica->lag.drops[i].age_unknown = true;
    }
}

/* A member that is no longer in the layout may have been in any other region. */
static bool may_be_in_region(const struct replica *replica, uint64_t member_id, unsigned region)
{
    const struct layout *layout = replica->cluster->layout;
    const int member = layout_find(layout, member_id);

    return region != replica->cluster->region &&
           (member < 0 || layout->members[member].region == region);
}

void lag_drop(struct replica *replica, uint64_t member_id, uint64_t written_ms)
{
    const struct layout *layout = replica->cluster->layout;

    replica->env->counters.relay_drops++;
    for (unsigned region = 0; layout && region < layout->region_count; region++) {
        if (may_be_in_region(replica, member_id, region))
            note_drop(&replica->lag.drops[region], written_ms);
    }
}

/* Returns the time up to which a majority of the partition's owners in the region has this loop's
 * writes. */
static uint64_t partition_reached_ms(const struct replica *replica, unsigned region,
                                     unsigned partition)
{
    const struct layout *layout = replica->cluster->epoch->to;
    const uint16_t *owners = layout_region_owners(layout, region, partition);
    const unsigned count = layout->regions[region].owner_count;
    uint64_t latest_first[LAYOUT_OWNERS_MAX] = {0};

    for (unsigned i = 0; i < count; i++) {
        const struct peer *peer = peer_for_partition(replica->peers, owners[i], partition);
        const uint64_t compared_ms =
            peer && peer->compared_ms > replica->lag.owners_since_ms ? peer->compared_ms : 0;
        unsigned at = i;

        for (; at > 0 && latest_first[at - 1] < compared_ms; at--)
            latest_first[at] = latest_first[at - 1];
        latest_first[at] = compared_ms;
    }
    return count > 0 ? latest_first[count / 2] : UINT64_MAX;
}

static void clear_drops(struct replica *replica, unsigned region)
{
    const struct node_config *config = &replica->env->config;
    const struct cluster *cluster = replica->cluster;
    struct drops *drops = &replica->lag.drops[region];
    uint64_t reached_ms = UINT64_MAX;

    for (unsigned p = config->loop; p < config->partitions && reached_ms > drops->first_ms;
         p += config->loops) {
        if (epoch_owns(cluster->epoch, p, (unsigned)cluster->self_member))
            reached_ms = MIN(reached_ms, partition_reached_ms(replica, region, p));
    }
    drops->first_ms = MAX(drops->first_ms, reached_ms);
    if (reached_ms > drops->last_ms)
        *drops = (struct drops){0};
}

static bool is_in_region(const struct replica *replica, const struct peer *peer, unsigned region)
{
    const int member = layout_find(replica->cluster->layout, peer->id);

    return member >= 0 && replica->cluster->layout->members[member].region == region;
}

static void ask_to_compare(struct replica *replica, unsigned region)
{
    const uint64_t last_ms = replica->lag.drops[region].last_ms;
    struct message message = {.kind = MESSAGE_COMPARE,
                              .loop = replica->env->config.loop,
                              .age_ms = (uint32_t)MIN(replica->env->now_ms - last_ms, UINT32_MAX)};

    cluster_stamp(replica->cluster->epoch, &message);
    MAP_FOR_EACH (struct peer, peer, &replica->peers->table) {
        if (peer_usable(peer) && peer->compared_ms <= last_ms &&
            is_in_region(replica, peer, region))
            (void)peers_call(replica->peers, peer, (struct call_for){.kind = CALL_PLAIN}, &message,
                             (struct after){0});
    }
}

void lag_tick(struct replica *replica)
{
    if (replica->lag.hints_unrelayed && store_hints_count(replica->store, 0) == 0)
        replica->lag.hints_unrelayed = false;
    if (replica->lag.started_behind && !repair_any_behind(replica->votes.repair)) {
        replica->lag.started_behind = false;
        lag_inherit(replica);
    }
    for (unsigned region = 0; region < replica->cluster->layout->region_count; region++) {
        struct drops *drops = &replica->lag.drops[region];

        if (drops->first_ms == 0 || replica->env->now_ms < MAX(drops->ask_ms, drops->last_ms))
            continue;
        drops->ask_ms =
            replica->env->now_ms +
            MIN(ASK_MS +
                    (replica->env->now_ms - MIN(replica->env->now_ms, drops->first_ms)) / ASK_PART,
                ASK_MS_MAX);
        clear_drops(replica, region);
        if (drops->first_ms != 0)
            ask_to_compare(replica, region);
    }
}

/* The reply says how long ago the last complete comparison with the sender began. */
void lag_serve_compare(struct replica *replica, uint64_t link, const struct message *message)
{
    const struct cluster *cluster = replica->cluster;
    const uint64_t now_ms = replica->env->now_ms;
    const int member = replica->votes.repair && cluster->epoch &&
                               cluster_epoch_for(cluster, message) == cluster->epoch
                           ? layout_find(cluster->layout, peers_link_node(replica->peers, link))
                           : -1;
    struct message reply = {
        .kind = MESSAGE_COMPARED, .id = message->id, .outcome = MESSAGE_NOT_READY};

    if (member >= 0 && message->loop < replica->peers->by_member[member].loops) {
        const struct merkle_owner partner = {(unsigned)member, message->loop,
                                             replica->peers->by_member[member].loops};
        const uint64_t compared_ms =
            MIN(repair_compared_ms(replica->votes.repair, partner), now_ms);

        votes_note(replica, (struct repair_event){
                                .kind = REPAIR_WANTED,
                                .partner = partner,
                                .since_ms = now_ms - MIN(now_ms, (uint64_t)message->age_ms)});
        if (compared_ms > 0 && now_ms - compared_ms <= UINT32_MAX) {
            reply.outcome = MESSAGE_DONE;
            reply.age_ms = (uint32_t)(now_ms - compared_ms);
        }
    }
    peers_send(replica->peers, link, &reply, (struct after){0});
}

void lag_compared(struct replica *replica, struct peer *peer, uint64_t asked_ms,
                  const struct message *reply)
{
    const uint64_t before_ms = peer->compared_ms;

    if (reply->outcome != MESSAGE_DONE || reply->age_ms >= asked_ms)
        return;
    peer->compared_ms = MAX(before_ms, asked_ms - reply->age_ms);
    for (struct drops *drops = replica->lag.drops; drops < replica->lag.drops + REGIONS_MAX;
         drops++) {
        if (before_ms <= drops->last_ms && peer->compared_ms > drops->last_ms)
            drops->ask_ms = 0; /* this may have ended the lag, so the next tick should look */
    }
}

static uint64_t oldest_relay_ms(const struct lane *lane)
{
    const struct call *call;

    TAILQ_FOREACH(call, &lane->calls, in_lane)
    {
        if (call->kind == CALL_RELAY || call->kind == CALL_RELAY_ALONE)
            return call->sent_us / 1000;
    }
    return UINT64_MAX;
}

uint64_t replica_region_lag_ms(const struct replica *replica, unsigned region)
{
    const uint64_t now_ms = replica->env->now_ms;
    uint64_t since_ms =
        replica->lag.drops[region].first_ms ? replica->lag.drops[region].first_ms : now_ms;

    if (!replica->cluster->layout || region == replica->cluster->region)
        return 0;
    MAP_FOR_EACH (const struct peer, peer, &replica->peers->table) {
        if (may_be_in_region(replica, peer->id, region))
            since_ms = MIN(since_ms,
                           MIN(oldest_relay_ms(&peer->interactive), oldest_relay_ms(&peer->bulk)));
    }
    return now_ms - MIN(now_ms, since_ms);
}

/* After a crash or a loss of data, a loop gets its own earlier writes back from the other owners.
 */
bool lag_is_known(const struct replica *replica, unsigned region)
{
    return replica->votes.repair && !replica->votes.catching_up && !replica->lag.started_behind &&
           !replica->lag.hints_unrelayed && !replica->lag.drops[region].age_unknown;
}

void lag_note_unrelayed_hint(struct replica *replica)
{
    replica->lag.hints_unrelayed = true;
}
