/* SPDX-License-Identifier: Apache-2.0
 *
 * An owner's part in the rounds of a register (node/REGISTERS.md): it joins what the proposer sends
 * into its record, and says whether it agrees. */
#pragma once

#include "node/replica/records.h"

/* For the `run` of an operation. Returns 0 if the record, or its absence, may take part in a
 * round. */
int replica_register_outcome(const struct replica *replica, const struct replica_op *op,
                             int outcome);
MUST_CHECK int replica_write_register(struct replica *replica, const struct store_key *key,
                                      struct bytes encoded);
/* The `run` of the ballots that this loop holds. It changes whenever the loop loses votes, because
 * its record may then be an older one, and it would reuse a step under the same ballot. */
uint64_t replica_ballot_run(const struct replica *replica);
/* What a message must wait for until this register's record is synced. */
struct after replica_after_register(const struct replica *replica, const struct store_key *key);
bool replica_no_room_for_register(const struct replica *replica, const struct store_key *key);
