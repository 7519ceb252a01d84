/* SPDX-License-Identifier: Apache-2.0 */
#include "node/machine.h"

enum {
    QUIET_MS = 1000, /* between two surveys: each visits all partitions */
    BUSY_MS = 250,   /* while something is behind or demanded */
    ASK_MS = 1000,   /* between two pings to a peer that is behind */
    SETTLE_MS = 2000,
};

static bool has_bit(const struct buffer *bits, unsigned index)
{
    return index / 8 < bits->size && bits->data[index / 8] >> index % 8 & 1;
}

static void set_bit(struct buffer *bits, unsigned index)
{
    while (bits->size <= index / 8)
        buffer_append_u8(bits, 0);
    bits->data[index / 8] |= (uint8_t)(1U << index % 8);
}

static bool compares(const struct peer *peer)
{
    return peer->features & MESSAGE_FEATURE_EXCHANGE;
}

static bool has_reported(const struct peer *peer)
{
    return peer_usable(peer) && peer->survey.link == peer->interactive.link;
}

static bool is_catching_up(const struct node *node, const struct peer *peer)
{
    return membership_find(node, peer->id)->meta.flags & MEMBER_CATCHING_UP;
}

/* --- this loop's partitions --- */

enum copy { COPY_AWAY, COPY_BEHIND, COPY_GOOD };

/* Such a loop misses writes, and comparisons cannot supply them. */
static bool refuses_copies(const struct node *node)
{
    return node->disk_failed || store_floor(node->store) == STORE_FLOOR_RESERVE;
}

static enum copy copy_at(const struct node *node, unsigned member, unsigned partition)
{
    const struct member_peers *peers = &node->member_peers[member];
    const struct peer *peer = peers->at[partition % peers->loops];
    bool behind;

    if ((int)member == node->self_member)
        behind = refuses_copies(node) || repair_behind(node->repair, partition);
    else if (!peer_usable(peer))
        return COPY_AWAY;
    else if (compares(peer))
        behind = !has_reported(peer) || has_bit(&peer->survey.behind, partition);
    else
        behind = is_catching_up(node, peer);
    return behind ? COPY_BEHIND : COPY_GOOD;
}

static uint64_t keys_of(const struct node *node, unsigned partition)
{
    const struct tree_source tree = store_tree_source(node->store);
    const unsigned bits = (unsigned)__builtin_ctz(node->layout->parameters.partitions);

    return tree.sum(tree.context, tree_part((struct tree_range){0}, bits, partition)).count;
}

static void survey_partition(struct node *node, unsigned partition)
{
    const unsigned owners = node->layout->owner_count;
    struct survey_share *own = &node->survey.own;
    enum copy best = COPY_AWAY, mine = COPY_AWAY;
    unsigned good = 0, waits_for = 0;
    bool counts = false; /* the first owner with the best copy counts the keys */
    uint64_t keys;

    for (unsigned i = 0; i < owners; i++) {
        const unsigned member = node->layout->owners[partition * owners + i];
        const struct member_peers *peers = &node->member_peers[member];
        const enum copy copy = copy_at(node, member, partition);

        good += copy == COPY_GOOD;
        if (copy > best)
            counts = (int)member == node->self_member;
        best = MAX(best, copy);
        if ((int)member == node->self_member)
            mine = copy;
        else if (!peers->repair_links[partition % peers->loops])
            waits_for = member + 1;
    }
    if (mine == COPY_BEHIND)
        set_bit(&node->survey.behind, partition);
    if (mine != COPY_AWAY && waits_for)
        own->report.of[SURVEY_WAITS_FOR] = waits_for;
    if (good == owners)
        return;
    keys = counts ? keys_of(node, partition) : 0;
    own->copies.partitions_degraded++;
    own->copies.keys_degraded += keys;
    if (good <= owners / 2) {
        own->copies.partitions_below_quorum++;
        own->copies.keys_below_quorum += keys;
    }
}

static void take_survey(struct node *node)
{
    struct survey *survey = &node->survey;
    struct repair_status status;

    repair_status(node->repair, &status);
    survey->taken_ms = node->now_ms;
    survey->outdated = false;
    survey->own = (struct survey_share){
        .report.of = {[SURVEY_PARTITIONS] = status.partitions,
                      [SURVEY_BEHIND] = status.behind,
                      [SURVEY_RECOVERING] = status.recovering,
                      [SURVEY_UNCOMPARED] = status.demanded,
                      [SURVEY_BEHIND_BYTES] = status.behind_bytes,
                      [SURVEY_FETCHED] = node->counters.repair_records - survey->fetched_before,
                      [SURVEY_FAILED] = node->counters.repair_failures - survey->failed_before,
                      [SURVEY_STALLED_LOOPS] = refuses_copies(node)},
        .behind_since_ms = status.behind_since_ms,
        .compared_ms = status.compared_ms,
        .demanded_ms = survey->own.demanded_ms,
        .valid = true};
    buffer_clear(&survey->behind);
    for (unsigned p = node->config.loop; p < node->layout->parameters.partitions;
         p += node->config.loops)
        survey_partition(node, p);
}

