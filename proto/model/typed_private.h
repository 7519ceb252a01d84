/* SPDX-License-Identifier: Apache-2.0
 *
 * What typed.c and typed_shed.c share: the versions of an object, grouped by item. */
#pragma once

#include "proto/model/counter.h"
#include "proto/model/typed.h"

struct sorted_versions {
    const struct version **at;
    unsigned count;
};

/* The items' versions that have not expired, with those of each item together. */
struct sorted_versions sort_versions(const struct object *object, uint64_t wall_ms);
void sorted_versions_fini(struct sorted_versions *sorted);
/* Where the versions of the item at `first` end. */
unsigned item_end(const struct sorted_versions *sorted, unsigned first);
/* Replaces `counter` with the join of these versions. */
void join_counter(struct counter *counter, const struct sorted_versions *sorted, unsigned first,
                  unsigned end);
/* Appends a version to `context->counters`. */
void note_counter(struct context *context, const struct version *version);
