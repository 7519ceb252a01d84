/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads counters, sets and maps from answers, in place. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_types.h"

enum shoal_type items_type_named(struct bytes name); /* SHOAL_TYPE_NONE: there is no such type */

/* Opens the items of a listed key. `items` holds the packed elements of the entry's array
 * "items". */
struct shoal_typed items_of_entry(enum shoal_type type, struct shoal_bytes items);

/* Whether all items can be read, so that a malformed one cannot pass for the end. */
bool items_well_formed(struct shoal_typed typed);
/* Checks in the same way all items in the result of a change, or of a get with `typed`. */
bool items_result_well_formed(struct bytes result, bool of_change);
