/* SPDX-License-Identifier: Apache-2.0
 *
 * The log has one line for each event, on stderr, and any thread may write to it:
 *
 * `2026-01-31T12:00:00.000Z level event key=value ...`
 *
 * Each class of lines has a rate limit, so that no peer can fill a disk. A class is an event's name
 * with its `code`, if it has one. In ten seconds, a class may write one line if the event's name
 * ends in "-refused", and otherwise 200. The line after a gap says `suppressed=N`. Errors other
 * than refusals are never left out, and neither is the event "audit". */
#pragma once

#include "node/base/effect.h"

void log_set_level(enum log_level level);

/* `text` is "event key=value ..."; control characters in it are replaced. */
void log_line(enum log_level level, struct bytes text);
void log_write(enum log_level level, const char *format, ...) __attribute__((format(printf, 2, 3)));
