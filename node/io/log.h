/* SPDX-License-Identifier: Apache-2.0
 *
 * The log has one line for each event, on stderr, and any thread may write to it:
 *
 * `2026-01-31T12:00:00.000Z level event key=value ...`
 *
 * Each class of lines has a rate limit, so that no peer can fill a disk. Lines are in the same
 * class if they have the same event name and the same `code`. A class may write 200 lines in ten
 * seconds, or only one if its event name ends in "-refused". After lines were dropped, the next
 * line of their class says `suppressed=N`. Errors other than refusals are never dropped, and
 * neither is the event "audit". */
#pragma once

#include "node/base/effect.h"

void log_set_level(enum log_level level);

/* Writes one line. `text` has the form "event key=value ...". Control characters become '?'. */
void log_line(enum log_level level, struct bytes text);
void log_write(enum log_level level, const char *format, ...) __attribute__((format(printf, 2, 3)));