/* --- all loops --- */

static const struct survey_share *share_of(const struct node *node, unsigned loop)
{
    return loop == node->config.loop ? &node->survey.own : &node->shares[loop].survey;
}

/* Loops have one clock, and learn of a demand from each other's shares. */
static uint64_t last_demand_ms(const struct node *node)
{
    uint64_t last_ms = node->survey.demanded_ms;

    for (unsigned loop = 0; loop < node->config.loops; loop++)
        last_ms = MAX(last_ms, share_of(node, loop)->demanded_ms);
    return last_ms;
}

static void demand_here(struct node *node)
{
    node->survey.demanded_ms = MAX(node->now_ms, last_demand_ms(node) + 1);
}

/* A report from before the last `repair` must not look like its end. */
static void show_not_begun(struct survey_report *report)
{
    report->of[SURVEY_UNCOMPARED] = report->of[SURVEY_PARTITIONS];
    report->of[SURVEY_FETCHED] = report->of[SURVEY_FAILED] = 0;
}

void survey_tick(struct node *node)
{
    struct survey *survey = &node->survey;
    const uint64_t *own = survey->own.report.of;

    if (!node->repair)
        return;
    /* A returning node may have caught up before a demand reaches it. The report includes that. */
    if (repair_any_behind(node->repair))
        survey->settles_ms = node->now_ms + SETTLE_MS;
    if (node->now_ms >= survey->settles_ms)
        survey->fetched_settled = node->counters.repair_records;
    if (survey->own.demanded_ms < last_demand_ms(node)) {
        survey->own.demanded_ms = last_demand_ms(node);
        survey->fetched_before = survey->fetched_settled;
        survey->fetched_settled = node->counters.repair_records;
        survey->failed_before = node->counters.repair_failures;
        show_not_begun(&survey->own.report);
        repair_driver_note(node, (struct repair_event){.kind = REPAIR_DEMAND});
    }
    if (!survey->own.valid || survey->outdated ||
        repair_any_behind(node->repair) != (own[SURVEY_BEHIND] > 0) ||
        node->now_ms >=
            survey->taken_ms + (own[SURVEY_BEHIND] || own[SURVEY_UNCOMPARED] ? BUSY_MS : QUIET_MS))
        take_survey(node);
}

static uint64_t age_of(const struct node *node, uint64_t at_ms)
{
    if (at_ms == 0 || at_ms == UINT64_MAX)
        return 0;
    return node->now_ms > at_ms ? node->now_ms - at_ms : 1;
}

static struct survey_report report_of(const struct node *node, const struct survey_share *share)
{
    struct survey_report report = share->report;

    report.of[SURVEY_BEHIND_MS] = age_of(node, share->behind_since_ms);
    report.of[SURVEY_OLDEST_MS] = age_of(node, share->compared_ms);
    if (share->demanded_ms < last_demand_ms(node))
        show_not_begun(&report);
    return report;
}

struct survey_report survey_of_loop(const struct node *node)
{
    return report_of(node, &node->survey.own);
}

/* False: a loop does not serve yet. */
static bool report_of_node(const struct node *node, struct survey_report *ret_report)
{
    *ret_report = (struct survey_report){0};
    for (unsigned loop = 0; loop < node->config.loops; loop++) {
        const struct survey_report part = report_of(node, share_of(node, loop));

        if (!share_of(node, loop)->valid)
            return false;
        survey_report_add(ret_report, &part);
    }
    return true;
}

struct survey_copies survey_copies(const struct node *node)
{
    struct survey_copies sum = {0};

    for (unsigned loop = 0; loop < node->config.loops; loop++) {
        const struct survey_copies *part = &share_of(node, loop)->copies;

        sum.partitions_degraded += part->partitions_degraded;
        sum.partitions_below_quorum += part->partitions_below_quorum;
        sum.keys_degraded += part->keys_degraded;
        sum.keys_below_quorum += part->keys_below_quorum;
    }
    return sum;
}

/* --- other members --- */

void survey_demand_all(struct node *node)
{
    demand_here(node);
    for (unsigned i = 0; i < node->layout->member_count; i++)
        node->member_peers[i].demand.stage = SURVEY_WANTED;
}

/* The unfinished demand that goes through this peer, or NULL. One loop speaks for each member. */
static struct survey_demand *demand_for(const struct node *node, const struct peer *peer)
{
    const int at =
        node->survey.demanded_ms && node->layout ? layout_find(node->layout, peer->id) : -1;

