/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the backups whose date is wrong, because the cluster's clocks were. The order of the
 * backups is known from their numbers, so a date is believed if it fits most of the others. */
#pragma once

#include "deploy/tool/backup/reader.h"

#define DATE_UNKNOWN UINT64_MAX

/* `dates_ms` has the backups' dates in their order, with 0 for those that are not known. Each date
 * that is not believed is replaced by the next believed one, since its backup had certainly ended
 * by then. If there is none, it becomes DATE_UNKNOWN. */
void dates_correct(uint64_t *dates_ms, size_t count, uint64_t now_ms);
/* The corrected dates of all backups. The caller frees them. */
uint64_t *dates_of_backups(struct backup_dir *dir, uint64_t now_ms);
