/* SPDX-License-Identifier: Apache-2.0
 *
 * A client's get_many, put_many or delete_many, of plain keys or of registers. Each key is an
 * ordinary request of that client, and counts toward its limits. The keys begin in one turn of the
 * event loop as far as these limits allow, so the driver gathers their messages for a peer into one
 * send. The others begin as earlier keys are answered. */
#pragma once

#include "node/requests/requests.h"

/* Takes the answer to the key with this index. With the last one, the batch is answered and freed.
 */
void key_batch_answer(struct requests *requests, struct key_batch *batch, unsigned index,
                      struct bytes answer, struct after after);
uint64_t key_batch_age_ms(const struct requests *requests, const struct key_batch *batch);
void key_batches_fini(struct requests *requests);
