/* SPDX-License-Identifier: Apache-2.0
 *
 * An index has terms only for the first TERMS_OF_VALUE_MAX elements of an array. For a longer one,
 * it has a remark with the value's other fields (proto/model/terms.h). An owner *proposes* such a
 * key to each query that those fields fit, under the entry that the key would have if its array had
 * the query's element. It sends the record only if that turns out to be so. */
#pragma once

#include "node/listing/scan_query.h"
#include "node/store/sorted/sets.h"

/* Finds the next proposed entry in the query's range and order. It comes behind `last`, unless that
 * is empty. Returns false if there is none. */
MUST_CHECK bool long_arrays_propose(const struct sorted_set *set, const struct scan_query *query,
                                    struct bytes last, struct buffer *ret_entry);
/* Whether the stored record has the term under which it was proposed. */
bool long_arrays_confirm(struct bytes fields, struct bytes term, struct bytes record,
                         struct object *scratch);
