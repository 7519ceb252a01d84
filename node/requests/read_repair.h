/* SPDX-License-Identifier: Apache-2.0
 *
 * Read repair, which updates stale replicas as a side effect of a get. The coordinator has just
 * merged the copies of several owners (read_quorum.h), so it knows which of them were behind. Once
 * the client has its answer and the remaining replies are in, the coordinator sends those owners
 * the merged object. They merge it as they would a put, so a repair cannot undo a newer write.
 *
 * It costs the client no time, but it reaches only the keys that are read, and only the owners that
 * were asked. Nobody waits for a repair or repeats one that is lost, because anti-entropy
 * (repair/repair.h) finds whatever remains. Only a get at a majority level must wait until enough
 * owners have its result, and write_back.h then takes the place of this repair.
 *
 * Source: section 5 of the Dynamo paper. */
#pragma once

#include "node/requests/private.h"

/* The request's read quorum must have finished. */
void read_repair(struct requests *requests, struct request *request);
