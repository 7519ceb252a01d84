/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of this folder share. */
#pragma once

#include "node/background/background.h"

static inline bool background_works(const struct background *background)
{
    return background->env->phase == NODE_SERVING && !background->replica->disk_failed &&
           !background->replica->disk_stalled;
}

static inline bool has_bit(const struct buffer *bits, unsigned index)
{
    return index / 8 < bits->size && bits->data[index / 8] >> index % 8 & 1;
}

static inline void set_bit(struct buffer *bits, unsigned index)
{
    while (bits->size <= index / 8)
        buffer_append_u8(bits, 0);
    bits->data[index / 8] |= (uint8_t)(1U << index % 8);
}

void handover_restart(struct background *background);
uint64_t handover_wake_ms(const struct background *background);
void handover_wake(struct background *background);
void handover_fini(struct background *background);

/* Readdresses the hint to all present owners of its key. */
void hint_redirect(struct background *background, const struct store_key *key);
void hint_redirect_tick(struct background *background);
void hint_direct_to_owners(const struct background *background, struct store_record *hint);

void anti_entropy_end_pauses(struct background *background);
void anti_entropy_restart(struct background *background);
void anti_entropy_tick(struct background *background, uint64_t gap_ms);
uint64_t anti_entropy_wake_ms(const struct background *background);
void anti_entropy_wake(struct background *background);
bool anti_entropy_reaches(const struct background *background, unsigned member, unsigned partition);
void anti_entropy_fini(struct background *background);

/* These pass fetched records on to the other owners in this region. `parcels` begins empty, and
 * collects the records for each owner. passing_on_send frees it. */
void passing_on_add(const struct background *background, struct buffer *parcels,
                    const struct store_key *key, struct bytes object);
void passing_on_send(struct background *background, struct buffer *parcels,
                     const struct epoch *asked_in);

void hint_delivery_tick(struct background *background);
uint64_t hint_delivery_wake_ms(const struct background *background);
void hint_delivery_wake(struct background *background);
void hint_delivery_end_pauses(struct background *background);
void hint_delivery_fini(struct background *background);

void purging_tick(struct background *background);
uint64_t purging_wake_ms(const struct background *background);
void purging_wake(struct background *background);
void purging_fini(struct background *background);

uint64_t reclaiming_wake_ms(const struct background *background);
void reclaiming_wake(struct background *background);
void reclaiming_fini(struct background *background);

void overridden_begin(struct background *background);
uint64_t overridden_wake_ms(const struct background *background);
void overridden_wake(struct background *background);
void overridden_fini(struct background *background);

/* Adds the copied bytes, the rate and the remaining time to the loop's new report. */
void time_left_report(struct background *background);

void repair_status_tick(struct background *background);
/* Begins a `repair` on this node only. */
void repair_status_demand_here(struct background *background);
/* Makes the next pings tell the peers to end their pauses of background work. */
void repair_status_resume_peers(struct background *background);
void repair_status_fini(struct background *background);
/* Returns the bitmap of partitions that are behind (repair_report.h) for the member's loop that has
 * this partition. It comes from that loop's last pong, or from this loop's own report. Returns NULL
 * if it is not known. */
const struct buffer *repair_status_bits(const struct background *background, unsigned member,
                                        unsigned partition);

/* Adds to this loop's report which of its partitions do not vote on registers, and how many have no
 * majority of voting owners. */
void register_votes_examine(struct background *background);
/* Whether the bitmap in a pong shows a partition that is behind. Partitions that only lack their
 * vote on registers do not count. */
bool register_votes_also_behind(const struct background *background, struct bytes bits);

/* background.c */
void background_end_pauses(struct background *background);
