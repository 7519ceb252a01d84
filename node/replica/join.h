/* SPDX-License-Identifier: Apache-2.0
 *
 * The Paxos acceptor for registers (node/REGISTERS.md). An owner merges (*joins*) the proposer's
 * record into its own, and says whether it agrees. */
#pragma once

#include "node/replica/records.h"

/* Translates the outcome of reading a register. Returns 0 if this owner may take part in a Paxos
 * round, with or without a record. */
int replica_register_outcome(const struct replica *replica, const struct replica_op *op,
                             int outcome);
/* On a full disk, it takes only records without a value, and with `for_delete` the promise that
 * precedes a delete. */
MUST_CHECK int replica_write_register(struct replica *replica, const struct store_key *key,
                                      struct bytes encoded, bool for_delete);
/* Returns the `run` field for this loop's Paxos ballots. It changes whenever the loop may have lost
 * data, so that the loop never proposes two states under the same ballot and step. */
uint64_t replica_ballot_run(const struct replica *replica);
/* Returns the condition that holds a message back until this register's record is synced. */
struct after replica_after_register(const struct replica *replica, const struct store_key *key);
bool replica_no_room_for_register(const struct replica *replica, const struct store_key *key);
