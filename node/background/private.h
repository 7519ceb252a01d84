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

void handover_restart(struct background *background);
uint64_t handover_wake_ms(const struct background *background);
void handover_wake(struct background *background);
void handover_fini(struct background *background);

void hint_redirect(struct background *background, const struct store_key *key); /* to all owners */
void hint_redirect_tick(struct background *background);

void anti_entropy_restart(struct background *background);
void anti_entropy_tick(struct background *background, uint64_t gap_ms);
uint64_t anti_entropy_wake_ms(const struct background *background);
void anti_entropy_wake(struct background *background);
bool anti_entropy_reaches(const struct background *background, unsigned member, unsigned partition);
void anti_entropy_fini(struct background *background);

void hint_delivery_tick(struct background *background);
uint64_t hint_delivery_wake_ms(const struct background *background);
void hint_delivery_wake(struct background *background);
void hint_delivery_fini(struct background *background);

void purging_tick(struct background *background);
uint64_t purging_wake_ms(const struct background *background);
void purging_wake(struct background *background);
void purging_fini(struct background *background);

uint64_t reclaiming_wake_ms(const struct background *background);
void reclaiming_wake(struct background *background);
void reclaiming_fini(struct background *background);

void time_left_report(struct background *background); /* completes the loop's new report */

void repair_status_tick(struct background *background);
void repair_status_fini(struct background *background);