    if (at < 0 || node->member_peers[at].demand.stage == SURVEY_DONE || !compares(peer) ||
        peer != peer_of(node, peer->id))
        return NULL;
    return &node->member_peers[at].demand;
}

/* On a new link the member may be a new process, which knows nothing of the demand. */
static bool has_begun(const struct survey_demand *demand, const struct peer *peer)
{
    return demand->stage == SURVEY_RUNNING && demand->link == peer->interactive.link;
}

bool survey_ping_due(const struct node *node, const struct peer *peer)
{
    const uint64_t *told = peer->survey.report.of;

    if (node->phase != NODE_SERVING || !peer_usable(peer) || !compares(peer))
        return false;
    if (!has_reported(peer))
        return !membership_is_stray(node, peer->id);
    if (demand_for(node, peer))
        return true;
    return node->now_ms >= peer->survey.at_ms + ASK_MS &&
           (peer->behind || told[SURVEY_BEHIND] || told[SURVEY_STALLED_LOOPS]);
}

void survey_ping(struct node *node, const struct peer *peer, struct message *ping)
{
    struct survey_demand *demand = demand_for(node, peer);

    if (!demand || has_begun(demand, peer))
        return;
    *demand = (struct survey_demand){SURVEY_SENT, peer->interactive.link};
    ping->flags |= MESSAGE_REPAIR;
}

struct bytes survey_answer(struct node *node, const struct message *ping)
{
    struct survey_report report;

    if (ping->flags & MESSAGE_REPAIR)
        demand_here(node);
    buffer_clear(&node->scratch);
    /* After a stall, only the next tick finds out that this node may have missed writes. */
    if (node->now_ms < node->ticked_ms + QUIET_MS && report_of_node(node, &report))
        survey_report_encode(&report, buffer_bytes(&node->survey.behind), &node->scratch);
    return buffer_bytes(&node->scratch);
}

void survey_pong(struct node *node, struct peer *peer, const struct message *pong)
{
    struct survey_demand *demand = demand_for(node, peer);
    struct survey_peer *told = &peer->survey;
    const bool first = told->link != peer->interactive.link;
    struct bytes behind;

    told->link = 0;
    if (!survey_report_decode(pong->payload, &told->report, &behind))
        return;
    if (first || !bytes_equal(behind, buffer_bytes(&told->behind)))
        node->survey.outdated = true;
    told->link = peer->interactive.link;
    told->at_ms = node->now_ms;
    buffer_clear(&told->behind);
    buffer_append(&told->behind, behind.data, behind.size);
    peer->behind = behind.size > 0; /* a peer that shares no partition says so only here */
    if (demand && demand->stage != SURVEY_WANTED && demand->link == peer->interactive.link)
        demand->stage = told->report.of[SURVEY_UNCOMPARED] ? SURVEY_RUNNING : SURVEY_DONE;
}

static bool report_of_peer(const struct node *node, const struct peer *peer,
                           struct survey_report *ret_report)
{
    const struct survey_demand *demand;

    if (!has_reported(peer))
        return false;
    *ret_report = peer->survey.report;
    survey_report_age(ret_report, node->now_ms - peer->survey.at_ms);
    demand = demand_for(node, peer);
    if (demand && !has_begun(demand, peer))
        show_not_begun(ret_report);
    return true;
}

void survey_pack_member(const struct node *node, uint64_t id, struct buffer *buffer)
{
    static const char *const names[] = {
        "partitions", "behind", "recovering",    "uncompared", "behind_bytes",
        "fetched",    "failed", "stalled_loops", "behind_ms",  "oldest_comparison_ms"};
    const struct peer *peer = peer_of(node, id);
    struct survey_report report;
    const bool known = id == node->config.node_id ? report_of_node(node, &report)
                                                  : report_of_peer(node, peer, &report);
    uint64_t waits_for;

    static_assert(ARRAY_SIZE(names) == SURVEY_WAITS_FOR, "a name for each number");
    pack_str(buffer, "repair_unsupported");
    pack_bool(buffer, peer_usable(peer) && !compares(peer));
    pack_str(buffer, "repair");
    if (!known || !node->layout) {
        pack_nil(buffer);
        return;
    }
    pack_map(buffer, ARRAY_SIZE(names) + 1);
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        pack_str(buffer, names[i]);
        pack_uint(buffer, report.of[i]);
    }
    pack_str(buffer, "waits_for");
    waits_for = report.of[SURVEY_WAITS_FOR];
    if (waits_for > 0 && waits_for <= node->layout->member_count)
        pack_text(buffer, node->layout->members[waits_for - 1].name);
    else
        pack_nil(buffer);
}
