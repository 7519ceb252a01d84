/* SPDX-License-Identifier: Apache-2.0
 *
 * The entry `epoch` of `status`: how far a change of members is, and whom it waits for. */
#include "node/status/status.h"

static const char *const advice[WAIT_KINDS] = {
    [WAIT_AWAY] = "start it; `shoal status` says what to do if it is lost",
    [WAIT_UPGRADE] = "upgrade it",
    [WAIT_ANNOUNCE] = ("if this lasts more than a minute, check its disk and its network, "
                       "including NAT and connection tracking"),
    [WAIT_AGREE] = ("if this lasts, check that UDP reaches its node port; " NODE_UDP_CAUSES),
    [WAIT_COPY] = "it is fetching its new partitions; `shoal cancel` ends that",
    [WAIT_HAND_OVER] = "keep it running until it has handed over its data",
};

const char *epoch_advice_for(const struct epoch_waiting *waiting)
{
    assert(waiting->what != WAIT_NOTHING);
    if (waiting->read_only)
        return "it is read-only, so make room on its disk, or give it up with `shoal remove "
               "--lost`";
    if (waiting->full)
        return "make room on its disk or in its memory, add a node, or run `shoal cancel`";
    return advice[waiting->what];
}

/* Returns how many copies of partitions the new owners have fetched. Unfinished copies count in
 * proportion to their bytes, but the result reaches the total only when all are complete. When the
 * number of replicas falls, the owners that stay compare their partitions too, and report those as
 * incoming. They finish long before the new owners, so all unfinished partitions are taken to be
 * copies. */
static uint64_t copies_fetched(const struct epoch_progress *progress, const uint64_t *sum,
                               bool all_have_reported)
{
    const uint64_t copies = progress->copies;
    const uint64_t done = sum[REPORT_COPIED_BYTES], left = sum[REPORT_BEHIND_BYTES];
    const uint64_t reported = MIN(sum[REPORT_INCOMING], copies);
    const uint64_t whole = reported - MIN(reported, sum[REPORT_UNCOPIED]);

    if (progress->stage != EPOCH_COPYING)
        return copies;
    if (sum[REPORT_INCOMING] > copies && !all_have_reported)
        return 0;
    if (left == 0 || reported == 0)
        return whole;
    return MAX(whole, (uint64_t)((double)(reported - 1) * (double)done / (double)(done + left)));
}

static void pack_moves(const struct node *node, struct buffer *buffer)
{
    const bool copies = node->progress.stage == EPOCH_COPYING && node->progress.copies > 0;
    struct repair_report sum;
    const bool reported = repair_status_of_cluster(&node->background, &sum);

    pack_entry_uint(buffer, "copied", copies_fetched(&node->progress, sum.of, reported));
    pack_entry_uint(buffer, "copied_bytes", sum.of[REPORT_COPIED_BYTES]);
    pack_entry_uint(buffer, "left_bytes", copies ? sum.of[REPORT_BEHIND_BYTES] : 0);
    pack_entry_uint(buffer, "bytes_per_s", copies ? sum.of[REPORT_BYTES_PER_S] : 0);
    pack_entry_uint(buffer, "left_ms", copies ? sum.of[REPORT_LEFT_MS] : 0);
    pack_entry_uint(buffer, "handover_keys", sum.of[REPORT_HANDOVER_KEYS]);
    pack_entry_bool(buffer, "reported", reported);
}

static void pack_goals(const struct epoch_progress *progress, struct buffer *buffer)
{
    pack_entry_array(buffer, "goals", progress->goal_count);
    for (unsigned i = 0; i < progress->goal_count; i++) {
        const struct progress_goal *each = &progress->goals[i];

        pack_map(buffer, 5);
        pack_entry_str(buffer, "name", each->name);
        pack_entry_uint(buffer, "weight", each->goal.weight);
        pack_entry_str(buffer, "zone", each->goal.zone);
        pack_entry_bool(buffer, "leaves", each->goal.leaving);
        pack_entry_bool(buffer, "cancelled", each->cancelled);
    }
}

static void pack_give_up(const struct node *node, struct buffer *buffer)
{
    const struct give_up_outlook *outlook = &node->progress.give_up;
    const struct epoch *epoch = node->cluster.epoch;
    const uint64_t now_ms = node->env.now_ms;

    pack_entry_array(buffer, "given_up", epoch->given_up.count);
    for (unsigned i = 0; i < epoch->given_up.count; i++) {
        const struct given_up_member *member = &epoch->given_up.at[i];

        pack_map(buffer, 3);
        pack_entry_str(buffer, "name", member->name);
        pack_entry_uint(buffer, "at_ms", member->at_ms);
        pack_entry_bool(buffer, "returned", epoch_has_member(epoch, member->id));
    }
    pack_str(buffer, "give_up");
    if (outlook->state == GIVE_UP_NOBODY) {
        pack_nil(buffer);
        return;
    }
    pack_map(buffer, 5);
    pack_entry_str(buffer, "name", outlook->name);
    pack_entry_str(buffer, "state", give_up_state_names[outlook->state]);
    pack_entry_uint(buffer, "away_ms", now_ms - MIN(now_ms, outlook->since_ms));
    pack_entry_uint(buffer, "in_ms", MAX(outlook->due_ms, now_ms) - now_ms);
    pack_entry_str(buffer, "obstacle", outlook->obstacle);
}

void status_pack_epoch(const struct node *node, struct buffer *buffer)
{
    const struct epoch_progress *progress = &node->progress;
    uint64_t now_ms = node->env.now_ms;
    size_t map;

    assert(progress->count <= ARRAY_SIZE(progress->waiting));
    if (progress->number == 0 || node->cluster.is_out) {
        pack_nil(buffer);
        return;
    }
    map = pack_map_begin(buffer);
    pack_entry_uint(buffer, "number", progress->number);
    pack_entry_str(buffer, "stage", epoch_stage_names[progress->stage]);
    pack_entry_uint(buffer, "age_ms", now_ms - MIN(now_ms, progress->entered_ms));
    pack_entry_bool(buffer, "changing", progress->changing);
    pack_entry_uint(buffer, "copies", progress->copies);
    pack_moves(node, buffer);
    pack_entry_uint(buffer, "wanted", progress->wanted);
    pack_entry_bool(buffer, "needs_force", progress->needs_force);
    pack_entry_uint(buffer, "held_ms",
                    MAX(progress->held_until_ms, node->env.wall_ms) - node->env.wall_ms);
    pack_goals(progress, buffer);
    pack_give_up(node, buffer);
    pack_entry_array(buffer, "waits_for", progress->count);
    for (unsigned i = 0; i < progress->count; i++) {
        const struct epoch_waiting *waiting = &progress->waiting[i];

        pack_map(buffer, 5);
        pack_entry_str(buffer, "name", waiting->name);
        pack_entry_str(buffer, "reason", epoch_wait_names[waiting->what]);
        pack_entry_uint(buffer, "for_ms", now_ms - MIN(now_ms, waiting->since_ms));
        pack_entry_bool(buffer, "full", waiting->full);
        pack_entry_str(buffer, "advice", epoch_advice_for(waiting));
    }
    pack_map_end(buffer, map);
}
