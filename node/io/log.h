/* SPDX-License-Identifier: Apache-2.0
 *
 * The log: one line an event on stderr, `2026-01-31T12:00:00.000Z level event key=value ...`.
 * Any thread may write.
 *
 * Lines of one class are limited, so that no peer can fill a disk. A class is an event's name and
 * its `code`, if it has one. Of events whose name ends in "-refused" one line in ten seconds is
 * written, of any other 200; the line after a gap says `suppressed=N`. Errors that are no refusals
 * are never left out, and neither is the event "audit". */
#pragma once

#include "node/base/effect.h"

void log_set_level(enum log_level level);

/* `text` is "event key=value ..."; control characters in it are replaced. */
void log_line(enum log_level level, struct bytes text);
void log_write(enum log_level level, const char *format, ...) __attribute__((format(printf, 2, 3)));
