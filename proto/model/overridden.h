/* SPDX-License-Identifier: Apache-2.0
 *
 * Of concurrent `lww` writes, readers get only the one with the latest timestamp. Of concurrent
 * values of a map's field, they get the one that lives longest, or else the latest. A join keeps
 * the others, the *overridden* values, like any sibling. `shoal compact` removes them with these
 * functions; node/background/overridden.c says when that is safe. */
#pragma once

#include "proto/model/object.h"

/* Deletes the overridden values among the versions with timestamps up to `stamp_max`. The clock
 * still covers their dots, so merges treat this as an ordinary delete. A plain value that was
 * written without `lww` stays, because a reader can still get it. False: nothing was deleted. */
bool object_drop_overridden(struct object *object, uint64_t stamp_max);

/* Whether a value lies hidden behind a winner. Winners with a timestamp above `stamp_max` and up to
 * `stamp_now` do not count: they were written too recently. */
bool object_hides_values(const struct object *object, uint64_t wall_ms, uint64_t stamp_max,
                         uint64_t stamp_now);
