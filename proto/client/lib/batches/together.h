/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the keys of a call in one batch while the cluster is busy, and always if the call gets only
 * a few keys (proto/client/LOAD.md). The client machine knows only single keys. So a get of a few
 * keys is announced to it, and otherwise it takes the keys that were submitted in quick succession
 * for one call. */
#pragma once

#include "proto/client/lib/dispatch.h"

enum { TOGETHER_FEW_KEYS = 16 };

/* Announces that the next `count` requests are the gets of one call. */
void together_expect_gets(struct client *client, size_t count);
/* Sets `few_id` in a new batched request. */
void together_mark(const struct client *client, struct pending *pending);
/* Call it when a window was cut. */
void together_note_busy(struct client_turn *turn);
/* Call it after a batched request was written to this link. */
void together_note_sent(struct client_turn *turn, const struct pending *pending,
                        const struct link *link);
/* Returns a waiting request that belongs into the batch of the last one, whatever its owner and the
 * link's window are. `ret_link` gets that batch's link. Returns NULL if there is none. */
struct pending *together_find_batch_mate(struct client_turn *turn, struct link **ret_link);
