/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the backups whose date is wrong, because the cluster's clocks were. The order of the
 * backups is known from their numbers, so a date is believed if it fits most of the others. */
#pragma once

#include "proto/tool/backup/reader.h"

constexpr uint64_t DATE_UNKNOWN = UINT64_MAX;

/* Corrects `dates_ms`, which has the dates of the backups from the oldest to the newest, with 0 for
 * unknown dates. Each date that is not believed is replaced by the next believed one, since its
 * backup had certainly ended by then. If no believed date follows, it becomes DATE_UNKNOWN. */
void dates_correct(uint64_t *dates_ms, size_t count, uint64_t now_ms);
/* Returns an array with the corrected date of each backup. The caller frees it. */
uint64_t *dates_of_backups(struct backup_dir *dir, uint64_t now_ms);
