/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges the page of a scan, and a whole listing or drop (world/listings.h). They have no contexts,
 * so they are held against the writes themselves: for each key that they cover, a write that
 * overlaps their quorum must have its effect. */
#pragma once

#include "proto/client/shoal.h"
#include "proto/wire/rpc.h"
#include "tests/sim/checkers/checker.h"

enum { SEEN_VALUES_MAX = 256 };

/* What a scan or a listing has shown of one key. */
struct seen_key {
    bool listed;
    unsigned count, values[SEEN_VALUES_MAX];
};

/* Whether the key is in the bucket and the range of this scan, listing or drop. */
bool request_names_key(const struct rpc_request *request, unsigned key);

/* The answers of scans and listings have no counts, so they stand for the quorum that was asked. */
void checker_assume_quorum(const struct checker *checker, struct op *read);

/* `scan` is a get in the ledger, of some key of the bucket. */
void checker_scanned(struct checker *checker, const struct op *scan,
                     const struct rpc_request *request, const struct shoal_reply *reply);

/* Adds a page of a listing to `seen`. False: the page has a key or a value that it must not have.
 */
MUST_CHECK bool checker_take_listed(const struct checker *checker,
                                    const struct rpc_request *request, struct shoal_page page,
                                    struct seen_key seen[static LEDGER_KEYS]);
/* The listing has reached its last page. `read` is its get in the ledger. */
void checker_listed(struct checker *checker, struct op read, const struct rpc_request *request,
                    struct seen_key seen[static LEDGER_KEYS]);
/* The drop has reached its last page. This turns its delete of one key into an acknowledged one. */
void checker_confirm_drop(struct checker *checker, struct op read, struct op *removal);

struct node;

/* Other owners often hide an error of one index from the scans. So this holds each index that is
 * ready against the loop's store: it has every key, and marks only tombstones as deleted. */
void checker_sorted_indexes(struct checker *checker, const struct node *node);
