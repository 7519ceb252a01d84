/* SPDX-License-Identifier: Apache-2.0
 *
 * Functions of a handle for the tool and its gateway. The shared library does not export them. */
#pragma once

#include "proto/client/shoal.h"

/* Lets requests with this timeout outlast a stall of their only node (stalls.h). */
void handle_outlast_stalls(struct shoal *shoal, uint32_t timeout_ms);
/* Makes errors speak only of the handle's one node, because the program knows others. */
void handle_speak_of_one_node(struct shoal *shoal);
/* Makes the handle take any ttl, and "" as a cluster's id that is not known yet. The tool and the
 * gateway check what their users type, and an import or a Redis command may have any expiry. */
void handle_trust_arguments(struct shoal *shoal);
/* Announces that the next `count` batched requests are the gets of one call. If they are few, they
 * go to one node (batches/together.h). `shoal` may be NULL. */
void handle_expect_gets(struct shoal *shoal, size_t count);
